//! Hides the node type of a check, so that commands can handle all targets alike.

use crate::arena::Arena;
use crate::mutant::Mutant;
use crate::perfetto::trace_json;
use schism::check::{Check, CheckReport, CheckVerdict, ReplayResult, ScenarioResult};
use schism::error::Error;
use schism::history::History;
use schism::internal::{ConstantFault, Evaluation, Trial};
use schism_core::campaign::ReplayRuns;
use schism_core::expectation::ExpectedCondition;
use schism_core::fault::{Fault, FaultKind, Nemesis};
use schism_core::node::Node;
use schism_core::schedule::{Action, Schedule};
use schism_properties::measurements::{Measurements, measure_with_profile};
use schism_protocols::raft::Bounds;
use schism_protocols::raft::coverage::Coverage;
use schism_recording::trace::LinkCount;
use schism_report::explain;
use schism_report::explain::ReportTopic;
use schism_search::any_node::{AnyNode, AnyOp, AnySpec};
use schism_search::saved_failure::SavedFailure;
use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;

/// A value that is computed when a command first needs it.
pub(crate) type Lazy<T> = LazyLock<T, Box<dyn FnOnce() -> T + Send>>;

/// A target or mutant of the command line.
pub(crate) struct Entry {
    pub name: String,
    /// Other names that find it on a command line and in saved failures.
    pub aliases: Vec<String>,
    pub description: Lazy<String>,
    pub mutant: Option<Mutant>,
    /// Whether its nodes are processes of this machine. Commands that take all targets leave it out.
    pub is_system: bool,
    /// Bounds within which the Raft model takes the same steps as the nodes; see
    /// [`Cli::modelled`](crate::Cli::modelled).
    pub models: Vec<Bounds>,
    /// Makes a target whose nodes are started by a command; `None` if the target needs none.
    pub with_command: Option<Box<WithCommand>>,
    pub target: Lazy<Target>,
    /// See [`FileTarget::with_fallback`](crate::FileTarget::with_fallback).
    pub fallback: Option<Box<crate::time::Fallback>>,
    /// The copies of it that [`Entry::in_time`] has made.
    pub in_chosen_time: Arena<Entry>,
}

/// Makes a target from the words of the command that starts its nodes.
pub(crate) type WithCommand =
    dyn Fn(&crate::args::NodeCommand) -> Result<Entry, Error> + Send + Sync;

impl Entry {
    pub(crate) fn new<N: Node>(
        name: String,
        description: &str,
        mutant: Option<Mutant>,
        check: Check<N>,
    ) -> Entry {
        let (description, check) = (description.to_owned(), check.named(&name).erase());
        Entry { mutant, ..Entry::lazy(name, Box::new(|| description), Box::new(|| Target(check))) }
    }

    pub(crate) fn lazy(
        name: String,
        description: Box<dyn FnOnce() -> String + Send>,
        target: Box<dyn FnOnce() -> Target + Send>,
    ) -> Entry {
        Entry {
            name,
            aliases: Vec::new(),
            description: LazyLock::new(description),
            mutant: None,
            is_system: false,
            models: vec![Coverage::BOUNDS],
            with_command: None,
            fallback: None,
            target: LazyLock::new(target),
            in_chosen_time: Arena::new(),
        }
    }

    /// Whether it is a correct target in the simulator.
    pub(crate) fn is_healthy(&self) -> bool {
        self.mutant.is_none() && !self.is_system
    }

    /// The bounds of Raft's model, if the nodes report Raft's steps.
    pub(crate) fn models(&self) -> Option<&[Bounds]> {
        self.target.reports_raft().then_some(&self.models)
    }
}

/// The optional outputs of a replay.
#[derive(Clone, Copy, Default)]
pub(crate) struct Exports {
    /// The list of all events.
    pub log: bool,
    /// A trace for Perfetto.
    pub perfetto: bool,
}

/// The result of replaying a schedule.
pub(crate) struct ReplayOutput {
    pub checked: CheckReport,
    pub replayed: ReplayResult,
    pub run: RunSummary,
    /// All events, if asked for.
    pub log: Option<String>,
    /// The trace for Perfetto, if asked for.
    pub perfetto: Option<String>,
    /// The clients' operations and their results.
    pub history: History<AnySpec>,
}

