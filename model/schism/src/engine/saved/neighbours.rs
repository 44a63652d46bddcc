//! Runs the neighbours of a saved failure.
//!
//! A saved failure stands for a bug, not for one run. After a change of the code, the same steps meet other elections
//! and other times, and they can pass although the bug is still there. So a saved failure that passes with another trace
//! counts as fixed only if its neighbours pass, too, and so do its other [variations](super::variations).

use super::read_saved_files;
use super::replay::{judge_parsed, replay_parsed};
use super::variations::{ListResult, try_other_points, try_small_cases};
use crate::engine::evidence::count_effective_steps;
use crate::engine::evidence::fix_evidence::{
    changed_only_kernel, missing_check, refute_fix, remaining_symptom,
};
use crate::engine::execute::Engine;
use crate::engine::execute::time_limits::{Reruns, run_cases};
use crate::engine::explain::report::{CheckReport, ReplayResult};
use crate::engine::explain::{OWN_CLAIM, replay_of_file, test_filter};
use crate::engine::hunt::not_reproduced;
use crate::engine::settings::Settings;
use crate::engine::subject::cache::CacheEntry;
use crate::engine::subject::clock::Deadline;
use crate::engine::subject::{RunVerdict, Subject};
use schism_core::availability::AVAILABLE;
use schism_core::campaign::Effort;
use schism_core::fault::Fault;
use schism_core::schedule::{Action, Schedule, Step};
use schism_history::error::Error;
use schism_history::internal::sorting::sort_by_key;
use schism_history::seed::Seed;
use schism_history::verdict::Failure;
use schism_recording::trace::{Digest, Trace};
use schism_report::explain::{ReportTopic, format_count, format_number};
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::neighbours::{NEIGHBOUR_SEED, Variation, neighbour};
use schism_search::saved_failure::{NeighbourResult, SavedFailure, list_files, read_regular};
use std::cell::LazyCell;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A pass with fewer effective steps is not stale if one in [`COMPLETE_EVERY`] of its neighbours has had them all, or
/// [`COMPLETE_ENOUGH`] of them. Steps that need a rare moment take effect in few of their many neighbours.
const COMPLETE_EVERY: u64 = 20;
const COMPLETE_ENOUGH: u64 = 10;

/// Since this version of the kernel, reports on target files usually leave out the rate of failing neighbours.
const FIRST_KERNEL_OF_QUICK_REPORTS: u8 = 4;
/// Their files get this number of neighbours. That notices a rate of 7.5% with 95% confidence.
const NEIGHBOURS_AFTER_QUICK_REPORT: u64 = 40;

/// The number of neighbours that must pass before a saved failure counts as fixed. Its run has this number of `events`.
pub(crate) fn needed_neighbours(
    engine: &Engine,
    (saved, schedule): (&SavedFailure, &Schedule<AnyOp>),
    events: u64,
) -> u64 {
    let (policy, rate) = (engine.policy(), saved.neighbour_rate());
    let is_from_quick_report = policy.has_costly_programs
        && rate.is_none()
        && schedule.kernel().number() >= FIRST_KERNEL_OF_QUICK_REPORTS;
    if delays_threads(schedule) || engine.subject.other_architectures(saved).is_some() {
        // The saved rate holds only for the build that it was measured on.
        policy.neighbours(None, events)
    } else if is_from_quick_report {
        policy.neighbours(rate, events).min(NEIGHBOURS_AFTER_QUICK_REPORT)
    } else {
        policy.neighbours(rate, events)
    }
}

/// Each build numbers the points of thread delays anew. Such a step then has no effect, and few neighbours meet the
/// right point.
fn delays_threads(schedule: &Schedule<AnyOp>) -> bool {
    schedule.steps.iter().any(|step| {
        matches!(step.action, Action::Fault(Fault::Stall { .. } | Fault::Preempt { .. }))
    })
}

