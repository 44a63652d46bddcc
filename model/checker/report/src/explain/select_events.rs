//! Collects all rows that the timeline of a failure could show, in the order of the run. How many
//! of them fit is decided in `timeline`.
//!
//! Rows come from the steps, the clients' operations, elections, crashes and restarts, and from
//! the appends, applies and answers of operations that the failure names.

use super::describe;
use super::failure_context::FailureContext;
use super::lost_write::LostWrite;
use super::reported_logs::CopyState;
use super::timeline::{Cell, RowKind, RowPriority, RowShape, TimelineColumn, TimelineRow};
use schism_core::fault::Fault;
use schism_core::gauge::GaugeRecord;
use schism_core::node::Node;
use schism_core::schedule::Action;
use schism_history::history::{Moment, Outcome};
use schism_history::id::NodeId;
use schism_history::spec::Spec;
use schism_history::time::Time;
use schism_recording::trace::{ClientError, ClientErrorKind, End, EventKind, Panic};
use schism_reference::Contradiction;
use schism_reference::fact::{Entry, Fact, FactRecord, MemberFact, MemberStatus};
use std::collections::{BTreeMap, BTreeSet};

/// Returns all rows up to the failure. Leaders elected before the first step get no row; their
/// terms are returned in the map, for the headings of their columns.
pub(crate) fn select_events<N: Node>(
    context: &FailureContext<'_, N>,
) -> (Vec<TimelineRow>, BTreeMap<NodeId, u64>) {
    let mut rows = Vec::new();
    add_faults(context, &mut rows);
    add_action_notes(context, &mut rows);
    add_unsent_requests(context, &mut rows);
    add_loads(context, &mut rows);
    let notes = context.trace.remarks.ending.availability_notes.iter().cloned();
    rows.extend(notes.map(|(at, text)| TimelineRow::across(at, RowPriority::Essential, text)));
    add_operations(context, &mut rows);
    add_node_changes(context, &mut rows);
    let mut leader_terms = BTreeMap::new();
    add_facts(context, &mut rows, &mut leader_terms);
    add_gauges(context, &mut rows);
    rows.retain(|row| row.at.time <= context.failure_time());
    add_panic(context, &mut rows);
    rows.sort_by_key(|row| row.at.order);
    (rows, leader_terms)
}

/// Adds a row for each fault of the schedule that happened.
fn add_faults<N: Node>(context: &FailureContext<'_, N>, rows: &mut Vec<TimelineRow>) {
    let schedule = &context.counterexample.schedule;
    for (place, (step, record)) in schedule.steps.iter().zip(&context.trace.steps).enumerate() {
        let action = schedule.with_names(&step.action);
        let (Action::Fault(fault), Some(at)) = (&action, record.ran_at) else { continue };
        let (mut text, node) = match describe::describe_fault(fault, record.node) {
            describe::FaultText::OnNode(text) => (text, record.node),
            describe::FaultText::AcrossColumns(text) => (text, None),
        };
        if let (Fault::Restart { .. }, Some(node)) = (fault, node) {
            text.push_str(&log_end_suffix(context, node, at));
        }
        if !record.took_effect {
            let note = record.note.as_deref().unwrap_or("it was already in effect");
            let target = fault.targets().first().map(ToString::to_string).unwrap_or_default();
            let target =
                if node.is_some() || text.contains(&target) { String::new() } else { target + " " };
            text = format!("{target}{text}: did nothing, {note}");
        }
        let row = match node.filter(|_| record.took_effect) {
            Some(node) => {
                TimelineRow::cell(at, RowPriority::Essential, TimelineColumn::Node(node), text)
            }
            None if record.took_effect => TimelineRow::across(at, RowPriority::Essential, text),
            None => TimelineRow::across(at, RowPriority::Background, text),
        };
        rows.push(TimelineRow { step: Some(place), ..row });
    }
}

