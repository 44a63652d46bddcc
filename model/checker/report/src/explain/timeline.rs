//! Draws the timeline of a failure as text: a column for times, one for the clients, and one for
//! each node.
//!
//! A run has thousands of events and a timeline has about twenty rows. So rows that belong together
//! are joined, and the least important ones are dropped until the drawing fits.

#[cfg(test)]
mod tests;

use super::decisive_moment::describe_change;
use super::failure_context::FailureContext;
use super::layout::{WIDTH, truncate, width, wrap};
use super::select_events::select_events;
use schism_core::node::Node;
use schism_core::schedule::{Action, Step};
use schism_history::history::Moment;
use schism_history::id::NodeId;
use schism_recording::trace::{End, EventKind};
use schism_search::counterexample::DecisiveMoment;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Up to this number of nodes, all have a column. In larger clusters only the relevant ones do.
const ALL_COLUMNS: usize = 4;
/// Maximum number of columns for nodes.
const COLUMNS_MAX: usize = 5;
/// Both numbers grow by one for each of this many further columns of the terminal.
const WIDTH_PER_NODE: usize = 14;

/// Draws the timeline of a failure in at most `lines_max` lines, as far as rows can be dropped.
/// `line_width` is at least [`WIDTH`].
pub(crate) fn timeline_lines<N: Node>(
    context: &FailureContext<'_, N>,
    decisive: Option<&DecisiveMoment>,
    lines_max: usize,
    line_width: usize,
) -> Vec<String> {
    let (rows, leader_terms) = select_events(context);
    let mut rows = join_rows(rows);
    rows = drop_idle_quiesce_row(rows, context);
    mark_failure(context, &mut rows);
    keep_named_rows(context, decisive, &mut rows);
    let columns = choose_columns(context, &rows, (line_width - WIDTH) / WIDTH_PER_NODE);
    let hidden: Vec<NodeId> =
        context.nodes().into_iter().filter(|node| !columns.contains(node)).collect();
    remove_hidden_columns(&mut rows, &hidden);
    let claim = &context.counterexample.schedule.claim;
    let name = |node| claim.name_of(node).map_or(node.to_string(), |name| format!("{node} {name}"));
    let heading = |node: NodeId| match leader_terms.get(&node) {
        Some(term) => format!("{} ({})", name(node), context.describe_leader(*term)),
        None => name(node),
    };
    let columns = columns.into_iter().map(|node| (node, heading(node))).collect();
    let mut timeline = FailureTimeline { columns, hidden, rows, line_width };
    loop {
        let lines: Vec<String> = draw_timeline(&timeline).into_iter().flatten().collect();
        let surplus = lines.len().saturating_sub(lines_max);
        if surplus == 0 || !drop_rows(&mut timeline.rows, surplus) {
            return lines;
        }
    }
}

/// Protects the rows to which the rest of a report refers: the decisive moment, and the steps of a
/// schedule that is short enough to be drawn.
fn keep_named_rows<N: Node>(
    context: &FailureContext<'_, N>,
    decisive: Option<&DecisiveMoment>,
    rows: &mut Vec<TimelineRow>,
) {
    const STEPS_MAX: usize = 24;
    let keeps_steps = context.counterexample.schedule.steps.len() <= STEPS_MAX;
    let is_decisive =
        |row: &TimelineRow| decisive.is_some_and(|found| found.at.time == row.at.time);
    for row in rows.iter_mut().filter(|row| is_decisive(row) || keeps_steps && row.step.is_some()) {
        row.priority = RowPriority::Failure;
    }
    if !keeps_steps {
        let downs = context.records().filter(|record| matches!(record.kind, EventKind::Down(_)));
        let downs = Vec::from_iter(downs.map(|record| record.at));
        keep_fault_rows(&context.counterexample.schedule.steps, &downs, rows);
    }
    if let Some(&DecisiveMoment { at, .. }) = decisive
        && !rows.iter().any(is_decisive)
        && let Some((Some(node), text)) = describe_change(context, at.order)
    {
        let row = TimelineRow::cell(at, RowPriority::Failure, TimelineColumn::Node(node), text);
        rows.insert(rows.partition_point(|row| row.at <= at), row);
    }
}

