//! `schism inspect`: stops the run of a schedule at one of its moments, exports the files of its nodes, and runs a
//! command on their machines.

use crate::Cli;
use crate::args::{Limits, NodeCommand, SavedSchedule};
use crate::console::{CliError, Console, Exit};
use crate::options::add_limits;
use crate::program::Program;
use crate::schedule_input::ScheduleInput;
use crate::time::Task;
use schism::any_node::{AnyNode, AnyOp};
use schism::check::{Check, RunVerdict};
use schism::explain::printable;
use schism::fault::{Fault, KeptData};
use schism::saved_failure::SavedFailure;
use schism::schedule::{Action, Schedule, parse_micros};
use schism::simulator::{InspectedNode, Inspection};
use schism::time::Time;
use std::path::{Path, PathBuf};

// Doc comments here are the text of `--help`.
#[derive(clap::Args, Debug)]
pub(crate) struct Inspect {
    #[command(flatten)]
    schedule: SavedSchedule,
    /// Run this command on each node. As in a target file,
    /// it has placeholders, and no shell
    #[arg(long, value_name = "COMMAND", verbatim_doc_comment)]
    run: Option<String>,
    /// Write the files of each node below DIR, which must
    /// be new or empty
    #[arg(long, value_name = "DIR", verbatim_doc_comment)]
    data: Option<PathBuf>,
    /// A time of the report, such as 12.407s
    /// [default: that of the failure]
    #[arg(long, value_name = "TIME", value_parser = moment, verbatim_doc_comment)]
    at: Option<Time>,
    /// Only these nodes or roles, such as n2,leader
    #[arg(long, value_name = "LIST", value_delimiter = ',')]
    node: Vec<String>,
    /// Let them lose power first. KEPT is the unsynced
    /// data that stays, such as 50% [default: none]
    #[arg(long, value_name = "KEPT", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "0%", verbatim_doc_comment)]
    power_loss: Option<String>,
    #[command(flatten)]
    limits: Limits,
}

/// Reports round their times to milliseconds, so such a time includes all events that they show with it.
fn moment(text: &str) -> Result<Time, String> {
    let text = text.trim().trim_start_matches('@');
    let micros = if text == "0" { 0 } else { parse_micros(text)? };
    Ok(Time(if micros % 1_000 == 0 { micros.saturating_add(499) } else { micros }))
}

pub(crate) fn inspect(
    cli: &Cli,
    args: &Inspect,
    program: &Program,
    console: &mut Console<'_, '_>,
) -> Result<Exit, CliError> {
    if args.run.is_none() && args.data.is_none() {
        return Err(CliError::new("inspect needs --run COMMAND, --data DIR, or both"));
    }
    let input = ScheduleInput::read(&args.schedule.file, console)?;
    let command: &NodeCommand = &args.schedule.node_command;
    let entry = input.find_target(cli, args.schedule.target.as_deref(), command, program)?;
    let power_loss = args.power_loss.as_deref().map(|text| kept_data(&entry.target.0, text));
    let power_loss = power_loss.transpose()?;
    args.data.as_deref().map_or(Ok(()), require_empty)?;
    let task = Task { saved: Some(&input.saved), ..Task::new(command.time, &args.limits.within) };
    let entry = entry.in_time(&task, console)?;
    if !entry.target.repeats() {
        return Err(CliError::new(format!(
            "the runs of {} differ, so none can be stopped at a moment. Programs need --time virtual",
            entry.name
        )));
    }
    entry.warn_of_changes(&input.saved, console);
    let mut check = entry.target.0.clone();
    add_limits(&mut check, &args.limits.within, args.limits.refines);
    let schedule = check.subject.parse(&input.saved.text);
    let schedule = schedule.map_err(|error| error.with_context(&input.name))?;
    let (at, summary) = find_moment(&check, (&input.saved, &schedule), args.at, console)?;
    console.print_note(&format!("{}: at {at}; {summary}", entry.name));
    let nodes = args.node.iter().map(|name| name.trim().to_lowercase()).collect();
    let (folder, command) = (args.data.clone(), args.run.clone());
    let inspection = Inspection { at, nodes, power_loss, folder, command };
    let nodes = check.subject.inspect(&schedule, &inspection)?;
    if let Some(folder) = &args.data {
        write_start_scripts(folder, &nodes, &|script| script.to_owned())?;
    }
    nodes.iter().try_for_each(|node| print_node(node, args, nodes.len() > 1, console))?;
    let mut outputs = nodes.iter().filter_map(|node| node.output.as_ref());
    Ok(if outputs.any(|it| it.failure.is_some()) { Exit::Failed } else { Exit::Passed })
}