/// Adds the results of the commands of actions. Only the whole log has their errors.
fn add_action_notes<N: Node>(context: &FailureContext<'_, N>, rows: &mut Vec<TimelineRow>) {
    for record in context.records() {
        if let (EventKind::Note(text), Some(node)) = (&record.kind, record.node)
            && text.starts_with(schism_core::fault::ACTION_NOTE)
        {
            let text = text.split(':').next().unwrap_or_default().to_owned();
            let column = TimelineColumn::Node(node);
            rows.push(TimelineRow::cell(record.at, RowPriority::NodeChange, column, text));
        }
    }
}

/// Where the log of a node ended when it came up at `at`, as the end of a sentence: `, log to 3`.
/// If the node lost the write that the failure is about: ` without it`. Empty if unknown.
fn log_end_suffix<N: Node>(context: &FailureContext<'_, N>, node: NodeId, at: Moment) -> String {
    let up = context.records().find_map(|record| match record.kind {
        EventKind::Up(incarnation) if record.node == Some(node) && record.at.time == at.time => {
            Some(incarnation)
        }
        _ => None,
    });
    if context.lost_write.as_ref().is_some_and(|lost| lost.is_lost_at_start(node, at.time)) {
        return " without it".to_owned();
    }
    let last = up.and_then(|incarnation| context.log_at_boot(node, incarnation));
    last.map(|last| format!(", {}", describe::describe_log(last))).unwrap_or_default()
}

/// Adds requests that were never sent because no node had the role that they were addressed to.
fn add_unsent_requests<N: Node>(context: &FailureContext<'_, N>, rows: &mut Vec<TimelineRow>) {
    let steps = context.counterexample.schedule.steps.iter().zip(&context.trace.steps).enumerate();
    for (place, (step, record)) in steps {
        if let (Action::Request { client, op, .. }, Some(at), Some(note), false) =
            (&step.action, record.ran_at, &record.note, record.took_effect)
        {
            let text = format!("{client} {op}: {note}");
            let row = TimelineRow::cell(at, RowPriority::Background, TimelineColumn::Clients, text);
            rows.push(TimelineRow { step: Some(place), ..row });
        }
    }
}

/// Adds one row for each load, with the outcomes of its requests until the failure.
fn add_loads<N: Node>(context: &FailureContext<'_, N>, rows: &mut Vec<TimelineRow>) {
    let steps = context.counterexample.schedule.steps.iter().zip(&context.trace.steps).enumerate();
    for (place, (step, record)) in steps {
        let (Action::Load(_), Some(at)) = (&step.action, record.ran_at) else { continue };
        let until = context.failure_time();
        let all = context.trace.history.operations.iter();
        let sent = || all.clone().filter(|op| op.step == Some(place) && op.invoked.time <= until);
        let ok =
            sent().filter(|op| matches!(op.outcome, Outcome::Ok(_)) && op.completed.time <= until);
        let text = format!("{}: {} of {} ok", step.action, ok.count(), sent().count());
        let row = TimelineRow::across(at, RowPriority::Essential, text);
        rows.push(TimelineRow { step: Some(place), ..row });
    }
}

/// Adds the requests and answers of clients.
fn add_operations<N: Node>(context: &FailureContext<'_, N>, rows: &mut Vec<TimelineRow>) {
    for place in context.shown_operations.iter().copied() {
        let operation = context.operation(place);
        let client = operation.request.client;
        let priority = match (context.is_accused(place), operation.step) {
            (true, _) => RowPriority::Accused,
            (false, Some(_)) => RowPriority::Essential,
            (false, None) => RowPriority::NodeChange,
        };
        if operation.is_probe() && place > 0 && !context.shown_operations.contains(&(place - 1)) {
            rows.extend(probe_gap(context, place));
        }
        // A request that was sent again may have been answered by another node than the first.
        let first = operation.step.and_then(|step| context.trace.steps.get(step)?.node);
        let node = first.or(operation.node);
        let request_text = match node {
            Some(_) => format!("{client} {}", operation.op),
            None => format!("{client} {} (to nobody)", operation.op),
        };
        let row =
            TimelineRow::cell(operation.invoked, priority, TimelineColumn::Clients, request_text);
        let shape = RowShape::Cells(row.cells().to_vec(), node);
        let kind = RowKind::Request(place);
        rows.push(TimelineRow { step: operation.step, kind, shape, ..row });
        if context.is_unanswered(place) {
            continue;
        }
        let (text, short_text) = answer_texts(context, place);
        let cell = Cell {
            column: TimelineColumn::Clients,
            text,
            operation: Some(place),
            short_text: Some(short_text),
        };
        let priority =
            if context.is_accused(place) { RowPriority::Accused } else { RowPriority::Background };
        let mut cells = vec![cell];
        let mut kind = RowKind::Answer(place);
        if let Some(lost) = context.lost_write.as_ref().filter(|lost| lost.is_answer_to(place)) {
            cells.extend(copy_cells(lost));
            kind = RowKind::Other;
        }
        let row = TimelineRow::across(operation.completed, priority, String::new());
        rows.push(TimelineRow { kind, shape: RowShape::Cells(cells, None), ..row });
    }
}

