//! Tests that a diagram claims only what the traffic shows.

use super::*;
use crate::explain::test_trace::{TestTrace, n, violation};
use schism_core::fault::Nemesis;
use schism_core::schedule::Schedule;
use schism_history::spec::kv::Op;
use schism_recording::traffic::{Closing, Content};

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
    run.trace.remarks.processes.traffic.calls = calls;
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
fn each_attempt_of_a_request_is_counted() {
    let mut calls = [60, 70, 80].map(|ms| call(ms, "POST /pay", "now"));
    for lost in &mut calls[..2] {
        let response = lost.response.as_mut().expect("it has one");
        (response.arrived, response.is_dropped) = (None, true);
    }
    let findings = diagram(calls.to_vec(), "").expect("a response is lost").findings;
    assert!(findings.concat().contains("3 times, and n2 got it 3 times"), "{findings:?}");
}

#[test]
fn a_write_with_the_id_has_priority_over_a_read() {
    let calls = vec![call(10, "POST /orders", "47110"), call(20, "GET /orders", "47110")];
    let rows = diagram(calls, "47110 is missing").expect("it has an id").rows;
    let requests = rows.iter().filter(|row| row.kind == RowKind::Request);
    assert!(requests.map(|row| row.priority).eq([Priority::Relevant, Priority::Routine]));
}

/// A request from n1 to n2 at 10 ms that has no response.
fn unanswered(kind: &str) -> Call {
    Call { response: None, ..call(10, kind, "data") }
}

fn closing(by: u32, ms: u64) -> Option<Closing> {
    Some(Closing { by: n(by), at: Moment { order: 0, time: Time::millis(ms) }, is_reset: false })
}

#[test]
fn a_request_is_shown_with_the_event_that_left_it_unfinished() {
    let mut cut_short = call(10, "GET /a", "data");
    cut_short.response.iter_mut().for_each(|leg| leg.is_unfinished = true);
    let mut crossing = Call { closing: closing(2, 11), ..unanswered("GET /a") };
    crossing.request.arrived = None;
    for (call, mark, finding) in [
        (unanswered("GET /a"), "no response", "no response. At 0.050 s, n2 crashed."),
        (cut_short, "cut short", "only a part of the response. At 0.050 s, n2 crashed."),
        (
            Call { closing: closing(1, 30), ..unanswered("GET /a") },
            "no response",
            "no response. At 0.030 s, n1 closed the connection.",
        ),
        (
            crossing,
            "not delivered",
            "no response. At 0.011 s, n2 closed the connection, before the request had arrived.",
        ),
    ] {
        let found = diagram(vec![call], "").expect("it has the request");
        assert_eq!(found.findings, [format!("n1 sent `GET /a data` to n2, and got {finding}")]);
        assert_eq!(Vec::from_iter(found.rows.iter().flat_map(|row| &row.marks)), [mark]);
    }
}

#[test]
fn a_message_that_may_need_no_response_is_not_unfinished() {
    assert!(diagram(vec![unanswered("")], "").is_some());
    for calls in [
        vec![Call { is_one_way: true, ..unanswered("") }],
        vec![Call { closing: closing(1, 11), ..unanswered("") }],
        vec![unanswered(""), call(20, "", "end")],
    ] {
        assert!(diagram(calls, "").is_none());
    }
}

#[test]
fn two_tests_that_got_the_same_answer_are_both_shown_with_its_source() {
    let ticket = |ms, test| Call {
        is_one_way: true,
        response: None,
        request: call(ms, "", "2").request,
        ..Call::between(n(1), n(3), Some(test))
    };
    let calls = [call(9, "INCR", "a"), ticket(10, 1), call(69, "INCR", "a"), ticket(70, 2)];
    let selection = Selection::new(&calls, "a ticket was issued twice", true);
    assert!(selection.calls.into_iter().eq(0..4) && selection.equal_answers.into_iter().eq([1, 3]));
}
