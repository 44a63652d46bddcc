//! Gives a check of real processes a second way to run: as nodes of the simulator.

use super::erase::{erase_property, erase_simulation, original};
use super::{Capabilities, Check, Runner};
use crate::engine::subject::both_times::{Diagnosis, Programs, RunnerChoice, TimeRequest};
use crate::engine::subject::clock::count_work;
use crate::engine::subject::simulation::{RunMode, Simulation};
use crate::engine::subject::watched_system::Watcher;
use schism_core::campaign::CancelScope;
use schism_core::fault::Nemesis;
use schism_core::node::{Node, Op};
use schism_core::run_options::RunOptions;
use schism_core::schedule::Schedule;
use schism_history::error::Error;
use schism_history::seed::Draws;
use schism_history::spec::Spec;
use schism_properties::judge::{Linearizable, Property};
use schism_recording::sighting::Sighting;
use schism_recording::trace::{Recording, Trace};
use schism_search::any_node::{AnyNode, AnyOp, erase, restore};
use schism_search::generate::Shape;
use schism_search::saved_failure::{SavedFailure, TimeKind};
use schism_simulator::open_run::Director;
use schism_simulator::{Harness, LoopIteration, Nodes, PausedRun, RunState};
use std::any::Any;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock};

/// Programs as nodes of the simulator.
pub trait SimulatedSystem: Send + Sync + 'static {
    /// Its operations are those of the check, with or without their type. Its views are those of the check.
    type Node: Node;

    /// That of its kernel.
    const DIAGNOSIS: Diagnosis;

    /// The faults, the kind of cases, and a constant for the cost of a run.
    fn capabilities(&self) -> Capabilities;

    /// Creates the surroundings of one run.
    fn harness(
        &self,
        schedule: &Schedule<Op<Self::Node>>,
        options: RunOptions,
    ) -> Box<dyn Harness<Self::Node>>;

    /// The nodes that serve clients in a cluster like that of the schedule, if its runs need to know them. That takes
    /// a run of its own, unless they are `known` from an earlier command.
    fn serving_nodes(
        &self,
        _like: &Schedule<Op<Self::Node>>,
        _known: Option<Vec<u32>>,
    ) -> Option<Vec<u32>> {
        None
    }

    /// Lets a search learn from the runs.
    fn watcher(&self) -> Option<Arc<dyn Watcher>> {
        None
    }

    /// The kind of time that the description of the system asks for.
    fn preferred_time(&self) -> Option<TimeKind> {
        None
    }

    /// Checks that this machine can simulate the system, with the faults of a claim.
    ///
    /// # Errors
    /// Why it needs real time.
    fn validate(&self, _claim: &Nemesis) -> Result<(), Error> {
        Ok(())
    }

    /// Checks that the steps of a schedule can be simulated.
    ///
    /// # Errors
    /// Why they need real time.
    fn validate_schedule(&self, _schedule: &Schedule<Op<Self::Node>>) -> Result<(), Error> {
        Ok(())
    }
}

impl<N: Node> Check<N> {
    /// Adds a property that applies operations. An erased check gets an error if it cannot do that.
    pub(super) fn promise(mut self, property: Arc<dyn Property<N>>) -> Self {
        match (&mut self as &mut dyn Any).downcast_mut::<Check<AnyNode>>() {
            Some(erased) => erased.promise_without_types(property.name()),
            None => self.subject.add_for_clients(property),
        }
        self
    }
}

#[doc(hidden)]
impl<N: Node> Check<N> {
    /// Names the programs and scripts that the nodes run. Saved failures record their digests.
    pub fn with_programs(
        mut self,
        find: impl Fn() -> Vec<PathBuf> + Send + Sync + 'static,
    ) -> Self {
        self.subject.programs = Some(Arc::new(Programs::new(Arc::new(find))));
        self
    }

    /// Adds container images to the [programs](Check::with_programs), each with a description and a digest.
    pub fn with_images(mut self, images: &[(String, u64)]) -> Self {
        self.subject.programs.iter_mut().for_each(|it| Arc::make_mut(it).set_images(images));
        self
    }

