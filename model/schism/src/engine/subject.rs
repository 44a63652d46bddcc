//! The system under test: how its nodes start, what its schedules look like, and which properties
//! must hold. Runs and judges single cases.

pub(crate) mod both_times;
pub(crate) mod cache;
pub(crate) mod capabilities;
pub(crate) mod clock;
pub(crate) mod coverage_model;
mod debug;
pub(crate) mod hunt_result;
pub(crate) mod idle_time;
pub(crate) mod inspect;
mod parts;
pub(crate) mod policy;
mod replication_delay;
pub(crate) mod runner;
pub(crate) mod running;
pub(crate) mod runs;
pub(crate) mod simulation;
mod suspicions;
pub(crate) mod tested_programs;
pub(crate) mod timings;
pub(crate) mod violations;
pub(crate) mod watched_system;

use super::settings::{Settings, report_folder};
use both_times::Programs;
use capabilities::Capabilities;
use hunt_result::HuntResult;
use parts::{AdapterDefaults, Baseline, FailureFilter, Origin, Promises, Recorded};
use policy::Policy;
use runner::Runner;
use running::RunningSchedules;
use schism_core::availability::AVAILABLE;
use schism_core::campaign;
use schism_core::fault::{ActionSet, NamedNode};
use schism_core::node::Node;
use schism_core::run_options::RunOptions;
use schism_core::schedule::{Schedule, Timing};
use schism_history::error::Error;
use schism_history::history::Outcome;
use schism_history::verdict::{Failure, Verdict, Violation};
use schism_properties::judge::Property;
use schism_properties::judge::convergence::Converges;
use schism_properties::judge::expectations::ExpectationsMet;
use schism_properties::judge::replication::ConfiguredReference;
use schism_properties::judge::sticky_sessions::with_sticky_sessions;
use schism_properties::judge::termination::{NoPanic, Terminates};
use schism_properties::judge::view_properties::Reach;
use schism_recording::behaviour::Topic;
use schism_recording::observation::{Observation, observe};
use schism_recording::trace::{End, Trace};
use schism_reference::{Clause, Protocol, SkippedClauses};
use schism_search::any_node::AnyNode;
use schism_search::generate::episodes::Limits;
use schism_search::generate::{OperationSet, Shape};
use schism_search::neighbours::{NEIGHBOUR_SEED, NeighbourResult, Variation, neighbour};
use schism_search::saved_failure;
use schism_search::saved_failure::SavedFailure;
use schism_search::saved_failure::migrate::Migration;
use schism_search::saved_failure::owner::Owner;
use schism_simulator::{Op, Recording};
use simulation::{Boot, Simulation};
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

/// A property of a check.
pub(crate) enum Judge<N: Node> {
    /// One that every check has. It is only named here, so that its code is not compiled for `N` unless
    /// it judges a run of this type.
    BuiltIn(BuiltIn),
    Added(Arc<dyn Property<N>>),
}

#[derive(Clone, Copy)]
pub(crate) enum BuiltIn {
    NoPanic,
    Terminates,
    Reference(ConfiguredReference),
    ExpectationsMet,
    Converges,
}

impl<N: Node> Judge<N> {
    /// Judges a run. A failure that needs the end of the run counts only if the nodes had time to settle.
    pub(crate) fn verdict(&self, observation: &Observation<'_, N>) -> Verdict {
        campaign::set_property(self.name());
        let verdict = self.judge(observation);
        campaign::set_property("");
        match (verdict, observation.remarks.and_then(|remarks| remarks.unsettled.as_ref())) {
            (Verdict::Fail(violation), Some(reason)) if !self.can_check_prefix() => {
                Verdict::Unknown(format!("{}, but {reason}", violation.headline))
            }
            (verdict, _) => verdict,
        }
    }
}

impl<N: Node> Clone for Judge<N> {
    fn clone(&self) -> Self {
        match self {
            Judge::BuiltIn(property) => Judge::BuiltIn(*property),
            Judge::Added(property) => Judge::Added(property.clone()),
        }
    }
}