/// Parses the words that follow `keeping` in a power loss of a schedule.
fn kept_data(check: &Check<AnyNode>, text: &str) -> Result<KeptData, CliError> {
    let words = text.trim().trim_start_matches("keeping");
    let schedule = check.subject.parse(&format!("nodes 1\n@0ms power-loss n1 keeping {words}"));
    let steps = schedule.map(|schedule| schedule.steps).unwrap_or_default();
    match Vec::from_iter(steps.into_iter().map(|step| step.action))[..] {
        [Action::Fault(Fault::PowerLoss { kept_percent, .. })] => {
            Ok(KeptData::Percent(kept_percent))
        }
        [Action::Fault(Fault::PowerLossKeepingPages { pages, .. })] => Ok(KeptData::Pages(pages)),
        _ => Err(CliError::new(format!(
            "--power-loss: expected a share such as `50%`, or `pages 1 3 of every 4`; found `{text}`"
        ))),
    }
}

/// Runs the whole schedule. Returns the moment to inspect, and a few words on the result of the run.
fn find_moment(
    check: &Check<AnyNode>,
    (saved, schedule): (&SavedFailure, &Schedule<AnyOp>),
    wanted: Option<Time>,
    console: &mut Console<'_, '_>,
) -> Result<(Time, String), CliError> {
    let (trace, verdict) = check.subject.run_and_judge(schedule);
    if saved.digest.is_some_and(|digest| digest != trace.digest) {
        console.warn(&["the run has another trace than when it was saved".to_owned()]);
    }
    let end = trace.ended.time;
    let (usual, summary) = match verdict {
        RunVerdict::Broken(found) => {
            (found.at, format!("the run fails at {}, {}", found.at, found.headline))
        }
        RunVerdict::Held => (end, format!("the run passes, and ends at {end}")),
        // The nodes have not begun their steps.
        RunVerdict::Unknown(reason) if trace.steps.iter().all(|it| it.ran_at.is_none()) => {
            return Err(CliError::new(reason));
        }
        RunVerdict::Unknown(reason) => (end, format!("the run has no verdict: {reason}")),
    };
    match wanted {
        Some(at) if at > end && at.to_string() != end.to_string() => {
            Err(CliError::new(format!("--at: the run ends at {end}, before {at}")))
        }
        _ => Ok((wanted.unwrap_or(usual), summary)),
    }
}

/// Refuses a folder whose content could be overwritten.
pub(crate) fn require_empty(folder: &Path) -> Result<(), CliError> {
    match std::fs::read_dir(folder).map(|mut entries| entries.next().is_none()) {
        Ok(true) => Ok(()),
        Ok(false) => Err(CliError::new(format!("{} is not empty", folder.display()))),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(CliError::cannot_write(folder, &error)),
    }
}

fn start_script_path(folder: &Path, node: &InspectedNode) -> PathBuf {
    folder.join(format!("start-{}.sh", node.name))
}

pub(crate) fn write_start_scripts(
    folder: &Path,
    nodes: &[InspectedNode],
    edit: &dyn Fn(&str) -> String,
) -> Result<(), CliError> {
    let mut scripts = nodes.iter().filter_map(|node| Some((node, node.start_script.as_ref()?)));
    scripts.try_for_each(|(node, script)| {
        write_script(&start_script_path(folder, node), &edit(script))
    })
}

pub(crate) fn write_script(path: &Path, text: &str) -> Result<(), CliError> {
    let written = std::fs::write(path, text);
    #[cfg(unix)]
    let written = written.and_then(|()| {
        std::fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(0o755))
    });
    written.map_err(|error| CliError::cannot_write(path, &error))
}

/// The output of a command on a single node stands alone on standard output, so that it can be piped.
fn print_node(
    node: &InspectedNode,
    args: &Inspect,
    has_others: bool,
    console: &mut Console<'_, '_>,
) -> Result<(), CliError> {
    let state = match (node.state, &args.power_loss, &args.run) {
        (state, Some(_), _) => format!("is {state}, and loses power"),
        ("paused", _, Some(_)) => "is paused, and goes on for the command".to_owned(),
        (state, ..) => format!("is {state}"),
    };
    let mut lines = vec![format!("{} {state}", node.name)];
    lines.extend(node.lost.iter().map(|change| format!("  unsynced  {}", printable(change))));
    if let Some(folder) = &args.data {
        lines.push(format!("  data      {}", folder.join(&node.name).display()));
        let script = node.start_script.as_ref().map(|_| start_script_path(folder, node));
        lines.extend(script.map(|script| format!("  start     {}", script.display())));
    }
    if has_others || node.output.is_none() {
        console.print(&lines.join("\n"))?;
    } else {
        console.print_note(&lines.join("\n"));
    }
    let Some(result) = &node.output else { return Ok(()) };
    let [output, errors] =
        [&result.output, &result.errors].map(|bytes| String::from_utf8_lossy(bytes));
    if !output.is_empty() {
        console.print_json(&output)?;
    }
    if !errors.is_empty() {
        console.print_note(&errors);
    }
    if let Some(failure) = &result.failure {
        console.print_note(&format!("{}: the command {failure}", node.name));
    }
    Ok(())
}
