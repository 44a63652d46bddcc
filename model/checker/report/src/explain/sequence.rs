//! The sequence diagram of a failure of an application: the requests and responses that belong to it, between the
//! faults and the log lines of their services. Its sentences state only what the record shows, and name no cause.

mod bad_replies;
mod operations;
mod selection;
#[cfg(test)]
mod tests;
mod text;
mod unfinished;

pub(super) use operations::describe_inner_requests;

use super::describe::format_count;
use super::entries::Priority;
use super::failure_context::FailureContext;
use super::full_run::node_name;
use super::layout::{printable, truncate};
use super::log_line::{is_access_line, is_warning};
use super::select_events::select_events;
use super::timeline::{RowPriority, RowShape};
use bad_replies::{BadReply, find_bad_replies};
use schism_core::fault::Fault;
use schism_core::node::Node;
use schism_core::schedule::Action;
use schism_history::history::Moment;
use schism_history::id::NodeId;
use schism_history::time::Time;
use schism_recording::own_note::OwnNote;
use schism_recording::trace::{ASSERTION_PROPERTY, EventKind, EventRecord, TEST_PROPERTY};
use schism_recording::traffic::{CONNECT, Call, LONG_ID_MIN, Leg, ReplyFault, words};
use selection::Selection;
use std::collections::BTreeSet;
use std::time::Duration;
use unfinished::{Unfinished, find_unfinished};

/// Maximum numbers of calls, of faults and restarts, and of log lines in a diagram.
const CALLS_MAX: usize = 9;
const EVENTS_MAX: usize = 6;
const LOG_LINES_MAX: usize = 3;
/// Maximum number of requests without a whole response. Later ones mostly follow from the first.
const UNFINISHED_MAX: usize = 3;
/// Maximum width of a message in a row, and in a sentence.
const ROW_WIDTH: usize = 110;
const QUOTE_WIDTH: usize = 70;
/// A message that takes longer is marked with the time of its arrival.
const PUNCTUAL_MAX: Duration = Duration::from_millis(50);

/// A sequence diagram.
pub(crate) struct Sequence {
    /// The services and the tests with their names, in the order of their first messages.
    pub lanes: Vec<(NodeId, String)>,
    pub rows: Vec<Row>,
    pub id: Option<String>,
    /// Sentences on lost responses, repeated requests and the last appearance of the id.
    pub findings: Vec<String>,
    /// A sentence on how the calls were chosen.
    pub caption: String,
}

