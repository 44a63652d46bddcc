//! Connects Schism to the crate `proptest-state-machine`, in three ways.
//!
//! - If you have a `ReferenceStateMachine`, implement [`Responses`] for it, and use [`Concurrent`] as the `Spec` of
//!   your node. `schism docs proptest-state-machine` prints an example.
//! - If you have a `StateMachineTest` of a store with real files, use `CrashTest` from the crate `schism-tokio`.
//! - If `prop_state_machine!` is to generate and run the cases of a check, use [`StateMachineAdapter`].
//!
//! # The adapter
//!
//! The transitions are steps of a schedule, and the system under test is a simulated cluster that is judged after
//! each step.
//!
//! Such a test draws all transitions from the reference before the system under test runs.
//! Schedules allow this: a step names roles and events instead of something that was observed in
//! the run, every step is legal in every position, and removing one leaves a schedule. So the
//! reference's state is the schedule so far, and no preconditions are needed. After each step the
//! whole schedule runs again, with its quiesce phase, and all properties are judged.
//!
//! ```
//! # use schism::{Event, Io, Node, spec::kv::{Get, Put, PutGet}};
//! # use std::collections::BTreeMap;
//! use proptest::test_runner::Config;
//! use proptest_state_machine::prop_state_machine;
//! use schism::check::state_machine::{StateMachineAdapter, StateMachineTarget};
//! use schism::check::{Check, check};
//! # struct Store(BTreeMap<u64, u64>);
//! # impl Node for Store {
//! #     type Spec = PutGet;
//! #     type Message = ();
//! #     type Timer = ();
//! #     type View = ();
//! #     fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
//! #         match event {
//! #             Event::Request { id, op: Put(key, value) } => {
//! #                 self.0.insert(key, value);
//! #                 io.ok(id, None);
//! #             }
//! #             Event::Request { id, op: Get(key) } => io.ok(id, self.0.get(&key).copied()),
//! #             _ => {}
//! #         }
//! #     }
//! #     fn view(&self) {}
//! # }
//!
//! struct OneStore;
//!
//! impl StateMachineTarget for OneStore {
//!     type Node = Store;
//!     fn check() -> Check<Store> {
//!         check(|_| Store(BTreeMap::new())).nodes(1).linearizable()
//!     }
//! }
//!
//! prop_state_machine! {
//!     #![proptest_config(Config { failure_persistence: None, ..Config::with_cases(9) })]
//!     fn a_store_without_faults_is_linearizable(sequential 1..9 => StateMachineAdapter<OneStore>);
//! }
//! # a_store_without_faults_is_linearizable();
//! ```

mod concurrent;
#[doc(hidden)]
pub mod transitions;

pub use concurrent::{Concurrent, ModelState, Reply, Responses};

use super::cargo_test::report_schedule;
use super::{Check, RunVerdict, ScheduleOf, Subject};
use crate::engine::execute::Engine;
use crate::engine::execute::schedule_files::{digest_name, write_schedule};
use crate::engine::settings::running_test;
use proptest::prelude::{BoxedStrategy, Strategy, any};
use proptest::test_runner::Config;
use proptest_state_machine::{ReferenceStateMachine, StateMachineTest};
use schism_core::node::Node;
use schism_core::schedule::{Action, Schedule, Step, When};
use schism_history::id::ClientId;
use schism_history::seed::{Draws, Seed};
use schism_history::spec::Spec;
use schism_history::verdict::Failure;
use schism_recording::observation::observe;
use schism_search::any_node::{AnyOp, erase};
use schism_search::counterexample::NEVER_REACHED;
use schism_search::generate::{Shape, generate, random_node};
use schism_simulator::Op;
use std::any::TypeId;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// Names the check that a state machine test runs. Its `boot` function, claim and properties are
/// used; the number of steps is set in the macro.
pub trait StateMachineTarget: 'static {
    /// The type of the nodes.
    type Node: Node;

    /// Creates the check, with its claim and properties.
    fn check() -> Check<Self::Node>;
}

/// The state machine test of `T`. It implements both the reference and the system under test.
#[derive(Debug)]
pub struct StateMachineAdapter<T>(PhantomData<fn() -> T>);

