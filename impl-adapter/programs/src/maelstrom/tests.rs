//! Runs written schedules on small nodes in Python, and judges written histories. The tests of the
//! command search the same nodes.

use super::runner::build_workload;
use super::workload::{quote_long_numbers, read_outcome};
use super::{Broadcast, Echo, GCounter, Kafka, LinKv, SharedWorkload, Workload};
use schism::check::{Check, RunVerdict};
use schism::history::{History, Moment, Operation, Outcome};
use schism::internal::env_var;
use schism::{ClientId, NodeId, RequestId, Time};
use schism_search::any_node::AnyNode;
use schism_search::saved_failure::TimeKind;
use serde_json::{Value, json};
use std::process::Command;
use std::sync::LazyLock;

/// The node of the how-to page.
const STORE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/howto/maelstrom/kv.py");
const NODE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/maelstrom/tests/node.py");

/// No value arrives late in these tests, so the nodes need little time to agree.
const HEADER: &str =
    "nodes 2  client-timeout 5s  linger 20ms  settle 200ms  survives partitions loss";

/// The interpreter itself. The `python3` of a version manager is a script that starts many processes.
static PYTHON: LazyLock<String> = LazyLock::new(|| {
    let output = Command::new("python3").args(["-c", "import sys; print(sys.executable)"]).output();
    String::from_utf8_lossy(&output.expect("python3 should be installed").stdout).trim().to_owned()
});

fn python(file: &str, mode: &str) -> Vec<String> {
    [&PYTHON, "-S", file].into_iter().chain(mode.split(' ')).map(str::to_owned).collect()
}

fn nodes<W: Workload>(file: &str, mode: &str) -> Check<AnyNode> {
    build_workload::<W>(&python(file, mode), &[], |_| Vec::new())
        .expect("it has no options")
        .erase()
}

fn shared(workload: SharedWorkload, mode: &str, options: &[(&str, &str)]) -> Check<AnyNode> {
    workload.build(&python(NODE, mode), options).expect("the options are valid").erase()
}

/// The check in virtual time, and in the soak in real time, too.
fn in_each_time(check: &Check<AnyNode>) -> Vec<Check<AnyNode>> {
    let times = match (schism_linux_kernel::IS_SUPPORTED, env_var("SOAK")) {
        (false, _) => &[TimeKind::Real][..],
        (true, None) => &[TimeKind::Virtual],
        (true, Some(_)) => &[TimeKind::Virtual, TimeKind::Real],
    };
    let in_time = |time: &TimeKind| {
        let mut check = check.clone();
        check.set_time(*time);
        check
    };
    times.iter().map(in_time).collect()
}

/// Runs a schedule. Returns `pass`, the clause of its failure, or why it has no verdict.
fn verdict(check: &Check<AnyNode>, header: &str, steps: &[&str]) -> String {
    let text = [&[header], steps].concat().join("; @+0ms ");
    let schedule = check.subject.parse(&text).expect("it is valid");
    let run = |check: &Check<AnyNode>| match check.subject.run_and_judge(&schedule).1 {
        RunVerdict::Held => "pass".to_owned(),
        RunVerdict::Broken(violation) => violation.failure.clause,
        RunVerdict::Unknown(reason) => reason,
    };
    let mut verdicts: Vec<String> = in_each_time(check).iter().map(run).collect();
    verdicts.dedup();
    assert_eq!(verdicts.len(), 1, "{text}: {verdicts:?}");
    verdicts.remove(0)
}

#[test]
#[ignore = "needs real time and python3"]
fn a_service_answers_a_node_that_is_cut_off() {
    let options = [("availability", "total"), ("latency-dist", "exponential")];
    let check = shared(SharedWorkload::UniqueIds, "service", &options);
    let steps = ["isolate n1", "c0 -> n1 new-id", "c0 -> n2 new-id", "c0 -> n1 new-id"];
    assert_eq!(verdict(&check, HEADER, &steps), "pass");
}

#[test]
#[ignore = "needs real time and python3"]
fn a_store_that_answers_reads_from_a_cache_is_not_linearizable() {
    let steps = ["c0 -> n1 write k1 1", "c0 -> n2 write k1 7"];
    assert_eq!(verdict(&nodes::<LinKv>(STORE, ""), HEADER, &steps), "pass");
    assert_eq!(verdict(&nodes::<LinKv>(STORE, "--cache"), HEADER, &steps), "stale read");
}