impl<N: Node> std::ops::Deref for Judge<N> {
    type Target = dyn Property<N>;

    fn deref(&self) -> &Self::Target {
        match self {
            Judge::BuiltIn(BuiltIn::NoPanic) => &NoPanic,
            Judge::BuiltIn(BuiltIn::Terminates) => &Terminates,
            Judge::BuiltIn(BuiltIn::Reference(reference)) => reference,
            Judge::BuiltIn(BuiltIn::ExpectationsMet) => &ExpectationsMet,
            Judge::BuiltIn(BuiltIn::Converges) => &Converges,
            Judge::Added(property) => &**property,
        }
    }
}

/// The system under test, with all that its cases depend on.
#[allow(missing_docs, reason = "the types of its parts say what they hold")]
pub struct Subject<N: Node> {
    pub(crate) name: String,
    /// Creates operations for the clients.
    pub operations: OperationSet<Op<N>>,
    /// `None` if the nodes run outside of the simulator, or if their type is erased.
    pub(crate) boot: Option<Boot<N>>,
    /// The runner of the check's own nodes. In the subject of an engine, it runs all schedules.
    pub(crate) own_runner: Arc<dyn Runner<N>>,
    /// The size of the cluster, and the operations and faults of generated schedules.
    pub shape: Shape,
    /// The properties, in the order in which they are judged: the first broken one is reported.
    pub(crate) properties: Vec<Judge<N>>,
    pub(crate) reaches: Vec<Arc<Reach<N::View>>>,
    /// The scenario whose variations are the cases, if there is one.
    pub scenario: Option<Arc<Schedule<Op<N>>>>,
    /// Where schedules come from instead of the generator.
    pub source: Option<Arc<dyn ScheduleSource<N>>>,
    /// Runs the schedules instead of the simulator. A search or a replay reads it once, when it begins.
    pub runner: Option<Arc<dyn Runner<N>>>,
    /// Set if the nodes are programs.
    pub(crate) programs: Option<Arc<Programs>>,
    /// Ends each run after this number of events, and judges it as if it were complete. Only the
    /// shrinker sets this, and it checks its result in a whole run.
    pub events_max: Option<u64>,
    usual_activity: suspicions::UsualActivity,
    /// The options of each run in the simulator.
    pub(crate) options: RunOptions,
    /// Set during trials, whose schedules no search knows.
    pub(crate) running: Option<RunningSchedules>,
    /// An invalid setting, which is reported when the check is run.
    pub invalid_setting: Option<Error>,
    pub origin: Origin,
    pub promises: Promises,
    pub recorded: Recorded,
    pub failures: FailureFilter,
    pub defaults: AdapterDefaults,
    pub baseline: Baseline,
}

impl<N: Node> Clone for Subject<N> {
    fn clone(&self) -> Self {
        Subject {
            name: self.name.clone(),
            operations: self.operations.clone(),
            boot: self.boot.clone(),
            own_runner: self.own_runner.clone(),
            shape: self.shape.clone(),
            properties: self.properties.clone(),
            reaches: self.reaches.clone(),
            scenario: self.scenario.clone(),
            source: self.source.clone(),
            runner: self.runner.clone(),
            programs: self.programs.clone(),
            events_max: self.events_max,
            usual_activity: self.usual_activity.clone(),
            options: self.options,
            running: self.running.clone(),
            invalid_setting: self.invalid_setting.clone(),
            origin: self.origin.clone(),
            promises: self.promises.clone(),
            recorded: self.recorded.clone(),
            failures: self.failures.clone(),
            defaults: self.defaults.clone(),
            baseline: self.baseline.clone(),
        }
    }
}

/// Runs schedules of its own choice instead of generated ones.
pub trait ScheduleSource<N: Node>: Send + Sync {
    /// Runs and judges its schedules. `progress` gets the number of finished cases; `on_failure`
    /// gets each failing schedule at once, so that it can be saved.
    ///
    /// # Errors
    /// A failure did not reproduce.
    fn hunt(
        &self,
        subject: &Subject<N>,
        settings: &Settings,
        progress: &mut dyn FnMut(u64),
        on_failure: &mut dyn FnMut(&Schedule<Op<N>>, &Violation),
    ) -> Result<HuntResult<Op<N>>, Error>;
}

