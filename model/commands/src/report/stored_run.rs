//! Finds and reads the folders of runs. They may come from other machines, and in several copies.

use super::failure_name::Variant;
use crate::console::{CliError, Console};
use crate::json::AccountEntry;
use crate::migrate::run_directory::{parse_article, parse_run};
use schism::check::CheckVerdict;
use schism::internal::run_folder::{ARTICLE_FILE, RUN_FILE, is_run_name};
use schism_report::html_report::Article;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// Maximum size of a file, in bytes.
const FILE_SIZE_MAX: u64 = 64 << 20;
/// Maximum number of shards of a search.
const SHARDS_MAX: u32 = 10_000;

/// The content of `run.json`.
#[derive(Deserialize)]
pub(crate) struct StoredRun {
    #[serde(skip)]
    pub folder: PathBuf,
    pub command: String,
    pub finished: String,
    pub target: String,
    /// The same for all spellings of a target file, and different for tests that share a name.
    id: Option<String>,
    verdict: String,
    pub cases: u64,
    pub milliseconds: u64,
    pub faults: BTreeMap<String, u64>,
    pub reached: Vec<Condition>,
    #[serde(default)]
    pub account: Vec<AccountEntry>,
    pub small_cases: Option<crate::json::SmallCases>,
    /// Whether only the gaps of its account keep it from a pass.
    #[serde(default)]
    pub has_only_gaps: bool,
    pub search: Option<Search>,
    pub failures: Vec<StoredFailure>,
}

/// A condition that a check requires, and the number of cases that reached it.
#[derive(Deserialize)]
pub(crate) struct Condition {
    pub name: String,
    pub cases: u64,
}

#[derive(Deserialize)]
pub(crate) struct Search {
    pub key: String,
    /// `None` for Rust nodes, and if it was not recorded.
    pub build: Option<String>,
    pub seed: u64,
    pub shard: u32,
    pub shards: u32,
    pub planned_cases: Option<u64>,
    pub full_cases: u64,
    pub claims_faults: bool,
}

#[derive(Deserialize)]
pub(crate) struct StoredFailure {
    pub property: String,
    pub clause: String,
    pub cause: Option<String>,
    pub detail: Option<String>,
    pub service: Option<String>,
    pub group: Option<String>,
    /// `None` if it was not recorded.
    pub identity: Option<Variant>,
    pub steps: Option<u64>,
    pub faults: Option<u64>,
    pub nodes: Option<u64>,
    /// The name of a file in the folder of the run.
    pub schedule: Option<String>,
    /// The path of its saved failure on the machine that found it.
    pub saved_as: Option<String>,
}

/// The content of `page.json`.
#[derive(Deserialize)]
pub(crate) struct StoredArticle {
    headline: String,
    paragraphs: Vec<String>,
    facts: Vec<(String, String)>,
    pub commands: Vec<(String, String)>,
    data: String,
    report: String,
}

impl StoredRun {
    pub(super) fn verdict(&self) -> CheckVerdict {
        let known = [CheckVerdict::Pass, CheckVerdict::Fail];
        known
            .into_iter()
            .find(|known| known.word() == self.verdict)
            .unwrap_or(CheckVerdict::Unknown)
    }

    /// Turns a run into a pass whose gaps other shards have filled.
    pub(super) fn fill_gaps(&mut self) {
        if self.has_only_gaps {
            CheckVerdict::Pass.word().clone_into(&mut self.verdict);
        }
    }

