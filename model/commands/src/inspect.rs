//! `schism inspect`: stops the run of a schedule at one of its moments, exports the files and the packets of its
//! nodes, runs a command on their machines, and opens one of their processes in gdb or as a core file.

mod pcap;

use crate::Cli;
use crate::args::{Limits, NodeCommand, SavedSchedule};
use crate::console::{CliError, Console, Exit};
use crate::program::Program;
use crate::schedule_input::ScheduleInput;
use crate::target::Target;
use crate::time::Task;
use schism::NodeId;
use schism::check::{Check, RunVerdict};
use schism::time::Time;
use schism_core::fault::{Fault, KeptData};
use schism_core::schedule::{Action, Schedule};
use schism_report::explain::printable;
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::saved_failure::SavedFailure;
use schism_simulator::{Capture, DebugRequest, InspectedNode, Inspection};
use std::path::{Path, PathBuf};

// Doc comments here are the text of `--help`.
#[derive(clap::Args, Debug)]
pub(crate) struct Inspect {
    #[command(flatten)]
    schedule: SavedSchedule,
    /// Open a process in gdb, with reverse execution.
    /// With PORT, wait for a debugger on 127.0.0.1 instead
    #[arg(long, value_name = "PORT", require_equals = true, verbatim_doc_comment)]
    gdb: Option<Option<u16>>,
    /// Write a core file of a process
    #[arg(long, value_name = "FILE")]
    core: Option<PathBuf>,
    /// The process for these two: its id, its name, or a
    /// part of its command line [default: the one that
    /// crashed, or else the server]
    #[arg(long, value_name = "PROCESS", verbatim_doc_comment)]
    process: Option<String>,
    /// Write the packets and faults so far, for Wireshark
    #[arg(long, value_name = "FILE")]
    pcap: Option<PathBuf>,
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
    #[arg(long, value_name = "TIME", value_parser = Inspection::parse_time, verbatim_doc_comment)]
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

impl Inspect {
    const fn opens_process(&self) -> bool {
        self.gdb.is_some() || self.core.is_some()
    }

    const fn uses_files(&self) -> bool {
        self.run.is_some() || self.data.is_some()
    }

