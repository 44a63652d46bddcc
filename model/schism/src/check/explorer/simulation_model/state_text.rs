//! Describes a state as text: the view of each node beside the reference model's state for it, what
//! is pending, the verdict so far, and the schedule that leads there.

use super::moves::Move;
use super::{RunPath, SimulationModel, StateDetails};
use crate::check::RunVerdict;
use schism_core::gauge::latest_values;
use schism_core::node::Node;
use schism_core::schedule::Schedule;
use schism_history::history::Outcome;
use schism_history::id::NodeId;
use schism_history::internal::hasher::StableHasher;
use schism_history::spec::Spec;
use schism_properties::judge::replication::Log;
use schism_recording::trace::{End, StepRecord, Trace};
use schism_reference::fact::Fact;
use schism_reference::internal::{PersistentLogChecker, Timeline};
use schism_report::erased::reference_timeline;
use schism_simulator::{NOTE_NOT_TRIGGERED, Op, Recording, RunState, catch_panic_text};
use std::collections::BTreeMap;
use std::fmt::{Display, Write};
use std::hash::{Hash, Hasher};
use std::sync::Mutex;

pub(crate) fn digest(value: &impl Hash) -> u64 {
    let mut hasher = StableHasher::new(0x5e3);
    value.hash(&mut hasher);
    hasher.finish()
}

/// The schedule of a path, which is the last part of the text.
pub(crate) fn schedule_section<O: Display>(schedule: &Schedule<O>) -> String {
    let text = schedule.to_string().replace('\n', "\n  ");
    format!("SCHEDULE OF THIS PATH\n  {text}")
}

impl<N: Node> SimulationModel<N> {
    /// The state at the end of a path without a quiesce phase; `None` if the last step had no
    /// effect.
    pub(super) fn state_during_run(
        &self,
        path: &RunPath<Op<N>>,
        last_move: Option<&Move<Op<N>>>,
        facts_before: usize,
    ) -> Option<StateDetails<Op<N>>> {
        let schedule = self.recorded_run.schedule(path);
        let recording = Recording { gauges: true, ..self.subject.fast_recording() };
        let (run, verdict) = self.subject.run_steps_and_judge(&schedule, recording);
        let did_nothing =
            |step: &StepRecord| step.note.as_deref().is_some_and(|note| note != NOTE_NOT_TRIGGERED);
        if !path.chosen_steps.is_empty() && run.trace.steps.last().is_some_and(did_nothing) {
            return None;
        }
        let timeline = reference_timeline(schedule.nodes, Log::of_trace(&run.trace));
        let refused = timeline.refused().is_some();
        let followed_turns = path.chosen_steps.is_empty().then_some(path.followed_turns);
        let identity = digest(&(
            run.identity,
            timeline.last().digest(),
            refused,
            followed_turns,
            path.open_menu,
        ));
        let mut text = String::new();
        self.write_verdict(&mut text, last_move, &verdict, false);
        if path.open_menu.is_some() {
            text.push_str("Choose from the list on the left; the path above it leads back.\n\n");
        }
        write_nodes(&mut text, &run, &timeline, facts_before);
        write_specification(&mut text, &run.trace);
        write_pending(&mut text, &run);
        text.push_str(&self::schedule_section(&schedule));
        let ended = !matches!(run.trace.end, End::Open);
        let moves = if ended { Vec::new() } else { self.moves(path, &run) };
        let holds = self.property_results(&verdict);
        let facts = run.trace.facts.len();
        Some(StateDetails {
            path: path.clone(),
            depth: 0,
            identity,
            moves,
            next: Mutex::default(),
            holds,
            facts,
            text,
        })
    }

