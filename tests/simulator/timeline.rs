//! Tests of the timeline: when there was no leader and when faults were active, in milliseconds.

use crate::nodes::{Behaviour, Store};
use schism::node::{Event, Io, Role};
use schism::schedule::Schedule;
use schism::spec::kv::Op;
use schism::time::Time;
use schism_recording::fault_timeline::FaultTimeline;
use schism_simulator::{Recording, execute};
use std::time::Duration;

/// The node with id 1 leads from 100 ms after its start, no matter which other nodes are up. It
/// answers at once and stores nothing.
struct First {
    leads: bool,
}

impl Behaviour for First {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        match event {
            Event::Request { id, .. } => io.ok(id, None),
            Event::Timer(_) => self.leads = io.id().0 == 1,
            _ => {}
        }
    }

    fn role(&self) -> Role {
        if self.leads { Role::leader(1) } else { Role::follower(1) }
    }
}

fn timeline(text: &str) -> FaultTimeline {
    let schedule: Schedule<Op> = text.parse().expect("the schedule is well-formed");
    let boot = |io: &mut Io<Store>| {
        io.after(Duration::from_millis(100), 0);
        Store::new(First { leads: false })
    };
    execute(&schedule, &boot, Recording { fault_timeline: true, ..Recording::default() })
        .fault_timeline
}

const fn ms(time: Time) -> u64 {
    time.0 / 1_000
}

fn leaderless(text: &str) -> Vec<(u64, u64)> {
    let timeline = timeline(text);
    assert!(timeline.had_leader);
    timeline.leaderless.iter().map(|span| (ms(span.from), ms(span.until))).collect()
}

fn fault_intervals(text: &str) -> Vec<(&'static str, u64, u64)> {
    let describe = |interval: &schism_recording::fault_timeline::FaultInterval| {
        (interval.kind.word(), ms(interval.span.from), ms(interval.span.until))
    };
    timeline(text).faults.iter().map(describe).collect()
}

/// The quiesce phase begins 500 ms after the last step.
#[test]
fn there_is_no_leader_before_the_election_and_while_it_is_down_paused_or_isolated() {
    let all = "nodes 3  quiet  linger 500ms  survives everything\n";
    for (steps, spans) in [
        ("@1s isolate n2", &[][..]),
        ("@1s crash n1\n@2s restart n1", &[(1_000, 2_100)]),
        ("@1s pause n1\n@2s resume n1", &[(1_000, 2_000)]),
        ("@1s isolate n1\n@2s heal", &[(1_000, 2_000)]),
        ("@1s cut n1 -> n2\n@1500ms cut n3 -> n1\n@2s heal", &[(1_500, 2_000)]),
        ("@1s hold n1 -> n2\n@1s hold n1 -> n3\n@2s release n1 -> n2", &[(1_000, 2_000)]),
        // Without two of its followers, the leader has no majority.
        ("@1s crash n2\n@1500ms stop n3\n@1600ms restart n2", &[(1_500, 1_600)]),
        // The run ends before the node leads again after its restart in the quiesce phase.
        ("@1s crash n1", &[(1_000, 1_504)]),
    ] {
        let expected = [&[(0, 100)], spans].concat();
        assert_eq!(leaderless(&format!("{all}{steps}")), expected, "{steps}");
    }
}

#[test]
fn a_fault_is_active_until_its_effect_has_ended() {
    let all = "nodes 3  quiet  linger 500ms  survives everything damage corruption retries\n";
    for (steps, spans) in [
        ("@1s crash n2\n@2s restart n2", &[("crashes", 1_000, 2_000)][..]),
        ("@1s power-loss n2", &[("power-loss", 1_000, 1_500)]),
        ("@1s stop n2\n@1200ms restart n2", &[("stops", 1_000, 1_200)]),
        ("@1s crash n2 3 times every 200ms", &[("crashes", 1_000, 1_400)]),
        ("@1s restart-all", &[("crashes", 1_000, 1_000)]),
        ("@1s rolling-restart every 100ms", &[("stops", 1_000, 1_250)]),
        ("@1s pause n2\n@1300ms resume n2", &[("pauses", 1_000, 1_300)]),
        (
            "@1s isolate n2\n@1100ms cut n1 -> n3\n@1300ms heal",
            &[("partitions", 1_000, 1_300), ("partitions", 1_100, 1_300)],
        ),
        ("@1s flap n1 | n2 every 50ms for 300ms", &[("partitions", 1_000, 1_300)]),
        ("@1s hold n1 -> n2\n@1200ms release n1 -> n2", &[("holds", 1_000, 1_200)]),
        ("@1s slow n1 by 5ms for 300ms\n@1100ms c0 -> n1  get k1", &[("slowness", 1_101, 1_300)]),
        ("@1s hurry n2 1s", &[("hurry", 1_000, 1_000)]),
        ("@1s freeze n2 for 200ms", &[("clocks", 1_000, 1_200)]),
        // A new clock fault ends the previous one.
        (
            "@1s drift n2 +10%\n@1100ms drift n2 +20%",
            &[("clocks", 1_000, 1_100), ("clocks", 1_100, 1_600)],
        ),
        ("@1s wipe n2\n@1200ms restart n2", &[("damage", 1_000, 1_200)]),
        // Steps without effect are not recorded as faults.
        ("@1s restart n2\n@1s drop the 1st n1 -> n2 from here", &[]),
    ] {
        assert_eq!(fault_intervals(&format!("{all}{steps}")), spans, "{steps}");
    }
}

#[test]
fn the_timeline_is_recorded_only_on_request() {
    let schedule: Schedule<Op> = "nodes 1; @1s crash n1".parse().expect("it is well-formed");
    let trace = execute(
        &schedule,
        &|_: &mut Io<Store>| Store::new(First { leads: true }),
        Recording::default(),
    );
    assert_eq!(trace.fault_timeline, FaultTimeline::default());
}
