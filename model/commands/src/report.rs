//! `schism report`: joins the folders of many runs into one text and one page.

use crate::Cli;
use crate::args;
use crate::console::{CliError, Console, Exit};
use crate::html::HtmlOutput;
use crate::json::JsonOutput;
use crate::junit;
use crate::migrate;
use crate::output_file::OutputFile;
use crate::program::Program;
use crate::run_store::DEFAULT_STORE;
use failure_name::ListedFailure;
use join::{JoinedRuns, Replay};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

mod corpus;
pub(crate) mod failure_name;
mod format;
mod join;
mod recheck;
pub(crate) mod stored_run;

/// The page, unless the user names another file.
const DEFAULT_PAGE: &str = "target/schism/report.html";

pub(crate) fn report(
    cli: &Cli,
    args: &args::Report,
    program: &Program,
    console: &mut Console<'_, '_>,
) -> Result<Exit, CliError> {
    let store = cli.variable("SCHISM_STORE").unwrap_or_else(|| DEFAULT_STORE.to_owned());
    let store = [PathBuf::from(store)];
    let folders = if args.folders.is_empty() { &store[..] } else { &args.folders };
    let (mut runs, problems) = stored_run::read_all(folders, console)?;
    if runs.is_empty() && problems.is_empty() {
        let names: Vec<String> =
            folders.iter().map(|folder| folder.display().to_string()).collect();
        let text = format!("there is no run of `check` or of a test in {}", names.join(", "));
        return Err(CliError::new(text));
    }
    stored_run::name_by_identity(&mut runs);
    join::fill_gaps(&mut runs);
    // It is read first, because `--json` may name the same file.
    let earlier = args.compare.as_deref().map(|path| read_earlier(path, console)).transpose()?;
    let replay: Replay<'_> = &mut |run, schedule| {
        recheck::replay_stored(cli, (run, schedule), args.no_neighbours, program, console)
    };
    let replay = args.replay.then_some(replay);
    let joined = JoinedRuns::new(&runs, problems, earlier.flatten().as_deref(), replay, program);
    let page = args.html.file().or_else(|| default_page(cli));
    let html = HtmlOutput::open(page)?;
    let junit = OutputFile::open(args.junit.file.as_deref())?;
    let json = JsonOutput::open(args.json.file(), console)?;
    console.print(&format::text(&joined))?;
    html.write("schism report", format::articles(&joined), console);
    junit.write(|| junit::document("schism report", &format::test_cases(&joined)), console);
    json.write(&joined, console);
    if let Some(folder) = &args.corpus {
        match corpus::merge(&runs, folder, console) {
            Ok(count) => {
                let schedules = schism_report::explain::format_count(count as u64, "schedule");
                console
                    .print(&format!("  corpus    {schedules} written to {}", folder.display()))?;
            }
            Err(error) => console.report_write_error(&error),
        }
    }
    if let Some(page) = page {
        console.print(&format!("  page      {}", page.display()))?;
    }
    Ok(joined.verdict.into())
}

/// The default page, if its folder can be created.
fn default_page(cli: &Cli) -> Option<&'static Path> {
    let page = cli.is_process.then(|| Path::new(DEFAULT_PAGE))?;
    std::fs::create_dir_all(page.parent()?).ok().map(|()| page)
}

/// The failures of an earlier report. `None` if there is no such file, as before the first night.
fn read_earlier(
    path: &Path,
    console: &mut Console<'_, '_>,
) -> Result<Option<Vec<ListedFailure>>, CliError> {
    let name = path.display();
    let text = match std::fs::read_to_string(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            console.warn(&[format!("{name} does not exist, so nothing is compared")]);
            return Ok(None);
        }
        text => text.map_err(|error| CliError::new(format!("cannot read {name}: {error}")))?,
    };
    let failures = migrate::report::parse(&text);
    failures.map(Some).map_err(|reason| CliError::new(format!("cannot read {name}: {reason}")))
}
