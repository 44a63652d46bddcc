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

/// A test, as one format reports it.
struct NamedTest {
    /// The names of its suites, from the outermost.
    suites: Vec<String>,
    name: String,
}

impl NamedTest {
    fn new(name: &str) -> NamedTest {
        NamedTest { suites: Vec::new(), name: name.trim().to_owned() }
    }

    fn full_name(&self) -> String {
        [&self.suites[..], std::slice::from_ref(&self.name)].concat().join(" > ")
    }

    /// Whether another format could have this name for the same test. Formats differ in their punctuation, and in
    /// whether a suite comes before or after the test.
    fn resembles(&self, other: &NamedTest) -> bool {
        let [own, other] = [&self.name, &other.name].map(|name| {
            let words = name.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
            words.filter(|word| !word.is_empty()).collect::<Vec<&str>>()
        });
        let (short, long) = if own.len() < other.len() { (own, other) } else { (other, own) };
        !short.is_empty() && (long.ends_with(&short) || long.starts_with(&short))
    }
}

/// The names of the tests in the exact formats of an output.
pub(super) struct ExactResults {
    pub passed: BTreeSet<String>,
    pub failed: BTreeSet<String>,
}

impl ExactResults {
    pub(super) fn read(output: &str) -> ExactResults {
        let reports = junit::read(output);
        let has_tap = output
            .lines()
            .any(|line| line.trim_start().trim_start_matches("not ").starts_with("ok"));
        let [passed, failed] = if has_tap { tap::read(&reports.rest) } else { Default::default() };
        let [mut passed, mut failed]: [BTreeSet<String>; 2] =
            [(reports.passed, passed), (reports.failed, failed)]
                .map(|(xml, tap)| xml.iter().chain(&tap).map(NamedTest::full_name).collect());
        failed.remove(tap::UNFINISHED);
        passed.retain(|name| !failed.contains(name));
        ExactResults { passed, failed }
    }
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
        let junit::Reports { failed, rest, summary, .. } = junit::read(output);
        let [summaries, details] = console::read(&rest);
        let [_, failed_in_tap] = tap::read(&rest);
        let mut tests: Vec<NamedTest> = Vec::new();
        for mut of_format in [failed, failed_in_tap, summaries, details] {
            of_format.retain(|test| !tests.iter().any(|better| better.resembles(test)));
            tests.append(&mut of_format);
        }
        let names: BTreeSet<String> = tests.iter().map(NamedTest::full_name).collect();
        SuiteOutput { failed_tests: Vec::from_iter(names), text: rest + &summary }
    }
}