/// The verdict of all properties on a run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RunVerdict {
    /// All properties held.
    Held,
    /// At least one property was broken. This is the first.
    Broken(Violation),
    /// No property was broken, but at least one could not be decided, for this reason.
    Unknown(String),
}

impl RunVerdict {
    /// The verdict for a user's code, which may compare the clause with a fixed text.
    pub(crate) fn without_detail(mut self) -> RunVerdict {
        if let RunVerdict::Broken(violation) = &mut self {
            violation.failure = violation.failure.without_detail();
        }
        self
    }
}

impl<N: Node> Subject<N> {
    pub(crate) fn new(operations: OperationSet<Op<N>>, runner: Arc<dyn Runner<N>>) -> Subject<N> {
        Subject {
            name: String::new(),
            operations,
            boot: None,
            own_runner: runner,
            shape: Shape::default(),
            properties: vec![
                Judge::BuiltIn(BuiltIn::NoPanic),
                Judge::BuiltIn(BuiltIn::Terminates),
                Judge::BuiltIn(BuiltIn::Reference(ConfiguredReference::default())),
                Judge::BuiltIn(BuiltIn::ExpectationsMet),
                Judge::BuiltIn(BuiltIn::Converges),
            ],
            reaches: Vec::new(),
            scenario: None,
            source: None,
            runner: None,
            programs: None,
            events_max: None,
            usual_activity: Arc::default(),
            options: RunOptions::default(),
            running: None,
            invalid_setting: None,
            origin: Origin { spec_name: std::any::type_name::<N::Spec>(), ..Origin::default() },
            promises: Promises { deterministic: true, ..Promises::default() },
            recorded: Recorded::default(),
            failures: FailureFilter::default(),
            defaults: AdapterDefaults {
                usual_sizes: Limits::default(),
                default_settle: Some(Timing::DEFAULT.settle),
            },
            baseline: Baseline::default(),
        }
    }

    /// Copies all fields that do not depend on the type of the nodes.
    pub(crate) fn copy_settings<M: Node>(&mut self, other: &Subject<M>) {
        self.name.clone_from(&other.name);
        self.shape.clone_from(&other.shape);
        self.programs.clone_from(&other.programs);
        self.invalid_setting.clone_from(&other.invalid_setting);
        self.origin.clone_from(&other.origin);
        self.promises.clone_from(&other.promises);
        self.recorded.clone_from(&other.recorded);
        self.failures.clone_from(&other.failures);
        self.defaults.clone_from(&other.defaults);
        self.baseline.clone_from(&other.baseline);
        self.events_max = other.events_max;
        self.options = other.options;
    }

    /// The runner that was set, or else that of the check's own nodes.
    pub(crate) fn active_runner(&self) -> &Arc<dyn Runner<N>> {
        self.runner.as_ref().unwrap_or(&self.own_runner)
    }

    /// The declaration of the runner, with what the check itself says about the nodes.
    pub fn capabilities(&self) -> Capabilities {
        let runner = self.active_runner();
        let mut capabilities = runner.capabilities();
        capabilities.repeats = self.promises.deterministic;
        capabilities.controls_events = runner.event_control().is_some();
        capabilities
    }

    pub(crate) fn owner(&self) -> Owner {
        Owner::new(&self.name, self.origin.is_test)
    }

    pub(crate) fn policy(&self) -> Policy {
        Policy::of(&self.capabilities())
    }

    /// The events of the check's own nodes; see [`Capabilities::controls_events`].
    pub(crate) fn simulation(&self) -> &Arc<dyn Simulation<N>> {
        let simulation = self.own_runner.event_control();
        simulation.expect("this needs the simulator, and the nodes run outside of it")
    }