/// Protects the rows of the faults that took effect, unless they are too many to be drawn. A crash can strike long
/// after its step, so this also protects the rows at `downs`, the moments at which nodes went down.
fn keep_fault_rows<Op>(steps: &[Step<Op>], downs: &[Moment], rows: &mut [TimelineRow]) {
    const FAULTS_MAX: usize = 10;
    let is_fault = |row: &TimelineRow| {
        let step = row.step.and_then(|index| steps.get(index));
        row.priority <= RowPriority::Essential
            && step.is_some_and(|step| matches!(step.action, Action::Fault(_)))
    };
    if rows.iter().filter(|row| is_fault(row)).count() > FAULTS_MAX {
        return;
    }
    for row in rows {
        if is_fault(row) || (downs.len() <= FAULTS_MAX && downs.contains(&row.at)) {
            row.priority = row.priority.min(RowPriority::Accused);
        }
    }
}

/// Drops the row of the quiesce phase if nothing happens after it, unless the run failed by making
/// no progress there.
pub(crate) fn drop_idle_quiesce_row<N: Node>(
    mut rows: Vec<TimelineRow>,
    context: &FailureContext<'_, N>,
) -> Vec<TimelineRow> {
    let is_quiesce =
        |row: &TimelineRow| row.step.is_none() && matches!(row.shape, RowShape::Across(_));
    let unsettled = matches!(context.trace.end, End::Unsettled { .. });
    if !unsettled && rows.last().is_some_and(is_quiesce) {
        rows.pop();
    }
    rows
}

/// Marks the row that shows the failure, or adds a row for it at the end.
pub(crate) fn mark_failure<N: Node>(context: &FailureContext<'_, N>, rows: &mut Vec<TimelineRow>) {
    let violation = &context.counterexample.violation;
    if rows.iter().any(|row| row.priority == RowPriority::Failure) {
        return;
    }
    // If the failure became certain with an answer, that answer is wrong; otherwise a fact is.
    let wrong_operation = violation.operations.last().copied();
    let wrong_operation =
        wrong_operation.filter(|of| context.completed_at(*of) == Some(violation.at));
    let is_wrong_answer = |row: &TimelineRow| match row.kind {
        RowKind::Request(of) | RowKind::Answer(of) => Some(of) == wrong_operation,
        RowKind::Fact | RowKind::Other => false,
    };
    let shows_failure =
        |row: &TimelineRow| row.nodes().any(|node| context.is_failure_point(node, row.at.time));
    let unsettled = matches!(context.trace.end, End::Unsettled { .. });
    let place =
        rows.iter().rposition(is_wrong_answer).or_else(|| rows.iter().rposition(shows_failure));
    let text = format!("✗ {}", violation.headline);
    match place.filter(|_| !unsettled) {
        Some(place) => {
            rows[place].failure_note = Some(text);
            rows[place].priority = RowPriority::Failure;
        }
        None => {
            let at = Moment { order: u64::MAX, time: violation.at };
            rows.push(TimelineRow::across(at, RowPriority::Failure, text));
        }
    }
}