/// Facts about a run that do not depend on its verdict.
pub(crate) struct RunSummary {
    /// Whether it was reported as a scenario.
    pub is_scenario: bool,
    /// See [`runs_line`].
    pub runs_line: Option<String>,
    pub steps: usize,
    pub has_available_step: bool,
    pub nodes: u32,
    pub faults: usize,
    pub effective_steps: usize,
    /// Lines that say why the other steps had no effect.
    pub ineffective_steps: Vec<String>,
    pub digest: String,
    /// Latencies and recovery times, if asked for.
    pub measures: Option<Measurements>,
    pub links: Vec<LinkCount>,
}

/// Searches from a seed until the first failure, and reports the effort.
pub(crate) type TrialRunner = Box<dyn Fn(u64) -> Result<Trial, Error> + Send + Sync>;

/// Runs the case with this number, and adds its results.
pub(crate) type CaseRunner = Box<dyn Fn(u64, &mut Evaluation) + Send + Sync>;

/// The runs behind a row of a table.
pub(crate) enum RunSource<'a> {
    /// Generated cases, as in a search.
    Generated,
    /// A scenario, as it is written.
    Scenario(&'a str),
    /// A number of clients that send requests all the time, with or without a fault.
    SteadyLoad(u32, Option<ConstantFault>),
}

/// Runs whose results can be collected on several threads.
pub(crate) struct PreparedRuns {
    pub run: CaseRunner,
    /// The kinds of the scenario's faults, in the order of its steps.
    pub fault_kinds: Vec<FaultKind>,
    /// Whether the scenario compares the service with that before the first fault.
    pub is_experiment: bool,
}

/// A [`Check`] without its node type.
pub(crate) struct Target(pub(crate) Check<AnyNode>);

impl Target {
    /// Whether this is the text of a schedule for the target.
    pub(crate) fn can_parse(&self, text: &str) -> bool {
        self.0.subject.parse(text).is_ok()
    }

    /// Default number of nodes.
    pub(crate) fn nodes(&self) -> u32 {
        self.0.subject.shape.nodes
    }

    /// Faults that the target claims to survive.
    pub(crate) fn claim(&self) -> Nemesis {
        self.0.subject.shape.claim.clone()
    }

    /// Names of the properties that are checked.
    pub(crate) fn properties(&self) -> Vec<String> {
        self.0.subject.property_names()
    }

    /// Maximum number of cases on this machine, or `None` without a limit.
    pub(crate) fn max_cases(&self) -> Option<u64> {
        self.0.settings.own_effort().limit()
    }

    /// Whether the same schedule always gives the same run.
    pub(crate) fn repeats(&self) -> bool {
        self.0.capabilities().repeats
    }

    /// The warning if the user has chosen a number of runs in vain.
    pub(crate) fn runs_warning(&self, runs: Option<u32>) -> Option<String> {
        let text = "--runs has no effect in the simulator, where all runs of a schedule are equal";
        (runs.is_some() && self.repeats()).then(|| text.to_owned())
    }

    /// Whether the nodes report the steps of Raft.
    pub(crate) fn reports_raft(&self) -> bool {
        schism_protocols::reports_raft(&self.0)
    }

    /// Searches for a failure.
    pub(crate) fn check(
        &self,
        progress: &mut dyn FnMut(u64),
        announce: &mut dyn FnMut(&str),
        on_report: &mut dyn FnMut(&CheckReport),
    ) -> Result<CheckReport, Error> {
        let mut check = self.0.clone();
        check.settings.show_reruns();
        let mut checked = check.try_run_reporting(progress, announce, on_report)?;
        checked.add_entry(ReportTopic::Time, self.time_line(checked.verdict));
        Ok(checked)
    }

