//! Reads the histories of Jepsen's and Maelstrom's Kafka workload. A poll does not name the offsets
//! that it asked for, so the reader follows the position of each client.

use super::events::{Event, EventType};
use super::history_builder::{HistoryBuilder, not_running};
use super::names::KeyNames;
use super::steps::OTHER_STEPS;
use super::syntax::{Form, Kind, keyword};
use super::{Format, Options, Source, excerpt};
use crate::anomaly::{Finding, Names};
use crate::error::Error;
use crate::evidence::Evidence;
use crate::history::{NO_TIME, Operation, Outcome};
use crate::kafka::{Logs, Start};
use crate::spec::Spec;
use crate::spec::counter::{Counter, Total};
use std::collections::{BTreeMap, BTreeSet};

/// The history of a Kafka workload. As [`Names`], it makes explanations use the lines and words of
/// the file.
#[derive(Default)]
#[non_exhaustive]
pub struct RecordedLogs {
    /// The sends and polls.
    pub logs: Logs,
    /// For each operation, the line of its call and that of its answer, if it has one.
    pub lines: Vec<(usize, Option<usize>)>,
    /// Counts of the operations that send or poll.
    pub evidence: Evidence,
    /// Sentences about parts of the file that were skipped.
    pub notes: Vec<String>,
    keys: KeyNames,
    messages: KeyNames,
    /// The first operation with several steps.
    transaction: Option<usize>,
    /// The client and the moments of each operation.
    timings: Vec<Timing>,
}

/// An operation of which only the moments matter. Its key is its index in the file.
type Timing = Operation<Counter>;

impl RecordedLogs {
    fn precedes(&self, early: usize, late: usize) -> bool {
        let (early, late) = (&self.timings[early], &self.timings[late]);
        early.precedes(late) || early.precedes_in_session(late)
    }

    /// Checks the logs. A history with transactions can fail, but it cannot pass.
    #[must_use]
    pub fn check(&self) -> Finding {
        let precedes = |early, late| self.precedes(early, late);
        match (self.logs.check_in_order(&precedes, self), self.transaction) {
            (Finding::Holds, Some(index)) => Finding::Unknown(format!(
                "no send or poll is wrong, but the isolation of transactions on logs, such as {}, \
                 is not checked",
                self.operation(index)
            )),
            (finding, _) => finding,
        }
    }
}

impl Names for RecordedLogs {
    fn operation(&self, index: usize) -> String {
        // A JSON array may stand on a single line.
        match (&self.lines[..], self.lines[index]) {
            ([first, .., last], _) if first == last => format!("operation {}", index + 1),
            (_, (call, answer)) => format!("line {}", answer.unwrap_or(call)),
        }
    }

    fn key(&self, key: u64) -> String {
        self.keys.name(key).map_or_else(|| format!("k{key}"), |name| excerpt(&name))
    }

    fn value(&self, value: i64) -> String {
        let name = self.messages.name(value.cast_unsigned());
        name.map_or_else(|| value.to_string(), |name| excerpt(&name))
    }
}

/// Reads the history of a Kafka workload into memory.
///
/// # Errors
/// The source cannot be read, a line is invalid or does not belong to the workload, or the history
/// needs more than [`Options::memory`].
pub fn read_logs(mut source: Source<'_>, options: &Options) -> Result<RecordedLogs, Error> {
    let (format, mut events) = options.start(&source)?;
    if let Format::Hist | Format::Rows | Format::Awdit | Format::Plume = format {
        let why = format!("the format {format} cannot hold the workload kafka");
        return Err(source.error((1, why)));
    }
    let mut reader = LogEvents::default();
    while !source.is_done() {
        source.read_piece(&mut |text, last, line| {
            events.read(format, text, last, line, &mut |event| reader.add(event))
        })?;
        let names = reader.recorded.keys.bytes() + reader.recorded.messages.bytes();
        source.check_memory(reader.bytes + names, options)?;
    }
    let mut notes = events.notes();
    notes.extend(reader.timings.sort_by_time().map_err(|problem| source.error(problem))?);
    Ok(RecordedLogs { notes, ..reader.finish() })
}

