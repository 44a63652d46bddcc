//! Chooses the traffic and the output of programs that a report shows below its timeline.
//!
//! Programs report no facts, so only their packets and their log say why a run failed. There are far too many of
//! both. Between two rows of the timeline, one row stands for all messages of a link that had the same fate, and one for
//! all similar lines of a node. These rows are ranked, and a report takes the first ones.

use super::failure_context::FailureContext;
use super::layout::{printable, truncate, width};
use super::log_line::{is_access_line, is_warning, pattern, shorten_line};
use super::timeline::{RowKind, RowShape, TimelineRow};
use schism_core::node::Node;
use schism_core::schedule::Action;
use schism_history::history::{Moment, Outcome};
use schism_history::id::NodeId;
use schism_history::time::Time;
use schism_recording::own_note::OwnNote;
use schism_recording::trace::{EventKind, EventRecord, LossCause, MessageLabel};
use schism_recording::traffic::{LONG_ID_MIN, words};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// The row of a message that takes longer says when it arrives.
const PUNCTUAL_MAX: Duration = Duration::from_millis(50);
/// Messages that occur more often, apart from their numbers, are routine such as heartbeats.
const ROUTINE_MIN: usize = 12;
/// A warning within this time after a fault counts as a reaction to the fault.
const REACTION_TIME_MAX: Duration = Duration::from_secs(1);
/// Maximum number of such warnings that outrank all other rows.
const REACTIONS_MAX: usize = 2;

/// A message that a node has sent, or a line that it has printed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Activity {
    pub node: NodeId,
    /// The receiver of a message and its fate; `None` for a line.
    pub receiver: Option<(NodeId, Fate)>,
    text: String,
    /// Whether Schism has logged it, and not the program.
    is_own_note: bool,
    /// The number of messages or lines for which it stands.
    count: usize,
    /// Whether it is one of the first warnings that follow a fault.
    pub is_reaction: bool,
    /// Whether it is a message with a key or a value that the failure names.
    pub has_named_value: bool,
    /// Its position among the rows, from the most important one.
    pub rank: usize,
}

/// The result of sending a message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Fate {
    Arrived,
    /// It took long, or an operation of the failure ended before it arrived.
    Late(Time),
    /// Like [`Fate::Late`], if the times of a report are too coarse to show the delay.
    InFlight,
    Lost(&'static str),
}

impl Activity {
    /// The text without the nodes, in at most `limit` columns.
    fn label(&self, limit: usize) -> String {
        let fate = match self.receiver {
            Some((_, Fate::Late(at))) => format!("(arrives at {at}) "),
            Some((_, Fate::InFlight)) => "(in flight) ".to_owned(),
            Some((_, Fate::Lost(reason))) => format!("({reason}) "),
            _ => String::new(),
        };
        let more = match (self.count - 1, self.receiver) {
            (0, _) => String::new(),
            (more, Some(_)) => format!(" +{more} more"),
            (more, None) => format!(" +{more} similar"),
        };
        truncate(&(fate + &self.text), limit.saturating_sub(width(&more))) + &more
    }

    /// Whether it is a line that a program has printed.
    pub(crate) fn is_program_output(&self) -> bool {
        self.receiver.is_none() && !self.is_own_note
    }

    /// The whole text, in the notation of the log and in at most `limit` columns.
    pub(crate) fn describe(&self, limit: usize, name: impl Fn(NodeId) -> String) -> String {
        let node = name(self.node);
        let start = match self.receiver {
            Some((to, Fate::Lost(_))) => format!("{node} ─✗ {} ", name(to)),
            Some((to, _)) => format!("{node} ─▶ {} ", name(to)),
            None => format!("{node} ┆ "),
        };
        let label = self.label(limit.saturating_sub(width(&start)));
        start + &label
    }
}

/// A possible row.
struct Candidate {
    /// The position of its record among the events.
    index: usize,
    at: Moment,
    activity: Activity,
    /// Whether it only repeats what a better row says.
    is_routine: bool,
}