#[test]
#[ignore = "needs real time and python3"]
fn data_that_stays_at_one_node_is_missing_at_the_others() {
    use SharedWorkload::{GSet, PnCounter, TxnListAppend, TxnRwRegister};
    for (check, step, clause) in [
        (nodes::<GCounter>(NODE, "alone"), "add 2", "an acknowledged increment is missing"),
        (nodes::<Kafka>(NODE, "alone"), "send k1 5", "an acknowledged message is missing"),
        (shared(GSet, "alone set", &[]), "insert k1 5", "an acknowledged value is missing"),
        (shared(PnCounter, "alone", &[]), "add k1 -2", "the counter is no sum of the increments"),
        (shared(TxnListAppend, "alone", &[]), "txn append k1 5", "G-single-realtime"),
        (shared(TxnRwRegister, "alone", &[]), "txn w k1 5", "G-single-realtime"),
    ] {
        assert_eq!(verdict(&check, HEADER, &[&format!("c0 -> n1 {step}")]), clause);
    }
}

#[test]
#[ignore = "needs real time and python3"]
fn the_requests_of_the_checker_do_not_repair_lost_values() {
    for mode in ["push-once", "pull-late"] {
        let steps = ["isolate n1", "c0 -> n1 broadcast 5", "heal"];
        let found = verdict(&nodes::<Broadcast>(NODE, mode), HEADER, &steps);
        assert_eq!(found, "an acknowledged value is missing", "{mode}");
    }
}

#[test]
#[ignore = "needs real time and python3"]
fn schedules_of_the_first_release_get_its_messages() {
    let saved = "nodes 1  quiet  linger 20ms";
    assert_eq!(verdict(&nodes::<Kafka>(NODE, "legacy"), saved, &["c0 -> n1 send k1 5"]), "pass");
    assert_eq!(verdict(&nodes::<Echo>(NODE, "legacy"), saved, &["c0 -> n1 echo 5"]), "pass");
}

#[test]
#[ignore = "needs real time and python3"]
fn requests_that_do_not_succeed_are_reported() {
    let reason = verdict(&nodes::<Broadcast>(NODE, "read-only"), HEADER, &[]);
    assert!(
        reason.contains("even without faults") && reason.contains("not written yet"),
        "{reason}"
    );
    let check = shared(SharedWorkload::UniqueIds, "", &[("availability", "total")]);
    let found = verdict(&check, &HEADER.replace("5s", "500ms"), &["isolate n1", "c0 -> n1 new-id"]);
    assert_eq!(found, "too few requests succeed");
}

#[test]
#[ignore = "needs real time and python3"]
fn messages_and_the_time_until_a_value_is_everywhere_are_measured() {
    let check = nodes::<Broadcast>(NODE, "push-once");
    let steps = "@0ms drop the 1st n1 -> n2 from here; @+0ms drop the 9th n2 -> n1 from here; \
                 @+0ms c0 -> n1 broadcast 5; \
                 @answered 3 +100ms c0 -> n2 read; @+0ms c0 -> n1 broadcast 6";
    for Check { subject, .. } in in_each_time(&check) {
        let schedule = subject.parse(&format!("{HEADER}; {steps}")).expect("it is valid");
        let trace = subject.run(&schedule, subject.full_recording());
        let gauge = |name| trace.gauges.records.iter().find(|record| record.name == name)?.value;
        assert_eq!(gauge("msgs-per-op"), Some(1));
        assert!(gauge("stable-max-ms") >= Some(100));
        assert_eq!([trace.steps[0].took_effect, trace.steps[1].took_effect], [true, false]);
    }
}

#[test]
fn long_numbers_keep_all_digits() {
    let line = r#"{"id":[12345678901234567890123,7],"a":"\" 12345678901234567890 \\"}"#;
    let expected = line.replace("12345678901234567890123", "\"12345678901234567890123\"");
    assert_eq!(quote_long_numbers(line), expected);
}

#[test]
fn a_final_count_is_a_sum_of_whole_increments() {
    use super::g_counter::{Answer, Op};
    let operation = |client, op, order, outcome| {
        let (request, at) = (RequestId { client, number: 0 }, Moment { order, time: Time::ZERO });
        Operation { outcome, node: Some(NodeId(1)), ..Operation::pending(request, op, at) }
    };
    let is_right = |total| {
        let add = operation(ClientId(0), Op::Add(5), 1, Outcome::Unknown);
        let read = operation(ClientId::PROBE, Op::Read, 2, Outcome::Ok(Answer::Total(total)));
        GCounter::find_wrong_answer(&History { operations: vec![add, read] }, 1, true).is_none()
    };
    assert_eq!([0, 3, 5, 6].map(is_right), [true, false, true, false]);
}

