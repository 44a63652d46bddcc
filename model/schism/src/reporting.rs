//! Explains a result, as text and as a page.

#[doc(hidden)]
pub mod diagram;
#[doc(hidden)]
pub mod explain;
#[doc(hidden)]
pub mod html_report;