/// Says for each node whether it had the lost write when that was acknowledged or committed.
fn copy_cells(lost: &LostWrite) -> Vec<Cell> {
    let cells = lost.copies.iter().filter_map(|(node, copy)| {
        let text = match copy {
            CopyState::Present => "has it",
            CopyState::Missing => "lacks it",
            CopyState::Unreached => "cannot have it",
            CopyState::Unknown => return None,
        };
        Some(Cell::new(TimelineColumn::Node(*node), text.to_owned()))
    });
    cells.collect()
}

/// A gap in place of the probes before this one, which are not shown.
fn probe_gap<N: Node>(context: &FailureContext<'_, N>, place: usize) -> Option<TimelineRow> {
    let before = context.operation(place - 1);
    let row = TimelineRow::across(before.invoked, RowPriority::NodeChange, String::new());
    before.is_probe().then_some(TimelineRow { shape: RowShape::Gap, ..row })
}

/// Texts for an answer: one for the clients' column, and a short one for the column of the node if
/// it answered at once.
fn answer_texts<N: Node>(context: &FailureContext<'_, N>, place: usize) -> (String, String) {
    let operation = context.operation(place);
    let client = operation.request.client;
    let text = describe::describe_outcome(operation);
    let reads = if N::Spec::is_read(&operation.op) { "reads " } else { "" };
    let is_unsent = |(other, error): &(usize, ClientError)| {
        *other == place && error.kind == ClientErrorKind::NotSent
    };
    // A tick says that the answer is right. Of the operations at fault, only an earlier acknowledgement is.
    let is_doubted = context.is_accused(place)
        && (!reads.is_empty()
            || text != "ok"
            || operation.completed.time >= context.failure_time());
    match &operation.outcome {
        Outcome::Ok(_) if is_doubted => {
            let verb = if reads.is_empty() { "gets " } else { reads };
            (format!("{client} {verb}{text}"), format!("answers {text}"))
        }
        Outcome::Ok(_) => (format!("{client} ✓ {reads}{text}"), format!("answers {text}")),
        Outcome::Refused if context.trace.remarks.clients.errors.iter().any(is_unsent) => {
            (format!("{client} ✗ not sent"), "not sent".to_owned())
        }
        Outcome::Refused if context.reached_down_node(place) => {
            (format!("{client} ✗ refused"), "is down: refused".to_owned())
        }
        Outcome::Refused => (format!("{client} ✗ refused"), "refuses".to_owned()),
        Outcome::Unknown if context.answered_in_time(place) => {
            (format!("{client} … unknown"), "answers unknown".to_owned())
        }
        Outcome::Unknown => (format!("{client} … {text}"), "no answer".to_owned()),
    }
}

