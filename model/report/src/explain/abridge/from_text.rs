//! Splits text into the entries of a report. Commands add their own lines to a report as text, and the results of
//! `confirm`, `shrink` and a pass have only text. The rest of `abridge` never reads the text of an entry.

use crate::explain::entries::{Entry, MARGIN, Priority, Report, Row, topic};
use crate::explain::log_line::is_own_note;

/// The starts of the entries whose topic is not their label.
const TOPICS: [(&str, &str); 8] = [
    ("  also      breaks", topic::ALSO_BROKEN),
    ("  also      found", topic::ALSO_FOUND),
    ("  found     in case", topic::CASE_NUMBER),
    ("  decided   ", topic::DECISIVE_MOMENT),
    ("  lost      at", topic::DECISIVE_MOMENT),
    ("  verdict   fails,", topic::REPEATED_VERDICT),
    ("  verdict   same failure,", topic::REPEATED_VERDICT),
    (SAME_TRACE, topic::SAME_TRACE),
];
const SAME_TRACE: &str = "            two runs gave the same trace";

impl Report {
    pub(super) fn from_text(text: &str) -> Report {
        let mut report = Report::default();
        let lines = Vec::from_iter(text.lines().map(str::to_owned));
        for paragraph in lines.chunk_by(|one, next| !one.is_empty() && !next.is_empty()) {
            let groups = Vec::from_iter(paragraph.chunk_by(|one, next| {
                next.starts_with(MARGIN) && ![one, next].iter().any(|it| it.starts_with(SAME_TRACE))
            }));
            let first = &paragraph[0];
            if first.is_empty() {
                report.add_blank_line();
            } else if first.starts_with("     time  ") {
                report.add(topic::TIMELINE, paragraph.to_vec());
            } else if first.starts_with(MARGIN) && groups.get(1).is_some_and(|it| is_event(&it[0]))
            {
                report.add_diagram(&groups);
            } else if first.starts_with("    ") && report.can_start_output(first) {
                let rows =
                    paragraph.iter().map(|line| Row::new(Priority::Routine, vec![line.clone()]));
                report.add_entry(Entry::new(topic::OUTPUT, Vec::new()).with_rows(rows));
            } else {
                report.add_groups(&groups);
            }
        }
        report
    }

    /// Quoted output is the first indented paragraph, apart from the expectations of a scenario.
    fn can_start_output(&self, line: &str) -> bool {
        let is_expectation = line.get(9..).is_some_and(|end| end.starts_with(" s "));
        let has_paragraph = self.entries.last().is_some_and(|last| last.topic == topic::BLANK);
        let is_late =
            [topic::OUTPUT, topic::TIMELINE, topic::DIAGRAM].iter().any(|it| self.has(it));
        has_paragraph && !is_expectation && !is_late
    }

    /// The first group has the headings. The rows follow, and then the caption.
    fn add_diagram(&mut self, groups: &[&[String]]) {
        let end = 1 + groups[1..].iter().take_while(|lines| is_event(&lines[0])).count();
        let rows = groups[1..end].iter().map(|lines| {
            let is_marked = lines[0].contains(['✗', '●', '┄', '┆']) || lines[0].contains("  [");
            Row::new(if is_marked { Priority::Decisive } else { Priority::Routine }, lines.to_vec())
        });
        self.add_entry(Entry::new(topic::DIAGRAM, groups[0].to_vec()).with_rows(rows));
        self.add(topic::TEXT, groups[end..].concat());
    }

    /// Each group is a line with the lines that continue it.
    fn add_groups(&mut self, groups: &[&[String]]) {
        let mut is_measurement = false;
        for lines in groups {
            let first = &lines[0];
            is_measurement |= first.starts_with("  rate      ");
            let has_events = |last: &&mut Entry| ["compared", "recorded"].contains(&&*last.topic);
            if let Some(last) = self.entries.last_mut().filter(has_events)
                && is_event(first)
            {
                let is_output =
                    last.topic == "compared" && first.contains('┆') && !is_own_note(first);
                let priority = if is_output { Priority::Decisive } else { Priority::Routine };
                last.rows.push(Row::new(priority, lines.to_vec()));
            } else if is_measurement || first.get(9..).is_some_and(|end| end.starts_with(" s ✓ "))
            {
                self.add(topic::MET_EXPECTATIONS, lines.to_vec());
            } else if first.starts_with("  steps     ") {
                self.add_entry(steps_entry(lines));
            } else {
                let texts = lines.iter().filter_map(|line| line.get(MARGIN.len()..));
                let text = Vec::from_iter(texts.map(str::trim)).join(" ");
                let main_clause = main_clause(&text).to_owned();
                self.add_entry(Entry {
                    main_clause,
                    ..Entry::new(topic_of(first), lines.to_vec())
                });
            }
        }
    }
}

/// Prose has no padding after its first word, so it does not match a label.
fn topic_of(line: &str) -> &str {
    let label = line.strip_prefix("  ").and_then(|rest| rest.get(..MARGIN.len() - 2));
    let label = label.map(str::trim_end).filter(|label| !label.is_empty());
    let known = TOPICS.iter().find(|(start, _)| line.starts_with(start));
    known.map(|(_, topic)| *topic).or(label).unwrap_or(topic::TEXT)
}

fn steps_entry(lines: &[String]) -> Entry {
    let mut entry = Entry::new("steps", Vec::new());
    for line in lines {
        let text = line.trim_start();
        let is_indented = line.len() - text.len() > MARGIN.len();
        match entry.rows.last_mut() {
            _ if text.starts_with(['@', '⋮']) => {
                let omitted = text.strip_prefix("⋮ ").and_then(|rest| rest.split(' ').next());
                let count = omitted.and_then(|it| it.replace(',', "").parse().ok()).unwrap_or(1);
                entry.rows.push(Row { count, ..Row::new(Priority::Decisive, vec![line.clone()]) });
            }
            None => entry.lines.push(line.clone()),
            Some(row) if is_indented => row.lines.push(line.clone()),
            Some(_) => entry.footer.push(line.clone()),
        }
    }
    entry
}

/// Whether the line of a step is a request or a load, such as `@5ms c0 -> n1 get k1`.
pub(super) fn is_request(line: &str) -> bool {
    let sender = line.split_once(" -> ").and_then(|(start, _)| start.rsplit(' ').next());
    sender.and_then(|word| word.strip_prefix('c')).is_some_and(|id| id.parse::<u32>().is_ok())
}

/// Whether a text quotes a line that a program has printed.
pub(super) fn has_log_line(text: &str) -> bool {
    text.lines().any(|line| line.contains(" ┆ ") && !is_own_note(line))
}

/// Whether a line starts with a time such as `0.120 s`.
fn is_event(line: &str) -> bool {
    line.split_once(" s  ").is_some_and(|(time, _)| time.trim().parse::<f64>().is_ok())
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
