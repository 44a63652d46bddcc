//! Shortens a report for the terminal. It only changes the entries that the tables below name, so a new kind of
//! entry is never hidden.

use super::entries::topic::{self, BLANK};
use super::entries::{Entry, Priority, Report, Row};
use super::layout::{WIDTH, label_lines, labelled, limit_lines, truncate, width};
use Cut::{Diagram, Examples, Join, Lines, Output, Reasons, Remove, Repeats, Rows};

mod from_text;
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

/// A way to save lines. Its text is the topic of the entries that it changes.
#[derive(Clone, Copy)]
enum Cut {
    Remove(&'static str),
    /// Keeps this number of lines of each entry.
    Lines(&'static str, usize),
    /// Keeps this number of entries, and counts the others.
    Repeats(&'static str, usize),
    /// Keeps this number of rows, and counts the others. It prefers a high priority, and then a late row.
    Rows(&'static str, usize),
    /// Like [`Rows`] without the count, for an entry whose text says that its rows are only examples.
    Examples(&'static str, usize),
    /// Keeps only the main clause of each entry.
    Reasons(&'static str),
    /// Makes one list of the main clauses of all entries.
    Join(&'static str),
    /// Omits the middle of a node's quoted output.
    Output,
    /// Omits rows of a sequence diagram, up to this priority.
    Diagram(Priority),
}

/// The labels that only the full report on a failure has.
const FAILURE_DETAILS: [&str; 9] =
    ["tcp", "start", "promise", "log", "output", "history", "took", "shrunk", "time"];

/// Applied in this order until the report fits, so the entries at the end have the highest priority.
const FAILURE_CUTS: &[Cut] = &[
    Remove("trace"),
    Remove("debug"),
    Remove("programs"),
    Remove(topic::MET_EXPECTATIONS),
    Repeats("waiting", 2),
    Repeats("unsynced", 3),
    Remove(topic::ALSO_BROKEN),
    Remove("explore"),
    Examples("recorded", 3),
    Remove(topic::CASE_NUMBER),
    Remove("noticed"),
    Remove("sent"),
    Remove("client"),
    Remove("gauges"),
    Remove("restart"),
    Remove(topic::SAME_TRACE),
    Remove("no reply"),
    Remove("explain"),
    Remove("page"),
    Examples("recorded", 1),
    Remove("your log"),
    Remove("rule"),
    Remove("recorded"),
    Lines("message", 2),
    Lines("restarts", 1),
    Repeats("disk rule", 1),
    Repeats("waiting", 1),
    Output,
    Remove("facts"),
    Diagram(Priority::Routine),
    // A log line that only the failing run has often names the bug.
    Rows("compared", 3),
    Diagram(Priority::Relevant),
    Rows("compared", 1),
    Repeats("message", 1),
    Remove("waiting"),
    Remove("disk rule"),
    Repeats("unsynced", 1),
    Remove("restarts"),
    Remove(topic::ALSO_FOUND),
    Remove(topic::REPEATED_VERDICT),
    Remove("compared"),
    Remove(topic::DECISIVE_MOMENT),
    Remove("details"),
];

const PASS_DETAILS: [&str; 2] = ["add next", "own facts"];

/// None of these removes a gap or a warning, so a pass with very many of them stays longer.
const PASS_CUTS: &[Cut] = &[
    Remove("trace"),
    Remove("never ran"),
    Reasons("coverage"),
    Remove("reached"),
    Lines("errors", 1),
    Remove("time"),
    Reasons("untested"),
    Lines("warning", 3),
    Join("coverage"),
    Join("untested"),
    Remove("errors"),
    Remove("corpus"),
    Lines("no effect", 2),
    Lines("warning", 2),
    Remove("next"),
    Remove("replay"),
    Remove("file"),
];

/// Shortens the text of a report on a failure. `details` says where the rest is. The caller may print one more line.
///
/// Prefer [`Report::abridge_within`]: a text does not show the priorities of all rows.
#[must_use]
pub fn abridge_failure(report: &str, details: &str) -> String {
    Report::from_text(report.trim_end()).abridge(details)
}

/// Shortens the report on a pass. The caller may print one more line.
#[must_use]
pub fn abridge_pass(report: &str) -> String {
    Report::from_text(report.trim_end()).fit(&PASS_DETAILS, PASS_CUTS, PASS_LINES - 1)
}

impl Report {
    /// Like [`abridge_failure`], for a `text` that contains this report. The text may have another headline, and
    /// further lines before and after the report.
    #[must_use]
    pub fn abridge_within(&self, text: &str, details: &str) -> String {
        let body = self.entries.iter().skip_while(|entry| entry.topic != BLANK).skip(1);
        let mut body = Report { entries: body.cloned().collect() };
        body.entries.pop_if(|entry| entry.topic == BLANK);
        match text.trim_end().split_once(body.to_string().trim_end()) {
            Some((before, after)) if !body.entries.is_empty() => {
                let after = Report::from_text(after.strip_prefix('\n').unwrap_or(after));
                let entries = [Report::from_text(before).entries, body.entries, after.entries];
                Report { entries: entries.concat() }.abridge(details)
            }
            _ => abridge_failure(text, details),
        }
    }

    fn abridge(mut self, details: &str) -> String {
        // The hint goes before the verdict with which `confirm` and `shrink` end.
        let hint = Entry::new("details", label_lines("details", [details.to_owned()]));
        self.entries.insert(self.end_of_paragraph("replay"), hint);
        if self.has(topic::DIAGRAM) {
            self.remove(topic::TIMELINE);
        }
        // A request can have hundreds of bytes without a space.
        for line in self.select("sent").flat_map(|entry| &mut entry.lines) {
            *line = truncate(line, WIDTH);
        }
        self.shorten_schedule();
        let steps = self.select("steps").flat_map(|entry| &entry.rows);
        let steps = steps.filter(|row| !row.is_omitted).count();
        let limit = FAILURE_LINES + 2 * steps.saturating_sub(FEW_STEPS);
        let short = self.clone().fit(&FAILURE_DETAILS, FAILURE_CUTS, limit - 1);
        if self.has(topic::OUTPUT) || from_text::has_log_line(&short) {
            return short;
        }
        let extra_lines = self.protect_warnings();
        self.fit(&FAILURE_DETAILS, FAILURE_CUTS, limit - 1 + extra_lines)
    }

    /// Reduces `recorded` to the warnings that follow a fault, if it has any, and exempts it from all cuts. Returns
    /// the number of lines that it needs, including the blank line after it.
    fn protect_warnings(&mut self) -> usize {
        let is_warning = |row: &Row| row.priority == Priority::Decisive;
        let Some(entry) = self.select("recorded").find(|it| it.rows.iter().any(is_warning)) else {
            return 0;
        };
        entry.rows.retain(is_warning);
        topic::TEXT.clone_into(&mut entry.topic);
        entry.render().len() + 1
    }

    fn fit(mut self, details: &[&str], cuts: &[Cut], limit: usize) -> String {
        for label in details {
            self.remove(label);
        }
        for cut in cuts {
            match self.lines().len().saturating_sub(limit) {
                0 => break,
                surplus => self.apply(*cut, surplus),
            }
        }
        self.to_string().trim_end().to_owned()
    }

    fn has(&self, topic: &str) -> bool {
        self.entries.iter().any(|entry| entry.topic == topic)
    }

    fn select(&mut self, topic: &'static str) -> impl Iterator<Item = &mut Entry> {
        self.entries.iter_mut().filter(move |entry| entry.topic == topic)
    }

    fn remove(&mut self, topic: &str) {
        self.entries.retain(|entry| entry.topic != topic);
        self.entries.dedup_by(|one, other| one.topic == BLANK && other.topic == BLANK);
    }

    /// Keeps the first entries with this topic, up to the number `kept`. Returns the others.
    fn remove_repeats(&mut self, topic: &str, kept: usize) -> Vec<Entry> {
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
            Reasons(label) => {
                for entry in self.select(label) {
                    entry.lines = labelled(label, &entry.main_clause, usize::MAX);
                }
            }
            Join(label) => {
                let clauses = Vec::from_iter(self.select(label).map(|it| it.main_clause.clone()));
                self.remove_repeats(label, 1);
                for entry in self.select(label) {
                    entry.lines = labelled(label, &clauses.join(" · "), usize::MAX);
                }
            }
            Output => self.select(topic::OUTPUT).for_each(|it| it.shorten_output(surplus)),
            Diagram(priority) => {
                self.select(topic::DIAGRAM).for_each(|it| it.shorten_diagram(priority, surplus));
            }
        }
    }

    /// Omits steps of a long schedule, and points to the file that has all steps.
    fn shorten_schedule(&mut self) {
        if self.select("steps").all(|entry| entry.rows.len() <= STEPS_MAX) {
            return;
        }
        let full_list = if self.has("saved") {
            "the file named at `saved`"
        } else if self.has("replay") && !self.has("reproduce") {
            "the file named at `replay`"
        } else {
            "the full report"
        };
        // This command has the whole schedule on one line.
        self.remove("reproduce");
        for entry in self.select("steps").filter(|entry| entry.rows.len() > STEPS_MAX) {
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
            let is_request = row.lines.first().is_some_and(|line| from_text::is_request(line));
            (row.count > 1, is_request, (*index).min(count - 1 - index))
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
