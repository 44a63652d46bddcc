//! Shortens a report for the terminal. It only changes the entries that the tables below name, so a new kind of
//! entry is never hidden.

use super::entries::{Entry, Priority, Report, Row};
use super::layout::{WIDTH, labelled, limit_lines, truncate, width};
use super::topic::ReportTopic;
use Cut::{Diagram, Examples, Join, Lines, Output, Reasons, Remove, Repeats, Rows};
use std::cmp::Reverse;

#[cfg(test)]
mod tests;

/// Number of lines for a failure with up to [`FEW_STEPS`] steps. Each further step adds two.
pub(super) const FAILURE_LINES: usize = 45;
pub(super) const FEW_STEPS: usize = 8;
/// Of a schedule with more steps, about [`STEPS_KEPT`] are printed.
const STEPS_MAX: usize = 30;
const STEPS_KEPT: usize = 20;
const PASS_LINES: usize = 10;
/// The quoted output of a node is not cut to fewer lines.
const EXCERPT_MIN: usize = 8;

/// A way to save lines. It changes the entries with its topic.
#[derive(Clone, Copy)]
enum Cut {
    Remove(ReportTopic),
    /// Keeps this number of lines of each entry.
    Lines(ReportTopic, usize),
    /// Keeps this number of entries, and counts the others.
    Repeats(ReportTopic, usize),
    /// Keeps this number of rows, and counts the others. It prefers a high priority, and then a late row.
    Rows(ReportTopic, usize),
    /// Like [`Rows`] without the count, for an entry whose text says that its rows are only examples.
    Examples(ReportTopic, usize),
    /// Keeps only the main clause of each entry.
    Reasons(ReportTopic),
    /// Makes one list of the main clauses of all entries.
    Join(ReportTopic),
    /// Omits the middle of a node's quoted output.
    Output,
    /// Omits rows of a sequence diagram, up to this priority.
    Diagram(Priority),
}

/// The topics that only the full report on a failure has.
const FAILURE_DETAILS: [ReportTopic; 9] = [
    ReportTopic::Tcp,
    ReportTopic::Start,
    ReportTopic::Promise,
    ReportTopic::Log,
    ReportTopic::Output,
    ReportTopic::History,
    ReportTopic::Took,
    ReportTopic::Shrunk,
    ReportTopic::Time,
];

/// Applied in this order until the report fits, so the entries at the end have the highest priority.
const FAILURE_CUTS: &[Cut] = &[
    Remove(ReportTopic::Trace),
    Remove(ReportTopic::Debug),
    Remove(ReportTopic::Programs),
    Remove(ReportTopic::MetExpectations),
    Repeats(ReportTopic::Waiting, 2),
    Repeats(ReportTopic::Unsynced, 3),
    Repeats(ReportTopic::Warning, 2),
    Remove(ReportTopic::AlsoBroken),
    Remove(ReportTopic::Explore),
    Examples(ReportTopic::Recorded, 3),
    Remove(ReportTopic::CaseNumber),
    Remove(ReportTopic::Noticed),
    Remove(ReportTopic::Sent),
    Remove(ReportTopic::Client),
    Remove(ReportTopic::Gauges),
    Remove(ReportTopic::Restart),
    Remove(ReportTopic::SameTrace),
    Remove(ReportTopic::NoReply),
    Remove(ReportTopic::Explain),
    Remove(ReportTopic::Page),
    Examples(ReportTopic::Recorded, 1),
    Remove(ReportTopic::YourLog),
    Remove(ReportTopic::Rule),
    Remove(ReportTopic::Recorded),
    Lines(ReportTopic::Message, 2),
    Lines(ReportTopic::Restarts, 1),
    Repeats(ReportTopic::DiskRule, 1),
    Repeats(ReportTopic::Waiting, 1),
    Output,
    Remove(ReportTopic::Facts),
    Diagram(Priority::Routine),
    // A log line that only the failing run has often names the bug.
    Rows(ReportTopic::Compared, 3),
    Diagram(Priority::Relevant),
    Rows(ReportTopic::Compared, 1),
    Repeats(ReportTopic::Message, 1),
    Remove(ReportTopic::Waiting),
    Repeats(ReportTopic::Warning, 1),
    Remove(ReportTopic::DiskRule),
    Repeats(ReportTopic::Unsynced, 1),
    Remove(ReportTopic::Restarts),
    Remove(ReportTopic::AlsoFound),
    Remove(ReportTopic::RepeatedVerdict),
    Remove(ReportTopic::Compared),
    Remove(ReportTopic::DecisiveMoment),
    Remove(ReportTopic::Details),
    Remove(ReportTopic::Warning),
];

const PASS_DETAILS: [ReportTopic; 2] = [ReportTopic::AddNext, ReportTopic::OwnFacts];

