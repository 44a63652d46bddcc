//! The data of a page besides its diagram: what was tested, what clients sent, the differences from a passing
//! run, and the list of events that a reader can filter and search.

use super::json::{Json, object};
use crate::explain::exchanges::quoted_exchanges;
use crate::explain::failure_context::FailureContext;
use crate::explain::full_run::{EventPrinter, test_messages};
use crate::explain::log_line::pattern;
use crate::explain::program_sections::{notable_activity, tested};
use crate::explain::sequence::{RowKind, Sequence};
use schism_core::node::Node;
use schism_history::time::Time;
use schism_recording::trace::{EventKind, EventRecord, Trace};
use std::collections::BTreeMap;

/// Maximum number of exchanges. The last ones are shown.
const EXCHANGES_MAX: usize = 200;
/// Maximum number of the events beside the diagram that only the failing run has.
const DIFFERENCES_MAX: usize = 9;
/// Maximum width of a message or a log line beside the diagram.
const ROW_WIDTH: usize = 160;
/// The list has the last events of each kind, up to these numbers. Those that only the failing run has count
/// separately.
const LOG_LINES_MAX: usize = 2_000;
const OTHER_EVENTS_MAX: usize = 500;
/// The same for the events of a node that differ only in numbers, so that a flood leaves room for the others.
const SIMILAR_MAX: usize = 100;

fn rows_json(rows: Vec<(Time, String)>) -> Json {
    Json::list(rows.into_iter().map(|(time, text)| vec![time.to_string(), text]))
}

/// Null unless the nodes are programs.
pub(super) fn programs_json<N: Node>(context: &FailureContext<'_, N>) -> Json {
    let Some(programs) = &context.trace.remarks.programs else { return Json::Null };
    let tested = tested(context).into_iter().map(|(label, text)| vec![label.to_owned(), text]);
    let exchanges = quoted_exchanges(context);
    let omitted = exchanges.len().saturating_sub(EXCHANGES_MAX);
    let exchanges = exchanges.into_iter().skip(omitted).map(|exchange| {
        object! {
            client: exchange.client.to_string(),
            node: exchange.node.map(|node| node.to_string()),
            sent: exchange.sent,
            received: exchange.received,
            error: exchange.error,
        }
    });
    object! {
        tested: Json::list(tested),
        exchanges: Json::list(exchanges),
        omitted_exchanges: (omitted > 0).then_some(omitted),
        notable: rows_json(notable_activity(context, ROW_WIDTH)),
        caveats: programs.caveats.join(" "),
    }
}

pub(super) fn sequence_json<N: Node>(context: &FailureContext<'_, N>) -> Json {
    let Some(sequence) = Sequence::of(context) else { return Json::Null };
    let rows = Json::list(sequence.rows.iter().map(|row| {
        let kind = match row.kind {
            RowKind::Request => "request",
            RowKind::Response => "response",
            RowKind::Log => "printed",
            RowKind::Fault => "injected",
            RowKind::Failure => "failure",
        };
        object! {
            time: row.at.time.to_string(),
            kind: kind,
            lanes: sequence.lanes_of(row).map(Vec::from),
            text: row.text.as_str(),
            marks: row.marks.clone(),
            lost: row.is_lost.then_some(true),
        }
    }));
    let Sequence { lanes, id, findings, caption, .. } = sequence;
    let names = Json::list(lanes.into_iter().map(|(_, name)| name));
    object! { names: names, rows: rows, id: id, findings: findings, caption: caption }
}

pub(super) fn comparison_json<N: Node>(context: &FailureContext<'_, N>) -> Json {
    let Some(comparison) = &context.comparison else { return Json::Null };
    let examples = comparison.examples(context, DIFFERENCES_MAX).into_iter();
    let examples = rows_json(Vec::from_iter(examples.map(|(time, text, _)| (time, text))));
    object! { text: comparison.describe(context), examples: examples }
}

/// Returns whether a page shows an event. It shows the details of the log only if the nodes log nothing else.
pub(super) fn event_filter<N: Node>(
    printer: &EventPrinter<'_, N>,
    trace: &Trace<N>,
) -> impl Fn(&EventRecord) -> bool {
    let is_detail = |record: &EventRecord| {
        matches!(record.kind, EventKind::Log { level: "DEBUG" | "TRACE", .. })
    };
    let mut lines = trace.events.iter().filter(|it| matches!(it.kind, EventKind::Log { .. }));
    let logs_more = lines.any(|record| !is_detail(record));
    move |record| !(printer.is_idle(record) || logs_more && is_detail(record))
}

/// The word by which the list is filtered; `None` if it has no such events.
const fn kind_word(kind: &EventKind) -> Option<&'static str> {
    Some(match kind {
        EventKind::Log { .. } => "log",
        EventKind::Sent { .. } | EventKind::Lost { .. } => "message",
        EventKind::FileOperation(_) | EventKind::Wrote(..) | EventKind::Synced(_) => "file",
        EventKind::Delivered { .. } | EventKind::Timer(_) => return None,
        _ => "other",
    })
}

/// The events until the failure. Each is a list: time, node, kind, text, and whether only the failing run has it.
pub(super) fn record_json<N: Node>(context: &FailureContext<'_, N>) -> Json {
    let printer = EventPrinter::new(&context.counterexample.schedule, context.trace);
    let is_shown = event_filter(&printer, context.trace);
    let mut counts: BTreeMap<(&str, bool), usize> = BTreeMap::new();
    let mut similar: BTreeMap<_, usize> = BTreeMap::new();
    let (mut events, mut omitted) = (Vec::new(), 0_usize);
    let of_tests = test_messages(context.counterexample.schedule.nodes, context.trace);
    let mut records = Vec::from_iter(context.records().chain(&of_tests).enumerate());
    if !of_tests.is_empty() {
        records.sort_by_key(|(_, record)| record.at.order);
    }
    for (index, record) in records.into_iter().rev() {
        let kind = if index < context.trace.events.len() {
            kind_word(&record.kind)
        } else {
            Some("message")
        };
        let is_listed = record.at.time <= context.failure_time() && is_shown(record);
        let Some(kind) = kind.filter(|_| is_listed) else { continue };
        let is_marked = context.comparison.iter().any(|it| it.only_failing.contains(&index));
        let count = counts.entry((kind, is_marked)).or_default();
        if *count == if kind == "log" { LOG_LINES_MAX } else { OTHER_EVENTS_MAX } {
            omitted += 1;
            continue;
        }
        let text = printer.describe(record.node, &record.kind);
        let repeats = similar.entry((record.node, pattern(&text))).or_default();
        *repeats += 1;
        if *repeats > SIMILAR_MAX {
            omitted += 1;
            continue;
        }
        *count += 1;
        let node = record.node.map(|node| printer.name(node)).unwrap_or_default();
        let texts = [record.at.time.to_string(), node, kind.to_owned(), text].map(Json::from);
        events.push(Json::list(texts.into_iter().chain(is_marked.then_some(Json::Bool(true)))));
    }
    events.reverse();
    object! { events: events, omitted: (omitted > 0).then_some(omitted) }
}