/// Whether the event belongs to no other workload.
pub(super) fn is_log_event(event: &Event<'_>) -> bool {
    match event.f {
        "assign" | "subscribe" => true,
        "send" | "poll" | "txn" if event.value.kind() == Kind::List => {
            event.value.elements().next().is_some_and(|first| step(first).is_ok())
        }
        _ => false,
    }
}

/// Approximate memory of an operation and of a polled message until they are checked, in bytes.
const OPERATION_BYTES: u64 = 400;
const MESSAGE_BYTES: u64 = 50;

/// `[:send key message]`, or `[:poll]`. An answer has `[offset message]` for the message, and a map
/// from keys to lists of these after `:poll`.
enum LogStep<'a> {
    Send { key: Form<'a>, message: Form<'a> },
    Poll(Option<Form<'a>>),
}

fn step(form: Form<'_>) -> Result<LogStep<'_>, String> {
    let mut words = form.elements();
    let f = words.next().map(|f| keyword(f.raw()));
    match (f.as_deref(), words.next(), words.next(), words.next()) {
        (Some("send"), Some(key), Some(message), None) => Ok(LogStep::Send { key, message }),
        (Some("poll"), found, None, _) => Ok(LogStep::Poll(found.filter(|form| !form.is_nil()))),
        _ => Err("expected a step such as [:send :x 1] or [:poll]".to_owned()),
    }
}

fn steps<'a>(event: &Event<'a>) -> Result<Vec<LogStep<'a>>, String> {
    if event.value.kind() != Kind::List {
        return Err("expected a list of steps".to_owned());
    }
    event.value.elements().map(step).collect()
}

fn offset(form: Form<'_>) -> Result<u64, String> {
    let offset = form.number().ok().and_then(|number| number.try_into().ok());
    offset.ok_or_else(|| format!("expected an offset, not `{}`", excerpt(&form.name())))
}

/// A send or poll that has no answer yet.
struct Call {
    index: usize,
    /// The key and the message of each send, and `None` for each poll.
    steps: Vec<Option<(u64, i64)>>,
}

#[derive(Default)]
struct Client {
    /// Where the next poll of each key begins, if not at the committed offset.
    positions: BTreeMap<u64, Start>,
    /// Whether the server chooses its keys, so that a poll may begin anew at any time.
    is_subscribed: bool,
    /// The keys that it polls from their first messages on, as the final clients do.
    rewound: BTreeSet<u64>,
}

#[derive(Default)]
struct LogEvents {
    recorded: RecordedLogs,
    timings: HistoryBuilder<Counter>,
    calls: BTreeMap<i64, Call>,
    clients: BTreeMap<i64, Client>,
    polls: BTreeSet<usize>,
    /// The keys with acknowledged messages, and the number of operations at the latest of these.
    written: BTreeSet<u64>,
    written_until: usize,
    /// The operations that sent them.
    acknowledged: Vec<usize>,
    /// A poll that began after all acknowledgements, and found the end of all logs for a client that
    /// had read them from their beginnings.
    last_poll: Option<usize>,
    bytes: u64,
}

impl LogEvents {
    fn add(&mut self, event: &Event<'_>) -> Result<(), String> {
        match (event.f, event.kind) {
            ("send" | "poll" | "txn", EventType::Invoke) => self.add_call(event)?,
            ("send" | "poll" | "txn", _) => self.add_answer(event)?,
            ("assign" | "subscribe", EventType::Ok) => self.assign(event),
            ("assign" | "subscribe" | "crash", EventType::Invoke)
            | ("debug-topic-partitions", _) => {}
            ("assign" | "subscribe" | "crash", _) => self.forget_positions(event.process),
            (f, _) => {
                return Err(format!("this `{}` is no operation of the workload kafka", excerpt(f)));
            }
        }
        Ok(())
    }

