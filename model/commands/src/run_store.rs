//! Decides where the folders of runs go, and writes them for the commands.

use crate::Cli;
use crate::args;
use crate::console::{CliError, Console, Exit};
use crate::registers_as_json_lines;
use schism::check::CheckReport;
use schism::internal::Settings;
use schism::internal::run_folder::FinishedRun;
use schism_report::html_report::Article;
use serde::Serialize;
use std::path::PathBuf;

/// The folder that holds all runs, unless the user names another one.
pub(crate) const DEFAULT_STORE: &str = "target/schism/runs";

/// How much a check must record, and how wide it may draw.
#[derive(Clone, Copy, Default)]
pub(crate) struct Presentation {
    has_run_folder: bool,
    columns: usize,
}

impl Presentation {
    /// For a command that writes no folder.
    pub(crate) const fn of(console: &Console<'_, '_>) -> Presentation {
        Presentation { has_run_folder: false, columns: console.columns }
    }

    /// The same, with the files of a run folder if they are `needed` without one.
    pub(crate) const fn with_run_files(self, needed: bool) -> Presentation {
        Presentation { has_run_folder: self.has_run_folder || needed, ..self }
    }

    pub(crate) fn apply_to(self, settings: &mut Settings) {
        settings.invocation.has_run_folder = self.has_run_folder;
        settings.invocation.columns = self.columns;
        settings.invocation.format_history =
            Some(|history| Some(registers_as_json_lines(history)?.0));
    }
}

/// The folder in which a command creates a folder for each run.
pub(crate) struct RunStore {
    command: &'static str,
    folder: Option<PathBuf>,
    /// Whether the user named it. Otherwise, a run that cannot be stored only gives a warning.
    is_chosen: bool,
}

impl RunStore {
    /// Opens the store that the user chose, or else the default one if `has_default` is set. Callers that
    /// pass their own streams get only a store that they name.
    pub(crate) fn open(
        cli: &Cli,
        command: &'static str,
        option: &args::Store,
        has_default: bool,
    ) -> Result<RunStore, CliError> {
        let chosen =
            option.store.clone().or_else(|| cli.variable("SCHISM_STORE").map(PathBuf::from));
        if let Some(folder) = &chosen {
            std::fs::create_dir_all(folder)
                .map_err(|error| CliError::cannot_write(folder, &error))?;
        }
        let default = (has_default && cli.is_process).then(|| PathBuf::from(DEFAULT_STORE));
        Ok(RunStore { command, is_chosen: chosen.is_some(), folder: chosen.or(default) })
    }

    pub(crate) const fn presentation(&self, console: &Console<'_, '_>) -> Presentation {
        Presentation { has_run_folder: self.folder.is_some(), ..Presentation::of(console) }
    }

    /// Like [`RunStore::write`], for a command with a verdict and a report of its own.
    pub(crate) fn write_report(
        &self,
        mut checked: CheckReport,
        (exit, report): (Exit, String),
        result: &impl Serialize,
        console: &mut Console<'_, '_>,
    ) -> Result<(), CliError> {
        checked.verdict = exit.verdict();
        checked.report = report;
        self.write((&checked, &checked.article()), result, &[], console)
    }

    /// Like [`RunStore::write_quietly`], and prints the path of the folder.
    pub(crate) fn write(
        &self,
        run: (&CheckReport, &Article),
        result: &impl Serialize,
        copies: &[(&str, &PathBuf)],
        console: &mut Console<'_, '_>,
    ) -> Result<(), CliError> {
        match self.write_quietly(run, result, copies, console)? {
            Some(folder) => console.print(&format!("  folder    {}", folder.display())),
            None => Ok(()),
        }
    }

    /// Writes the folder of a run and returns its path. `result` is the JSON of the command, and `copies`
    /// are files that the run has written elsewhere.
    pub(crate) fn write_quietly(
        &self,
        (checked, article): (&CheckReport, &Article),
        result: &impl Serialize,
        copies: &[(&str, &PathBuf)],
        console: &mut Console<'_, '_>,
    ) -> Result<Option<PathBuf>, CliError> {
        let Some(store) = &self.folder else { return Ok(None) };
        let result = serde_json::to_string_pretty(result)
            .map_err(|error| CliError::new(format!("cannot write JSON: {error}")))?;
        let mut files = vec![("result.json".to_owned(), result + "\n")];
        for (name, path) in copies {
            files.extend(std::fs::read_to_string(path).map(|text| ((*name).to_owned(), text)));
        }
        let run = FinishedRun { command: self.command, checked, article, files: &files };
        match run.write(store) {
            Ok(folder) => return Ok(Some(folder)),
            Err(error) if self.is_chosen => console.report_write_error(&error.into()),
            Err(error) => console.warn(&[error.to_string()]),
        }
        Ok(None)
    }
}
