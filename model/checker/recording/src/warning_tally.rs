//! Adds up the warnings of many runs, and keeps one schedule for each.

use schism_core::warning::{Warning, WarningKind};
use schism_history::numbers::format_count;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// A report lists this number of warnings of one kind.
const LISTED_MAX: usize = 5;

/// The warnings of one kind and one cause.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct WarningSummary {
    /// The occurrence in the run of `schedule`.
    pub example: Warning,
    /// Number of runs with this warning.
    pub runs: u64,
    /// The shortest schedule of these runs. It is empty if the result is that of a single given schedule.
    pub schedule: String,
    /// The file with that schedule.
    pub file: Option<PathBuf>,
    /// The label and the text of a line that says how to replay it.
    pub replay: Option<(&'static str, String)>,
}

impl WarningSummary {
    pub const fn new(example: Warning, schedule: String) -> WarningSummary {
        WarningSummary { example, runs: 1, schedule, file: None, replay: None }
    }

    fn lines(&self) -> impl Iterator<Item = (&'static str, String)> {
        let mut text = format!("{}: {}", self.example.kind, self.example);
        if !self.schedule.is_empty() {
            text += &format!(" (in {})", format_count(self.runs, "run"));
        }
        let details = self.example.details.iter().map(|line| ("", line.clone()));
        std::iter::once(("warning", text)).chain(details).chain(self.replay.clone())
    }
}

#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct WarningTally {
    /// By kind and cause.
    pub summaries: BTreeMap<(WarningKind, String), WarningSummary>,
    /// The denied kinds that some run has checked.
    pub checked: BTreeSet<WarningKind>,
}

impl WarningTally {
    /// The result does not depend on the order of the calls.
    pub fn add(&mut self, new: WarningSummary) {
        let key = (new.example.kind, new.example.cause.clone());
        let Some(known) = self.summaries.get_mut(&key) else {
            self.summaries.insert(key, new);
            return;
        };
        known.runs += new.runs;
        if (new.schedule.len(), &new.schedule) < (known.schedule.len(), &known.schedule) {
            *known = WarningSummary { runs: known.runs, ..new };
        }
    }

    pub(crate) fn merge(&mut self, other: &WarningTally) {
        other.summaries.values().for_each(|summary| self.add(summary.clone()));
        self.checked.extend(&other.checked);
    }

    /// The lines for a report, each with its label.
    pub(crate) fn lines(&self) -> Vec<(&'static str, String)> {
        let mut lines = Vec::new();
        for kind in WarningKind::ALL {
            let mut summaries = self.summaries.values().filter(|it| it.example.kind == *kind);
            lines.extend(summaries.by_ref().take(LISTED_MAX).flat_map(WarningSummary::lines));
            if let more @ 1.. = summaries.count() {
                lines
                    .push(("warning", format!("{kind}: {more} more, which the JSON result lists")));
            }
        }
        lines
    }
}
