//! Tests of the data of pages, without a browser.

use super::*;
use crate::explain::sample_failures::{self, SampleFailure};
use schism_history::id::NodeId;

fn article((test_trace, found): &SampleFailure) -> Article {
    let context = FailureContext::new(found, &test_trace.trace);
    failure_article(&context, None, &NextCommands::default())
}

fn diagram((test_trace, found): &SampleFailure) -> Diagram {
    Diagram::new(&FailureContext::new(found, &test_trace.trace), None)
}

#[test]
fn a_page_needs_no_other_file() {
    let page = page("lost write", &[article(&sample_failures::lost_write())]);
    assert!(page.len() < 200_000, "{} bytes", page.len());
    // The only address is the name of the SVG namespace.
    let addresses = page.matches("://").count();
    assert_eq!((addresses, page.matches("\"http://www.w3.org/2000/svg\"").count()), (1, 1));
    for word in ["@import", "url(http", " src=", "<link", "fetch(", "XMLHttpRequest"] {
        assert!(!page.contains(word), "the page contains {word}");
    }
    assert!(page.contains("default-src 'none'"));
}

#[test]
fn text_from_a_run_cannot_become_part_of_the_page() {
    let evil = "</script><script>alert(1)</script><!--".to_owned();
    let article = Article {
        name: evil.clone(),
        verdict: "failed",
        headline: evil.clone(),
        paragraphs: vec![evil.clone()],
        facts: vec![("rule", evil.clone())],
        commands: vec![("replay", evil.clone())],
        data: object! { text: evil.as_str() }.to_string(),
        report: evil.clone(),
    };
    let page = page(&evil, &[article]);
    // The data, and the script of the page.
    assert_eq!(page.matches("<script").count(), 2);
    assert_eq!(page.matches("</script>").count(), 2);
    assert!(!page.contains("<!--"));
    assert!(page.contains(r#"{"text":"\u003c/script>\u003cscript>alert(1)\u003c/script>"#));
}

#[test]
fn the_explanation_can_be_read_without_the_script() {
    let article =
        Article { report: "all\n  of it".to_owned(), ..article(&sample_failures::lost_write()) };
    let page = page("x", &[article]);
    let (text, _) = page.split_once("<script").expect("there is a script");
    assert!(text.contains("<h1>lost acknowledged write of k1</h1>"), "{text}");
    assert!(text.contains("<pre>all\n  of it</pre>"), "{text}");
}

#[test]
fn lines_are_in_the_order_of_the_run_and_each_step_has_one() {
    for sample in [
        sample_failures::stale_read(),
        sample_failures::lost_write(),
        sample_failures::old_configuration(),
        sample_failures::two_leaders(),
        sample_failures::panic(),
        sample_failures::no_progress(),
    ] {
        let diagram = diagram(&sample);
        let name = &sample.1.violation.headline;
        assert!(diagram.lines.is_sorted_by_key(|line| line.at.time), "{name}");
        assert!(diagram.lines.is_sorted_by_key(|line| line.last), "{name}");
        // Events after the failure are not part of the last state.
        let is_late =
            |record: &&schism_recording::trace::EventRecord| record.at.time > sample.1.violation.at;
        let late =
            sample.0.trace.events.iter().find(is_late).map_or(u64::MAX, |late| late.at.order);
        assert!(diagram.lines.iter().all(|line| line.last < late), "{name}");
        for step in 0..sample.1.schedule.steps.len() {
            assert!(diagram.line_of_step(step).is_some(), "{name}: step {step}");
        }
        let lines = diagram.lines_json().to_string();
        assert_eq!(lines.matches(r#""failure":"fails here""#).count(), 1, "{name}: {lines}");
    }
}

#[test]
fn a_leader_without_an_acknowledged_write_is_marked() {
    let (test_trace, found) = sample_failures::lost_write();
    let nodes = (1..=found.schedule.nodes).map(NodeId);
    let mut states = NodeStates::new(&found.schedule, &test_trace.trace, nodes);
    let all = states.advance(u64::MAX - 1, &[]).to_string();
    assert!(all.contains(r#""acknowledged":[0]"#), "{all}");
    assert_eq!(all.matches(r#""lacks":[0]"#).count(), 1, "{all}");
    assert!(
        all.contains(r#"{"node":"n3","state":{"status":"down","role":"leader","term":2"#),
        "{all}"
    );
}

#[test]
fn the_forbidden_time_begins_with_the_last_answer_before_the_wrong_one() {
    let bar = |called, answered, is_wrong| OperationBar {
        label: "c0".to_owned(),
        operation: "get k1".to_owned(),
        answer: "1".to_owned(),
        called,
        answered,
        is_wrong,
    };
    let bars = [bar(10, Some(40), false), bar(20, None, false), bar(50, Some(60), true)];
    let data = operations::operations_json(&bars).to_string();
    assert!(data.ends_with(r#""forbidden":2,"moments":5}"#), "{data}");
    let concurrent = [bar(10, Some(40), false), bar(30, Some(60), true)];
    let data = operations::operations_json(&concurrent).to_string();
    assert!(!data.contains("forbidden"), "{data}");
}
