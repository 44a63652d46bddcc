//! Gives each run a folder of its own, `STORE/NAME/TIME-VERDICT`, with its result, its page and the
//! files of its schedule. `schism report` reads these folders.

use crate::engine::explain::report::{CheckReport, CheckVerdict};
use crate::engine::explain::run_record::{SCHEDULE_FILE, SearchRecord};
use crate::engine::settings::LATEST;
use schism_core::campaign::Shard;
use schism_core::fault::FaultKind;
use schism_history::error::Error;
use schism_recording::behaviour::{Account, LevelCoverage, SmallCaseCoverage};
use schism_report::html_report::json::{Json, object};
use schism_report::html_report::{self, Article};
use schism_search::counterexample::Tally;
use schism_search::identity::Identity;
use schism_search::saved_failure::owner::Owner;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

pub use crate::engine::settings::target_folder;
pub use schism_search::corpus::read_files as read_corpus_files;
pub use schism_search::corpus::{merge as merge_corpora, write as write_corpus};

/// Name of the file with the result. It is written last, so a folder without it is incomplete.
pub const RUN_FILE: &str = "run.json";
/// Name of the file with the content of the page, for a run that did not pass.
pub const ARTICLE_FILE: &str = "page.json";
/// Name of the folder with the unusual schedules of a search that had a corpus.
pub const CORPUS_FOLDER: &str = "corpus";
/// Version of the format of these files. It increases if a field changes its meaning.
pub const VERSION: u32 = 1;

/// A run that passed is deleted once it is older than [`AGE_KEPT`], and this number of newer runs of the
/// same target and shard have passed.
const PASSES_KEPT: usize = 20;
const AGE_KEPT: Duration = Duration::from_secs(24 * 60 * 60);

/// A finished run.
#[derive(Clone, Copy, Debug)]
pub struct FinishedRun<'a> {
    /// The command that ran, or `test`.
    pub command: &'a str,
    /// The result.
    pub checked: &'a CheckReport,
    /// The content of the page.
    pub article: &'a Article,
    /// The name and the content of further files.
    pub files: &'a [(String, String)],
}

impl FinishedRun<'_> {
    /// Writes a new folder below `store`, points the links `latest` to it, and deletes old runs that
    /// passed. Returns its path.
    ///
    /// # Errors
    /// The folder or one of its files cannot be written.
    #[expect(clippy::disallowed_methods, reason = "folders are named after the time of day")]
    pub fn write(&self, store: &Path) -> Result<PathBuf, Error> {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        self.write_at(store, now).map_err(|error| {
            Error::new(format!(
                "cannot write the folder of the run in {}: {error}",
                store.display()
            ))
        })
    }

    fn write_at(&self, store: &Path, now: Duration) -> io::Result<PathBuf> {
        let target = target_folder(&self.id());
        let parent = store.join(&target);
        fs::create_dir_all(&parent)?;
        let ending = self.name_ending();
        let mut time = now;
        let name = loop {
            let name = time_stamp(time) + &ending;
            match fs::create_dir(parent.join(&name)) {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                    time += Duration::from_micros(1);
                }
                result => break result.map(|()| name)?,
            }
        };
        let folder = parent.join(&name);
        self.write_files(&folder, time)?;
        // Ignore errors from here on: the run is stored, and not all file systems have links.
        let _ = link_latest(&parent, Path::new(&name), &folder);
        let _ = link_latest(store, &Path::new(&target).join(&name), &folder);
        if self.checked.verdict == CheckVerdict::Pass {
            let _ = delete_old_runs(&parent, &ending, now);
        }
        Ok(folder)
    }

    /// The end of the folder's name: `-passed`, or `-2of3-failed` for a shard.
    fn name_ending(&self) -> String {
        let verdict = self.checked.verdict.past_word();
        match self.checked.record.search.as_ref().map(|search| search.shard) {
            None | Some(Shard::WHOLE) => format!("-{verdict}"),
            Some(shard) => format!("-{}of{}-{verdict}", shard.number(), shard.count()),
        }
    }

    fn id(&self) -> String {
        Owner::new(&self.checked.name, self.command == "test").id()
    }

    fn tally(&self) -> &Tally {
        self.checked.record.sums.as_deref().unwrap_or(&self.checked.tally)
    }

    fn write_files(&self, folder: &Path, time: Duration) -> io::Result<()> {
        let FinishedRun { checked, article, files, .. } = *self;
        for (name, content) in checked.record.files.iter().chain(files) {
            fs::write(folder.join(name), content)?;
        }
        for (index, other) in checked.record.other_failures.iter().enumerate() {
            fs::write(folder.join(other_schedule_file(index)), &other.text)?;
        }
        if !self.tally().unusual_schedules.is_empty() {
            write_corpus(&folder.join(CORPUS_FOLDER), &self.tally().unusual_schedules)?;
        }
        fs::write(folder.join("report.txt"), format!("{}\n", article.report.trim_end()))?;
        let page = html_report::page(&checked.name, std::slice::from_ref(article));
        fs::write(folder.join("page.html"), page)?;
        if checked.verdict != CheckVerdict::Pass {
            fs::write(folder.join(ARTICLE_FILE), article_json(article).to_string())?;
        }
        schism_base::result_file::write(&folder.join(RUN_FILE), format!("{}\n", self.to_json(time)))
    }

    fn to_json(self, time: Duration) -> Json {
        let checked = self.checked;
        let tally = self.tally();
        let faults =
            FaultKind::ALL.into_iter().zip(tally.injected.faults).filter(|(_, count)| *count > 0);
        let faults = faults.map(|(kind, count)| (kind.word(), Json::from(count)));
        let reached = tally.reached.iter();
        let reached = reached.map(|(name, cases)| object! { name: name.as_str(), cases: *cases });
        object! {
            version: VERSION,
            command: self.command,
            finished: time_stamp(time),
            target: checked.name.as_str(),
            id: self.id(),
            verdict: checked.verdict.word(),
            cases: tally.cases,
            milliseconds: tally.elapsed.as_millis() as u64,
            faults: Json::object(faults.collect()),
            reached: Json::list(reached),
            account: account_json(tally.account()),
            small_cases: small_cases_json(tally.account().small_cases),
            has_only_gaps: checked.record.has_only_gaps.then_some(true),
            search: checked.record.search.as_ref().map(search_json),
            failures: failures_json(checked),
        }
    }
}