/// Adds the start of the quiesce phase, lost messages, and nodes that go down or come up, unless
/// another row already shows that.
fn add_node_changes<N: Node>(context: &FailureContext<'_, N>, rows: &mut Vec<TimelineRow>) {
    // The notes of actions say nothing about the state of their nodes.
    let telling = rows
        .iter()
        .filter(|row| row.priority != RowPriority::NodeChange || row.kind != RowKind::Other);
    let nodes_shown: Vec<(NodeId, Moment)> =
        telling.flat_map(|row| row.nodes().map(|node| (node, row.at))).collect();
    let is_shown = |node: NodeId, at: Moment| {
        nodes_shown.iter().any(|(other, when)| *other == node && when.time == at.time)
    };
    for record in context.records() {
        let row = match (&record.kind, record.node) {
            (EventKind::Quiesce, _) => {
                let text = "all faults end, nodes that are down restart".to_owned();
                TimelineRow::across(record.at, RowPriority::NodeChange, text)
            }
            (EventKind::Down(reason), Some(node)) if !is_shown(node, record.at) => {
                TimelineRow::cell(
                    record.at,
                    RowPriority::NodeChange,
                    TimelineColumn::Node(node),
                    // A step that crashes a node at once has the same text.
                    format!("✗ {}", if *reason == "crashed" { "crashes" } else { reason }),
                )
            }
            (EventKind::Up(incarnation), Some(node))
                if *incarnation > 0 && !is_shown(node, record.at) =>
            {
                let text = format!("▲ up{}", log_end_suffix(context, node, record.at));
                let row = TimelineRow::cell(
                    record.at,
                    RowPriority::NodeChange,
                    TimelineColumn::Node(node),
                    text,
                );
                TimelineRow { kind: RowKind::Fact, ..row }
            }
            (
                EventKind::Sent { to, lost: Some("dropped"), .. } | EventKind::Lost { to, .. },
                Some(node),
            ) => {
                let text = format!("✗ message to {to} lost");
                TimelineRow::cell(record.at, RowPriority::Detail, TimelineColumn::Node(node), text)
            }
            _ => continue,
        };
        rows.push(row);
    }
}

/// Adds the facts reported by nodes that matter for this failure.
#[deny(clippy::wildcard_enum_match_arm)]
fn add_facts<N: Node>(
    context: &FailureContext<'_, N>,
    rows: &mut Vec<TimelineRow>,
    leader_terms: &mut BTreeMap<NodeId, u64>,
) {
    let mut logs: BTreeMap<(NodeId, u64), Entry> = BTreeMap::new();
    let mut votes: BTreeMap<NodeId, Fact> = BTreeMap::new();
    add_elections(context, rows, leader_terms);
    add_group_elections(context, rows);
    add_lost_write(context, rows);
    let is_involved = slot_fact_filter(context);
    for record in context.log.facts {
        let row = match record.fact {
            Fact::Term { .. } => {
                let repeated = votes.insert(record.node, record.fact) == Some(record.fact);
                vote_row(context, record).filter(|_| !repeated)
            }
            Fact::Appended { index, entry } => {
                let before = logs.insert((record.node, index), entry);
                if before.is_some_and(|before| before != entry) {
                    // The node replaced the end of its log, so the later entries are gone.
                    logs.retain(|(node, other), _| *node != record.node || *other <= index);
                }
                append_row(context, record, entry, before)
            }
            Fact::Applied { entry, effective, .. } => apply_row(context, record, entry, effective),
            Fact::VoteGranted { from, .. } => {
                let is_named = context.counterexample.violation.nodes.contains(&from);
                let is_wanted = is_named && context.is_about_leadership();
                is_wanted.then(|| fact_row(context, record, RowPriority::Detail))
            }
            Fact::Promised { .. }
            | Fact::Accepted { .. }
            | Fact::Chosen { .. }
            | Fact::Owns { .. } => {
                is_involved(record).then(|| fact_row(context, record, RowPriority::Detail))
            }
            Fact::Booted { .. }
            | Fact::Recovering { .. }
            | Fact::Quorums(_)
            | Fact::Released
            | Fact::Damaged
            | Fact::Protocol(_)
            | Fact::Program { .. }
            | Fact::Elected { .. }
            | Fact::Committed { .. }
            | Fact::Configured { .. }
            | Fact::Snapshot { .. }
            | Fact::BecameCandidate { .. }
            | Fact::LeaderAppended { .. }
            | Fact::Sent { .. }
            | Fact::Handled { .. }
            | Fact::Truncated { .. }
            | Fact::Matched { .. }
            | Fact::ChangeProposed { .. }
            | Fact::FixedMembers
            | Fact::Custom { .. }
            | Fact::Member(_)
            | Fact::Acked { .. } => None,
            _ => unreachable!(),
        };
        rows.extend(row);
    }
    add_membership_rows(context, rows);
    add_own_facts(context, rows);
    add_last_facts(context, rows);
}

