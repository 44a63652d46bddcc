//! Compares a failing run with a similar one that passes, and finds the log lines and the file operations
//! that only the failing run has.
//!
//! Times, offsets and ids differ between any two runs. So two lines of a node count as equal if they differ
//! only in their numbers.

use super::describe::format_count;
use super::entries::Priority;
use super::failure_context::FailureContext;
use super::full_run::EventPrinter;
use super::log_line::{is_warning, pattern, shorten_line};
use schism_core::node::Node;
use schism_history::id::NodeId;
use schism_history::time::Time;
use schism_recording::own_note::OwnNote;
use schism_recording::trace::{EventKind, EventRecord, Trace};
use std::collections::BTreeSet;

/// The differences between a failing run and a passing one.
#[derive(Clone, Debug)]
pub struct Comparison {
    /// How the passing schedule differs, as the end of a sentence: `without step 2 (crash n1)`.
    change: String,
    /// The positions of the events until the failure that the passing run lacks.
    pub only_failing: BTreeSet<usize>,
}

/// The pattern of a log line or a file operation, and its node.
fn pattern_of(record: &EventRecord, has_real_files: bool) -> Option<(NodeId, String)> {
    let text = match &record.kind {
        EventKind::Log { text, .. } => match OwnNote::of(&record.kind) {
            Some(OwnNote::Kernel | OwnNote::Stall) => return None,
            Some(OwnNote::WakeUp) | None => line_pattern(text),
        },
        EventKind::FileOperation(text) => pattern(text),
        EventKind::Wrote(file, _) if !has_real_files => pattern(&format!("writes {file}")),
        EventKind::Synced(file) if !has_real_files => pattern(&format!("syncs {file}")),
        _ => return None,
    };
    record.node.filter(|_| !text.is_empty()).map(|node| (node, text))
}

/// An event has lost the time and the level with which its line began, and the whole log has not.
fn line_pattern(line: &str) -> String {
    let pattern = pattern(&shorten_line("INFO", line));
    let is_level = |word: &&str| ["ERROR", "WARN", "INFO", "DEBUG", "TRACE"].contains(word);
    pattern.split(' ').filter(|word| !is_level(word)).collect::<Vec<&str>>().join(" ")
}

impl Comparison {
    /// Both runs must be fully recorded.
    pub fn new<N: Node>(
        context: &FailureContext<'_, N>,
        passing: &Trace<N>,
        change: String,
    ) -> Comparison {
        let has_real_files = context.trace.has_file_operations() || passing.has_file_operations();
        let known = passing.events.iter().filter_map(|record| pattern_of(record, has_real_files));
        let mut known: BTreeSet<(NodeId, String)> = known.collect();
        // The whole logs also have the lines of the set-up, which each restart repeats.
        for (node, log) in &passing.remarks.logs {
            known.extend(log.lines().map(|line| (*node, line_pattern(line))));
        }
        let is_new = |record: &EventRecord| {
            record.at.time <= context.failure_time()
                && pattern_of(record, has_real_files).is_some_and(|key| !known.contains(&key))
        };
        let events = context.records().enumerate().filter(|(_, record)| is_new(record));
        Comparison { change, only_failing: events.map(|(index, _)| index).collect() }
    }

    /// Two sentences: which run passes, and how many events only the failing run has.
    pub(crate) fn describe<N: Node>(&self, context: &FailureContext<'_, N>) -> String {
        let is_line = |index: &&usize| is_log(&context.trace.events[**index]);
        let lines = self.only_failing.iter().filter(is_line).count();
        let counts = [(lines, "log line"), (self.only_failing.len() - lines, "file operation")];
        let counts = counts.into_iter().filter(|(count, _)| *count > 0);
        let counts: Vec<String> =
            counts.map(|(count, noun)| format_count(count as u64, noun)).collect();
        let is_last_output = context.last_output_filter();
        let mut records = self.only_failing.iter().map(|index| &context.trace.events[*index]);
        let place = if records.all(is_last_output) { ", in that last output" } else { "" };
        if counts.is_empty() {
            return format!("The run passes {}.", self.change);
        }
        let (change, counts) = (&self.change, counts.join(" and "));
        format!(
            "The run passes {change}. Ignoring differences in numbers, only the failing run has {counts}{place}."
        )
    }

    /// At most `count` of the events in their order, each with its time and its priority. Warnings are preferred,
    /// then the nodes of the failure, then early events, since the later ones often follow from them. Schism's own
    /// notes only fill the room that is left.
    pub(crate) fn examples<N: Node>(
        &self,
        context: &FailureContext<'_, N>,
        count: usize,
    ) -> Vec<(Time, String, Priority)> {
        let printer = EventPrinter::new(&context.counterexample.schedule, context.trace);
        let involved = context.failing_nodes();
        let is_last_output = context.last_output_filter();
        let mut seen = BTreeSet::new();
        let mut lists: [Vec<_>; 2] = Default::default();
        for index in self.only_failing.iter().copied() {
            let record = &context.trace.events[index];
            let Some(node) = record.node else { continue };
            let (is_urgent, text) = match &record.kind {
                _ if is_last_output(record) => continue,
                EventKind::Log { level, text, .. } => {
                    (is_warning(level, text), format!("┆ {}", shorten_line(level, text)))
                }
                kind => (false, printer.describe(record.node, kind)),
            };
            if seen.insert((node, pattern(&text))) {
                let is_note = priority_of(record) == Priority::Routine;
                let rank = (is_note, !is_urgent, !involved.contains(&node), index);
                lists[usize::from(is_log(record))]
                    .push((rank, format!("{} {text}", printer.name(node))));
            }
        }
        let [mut files, mut lines] = lists;
        files.sort();
        lines.sort();
        lines.truncate(count - files.len().min(count / 3));
        files.truncate(count - lines.len());
        let mut chosen: Vec<(usize, String)> =
            lines.into_iter().chain(files).map(|((.., index), text)| (index, text)).collect();
        chosen.sort();
        let events = chosen.into_iter().map(|(index, text)| (&context.trace.events[index], text));
        let events = Vec::from_iter(events);
        let is_own = |record: &EventRecord| {
            record.node.is_some_and(|node| !context.is_dependency(node, &involved))
        };
        let has_own_line =
            events.iter().any(|(it, _)| is_own(it) && priority_of(it) == Priority::Decisive);
        // The failing service says more than the usual lines of its dependencies.
        let priority = |record: &EventRecord| match &record.kind {
            EventKind::Log { level, text, .. }
                if has_own_line && !is_own(record) && !is_warning(level, text) =>
            {
                Priority::Routine
            }
            _ => priority_of(record),
        };
        events.into_iter().map(|(record, text)| (record.at.time, text, priority(record))).collect()
    }
}

/// A line that a program has printed says more than a file operation, and that more than a note of Schism.
fn priority_of(record: &EventRecord) -> Priority {
    match &record.kind {
        kind if OwnNote::of(kind) == Some(OwnNote::WakeUp) => Priority::Routine,
        EventKind::Log { .. } => Priority::Decisive,
        _ => Priority::Relevant,
    }
}

const fn is_log(record: &EventRecord) -> bool {
    matches!(record.kind, EventKind::Log { .. })
}
