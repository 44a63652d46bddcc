//! Hides the node type of a check. Its runner and its properties keep their types behind
//! [`Erased`], which converts schedules on the way in and traces on the way out.

use super::{Capabilities, Check, Runner, Settings};
use crate::engine::subject::simulation::{RunMode, Simulation, SimulatorRunner};
use crate::engine::subject::{Judge, ScheduleSource, Subject};
use crate::internal::HuntResult;
use schism_core::fault::Nemesis;
use schism_core::node::{Node, Op};
use schism_core::run_options::RunOptions;
use schism_core::schedule::Schedule;
use schism_history::error::Error;
use schism_history::id::{ClientId, NodeId};
use schism_history::seed::Draws;
use schism_history::verdict::{Failure, Verdict, Violation};
use schism_properties::judge::{Property, Reach};
use schism_recording::observation::Observation;
use schism_recording::sighting::Sighting;
use schism_recording::trace::{Recording, Trace};
use schism_search::any_node::{
    AnyNode, AnyOp, AnyView, erase, erase_trace, erased_operations, restore,
};
use schism_search::any_node::{original_views, with_original_trace};
use schism_search::generate::Shape;
use schism_simulator::open_run::{Director, OpenRun, OpenRunWith};
use schism_simulator::{LoopIteration, PausedRun, RunState};
use std::any::Any;
use std::path::PathBuf;
use std::sync::Arc;

#[doc(hidden)]
impl<N: Node> Check<N> {
    /// The same check without its node type, for programs that handle many kinds of nodes alike.
    /// Add all properties that apply operations or read views before this call.
    pub fn erase(&self) -> Check<AnyNode> {
        Check { subject: self.subject.erase(), settings: self.settings.clone() }
    }
}

impl<N: Node> Subject<N> {
    pub(super) fn erase(&self) -> Subject<AnyNode> {
        if let Some(erased) = (self as &dyn Any).downcast_ref::<Subject<AnyNode>>() {
            return erased.clone();
        }
        let runner = erase_runner(&self.own_runner);
        let mut erased = Subject::new(erased_operations::<N::Spec>(), runner);
        erased.runner = self.runner.as_ref().map(erase_runner);
        erased.copy_settings(self);
        erased.properties.clear();
        for property in &self.properties {
            erased.properties.push(match property {
                Judge::BuiltIn(property) => Judge::BuiltIn(*property),
                Judge::Added(property) => Judge::Added(erase_property(property.clone())),
            });
        }
        for reach in self.reaches.clone() {
            let name = reach.name.clone();
            let condition = move |view: &AnyView| view.satisfies(&*reach.predicate);
            erased.reaches.push(Arc::new(Reach::new(name, condition)));
        }
        if let Some(scenario) = &self.scenario {
            erased.scenario = Some(Arc::new(erase::<N::Spec>().schedule(scenario)));
        }
        if let Some(source) = self.source.clone() {
            let (original, properties) = (self.clone(), erased.properties.clone());
            erased.source = Some(Arc::new(ErasedSource { source, original, properties }));
        }
        erased
    }
}

/// A property, runner or simulation of some node type, as one of [`AnyNode`].
struct Erased<T: ?Sized>(Arc<T>);

/// The simulator is wrapped again, so that only its runs convert schedules.
fn erase_runner<N: Node>(runner: &Arc<dyn Runner<N>>) -> Arc<dyn Runner<AnyNode>> {
    if let Some(erased) = runner.erased() {
        return erased;
    }
    match runner.event_control() {
        Some(simulation) => Arc::new(SimulatorRunner {
            simulation: erase_simulation(simulation.clone()),
            capabilities: runner.capabilities(),
        }),
        None => Arc::new(Erased(runner.clone())),
    }
}

pub(super) fn erase_property<N: Node>(
    property: Arc<dyn Property<N>>,
) -> Arc<dyn Property<AnyNode>> {
    Arc::new(Erased(property))
}

pub(super) fn erase_simulation<N: Node>(
    simulation: Arc<dyn Simulation<N>>,
) -> Arc<dyn Simulation<AnyNode>> {
    Arc::new(Erased(simulation))
}

pub(super) fn original<N: Node>(schedule: &Schedule<AnyOp>) -> Schedule<Op<N>> {
    restore::<N::Spec>().schedule(schedule)
}