    /// Parses a schedule with the operations of these nodes.
    ///
    /// # Errors
    /// The text is no schedule; the error has the line and column. Or a later release has saved it.
    pub fn parse(&self, text: &str) -> Result<Schedule<Op<N>>, Error> {
        // The format counts for every kind of node, and explains the steps that this release does not know.
        SavedFailure::parse(text).kernel()?;
        let mut schedule = Schedule::parse_with(text, self.operations.parse)?;
        if schedule.header.version.is_none()
            && let Some(version) = self.saved_kernel(text)?
        {
            schedule.set_kernel(version);
        }
        schedule.name_nodes(self.named_nodes());
        schedule.claim.actions = self.actions();
        Ok(schedule)
    }

    /// The schedule that fails in place of the `saved` one, if there is one.
    #[must_use]
    pub fn failing_variation(
        &self,
        saved: &Schedule<Op<N>>,
        result: &NeighbourResult,
    ) -> Option<Schedule<Op<N>>> {
        let number = result.failing?.checked_sub(1)?;
        let (Variation::OtherPoint(text) | Variation::SmallCase(text)) = &result.variation else {
            return Some(neighbour(saved, number, NEIGHBOUR_SEED));
        };
        let mut schedule = self.parse(text).ok()?;
        schedule.header.version = saved.header.version;
        Some(schedule)
    }

    /// The actions of a target file. A check that has only real time knows them from its first claim.
    fn actions(&self) -> ActionSet {
        let simulated = self.runner_choice().and_then(|choice| choice.simulated.watcher());
        let watcher = simulated.or_else(|| self.active_runner().watcher());
        watcher.map_or_else(|| self.shape.claim.actions.clone(), |it| it.traits().parts.actions)
    }

    fn named_nodes(&self) -> Vec<NamedNode> {
        self.active_runner().watcher().map_or_else(Vec::new, |it| it.traits().parts.nodes)
    }

    /// Adds a property. It is judged before [`Converges`], which stays the last because it looks
    /// only at the end of a run.
    pub fn add(&mut self, property: Arc<dyn Property<N>>) {
        if property.needs_detailed_facts() {
            // Earlier copies of the check share the old value, and lack this property.
            let old = *self.recorded.requested.read().unwrap_or_else(PoisonError::into_inner);
            self.recorded.requested =
                Arc::new(RwLock::new(Recording { detailed_facts: true, ..old }));
        }
        let last = self.properties.len() - 1;
        self.properties.insert(last, Judge::Added(property));
    }

    /// Adds a property of what clients see. It is judged before the properties of what nodes show.
    pub fn add_for_clients(&mut self, property: Arc<dyn Property<N>>) {
        let property = if self.promises.has_sticky_clients {
            with_sticky_sessions(property)
        } else {
            property
        };
        self.promises.checks_answers = true;
        self.properties.insert(BEFORE_CLIENT_PROPERTIES, Judge::Added(property));
    }

    pub(crate) fn make_clients_sticky(&mut self) {
        self.promises.has_sticky_clients = true;
        for judge in &mut self.properties {
            if let Judge::Added(property) = judge {
                *property = with_sticky_sessions(property.clone());
            }
        }
    }

    pub(crate) fn skip_clause(&mut self, clause: Clause) {
        self.accept_clause(clause);
        let sentence = format!("the clause `{clause}`, which is turned off");
        self.promises.unchecked.leave_out(Topic::Clause, clause.name(), sentence);
    }

    pub(crate) fn declare_protocol(&mut self, protocol: Protocol) {
        self.options.protocol = Some(protocol);
        for judge in &mut self.properties {
            if let Judge::BuiltIn(BuiltIn::Reference(reference)) = judge {
                reference.protocol = Some(protocol);
            }
        }
    }

    fn accept_clause(&mut self, clause: Clause) {
        for judge in &mut self.properties {
            if let Judge::BuiltIn(BuiltIn::Reference(reference)) = judge {
                reference.skipped.insert(clause);
            }
        }
    }