/// Returns whether a refusal is about this fact of a slot, a promise or a lease. Such facts are too many to show all.
fn slot_fact_filter<N: Node>(context: &FailureContext<'_, N>) -> impl Fn(&FactRecord) -> bool {
    let slot_of = |fact: Fact| match fact {
        Fact::Accepted { slot, .. } | Fact::Chosen { slot, .. } => Some(slot),
        _ => None,
    };
    let has_slots = context.log.facts.iter().any(|it| {
        matches!(it.fact, Fact::Promised { .. } | Fact::Accepted { .. } | Fact::Owns { .. })
    });
    let refusal = has_slots.then(|| context.refusal()).flatten();
    move |record| {
        let Some(refusal) = refusal.as_ref().filter(|it| record.order <= it.record.order) else {
            return false;
        };
        match refusal.contradiction {
            _ if record.order == refusal.record.order => true,
            Contradiction::Accepted { slot, .. } | Contradiction::Chosen { slot, .. } => {
                slot_of(record.fact) == Some(slot)
            }
            Contradiction::Term { time, .. } => {
                (record.node, record.time) == (refusal.record.node, time)
            }
            Contradiction::Owner { node, time, .. } => (record.node, record.time) == (node, time),
            _ => {
                slot_of(record.fact).is_some_and(|slot| slot_of(refusal.record.fact) == Some(slot))
            }
        }
    }
}

/// Adds the facts of programs that only the user knows. A note at the same moment has their fields.
fn add_own_facts<N: Node>(context: &FailureContext<'_, N>, rows: &mut Vec<TimelineRow>) {
    if context.trace.remarks.fact_lines.is_empty() {
        return;
    }
    let own = context.trace.facts.iter().filter(|it| matches!(it.fact, Fact::Custom { .. }));
    let mut orders: BTreeSet<u64> = own.map(|record| record.order).collect();
    for record in context.records() {
        if let (EventKind::Note(text), Some(node)) = (&record.kind, record.node)
            && orders.remove(&record.at.order)
        {
            let priority = match context.is_failure_point(node, record.at.time) {
                true => RowPriority::NodeChange,
                false => RowPriority::Detail,
            };
            let row =
                TimelineRow::cell(record.at, priority, TimelineColumn::Node(node), text.clone());
            rows.push(TimelineRow { kind: RowKind::Fact, ..row });
        }
    }
}

/// A gauge that changes more often is shown only if the failure is about it.
const GAUGE_CHANGES_MAX: usize = 8;

/// Adds the changes of gauges since the first step. If several gauges of a node change at the same time,
/// the first one stands for all, unless the failure is about another.
fn add_gauges<N: Node>(context: &FailureContext<'_, N>, rows: &mut Vec<TimelineRow>) {
    let is_late =
        |record: &&GaugeRecord| context.first_step().is_none_or(|first| record.at > first);
    let changes = || context.gauges_until_failure().filter(is_late);
    let mut shown: BTreeSet<(NodeId, Time)> = BTreeSet::new();
    for record in changes().filter(|record| record.node != schism_core::gauge::CLUSTER) {
        let Some(value) = record.value else { continue };
        let priority = if context.is_about_gauge(record.name) {
            RowPriority::Detail
        } else if changes().filter(|other| other.name == record.name).count() <= GAUGE_CHANGES_MAX
            && shown.insert((record.node, record.at.time))
        {
            RowPriority::Background
        } else {
            continue;
        };
        let (column, text) =
            (TimelineColumn::Node(record.node), format!("{} {value}", record.name));
        let row = TimelineRow::cell(record.at, priority, column, text);
        rows.push(TimelineRow { kind: RowKind::Fact, ..row });
    }
}