/// The rows that a failure could get, the most important one first. Empty unless the nodes are programs.
#[derive(Default)]
pub(crate) struct ProgramActivity(Vec<Candidate>);

impl ProgramActivity {
    /// `rows` are the other rows of the timeline, in the order of the run.
    pub(crate) fn find<N: Node>(
        context: &FailureContext<'_, N>,
        rows: &[TimelineRow],
    ) -> ProgramActivity {
        let Some(programs) = &context.trace.remarks.programs else {
            return ProgramActivity::default();
        };
        let accused = context.counterexample.violation.operations.iter();
        let accused = accused.filter_map(|place| context.trace.history.operations.get(*place));
        let time = context.failure_time();
        let last_answer = accused.clone().map(|it| it.completed).max().filter(|at| at.time == time);
        let run = RecordedRun {
            events: &context.trace.events,
            failure: last_answer.unwrap_or(Moment { order: u64::MAX, time }),
            ended: context.trace.ended.time,
            rows,
            accused: accused.map(|it| (it.invoked.order, it.completed.order)).collect(),
        };
        let lists = [
            run.rank_traffic(programs.label_message, &named_values(context)),
            run.rank_output(&context.failing_nodes(), context.last_output_filter()),
        ];
        // Traffic and output take turns, so that a flood of one leaves room for the other.
        let mut all: Vec<(usize, Candidate)> =
            lists.into_iter().flat_map(|list| list.into_iter().enumerate()).collect();
        mark_reactions(context, all.iter_mut().map(|(_, candidate)| candidate).collect());
        all.sort_by_key(|(rank, it)| (!it.activity.is_reaction, it.is_routine, *rank));
        ProgramActivity(all.into_iter().map(|(_, candidate)| candidate).collect())
    }

    /// The number of warnings that follow a fault.
    pub(crate) fn reaction_count(&self) -> usize {
        self.0.iter().filter(|candidate| candidate.activity.is_reaction).count()
    }

    /// Leaves out the lines that nodes have printed, except for warnings that follow a fault.
    pub(crate) fn only_traffic(mut self) -> ProgramActivity {
        self.0.retain(|it| it.activity.receiver.is_some() || it.activity.is_reaction);
        self
    }

    /// Leaves out the messages.
    pub(crate) fn only_output(mut self) -> ProgramActivity {
        self.0.retain(|candidate| candidate.activity.receiver.is_none());
        self
    }

    /// At most this number of rows that are no routine, in the order of the run.
    pub(crate) fn notable(&self, count: usize) -> Vec<(Time, Activity)> {
        let notable = self.0.iter().take(count).filter(|candidate| !candidate.is_routine);
        let mut chosen: Vec<(usize, &Candidate)> = notable.enumerate().collect();
        chosen.sort_by_key(|(_, candidate)| candidate.index);
        let ranked = |(rank, it): (usize, &Candidate)| {
            (it.at.time, Activity { rank, ..it.activity.clone() })
        };
        chosen.into_iter().map(ranked).collect()
    }
}

/// The words of the accused operations and their answers that could identify data in a message: names such as `k1`,
/// and long numbers.
fn named_values<N: Node>(context: &FailureContext<'_, N>) -> BTreeSet<String> {
    let accused = context.counterexample.violation.operations.iter();
    let accused = accused.filter_map(|place| context.trace.history.operations.get(*place));
    let texts = Vec::from_iter(accused.map(|it| match &it.outcome {
        Outcome::Ok(answer) => format!("{} {answer}", it.op),
        _ => it.op.to_string(),
    }));
    let is_value = |word: &&str| {
        word.contains(char::is_numeric)
            && (word.len() >= LONG_ID_MIN || word.contains(char::is_alphabetic))
    };
    texts.iter().flat_map(|text| words(text)).filter(is_value).map(str::to_owned).collect()
}

