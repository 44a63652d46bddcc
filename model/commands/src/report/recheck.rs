//! `schism report --replay`: runs the schedules of each failure again, to see whether it is fixed.

use super::stored_run::StoredRun;
use crate::Cli;
use crate::args::NodeCommand;
use crate::console::{CliError, Console};
use crate::program::Program;
use crate::run_store::Presentation;
use crate::schedule_input::ScheduleInput;
use crate::target::Exports;
use crate::time::Task;
use schism::check::{CheckReport, ReplayResult};
use schism_core::campaign::{ReplayRuns, StopFlag};
use schism_search::saved_failure::SavedFailure;
use serde::Serialize;
use std::path::Path;

/// The result of replaying a failure.
#[derive(Clone, Serialize)]
pub(super) struct Recheck {
    pub result: RecheckResult,
    /// The result in a sentence.
    pub text: String,
}

/// A failure with several schedules gets the greatest of their results.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum RecheckResult {
    Fixed,
    Unknown,
    Fails,
}

impl Recheck {
    pub(super) fn unknown(reason: &str) -> Recheck {
        let text = format!("unknown whether it is fixed: {reason}");
        Recheck { result: RecheckResult::Unknown, text }
    }
}

/// Replays a schedule that a run has stored, and its neighbours if it passes, unless it `skips_neighbours`.
pub(super) fn replay_stored(
    cli: &Cli,
    (run, (path, text)): (&StoredRun, (&Path, &str)),
    skips_neighbours: bool,
    program: &Program,
    console: &mut Console<'_, '_>,
) -> Recheck {
    if run.command == "test" {
        return Recheck::unknown("only its test can replay it");
    }
    let name = path.display().to_string();
    let input = ScheduleInput { saved: SavedFailure::parse(text), file: Some(path), name };
    let (replayed, checked) = match replay(cli, &input, skips_neighbours, program, console) {
        Ok(result) => result,
        Err(error) => return Recheck::unknown(error.first_line()),
    };
    let (result, text) = match replayed {
        ReplayResult::Unknown(reason) => return Recheck::unknown(&reason),
        ReplayResult::Unreadable(error) => return Recheck::unknown(&error.to_string()),
        result if result.is_stale() => {
            return Recheck::unknown("it passes now, but fewer of its steps take effect");
        }
        ReplayResult::Passes { .. } => {
            let notes =
                checked.neighbour_notes().into_iter().map(|note| format!("; {}", note.text()));
            (
                RecheckResult::Fixed,
                "fixed: the same steps pass now".to_owned() + &notes.collect::<String>(),
            )
        }
        ReplayResult::SameFailure(_) | ReplayResult::OtherFailure(_)
            if !checked.neighbours().is_empty() =>
        {
            (
                RecheckResult::Fails,
                "the same steps pass now, but a neighbour still fails".to_owned(),
            )
        }
        ReplayResult::SameFailure(_) => (RecheckResult::Fails, "it still fails".to_owned()),
        ReplayResult::OtherFailure(now) => {
            (RecheckResult::Fails, format!("it fails in another way now, {}", now.failure))
        }
    };
    Recheck { result, text }
}

fn replay(
    cli: &Cli,
    input: &ScheduleInput<'_>,
    skips_neighbours: bool,
    program: &Program,
    console: &mut Console<'_, '_>,
) -> Result<(ReplayResult, CheckReport), CliError> {
    let command = NodeCommand::default();
    let entry = input.find_target(cli, None, &command, program)?;
    let task = Task { saved: Some(&input.saved), ..Task::new(command.time, &[]) };
    let target = &entry.in_time(&task, console)?.target;
    // A simulated run does not look at the flag, so Ctrl-C must end the process.
    let stop = if target.repeats() { StopFlag::default() } else { cli.stop_flag() };
    let (command, runs) = (program.replay(), ReplayRuns::new(None));
    let mut target = target.for_schedule(&command, Presentation::of(console), &stop, &runs);
    target.0.settings.invocation.skips_reruns = true;
    target.0.settings.tries_neighbours &= !skips_neighbours;
    let output = target.replay(&input.saved, input.file, Exports::default())?;
    Ok((output.replayed, output.checked))
}