/// Whether enough of the `planned` neighbours have passed with as many effective steps as the saved failure had.
fn has_enough_complete(
    outcomes: &[Outcome],
    planned: u64,
    schedule: &Schedule<AnyOp>,
    saved_effective_steps: Option<usize>,
) -> bool {
    let complete = outcomes.iter().filter(|outcome| {
        matches!(outcome, Outcome::Passes { steps, effective_steps }
            if *steps == schedule.steps.len() && *effective_steps >= saved_effective_steps.unwrap_or(0).max(1))
    });
    complete.count() as u64 >= planned.div_ceil(COMPLETE_EVERY).min(COMPLETE_ENOUGH)
}

/// The result of one neighbour.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Outcome {
    Passes { steps: usize, effective_steps: usize },
    Unknown,
    SameFailure(Failure),
    OtherFailure(Failure),
}

/// The neighbours to run.
pub(crate) struct NeighbourRuns {
    pub centre: Schedule<AnyOp>,
    /// The schedules that run in place of the first neighbours.
    pub listed: Vec<Schedule<AnyOp>>,
    /// The failure to look for; `None` for any.
    pub wanted: Option<Failure>,
    pub seed: Seed,
    pub effort: Effort,
    /// If set, no step counts as effective in a pass that has not checked the failure of this file.
    pub saved: Option<SavedFailure>,
    /// Whether the first neighbour with that failure is the last to run.
    pub ends_at_failure: bool,
    /// The outcomes of the first neighbours, as far as they are known. These do not run again.
    pub known: Vec<Option<Outcome>>,
    /// If set, no further neighbour starts once this number has run and this time is over.
    pub enough: Option<(u64, Deadline)>,
}

impl NeighbourRuns {
    /// As many neighbours as the settings ask for cases.
    pub(crate) fn new(
        centre: Schedule<AnyOp>,
        wanted: Option<Failure>,
        settings: &Settings,
    ) -> NeighbourRuns {
        let (seed, effort) = (settings.base_seed(), settings.effort);
        NeighbourRuns {
            centre,
            listed: Vec::new(),
            wanted,
            saved: None,
            seed,
            effort,
            ends_at_failure: false,
            known: Vec::new(),
            enough: None,
        }
    }
}

/// The parts of a replay's trace that decide whether its pass counts.
pub(crate) struct ReplayedRun {
    digest: Digest,
    events: u64,
    /// See [`count_skipped_claims`].
    skipped_claims: usize,
    /// See [`missing_check`].
    gap: Option<String>,
    /// See [`refute_fix`].
    refutation: Option<String>,
    /// Whether it has missed a claim that the target file made when the failure was saved, and now withdraws.
    misses_withdrawn_claim: bool,
}

impl ReplayedRun {
    pub(crate) fn new(
        subject: &Subject<AnyNode>,
        file: (&SavedFailure, &Schedule<AnyOp>),
        trace: &Trace<AnyNode>,
    ) -> ReplayedRun {
        ReplayedRun {
            digest: trace.digest,
            events: trace.counts.events,
            skipped_claims: count_skipped_claims(file, (file.1, trace)),
            gap: missing_check(subject, file, trace),
            refutation: refute_fix(subject, file.0, trace),
            misses_withdrawn_claim: trace.remarks.misses_withdrawn_claim()
                && subject.promises.availability.is_none()
                && file.0.failure.is_some()
                && !file.0.text.contains(OWN_CLAIM),
        }
    }
}

/// The number of a file's steps `available` that a run of its steps or of a variation has not applied, if the file has
/// failed that property. A fix can be the reason, for example if too few nodes are left because one stops at an error.
fn count_skipped_claims(
    (saved, steps): (&SavedFailure, &Schedule<AnyOp>),
    (ran, trace): (&Schedule<AnyOp>, &Trace<AnyNode>),
) -> usize {
    if saved.failure.as_ref().is_none_or(|it| it.property != AVAILABLE) {
        return 0;
    }
    let is_claim =
        |step: &Step<AnyOp>| matches!(step.action, Action::Fault(Fault::Available { .. }));
    let records = ran.steps.iter().zip(&trace.steps);
    let applied = records.filter(|(step, record)| is_claim(step) && record.took_effect).count();
    steps.steps.iter().filter(|step| is_claim(step)).count().saturating_sub(applied)
}

/// The result that counts for a saved failure.
pub(crate) struct FixVerdict {
    pub result: ReplayResult,
    pub neighbours: Option<NeighbourResult>,
    /// Whether the result is unknown only because the failed check no longer works.
    pub lacks_check: bool,
}

