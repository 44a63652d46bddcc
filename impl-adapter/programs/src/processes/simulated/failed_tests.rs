//! Reads the names of the failed tests from the output of a test suite, so that each is a failure of its own.
//!
//! JUnit XML and TAP are exact, so their names are preferred. The rest of the output is still searched for the console
//! formats, because one command can start several runners.

mod console;
mod junit;
mod limits;
mod retries;
mod tallies;
mod tap;
#[cfg(test)]
mod tests;
mod xml_extent;

use schism_core::quote::shorten;
use std::collections::{BTreeMap, BTreeSet};

pub(super) use limits::{Limit, OutputEnd};

/// Follows the name of a suite in the full name of a test.
const SEPARATOR: &str = " > ";

const QUOTE_MAX: usize = 200;

/// Counts as one more failed test, so that a mark for one test does not hide another with the same name.
const NAMESAKES: &str = "(several tests with one name; to tell them apart, print JUnit XML, as `gotestsum --junitfile` \
                         and nextest's `junit.path` write it)";

/// A test, as one format reports it.
#[derive(Clone, Default)]
struct NamedTest {
    /// The names of its suites, from the outermost, each followed by the [`SEPARATOR`].
    suites: String,
    name: String,
    /// Such as ` #2`, from [`number_namesakes`].
    suffix: String,
    /// Counts the runs of the test runner in the output. Only a later run can repeat the test.
    run: usize,
}

impl NamedTest {
    fn new(name: &str) -> NamedTest {
        NamedTest { name: name.trim().to_owned(), ..NamedTest::default() }
    }

    fn add_outer_suite(&mut self, name: &str) {
        self.suites = [name, SEPARATOR, &self.suites].concat();
    }

    fn full_name(&self) -> String {
        [&*self.suites, &self.name, &self.suffix].concat()
    }

    /// The words of its name, forwards and backwards, each followed by a space.
    fn words(&self) -> [String; 2] {
        let name = [&*self.name, &self.suffix].concat();
        let words = name.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
        let words = words.filter(|word| !word.is_empty());
        [
            words.clone().flat_map(|word| [word, " "]).collect(),
            words.rev().flat_map(|word| [word, " "]).collect(),
        ]
    }
}

/// Numbers the tests of one report that have the same name, from the second on.
fn number_namesakes<'a>(tests: impl Iterator<Item = &'a mut NamedTest>) {
    let mut counts: BTreeMap<String, u32> = BTreeMap::new();
    for test in tests {
        let count = counts.entry(test.full_name()).or_default();
        *count += 1;
        if *count > 1 {
            test.suffix = format!(" #{count}");
        }
    }
}

/// Finds out whether a text begins with one of many others, or is the beginning of one.
struct Prefixes {
    sorted: Vec<String>,
    /// The texts that do not begin with another one.
    shortest: Vec<String>,
}

impl Prefixes {
    fn new(texts: impl Iterator<Item = String>) -> Prefixes {
        let mut sorted: Vec<String> = texts.filter(|text| !text.is_empty()).collect();
        sorted.sort_unstable();
        let mut shortest = sorted.clone();
        shortest.dedup_by(|text, earlier| text.starts_with(&**earlier));
        Prefixes { sorted, shortest }
    }

    fn overlap(&self, text: &str) -> bool {
        let later = self.sorted.get(self.sorted.partition_point(|other| **other < *text));
        let earlier =
            self.shortest[..self.shortest.partition_point(|other| **other < *text)].last();
        later.is_some_and(|other| !text.is_empty() && other.starts_with(text))
            || earlier.is_some_and(|other| text.starts_with(other))
    }
}

/// Removes the tests that a better format may have named. Formats differ in their punctuation, and in whether a suite
/// comes before or after the test.
fn remove_known(tests: &mut Vec<NamedTest>, better: &[NamedTest]) {
    let (forwards, backwards): (Vec<String>, Vec<String>) =
        better.iter().map(|test| test.words().into()).unzip();
    let known = [forwards, backwards].map(|words| Prefixes::new(words.into_iter()));
    tests
        .retain(|test| !known.iter().zip(test.words()).any(|(known, words)| known.overlap(&words)));
}

/// The names of the tests in the exact formats of an output.
pub(super) struct ExactResults {
    pub passed: BTreeSet<String>,
    pub failed: BTreeSet<String>,
    pub skipped: BTreeSet<String>,
    /// Says what contradicts an exit with 0, such as ``reports that `pays` has failed``.
    pub hidden_failure: Option<String>,
}

/// Whether a line is a plan or a numbered failure. A mere `not ok` can be a message, as in `not ok yet`.
fn is_surely_tap(line: &str) -> bool {
    let rest = ["1..", "not ok "].iter().find_map(|start| line.trim_start().strip_prefix(start));
    rest.is_some_and(|rest| rest.starts_with(|it: char| it.is_ascii_digit()))
}

impl ExactResults {
    pub(super) fn read(output: &str) -> Result<ExactResults, Limit> {
        let reports = junit::read(output)?;
        let is_report = !reports.failed.is_empty() || output.lines().any(is_surely_tap);
        let has_tap = output
            .lines()
            .any(|line| line.trim_start().trim_start_matches("not ").starts_with("ok"));
        let [passed, failed, skipped] =
            if has_tap { tap::read(&reports.rest)? } else { Default::default() };
        let still_failing = retries::find_still_failing(&reports.passed, &reports.failed)
            .or_else(|| retries::find_still_failing(&passed, &failed).filter(|_| is_report));
        let [mut passed, mut failed, skipped]: [BTreeSet<String>; 3] =
            [(reports.passed, passed), (reports.failed, failed), (reports.skipped, skipped)]
                .map(|(xml, tap)| xml.iter().chain(&tap).map(NamedTest::full_name).collect());
        failed.remove(tap::UNFINISHED);
        // The exact formats know better whether the failures were repeated.
        let for_people = if failed.is_empty() || !is_report { &*reports.rest } else { "" };
        let tally = tallies::find_failed(for_people);
        let hidden_failure = still_failing
            .or_else(|| console::find_sure_failure(for_people))
            .map(|test| format!("reports that `{}` has failed", shorten(&test, QUOTE_MAX)))
            .or_else(|| Some(format!("printed `{}`", shorten(tally?, QUOTE_MAX))));
        passed.retain(|name| !failed.contains(name));
        Ok(ExactResults { passed, failed, skipped, hidden_failure })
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
    pub(super) fn read(output: &str) -> Result<SuiteOutput, Limit> {
        let junit::Reports { failed, rest, summary, .. } = junit::read(output)?;
        let console::Console { summaries, details, has_namesakes } = console::read(&rest);
        let has_reports = !failed.is_empty();
        let [_, failed_in_tap, _] = tap::read(&rest)?;
        let mut tests: Vec<NamedTest> = Vec::new();
        for mut of_format in [failed, failed_in_tap, summaries, details] {
            remove_known(&mut of_format, &tests);
            tests.append(&mut of_format);
        }
        tests.extend((has_namesakes && !has_reports).then(|| NamedTest::new(NAMESAKES)));
        let names: BTreeSet<String> = tests.iter().map(NamedTest::full_name).collect();
        if names.len() > limits::FAILED_TESTS_MAX {
            return Err(Limit::FailedTests);
        }
        Ok(SuiteOutput { failed_tests: Vec::from_iter(names), text: rest + &summary })
    }
}
