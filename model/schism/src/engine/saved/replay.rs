//! Replays one schedule, compares the result with the saved failure, and reports it.

use super::FailingFile;
use super::neighbours::{FixVerdict, ReplayedRun, report_neighbour, verify_fix};
use super::recovery_time::judge_with_enough_time;
use crate::engine::evidence::account::account_of_run;
use crate::engine::evidence::earlier_versions::{describe_header, doubt_version, with_header};
use crate::engine::evidence::fix_evidence::unfinished_check;
use crate::engine::evidence::{
    count_effective_steps, missing_evidence, run_evidence, try_without_faults, written_scope,
};
use crate::engine::execute::time_limits::skips_reruns;
use crate::engine::execute::{Engine, Purpose};
use crate::engine::explain::report::{CheckReport, CheckVerdict, ReplayResult};
use crate::engine::explain::report_failure;
use crate::engine::explain::run_record::files_of_given_schedule;
use crate::engine::settings::Settings;
use crate::engine::shrink::confidence::{assess_confidence, test_split_writes};
use crate::engine::shrink::step_order::sort_steps;
use crate::engine::subject::idle_time::IdleRun;
use crate::engine::subject::{RunVerdict, Subject};
use schism_core::campaign::CancelScope;
use schism_core::fault::TO_THE_END;
use schism_core::schedule::Schedule;
use schism_history::error::Error;
use schism_history::verdict::{Failure, Violation};
use schism_recording::behaviour::{Scope, Topic};
use schism_recording::trace::{Digest, Trace};
use schism_report::explain::{self, ReportTopic};
use schism_report::html_report::chart_article;
use schism_search::any_node::{AnyNode, AnyOp, AnySpec};
use schism_search::counterexample::{Confidence, Cost, Counterexample};
use schism_search::generate::whole_system::let_tests_end;
use schism_search::saved_failure::SavedFailure;
use schism_simulator::Recording;
use std::path::{Path, PathBuf};

/// Number of runs after which the replay of a schedule with nondeterministic nodes counts as passed.
const NONDETERMINISTIC_RUNS: u32 = 5;

/// A schedule that could be parsed, and the digest of its run.
type ReplayRun = (Schedule<AnyOp>, Digest);

/// Runs and judges a schedule. If the nodes are nondeterministic, it passes only if several runs
/// do, unless `once` is set. The settings can name another number.
fn run_until_failure(
    engine: &Engine,
    schedule: &Schedule<AnyOp>,
    once: bool,
) -> (Trace<AnyNode>, RunVerdict) {
    // This run is then the only one.
    if engine.policy().has_costly_programs && engine.settings.invocation.skips_reruns {
        return engine.run(schedule, Purpose::PossibleReport);
    }
    if engine.capabilities().repeats {
        return engine.subject.run_and_judge(schedule);
    }
    let default = if once { 1 } else { NONDETERMINISTIC_RUNS };
    let runs = engine.settings.invocation.replay_runs.wanted.unwrap_or(default);
    let mut passed = 0;
    loop {
        engine.settings.invocation.replay_runs.begin();
        match engine.subject.run_and_judge(schedule) {
            (_, RunVerdict::Held) if passed + 1 < runs => passed += 1,
            (trace, RunVerdict::Unknown(_)) if engine.settings.stop.is_requested() => {
                let reason = format!("it was stopped after {passed} of {runs} runs; none failed");
                return (trace, RunVerdict::Unknown(reason));
            }
            run => return run,
        }
    }
}

/// Replays a saved failure without its neighbours, and judges it.
pub(crate) fn judge_saved(
    engine: &Engine,
    saved: &SavedFailure,
) -> (ReplayResult, Option<ReplayRun>) {
    let schedule: Schedule<AnyOp> = match engine.subject.parse(&saved.text) {
        Ok(schedule) => schedule,
        Err(error) => return (ReplayResult::Unreadable(error), None),
    };
    let (schedule, result, trace) = judge_with_enough_time(engine, saved, &schedule);
    (result, Some((schedule, trace.digest)))
}

