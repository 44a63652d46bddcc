//! Checks a simulated store with several kinds of concurrency control against each workload.

use schism::check::{Check, CheckReport, CheckVerdict, check};
use schism::judge::workload::Order;
use schism::seed::Draws;
use schism::spec::workload::{
    AnyWorkload, Bank, Cas, Counter, ListAppend, Lock, Op, Ret, RwRegister, Set, State, UniqueIds,
    Workload,
};
use schism::{Event, Io, Level, Node, RequestId, Seed, Spec};
use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::Mutex;
use std::time::Duration;

/// The specification of the workload in [`CHOSEN`]. The simulator is compiled for each specification,
/// so this one stands in for most of them.
struct Chosen;

/// Only one test may use it.
static CHOSEN: Mutex<Workload> = Mutex::new(Workload::RwRegister);

fn chosen() -> Workload {
    *CHOSEN.lock().expect("nothing panics with the lock")
}

fn choose(workload: Workload) {
    *CHOSEN.lock().expect("nothing panics with the lock") = workload;
}

impl Spec for Chosen {
    type Op = Op;
    type Ret = Ret;
    type State = State;

    fn init() -> State {
        AnyWorkload::init()
    }

    fn apply(state: &mut State, op: &Op) -> Ret {
        AnyWorkload::apply(state, op)
    }

    fn part(op: &Op) -> Option<u64> {
        AnyWorkload::part(op)
    }

    fn is_read(op: &Op) -> bool {
        AnyWorkload::is_read(op)
    }

    fn read_back(op: &Op) -> Option<Op> {
        AnyWorkload::read_back(op)
    }

    fn simplify(op: &Op) -> Vec<Op> {
        AnyWorkload::simplify(op)
    }

    fn probe(unique: u64) -> Op {
        chosen().probe(unique)
    }

