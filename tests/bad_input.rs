//! Invalid input, and nodes that misbehave during a check. Each ends quickly with an error that
//! names the place, or with a failure: nothing hangs, and nothing passes by accident.

use crate::isolated_check;
use crate::nodes::{Payload, Quirk, Store, no_quirk, store};
use schism::check::{self, CheckReport};
use schism::history::{Operation, Outcome};
use schism::spec::kv::{Answer, Op, Put, PutGet};
use schism::trace::End;
use schism::{ClientId, Event, NodeId, Schedule, Time};
use schism_core::fault::{Fault, Target};
use schism_core::schedule::{Action, Step, When};
use schism_simulator::{Recording, execute};
use std::path::PathBuf;
use std::time::Duration;

/// Replays a text as `SCHISM_REPLAY` does.
fn replay(text: &str, quirk: Quirk) -> Result<CheckReport, String> {
    let mut check = isolated_check(store(quirk), "replayed", 10).nodes(1);
    check.settings().replay = Some(text.to_owned());
    check.try_run(&mut |_| {}).map_err(|error| error.to_string())
}

/// Checks a one-node cluster with this quirk. The check must fail.
fn expect_failure(quirk: Quirk) -> CheckReport {
    let checked = isolated_check(store(quirk), "odd", 8)
        .nodes(1)
        .operations(4..=6)
        .linearizable()
        .try_run(&mut |_| {});
    let checked = checked.expect("it can be checked");
    assert_eq!(checked.verdict, check::CheckVerdict::Fail, "{}", checked.report);
    checked
}

#[test]
fn schedule_errors_name_the_place_and_what_was_expected() {
    let cases = [
        (
            "",
            "line 1, column 1: expected a header such as `nodes 3  quiet`, found the end of the text",
        ),
        ("nodes three", "line 1, column 7: expected a number of nodes, such as 3, found `three`"),
        ("nodes 0", "line 1, column 7: a cluster has at least 1 node"),
        ("nodes 4000000000", "line 1, column 7: `4000000000` is too large: at most 2000"),
        (
            "nodes 3\n@10ms  c0 -> n1  putt k1 5",
            "line 2, column 18: cannot read the operation `putt k1 5`: expected `put k1 81` or \
             `get k1`",
        ),
        (
            "nodes 3; @10ms crash",
            "line 1, column 21: expected a node such as n2 or a role such as leader, found the end \
             of the line",
        ),
    ];
    for (text, expected) in cases {
        let refusal = replay(text, no_quirk).expect_err("it cannot be read");
        assert_eq!(refusal, format!("SCHISM_REPLAY: {expected}"), "{text:?}");
    }
}

#[test]
fn a_cluster_has_1_to_2000_nodes() {
    let refusal = |nodes| {
        let checked =
            isolated_check(store(no_quirk), "sized", 10).nodes(nodes).try_run(&mut |_| {});
        checked.map(|checked| checked.verdict).map_err(|error| error.to_string())
    };
    let none = "a cluster needs at least 1 node".to_owned();
    assert_eq!(refusal(0), Err(none));
    assert_eq!(refusal(2_001), Err("2001 nodes are too many: at most 2000".to_owned()));
    assert_eq!(refusal(1), Ok(check::CheckVerdict::Pass));
}

#[test]
fn a_check_without_cases_is_an_error() {
    let folder = TempFolder::new("nothing");
    for save in [None, Some(folder.0.clone())] {
        let mut check = isolated_check(store(no_quirk), "nothing", 0).nodes(1);
        check.settings().save = save;
        let error = check.try_run(&mut |_| {}).expect_err("there is nothing to do");
        let want = "0 cases and no saved failures: there is nothing to check";
        assert_eq!(error.to_string(), want);
    }
}

#[test]
fn a_test_without_regressions_passes_if_the_environment_asks_for_no_cases() {
    let test = std::thread::current().name().expect("a test has a name").to_owned();
    if schism::internal::env_var("PROPTEST_CASES").as_deref() == Some("0") {
        return schism::check(store(no_quirk)).nodes(1).run();
    }
    let mut child = crate::this_binary();
    child.args(["--exact", &test, "--nocapture"]).env("PROPTEST_CASES", "0");
    let output = child.output().expect("it starts");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success() && text.contains("skipped, since PROPTEST_CASES is 0"),
        "{output:?}"
    );
}

#[test]
fn try_run_names_a_check_after_its_test_and_replays_what_was_saved_without_a_name() {
    let folder = TempFolder::new("unnamed");
    let text = "nodes 1 quiet survives crashes; @0ms c0 -> n1 put k1 1; @acked 1 crash n1";
    std::fs::write(folder.0.join("old.schedule"), text).expect("it can be written");
    let mut check = schism::check(store(no_quirk)).nodes(1).linearizable().cases(0);
    check.settings().save = Some(folder.0.clone());
    let checked = check.try_run(&mut |_| {}).expect("it can be checked");
    assert_eq!(Some(checked.name.as_str()), std::thread::current().name());
    assert_eq!(checked.verdict, check::CheckVerdict::Fail, "{}", checked.report);
}