/// Why a run in which all properties held is no pass. If it has killed commands that only needed more time, the
/// trace gets their results from a longer run.
fn doubt_pass(
    subject: &Subject<AnyNode>,
    saved: &SavedFailure,
    schedule: &Schedule<AnyOp>,
    trace: &mut Trace<AnyNode>,
) -> Option<String> {
    let scope = if saved.failure.is_some() { Scope::Regression } else { written_scope(schedule) };
    let doubt = |schedule, trace: &Trace<AnyNode>| {
        let unfinished = || unfinished_check(saved.failure.as_ref()?, trace);
        missing_evidence(subject, (schedule, trace), scope).or_else(unfinished)
    };
    if !saved.has_version()
        && let Some(reason) = doubt_version(subject, schedule, trace)
    {
        return Some(reason);
    }
    try_without_faults(subject, (schedule, trace), scope);
    let reason = doubt(schedule, trace)?;
    let has_killed = trace.remarks.account.of(Topic::Command).any(|(_, it)| it.incomplete > 0);
    let mut longer = schedule.clone();
    if !has_killed || is_scenario(saved, schedule) || !let_tests_end(&mut longer) {
        return Some(reason);
    }
    match subject.run_and_judge(&longer) {
        (mut whole, RunVerdict::Held) => {
            try_without_faults(subject, (&longer, &mut whole), scope);
            let reason = doubt(&longer, &whole);
            trace.remarks.own_checks = whole.remarks.own_checks;
            trace.remarks.account = whole.remarks.account;
            reason
        }
        (_, RunVerdict::Broken(found)) => Some(format!(
            "a command was killed before its end; with the step `@0ms run {TO_THE_END}`, {}",
            found.headline
        )),
        (_, RunVerdict::Unknown(reason)) => Some(reason),
    }
}

/// Replays `schedule`, which is that of `saved`. Returns the run to which the result belongs.
pub(crate) fn judge_parsed(
    engine: &Engine,
    saved: &SavedFailure,
    schedule: &Schedule<AnyOp>,
) -> (ReplayResult, Trace<AnyNode>) {
    let engine = engine.looking_for(saved);
    let (mut trace, mut verdict) =
        run_until_failure(&engine.for_shown_runs(), schedule, is_scenario(saved, schedule));
    if verdict == RunVerdict::Held {
        verdict = doubt_pass(&engine.subject, saved, schedule, &mut trace)
            .map_or(verdict, RunVerdict::Unknown);
    }
    let failed_at = if let RunVerdict::Broken(found) = &verdict { Some(found.at) } else { None };
    if let Err(reason) = engine.subject.debug_if_asked(schedule, failed_at) {
        verdict = RunVerdict::Unknown(reason);
    }
    let result = match verdict {
        RunVerdict::Broken(violation) => match &saved.failure {
            Some(_) if !saved.may_be_own_failure(&violation) => {
                ReplayResult::OtherFailure(violation)
            }
            _ => ReplayResult::SameFailure(violation),
        },
        RunVerdict::Held => ReplayResult::Passes {
            effective_steps: count_effective_steps(&trace),
            saved_effective_steps: saved
                .effective_steps
                .map(|it| it.saturating_sub(trace.remarks.processes.needless_crashes)),
        },
        RunVerdict::Unknown(reason) => ReplayResult::Unknown(reason),
    };
    (result, trace)
}

/// Whether somebody wrote this schedule to test its expectations.
pub(crate) fn is_scenario<Op>(saved: &SavedFailure, schedule: &Schedule<Op>) -> bool {
    saved.failure.is_none() && schedule.has_expectations()
}

