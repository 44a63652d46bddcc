//! Tests that a diagram claims only what the traffic shows.

use super::*;
use crate::explain::test_trace::{TestTrace, n, violation};
use schism_core::fault::Nemesis;
use schism_core::schedule::Schedule;
use schism_history::spec::kv::Op;
use schism_recording::traffic::Content;

/// A request from n1 to n2 that succeeds at once.
fn call(ms: u64, kind: &str, data: &str) -> Call {
    // The crash at 50 ms has the first order numbers.
    let at = Moment { order: if ms < 50 { 0 } else { ms }, time: Time::millis(ms) };
    let leg = |text: &str| {
        let content = Content::new(text.to_owned(), text);
        Leg { content, sent: at, arrived: Some(at), ..Leg::default() }
    };
    let (request, response) = (leg(&format!("{kind} {data}")), Some(leg("200 OK")));
    Call { kind: kind.to_owned(), request, response, ..Call::between(n(1), n(2), None) }
}

/// The diagram of a run in which n2 crashes at 50 ms, and whose failure quotes `output`.
fn diagram(calls: Vec<Call>, output: &str) -> Option<Sequence> {
    let mut run = TestTrace::new(2, Nemesis::default());
    let mut schedule: Schedule<Op> = "nodes 2 quiet; @50ms crash n2".parse().expect("it is valid");
    let step = schedule.steps.remove(0);
    run.step(50, step.when, Some(n(2)), step.action);
    run.record(50, Some(n(2)), EventKind::Down("crashed"));
    run.trace.remarks.traffic.calls = calls;
    let failure = violation("failed", &format!("Its output:\n{output}"), "", 100);
    Sequence::of(&FailureContext::new(&run.counterexample("shop", failure), &run.trace))
}

#[test]
fn a_small_number_is_no_id() {
    for (word, is_id) in [("1", false), ("7", false), ("200", false), ("k7", true), ("47110", true)]
    {
        let found = diagram(vec![call(10, "POST /orders", word)], &format!("'{word}' is missing"));
        assert_eq!(found.and_then(|it| it.id).as_deref(), is_id.then_some(word));
    }
}

#[test]
fn a_repetition_before_all_faults_is_no_finding() {
    for (ms, is_reported) in [(20, false), (60, true)] {
        let calls = [10, ms].map(|ms| call(ms, "POST /orders", "47110"));
        let findings = diagram(calls.to_vec(), "47110 is missing").expect("it has an id").findings;
        assert_eq!(findings.concat().contains("2 times"), is_reported, "{findings:?}");
    }
}

#[test]
fn a_write_with_the_id_has_priority_over_a_read() {
    let calls = vec![call(10, "POST /orders", "47110"), call(20, "GET /orders", "47110")];
    let rows = diagram(calls, "47110 is missing").expect("it has an id").rows;
    let requests = rows.iter().filter(|row| row.kind == RowKind::Request);
    assert!(requests.map(|row| row.priority).eq([Priority::Relevant, Priority::Routine]));
}
