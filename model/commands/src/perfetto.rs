//! `--perfetto`: writes the faults, the leaders and the requests of one run in the Trace Event Format
//! of Chrome, which Perfetto opens. Its times are microseconds, like those of a run.

use schism::history::Outcome;
use schism::{ClientId, NodeId, Time};
use schism_core::schedule::Schedule;
use schism_recording::fault_timeline::Span;
use schism_recording::trace::{EventKind, Trace};
use schism_search::any_node::{AnyNode, AnyOp};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// An interval that Perfetto draws as a bar.
struct Slice {
    name: String,
    span: Span,
    details: Value,
}

/// The events of a trace. The format has processes with threads, which serve as groups of tracks.
#[derive(Default)]
struct Events {
    events: Vec<Value>,
    /// Processes and threads share their numbers, as in Linux.
    last_id: u64,
}

/// The JSON of a fully recorded run that has its fault timeline.
pub(crate) fn trace_json(schedule: &Schedule<AnyOp>, trace: &Trace<AnyNode>) -> String {
    let mut events = Events::default();
    events.add_group("faults", faults(schedule, trace));
    events.add_group("nodes", node_states(trace));
    events.add_group("requests", requests(trace));
    let lines: Vec<String> = events.events.iter().map(Value::to_string).collect();
    format!("{{\"traceEvents\":[\n{}\n]}}\n", lines.join(",\n"))
}

impl Events {
    fn add_group<Key: ToString>(&mut self, group: &str, tracks: BTreeMap<Key, Vec<Slice>>) {
        self.last_id += 1;
        let process = self.last_id;
        self.events.push(json!({
            "ph": "M", "name": "process_name", "pid": process, "args": { "name": group },
        }));
        for (key, slices) in tracks {
            for lane in split_into_lanes(slices) {
                self.last_id += 1;
                let thread = self.last_id;
                self.events.push(json!({
                    "ph": "M", "name": "thread_name", "pid": process, "tid": thread,
                    "args": { "name": key.to_string() },
                }));
                self.events.extend(lane.into_iter().map(|Slice { name, span, details }| {
                    json!({
                        "ph": "X", "cat": group, "name": name, "pid": process, "tid": thread,
                        "ts": span.from.0, "dur": span.until.0.saturating_sub(span.from.0),
                        "args": details,
                    })
                }));
            }
        }
    }
}

/// The format forbids slices of one thread that partly overlap, so these get threads of their own.
fn split_into_lanes(mut slices: Vec<Slice>) -> Vec<Vec<Slice>> {
    slices.sort_by_key(|slice| slice.span.from);
    let mut lanes: Vec<Vec<Slice>> = Vec::new();
    for slice in slices {
        let has_ended = |last: &Slice| last.span.until <= slice.span.from;
        match lanes.iter_mut().find(|lane| lane.last().is_some_and(has_ended)) {
            Some(lane) => lane.push(slice),
            None => lanes.push(vec![slice]),
        }
    }
    lanes
}

/// The steps of faults that took effect, by their kind.
fn faults(
    schedule: &Schedule<AnyOp>,
    trace: &Trace<AnyNode>,
) -> BTreeMap<&'static str, Vec<Slice>> {
    let mut tracks: BTreeMap<&'static str, Vec<Slice>> = BTreeMap::new();
    for fault in &trace.fault_timeline.faults {
        let kind = fault.kind.word();
        let step = schedule.steps.get(fault.step);
        let name = step.map_or(kind.to_owned(), |step| step.action.to_string());
        let details = json!({ "step": fault.step + 1 });
        tracks.entry(kind).or_default().push(Slice { name, span: fault.span, details });
    }
    tracks
}

/// When each node said that it leads, and when it was down.
fn node_states(trace: &Trace<AnyNode>) -> BTreeMap<NodeId, Vec<Slice>> {
    let mut tracks: BTreeMap<NodeId, Vec<Slice>> = BTreeMap::new();
    let mut open: BTreeMap<NodeId, Slice> = BTreeMap::new();
    let mut close = |node: NodeId, slice: Slice, until: Time| {
        let span = Span { until, ..slice.span };
        tracks.entry(node).or_default().push(Slice { span, ..slice });
    };
    for record in &trace.events {
        let Some(node) = record.node else { continue };
        let state = match &record.kind {
            EventKind::Role(role) if role.leads() => match trace.remarks.knows_term(true) {
                true => Some(("leader", json!({ "term": role.term }))),
                false => Some(("leader", json!({}))),
            },
            EventKind::Down(cause) => Some(("down", json!({ "cause": cause }))),
            EventKind::Role(_) | EventKind::Up(_) => None,
            _ => continue,
        };
        let now = record.at.time;
        if let Some(slice) = open.remove(&node) {
            close(node, slice, now);
        }
        if let Some((name, details)) = state {
            let span = Span { from: now, until: now };
            open.insert(node, Slice { name: name.to_owned(), span, details });
        }
    }
    for (node, slice) in open {
        close(node, slice, trace.ended.time);
    }
    tracks
}

/// The operations, by their client.
fn requests(trace: &Trace<AnyNode>) -> BTreeMap<ClientId, Vec<Slice>> {
    let mut tracks: BTreeMap<ClientId, Vec<Slice>> = BTreeMap::new();
    for operation in &trace.history.operations {
        let (outcome, answer) = match &operation.outcome {
            Outcome::Ok(answer) => ("ok", answer.to_string()),
            Outcome::Refused => ("refused", String::new()),
            Outcome::Unknown => ("unknown", String::new()),
        };
        let is_open = outcome == "unknown" && operation.completed == operation.invoked;
        let until = if is_open { trace.ended.time } else { operation.completed.time };
        let node = operation.node.map(|node| node.to_string());
        tracks.entry(operation.request.client).or_default().push(Slice {
            name: format!("{}: {outcome}", operation.op),
            span: Span { from: operation.invoked.time, until },
            details: json!({ "node": node.unwrap_or_default(), "answer": answer }),
        });
    }
    tracks
}
