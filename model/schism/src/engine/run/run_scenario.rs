//! Runs a scenario, which is a schedule that expects something of its run, and reports which
//! expectations were met and what was measured. Also creates checks whose cases are variations of a
//! scenario.

use crate::engine::evidence::account::account_of_run;
use crate::engine::evidence::{missing_evidence, run_evidence, written_scope};
use crate::engine::execute::Engine;
use crate::engine::execute::time_limits::shrink_time_max;
use crate::engine::explain::report::{CheckReport, ReplayResult};
use crate::engine::explain::report_failure;
use crate::engine::explain::run_record::files_of_given_schedule;
use crate::engine::hunt::add_to_tally;
use crate::engine::saved::recovery_time::judge_with_enough_time;
use crate::engine::saved::replay::{
    given_counterexample, is_scenario, replay_parsed, with_recording,
};
use crate::engine::saved::{FailureSaver, save_counterexample, save_failure};
use crate::engine::settings::Settings;
use crate::engine::shrink::shrink_failure;
use crate::engine::subject::{RunVerdict, Subject};
use schism_core::campaign::{CancelScope, StopFlag};
use schism_core::expectation::ExpectationResult;
use schism_core::fault::Nemesis;
use schism_core::schedule::{Action, Schedule};
use schism_history::error::Error;
use schism_history::seed::Seed;
use schism_history::time::Time;
use schism_history::verdict::Violation;
use schism_properties::experiment::Experiment;
use schism_properties::judge::expectations::expectation_results;
use schism_properties::measurements::{Measurements, measure_with_profile};
use schism_recording::observation::observe;
use schism_recording::trace::{End, Trace};
use schism_report::explain::{self, Report, ReportTopic};
use schism_report::html_report::{Article, add_scenario_data};
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::counterexample::{Cost, Counterexample};
use schism_search::generate::vary;
use schism_search::saved_failure::SavedFailure;
use std::path::Path;

/// In real time, a failed scenario is shrunk only if this number of its runs fit into the time for that.
const SHRINK_RUNS_MIN: u32 = 10;
/// Otherwise, shrinking ends after about this number of events, but not before [`SIMULATED_RUNS_MIN`] runs.
const SHRINK_EVENTS_MAX: u64 = 3_000_000;
const SIMULATED_RUNS_MIN: u64 = 30;

/// Where the schedule of a scenario comes from.
#[derive(Clone, Copy)]
enum Origin<'a> {
    /// It is replayed as it is, from this file if it has one.
    Replay(Option<&'a Path>),
    /// A command checks it, so a failure is shrunk and saved.
    Check,
}

/// The result of running a scenario.
#[derive(Clone, PartialEq, Debug)]
pub struct ScenarioResult {
    /// The verdict and the report.
    pub checked: CheckReport,
    /// The result of each expectation that took effect, in order.
    pub answers: Vec<ExpectationResult>,
    /// The expectations that did not take effect, each with its reason.
    pub idle_expectations: Vec<String>,
    /// The other steps that did nothing, each with its reason.
    pub idle_steps: Vec<String>,
    /// The figures that were measured.
    pub measures: Measurements,
    /// The phases of the experiment, if the scenario expects the baseline.
    pub experiment: Option<Experiment>,
    /// Digest of the trace; empty if the run was not simulated.
    pub digest: String,
}

/// Which expectations remain in the variations of a scenario.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeptExpectations {
    /// Number of variations that keep all expectations.
    pub cases_with_all: u64,
    /// Number of variations that were counted.
    pub cases: u64,
    /// The expectations that every variation keeps, in words.
    pub always: Vec<String>,
    /// Number of expectations in the scenario.
    pub expectations: usize,
}

pub(crate) fn run_scenario(
    mut engine: Engine,
    name: &str,
    scenario: &str,
) -> Result<ScenarioResult, Error> {
    let schedule: Schedule<AnyOp> = engine.subject.parse(scenario)?;
    if !schedule.has_expectations() {
        return Err(Error::new(
            "it expects nothing: a scenario has steps such as \
             `@5s  expect a new leader within 10s`",
        ));
    }
    prepare_until_stopped(&engine.settings.stop, || engine.subject.prepare())?;
    let saved = SavedFailure { failure: None, ..SavedFailure::parse(scenario) };
    let origin =
        engine.settings.invocation.command.as_ref().map_or(Origin::Replay(None), |_| Origin::Check);
    Ok(play_scenario(&mut engine, name, &saved, &schedule, origin).0)
}

