//! Tests of runs in which steps pick each event by hand.

use super::events::{Gossip, HEARD, NOTHING, values};
use crate::nodes::Store;
use schism::history::Outcome;
use schism::schedule::Schedule;
use schism::spec::kv::{Answer, Op};
use schism::time::Time;
use schism::trace::{End, Trace};
use schism_simulator::{Recording, execute};

fn run(text: &str) -> Trace<Store> {
    let schedule: Schedule<Op> = text.parse().expect("it is written well");
    let views = Recording { views: true, ..Recording::default() };
    execute(&schedule, &Gossip::boot, views)
}

/// Runs `steps` in manual mode, each directly after the previous one.
fn by_hand(steps: &str) -> Trace<Store> {
    let steps: String = steps.split(';').map(|step| format!("\n@+0ms {step}")).collect();
    run(&format!("nodes 3 quiet survives loss doubles overtaking crashes\n@0ms by-hand{steps}"))
}

fn notes(trace: &Trace<Store>) -> Vec<&str> {
    trace.steps.iter().filter_map(|step| step.note.as_deref()).collect()
}

/// Number of values that a node had at time 0, when the manual steps were done.
fn values_of(trace: &Trace<Store>, node: u32) -> u64 {
    let mut shown = trace.views.iter().filter(|shown| shown.at.time == Time::ZERO);
    let last = shown.rfind(|shown| shown.node.0 == node);
    last.expect("it has shown itself at its start").view[0]
}

#[test]
fn in_manual_mode_only_steps_make_events_happen() {
    let trace = by_hand(
        "c0 -> n1 put k1 7;deliver c0 -> n1;deliver n1 -> n2;c1 -> n2 get k1;c2 -> n3 get k1;\
         deliver c2 -> n3;deliver c1 -> n2;deliver n3 -> c2;deliver n2 -> c1",
    );
    assert_eq!(notes(&trace), [""; 0]);
    assert_eq!([1, 2, 3].map(|node| values_of(&trace, node)), [1, 1, 0]);
    assert_eq!(values(&trace), [NOTHING, HEARD, NOTHING]);
    let completed: Vec<Time> =
        trace.history.operations.iter().take(3).map(|one| one.completed.time).collect();
    // The first answer was delivered when the quiesce phase ended manual mode.
    assert_eq!(completed, [Time::millis(500), Time::ZERO, Time::ZERO]);
    assert!(matches!(trace.end, End::Settled { .. }), "{:?}", trace.end);
}

#[test]
fn manual_steps_lose_repeat_and_reorder_messages_if_the_claim_allows_it() {
    let asked = "c0 -> n1 put k1 1;c0 -> n1 put k1 2;deliver c0 -> n1;deliver c0 -> n1;";
    let get = ";c1 -> n2 get k1;deliver c1 -> n2;deliver n2 -> c1";
    let with = |moves: &str| {
        let trace = by_hand(&format!("{asked}{moves}{get}"));
        assert_eq!(notes(&trace), [""; 0], "{moves}");
        (values_of(&trace, 2), values(&trace).remove(2))
    };
    let now = |value| Outcome::Ok(Answer(Some(value)));
    assert_eq!(with("deliver n1 -> n2;deliver n1 -> n2"), (2, now(2)));
    assert_eq!(with("deliver the 2nd n1 -> n2;deliver n1 -> n2"), (2, now(1)));
    assert_eq!(with("lose n1 -> n2;deliver n1 -> n2"), (1, now(2)));
    assert_eq!(with("repeat n1 -> n2;repeat n1 -> n2;deliver n1 -> n2"), (3, now(1)));
    let trace = run("nodes 3\n@0ms by-hand\n@+0ms c0 -> n1 put k1 1\n@+0ms deliver c0 -> n1\n\
         @+0ms lose n1 -> n2\n@+0ms repeat n1 -> n2\n@+0ms deliver the 2nd n1 -> n2");
    let said = ["the fault model does not name loss", "the fault model does not name doubles"];
    assert_eq!(notes(&trace), [&said[..], &["the fault model does not name overtaking"]].concat());
}

#[test]
fn firing_a_timer_early_advances_only_the_clock_of_its_node() {
    let trace = by_hand("fire n1;fire n1;fire n2;fire the 2nd timer of n3");
    assert_eq!(notes(&trace), ["n3 has no such timer"]);
    let ticks = |node: u32| {
        let early = trace.views.iter().filter(|shown| shown.at.time == Time::ZERO);
        early.filter(|shown| shown.node.0 == node).map(|shown| shown.view[1]).collect::<Vec<_>>()
    };
    assert_eq!([ticks(1), ticks(2), ticks(3)], [vec![0, 1, 2], vec![0, 1], vec![0]]);
    // At the end of the manual phase, the clock of n1 was two ticks ahead.
    let last = |node: u32| {
        let shown = trace.views.iter().filter(|shown| shown.node.0 == node);
        shown.filter(|shown| shown.at.time <= Time::millis(500)).map(|s| s.view[1]).max()
    };
    assert_eq!([last(1), last(2), last(3)], [Some(52), Some(51), Some(50)]);
}

#[test]
fn steps_without_a_matching_event_leave_a_note() {
    let trace = by_hand(
        "deliver n1 -> n2;lose n1 -> n2;repeat n1 -> n2;deliver n1 -> c0;synced n1;give-up c0;\
         let-go;let-go;by-hand;by-hand;crash n3;fire n3;deliver n9 -> n1",
    );
    let said = [
        "no message is in transit from n1 to n2",
        "no message is in transit from n1 to n2",
        "no message is in transit from n1 to n2",
        "no message is in transit from n1 to c0",
        "n1 has no pending sync",
        "c0 has no open request",
        "manual mode is already off",
        "manual mode is already on",
        "n3 is down",
        "there is no n9",
    ];
    assert_eq!(notes(&trace), said);
}

#[test]
fn the_outcome_is_unknown_if_the_client_gives_up() {
    let trace = by_hand("c0 -> n1 put k1 7;deliver c0 -> n1;give-up c0;deliver n1 -> c0");
    assert_eq!(values(&trace), [Outcome::Unknown]);
    assert_eq!(trace.history.operations[0].completed.time, Time::ZERO);
}

#[test]
fn next_runs_events_in_their_normal_order() {
    let header = "nodes 3 quiet survives crashes partitions\n";
    let steps = [
        "@10ms c0 -> n1 put k1 7",
        "@12ms crash n3",
        "@17ms c1 -> n2 get k1",
        "@31ms restart n3",
        "@31ms c1 -> n3 get k1",
    ];
    let went = |before: &str| {
        let trace = run(&format!("{header}{before}{}", steps.join("\n")));
        let shown = trace.views.iter().map(|shown| (shown.at.time, shown.node, shown.view.clone()));
        (shown.collect::<Vec<_>>(), values(&trace))
    };
    let plain = went("");
    // Three timers fire at 10 ms, and the first step runs before them.
    for events in 0..4 {
        let taken = format!("@10ms by-hand\n@+0ms next {events}\n@+0ms let-go\n");
        assert!(went(&taken).0 == plain.0, "{events}");
        assert_eq!(went(&taken).1, plain.1, "{events}");
    }
}
