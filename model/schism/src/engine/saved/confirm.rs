//! Checks whether a fix holds: replays a saved failure, then runs thousands of similar schedules,
//! its neighbours, and counts how many fail.
//!
//! If none fails, it also runs the regression test of the file, so that the next check finds nothing that it has missed.
//!
//! If none of *n* neighbours fails, fewer than 3/n of all neighbours do, with 95% confidence: the
//! rule of three (Hanley and Lippman-Hand, "If nothing goes wrong, is everything all right?", JAMA
//! 249, 1983). This holds only for neighbours that are drawn as they are here.

use super::neighbours::{NeighbourRuns, Outcome, needed_neighbours, run_neighbours};
use super::recovery_time::with_wait_of_search;
use super::replay::replay_text;
use super::{FailureSaver, save_counterexample, save_failure};
use crate::engine::execute::Engine;
use crate::engine::explain::report::{
    CheckReport, CheckVerdict, CounterexampleSummary, ReplayResult,
};
use crate::engine::explain::report_failure;
use crate::engine::hunt::not_reproduced;
use crate::engine::shrink::shrink_failure;
use crate::engine::subject::clock::{Deadline, Stopwatch};
use schism_core::campaign::CancelScope;
use schism_core::schedule::Schedule;
use schism_history::error::Error;
use schism_history::verdict::Failure;
use schism_report::explain::{Note, Report, ReportTopic, limits_of_run};
use schism_search::any_node::AnyOp;
use schism_search::counterexample::Cost;
use schism_search::neighbours::neighbour;
use schism_search::saved_failure::SavedFailure;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

/// The result of replaying a saved failure and running its neighbours.
#[derive(Clone, PartialEq, Debug)]
pub struct Confirmation {
    /// Name of the target or test.
    pub name: String,
    /// The overall verdict. It is a pass only if the schedule and all of its neighbours pass, and
    /// at least as many steps take effect as when the failure was saved.
    pub verdict: CheckVerdict,
    /// The result of the saved schedule itself.
    pub replayed: ReplayResult,
    /// Seed from which the neighbours were drawn.
    pub seed: u64,
    /// The results of the neighbours.
    pub neighbours: NeighbourStats,
    /// Real time that the neighbours took.
    pub elapsed: Duration,
    /// Whether it ended before all neighbours had run, because of a stop request or the time limit.
    pub stopped: bool,
    /// The counterexample that was shrunk from a failing neighbour, if the saved schedule itself
    /// does not fail.
    pub counterexample: Option<CounterexampleSummary>,
    /// The report of the failure; empty if nothing fails.
    pub report: String,
}

/// Statistics of the neighbours of a schedule.
#[derive(Clone, Default, PartialEq, Debug)]
pub struct NeighbourStats {
    /// Number of neighbours that were run.
    pub tried: u64,
    /// Number that fail in the saved way, or in any way if the file does not name one.
    pub same_failure: u64,
    /// Number that fail in another way.
    pub other_failure: u64,
    /// Number without a verdict.
    pub unknown: u64,
    /// Number that pass although less than half of their steps took effect.
    pub idle: u64,
    /// For each failure, the number of neighbours that show it, and the first of them, counted from
    /// 0.
    pub failures: BTreeMap<Failure, (u64, u64)>,
}

impl NeighbourStats {
    /// Upper limit for the share of failing neighbours, with 95% confidence. `None` unless all
    /// neighbours pass and there are at least 30.
    #[must_use]
    pub fn failure_rate_bound(&self) -> Option<f64> {
        let none = self.same_failure + self.other_failure + self.unknown == 0;
        // The rule of three is a good approximation from 30 samples on.
        (none && self.tried >= 30).then(|| 3.0 / self.tried as f64)
    }

    /// The first neighbour that fails with `wanted`, or else the first that fails at all.
    fn first_failing(&self, wanted: Option<&Failure>) -> Option<u64> {
        let all =
            self.failures.iter().map(|(failure, (_, first))| (Some(failure) != wanted, *first));
        all.min().map(|(_, first)| first)
    }

