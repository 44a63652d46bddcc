//! `--junit`: formats results as the XML that CI systems show as tests. A result without a verdict is an
//! `error`, because they count a skipped test as passed.

use schism::check::CheckVerdict;
use schism_core::quote;

/// One result.
pub(crate) struct TestCase {
    /// The target, which becomes the class of the test.
    pub target: String,
    pub name: String,
    pub seconds: f64,
    pub verdict: CheckVerdict,
    /// The result in one line.
    pub message: String,
    /// The whole report.
    pub details: String,
}

/// The document with one suite of this name.
pub(crate) fn document(name: &str, cases: &[TestCase]) -> String {
    let count = |verdict| cases.iter().filter(|case| case.verdict == verdict).count();
    let totals = format!(
        r#"name="{}" tests="{}" failures="{}" errors="{}" time="{:.3}""#,
        quote::html(name),
        cases.len(),
        count(CheckVerdict::Fail),
        count(CheckVerdict::Unknown),
        cases.iter().fold(0.0, |sum, case| sum + case.seconds)
    );
    let cases: String = cases.iter().map(element).collect();
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites {totals}>\n\
         <testsuite {totals} skipped=\"0\">\n{cases}</testsuite>\n</testsuites>\n"
    )
}

fn element(case: &TestCase) -> String {
    let [target, name, message] =
        [&case.target, &case.name, &case.message].map(|text| quote::html(text));
    let details = case.details.lines().map(quote::html).collect::<Vec<String>>().join("\n");
    let result = match case.verdict {
        CheckVerdict::Pass => format!("<system-out>{details}</system-out>"),
        CheckVerdict::Fail => {
            format!(r#"<failure type="failed" message="{message}">{details}</failure>"#)
        }
        CheckVerdict::Unknown => {
            format!(r#"<error type="unknown" message="{message}">{details}</error>"#)
        }
    };
    format!(
        "<testcase classname=\"{target}\" name=\"{name}\" time=\"{:.3}\">\n{result}\n</testcase>\n",
        case.seconds
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_verdict_has_its_element_and_text_stays_text() {
        let case = |verdict| TestCase {
            target: "a\"b".to_owned(),
            name: "<n>".to_owned(),
            seconds: 0.5,
            verdict,
            message: "x\ny".to_owned(),
            details: "]]>\u{1b}&\nend".to_owned(),
        };
        let cases = [CheckVerdict::Pass, CheckVerdict::Fail, CheckVerdict::Unknown].map(case);
        let xml = document("s", &cases);
        for part in [
            r#"<testsuite name="s" tests="3" failures="1" errors="1" time="1.500" skipped="0">"#,
            r#"<testcase classname="a&quot;b" name="&lt;n&gt;" time="0.500">"#,
            "<system-out>]]&gt; &amp;\nend</system-out>",
            r#"<failure type="failed" message="x y">"#,
            r#"<error type="unknown" message="x y">"#,
        ] {
            assert!(xml.contains(part), "{part} is not in\n{xml}");
        }
    }
}
