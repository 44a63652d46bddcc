//! Reads the failed tests of the [Test Anything Protocol](https://testanything.org/tap-version-14-specification.html).
//!
//! The parsers on crates.io need a whole document. Here, TAP is mixed with other output, and may be cut off.

use super::FailedTest;
use regex::Regex;
use std::sync::LazyLock;

/// Stands for the tests of a suite that has ended early, so that a mark for its failed tests does not hide that.
const UNFINISHED: &str = "(the tests that did not run)";

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("it is valid")
}

pub(super) fn read(output: &str) -> Vec<FailedTest> {
    static POINT: LazyLock<Regex> =
        LazyLock::new(|| pattern(r"^(not )?ok(?: +([0-9]+))?(?: -)?( .*)?$"));
    static PLAN: LazyLock<Regex> = LazyLock::new(|| pattern(r"^1\.\.([0-9]+)(?: +#.*)?$"));
    // Each failed test has the indentation of its outermost suite so far.
    let mut failed: Vec<(usize, FailedTest)> = Vec::new();
    let (mut planned, mut ended, mut has_bailed_out) = (0_u64, 0, false);
    for (depth, line) in without_diagnostics(output) {
        has_bailed_out |= line.starts_with("Bail out!");
        if let Some(plan) = PLAN.captures(line).filter(|_| depth == 0) {
            planned = planned.saturating_add(plan[1].parse().unwrap_or(0));
        }
        let Some(point) = POINT.captures(line) else { continue };
        ended += u64::from(depth == 0);
        let (mut name, is_excused) = description(point.get(3).map_or("", |it| it.as_str()));
        if name.is_empty() {
            name = format!("test {}", point.get(2).map_or("without a name", |it| it.as_str()));
        }
        // Subtests are indented, and come before the result of their suite.
        let subtests = failed.iter().rev().take_while(|(other, _)| *other > depth).count();
        let first = failed.len() - subtests;
        if is_excused {
            failed.truncate(first);
            continue;
        }
        for (indentation, test) in &mut failed[first..] {
            *indentation = depth;
            test.suites.insert(0, name.clone());
        }
        if subtests == 0 && point.get(1).is_some() {
            failed.push((depth, FailedTest::new(&name)));
        }
    }
    let is_unfinished = has_bailed_out || ended < planned;
    let rest = (is_unfinished && !failed.is_empty()).then(|| FailedTest::new(UNFINISHED));
    failed.into_iter().map(|(_, test)| test).chain(rest).collect()
}

/// Each line with its indentation, except for the YAML blocks after test points. They can quote any text.
fn without_diagnostics(output: &str) -> impl Iterator<Item = (usize, &str)> {
    let (mut block, mut follows_point) = (None, false);
    let lines = output.lines().map(|line| (line.len() - line.trim_start().len(), line.trim()));
    lines.filter(move |&(depth, line)| {
        let was_in_block = block.is_some_and(|start| depth >= start);
        if !was_in_block {
            block = (follows_point && depth > 0 && line == "---").then_some(depth);
        } else if block == Some(depth) && line == "..." {
            block = None;
        }
        follows_point = !was_in_block && (line.starts_with("ok") || line.starts_with("not ok"));
        !was_in_block
    })
}

/// The name of a test, and whether the directive `TODO` or `SKIP` excuses its failure.
fn description(text: &str) -> (String, bool) {
    // Node and Bats also report durations and timeouts like this.
    static ENDING: LazyLock<Regex> = LazyLock::new(|| {
        pattern(
            r"\s#\s*(?:((?i:todo|skip(?:ped)?))\b|time=|timeout after |in [0-9]+ ?m?s$)| in [0-9]+(?:ms|sec)$",
        )
    });
    let ending = ENDING.captures(text);
    let end = ending.as_ref().and_then(|it| it.get(0)).map_or(text.len(), |it| it.start());
    let parts: Vec<String> = text[..end].split(r"\\").map(|it| it.replace(r"\#", "#")).collect();
    (parts.join(r"\").trim().to_owned(), ending.is_some_and(|it| it.get(1).is_some()))
}
