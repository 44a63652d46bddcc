//! Lets a search go on after each failure, and gives each distinct one a report of its own.

use super::Engine;
use super::hunt::{Finding, HuntResult};
use super::replay::{FailureSaver, SavedResults};
use super::report::CheckReport;
use super::run::Announce;
use crate::error::Error;
use crate::search::failures::{DistinctFailure, FailureStatus};
use std::sync::Arc;

impl Engine {
    /// Returns the report on the first failure, which holds the others, or else that on the whole search.
    pub(super) fn hunt_past_failures(
        &self,
        mut saved: SavedResults,
        progress: &mut dyn FnMut(u64),
        announce: Announce<'_>,
    ) -> Result<CheckReport, Error> {
        let (mut reports, mut earlier) = (Vec::new(), saved.known.clone());
        for file in std::mem::take(&mut saved.failing) {
            if !earlier.iter().any(|other| other.covers(&file.failure, false)) {
                reports.push(self.for_next_failure().report_saved_failure(&file)?);
                let (steps, path) = (Some(file.priority.1.0), Some(file.path));
                let summary = DistinctFailure::new(file.failure, FailureStatus::Saved);
                earlier.push(DistinctFailure { steps, file: path, file_fails: true, ..summary });
            }
        }
        let hunted = self.begin_hunt(earlier).and_then(|mut hunt| {
            loop {
                let (engine, mut saver) =
                    (self.for_next_failure(), FailureSaver::new(self.settings.save.as_deref()));
                let result =
                    engine.hunt_and_save(&mut hunt, &saved, &mut saver, progress, announce)?;
                let HuntResult { mut tally, finding, .. } = result.clone();
                if finding != Finding::Nothing || reports.is_empty() {
                    reports.push(engine.report_hunt(Ok((result, &hunt)), &saver, &saved)?);
                }
                if !matches!(finding, Finding::Failure(_)) {
                    let statistics = hunt.statistics(true);
                    self.close_account(&mut tally, &statistics.failures);
                    return Ok((tally, statistics));
                }
            }
        });
        let mut reports = reports.into_iter();
        let Some(mut first) = reports.next() else {
            return hunted.map(|_| CheckReport::new(&self.subject.name));
        };
        first.record.further = reports.collect();
        match hunted {
            Ok((tally, statistics)) => {
                // The folders of all reports together count each case once.
                first
                    .record
                    .further
                    .iter_mut()
                    .for_each(|other| other.record.sums = Some(Box::default()));
                first.record.sums = first.counterexample.is_some().then(|| Box::new(tally));
                first.record.statistics = statistics;
            }
            // An error must not hide the failures before it.
            Err(error) => first.add_line(Some(format!("search    ended with an error: {error}"))),
        }
        Ok(first)
    }

    /// A copy whose time for shrinking has not begun.
    pub(super) fn for_next_failure(&self) -> Engine {
        Engine { shrink_clock: Arc::default(), ..self.clone() }
    }
}
