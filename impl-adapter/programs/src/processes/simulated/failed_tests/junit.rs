//! Reads the JUnit XML reports that a test command has printed.

use super::limits::{Limit, NameSizes, OUTPUT_MAX};
use super::xml_extent::{self, Extent};
use super::{NamedTest, number_namesakes};
use roxmltree::{Document, Node};

/// The content of the reports in an output.
#[derive(Default)]
pub(super) struct Reports {
    pub passed: Vec<NamedTest>,
    pub failed: Vec<NamedTest>,
    pub skipped: Vec<NamedTest>,
    /// The output without the reports. One that is not well-formed stays in it.
    pub rest: String,
    /// A line for each failed test, with its message.
    pub summary: String,
}

pub(super) fn read(mut output: &str) -> Result<Reports, Limit> {
    let (mut reports, mut sizes, mut searched_in_vain) =
        (Reports::default(), NameSizes::default(), 0);
    while let Some(start) = output.find("<testsuite") {
        let (before, text) = output.split_at(start);
        let (document, length) = parse_report(text)?;
        let Some(document) = document else {
            // Each broken report is searched again for the complete ones inside it.
            searched_in_vain += length;
            if searched_in_vain > 4 * OUTPUT_MAX {
                return Err(Limit::IncompleteReports);
            }
            let (skipped, after) = output.split_at(start + 1);
            reports.rest.push_str(skipped);
            output = after;
            continue;
        };
        let declaration = before.rfind("<?xml").filter(|_| before.trim_end().ends_with("?>"));
        reports.rest.push_str(&before[..declaration.unwrap_or(start)]);
        let cases =
            Vec::from_iter(document.descendants().filter(|node| node.has_tag_name("testcase")));
        let tests = cases.iter().map(|case| name_of(*case, &mut sizes));
        let mut tests = tests.collect::<Result<Vec<NamedTest>, Limit>>()?;
        number_namesakes(tests.iter_mut());
        // The names of Go's tests are unique, and gotestsum adds its retries to the same report.
        let is_go = document.descendants().any(|node| node.attribute("name") == Some("go.version"));
        let first_run = reports.passed.len() + reports.failed.len() + reports.skipped.len();
        for (position, (case, mut test)) in cases.into_iter().zip(tests).enumerate() {
            test.run = first_run + if is_go { position } else { 0 };
            let Some(problem) = problem_of(case) else {
                // CTest and GoogleTest say in an attribute that a test is disabled.
                let is_skipped = case.children().any(|child| child.has_tag_name("skipped"))
                    || matches!(case.attribute("status"), Some("disabled" | "notrun"));
                let tests = if is_skipped { &mut reports.skipped } else { &mut reports.passed };
                tests.push(test);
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
    Ok(reports)
}

/// The report with which a text begins, and the length of the text that was searched for its end.
fn parse_report(text: &str) -> Result<(Option<Document<'_>>, usize), Limit> {
    if !matches!(xml_extent::element_name(&text[1..]), "testsuite" | "testsuites") {
        return Ok((None, 0));
    }
    Ok(match xml_extent::measure(text)? {
        // An empty element has no tests.
        Extent::Complete(length) if !text[..length].ends_with("/>") => {
            (Document::parse(&text[..length]).ok(), length)
        }
        Extent::Complete(length) | Extent::Broken(length) => (None, length),
    })
}

/// The element that says why a test has failed. Node reports a test that is expected to fail as skipped, too.
fn problem_of<'a, 'input>(case: Node<'a, 'input>) -> Option<Node<'a, 'input>> {
    let child = |name: &str| case.children().find(|child| child.has_tag_name(name));
    child("failure").filter(|_| child("skipped").is_none()).or_else(|| child("error"))
}

fn name_of(case: Node<'_, '_>, sizes: &mut NameSizes) -> Result<NamedTest, Limit> {
    let name = case.attribute("name").unwrap_or("a test without a name");
    let suites = case.ancestors().filter(|node| node.has_tag_name("testsuite"));
    let outwards = case.attribute("classname").into_iter();
    sizes.add(name)?;
    let (mut test, mut outermost) = (NamedTest::new(name), name.trim());
    for part in outwards.chain(suites.filter_map(|suite| suite.attribute("name"))) {
        sizes.add(part)?;
        let part = part.trim();
        // Many runners repeat the suite in the class, or the class in the name.
        if !outermost.starts_with(part) && !is_placeholder(part) {
            test.add_outer_suite(part);
            outermost = part;
        }
    }
    Ok(test)
}

/// Whether Node or pytest gives this name to all classes or suites.
fn is_placeholder(name: &str) -> bool {
    matches!(name, "test" | "pytest")
}
