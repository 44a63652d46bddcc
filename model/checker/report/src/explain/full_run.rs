//! Prints a fully recorded run, one line for each record.
//!
//! It is meant to be read next to the code under test. Lines are in the order of the run, and what
//! a node did is indented below the event that it handled.

use super::describe;
use super::failure_context::OpOf;
use super::failure_report::annotate;
use super::layout::printable;
use schism_core::group::GroupReport;
use schism_core::node::Node;
use schism_core::schedule::{Schedule, Step};
use schism_history::history::{History, Outcome};
use schism_history::id::{NodeId, RequestId};
use schism_history::spec::Spec;
use schism_properties::judge::replication::Log;
use schism_recording::behaviour::Topic;
use schism_recording::output_times::format_signed;
use schism_recording::trace::{EventKind, EventRecord, Trace};
use schism_reference::fact::Fact;
use schism_reference::internal::PersistentLogChecker;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

/// Prints each record with its time and node, then the number of messages on each link. Timers that
/// had no effect are left out, because there are thousands. `logs` includes the nodes' own
/// `tracing` events. The result is empty for a fast run, which has no records.
#[must_use]
pub fn full_run<N: Node>(schedule: &Schedule<OpOf<N>>, trace: &Trace<N>, logs: bool) -> String {
    let printer = EventPrinter::new(schedule, trace);
    let timeline = crate::erased::reference_timeline(schedule.nodes, Log::of_trace(trace));
    let refused = timeline.refused().map(|(place, _)| place);
    let mut facts = 0;
    let mut text = String::new();
    let added = [unrecorded_events(trace), test_messages(schedule.nodes, trace)].concat();
    // Programs and notes refer to a node by its number.
    let title = |node: NodeId| match schedule.claim.name_of(node) {
        Some(name) => format!("{name} {node}"),
        None => printer.name(node),
    };
    let names = (1..=schedule.nodes).map(|node| title(NodeId(node)).len());
    let name_width = names.fold(3, usize::max);
    let mut records: Vec<&EventRecord> = trace.events.iter().chain(&added).collect();
    schism_history::internal::sorting::sort_by_key(&mut records, |record| record.at.order);
    for record in records {
        if printer.is_idle(record) || !logs && matches!(record.kind, EventKind::Log { .. }) {
            continue;
        }
        let node = record.node.map(title).unwrap_or_default();
        let indent = if is_effect(&record.kind) { "    " } else { "" };
        let description = printer.describe(record.node, &record.kind);
        // Writing to a string cannot fail.
        let _ = writeln!(
            text,
            "{:>10}  {node:<name_width$} {indent}{description}",
            record.at.time.to_string()
        );
        if matches!(record.kind, EventKind::Fact(_)) {
            facts += 1;
            if refused == Some(facts - 1) {
                text.push_str(&reference_states(schedule.nodes, timeline.last()));
            }
        }
    }
    if !trace.events.is_empty() && !trace.links.is_empty() {
        text.push_str("\nMessages sent and lost on each link:\n");
        text.push_str(&describe::link_counts(&trace.links));
    }
    if logs {
        text.push_str(&node_logs(&trace.remarks));
    }
    text
}

/// The name of a node in its target file, or else its number. The machine of the tests follows the last node.
pub(crate) fn node_name<N: Node>(
    schedule: &Schedule<OpOf<N>>,
    trace: &Trace<N>,
    node: NodeId,
) -> String {
    let has_tests = trace.remarks.account.of(Topic::Command).next().is_some();
    let tests = (has_tests && node.0 == schedule.nodes + 1).then_some("tests");
    schedule.claim.name_of(node).or(tests).map_or_else(|| node.to_string(), str::to_owned)
}

