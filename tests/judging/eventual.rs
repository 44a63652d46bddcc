//! Tests the property `eventual`, sticky clients and the replication delay, with the map of the how-to on CRDTs.

#[path = "../../docs/howto/crdt/map.rs"]
mod map;

use map::{Bug, Replica, replicas};
use schism::check::{CheckReport, CheckVerdict, RunVerdict};
use schism::history::{Moment, Operation, Outcome};
use schism::internal::External;
use schism::spec::counter::Counter;
use schism::spec::kv::Answer;
use schism::spec::kv_delete::PutGetDelete;
use schism::spec::workload::{Ret, Set};
use schism::trace::{End, Recording};
use schism::{
    Check, ClientId, ConsistencyModel, NodeId, Property, RequestId, Spec, Time, Trace, Verdict,
};
use schism_properties::judge::EventuallyConsistent;
use schism_recording::observation::observe;
use schism_test_scale::cases;
use std::time::Duration;

const PAGE: &str = include_str!("../../docs/howto/check-your-own-system.md");
const FAST: Duration = Duration::from_millis(200);
const LOST: &str = "lost acknowledged write";
const DIFFER: &str = "the nodes differ";

fn search(check: Check<Replica>, cases: u64) -> CheckReport {
    let mut check = check.named("map").seed(1).cases(cases);
    (check.settings.save, check.settings.replay) = (None, None);
    check.settings.shrink_runs_max = Some(50);
    check.try_run(&mut |_| {}).expect("it can be checked")
}

#[track_caller]
fn assert_passes(check: Check<Replica>, cases: u64) {
    let result = search(check, cases);
    assert_eq!(result.verdict, CheckVerdict::Pass, "{}", result.report);
}

#[test]
fn the_page_shows_parts_of_the_files_that_run() {
    let files = concat!(include_str!("../../docs/howto/crdt/map.rs"), include_str!("eventual.rs"));
    let section = PAGE.split("\n## ").find(|it| it.starts_with("Check a CRDT\n"));
    let blocks = section.expect("the page has it").split("```");
    let blocks = blocks.filter_map(|it| it.strip_prefix("rust\n"));
    assert_eq!(Vec::from_iter(blocks.map(|block| files.contains(block.trim()))), [true; 2]);
}

#[test]
fn the_correct_map_passes_and_each_bug_fails_as_the_page_says() {
    assert_passes(replicas(FAST, None), cases(3_000));
    for bug in [Bug::NoTombstones, Bug::LocalClock, Bug::NoTieBreak, Bug::SendsOnce] {
        let result = search(replicas(FAST, Some(bug)), 300);
        let row = format!("| `{bug:?}` | {} |", result.clause.unwrap_or_default());
        assert!(PAGE.contains(&row), "{row}\n{}", result.report);
    }
}

#[test]
fn faults_and_the_settle_time_outlast_slow_replication() {
    for interval in [4, 10, 40].map(Duration::from_secs) {
        assert_passes(replicas(interval, None), cases(300));
        let result = search(replicas(interval, Some(Bug::SendsOnce)), 1);
        assert_eq!(result.clause.as_deref(), Some(DIFFER), "{interval:?}: {}", result.report);
    }
}

#[test]
fn the_final_writes_go_to_a_restarted_node() {
    let subject = replicas(FAST, None).subject;
    let text = "nodes 3 quiet survives crashes; @0ms c0 -> n1 put k1 5; @1s crash n2";
    let (trace, verdict) = subject.run_and_judge(&subject.parse(text).expect("it is valid"));
    let write = &trace.history.operations[trace.history.final_writes_start()];
    assert_eq!((write.node, verdict), (Some(NodeId(2)), RunVerdict::Held));
}

#[test]
fn only_sticky_clients_read_their_writes() {
    let map = || replicas(FAST, None);
    assert_passes(
        map().sticky_clients().consistent(ConsistencyModel::ReadYourWrites),
        cases(1_000),
    );
    let holds = |check: Check<Replica>, steps: &str| {
        let schedule =
            check.subject.parse(&format!("nodes 2 quiet; {steps}")).expect("it is valid");
        check.subject.run_and_judge(&schedule).1 == RunVerdict::Held
    };
    let moves = "@0ms c0 -> n1 put k1 1; @9ms c0 -> n2 get k1";
    let session = || map().consistent(ConsistencyModel::Session);
    assert_eq!([session(), session().sticky_clients()].map(|it| holds(it, moves)), [false, true]);
}

/// Prevents a pass if a client leaves its node.
struct ClientsStay;

impl Property<Replica> for ClientsStay {
    fn name(&self) -> &str {
        "clients stay"
    }

    fn judge(&self, run: &schism::observation::Observation<'_, Replica>) -> Verdict {
        let mut operations = run.history.operations.iter().filter(|it| !it.is_probe());
        match operations.find(|it| it.node != Some(NodeId(1 + it.request.client.0 % run.nodes))) {
            Some(operation) => {
                Verdict::Unknown(format!("{operation:?} went to {:?}", operation.node))
            }
            None => Verdict::Pass,
        }
    }
}