    /// The state at the end of a path with a quiesce phase.
    pub(super) fn state_after_quiesce(
        &self,
        path: &RunPath<Op<N>>,
        last_move: Option<&Move<Op<N>>>,
    ) -> StateDetails<Op<N>> {
        let schedule = self.recorded_run.schedule(path);
        let recording = Recording { views: true, gauges: true, ..self.subject.fast_recording() };
        let (trace, verdict) = self.run_quiescing(path, recording);
        let events = path.quiesce_events.filter(|_| trace.end == End::Open);
        let mut text = String::new();
        self.write_verdict(&mut text, last_move, &verdict, events.is_none());
        let when = if events.is_some() { "IN" } else { "AFTER" };
        write_text(&mut text, format_args!("NODES {when} THE QUIESCE PHASE\n"));
        write_nodes_after_quiesce(&mut text, &trace, schedule.nodes, &self.files_in_quiesce(path));
        write_specification(&mut text, &trace);
        text.push_str("CLIENTS\n");
        write_clients(&mut text, &trace);
        text.push('\n');
        text.push_str(&self::schedule_section(&schedule));
        let identity = digest(&("at rest", events, trace.digest.0, schedule.to_string()));
        let holds = self.property_results(&verdict);
        StateDetails {
            path: path.clone(),
            depth: 0,
            identity,
            moves: events.map_or_else(Vec::new, |events| self.quiesce_moves(path, events)),
            next: Mutex::default(),
            holds,
            facts: 0,
            text,
        }
    }

    fn write_verdict(
        &self,
        text: &mut String,
        last_move: Option<&Move<Op<N>>>,
        ruling: &RunVerdict,
        after_quiesce: bool,
    ) {
        if let Some(last_move) = last_move {
            write_text(text, format_args!("LAST MOVE\n  {}\n\n", last_move.label));
        }
        match ruling {
            RunVerdict::Broken(violation) => {
                let schism_history::verdict::Violation {
                    failure, headline, explanation, rule, ..
                } = violation;
                let explanation = explanation.replace('\n', "\n  ");
                write_text(
                    text,
                    format_args!("✗ BROKEN  {}: {headline}\n  {explanation}\n", failure.property),
                );
                write_text(text, format_args!("  rule: {rule}\n\n"));
            }
            RunVerdict::Unknown(reason) => {
                write_text(text, format_args!("? UNKNOWN  {reason}\n\n"));
            }
            RunVerdict::Held if after_quiesce => text.push_str("✓ all properties hold\n\n"),
            RunVerdict::Held => text.push_str("✓ nothing is broken so far\n\n"),
        }
    }
}

/// Prints the view of each node beside the reference model's state for it. Also prints the
/// reference state before the last move, when `facts_before` facts had been reported, if it was
/// different.
fn write_nodes<N: Node>(
    text: &mut String,
    run: &RunState<N>,
    timeline: &Timeline,
    facts_before: usize,
) {
    text.push_str("NODES\n");
    let has_facts = reports_facts(&run.trace);
    let gauges = latest_values(run.trace.gauges.records.iter());
    for node in &run.nodes {
        let status = match (node.is_down, node.is_paused) {
            (true, _) => "down",
            (_, true) => "pauses",
            _ => "up",
        };
        write_text(
            text,
            format_args!("  {}  {status}, its clock shows {}\n", node.node, node.clock),
        );
        if let Some(view) = &node.view {
            write_text(text, format_args!("      shows      {view}\n"));
        }
        write_gauges(text, &gauges, node.node);
        write_files(text, &node.files);
        let describe =
            |state: &PersistentLogChecker| state.describe_node(node.node).filter(|_| has_facts);
        let (previous, current) =
            (describe(timeline.after(facts_before)), describe(timeline.last()));
        if let Some(description) = &current {
            write_text(text, format_args!("      reference  {description}\n"));
        }
        if let Some(description) = previous.filter(|previous| current.as_ref() != Some(previous)) {
            write_text(text, format_args!("      before     {description}\n"));
        }
    }
    text.push('\n');
}

