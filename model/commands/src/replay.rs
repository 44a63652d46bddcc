//! `schism replay`: runs a saved schedule again, and compares the result with the saved one.

use crate::Cli;
use crate::args::{self, Limits};
use crate::assessment::{Assessment, ErrorBudget};
use crate::console::{CliError, Console, Exit, ProgressBar};
use crate::hand_over::HandOver;
use crate::history::write::{WriteFormat, register_operations, write_history};
use crate::html::HtmlOutput;
use crate::json::{
    JsonOutput, VERSION, account_json, evidence_json, failures_json, json_object,
    measurements_json, neighbours_json, replay_word,
};
use crate::openmetrics::OpenMetricsOutput;
use crate::output_file::OutputFile;
use crate::program::Program;
use crate::run_store::RunStore;
use crate::schedule_input::ScheduleInput;
use crate::target::{Entry, Exports, RUNS, ReplayOutput, Target};
use crate::time::Task;
use difference::Comparison;
use schism::check::{CheckVerdict, ReplayResult};
use schism::error::Error;
use schism_core::campaign::{ReplayRuns, StopFlag};
use schism_core::metric::Metric;
use schism_recording::trace::{ASSERTION_PROPERTY, LossCause, TEST_PROPERTY};
use schism_report::explain;
use schism_report::explain::{Report, ReportTopic, format_count};
use schism_search::saved_failure::SavedFailure;
use schism_search::saved_failure::TimeKind;
use serde::Serialize;
use std::collections::BTreeMap;
use std::path::Path;

mod difference;

pub(crate) fn replay(
    cli: &Cli,
    args: &args::Replay,
    program: &Program,
    console: &mut Console<'_, '_>,
) -> Result<Exit, CliError> {
    let input = match ScheduleInput::read(&args.schedule.file, console) {
        Ok(input) => input,
        // A file that is missing now was missing in every commit, so the bisection cannot succeed.
        Err(error) if args.bisect => {
            console.print_error(&error);
            return Ok(Exit::NoBisect);
        }
        Err(error) => return Err(error),
    };
    match replay_input(cli, args, &input, program, console) {
        Ok((exit, _)) if !args.bisect || exit == Exit::Interrupted => Ok(exit),
        Ok((_, replayed)) => Ok(bisect_exit(&replayed)),
        Err(error) if args.bisect => {
            console.print_error(&error);
            Ok(Exit::Skip)
        }
        Err(error) => Err(error),
    }
}

/// The exit code for `git bisect run`: a commit that shows neither the failure nor a valid pass is
/// skipped.
fn bisect_exit(replayed: &ReplayResult) -> Exit {
    match replayed {
        ReplayResult::SameFailure(_) => Exit::Failed,
        ReplayResult::Passes { .. } if !replayed.is_stale() => Exit::Passed,
        _ => Exit::Skip,
    }
}

