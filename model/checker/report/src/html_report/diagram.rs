//! Arranges a failure as a space-time diagram: time runs down, the clients and each node have a
//! column, and arrows show the messages that led to what is shown.
//!
//! The record of programs does not say which message led to an answer. Their diagram has a line with an arrow
//! for each request and answer.

use super::causes::{Causes, EventKey};
use super::json::{Json, object};
use crate::explain::describe_change;
use crate::explain::failure_context::FailureContext;
use crate::explain::select_events::select_events;
use crate::explain::timeline::{
    RowKind, RowPriority, RowShape, TimelineColumn, TimelineRow, choose_columns,
    drop_idle_quiesce_row, drop_rows, mark_failure, remove_hidden_columns, shorten_rows,
};
use schism_core::node::Node;
use schism_history::history::{Moment, Outcome};
use schism_history::id::NodeId;
use schism_recording::trace::EventKind;
use schism_search::counterexample::DecisiveMoment;
use std::collections::{BTreeMap, BTreeSet};

/// Up to this number of nodes, all have a column.
const ALL_COLUMNS: usize = 7;
/// Maximum number of lines with text.
const LINES_MAX: usize = 120;

/// A space-time diagram.
pub(crate) struct Diagram {
    /// The nodes that have a column, each with the column's heading.
    pub nodes: Vec<(NodeId, String)>,
    /// The lines, in the order of the run.
    pub lines: Vec<Line>,
    arrows: Vec<Arrow>,
    /// The text beside the line that decided the failure.
    decisive_tag: &'static str,
}

/// One line of a diagram.
pub(crate) struct Line {
    pub at: Moment,
    /// The order number of the last event that has happened by then.
    pub last: u64,
    /// The step of the schedule that it shows, from 0.
    pub step: Option<usize>,
    /// A text about all nodes.
    across: Option<String>,
    cells: Vec<Cell>,
    /// The columns between which a request or an answer of a program passes.
    arrow: Option<[TimelineColumn; 2]>,
    /// Whether the failure was decided here.
    is_decisive: bool,
    /// Whether the failure shows here.
    is_failure: bool,
}

struct Cell {
    column: TimelineColumn,
    /// Empty for an event that only leads to others.
    text: String,
    /// The event that the text is about; `None` for a remark on the state of a node.
    event: Option<u64>,
}

/// A message, request or answer.
struct Arrow {
    from: EventKey,
    /// Where it arrived, or the receiver and the reason if it was lost.
    to: Result<EventKey, (TimelineColumn, &'static str)>,
    text: String,
}

impl Diagram {
    pub(crate) fn new<N: Node>(
        context: &FailureContext<'_, N>,
        decisive: Option<&DecisiveMoment>,
    ) -> Diagram {
        let (mut rows, leader_terms) = select_events(context);
        shorten_rows(&mut rows);
        rows = drop_idle_quiesce_row(rows, context);
        mark_failure(context, &mut rows);
        while rows.len() > LINES_MAX {
            let surplus = rows.len() - LINES_MAX;
            if !drop_rows(&mut rows, surplus) {
                break;
            }
        }
        let mut nodes = context.nodes();
        if nodes.len() > ALL_COLUMNS {
            nodes = choose_columns(context, &rows, 0);
            let hidden: Vec<NodeId> =
                context.nodes().into_iter().filter(|node| !nodes.contains(node)).collect();
            remove_hidden_columns(&mut rows, &hidden);
        }
        // A failure without an event of its own comes after all events of its time.
        let until_failure =
            context.records().filter(|record| record.at.time <= context.failure_time());
        let last = until_failure.map(|record| record.at.order).max().unwrap_or_default();
        rows.iter_mut().for_each(|row| row.at.order = row.at.order.min(last));
        let causes = Causes::new(context.trace);
        let mut lines = join_lines(context, rows, &causes);
        if let Some(decisive) = decisive {
            mark_decisive_line(&mut lines, context, &causes, decisive.at);
        }
        let arrows = match context.trace.remarks.programs {
            Some(_) => Vec::new(),
            None => add_messages(&mut lines, &causes, &nodes),
        };
        set_last_events(&mut lines, &causes);
        let heading = |node: NodeId| match leader_terms.get(&node) {
            Some(term) => context.describe_leader(*term),
            None => String::new(),
        };
        let nodes = nodes.into_iter().map(|node| (node, heading(node))).collect();
        let decisive_tag = if context.lost_write.is_some() { "lost here" } else { "decided here" };
        Diagram { nodes, lines, arrows, decisive_tag }
    }