pub(crate) struct Row {
    pub at: Moment,
    pub kind: RowKind,
    /// The sender and the receiver of a message, or twice the node of an event.
    pub ends: Option<[NodeId; 2]>,
    pub text: String,
    /// The things that are unusual about a message, such as `repeated`.
    pub marks: Vec<String>,
    pub is_lost: bool,
    pub priority: Priority,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RowKind {
    Request,
    Response,
    Log,
    Fault,
    Failure,
}

impl Row {
    fn event(at: Moment, kind: RowKind, node: Option<NodeId>, text: String) -> Row {
        let (ends, priority) = (node.map(|node| [node; 2]), Priority::Decisive);
        Row { at, kind, ends, text, marks: Vec::new(), is_lost: false, priority }
    }
}

impl Sequence {
    /// `None` if no call seems to belong to the failure.
    pub(crate) fn of<N: Node>(context: &FailureContext<'_, N>) -> Option<Sequence> {
        let (traffic, violation) =
            (&context.trace.remarks.processes.traffic, &context.counterexample.violation);
        let calls = calls_until_failure(context);
        let output = violation.explanation.split_once('\n').map_or("", |(_, output)| output);
        let blames_test =
            [TEST_PROPERTY, ASSERTION_PROPERTY].contains(&&*violation.failure.property);
        let name = |node| node_name(&context.counterexample.schedule, context.trace, node);
        let mut faults = fault_rows(context, &name);
        let mut unfinished = find_unfinished(calls, &context.trace.events, violation.at);
        unfinished.truncate(UNFINISHED_MAX);
        let mut selection = Selection::new(calls, output, blames_test);
        selection.add_unfinished(calls, unfinished.iter().map(|it| it.index));
        let bad_replies = find_bad_replies(calls, &context.trace.history.operations);
        selection.calls.extend(bad_replies.iter().flat_map(BadReply::calls));
        // A repetition that precedes all faults also occurs without them.
        let has_faults = context.counterexample.schedule.fault_count() > 0;
        if let Some(first) = faults.iter().map(|it| it.at).min().filter(|_| has_faults) {
            selection.repeats.retain(|repeat, earlier| {
                let sent = calls[*repeat].request.sent;
                sent > first || !calls[*earlier].has_succeeded_by(sent)
            });
        }
        // The timeline explains the operations of a `client`, but lacks the retries between services.
        let has_client = !context.trace.history.operations.is_empty() && !blames_test;
        if selection.calls.is_empty()
            || (has_client && selection.repeats.is_empty() && bad_replies.is_empty())
        {
            return None;
        }
        let builder =
            Builder { calls, selection, unfinished, bad_replies, name: &name, until: violation.at };
        let shown = builder.shown_calls();
        let mut rows = Vec::from_iter(shown.iter().flat_map(|index| builder.rows_of(*index)));
        let mut seen = BTreeSet::new();
        let nodes = rows.iter().filter_map(|row| row.ends).flatten().filter(|it| seen.insert(*it));
        let mut lanes = Vec::from_iter(nodes.map(|node| (node, name(node))));
        lanes.sort_by_key(|(node, _)| node.0 <= context.counterexample.schedule.nodes);
        // The faults that are nearest to the marked messages, or else to any.
        faults.sort_by_key(|fault| {
            rows.iter()
                .map(|it| (it.marks.is_empty(), it.at.time.0.abs_diff(fault.at.time.0)))
                .min()
        });
        faults.truncate(EVENTS_MAX);
        // A log line mostly precedes the messages of its event.
        rows.splice(..0, builder.log_rows(&context.trace.events, &rows, &seen));
        rows.extend(faults);
        rows.sort_by_key(|row| (row.at.time, row.at.order));
        let end = Moment { order: u64::MAX, time: violation.at };
        rows.push(Row::event(end, RowKind::Failure, None, format!("✗ {}", violation.headline)));
        let findings = builder.findings(&context.trace.events);
        let caption = builder.caption(shown.len(), traffic.omitted);
        Some(Sequence { lanes, rows, id: builder.selection.id, findings, caption })
    }

    /// The positions of the lanes of a row, if it has any.
    pub(crate) fn lanes_of(&self, row: &Row) -> Option<[usize; 2]> {
        let [from, to] = row.ends?.map(|node| self.lanes.iter().position(|lane| lane.0 == node));
        Some([from?, to?])
    }
}

/// The calls that began until the failure.
fn calls_until_failure<'a, N: Node>(context: &FailureContext<'a, N>) -> &'a [Call] {
    let calls = &context.trace.remarks.processes.traffic.calls;
    &calls[..calls.partition_point(|it| it.request.sent.time <= context.failure_time())]
}

/// The faults, exits and restarts of the run.
fn fault_rows<N: Node>(
    context: &FailureContext<'_, N>,
    name: &dyn Fn(NodeId) -> String,
) -> Vec<Row> {
    let is_fault = |step: usize| match &context.counterexample.schedule.steps[step].action {
        Action::Fault(Fault::Run { .. } | Fault::Intercept(_)) => false,
        action => matches!(action, Action::Fault(_)) && context.trace.steps[step].took_effect,
    };
    let rows = select_events(context).0.into_iter();
    let rows =
        rows.filter(|row| row.step.map_or(row.priority == RowPriority::NodeChange, is_fault));
    let mut rows = Vec::from_iter(rows.filter_map(|row| {
        let node = row.nodes().next();
        let text = match &row.shape {
            RowShape::Across(text) => text.clone(),
            RowShape::Cells(cells, None) => {
                format!(
                    "{} {}",
                    name(node?),
                    cells.first()?.text.trim_start_matches(['✗', '▲', ' '])
                )
            }
            _ => return None,
        };
        Some(Row::event(row.at, RowKind::Fault, node, text))
    }));
    // A step `intercept` acts later than it runs, and leaves a note then.
    let notes = &context.trace.remarks.notes;
    rows.extend(context.records().filter_map(|record| match &record.kind {
        EventKind::Note(text) if record.at.time <= context.failure_time() => {
            notes.iter().find(|(_, note)| note.starts_with(text))?;
            Some(Row::event(record.at, RowKind::Fault, Some(record.node?), text.clone()))
        }
        _ => None,
    }));
    rows
}

struct Builder<'a> {
    /// The calls that began until the failure.
    calls: &'a [Call],
    selection: Selection,
    unfinished: Vec<Unfinished>,
    bad_replies: Vec<BadReply>,
    name: &'a dyn Fn(NodeId) -> String,
    until: Time,
}