/// The reference's state: the schedule so far, and the shape of further steps.
#[derive(Clone)]
pub struct ReferenceState<Op> {
    /// The schedule so far.
    pub schedule: Schedule<Op>,
    shape: Shape,
}

impl<Op> fmt::Debug for ReferenceState<Op> {
    /// Takes one line, since proptest prints it with each failure.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Schedule { nodes, steps, .. } = &self.schedule;
        write!(f, "ReferenceState {{ nodes: {nodes}, steps: {}, .. }}", steps.len())
    }
}

/// The knowledge that the cases of one test share. The macro has no place for it.
#[derive(Default)]
struct TestState {
    cases: u32,
    /// The conditions of [`Check::reaches`] that some case has met.
    reached: BTreeSet<String>,
    /// Each failure with its report, so that it is not shrunk again for each candidate of proptest.
    reports: BTreeMap<Failure, String>,
}

thread_local! {
    static TESTS: RefCell<BTreeMap<TypeId, TestState>> = const { RefCell::new(BTreeMap::new()) };
}

fn with_state<T: 'static, R>(use_state: impl FnOnce(&mut TestState) -> R) -> R {
    TESTS.with_borrow_mut(|tests| use_state(tests.entry(TypeId::of::<T>()).or_default()))
}

/// Fails a case. This skips the panic hook, which would print the message for each candidate of proptest's shrinker.
fn fail(message: String) -> ! {
    std::panic::resume_unwind(Box::new(message))
}

/// Writes a failing schedule to a file, and then shrinks and explains it. proptest saves its seed only after that.
fn save_and_report(mut engine: Engine, schedule: Schedule<AnyOp>) -> Option<String> {
    if engine.subject.name.is_empty() {
        engine.subject.name = running_test().unwrap_or_default();
    }
    engine.subject.origin.is_test = true;
    let text = schedule.to_string();
    // Ignore errors: the report has the shrunk schedule, and must not be lost for the sake of this file.
    let _ =
        write_schedule(&engine.subject, &engine.settings, ("unshrunk", &digest_name(&text)), &text);
    report_schedule(engine, schedule)
}

/// The system under test: a cluster, and the schedule so far.
pub struct SimulatedCluster<N: Node> {
    subject: Subject<N>,
    schedule: ScheduleOf<N>,
}

type SpecOf<T> = <<T as StateMachineTarget>::Node as Node>::Spec;

impl<T: StateMachineTarget> ReferenceStateMachine for StateMachineAdapter<T> {
    type State = ReferenceState<Op<T::Node>>;
    type Transition = Step<Op<T::Node>>;

    fn init_state() -> BoxedStrategy<Self::State> {
        let shape = subject::<T>().shape;
        let header = any::<u32>().prop_map(move |seed| {
            let schedule = generate::<SpecOf<T>>(&shape, Seed(seed.into())).without_steps();
            ReferenceState { schedule, shape: shape.clone() }
        });
        header.boxed()
    }

    fn transitions(state: &Self::State) -> BoxedStrategy<Self::Transition> {
        let (shape, unique) = (state.shape.clone(), state.schedule.steps.len() as u64 + 1);
        // Another seed gives another step, not a simpler one, so only the list of steps is shrunk.
        let seeds = any::<u64>().no_shrink();
        seeds.prop_map(move |seed| step::<SpecOf<T>>(&shape, unique, Seed(seed))).boxed()
    }

    fn apply(mut state: Self::State, step: &Self::Transition) -> Self::State {
        state.schedule.steps.push(step.clone());
        state
    }
}

impl<T: StateMachineTarget> StateMachineTest for StateMachineAdapter<T> {
    type SystemUnderTest = SimulatedCluster<T::Node>;
    type Reference = Self;

    fn init_test(state: &ReferenceState<Op<T::Node>>) -> Self::SystemUnderTest {
        SimulatedCluster { subject: subject::<T>(), schedule: state.schedule.clone() }
    }

    fn apply(
        mut simulated: Self::SystemUnderTest,
        _: &ReferenceState<Op<T::Node>>,
        step: Step<Op<T::Node>>,
    ) -> Self::SystemUnderTest {
        simulated.schedule.steps.push(step);
        simulated
    }

