//! The result of a check: its verdict, its report, and the results of its saved failures.

use super::run_record::RunRecord;
use crate::engine::subject::RunVerdict;
use crate::engine::subject::Subject;
use schism_history::error::Error;
use schism_history::verdict::Violation;
use schism_report::explain::{self, Note, Report, ReportTopic, format_count, format_number};
use schism_report::html_report::Article;
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::counterexample::{Counterexample, Tally};
use schism_search::saved_failure::NeighbourResult;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The overall verdict. Unknown never counts as a pass.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CheckVerdict {
    /// All properties held.
    Pass,
    /// A property was broken, or a required condition was never reached.
    Fail,
    /// There is no verdict: too little happened, a budget ran out, or
    /// the same schedule produced two traces.
    Unknown,
}

impl CheckVerdict {
    /// The verdict's name in JSON: `pass`, `fail`, `unknown`.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            CheckVerdict::Pass => "pass",
            CheckVerdict::Fail => "fail",
            CheckVerdict::Unknown => "unknown",
        }
    }
}

#[doc(hidden)]
impl CheckVerdict {
    /// The verdict's name on pages and in the names of folders.
    #[must_use]
    pub const fn past_word(self) -> &'static str {
        match self {
            CheckVerdict::Pass => "passed",
            CheckVerdict::Fail => "failed",
            CheckVerdict::Unknown => "unknown",
        }
    }
}

/// The result of a check.
#[derive(Clone, PartialEq, Debug)]
pub struct CheckReport {
    /// Name of the test or target.
    pub name: String,
    /// The overall verdict.
    pub verdict: CheckVerdict,
    /// Name of the broken property.
    pub property: Option<String>,
    /// The broken clause of that property.
    pub clause: Option<String>,
    /// Seed from which the cases were generated.
    pub seed: u64,
    /// Number of nodes.
    pub nodes: u32,
    /// Statistics of the cases that were run.
    pub tally: Tally,
    /// Why the check shows little although all properties held, such as a condition that no run
    /// reached.
    pub vacuous: Vec<String>,
    /// Summary of the counterexample.
    pub counterexample: Option<CounterexampleSummary>,
    /// The saved failures that were replayed, with their results.
    pub replayed: Vec<(PathBuf, ReplayResult)>,
    /// The report, for people.
    pub report: String,
    /// The report in a few lines if the check passed, else empty.
    pub summary: String,
    /// The result for a page, without the text of the report.
    pub(crate) article: Option<Box<Article>>,
    pub(crate) record: RunRecord,
}

/// Summary of a counterexample.
#[derive(Clone, PartialEq, Debug)]
pub struct CounterexampleSummary {
    /// The file in which it is saved.
    pub file: Option<PathBuf>,
    /// Number of steps after shrinking.
    pub steps: usize,
    /// Number of nodes after shrinking.
    pub nodes: u32,
    /// Number of faults after shrinking.
    pub faults: usize,
    /// Number of steps before shrinking.
    pub original_steps: usize,
    /// Number of runs that shrinking took.
    pub shrink_runs: u64,
    /// Real time that shrinking took.
    pub shrink_time: Duration,
    /// Digest of its trace.
    pub digest: String,
    /// Text of the schedule.
    pub schedule: String,
}

impl CheckReport {
    /// A report without cases; its verdict is [`CheckVerdict::Unknown`].
    pub fn new(name: &str) -> CheckReport {
        CheckReport {
            name: name.to_owned(),
            verdict: CheckVerdict::Unknown,
            property: None,
            clause: None,
            seed: 0,
            nodes: 0,
            tally: Tally::default(),
            vacuous: Vec::new(),
            counterexample: None,
            replayed: Vec::new(),
            report: String::new(),
            summary: String::new(),
            article: None,
            record: RunRecord::default(),
        }
    }

    /// The result for a page. It has a diagram or a chart only if a command has asked for a page.
    #[must_use]
    pub fn article(&self) -> Article {
        let verdict = self.verdict.past_word();
        let report = self.report.clone();
        if let Some(article) = self.article.as_deref() {
            return Article { verdict, report, ..article.clone() };
        }
        // Without an example, the first line of the report says most.
        let first = report.lines().next().unwrap_or_default();
        let headline =
            first.strip_prefix(&self.name).unwrap_or(first).trim_start_matches([':', ' ']);
        let headline = headline.to_owned();
        Article { name: self.name.clone(), verdict, headline, report, ..Article::default() }
    }