    /// Lets this check of real processes run in the simulator, too. It stays in real time until
    /// [`Check::choose_time`] changes that.
    ///
    /// # Panics
    /// The check has no programs; see [`Check::with_programs`].
    pub fn with_virtual_time<S: SimulatedSystem>(&self, system: S) -> Check<AnyNode> {
        let mut check = self.erase();
        let real = check.subject.active_runner().clone();
        let system = Arc::new(Harnessed(system));
        let simulated = VirtualTimeRunner {
            system: system.clone(),
            simulation: erase_simulation(system.clone()),
            real: real.clone(),
        };
        let asked = system.clone();
        let choice = RunnerChoice {
            real,
            simulated: Arc::new(simulated),
            diagnosis: S::DIAGNOSIS,
            earlier_exhaustions: (S::DIAGNOSIS.count_exhaustions)(),
            postponed: Mutex::default(),
            late_obstacle: OnceLock::new(),
            // A closure would be compiled even without a model.
            linearizable: if N::Spec::HAS_MODEL {
                Some(erase_property::<N>(Arc::new(Linearizable::default())))
            } else {
                None
            },
            preferred_time: system.0.preferred_time(),
            serving_nodes: Box::new(move |like, known| {
                asked.0.serving_nodes(&original::<S::Node>(like), known)
            }),
            validate_simulated: Box::new(move |schedule| {
                system.0.validate_schedule(&original::<S::Node>(schedule))
            }),
        };
        let programs = check.subject.programs.as_mut().expect("the check runs programs");
        Arc::make_mut(programs).choice = Some(Arc::new(choice));
        check
    }

    /// Lets this check run in the kind of time that was chosen for the result of its [`Check::with_virtual_time`].
    pub fn with_time_of(mut self, erased: &Check<AnyNode>) -> Self {
        let subject = &mut self.subject;
        subject.own_runner = Arc::new(Restored(erased.subject.active_runner().clone()));
        (subject.runner, subject.promises.deterministic) =
            (None, erased.subject.promises.deterministic);
        subject.programs.clone_from(&erased.subject.programs);
        self
    }

    /// Whether the nodes are programs that can run in real and in virtual time.
    #[must_use]
    pub fn has_both_times(&self) -> bool {
        self.subject.runner_choice().is_some()
    }

    /// Whether its programs could also run as real processes.
    #[must_use]
    pub fn allows_real_time(&self) -> bool {
        self.subject.runner_choice().is_some_and(|it| it.real.validate(&Nemesis::NONE).is_ok())
    }
}

impl Check<AnyNode> {
    fn promise_without_types(&mut self, name: &str) {
        let subject = &mut self.subject;
        let typed = subject.runner_choice().and_then(|choice| choice.linearizable.clone());
        match typed.filter(|property| property.name() == name) {
            Some(_) if subject.property_names().iter().any(|known| known == name) => {}
            Some(property) => subject.add_for_clients(property),
            None => {
                subject.invalid_setting.get_or_insert(Error::new(format!(
                    "the property `{name}` needs the types of the operations: write a `promise` into the \
                     target file, or use `System::simulate_as`"
                )));
            }
        }
    }
}

#[doc(hidden)]
impl Check<AnyNode> {
    /// The kind of time in which the nodes run.
    #[must_use]
    pub fn time(&self) -> TimeKind {
        self.subject.time()
    }

    /// Sets the kind of time without a trial, if the check has both.
    pub fn set_time(&mut self, time: TimeKind) {
        self.subject.set_time(time);
    }

    /// Chooses the kind of time. If neither the request nor the system names one, it is virtual if a trial
    /// without faults works there and repeats. Returns the reason if it is real although nobody asked for that.
    ///
    /// # Errors
    /// The time that was asked for is impossible. The error names the cause.
    pub fn choose_time(&mut self, request: TimeRequest<'_>) -> Result<Option<String>, Error> {
        let stop = &self.settings.stop;
        let _scope = CancelScope::new(stop, None);
        match self.subject.choose_time(request, &self.settings) {
            // The check notices the request, too.
            _ if stop.is_requested() => {
                self.subject.set_time(request.wanted.unwrap_or(TimeKind::Virtual));
                Ok(None)
            }
            result => result,
        }
    }

    /// A sentence for each program of a saved failure that this check does not run.
    #[must_use]
    pub fn changed_programs(&self, saved: &SavedFailure) -> Vec<String> {
        self.subject.changed_programs(saved)
    }
}

/// The runner of an erased check, for a check with the original types. A search uses the inner one.
struct Restored(Arc<dyn Runner<AnyNode>>);

impl<N: Node> Runner<N> for Restored {
    fn capabilities(&self) -> Capabilities {
        self.0.capabilities()
    }

    fn validate(&self, claim: &Nemesis) -> Result<(), Error> {
        self.0.validate(claim)
    }

    fn run(&self, schedule: &Schedule<Op<N>>) -> Trace<N> {
        let trace = self.0.run(&erase::<N::Spec>().schedule(schedule));
        let restore = restore::<N::Spec>();
        let (history, backups) = (restore.history(&trace.history), restore.backups(&trace.backups));
        trace.with_values(history, backups, Vec::new())
    }