/// Chooses the nodes that get a column. There is room for `more` columns than usual.
pub(crate) fn choose_columns<N: Node>(
    context: &FailureContext<'_, N>,
    rows: &[TimelineRow],
    more: usize,
) -> BTreeSet<NodeId> {
    let all_columns = ALL_COLUMNS + more;
    let columns_max = COLUMNS_MAX + more;
    let all = context.nodes();
    // The report on a lost write says for each node whether it had the write.
    if all.len() <= all_columns || context.lost_write.is_some() && all.len() <= columns_max {
        return all;
    }
    let mut row_counts: BTreeMap<NodeId, usize> = BTreeMap::new();
    for node in rows.iter().flat_map(TimelineRow::nodes) {
        *row_counts.entry(node).or_default() += 1;
    }
    let mut busiest: Vec<NodeId> = row_counts.keys().copied().collect();
    busiest.sort_by_key(|node| std::cmp::Reverse(row_counts[node]));
    let request_nodes =
        context.shown_operations.iter().filter_map(|place| context.operation(*place).node);
    let required_nodes =
        context.involved_nodes().into_iter().chain(request_nodes).chain(context.step_targets());
    let mut columns = BTreeSet::new();
    for node in required_nodes.filter(|node| all.contains(node)) {
        if columns.len() < columns_max {
            columns.insert(node);
        }
    }
    for node in busiest {
        if columns.len() < all_columns {
            columns.insert(node);
        }
    }
    columns
}

/// Removes the texts of hidden columns. If an important row would become empty, its text is shown
/// across all columns.
pub(crate) fn remove_hidden_columns(rows: &mut Vec<TimelineRow>, hidden: &[NodeId]) {
    for row in rows.iter_mut() {
        let RowShape::Cells(cells, arrow) = &mut row.shape else { continue };
        let is_hidden = |column: TimelineColumn| matches!(column, TimelineColumn::Node(node) if hidden.contains(&node));
        let removed: Vec<String> = cells
            .iter()
            .filter_map(|cell| match cell.column {
                TimelineColumn::Node(node) if is_hidden(cell.column) => {
                    Some(format!("{node} {}", cell.text))
                }
                _ => None,
            })
            .collect();
        cells.retain(|cell| !is_hidden(cell.column));
        if let Some(node) = arrow.take_if(|node| hidden.contains(node)) {
            for cell in cells.iter_mut().filter(|cell| cell.column == TimelineColumn::Clients) {
                cell.text.push_str(&format!(" (to {node})"));
            }
        }
        if cells.is_empty() && (row.step.is_some() || row.priority <= RowPriority::NodeChange) {
            row.shape = RowShape::Across(removed.join(", "));
        }
    }
    rows.retain(|row| !matches!(&row.shape, RowShape::Cells(cells, _) if cells.is_empty()));
}

/// The content of a timeline.
pub(crate) struct FailureTimeline {
    /// The nodes that have a column, each with the column's heading.
    pub columns: Vec<(NodeId, String)>,
    /// The nodes without a column.
    pub hidden: Vec<NodeId>,
    /// The rows, in the order of the run.
    pub rows: Vec<TimelineRow>,
    /// Maximum width of a line.
    pub line_width: usize,
}

/// Minimum width of a column.
const NARROWEST: usize = 9;
/// Columns grow up to this width if there is room.
const COMFORTABLE: usize = 18;
/// When columns must shrink, the clients' column counts as narrower by this much, so that it
/// shrinks later.
const CLIENTS_EXTRA_WIDTH: usize = 8;
/// Width of the shortest arrow: ` ─▶ `.
const ARROW: usize = 4;

/// The horizontal positions of the columns.
struct ColumnLayout {
    /// Width of the column for times.
    time: usize,
    /// Each column with the position at which it begins, from the left.
    columns: Vec<(TimelineColumn, usize)>,
    /// The position at which the last column ends.
    end: usize,
    /// Maximum width of a line.
    line_width: usize,
}

