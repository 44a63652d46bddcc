//! Tests of the simulator with a small store that sends each value to its neighbours.

use crate::nodes::{Behaviour, Payload, Store};
use schism::check::RunVerdict;
use schism::fault::{FaultKind, Nemesis};
use schism::history::Outcome;
use schism::id::{ClientId, NodeId};
use schism::node::{Event, Io, Node, Role};
use schism::schedule::Schedule;
use schism::spec::kv::{Answer, Get, Op, Put, PutGet};
use schism::time::Time;
use schism::trace::{End, EventKind, Trace};
use schism_core::fault::{CrashPoint, EffectKind, Fault};
use schism_core::node::Unreliable;
use schism_core::schedule::{Action, Anchor, Step, When};
use schism_simulator::{Recording, execute};
use std::convert::identity;
use std::time::Duration;

/// Appends each value to a log, syncs it, sends it to all other nodes and answers. The node with id
/// 1 reports itself as the leader.
pub(super) struct Gossip {
    id: NodeId,
    values: Vec<(u64, u64)>,
    ticks: u64,
}

impl Gossip {
    pub(super) fn boot(io: &mut Io<Store>) -> Store {
        io.every(Duration::from_millis(10), 0);
        let log = io.disk().read("log");
        let values =
            log.as_chunks::<2>().0.iter().map(|pair| (pair[0].into(), pair[1].into())).collect();
        Store::new(Gossip { id: io.id(), values, ticks: 0 })
    }

    fn get(&self, key: u64) -> Option<u64> {
        self.values.iter().rev().find(|(k, _)| *k == key).map(|(_, value)| *value)
    }

    fn put(&mut self, key: u64, value: u64, io: &mut Io<Store>) {
        self.values.push((key, value));
        io.disk().append("log", &[key as u8, value as u8]);
        io.disk().sync("log");
    }
}

impl Behaviour for Gossip {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        match event {
            Event::Request { id, op: Put(key, value) } => {
                self.put(key, value, io);
                for peer in io.peers() {
                    io.send(peer, Payload::new((key, value)));
                }
                io.ok(id, None);
            }
            Event::Request { id, op: Get(key) } => io.ok(id, self.get(key)),
            Event::Message { body, .. } => match body.get::<(u64, u64)>() {
                (13, _) => panic!("an unlucky key"),
                (14, _) => std::panic::panic_any(Unreliable("an unseen change".to_owned())),
                (key, value) => self.put(key, value, io),
            },
            Event::Timer(_) => self.ticks += 1,
            _ => {}
        }
    }

    fn view(&self) -> Vec<u64> {
        vec![self.values.len() as u64, self.ticks]
    }

    fn role(&self) -> Role {
        if self.id == NodeId(1) { Role::leader(1) } else { Role::follower(1) }
    }
}

fn at(ms: u64, action: Action<Op>) -> Step<Op> {
    Step { when: When::At(Time::millis(ms)), action }
}

fn ask(to: u32, op: Op) -> Action<Op> {
    Action::Request { client: ClientId(0), to: NodeId(to).into(), op }
}

fn fault(fault: Fault) -> Action<Op> {
    Action::Fault(fault)
}

fn schedule(steps: Vec<Step<Op>>) -> Schedule<Op> {
    Schedule { claim: Nemesis::everything(), steps, ..Schedule::new(3) }
}

fn run(steps: Vec<Step<Op>>) -> Trace<Store> {
    execute(&schedule(steps), &Gossip::boot, Recording::default())
}

pub(super) fn values(trace: &Trace<Store>) -> Vec<Outcome<Answer>> {
    let operations = trace.history.operations.iter().filter(|operation| !operation.is_probe());
    operations.map(|operation| operation.outcome.clone()).collect()
}

fn node(n: u32) -> schism_core::fault::Target {
    NodeId(n).into()
}

pub(super) const HEARD: Outcome<Answer> = Outcome::Ok(Answer(Some(7)));
pub(super) const NOTHING: Outcome<Answer> = Outcome::Ok(Answer(None));

#[test]
fn a_run_without_faults_delivers_in_order_with_one_latency() {
    let trace = run(vec![at(10, ask(1, Put(1, 7))), at(17, ask(2, Get(1)))]);
    assert_eq!(values(&trace), [NOTHING, HEARD]);
    let trace = run(vec![at(10, ask(1, Put(1, 7))), at(14, ask(2, Get(1)))]);
    assert_eq!(values(&trace), [NOTHING, NOTHING]);
    assert!(matches!(trace.end, End::Settled { node: NodeId(1), .. }));
}

#[test]
fn a_cut_loses_messages_until_it_is_healed() {
    let cut = Fault::Cut { from: node(1), to: node(2), both: false };
    let trace = run(vec![
        at(5, fault(cut)),
        at(10, ask(1, Put(1, 7))),
        at(30, ask(2, Get(1))),
        at(30, ask(3, Get(1))),
        at(40, fault(Fault::Heal)),
        at(50, ask(1, Put(1, 7))),
        at(80, ask(2, Get(1))),
    ]);
    assert_eq!(values(&trace), [NOTHING, NOTHING, HEARD, NOTHING, HEARD]);
    assert_eq!(trace.counts.faults[FaultKind::Partitions as usize], 1);
}

