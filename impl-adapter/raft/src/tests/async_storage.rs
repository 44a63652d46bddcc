//! Tests of servers with asynchronous writes.

use super::{DONE, Run, failures, has_settled, outcomes, run_with};
use crate::hooks::Hooks;
use crate::raft_rs::{Server, boot};
use crate::targets::{MAX_SYNC_DELAY, raft_claim};
use crate::tracing_logger::logger;
use crate::{Config, Status};
use schism::history::Outcome;
use schism::spec::map::{Map, Op};
use schism::{Io, NodeId, Schedule, Seed, Time};
use schism_recording::trace::EventKind;
use schism_reference::fact::Fact;
use schism_search::generate::{Shape, generate};
use schism_search::saved_failure::SavedFailure;
use schism_simulator::{Recording, execute};
use schism_test_scale::cases;

fn async_config() -> Config {
    Config { max_sync_delay: Some(MAX_SYNC_DELAY), snapshot_every: Some(8), ..Config::default() }
}

fn run(text: &str) -> Run {
    run_with(text, async_config(), Recording { events: true, ..Recording::default() })
}

/// When a node first reported a matching fact. The first write has index 2.
fn when(trace: &Run, node: NodeId, wanted: fn(&Fact) -> bool) -> Option<Time> {
    let found = trace.facts.iter().find(|told| told.node == node && wanted(&told.fact));
    found.map(|told| told.time)
}

fn appended(fact: &Fact) -> bool {
    matches!(fact, Fact::Appended { index: 2, .. })
}

fn committed(fact: &Fact) -> bool {
    matches!(fact, Fact::Committed { index: 2.. })
}

fn applied(fact: &Fact) -> bool {
    matches!(fact, Fact::Applied { index: 2, .. })
}

fn leader(trace: &Run) -> NodeId {
    super::leaders(trace)[0].1
}

#[test]
fn a_write_waits_for_the_disks_of_a_majority() {
    let text = "nodes 3 quiet survives slowness\n\
                @elected +100ms  disk n1 is slow by 300ms for 1s\n\
                @+0ms  disk n2 is slow by 300ms for 1s\n\
                @+0ms  disk n3 is slow by 300ms for 1s\n\
                @+0ms  c0 -> leader  put k1 81";
    let trace = run(text);
    let done = trace.history.operations[0].completed.time;
    let asked = trace.history.operations[0].invoked.time;
    assert_eq!((outcomes(&trace), failures(&trace, 3)), (vec![DONE], vec![]));
    assert!(done.since(asked).as_millis() > 310, "{done} after {asked}");
}

#[test]
fn a_leader_knows_of_a_commit_before_its_own_disk_and_applies_it_after() {
    let text = "nodes 3 quiet survives slowness\n\
                @elected +100ms  disk leader is slow by 300ms for 1s\n\
                @+0ms  c0 -> leader  put k1 81";
    let trace = run(text);
    let at = |wanted| when(&trace, leader(&trace), wanted).expect("it is told");
    assert!(at(committed) < at(appended) && at(appended) <= at(applied));
    let others = (1..=3).map(NodeId).filter(|node| *node != leader(&trace));
    for other in others {
        assert!(when(&trace, other, applied).expect("it is told") < at(appended));
    }
    assert_eq!((outcomes(&trace), failures(&trace, 3)), (vec![DONE], vec![]));
}

#[test]
fn one_sync_covers_all_writes_made_during_the_previous_one() {
    let asks: String = (0..10).map(|n| format!("@+1ms c{n} -> leader put k{n} 1\n")).collect();
    let trace = run(&format!("nodes 3 quiet\n@elected +100ms c10 -> leader put k1 2\n{asks}"));
    assert_eq!(outcomes(&trace), vec![DONE; 11]);
    let calm = trace.events.iter().position(|record| matches!(record.kind, EventKind::Quiesce));
    let storm = || trace.events[..calm.expect("it ends calmly")].iter();
    let of_leader = || storm().filter(|record| record.node == Some(leader(&trace)));
    let synced = of_leader().filter(|record| matches!(record.kind, EventKind::Synced(_))).count();
    let wrote = of_leader().filter(|record| matches!(record.kind, EventKind::Wrote(..))).count();
    assert!(wrote > 12 && synced < wrote / 2, "{wrote} writes, {synced} syncs");
}

#[test]
fn a_sync_that_fails_stops_the_server() {
    let text = "nodes 3 quiet survives disk-errors\n\
                @elected +100ms  disk leader fails its next sync\n\
                @+0ms  c0 -> leader  put k1 81";
    let trace = run(text);
    let down = |what: &EventKind| matches!(what, EventKind::Down("stopped at a disk error"));
    let who = trace.events.iter().find(|record| down(&record.kind)).and_then(|found| found.node);
    assert_eq!(who, Some(leader(&trace)));
    assert_eq!((outcomes(&trace), failures(&trace, 3)), (vec![Outcome::Unknown], vec![]));
    assert!(has_settled(&trace));
}

/// The library without the adapter's workaround for a single voter.
struct Unhelped;

impl Hooks for Unhelped {
    fn guards_sole_voter(&self) -> bool {
        false
    }
}

#[test]
fn known_library_bugs_persist_and_the_adapter_avoids_them() {
    let logger = logger();
    for (voters, found) in [
        (1, include_str!("../../found/sole-voter-logs.schedule")),
        (3, include_str!("../../found/sole-voter-panic.schedule")),
    ] {
        let (saved, schedule) = (SavedFailure::parse(found), found.parse::<Schedule<Op>>());
        let schedule = schedule.expect("the schedule is well-formed");
        let config =
            Config { initial_voters: Some(voters), snapshot_every: None, ..async_config() };
        let alone =
            |io: &mut Io<Server>| Server::open(config, Some(Box::new(Unhelped)), &logger, io);
        let shown = failures(&execute(&schedule, &alone, Recording::default()), schedule.nodes);
        assert_eq!(shown, [saved.failure.expect("the file says how it fails")]);
        let helped: Run = execute(&schedule, &boot(config), Recording::default());
        assert_eq!(failures(&helped, schedule.nodes), []);
    }
}

#[test]
fn healthy_clusters_with_async_storage_pass_random_schedules() {
    let roles = vec!["leader", "follower"];
    let shape = Shape { claim: raft_claim(), roles, ..Shape::default() };
    let mut early = 0;
    for seed in 0..cases(200) {
        let schedule = generate::<Map>(&shape, Seed(seed));
        let views = Recording { views: true, ..Recording::default() };
        let trace: Run = execute(&schedule, &boot(async_config()), views);
        assert_eq!(failures(&trace, 3), [], "seed {seed}");
        for seen in &trace.views {
            let Status { commit, applied, last_index, .. } = seen.view;
            assert!(applied <= commit && commit <= last_index, "{:?}", seen.view);
            early += u64::from(applied < commit);
        }
    }
    assert!(early > cases(1_000), "{early}: commits that wait for the disk must happen");
}