/// Draws a timeline. The first block of lines is the heading; each row has a block of its own.
pub(crate) fn draw_timeline(timeline: &FailureTimeline) -> Vec<Vec<String>> {
    let layout = ColumnLayout::new(timeline);
    let mut heading = vec![(TimelineColumn::Clients, "clients".to_owned())];
    heading.extend(
        timeline.columns.iter().map(|(node, text)| (TimelineColumn::Node(*node), text.clone())),
    );
    let heading = heading.into_iter().map(|(column, text)| Cell::new(column, text)).collect();
    let heading = RowShape::Cells(heading, None);
    let mut blocks = vec![layout.row_lines("   ", "time", &heading, None)];
    for row in &timeline.rows {
        let step = row.step.map(|place| (place + 1).to_string()).unwrap_or_default();
        let time = if row.shape == RowShape::Gap { String::new() } else { row.at.time.to_string() };
        blocks.push(layout.row_lines(
            &format!("{step:>3}"),
            &time,
            &row.shape,
            row.failure_note.as_deref(),
        ));
    }
    if !timeline.hidden.is_empty() {
        let names: Vec<String> = timeline.hidden.iter().map(NodeId::to_string).collect();
        let line = format!("     not shown: {}", names.join(", "));
        blocks.push(vec![truncate(&line, timeline.line_width)]);
    }
    blocks
}

impl ColumnLayout {
    fn new(timeline: &FailureTimeline) -> ColumnLayout {
        let times = timeline.rows.iter().map(|row| width(&row.at.time.to_string()));
        let time = times.max().unwrap_or(0).max(7);
        let first = 3 + 2 + time + 2;
        let has_clients = |row: &TimelineRow| {
            row.cells().iter().any(|cell| cell.column == TimelineColumn::Clients)
        };
        let mut required_widths: Vec<(TimelineColumn, usize)> = Vec::new();
        if timeline.rows.iter().any(has_clients) {
            required_widths.push((TimelineColumn::Clients, width("clients") + 2));
        }
        required_widths.extend(
            timeline
                .columns
                .iter()
                .map(|(n, heading)| (TimelineColumn::Node(*n), width(heading) + 2)),
        );
        for row in &timeline.rows {
            let RowShape::Cells(cells, arrow) = &row.shape else { continue };
            for cell in cells {
                let arrow = arrow.is_some() && cell.column == TimelineColumn::Clients;
                let required = width(&cell.text) + if arrow { ARROW } else { 2 };
                if let Some((_, known)) =
                    required_widths.iter_mut().find(|(column, _)| *column == cell.column)
                {
                    *known = required.max(*known);
                }
            }
        }
        let widths = fit_columns(
            required_widths.iter().map(|(_, required)| *required).collect(),
            timeline.line_width - first,
        );
        let mut columns = Vec::with_capacity(required_widths.len());
        let mut end = first;
        for ((column, _), width) in required_widths.into_iter().zip(widths) {
            columns.push((column, end));
            end += width;
        }
        ColumnLayout { time, columns, end, line_width: timeline.line_width }
    }

    fn start(&self, column: TimelineColumn) -> Option<usize> {
        self.columns.iter().find(|(other, _)| *other == column).map(|(_, start)| *start)
    }

    /// The lines of one row.
    fn row_lines(
        &self,
        step: &str,
        time: &str,
        shape: &RowShape,
        note: Option<&str>,
    ) -> Vec<String> {
        let first = 3 + 2 + self.time + 2;
        let mut lines = match shape {
            RowShape::Across(text) => {
                let parts = wrap(text, self.line_width - first - 6);
                parts.iter().map(|part| self.dashed_line(first, part)).collect()
            }
            RowShape::Cells(cells, arrow) => self.cell_lines(cells, *arrow),
            RowShape::Gap => vec![indent("⋮", first)],
        };
        if let Some(line) = lines.first_mut() {
            // Left of the columns there are only blanks so far: replace them with step and time.
            let rest: String = line.chars().skip(first).collect();
            *line = format!("{step}  {}  {rest}", pad_right(time, self.time));
        }
        if let (Some(note), Some(last)) = (note, lines.last_mut()) {
            let used = width(last.trim_end());
            let room = self.line_width.saturating_sub(used + 3);
            if width(note) <= room {
                *last = format!("{}   {note}", last.trim_end());
            } else {
                let parts = wrap(note, self.line_width - first);
                lines.extend(parts.iter().map(|part| indent(part, self.line_width - width(part))));
            }
        }
        lines
    }