    /// Replays a schedule.
    pub(crate) fn replay(
        self,
        saved: &SavedFailure,
        file: Option<&Path>,
        exports: Exports,
    ) -> Result<ReplayOutput, Error> {
        let schedule: Schedule<AnyOp> = self.0.subject.parse(&saved.text)?;
        let nodes = schedule.nodes;
        if nodes > NODES_MAX {
            return Err(Error::new(format!("{nodes} nodes are too many: at most {NODES_MAX}")));
        }
        let Target(mut check) = self;
        check.settings.show_reruns();
        let measures = check.subject.recorded.records_measures || is_experiment(&schedule);
        // Only a measured run records when its faults end.
        check.subject.recorded.records_measures = measures || exports.perfetto;
        let (runs, subject) =
            (check.settings.invocation.replay_runs.clone(), check.subject.clone());
        let (checked, trace, replayed) = check.run_file(saved, &schedule, file)?;
        let neighbour = checked
            .neighbours()
            .first()
            .and_then(|(_, it)| subject.failing_variation(&schedule, it));
        let schedule = neighbour.unwrap_or(schedule);
        let run = RunSummary {
            runs_line: runs_line(&checked, &runs),
            is_scenario: saved.failure.is_none() && schedule.has_expectations(),
            steps: schedule.steps.len(),
            has_available_step: (schedule.steps.iter())
                .any(|step| matches!(step.action, Action::Fault(Fault::Available { .. }))),
            nodes,
            faults: schedule.fault_count(),
            effective_steps: trace.steps.iter().filter(|step| step.took_effect).count(),
            ineffective_steps: explain::ineffective_steps(&schedule, &trace.steps),
            digest: trace.digest.to_string(),
            measures: measures.then(|| measure_with_profile(&trace, nodes)),
            links: trace.links.clone(),
        };
        let log = exports.log.then(|| explain::full_run(&schedule, &trace, true));
        let perfetto = exports.perfetto.then(|| trace_json(&schedule, &trace));
        Ok(ReplayOutput { checked, replayed, run, log, perfetto, history: trace.history })
    }

    /// Runs a scenario as it is written.
    pub(crate) fn run_scenario(self, name: &str, text: &str) -> Result<ScenarioResult, Error> {
        let runs = self.0.settings.invocation.replay_runs.clone();
        let mut result = self.0.run_scenario(name, text)?;
        let line = runs_line(&result.checked, &runs);
        result.checked.report.truncate(result.checked.report.trim_end().len());
        result.checked.add_entry(RUNS, line);
        Ok(result)
    }

    /// The same target with variations of a scenario as its cases.
    pub(crate) fn vary_scenario(&self, name: &str, text: &str) -> Result<Target, Error> {
        Ok(Target(self.0.clone().named(name).vary_scenario(text)?))
    }

    /// Prepares runs that are judged by each property alone.
    pub(crate) fn prepare_runs(&self, source: &RunSource<'_>) -> Result<PreparedRuns, Error> {
        let cases = self.0.clone().into_cases()?;
        let schedule: Schedule<AnyOp> = match *source {
            RunSource::Generated => {
                let run: CaseRunner =
                    Box::new(move |number, evaluation| cases.evaluate(number, evaluation));
                return Ok(PreparedRuns { run, fault_kinds: Vec::new(), is_experiment: false });
            }
            RunSource::Scenario(text) => self.0.subject.parse(text)?,
            RunSource::SteadyLoad(clients, fault) => cases.steady_load(clients, fault),
        };
        let kind = |action: &Action<AnyOp>| match action {
            Action::Fault(fault) => fault.kind(),
            _ => None,
        };
        let fault_kinds = schedule.steps.iter().filter_map(|step| kind(&step.action)).collect();
        let is_experiment = is_experiment(&schedule);
        let run: CaseRunner = Box::new(move |number, evaluation| {
            cases.evaluate_schedule(&schedule, number, evaluation);
        });
        Ok(PreparedRuns { run, fault_kinds, is_experiment })
    }

    /// Independent searches of at most `cpu_max` each.
    pub(crate) fn trial_runner(&self, cpu_max: Duration) -> Result<TrialRunner, Error> {
        let cases = self.0.clone().into_cases()?;
        Ok(Box::new(move |seed| cases.trial(seed, cpu_max)))
    }
}

/// The topic of the line that counts the runs.
pub(crate) const RUNS: ReportTopic = ReportTopic::Other("runs");

/// The text of the line that counts the runs; `None` if there was only one.
fn runs_line(checked: &CheckReport, runs: &ReplayRuns) -> Option<String> {
    match (runs.begun(), checked.verdict) {
        (all @ 2.., CheckVerdict::Pass) => Some(format!("all {all} passed")),
        (all @ 2.., CheckVerdict::Fail) if runs.wanted == Some(all) => {
            Some(format!("{} of {all} failed like this", runs.failed_again() + 1))
        }
        _ => None,
    }
}

/// Whether the schedule expects the baseline.
pub(crate) fn is_experiment<Op>(schedule: &Schedule<Op>) -> bool {
    schedule.steps.iter().any(|step| match &step.action {
        Action::Expect(expect) => expect.condition == ExpectedCondition::Baseline,
        _ => false,
    })
}

/// Largest number of nodes that a schedule may have.
const NODES_MAX: u32 = 2_000;
