//! A report as a list of entries. Each entry has a topic and each of its rows a priority, so that
//! [`abridge`](super::abridge) can shorten the report without reading its text.

use super::describe::format_number;
use super::layout::{join_lines, labelled};
use super::topic::ReportTopic;
use std::fmt;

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
    /// Whether it has a line that a program has printed.
    pub quotes_program: bool,
}

impl Row {
    pub(super) const fn new(priority: Priority, lines: Vec<String>) -> Row {
        Row { priority, lines, count: 1, is_omitted: false, quotes_program: false }
    }
}

/// A part of a report that is kept, shortened or removed as a unit.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(super) struct Entry {
    pub topic: ReportTopic,
    /// The lines before the rows.
    pub lines: Vec<String>,
    pub rows: Vec<Row>,
    /// The lines after the rows.
    pub footer: Vec<String>,
    /// The text without its reasons and advice.
    pub main_clause: String,
    /// Number of rows or further entries that were removed. A last line reports it.
    pub removed: usize,
    /// The place that has the omitted steps.
    pub full_list: &'static str,
}

impl Entry {
    pub(super) fn new(topic: ReportTopic, lines: Vec<String>) -> Entry {
        Entry { topic, lines, ..Entry::default() }
    }

    pub(super) fn with_rows(self, rows: impl IntoIterator<Item = Row>) -> Entry {
        Entry { rows: rows.into_iter().collect(), ..self }
    }

    fn is_blank(&self) -> bool {
        self.topic == ReportTopic::Blank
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
        match self.topic {
            ReportTopic::Quote => format!("    ⋮ {count} more lines"),
            ReportTopic::Steps => format!("{MARGIN}  ⋮ {count} more steps, in {}", self.full_list),
            _ => format!("{MARGIN}⋮ {count} more rows"),
        }
    }
}

/// A statement about a check, with a reason or advice that a short report can omit.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Note {
    /// The topic of its entry.
    pub topic: ReportTopic,
    main_clause: String,
    /// It starts with the punctuation that joins it to the main clause.
    reason: String,
}

impl Note {
    /// A note without a reason.
    pub fn new(topic: ReportTopic, main_clause: impl Into<String>) -> Note {
        Note { topic, main_clause: main_clause.into(), reason: String::new() }
    }

    pub(super) fn with_reason(self, reason: impl Into<String>) -> Note {
        Note { reason: reason.into(), ..self }
    }

    /// The main clause and the reason.
    #[must_use]
    pub fn text(&self) -> String {
        format!("{}{}", self.main_clause, self.reason)
    }

    /// The label and the text, for a page.
    #[must_use]
    pub fn to_fact(&self) -> (&'static str, String) {
        (self.topic.label(), self.text())
    }
}

/// A report that can be printed in full, with [`Display`](fmt::Display), or abridged.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Report {
    pub(super) entries: Vec<Entry>,
}

impl Report {
    /// A report that starts with a text without a label, such as a headline.
    #[must_use]
    pub fn new(text: &str) -> Report {
        let mut report = Report::default();
        report.add_text(ReportTopic::Text, text);
        report
    }

    /// Adds an entry, unless it is empty.
    pub(super) fn add_entry(&mut self, entry: Entry) {
        match self.entries.last_mut() {
            _ if entry.lines.is_empty() && entry.rows.is_empty() => {}
            Some(last) if entry.topic == ReportTopic::Continuation => {
                last.lines.extend(entry.lines);
            }
            _ => self.entries.push(entry),
        }
    }

    /// Adds lines that are formatted already.
    pub fn add(&mut self, topic: ReportTopic, lines: Vec<String>) {
        self.add_entry(Entry::new(topic, lines));
    }

    /// Adds a text that is formatted already, such as a table.
    pub fn add_text(&mut self, topic: ReportTopic, text: &str) {
        self.add(topic, text.lines().map(str::to_owned).collect());
    }

