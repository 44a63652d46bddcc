//! Draws a path through a run of real nodes as a space-time diagram in SVG. Only the end of a long
//! path is drawn.

use super::{RunPath, SimulationModel};
use crate::check::RunVerdict;
use schism_core::fault::Fault;
use schism_core::node::Node;
use schism_core::schedule::{Action, Schedule};
use schism_history::id::NodeId;
use schism_recording::trace::{EventKind, EventRecord, Trace};
use schism_report::diagram::{self, Arrow, Mark, Row, TextStyle};
use schism_simulator::Op;
use std::fmt::Display;

/// Maximum number of events that are drawn.
const ROWS_MAX: usize = 30;

impl<N: Node> SimulationModel<N> {
    /// Draws the run along a path as an SVG image.
    pub fn draw_path(&self, path: &RunPath<Op<N>>) -> String {
        let schedule = self.recorded_run.schedule(path);
        let (trace, verdict) = if path.quiesces {
            self.run_quiescing(path, self.subject.full_recording())
        } else {
            let recording = self.subject.full_recording();
            let (state, verdict) = self.subject.run_steps_and_judge(&schedule, recording);
            (state.trace, verdict)
        };
        let columns: Vec<String> = (0..schedule.nodes as usize)
            .map(|place| NodeId::from_index(place).to_string())
            .collect();
        let (mut rows, arrows) = diagram_rows(&schedule, &trace);
        if let RunVerdict::Broken(violation) = verdict {
            let text = format!("✗ {}: {}", violation.failure.property, violation.headline);
            rows.push(Row { text, mark: None, tone: TextStyle::Violation });
        }
        diagram::render_svg(&columns, &rows, &arrows)
    }
}

/// The rows and arrows for the end of a run.
fn diagram_rows<N: Node>(schedule: &Schedule<Op<N>>, trace: &Trace<N>) -> (Vec<Row>, Vec<Arrow>) {
    let mut rows: Vec<Row> = Vec::new();
    let mut orders = Vec::new();
    for record in &trace.events {
        if let (EventKind::Gauge(name, value), Some(last)) = (&record.kind, rows.last_mut()) {
            last.text.push_str(&format!("  [{name} {value}]"));
        } else if let Some(row) = row(schedule, trace, record) {
            rows.push(row);
            orders.push(record.at.order);
        }
    }
    let mut arrows = Vec::new();
    // The row of the event in which a message was sent: the last row that is not later.
    let sender = |order: u64| orders.partition_point(|other| *other <= order).checked_sub(1);
    let mut number = 0;
    for record in &trace.events {
        let Some(node) = record.node else {
            number += usize::from(row(schedule, trace, record).is_some());
            continue;
        };
        match record.kind {
            EventKind::Delivered { from, sent, .. } => {
                if let Some(upper) = sender(sent) {
                    let (from, to) = ((upper, from.index()), (number, node.index()));
                    arrows.push(Arrow { from, to, lost: false });
                }
            }
            EventKind::Lost { to, .. }
            | EventKind::Sent { to, lost: Some("cut off" | "dropped"), .. } => {
                let sent = record.cause.and_then(sender);
                let lower = number.saturating_sub(1);
                let upper = sent.unwrap_or(lower).min(lower);
                let (from, to) = ((upper, node.index()), (lower, to.index()));
                arrows.push(Arrow { from, to, lost: true });
            }
            _ => {}
        }
        number += usize::from(row(schedule, trace, record).is_some());
    }
    keep_last_rows(rows, arrows)
}

/// Keeps the last rows, and the arrows that end there.
fn keep_last_rows(mut rows: Vec<Row>, mut arrows: Vec<Arrow>) -> (Vec<Row>, Vec<Arrow>) {
    let omitted = rows.len().saturating_sub(ROWS_MAX);
    if omitted > 0 {
        rows.drain(..omitted);
        let text = format!(".. {omitted} events before these");
        rows.insert(0, Row { text, mark: None, tone: TextStyle::Plain });
        arrows.retain(|arrow| arrow.to.0 >= omitted);
        for arrow in &mut arrows {
            // Messages that were sent before the first row start at the top.
            arrow.from.0 = (arrow.from.0 + 1).saturating_sub(omitted);
            arrow.to.0 = arrow.to.0 + 1 - omitted;
        }
    }
    (rows, arrows)
}

/// The row of a record; `None` if it is not drawn.
fn row<N: Node>(schedule: &Schedule<Op<N>>, trace: &Trace<N>, record: &EventRecord) -> Option<Row> {
    let node = record.node;
    let name = node.map(|node| node.to_string()).unwrap_or_default();
    let operation = |place: usize| &trace.history.operations[place];
    let (text, mark, tone) = match &record.kind {
        EventKind::Step(step) => {
            (step_text(&schedule.steps[*step].action)?, None, TextStyle::Scheduled)
        }
        EventKind::Quiesce => {
            ("all faults end, nodes that are down restart".to_owned(), None, TextStyle::Scheduled)
        }
        EventKind::Up(0) => (format!("{name} comes up"), Some(Mark::Up), TextStyle::Plain),
        EventKind::Up(_) => (format!("{name} comes up again"), Some(Mark::Up), TextStyle::Plain),
        EventKind::Down(reason) => (format!("{name} {reason}"), Some(Mark::Down), TextStyle::Plain),
        EventKind::Delivered { from, text, .. } => {
            (format!("{from} -> {name}  {text}"), Some(Mark::Event), TextStyle::Plain)
        }
        EventKind::Timer(text) if text == "()" => {
            (format!("{name}'s timer"), Some(Mark::Event), TextStyle::Plain)
        }
        EventKind::Timer(text) => {
            (format!("{name}'s timer {text}"), Some(Mark::Event), TextStyle::Plain)
        }
        EventKind::Request(place) => {
            let asked = operation(*place);
            let text = format!("{} -> {name}  {}", asked.request.client, asked.op);
            (text, Some(Mark::Event), TextStyle::Plain)
        }
        EventKind::Answer { operation: place, text, .. } => {
            let asked = operation(*place);
            (format!("{name} -> {}  {text}", asked.request.client), None, TextStyle::Plain)
        }
        EventKind::Note(text) if text.starts_with("panicked") => {
            (format!("{name} {text}"), Some(Mark::Down), TextStyle::Violation)
        }
        _ => return None,
    };
    let node_mark = node.map(NodeId::index).zip(mark);
    Some(Row { text, mark: node_mark, tone })
}

/// The text of a step. Manual steps have none, because their effects have rows of their own.
fn step_text<O: Display>(action: &Action<O>) -> Option<String> {
    match action {
        Action::Fault(Fault::Manual(_)) => None,
        other => Some(other.to_string()),
    }
}
