//! Reads the JUnit XML reports that a test command has printed.

use super::NamedTest;
use roxmltree::{Document, Node};

/// The content of the reports in an output.
#[derive(Default)]
pub(super) struct Reports {
    pub passed: Vec<NamedTest>,
    pub failed: Vec<NamedTest>,
    /// The output without the reports. One that is not well-formed stays in it.
    pub rest: String,
    /// A line for each failed test, with its message.
    pub summary: String,
}

pub(super) fn read(mut output: &str) -> Reports {
    let mut reports = Reports::default();
    while let Some(start) = output.find("<testsuite") {
        let (before, text) = output.split_at(start);
        let Some((document, length)) = parse_report(text) else {
            let (skipped, after) = output.split_at(start + 1);
            reports.rest.push_str(skipped);
            output = after;
            continue;
        };
        let declaration = before.rfind("<?xml").filter(|_| before.trim_end().ends_with("?>"));
        reports.rest.push_str(&before[..declaration.unwrap_or(start)]);
        for case in document.descendants().filter(|node| node.has_tag_name("testcase")) {
            let test = name_of(case);
            let Some(problem) = problem_of(case) else {
                let is_skipped = case.children().any(|child| child.has_tag_name("skipped"));
                reports.passed.extend((!is_skipped).then_some(test));
                continue;
            };
            let message = problem.attribute("message").or(problem.text()).unwrap_or_default();
            let message = message.trim().lines().next().unwrap_or_default();
            reports.summary.extend(["FAILED ", &test.full_name(), " - ", message, "\n"]);
            reports.failed.push(test);
        }
        output = &text[length..];
    }
    reports.rest.push_str(output);
    reports
}

/// The report with which a text begins, and its length.
fn parse_report(text: &str) -> Option<(Document<'_>, usize)> {
    /// Suites can be nested, so the first end tag may not be that of the report.
    const END_TAGS_MAX: usize = 64;
    let end_tag = if text.starts_with("<testsuites") { "</testsuites>" } else { "</testsuite>" };
    let ends = text.match_indices(end_tag).map(|(start, _)| start + end_tag.len());
    ends.take(END_TAGS_MAX).find_map(|end| Some((Document::parse(&text[..end]).ok()?, end)))
}

/// The element that says why a test has failed. Node reports a test that is expected to fail as skipped, too.
fn problem_of<'a, 'input>(case: Node<'a, 'input>) -> Option<Node<'a, 'input>> {
    let child = |name: &str| case.children().find(|child| child.has_tag_name(name));
    child("failure").filter(|_| child("skipped").is_none()).or_else(|| child("error"))
}

fn name_of(case: Node<'_, '_>) -> NamedTest {
    let mut name = case.attribute("name").unwrap_or("a test without a name");
    if name.starts_with("test") && name.ends_with(']') {
        // The parameters of pytest can be random.
        name = name.split('[').next().unwrap_or(name);
    }
    let suites = case.ancestors().filter(|node| node.has_tag_name("testsuite"));
    let outwards = case.attribute("classname").into_iter();
    let mut test = NamedTest::new(name);
    for part in outwards.chain(suites.filter_map(|suite| suite.attribute("name"))).map(str::trim) {
        // Many runners repeat the suite in the class, or the class in the name.
        if !test.suites.first().unwrap_or(&test.name).starts_with(part) && !is_placeholder(part) {
            test.suites.insert(0, part.to_owned());
        }
    }
    test
}

/// Whether Node or pytest gives this name to all classes or suites.
fn is_placeholder(name: &str) -> bool {
    matches!(name, "test" | "pytest")
}