fn replay_input<'a>(
    cli: &'a Cli,
    args: &args::Replay,
    input: &ScheduleInput<'_>,
    program: &Program,
    console: &mut Console<'_, '_>,
) -> Result<(Exit, ReplayResult), CliError> {
    let ScheduleInput { saved, file, name } = input;
    let (entry, other) = find_targets(cli, args, input, program, console)?;
    args.hand_over.as_deref().map_or(Ok(()), crate::inspect::require_empty)?;
    let series = OpenMetricsOutput::open(args.openmetrics.as_deref())?;
    let perfetto = OutputFile::open(args.perfetto.as_deref())?;
    let json = JsonOutput::open(args.json.file(), console)?;
    let html = HtmlOutput::open(args.html.file())?;
    let command = input.replay_command(&args.schedule, &args.limits, program);
    let format = args.history.as_deref().map(WriteFormat::from_extension);
    let format = format.transpose().map_err(CliError::new)?;
    // A simulated run does not look at the flag, so Ctrl-C must end the process.
    let repeats = entry.target.repeats() && other.is_none_or(|other| other.target.repeats());
    let stop = if repeats { StopFlag::default() } else { cli.stop_flag() };
    console.warn(entry.target.runs_warning(args.runs).filter(|_| repeats).as_slice());
    let store = RunStore::open(cli, "replay", &args.store, true)?;
    let presentation = store.presentation(console).with_run_files(args.hand_over.is_some());
    let exports = Exports { log: args.log, perfetto: args.perfetto.is_some() };
    let is_terminal = console.is_terminal();
    let run = |entry: &'a Entry| {
        let runs = ReplayRuns::new(args.runs);
        let bar = ProgressBar::of_runs(is_terminal && !entry.target.repeats(), &entry.name, &runs);
        let target = entry.target.for_schedule(&command, presentation, &stop, &runs);
        let output = with_options(target, args).replay(saved, *file, exports);
        bar.finish();
        output.map_err(|error| (entry, error))
    };
    // The other target runs first, so that the files of a failure belong to the report.
    let (other_output, output) =
        match other.map(run).transpose().and_then(|first| Ok((first, run(entry)?))) {
            Ok(outputs) => outputs,
            Err((entry, error)) => {
                json.write(&to_json(name, entry, saved, Err(&error), (None, None)), console);
                let verb =
                    if entry.target.can_parse(&saved.text) { "run on" } else { "be read by" };
                let context = format!("{name} cannot {verb} {}", entry.name);
                return Err(error.with_context(context).into());
            }
        };
    if let Some(log) = &output.log {
        console.print(log)?;
        console.print("")?;
    }
    let report = report(entry, saved, &output, &args.limits);
    // The expectations and measurements of a run that passed are its result.
    let has_tables = output.run.is_scenario || output.run.measures.is_some();
    match output.checked.verdict {
        CheckVerdict::Pass if has_tables => console.print(&report.text())?,
        _ if args.explain => console.print(&report.text())?,
        _ => console.print(&console.abridge(&report, output.checked.verdict))?,
    }
    if let (Some(file), Some(format)) = (&args.history, format) {
        console.print(&write_run_history(file, format, &output)?)?;
    }
    perfetto.write(|| output.perfetto.clone().unwrap_or_default(), console);
    let measures = output.run.measures.as_ref();
    let budget = measures.and_then(|all| ErrorBudget::of(&args.limits.within, all.operations));
    if let Some(budget) = budget {
        console.print(&budget.report(&entry.name))?;
    }
    let (mut exit, mut against) = (Exit::of(output.checked.verdict, &stop), None);
    if let Some((name, other)) = args.against.as_ref().zip(other_output) {
        let comparison = against.insert(Comparison::new(&output, &other, name));
        console.print(&comparison.report(&entry.name))?;
        exit = exit.max(other.checked.verdict.into()).max(comparison.exit());
    }
    series.write(measures.and_then(|measures| measures.profile.as_deref()), console);
    let result = to_json(name, entry, saved, Ok(&output), (budget, against));
    json.write(&result, console);
    html.write(&entry.name, [output.checked.article()], console);
    store.write_report(output.checked.clone(), (exit, report.text()), &result, console)?;
    HandOver { cli, args, program, entry, saved, output: &output, report: &report }
        .write(console)?;
    Ok((exit, output.replayed.clone()))
}

/// The target to run the schedule on, and that of `--against`.
fn find_targets<'a>(
    cli: &'a Cli,
    args: &args::Replay,
    input: &ScheduleInput<'_>,
    program: &Program,
    console: &mut Console<'_, '_>,
) -> Result<(&'a Entry, Option<&'a Entry>), CliError> {
    let target = args.schedule.target.as_deref();
    let entry = input.find_target(cli, target, &args.schedule.node_command, program)?;
    let other = args
        .against
        .as_deref()
        .map(|name| find_other(cli, name, args, input, program))
        .transpose()?;
    let task = Task {
        saved: Some(&input.saved),
        measures: args.measure || args.openmetrics.is_some(),
        counts_runs: args.runs.is_some(),
        ..Task::new(args.schedule.node_command.time, &args.limits.within)
    };
    let entry = entry.in_time(&task, console)?;
    let other = other.map(|other| other.in_time(&task, console)).transpose()?;
    entry.warn_of_changes(&input.saved, console);
    Ok((entry, other))
}

fn with_options(mut target: Target, args: &args::Replay) -> Target {
    let settings = &mut target.0.settings;
    settings.invocation.page = args.html.file().map(Path::to_owned);
    settings.invocation.skips_reruns = !args.explain;
    // A comparison needs the same steps on both targets.
    settings.tries_neighbours &= !args.no_neighbours && args.against.is_none();
    target.0.subject.recorded.records_measures |= args.measure
        || args.openmetrics.is_some()
        || args.limits.within.iter().any(|limit| limit.metric == Metric::Availability);
    target.with_limits(&args.limits)
}

/// The target of `--against`. The command of its nodes can follow its name, after ` -- `.
fn find_other<'a>(
    cli: &'a Cli,
    text: &str,
    args: &args::Replay,
    input: &ScheduleInput<'_>,
    program: &Program,
) -> Result<&'a Entry, CliError> {
    let Some((name, words)) = text.split_once(" -- ") else {
        return input.find_target(cli, Some(text), &args::NodeCommand::default(), program);
    };
    let mut command = args.schedule.node_command.clone();
    command.command =
        shlex::split(words).ok_or_else(|| CliError::new("--against has an unclosed quote"))?;
    input.find_target(cli, Some(name.trim()), &command, program)
}

fn assess(output: &ReplayOutput) -> Option<Assessment<'_>> {
    Assessment::of(output.run.measures.as_ref()?, output.checked.verdict)
}