    /// A dashed line across all columns with a text in its middle.
    fn dashed_line(&self, first: usize, text: &str) -> String {
        let end = self.end.max(first + width(text) + 10).min(self.line_width);
        let dashes = end - first - width(text) - 2;
        let left = "┄".repeat(dashes / 2);
        let right = "┄".repeat(dashes - dashes / 2);
        indent(&format!("{left} {text} {right}"), first)
    }

    /// Texts in their columns, and the arrow from the clients to a node.
    fn cell_lines(&self, cells: &[Cell], arrow: Option<NodeId>) -> Vec<String> {
        let target = arrow.and_then(|node| self.start(TimelineColumn::Node(node)));
        let mut lines: Vec<String> = Vec::new();
        let starts: Vec<(usize, &Cell)> =
            cells.iter().filter_map(|cell| Some((self.start(cell.column)?, cell))).collect();
        for (place, (start, cell)) in starts.iter().enumerate() {
            let next = starts.get(place + 1).map_or(self.line_width, |(next, _)| next - 1);
            let has_arrow = cell.column == TimelineColumn::Clients && target.is_some();
            let next = target.filter(|_| has_arrow).map_or(next, |target| target - ARROW + 1);
            for (row, text) in wrap(&cell.text, next - start).into_iter().enumerate() {
                if row == lines.len() {
                    lines.push(String::new());
                }
                let used = width(&lines[row]);
                lines[row].push_str(&" ".repeat(start.saturating_sub(used)));
                lines[row].push_str(&text);
            }
            if let (true, Some(target), Some(line)) = (has_arrow, target, lines.first_mut()) {
                let dashes = target.saturating_sub(width(line) + 3);
                line.push_str(&format!(" {}▶ ", "─".repeat(dashes)));
            }
        }
        lines
    }
}

/// Computes column widths that fit into the room. Each column gets what its texts need; the
/// narrowest grow while there is room, and the widest shrink if there is too little. The first
/// column is the clients'.
fn fit_columns(mut widths: Vec<usize>, room: usize) -> Vec<usize> {
    for width in &mut widths {
        *width = NARROWEST.max(*width);
    }
    while widths.iter().sum::<usize>() < room {
        match widths.iter_mut().min().filter(|narrowest| **narrowest < COMFORTABLE) {
            Some(narrowest) => *narrowest += 1,
            None => break,
        }
    }
    while widths.iter().sum::<usize>() > room {
        let places = widths.iter_mut().enumerate();
        let preferred_widths = places.map(|(place, width)| {
            let preferred = if place == 0 { CLIENTS_EXTRA_WIDTH } else { 0 };
            (width.saturating_sub(preferred), width)
        });
        match preferred_widths.max().filter(|(preferred_width, _)| *preferred_width > NARROWEST) {
            Some((_, widest)) => *widest -= 1,
            None => break,
        }
    }
    widths
}

/// Indents the text by this number of blanks.
fn indent(text: &str, blanks: usize) -> String {
    format!("{}{text}", " ".repeat(blanks))
}

/// Pads the text with blanks on the right.
fn pad_right(text: &str, to: usize) -> String {
    format!("{text}{}", " ".repeat(to.saturating_sub(width(text))))
}

/// The priority of a row, from high to low.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum RowPriority {
    /// The failure itself. It is never dropped.
    Failure,
    /// The operations that the failure names. They are never dropped either.
    Accused,
    /// Steps.
    Essential,
    /// Elections, and nodes that go down or come up.
    NodeChange,
    /// The events at nodes that concern the operations named by the failure.
    Detail,
    /// Other operations, and what nodes did with them.
    Background,
}

/// A column of the timeline.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum TimelineColumn {
    /// The requests and answers of clients.
    Clients,
    /// The events of this node.
    Node(NodeId),
}

