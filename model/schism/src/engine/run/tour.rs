//! The seed and the text of the demonstration, in which a healthy cluster passes and a planted bug is found.
//! The command shows it, and so does the small program that the README begins with.

use crate::engine::explain::report::CheckReport;
use schism_report::explain::format_count;

/// Fixed, so that every demonstration shows the same bug.
pub const SEED: u64 = 2;
/// Limit of cases for the search for the planted bug.
pub const MUTANT_CASES: u64 = 100_000;

/// The first heading, with an empty line after it.
#[must_use]
pub fn healthy_heading(nodes: u32) -> String {
    let nodes = format_count(nodes.into(), "node");
    format!("1. A healthy cluster of {nodes}, tested with random faults\n\n")
}

/// The summary of a pass, or else the whole report.
#[must_use]
pub fn healthy_text(checked: &CheckReport) -> &str {
    let text = if checked.summary.is_empty() { &checked.report } else { &checked.summary };
    text.trim_end()
}

/// The second heading, between empty lines.
#[must_use]
pub fn bug_heading(description: &str) -> String {
    format!("\n2. The same cluster with a bug: {description}\n\n")
}

/// The report up to its steps, without the paragraph before them: the broken rule, the decisive moment
/// and the log messages help only with one's own bugs.
#[must_use]
pub fn bug_text(checked: &CheckReport) -> String {
    checked.entries().story().text()
}