/// Reports a file whose schedule has just failed.
pub(crate) fn report_saved_failure(
    engine: &Engine,
    file: &FailingFile,
) -> Result<CheckReport, Error> {
    let place = file.path.display().to_string();
    // The file may name a known failure, and have another one beside it.
    let is_known = |saved: &Failure| {
        engine.subject.failures.known_failures.iter().any(|it| it.matches_saved(saved))
    };
    let saved = SavedFailure {
        failure: file.saved.failure.clone().filter(|it| !is_known(it)),
        ..file.saved.clone()
    };
    let (engine, path) = (engine.for_saved(&file.saved).without_neighbours(), Some(&*file.path));
    let schedule = engine.subject.parse(&saved.text).map_err(|it| it.with_context(&place))?;
    let of_neighbour = file.neighbours.as_ref().and_then(|neighbours| {
        report_neighbour(&engine, (&saved, &schedule), neighbours, (path, &place))
    });
    let (mut checked, _) =
        of_neighbour.unwrap_or_else(|| replay_parsed(&engine, &saved, &schedule, path, &place));
    if checked.verdict != CheckVerdict::Fail {
        let second_run = match checked.replayed.last() {
            Some((_, ReplayResult::Unknown(reason))) => format!("had no verdict: {reason}"),
            _ => "passed: the nodes are nondeterministic".to_owned(),
        };
        checked.set_failure(&file.failure);
        checked.set_text(format!(
            "{}: FAILED, {}\n\n  {place}\n  failed once and then {second_run}",
            checked.name, file.failure
        ));
    }
    Ok(checked)
}

pub(crate) fn replay_text(
    engine: &Engine,
    saved: &SavedFailure,
    path: Option<&Path>,
    place: &str,
) -> Result<CheckReport, Error> {
    let schedule = engine.subject.parse(&saved.text).map_err(|error| error.with_context(place))?;
    Ok(replay_parsed(engine, saved, &schedule, path, place).0)
}

/// Replays `schedule`, which is that of `saved`. Returns the run that the report is about, too. That is the run of
/// a neighbour if only this fails.
pub(crate) fn replay_parsed(
    engine: &Engine,
    saved: &SavedFailure,
    schedule: &Schedule<AnyOp>,
    path: Option<&Path>,
    place: &str,
) -> (CheckReport, Trace<AnyNode>) {
    if !engine.subject.options.shares_events && !skips_reruns(&engine.subject, &engine.settings) {
        let mut replaying = engine.clone();
        replaying.subject.options.shares_events = true;
        return replay_parsed(&replaying, saved, schedule, path, place);
    }
    let _scope = CancelScope::new(&engine.settings.stop, None);
    let replaying = engine.looking_for(saved);
    let subject = &replaying.subject;
    let mut checked = CheckReport::new(&subject.name);
    let (ran, result, trace) = judge_with_enough_time(engine, saved, schedule);
    let schedule = &ran;
    if let Some(header) = trace.remarks.failing_header {
        let older = with_header(schedule, header);
        let (mut checked, trace) = replay_parsed(engine, saved, &older, path, place);
        checked.add_paragraph(ReportTopic::Other("caution"), &describe_header(schedule, header));
        return (checked, trace);
    }
    let is_written_pass = saved.failure.is_none() && matches!(result, ReplayResult::Passes { .. });
    let idled = is_written_pass.then(|| subject.rerun_with_idle_time(schedule, &trace));
    if let Some(IdleRun::Eventful(longer, _)) = &idled {
        return replay_parsed(engine, saved, longer, path, place);
    }
    let run = ReplayedRun::new(subject, (saved, schedule), &trace);
    let FixVerdict { result, neighbours, .. } =
        verify_fix(engine, (saved, schedule), path, result, run);
    let file = path.map_or_else(PathBuf::new, Path::to_owned);
    if let Some(neighbours) = neighbours {
        if let Some(report) =
            report_neighbour(engine, (saved, schedule), &neighbours, (path, place))
        {
            return report;
        }
        checked.record.neighbours.push((file.clone(), neighbours));
    }
    checked.tally.cases = 1;
    *checked.tally.account_mut() = account_of_run(&engine.subject, &trace, schedule.nodes);
    if let Some(IdleRun::Uneventful) = idled {
        crate::engine::evidence::ending_gaps::count_idle_time(checked.tally.account_mut(), true);
    }
    checked.tally.evidence = run_evidence(&trace);
    match &result {
        ReplayResult::SameFailure(violation) | ReplayResult::OtherFailure(violation) => {
            let mut found = given_counterexample(&replaying, schedule, violation, trace.digest);
            test_split_writes(&replaying, &mut found, &trace);
            report_failure(&replaying, &mut checked, &found, path);
            checked.add_entry(ReportTopic::Other("before"), describe_old_failure(saved, &result));
        }
        ReplayResult::Passes { saved_effective_steps, .. } => {
            let stale = saved_effective_steps.filter(|_| result.is_stale());
            let (run, file) = ((schedule, &trace), (saved, place));
            report_passing_replay(subject, &engine.settings, &mut checked, run, stale, file);
        }
        ReplayResult::Unknown(reason) => {
            checked.set_text(format!("{}: unknown, {reason}", checked.name));
        }
        ReplayResult::Unreadable(_) => unreachable!("the schedule was parsed"),
    }
    if checked.verdict != CheckVerdict::Fail {
        checked.record.files =
            files_of_given_schedule(&engine.subject, &engine.settings, schedule, &trace);
    }
    checked.add_neighbour_notes();
    checked.replayed.push((file, result));
    (checked, trace)
}