    pub(crate) fn set_report(&mut self, entries: Report) {
        (self.report, self.record.entries) = (entries.to_string(), entries);
    }

    /// Starts the report with a text that is always printed in full.
    pub(crate) fn set_text(&mut self, text: String) {
        (self.record.entries, self.report) = (Report::new(&text), text);
    }

    pub(crate) fn set_summary(&mut self, entries: Report) {
        (self.summary, self.record.summary_entries) = (entries.to_string(), entries);
    }

    /// Adds entries to the report, and to the summary if there is one. `text` is their printed form.
    fn append(&mut self, added: &Report, text: &str) {
        let report = Some((&mut self.report, &mut self.record.entries));
        let has_summary = !self.summary.is_empty();
        let summary = has_summary.then_some((&mut self.summary, &mut self.record.summary_entries));
        for (printed, entries) in report.into_iter().chain(summary).filter(|_| !added.is_empty()) {
            if !printed.is_empty() {
                printed.truncate(printed.trim_end().len());
                printed.push('\n');
            }
            printed.push_str(text);
            entries.trim_end();
            entries.append(added);
        }
    }

    /// Adds the entries that `add` creates to the report, and to the summary if there is one.
    pub(crate) fn add_entries(&mut self, add: impl FnOnce(&mut Report)) {
        let mut added = Report::default();
        add(&mut added);
        self.append(&added, &added.text());
    }

    /// Adds a text that is formatted already, and always printed in full.
    pub(crate) fn add_section(&mut self, section: &str) {
        self.append(&Report::new(section), section);
    }

    /// Adds a wrapped text behind the label of its topic.
    pub(crate) fn add_paragraph(&mut self, topic: ReportTopic, text: &str) {
        self.add_entries(|report| report.add_labelled(topic, text, usize::MAX));
    }

    /// Adds the parts of the account that limit what the pass of one run shows.
    pub(crate) fn add_warnings(&mut self) {
        let notes = explain::limits_of_run(self.tally.account());
        self.add_entries(|report| report.add_notes(&notes));
    }

    /// Appends a line to the report, if there is one.
    pub fn add_line(&mut self, line: Option<String>) {
        if let Some(line) = line {
            self.add_section(&format!("  {line}"));
        }
    }

    /// The saved failures that passed with another trace, each with the result of its neighbours.
    #[must_use]
    pub fn neighbours(&self) -> &[(PathBuf, NeighbourResult)] {
        &self.record.neighbours
    }

    pub(crate) fn add_neighbour_notes(&mut self) {
        let notes = self.neighbour_notes();
        self.add_entries(|report| report.add_notes(&notes));
    }

    pub(crate) fn set_verdict(&mut self, verdict: &RunVerdict) {
        match verdict {
            RunVerdict::Held => self.verdict = CheckVerdict::Pass,
            RunVerdict::Unknown(_) => self.verdict = CheckVerdict::Unknown,
            RunVerdict::Broken(violation) => self.set_failure(&violation.failure),
        }
    }
}

#[doc(hidden)]
impl CheckReport {
    /// The entries of the report, to which a command can add its own.
    #[must_use]
    pub fn entries(&self) -> Report {
        let mut entries = self.record.entries.clone();
        entries.trim_end();
        entries
    }

    /// The entries of the summary.
    #[must_use]
    pub const fn summary_entries(&self) -> &Report {
        &self.record.summary_entries
    }

    /// Adds a text behind the label of its topic, if there is a text. It is not wrapped.
    pub fn add_entry(&mut self, topic: ReportTopic, text: impl Into<Option<String>>) {
        if let Some(text) = text.into() {
            self.add_entries(|report| report.add_line(topic, &text));
        }
    }