    /// Adds a text behind the label of its topic. The text is not wrapped, so commands and paths stay whole.
    pub fn add_line(&mut self, topic: ReportTopic, text: &str) {
        self.add_text(topic, &topic.format_line(text));
    }

    /// Adds a paragraph behind the label of its topic, in at most `limit` lines.
    pub fn add_labelled(&mut self, topic: ReportTopic, text: &str, limit: usize) {
        self.add_note(&Note::new(topic, text), limit);
    }

    /// Adds a note in at most `limit` lines.
    pub fn add_note(&mut self, note: &Note, limit: usize) {
        let entry = Entry::new(note.topic, labelled(note.topic.label(), &note.text(), limit));
        self.add_entry(Entry { main_clause: note.main_clause.clone(), ..entry });
    }

    /// Adds each note in full.
    pub fn add_notes(&mut self, notes: &[Note]) {
        notes.iter().for_each(|note| self.add_note(note, usize::MAX));
    }

    /// Ends a paragraph.
    pub fn add_blank_line(&mut self) {
        self.add(ReportTopic::Blank, vec![String::new()]);
    }

    /// Adds all entries of another report.
    pub fn append(&mut self, other: &Report) {
        self.entries.extend_from_slice(&other.entries);
    }

    /// Inserts the notes of a run, each with its key, at the end of the paragraph with the broken rule.
    pub fn insert_causes<'a>(
        &mut self,
        notes: impl IntoIterator<Item = &'a (&'static str, String)>,
    ) {
        let rest = self.entries.split_off(self.end_of_paragraph(ReportTopic::Rule));
        for (key, note) in notes {
            self.add_labelled(ReportTopic::of_key(key), note, usize::MAX);
        }
        self.entries.extend(rest);
    }

    /// Removes all entries with this topic, and the paragraphs that become empty.
    pub fn remove(&mut self, topic: ReportTopic) {
        self.entries.retain(|entry| entry.topic != topic);
        self.entries.dedup_by(|one, other| one.is_blank() && other.is_blank());
    }

    /// Removes the blank lines at the end.
    pub fn trim_end(&mut self) {
        while self.entries.pop_if(|entry| entry.is_blank()).is_some() {}
    }

    /// Whether it has no entries.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// The report from its first entry with this topic on. It is empty if there is no such entry.
    #[must_use]
    pub fn starting_at(&self, topic: ReportTopic) -> Report {
        let rest = self.entries.iter().skip_while(|entry| entry.topic != topic);
        Report { entries: rest.cloned().collect() }
    }

    /// The report without its first paragraph.
    #[must_use]
    pub fn without_headline(&self) -> Report {
        let rest = self.entries.iter().skip_while(|entry| !entry.is_blank()).skip(1);
        Report { entries: rest.cloned().collect() }
    }

    /// The report on a failure up to its steps, without the paragraph on the causes and the broken rule.
    #[must_use]
    pub fn story(&self) -> Report {
        let mut entries = self.entries.clone();
        if let Some(steps) = entries.iter().position(|entry| entry.topic == ReportTopic::Steps) {
            entries.truncate(steps + 1);
        }
        let paragraphs = entries.split_inclusive(Entry::is_blank);
        let has_no_rule = |it: &&[Entry]| it.iter().all(|entry| entry.topic != ReportTopic::Rule);
        Report { entries: paragraphs.filter(has_no_rule).flatten().cloned().collect() }
    }

    /// The full text without a line feed at its end.
    #[must_use]
    pub fn text(&self) -> String {
        self.to_string().trim_end().to_owned()
    }

    /// The position after the first paragraph with this topic. It is the end of the report if there is none.
    pub(super) fn end_of_paragraph(&self, topic: ReportTopic) -> usize {
        let entries = self.entries.iter().enumerate();
        let mut rest = entries.skip_while(|(_, entry)| entry.topic != topic);
        rest.find(|(_, entry)| entry.is_blank()).map_or(self.entries.len(), |it| it.0)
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