    /// The verdict for a caller that gets no report. It is unknown if a node has left the simulation.
    pub(crate) fn doubt_escapes(&self, trace: &Trace<N>, verdict: RunVerdict) -> RunVerdict {
        if verdict != RunVerdict::Held || trace.remarks.account.of(Topic::Escape).next().is_none() {
            return verdict;
        }
        let mut account = trace.remarks.account.clone();
        account.merge(&self.promises.unchecked);
        account.escape_gaps().into_iter().next().map_or(verdict, RunVerdict::Unknown)
    }

    /// Lets the failure of a file keep its trace and its name.
    pub(crate) fn follow(&mut self, file: Migration) {
        self.options.saved_on = file.kernel;
        file.later_clauses.iter().for_each(|clause| self.accept_clause(*clause));
    }

    pub(crate) fn skipped_clauses(&self) -> SkippedClauses {
        let skipped = self.properties.iter().find_map(|judge| match judge {
            Judge::BuiltIn(BuiltIn::Reference(reference)) => Some(reference.skipped),
            _ => None,
        });
        skipped.unwrap_or_default()
    }

    /// Adds a property of the nodes' steps. It is judged after the expectations of a scenario, and
    /// before the properties that the user adds.
    pub fn add_for_steps(&mut self, property: Arc<dyn Property<N>>) {
        let is_expectations = |known: &_| matches!(known, Judge::BuiltIn(BuiltIn::ExpectationsMet));
        let position = self.properties.iter().position(is_expectations);
        self.properties.insert(position.map_or(0, |position| position + 1), Judge::Added(property));
    }

    /// The position of a failure's property in the order of judging.
    pub fn rank(&self, failure: &Failure) -> usize {
        let position = self.properties.iter().position(|p| p.name() == failure.property);
        position.unwrap_or(self.properties.len())
    }

    /// The names of the properties, in the order in which they are judged.
    pub fn property_names(&self) -> Vec<String> {
        self.properties.iter().map(|property| property.name().to_owned()).collect()
    }

    /// Checks that the settings are valid, and finds out which roles the nodes report, in a run
    /// without steps.
    pub fn prepare(&mut self) -> Result<(), Error> {
        if let Some(error) = &self.invalid_setting {
            return Err(error.clone());
        }
        let nodes_min = self.shape.nodes_min.unwrap_or(self.shape.nodes);
        if self.shape.nodes == 0 || nodes_min == 0 {
            return Err(Error::new("a cluster needs at least 1 node"));
        }
        if nodes_min > self.shape.nodes {
            let text = format!(
                "the range of nodes {nodes_min}..={} is empty: write the smaller number first",
                self.shape.nodes
            );
            return Err(Error::new(text));
        }
        if self.shape.nodes > NODES_MAX {
            let text = format!("{} nodes are too many: at most {NODES_MAX}", self.shape.nodes);
            return Err(Error::new(text));
        }
        let placed = self.shape.claim.regions.nodes();
        if placed > nodes_min {
            let text =
                format!("the regions have {placed} nodes, but the cluster has only {nodes_min}");
            return Err(Error::new(text));
        }
        self.validate_availability()?;
        self.active_runner().validate(&self.shape.claim)?;
        self.capabilities().validate(&self.shape.claim)?;
        self.active_runner().validate_shape(&self.shape)?;
        let mut quiet: Schedule<Op<N>> =
            Schedule { timing: self.shape.timing, ..Schedule::new(self.shape.nodes) };
        let mut trace = self.run(&quiet, Recording::default());
        if !self.capabilities().is_real_time {
            let is_slow = matches!(trace.end, End::Unsettled { .. })
                || self.lags_beyond_settle(&trace.history);
            if is_slow && !self.has_chosen_settle() {
                quiet.timing.settle = STARTUP_MAX;
                trace = self.run(&quiet, Recording::default());
            }
            self.baseline.startup = slow_startup(&trace);
            self.baseline.quiet_digest = trace.digest;
        }
        if self.policy().is_external
            && let End::Unreliable { reason } = &trace.end
        {
            return Err(Error::new(reason).in_set_up(trace.remarks.failed_set_up.is_some()));
        }
        self.measure_replication_delay(&trace.history);
        self.baseline.fails_quietly = self.policy().is_external
            && matches!(self.judge(&observe(&trace, quiet.nodes), true), RunVerdict::Broken(_));
        (self.shape.roles, self.shape.dependencies) = (trace.roles, trace.dependencies);
        self.shape.roles.sort_unstable();
        self.shape.claim.named_nodes = self.named_nodes();
        self.shape.claim = self.shape.claim.clone().with_actions(self.actions());
        let needed = self.shape.nodes_with_dependencies();
        if nodes_min < needed {
            let text =
                format!("with its dependencies, the application needs at least {needed} nodes");
            return Err(Error::new(text));
        }
        Ok(())
    }

