//! Builds and runs checks. A check searches for a schedule that breaks a property, shrinks it,
//! repeats it as a fully recorded run, and reports the failure.
//!
//! ```text
//! saved failures first ─► generate ─► execute ─► observe ─► judge ─► shrink ─► explain, persist
//! ```
//!
//! proptest's own runner does not drive the search. That runner
//! stops shrinking at four times the number of cases, reveals the seed only afterwards, and returns
//! at the first saved failure.

use crate::engine::settings::allows_undetected;
use crate::engine::subject::policy::Policy;
use crate::engine::subject::simulation::{Boot, SimulatorRunner};
use crate::internal::{CoverageModel, Subject};
use schism_core::availability::Availability;
use schism_core::fault::Nemesis;
use schism_core::metric::{Bound, Metric, MetricLimit};
use schism_core::node::{Io, Node};
use schism_core::schedule::Timing;
use schism_properties::judge::availability::Available;
use schism_properties::judge::consistency::Linearizable;
use schism_properties::judge::consistency::{ConsistencyModel, Consistent, KeepsWrites};
use schism_properties::judge::durability::DurableAfterFlush;
use schism_properties::judge::metric_limit::MetricWithinLimit;
use schism_properties::judge::refines::{self, Refines};
use schism_properties::judge::view_properties::Reach;
use schism_properties::judge::view_properties::{Agree, Always};
use schism_properties::judge::{EventuallyConsistent, Property};
use schism_recording::account::Escape;
use schism_recording::behaviour::Topic;
use schism_recording::observation::observe;
use schism_recording::trace::{End, Trace};
use schism_reference::{Clause, Protocol};
use schism_search::generate::OperationSet;
use schism_search::generate::episodes::Limits;
use schism_simulator::hosted_node::{self, BootContext, HostedNode};
use schism_simulator::{Op, Recording};
use std::fmt::Debug;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

mod cargo_test;
mod erase;
#[cfg(feature = "explorer")]
pub mod explorer;
mod manual_cluster;
#[cfg(feature = "explorer")]
mod open_explorer;
mod proptest_strategy;
mod run_methods;
#[cfg(test)]
mod runner_tests;
#[cfg(feature = "state-machine")]
pub mod state_machine;
mod subject_methods;
pub(crate) mod virtual_time;
mod warnings;
mod workload;

pub use crate::engine::explain::report::ReplayResult;
pub use crate::engine::explain::report::{CheckReport, CheckVerdict, CounterexampleSummary};
pub use crate::engine::run::run_scenario::ScenarioResult;
pub use crate::engine::settings::{Settings, Thoroughness};
pub use crate::engine::subject::RunVerdict;
pub use crate::engine::subject::capabilities::{Capabilities, FaultSupport};
pub use crate::engine::subject::runner::Runner;
pub use manual_cluster::Cluster;
pub use proptest_strategy::{ScheduleTree, Schedules, schedules};
pub use run_methods::Cases;
pub use schism_search::generate::Shape;

/// Creates a check of a cluster. `boot` creates each node: at the start, and again after each crash
/// from the files that are left on the node's disk.
///
/// By default no faults are injected. [`Check::survives`] names the faults; [`Check::linearizable`]
/// and similar methods add properties. Every check also requires that no node panics, that each
/// event causes a bounded amount of work, that the facts reported by the nodes satisfy the
/// reference model, and that a write succeeds in the quiesce phase.
///
/// ```
/// use schism::{Io, Node, check};
///
/// fn test_without_faults<N: Node>(recover: fn(&[u8]) -> N) {
///     check(move |io: &mut Io<N>| recover(&io.disk().read("log").to_vec())).nodes(3).run();
/// }
/// ```
pub fn check<N: Node>(boot: impl Fn(&mut Io<N>) -> N + Send + Sync + 'static) -> Check<N> {
    let boot: Boot<N> = Arc::new(boot);
    let capabilities = Capabilities::simulated();
    let runner = SimulatorRunner { simulation: Arc::new(boot.clone()), capabilities };
    let mut subject = Subject::new(OperationSet::of::<N::Spec>(), Arc::new(runner));
    subject.boot = Some(boot);
    if let Some(sentence) = <N::Spec as schism_history::Spec>::untested_states() {
        subject.promises.unchecked.leave_out(Topic::Property, "initial states", sentence);
    }
    if !N::CONTAINS_ESCAPES && allows_undetected() {
        subject.promises.unchecked.allow_escape(Escape::Undetected);
    }
    Check { subject, settings: Settings::from_environment() }
}