fn account_json(account: &Account) -> Json {
    Json::list(account.entries().map(|(topic, name, entry)| {
        object! {
            topic: topic.word(),
            name: name,
            tried: entry.tried,
            completed: entry.completed,
            incomplete: entry.incomplete,
            skipped: entry.skipped,
            note: entry.note.as_deref(),
        }
    }))
}

fn small_cases_json(coverage: SmallCaseCoverage) -> Option<Json> {
    let level =
        |it: LevelCoverage| object! { total: it.total, tried: it.tried, covered: it.covered };
    let SmallCaseCoverage { points, single_faults, pairs } = coverage;
    (points > 0).then(
        || object! { points: points, single_faults: level(single_faults), pairs: level(pairs) },
    )
}

fn search_json(search: &SearchRecord) -> Json {
    object! {
        key: format!("{:016x}", search.key),
        build: search.build.map(|build| format!("{build:016x}")),
        seed: search.seed,
        shard: search.shard.number(),
        shards: search.shard.count(),
        planned_cases: search.planned_cases,
        full_cases: search.full_cases,
        claims_faults: search.claims_faults,
    }
}

/// The failure that the report is about, and then the others.
fn failures_json(checked: &CheckReport) -> Vec<Json> {
    let mut failures = Vec::new();
    if let Some((property, clause)) = checked.property.as_deref().zip(checked.clause.as_deref()) {
        let found = checked.counterexample.as_ref();
        let has_schedule = checked.record.files.iter().any(|(name, _)| name == SCHEDULE_FILE);
        failures.push(object! {
            property: property,
            clause: clause,
            cause: checked.cause(),
            detail: checked.detail(),
            service: checked.service(),
            group: checked.group(),
            identity: checked.record.identity.as_ref().map(identity_json),
            steps: found.map(|found| found.steps),
            faults: found.map(|found| found.faults),
            nodes: found.map(|found| found.nodes),
            schedule: has_schedule.then_some(SCHEDULE_FILE),
            saved_as: found.and_then(|found| Some(found.file.as_ref()?.display().to_string())),
        });
    } else if checked.verdict == CheckVerdict::Fail {
        let missed = checked.tally.never_reached();
        failures.extend(missed.map(|name| object! { property: "never reached", clause: name }));
    }
    for (index, other) in checked.record.other_failures.iter().enumerate() {
        let ((steps, faults, nodes), failure) = (other.size, &other.identity.failure);
        failures.push(object! {
            property: failure.property.as_str(),
            clause: failure.wide_clause(),
            cause: failure.cause(),
            detail: failure.detail(),
            service: failure.service(),
            group: failure.group(),
            identity: identity_json(&other.identity),
            steps: steps,
            faults: faults,
            nodes: nodes,
            schedule: other_schedule_file(index),
        });
    }
    failures
}

/// The parts of an identity that are not in the name.
fn identity_json(identity: &Identity) -> Json {
    let hits = identity.faults.hits().iter().map(|hit| {
        object! { fault: hit.kind.word(), targets: Vec::from_iter(hit.targets.iter().cloned()) }
    });
    object! {
        needs: identity.faults.words(),
        hits: Vec::from_iter(hits),
        message: identity.message.map(|digest| format!("{digest:016x}")),
    }
}