/// Runs a scenario once. The result is about the run that is returned.
fn play_scenario(
    engine: &mut Engine,
    name: &str,
    saved: &SavedFailure,
    schedule: &Schedule<AnyOp>,
    origin: Origin<'_>,
) -> (ScenarioResult, Trace<AnyNode>, ReplayResult) {
    engine.subject.recorded.records_measures = true;
    let _scope = CancelScope::new(&engine.settings.stop, None);
    let (ran, replayed, trace) = judge_with_enough_time(engine, saved, schedule);
    let schedule = &ran;
    let verdict = match replayed.clone() {
        ReplayResult::SameFailure(found) | ReplayResult::OtherFailure(found) => {
            RunVerdict::Broken(found)
        }
        ReplayResult::Passes { .. } => RunVerdict::Held,
        ReplayResult::Unknown(reason) => RunVerdict::Unknown(reason),
        ReplayResult::Unreadable(error) => RunVerdict::Unknown(error.to_string()),
    };
    let failure = match &verdict {
        RunVerdict::Broken(violation) => {
            Some(explain_scenario_failure(engine, name, schedule, &trace, violation, origin))
        }
        _ => None,
    };
    let is_live = engine.capabilities().is_real_time;
    let mut result = scenario_result(
        &engine.subject,
        &engine.settings,
        name,
        (schedule, &trace),
        verdict,
        failure,
        is_live,
    );
    // No two runs in real time are equal.
    if !is_live {
        result.digest = trace.digest.to_string();
        result.checked.add_entry(ReportTopic::Trace, result.digest.clone());
    }
    (result, trace, replayed)
}

/// The report on the failure of a scenario, without a headline.
fn explain_scenario_failure(
    engine: &Engine,
    name: &str,
    schedule: &Schedule<AnyOp>,
    trace: &Trace<AnyNode>,
    violation: &Violation,
    origin: Origin<'_>,
) -> CheckReport {
    let mut saver = FailureSaver::new(engine.settings.save.as_deref());
    saver.scenario = Some(name);
    let given = || given_counterexample(engine, schedule, violation, trace.digest);
    let mut hint = None;
    let (found, file) = match origin {
        Origin::Replay(file) => (given(), file),
        Origin::Check => {
            save_failure(engine, &mut saver, schedule, violation, name);
            hint = reason_against_shrinking(&engine.subject, &engine.settings, trace);
            let small = hint.is_none().then(|| shrink_scenario(engine, schedule, trace)).flatten();
            let small = small.filter(|small| small.violation.failure == violation.failure);
            if let Some(small) = &small {
                save_counterexample(engine, &mut saver, small, name);
            }
            (small.unwrap_or_else(given), saver.path())
        }
    };
    let mut checked = CheckReport::new(name);
    report_failure(engine, &mut checked, &found, file);
    let mut report = Report::default();
    if found.cost.shrink_runs > 0 {
        let steps = format!("{} of its {}", found.schedule.steps.len(), schedule.steps.len());
        let note = format!("Shrunk to {steps} steps, the scenario fails like this:");
        report = Report::new(&format!("  {note}"));
        report.add_blank_line();
        checked.article.iter_mut().for_each(|page| page.paragraphs.insert(0, note.clone()));
    }
    report.append(&checked.record.entries.without_headline());
    checked.set_report(report);
    checked.add_entry(ReportTopic::Shrunk, hint.map(|reason| format!("no, {reason}")));
    checked.add_entry(ReportTopic::NotSaved, saver.error.as_ref().map(ToString::to_string));
    checked
}

/// Why the scenario of this run is not shrunk, if it is not.
fn reason_against_shrinking(
    subject: &Subject<AnyNode>,
    settings: &Settings,
    trace: &Trace<AnyNode>,
) -> Option<String> {
    let capabilities = subject.capabilities();
    if !capabilities.repeats && settings.invocation.replay_runs.wanted.is_some() {
        return Some("because --runs counts the failures of the whole scenario".to_owned());
    }
    let needed = trace.ended.time.since(Time::ZERO) * SHRINK_RUNS_MIN;
    let is_slow = shrink_time_max(subject, settings).is_some_and(|limit| limit < needed);
    let seconds = needed.as_secs().next_multiple_of(60) + 60;
    (capabilities.is_real_time && is_slow)
        .then(|| format!("because its runs take long; try --shrink-seconds {seconds}"))
}

fn shrink_scenario(
    engine: &Engine,
    schedule: &Schedule<AnyOp>,
    trace: &Trace<AnyNode>,
) -> Option<Counterexample<AnyOp>> {
    let mut engine = engine.clone();
    if shrink_time_max(&engine.subject, &engine.settings).is_none() {
        let runs = SHRINK_EVENTS_MAX / trace.counts.events.max(1);
        engine.settings.shrink_runs_max.get_or_insert(runs.max(SIMULATED_RUNS_MIN));
    }
    shrink_failure(&engine, schedule.clone(), &Cost::default(), &mut |_, _| {})
}