/// Creates a check of a system outside of the simulator.
pub fn check_on<N: Node>(runner: impl Runner<N> + 'static) -> Check<N> {
    let capabilities = runner.capabilities();
    let mut subject = Subject::new(OperationSet::of::<N::Spec>(), Arc::new(runner));
    subject.runner = Some(subject.own_runner.clone());
    subject.promises.deterministic = capabilities.repeats;
    let mut settings = Settings::from_environment();
    settings.suggest_cases(Policy::of(&capabilities).default_cases());
    Check { subject, settings }
}

/// A check under construction. [`check()`] creates one.
///
/// A first test needs three methods: [`survives`](Self::survives) names the faults,
/// [`linearizable`](Self::linearizable) says what clients must see, and [`run`](Self::run) searches
/// for a failure. The [crate's front page](crate#the-ten-items-of-a-first-test) lists the other seven
/// items of such a test.
///
/// # Other methods
///
/// - **Promises to clients:** [`keeps_writes`](Self::keeps_writes), [`consistent`](Self::consistent),
///   [`durable_after_flush`](Self::durable_after_flush),
///   [`isolation`](Self::isolation), [`invariants`](Self::invariants), [`available`](Self::available),
///   [`availability`](Self::availability), [`eventually_consistent`](Self::eventually_consistent).
/// - **Properties of nodes:** [`same_state`](Self::same_state), [`agree`](Self::agree),
///   [`always`](Self::always), [`reaches`](Self::reaches), [`refines`](Self::refines),
///   [`property`](Self::property), [`protocol`](Self::protocol), [`skip_clause`](Self::skip_clause).
/// - **The cases:** [`nodes`](Self::nodes), [`clients`](Self::clients), [`sticky_clients`](Self::sticky_clients),
///   [`operations`](Self::operations), [`faults`](Self::faults), [`timing`](Self::timing),
///   [`warm_up`](Self::warm_up), [`longest_timeout`](Self::longest_timeout).
/// - **The search:** [`cases`](Self::cases), [`time_budget`](Self::time_budget), [`seed`](Self::seed),
///   [`case_timeout`](Self::case_timeout), [`nondeterministic`](Self::nondeterministic).
/// - **Metrics:** [`measure`](Self::measure), [`within`](Self::within).
/// - **In place of `run`:** [`try_run`](Self::try_run), [`replay`](Self::replay),
///   [`confirm`](Self::confirm), [`run_scenario`](Self::run_scenario).
///
/// The remaining methods are mostly for command lines and adapters.
#[must_use = "a check does nothing until it is run"]
pub struct Check<N: Node> {
    /// The system under test and its properties.
    pub subject: Subject<N>,
    /// Number of cases to run, and what happens to failures.
    pub settings: Settings,
}

impl<N: Node> Clone for Check<N> {
    fn clone(&self) -> Self {
        Check { subject: self.subject.clone(), settings: self.settings.clone() }
    }
}

impl<N: Node> Debug for Check<N> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Subject { name, shape, .. } = &self.subject;
        f.debug_struct("Check")
            .field("name", name)
            .field("nodes", &shape.nodes)
            .field("survives", &shape.claim.to_string())
            .field("properties", &self.subject.property_names())
            .field("cases", &self.settings.effort.cases)
            .field("seed", &self.settings.seed.map(|seed| seed.0))
            .finish_non_exhaustive()
    }
}