impl Builder<'_> {
    /// If there are too many, the first ones of these: lost and missing responses, repeats, the last call, the last writes.
    fn shown_calls(&self) -> Vec<usize> {
        let Selection { calls, repeats, .. } = &self.selection;
        let marked = calls.iter().copied().filter(|it| self.calls[*it].has_lost_response()).take(2);
        let marked = marked.chain(self.unfinished.iter().map(|it| it.index));
        let marked = marked.chain(self.bad_replies.iter().flat_map(BadReply::calls));
        let marked =
            marked.chain(repeats.iter().take(2).flat_map(|(repeat, first)| [*first, *repeat]));
        let kept =
            BTreeSet::from_iter(marked.chain(calls.first().copied()).chain(calls.last().copied()));
        let mut shown = Vec::from_iter(calls.iter().rev().copied());
        shown.sort_by_key(|index| (!kept.contains(index), !self.calls[*index].may_write()));
        shown.truncate(CALLS_MAX);
        shown.sort_unstable();
        shown
    }

    /// The start of a text, and the part with the id.
    fn excerpt(&self, text: &str, width: usize) -> String {
        let short = truncate(text, width);
        let id = self.selection.id.as_deref().filter(|id| !short.contains(id));
        match id.and_then(|id| text.find(id)) {
            Some(at) => {
                truncate(&format!("{} {}", truncate(&text[..at], width / 2), &text[at..]), width)
            }
            None => short,
        }
    }

    fn quote(&self, call: &Call) -> String {
        format!("`{}`", self.excerpt(&call.request.content.text, QUOTE_WIDTH))
    }

    fn rows_of(&self, index: usize) -> Vec<Row> {
        let call = &self.calls[index];
        let legs = call.legs().filter(|(_, leg)| leg.sent.time <= self.until);
        let is_unfinished = self.unfinished.iter().any(|it| it.index == index);
        let kinds = [(RowKind::Request, "request lost"), (RowKind::Response, "response lost")];
        let mut rows = Vec::from_iter(legs.zip(kinds).map(|((ends, leg), (kind, lost))| {
            let fate = match leg.arrived {
                None if call.kind == CONNECT => Some("no connection".to_owned()),
                None if leg.is_dropped => Some(lost.to_owned()),
                // Its sender may have given it up.
                None if self.until.since(leg.sent.time) > PUNCTUAL_MAX => {
                    Some("not delivered".to_owned())
                }
                None => Some("in flight".to_owned()),
                Some(_) if is_unfinished && kind == RowKind::Response => {
                    Some("cut short".to_owned())
                }
                Some(_) if leg.is_partial() => Some("arrives in part".to_owned()),
                Some(at) if at.time.since(leg.sent.time) > PUNCTUAL_MAX => {
                    Some(format!("arrives at {}", at.time))
                }
                Some(_) => None,
            };
            let has_id = self.selection.id.as_ref().is_some_and(|id| leg.content.text.contains(id));
            let is_telling = kind == RowKind::Request || call.is_error() || has_id;
            let width = if is_telling { ROW_WIDTH } else { ROW_WIDTH / 3 };
            let (text, marks) = (self.excerpt(&leg.content.text, width), Vec::from_iter(fate));
            let is_relevant =
                (has_id && call.may_write()) || self.selection.equal_answers.contains(&index);
            let priority = if is_relevant { Priority::Relevant } else { Priority::Routine };
            let (ends, is_lost) = (Some(ends), leg.is_lost());
            Row { at: leg.sent, kind, ends, text, marks, is_lost, priority }
        }));
        if self.selection.repeats.contains_key(&index) {
            rows[0].marks.insert(0, "repeated".to_owned());
        }
        let is_injected = matches!(call.fault, Some(ReplyFault::Refused | ReplyFault::Replaced(_)));
        if let Some(response) = rows.get_mut(1).filter(|_| is_injected || call.is_error()) {
            response.marks.push(if is_injected { "injected" } else { "error" }.to_owned());
        }
        if rows.len() == 1
            && (call.expects_response() || is_unfinished)
            && call.request.arrived.is_some()
        {
            let is_cut = matches!(call.fault, Some(ReplyFault::Truncated(1..)));
            rows[0]
                .marks
                .push(if is_cut { "response cut short" } else { "no response" }.to_owned());
        }
        for row in rows.iter_mut().filter(|row| !row.marks.is_empty()) {
            row.priority = Priority::Decisive;
        }
        rows
    }

    /// The lines with the id, and the last error that a program has printed right before its end.
    fn log_rows(
        &self,
        events: &[EventRecord],
        messages: &[Row],
        nodes: &BTreeSet<NodeId>,
    ) -> Vec<Row> {
        let start = messages.iter().map(|row| row.at.time).min().unwrap_or_default();
        let events = events.iter().rev().filter(|it| (start..=self.until).contains(&it.at.time));
        let (mut rows, mut ended) = (Vec::new(), None);
        for EventRecord { at, node, kind, .. } in
            events.filter(|it| it.node.is_some_and(|id| nodes.contains(&id)))
        {
            match kind {
                EventKind::Down(_) => ended = Some((node, *at)),
                EventKind::Log { level, text, .. }
                    if OwnNote::of(kind) != Some(OwnNote::Kernel) =>
                {
                    let is_error = is_warning(level, text)
                        || ["Error", "Exception"].iter().any(|it| text.contains(it));
                    let end = ended.take_if(|end| is_error && end.0 == node).map(|end| end.1);
                    let end = end.filter(|end| end.time.since(at.time) <= PUNCTUAL_MAX);
                    let id = self.selection.id.as_deref();
                    let id = id.filter(|id| {
                        is_error || (id.len() >= LONG_ID_MIN && !is_access_line(text))
                    });
                    if end.is_some() || words(text).any(|word| Some(word) == id) {
                        let text = self.excerpt(&printable(text), ROW_WIDTH);
                        rows.push(Row::event(
                            end.unwrap_or(*at),
                            RowKind::Log,
                            *node,
                            format!("prints: {text}"),
                        ));
                    }
                }
                _ => {}
            }
        }
        rows.reverse();
        // The last line mostly says how a series of attempts has ended.
        if let omitted @ 1.. = rows.len().saturating_sub(LOG_LINES_MAX) {
            rows.drain(LOG_LINES_MAX - 1..rows.len() - 1);
            let last = &mut rows[LOG_LINES_MAX - 1].text;
            *last = format!("[after {}] {last}", format_count(omitted as u64, "more line"));
        }
        rows
    }

    fn findings(&self, events: &[EventRecord]) -> Vec<String> {
        if !self.bad_replies.is_empty() {
            let describe = |it: &BadReply| it.describe(self.calls, self.name, QUOTE_WIDTH);
            return self.bad_replies.iter().map(describe).collect();
        }
        let firsts = BTreeSet::from_iter(self.selection.repeats.values().copied());
        let is_repeated = |it: &&Unfinished| firsts.contains(&it.index);
        let unfinished = self.unfinished.iter().filter(|it| !is_repeated(it));
        // A service's request says more than that of a test, which often only waits for it.
        let unfinished = unfinished.min_by_key(|it| self.calls[it.index].test.is_some());
        let unfinished =
            unfinished.map(|it| it.describe(self.calls, events, self.name, QUOTE_WIDTH));
        // A test that tries again after an error says nothing about the failure.
        let is_telling = |first: &&usize| {
            let call = &self.calls[**first];
            unfinished.is_none() || call.test.is_none() || !call.has_whole_response()
        };
        let repeats = firsts.iter().filter(is_telling).take(2);
        let mut findings = Vec::from_iter(repeats.map(|it| self.describe_repeat(*it, events)));
        if findings.is_empty() {
            let mut calls = self.selection.calls.iter().map(|index| &self.calls[*index]);
            findings.extend(calls.find(|call| call.has_lost_response()).map(|call| {
                let [client, server] = [call.client, call.server].map(self.name);
                format!(
                    "{server} got {} from {client}, but its response was lost.",
                    self.quote(call)
                )
            }));
            findings.extend(self.describe_last_appearance(events));
        }
        findings.extend(unfinished.filter(|_| findings.len() < 2));
        findings
    }

    /// A sentence on the first end of a node in a period, with a space before it. Empty if there is none.
    fn describe_end(
        &self,
        events: &[EventRecord],
        node: NodeId,
        after: Moment,
        until: Time,
    ) -> String {
        let mut own = events
            .iter()
            .filter(|it| it.node == Some(node) && it.at >= after && it.at.time <= until);
        let end = own.find_map(|record| match record.kind {
            EventKind::Down(how) => {
                Some(format!(" At {}, {} {how}.", record.at.time, (self.name)(node)))
            }
            _ => None,
        });
        end.unwrap_or_default()
    }

    fn describe_repeat(&self, first: usize, events: &[EventRecord]) -> String {
        let repeats = self.selection.repeats.iter().filter(|(_, of)| **of == first);
        let attempts = Vec::from_iter(
            [first].into_iter().chain(repeats.map(|it| *it.0)).map(|it| &self.calls[it]),
        );
        let (call, second) = (attempts[0], attempts[1].request.sent);
        let servers = BTreeSet::from_iter(attempts.iter().map(|it| (self.name)(it.server)));
        let arrivals =
            attempts.iter().filter(|it| it.request.arrived.is_some_and(|at| at.time <= self.until));
        let outcome = match &call.response {
            _ if call.request.arrived.is_none() => "The first request never arrived".to_owned(),
            None if !call.expects_response() => "The first request arrived".to_owned(),
            None => "The first request got no response".to_owned(),
            Some(leg @ Leg { content, arrived, .. }) => {
                let fate = match arrived {
                    None if call.has_lost_response() => "was lost",
                    Some(at) if *at <= second && leg.is_partial() => "arrived only in part",
                    Some(at) if *at <= second => "had arrived before the second request",
                    _ => "had not arrived by the second request",
                };
                format!(
                    "The first response, `{}`, {fate}",
                    truncate(&content.text, QUOTE_WIDTH / 2)
                )
            }
        };
        let ends = [call.server, call.client]
            .map(|it| self.describe_end(events, it, call.request.sent, second.time));
        // Other test commands may have sent the same request, and are not counted.
        let sender =
            if call.test.is_some() { "A test".to_owned() } else { (self.name)(call.client) };
        format!(
            "{sender} sent {} {}, and {} got it {}. {outcome}.{}",
            self.quote(call),
            format_count(attempts.len() as u64, "time"),
            Vec::from_iter(servers).join(" and "),
            format_count(arrivals.count() as u64, "time"),
            ends.concat(),
        )
    }

    /// Says how far the id has come between the services.
    fn describe_last_appearance(&self, events: &[EventRecord]) -> Option<String> {
        let id = self.selection.id.as_deref().filter(|_| self.selection.is_id_named)?;
        let calls = self.calls.iter().filter(|call| call.test.is_none() && call.may_write());
        let legs = calls.flat_map(|call| call.legs().map(move |(ends, leg)| (call, ends, leg)));
        let legs = legs.filter(|(.., leg)| leg.content.has(id) && leg.sent.time <= self.until);
        let (call, ends, leg) = legs.clone().max_by_key(|(.., leg)| leg.sent)?;
        let [from, to] = ends.map(self.name);
        let (place, fate) = match (ends[0] == call.client, leg.is_lost()) {
            (true, true) => ("", ", which never arrived"),
            (true, false) if call.is_error() => ("", ", which failed"),
            (true, false) => ("", ""),
            (false, true) => ("the lost response to ", ""),
            (false, false) => ("the response to ", ""),
        };
        let fetches = legs.filter(|(call, [_, to], leg)| {
            [call.client, *to] == [ends[0]; 2] && leg.arrived.is_some()
        });
        let origin = fetches.map(|(call, ..)| call).rfind(|call| !call.request.content.has(id));
        let origin = origin.map(|call| {
            format!(
                "{from} got `{id}` from {} with {}. ",
                (self.name)(call.server),
                self.quote(call)
            )
        });
        Some(format!(
            "{}Apart from reads and tests, `{id}` was last seen going from {from} to {to}, in {place}{}{fate}.{}",
            origin.unwrap_or_default(),
            self.quote(call),
            ends.map(|node| self.describe_end(events, node, call.request.sent, self.until))
                .concat()
        ))
    }

    fn caption(&self, shown: usize, omitted: u64) -> String {
        let choice = match (&self.selection.id, self.selection.is_id_named) {
            (Some(id), true) => format!("around `{id}`, which the failure names"),
            (Some(id), false) => format!("around `{id}`, whose request went wrong"),
            (None, _) => "chosen from those that went wrong and the last ones of tests; the failure names no id of the traffic".to_owned(),
        };
        let mut gap = String::from(if omitted > 0 { " The earliest were not kept." } else { "" });
        if self.calls.iter().any(|it| !it.expects_response() && !it.request.content.has_data()) {
            gap += " Some could not be decoded.";
        }
        format!(
            "{shown} of {}: {choice}.{gap}",
            format_count(self.calls.len() as u64 + omitted, "request")
        )
    }
}