    /// The content of its page; `None` if the run passed or the file is damaged.
    pub(super) fn article(&self) -> Option<Article> {
        let stored = read_article(&self.folder.join(ARTICLE_FILE)).ok()?;
        // The script of the page would stop at data that is no JSON.
        let is_json = serde_json::from_str::<serde::de::IgnoredAny>(&stored.data).is_ok();
        // A report has few articles and ends soon, so the labels stay until then.
        let leak =
            |(label, text): (String, String)| -> (&'static str, String) { (label.leak(), text) };
        Some(Article {
            name: self.target.clone(),
            verdict: if self.verdict() == CheckVerdict::Fail { "failed" } else { "unknown" },
            headline: stored.headline,
            paragraphs: stored.paragraphs,
            facts: stored.facts.into_iter().map(leak).collect(),
            commands: stored.commands.into_iter().map(leak).collect(),
            data: if is_json { stored.data } else { String::new() },
            report: stored.report,
        })
    }

    /// The path and the text of a failure's schedule.
    pub(super) fn schedule(&self, failure: &StoredFailure) -> Option<(PathBuf, String)> {
        let path = self.schedule_path(failure)?;
        read_file(&path).ok().map(|text| (path, text))
    }

    fn schedule_path(&self, failure: &StoredFailure) -> Option<PathBuf> {
        Some(self.folder.join(Path::new(failure.schedule.as_ref()?).file_name()?))
    }

    /// A sentence for its page and for each of its schedules, if the report has to do without them.
    fn describe_damage(&self) -> Vec<String> {
        let page = Some(self.folder.join(ARTICLE_FILE)).filter(|it| it.symlink_metadata().is_ok());
        let page = page.and_then(|path| Some((read_article(&path).err()?, path)));
        let schedules = self.failures.iter().filter_map(|failure| self.schedule_path(failure));
        let schedules = schedules.filter_map(|path| Some((read_file(&path).err()?, path)));
        let describe = |(reason, path): (String, PathBuf)| describe_skipped(&path, &reason);
        page.into_iter().chain(schedules).map(describe).collect()
    }
}

/// The warning about a file that a report does without. Unlike a missing result, it leaves the verdict as it is.
pub(super) fn describe_skipped(path: &Path, reason: &str) -> String {
    format!("{} is left out: {reason}", path.display())
}

fn read_article(path: &Path) -> Result<StoredArticle, String> {
    parse_article(&read_file(path)?)
}

/// Reads a regular file. Links are not followed, so that a folder cannot put other files into a report.
pub(super) fn read_file(path: &Path) -> Result<String, String> {
    let metadata = path.symlink_metadata().map_err(|error| error.to_string())?;
    if !metadata.is_file() {
        return Err("it is not a regular file".to_owned());
    }
    if metadata.len() > FILE_SIZE_MAX {
        return Err(format!("it is larger than {} MiB", FILE_SIZE_MAX >> 20));
    }
    fs::read_to_string(path).map_err(|error| error.to_string())
}

/// Reads the runs of `check` and of tests in these folders and below them, the newest first. Also returns a
/// sentence for each result or folder that cannot be read, and warns about the other files that are left out.
pub(super) fn read_all(
    folders: &[PathBuf],
    console: &mut Console<'_, '_>,
) -> Result<(Vec<StoredRun>, Vec<String>), CliError> {
    for folder in folders {
        fs::read_dir(folder).map_err(|error| {
            CliError::new(format!("cannot read the folder {}: {error}", folder.display()))
        })?;
    }
    let mut runs: Vec<StoredRun> = Vec::new();
    let mut problems = Vec::new();
    let mut texts = BTreeSet::new();
    let mut pending: Vec<PathBuf> = folders.iter().rev().cloned().collect();
    while let Some(folder) = pending.pop() {
        let file = folder.join(RUN_FILE);
        if file.symlink_metadata().is_err() {
            if is_run_folder(&folder) {
                problems.push(format!(
                    "the run in {} is incomplete: it has no {RUN_FILE}",
                    folder.display()
                ));
                continue;
            }
            match subfolders(&folder, console) {
                Ok(below) => pending.extend(below.into_iter().rev()),
                Err(error) => problems.push(format!("cannot read {}: {error}", folder.display())),
            }
            continue;
        }
        match read_file(&file).and_then(|text| Ok((parse(&text)?, text))) {
            Ok((run, text)) => {
                // Uploading a store turns its links `latest` into copies.
                if matches!(&*run.command, "check" | "test") && texts.insert(text) {
                    let run = StoredRun { folder, ..run };
                    console.warn(&run.describe_damage());
                    runs.push(run);
                }
            }
            Err(reason) => problems.push(format!("cannot read {}: {reason}", file.display())),
        }
    }
    runs.sort_by(|one, other| other.finished.cmp(&one.finished));
    Ok((runs, problems))
}

/// Whether a run has begun to write this folder. A full disk or a signal may have kept it from writing its result.
fn is_run_folder(folder: &Path) -> bool {
    folder.file_name().and_then(|name| name.to_str()).is_some_and(is_run_name)
        || [["run.schedule", "history.txt"], ["report.txt", "page.html"]]
            .iter()
            .any(|files| files.iter().all(|file| folder.join(file).is_file()))
}

/// The folders in a folder, without links, sorted by name. `latest` comes last.
fn subfolders(folder: &Path, console: &mut Console<'_, '_>) -> std::io::Result<Vec<PathBuf>> {
    let mut folders = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let path = entry.path();
        if entry.file_type()?.is_dir() {
            folders.push(path);
        } else if path.is_dir() && !path.ends_with("latest") {
            console.warn(&[describe_skipped(&path, "it is a link; name it on the command line")]);
        }
    }
    folders.sort_by_key(|path| (path.ends_with("latest"), path.clone()));
    Ok(folders)
}

fn parse(text: &str) -> Result<StoredRun, String> {
    let run = parse_run(text)?;
    let is_impossible = |search: &Search| {
        search.shards > SHARDS_MAX || !(1..=search.shards).contains(&search.shard)
    };
    if run.search.as_ref().is_some_and(is_impossible) {
        return Err("it names an impossible shard".to_owned());
    }
    Ok(run)
}

/// Separates tests that share a name, and joins the spellings of a target file. A name that needs no change stays, so that it
/// still matches earlier reports.
pub(super) fn name_by_identity(runs: &mut [StoredRun]) {
    let identity = |run: &StoredRun| Some((run.target.clone(), run.id.clone()?));
    let all: BTreeSet<(String, String)> = runs.iter().filter_map(identity).collect();
    for run in runs {
        let Some(own) = &run.id else { continue };
        // The shards of one search can have a target file at different absolute paths.
        let is_ambiguous = |(target, id): &(String, String)| match *target == run.target {
            true => id != own && run.command == "test",
            false => id == own,
        };
        if all.iter().any(is_ambiguous) {
            run.target.clone_from(own);
        }
    }
}
