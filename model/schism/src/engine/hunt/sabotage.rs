//! Tests whether a check that passed would notice a bug. The same cases run again in a simulator
//! that breaks one of its guarantees, and the check has to fail. The result is the first failing
//! case for each such sabotage.
//!
//! By default, all sabotages together get a tenth of the hunt's cases, in several rounds. Most are
//! noticed within a few cases, and the rounds that they no longer need go to the others.

use crate::engine::execute::Engine;
use crate::engine::execute::early_end::is_new_failure;
use crate::engine::execute::time_limits::{Reruns, cancel_at_deadline, run_cases};
use crate::engine::settings::{DEFAULT_CASES, Thoroughness};
use crate::engine::subject::RunVerdict;
use crate::engine::trials::cases::case_with_number;
use schism_core::campaign::{Effort, is_cancelled};
use schism_core::sabotage::{Sabotage, SabotageResult};
use schism_core::warning::{WarningKind, WarningLevel};
use schism_history::seed::Seed;
use schism_recording::behaviour::{Account, Topic};
use schism_report::explain::{format_count, format_number};

/// [`Thoroughness::Short`] uses one in this many of the hunt's cases.
const SHARE: u64 = 10;
/// Number of rounds into which [`Thoroughness::Short`] divides its cases.
const ROUNDS: u64 = 4;

/// Tests which sabotages are noticed. `cases` is the number of cases that the hunt ran. If it stays unknown
/// whether the system tolerates duplicates, `account` records that under the description of this sabotage.
pub(crate) fn test_sabotage(
    engine: &Engine,
    seed: Seed,
    cases: u64,
    account: &mut Account,
) -> Vec<SabotageResult> {
    if !engine.capabilities().controls_events() {
        return Vec::new();
    }
    let settings = &engine.settings;
    let claim = &engine.subject.shape.claim;
    let mut results: Vec<SabotageResult> =
        Sabotage::ALL.map(|sabotage| SabotageResult::new(sabotage, claim)).into();
    let (rounds, cases_each) = match settings.sabotage {
        Thoroughness::Off => return Vec::new(),
        Thoroughness::Full => (1, settings.effort.limit().unwrap_or(DEFAULT_CASES)),
        Thoroughness::Short => {
            (ROUNDS, (cases / SHARE / ROUNDS / Sabotage::ALL.len() as u64).max(1))
        }
    };
    let mut remaining_cases = rounds * cases_each * Sabotage::ALL.len() as u64;
    let (mut reruns, all) =
        (Reruns::unlimited(settings, "test the check by sabotage"), remaining_cases);
    for round in 0.. {
        if settings.stop.is_requested() {
            // A test that was stopped early shows nothing.
            return Vec::new();
        }
        let before = remaining_cases;
        for result in &mut results {
            // If the claim does not rely on the broken guarantee, the sabotage is tried only in
            // the first round.
            let is_open = result.first_failing_case.is_none()
                && (round == 0 || (rounds > 1 && result.affects_claim));
            if is_open && remaining_cases > 0 {
                let progress = &mut |done| reruns.set_count(all - remaining_cases + done);
                let unknown =
                    try_sabotage(engine, result, cases_each.min(remaining_cases), seed, progress);
                if unknown > 0 && result.sabotage == Sabotage::EveryMessageTwice {
                    let (unknown, all) =
                        (format_number(unknown), format_count(result.tried, "case"));
                    let text =
                        format!("duplicating every message: {unknown} of {all} had no verdict");
                    account.leave_out(Topic::Property, result.sabotage.description(), text);
                }
                remaining_cases -= cases_each.min(remaining_cases);
            }
        }
        if remaining_cases == before || (rounds == 1 && round == 0) {
            break;
        }
    }
    // The time limit may have left no case for some.
    results.retain(|result| result.tried > 0);
    results
}

/// Why a check that has passed `cases` cases cannot fail, if its only node can lose all its files unnoticed. With
/// more nodes, that shows nothing, because the others may repair the loss.
pub(crate) fn find_weak_check(
    engine: &Engine,
    seed: Seed,
    cases: u64,
    results: &mut [SabotageResult],
) -> Option<String> {
    let subject = &engine.subject;
    let level = subject.promises.warning_levels.of(WarningKind::WeakChecks);
    let is_accepted = matches!(level, WarningLevel::Allow | WarningLevel::Warn);
    let result = results.iter_mut().find(|it| it.sabotage == Sabotage::EmptyDisk)?;
    if is_accepted || subject.shape.nodes > 1 || !result.affects_claim || result.is_not_applicable()
    {
        return None;
    }
    // The usual share of the cases is too small to tell, and a rare situation may be needed.
    if result.first_failing_case.is_none() && result.tried < cases {
        try_sabotage(engine, result, cases - result.tried, seed, &mut |_| {});
    }
    result.is_unnoticed().then(|| {
        "no property noticed that the only node lost all its files at each restart; add one such as `.keeps_writes()`. \
         To accept that, add `.warning(WarningKind::WeakChecks, WarningLevel::Allow)` to the check"
            .to_owned()
    })
}

/// Runs up to `cases` more cases of one sabotage, until one of them fails. If none fails, returns the
/// number of cases without a verdict.
fn try_sabotage(
    engine: &Engine,
    result: &mut SabotageResult,
    cases: u64,
    seed: Seed,
    progress: &mut dyn FnMut(u64),
) -> u64 {
    let copy = engine.clone();
    let (first, sabotage) = (result.tried, result.sabotage);
    let case = move |(finished, affected, unknown): &mut (u64, u64, u64), number: u64| {
        let is_optional = matches!(copy.settings.sabotage, Thoroughness::Short);
        let _scope = is_optional.then(|| cancel_at_deadline(&copy));
        if is_cancelled() {
            return false;
        }
        let schedule = case_with_number(&copy, seed, first + number);
        let (verdict, broken) = copy.subject.judge_sabotaged(&schedule, sabotage);
        if !is_cancelled() {
            *finished += 1;
            *affected += u64::from(broken > 0);
            *unknown += u64::from(matches!(verdict, RunVerdict::Unknown(_)));
        }
        is_new_failure(&copy.subject, &verdict)
    };
    let effort = Effort { cases, ..engine.settings.effort };
    match run_cases(&engine.subject, &engine.settings, &effort, || (0, 0, 0), case, progress) {
        Ok((_, Some(number))) => {
            result.tried += cases;
            result.first_failing_case = Some(first + number + 1);
            result.affected_cases = 0;
            0
        }
        Ok((workers, None)) => {
            for (finished, affected, _) in &workers {
                result.tried += finished;
                result.affected_cases += affected;
            }
            workers.iter().map(|(.., unknown)| unknown).sum()
        }
        // Ignore the error if a case does not end, so that the other sabotages are still tested.
        Err(_) => {
            result.tried += cases;
            cases
        }
    }
}