/// Decides whether the pass of a saved failure shows a fix. Other results stay as they are, unless their claim is withdrawn.
pub(crate) fn verify_fix(
    engine: &Engine,
    file: (&SavedFailure, &Schedule<AnyOp>),
    path: Option<&Path>,
    result: ReplayResult,
    mut run: ReplayedRun,
) -> FixVerdict {
    if let ReplayResult::SameFailure(now) | ReplayResult::OtherFailure(now) = &result
        && now.failure.property == AVAILABLE
        && run.misses_withdrawn_claim
    {
        let reason = "it misses a claim that the target file withdraws with `available = \"no\"`";
        let result = ReplayResult::Unknown(reason.to_owned());
        return FixVerdict { result, neighbours: None, lacks_check: true };
    }
    let has_passed = matches!(result, ReplayResult::Passes { .. });
    let (result, neighbours) = try_neighbours(engine, file, path, result, &mut run);
    let refute = || run.refutation.or_else(|| changed_only_kernel(engine, file.0, path));
    let gap = match result {
        ReplayResult::Passes { .. } => run.gap.or_else(refute),
        // Neighbours with the symptom have no verdict.
        ReplayResult::Unknown(_) if has_passed => refute(),
        _ => None,
    };
    FixVerdict {
        lacks_check: gap.is_some(),
        result: gap.map_or(result, ReplayResult::Unknown),
        neighbours,
    }
}

/// The number of the first neighbour with the saved failure. Without one, that of the first which breaks the same
/// property, unless a file of the check or one beside `path` marks its failure as known.
pub(crate) fn first_failing(
    subject: &Subject<AnyNode>,
    settings: &Settings,
    saved: &SavedFailure,
    path: Option<&Path>,
    outcomes: &[Outcome],
) -> Option<u64> {
    let known = LazyCell::new(|| {
        let directory = path.and_then(Path::parent).map(|it| Path::new(".").join(it));
        let beside = directory.into_iter().flat_map(|it| list_files(&it).unwrap_or_default());
        let own = read_saved_files(subject, settings).into_iter().map(|(_, file)| file);
        let files = own.chain(beside.map(|file| read_regular(&file))).flatten();
        let marked = files.filter(|file| file.known_reason().is_some_and(|it| !it.is_empty()));
        let failures = marked.flat_map(|file| Vec::from_iter(file.named_failures()));
        failures.chain(subject.failures.known_failures.iter().cloned()).collect::<Vec<Failure>>()
    });
    let is_similar = |outcome: &Outcome| {
        matches!((outcome, &saved.failure), (Outcome::OtherFailure(now), Some(old))
            if now.property == old.property && !known.iter().any(|it| now.is_named_by(it)))
    };
    let same = outcomes.iter().position(|it| matches!(it, Outcome::SameFailure(_)));
    same.or_else(|| outcomes.iter().position(is_similar)).map(|number| number as u64)
}