impl<N: Node> Check<N> {
    /// Sets the fault model: the faults that the system must tolerate. No other faults are injected.
    ///
    /// ```
    /// # use schism::{Io, Nemesis, Node, check};
    /// # fn test<N: Node>(boot: fn(&mut Io<N>) -> N) {
    /// let faults = Nemesis::new().power_loss().partitions().down_at_most(2);
    /// check(boot).nodes(5).survives(faults).run();
    /// # }
    /// ```
    #[doc(alias("faults", "fault_model", "fault_injection", "nemesis", "chaos"))]
    pub fn survives(self, claim: Nemesis) -> Check<N> {
        self.shape(|shape| shape.claim = claim)
    }

    /// Adds linearizability: clients must see what a single copy of the object would have shown
    /// them. Every operation takes effect once, between its invocation and its answer (Herlihy and
    /// Wing, TOPLAS 1990).
    ///
    /// ```
    /// # use schism::{Io, Nemesis, Node, check};
    /// # fn test<N: Node>(boot: fn(&mut Io<N>) -> N) {
    /// // Fails if an isolated node serves a stale read.
    /// check(boot).survives(Nemesis::new().partitions()).linearizable().run();
    /// # }
    /// ```
    #[doc(alias("linearizability", "strong_consistency"))]
    pub fn linearizable(self) -> Check<N> {
        self.promise(Arc::new(Linearizable::default()))
    }

    /// Requires that no acknowledged write is lost, whatever clients read before the end of all
    /// faults. Systems promise this that replicate synchronously, but let clients read what can still
    /// be lost. [`Check::linearizable`] includes it.
    #[doc(alias("durability", "durable"))]
    pub fn keeps_writes(self) -> Check<N> {
        self.promise(Arc::new(KeepsWrites::default()))
    }

    /// Requires linearizability, except that a node that goes down may undo a suffix of the operations, but none before
    /// the last flush. This is buffered durable linearizability (Izraelevitz, Mendes and Scott, DISC 2016). Use it in
    /// place of [`Check::linearizable`] for a store that buffers its writes.
    ///
    /// `is_flush` says whether an operation makes itself and all earlier ones durable once it has succeeded. There is
    /// no pass unless a node goes down after a flush.
    #[doc(alias("fsync", "checkpoint", "buffered_durable_linearizability"))]
    pub fn durable_after_flush(
        self,
        is_flush: impl Fn(&Op<N>) -> bool + Send + Sync + 'static,
    ) -> Check<N> {
        self.promise(Arc::new(DurableAfterFlush(is_flush)))
    }

    /// Requires convergence, as CRDTs and other multi-writer stores promise it: in the end all replicas agree, on a value
    /// that no write with knowledge of it has replaced. Any of several concurrent writes may win, and earlier reads may be
    /// stale. A write knows the values that its node has acknowledged or returned before.
    ///
    /// Sets and counters must keep every acknowledged write. For other operations than these, puts and deletes, it only
    /// compares the replicas, and a pass says so.
    #[doc(alias("crdt", "convergence", "eventual"))]
    pub fn eventually_consistent(mut self) -> Check<N> {
        if !EventuallyConsistent::knows_writes_of::<N::Spec>() {
            let sentence = "whether the replicas agree on a right value, since `eventual` does not \
                            know how these writes merge";
            self.subject.promises.unchecked.leave_out(
                Topic::Property,
                "merged values",
                sentence.to_owned(),
            );
        }
        self.promise(Arc::new(EventuallyConsistent::default()))
    }

    /// Adds a consistency model that is weaker than linearizability: sequential consistency, or
    /// session guarantees.
    #[doc(alias("sequential_consistency", "read_your_writes", "causal"))]
    pub fn consistent(self, model: ConsistencyModel) -> Check<N> {
        self.promise(Arc::new(Consistent::new(model)))
    }

    /// Adds availability: an undisturbed leader must end each write within `bound`. A leader is
    /// undisturbed if it and a quorum of voters have been up, healthy and connected for three times
    /// `bound`, and no other node can reach them. Needs a [`Node::role`] that reports `leader`.
    pub fn available(self, bound: Duration) -> Check<N> {
        self.node_property(Available::within(bound))
    }

