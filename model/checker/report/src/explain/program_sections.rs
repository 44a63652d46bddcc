//! The sections that only a report on programs has: what clients sent, the output and the traffic that matter
//! most, and what was tested.

use super::describe::format_count;
use super::entries::{Entry, Priority, Report, Row};
use super::exchanges::{QuotedExchange, quoted_exchanges};
use super::failure_context::{FailureContext, may_be_hang};
use super::full_run::node_name;
use super::layout::{fold, label_lines, labelled, printable, truncate, wrap};
use super::program_activity::{Activity, ProgramActivity};
use super::select_events::select_events;
use super::sequence::Sequence;
use super::topic::ReportTopic;
use schism_core::node::Node;
use schism_core::warning::{Warning, WarningKind};
use schism_history::id::NodeId;
use schism_history::time::Time;
use schism_recording::trace::EventKind;

/// Maximum number of exchanges in a text.
const EXCHANGES_MAX: usize = 16;
/// Maximum number of the events in a text that only the failing run has.
const DIFFERENCES_MAX: usize = 6;
/// Maximum number of rows with traffic and output. It is half of this if a comparison shows the output.
const ACTIVITY_MAX: usize = 6;
/// Number of these rows that an abridged report prefers.
const ACTIVITY_KEPT: usize = 3;
/// The width of a row before its text.
const ROW_MARGIN: usize = 14;

/// Adds the paragraph below the timeline, if the nodes are programs.
pub(super) fn add_evidence<N: Node>(
    report: &mut Report,
    context: &FailureContext<'_, N>,
    columns: usize,
) {
    if context.trace.remarks.programs.is_none() {
        return;
    }
    let row = |time: Time, text: &str, priority, quotes_program| {
        let line = truncate(&format!("{:>12}  {text}", time.to_string()), columns);
        Row { quotes_program, ..Row::new(priority, vec![line]) }
    };
    let entry = |topic: ReportTopic, text: &str| {
        Entry::new(topic, labelled(topic.label(), text, usize::MAX))
    };
    let earlier_entries = report.entries.len();
    report.add(ReportTopic::Sent, exchange_lines(quoted_exchanges(context)));
    if let Some(comparison) = &context.comparison {
        // Only the output of programs is decisive in a comparison.
        let rows = comparison.examples(context, DIFFERENCES_MAX).into_iter();
        let rows = rows.map(|(time, text, priority)| {
            row(time, &text, priority, priority == Priority::Decisive)
        });
        report
            .add_entry(entry(ReportTopic::Compared, &comparison.describe(context)).with_rows(rows));
    }
    let rows = activity_rows(context, columns - ROW_MARGIN);
    let name = |node| node_name(&context.counterexample.schedule, context.trace, node);
    if let Some(counts) = describe_record(context) {
        let text = if rows.is_empty() { counts } else { counts + ", among them:" };
        let rows = rows.into_iter().map(|(time, text, activity)| {
            let priority = match activity.rank {
                _ if activity.is_reaction => Priority::Decisive,
                0..ACTIVITY_KEPT => Priority::Relevant,
                _ => Priority::Routine,
            };
            let mut row = row(time, &text, priority, activity.is_program_output());
            // The field that differs can be anywhere in the message.
            if activity.has_named_value && priority != Priority::Routine {
                let whole = activity.describe(2 * (columns - ROW_MARGIN), name);
                let mut lines = wrap(&whole, columns - ROW_MARGIN).into_iter();
                row.lines = Vec::from_iter(
                    lines.next().map(|it| format!("{:>12}  {it}", time.to_string())),
                );
                row.lines.extend(lines.map(|line| format!("{:ROW_MARGIN$}{line}", "")));
            }
            row
        });
        report.add_entry(entry(ReportTopic::Recorded, &text).with_rows(rows));
    }
    if report.entries.len() > earlier_entries {
        report.add_blank_line();
    }
}

fn exchange_lines(exchanges: Vec<QuotedExchange>) -> Vec<String> {
    let describe = |QuotedExchange { client, node, sent, received, error }| {
        let node = node.map(|node| format!(" to {node}")).unwrap_or_default();
        let received = received.map(|text| format!(" ⇒ {text}")).unwrap_or_default();
        let error = error.map(|text| format!(" ✗ {text}")).unwrap_or_default();
        format!("{client}{node}: {sent}{received}{error}")
    };
    let mut texts: Vec<String> = exchanges.into_iter().map(describe).collect();
    if texts.len() > EXCHANGES_MAX {
        let omitted = texts.len() - EXCHANGES_MAX;
        let gap = format!("⋮ {}", format_count(omitted as u64, "more request"));
        texts.splice(EXCHANGES_MAX / 2..EXCHANGES_MAX / 2 + omitted, [gap]);
    }
    label_lines("sent", texts.iter().flat_map(|text| fold(text)))
}

