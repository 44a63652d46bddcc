//! Finds the line with which a test runner sums up a run with failures.
//!
//! Logs count failures too. So a count is a runner's only if tests or passes are counted beside it.

use regex::Regex;
use std::sync::LazyLock;

/// Summaries of failed runs that may count neither tests nor passes. The patterns include the indentation.
const VERDICTS: [&str; 7] = [
    // pytest and unittest
    concat!(
        r"^(?:=+ )?(?:[0-9]+ (?:skipped|deselected|xfailed|xpassed|warnings?), )*[0-9]+ (?:failed|errors?)",
        r"(?:, [0-9]+ (?:skipped|deselected|xfailed|xpassed|warnings?|errors?|rerun|subtests \w+))*",
        r" in [0-9]+\.[0-9]{2}s(?: \([0-9:]+\))?(?: =+)?$"
    ),
    r"^FAILED \((?:failures|errors)=[0-9]+.*\)$",
    // doctest, Node and Gradle
    r"^\W{0,3}(?i:tests? failed|(?:there were )?fail(?:ed|ing) tests)(?:\W*$|\W+[1-9]|\. )",
    // nextest and Go
    r"^error: test run failed$",
    r"^FAIL\s+\S+\s+(?:[0-9]+\.[0-9]{3}s|\[\w+ failed\])$",
    // Jest, Vitest and GoogleTest
    r"^(?:Tests: +| +Tests  )[0-9]+ failed\b",
    r"^\[  FAILED  \] [0-9]+ tests?, listed below:$",
];

const TESTS: &str = r"tests?(?: run| cases?)?|specs?|examples?|scenarios?|assertions?";
const PASSES: &str = "pass(?:e[ds]|ing)?";
const FAILURES: &str = "fail(?:s|ed|ing|ures?)?|errors?";
const OTHERS: &str = "skip(?:ped|s)?|pending|ignored|todo|suites?";
/// Any other word after a count of failures says that something else has failed, as in `2 failed requests`.
const AFTER_FAILURES: [&str; 7] = ["test", "tests", "occurred", "in", "out", "and", "with"];
/// The indentation with which nextest quotes the output of a test, which it may then repeat.
const QUOTE_INDENTATION: usize = 4;

/// The counts in one line.
#[derive(Clone, Copy, Default)]
struct Counts {
    len: usize,
    has_tests: bool,
    has_failures: bool,
}

impl Counts {
    /// A line has either `2 failed` or `failed 2`. The order that explains more of its numbers is the right one.
    fn of_line(line: &str) -> Counts {
        static ORDERS: LazyLock<[Regex; 2]> = LazyLock::new(|| {
            let label = format!(
                r"(?:(?<suite>(?:{TESTS}) )?(?<failures>{FAILURES})|(?<tests>(?:{TESTS}) {PASSES}|{TESTS}|{PASSES})|{OTHERS})"
            );
            [
                format!(r"(?i-u)(?:^|[ \t(\[|,;])(?<number>[0-9]+) +{label}\b(?<next>:| [a-z]+)?"),
                format!(r"(?i-u)\b{label}:? +(?<number>[0-9]+)(?:$|[ \t,;)\]]|\.$)"),
            ]
            .map(|text| Regex::new(&text).expect("it is valid"))
        });
        let [number_first, label_first] = ORDERS.each_ref().map(|order| Counts::read(line, order));
        if label_first.len > number_first.len { label_first } else { number_first }
    }

    fn read(line: &str, order: &Regex) -> Counts {
        let mut counts = Counts::default();
        for count in order.captures_iter(line) {
            let next = count.name("next").map(|next| next.as_str().trim());
            if next == Some(":") {
                continue;
            }
            let failures = count
                .name("failures")
                .filter(|_| next.is_none_or(|word| AFTER_FAILURES.contains(&word)));
            counts.len += 1;
            counts.has_tests |= count.name("tests").or(count.name("suite")).is_some()
                || failures.is_some_and(|word| word.as_str() == "failing");
            counts.has_failures |= failures.is_some() && count["number"].contains(|it| it != '0');
        }
        counts
    }
}

/// The first line that sums up a run with failures.
pub(super) fn find_failed(output: &str) -> Option<&str> {
    static VERDICT: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(&VERDICTS.join("|")).expect("it is valid"));
    let has_passing_retry = output.lines().any(|it| it.contains("TRY ") && it.contains(" PASS ["));
    // A summary can span several lines. These two values cover the current run of lines with counts.
    let (mut has_tests, mut failed) = (false, None);
    for line in output.lines() {
        if VERDICT.is_match(line) {
            return Some(line.trim());
        }
        let is_quoted =
            has_passing_retry && line.len() - line.trim_start().len() == QUOTE_INDENTATION;
        let counts = if is_quoted { Counts::default() } else { Counts::of_line(line) };
        if counts.len == 0 {
            (has_tests, failed) = (false, None);
        }
        has_tests |= counts.has_tests || (counts.len > 0 && line.contains("Tests:"));
        failed = failed.or(counts.has_failures.then(|| line.trim()));
        if has_tests && failed.is_some() {
            return failed;
        }
    }
    None
}