/// The text in one column of a row.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Cell {
    /// The column that it belongs to.
    pub column: TimelineColumn,
    /// The text as it is drawn.
    pub text: String,
    /// The operation that the text is about, as an index in the history.
    pub operation: Option<usize>,
    /// A shorter text, used if the reader knows which operation is meant.
    pub short_text: Option<String>,
}

impl Cell {
    /// A text that is about no operation.
    pub(crate) fn new(column: TimelineColumn, text: String) -> Cell {
        Cell { column, text, operation: None, short_text: None }
    }

    /// Uses the shorter text if the cell is about the operation that was requested.
    fn shorten(&mut self, requested: Option<usize>) {
        if let Some(short_text) =
            self.short_text.take_if(|_| requested.is_some() && self.operation == requested)
        {
            self.text = short_text;
        }
    }
}

/// The kind of event in a row. It decides which rows can be joined.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum RowKind {
    /// The request of this operation.
    Request(usize),
    /// The answer to this operation.
    Answer(usize),
    /// Facts that nodes reported.
    Fact,
    /// Anything else. Such rows are not joined.
    Other,
}

/// How a row is drawn.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum RowShape {
    /// A dashed line across all columns with a text in it.
    Across(String),
    /// Texts in columns, and an optional arrow from the clients to a node.
    Cells(Vec<Cell>, Option<NodeId>),
    /// A mark that rows were left out here.
    Gap,
}

/// One row of the timeline.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct TimelineRow {
    /// When it happened.
    pub at: Moment,
    /// The step of the schedule that it shows, from 0.
    pub step: Option<usize>,
    /// Its priority when rows must be dropped.
    pub priority: RowPriority,
    /// The kind of event that it shows.
    pub kind: RowKind,
    /// How it is drawn.
    pub shape: RowShape,
    /// The mistake at this point, printed at the end of the row.
    pub failure_note: Option<String>,
}

impl TimelineRow {
    /// A row with one text in one column.
    pub(crate) fn cell(
        at: Moment,
        priority: RowPriority,
        column: TimelineColumn,
        text: String,
    ) -> TimelineRow {
        let cell = Cell::new(column, text);
        TimelineRow {
            at,
            step: None,
            priority,
            kind: RowKind::Other,
            shape: RowShape::Cells(vec![cell], None),
            failure_note: None,
        }
    }

    /// A row with a text across all columns.
    pub(crate) fn across(at: Moment, priority: RowPriority, text: String) -> TimelineRow {
        let shape = RowShape::Across(text);
        TimelineRow { at, step: None, priority, kind: RowKind::Other, shape, failure_note: None }
    }

    /// Its cells; none for a line across all columns.
    pub(crate) fn cells(&self) -> &[Cell] {
        if let RowShape::Cells(cells, _) = &self.shape { cells } else { &[] }
    }

    /// Whether no cell is about an operation other than this one.
    fn is_about(&self, operation: usize) -> bool {
        let operations = self.cells().iter().filter_map(|cell| cell.operation);
        operations.into_iter().all(|about| about == operation)
    }

    /// The nodes in whose columns the row has a text.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = NodeId> + '_ {
        let columns = self.cells().iter().map(|cell| cell.column);
        columns.filter_map(
            |column| if let TimelineColumn::Node(node) = column { Some(node) } else { None },
        )
    }
}

/// A node's reaction within this time is joined with the request.
const JOIN_WITHIN: Duration = Duration::from_millis(5);

/// Joins rows that belong together. The rows must be in the order of the run.
pub(crate) fn join_rows(mut rows: Vec<TimelineRow>) -> Vec<TimelineRow> {
    shorten_rows(&mut rows);
    let mut joined: Vec<TimelineRow> = Vec::with_capacity(rows.len());
    for row in rows {
        match joined.last_mut() {
            Some(last) if can_join(last, &row) => merge_into(last, row),
            _ => joined.push(row),
        }
    }
    joined
}