/// Returns the outcomes of the neighbours from 0 on. They do not depend on the number of threads.
pub(crate) fn run_neighbours(
    subject: &Subject<AnyNode>,
    settings: &Settings,
    runs: NeighbourRuns,
    progress: &mut dyn FnMut(u64),
) -> Result<Vec<Outcome>, Error> {
    let NeighbourRuns { effort, ends_at_failure, .. } = runs;
    let context = Arc::new((subject.clone(), runs));
    let case = move |outcomes: &mut Vec<(u64, Outcome)>, number: u64| {
        let (subject, runs) = &*context;
        let is_wanted = |it: &Failure| runs.wanted.as_ref().is_none_or(|w| it.matches_saved(w));
        let has_symptom = |trace: &Trace<AnyNode>| {
            runs.wanted.as_ref().is_some_and(|it| remaining_symptom(it, trace).is_some())
        };
        let run = || {
            let listed = runs.listed.get(number as usize).cloned();
            let schedule = listed.unwrap_or_else(|| neighbour(&runs.centre, number, runs.seed));
            match subject.run_and_judge(&schedule) {
                (trace, RunVerdict::Held) if has_symptom(&trace) => Outcome::Unknown,
                (trace, RunVerdict::Held) => {
                    let gap = runs
                        .saved
                        .as_ref()
                        .and_then(|it| missing_check(subject, (it, &schedule), &trace));
                    let is_untested = gap.is_some()
                        || runs.saved.as_ref().is_some_and(|it| {
                            count_skipped_claims((it, &runs.centre), (&schedule, &trace)) > 0
                        });
                    let effective_steps =
                        if is_untested { 0 } else { count_effective_steps(&trace) };
                    Outcome::Passes { steps: schedule.steps.len(), effective_steps }
                }
                (_, RunVerdict::Unknown(_)) => Outcome::Unknown,
                (_, RunVerdict::Broken(found)) if is_wanted(&found.failure) => {
                    Outcome::SameFailure(found.failure)
                }
                (_, RunVerdict::Broken(found)) => Outcome::OtherFailure(found.failure),
            }
        };
        let outcome = runs.known.get(number as usize).cloned().flatten().unwrap_or_else(run);
        let is_last = runs.ends_at_failure && matches!(outcome, Outcome::SameFailure(_));
        outcomes.push((number, outcome));
        is_last
            || runs.enough.is_some_and(|(count, end)| number + 1 >= count && end.left().is_zero())
    };
    let (workers, last) = run_cases(subject, settings, &effort, Vec::new, case, progress)?;
    let mut outcomes: Vec<(u64, Outcome)> = workers.into_iter().flatten().collect();
    outcomes.retain(|(number, _)| !ends_at_failure || last.is_none_or(|last| *number <= last));
    sort_by_key(&mut outcomes, |(number, _)| *number);
    Ok(outcomes.into_iter().map(|(_, outcome)| outcome).collect())
}

/// Tries the neighbours of a saved failure if its replay has passed with another digest. Enough complete passes among
/// them make up for the gap of the run, and for its ineffective steps.
fn try_neighbours(
    engine: &Engine,
    (saved, schedule): (&SavedFailure, &Schedule<AnyOp>),
    path: Option<&Path>,
    result: ReplayResult,
    run: &mut ReplayedRun,
) -> (ReplayResult, Option<NeighbourResult>) {
    let ReplayResult::Passes { effective_steps, saved_effective_steps } = result else {
        return (result, None);
    };
    // The digest of programs leaves out the contents of their messages, and a bad fix may change only those.
    let is_foreign = engine.subject.other_architectures(saved).is_some();
    let is_changed =
        |digest| digest != run.digest || engine.subject.programs.is_some() || is_foreign;
    let has_changed = saved.failure.is_some() && saved.digest.is_some_and(is_changed);
    // Runs that do not repeat have other times and random numbers anyway, and a replay makes several.
    if !has_changed || !engine.settings.tries_neighbours || !engine.capabilities().repeats {
        return (result, None);
    }
    let (file, looking) = ((saved, schedule), engine.looking_for(saved));
    let planned = needed_neighbours(engine, file, run.events);
    let neighbours =
        || recall_or_run_neighbours(&looking.subject, &looking.settings, saved, schedule, planned);
    let Variations { result: neighbours, near, small } =
        match try_variations(&looking, file, path, run.events, neighbours) {
            Ok(variations) => variations,
            Err(error) => {
                return (ReplayResult::Unknown(format!("among its neighbours, {error}")), None);
            }
        };
    let lacks_only_claims = run.skipped_claims > 0
        && Some(effective_steps + run.skipped_claims) >= saved_effective_steps;
    let result = if let Some(number) = neighbours.failing {
        let failing = engine.subject.failing_variation(schedule, &neighbours);
        match failing.map(|failing| judge_parsed(engine, saved, &failing).0) {
            Some(failed @ (ReplayResult::SameFailure(_) | ReplayResult::OtherFailure(_))) => failed,
            _ => {
                let reason = not_reproduced("neighbour", number - 1).to_string();
                return (ReplayResult::Unknown(reason), None);
            }
        }
    } else if engine.settings.stop.is_requested() {
        let reason = "it passes, but was stopped before its neighbours had run";
        return (ReplayResult::Unknown(reason.to_owned()), None);
    } else if neighbours.unknown * 2 > neighbours.tried {
        ReplayResult::Unknown("it passes, but most of its neighbours have no verdict".to_owned())
    } else if has_enough_complete(&near, planned, schedule, saved_effective_steps) {
        run.gap = None;
        let saved_effective_steps = saved_effective_steps.filter(|_| !result.is_stale());
        ReplayResult::Passes { effective_steps, saved_effective_steps }
    } else if lacks_only_claims && have_tested_claim(&small) {
        ReplayResult::Passes { effective_steps, saved_effective_steps: None }
    } else {
        result
    };
    (result, Some(neighbours))
}

