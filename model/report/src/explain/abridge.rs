//! Shortens a finished report for the terminal. Commands and tests append their own lines to a report, so this works
//! on its text. It only changes the parts that the tables below name, so a new kind of line is never hidden.

use super::layout::{WIDTH, join_lines, label_lines, labelled, limit_lines, truncate, width};
use Cut::{Diagram, Join, Line, Lines, MetExpectations, Output, Reasons, Remove, Repeats, Rows};

#[cfg(test)]
mod tests;

/// Number of lines for a failure with up to [`FEW_STEPS`] steps. Each further step adds two.
pub(super) const FAILURE_LINES: usize = 45;
pub(super) const FEW_STEPS: usize = 8;
const PASS_LINES: usize = 10;
/// The quoted output of a node is not cut to fewer lines.
const EXCERPT_MIN: usize = 8;
/// The indentation of a line that continues the text behind a label.
const MARGIN: &str = "            ";

/// A way to save lines. Its text selects the entries that start with it, from the label on.
#[derive(Clone, Copy)]
enum Cut {
    Remove(&'static str),
    /// Removes a line that continues an entry, if it starts with this text.
    Line(&'static str),
    /// Keeps this number of lines of each entry.
    Lines(&'static str, usize),
    /// Keeps this number of entries, and counts the others.
    Repeats(&'static str, usize),
    /// Keeps the last events that an entry lists, up to this number.
    Rows(&'static str, usize),
    /// Keeps only the main clause of each entry.
    Reasons(&'static str),
    /// Makes one list of all entries.
    Join(&'static str),
    /// Removes the expectations of a scenario that were met, and its measurements.
    MetExpectations,
    /// Removes the middle of a node's quoted output.
    Output,
    /// Removes rows of a sequence diagram.
    Diagram,
}

/// The labels that only the full report on a failure has.
const FAILURE_DETAILS: [&str; 9] =
    ["tcp", "start", "promise", "log", "output", "history", "took", "shrunk", "time"];

/// Applied in this order until the report fits.
const FAILURE_CUTS: &[Cut] = &[
    Remove("trace"),
    Remove("debug"),
    Remove("programs"),
    MetExpectations,
    Repeats("waiting", 2),
    Repeats("unsynced", 3),
    Remove("also      breaks"),
    Remove("explore"),
    Rows("compared", 3),
    Rows("recorded", 3),
    Remove("found     in case"),
    Remove("noticed"),
    Remove("sent"),
    Remove("client"),
    Remove("gauges"),
    Remove("restart"),
    Line("two runs gave the same trace"),
    Remove("no reply"),
    Remove("explain"),
    Remove("page"),
    Rows("recorded", 1),
    Remove("your log"),
    Remove("rule"),
    Remove("recorded"),
    Lines("message ", 2),
    Lines("restarts", 1),
    Repeats("disk rule", 1),
    Repeats("waiting", 1),
    Output,
    Remove("facts"),
    Diagram,
    // A log line that only the failing run has often names the bug.
    Rows("compared", 1),
    Remove("compared"),
    Remove("decided"),
    Repeats("message ", 1),
    Remove("lost      at"),
    Remove("waiting"),
    Remove("disk rule"),
    Repeats("unsynced", 1),
    Remove("restarts"),
    Remove("also      found"),
    Remove("details"),
    Remove("verdict   fails,"),
    Remove("verdict   same failure,"),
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

/// Shortens the report on a failure. `details` says where the rest is. The caller may print one more line.
#[must_use]
pub fn abridge_failure(report: &str, details: &str) -> String {
    let mut report = Report::parse(report);
    let steps = report.select("steps").flat_map(|entry| entry.iter());
    let steps = steps.filter(|line| line.trim_start().starts_with('@')).count();
    // The hint goes before the verdict with which `confirm` and `shrink` end.
    let commands = report.0.iter().position(|entry| starts_with(entry, "replay"));
    let end = commands.map_or(report.0.len(), |start| report.paragraph(start).end);
    report.0.insert(end, label_lines("details", [details.to_owned()]));
    if report.sequence_diagram().is_some() {
        report.remove_paragraph("     time  ");
    }
    // A request can have hundreds of bytes without a space.
    report.select("sent").flatten().for_each(|line| *line = truncate(line, WIDTH));
    let limit = FAILURE_LINES + 2 * steps.saturating_sub(FEW_STEPS);
    report.fit(&FAILURE_DETAILS, FAILURE_CUTS, limit - 1)
}

/// Shortens the report on a pass. The caller may print one more line.
#[must_use]
pub fn abridge_pass(report: &str) -> String {
    Report::parse(report).fit(&PASS_DETAILS, PASS_CUTS, PASS_LINES - 1)
}

/// A line, and the lines that continue it.
type Entry = Vec<String>;

struct Report(Vec<Entry>);

/// Whether an entry starts with this label, or with this label and text. Prose has no padding, so it does not match.
fn starts_with(entry: &Entry, start: &str) -> bool {
    entry[0].starts_with(&format!("  {start:<10}"))
}

/// Whether a line starts with a time such as `0.120 s`.
fn is_event(line: &str) -> bool {
    line.split_once(" s  ").is_some_and(|(time, _)| time.trim().parse::<f64>().is_ok())
}

/// The text behind the label, on one line.
fn text_of(entry: &Entry) -> String {
    let lines = entry.iter().filter_map(|line| line.get(MARGIN.len()..));
    lines.map(str::trim).collect::<Vec<&str>>().join(" ")
}

/// The start of a text, up to the words that introduce a reason or advice. The correction of a typo stays.
fn main_clause(text: &str) -> &str {
    if text.contains("did you mean") {
        return text;
    }
    let ends = ["; ", ", since ", ", which ", ", for lack ", ". To "].map(|end| text.find(end));
    // Other colons introduce the things that the text is about, or what a run has shown.
    let colon = text.find(": ").filter(|_| text.contains("checked: "));
    &text[..ends.into_iter().chain([colon]).flatten().min().unwrap_or(text.len())]
}

impl Report {
    fn parse(text: &str) -> Report {
        let mut entries: Vec<Entry> = Vec::new();
        for line in text.trim_end().lines() {
            let is_continued = |last: &&mut Entry| {
                let has_events = starts_with(last, "compared") || starts_with(last, "recorded");
                !last[0].is_empty() && line.starts_with(MARGIN) || has_events && is_event(line)
            };
            match entries.last_mut().filter(is_continued) {
                Some(last) => last.push(line.to_owned()),
                None => entries.push(vec![line.to_owned()]),
            }
        }
        Report(entries)
    }

    fn fit(mut self, details: &[&'static str], cuts: &[Cut], limit: usize) -> String {
        details.iter().for_each(|label| self.apply(Remove(label), 0));
        for cut in cuts {
            match self.0.iter().map(Vec::len).sum::<usize>().saturating_sub(limit) {
                0 => break,
                surplus => self.apply(*cut, surplus),
            }
        }
        join_lines(&self.0.concat()).trim_end().to_owned()
    }

    fn select(&mut self, start: &'static str) -> impl Iterator<Item = &mut Entry> {
        self.0.iter_mut().filter(move |entry| starts_with(entry, start))
    }

    fn apply(&mut self, cut: Cut, surplus: usize) {
        match cut {
            Remove(start) => self.select(start).for_each(Vec::clear),
            Line(start) => {
                let start = format!("{MARGIN}{start}");
                self.0.iter_mut().for_each(|entry| entry.retain(|line| !line.starts_with(&start)));
            }
            Lines(start, count) => {
                self.select(start).for_each(|it| *it = limit_lines(it.clone(), count, WIDTH));
            }
            Repeats(start, count) => self.count_repeats(start, count),
            Rows(start, count) => {
                for entry in self.select(start) {
                    let events = entry.iter().filter(|line| is_event(line)).count();
                    entry.drain(entry.len() - events..entry.len() - events.min(count));
                }
            }
            Reasons(label) => {
                for entry in self.select(label) {
                    *entry = labelled(label, main_clause(&text_of(entry)), usize::MAX);
                }
            }
            Join(label) => {
                let texts: Vec<String> = self.select(label).map(|it| text_of(it)).collect();
                let mut list = labelled(label, &texts.join(" · "), usize::MAX);
                self.select(label).for_each(|entry| *entry = std::mem::take(&mut list));
            }
            MetExpectations => {
                self.remove_paragraph("  rate      ");
                self.0.retain(|it| !it[0].get(9..).is_some_and(|end| end.starts_with(" s ✓ ")));
            }
            Output => self.shorten_output(surplus),
            Diagram => self.shorten_diagram(surplus),
        }
        self.0.retain(|entry| !entry.is_empty());
        self.0.dedup_by(|one, other| one[0].is_empty() && other[0].is_empty());
    }

    fn count_repeats(&mut self, label: &'static str, kept: usize) {
        let mut more = 0;
        for (index, entry) in self.select(label).enumerate() {
            // An earlier cut may have counted some already.
            let last = entry.last().and_then(|line| line.trim().strip_prefix("⋮ "));
            let counted = last.and_then(|text| text.strip_suffix(" more")?.parse::<usize>().ok());
            if index >= kept {
                more += 1 + counted.unwrap_or(0);
                entry.clear();
            }
        }
        self.0.retain(|entry| !entry.is_empty());
        if let Some(last) = self.select(label).last().filter(|_| more > 0) {
            last.push(format!("{MARGIN}⋮ {more} more"));
        }
    }

    /// The entries from the one at `start` to the next empty line.
    fn paragraph(&self, start: usize) -> std::ops::Range<usize> {
        start..start + self.0[start..].iter().take_while(|entry| !entry[0].is_empty()).count()
    }

    fn remove_paragraph(&mut self, start: &str) {
        if let Some(first) = self.0.iter().position(|entry| entry[0].starts_with(start)) {
            self.0.drain(self.paragraph(first));
        }
    }

    /// The position of its headings. No other paragraph starts with their indentation and continues with an event.
    fn sequence_diagram(&self) -> Option<usize> {
        self.0.windows(2).position(|pair| pair[0][0].starts_with(MARGIN) && is_event(&pair[1][0]))
    }

    /// Keeps both ends, since some languages print the error before its stack, and others after it.
    fn shorten_output(&mut self, surplus: usize) {
        let is_start = |pair: &[Entry]| pair[0][0].is_empty() && pair[1][0].starts_with("    ");
        let Some(start) = self.0.windows(2).position(is_start).map(|at| at + 1) else { return };
        let range = self.paragraph(start);
        let mut lines = self.0[range.clone()].concat();
        let is_diagram =
            lines[0].starts_with("     time  ") || self.sequence_diagram() == Some(start);
        let kept = lines.len().saturating_sub(surplus + 1).max(EXCERPT_MIN);
        if !is_diagram && kept + 1 < lines.len() {
            let gap = format!("    ⋮ {} more lines", lines.len() - kept);
            lines.splice(kept - kept / 3..lines.len() - kept / 3, [gap]);
            self.0.splice(range, [lines]);
        }
    }

    /// Cuts long rows to one line, and then removes the oldest messages that arrived normally.
    fn shorten_diagram(&mut self, mut surplus: usize) {
        let Some(start) = self.sequence_diagram() else { return };
        let range = self.paragraph(start + 1);
        let rows = &mut self.0[range];
        for row in rows.iter_mut().filter(|row| row.len() > 1) {
            if surplus > 0 {
                surplus = surplus.saturating_sub(row.len() - 1);
                *row = limit_lines(row.clone(), 1, width(&row[0]).max(WIDTH));
            }
        }
        let is_plain = |row: &Entry| {
            is_event(&row[0]) && !row[0].contains(['✗', '●', '┄']) && !row[0].contains("  [")
        };
        for run in rows.chunk_by_mut(|one, next| is_plain(one) && is_plain(next)) {
            let count = run.len().min(surplus + 1);
            if count > 1 {
                run[..count].iter_mut().for_each(Vec::clear);
                run[0] = vec![format!("{MARGIN}⋮ {count} more rows")];
                surplus -= count - 1;
            }
        }
    }
}
