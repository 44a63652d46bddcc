//! The demonstration that runs without a command: a healthy cluster passes, then a planted bug is
//! found and explained.

use crate::Cli;
use crate::check::search;
use crate::console::{CliError, Console, Exit};
use crate::program::Program;
use crate::run_store::Presentation;
use crate::target::{Entry, Target};
use schism::check::CheckVerdict;
use schism::internal::tour;
use schism_core::campaign::StopFlag;
use schism_core::quote;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// Cases for the healthy cluster.
const HEALTHY_CASES: u64 = 2_000;

pub(crate) fn demo(
    cli: &Cli,
    program: &Program,
    console: &mut Console<'_, '_>,
) -> Result<Exit, CliError> {
    let (target, mutant) = match &cli.demo {
        Some((target, mutant)) => {
            (Some(cli.find(target, program)?), Some(cli.find(mutant, program)?))
        }
        None => {
            let first =
                |is_mutant| cli.entries.iter().find(|entry| entry.mutant.is_some() == is_mutant);
            (first(false), first(true))
        }
    };
    let Some(target) = target else {
        return Err(CliError::new(
            "this command has no targets: add one with `schism_commands::cli().target(name, boot)`",
        ));
    };
    let healthy = check_healthy(target, program, console)?;
    let found = match mutant {
        Some(mutant) => find_bug(mutant, program, console)?,
        None => Exit::Passed,
    };
    console.print(&next_steps(program))?;
    Ok(healthy.max(found))
}

fn check_healthy(
    target: &Entry,
    program: &Program,
    console: &mut Console<'_, '_>,
) -> Result<Exit, CliError> {
    console.print(&tour::healthy_heading(target.target.nodes()))?;
    let check = with_cases(target, HEALTHY_CASES, program);
    let (checked, _) = search(&target.name, target.is_system, &check, console)?;
    console.print(tour::healthy_text(&checked))?;
    Ok(checked.verdict.into())
}

fn find_bug(
    mutant: &Entry,
    program: &Program,
    console: &mut Console<'_, '_>,
) -> Result<Exit, CliError> {
    console.print(&tour::bug_heading(&mutant.description))?;
    let check = with_cases(mutant, tour::MUTANT_CASES, program).saving_in(Some(save_folder()?));
    // This takes a moment only, so it needs no lines about its progress.
    let checked = check.check(&mut |_| {}, &mut |_| {}, &mut |_| {})?;
    console.print(&tour::bug_text(&checked))?;
    if let Some(file) = checked.counterexample.as_ref().and_then(|found| found.file.as_ref()) {
        let file = quote::shell(&file.display().to_string());
        let replay = program.command(&format!("replay {file}"));
        console.print(&format!("\n  replay    {replay}"))?;
    }
    Ok(match checked.verdict {
        CheckVerdict::Fail => Exit::Passed,
        CheckVerdict::Pass | CheckVerdict::Unknown => Exit::Inconclusive,
    })
}

fn next_steps(program: &Program) -> String {
    format!(
        "\n3. Test your own system\n\n  \
         Files to start from: {}\n  \
         More to try: {}",
        program.command("init"),
        program.command("list"),
    )
}

fn with_cases(entry: &Entry, cases: u64, program: &Program) -> Target {
    entry
        .target
        .for_cases(&program.replay(), Presentation::default(), &StopFlag::default())
        .with_cases(Some(cases), Some(tour::SEED))
        .with_claim(None)
}

/// The folder for the bug that the demonstration finds. It is below `target` if that exists, because
/// the bug is no regression of the user's project. Otherwise it is a new private folder in the
/// temporary directory, where another user could have prepared a folder with a known name.
fn save_folder() -> Result<PathBuf, CliError> {
    let target = Path::new("target");
    if target.is_dir() {
        return Ok(target.join("schism").join("tour"));
    }
    create_temp_folder()
        .map(TempDir::keep)
        .map_err(|error| CliError::new(format!("cannot create a temporary folder: {error}")))
}

/// Creates a folder in the system's temporary directory. On Unix, only its owner can read it. It is
/// deleted on drop.
///
/// # Errors
/// The temporary directory cannot be written.
pub fn create_temp_folder() -> std::io::Result<TempDir> {
    let mut folder = tempfile::Builder::new();
    folder.prefix("schism-");
    #[cfg(unix)]
    folder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
    folder.tempdir()
}