/// Shortens texts that need not name their operation. The rows must be in the order of the run.
pub(crate) fn shorten_rows(rows: &mut [TimelineRow]) {
    let mut open: Vec<usize> = Vec::new();
    let mut last = None;
    for row in rows {
        match row.kind {
            RowKind::Request(operation) => {
                open.push(operation);
                last = Some(operation);
            }
            RowKind::Answer(operation) => open.retain(|other| *other != operation),
            RowKind::Fact | RowKind::Other => {}
        }
        // While several operations are open, each text must name its operation.
        let is_unambiguous = open.iter().all(|operation| Some(*operation) == last);
        shorten_texts(row, last.filter(|_| is_unambiguous));
    }
}

/// Shortens texts about the operation that was requested last.
fn shorten_texts(row: &mut TimelineRow, requested: Option<usize>) {
    let (RowShape::Cells(cells, _), RowKind::Fact) = (&mut row.shape, row.kind) else { return };
    for cell in cells {
        cell.shorten(requested);
    }
}

/// Whether a row can be joined with the row above it.
fn can_join(above: &TimelineRow, row: &TimelineRow) -> bool {
    let is_soon = row.at.time.since(above.at.time) <= JOIN_WITHIN;
    match (above.kind, row.kind, &above.shape) {
        (RowKind::Request(of), RowKind::Fact, RowShape::Cells(_, Some(to))) => {
            is_soon && row.nodes().all(|node| node == *to) && row.is_about(of)
        }
        (RowKind::Request(requested), RowKind::Answer(answered), _) => {
            is_soon && requested == answered
        }
        (RowKind::Fact, RowKind::Fact, _) => {
            row.at.time == above.at.time
                && row.nodes().all(|node| above.nodes().all(|other| other != node))
        }
        _ => false,
    }
}

fn merge_into(above: &mut TimelineRow, row: TimelineRow) {
    above.priority = above.priority.min(row.priority);
    let requested =
        if let RowKind::Request(operation) = above.kind { Some(operation) } else { None };
    let (RowShape::Cells(cells, arrow), RowShape::Cells(more, _)) = (&mut above.shape, row.shape)
    else {
        return;
    };
    for mut cell in more {
        cell.shorten(requested);
        // An answer that came at once is shown at the end of the arrow, in the node's column.
        if let (RowKind::Answer(_), Some(node)) = (row.kind, *arrow) {
            cell.column = TimelineColumn::Node(node);
        }
        match cells.iter_mut().find(|other| other.column == cell.column) {
            Some(other) => other.text = format!("{}, {}", other.text, cell.text),
            None => cells.push(cell),
        }
    }
    cells.sort_by_key(|cell| cell.column);
}

/// Drops at most `surplus` rows, the least important first. An important row leaves a gap, so that
/// no reader believes that nothing happened there. Returns whether any row could be dropped.
pub(crate) fn drop_rows(rows: &mut Vec<TimelineRow>, surplus: usize) -> bool {
    let mut places: Vec<usize> = (0..rows.len()).collect();
    places.retain(|place| {
        rows[*place].priority > RowPriority::Accused && rows[*place].shape != RowShape::Gap
    });
    // Among rows of equal priority, drop the middle ones first: the beginning and the end say more.
    let middle = rows.len() / 2;
    places.sort_by_key(|place| (std::cmp::Reverse(rows[*place].priority), place.abs_diff(middle)));
    places.truncate(surplus);
    let any_dropped = !places.is_empty();
    for place in places {
        let leaves_gap = rows[place].priority <= RowPriority::NodeChange;
        let removed = &mut rows[place];
        removed.shape = if leaves_gap { RowShape::Gap } else { RowShape::Cells(Vec::new(), None) };
        removed.step = None;
        removed.failure_note = None;
    }
    rows.retain(|row| !matches!(&row.shape, RowShape::Cells(cells, _) if cells.is_empty()));
    rows.dedup_by(|b, a| a.shape == RowShape::Gap && b.shape == RowShape::Gap);
    any_dropped
}