/// Prints the last view of each node, and the reference model's state for it, after the quiesce
/// phase.
fn write_nodes_after_quiesce<N: Node>(
    text: &mut String,
    trace: &Trace<N>,
    nodes: u32,
    files: &[Vec<String>],
) {
    let timeline = reference_timeline(nodes, Log::of_trace(trace));
    if timeline.refused().is_some() {
        text.push_str("  The reference model has stopped at the first fact that it refused.\n");
    }
    let has_facts = reports_facts(trace);
    let gauges = latest_values(trace.gauges.records.iter());
    for node in (0..nodes as usize).map(NodeId::from_index) {
        write_text(text, format_args!("  {node}\n"));
        if let Some(recorded) = trace.views.iter().rev().find(|recorded| recorded.node == node) {
            write_text(text, format_args!("      shows      {:?}\n", recorded.view));
        }
        write_gauges(text, &gauges, node);
        write_files(text, files.get(node.index()).map_or(&[], Vec::as_slice));
        if let Some(description) = timeline.last().describe_node(node).filter(|_| has_facts) {
            write_text(text, format_args!("      reference  {description}\n"));
        }
    }
    text.push('\n');
}

fn write_files(text: &mut String, files: &[String]) {
    for (line, file) in files.iter().enumerate() {
        write_text(text, format_args!("      {:<11}{file}\n", if line == 0 { "disk" } else { "" }));
    }
}

/// Prints the state that the sequential specification has after the acknowledged writes.
fn write_specification<N: Node>(text: &mut String, trace: &Trace<N>) {
    let states = catch_panic_text(|| N::Spec::describe_states(&trace.history)).unwrap_or_default();
    if !states.is_empty() {
        text.push_str(
            "REFERENCE MODEL, AFTER THE ACKNOWLEDGED WRITES IN THE ORDER OF THEIR RESPONSES\n",
        );
        states.iter().for_each(|state| write_text(text, format_args!("  {state}\n")));
        text.push('\n');
    }
}

/// Prints the gauges of a node, if it has any.
fn write_gauges(
    text: &mut String,
    gauges: &BTreeMap<&'static str, BTreeMap<NodeId, u64>>,
    node: NodeId,
) {
    let values = gauges.iter().filter_map(|(name, values)| Some((name, values.get(&node)?)));
    let values: Vec<String> = values.map(|(name, value)| format!("{name} {value}")).collect();
    if !values.is_empty() {
        write_text(text, format_args!("      gauges     {}\n", values.join(", ")));
    }
}

/// Whether the nodes report any facts. Acknowledgements are recorded without their help.
fn reports_facts<N: Node>(trace: &Trace<N>) -> bool {
    trace.facts.iter().any(|record| !matches!(record.fact, Fact::Acked { .. }))
}

fn write_pending<N: Node>(text: &mut String, run: &RunState<N>) {
    if !run.active_faults.is_empty() {
        text.push_str("ACTIVE FAULTS\n");
        for fault in &run.active_faults {
            write_text(text, format_args!("  {}\n", fault.description));
        }
        text.push('\n');
    }
    text.push_str("PENDING\n");
    for choice in &run.choices {
        write_text(text, format_args!("  {}\n", choice.description));
    }
    for event in &run.other_pending {
        write_text(text, format_args!("  {event}\n"));
    }
    if !run.trace.history.operations.is_empty() {
        text.push_str("\nCLIENTS\n");
        write_clients(text, &run.trace);
    }
    text.push('\n');
}

fn write_clients<N: Node>(text: &mut String, trace: &Trace<N>) {
    for operation in &trace.history.operations {
        let outcome = match &operation.outcome {
            Outcome::Ok(ret) => format!("ok, {ret}"),
            Outcome::Refused => "refused".to_owned(),
            Outcome::Unknown => "no answer".to_owned(),
        };
        let client = operation.request.client;
        let node = operation.node.map(|node| format!(" at {node}")).unwrap_or_default();
        write_text(text, format_args!("  {client}  {}{node}: {outcome}\n", operation.op));
    }
}

fn write_text(text: &mut String, arguments: std::fmt::Arguments<'_>) {
    text.write_fmt(arguments).expect("a string takes all that is written to it");
}