fn with_original_observation<N: Node>(
    observation: &Observation<'_, AnyNode>,
    read: &mut dyn FnMut(&Observation<'_, N>),
) {
    let restore = restore::<N::Spec>();
    let history = restore.history(observation.history);
    let views = original_views(observation.views).map(std::cell::RefCell::borrow);
    let views = views.as_ref().map_or(&[][..], |views| views);
    observation.with_values(&history, &restore.backups(observation.backups), views, read);
}

impl<N: Node> Property<AnyNode> for Erased<dyn Property<N>> {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn judge(&self, observation: &Observation<'_, AnyNode>) -> Verdict {
        let mut verdict = Verdict::Unknown(String::new());
        with_original_observation(observation, &mut |original| verdict = self.0.judge(original));
        verdict
    }

    fn can_check_prefix(&self) -> bool {
        self.0.can_check_prefix()
    }

    fn detects_corruption(&self, observation: &Observation<'_, AnyNode>) -> Option<bool> {
        let mut found = None;
        with_original_observation(observation, &mut |run| found = self.0.detects_corruption(run));
        found
    }

    fn judges_responses(&self) -> bool {
        self.0.judges_responses()
    }

    fn allows_stale_reads(&self) -> bool {
        self.0.allows_stale_reads()
    }

    fn has_evidence(&self, observation: &Observation<'_, AnyNode>) -> bool {
        let mut found = false;
        with_original_observation(observation, &mut |run| found = self.0.has_evidence(run));
        found
    }
}

impl<N: Node> Runner<AnyNode> for Erased<dyn Runner<N>> {
    fn capabilities(&self) -> Capabilities {
        self.0.capabilities()
    }

    fn validate(&self, claim: &Nemesis) -> Result<(), Error> {
        self.0.validate(claim)
    }

    fn validate_shape(&self, shape: &Shape) -> Result<(), Error> {
        self.0.validate_shape(shape)
    }

    fn generate_operation(&self, draws: &mut Draws, unique: u64) -> Option<AnyOp> {
        self.0.generate_operation(draws, unique).as_ref().map(erase::<N::Spec>().op)
    }

    fn adapt_to(&self, schedule: Schedule<AnyOp>, shape: &Shape) -> Schedule<AnyOp> {
        erase::<N::Spec>().schedule(&self.0.adapt_to(original::<N>(&schedule), shape))
    }

    fn run(&self, schedule: &Schedule<AnyOp>) -> Trace<AnyNode> {
        erase_trace(self.0.run(&original::<N>(schedule)))
    }

    fn run_recorded(&self, schedule: &Schedule<AnyOp>, recording: Recording) -> Trace<AnyNode> {
        erase_trace(self.0.run_recorded(&original::<N>(schedule), recording))
    }

    fn rate_runs(&self) -> u32 {
        self.0.rate_runs()
    }

    fn keep_failure(&self, schedule: &Schedule<AnyOp>, found: &Violation, trace: &Trace<AnyNode>) {
        let schedule = original::<N>(schedule);
        with_original_trace(trace, &mut |trace| self.0.keep_failure(&schedule, found, trace));
    }

    fn kept_failure(
        &self,
        schedule: &Schedule<AnyOp>,
        failure: Option<&Failure>,
    ) -> Option<(Violation, Trace<AnyNode>)> {
        let (violation, trace) = self.0.kept_failure(&original::<N>(schedule), failure)?;
        Some((violation, erase_trace(trace)))
    }

    fn save_record(&self, trace: &Trace<AnyNode>) -> Vec<(&'static str, PathBuf)> {
        let mut files = Vec::new();
        with_original_trace(trace, &mut |trace| files = self.0.save_record(trace));
        files
    }
}

impl<N: Node> Simulation<AnyNode> for Erased<dyn Simulation<N>> {
    fn execute(
        &self,
        schedule: &Schedule<AnyOp>,
        recording: Recording,
        mode: RunMode<'_>,
        options: RunOptions,
        lag_tolerant: &[Arc<dyn Property<AnyNode>>],
    ) -> Trace<AnyNode> {
        let typed = lag_tolerant.iter().map(|it| Arc::new(LateProperty(it.clone())) as _);
        let typed: Vec<Arc<dyn Property<N>>> = typed.collect();
        erase_trace(self.0.execute(&original::<N>(schedule), recording, mode, options, &typed))
    }

    fn run_to_state(&self, schedule: &Schedule<AnyOp>, recording: Recording) -> RunState<AnyNode> {
        let RunState { trace, identity, nodes, choices, next, cuts, active_faults, other_pending } =
            self.0.run_to_state(&original::<N>(schedule), recording);
        let trace = erase_trace(trace);
        RunState { trace, identity, nodes, choices, next, cuts, active_faults, other_pending }
    }

    fn run_and_pause(&self, schedule: &Schedule<AnyOp>) -> PausedRun<AnyNode> {
        let PausedRun { trace, messages, syncs, timers } =
            self.0.run_and_pause(&original::<N>(schedule));
        PausedRun { trace: erase_trace(trace), messages, syncs, timers }
    }

    fn list_events(&self, schedule: &Schedule<AnyOp>, limit: usize) -> (Vec<LoopIteration>, bool) {
        self.0.list_events(&original::<N>(schedule), limit)
    }

    fn run_open(
        &self,
        header: &Schedule<AnyOp>,
        options: RunOptions,
        direct: Director<'_, AnyOp>,
    ) -> Vec<Sighting> {
        self.0
            .run_open(&original::<N>(header), options, &mut |run| direct(&mut ErasedRun::<N>(run)))
    }
}

struct ErasedRun<'a, N: Node>(&'a mut dyn OpenRunWith<Op<N>>);