/// Writes the run's history to a file, and returns a line about it.
fn write_run_history(
    file: &Path,
    format: WriteFormat,
    output: &ReplayOutput,
) -> Result<String, CliError> {
    let name = file.display();
    let (history, left_out) = &register_operations(&output.history);
    if history.operations.is_empty() {
        let why = "the run has no reads or writes of registers";
        return Err(CliError::new(format!("cannot write {name}: {why}")));
    }
    let text = write_history(history, format, &|_| None);
    schism_base::result_file::write(file, &text)
        .map_err(|error| CliError::new(format!("cannot write {name}: {error}")))?;
    let operations = format_count(history.operations.len() as u64, "operation");
    let others = match left_out {
        0 => String::new(),
        others => format!("; {others} operations on other objects left out"),
    };
    Ok(format!("  history   {operations} in {name}{others}"))
}

fn report(entry: &Entry, saved: &SavedFailure, output: &ReplayOutput, limits: &Limits) -> Report {
    let headline = |verdict: &str| Report::new(&format!("{}: {verdict}", entry.name));
    let mut report = match &output.replayed {
        _ if output.run.is_scenario => output.checked.entries(),
        ReplayResult::SameFailure(_) | ReplayResult::OtherFailure(_) => output.checked.entries(),
        ReplayResult::Unknown(why) => headline(&format!("UNKNOWN, {why}")),
        stale if stale.is_stale() => headline("UNKNOWN, the saved failure is stale"),
        _ => headline("passed"),
    };
    if !output.run.is_scenario {
        add_verdict(&mut report, saved, output);
        add_differences(&mut report, entry, saved, output, limits);
    }
    if let Some(text) = &output.run.runs_line {
        report.add_line(RUNS, text);
    }
    if output.run.is_scenario {
        if let Some(assessment) = assess(output) {
            assessment.add_to(&mut report);
        }
    } else if let Some(measures) = &output.run.measures {
        let table = explain::measurements_report(measures, entry.target.time().word());
        report.add_text(ReportTopic::Text, &table);
    }
    report
}

/// Adds the verdict, and all that limits what it shows.
fn add_verdict(report: &mut Report, saved: &SavedFailure, output: &ReplayOutput) {
    let checked = &output.checked;
    if checked.verdict != CheckVerdict::Fail {
        report.add(ReportTopic::NoEffect, output.run.ineffective_steps.clone());
    }
    let topic = match output.replayed {
        ReplayResult::SameFailure(_) if checked.neighbours().is_empty() => {
            ReportTopic::RepeatedVerdict
        }
        _ => ReportTopic::Other("verdict"),
    };
    report.add_line(topic, &verdict(saved, output));
    report.add_notes(&checked.neighbour_notes());
    if checked.verdict == CheckVerdict::Pass {
        report.add_line(ReportTopic::Evidence, &checked.tally.evidence.to_string());
        if checked.tally.cases_with_lost_commits > 0 {
            let text = "the final reads lack some commits; promise `keeps-writes` too";
            report.add_line(ReportTopic::Warning, text);
        }
        report.add_notes(&explain::limits_of_run(checked.tally.account()));
    }
}

/// Compares the trace and the checked properties with those of the saved failure.
fn add_differences(
    report: &mut Report,
    entry: &Entry,
    saved: &SavedFailure,
    output: &ReplayOutput,
    limits: &Limits,
) {
    let time = entry.target.time();
    let is_comparable = !entry.is_system || saved.time() == Some(time);
    let was = saved.digest.filter(|_| is_comparable).map(|digest| digest.to_string());
    let compared = match was {
        Some(was) if was == output.run.digest => ", as when it was saved".to_owned(),
        Some(was) if saved.migration().predates_corrections => {
            format!(", when it was saved {was} (the simulator has been corrected since)")
        }
        Some(was) => format!(", when it was saved {was}"),
        None => String::new(),
    };
    // Two runs of real processes are never equal.
    if time == TimeKind::Virtual {
        report.add_line(ReportTopic::Trace, &format!("{}{compared}", output.run.digest));
    }
    let mut properties = entry.target.properties();
    properties.extend(limits.within.iter().map(|limit| format!("within {}", limit.metric)));
    properties.extend(limits.refines.map(|model| format!("refines({})", model.name())));
    // Each target checks this step.
    properties.extend(output.run.has_available_step.then(|| "available".to_owned()));
    if let Some(failure) = &saved.failure
        && !properties.contains(&failure.property)
        && !is_checked_by_programs(saved)
        && failure.wide_clause() != schism_history::internal::failure_name::DENIED_WARNING
        && matches!(output.replayed, ReplayResult::OtherFailure(_))
    {
        let known = properties.join(", ");
        let property = &failure.property;
        let text = format!("it failed `{property}`, which this target does not check");
        report.add_line(ReportTopic::Other("note"), &format!("{text}; it checks {known}"));
    }
}