    fn of(outcomes: Vec<Outcome>) -> NeighbourStats {
        let mut stats =
            NeighbourStats { tried: outcomes.len() as u64, ..NeighbourStats::default() };
        for (number, outcome) in (0..).zip(outcomes) {
            stats.same_failure += u64::from(matches!(outcome, Outcome::SameFailure(_)));
            stats.other_failure += u64::from(matches!(outcome, Outcome::OtherFailure(_)));
            match outcome {
                Outcome::Passes { steps, effective_steps } => {
                    stats.idle += u64::from(effective_steps * 2 < steps);
                }
                Outcome::Unknown => stats.unknown += 1,
                Outcome::SameFailure(failure) | Outcome::OtherFailure(failure) => {
                    stats.failures.entry(failure).or_insert((0, number)).0 += 1;
                }
            }
        }
        stats
    }
}

/// The parts of a [`Confirmation`] from which a command builds its report.
#[derive(Clone, Default, Debug)]
pub struct ConfirmationEntries {
    /// The entries of [`Confirmation::report`].
    pub failure: Report,
    /// The things that limit what the replay shows.
    pub cautions: Vec<Note>,
}

impl ConfirmationEntries {
    fn of_replay(replay: &CheckReport) -> ConfirmationEntries {
        let cautions = limits_of_run(replay.tally.account());
        ConfirmationEntries { cautions, failure: Report::default() }
    }
}

pub(crate) fn confirm(
    mut engine: Engine,
    saved: &SavedFailure,
    path: Option<&Path>,
    progress: &mut dyn FnMut(u64),
) -> Result<(Confirmation, ConfirmationEntries), Error> {
    engine = engine.looking_for(saved);
    engine.settings.seed = Some(engine.settings.base_seed());
    engine.subject.prepare()?;
    let seed = engine.settings.base_seed();
    let _scope = CancelScope::new(&engine.settings.stop, None);
    let replay = replay_text(&engine.without_neighbours(), saved, path, "the schedule")?;
    let Some((_, mut replayed)) = replay.replayed.first().cloned() else {
        return Err(Error::new("a schedule that was run has no verdict: please report it"));
    };
    let centre = with_wait_of_search(&engine, saved, engine.subject.schedule_of(saved)?);
    let wanted = match &replayed {
        ReplayResult::SameFailure(violation) => Some(violation.failure.clone()),
        _ => saved.failure.clone(),
    };
    let clock = Stopwatch::start();
    let mut runs = NeighbourRuns::new(centre.clone(), wanted.clone(), &engine.settings);
    let mut needed = runs.effort.cases;
    let has_variations =
        saved.failure.is_some() && saved.digest.is_some() && engine.capabilities().repeats;
    if let Some(time) = engine.settings.invocation.confirm_time {
        let needs_one = replay.verdict == CheckVerdict::Fail || has_variations;
        let least = if needs_one { 1 } else { needed_neighbours(&engine, (saved, &centre), 0) };
        needed = needed.min(least);
        runs.enough = Some((needed, Deadline::after(time)));
    }
    let least = if needed < runs.effort.cases { format!("{needed} to ") } else { String::new() };
    let (result, most) = (describe_replay(&replayed), runs.effort.cases);
    let text = format!("the saved schedule {result}; running {least}{most} similar ones");
    engine.subject.print_phase(&engine.settings, "replay", &text);
    let outcomes = run_neighbours(&engine.subject, &engine.settings, runs, progress)?;
    let mut stats = NeighbourStats::of(outcomes);
    let planned =
        if engine.settings.stop.is_requested() { engine.settings.effort.cases } else { needed };
    let (elapsed, stopped) = (clock.elapsed(), stats.tried < planned);
    let mut failing = stats.first_failing(wanted.as_ref()).map(|number| {
        let origin = format!("neighbour {} of seed {}", number + 1, seed.0);
        (neighbour(&centre, number, seed), number, origin)
    });
    if has_variations && !stopped && overall_verdict(&replayed, &stats) != CheckVerdict::Fail {
        let found =
            run_regression_test(&engine, (saved, &centre), path, (&mut replayed, &mut stats))?;
        failing =
            found.map(|it| (it, stats.tried - 1, "a neighbour of a saved failure".to_owned()));
    }
    let mut confirmed = Confirmation {
        name: engine.subject.name.clone(),
        verdict: overall_verdict(&replayed, &stats),
        replayed,
        seed: seed.0,
        elapsed,
        stopped,
        neighbours: stats,
        counterexample: None,
        report: String::new(),
    };
    let mut entries = ConfirmationEntries::of_replay(&replay);
    if replay.verdict == CheckVerdict::Fail {
        (entries.failure, confirmed.report) = (replay.entries(), replay.report);
    } else if let Some((from, number, origin)) = failing {
        engine.subject.options.shares_events = true;
        engine.is_quick = engine.shrinks_quickly();
        engine.subject.print_phase(&engine.settings, "similar", "some fail; shrinking the first");
        let shrunk = shrink_neighbour(&engine, from, number, &origin)?;
        (entries.failure, confirmed.report) = (shrunk.entries(), shrunk.report);
        confirmed.counterexample = shrunk.counterexample;
    }
    if confirmed.stopped && confirmed.verdict == CheckVerdict::Pass {
        confirmed.verdict = CheckVerdict::Unknown;
    }
    Ok((confirmed, entries))
}