    /// Runs the schedule so far, and judges the run.
    ///
    /// # Panics
    /// A property was broken, or the verdict is unknown.
    fn check_invariants(simulated: &Self::SystemUnderTest, _: &ReferenceState<Op<T::Node>>) {
        let SimulatedCluster { subject, schedule } = simulated;
        let (trace, verdict) = subject.run_and_judge(schedule);
        let observation = observe(&trace, schedule.nodes);
        let reached = subject.reaches.iter().filter(|it| it.reached(&observation));
        let reached: Vec<String> = reached.map(|it| it.name.clone()).collect();
        with_state::<T, _>(|state| state.reached.extend(reached));
        match subject.doubt_escapes(&trace, verdict) {
            RunVerdict::Held => {}
            RunVerdict::Broken(violation) => {
                let known =
                    with_state::<T, _>(|state| state.reports.get(&violation.failure).cloned());
                let erased = || erase::<SpecOf<T>>().schedule(schedule);
                let report = known.or_else(|| save_and_report(T::check().engine(), erased()));
                let report =
                    report.unwrap_or_else(|| format!("{}\n{schedule}", violation.explanation));
                let message = format!("{}\n\n{report}\n", violation.failure);
                with_state::<T, _>(|state| state.reports.insert(violation.failure, report));
                fail(message)
            }
            RunVerdict::Unknown(reason) => fail(format!("unknown: {reason}\n{schedule}")),
        }
    }

    /// Runs one case, or else the schedule in `SCHISM_REPLAY`.
    ///
    /// # Panics
    /// The case fails, or it is the last one and no case has met a condition of [`Check::reaches`].
    fn test_sequential(
        config: Config,
        state: ReferenceState<Op<T::Node>>,
        steps: Vec<Step<Op<T::Node>>>,
        seen_steps: Option<Arc<AtomicUsize>>,
    ) {
        let number = with_state::<T, _>(|test| {
            test.cases += 1;
            test.cases
        });
        let check = T::check();
        if check.settings.replay.is_some() {
            if number == 1 {
                check.run();
            }
            return;
        }
        let mut simulated = Self::init_test(&state);
        Self::check_invariants(&simulated, &state);
        for step in steps {
            seen_steps.iter().for_each(|count| _ = count.fetch_add(1, Ordering::SeqCst));
            simulated = <Self as StateMachineTest>::apply(simulated, &state, step);
            Self::check_invariants(&simulated, &state);
        }
        let mut names = check.subject.reaches.iter().map(|it| &it.name);
        let missed = with_state::<T, _>(|test| {
            names.find(|name| {
                number == config.cases && test.reports.is_empty() && !test.reached.contains(*name)
            })
        });
        if let Some(name) = missed {
            fail(format!("{NEVER_REACHED}{name}, in {number} cases"));
        }
    }
}

fn subject<T: StateMachineTarget>() -> Subject<T::Node> {
    let mut subject = T::check().subject;
    if let Err(error) = subject.prepare() {
        panic!("cannot be checked: {error}");
    }
    subject
}

/// Generates a step soon after the previous one: a fault or a request, with equal chance.
fn step<S: Spec>(shape: &Shape, unique: u64, seed: Seed) -> Step<S::Op> {
    let mut draws = seed.draws();
    let max_ms = *draws.pick(&[5, 50, 300]).unwrap_or(&50);
    let when = When::After(Duration::from_millis(draws.below(max_ms)));
    let fault = if draws.chance(1, 2) { fault::<S>(shape, seed, &mut draws) } else { None };
    let action = fault.unwrap_or_else(|| Action::Request {
        client: ClientId(draws.below(shape.clients.into()) as u32),
        to: random_node(shape.nodes, &mut draws).into(),
        op: S::generate(&mut draws, unique),
    });
    Step { when, action }
}

/// Picks a fault, or the end of one, from a generated schedule. Returns `None` if the claim names
/// no faults.
fn fault<S: Spec>(shape: &Shape, seed: Seed, draws: &mut Draws) -> Option<Action<S::Op>> {
    let stormy = Shape { operations: 1..=1, long: false, ..shape.clone() };
    let steps = generate::<S>(&stormy, seed).steps.into_iter().map(|step| step.action);
    let faults: Vec<_> = steps.filter(|action| matches!(action, Action::Fault(_))).collect();
    draws.pick(&faults).cloned()
}