    fn forget_positions(&mut self, process: i64) {
        if let Some(client) = self.clients.get_mut(&process) {
            client.positions.clear();
            client.rewound.clear();
        }
    }

    fn assign(&mut self, event: &Event<'_>) {
        let keys: BTreeSet<u64> =
            event.value.elements().map(|key| self.recorded.keys.key(key)).collect();
        let client = self.clients.entry(event.process).or_default();
        client.is_subscribed = event.f == "subscribe";
        client.positions.retain(|key, _| keys.contains(key) && event.f == "assign");
        client.rewound.clear();
        if event.rewinds {
            client.positions = keys.iter().map(|key| (*key, Start::Beginning)).collect();
            client.rewound = keys;
        }
    }

    fn add_call(&mut self, event: &Event<'_>) -> Result<(), String> {
        let RecordedLogs { lines, keys, messages, transaction, .. } = &mut self.recorded;
        let mut call = Call { index: lines.len(), steps: Vec::new() };
        for step in steps(event)? {
            call.steps.push(match step {
                LogStep::Send { key, message } => {
                    let pair = message.pair().filter(|_| event.is_interval);
                    let message = pair.map_or(message, |(_, message)| message);
                    Some((keys.key(key), messages.key(message).cast_signed()))
                }
                LogStep::Poll(_) => None,
            });
        }
        if call.steps.len() > 1 {
            transaction.get_or_insert(call.index);
        }
        lines.push((event.line, None));
        self.bytes += OPERATION_BYTES * call.steps.len().max(1) as u64;
        self.timings.start_event(event);
        self.timings.add_call(
            event.process,
            event.process,
            event.line,
            Total(call.index as u64),
        )?;
        self.calls.insert(event.process, call);
        Ok(())
    }

    fn add_answer(&mut self, event: &Event<'_>) -> Result<(), String> {
        let call = self.calls.remove(&event.process);
        let call = call.ok_or_else(|| not_running(event.process))?;
        let is_ok = event.kind == EventType::Ok;
        self.timings.start_event(event);
        if event.kind == EventType::Info {
            self.timings.abandon(event.process)?;
        } else {
            self.recorded.lines[call.index].1 = Some(event.line);
            self.timings
                .add_answer(event.process, if is_ok { Outcome::Ok(0) } else { Outcome::Refused })?;
        }
        // The value of a failed operation may also be any error message.
        let answers = if is_ok { steps(event)? } else { steps(event).unwrap_or_default() };
        if is_ok && answers.len() != call.steps.len() {
            return Err(OTHER_STEPS.to_owned());
        }
        let mut positions = BTreeMap::new();
        for (number, called) in call.steps.iter().enumerate() {
            match (*called, answers.get(number)) {
                (Some(sent), Some(&LogStep::Send { key, message })) if is_ok => {
                    self.acknowledge(event.process, call.index, sent, key, message)?;
                }
                (None, Some(LogStep::Poll(found))) if is_ok || found.is_some() => {
                    self.add_poll(event.process, call.index, *found, &mut positions)?;
                }
                _ if is_ok => return Err(OTHER_STEPS.to_owned()),
                (step, _) => self.add_failure(event.process, call.index, step, event.kind),
            }
        }
        self.recorded.evidence.add(call.steps.iter().all(Option::is_none), is_ok);
        let client = self.clients.entry(event.process).or_default();
        if is_ok && call.steps.contains(&None) {
            let is_at_end = positions.is_empty() && client.rewound.is_superset(&self.written);
            self.last_poll = (is_at_end && call.index >= self.written_until).then_some(call.index);
        }
        // A transaction that does not commit polls the same messages again.
        if is_ok && !client.is_subscribed {
            client.positions.extend(positions);
        }
        Ok(())
    }