    /// Claims that writes succeed while some nodes are away. Each case then ends with a step `available`, and many
    /// leave faults on. Only runs in virtual time check this; the pass of others says so.
    ///
    /// Choose a time of at least ten election timeouts: `Availability::majority_within(Duration::from_secs(5))`.
    #[doc(alias("liveness", "progress"))]
    pub fn availability(mut self, claim: Availability) -> Check<N> {
        self.subject.promises.availability = Some(claim);
        self
    }

    /// Allows only one value for each key, over the whole run and all nodes, including nodes that
    /// crashed: `.agree("leader of a term", |n| n.leads.then_some((n.term, n.id)))`.
    #[doc(alias("agreement", "election_safety"))]
    pub fn agree<Key, Value>(
        self,
        name: &str,
        pair: impl Fn(&N::View) -> Option<(Key, Value)> + Send + Sync + 'static,
    ) -> Check<N>
    where
        Key: Ord + Debug + 'static,
        Value: PartialEq + Debug + 'static,
    {
        self.node_property(Agree::new(name, pair))
    }

    /// Requires that nodes which have applied the same log entries have the same state, over the
    /// whole run and all nodes. `state` returns the index up to which a node has applied the log,
    /// and its state or a digest of it: `.same_state(|n| (n.applied, n.digest))`. This finds nodes
    /// that diverge, long before a client reads a wrong value.
    #[doc(alias("state_machine_safety", "divergence"))]
    pub fn same_state<State>(
        self,
        state: impl Fn(&N::View) -> (u64, State) + Send + Sync + 'static,
    ) -> Check<N>
    where
        State: PartialEq + Debug + 'static,
    {
        self.agree("state at an index", move |view| Some(state(view)))
    }

    /// Requires that `holds` is true of each node after each of its events.
    #[doc(alias("invariant", "safety", "assert"))]
    pub fn always(
        self,
        name: &str,
        holds: impl Fn(&N::View) -> bool + Send + Sync + 'static,
    ) -> Check<N> {
        self.node_property(Always::new(name, holds))
    }

    /// Requires that `condition` is true of some node at least once in a full hunt. If it never is,
    /// the check fails as vacuous: a test that never saw a leader lose office says nothing about
    /// that case.
    #[doc(alias("sometimes", "cover", "reachable"))]
    pub fn reaches(
        mut self,
        name: &str,
        condition: impl Fn(&N::View) -> bool + Send + Sync + 'static,
    ) -> Check<N> {
        self.subject.reaches.push(Arc::new(Reach::new(name, condition)));
        self
    }

    /// Requires that the nodes do only what this model of their protocol allows. Each fact and each
    /// message that they report is checked: `.refines(Raft)`, or `Steps` of your own model, both
    /// from `schism-protocols`.
    #[doc(alias("refinement", "conformance"))]
    pub fn refines(mut self, model: impl refines::Model + 'static) -> Check<N> {
        self.subject.add_for_steps(Arc::new(Refines::new(model)));
        self
    }

    /// Adds a custom property.
    pub fn property(mut self, property: impl Property<N> + 'static) -> Check<N> {
        self.subject.promises.checks_answers = true;
        self.node_property(property)
    }

    /// Adds a property that ignores the values which clients get.
    fn node_property(mut self, property: impl Property<N> + 'static) -> Check<N> {
        self.subject.add(Arc::new(property));
        self
    }

    /// Declares the protocol whose [facts](crate::fact) the nodes report. Its own rules then fail the check, and those of
    /// other protocols do not apply. Without a declaration, facts that only some protocols allow make the check
    /// inconclusive. [`DurableLog`](crate::durable_log::DurableLog) declares Raft unless you name another.
    pub fn protocol(mut self, protocol: Protocol) -> Check<N> {
        self.subject.declare_protocol(protocol);
        self
    }