#[test]
fn a_process_crash_keeps_what_was_written_and_a_power_loss_what_was_synced() {
    for (point, kept_percent, left) in [
        (None, 0, HEARD),
        (Some(CrashPoint::Before(EffectKind::Answer)), 0, HEARD),
        (Some(CrashPoint::Before(EffectKind::Sync)), 0, NOTHING),
        (Some(CrashPoint::Before(EffectKind::Sync)), 100, HEARD),
        (Some(CrashPoint::AfterEffect(0)), 100, NOTHING),
    ] {
        let loss = Fault::PowerLoss { node: node(1), point, kept_percent };
        let steps = if point.is_some() {
            vec![at(10, fault(loss)), at(10, ask(1, Put(1, 7)))]
        } else {
            vec![at(10, ask(1, Put(1, 7))), at(20, fault(loss))]
        };
        let cut = Fault::Isolate { node: node(1) };
        let restart = Fault::Restart { node: node(1) };
        let mut all = vec![at(1, fault(cut))];
        all.extend(steps);
        all.extend([at(50, fault(restart)), at(60, ask(1, Get(1)))]);
        let trace = run(all);
        assert_eq!(values(&trace).last(), Some(&left), "{point:?} {kept_percent}");
        assert_eq!(trace.counts.faults[FaultKind::PowerLoss as usize], 1, "{point:?}");
    }
}

#[test]
fn a_node_that_is_down_refuses_and_a_paused_one_keeps_its_clients_waiting() {
    let crash = Fault::Crash { node: node(1), point: None };
    let pause = Fault::Pause { node: node(2) };
    let trace = run(vec![
        at(10, fault(crash.clone())),
        at(20, ask(1, Get(1))),
        at(30, fault(pause)),
        at(40, ask(2, Get(1))),
        at(45, fault(crash)),
    ]);
    assert_eq!(values(&trace), [Outcome::Refused, NOTHING], "the quiesce phase resumes it in time");
    assert_eq!(trace.steps[4].note.as_deref(), Some("n1 is down already"));
    let late = Fault::Resume { node: node(2) };
    let pause = Fault::Pause { node: node(2) };
    let steps = vec![at(10, fault(pause)), at(20, ask(2, Get(1))), at(1_500, fault(late))];
    assert_eq!(values(&run(steps)), [Outcome::Unknown], "what comes too late is dropped");
}

#[test]
fn steps_wait_for_the_event_that_they_name() {
    let after = |ms| When::After(Duration::from_millis(ms));
    let acked = When::On(Anchor::Acked(1), Duration::from_millis(20));
    let never = When::On(Anchor::Elected(Some(NodeId(3))), Duration::ZERO);
    let trace = run(vec![
        Step { when: after(30), action: ask(1, Get(1)) },
        Step { when: after(10), action: ask(1, Put(1, 7)) },
        Step { when: acked, action: ask(3, Get(1)) },
        Step { when: never, action: ask(3, Get(1)) },
    ]);
    let times: Vec<_> = trace.steps.iter().map(|step| step.ran_at.map(|at| at.time.0)).collect();
    assert_eq!(times, [Some(30_000), Some(40_000), Some(62_000), None]);
    assert_eq!(trace.steps[3].note.as_deref(), Some("the event that it waited for did not happen"));
}

#[test]
fn faults_outside_the_claim_have_no_effect() {
    let crash = |n| fault(Fault::Crash { node: node(n), point: None });
    let mut schedule = schedule(vec![at(1, crash(1)), at(2, crash(2))]);
    schedule.claim = Nemesis::new().crashes().down_at_most(1);
    let trace = execute(&schedule, &Gossip::boot, Recording::default());
    assert_eq!(trace.steps[1].note.as_deref(), Some("the fault model allows 1 down at once"));
    schedule.claim = Nemesis::new();
    let trace = execute(&schedule, &Gossip::boot, Recording::default());
    assert_eq!(trace.steps[0].note.as_deref(), Some("the fault model does not name crashes"));
    assert_eq!(trace.counts.faults.iter().sum::<u64>(), 0);
}

#[test]
fn a_role_is_resolved_when_the_step_happens() {
    let isolate = Fault::Isolate { node: schism_core::fault::Target::Role("leader".to_owned()) };
    let nobody = Fault::Isolate { node: schism_core::fault::Target::Role("learner".to_owned()) };
    let trace = run(vec![at(1, fault(isolate)), at(2, fault(nobody))]);
    assert_eq!(trace.steps[0].node, Some(NodeId(1)));
    assert_eq!(trace.steps[1].note.as_deref(), Some("nobody is learner"));
}