    fn generate(draws: &mut Draws, unique: u64) -> Op {
        chosen().generate(draws, unique)
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Control {
    /// Executes an operation when it commits.
    Serial,
    /// Executes it on a snapshot, and aborts it if a key that it writes has changed since.
    FirstCommitterWins,
    /// Executes it on a snapshot, and overwrites changes.
    LastCommitterWins,
    /// Like `Serial`, but a transaction that only reads finds the store as it was at first.
    StaleReads,
    /// Like `Serial`, but it forgets each commit that appends to the key 3.
    Forgetful,
}

struct Store<S> {
    control: Control,
    state: State,
    running: BTreeMap<RequestId, (Op, State)>,
    spec: PhantomData<S>,
}

impl<S: Spec<Op = Op, Ret = Ret, State = State>> Node for Store<S> {
    type Spec = S;
    type Message = ();
    type Timer = RequestId;
    type View = ();

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        match event {
            Event::Request { id, op } => {
                self.running.insert(id, (op, self.state.clone()));
                io.after(Duration::from_millis(20), id);
            }
            Event::Timer(id) => {
                let (op, snapshot) = self.running.remove(&id).expect("a running operation");
                if self.control == Control::Serial {
                    return io.ok(id, S::apply(&mut self.state, &op));
                }
                if matches!(self.control, Control::StaleReads | Control::Forgetful) {
                    let mut state = self.state.clone();
                    if self.control == Control::StaleReads && S::is_read(&op) {
                        state.clear();
                    }
                    io.ok(id, S::apply(&mut state, &op));
                    let is_lost = self.control == Control::Forgetful && state.contains_key(&3);
                    if !is_lost && !S::is_read(&op) {
                        self.state = state;
                    }
                    return;
                }
                let mut changes = snapshot.clone();
                let answer = S::apply(&mut changes, &op);
                changes.retain(|key, content| snapshot.get(key) != Some(content));
                let conflicts = changes.keys().any(|key| snapshot.get(key) != self.state.get(key));
                if conflicts && self.control == Control::FirstCommitterWins {
                    return io.refused(id);
                }
                self.state.extend(changes);
                io.ok(id, answer);
            }
            _ => {}
        }
    }

    fn view(&self) {}
}

fn run<S: Spec<Op = Op, Ret = Ret, State = State>>(
    control: Control,
    promise: impl Fn(Check<Store<S>>) -> Check<Store<S>>,
) -> CheckReport {
    let store = check(move |_| Store {
        control,
        state: State::new(),
        running: BTreeMap::new(),
        spec: PhantomData,
    });
    let mut check = promise(store.nodes(1).seed(1).cases(150));
    check.settings().save = None;
    check.try_run(&mut |_| {}).expect("a valid check")
}

#[track_caller]
fn assert_passes(found: &CheckReport) {
    assert_eq!(found.verdict, CheckVerdict::Pass, "{}", found.report);
}

#[track_caller]
fn assert_fails(found: &CheckReport, clause: &str, steps: usize) {
    assert_eq!(found.clause.as_deref(), Some(clause), "{}", found.report);

    assert!(found.counterexample.as_ref().is_some_and(|c| c.steps <= steps), "{}", found.report);
}

#[test]
fn write_skew_is_shrunk_to_two_transactions() {
    let lists = |control, level| run::<ListAppend>(control, |check| check.isolation(level));
    assert_passes(&lists(Control::Serial, Level::StrictSerializable));
    assert_passes(&lists(Control::FirstCommitterWins, Level::SnapshotIsolation));
    let found = lists(Control::FirstCommitterWins, Level::Serializable);
    assert_fails(&found, "G2-item", 2);
    assert!(found.report.contains("Step 1 read the initial state of k"), "{}", found.report);
    let schedule = found.counterexample.expect("a failure").schedule;
    let steps: String =
        schedule.lines().filter(|line| line.trim_start().starts_with('@')).collect();
    assert_eq!(
        [" r k", " append k"].map(|access| steps.matches(access).count()),
        [2, 2],
        "{schedule}"
    );
}

#[test]
fn an_order_forbids_the_stale_reads_that_a_level_allows() {
    let snapshots = |control, order| {
        run::<ListAppend>(control, |check| check.ordered_isolation(Level::SnapshotIsolation, order))
    };
    assert_passes(&snapshots(Control::FirstCommitterWins, Order::RealTime));
    assert_passes(&snapshots(Control::StaleReads, Order::Any));
    let found = snapshots(Control::StaleReads, Order::Sessions);
    assert_eq!(found.property.as_deref(), Some("strong-session-snapshot-isolation"));
    assert_fails(&found, "G-single-process", 2);
    assert_fails(&snapshots(Control::StaleReads, Order::RealTime), "G-single-realtime", 1);
}

#[test]
fn transactions_can_promise_to_keep_writes() {
    let keeps = |control| {
        run::<ListAppend>(control, |check| check.isolation(Level::ReadCommitted).keeps_writes())
    };
    let kept = keeps(Control::FirstCommitterWins);
    assert_passes(&kept);
    assert!(!kept.report.contains("may be lost"), "{}", kept.report);
    let found = keeps(Control::Forgetful);
    assert_fails(&found, "lost append", 1);
    assert!(found.report.contains("is lost"), "{}", found.report);
    let hinted =
        run::<ListAppend>(Control::StaleReads, |check| check.isolation(Level::Serializable));
    assert_passes(&hinted);
    assert!(hinted.report.contains("commits may be lost"), "{}", hinted.report);
}

#[test]
fn each_promise_separates_a_correct_store_from_a_broken_one() {
    choose(Workload::RwRegister);
    let registers = |control, level| run::<Chosen>(control, |check| check.isolation(level));
    assert_passes(&registers(Control::FirstCommitterWins, Level::SnapshotIsolation));
    assert_passes(&registers(Control::LastCommitterWins, Level::Causal));
    let found = registers(Control::LastCommitterWins, Level::SnapshotIsolation);
    assert_fails(&found, "G-single", 2);
    assert!(found.report.contains("lost update"), "{}", found.report);
    for (workload, clause, steps) in [
        (Workload::Set, "lost element", 2),
        (Workload::Counter, "count too low", 2),
        (Workload::Bank, "wrong total", 2),
        (Workload::Lock, "two holders", 2),
        (Workload::Cas, "not linearizable", 4),
    ] {
        choose(workload);
        let promise = |check: Check<Store<Chosen>>| check.invariants(workload);
        assert_passes(&run(Control::Serial, promise));
        assert_fails(&run(Control::LastCommitterWins, promise), clause, steps);
    }
}

#[test]
fn each_specification_generates_its_workload() {
    fn compare<S: Spec<Op = Op>>(workload: Workload) {
        assert_eq!(S::probe(7), workload.probe(7));
        for seed in (0..20).map(Seed) {
            assert_eq!(S::generate(&mut seed.draws(), 7), workload.generate(&mut seed.draws(), 7));
        }
    }
    compare::<ListAppend>(Workload::ListAppend);
    compare::<RwRegister>(Workload::RwRegister);
    compare::<Set>(Workload::Set);
    compare::<Counter>(Workload::Counter);
    compare::<Bank>(Workload::Bank);
    compare::<Lock>(Workload::Lock);
    compare::<Cas>(Workload::Cas);
    compare::<UniqueIds>(Workload::UniqueIds);
}