/// The messages that matter most, each in at most `width` columns. Also the log lines, unless a comparison has
/// found better ones. Warnings that follow a fault are included in either case.
pub(crate) fn notable_activity<N: Node>(
    context: &FailureContext<'_, N>,
    width: usize,
) -> Vec<(Time, String)> {
    activity_rows(context, width).into_iter().map(|(time, text, _)| (time, text)).collect()
}

/// Like [`notable_activity`], with the activity that each row describes.
fn activity_rows<N: Node>(
    context: &FailureContext<'_, N>,
    width: usize,
) -> Vec<(Time, String, Activity)> {
    let activity = ProgramActivity::find(context, &select_events(context).0);
    // A sequence diagram has the messages that belong to the failure.
    let activity = if Sequence::of(context).is_some() { activity.only_output() } else { activity };
    let name = |node| node_name(&context.counterexample.schedule, context.trace, node);
    let has_differences = context.comparison.as_ref().is_some_and(|it| !it.only_failing.is_empty());
    let reactions = activity.reaction_count();
    let (activity, count) = match has_differences {
        true => (activity.only_traffic(), ACTIVITY_MAX / 2 + reactions),
        false => (activity, ACTIVITY_MAX),
    };
    let rows =
        activity.notable(count).into_iter().map(|(time, it)| (time, it.describe(width, name), it));
    rows.collect()
}

/// The numbers of messages and log lines until the failure; `None` if there are none.
fn describe_record<N: Node>(context: &FailureContext<'_, N>) -> Option<String> {
    let records = || context.records().filter(|record| record.at.time <= context.failure_time());
    let messages = records().filter(|it| matches!(it.kind, EventKind::Sent { .. })).count();
    let lines = records().filter(|it| matches!(it.kind, EventKind::Log { .. })).count();
    let counts = [(messages, "message"), (lines, "log line")].into_iter();
    let counts = counts.filter(|(count, _)| *count > 0);
    let counts: Vec<String> =
        counts.map(|(count, noun)| format_count(count as u64, noun)).collect();
    (!counts.is_empty()).then(|| counts.join(" and "))
}

/// Adds the warnings about processes that preceded the failure, such as uncaught exceptions. Those of the failing
/// service come first.
pub(super) fn add_process_warnings<N: Node>(report: &mut Report, context: &FailureContext<'_, N>) {
    use WarningKind::{BusyLoop, Deadlock, Exception, ForcedStop, HalfOpen, HiddenCrash};
    let (violation, failing) = (&context.counterexample.violation, context.failing_nodes());
    let is_hang = may_be_hang(&violation.failure);
    let is_relevant = |warning: &&Warning| match warning.kind {
        _ if violation.explanation.contains(&warning.text) => false,
        Exception | HiddenCrash | ForcedStop => warning.at.is_some_and(|at| at <= violation.at),
        // A survey finds these only at the end.
        BusyLoop | Deadlock | HalfOpen => is_hang,
        _ => false,
    };
    let mut warnings = Vec::from_iter(context.trace.remarks.warnings.iter().filter(is_relevant));
    warnings.sort_by_key(|warning| !failing.contains(&warning.node));
    for Warning { kind, node, text, .. } in warnings {
        let name = node_name(&context.counterexample.schedule, context.trace, *node);
        report.add_labelled(ReportTopic::Warning, &printable(&format!("{kind}: {name} {text}")), 3);
    }
}

/// Adds the places where threads wait, if the system made no progress. A dependency is left out, unless it has left a
/// request without a response.
pub(super) fn add_waiting_threads<N: Node>(report: &mut Report, context: &FailureContext<'_, N>) {
    let (failure, remarks) = (&context.counterexample.violation.failure, &context.trace.remarks);
    if !failure.is_about_progress() || !may_be_hang(failure) {
        return;
    }
    let failing = context.failing_nodes();
    let owes_response = |node: NodeId| {
        let last = remarks.processes.traffic.calls.iter().rfind(|call| call.server == node);
        last.is_some_and(|call| {
            call.expects_response()
                && call.response.is_none()
                && call.request.arrived
                    > remarks.processes.life_changes.last().map(|change| change.at)
        })
    };
    for (node, text) in &remarks.ending.waiting_threads {
        if !context.is_dependency(*node, &failing) || owes_response(*node) {
            let name = node_name(&context.counterexample.schedule, context.trace, *node);
            report.add_labelled(ReportTopic::Waiting, &format!("{name}: {text}"), usize::MAX);
        }
    }
}

/// The programs, their commands and the client, each with a label. A label that would repeat is empty.
pub(crate) fn tested<N: Node>(context: &FailureContext<'_, N>) -> Vec<(&'static str, String)> {
    let settings = context.trace.remarks.programs.iter().flat_map(|programs| &programs.settings);
    settings.chain(&context.programs).map(|(label, text)| (*label, printable(text))).collect()
}

pub(super) fn add_tested<N: Node>(report: &mut Report, context: &FailureContext<'_, N>) {
    for (label, text) in tested(context) {
        report.add(ReportTopic::of_key(label), label_lines(label, fold(&text)));
    }
}