    /// The notes on the neighbours of the saved failures that count as fixed.
    #[must_use]
    pub fn neighbour_notes(&self) -> Vec<Note> {
        let fixed = || self.neighbours().iter().filter(|(_, it)| it.failing.is_none());
        let files = fixed().count() as u64;
        if files == 0 {
            return Vec::new();
        }
        let sum = |of: fn(&NeighbourResult) -> u64| fixed().map(|(_, it)| of(it)).sum::<u64>();
        let (whose, was) = match files {
            1 => ("the saved failure".to_owned(), "it was"),
            _ => (format_count(files, "saved failure"), "they were"),
        };
        let tried = format_count(sum(|it| it.tried), "neighbour");
        let unknown = match sum(|it| it.unknown) {
            0 => String::new(),
            unknown => format!(", but {} had no verdict", format_number(unknown)),
        };
        let before = match sum(|it| it.saved_rate.map_or(0, |rate| rate.runs.into())) {
            0 => format!("how many failed when {was} saved is not recorded"),
            runs => {
                let failures = sum(|it| it.saved_rate.map_or(0, |rate| rate.failures.into()));
                let [failures, runs] = [failures, runs].map(format_number);
                format!("when {was} saved, {failures} of {runs} failed")
            }
        };
        let small = match sum(|it| it.small_cases) {
            0 => String::new(),
            count => format!("; {} did not show it either", format_count(count, "small case")),
        };
        let text =
            format!("{tried} of {whose} ran, and none failed as saved{unknown}; {before}{small}");
        let mut notes = vec![Note::new(ReportTopic::Other("similar"), text)];
        for (path, result) in fixed() {
            let has_file = !path.as_os_str().is_empty();
            let of = if has_file { format!(" of {}", path.display()) } else { String::new() };
            notes.extend(result.other_failures.iter().map(|(failure, count)| {
                let neighbours = format_count(*count, "neighbour");
                let text = format!("{neighbours}{of} failed in another way, {failure}");
                Note::new(ReportTopic::Other("note"), text)
            }));
        }
        notes
    }
}

impl CounterexampleSummary {
    pub(crate) fn of(
        subject: &Subject<AnyNode>,
        counterexample: &Counterexample<AnyOp>,
        file: Option<&Path>,
    ) -> CounterexampleSummary {
        CounterexampleSummary {
            file: file.map(Path::to_owned),
            steps: counterexample.schedule.steps.len(),
            nodes: counterexample.schedule.nodes,
            faults: counterexample.schedule.fault_count(),
            original_steps: counterexample.cost.original_steps,
            shrink_runs: counterexample.cost.shrink_runs,
            shrink_time: counterexample.cost.shrink_time,
            digest: counterexample.digest.to_string(),
            schedule: subject.pin_version(counterexample.schedule.to_string()),
        }
    }
}

/// The result of replaying a saved failure.
#[derive(Clone, PartialEq, Debug)]
pub enum ReplayResult {
    /// It fails in the same way as when it was saved, or one of its neighbours does.
    SameFailure(Violation),
    /// It fails in another way.
    OtherFailure(Violation),
    /// It passes now. If fewer of its steps take effect than when it was saved, it is *stale*: it
    /// may pass only because the code's timing has changed.
    Passes {
        /// Number of steps that took effect.
        effective_steps: usize,
        /// Number of steps that took effect when it was saved, if the file says so. `None` also if that number
        /// took effect in enough of its neighbours to make up for this run.
        saved_effective_steps: Option<usize>,
    },
    /// There is no verdict, for this reason.
    Unknown(String),
    /// It cannot be read or parsed, for this reason.
    Unreadable(Error),
}

impl ReplayResult {
    /// Whether it passes, but fewer of its steps took effect than when it was saved.
    #[must_use]
    pub fn is_stale(&self) -> bool {
        matches!(self, ReplayResult::Passes { effective_steps, saved_effective_steps: Some(saved) } if effective_steps < saved)
    }

    /// The line of a report about the saved failure in this file; `None` if there is nothing
    /// unusual.
    pub(crate) fn report_line(&self, path: &Path) -> Option<(ReportTopic, String)> {
        const GUARDS_NOTHING: &str = "\n            the file guards nothing in this run";
        let path = path.display();
        match self {
            ReplayResult::Unreadable(error) => Some((
                ReportTopic::Other("invalid"),
                format!("{path}: {error}; correct or delete it"),
            )),
            ReplayResult::Unknown(reason) => {
                Some((ReportTopic::Other("unknown"), format!("{path}: {reason}{GUARDS_NOTHING}")))
            }
            _ if self.is_stale() => Some((
                ReportTopic::Other("stale"),
                format!("{path}: fewer of its steps took effect{GUARDS_NOTHING}"),
            )),
            _ => None,
        }
    }
}
