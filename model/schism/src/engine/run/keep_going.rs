//! Lets a search go on after its failures. Each distinct one is saved when it is found. After the last case, they share
//! one budget for shrinking, and each gets a report of its own.

use super::{Announce, hunt_and_save, report_hunt};
use crate::engine::evidence::account::close_account;
use crate::engine::execute::repeats::find_violation_like;
use crate::engine::execute::time_limits::start_budget_clock;
use crate::engine::execute::{Engine, Purpose};
use crate::engine::explain::report::CheckReport;
use crate::engine::explain::run_record::file_of_schedule;
use crate::engine::hunt::{Hunt, OpenFailure, begin_hunt};
use crate::engine::saved::replay::report_saved_failure;
use crate::engine::saved::{FailureSaver, SavedResults, save_failure};
use crate::engine::subject::clock::{BudgetClock, Deadline};
use crate::engine::subject::hunt_result::{Finding, HuntResult};
use crate::engine::subject::work_folder;
use schism_core::schedule::Schedule;
use schism_history::error::Error;
use schism_history::verdict::{Failure, Violation};
use schism_recording::trace::Trace;
use schism_report::explain::{ReportTopic, format_count};
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::failures::{DistinctFailure, FailureStatus};
use std::collections::BTreeMap;
use std::time::Duration;
use std::{fs, io};

/// By default, all failures together get the limit of one, or one part in this many of the search's cost if that is more.
const SHRINK_PARTS: u32 = 4;

/// A failure that waits for the end of the search.
struct WaitingFailure<'a> {
    schedule: Schedule<AnyOp>,
    saver: FailureSaver<'a>,
    /// Its run, if another one would be costly or might pass.
    run: Option<(Violation, Trace<AnyNode>)>,
}

type WaitingFailures<'a> = BTreeMap<Failure, WaitingFailure<'a>>;

/// Saves and announces a failure, unless that is done. An earlier case can end later, and then replaces the file.
fn save_at_once<'a>(
    engine: &'a Engine,
    waiting: &mut WaitingFailures<'a>,
    (failure, slot, schedule): OpenFailure,
    announce: Announce<'_>,
) {
    if waiting.get(&failure).is_some_and(|it| it.schedule == schedule) {
        return;
    }
    let earlier = waiting.remove(&failure).map(|it| it.saver);
    let is_new = earlier.is_none();
    let mut saver = earlier.unwrap_or_else(|| FailureSaver::new(engine.settings.save.as_deref()));
    if engine.policy().has_costly_programs {
        engine.run(&schedule, Purpose::PossibleReport);
    }
    let run = engine.kept_failure(&schedule, Some(&failure));
    if let Some(violation) = find_violation_like(engine, &schedule, &failure) {
        save_failure(engine, &mut saver, &schedule, &violation, "an interrupted search");
    }
    if is_new {
        let case = slot.number().map_or_else(String::new, |it| format!(" in case {}", it + 1));
        let steps = format_count(schedule.steps.len() as u64, "step");
        let file = saver.path().map_or_else(String::new, |it| {
            format!("\n  saved     {}, until a smaller file replaces it", it.display())
        });
        announce(&format!("{}: found {failure}{case}, with {steps}{file}", engine.subject.name));
    }
    waiting.insert(failure, WaitingFailure { schedule, saver, run });
}

/// Gives the run of a failure back to the engine, and returns its saver.
fn resume<'a>(engine: &'a Engine, waiting: Option<WaitingFailure<'a>>) -> FailureSaver<'a> {
    let Some(WaitingFailure { schedule, saver, run }) = waiting else {
        return FailureSaver::new(engine.settings.save.as_deref());
    };
    if let Some((violation, trace)) = run {
        engine.keep_failure(&schedule, &violation, &trace);
    }
    saver
}

/// The engine for the next of `count` failures. It gets an equal share of what is left of each limit. `clock` has run
/// since the last case.
fn with_share(engine: &Engine, hunt: &Hunt, clock: &BudgetClock, count: u32) -> Engine {
    let mut next = engine.for_next_failure();
    let share = |total: Duration| total.saturating_sub(clock.elapsed()) / count;
    match engine.settings.shrink_time_max {
        Some(Duration::MAX) => {}
        Some(total) => {
            next.settings.shrink_time_max = Some(share(total));
            next.deadline = Some(Deadline::after(total).advanced(clock.elapsed()));
        }
        None => {
            let total =
                engine.policy().shrink_time_max.map(|it| it.max(hunt.cost() / SHRINK_PARTS));
            next.shrink_share = total.map(share);
            next.deadline = engine.deadline.map(|it| it.advanced(it.left() / count * (count - 1)));
        }
    }
    next
}