    fn erased(&self) -> Option<Arc<dyn Runner<AnyNode>>> {
        Some(self.0.clone())
    }

    fn watcher(&self) -> Option<Arc<dyn Watcher>> {
        self.0.watcher()
    }
}

/// Gives each run of a system its own harness.
struct Harnessed<S>(S);

impl<S: SimulatedSystem> Harnessed<S> {
    fn with_nodes<R>(
        &self,
        schedule: &Schedule<Op<S::Node>>,
        options: RunOptions,
        run: impl FnOnce(Nodes<'_, S::Node>) -> R,
    ) -> R {
        let harness = self.0.harness(schedule, options);
        run(Nodes { harness: Some(&*harness), options, ..Nodes::of(&|io| harness.boot(io)) })
    }
}

impl<N: Node, S: SimulatedSystem<Node = N>> Simulation<N> for Harnessed<S> {
    fn execute(
        &self,
        schedule: &Schedule<Op<N>>,
        recording: Recording,
        mode: RunMode<'_>,
        options: RunOptions,
        lag_tolerant: &[Arc<dyn Property<N>>],
    ) -> Trace<N> {
        let mut harness = self.0.harness(schedule, options);
        loop {
            let nodes = Nodes {
                boot: &|io| harness.boot(io),
                harness: Some(&*harness),
                options,
                lag_tolerant,
            };
            let trace = nodes.execute(schedule, recording, mode);
            let is_whole = matches!(mode, RunMode::Whole | RunMode::EndingEarly(_));
            match harness.next_attempt(schedule, is_whole) {
                Some(next) => {
                    if let RunMode::Captured(capture) = mode {
                        capture.take();
                    }
                    harness = next;
                }
                // Earlier attempts are no work, since their number depends on what other threads have found out.
                _ => return count_work(trace),
            }
        }
    }

    fn run_to_state(&self, schedule: &Schedule<Op<N>>, recording: Recording) -> RunState<N> {
        self.with_nodes(schedule, RunOptions::default(), |nodes| {
            nodes.run_to_state(schedule, recording)
        })
    }

    fn run_and_pause(&self, schedule: &Schedule<Op<N>>) -> PausedRun<N> {
        let recording = Recording { detailed_facts: true, ..Recording::default() };
        self.with_nodes(schedule, RunOptions::default(), |nodes| {
            nodes.run_and_pause(schedule, recording)
        })
    }

    fn list_events(&self, schedule: &Schedule<Op<N>>, limit: usize) -> (Vec<LoopIteration>, bool) {
        self.with_nodes(schedule, RunOptions::default(), |nodes| {
            nodes.list_iterations(schedule, limit)
        })
    }

    fn run_open(
        &self,
        header: &Schedule<Op<N>>,
        options: RunOptions,
        direct: Director<'_, Op<N>>,
    ) -> Vec<Sighting> {
        self.with_nodes(header, options, |nodes| nodes.run_open(header, direct))
    }
}

/// The runner of programs in virtual time. The operations of clients are those of the real runner.
struct VirtualTimeRunner<S> {
    system: Arc<Harnessed<S>>,
    simulation: Arc<dyn Simulation<AnyNode>>,
    real: Arc<dyn Runner<AnyNode>>,
}

impl<S: SimulatedSystem> Runner<AnyNode> for VirtualTimeRunner<S> {
    fn capabilities(&self) -> Capabilities {
        let mut capabilities = self.system.0.capabilities();
        capabilities.starts_programs = true;
        capabilities
    }

    fn validate(&self, claim: &Nemesis) -> Result<(), Error> {
        self.system.0.validate(claim)
    }

    fn validate_shape(&self, shape: &Shape) -> Result<(), Error> {
        self.real.validate_shape(shape)
    }

    fn generate_operation(&self, draws: &mut Draws, unique: u64) -> Option<AnyOp> {
        self.real.generate_operation(draws, unique)
    }

    fn run(&self, schedule: &Schedule<AnyOp>) -> Trace<AnyNode> {
        self.run_recorded(schedule, Recording::ALL)
    }

    fn run_recorded(&self, schedule: &Schedule<AnyOp>, recording: Recording) -> Trace<AnyNode> {
        self.simulation.execute(schedule, recording, RunMode::Whole, RunOptions::default(), &[])
    }

    fn event_control(&self) -> Option<&Arc<dyn Simulation<AnyNode>>> {
        Some(&self.simulation)
    }

    fn watcher(&self) -> Option<Arc<dyn Watcher>> {
        self.system.0.watcher()
    }

    fn save_record(&self, trace: &Trace<AnyNode>) -> Vec<(&'static str, PathBuf)> {
        self.real.save_record(trace)
    }
}