    /// The position of the line that shows this step.
    pub(crate) fn line_of_step(&self, step: usize) -> Option<usize> {
        self.lines.iter().position(|line| line.step == Some(step))
    }

    /// The number of a column: 0 for the clients, then the nodes.
    fn column(&self, column: TimelineColumn) -> Option<usize> {
        match column {
            TimelineColumn::Clients => Some(0),
            TimelineColumn::Node(node) => {
                self.nodes.iter().position(|(other, _)| *other == node).map(|place| place + 1)
            }
        }
    }

    /// The position of the line on which an event is drawn.
    fn line_of(&self, (event, column): EventKey) -> Option<usize> {
        let shows = |cell: &Cell| cell.event == Some(event) && cell.column == column;
        self.lines.iter().position(|line| line.cells.iter().any(shows))
    }

    pub(crate) fn lines_json(&self) -> Json {
        let has_decisive_line = self.lines.iter().any(|line| line.is_decisive);
        let failure_tag = if has_decisive_line { "noticed here" } else { "fails here" };
        Json::list(self.lines.iter().map(|line| {
            let cells = line.cells.iter().filter_map(|cell| {
                let column = self.column(cell.column)?;
                Some(object! {
                    column: column,
                    text: cell.text.as_str(),
                    event: cell.event.is_some().then_some(true),
                })
            });
            object! {
                time: line.at.time.to_string(),
                step: line.step.map(|step| step + 1),
                across: line.across.as_deref(),
                cells: Json::list(cells),
                arrow: line.arrow.and_then(|[from, to]| Some(vec![self.column(from)?, self.column(to)?])),
                decisive: line.is_decisive.then_some(self.decisive_tag),
                failure: line.is_failure.then_some(failure_tag),
                minor: line.is_minor().then_some(true),
            }
        }))
    }