/// None of these removes a gap or a warning, so a pass with very many of them stays longer.
const PASS_CUTS: &[Cut] = &[
    Remove(ReportTopic::Trace),
    Remove(ReportTopic::NeverRan),
    Reasons(ReportTopic::Coverage),
    Remove(ReportTopic::Reached),
    Lines(ReportTopic::Errors, 1),
    Remove(ReportTopic::Time),
    Reasons(ReportTopic::Untested),
    Lines(ReportTopic::Warning, 3),
    Join(ReportTopic::Coverage),
    Join(ReportTopic::Untested),
    Remove(ReportTopic::Errors),
    Remove(ReportTopic::Corpus),
    Lines(ReportTopic::NoEffect, 2),
    Lines(ReportTopic::Warning, 2),
    Remove(ReportTopic::Next),
    Remove(ReportTopic::Replay),
    Remove(ReportTopic::File),
];

impl Report {
    /// Shortens the report on a pass. The caller may print one more line.
    #[must_use]
    pub fn abridge_pass(mut self) -> String {
        self.trim_end();
        self.fit(&PASS_DETAILS, PASS_CUTS, PASS_LINES - 1).text()
    }

    /// Shortens the report on a failure. `details` says where the rest is. The caller may print one more line.
    #[must_use]
    pub fn abridge_failure(mut self, details: &str) -> String {
        self.trim_end();
        // The hint goes before the verdict with which `confirm` and `shrink` end.
        let hint =
            Entry::new(ReportTopic::Details, vec![ReportTopic::Details.format_line(details)]);
        self.entries.insert(self.end_of_paragraph(ReportTopic::Replay), hint);
        if self.has(ReportTopic::Diagram) {
            self.remove(ReportTopic::Timeline);
        }
        // A request can have hundreds of bytes without a space.
        for line in self.select(ReportTopic::Sent).flat_map(|entry| &mut entry.lines) {
            *line = truncate(line, WIDTH);
        }
        self.shorten_schedule();
        let steps = self.select(ReportTopic::Steps).flat_map(|entry| &entry.rows);
        let steps = steps.filter(|row| !row.is_omitted).count();
        let limit = FAILURE_LINES + 2 * steps.saturating_sub(FEW_STEPS);
        let short = self.clone().fit(&FAILURE_DETAILS, FAILURE_CUTS, limit - 1);
        if self.has(ReportTopic::Quote) || short.quotes_program() {
            return short.text();
        }
        let extra_lines = self.protect_warnings();
        self.fit(&FAILURE_DETAILS, FAILURE_CUTS, limit - 1 + extra_lines).text()
    }

    /// Whether a printed row has a line of a program's output.
    fn quotes_program(&self) -> bool {
        let mut rows = self.entries.iter().flat_map(|entry| &entry.rows);
        rows.any(|row| row.quotes_program && !row.is_omitted)
    }

    /// Reduces `recorded` to the warnings that follow a fault, if it has any, and exempts it from all cuts. Returns
    /// the number of lines that it needs, including the blank line after it.
    fn protect_warnings(&mut self) -> usize {
        let is_warning = |row: &Row| row.priority == Priority::Decisive;
        let Some(entry) =
            self.select(ReportTopic::Recorded).find(|it| it.rows.iter().any(is_warning))
        else {
            return 0;
        };
        entry.rows.retain(is_warning);
        entry.topic = ReportTopic::Text;
        entry.render().len() + 1
    }

    fn fit(mut self, details: &[ReportTopic], cuts: &[Cut], limit: usize) -> Report {
        for topic in details {
            self.remove(*topic);
        }
        for cut in cuts {
            match self.lines().len().saturating_sub(limit) {
                0 => break,
                surplus => self.apply(*cut, surplus),
            }
        }
        self
    }

    fn has(&self, topic: ReportTopic) -> bool {
        self.entries.iter().any(|entry| entry.topic == topic)
    }

    fn select(&mut self, topic: ReportTopic) -> impl Iterator<Item = &mut Entry> {
        self.entries.iter_mut().filter(move |entry| entry.topic == topic)
    }

    /// Keeps the first entries with this topic, up to the number `kept`. Returns the others.
    fn remove_repeats(&mut self, topic: ReportTopic, kept: usize) -> Vec<Entry> {
        let mut seen = 0;
        let is_repeat = |entry: &mut Entry| {
            seen += usize::from(entry.topic == topic);
            entry.topic == topic && seen > kept
        };
        self.entries.extract_if(.., is_repeat).collect()
    }