    /// Turns a clause of the reference model off, for a protocol that departs from it on purpose:
    /// `.skip_clause("a vote never changes")`. The other clauses still see all facts, and each pass names this one.
    ///
    /// An unknown name is an error when the check runs.
    pub fn skip_clause(mut self, name: &str) -> Check<N> {
        match Clause::named(name) {
            Ok(clause) => self.subject.skip_clause(clause),
            Err(text) => {
                _ = self.subject.invalid_setting.get_or_insert(schism_history::Error::new(text));
            }
        }
        self
    }

    /// Lets the check pass although its nodes bypass the simulator in this way, as with a real clock that only feeds a
    /// metric: `.allow_escape(Escape::Clock)`. Otherwise such a check is inconclusive. Each pass names the escape.
    pub fn allow_escape(mut self, escape: Escape) -> Check<N> {
        self.subject.promises.unchecked.allow_escape(escape);
        self
    }

    /// Declares that the nodes are not a pure function of their events, because something in them
    /// draws random numbers or races. Cases are then not repeated to detect this. A violation is
    /// still a failure, but the report says in how many of 20 runs of the same schedule it was
    /// seen, and does not claim that the schedule is minimal.
    pub fn nondeterministic(mut self) -> Check<N> {
        self.subject.promises.deterministic = false;
        self
    }

    /// Runs the schedules on a system outside of the simulator. The check's own nodes are then never
    /// started; [`check_on`] needs none.
    pub fn run_on(mut self, runner: impl Runner<N> + 'static) -> Check<N> {
        self.subject.promises.deterministic &= runner.capabilities().repeats;
        self.subject.runner = Some(Arc::new(runner));
        self
    }

    /// Changes the capabilities of the simulator for the check's own nodes.
    fn declare(mut self, change: impl FnOnce(Capabilities) -> Capabilities) -> Check<N> {
        let simulation = self.subject.simulation().clone();
        let capabilities = change(self.subject.own_runner.capabilities());
        self.subject.own_runner = Arc::new(SimulatorRunner { simulation, capabilities });
        self
    }

    /// The faults that are possible in this check, whether its runs repeat, and what a run costs.
    #[must_use]
    pub fn capabilities(&self) -> Capabilities {
        self.subject.capabilities()
    }

    /// Measures latencies, the share of refused and unknown operations, the time without a leader,
    /// and the time to recover after each kind of fault, all in virtual time. The report of a
    /// passing check shows them.
    pub fn measure(mut self) -> Check<N> {
        self.subject.recorded.records_measures = true;
        self
    }

    /// Counts the transitions of a protocol's model that the runs take. The nodes must report each
    /// message that they send and handle; see [`Io::wants_detailed_facts`].
    pub fn covers(mut self, model: impl CoverageModel + 'static) -> Check<N> {
        self.subject.recorded.coverage = Some(Arc::new(model));
        self
    }

    /// Requires that a metric of each run stays within a bound, which is a duration in virtual time
    /// or a share: `.within(Metric::Recovery, Duration::from_millis(500))`,
    /// `.within(Metric::Refused, 0.05)`. A run that exceeds it fails, and is shrunk like any other.
    /// Measure first, with [`Check::measure`]: faults alone can deprive a cluster of its leader or
    /// its majority.
    pub fn within(mut self, metric: Metric, bound: impl Into<Bound>) -> Check<N> {
        match MetricLimit::new(metric, bound) {
            Ok(limit) => self.node_property(MetricWithinLimit::new(limit)),
            Err(error) => {
                self.subject.invalid_setting.get_or_insert(error);
                self
            }
        }
    }

    /// Number of nodes; 3 by default. With a range such as `.nodes(3..=5)`, each case has a number
    /// of nodes from that range.
    ///
    /// A failure is shrunk to fewer nodes only within such a range: a smaller cluster can fail for
    /// reasons of its own.
    #[doc(alias("replicas", "cluster_size"))]
    pub fn nodes(self, nodes: impl Into<ClusterSize>) -> Check<N> {
        let ClusterSize { min, max } = nodes.into();
        self.shape(|shape| (shape.nodes_min, shape.nodes) = (min, max))
    }