    pub(crate) fn arrows_json(&self) -> Json {
        Json::list(self.arrows.iter().filter_map(|arrow| {
            let from = [self.line_of(arrow.from)?, self.column(arrow.from.1)?];
            let (to, lost) = match arrow.to {
                Ok(to) => (vec![self.line_of(to)?, self.column(to.1)?], None),
                Err((receiver, reason)) => (vec![from[0], self.column(receiver)?], Some(reason)),
            };
            Some(object! { from: from.to_vec(), to: to, lost: lost, text: arrow.text.as_str() })
        }))
    }
}

impl Line {
    /// Whether it only shows events that lead to others.
    fn is_minor(&self) -> bool {
        self.across.is_none() && self.cells.iter().all(|cell| cell.text.is_empty())
    }
}

/// The arrow of a row with a request to a program, or with its answer. A refusal may come from the client
/// itself, so it has none.
fn program_arrow<N: Node>(
    context: &FailureContext<'_, N>,
    row: &TimelineRow,
) -> Option<[TimelineColumn; 2]> {
    context.trace.remarks.programs.as_ref()?;
    if let RowShape::Cells(_, Some(node)) = row.shape {
        return Some([TimelineColumn::Clients, TimelineColumn::Node(node)]);
    }
    let place = row.cells().iter().find(|cell| cell.column == TimelineColumn::Clients)?.operation?;
    let operation = context.operation(place);
    // A node may answer a request that another one got.
    let sender = context.records().find_map(|record| match record.kind {
        EventKind::Answer { operation, accepted: true, .. } if operation == place => record.node,
        _ => None,
    });
    let sender =
        sender.or(operation.node).filter(|_| matches!(operation.outcome, Outcome::Ok(_)))?;
    Some([TimelineColumn::Node(sender), TimelineColumn::Clients])
}

/// Turns rows into lines. Facts that several nodes reported at the same time share a line.
fn join_lines<N: Node>(
    context: &FailureContext<'_, N>,
    rows: Vec<TimelineRow>,
    causes: &Causes,
) -> Vec<Line> {
    let mut lines: Vec<Line> = Vec::new();
    let mut last_kind = RowKind::Other;
    for row in rows {
        let arrow = program_arrow(context, &row);
        let TimelineRow { at, step, priority, kind, shape, .. } = row;
        let (across, cells) = match shape {
            RowShape::Across(text) => (Some(text), Vec::new()),
            RowShape::Gap => (Some("⋮".to_owned()), Vec::new()),
            RowShape::Cells(cells, _) => (None, cells),
        };
        let event = causes.event_of(at.order);
        let cells = cells.into_iter().map(|cell| {
            let event = causes.get((event, cell.column)).map(|_| event);
            // The client's side of a request is no event of its own.
            let is_request = cell.column == TimelineColumn::Clients && kind != RowKind::Other;
            Cell {
                column: cell.column,
                text: cell.text,
                event: event.or(is_request.then_some(at.order)),
            }
        });
        let mut cells: Vec<Cell> = cells.collect();
        let is_failure = priority == RowPriority::Failure;
        let is_free = |line: &Line| {
            line.at.time == at.time
                && line.across.is_none()
                && cells
                    .iter()
                    .all(|cell| line.cells.iter().all(|other| other.column != cell.column))
        };
        let joins = kind == RowKind::Fact && last_kind == RowKind::Fact && across.is_none();
        match lines.last_mut().filter(|line| joins && is_free(line)) {
            Some(line) => {
                line.cells.append(&mut cells);
                line.is_failure |= is_failure;
            }
            None => lines.push(Line {
                at,
                last: 0,
                step,
                across,
                cells,
                arrow,
                is_decisive: false,
                is_failure,
            }),
        }
        last_kind = kind;
    }
    lines
}

/// Marks the line of the event that decided the failure. If it has none, adds one.
fn mark_decisive_line<N: Node>(
    lines: &mut Vec<Line>,
    context: &FailureContext<'_, N>,
    causes: &Causes,
    at: Moment,
) {
    let event = causes.event_of(at.order);
    let shows = |line: &&mut Line| {
        causes.event_of(line.at.order) == event
            || line.cells.iter().any(|cell| cell.event == Some(event))
    };
    if let Some(line) = lines.iter_mut().find(shows) {
        line.is_decisive = true;
        return;
    }
    let Some((node, text)) = describe_change(context, at.order) else { return };
    let column = node.map(TimelineColumn::Node);
    let cells = column.map(|column| Cell { column, text: text.clone(), event: Some(event) });
    let across = cells.is_none().then_some(text);
    let place = lines.partition_point(|line| line.at.order < at.order);
    let cells = cells.into_iter().collect();
    lines.insert(place, Line { across, is_decisive: true, ..Line::new(at, cells) });
}

/// Connects the events by their messages. An event that only sent such a message gets a line without
/// text.
fn add_messages(lines: &mut Vec<Line>, causes: &Causes, nodes: &BTreeSet<NodeId>) -> Vec<Arrow> {
    let has_column = |column: TimelineColumn| match column {
        TimelineColumn::Clients => true,
        TimelineColumn::Node(node) => nodes.contains(&node),
    };
    let source = |key: EventKey| causes.get(key)?.source.filter(|source| has_column(source.1));
    let arrow = |from: EventKey, key: EventKey| {
        let text = causes.get(key).map_or(String::new(), |event| event.message.clone());
        Arrow { from, to: Ok(key), text }
    };
    let cells = lines.iter().flat_map(|line| &line.cells);
    let shown: BTreeSet<EventKey> =
        cells.filter_map(|cell| Some((cell.event?, cell.column))).collect();
    let mut senders: BTreeSet<EventKey> = BTreeSet::new();
    let mut arrows = Vec::new();
    for key in &shown {
        if let Some(from) = source(*key) {
            senders.insert(from);
            arrows.push(arrow(from, *key));
        }
        let lost = causes.get(*key).into_iter().flat_map(|event| &event.lost);
        let lost: BTreeMap<TimelineColumn, &str> = lost.copied().collect();
        for (receiver, reason) in lost.into_iter().filter(|(receiver, _)| has_column(*receiver)) {
            arrows.push(Arrow { from: *key, to: Err((receiver, reason)), text: String::new() });
        }
    }
    for key in senders.difference(&shown) {
        arrows
            .extend(source(*key).filter(|from| shown.contains(from)).map(|from| arrow(from, *key)));
        let (order, column) = *key;
        let place = lines.partition_point(|line| line.at.order <= order);
        let cell = Cell { column, text: String::new(), event: Some(order) };
        lines.insert(place, Line::new(Moment { order, time: causes.time(*key) }, vec![cell]));
    }
    arrows
}

impl Line {
    const fn new(at: Moment, cells: Vec<Cell>) -> Line {
        Line {
            at,
            last: 0,
            step: None,
            across: None,
            cells,
            arrow: None,
            is_decisive: false,
            is_failure: false,
        }
    }
}

/// Sets the last event that has happened by each line.
fn set_last_events(lines: &mut [Line], causes: &Causes) {
    let mut last = 0;
    for line in lines {
        last = last.max(line.at.order);
        for cell in &line.cells {
            let event = cell.event.and_then(|event| causes.get((event, cell.column)));
            last = last.max(event.map_or(0, |event| event.last));
        }
        line.last = last;
    }
}
