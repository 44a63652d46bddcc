//! Guesses the failed tests from the lines that test runners print for people.

use super::NamedTest;
use super::tap::UNFINISHED;
use regex::Regex;
use std::collections::BTreeSet;
use std::sync::LazyLock;

/// The line with which pytest or a script reports a failure.
const FAILED_NAME: &str = r"^FAILED ([\w./:-]+(?:\[.*?\])?)(?:$| - )";

/// The lines with which test runners report a failure, without indentation. The group is the name.
const SUMMARIES: [&str; 13] = [
    // pytest. The parameters of subtests are left out, since pytest counts those as one test.
    FAILED_NAME,
    r"^(?:ERROR|SUBFAILED.*?) (\S+?\.py(?:::\w+)*(?:\[.*?\])?)(?:$| - )",
    r"^(\S+\.py(?:::\w+)+(?:\[.*\])?) (?:FAILED|SUBFAILED|ERROR)\b",
    // unittest
    r"^(?:FAIL|ERROR): (\w+ \(\w+\.[\w.]+\))",
    // nextest
    r"^(?:TRY [0-9]+ (?:FAIL|TMT|ABRT|SEGV|BUS|ILL|FPE|KILL|TERM|SIG ?[0-9]+)|FAIL|TIMEOUT|ABORT|SIG[A-Z]+) \[ *[0-9.]+s\] (?:\([ 0-9/─]+\) )?(.+)",
    // JUnit 4, the console of JUnit 5, Maven and Gradle
    r"^[0-9]+\) (\S+\([\w.$]+\))$",
    r"^JUnit (?:Jupiter|Vintage):(\S.*)",
    r"^(?:\[ERROR\] )?(\S+) +(?:-- )?Time elapsed.*<<< (?:FAILURE|ERROR)!",
    r"^(\S.* > .+) FAILED$",
    // Jest and Vitest. Two headings of Jest are no tests.
    r"^● (?:Console|\w+ Warning:?)$|^● (.+)",
    r"^FAIL +(\S+ > .+)",
    // RSpec and GoogleTest
    r"^rspec \S+ # (.+)",
    r"^\[  FAILED  \] ([\w/]+\.\w+)",
];

/// Like [`SUMMARIES`], for lines with a shorter name of a test that a summary may have, too.
const DETAILS: [&str; 2] = [
    // The headings of pytest. With an option such as `-rs`, it prints no summary of the failures.
    r"^_+ (?:ERROR at \w+ of )?((?:\w+\.)*test\w*(?:\[.*\])?)(?: .*)? _+$",
    // The test harness of Rust, which nextest quotes.
    r"^test (.+) \.\.\. FAILED",
];

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("it is valid")
}

/// The first group of each line that matches.
fn names_in<'a>(output: &'a str, format: &'a Regex) -> impl Iterator<Item = &'a str> {
    let name =
        |line: &'a str| Some(format.captures(line.trim())?.iter().flatten().nth(1)?.as_str());
    output.lines().filter_map(name)
}

/// The failed tests in an output.
pub(super) struct Console {
    /// Those in summaries, and those in other lines.
    pub summaries: Vec<NamedTest>,
    pub details: Vec<NamedTest>,
    /// Whether a runner that reports each test once has reported one name twice.
    pub has_namesakes: bool,
}

impl Console {
    pub(super) const fn has_failures(&self) -> bool {
        !self.summaries.is_empty() || !self.details.is_empty()
    }
}

/// A failure in the form that the manual gives to scripts, or with a name that shows that it is a test's. The other
/// forms, such as `● redis.service`, also occur in logs.
pub(super) fn find_sure_failure(output: &str) -> Option<String> {
    static OF_SCRIPT: LazyLock<Regex> = LazyLock::new(|| pattern(FAILED_NAME));
    static TEST: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?:^|[^A-Za-z])test|Test"));
    names_in(output, &OF_SCRIPT).next().map(str::to_owned).or_else(|| {
        read(output).summaries.iter().map(NamedTest::full_name).find(|name| TEST.is_match(name))
    })
}