    fn apply(&mut self, cut: Cut, surplus: usize) {
        match cut {
            Remove(topic) => self.remove(topic),
            Lines(topic, count) => {
                for entry in self.select(topic) {
                    entry.lines = limit_lines(std::mem::take(&mut entry.lines), count, WIDTH);
                }
            }
            Repeats(topic, count) => {
                let repeats = self.remove_repeats(topic, count);
                if let Some(last) = self.select(topic).last() {
                    last.removed += repeats.iter().map(|entry| 1 + entry.removed).sum::<usize>();
                }
            }
            Rows(topic, count) => {
                // The count takes a line, too.
                let saves_lines = |it: &&mut Entry| it.rows.len() + it.removed.min(1) > count + 1;
                for entry in self.select(topic).filter(saves_lines) {
                    entry.removed += entry.keep_rows(count);
                }
            }
            Examples(topic, count) => {
                for entry in self.select(topic) {
                    entry.keep_rows(count);
                }
            }
            Reasons(topic) => {
                for entry in self.select(topic) {
                    entry.lines = labelled(topic.label(), &entry.main_clause, usize::MAX);
                }
            }
            Join(topic) => {
                let clauses = Vec::from_iter(self.select(topic).map(|it| it.main_clause.clone()));
                self.remove_repeats(topic, 1);
                for entry in self.select(topic) {
                    entry.lines = labelled(topic.label(), &clauses.join(" · "), usize::MAX);
                }
            }
            Output => self.select(ReportTopic::Quote).for_each(|it| it.shorten_output(surplus)),
            Diagram(priority) => {
                self.select(ReportTopic::Diagram)
                    .for_each(|it| it.shorten_diagram(priority, surplus));
            }
        }
    }

    /// Omits steps of a long schedule, and points to the file that has all steps.
    fn shorten_schedule(&mut self) {
        if self.select(ReportTopic::Steps).all(|entry| entry.rows.len() <= STEPS_MAX) {
            return;
        }
        let full_list = if self.has(ReportTopic::Saved) {
            "the file named at `saved`"
        } else if self.has(ReportTopic::Replay) && !self.has(ReportTopic::Reproduce) {
            "the file named at `replay`"
        } else {
            "the full report"
        };
        // This command has the whole schedule on one line.
        self.remove(ReportTopic::Reproduce);
        for entry in self.select(ReportTopic::Steps).filter(|entry| entry.rows.len() > STEPS_MAX) {
            entry.full_list = full_list;
            entry.omit_steps();
        }
    }
}

impl Entry {
    fn omit(&mut self, rows: std::ops::Range<usize>) {
        for row in &mut self.rows[rows] {
            row.is_omitted = true;
        }
    }

    /// Omits requests before other steps, and the middle of the schedule before its ends.
    fn omit_steps(&mut self) {
        let count = self.rows.len();
        let mut ranking = Vec::from_iter(0..count);
        ranking.sort_by_cached_key(|index| {
            let row = &self.rows[*index];
            (row.count > 1, Reverse(row.priority), (*index).min(count - 1 - index))
        });
        for index in ranking.into_iter().skip(STEPS_KEPT) {
            self.rows[index].is_omitted = true;
        }
        // The mark takes a line, so omitting a single step saves nothing.
        for run in self.rows.chunk_by_mut(|one, next| one.is_omitted && next.is_omitted) {
            if let [row] = run {
                row.is_omitted &= row.count > 1;
            }
        }
    }

    /// Removes the oldest rows of the lowest priority until `count` are left. Returns the number of removed rows.
    fn keep_rows(&mut self, count: usize) -> usize {
        let surplus = self.rows.len().saturating_sub(count);
        for _ in 0..surplus {
            let lowest = (0..self.rows.len()).min_by_key(|index| self.rows[*index].priority);
            self.rows.remove(lowest.unwrap_or_default());
        }
        surplus
    }

    /// Keeps both ends, since some languages print the error before its stack, and others after it.
    fn shorten_output(&mut self, surplus: usize) {
        let count = self.rows.len();
        let kept = count.saturating_sub(surplus + 1).max(EXCERPT_MIN);
        if kept + 1 < count {
            self.omit(kept - kept / 3..count - kept / 3);
        }
    }

    /// Cuts long rows to one line, and then omits the oldest rows up to this priority.
    fn shorten_diagram(&mut self, priority: Priority, surplus: usize) {
        let goal = self.render().len().saturating_sub(surplus);
        let mut left = surplus;
        for row in self.rows.iter_mut().filter(|row| row.lines.len() > 1) {
            if left > 0 {
                left = left.saturating_sub(row.lines.len() - 1);
                row.lines = limit_lines(row.lines.clone(), 1, width(&row.lines[0]).max(WIDTH));
            }
        }
        // The mark takes a line, so only neighbouring rows are worth omitting.
        for next in 1..self.rows.len() {
            let pair = next - 1..next + 1;
            if self.rows[pair.clone()].iter().all(|row| row.priority <= priority)
                && self.render().len() > goal
            {
                self.omit(pair);
            }
        }
    }
}