    /// Number of clients; 3 by default.
    pub fn clients(self, clients: u32) -> Check<N> {
        self.shape(|shape| shape.clients = clients)
    }

    /// Keeps each client at one node, as the session guarantees of most eventually consistent systems require. Each node
    /// gets at least one client. If a written or shrunk schedule moves a client, it begins a new session.
    pub fn sticky_clients(mut self) -> Check<N> {
        self.subject.make_clients_sticky();
        self
    }

    /// Number of operations in a case. By default 4 to 50, and three times as many in one case out
    /// of eight.
    pub fn operations(mut self, operations: RangeInclusive<u32>) -> Check<N> {
        self.subject.defaults.usual_sizes.operations = None;
        self.shape(|shape| (shape.operations, shape.long) = (operations, false))
    }

    /// Number of faults in a case. By default 1 or 2 in some cases, 1 to 10 in others, and up to 40
    /// in about half of them; three times as many in one case out of eight.
    pub fn faults(mut self, faults: RangeInclusive<u32>) -> Check<N> {
        self.subject.defaults.usual_sizes.faults = None;
        self.shape(|shape| (shape.faults, shape.long) = (faults, false))
    }

    /// Delays all generated steps by this time, for a cluster that takes long to form. Shrinking may
    /// still move steps into this time.
    pub fn warm_up(mut self, time: Duration) -> Check<N> {
        self.settings.warm_up = time;
        self
    }

    /// The longest timeout of the nodes, at most an hour. Most cases then have faults that last up to three
    /// times as long, and more time to settle. With zero, no fault lasts longer than a few seconds.
    ///
    /// By default, a search in virtual time measures the timeouts in a run with a fault of 75 s.
    pub fn longest_timeout(mut self, time: Duration) -> Check<N> {
        if time > Duration::from_secs(3_600) {
            let error =
                schism_history::Error::new("the longest timeout is too long: at most 1 hour");
            self.subject.invalid_setting.get_or_insert(error);
        }
        self.subject.promises.longest_timeout = Some(time);
        self
    }

    /// Latencies and timeouts, in virtual time.
    #[doc(alias("latency"))]
    pub fn timing(self, timing: Timing) -> Check<N> {
        self.shape(|shape| shape.timing = timing)
    }

    /// Number of cases; 5,000 by default. `PROPTEST_CASES` overrides it.
    #[doc(alias("iterations"))]
    pub fn cases(mut self, cases: u64) -> Check<N> {
        self.settings.default_cases(cases);
        self
    }

    /// Ends the search after this real time, even if cases are left. `PROPTEST_CASES` overrides it.
    ///
    /// By default [`Check::run`] searches for at most 60 s. There is no default limit in CI, or with
    /// [`Check::cases`], [`Check::seed`] or [`Check::reaches`].
    #[doc(alias("duration", "simulation_duration"))]
    pub fn time_budget(mut self, time: Duration) -> Check<N> {
        self.settings.set_time_budget(time);
        self
    }

    /// The time after which one case counts as stuck, which ends the check with an error.
    /// `SCHISM_CASE_TIMEOUT` overrides it.
    ///
    /// In the simulator, it is 30 s by default. On Linux, that is CPU time of the thread that runs the case,
    /// or, unless the nodes have real files, time in which that thread does not run at all. Real time ends a
    /// case at 20 times the limit. For the programs of a target file, the default is 300 s.
    pub fn case_timeout(mut self, time: Duration) -> Check<N> {
        self.settings.case_timeout = Some(time);
        self
    }

    /// Seed from which the cases are generated, so that they are always the same.
    /// `PROPTEST_RNG_SEED` overrides it. Without a seed, each run of the check tries new cases.
    #[doc(alias("rng_seed"))]
    pub fn seed(mut self, seed: u64) -> Check<N> {
        self.settings.default_seed(seed);
        self
    }

    /// Name under which failures are saved and reported; by default the name of the test.
    pub fn named(mut self, name: &str) -> Check<N> {
        name.clone_into(&mut self.subject.name);
        self
    }

