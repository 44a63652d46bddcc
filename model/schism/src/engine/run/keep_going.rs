//! Lets a search go on after each failure, and gives each distinct one a report of its own.

use super::{Announce, hunt_and_save, report_hunt};
use crate::engine::evidence::account::close_account;
use crate::engine::execute::Engine;
use crate::engine::explain::report::CheckReport;
use crate::engine::explain::run_record::file_of_schedule;
use crate::engine::hunt::{Hunt, begin_hunt};
use crate::engine::saved::replay::report_saved_failure;
use crate::engine::saved::{FailureSaver, SavedResults};
use crate::engine::subject::hunt_result::{Finding, HuntResult};
use crate::engine::subject::work_folder;
use crate::error::Error;
use crate::search::failures::{DistinctFailure, FailureStatus};
use std::{fs, io};

/// Returns the report on the first failure, which holds the others, or else that on the whole search.
pub(crate) fn hunt_past_failures(
    engine: &Engine,
    mut saved: SavedResults,
    progress: &mut dyn FnMut(u64),
    announce: Announce<'_>,
) -> Result<CheckReport, Error> {
    let (mut reports, mut earlier) = (Vec::new(), saved.known.clone());
    for file in std::mem::take(&mut saved.failing) {
        if !earlier.iter().any(|other| other.covers(&file.failure, false)) {
            reports.push(report_saved_failure(&engine.for_next_failure(), &file)?);
            let (steps, path) = (Some(file.priority.1.0), Some(file.path));
            let summary = DistinctFailure::new(file.failure, FailureStatus::Saved);
            earlier.push(DistinctFailure { steps, file: path, file_fails: true, ..summary });
        }
    }
    let hunted = begin_hunt(engine, earlier).and_then(|mut hunt| {
        loop {
            let (next, mut saver) =
                (engine.for_next_failure(), FailureSaver::new(engine.settings.save.as_deref()));
            let result = hunt_and_save(&next, &mut hunt, &saved, &mut saver, progress, announce)?;
            let HuntResult { mut tally, finding, .. } = result.clone();
            if finding != Finding::Nothing || reports.is_empty() {
                reports.push(report_hunt(&next, Ok((result, &hunt)), &saver, &saved)?);
            }
            if !matches!(finding, Finding::Failure(_)) {
                let mut statistics = hunt.statistics(true);
                if let Err(error) = save_cases(engine, &hunt, &mut statistics.failures) {
                    reports[0].add_line(Some(format!("not saved  the failing cases: {error}")));
                }
                close_account(&engine.subject, &mut tally, &statistics.failures);
                return Ok((tally, statistics));
            }
        }
    });
    let mut reports = reports.into_iter();
    let Some(mut first) = reports.next() else {
        return hunted.map(|_| CheckReport::new(&engine.subject.name));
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

/// Writes the schedule of each failing case, since two bugs can have one name. They replace those of the last search
/// that had any. They are no regressions, so no check replays them.
fn save_cases(engine: &Engine, hunt: &Hunt, rows: &mut [DistinctFailure]) -> io::Result<()> {
    let (subject, settings) = (&engine.subject, &engine.settings);
    let root = work_folder(subject).join(match settings.shard.count() {
        1 => "failing-cases".to_owned(),
        count => format!("failing-cases-{}of{count}", settings.shard.number()),
    });
    let cases = hunt.take_failing_cases();
    if root.exists() && cases.iter().any(|cases| !cases.is_empty()) {
        fs::remove_dir_all(&root)?;
    }
    for (number, (row, cases)) in (1..).zip(rows.iter_mut().zip(cases)) {
        let directory = root.join(format!("{number}"));
        for (index, (slot, schedule)) in (1..).zip(cases) {
            let path = directory.join(match slot.number() {
                Some(case) => format!("case-{}.schedule", case + 1),
                None => format!("corpus-{index}.schedule"),
            });
            let text = file_of_schedule(subject, settings, &schedule.to_string());
            fs::create_dir_all(&directory)?;
            fs::write(&path, format!("# fails  {}\n{text}", row.failure))?;
            row.case_files.push(path);
        }
    }
    Ok(())
}