/// Whether the failed check has worked in a small case. Only those with a long outage have the step `available`.
fn have_tested_claim(small: &[Outcome]) -> bool {
    small.iter().any(|it| matches!(it, Outcome::Passes { effective_steps: 1.., .. }))
}

/// The variations of a saved failure that have run.
pub(super) struct Variations {
    pub result: NeighbourResult,
    /// The outcomes of those with its own steps, and of the small cases.
    near: Vec<Outcome>,
    small: Vec<Outcome>,
}

/// Tries one kind of variation after the other, until one fails in place of the saved steps. Their run has this number
/// of `events`.
pub(super) fn try_variations(
    engine: &Engine,
    (saved, schedule): (&SavedFailure, &Schedule<AnyOp>),
    path: Option<&Path>,
    events: u64,
    run_neighbours: impl FnOnce() -> Result<Vec<Outcome>, Error>,
) -> Result<Variations, Error> {
    let ListResult { outcomes: mut near, failing } =
        try_other_points(engine, (saved, schedule), path, events)?;
    let mut failing = failing.map(|(index, it)| (index, Variation::OtherPoint(it.to_string())));
    if failing.is_none() {
        let outcomes = run_neighbours()?;
        let first = first_failing(&engine.subject, &engine.settings, saved, path, &outcomes);
        failing = first.map(|index| (index, Variation::Neighbour));
        near.extend(outcomes);
    }
    let (mut result, mut small) = (summarise(saved, &near), ListResult::default());
    if failing.is_none() && !engine.settings.stop.is_requested() {
        small = try_small_cases(engine, (saved, schedule), events)?;
    }
    if let Some((index, case)) = small.failing {
        failing = Some((result.tried + index, Variation::SmallCase(case.to_string())));
        result.tried += index + 1;
    } else {
        let judged = small.outcomes.iter().filter(|it| **it != Outcome::Unknown);
        result.small_cases = judged.count() as u64;
    }
    if let Some((index, variation)) = failing {
        (result.failing, result.variation) = (Some(index + 1), variation);
    }
    Ok(Variations { result, near, small: small.outcomes })
}

/// Runs neighbours until one has the saved failure. Those of programs that have passed do not run again while the
/// programs are unchanged.
fn recall_or_run_neighbours(
    subject: &Subject<AnyNode>,
    settings: &Settings,
    saved: &SavedFailure,
    schedule: &Schedule<AnyOp>,
    cases: u64,
) -> Result<Vec<Outcome>, Error> {
    let entry = cache_entry(subject, settings, saved, "neighbours");
    let remembered = entry.read().unwrap_or_default();
    let runs = NeighbourRuns {
        centre: schedule.clone(),
        listed: Vec::new(),
        wanted: saved.failure.clone(),
        saved: Some(saved.clone()),
        seed: NEIGHBOUR_SEED,
        effort: Effort { cases, time: None, ..settings.effort },
        ends_at_failure: true,
        known: remembered.chunks(2).map(decode).collect(),
        enough: None,
    };
    if remembered.is_empty() {
        let text = format!("at most {}", format_count(cases, "neighbour"));
        subject.print_phase(settings, "similar", &text);
    }
    let mut reruns = Reruns::unlimited(settings, "test the fix on similar schedules");
    let outcomes = run_neighbours(subject, settings, runs, &mut |done| reruns.set_count(done))?;
    let numbers: Vec<u64> = outcomes.iter().flat_map(encode).collect();
    if numbers != remembered {
        entry.write(&numbers);
    }
    Ok(outcomes)
}