/// Runs the variations that `replay` and `check` try. If one fails, it is added to the statistics and returned.
/// Otherwise they decide the result of the saved steps: every fix of a race leaves those stale, for example.
fn run_regression_test(
    engine: &Engine,
    (saved, schedule): (&SavedFailure, &Schedule<AnyOp>),
    path: Option<&Path>,
    (replayed, stats): (&mut ReplayResult, &mut NeighbourStats),
) -> Result<Option<Schedule<AnyOp>>, Error> {
    let mut engine = engine.clone();
    (engine.settings.tries_neighbours, engine.settings.invocation.skips_reruns) = (true, true);
    let test = replay_text(&engine, saved, path, "the schedule")?;
    let Some((_, result)) = test.replayed.first() else { return Ok(None) };
    let (ReplayResult::SameFailure(now) | ReplayResult::OtherFailure(now), [(_, variations)]) =
        (result, test.neighbours())
    else {
        replayed.clone_from(result);
        return Ok(None);
    };
    let is_same = matches!(result, ReplayResult::SameFailure(_));
    stats.tried += variations.tried;
    stats.same_failure += u64::from(is_same);
    stats.other_failure += u64::from(!is_same);
    stats.failures.insert(now.failure.clone(), (1, stats.tried - 1));
    Ok(engine.subject.failing_variation(schedule, variations))
}

const fn describe_replay(replayed: &ReplayResult) -> &'static str {
    match replayed {
        ReplayResult::Passes { .. } => "passes",
        ReplayResult::SameFailure(_) | ReplayResult::OtherFailure(_) => "fails",
        ReplayResult::Unknown(_) | ReplayResult::Unreadable(_) => "has no verdict",
    }
}

/// Shrinks a failing neighbour, saves it and reports it.
fn shrink_neighbour(
    engine: &Engine,
    from: Schedule<AnyOp>,
    number: u64,
    origin: &str,
) -> Result<CheckReport, Error> {
    let mut saver = FailureSaver::new(engine.settings.save.as_deref());
    let mut save = |schedule: &Schedule<AnyOp>, violation: &_| {
        save_failure(engine, &mut saver, schedule, violation, "an interrupted search");
    };
    let found = shrink_failure(engine, from, &Cost::default(), &mut save);
    let found = found.ok_or_else(|| not_reproduced("neighbour", number))?;
    save_counterexample(engine, &mut saver, &found, origin);
    let mut checked = CheckReport::new(&engine.subject.name);
    report_failure(engine, &mut checked, &found, saver.path());
    checked.add_entry(ReportTopic::NotSaved, saver.error.as_ref().map(ToString::to_string));
    Ok(checked)
}

fn overall_verdict(replayed: &ReplayResult, stats: &NeighbourStats) -> CheckVerdict {
    match replayed {
        ReplayResult::SameFailure(_) | ReplayResult::OtherFailure(_) => CheckVerdict::Fail,
        _ if stats.same_failure + stats.other_failure > 0 => CheckVerdict::Fail,
        ReplayResult::Passes { .. } if stats.unknown == 0 && !replayed.is_stale() => {
            CheckVerdict::Pass
        }
        _ => CheckVerdict::Unknown,
    }
}