/// The clause of the wrong answer in a history, in which each operation ends before the next begins.
fn wrong_answer<W: Workload>(answers: &[(&str, W::Ret)]) -> Option<&'static str> {
    let mut history: History<W> = History::default();
    for (number, (op, answer)) in (0..).zip(answers) {
        let op: W::Op = op.parse().unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(op.to_string().parse().ok().as_ref(), Some(&op), "the text of {op:?}");
        let at = Moment { order: u64::from(number), time: Time::ZERO };
        let request = RequestId { client: ClientId(0), number };
        let outcome = Outcome::Ok(answer.clone());
        let operation = Operation { outcome, ..Operation::pending(request, op, at) };
        history.operations.push(operation);
    }
    W::find_wrong_answer(&history, 3, false).map(|wrong| wrong.clause)
}

#[test]
fn answers_that_contradict_each_other_are_wrong() {
    use super::kafka::Answer::{Done, Logs, Messages, Offset, Sent};
    let sent = [("send k1 5", Sent(0)), ("send k1 6", Sent(1))];
    let with =
        |more: &[(&str, super::kafka::Answer)]| wrong_answer::<Kafka>(&[&sent[..], more].concat());
    let polled = ("poll k1 0", Messages(vec![(0, 5), (1, 6)]));
    assert_eq!(with(&[polled, ("commit k1", Done), ("committed k1", Offset(Some(1)))]), None);
    assert_eq!(with(&[("send k1 7", Sent(1))]), Some("two messages have one offset"));
    let cases = [
        (vec![(0, 6)], "two messages have one offset"),
        (vec![(2, 9)], "a message was never sent"),
        (vec![(1, 6), (2, 6)], "a message has two offsets"),
        (vec![(1, 6), (0, 5)], "the offsets of a poll do not rise"),
        (vec![(1, 6)], "a poll skips a message"),
    ];
    for (found, clause) in cases {
        assert_eq!(with(&[("poll k1 0", Messages(found))]), Some(clause));
    }
    let early = [("poll k1 2", Messages(vec![(2, 7)])), ("send k1 7", Sent(2))];
    assert_eq!(with(&early), Some("a message was polled before it was sent"));
    let sparse = ("send k1 7", Sent(9));
    let poll = |found: &[(u64, u64)]| ("poll k1..k2", Logs([(1, found.to_vec())].into()));
    let skips = Some("a poll skips a message");
    assert_eq!(with(&[sparse.clone(), poll(&[(0, 5), (1, 6)]), poll(&[(9, 7)])]), None);
    assert_eq!(with(&[sparse.clone(), poll(&[(0, 5), (9, 7)])]), skips);
    assert_eq!(with(&[sparse, poll(&[(0, 5)]), poll(&[(9, 7)])]), skips);
    let committed = ("committed k1", Offset(Some(7)));
    assert_eq!(with(&[committed]), Some("an offset was never committed"));

    let values = super::broadcast::Answer::Values([5].into());
    assert_eq!(wrong_answer::<Broadcast>(&[("read", values)]), Some("a value was never sent"));
    assert_eq!(wrong_answer::<Echo>(&[("echo 5", 6)]), Some("an echo has another payload"));
}

/// The outcome that a client of lin-kv reads from an answer.
fn outcome(op: &str, body: &Value) -> Result<Outcome<super::lin_kv::Answer>, String> {
    let op = op.parse()?;
    let request = LinKv::request(&op, &History::default()).expect("it is always possible");
    read_outcome::<LinKv>(&op, &request, body)
}

#[test]
fn only_definite_errors_refuse_a_request() {
    use super::lin_kv::Answer::{Swapped, Value as Found};
    let error = |op, code: u64| outcome(op, &json!({ "type": "error", "code": code }));
    assert_eq!(error("write k1 5", 11), Ok(Outcome::Refused));
    assert_eq!(error("write k1 5", 0), Ok(Outcome::Unknown));
    assert_eq!(error("write k1 5", 13), Ok(Outcome::Unknown));
    assert_eq!(error("write k1 5", 1_000), Ok(Outcome::Unknown));
    assert_eq!(error("read k1", 20), Ok(Outcome::Ok(Found(None))));
    assert_eq!(error("cas k1 5 6", 22), Ok(Outcome::Ok(Swapped(false))));
    let read = |value| outcome("read k1", &json!({ "type": "read_ok", "value": value }));
    assert_eq!(read(json!(5)), Ok(Outcome::Ok(Found(Some(5)))));
    assert!(read(json!("five")).is_err());
    assert!(outcome("read k1", &json!({ "type": "write_ok" })).is_err());
}