/// The requests of tests and their responses, which pass no link between nodes.
pub(crate) fn test_messages<N: Node>(nodes: u32, trace: &Trace<N>) -> Vec<EventRecord> {
    let calls = trace.remarks.processes.traffic.calls.iter().filter(|call| call.test.is_some());
    let events = calls.flat_map(schism_recording::traffic::Call::legs).map(|([from, to], leg)| {
        let text = leg.content.text.clone();
        let (node, kind) = match leg.is_lost() {
            false if from.0 > nodes => {
                (to, EventKind::Delivered { from, sent: leg.sent.order, text })
            }
            is_lost => (from, EventKind::Sent { to, text, lost: is_lost.then_some("lost") }),
        };
        EventRecord { at: leg.sent, cause: None, node: Some(node), kind }
    });
    events.collect()
}

/// The steps and the operations of a run of processes, as far as it has not recorded them as events.
fn unrecorded_events<N: Node>(trace: &Trace<N>) -> Vec<EventRecord> {
    let mut events = Vec::new();
    let has_steps = trace.events.iter().any(|record| matches!(record.kind, EventKind::Step(_)));
    if trace.remarks.logs.is_empty() || has_steps {
        return events;
    }
    let mut add = |at, node, kind| events.push(EventRecord { at, cause: None, node, kind });
    for (index, step) in trace.steps.iter().enumerate() {
        if let Some(at) = step.ran_at {
            add(at, None, EventKind::Step(index));
        }
    }
    if trace.events.iter().any(|record| matches!(record.kind, EventKind::Request(_))) {
        return events;
    }
    for (operation, record) in trace.history.operations.iter().enumerate() {
        add(record.invoked, record.node, EventKind::Request(operation));
        let text = match &record.outcome {
            Outcome::Ok(ret) => ret.to_string(),
            Outcome::Refused => "refused".to_owned(),
            Outcome::Unknown => continue,
        };
        add(record.completed, record.node, EventKind::Answer { operation, text, accepted: true });
    }
    events
}

/// The output of each program, without control characters. In virtual time, each line has its time.
pub fn node_logs(remarks: &schism_recording::trace::Remarks) -> String {
    let mut text = String::new();
    for (node, output) in &remarks.logs {
        text.push_str(&format!("\nOutput of {node}:\n"));
        let mut times =
            remarks.processes.output_times.get(node).into_iter().flat_map(|it| &it.lines);
        for line in output.lines() {
            let time = times.next().filter(|_| !line.is_empty());
            let time = time.map(|time| format!("{:>10}", format_signed(*time))).unwrap_or_default();
            text.push_str(&format!("{time}  {}\n", line.replace(char::is_control, " ")));
        }
    }
    text
}

/// The output of each node, with the log messages that the run has recorded.
pub fn logs_by_node<N: Node>(trace: &Trace<N>) -> BTreeMap<NodeId, String> {
    let mut logs: BTreeMap<NodeId, String> = BTreeMap::new();
    for (node, output) in &trace.remarks.logs {
        logs.entry(*node).or_default().push_str(output);
    }
    // The log messages of processes are lines of their output.
    let has_output: BTreeSet<NodeId> = logs.keys().copied().collect();
    for record in &trace.events {
        if let (EventKind::Log { level, target, text }, Some(node)) = (&record.kind, record.node)
            && !has_output.contains(&node)
        {
            let line = format!("{} {level} {target}  {text}\n", record.at.time);
            logs.entry(node).or_default().push_str(&printable(&line));
        }
    }
    logs
}

/// A line for each operation of the clients, with tabs between its columns.
pub fn history_table<S: Spec>(history: &History<S>) -> String {
    let mut text = "sent\tended\tclient\tnode\toperation\tresult\n".to_owned();
    for operation in &history.operations {
        let cells = [
            operation.invoked.time.to_string(),
            operation.completed.time.to_string(),
            operation.request.client.to_string(),
            operation.node.map(|node| node.to_string()).unwrap_or_default(),
            operation.op.to_string(),
            describe::describe_outcome(operation),
        ];
        text.push_str(&cells.map(|cell| cell.replace(char::is_control, " ")).join("\t"));
        text.push('\n');
    }
    text
}

