//! Reads the names of the failed tests from the output of a test suite, so that each is a failure of its own.
//!
//! JUnit XML and TAP are exact, so their names are preferred. The rest of the output is still searched for the console
//! formats, because one command can start several runners.

mod console;
mod junit;
mod tap;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

/// A failed test, as one format reports it.
struct FailedTest {
    /// The names of its suites, from the outermost.
    suites: Vec<String>,
    name: String,
}

impl FailedTest {
    fn new(name: &str) -> FailedTest {
        FailedTest { suites: Vec::new(), name: name.trim().to_owned() }
    }

    fn full_name(&self) -> String {
        [&self.suites[..], std::slice::from_ref(&self.name)].concat().join(" > ")
    }

    /// Whether another format could have this name for the same test. Formats differ in their punctuation, and in
    /// whether a suite comes before or after the test.
    fn resembles(&self, other: &FailedTest) -> bool {
        let [own, other] = [&self.name, &other.name].map(|name| {
            let words = name.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
            words.filter(|word| !word.is_empty()).collect::<Vec<&str>>()
        });
        let (short, long) = if own.len() < other.len() { (own, other) } else { (other, own) };
        !short.is_empty() && (long.ends_with(&short) || long.starts_with(&short))
    }
}

/// Whether an output has a failed test in one of the exact formats.
pub(super) fn has_report_of_failure(output: &str) -> bool {
    !junit::read(output).failed.is_empty()
        || (output.contains("not ok") && !tap::read(output).is_empty())
}

/// The output of a test command that has failed.
pub(super) struct SuiteOutput {
    /// The sorted names, since runners with several threads print them in any order.
    pub failed_tests: Vec<String>,
    /// The output for a report. It has a line for each failed test in place of XML.
    pub text: String,
}

impl SuiteOutput {
    pub(super) fn read(output: &str) -> SuiteOutput {
        let junit::Reports { failed, rest, summary } = junit::read(output);
        let [summaries, details] = console::read(&rest);
        let mut tests: Vec<FailedTest> = Vec::new();
        for mut of_format in [failed, tap::read(&rest), summaries, details] {
            of_format.retain(|test| !tests.iter().any(|better| better.resembles(test)));
            tests.append(&mut of_format);
        }
        let names: BTreeSet<String> = tests.iter().map(FailedTest::full_name).collect();
        SuiteOutput { failed_tests: Vec::from_iter(names), text: rest + &summary }
    }
}