pub(crate) fn run_file(
    mut engine: Engine,
    saved: &SavedFailure,
    schedule: &Schedule<AnyOp>,
    path: Option<&Path>,
) -> Result<(CheckReport, Trace<AnyNode>, ReplayResult), Error> {
    if engine.capabilities().is_real_time {
        // Only the set-up is tried here. A step reports it if its fault is impossible.
        let mut quiet = engine.subject.clone();
        quiet.shape.nodes = schedule.nodes;
        quiet.shape.nodes_min = None;
        quiet.shape.claim = Nemesis::NONE;
        prepare_until_stopped(&engine.settings.stop, || quiet.prepare())?;
    }
    let (checked, trace, replayed) = if is_scenario(saved, schedule) {
        let name = engine.subject.name.clone();
        let (result, trace, replayed) =
            play_scenario(&mut engine, &name, saved, schedule, Origin::Replay(path));
        (result.checked, trace, replayed)
    } else {
        let (mut checked, trace) = replay_parsed(&engine, saved, schedule, path, "the schedule");
        let (_, replayed) = checked.replayed.remove(0);
        (checked, trace, replayed)
    };
    let neighbour = checked
        .neighbours()
        .first()
        .and_then(|(_, it)| engine.subject.failing_variation(schedule, it));
    let schedule = neighbour.as_ref().unwrap_or(schedule);
    let subject = engine.looking_for(saved).subject;
    let trace = with_recording(&subject, schedule, trace, subject.full_recording());
    Ok((checked, trace, replayed))
}

pub(crate) fn judge_recorded_scenario(
    subject: &Subject<AnyNode>,
    settings: &Settings,
    name: &str,
    schedule: &Schedule<AnyOp>,
    trace: &Trace<AnyNode>,
    verdict: RunVerdict,
) -> ScenarioResult {
    let failure = match &verdict {
        RunVerdict::Broken(violation) => {
            let mut checked = CheckReport::new(name);
            checked.set_report(live_failure_report(violation));
            Some(checked)
        }
        _ => None,
    };
    let mut result =
        scenario_result(subject, settings, name, (schedule, trace), verdict, failure, true);
    let judged = subject.property_names().join(", ");
    let judged = if matches!(trace.end, End::Open) {
        format!("{judged}; the run did not end, so properties of its end were not judged")
    } else {
        format!("{judged}; as in the simulation")
    };
    result.checked.add_entries(|it| it.add_labelled(ReportTopic::Other("judged"), &judged, 6));
    result
}

pub(crate) fn count_kept_expectations(
    subject: &Subject<AnyNode>,
    settings: &Settings,
    seed: u64,
    cases: u64,
) -> Option<KeptExpectations> {
    let origin = subject.scenario.as_deref()?;
    let count = |schedule: &Schedule<AnyOp>| expectations(schedule).count();
    let total = count(origin);
    let varied = |number| vary(origin, &subject.shape, Seed(seed).fork(number));
    let limit = settings.effort.limit();
    let numbers = (0..cases).map(|at| settings.budget.shard.case_at(limit, at).unwrap_or(at));
    let whole = numbers.filter(|number| count(&varied(*number)) == total).count();
    let always = expectations(origin).filter(|(_, safe)| *safe).map(|(words, _)| words).collect();
    Some(KeptExpectations { cases_with_all: whole as u64, cases, always, expectations: total })
}