/// The reference model's state of each node just before it refused a fact.
fn reference_states(nodes: u32, state: &PersistentLogChecker) -> String {
    let mut text =
        format!("{:>10}      ✗ the reference model refuses this fact; the nodes before it:\n", "");
    for node in (0..nodes as usize).map(NodeId::from_index) {
        if let Some(description) = state.describe_node(node) {
            // Writing to a string cannot fail.
            let _ = writeln!(text, "{:>10}        {node:<3} {description}", "");
        }
    }
    text
}

/// Whether a node did this while it handled an event, which is printed above it.
#[deny(clippy::wildcard_enum_match_arm)]
pub(crate) const fn is_effect(kind: &EventKind) -> bool {
    match kind {
        EventKind::Sent { .. }
        | EventKind::Wrote(..)
        | EventKind::Synced(_)
        | EventKind::FileOperation(_)
        | EventKind::Fact(_)
        | EventKind::Gauge(..)
        | EventKind::InGroup(..)
        | EventKind::Role(_)
        | EventKind::Log { .. } => true,
        EventKind::Step(_)
        | EventKind::Quiesce
        | EventKind::Up(_)
        | EventKind::Recovering(_)
        | EventKind::Down(_)
        | EventKind::Lost { .. }
        | EventKind::Delivered { .. }
        | EventKind::Timer(_)
        | EventKind::Request(_)
        | EventKind::Answer { .. }
        | EventKind::Note(_) => false,
        _ => unreachable!(),
    }
}

/// Resolves the numbers in records to steps, requests and operations.
pub struct EventPrinter<'a, N: Node> {
    schedule: &'a Schedule<OpOf<N>>,
    requests: BTreeMap<RequestId, usize>,
    trace: &'a Trace<N>,
    /// The order numbers of the events that caused others.
    causes: BTreeSet<u64>,
    reports_elections: bool,
    has_real_files: bool,
}