/// Marks the first warnings that follow a fault. A comparison misses them if its passing run has that fault, too.
fn mark_reactions<N: Node>(context: &FailureContext<'_, N>, mut candidates: Vec<&mut Candidate>) {
    let steps = context.counterexample.schedule.steps.iter().zip(&context.trace.steps);
    let faults =
        steps.filter(|(step, it)| it.took_effect && matches!(step.action, Action::Fault(_)));
    let faults = Vec::from_iter(faults.filter_map(|(_, record)| record.ran_at));
    let compared = context.comparison.as_ref().map(|it| &it.only_failing);
    candidates.sort_by_key(|candidate| candidate.index);
    let reactions = candidates.into_iter().filter(|candidate| {
        compared.is_none_or(|indices| !indices.contains(&candidate.index))
            && is_reaction(&context.trace.events[..=candidate.index], &faults)
    });
    for candidate in reactions.take(REACTIONS_MAX) {
        candidate.activity.is_reaction = true;
        candidate.is_routine = false;
    }
}

/// Whether the last event is a warning that comes soon after one of the `faults`. Many programs print warnings at
/// each start, so a warning does not count if its node has started since the fault.
fn is_reaction(events: &[EventRecord], faults: &[Moment]) -> bool {
    let Some(line) = events.last() else { return false };
    let EventKind::Log { level, text, .. } = &line.kind else { return false };
    if !is_warning(level, text)
        || matches!(OwnNote::of(&line.kind), Some(OwnNote::WakeUp | OwnNote::Stall))
    {
        return false;
    }
    let Some(fault) = faults.iter().filter(|fault| **fault <= line.at).max() else { return false };
    let mut since_fault = events.iter().rev().take_while(|it| it.at >= *fault);
    line.at.time.since(fault.time) <= REACTION_TIME_MAX
        && !since_fault.any(|it| it.node == line.node && matches!(it.kind, EventKind::Up(_)))
}

/// The number of rows before a record. The effects of an event share its order number: they follow a step or a
/// start, but precede a crash or an exit.
fn rows_before(rows: &[TimelineRow], at: Moment) -> usize {
    let is_cause = |row: &&TimelineRow| {
        row.step.is_some() || row.kind == RowKind::Fact || matches!(row.shape, RowShape::Across(_))
    };
    let earlier = rows.partition_point(|row| row.at.order < at.order);
    let same = rows[earlier..].iter().take_while(|row| row.at.order == at.order);
    earlier + same.take_while(is_cause).count()
}

/// The parts of a failure that decide which rows it gets.
struct RecordedRun<'a> {
    events: &'a [EventRecord],
    failure: Moment,
    ended: Time,
    rows: &'a [TimelineRow],
    /// The order numbers at which the operations of the failure begin and end.
    accused: Vec<(u64, u64)>,
}

/// A message between two nodes.
struct Message {
    index: usize,
    at: Moment,
    from: NodeId,
    to: NodeId,
    fate: Fate,
    label: MessageLabel,
}

impl Message {
    /// Its link and its fate, without the time of its arrival.
    const fn class(&self) -> (NodeId, NodeId, Fate) {
        let fate = if let Fate::Late(_) = self.fate { Fate::InFlight } else { self.fate };
        (self.from, self.to, fate)
    }
}