#[test]
fn a_check_without_cases_runs_no_schedule_of_its_own() {
    let folder = TempFolder::new("only-saved");
    let text = "nodes 1 quiet; @0ms c0 -> n1 put k1 1";
    std::fs::write(folder.0.join("old.schedule"), text).expect("it can be written");
    // Any crash would make this store lose a write.
    let check = schism::check(store(no_quirk)).nodes(1).survives(schism::Nemesis::new().crashes());
    let mut check = check.linearizable().cases(0);
    check.settings().save = Some(folder.0.clone());
    let checked = check.try_run(&mut |_| {}).expect("it can be checked");
    assert_ne!(checked.verdict, check::CheckVerdict::Fail, "{}", checked.report);
}

#[test]
fn a_failure_that_cannot_be_saved_is_still_reported() {
    // No folder can be created below a file, not even by root.
    let folder = TempFolder::new("unwritable");
    let file = folder.0.join("file");
    std::fs::write(&file, "").expect("a temporary folder can be written");
    let mut check =
        isolated_check(store(|event, _| panic_on_key_2(event)), "unwritable", 200).nodes(1);
    check.settings().save = Some(file.clone());
    let checked = check.try_run(&mut |_| {}).expect("it can be checked");
    assert_eq!(checked.property.as_deref(), Some("no panic"));
    assert_eq!(checked.counterexample.and_then(|brief| brief.file), None);
    let below = file.join("unwritable");
    let expected = format!("\n  not saved  cannot make the folder {}: ", below.display());
    assert!(checked.report.contains(&expected), "{}", checked.report);
}

/// Panics at a put with key 2.
fn panic_on_key_2(event: &Event<Store>) {
    if let Event::Request { op: Put(key, _), .. } = event {
        assert!(*key != 2, "an unlucky key");
    }
}
const UNLUCKY_LINE: u32 = line!() - 3;

#[test]
fn a_panic_is_a_failure_that_names_its_source_line() {
    let checked = expect_failure(|event, _| panic_on_key_2(event));
    let brief = checked.counterexample.expect("a failure has one");
    assert_eq!((brief.steps, brief.nodes, brief.faults), (1, 1, 0), "{}", brief.schedule);
    let place = format!("panicked at bad_input.rs:{UNLUCKY_LINE} at ");
    assert!(checked.report.contains(&place), "{}", checked.report);
    assert!(checked.report.contains("an unlucky key"), "{}", checked.report);
}

#[test]
#[ignore = "needs real time: its cases are long"]
fn soak_an_endless_chain_of_events_is_a_failure() {
    let checked = expect_failure(|event, io| match event {
        Event::Request { op: Put(2, _), .. } | Event::Timer(_) => {
            io.after(Duration::ZERO, 1);
        }
        _ => {}
    });
    assert_eq!(checked.property.as_deref(), Some("terminates"));
    assert_eq!(checked.counterexample.map(|brief| brief.steps), Some(1));
    let why = "the nodes did not stop: 500000 events happened within 1 s";
    assert!(one_line(&checked.report).contains(why), "{}", checked.report);
}

#[test]
#[ignore = "needs real time: its cases are long"]
fn an_endless_loop_within_one_event_is_a_failure() {
    let checked = expect_failure(|event, io| {
        let Event::Request { op: Put(2, _), .. } = event else { return };
        let message = Payload::new(0);
        loop {
            io.send(1_u32, message.clone());
        }
    });
    assert_eq!(checked.property.as_deref(), Some("terminates"));
    assert_eq!(checked.counterexample.map(|brief| brief.steps), Some(1));
    let why = "n1 did not stop: one event had over a million effects";
    assert!(one_line(&checked.report).contains(why), "{}", checked.report);
}

/// Joins the lines of a report, which is wrapped.
fn one_line(report: &str) -> String {
    report.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn step_count() -> u64 {
    schism_test_scale::cases(1_000_000)
}

fn many_steps(action: impl Fn(u64) -> Action<Op>) -> Schedule<Op> {
    let step = |n| Step { when: When::At(Time::millis(n)), action: action(n) };
    Schedule { steps: (0..step_count()).map(step).collect(), ..Schedule::new(1) }
}

#[test]
fn up_to_a_million_equal_steps_do_not_hang() {
    let restart = |_| Action::Fault(Fault::Restart { node: Target::Node(NodeId(1)) });
    let trace = execute(&many_steps(restart), &store(no_quirk), Recording::default());
    assert!(matches!(trace.end, End::Settled { .. }), "{:?}", trace.end);
    assert_eq!(trace.steps.len() as u64, step_count());
    assert!(trace.steps.iter().all(|step| step.note.as_deref() == Some("n1 is up already")));
}

#[test]
fn up_to_a_million_operations_are_all_answered() {
    let put = |n| Action::Request { client: ClientId(0), to: NodeId(1).into(), op: Put(1, n) };
    let trace = execute(&many_steps(put), &store(no_quirk), Recording::default());
    assert!(matches!(trace.end, End::Settled { .. }), "{:?}", trace.end);
    let acked = |operation: &&Operation<PutGet>| operation.outcome == Outcome::Ok(Answer(None));
    assert_eq!(trace.history.operations.iter().filter(acked).count() as u64, step_count() + 2);
}

/// A temporary folder for one test, removed when dropped.
pub(crate) struct TempFolder(pub(crate) PathBuf);

impl TempFolder {
    pub(crate) fn new(name: &str) -> TempFolder {
        let place = std::env::temp_dir().join(format!("schism-{name}-{}", std::process::id()));
        std::fs::create_dir_all(&place).expect("a temporary folder can be made");
        TempFolder(place)
    }
}

impl Drop for TempFolder {
    fn drop(&mut self) {
        // Ignore errors: a leftover in the temporary folder does no harm.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
