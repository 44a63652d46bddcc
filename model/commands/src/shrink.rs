//! `schism shrink`: makes a saved failure smaller, or replaces one that no longer fails.

use crate::Cli;
use crate::args;
use crate::console::{CliError, Console, Exit, ProgressBar};
use crate::json::{JsonOutput, VERSION, json_object};
use crate::program::Program;
use crate::run_store::Presentation;
use crate::schedule_input::ScheduleInput;
use crate::target::{Entry, Target};
use schism::internal::{SavedShrinkResult, ScheduleSize};
use schism_report::explain::{Report, ReportTopic, format_count, format_number, passes};
use schism_search::saved_failure::SavedFailure;
use serde::Serialize;
use std::path::{Path, PathBuf};

pub(crate) fn shrink(
    cli: &Cli,
    args: &args::Shrink,
    program: &Program,
    console: &mut Console<'_, '_>,
) -> Result<Exit, CliError> {
    let input = ScheduleInput::read(&args.schedule.file, console)?;
    let target = args.schedule.target.as_deref();
    let entry = input.find_target(cli, target, &args.schedule.node_command, program)?;
    let entry = entry.in_time_of(&input.saved, &args.schedule, &args.similar, console)?;
    let json = JsonOutput::open(args.json.file(), console)?;
    let command = input.replay_command(&args.schedule, &args.similar.limits, program);
    let (output, stop) = ((&command, Presentation::default()), cli.stop_flag());
    let Target(mut check) = entry.target.for_similar(&args.similar, entry.is_system, output, &stop);
    check.settings.invocation.has_cache = true;
    let limit = args.refresh.then_some(check.settings.effort.cases);
    let visible = console.is_terminal() && args.refresh;
    let bar = ProgressBar::new(visible, &entry.name, limit, None);
    let bar = if entry.is_system { bar.with_lines("similar") } else { bar };
    let progress = &mut |done| bar.set_count(done);
    let result = check.shrink_saved(&input.saved, args.refresh, progress);
    bar.finish();
    let (smaller, entries) = match result {
        Ok(Some(smaller)) => smaller,
        Ok(None) => {
            let why = format!(
                "none of {} similar schedules fails in the same way",
                format_number(limit.unwrap_or_default())
            );
            console.print(&format!("{}: {why}; {} stays as it is", entry.name, input.name))?;
            json.write(&to_json(&input.name, entry, Err(&why), None), console);
            let stopped = stop.is_requested();
            return Ok(if stopped { Exit::Interrupted } else { Exit::Inconclusive });
        }
        Err(error) => {
            let why = error.to_string();
            json.write(&to_json(&input.name, entry, Err(&why), None), console);
            if stop.is_requested() {
                console
                    .print(&format!("{}: STOPPED; {} stays as it is", entry.name, input.name))?;
                return Ok(Exit::Interrupted);
            }
            return Err(error.with_context(format!("{} cannot be shrunk", input.name)).into());
        }
    };
    // Print the report before writing the file, in case that fails.
    let report = report(&entry.name, &input.saved, &smaller, entries);
    console.print(&console.abridge(&report, schism::check::CheckVerdict::Fail))?;
    let out = output_file(args, &input, &smaller);
    match &out {
        Some(out) => {
            smaller.saved.write(out, None)?;
            console.print(&format!("  written   {}", out.display()))?;
        }
        None if smaller.changed => console.print(&format!("\n{}", smaller.saved.to_text()))?,
        None => {}
    }
    json.write(&to_json(&input.name, entry, Ok(&smaller), out.as_deref()), console);
    let interrupted = stop.is_requested() && !smaller.minimal;
    Ok(if interrupted { Exit::Interrupted } else { Exit::Passed })
}

/// The file to write. An unchanged schedule is written only with `--out`.
fn output_file(
    args: &args::Shrink,
    input: &ScheduleInput<'_>,
    smaller: &SavedShrinkResult,
) -> Option<PathBuf> {
    if let Some(out) = &args.out {
        return Some(out.clone());
    }
    let file = input.file.filter(|_| smaller.changed)?;
    Some(if args.refresh { file.to_owned() } else { file_beside(file) })
}

/// Turns `034f064f.schedule` into `034f064f.small.schedule`.
fn file_beside(file: &Path) -> PathBuf {
    let ending = file.extension().map_or("schedule".into(), |e| e.to_string_lossy().into_owned());
    file.with_extension(format!("small.{ending}"))
}

/// `report` starts with the entries of the failure.
fn report(
    name: &str,
    saved: &SavedFailure,
    smaller: &SavedShrinkResult,
    mut report: Report,
) -> Report {
    let SavedShrinkResult { before, after, .. } = smaller;
    report.add_blank_line();
    let verdict = match (smaller.neighbour, smaller.changed) {
        (Some(number), _) => {
            let (number, passes) = (format_number(number), passes(saved));
            format!("REFRESHED: it {passes}, but similar schedule {number} fails in the same way")
        }
        (None, true) => "SMALLER".to_owned(),
        (None, false) if smaller.minimal => "already as small as possible".to_owned(),
        (None, false) => "no smaller schedule was found".to_owned(),
    };
    report.add_text(ReportTopic::Text, &format!("{name}: {verdict}"));
    let mut line = |topic, text: &str| report.add_labelled(topic, text, 6);
    line(ReportTopic::Other("was"), &size(*before));
    line(ReportTopic::Other("is"), &size(*after));
    line(ReportTopic::Other("fails"), &smaller.failure.to_string());
    for (index, removed) in smaller.removed_lines.iter().enumerate() {
        let topic = if index == 0 { ReportTopic::Other("gone") } else { ReportTopic::Continuation };
        line(topic, removed.trim());
    }
    let evidence = match smaller.minimal {
        true => "no step can be removed without losing this failure",
        false => "may not be minimal",
    };
    line(ReportTopic::Evidence, evidence);
    report
}

fn size(size: ScheduleSize) -> String {
    format!(
        "{}, {}, {}",
        format_count(size.steps as u64, "step"),
        format_count(size.nodes.into(), "node"),
        format_count(size.faults as u64, "fault")
    )
}

/// The JSON for a schedule, with a reason if there is no result.
fn to_json(
    file: &str,
    entry: &Entry,
    result: Result<&SavedShrinkResult, &str>,
    out: Option<&Path>,
) -> impl Serialize {
    let (smaller, error) = (result.ok(), result.err());
    let summary = smaller.map(|smaller| &smaller.summary);
    let size = |size: ScheduleSize| {
        json_object! { steps: size.steps, nodes: size.nodes, faults: size.faults }
    };
    json_object! {
        version: VERSION,
        file: file,
        target: &entry.name,
        time: entry.target.time().word(),
        out: out.map(|out| out.display().to_string()),
        changed: smaller.is_some_and(|smaller| smaller.changed),
        minimal: smaller.is_some_and(|smaller| smaller.minimal),
        neighbour: smaller.and_then(|smaller| smaller.neighbour),
        property: smaller.map(|smaller| &smaller.failure.property),
        clause: smaller.map(|smaller| smaller.failure.wide_clause()),
        before: smaller.map(|smaller| size(smaller.before)),
        after: smaller.map(|smaller| size(smaller.after)),
        gone: smaller.map_or(&[][..], |smaller| &smaller.removed_lines),
        shrink_runs: summary.map_or(0, |summary| summary.shrink_runs),
        shrink_seconds: summary.map_or(0.0, |summary| summary.shrink_time.as_secs_f64()),
        digest: summary.map(|summary| &summary.digest),
        schedule: summary.map(|summary| &summary.schedule),
        error: error,
    }
}