    fn add_failure(
        &mut self,
        process: i64,
        index: usize,
        sent: Option<(u64, i64)>,
        end: EventType,
    ) {
        let Some((key, message)) = sent else {
            // The client may have moved on before it failed to commit its offsets.
            self.forget_positions(process);
            return self.recorded.logs.add_unanswered_poll();
        };
        let outcome = if end == EventType::Fail { Outcome::Refused } else { Outcome::Unknown };
        self.recorded.logs.add_send(index, None, key, message, outcome);
    }

    fn acknowledge(
        &mut self,
        process: i64,
        index: usize,
        (key, message): (u64, i64),
        answered_key: Form<'_>,
        answer: Form<'_>,
    ) -> Result<(), String> {
        let RecordedLogs { keys, messages, logs, lines, .. } = &mut self.recorded;
        let mut is_message = |form| messages.key(form).cast_signed() == message;
        let offset = match answer.pair() {
            _ if keys.key(answered_key) != key => return Err(OTHER_STEPS.to_owned()),
            Some((at, form)) if is_message(form) => Some(offset(at)?),
            _ if is_message(answer) => None,
            _ => return Err("the answer has another message than the call".to_owned()),
        };
        logs.add_send(index, Some(process.cast_unsigned()), key, message, Outcome::Ok(offset));
        self.written.insert(key);
        self.acknowledged.push(index);
        self.written_until = lines.len();
        self.last_poll = None;
        Ok(())
    }

    /// `positions` are those after the earlier polls of the same operation.
    fn add_poll(
        &mut self,
        process: i64,
        operation: usize,
        found: Option<Form<'_>>,
        positions: &mut BTreeMap<u64, Start>,
    ) -> Result<(), String> {
        const EXPECTED: &str = "expected the polled messages, such as {:x [[offset message]]}";
        self.polls.insert(operation);
        let Some(found) = found else { return Ok(()) };
        if found.kind() != Kind::Map {
            return Err(EXPECTED.to_owned());
        }
        let RecordedLogs { keys, messages, logs, .. } = &mut self.recorded;
        let client = self.clients.entry(process).or_default();
        for (key, pairs) in found.entries() {
            if pairs.kind() != Kind::List && !pairs.is_nil() {
                return Err(EXPECTED.to_owned());
            }
            let key = keys.key(key);
            let mut polled = Vec::with_capacity(pairs.len());
            for pair in pairs.elements() {
                let (at, message) = pair.pair().ok_or(EXPECTED)?;
                polled.push((offset(at)?, messages.key(message).cast_signed()));
            }
            let Some(&(offset, _)) = polled.last() else { continue };
            let start = positions.insert(key, Start::After { operation, offset });
            let start = start.or_else(|| client.positions.get(&key).copied());
            self.bytes += MESSAGE_BYTES * (polled.len() as u64 + 2);
            logs.add_poll(operation, key, start.unwrap_or(Start::Committed), polled);
        }
        Ok(())
    }

    fn finish(mut self) -> RecordedLogs {
        for (process, call) in std::mem::take(&mut self.calls) {
            self.recorded.evidence.add(call.steps.iter().all(Option::is_none), false);
            for step in call.steps {
                self.add_failure(process, call.index, step, EventType::Info);
            }
        }
        let mut timings = self.timings.into_recorded().history.operations;
        timings.sort_unstable_by_key(|timing| Counter::part(&timing.op));
        // The times may show that a send went on after the poll in the last lines.
        let is_last = |poll: usize| {
            let began = timings[poll].invoked;
            let is_earlier = |send: &usize| {
                timings[*send].is_known_before(&timings[poll]) || began.time == NO_TIME
            };
            self.acknowledged.iter().all(is_earlier)
        };
        let has_final_read = self.last_poll.is_some_and(is_last);
        self.recorded.timings = timings;
        if has_final_read {
            self.recorded.logs.add_final_read("The polls".to_owned(), self.polls);
        }
        self.recorded
    }
}