/// Adds the elections. Leaders elected before the first step go to `leader_terms` instead, unless
/// the failure is about leadership.
fn add_elections<N: Node>(
    context: &FailureContext<'_, N>,
    rows: &mut Vec<TimelineRow>,
    leader_terms: &mut BTreeMap<NodeId, u64>,
) {
    for (at, leader, term) in context.elections() {
        let before_first_step = context.first_step().is_some_and(|first| at <= first);
        if before_first_step && !context.is_about_leadership() {
            leader_terms.insert(leader, term);
        } else {
            rows.push(election_row(context, at, leader, term));
        }
    }
}

/// With more replication groups, only those that steps name get rows.
const SHOWN_GROUPS_MAX: usize = 4;

/// Adds the elections in replication groups. If the failure is in one group, others matter only if a step names them.
fn add_group_elections<N: Node>(context: &FailureContext<'_, N>, rows: &mut Vec<TimelineRow>) {
    let (groups, failed) = (&context.trace.remarks.groups.all, context.log.group.map(|it| it.name));
    for group in groups {
        let is_named = context.counterexample.schedule.named_groups().any(|it| it == group.name);
        let priority = match failed {
            Some(name) if name == group.name && !context.elections().is_empty() => continue,
            _ if is_named || failed == Some(group.name) => RowPriority::NodeChange,
            None if groups.len() <= SHOWN_GROUPS_MAX => RowPriority::Detail,
            _ => continue,
        };
        for (at, node, _) in group.roles.iter().filter(|(.., role)| role.leads()) {
            let text = format!("leads {}", group.name);
            rows.push(TimelineRow::cell(*at, priority, TimelineColumn::Node(*node), text));
        }
    }
}

/// Adds what nodes reported about a lost write: that it was committed, if no client got an answer,
/// that a node removed it, and the configurations that decided the election of a leader without it.
fn add_lost_write<N: Node>(context: &FailureContext<'_, N>, rows: &mut Vec<TimelineRow>) {
    let Some(lost) = &context.lost_write else { return };
    if let Some(node) = lost.committed_by {
        let mut cells = copy_cells(lost);
        let of_node = cells.iter_mut().filter(|cell| cell.column == TimelineColumn::Node(node));
        of_node.for_each(|cell| cell.text = "commits it".to_owned());
        let row = TimelineRow::across(lost.accepted, RowPriority::Essential, String::new());
        rows.push(TimelineRow { shape: RowShape::Cells(cells, None), ..row });
    }
    for loss in lost.losses.iter().filter(|loss| !loss.at_start) {
        let (column, text) = (TimelineColumn::Node(loss.node), "drops it".to_owned());
        let row = TimelineRow::cell(loss.at, RowPriority::NodeChange, column, text);
        rows.push(TimelineRow { kind: RowKind::Fact, ..row });
    }
    let election = lost.election.as_ref();
    if let Some(old) = election.and_then(|election| election.old_configuration.as_ref()) {
        let orders = [old.order, old.newer_order];
        let facts = context.log.facts.iter().filter(|record| orders.contains(&record.order));
        rows.extend(facts.map(|record| fact_row(context, record, RowPriority::NodeChange)));
    }
}

/// If no row shows a node named by the failure at the moment of the failure, adds the last fact
/// that each such node reported then.
fn add_last_facts<N: Node>(context: &FailureContext<'_, N>, rows: &mut Vec<TimelineRow>) {
    let is_failure =
        |row: &TimelineRow| row.nodes().any(|node| context.is_failure_point(node, row.at.time));
    if rows.iter().any(is_failure) {
        return;
    }
    // A program may report many facts at one moment.
    let refusal = context.refusal().filter(|_| !context.trace.remarks.fact_lines.is_empty());
    let last = refusal.map_or(u64::MAX, |refusal| refusal.record.order);
    for node in &context.counterexample.violation.nodes {
        let record = context.log.facts.iter().filter(|it| it.order <= last).rfind(|record| {
            let is_relevant = match record.fact {
                Fact::Acked { .. } | Fact::Booted { .. } | Fact::Program { .. } => false,
                // Nodes report their number of messages periodically, whatever happens.
                Fact::Member(MemberFact::Sent { .. }) => context.mentions(&["message"]),
                _ => true,
            };
            is_relevant && record.node == *node && context.is_failure_point(*node, record.time)
        });
        rows.extend(record.map(|record| fact_row(context, record, RowPriority::Detail)));
    }
}

