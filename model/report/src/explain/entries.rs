//! A report as a list of entries. Each entry has a topic and each of its rows a priority, so that
//! [`abridge`](super::abridge) can shorten the report without reading its text.

use super::describe::format_number;
use super::layout::{join_lines, labelled};
use std::fmt;

/// The topic of most entries is their label. These are the topics of the other entries.
pub(super) mod topic {
    /// Text that is never removed.
    pub(crate) const TEXT: &str = "(text)";
    pub(crate) const BLANK: &str = "(blank line)";
    /// The table or the output of a node that follows the explanation.
    pub(crate) const OUTPUT: &str = "(quoted output)";
    pub(crate) const TIMELINE: &str = "(timeline)";
    pub(crate) const DIAGRAM: &str = "(sequence diagram)";
    /// The expectations that a scenario has met, and its measurements.
    pub(crate) const MET_EXPECTATIONS: &str = "(met expectations)";
    pub(crate) const ALSO_BROKEN: &str = "(also broken)";
    pub(crate) const ALSO_FOUND: &str = "(also found)";
    pub(crate) const CASE_NUMBER: &str = "(case number)";
    pub(crate) const SAME_TRACE: &str = "(same trace)";
    pub(crate) const DECISIVE_MOMENT: &str = "(decisive moment)";
    /// A verdict that only repeats the headline.
    pub(crate) const REPEATED_VERDICT: &str = "(repeated verdict)";
}

/// The indentation of a line that continues the text behind a label.
pub(super) const MARGIN: &str = "            ";

/// Rows of a lower priority are omitted first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Priority {
    /// For example, a read that arrived normally.
    Routine,
    /// For example, a write with the id that the failure is about.
    Relevant,
    /// For example, a fault or a lost message.
    Decisive,
}

/// An item in the list of an entry, such as a step or a message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Row {
    pub priority: Priority,
    pub lines: Vec<String>,
    /// Number of items. It is more than 1 if the row replaces items that even the full report omits.
    pub count: usize,
    pub is_omitted: bool,
}

impl Row {
    pub(super) const fn new(priority: Priority, lines: Vec<String>) -> Row {
        Row { priority, lines, count: 1, is_omitted: false }
    }
}

/// A part of a report that is kept, shortened or removed as a unit.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(super) struct Entry {
    pub topic: String,
    /// The lines before the rows.
    pub lines: Vec<String>,
    pub rows: Vec<Row>,
    /// The lines after the rows.
    pub footer: Vec<String>,
    /// The text without its reasons and advice. Only the entries of a pass have it.
    pub main_clause: String,
    /// Number of rows or further entries that were removed. A last line reports it.
    pub removed: usize,
    /// The place that has the omitted steps.
    pub full_list: &'static str,
}

impl Entry {
    pub(super) fn new(topic: &str, lines: Vec<String>) -> Entry {
        Entry { topic: topic.to_owned(), lines, ..Entry::default() }
    }

    pub(super) fn with_rows(self, rows: impl IntoIterator<Item = Row>) -> Entry {
        Entry { rows: rows.into_iter().collect(), ..self }
    }

    /// The lines to print. One mark replaces each run of omitted rows.
    pub(super) fn render(&self) -> Vec<String> {
        let mut lines = self.lines.clone();
        for run in self.rows.chunk_by(|one, next| one.is_omitted && next.is_omitted) {
            if run[0].is_omitted {
                lines.push(self.omission_mark(run.iter().map(|row| row.count).sum()));
            } else {
                lines.extend_from_slice(&run[0].lines);
            }
        }
        lines.extend_from_slice(&self.footer);
        lines.extend((self.removed > 0).then(|| format!("{MARGIN}⋮ {} more", self.removed)));
        lines
    }

    fn omission_mark(&self, count: usize) -> String {
        let count = format_number(count as u64);
        match self.topic.as_str() {
            topic::OUTPUT => format!("    ⋮ {count} more lines"),
            "steps" => format!("{MARGIN}  ⋮ {count} more steps, in {}", self.full_list),
            _ => format!("{MARGIN}⋮ {count} more rows"),
        }
    }
}

/// A report that can be printed in full, with [`Display`](fmt::Display), or abridged.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Report {
    pub(super) entries: Vec<Entry>,
}

impl Report {
    /// Adds an entry, unless it is empty. An entry without a topic continues the last one.
    pub(super) fn add_entry(&mut self, entry: Entry) {
        match self.entries.last_mut() {
            _ if entry.lines.is_empty() && entry.rows.is_empty() => {}
            Some(last) if entry.topic.is_empty() => last.lines.extend(entry.lines),
            _ => self.entries.push(entry),
        }
    }

    pub(super) fn add(&mut self, topic: &str, lines: Vec<String>) {
        self.add_entry(Entry::new(topic, lines));
    }

    /// Adds a paragraph behind a label, in at most `limit` lines.
    pub(super) fn add_labelled(&mut self, label: &str, text: &str, limit: usize) {
        self.add(label, labelled(label, text, limit));
    }

    pub(super) fn add_blank_line(&mut self) {
        self.add(topic::BLANK, vec![String::new()]);
    }

    /// Inserts the notes of a run, each with its label, at the end of the paragraph with the broken rule.
    pub fn add_notes<'a>(&mut self, notes: impl IntoIterator<Item = &'a (&'static str, String)>) {
        let rest = self.entries.split_off(self.end_of_paragraph("rule"));
        for (label, note) in notes {
            self.add_labelled(label, note, usize::MAX);
        }
        self.entries.extend(rest);
    }

    /// The position after the first paragraph with this topic. It is the end of the report if there is none.
    pub(super) fn end_of_paragraph(&self, topic: &str) -> usize {
        let entries = self.entries.iter().enumerate();
        let mut rest = entries.skip_while(|(_, entry)| entry.topic != topic);
        rest.find(|(_, entry)| entry.topic == topic::BLANK).map_or(self.entries.len(), |it| it.0)
    }

    pub(super) fn lines(&self) -> Vec<String> {
        self.entries.iter().flat_map(Entry::render).collect()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&join_lines(&self.lines()))
    }
}