    fn validate_availability(&self) -> Result<(), Error> {
        self.availability_problem()
            .map_or(Ok(()), |it| Err(Error::new(format!("`{AVAILABLE}`: {it}"))))
    }

    /// Why the claim of availability cannot be checked.
    #[must_use]
    pub fn availability_problem(&self) -> Option<String> {
        let claim = self.promises.availability.as_ref()?;
        let parts = self.active_runner().watcher().map(|it| it.traits().parts).unwrap_or_default();
        let is_role = |name: &str| parts.nodes.iter().any(|node| node.role == name);
        let problem = match (claim.roles().find(|role| !is_role(role)), parts.nodes.first()) {
            (Some(role), _) => format!("no node has the role `{role}`"),
            (None, Some(NamedNode { role, .. })) if claim.roles().next().is_none() => {
                format!(
                    "with roles, name the nodes that may be away, as in `without 1 of {role} within 10s`"
                )
            }
            _ if claim.leaves_none_of(self.shape.nodes) => "no node would be left".to_owned(),
            _ if !parts.has_probe() => {
                "without a `client`, it needs a test whose name starts with `available_`".to_owned()
            }
            _ => return None,
        };
        Some(problem)
    }

    /// Whether the user has set the time to settle. It is then a promise of the system.
    pub(crate) fn has_chosen_settle(&self) -> bool {
        let settle = self.shape.timing.settle;
        self.defaults
            .default_settle
            .is_none_or(|it| ![it, Timing::DEFAULT.settle].contains(&settle))
    }