    /// Judges a run that was recorded elsewhere, such as one of real processes, by all properties.
    /// `nodes` is the number of nodes at the start. `is_complete` says whether the run completed
    /// its quiesce phase; if not, properties that need the end of a run are skipped.
    pub fn judge(&self, trace: &Trace<N>, nodes: u32, is_complete: bool) -> RunVerdict {
        self.subject.judge(&observe(trace, nodes), is_complete).without_detail()
    }

    /// The data that a run must record so that any property can judge it. A run outside the
    /// simulator can't be repeated to record more.
    #[must_use]
    pub fn recording(&self) -> Recording {
        Recording::ALL
    }

    /// Starts one node outside the simulator, with these files on its disk.
    ///
    /// # Errors
    /// The node panicked or requested too many effects while it started.
    pub fn host(
        &self,
        context: &BootContext,
        files: Vec<hosted_node::SavedFile>,
    ) -> Result<HostedNode<N>, End> {
        let reason = "this check has no function that creates a node".to_owned();
        let boot = self.subject.boot.as_ref().ok_or(End::Unreliable { reason })?;
        HostedNode::boot(context, files, &**boot)
    }

    /// The settings that do not depend on the nodes, such as limits, and where failures are saved.
    #[must_use]
    pub fn settings(&mut self) -> &mut Settings {
        &mut self.settings
    }

    pub(crate) fn shape(mut self, change: impl FnOnce(&mut Shape)) -> Check<N> {
        change(&mut self.subject.shape);
        self
    }
}

#[doc(hidden)]
impl<N: Node> Check<N> {
    /// Declares the faults that the nodes of an adapter can have in the simulator.
    pub fn with_node_faults(
        self,
        support: fn(schism_core::fault::FaultKind) -> FaultSupport,
    ) -> Check<N> {
        self.declare(|capabilities| capabilities.with_faults(support))
    }

    /// Declares that the nodes of an adapter have real files, whose pages can reach the disk in any order.
    pub fn with_files(self) -> Check<N> {
        self.declare(Capabilities::with_files)
    }

    /// Declares that the nodes of an adapter run on the simulated kernel, whose version saved failures record.
    pub fn with_kernel(self) -> Check<N> {
        self.declare(|mut capabilities| {
            capabilities.has_kernel = true;
            capabilities
        })
    }

    /// Sets the numbers of operations and faults for cases in real time. In virtual time, they limit no walk.
    pub fn with_usual_sizes(self, [operations, faults]: [RangeInclusive<u32>; 2]) -> Check<N> {
        let mut check = self.operations(operations.clone()).faults(faults.clone());
        check.subject.defaults.usual_sizes =
            Limits { operations: Some(operations), faults: Some(faults) };
        check
    }

    /// Sets the time to settle for an adapter. Unlike one that the user chose, it grows with the timeouts
    /// of the nodes.
    pub fn with_default_settle(mut self, settle: Duration) -> Check<N> {
        self.subject.defaults.default_settle = Some(settle);
        self.shape(|shape| shape.timing.settle = settle)
    }

    /// Takes the time to settle as the user's choice, even if it equals a default.
    pub fn with_chosen_settle(mut self) -> Check<N> {
        self.subject.defaults.default_settle = None;
        self
    }
}

/// The number of nodes of a check, or a range of numbers; see [`Check::nodes`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ClusterSize {
    min: Option<u32>,
    max: u32,
}

impl From<u32> for ClusterSize {
    fn from(nodes: u32) -> ClusterSize {
        ClusterSize { min: None, max: nodes }
    }
}

impl From<RangeInclusive<u32>> for ClusterSize {
    fn from(nodes: RangeInclusive<u32>) -> ClusterSize {
        ClusterSize { min: Some(*nodes.start()), max: *nodes.end() }
    }
}

/// The schedule type for clients of `N`.
pub type ScheduleOf<N> = schism_core::schedule::Schedule<Op<N>>;