#[test]
fn generated_sticky_clients_stay_at_their_nodes() {
    assert_passes(replicas(FAST, None).nodes(2..=5).sticky_clients().property(ClientsStay), 50);
}

/// The broken clause, or an empty text, for events such as `n1 put k1 5; crash; n2 get k1 = 5`. After `=` comes the
/// answer, `unknown`, `refused` or `resent`. The reads after `end` are final.
fn clause<S: Spec>(events: &str, answer: fn(&str) -> S::Ret) -> String {
    let mut trace = Trace::<External<S>>::new(Recording::ALL);
    let (lagging, disagreeing) = Default::default();
    trace.end = End::Settled { node: NodeId(1), lagging, disagreeing, unanswered_read: None };
    let mut client = ClientId(0);
    for (number, event) in (0..).zip(events.split("; ")) {
        let at = |offset| Moment { order: u64::from(2 * number + offset), time: Time::ZERO };
        match event.split_once(' ') {
            None if event == "end" => client = ClientId::PROBE,
            None => trace.remarks.record_life(at(0), NodeId(1), 0, Some("crashed")),
            Some((node, rest)) => {
                let (op, result) = rest.split_once(" = ").unwrap_or((rest, ""));
                let Ok(op) = op.parse() else { panic!("`{op}` is no operation") };
                trace.history.operations.push(Operation {
                    node: node[1..].parse().ok().map(NodeId),
                    outcome: match result {
                        "unknown" => Outcome::Unknown,
                        "refused" => Outcome::Refused,
                        _ => Outcome::Ok(answer(result)),
                    },
                    completed: at(1),
                    was_resent: result == "resent",
                    ..Operation::pending(RequestId { client, number }, op, at(0))
                });
            }
        }
    }
    match EventuallyConsistent::default().judge(&observe(&trace, 2)) {
        Verdict::Pass => String::new(),
        Verdict::Fail(violation) => violation.failure.clause,
        Verdict::Unknown(reason) => reason,
    }
}

#[test]
fn a_write_replaces_only_what_its_node_certainly_knew() {
    for (later, last, expected) in [
        ("n2 put k1 2", "1", ""),
        ("n2 put k1 2", "nothing", LOST),
        ("n1 put k1 2", "1", LOST),
        ("n1 put k2 2", "1", ""),
        ("n2 get k1 = 1; n2 put k1 2", "1", LOST),
        ("n1 get k1 = 1; n2 put k1 2", "1", ""),
        ("n2 put k1 2; n2 get k1 = 1", "1", ""),
        ("crash; n1 put k1 2", "1", ""),
        ("crash; n1 get k1 = 1; n1 put k1 2", "1", LOST),
        ("n1 put k1 2; crash", "1", LOST),
        ("n1 put k1 2 = unknown", "1", ""),
        ("n1 put k1 2 = unknown; n1 put k1 3", "2", ""),
        ("n1 put k1 2 = unknown; n1 get k1 = 2; n1 put k1 3", "2", LOST),
        ("n1 put k1 2 = refused", "2", "a value that nobody wrote"),
        ("n1 put k1 2 = resent", "1", ""),
        ("n1 put k1 2 = resent; n1 put k1 3", "2", ""),
        ("n2 put k1 1; n1 get k1 = 1; n1 put k1 2", "1", ""),
        ("n1 delete k1", "1", LOST),
        ("n2 delete k1", "1", ""),
        ("n1 delete k1; n1 put k1 2", "nothing", LOST),
        ("n1 delete k1; n2 get k1; n2 put k1 2", "nothing", ""),
    ] {
        let events = format!("n1 put k1 1; {later}; end; n1 get k1 = {last}; n2 get k1 = {last}");
        assert_eq!(
            clause::<PutGetDelete>(&events, |it| Answer(it.parse().ok())),
            expected,
            "{events}"
        );
    }
}

#[test]
fn sets_and_counters_agree_and_keep_each_acknowledged_write() {
    let members = |text: &str| match text {
        "" => Ret::Done,
        _ => Ret::Values(text.split(' ').flat_map(str::parse).collect()),
    };
    let writes = "n1 insert k1 1; n2 insert k1 2 = unknown; end; n2 members k1 = 2";
    for (n1, n2, expected) in [("1 2", "2 1", ""), ("1", "1 2", DIFFER), ("2", "2", "lost element")]
    {
        let events = format!("{writes}; n1 members k1 = {n1}; n2 members k1 = {n2}");
        assert_eq!(clause::<Set>(&events, members), expected, "{events}");
    }
    let passes = |total| {
        let events = format!("n1 add k1 1; n2 add k1 2; end; n1 total k1 = {total}");
        clause::<Counter>(&events, |it| it.parse().unwrap_or(0)).is_empty()
    };
    assert_eq!([2, 3, 4].map(passes), [false, true, false]);
}
