//! The limits on the reports of test runners. Within them, reading takes time and memory in proportion to the output.

use super::{console, tap};
use std::fmt;

/// The size of the end of an output that is read.
pub(super) const OUTPUT_MAX: usize = 8 << 20;
/// Maximum depth of XML elements, and of subtests in TAP.
pub(super) const DEPTH_MAX: usize = 100;
/// Maximum number of attributes and CDATA sections of an XML element. The parser takes quadratic time for both.
pub(super) const PARTS_MAX: usize = 1_000;
pub(super) const FAILED_TESTS_MAX: usize = 20_000;
/// Maximum size of the names of all tests, if each repeats the names of its suites.
const NAMES_MAX: usize = 32 << 20;

/// The limit that an output exceeds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in super::super) enum Limit {
    Size,
    Depth,
    Parts,
    IncompleteReports,
    FailedTests,
    Names,
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Limit::Size => {
                write!(f, "results of tests must be in its last {} MiB", OUTPUT_MAX >> 20)
            }
            Limit::Depth => write!(f, "a report may be nested at most {DEPTH_MAX} levels deep"),
            Limit::Parts => write!(
                f,
                "an XML element may have at most {PARTS_MAX} attributes and CDATA sections"
            ),
            Limit::IncompleteReports => {
                f.write_str("it has too many XML reports that are not well-formed")
            }
            Limit::FailedTests => write!(f, "it may name at most {FAILED_TESTS_MAX} failed tests"),
            Limit::Names => {
                write!(f, "the full names of its tests may take at most {} MiB", NAMES_MAX >> 20)
            }
        }
    }
}

/// Adds up the sizes of the names of the tests in one format.
#[derive(Default)]
pub(super) struct NameSizes(usize);

impl NameSizes {
    pub(super) fn add(&mut self, part: &str) -> Result<(), Limit> {
        self.0 += part.len() + super::SEPARATOR.len();
        if self.0 > NAMES_MAX { Err(Limit::Names) } else { Ok(()) }
    }
}

/// Collects the end of the output of a test command. A log can have any size, as long as no result is dropped with it.
#[derive(Default)]
pub(in super::super) struct OutputEnd {
    text: String,
    has_dropped_results: bool,
}

impl OutputEnd {
    pub(in super::super) fn add_line(&mut self, line: &str) {
        self.text.extend([line, "\n"]);
        if self.text.len() > 2 * OUTPUT_MAX {
            self.drop_beginning();
        }
    }

    pub(in super::super) fn finish(mut self) -> Result<String, Limit> {
        self.drop_beginning();
        if self.has_dropped_results { Err(Limit::Size) } else { Ok(self.text) }
    }

    fn drop_beginning(&mut self) {
        let excess = self.text.len().saturating_sub(OUTPUT_MAX);
        let Some(last) = excess.checked_sub(1) else { return };
        let line_end = self.text.as_bytes()[last..].iter().position(|byte| *byte == b'\n');
        let end = line_end.map_or(self.text.len(), |at| excess + at);
        self.has_dropped_results = self.has_dropped_results || has_results(&self.text[..end]);
        self.text.drain(..end);
    }
}

fn has_results(text: &str) -> bool {
    text.contains("<testsuite")
        || text.contains("<testcase")
        || tap::has_results(text)
        || console::read(text).has_failures()
}