impl RecordedRun<'_> {
    fn is_before_failure(&self, at: Moment) -> bool {
        at.time <= self.failure.time && at.order <= self.failure.order
    }

    /// All messages of the run. A message counts as arrived only if the record has its delivery.
    fn messages(&self, label: fn(&str) -> MessageLabel) -> Vec<Message> {
        let mut deliveries: BTreeMap<_, VecDeque<Moment>> = BTreeMap::new();
        let mut losses = BTreeMap::new();
        for record in self.events {
            match (&record.kind, record.node) {
                (EventKind::Delivered { from, sent, text }, Some(to)) => {
                    deliveries.entry((*sent, *from, to, text)).or_default().push_back(record.at);
                }
                (EventKind::Lost { to, why }, Some(from)) => {
                    losses.insert((record.cause, from, *to), *why);
                }
                _ => {}
            }
        }
        let mut messages = Vec::new();
        for (index, record) in self.events.iter().enumerate() {
            let (EventKind::Sent { to, text, lost }, Some(from)) = (&record.kind, record.node)
            else {
                continue;
            };
            let at = record.at;
            let is_final = |reason| LossCause::ALL.iter().any(|cause| cause.label() == reason);
            let arrivals = deliveries.get_mut(&(at.order, from, *to, text));
            let arrival = arrivals.filter(|_| !lost.is_some_and(is_final));
            let fate = match (arrival.and_then(VecDeque::pop_front), *lost) {
                (Some(arrival), Some(reason)) if !self.is_before_failure(arrival) => {
                    Fate::Lost(reason)
                }
                (Some(arrival), None) if self.is_punctual(at, arrival) => Fate::Arrived,
                (Some(arrival), _) if arrival.time.to_string() == at.time.to_string() => {
                    Fate::InFlight
                }
                (Some(arrival), _) => Fate::Late(arrival.time),
                (None, Some(reason)) => Fate::Lost(reason),
                (None, None) => match losses.get(&(Some(at.order), from, *to)) {
                    Some(reason) => Fate::Lost(reason),
                    // The run may have ended before the message could arrive.
                    None if self.ended.since(at.time) <= PUNCTUAL_MAX => Fate::InFlight,
                    None => Fate::Lost("not delivered"),
                },
            };
            messages.push(Message { index, at, from, to: *to, fate, label: label(text) });
        }
        messages
    }

    fn is_punctual(&self, sent: Moment, arrival: Moment) -> bool {
        let is_overtaken = |(_, end): &(u64, u64)| (sent.order..arrival.order).contains(end);
        self.is_before_failure(arrival)
            && arrival.time.since(sent.time) <= PUNCTUAL_MAX
            && !self.accused.iter().any(is_overtaken)
    }

    /// Data that was sent during an operation of the failure comes first, then data with the `named` values,
    /// and lost data before other data. A message whose content cannot be read is no evidence.
    fn rank_traffic(
        &self,
        label: fn(&str) -> MessageLabel,
        named: &BTreeSet<String>,
    ) -> Vec<Candidate> {
        let mut messages = self.messages(label);
        messages.retain(|message| message.label.has_data);
        let mut patterns: BTreeMap<String, usize> = BTreeMap::new();
        let mut texts: BTreeMap<&str, usize> = BTreeMap::new();
        let mut groups: BTreeMap<_, Vec<&Message>> = BTreeMap::new();
        for message in &messages {
            *patterns.entry(pattern(&message.label.text)).or_default() += 1;
            *texts.entry(&message.label.text).or_default() += 1;
            if self.is_before_failure(message.at) {
                let group = (rows_before(self.rows, message.at), message.class());
                groups.entry(group).or_default().push(message);
            }
        }
        // The rarest message of a group says most.
        let rarity = |message: &Message| {
            let text = &message.label.text;
            (patterns[&pattern(text)], texts[text.as_str()])
        };
        let matches = |message: &Message| {
            named.iter().filter(|it| words(&message.label.text).any(|word| word == *it)).count()
        };
        let mut seen: BTreeMap<_, usize> = BTreeMap::new();
        let mut ranked = Vec::new();
        for group in groups.into_values() {
            let Some(shown) = group.iter().min_by_key(|it| (Reverse(matches(it)), rarity(it)))
            else {
                continue;
            };
            let (occurrences, _) = rarity(shown);
            let is_during = |(begin, end): &(u64, u64)| (*begin..*end).contains(&shown.at.order);
            let is_accused = self.accused.iter().any(is_during);
            let is_lost = matches!(shown.fate, Fate::Lost(_));
            let earlier = seen.entry((shown.from, shown.to, is_lost)).or_default();
            let is_new = *earlier == 0;
            let is_rare = occurrences < ROUTINE_MIN;
            let rank =
                (!is_accused, Reverse(matches(shown)), !is_lost, *earlier, Reverse(shown.index));
            *earlier += 1;
            let activity = Activity {
                is_own_note: false,
                node: shown.from,
                receiver: Some((shown.to, shown.fate)),
                text: printable(&shown.label.text),
                count: group.len(),
                is_reaction: false,
                has_named_value: matches(shown) > 0,
                rank: 0,
            };
            let is_routine = !(is_accused || is_new || is_rare);
            ranked
                .push((rank, Candidate { index: shown.index, at: shown.at, activity, is_routine }));
        }
        ranked.sort_by_key(|(rank, _)| *rank);
        ranked.into_iter().map(|(_, candidate)| candidate).collect()
    }

    /// Warnings come first. Then come the first and the last line that a node has printed between two rows,
    /// which say what it began and how that ended.
    fn rank_output(
        &self,
        involved: &BTreeSet<NodeId>,
        is_quoted: impl Fn(&EventRecord) -> bool,
    ) -> Vec<Candidate> {
        let mut groups: BTreeMap<(usize, NodeId), Vec<(bool, Candidate)>> = BTreeMap::new();
        // For each pattern of a node: the last group that has it, and its position there.
        let mut seen: BTreeMap<(NodeId, String), (usize, usize)> = BTreeMap::new();
        for (index, record) in self.events.iter().enumerate() {
            let (EventKind::Log { level, text: line, .. }, Some(node)) =
                (&record.kind, record.node)
            else {
                continue;
            };
            let text = shorten_line(level, line);
            let note = OwnNote::of(&record.kind);
            let says_nothing =
                text.is_empty() || is_quoted(record) || note == Some(OwnNote::Kernel);
            if !self.is_before_failure(record.at) || says_nothing {
                continue;
            }
            let interval = rows_before(self.rows, record.at);
            let group = groups.entry((interval, node)).or_default();
            let key = (node, pattern(&text));
            let earlier = seen.get(&key).copied();
            if let Some((_, place)) = earlier.filter(|(other, _)| *other == interval) {
                group[place].1.activity.count += 1;
                continue;
            }
            seen.insert(key, (interval, group.len()));
            let activity = Activity {
                node,
                receiver: None,
                text,
                is_own_note: note == Some(OwnNote::WakeUp),
                count: 1,
                is_reaction: false,
                has_named_value: false,
                rank: 0,
            };
            let is_routine = earlier.is_some() && !involved.contains(&node);
            let candidate = Candidate { index, at: record.at, activity, is_routine };
            group.push((is_warning(level, line), candidate));
        }
        let mut ranked = Vec::new();
        for ((_, node), group) in groups {
            let length = group.len();
            for (place, (is_warning, mut candidate)) in group.into_iter().enumerate() {
                let depth = place.min(length - 1 - place) + usize::from(!involved.contains(&node));
                let is_access = is_access_line(&candidate.activity.text);
                candidate.is_routine |= is_access && !is_warning;
                ranked.push(((!is_warning, is_access, depth, Reverse(candidate.index)), candidate));
            }
        }
        ranked.sort_by_key(|(rank, _)| *rank);
        ranked.into_iter().map(|(_, candidate)| candidate).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_warning_soon_after_a_fault_and_before_a_restart_is_a_reaction() {
        let at = |ms| Moment { order: ms, time: Time::millis(ms) };
        let event = |ms, kind| EventRecord { at: at(ms), cause: None, node: Some(NodeId(1)), kind };
        let line = |ms, text: &str| {
            event(
                ms,
                EventKind::Log { level: "INFO", target: String::new(), text: text.to_owned() },
            )
        };
        let faults = [at(9)];
        assert!(is_reaction(&[line(10, "WARN write failed")], &faults));
        assert!(!is_reaction(&[line(10, "checkpoint done")], &faults));
        assert!(!is_reaction(&[line(8, "WARN write failed")], &faults));
        assert!(!is_reaction(&[line(5_000, "WARN write failed")], &faults));
        assert!(!is_reaction(&[event(30, EventKind::Up(1)), line(31, "WARN no TLS")], &faults));
    }
}
