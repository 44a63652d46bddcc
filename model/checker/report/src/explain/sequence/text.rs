//! Draws a sequence diagram as text: a lane for each service, and the text of each row beside the lanes.

use super::{Row, RowKind, Sequence};
use crate::explain::entries::{self, Entry, Report};
use crate::explain::layout::{WIDTH, truncate, width, wrap, wrap_whole};
use crate::explain::topic::ReportTopic;

/// The width of the times with their margins.
const GUTTER: usize = 12;
/// The lanes move closer together to stay within this width.
const LANES_WIDTH: usize = 28;
const SPACING_MIN: usize = 3;

impl Sequence {
    /// Adds the findings, the diagram and its caption, for a terminal with this number of columns.
    pub(crate) fn add_to(&self, report: &mut Report, columns: usize) {
        let add_paragraph = |report: &mut Report, text: &str| {
            let lines = wrap_whole(text, WIDTH - 4).into_iter().map(|line| format!("  {line}"));
            report.add(ReportTopic::Text, lines.collect());
            report.add_blank_line();
        };
        let longest = self.lanes.iter().map(|(_, name)| width(name)).max().unwrap_or(0);
        let gaps = self.lanes.len().max(2) - 1;
        let spacing = (longest + 2).min(LANES_WIDTH / gaps).max(SPACING_MIN);
        let idle = vec!["│"; self.lanes.len()].join(&" ".repeat(spacing - 1));
        let room = columns.saturating_sub(GUTTER + width(&idle) + 2).max(GUTTER);
        for finding in &self.findings {
            add_paragraph(report, finding);
        }
        let headings = self.headings(spacing).iter().map(|line| truncate(line, columns)).collect();
        let rows = self.rows.iter().map(|row| {
            let marks = row.marks.iter().map(|mark| format!("[{mark}] "));
            let mut start = [row.at.time.to_string(), self.draw(row, &idle, spacing)];
            let texts = wrap(&(String::from_iter(marks) + &row.text), room);
            let lines = texts.into_iter().map(|text| {
                let [time, lanes] = std::mem::replace(&mut start, [String::new(), idle.clone()]);
                format!("{time:>10}  {lanes}  {text}")
            });
            let quotes_program = row.kind == RowKind::Log;
            entries::Row { quotes_program, ..entries::Row::new(row.priority, lines.collect()) }
        });
        report.add_entry(Entry::new(ReportTopic::Diagram, headings).with_rows(rows));
        add_paragraph(report, &self.caption);
    }

    /// A name moves to a further line if the one before it is too long.
    fn headings(&self, spacing: usize) -> Vec<String> {
        let mut lines: Vec<String> = Vec::new();
        for (lane, (_, name)) in self.lanes.iter().enumerate() {
            let start = GUTTER + lane * spacing;
            match lines.iter_mut().find(|line| width(line) < start) {
                Some(line) => *line += &(" ".repeat(start - width(line)) + name),
                None => lines.push(" ".repeat(start) + name),
            }
        }
        lines
    }

    fn draw(&self, row: &Row, idle: &str, spacing: usize) -> String {
        let mut cells = Vec::from_iter(idle.chars());
        match self.lanes_of(row).map(|lanes| lanes.map(|lane| lane * spacing)) {
            None => cells.fill('┄'),
            Some([from, to]) if from == to => {
                cells[from] = if row.kind == RowKind::Log { '┆' } else { '●' };
            }
            Some([from, to]) => {
                let line = if row.kind == RowKind::Request { '─' } else { '╌' };
                cells[from.min(to) + 1..from.max(to)].fill(line);
                let (tail, tip, head) =
                    if from < to { ('├', to - 1, '▶') } else { ('┤', to + 1, '◀') };
                (cells[from], cells[tip]) = (tail, if row.is_lost { '✗' } else { head });
            }
        }
        String::from_iter(cells)
    }
}
