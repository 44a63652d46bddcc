//! Reads the results of the [Test Anything Protocol](https://testanything.org/tap-version-14-specification.html).
//!
//! The parsers on crates.io need a whole document. Here, TAP is mixed with other output, and may be cut off.

use super::limits::{DEPTH_MAX, Limit, NameSizes};
use super::{NamedTest, number_namesakes};
use regex::Regex;
use std::sync::LazyLock;

/// Stands for the tests of a suite that has ended early, so that a mark for its failed tests does not hide that.
pub(super) const UNFINISHED: &str = "(the tests that did not run)";

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("it is valid")
}

/// Whether a part of an output has a failed or numbered test point. A bare `ok` can be a line of any log.
pub(super) fn has_results(output: &str) -> bool {
    let is_numbered = |rest: &str| rest.starts_with(|letter: char| letter.is_ascii_digit());
    let mut lines = output.lines().map(str::trim_start);
    lines
        .any(|line| line.starts_with("not ok") || line.strip_prefix("ok ").is_some_and(is_numbered))
}

/// A test so far, with the indentation of its outermost suite and its level among the subtests, from 1.
struct Point<'a> {
    indentation: usize,
    depth: usize,
    has_failed: bool,
    is_excused: bool,
    test: NamedTest,
    headings: Headings<'a>,
}

/// The lines that name the points after them, if those are only the assertions of a test.
#[derive(Clone, Copy, Default)]
struct Headings<'a> {
    /// `prove` begins each file with a line such as `t/orders.t ..`.
    file: Option<&'a str>,
    /// tape begins each test with a comment, the first one right after the version.
    test: Option<&'a str>,
    follows_version: bool,
}

impl<'a> Headings<'a> {
    fn read(&mut self, line: &'a str) {
        let is_version = line.starts_with("TAP version ");
        let is_expected =
            std::mem::replace(&mut self.follows_version, is_version) || self.test.is_some();
        let file =
            line.split_once(" ..").filter(|(name, _)| name.ends_with(".t") && !name.contains(' '));
        if is_version {
            self.test = None;
        } else if let Some((file, _)) = file {
            (self.file, self.test) = (Some(file), None);
        } else if let Some(comment) = line.strip_prefix("# ").filter(|_| is_expected) {
            self.test = Some(comment).filter(|it| !it.starts_with("Subtest"));
        }
    }
}

/// Counts the streams in an output. Each numbers its points from the start.
#[derive(Default)]
struct Runs {
    count: usize,
    last_number: u64,
}

impl Runs {
    /// Takes the number of an outermost point, and returns the current stream.
    fn read(&mut self, number: Option<&str>) -> usize {
        if let Some(number) = number.and_then(|it| it.parse().ok()) {
            self.count += usize::from(number <= std::mem::replace(&mut self.last_number, number));
        }
        self.count
    }
}

/// The tests that have passed, those that have failed, and those with a directive.
pub(super) fn read(output: &str) -> Result<[Vec<NamedTest>; 3], Limit> {
    static POINT: LazyLock<Regex> =
        LazyLock::new(|| pattern(r"^(not )?ok(?: +([0-9]+))?(?: -)?( .*)?$"));
    static PLAN: LazyLock<Regex> = LazyLock::new(|| pattern(r"^1\.\.([0-9]+)(?: +#.*)?$"));
    let (mut tests, mut sizes) = (Vec::<Point<'_>>::new(), NameSizes::default());
    let (mut planned, mut ended, mut has_bailed_out) = (0_u64, 0, false);
    let (mut headings, mut runs) = (Headings::default(), Runs::default());
    for (depth, line) in without_diagnostics(output) {
        if depth == 0 {
            headings.read(line);
        }
        has_bailed_out |= line.starts_with("Bail out!");
        if let Some(plan) = PLAN.captures(line).filter(|_| depth == 0) {
            planned = planned.saturating_add(plan[1].parse().unwrap_or(0));
        }
        let Some(point) = POINT.captures(line) else { continue };
        ended += u64::from(depth == 0);
        let run = runs.read(point.get(2).filter(|_| depth == 0).map(|it| it.as_str()));
        let (mut name, is_excused) = description(point.get(3).map_or("", |it| it.as_str()));
        if name.is_empty() {
            name = format!("test {}", point.get(2).map_or("without a name", |it| it.as_str()));
        }
        // Subtests are indented, and come before the result of their suite.
        let subtests = tests.iter().rev().take_while(|it| it.indentation > depth).count();
        let first = tests.len() - subtests;
        if is_excused {
            tests.truncate(first);
        }
        for subtest in &mut tests[first..] {
            sizes.add(&name)?;
            (subtest.indentation, subtest.depth) = (depth, subtest.depth + 1);
            if subtest.depth > DEPTH_MAX {
                return Err(Limit::Depth);
            }
            subtest.test.add_outer_suite(&name);
            subtest.test.run = run;
        }
        if !tests[first..].iter().any(|subtest| subtest.has_failed) {
            sizes.add(&name)?;
            let has_failed = point.get(1).is_some() && !is_excused;
            let test = NamedTest { run, ..NamedTest::new(&name) };
            tests.push(Point {
                indentation: depth,
                depth: 1,
                has_failed,
                is_excused,
                test,
                headings,
            });
        }
    }
    for Point { test, headings, .. } in &mut tests {
        for heading in [headings.test, headings.file].into_iter().flatten() {
            sizes.add(heading)?;
            test.add_outer_suite(heading);
        }
    }
    let [passed, mut failed, excused] = split_by_result(tests);
    if has_bailed_out || ended < planned {
        failed.extend((!failed.is_empty()).then(|| NamedTest::new(UNFINISHED)));
    }
    Ok([passed, failed, excused])
}

/// Numbers the namesakes, and returns the lists of [`read`]. A test with a directive gets the number that it would have
/// if all tests had run. It does not count for the numbers of the others, which are part of saved failures.
fn split_by_result(mut points: Vec<Point<'_>>) -> [Vec<NamedTest>; 3] {
    let mut all: Vec<NamedTest> = points.iter().map(|point| point.test.clone()).collect();
    number_namesakes(all.iter_mut());
    let excused = all.into_iter().zip(&points).filter(|(_, point)| point.is_excused);
    let mut results = [Vec::new(), Vec::new(), excused.map(|(test, _)| test).collect()];
    points.retain(|point| !point.is_excused);
    number_namesakes(points.iter_mut().map(|point| &mut point.test));
    for Point { has_failed, test, .. } in points {
        results[usize::from(has_failed)].push(test);
    }
    results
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