fn other_schedule_file(index: usize) -> String {
    format!("also-{}.schedule", index + 1)
}

fn article_json(article: &Article) -> Json {
    let pairs = |items: &[(&'static str, String)]| {
        Json::list(items.iter().map(|(label, text)| Json::list([*label, text.as_str()])))
    };
    object! {
        headline: article.headline.as_str(),
        paragraphs: article.paragraphs.clone(),
        facts: pairs(&article.facts),
        commands: pairs(&article.commands),
        data: article.data.as_str(),
        report: article.report.as_str(),
    }
}

/// Replaces the link `latest` in `parent` in one step. It is prepared in `own_folder`, where no other
/// run writes. Without symbolic links, it is a file that contains the path.
fn link_latest(parent: &Path, relative: &Path, own_folder: &Path) -> io::Result<()> {
    let partial = own_folder.join("latest.part");
    #[cfg(unix)]
    std::os::unix::fs::symlink(relative, &partial)?;
    #[cfg(not(unix))]
    fs::write(&partial, relative.display().to_string())?;
    fs::rename(&partial, parent.join(LATEST)).or_else(|_| fs::remove_file(&partial))
}

/// Deletes the old runs whose names have this ending after their time.
fn delete_old_runs(parent: &Path, ending: &str, now: Duration) -> io::Result<()> {
    let oldest_kept = time_stamp(now.saturating_sub(AGE_KEPT));
    let entries = fs::read_dir(parent)?;
    let mut names: Vec<String> =
        entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok()).collect();
    names.retain(|name| name.get(oldest_kept.len()..) == Some(ending));
    names.sort();
    names.truncate(names.len().saturating_sub(PASSES_KEPT));
    for name in names.iter().filter(|name| **name < oldest_kept) {
        fs::remove_dir_all(parent.join(name))?;
    }
    Ok(())
}

/// Whether this is the name of a run's folder, complete or not.
#[must_use]
pub fn is_run_name(name: &str) -> bool {
    let is_stamp = |stamp: &str| {
        let without_digits = |c: char| if c.is_ascii_digit() { '0' } else { c };
        stamp.chars().map(without_digits).eq("00000000-000000.000000-".chars())
    };
    name.get(..23).is_some_and(is_stamp)
}

/// A time since 1970 in UTC, as `20260131-235959.000001`. Later times sort later.
fn time_stamp(time: Duration) -> String {
    let seconds = time.as_secs();
    let mut day = seconds / 86_400;
    let (mut year, mut month) = (1970_u64, 1);
    loop {
        let is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
        let length = match month {
            2 => 28 + u64::from(is_leap),
            4 | 6 | 9 | 11 => 30,
            _ => 31,
        };
        if day < length {
            break;
        }
        day -= length;
        year += month / 12;
        month = month % 12 + 1;
    }
    let [hour, minute, second] = [seconds / 3_600 % 24, seconds / 60 % 60, seconds % 60];
    let micros = time.subsec_micros();
    format!("{year}{month:02}{:02}-{hour:02}{minute:02}{second:02}.{micros:06}", day + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_stamps_follow_the_calendar() {
        let stamp = |seconds| time_stamp(Duration::from_secs(seconds) + Duration::from_micros(7));
        assert_eq!(stamp(0), "19700101-000000.000007");
        assert_eq!(stamp(1_709_251_199), "20240229-235959.000007");
        assert_eq!(stamp(4_107_542_400), "21000301-000000.000007");
    }

    #[test]
    fn only_old_passes_with_enough_newer_ones_are_deleted() {
        let store = std::env::temp_dir().join(format!("schism-store-{}", std::process::id()));
        let write = |verdict, hours: u64| {
            let checked = CheckReport { verdict, ..CheckReport::new("a") };
            let article = &checked.article();
            let run = FinishedRun { command: "test", checked: &checked, article, files: &[] };
            run.write_at(&store, Duration::from_secs(hours * 3_600)).expect("it can be written")
        };
        let others = [CheckVerdict::Fail, CheckVerdict::Unknown].map(|verdict| write(verdict, 0));
        let passes: Vec<PathBuf> = (0..25).map(|_| write(CheckVerdict::Pass, 1)).collect();
        let kept = || passes.iter().map(|pass| pass.join(RUN_FILE).exists()).collect::<Vec<_>>();
        assert_eq!(kept(), [true; 25], "runs of the same moment have their own folders");
        write(CheckVerdict::Pass, 26);
        assert_eq!(kept(), [&[false; 6][..], &[true; 19]].concat());
        assert!(others.iter().all(|other| other.join(RUN_FILE).exists()));
        fs::remove_dir_all(&store).expect("it was written above");
    }
}