/// Whether a file names a failed assertion or test. Each run of programs checks these without a property.
fn is_checked_by_programs(saved: &SavedFailure) -> bool {
    let property = saved.failure.as_ref().map(|failure| failure.property.as_str());
    matches!(property, Some(ASSERTION_PROPERTY | TEST_PROPERTY)) && saved.time().is_some()
}

/// Compares the result with the saved failure, in one line.
fn verdict(saved: &SavedFailure, output: &ReplayOutput) -> String {
    let (took, steps) = (output.run.effective_steps, output.run.steps);
    let effect = format!("{took} of its {steps} steps took effect");
    let passes = explain::passes(saved);
    match (&output.replayed, &saved.failure) {
        (ReplayResult::SameFailure(now), _) if !output.checked.neighbours().is_empty() => {
            format!("same failure in a neighbour, {}", now.failure)
        }
        (ReplayResult::OtherFailure(now), _) if !output.checked.neighbours().is_empty() => {
            format!("the same property fails in a neighbour, {}", now.failure)
        }
        (ReplayResult::SameFailure(now), Some(_)) => format!("same failure, {}", now.failure),
        (ReplayResult::SameFailure(now), None) => format!("fails, {}", now.failure),
        (ReplayResult::OtherFailure(now), _) => format!("another failure, {}", now.failure),
        (ReplayResult::Passes { saved_effective_steps: Some(before), .. }, _)
            if output.replayed.is_stale() =>
        {
            format!("{passes}, but is stale: {effect}, compared with {before} when it was saved")
        }
        (ReplayResult::Passes { .. }, _) => format!("{passes}, {effect}"),
        (ReplayResult::Unknown(_), _) => format!("unknown, {effect}"),
        (ReplayResult::Unreadable(error), _) => format!("unreadable, {error}"),
    }
}

/// The JSON for a schedule, with an error if it could not be run.
fn to_json(
    file: &str,
    entry: &Entry,
    saved: &SavedFailure,
    output: Result<&ReplayOutput, &Error>,
    (error_budget, against): (Option<ErrorBudget>, Option<Comparison>),
) -> impl Serialize {
    let (output, error) = (output.ok(), output.err());
    let run = output.map(|output| &output.run);
    let violation = output.and_then(|output| match &output.replayed {
        ReplayResult::SameFailure(violation) | ReplayResult::OtherFailure(violation) => {
            Some(violation)
        }
        _ => None,
    });
    let neighbours = output.and_then(|output| output.checked.neighbours().first());
    let links = run.iter().flat_map(|run| &run.links).map(|link| {
        let lost = LossCause::ALL.iter().zip(link.lost).filter(|(_, lost)| *lost > 0);
        json_object! {
            from: link.from.0,
            to: link.to.0,
            sent: link.sent,
            lost: lost.map(|(cause, lost)| (cause.label(), lost)).collect::<BTreeMap<_, _>>(),
        }
    });
    json_object! {
        version: VERSION,
        file: file,
        target: &entry.name,
        time: entry.target.time().word(),
        verdict: output.map_or(CheckVerdict::Unknown, |output| output.checked.verdict).word(),
        replay: output.map_or("unreadable", |output| replay_word(&output.replayed)),
        property: violation.map(|violation| &violation.failure.property),
        clause: violation.map(|violation| violation.failure.wide_clause()),
        cause: violation.and_then(|violation| violation.failure.cause()),
        detail: violation.and_then(|violation| violation.failure.detail()),
        service: violation.and_then(|violation| violation.failure.service()),
        group: violation.and_then(|violation| violation.failure.group()),
        headline: violation.map(|violation| &violation.headline),
        nodes: run.map(|run| run.nodes),
        steps: run.map(|run| run.steps),
        faults: run.map(|run| run.faults),
        evidence: output.map(|output| evidence_json(&output.checked.tally.evidence)),
        account: output.map(|output| account_json(output.checked.tally.account())),
        also_broken: output.map(|output| failures_json(output.checked.also_broken())),
        warnings: output.map(|output| crate::json::warnings_json(&output.checked)),
        neighbours: neighbours.map(|(_, it)| neighbours_json(it)),
        took_hold: run.map(|run| run.effective_steps),
        took_hold_when_saved: saved.effective_steps,
        digest: run.map(|run| &run.digest),
        digest_when_saved: saved.digest.map(|digest| digest.to_string()),
        measures: run.and_then(|run| run.measures.as_ref()).map(measurements_json),
        links: links.collect::<Vec<_>>(),
        experiment: output.and_then(assess).map(|assessment| assessment.json()),
        error_budget: error_budget,
        against: against,
        error: error.map(ToString::to_string),
    }
}