impl<'a, N: Node> EventPrinter<'a, N> {
    pub fn new(schedule: &'a Schedule<OpOf<N>>, trace: &'a Trace<N>) -> EventPrinter<'a, N> {
        let operations = trace.history.operations.iter().enumerate();
        let requests = operations.map(|(place, operation)| (operation.request, place)).collect();
        let causes = trace.events.iter().filter_map(|record| record.cause).collect();
        let reports_elections =
            trace.facts.iter().any(|record| matches!(record.fact, Fact::Elected { .. }));
        let has_real_files = trace.has_file_operations();
        EventPrinter { schedule, requests, trace, causes, reports_elections, has_real_files }
    }

    /// Whether a record says nothing new: a timer without effects, a role that the facts show as
    /// well, or the record of an operation on a real file.
    pub(crate) fn is_idle(&self, record: &EventRecord) -> bool {
        match record.kind {
            EventKind::Timer(_) => !self.causes.contains(&record.at.order),
            EventKind::Role(role) => self.reports_elections || !role.leads(),
            EventKind::Wrote(..) | EventKind::Synced(_) => self.has_real_files,
            _ => false,
        }
    }

    pub(crate) fn name(&self, node: NodeId) -> String {
        node_name(self.schedule, self.trace, node)
    }

    fn describe_operation(&self, place: usize) -> String {
        match self.trace.history.operations.get(place) {
            Some(operation) => format!("{} {}", operation.request.client, operation.op),
            None => format!("operation {}", place + 1),
        }
    }

    fn operation_text(&self, request: RequestId) -> Option<String> {
        let place = *self.requests.get(&request)?;
        Some(self.trace.history.operations.get(place)?.op.to_string())
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    pub fn describe(&self, node: Option<NodeId>, kind: &EventKind) -> String {
        let is_program = self.trace.remarks.programs.is_some();
        printable(&match kind {
            EventKind::Step(place) => self.describe_step(*place),
            EventKind::Quiesce => "all faults end, nodes that are down restart".to_owned(),
            EventKind::Up(0) => "▲ up".to_owned(),
            EventKind::Up(incarnation) => {
                format!("▲ up again, the {} time", describe::ordinal(incarnation + 1))
            }
            EventKind::Recovering(true) => "is recovering, and counts as down".to_owned(),
            EventKind::Recovering(_) => "has recovered".to_owned(),
            EventKind::Down(reason) => format!("✗ {reason}"),
            EventKind::Sent { to, text, lost: Some(reason) } => {
                format!("─✗ {}  {text}  ({reason})", self.name(*to))
            }
            EventKind::Sent { to, text, .. } => format!("─▶ {}  {text}", self.name(*to)),
            EventKind::Lost { to, why: reason } => {
                format!("a message to {} is lost on its way ({reason})", self.name(*to))
            }
            EventKind::Delivered { from, text, .. } => format!("◀─ {}  {text}", self.name(*from)),
            EventKind::Timer(text) => format!("timer {text}"),
            EventKind::Request(place) => format!("is asked: {}", self.describe_operation(*place)),
            EventKind::Answer { operation, text, accepted } => {
                let late = if *accepted { "" } else { "  (the client no longer waits)" };
                format!("answers {}: {text}{late}", self.describe_operation(*operation))
            }
            EventKind::Wrote(file, bytes) => {
                format!("writes {} to {file}", describe::format_count(*bytes as u64, "byte"))
            }
            EventKind::Synced(file) => format!("syncs {file}"),
            EventKind::FileOperation(text) => text.clone(),
            EventKind::Fact(fact) => {
                let who = node.unwrap_or(NodeId(0));
                format!(
                    "• {}",
                    describe::describe_fact(who, fact, &|request| self.operation_text(request))
                )
            }
            EventKind::InGroup(group, report) => self.describe_in_group(node, group, *report),
            EventKind::Gauge(name, value) => format!("• {name} {value}"),
            EventKind::Role(role) if !self.trace.remarks.knows_term(role.leads()) => {
                match role.name {
                    _ if role.leads() => "• leads".to_owned(),
                    "" => "• has no role".to_owned(),
                    name => format!("• becomes {name}"),
                }
            }
            EventKind::Role(role) if role.leads() => format!("• leads t{}", role.term),
            EventKind::Role(role) => format!("• becomes {} in t{}", role.name, role.term),
            // A printed line without a level gets this one.
            EventKind::Log { level: "INFO", text, .. } if is_program => format!("┆ {text}"),
            EventKind::Log { level, text, .. } if is_program => format!("┆ {level} {text}"),
            EventKind::Log { level, target, text } => format!("┆ {level} {target}  {text}"),
            EventKind::Note(text) => format!("note: {text}"),
            _ => unreachable!(),
        })
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    fn describe_in_group(&self, node: Option<NodeId>, group: &str, report: GroupReport) -> String {
        let text = match report {
            GroupReport::Fact(fact) => self.describe(node, &EventKind::Fact(fact)),
            GroupReport::Role(role) if role.name.is_empty() => "• has no role".to_owned(),
            GroupReport::Role(role) => format!("• becomes {}", role.name),
            GroupReport::Members(_) => "• declares the members".to_owned(),
            _ => unreachable!(),
        };
        format!("{text}  (group {group})")
    }

    fn describe_step(&self, place: usize) -> String {
        let step = self.schedule.steps.get(place);
        let step =
            step.map(|it| Step { when: it.when, action: self.schedule.with_names(&it.action) });
        let mut text = step.as_ref().map_or_else(String::new, ToString::to_string);
        if let (Some(step), Some(record)) = (&step, self.trace.steps.get(place)) {
            annotate(&mut text, step, record);
        }
        format!("step {}: {text}", place + 1)
    }
}