    /// The data that a fast run records: only what the properties and measurements need.
    pub fn fast_recording(&self) -> Recording {
        let own = Recording {
            views: !self.reaches.is_empty(),
            fault_timeline: self.recorded.records_measures,
            detailed_facts: self.recorded.coverage.is_some(),
            gauges: self.recorded.records_measures,
            ..Recording::default()
        };
        own.union(*self.recorded.requested.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// All events and gauges, and the optional data that the properties need.
    pub fn full_recording(&self) -> Recording {
        Recording { events: true, gauges: true, ..self.fast_recording() }
    }

    /// The properties that [allow stale reads](Property::allows_stale_reads).
    pub fn lag_tolerant_properties(&self) -> Vec<Arc<dyn Property<N>>> {
        let added = self.properties.iter().filter_map(|judge| match judge {
            Judge::Added(property) if property.allows_stale_reads() => Some(property.clone()),
            _ => None,
        });
        added.collect()
    }

    /// A copy whose runs share no events with earlier ones, so that they show whether a schedule repeats.
    pub(crate) fn without_sharing(&self) -> Subject<N> {
        Subject { options: RunOptions { shares_events: false, ..self.options }, ..self.clone() }
    }

    /// Judges a run by all properties. If it has not `ended` yet, or was cut off by a limit, only
    /// those are judged that allow it; see [`Property::can_check_prefix`].
    pub fn judge(&self, observation: &Observation<'_, N>, ended: bool) -> RunVerdict {
        if let End::Unreliable { reason } = observation.end {
            return RunVerdict::Unknown(reason.clone());
        }
        let is_cut_off = matches!(observation.end, End::LimitReached { .. });
        let ended = ended && (!is_cut_off || self.events_max.is_some());
        let remarks = observation.remarks;
        let verdict = match remarks.and_then(|remarks| remarks.violation.clone()) {
            Some(violation) => RunVerdict::Broken(violation),
            None => self.judge_by(observation, |property| ended || property.can_check_prefix()),
        };
        let verdict = match verdict {
            RunVerdict::Broken(_) => verdict,
            _ => self.proven_warnings(observation).next().map_or(verdict, RunVerdict::Broken),
        };
        match (verdict, remarks.and_then(|remarks| remarks.doubts.first())) {
            (RunVerdict::Broken(first), _) if ended => {
                let main = self.main_violation(observation, first);
                let doubt = self
                    .is_passed_over(&main.failure)
                    .then(|| self.doubt_beside_known(observation));
                doubt.flatten().map_or(RunVerdict::Broken(main), RunVerdict::Unknown)
            }
            (RunVerdict::Broken(first), _) => {
                RunVerdict::Broken(self.with_scope(first, observation))
            }
            (RunVerdict::Held, Some(doubt)) => RunVerdict::Unknown(doubt.clone()),
            (RunVerdict::Held, None) => {
                self.doubt_of_protocol(observation).map_or(RunVerdict::Held, RunVerdict::Unknown)
            }
            (verdict, _) => verdict,
        }
    }

    /// The name of each property, and whether a violation of it is final: no later event can make
    /// it hold again.
    pub fn property_kinds(&self) -> Vec<(String, bool)> {
        let kind = |property: &Judge<N>| (property.name().to_owned(), property.can_check_prefix());
        self.properties.iter().map(kind).collect()
    }

    fn judge_by(
        &self,
        observation: &Observation<'_, N>,
        is_judged: impl Fn(&dyn Property<N>) -> bool,
    ) -> RunVerdict {
        let mut unknown = None;
        for property in self.properties.iter().filter(|property| is_judged(&***property)) {
            match property.verdict(observation) {
                _ if observation.missing.get() != Recording::default() => {
                    let reason = format!("{} needs data that was not recorded", property.name());
                    return RunVerdict::Unknown(reason);
                }
                Verdict::Pass => {}
                Verdict::Fail(violation) => return RunVerdict::Broken(violation),
                Verdict::Unknown(reason) => {
                    unknown.get_or_insert_with(|| format!("{}: {reason}", property.name()));
                }
            }
        }
        unknown.map_or(RunVerdict::Held, RunVerdict::Unknown)
    }
}

/// The time until the first write succeeded in a run without steps; zero if that was soon after the first try.
fn slow_startup<N: Node>(trace: &Trace<N>) -> Duration {
    const SOON: Duration = Duration::from_millis(500);
    let operations = &trace.history.operations;
    let succeeded = operations.iter().find(|operation| matches!(operation.outcome, Outcome::Ok(_)));
    match operations.first().zip(succeeded) {
        Some((first, ok)) if ok.completed.time.since(first.invoked.time) > SOON => {
            Duration::from_millis(ok.completed.time.0.div_ceil(1_000))
        }
        _ => Duration::ZERO,
    }
}

/// How long a new cluster may take to accept a write in virtual time, unless the user has set that time.
const STARTUP_MAX: Duration = Duration::from_secs(120);
/// The position at which properties of what clients see are inserted: after `NoPanic`, `Terminates`
/// and `Reference`.
const BEFORE_CLIENT_PROPERTIES: usize = 3;
/// Links are stored in a table of all pairs of nodes, which limits their number.
const NODES_MAX: u32 = 2_000;

/// Like [`report_folder`], but below the current folder if cargo has not started this program.
pub(crate) fn work_folder(subject: &Subject<AnyNode>) -> PathBuf {
    let name = &subject.owner().id();
    let here = || Path::new("target/schism").join(saved_failure::folder_name(name));
    report_folder(name).unwrap_or_else(here)
}

impl Subject<AnyNode> {
    /// Names the next phase of a check of a target file in virtual time.
    pub(crate) fn print_phase(&self, settings: &Settings, phase: &str, text: &str) {
        if let Some(print) =
            settings.invocation.rerun_output.filter(|_| self.policy().has_costly_programs)
        {
            print(&format!("  {phase:<10}{text}"));
        }
    }
}
