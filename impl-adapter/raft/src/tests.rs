//! Tests of whole clusters of the correct adapter in the simulator, also with snapshots, low limits
//! and stalled state machines.

use crate::raft_rs::{Server, boot};
use crate::targets::WRITE_TIME_LIMIT;
use crate::{Config, Status};
use schism::history::Outcome;
use schism::spec::map::{Map, Ret};
use schism::verdict::{Failure, Verdict};
use schism::{Nemesis, Node, NodeId, Schedule, Seed};
use schism_core::fault::Fault;
use schism_core::schedule::Action;
use schism_properties::judge::{Available, Converges, Linearizable, NoPanic, Property, Terminates};
use schism_recording::observation::observe;
use schism_recording::trace::{End, EventKind, Trace};
use schism_reference::FastLogChecker;
use schism_reference::fact::Fact;
use schism_search::generate::{Shape, generate};
use schism_simulator::{Recording, execute};
use schism_test_scale::cases;

mod async_storage;
mod membership;
mod raft_model;

type Run = Trace<Server>;

fn run_with(text: &str, config: Config, recording: Recording) -> Run {
    let schedule: Schedule<_> = text.parse().expect("the schedule is well-formed");
    execute(&schedule, &boot(config), recording)
}

fn run(text: &str) -> Run {
    run_with(text, Config::default(), Recording::default())
}

fn outcomes(trace: &Run) -> Vec<Outcome<Ret>> {
    let asked = trace.history.operations.iter().filter(|operation| !operation.is_probe());
    asked.map(|operation| operation.outcome.clone()).collect()
}

fn leaders(trace: &Run) -> Vec<(u64, NodeId)> {
    let facts = trace.facts.iter();
    facts
        .filter_map(|told| match told.fact {
            Fact::Elected { term } => Some((term, told.node)),
            _ => None,
        })
        .collect()
}

fn has_settled(trace: &Run) -> bool {
    matches!(&trace.end, End::Settled { lagging, .. } if lagging.is_empty())
}

fn shape() -> Shape {
    let roles = vec!["leader", "follower"];
    Shape { claim: Nemesis::everything(), roles, ..Shape::default() }
}

/// All properties that a run violates.
pub(crate) fn failures<N: Node<Spec = Map>>(trace: &Trace<N>, nodes: u32) -> Vec<Failure> {
    let seen = observe(trace, nodes);
    let available = Available::within(WRITE_TIME_LIMIT);
    let judges: [&dyn Property<N>; 5] =
        [&NoPanic, &Terminates, &Linearizable::default(), &available, &Converges];
    let mut failures = Vec::new();
    let mut cluster = FastLogChecker::new(nodes);
    let told = trace.facts.iter().try_for_each(|told| cluster.check_fact(told));
    let refused = told.and_then(|()| match &trace.end {
        End::Settled { lagging: behind, .. } => cluster.finish(behind),
        _ => Ok(()),
    });
    if let Err(refusal) = refused {
        let clause = refusal.clause.name().to_owned();
        failures.push(Failure { property: "reference".to_owned(), clause });
    }
    failures.extend(judges.iter().filter_map(|judge| match judge.judge(&seen) {
        Verdict::Fail(violation) => Some(violation.failure),
        _ => None,
    }));
    failures
}

const DONE: Outcome<Ret> = Outcome::Ok(Ret::Done);

fn found(value: u64) -> Outcome<Ret> {
    Outcome::Ok(Ret::Value(Some(value)))
}