/// A row with a fact in the column of its node.
fn fact_row<N: Node>(
    context: &FailureContext<'_, N>,
    record: &FactRecord,
    priority: RowPriority,
) -> TimelineRow {
    let text = describe::describe_fact(record.node, &record.fact, &|request| {
        context.operation_text(request)
    });
    let at = Moment { order: record.order, time: record.time };
    TimelineRow {
        kind: RowKind::Fact,
        ..TimelineRow::cell(at, priority, TimelineColumn::Node(record.node), text)
    }
}

/// A row for an election. It also shows which nodes voted for the leader, unless votes have rows of
/// their own.
fn election_row<N: Node>(
    context: &FailureContext<'_, N>,
    at: Moment,
    leader: NodeId,
    term: u64,
) -> TimelineRow {
    let election = context.lost_write.as_ref().and_then(|lost| lost.election.as_ref());
    let priority = match election.is_some_and(|election| election.at == at) {
        true => RowPriority::Essential,
        false => RowPriority::NodeChange,
    };
    let column = TimelineColumn::Node(leader);
    let row = TimelineRow::cell(at, priority, column, context.describe_leader(term));
    if context.is_about_leadership() {
        return row;
    }
    let mut cells = row.cells().to_vec();
    let vote = Fact::Term { term, vote: Some(leader) };
    for other in context.log.facts {
        let new = cells.iter().all(|cell| cell.column != TimelineColumn::Node(other.node));
        if other.fact == vote && other.order <= at.order && new {
            let text = format!("voted {leader}");
            cells.push(Cell::new(TimelineColumn::Node(other.node), text));
        }
    }
    cells.sort_by_key(|cell| cell.column);
    TimelineRow { shape: RowShape::Cells(cells, None), ..row }
}

/// A row for a vote, if the failure is about leadership.
fn vote_row<N: Node>(context: &FailureContext<'_, N>, record: &FactRecord) -> Option<TimelineRow> {
    let Fact::Term { vote: Some(_), .. } = record.fact else { return None };
    context.is_about_leadership().then(|| fact_row(context, record, RowPriority::Detail))
}

/// A row for a log entry of an operation that is shown, or for an entry that overwrote one.
fn append_row<N: Node>(
    context: &FailureContext<'_, N>,
    record: &FactRecord,
    entry: Entry,
    before: Option<Entry>,
) -> Option<TimelineRow> {
    let is_loss = context.lost_write.as_ref().is_some_and(|lost| lost.loss_at(record).is_some());
    if before == Some(entry) || is_loss {
        return None;
    }
    let shown = |entry: Entry| {
        context.operation_index(entry.request).filter(|of| context.shown_operations.contains(of))
    };
    if let Some(overwritten) = before.and_then(shown) {
        let mut row = fact_row(context, record, RowPriority::NodeChange);
        if let RowShape::Cells(cells, _) = &mut row.shape {
            cells[0].text.push_str(&format!(" over {}", context.operation(overwritten).op));
        }
        return Some(row);
    }
    let place = shown(entry)?;
    let priority =
        if context.is_accused(place) { RowPriority::Detail } else { RowPriority::Background };
    Some(link_to_operation(fact_row(context, record, priority), place, "appends"))
}

/// A row for a node that applied or skipped an operation that the failure names.
fn apply_row<N: Node>(
    context: &FailureContext<'_, N>,
    record: &FactRecord,
    entry: Entry,
    effective: bool,
) -> Option<TimelineRow> {
    let place =
        context.operation_index(entry.request).filter(|place| context.is_accused(*place))?;
    // For a lost write, the row of its answer says already which nodes had it.
    if effective && context.lost_write.is_some() {
        return None;
    }
    let priority = if effective { RowPriority::Background } else { RowPriority::Detail };
    let short_text = if effective { "applies" } else { "skips" };
    Some(link_to_operation(fact_row(context, record, priority), place, short_text))
}

/// Links the row's cells to an operation. `short_text` is their text if the reader already knows
/// which operation is meant.
fn link_to_operation(mut row: TimelineRow, place: usize, short_text: &str) -> TimelineRow {
    if let RowShape::Cells(cells, _) = &mut row.shape {
        for cell in cells {
            cell.operation = Some(place);
            cell.short_text = Some(short_text.to_owned());
        }
    }
    row
}