/// Names the saved failure, if the schedule now fails in another way.
fn describe_old_failure(saved: &SavedFailure, result: &ReplayResult) -> Option<String> {
    let old = saved.failure.as_ref().filter(|_| matches!(result, ReplayResult::OtherFailure(_)))?;
    Some(format!("when it was saved it failed differently: {old}"))
}

/// `stale` is the number of steps that took effect when the schedule was saved, if fewer do now.
fn report_passing_replay(
    subject: &Subject<AnyNode>,
    settings: &Settings,
    checked: &mut CheckReport,
    (schedule, trace): (&Schedule<AnyOp>, &Trace<AnyNode>),
    stale: Option<usize>,
    (saved, place): (&SavedFailure, &str),
) {
    checked.verdict = if stale.is_some() { CheckVerdict::Unknown } else { CheckVerdict::Pass };
    checked.nodes = schedule.nodes;
    let effective_steps = count_effective_steps(trace);
    let passes = explain::passes(saved);
    let stale = stale
        .map(|saved| format!("; when it was saved {saved} did, so it is stale and proves little"));
    checked.set_text(format!(
        "{}: {place} {passes}; {effective_steps} of its {} steps took effect{}",
        checked.name,
        schedule.steps.len(),
        stale.unwrap_or_default()
    ));
    let ineffective = explain::ineffective_steps(schedule, &trace.steps);
    checked.add_entries(|report| report.add(ReportTopic::NoEffect, ineffective));
    checked.add_entry(ReportTopic::Evidence, checked.tally.evidence.to_string());
    checked.add_warnings();
    checked.tally.cases_with_lost_commits = AnySpec::loses_commits(&trace.history).into();
    checked.add_line(checked.tally.lost_commits_hint());
    if settings.has_page() {
        let recording = Recording { fault_timeline: true, ..subject.fast_recording() };
        let trace = with_recording(subject, schedule, trace.clone(), recording);
        let headline = format!("this schedule {passes}");
        let article = chart_article(&checked.name, headline, (schedule, &trace), &[]);
        checked.article = Some(Box::new(article));
    }
}

/// A failing schedule as it was given, without shrinking it.
pub(crate) fn given_counterexample(
    engine: &Engine,
    schedule: &Schedule<AnyOp>,
    violation: &Violation,
    digest: Digest,
) -> Counterexample<AnyOp> {
    let schedule = sort_steps(engine, schedule.clone());
    let mut found = Counterexample {
        name: engine.subject.name.clone(),
        violation: violation.clone(),
        confidence: Confidence::default(),
        cost: Cost {
            original_steps: schedule.steps.len(),
            original_faults: schedule.fault_count(),
            ..Cost::default()
        },
        schedule,
        digest,
    };
    found.confidence = assess_confidence(engine, &found.schedule, &violation.failure);
    found
}

/// The run `trace` with more recorded. A run in real time has everything, and others are repeated.
pub(crate) fn with_recording(
    subject: &Subject<AnyNode>,
    schedule: &Schedule<AnyOp>,
    trace: Trace<AnyNode>,
    recording: Recording,
) -> Trace<AnyNode> {
    let is_enough =
        subject.policy().has_costly_programs && trace.recording.union(recording) == trace.recording;
    if subject.capabilities().is_real_time || is_enough {
        trace
    } else {
        subject.run(schedule, recording)
    }
}