#[test]
fn three_nodes_elect_one_leader_and_serve_every_operation_through_any_node() {
    let trace = run("nodes 3
        @elected     c0 -> leader      put k1 81
        @acked 1     c0 -> a follower  cas k1 81 82
        @acked 2     c0 -> a follower  cas k1 81 83
        @acked 3     c0 -> n1          get k1
        @acked 3     c1 -> n2          get k1
        @acked 3     c2 -> n3          get k1
        @acked 6     c0 -> a follower  delete k1
        @acked 7     c0 -> leader      get k1");
    let swapped = |yes| Outcome::Ok(Ret::Swapped(yes));
    let nothing = Outcome::Ok(Ret::Value(None));
    let want =
        [DONE, swapped(true), swapped(false), found(82), found(82), found(82), DONE, nothing];
    assert_eq!(outcomes(&trace), want);
    assert_eq!(leaders(&trace).len(), 1);
    assert!(has_settled(&trace), "{:?}", trace.end);
}

#[test]
fn healthy_clusters_pass_on_slow_links_and_across_regions() {
    use crate::targets::{raft_check, raft_claim, raft_config};
    use schism::check::RunVerdict;
    use schism_core::schedule::Timing;
    use std::time::Duration;

    for name in ["raft-rs", "raft-rs-async", "raft-rs-tight"] {
        let check = raft_check(raft_config(name, Config::default()).expect("it is listed"));
        let slow = Timing { latency: Duration::from_millis(20), ..Timing::DEFAULT };
        let regions = raft_claim().regions(&[2, 2, 1], Duration::from_millis(40)).down_at_most(1);
        for check in [check.clone().timing(slow), check.nodes(5).survives(regions)] {
            let cases_of_check = check.into_cases().expect("it is valid");
            for seed in 0..cases(50) {
                let schedule = cases_of_check.schedule(seed);
                assert_eq!(cases_of_check.judge(&schedule), RunVerdict::Held, "{name}: {schedule}");
            }
        }
    }
}

#[test]
fn a_batch_adds_no_entries_to_an_append_that_they_do_not_follow() {
    let text = "nodes 3  seed 0x3  quiet  survives crashes partitions doubles
        @elected    crash n3
        @+0ms       c0 -> n2  append l1 13
        @+0ms       cut n2 | n1 n3 for 100ms
        @+0ms       c1 -> n2  put k4 15
        @+0ms       c2 -> n2  put k4 23
        @1047003us  crash n2
        @1093ms     restart n3
        @1275725us  echo n3 -> n1";
    let config = crate::targets::raft_config("raft-rs-batches", Config::default());
    let config = Config { max_sync_delay: None, ..config.expect("it is listed") };
    let trace = run_with(text, config, Recording::default());
    assert_eq!((failures(&trace, 3), has_settled(&trace)), (vec![], true));
}

#[test]
fn acknowledged_writes_survive_a_power_loss_of_all_nodes() {
    let trace = run("nodes 3  survives power-loss
        @elected        c0 -> leader  put k1 81
        @acked 1        power-loss n1
        @+0ms           power-loss n2
        @+0ms           power-loss n3
        @+10ms          restart n1
        @+0ms           restart n2
        @+0ms           restart n3
        @elected +50ms  c1 -> leader  get k1");
    assert_eq!(outcomes(&trace), [DONE, found(81)]);
    let boots = trace.facts.iter().filter(|told| matches!(told.fact, Fact::Booted { .. }));
    let kept: Vec<u64> = boots
        .map(|told| match told.fact {
            Fact::Booted { log_last, .. } => log_last,
            _ => 0,
        })
        .collect();
    assert_eq!(kept[..3], [0, 0, 0]);
    assert_eq!(kept.len(), 6);
    assert!(kept[3..].iter().filter(|last| **last == 2).count() >= 2, "{kept:?}");
    assert!(has_settled(&trace), "{:?}", trace.end);
}

#[test]
fn a_torn_log_is_truncated_and_continues_in_a_new_file() {
    for (percent, torn) in [(0, false), (5, true), (50, true), (95, true), (100, false)] {
        let text = format!(
            "nodes 3  survives power-loss
            @elected     c0 -> leader  put k1 81
            @acked 1     power-loss leader before its next sync keeping {percent}%
            @+0ms        c0 -> leader  put k1 82
            @+300ms      restart n1
            @+0ms        restart n2
            @+0ms        restart n3
            @+100ms      c1 -> leader  put k1 83
            @acked 7     c1 -> leader  get k1"
        );
        let rich = Recording { events: true, ..Recording::default() };
        let trace = run_with(&text, Config::default(), rich);
        assert_eq!(outcomes(&trace).last(), Some(&found(83)), "{percent}%");
        assert!(has_settled(&trace), "{:?}", trace.end);
        let second =
            |what: &EventKind| matches!(what, EventKind::Wrote(file, _) if file == "wal.1");
        let goes_on = trace.events.iter().any(|record| second(&record.kind));
        assert_eq!(goes_on, torn, "{percent}%");
    }
}

#[test]
fn a_node_without_a_leader_refuses_writes_and_answers_no_reads() {
    let trace = run("nodes 3  linger 2s  survives partitions
        @elected        isolate n1
        @+0ms           isolate n2
        @+0ms           isolate n3
        @+400ms         c0 -> n1  put k1 81
        @+0ms           c1 -> n1  get k1");
    assert_eq!(outcomes(&trace)[0], Outcome::Refused);
    assert_eq!(outcomes(&trace)[1], Outcome::Unknown, "its client has gone after a second");
    assert!(has_settled(&trace), "{:?}", trace.end);
}

#[test]
fn equal_schedules_give_equal_traces() {
    for seed in 0..cases(20) {
        let schedule = generate::<Map>(&shape(), Seed(seed));
        let run = |recording| -> Run { execute(&schedule, &boot(Config::default()), recording) };
        let rich = Recording {
            events: true,
            views: true,
            stable_leaders: true,
            fault_timeline: true,
            detailed_facts: true,
            gauges: true,
        };
        let (lean, first, second) = (run(Recording::default()), run(rich), run(rich));
        assert_eq!((first.digest, second.digest), (lean.digest, lean.digest));
        // The logs of the library are equal too: none of them shows its own random choices.
        let differs = first.events.iter().zip(&second.events).find_map(|(one, other)| {
            let (one, other) = (format!("{one:?}"), format!("{other:?}"));
            (one != other).then_some((one, other))
        });
        assert_eq!(differs, None, "seed {seed}");
    }
}

#[test]
fn waking_for_every_tick_makes_no_difference() {
    // Leave out faults that can tell the difference: crash points and noise count events, lossy
    // links are seeded by events, and a paused process drops ticks.
    let claim = Nemesis::new().stops().partitions().holds().loss().delays();
    let shape = Shape { claim, ..shape() };
    for seed in 0..cases(60) {
        let mut schedule = generate::<Map>(&shape, Seed(seed));
        schedule.noise = None;
        schedule.steps.retain(|step| !matches!(step.action, Action::Fault(Fault::Link { .. })));
        let run = |every_tick| -> Run {
            let config = Config { every_tick, ..Config::default() };
            execute(&schedule, &boot(config), Recording::default())
        };
        let (few, every) = (run(false), run(true));
        assert!(few.counts.events < every.counts.events);
        let facts = |run: &Run| {
            let facts = run.facts.iter();
            facts.map(|told| (told.time, told.node, told.fact)).collect::<Vec<_>>()
        };
        let (few, every) = (facts(&few), facts(&every));
        let differs = few.iter().zip(&every).find(|(few, every)| few != every);
        assert_eq!((differs, few.len()), (None, every.len()), "seed {seed}");
    }
}

#[test]
fn healthy_clusters_pass_random_schedules() {
    let mut shown = 0;
    for seed in 100..100 + cases(100) {
        let schedule = generate::<Map>(&shape(), Seed(seed));
        let views = Recording { views: true, ..Recording::default() };
        let trace: Run = execute(&schedule, &boot(Config::default()), views);
        assert_eq!(failures(&trace, 3), [], "seed {seed}");
        for seen in &trace.views {
            let Status { commit, applied, last_index, .. } = seen.view;
            assert!(applied <= commit && commit <= last_index, "{:?}", seen.view);
            shown += 1;
        }
    }
    assert!(shown > cases(50_000), "{shown}");
}

fn run_with_snapshots(text: &str) -> Run {
    let config = Config { snapshot_every: Some(4), ..Config::default() };
    run_with(text, config, Recording::default())
}

/// The indices of the snapshots that a node reported, and those from which it started or continued.
fn reported_snapshots_and_boots(trace: &Run, node: u32) -> (Vec<u64>, Vec<u64>) {
    let mine = || trace.facts.iter().filter(|told| told.node == NodeId(node));
    let snapshots = mine().filter_map(|told| match told.fact {
        Fact::Snapshot { index, .. } => Some(index),
        _ => None,
    });
    let boots = mine().filter_map(|told| match told.fact {
        Fact::Booted { applied, .. } => Some(applied),
        _ => None,
    });
    (snapshots.collect(), boots.collect())
}

/// Steps with `count` writes at the leader, one after the other, for a schedule that has `steps`
/// steps before them.
fn writes(steps: usize, count: u64) -> String {
    let step = |n| format!("@acked {} c0 -> leader put k1 {n}\n", steps + n as usize - 1);
    (1..=count).map(step).collect()
}

#[test]
fn an_isolated_follower_continues_from_the_leaders_snapshot() {
    let text = "nodes 3 quiet survives partitions\n\
                @elected isolate n1\n\
                @elected n2 c0 -> n2 put k1 0\n";
    let trace = run_with_snapshots(&format!("{text}{}", writes(2, 6)));
    assert_eq!(failures(&trace, 3), []);
    assert!(outcomes(&trace).iter().all(|outcome| *outcome == DONE), "{:?}", outcomes(&trace));
    let (snapshots, boots) = reported_snapshots_and_boots(&trace, 1);
    assert_eq!(boots[0], 0);
    assert_eq!(snapshots.first(), boots.get(1), "it took in the snapshot that it went on from");
}

#[test]
fn a_restart_goes_on_from_the_last_snapshot() {
    let text = format!(
        "nodes 1 quiet survives power-loss\n@elected c0 -> n1 put k1 9\n{}@acked 5 power-loss n1\n",
        writes(1, 4)
    );
    let trace = run_with_snapshots(&text);
    // A crash may have separated a snapshot from its fact, so the fact is reported again after a
    // restart.
    assert_eq!(
        (failures(&trace, 1), reported_snapshots_and_boots(&trace, 1)),
        (vec![], (vec![4, 4, 8], vec![0, 4]))
    );
}

fn run_with_low_limits(text: &str) -> Run {
    let config = Config { low_limits: true, ..Config::default() };
    run_with(text, config, Recording { events: true, ..Recording::default() })
}

#[test]
fn a_write_is_refused_at_once_if_the_queue_is_full() {
    let asks: String = (0..4).map(|n| format!("@+0ms c{n} -> leader put k{n} 1\n")).collect();
    let trace =
        run_with_low_limits(&format!("nodes 3 quiet\n@elected +100ms c9 -> n1 get k9\n{asks}"));
    assert_eq!(outcomes(&trace)[1..], [DONE, DONE, DONE, Outcome::Refused]);
    let last = &trace.history.operations[4];
    assert_eq!(last.completed.time.since(last.invoked.time).as_millis(), 2);
    assert_eq!(failures(&trace, 3), []);
}

#[test]
fn a_lagging_follower_gets_the_log_in_small_messages() {
    let writes: String =
        (2..12).map(|nth| format!("@acked {nth} c0 -> leader put k1 {nth}\n")).collect();
    let text = format!(
        "nodes 3 quiet survives partitions\n\
         @elected +100ms isolate n1\n\
         @+0ms c0 -> n2 put k1 1\n{writes}@acked 12 heal"
    );
    let config = |tight| Config { low_limits: tight, ..Config::default() };
    let rich = Recording { events: true, ..Recording::default() };
    let pieces = |tight| {
        let trace = run_with(&text, config(tight), rich);
        assert_eq!(failures(&trace, 3), []);
        let healed =
            trace.events.iter().rposition(|record| matches!(record.kind, EventKind::Step(_)));
        let behind = trace.events[healed.expect("it is healed")..].iter();
        let behind = behind.take_while(|record| !matches!(record.kind, EventKind::Quiesce));
        let piece = |what: &EventKind| {
            matches!(what, EventKind::Sent { to: NodeId(1), text, .. }
                if text.starts_with("append ") && text.contains("entries"))
        };
        behind.filter(|record| piece(&record.kind)).count()
    };
    let (wide, tight) = (pieces(false), pieces(true));
    assert!(wide <= 3 && tight >= 5, "{wide} messages, and {tight}");
}

#[test]
fn a_stalled_follower_answers_no_read_before_it_has_applied_it() {
    let text = "nodes 3 quiet survives disturb:stall-apply:1..150\n\
                @elected +100ms  disturb n3 stall-apply 150\n\
                @+0ms  c0 -> leader  put k1 81\n\
                @acked 2  c1 -> n3  get k1";
    let trace = run_with_low_limits(text);
    assert_ne!(leaders(&trace)[0].1, NodeId(3));
    let began = trace.history.operations[0].invoked.time;
    let read = trace.history.operations[1].completed.time;
    assert_eq!((outcomes(&trace), failures(&trace, 3)), (vec![DONE, found(81)], vec![]));
    assert!((150..=152).contains(&read.since(began).as_millis()), "{began} to {read}");
}

#[test]
fn a_stalled_leader_still_leads_and_answers_later() {
    let text = "nodes 3 quiet survives disturb:stall-apply:1..150\n\
                @elected +100ms  disturb leader stall-apply 100\n\
                @+0ms  c0 -> leader  put k1 81\n\
                @+0ms  disturb leader stall-apply 150";
    let trace = run_with_low_limits(text);
    let leader = leaders(&trace)[0].1;
    let applied = |leads: bool| {
        let second = |told: &&schism_reference::fact::FactRecord| {
            matches!(told.fact, Fact::Applied { index: 2, .. })
        };
        let mut facts = trace.facts.iter().filter(second);
        facts.find(|told| (told.node == leader) == leads).map(|told| told.time)
    };
    let (here, there) = (applied(true), applied(false));
    let (here, there) = (here.expect("it is told"), there.expect("it is told"));
    assert!(here.since(there).as_millis() > 100, "{there}, and here {here}");
    assert_eq!((outcomes(&trace), failures(&trace, 3)), (vec![DONE], vec![]));
    assert_eq!(leaders(&trace).len(), 1);
}

#[test]
fn a_wiped_node_may_catch_up_but_not_vote_as_if_it_were_new() {
    let text = "nodes 3  quiet  survives crashes partitions damage
                @elected +50ms isolate n3\n@+0ms wipe n3\n@+1ms restart n3
                @+500ms restart-all\n@+1s heal";
    let clauses = |pre_vote| {
        let config = Config { pre_vote, check_quorum: pre_vote, ..Config::default() };
        let failures = failures(&run_with(text, config, Recording::ALL), 3);
        Vec::from_iter(failures.into_iter().map(|failure| failure.clause))
    };
    assert_eq!(clauses(false), ["a vote never changes"]);
    // Without an answer to its pre-vote, n3 casts no vote until it has the log again.
    assert_eq!(clauses(true), [""; 0]);
}