/// Returns the report on the first failure, which holds the others, or else that on the whole search.
pub(crate) fn hunt_past_failures(
    engine: &Engine,
    mut saved: SavedResults,
    progress: &mut dyn FnMut(u64),
    announce: Announce<'_>,
    on_report: &mut dyn FnMut(&CheckReport),
) -> Result<CheckReport, Error> {
    let (mut reports, mut earlier) = (Vec::new(), saved.known.clone());
    for file in std::mem::take(&mut saved.failing) {
        if !earlier.iter().any(|other| other.covers(&file.identity())) {
            reports.push(
                report_saved_failure(&engine.for_next_failure(), &file).inspect(&mut *on_report)?,
            );
            let identity = file.identity();
            let (steps, path) = (Some(file.priority.1.0), Some(file.path));
            let summary = DistinctFailure::of_identity(identity, FailureStatus::Saved);
            earlier.push(DistinctFailure { steps, file: path, file_fails: true, ..summary });
        }
    }
    let hunted = begin_hunt(engine, earlier).and_then(|mut hunt| {
        let (mut waiting, mut searched) = (WaitingFailures::new(), Ok(()));
        if engine.subject.source.is_none() {
            searched = hunt.run_cases(engine, &mut |done, open| {
                progress(done);
                open.into_iter().for_each(|it| save_at_once(engine, &mut waiting, it, announce));
            });
        }
        // No failure counts if runs do not repeat.
        engine.subject.finish_trial(&engine.settings)?;
        let clock = start_budget_clock(&engine.subject, &engine.settings);
        loop {
            let open = hunt.open_failures();
            if open.is_empty() {
                searched.clone()?;
            }
            let next = with_share(engine, &hunt, &clock, open.len().max(1) as u32);
            let mut saver = resume(engine, open.first().and_then(|it| waiting.remove(&it.0)));
            let result = hunt_and_save(&next, &mut hunt, &saved, &mut saver, progress, announce)?;
            let HuntResult { mut tally, finding, .. } = result.clone();
            if finding != Finding::Nothing || reports.is_empty() {
                reports.push(report_hunt(&next, Ok((result, &hunt)), &saver, &saved)?);
            }
            if finding != Finding::Nothing {
                reports.last().into_iter().for_each(&mut *on_report);
            }
            if !matches!(finding, Finding::Failure(_)) {
                let mut statistics = hunt.statistics(true);
                if let Err(error) = save_cases(engine, &hunt, &mut statistics.failures) {
                    reports[0]
                        .add_entry(ReportTopic::NotSaved, format!("the failing cases: {error}"));
                }
                let failures = saved.with_evidence(&statistics.failures);
                close_account(&engine.subject, &mut tally, &failures);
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
        Err(error) => {
            first.add_entry(ReportTopic::Other("search"), format!("ended with an error: {error}"));
        }
    }
    Ok(first)
}

/// Writes the schedule of each failing case, since two bugs can have one name. They replace those of the last search
/// that had any. They are no regressions, so no check replays them.
fn save_cases(engine: &Engine, hunt: &Hunt, rows: &mut [DistinctFailure]) -> io::Result<()> {
    let (subject, settings) = (&engine.subject, &engine.settings);
    let root = work_folder(subject).join(match settings.budget.shard.count() {
        1 => "failing-cases".to_owned(),
        count => format!("failing-cases-{}of{count}", settings.budget.shard.number()),
    });
    let cases = hunt.take_failing_cases();
    if cases.iter().all(Vec::is_empty) {
        return Ok(());
    }
    let mut paths = Vec::new();
    schism_base::result_file::write_directory(&root, |draft| {
        for (number, (row, cases)) in rows.iter().zip(cases).enumerate() {
            let directory = std::path::PathBuf::from(format!("{}", number + 1));
            for (index, (slot, schedule)) in (1..).zip(cases) {
                let path = directory.join(match slot.number() {
                    Some(case) => format!("case-{}.schedule", case + 1),
                    None => format!("corpus-{index}.schedule"),
                });
                let text = file_of_schedule(subject, settings, &schedule.to_string());
                fs::create_dir_all(draft.join(&directory))?;
                fs::write(draft.join(&path), format!("# fails  {}\n{text}", row.failure))?;
                paths.push((number, root.join(path)));
            }
        }
        Ok(())
    })?;
    paths.into_iter().for_each(|(number, path)| rows[number].case_files.push(path));
    Ok(())
}