/// Adds the panic that ended the run, if there was one.
fn add_panic<N: Node>(context: &FailureContext<'_, N>, rows: &mut Vec<TimelineRow>) {
    if let End::Panicked(panic) = &context.trace.end {
        let text = match panic.location.as_str() {
            Panic::EXIT => "✗ ends".to_owned(),
            location => format!("✗ panics at {location}"),
        };
        rows.push(TimelineRow::cell(
            panic.at,
            RowPriority::Failure,
            TimelineColumn::Node(panic.node),
            text,
        ));
    }
}

/// Adds rows for membership facts: changed beliefs, refutations, and members that leave or join
/// again. Broadcasts get rows only if the failure is about them.
#[deny(clippy::wildcard_enum_match_arm)]
pub(crate) fn add_membership_rows<N: Node>(
    context: &FailureContext<'_, N>,
    rows: &mut Vec<TimelineRow>,
) {
    let mut beliefs: BTreeMap<(NodeId, u32, NodeId), MemberStatus> = BTreeMap::new();
    let mut joined_nodes: BTreeSet<NodeId> = BTreeSet::new();
    let mut heard: BTreeSet<u64> = BTreeSet::new();
    for record in context.log.facts {
        let Fact::Member(fact) = record.fact else { continue };
        let text = match fact {
            MemberFact::Believes { of, generation, standing, incarnation } => {
                let before = beliefs.insert((record.node, record.incarnation, of), standing);
                let back = before.is_some_and(|before| before != MemberStatus::Alive);
                let new = before != Some(standing) && (back || standing != MemberStatus::Alive);
                new.then(|| belief_text(of, generation, standing, incarnation))
            }
            MemberFact::Joined { generation } => {
                let repeated = !joined_nodes.insert(record.node);
                repeated
                    .then(|| format!("joins again, as {}", member_name(record.node, generation)))
            }
            MemberFact::Left => Some("leaves".to_owned()),
            MemberFact::Refutes { .. } => Some(fact.to_string()),
            MemberFact::ReceivedBroadcast { value } => {
                context.mentions(&["broadcast"]).then(|| {
                    let first = heard.insert(value);
                    format!("{} {value}", if first { "broadcasts" } else { "hears" })
                })
            }
            MemberFact::Sent { .. } => None,
            _ => unreachable!(),
        };
        rows.extend(text.map(|text| membership_row(context, record, fact, text)));
    }
}

/// Builds a row. It has a higher priority if the failure names the nodes that it is about.
fn membership_row<N: Node>(
    context: &FailureContext<'_, N>,
    record: &FactRecord,
    fact: MemberFact,
    text: String,
) -> TimelineRow {
    let named = |node: NodeId| context.counterexample.violation.nodes.contains(&node);
    let operation = match fact {
        MemberFact::Believes { of, .. } => named(record.node) && named(of),
        _ => named(record.node),
    };
    let priority = if operation { RowPriority::Detail } else { RowPriority::Background };
    let at = Moment { order: record.order, time: record.time };
    TimelineRow {
        kind: RowKind::Fact,
        ..TimelineRow::cell(at, priority, TimelineColumn::Node(record.node), text)
    }
}

/// A belief in words: `believes n2 down`. Incarnation 0 is not printed.
fn belief_text(
    member: NodeId,
    generation: u64,
    standing: MemberStatus,
    incarnation: u64,
) -> String {
    let member = member_name(member, generation);
    let text = match standing {
        MemberStatus::Alive => format!("believes {member} alive again"),
        MemberStatus::Suspect => format!("suspects {member}"),
        MemberStatus::Down => format!("believes {member} down"),
    };
    if incarnation == 0 { text } else { format!("{text} (incarnation {incarnation})") }
}

/// A member's name: `n2`, or `n2.1` after it has joined again.
fn member_name(member: NodeId, generation: u64) -> String {
    if generation == 0 { member.to_string() } else { format!("{member}.{generation}") }
}
