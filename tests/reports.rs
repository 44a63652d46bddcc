//! Tests of reports, pages and run folders.

mod decisive_moment;
mod html_page;
mod lost_write;
mod many_runs;
mod readable_reports;