/// The entry for the outcomes of one kind of variation of a saved failure.
pub(super) fn cache_entry(
    subject: &Subject<AnyNode>,
    settings: &Settings,
    saved: &SavedFailure,
    kind: &str,
) -> CacheEntry {
    let name = format!("{kind}-{:016x}", Seed(0).fork_by_hash(&saved.text).0);
    // The command has the values of limits, which the names of their properties lack.
    let limits = settings
        .invocation
        .command
        .clone()
        .and_then(|it| Some(it.arguments_after("--within")?.join(" ")));
    let key = (subject.property_names(), limits);
    let mut settings = settings.clone();
    settings.invocation.has_cache = true;
    CacheEntry::new(subject, &settings, &name, key)
}

/// The report on the neighbour that fails in place of a saved failure, and its run. `None` if none fails.
pub(crate) fn report_neighbour(
    engine: &Engine,
    (saved, schedule): (&SavedFailure, &Schedule<AnyOp>),
    neighbours: &NeighbourResult,
    (path, place): (Option<&Path>, &str),
) -> Option<(CheckReport, Trace<AnyNode>)> {
    let (number, failing) =
        neighbours.failing.zip(engine.subject.failing_variation(schedule, neighbours))?;
    // The commands of the report must not name the file, which has other steps.
    let (mut checked, trace) =
        replay_parsed(&engine.without_neighbours(), saved, &failing, None, place);
    let path_or_none = path.map_or_else(PathBuf::new, Path::to_owned);
    checked.replayed.iter_mut().for_each(|(file, _)| file.clone_from(&path_or_none));
    checked.record.neighbours.push((path_or_none, neighbours.clone()));
    let finding = match checked.replayed.first() {
        Some((_, ReplayResult::OtherFailure(_))) => "the same property still fails",
        _ => "the failure is not fixed",
    };
    let run = match neighbours.variation {
        Variation::Neighbour => format!("is their neighbour {}", format_number(number)),
        Variation::OtherPoint(_) => "delays the thread at another point".to_owned(),
        Variation::SmallCase(_) => "is a small case with their kinds of fault".to_owned(),
    };
    let text = format!("the saved steps pass now, but {finding}: this run {run}");
    checked.add_paragraph(ReportTopic::Other("similar"), &text);
    checked.add_entry(ReportTopic::File, path.map(|path| path.display().to_string()));
    let update = path.and_then(|path| update_command(&engine.subject, &engine.settings, path));
    checked.add_entry(ReportTopic::Other("update"), update);
    Some((checked, trace))
}

/// The command that replaces a file by its failing neighbour.
fn update_command(subject: &Subject<AnyNode>, settings: &Settings, path: &Path) -> Option<String> {
    match replay_of_file(subject, settings, path, &[]) {
        Some(replay) => Some(replay.for_subcommand("shrink", &["--refresh"]).to_string()),
        None => Some(format!("SCHISM=refresh cargo test {}", test_filter(subject))),
    }
}

/// The numbers of steps and of effective steps of a pass. Other outcomes are not remembered.
pub(super) const fn encode(outcome: &Outcome) -> [u64; 2] {
    match outcome {
        Outcome::Passes { steps, effective_steps } => [*steps as u64, *effective_steps as u64],
        _ => [u64::MAX; 2],
    }
}

pub(super) fn decode(numbers: &[u64]) -> Option<Outcome> {
    let [steps, effective] = *numbers else { return None };
    let outcome = Outcome::Passes { steps: steps as usize, effective_steps: effective as usize };
    (steps != u64::MAX).then_some(outcome)
}

fn summarise(saved: &SavedFailure, outcomes: &[Outcome]) -> NeighbourResult {
    let mut result = NeighbourResult {
        tried: outcomes.len() as u64,
        saved_rate: saved.neighbour_rate(),
        ..NeighbourResult::default()
    };
    for outcome in outcomes {
        match outcome {
            Outcome::Unknown => result.unknown += 1,
            Outcome::OtherFailure(other) => {
                *result.other_failures.entry(other.clone()).or_default() += 1;
            }
            Outcome::Passes { .. } | Outcome::SameFailure(_) => {}
        }
    }
    result
}