pub(super) fn read(output: &str) -> Console {
    static SUMMARY: LazyLock<Regex> = LazyLock::new(|| pattern(&SUMMARIES.join("|")));
    static DETAIL: LazyLock<Regex> = LazyLock::new(|| pattern(&DETAILS.join("|")));
    static OF_NODE: LazyLock<Regex> = LazyLock::new(|| pattern(r"^✖ (.+) \([0-9.]+ms\)$"));
    static RETRIED: LazyLock<Regex> =
        LazyLock::new(|| pattern(r"^TRY [0-9]+ PASS \[ *[0-9.]+s\] (?:\([ 0-9/─]+\) )?(.+)"));
    // Before this heading, Node also lists the suites of the failed tests.
    let of_node = output.split_once("✖ failing tests:\n").map_or(output, |(_, list)| list);
    let mut summaries = Vec::from_iter(names_in(of_node, &OF_NODE).map(NamedTest::new));
    let (mut details, mut listed) = (Vec::new(), Vec::new());
    for (suite, text) in sections(output) {
        let in_suite = |name: &str| {
            let mut test = NamedTest::new(name);
            suite.into_iter().for_each(|suite| test.add_outer_suite(suite));
            test
        };
        summaries.extend(names_in(text, &SUMMARY).map(in_suite));
        details.extend(names_in(text, &DETAIL).map(without_annotations).map(in_suite));
        listed.extend(listed_by_cargo(text).map(in_suite));
    }
    let passed = BTreeSet::from_iter(names_in(output, &RETRIED));
    summaries.retain(|test| !passed.contains(&*test.name));
    let of_go = failed_in_go(output);
    let names = BTreeSet::from_iter(listed.iter().chain(&of_go).map(NamedTest::full_name));
    let has_namesakes = names.len() < listed.len() + of_go.len();
    let shorten =
        |test: NamedTest| NamedTest { name: without_annotations(&test.name).to_owned(), ..test };
    details.extend(listed.into_iter().map(shorten));
    summaries.extend(of_go);
    Console { summaries, details, has_namesakes }
}

/// Divides an output at the lines that begin a binary of Cargo or a file of Jest. Each part has its name.
fn sections(output: &str) -> Vec<(Option<&str>, &str)> {
    static HEADING: LazyLock<Regex> = LazyLock::new(|| {
        pattern(concat!(
            r"(?m)^ *(?:Running .*/(\w+)-[0-9a-f]{16}\)?",
            r"|FAIL +(?:\./)?(\S+\.[cm]?[jt]sx?)(?: \([0-9.]+ m?s\))?|Doc-tests \S+|Test Suites: .*)$"
        ))
    });
    let (mut sections, mut name, mut start) = (Vec::new(), None, 0);
    for heading in HEADING.captures_iter(output) {
        let Some(line) = heading.get(0) else { continue };
        sections.push((name, &output[start..line.start()]));
        (name, start) = (heading.iter().flatten().nth(1).map(|it| it.as_str()), line.end());
    }
    sections.push((name, &output[start..]));
    sections
}

/// In Go, a test fails along with each of its subtests, which follow it with more indentation. The name of a package
/// follows its tests. If it fails without any, it has crashed, timed out or not compiled.
fn failed_in_go(output: &str) -> Vec<NamedTest> {
    static PACKAGE: LazyLock<Regex> =
        LazyLock::new(|| pattern(r"^FAIL\s+(\S+)\s+(?:[0-9.]+s|\[\w+ failed\])$"));
    let (mut all, mut failed) = (Vec::new(), Vec::<(usize, &str)>::new());
    let mut has_panicked = false;
    for line in output.lines() {
        has_panicked |= line.starts_with("panic: ");
        if let Some(rest) = line.trim_start().strip_prefix("--- FAIL: ") {
            let (depth, name) = (line.len() - rest.len(), rest.split(' ').next().unwrap_or(rest));
            failed.pop_if(|(outer, parent)| {
                *outer < depth && name.strip_prefix(*parent).is_some_and(|it| it.starts_with('/'))
            });
            failed.push((depth, name));
        } else if let Some(package) = PACKAGE.captures(line) {
            let is_unfinished = std::mem::take(&mut has_panicked) || failed.is_empty();
            let names = failed.drain(..).map(|(_, name)| name);
            for mut test in names.chain(is_unfinished.then_some(UNFINISHED)).map(NamedTest::new) {
                test.add_outer_suite(&package[1]);
                all.push(test);
            }
        }
    }
    all.extend(failed.into_iter().map(|(_, name)| NamedTest::new(name)));
    all
}

/// The list with which each test binary of Rust ends. With `--nocapture` or `--quiet`, no other line is reliable.
/// nextest quotes it with indentation, and names the tests itself.
fn listed_by_cargo(output: &str) -> impl Iterator<Item = &str> {
    const END: &str = "test result: FAILED";
    let binaries = output.split_inclusive(END).filter_map(|text| text.strip_suffix(END));
    let lists = binaries
        .filter(|text| text.ends_with('\n'))
        .filter_map(|text| Some(text.rsplit_once("failures:\n")?.1));
    lists.flat_map(|list| list.lines().map_while(|line| line.strip_prefix("    ")))
}

/// Removes the line of a documentation test, and notes such as `- should panic`.
fn without_annotations(name: &str) -> &str {
    let name = name.split(" (line ").next().unwrap_or(name);
    name.trim_end_matches(" - should panic").trim_end_matches(" -")
}