fn scenario_result(
    subject: &Subject<AnyNode>,
    settings: &Settings,
    name: &str,
    (schedule, trace): (&Schedule<AnyOp>, &Trace<AnyNode>),
    verdict: RunVerdict,
    failure: Option<CheckReport>,
    is_live: bool,
) -> ScenarioResult {
    let answers = expectation_results(&observe(trace, schedule.nodes));
    let (idle_expectations, idle_steps) = find_idle_steps(schedule, trace);
    let mut checked = CheckReport::new(name);
    checked.nodes = schedule.nodes;
    add_to_tally(subject, trace, schedule.nodes, &mut checked.tally);
    checked.tally.cases = 1;
    let measures = measure_with_profile(trace, schedule.nodes);
    let experiment = Experiment::of_run(&observe(trace, schedule.nodes));
    checked.tally.evidence = run_evidence(trace);
    *checked.tally.account_mut() = account_of_run(subject, trace, schedule.nodes);
    let verdict = match verdict {
        RunVerdict::Held => missing_evidence(subject, (schedule, trace), written_scope(schedule))
            .map_or(verdict, RunVerdict::Unknown),
        _ => verdict,
    };
    checked.set_verdict(&verdict);
    let kind = if is_live { "real" } else { "virtual" };
    let score = score(&answers, &idle_expectations);
    let mut report = headline(name, &verdict, &score);
    report.add_blank_line();
    report.append(&explain::expectation_entries(&answers, &idle_expectations, &idle_steps));
    report.add_blank_line();
    if let Some(experiment) = &experiment {
        report.add_labelled(ReportTopic::Other("service"), &experiment.to_string(), 3);
    }
    let figures = explain::scenario_measurements_report(&measures, kind);
    report.add_text(ReportTopic::MetExpectations, &figures);
    if let Some(failure) = failure {
        report.add_blank_line();
        report.append(&failure.record.entries);
        checked.counterexample = failure.counterexample;
        checked.article = failure.article;
        checked.record = failure.record;
    } else {
        checked.record.files = files_of_given_schedule(subject, settings, schedule, trace);
    }
    checked.set_report(report);
    if settings.has_page() || is_live {
        let article = checked.article.get_or_insert_with(|| {
            let headline = match &verdict {
                RunVerdict::Broken(violation) => violation.headline.clone(),
                _ => score,
            };
            Box::new(Article { headline, ..Article::default() })
        });
        article.name = name.to_owned();
        add_scenario_data(article, (schedule, trace), &answers, &idle_expectations);
    }
    match verdict {
        RunVerdict::Unknown(reason) => {
            checked.add_entries(|it| it.add_labelled(ReportTopic::Other("unknown"), &reason, 6));
            checked.article.iter_mut().for_each(|page| page.paragraphs.push(reason.clone()));
        }
        RunVerdict::Held => {
            checked.add_entry(ReportTopic::Evidence, checked.tally.evidence.to_string());
            checked.add_warnings();
        }
        RunVerdict::Broken(_) => {}
    }
    ScenarioResult {
        checked,
        answers,
        idle_expectations,
        idle_steps,
        measures,
        experiment,
        digest: String::new(),
    }
}

/// Tries the set-up. A stop is no error of the set-up: the run that follows reports it.
fn prepare_until_stopped(
    stop: &StopFlag,
    prepare: impl FnOnce() -> Result<(), Error>,
) -> Result<(), Error> {
    let _scope = CancelScope::new(stop, None);
    prepare().or_else(|error| if stop.is_requested() { Ok(()) } else { Err(error) })
}

/// The report of a failure in a live run, which cannot be replayed.
fn live_failure_report(violation: &Violation) -> Report {
    let Violation { failure, headline, explanation, rule, at, .. } = violation;
    let sections = [
        (ReportTopic::Other("broke"), format!("{failure}, at {at}: {headline}")),
        (ReportTopic::Other("why"), explanation.clone()),
        (ReportTopic::Rule, rule.clone()),
        (ReportTopic::Evidence, "seen in 1 of 1 runs: a live run cannot be replayed".to_owned()),
    ];
    let mut report = Report::default();
    sections.iter().for_each(|(topic, text)| report.add_labelled(*topic, text, 6));
    report
}

/// The expectations of a schedule, in words, and whether each holds under any fault.
fn expectations<Op>(schedule: &Schedule<Op>) -> impl Iterator<Item = (String, bool)> + '_ {
    schedule.steps.iter().filter_map(|step| match &step.action {
        Action::Expect(expect) => Some((expect.to_string(), expect.condition.is_safety())),
        _ => None,
    })
}

/// The expectations that did not take effect, and the other steps that did nothing.
fn find_idle_steps(
    schedule: &Schedule<AnyOp>,
    trace: &Trace<AnyNode>,
) -> (Vec<String>, Vec<String>) {
    let (mut idle_expectations, mut idle_steps) = (Vec::new(), Vec::new());
    for (step, record) in schedule.steps.iter().zip(&trace.steps) {
        if record.took_effect {
            continue;
        }
        let note = record.note.as_deref().unwrap_or("it did nothing");
        match &step.action {
            Action::Expect(expect) => idle_expectations.push(format!("{expect} ({note})")),
            // Ending a fault that is not active is harmless, so it is not reported.
            Action::Fault(fault) if fault.kind().is_none() => {}
            action => idle_steps.push(format!("{action}: {note}")),
        }
    }
    (idle_expectations, idle_steps)
}

/// Says how many expectations were met.
fn score(answers: &[ExpectationResult], idle_expectations: &[String]) -> String {
    let met = answers.iter().filter(|answer| answer.met == Some(true)).count();
    let all = answers.len() + idle_expectations.len();
    format!("{met} of {all} expectations came true")
}

/// The first lines of a report. Those of a failure begin with its cause.
fn headline(name: &str, verdict: &RunVerdict, score: &str) -> Report {
    let text = match verdict {
        RunVerdict::Held => format!("{name}: passed, {score}"),
        RunVerdict::Unknown(_) => format!("{name}: UNKNOWN, {score}"),
        RunVerdict::Broken(violation) => {
            format!("{}\n\n  {score}", explain::failure_headline(name, violation).join("\n"))
        }
    };
    Report::new(&text)
}