impl<N: Node> OpenRunWith<AnyOp> for ErasedRun<'_, N> {
    fn request(&mut self, client: ClientId, to: NodeId, op: &AnyOp) {
        self.0.request(client, to, &(restore::<N::Spec>().op)(op));
    }

    fn run(&mut self) -> &mut dyn OpenRun {
        self.0.run()
    }
}

/// A source of schedules, which needs a subject of its own node type.
struct ErasedSource<N: Node> {
    source: Arc<dyn ScheduleSource<N>>,
    original: Subject<N>,
    /// The erased form of each property of `original`.
    properties: Vec<Judge<AnyNode>>,
}

impl<N: Node> ScheduleSource<AnyNode> for ErasedSource<N> {
    fn hunt(
        &self,
        erased: &Subject<AnyNode>,
        settings: &Settings,
        progress: &mut dyn FnMut(u64),
        on_failure: &mut dyn FnMut(&Schedule<AnyOp>, &Violation),
    ) -> Result<HuntResult<AnyOp>, Error> {
        // A command line changes the check after it was erased.
        let mut subject = self.original.clone();
        subject.copy_settings(erased);
        for (position, property) in added_properties(&self.properties, &erased.properties) {
            subject.properties.insert(position, Judge::Added(Arc::new(LateProperty(property))));
        }
        let erase = erase::<N::Spec>();
        let on_failure =
            &mut |schedule: &_, found: &_| on_failure(&erase.schedule(schedule), found);
        let result = self.source.hunt(&subject, settings, progress, on_failure)?;
        Ok(result.map_operations(erase.op))
    }
}

/// The properties of `now` that `before` lacks, with their positions.
fn added_properties(
    before: &[Judge<AnyNode>],
    now: &[Judge<AnyNode>],
) -> Vec<(usize, Arc<dyn Property<AnyNode>>)> {
    let is_known = |property| {
        before.iter().any(|old| matches!(old, Judge::Added(old) if Arc::ptr_eq(old, property)))
    };
    let added = now.iter().enumerate().filter_map(|(position, property)| match property {
        Judge::Added(property) if !is_known(property) => Some((position, property.clone())),
        _ => None,
    });
    added.collect()
}

/// A property of an erased check, as one of the original node type. It sees no views.
struct LateProperty(Arc<dyn Property<AnyNode>>);

impl<N: Node> Property<N> for LateProperty {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        let (erase, mut verdict) = (erase::<N::Spec>(), Verdict::Unknown(String::new()));
        let history = erase.history(observation.history);
        let backups = erase.backups(observation.backups);
        observation.with_values(&history, &backups, &[], &mut |run| verdict = self.0.judge(run));
        verdict
    }

    fn can_check_prefix(&self) -> bool {
        self.0.can_check_prefix()
    }

    fn allows_stale_reads(&self) -> bool {
        self.0.allows_stale_reads()
    }
}