    fn validate(&self) -> Result<(), CliError> {
        let problem = if !self.opens_process() && !self.uses_files() && self.pcap.is_none() {
            "inspect needs at least one of --gdb, --core FILE, --pcap FILE, --run COMMAND and --data DIR"
        } else if self.process.is_some() && !self.opens_process() {
            "--process needs --gdb or --core FILE"
        } else if self.gdb == Some(None)
            && self.schedule.file == Path::new("-")
            && std::env::var_os("SCHISM_GDB_COMMANDS").is_none()
        {
            "--gdb needs standard input for its commands, so put the schedule into a file"
        } else if self.power_loss.is_some() && !self.uses_files() {
            "--power-loss needs --run COMMAND or --data DIR"
        } else {
            return Ok(());
        };
        Err(CliError::new(problem))
    }
}

/// The moment to inspect.
struct Moment {
    at: Time,
    /// A few words on the result of the run.
    summary: String,
    /// The node to debug, unless the user names one.
    suspect: NodeId,
}

pub(crate) fn inspect(
    cli: &Cli,
    args: &Inspect,
    program: &Program,
    console: &mut Console<'_, '_>,
) -> Result<Exit, CliError> {
    args.validate()?;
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
    let Target(check) = Target(entry.target.0.clone()).with_limits(&args.limits);
    let schedule = check.subject.schedule_of(&input.saved);
    let schedule = schedule.map_err(|error| error.with_context(&input.name))?;
    let moment = find_moment(&check, (&input.saved, &schedule), args.at, console)?;
    let at = moment.at;
    console.print_note(&format!("{}: at {at}; {}", entry.name, moment.summary));
    let nodes = args.node.iter().map(|name| name.trim().to_lowercase()).collect();
    let (folder, command) = (args.data.clone(), args.run.clone());
    let inspection = Inspection { at, nodes, power_loss, folder, command };
    let nodes = check.subject.inspect(&schedule, &inspection)?;
    if let Some(folder) = &args.data {
        write_start_scripts(folder, &nodes, &|script| script.to_owned())?;
    }
    if args.uses_files() {
        nodes.iter().try_for_each(|node| print_node(node, args, nodes.len() > 1, console))?;
    }
    if args.opens_process() || args.pcap.is_some() {
        open_capture(&check.subject.capture(&schedule)?, &nodes, &moment, args, console)?;
    }
    let mut outputs = nodes.iter().filter_map(|node| node.output.as_ref());
    Ok(if outputs.any(|it| it.failure.is_some()) { Exit::Failed } else { Exit::Passed })
}

/// Carries out `--pcap`, `--core` and `--gdb`.
fn open_capture(
    capture: &Capture,
    nodes: &[InspectedNode],
    moment: &Moment,
    args: &Inspect,
    console: &mut Console<'_, '_>,
) -> Result<(), CliError> {
    if let Some(path) = &args.pcap {
        let ids: Vec<NodeId> = nodes.iter().map(|node| node.id).collect();
        let count = pcap::write(path, capture, &ids, moment.at);
        let count = count.map_err(|error| CliError::cannot_write(path, &error))?;
        console.print_note(&format!("{} has {count} packets", path.display()));
        if capture.packets.is_empty() {
            console.warn(&[
                "these nodes use neither TCP nor UDP; `replay --log` shows their messages"
                    .to_owned(),
            ]);
        }
    }
    if !args.opens_process() {
        return Ok(());
    }
    let node = match nodes {
        [node] => Some(node),
        _ => nodes.iter().find(|node| args.node.is_empty() && node.id == moment.suspect),
    };
    let node = node.ok_or_else(|| {
        let names: Vec<&str> = nodes.iter().map(|node| &*node.name).collect();
        CliError::new(format!("--gdb and --core need a single --node: {}", names.join(" or ")))
    })?;
    console.print_note(&format!("{} is {}", node.name, node.state));
    let request = DebugRequest {
        at: moment.at,
        process: args.process.clone(),
        core: args.core.clone(),
        starts_gdb: args.gdb.is_some(),
        port: args.gdb.flatten(),
    };
    capture.debug(node.id, &request, &mut |line| console.print_note(line)).map_err(CliError::new)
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

/// Runs the whole schedule.
fn find_moment(
    check: &Check<AnyNode>,
    (saved, schedule): (&SavedFailure, &Schedule<AnyOp>),
    wanted: Option<Time>,
    console: &mut Console<'_, '_>,
) -> Result<Moment, CliError> {
    let (trace, verdict) = check.subject.run_and_judge(schedule);
    if saved.digest.is_some_and(|digest| digest != trace.digest)
        && !saved.migration().predates_corrections
    {
        console.warn(&["the run has another trace than when it was saved".to_owned()]);
    }
    let end = trace.ended.time;
    let suspect =
        if let RunVerdict::Broken(found) = &verdict { trace.suspect(found) } else { NodeId(1) };
    let (usual, summary) = match verdict {
        RunVerdict::Broken(found) => {
            (found.at, format!("the run fails at {}, {}", found.at, found.headline))
        }
        RunVerdict::Held if saved.failure.is_some() => {
            let advice = "if only a neighbour fails, `schism shrink --refresh` saves that one";
            (end, format!("the run passes, and ends at {end}; {advice}"))
        }
        RunVerdict::Held => {
            console.warn(check.subject.doubt_version(saved).as_slice());
            (end, format!("the run passes, and ends at {end}"))
        }
        // The nodes have not begun their steps.
        RunVerdict::Unknown(reason) if trace.steps.iter().all(|it| it.ran_at.is_none()) => {
            let is_in_set_up = trace.remarks.failed_set_up.is_some();
            return Err(schism::Error::new(reason).in_set_up(is_in_set_up).into());
        }
        RunVerdict::Unknown(reason) => (end, format!("the run has no verdict: {reason}")),
    };
    match wanted {
        Some(at) if at > end && at.to_string() != end.to_string() => {
            Err(CliError::new(format!("--at: the run ends at {end}, before {at}")))
        }
        _ => Ok(Moment { at: wanted.unwrap_or(usual), summary, suspect }),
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