#[test]
fn a_clock_jump_fires_the_timers_that_it_skips() {
    let hurry = Fault::Hurry { node: node(2), by: Duration::from_millis(150) };
    let steps = vec![at(15, fault(hurry))];
    let views = Recording { views: true, ..Recording::default() };
    let trace: Trace<Store> = execute(&schedule(steps), &Gossip::boot, views);
    let ticks = |n: u32, ms: u64| {
        let seen = trace.views.iter().filter(|seen| seen.node == NodeId(n));
        seen.take_while(|seen| seen.at.time <= Time::millis(ms)).last().map(|seen| seen.view[1])
    };
    assert_eq!((ticks(1, 16), ticks(2, 16)), (Some(1), Some(16)));
    assert_eq!((ticks(1, 105), ticks(2, 105)), (Some(10), Some(25)));
}

#[test]
fn steps_drop_delay_and_hold_single_messages() {
    let link = || (node(1), node(2));
    let drop = Fault::Drop { nth: 2, from: link().0, to: link().1 };
    let delay =
        Fault::Delay { nth: 3, from: link().0, to: link().1, by: Duration::from_millis(30) };
    let puts = [10, 20, 30].map(|ms| at(ms, ask(1, Put(ms, 7))));
    let gets = [(40, 10), (40, 20), (40, 30), (70, 30)].map(|(ms, key)| at(ms, ask(2, Get(key))));
    let mut steps = vec![at(1, fault(drop)), at(1, fault(delay))];
    steps.extend(puts.into_iter().chain(gets));
    let trace = run(steps);
    assert_eq!(values(&trace)[3..], [HEARD, NOTHING, NOTHING, HEARD]);
    assert!(trace.steps[0].took_effect && trace.steps[1].took_effect);

    let hold = Fault::Hold { from: link().0, to: link().1 };
    let release = Fault::Release { from: link().0, to: link().1 };
    let trace = run(vec![
        at(1, fault(hold)),
        at(10, ask(1, Put(1, 7))),
        at(30, ask(2, Get(1))),
        at(40, fault(release)),
        at(60, ask(2, Get(1))),
    ]);
    assert_eq!(values(&trace), [NOTHING, NOTHING, HEARD]);
}

#[test]
fn a_panic_in_the_node_ends_the_run_and_is_reported_with_its_location() {
    let trace = run(vec![at(10, ask(1, Put(13, 7)))]);
    let End::Panicked(panic) = &trace.end else { panic!("{:?}", trace.end) };
    assert_eq!((panic.node, panic.message.as_str()), (NodeId(2), "an unlucky key"));
    assert!(panic.location.starts_with("events.rs:"), "{}", panic.location);
}

#[test]
fn a_run_that_was_not_observed_reliably_has_no_verdict() {
    let steps = vec![at(10, ask(1, Put(14, 7)))];
    let check = schism::check(Gossip::boot).into_cases().expect("a valid check");
    let verdict = check.judge(&schedule(steps));
    assert_eq!(verdict, RunVerdict::Unknown("an unseen change".to_owned()));
}

#[test]
fn fast_and_fully_recorded_runs_are_the_same() {
    let crash = Fault::Crash { node: node(2), point: None };
    let steps = vec![at(10, ask(1, Put(1, 7))), at(12, fault(crash)), at(50, ask(2, Get(1)))];
    let lean: Trace<Store> = execute(&schedule(steps.clone()), &Gossip::boot, Recording::default());
    let full = Recording { views: true, events: true, ..Recording::default() };
    let full: Trace<Store> = execute(&schedule(steps), &Gossip::boot, full);
    assert_eq!(lean.digest, full.digest);
    assert_eq!(lean.facts, full.facts);
    assert!(lean.events.is_empty());
    let ups = full.events.iter().filter(|record| matches!(record.kind, EventKind::Up(_))).count();
    assert_eq!(ups, 4, "three nodes at the start, and one again after all faults had ended");
}

/// Contains a [`Gossip`], and passes everything on.
struct Container(Store);

impl Container {
    fn boot(io: &mut Io<Store>) -> Store {
        Store::new(Container(io.run_component(identity, identity, Gossip::boot).0))
    }
}

impl Behaviour for Container {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        let ((), answers) = io.run_component(identity, identity, |io| self.0.step(event, io));
        for (request, outcome) in answers {
            io.answer(request, outcome);
        }
    }

    fn view(&self) -> Vec<u64> {
        self.0.view()
    }

    fn role(&self) -> Role {
        self.0.role()
    }
}

#[test]
fn a_component_acts_like_a_node_of_its_own() {
    let crash = Fault::PowerLoss { node: node(2), point: None, kept_percent: 50 };
    let steps = vec![
        at(0, ask(2, Put(1, 7))),
        at(20, fault(crash)),
        at(40, fault(Fault::Restart { node: node(2) })),
        at(60, ask(2, Get(1))),
        at(60, ask(3, Get(1))),
    ];
    let alone = run(steps.clone());
    let contained = execute(&schedule(steps), &Container::boot, Recording::default());
    assert_eq!(values(&alone), [NOTHING, HEARD, HEARD]);
    let answers = |operation: &schism::history::Operation<PutGet>| {
        (operation.request, operation.outcome.clone(), operation.completed)
    };
    let alone: Vec<_> = alone.history.operations.iter().map(answers).collect();
    let contained: Vec<_> = contained.history.operations.iter().map(answers).collect();
    assert_eq!(contained, alone);
}
