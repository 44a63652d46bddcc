//! Reads the schedule that a command line names, and finds the target to run it on.

use crate::Cli;
use crate::args::{Limits, NodeCommand, SavedSchedule};
use crate::console::{CliError, Console};
use crate::options::with_judging_options;
use crate::program::Program;
use crate::scenario;
use crate::target::Entry;
use schism_core::quote;
use schism_core::secrets::MASK;
use schism_report::explain::SuggestedCommand;
use schism_search::saved_failure;
use schism_search::saved_failure::SavedFailure;
use std::path::Path;

/// A schedule that was read.
pub(crate) struct ScheduleInput<'a> {
    pub saved: SavedFailure,
    /// Its file, or `None` for standard input.
    pub file: Option<&'a Path>,
    /// The file's name, or "standard input", for messages.
    pub name: String,
}

impl<'a> ScheduleInput<'a> {
    /// Reads a file, or standard input for `-`.
    pub(crate) fn read(
        file: &'a Path,
        console: &mut Console<'_, '_>,
    ) -> Result<ScheduleInput<'a>, CliError> {
        let file = Some(file).filter(|file| *file != Path::new("-"));
        let saved = match file {
            Some(file) => saved_failure::read(file)?,
            None => SavedFailure::parse(&console.read_input()?),
        };
        let name = file.map_or_else(|| "standard input".into(), |f| f.display().to_string());
        Ok(ScheduleInput { saved, file, name })
    }

    /// The target that `--target` names, or else the one that the file names. `command` starts its
    /// nodes, if it needs one.
    pub(crate) fn find_target<'c>(
        &self,
        cli: &'c Cli,
        target: Option<&str>,
        command: &NodeCommand,
        program: &Program,
    ) -> Result<&'c Entry, CliError> {
        if let Some(target) = target {
            let saved = self.saved.target.as_deref().and_then(|line| line.split_once(" -- "));
            let (saved, with_options) = with_saved_options(saved.unwrap_or_default().0, command);
            let command = if saved == target { &with_options } else { command };
            return cli.find_with_command(target, command, program);
        }
        let name = &self.name;
        let list = program.command("list");
        let Some(target) = &self.saved.target else {
            return Err(CliError::new(format!(
                "{name} names no target; choose one with --target\nTo see all targets: {list}"
            )));
        };
        let relocated = self.file.and_then(|it| saved_failure::relocated_target(it, &self.saved));
        let target = relocated.as_deref().unwrap_or_else(|| scenario::target_name(target));
        if let Some((target, saved)) = target.split_once(" -- ") {
            // A file may come from anybody, so the command in it is only shown.
            if command.command.is_empty() {
                return Err(CliError::new(format!(
                    "{name} needs the command that starts its nodes. {}",
                    suggest_saved_command(saved)
                )));
            }
            let (target, command) = with_saved_options(target, command);
            return cli.find_with_command(target, &command, program);
        }
        if crate::is_target_file(target) || cli.entry(target).is_some() {
            return cli.find_with_command(target, command, program);
        }

        if let Some(error) = cli.missing_target(target) {
            return Err(error);
        }
        // The name comes from a file, so suggest it as an argument only if it can be a test.
        let is_test_name = |c: char| c.is_alphanumeric() || "_:".contains(c);
        let hint = if target.chars().all(is_test_name) {
            format!("If that is a test, `cargo test {target}` runs it. Otherwise choose")
        } else {
            "Choose".to_owned()
        };
        let target = target.escape_debug();
        Err(CliError::new(format!(
            "{name} belongs to `{target}`, which is not a target of this command\n{hint} a \
                 target with --target\nTo see all targets: {list}"
        )))
    }

    /// The start of a command that replays this schedule; the file's name follows.
    pub(crate) fn replay_command(
        &self,
        args: &SavedSchedule,
        limits: &Limits,
        program: &Program,
    ) -> SuggestedCommand {
        let mut command = program.replay();
        // A schedule from standard input is printed with its target.
        if let Some(target) = args.target.as_ref().filter(|_| self.file.is_some()) {
            command = command.with_arguments(["--target", target]);
        }
        with_judging_options(command, &args.node_command, limits)
    }
}

/// Splits a saved target such as `maelstrom:broadcast --topology line` into its name, and the command
/// with these options.
pub(crate) fn with_saved_options<'a>(
    target: &'a str,
    command: &NodeCommand,
) -> (&'a str, NodeCommand) {
    let (mut parts, mut command) = (target.split(" --"), command.clone());
    let name = parts.next().unwrap_or_default();
    for option in parts {
        let (option, value) = option.split_once(' ').unwrap_or((option, ""));
        let value = shlex::split(value).unwrap_or_default().join(" ");
        command.saved.push((option.escape_debug().to_string(), value));
    }
    (name, command)
}

/// Says how to pass the command that a file contains. The command is split and quoted again, because
/// the quotes in the file may be missing.
fn suggest_saved_command(saved: &str) -> String {
    // A terminal would act on control characters instead of showing them.
    match shlex::split(saved).filter(|_| !saved.contains(char::is_control)) {
        Some(words) => format!(
            "To start the same as when it was saved, add this at the end{}: -- {}",
            if saved.contains(MASK) { ", with the secret in place of each `***`" } else { "" },
            quote::shell_words(&words)
        ),
        None => "Add it after `--`. The command in the file has an unclosed quote or a control \
                 character."
            .to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::suggest_saved_command;

    #[test]
    fn a_saved_command_is_suggested_as_plain_arguments() {
        for (saved, ending) in [
            ("python3 'x$(echo a).py' key", "-- python3 'x$(echo a).py' key"),
            ("node \"$(echo a)\"; b", "-- node '$(echo a);' b"),
            ("node 'a", "control character."),
            ("node \u{1b}[2K", "control character."),
        ] {
            let suggestion = suggest_saved_command(saved);
            assert!(suggestion.ends_with(ending), "{suggestion}");
        }
    }
}
