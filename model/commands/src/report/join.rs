//! Adds up runs, groups equal failures, and finds the shards that are missing. The result is also the JSON
//! of `schism report`.

use super::failure_name::{FailureName, ListedFailure, Variant};
use super::recheck::{Recheck, RecheckResult};
use super::stored_run::{Search, StoredFailure, StoredRun};
use crate::json::{VERSION, account_json};
use crate::program::Program;
use schism::check::CheckVerdict;
use schism_core::quote;
use schism_recording::behaviour::Account;
use schism_report::html_report::Article;
use schism_search::saved_failure::SavedFailure;
use serde::{Serialize, Serializer};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

#[derive(Serialize)]
pub(super) struct JoinedRuns {
    version: u32,
    #[serde(serialize_with = "verdict_word")]
    pub verdict: CheckVerdict,
    #[serde(flatten)]
    pub totals: Totals,
    pub targets: Vec<TargetResult>,
    pub failures: Vec<FailureGroup>,
    /// The failures of the earlier report that no run shows now.
    pub gone: Vec<GoneFailure>,
    /// A sentence for each file that cannot be read.
    pub problems: Vec<String>,
}

fn verdict_word<S: Serializer>(verdict: &CheckVerdict, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(verdict.word())
}

fn account_entries<S: Serializer>(account: &Account, serializer: S) -> Result<S::Ok, S::Error> {
    account_json(account).serialize(serializer)
}

/// Sums over runs. If the same shard ran several times, its cases count once.
#[derive(Default, Serialize)]
pub(super) struct Totals {
    pub runs: u64,
    pub cases: u64,
    pub seconds: f64,
    pub faults_took_hold: u64,
    pub faults: BTreeMap<String, u64>,
}

#[derive(Serialize)]
pub(super) struct TargetResult {
    pub target: String,
    #[serde(serialize_with = "verdict_word")]
    pub verdict: CheckVerdict,
    #[serde(flatten)]
    pub totals: Totals,
    /// The searches that were divided into shards.
    pub searches: Vec<DividedSearch>,
    /// A sentence for each run or search without a verdict.
    pub unknown: Vec<String>,
    /// That of its newest search, over all shards.
    #[serde(serialize_with = "account_entries")]
    pub account: Account,
    pub small_cases: Option<crate::json::SmallCases>,
    /// The page of the newest run without a verdict.
    #[serde(skip)]
    pub unknown_article: Option<Article>,
}

#[derive(Serialize)]
pub(super) struct DividedSearch {
    pub seed: u64,
    pub shards: u32,
    pub missing: Vec<u32>,
    /// The shards that passed, but whose time ended before their last case.
    pub out_of_time: Vec<u32>,
}

#[derive(Serialize)]
pub(super) struct FailureGroup {
    #[serde(flatten)]
    pub name: FailureName,
    /// The different identities that its runs have recorded.
    pub identities: BTreeSet<Variant>,
    /// Number of runs that show it.
    pub runs: u64,
    /// Whether the earlier report lacks it; `None` without one.
    pub new: Option<bool>,
    /// Why it is new, if the earlier report has its name.
    #[serde(skip)]
    pub difference: Option<String>,
    /// When the newest run that shows it has ended, as in `run.json`.
    pub last_seen: String,
    /// Number of runs of its target that have passed since then, without the other shards of its searches.
    pub newer_passes: u64,
    /// `None` without `--replay`.
    pub replayed: Option<Recheck>,
    pub smallest: Option<SmallestSchedule>,
    #[serde(skip)]
    pub article: Option<Article>,
}

impl FailureGroup {
    pub(super) fn is_fixed(&self) -> bool {
        self.replayed.as_ref().is_some_and(|replayed| replayed.result == RecheckResult::Fixed)
    }
}

/// Replays a schedule of a run. It gets the path and the text of the schedule.
pub(super) type Replay<'a> = &'a mut dyn FnMut(&StoredRun, (&Path, &str)) -> Recheck;

#[derive(Serialize)]
pub(super) struct SmallestSchedule {
    pub file: String,
    pub steps: Option<u64>,
    pub faults: Option<u64>,
    pub nodes: Option<u64>,
    /// Its text, without comments.
    pub schedule: String,
    /// The command that repeats it.
    pub replay: Option<String>,
}

#[derive(Serialize)]
pub(super) struct GoneFailure {
    #[serde(flatten)]
    pub name: FailureName,
    /// The verdict on its target now; `None` if that did not run.
    pub verdict: Option<&'static str>,
    /// The kinds of fault that it needs, if its target ran without them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub untried_faults: Vec<&'static str>,
}

/// The property of a failure that consists of a required condition which no case reached.
const NEVER_REACHED: &str = "never reached";

impl JoinedRuns {
    pub(super) fn new(
        runs: &[StoredRun],
        problems: Vec<String>,
        earlier: Option<&[ListedFailure]>,
        replay: Option<Replay<'_>>,
        program: &Program,
    ) -> JoinedRuns {
        let mut failures = group_failures(runs, replay, program);
        let mut totals = Totals::default();
        let mut targets = Vec::new();
        for (target, runs) in group_by(runs.iter(), |run| Some(&run.target)) {
            let result = TargetResult::new(target, &runs, &mut failures);
            totals.add(&result.totals);
            targets.push(result);
        }
        let gone = earlier.map(|earlier| compare(&mut failures, earlier)).unwrap_or_default();
        let gone = gone.into_iter().map(|failure| {
            let target = targets.iter().find(|result| result.target == failure.name.target);
            let untried = target.map(|result| failure.untried_faults(&result.totals.faults));
            GoneFailure {
                name: failure.name.clone(),
                verdict: target.map(|result| result.verdict.word()),
                untried_faults: untried.unwrap_or_default(),
            }
        });
        let gone = gone.collect();
        let has = |verdict| targets.iter().any(|result| result.verdict == verdict);
        let verdict =
            verdict(has(CheckVerdict::Fail), has(CheckVerdict::Unknown) || !problems.is_empty());
        JoinedRuns { version: VERSION, verdict, totals, targets, failures, gone, problems }
    }
}

/// Equal for the shards of one search.
fn search_key(run: &StoredRun) -> Option<(u64, &String, u32, &Option<String>)> {
    run.search.as_ref().map(|search| (search.seed, &search.key, search.shards, &search.build))
}

/// A sentence if a search lacks shards that have run with another build.
fn describe_other_builds(shards: &Shards<'_>, all: &[&StoredRun]) -> Option<String> {
    let own = shards.search()?;
    let is_missing = |other: &Search| {
        (other.seed, &other.key, other.shards) == (own.seed, &own.key, own.shards)
            && !shards.0.contains_key(&other.shard)
    };
    all.iter().filter_map(|run| run.search.as_ref()).any(is_missing).then(|| {
        format!("the shards of seed {} tested different builds, so they form no search", own.seed)
    })
}

/// Judges the account of each divided search as a whole: a test that never ended in one shard may have in another.
pub(super) fn fill_gaps(runs: &mut [StoredRun]) {
    let searches = group_by(runs.iter(), search_key).into_values();
    let complete = searches.filter(|runs| Shards::new(runs).account().gaps().is_empty());
    let folders: BTreeSet<PathBuf> = complete.flatten().map(|run| run.folder.clone()).collect();
    runs.iter_mut().filter(|run| folders.contains(&run.folder)).for_each(StoredRun::fill_gaps);
}

const fn verdict(has_failed: bool, is_incomplete: bool) -> CheckVerdict {
    match (has_failed, is_incomplete) {
        (true, _) => CheckVerdict::Fail,
        (false, true) => CheckVerdict::Unknown,
        (false, false) => CheckVerdict::Pass,
    }
}

/// Groups runs by a key, and leaves out those without one.
fn group_by<'a, K: Ord>(
    runs: impl Iterator<Item = &'a StoredRun>,
    key: impl Fn(&'a StoredRun) -> Option<K>,
) -> BTreeMap<K, Vec<&'a StoredRun>> {
    let mut groups: BTreeMap<K, Vec<&StoredRun>> = BTreeMap::new();
    for (key, run) in runs.filter_map(|run| Some((key(run)?, run))) {
        groups.entry(key).or_default().push(run);
    }
    groups
}

impl Totals {
    fn add(&mut self, other: &Totals) {
        self.runs += other.runs;
        self.seconds += other.seconds;
        self.add_cases(other.cases, &other.faults);
    }

    fn add_cases(&mut self, cases: u64, faults: &BTreeMap<String, u64>) {
        self.cases = self.cases.saturating_add(cases);
        for (kind, count) in faults {
            let sum = self.faults.entry(kind.clone()).or_default();
            *sum = sum.saturating_add(*count);
            self.faults_took_hold = self.faults_took_hold.saturating_add(*count);
        }
    }
}

impl TargetResult {
    /// Joins the runs of one target. Adds the failures that only a whole search shows.
    fn new(target: &str, runs: &[&StoredRun], failures: &mut Vec<FailureGroup>) -> TargetResult {
        let seconds = runs.iter().map(|run| run.milliseconds as f64 / 1e3).sum();
        let mut totals = Totals { runs: runs.len() as u64, seconds, ..Totals::default() };
        for run in runs.iter().filter(|run| run.search.is_none()) {
            totals.add_cases(run.cases, &run.faults);
        }
        let undecided = || runs.iter().filter(|run| run.verdict() == CheckVerdict::Unknown);
        let mut unknown: Vec<String> =
            undecided().map(|run| format!("no verdict in {}", run.folder.display())).collect();
        let mut searches = Vec::new();
        let newest = runs.iter().find_map(|run| search_key(run));
        let mut account = Account::default();
        let all = runs;
        for (key, runs) in group_by(runs.iter().copied(), search_key) {
            let shards = Shards::new(&runs);
            let builds = describe_other_builds(&shards, all).filter(|it| !unknown.contains(it));
            unknown.extend(builds);
            if Some(key) == newest {
                account = shards.account();
            }
            // A search that has failed has ended early.
            if shards.search().is_some()
                && runs.iter().all(|run| run.verdict() != CheckVerdict::Fail)
            {
                unknown.extend(shards.account().gaps());
            }
            shards.0.values().for_each(|(run, _)| totals.add_cases(run.cases, &run.faults));
            searches.extend(shards.summary());
            if shards.is_full_pass() {
                unknown.extend(shards.lack_of_faults());
                for clause in shards.never_reached() {
                    let property = NEVER_REACHED.to_owned();
                    let name = FailureName {
                        target: target.to_owned(),
                        property,
                        clause,
                        ..FailureName::default()
                    };
                    if failures.iter().all(|group| group.name != name) {
                        failures.push(shards.never_reached_group(name));
                    }
                }
            }
        }
        let groups = || failures.iter().filter(|group| group.name.target == target);
        let is_unexplained =
            |run: &&StoredRun| run.verdict() == CheckVerdict::Fail && run.failures.is_empty();
        let has_failed = groups().any(|group| !group.is_fixed()) || runs.iter().any(is_unexplained);
        if !has_failed && groups().any(|group| group.newer_passes == 0) {
            // A search ends at its first failure.
            unknown.push("its failures are fixed, but no search has passed since".to_owned());
        }
        let lacks_shards = searches.iter().any(|search| !search.missing.is_empty());
        TargetResult {
            target: target.to_owned(),
            verdict: verdict(has_failed, lacks_shards || !unknown.is_empty()),
            totals,
            searches,
            unknown,
            small_cases: crate::json::SmallCases::of(&account),
            account,
            unknown_article: undecided().find_map(|run| run.article()),
        }
    }
}

/// For each shard of one search, its run with the most cases.
struct Shards<'a>(BTreeMap<u32, (&'a StoredRun, &'a Search)>);

impl<'a> Shards<'a> {
    fn new(runs: &[&'a StoredRun]) -> Shards<'a> {
        let mut runs = runs.to_vec();
        runs.sort_by_key(|run| run.cases);
        let entries = runs.into_iter().filter_map(|run| Some((run, run.search.as_ref()?)));
        let mut shards = BTreeMap::new();
        for (run, search) in entries {
            shards.insert(search.shard, (run, search));
        }
        Shards(shards)
    }

    fn account(&self) -> Account {
        let mut account = Account::default();
        let entries = self.0.values().flat_map(|(run, _)| &run.account);
        entries.for_each(|entry| entry.add_to(&mut account));
        let small_cases = self.0.values().filter_map(|(run, _)| run.small_cases);
        small_cases.for_each(|counts| counts.add_to(&mut account));
        account
    }

    /// The search, if it was divided.
    fn search(&self) -> Option<&'a Search> {
        self.0.values().next().map(|(_, search)| *search).filter(|search| search.shards > 1)
    }

    fn summary(&self) -> Option<DividedSearch> {
        let Search { seed, shards, .. } = *self.search()?;
        let is_short = |(run, search): &&(&StoredRun, &Search)| {
            run.verdict() == CheckVerdict::Pass && Some(run.cases) < search.planned_cases
        };
        Some(DividedSearch {
            seed,
            shards,
            missing: (1..=shards).filter(|shard| !self.0.contains_key(shard)).collect(),
            out_of_time: self.0.values().filter(is_short).map(|(_, search)| search.shard).collect(),
        })
    }

    /// Whether all shards passed, and together have enough cases for the demands on a whole search. A single
    /// shard may be too short for them.
    fn is_full_pass(&self) -> bool {
        let passed = self.0.values().filter(|(run, _)| run.verdict() == CheckVerdict::Pass);
        let cases = passed.clone().fold(0_u64, |sum, (run, _)| sum.saturating_add(run.cases));
        let count = passed.count();
        self.search()
            .is_some_and(|search| count == search.shards as usize && cases >= search.full_cases)
    }

    fn lack_of_faults(&self) -> Option<String> {
        let search = self.search().filter(|search| search.claims_faults)?;
        let text = format!("no fault took effect in any shard of seed {}", search.seed);
        self.0.values().all(|(run, _)| run.faults.is_empty()).then_some(text)
    }

    /// The failure that no shard has reached a condition.
    fn never_reached_group(&self, name: FailureName) -> FailureGroup {
        let last_seen = self.0.values().map(|(run, _)| run.finished.clone()).max();
        FailureGroup {
            name,
            identities: BTreeSet::new(),
            runs: self.0.len() as u64,
            new: None,
            difference: None,
            last_seen: last_seen.unwrap_or_default(),
            newer_passes: 0,
            replayed: None,
            smallest: None,
            article: None,
        }
    }

    fn never_reached(&self) -> BTreeSet<String> {
        let conditions = || self.0.values().flat_map(|(run, _)| &run.reached);
        let is_reached =
            |name: &String| conditions().any(|other| other.name == *name && other.cases > 0);
        conditions()
            .map(|condition| condition.name.clone())
            .filter(|name| !is_reached(name))
            .collect()
    }
}

/// Notes which failures are new, and puts them first. Returns the `earlier` ones that are gone.
fn compare<'a>(
    failures: &mut [FailureGroup],
    earlier: &'a [ListedFailure],
) -> Vec<&'a ListedFailure> {
    let listed = |group: &FailureGroup| ListedFailure {
        name: group.name.clone(),
        identities: group.identities.clone(),
    };
    let current: Vec<ListedFailure> = failures.iter().map(listed).collect();
    let mut remaining = BTreeSet::new();
    for (group, now) in failures.iter_mut().zip(&current) {
        let namesakes = now.namesakes(earlier, &current);
        group.difference = now.difference(&namesakes);
        group.new = Some(namesakes.is_empty() || group.difference.is_some());
        remaining.extend(namesakes.into_iter().map(|it| &it.name));
    }
    failures.sort_by_key(|group| group.new != Some(true));
    earlier.iter().filter(|it| !remaining.contains(&it.name)).collect()
}

/// One group for each name of a failure.
fn group_failures(
    runs: &[StoredRun],
    mut replay: Option<Replay<'_>>,
    program: &Program,
) -> Vec<FailureGroup> {
    let mut groups: BTreeMap<FailureName, Vec<Sighting<'_>>> = BTreeMap::new();
    for run in runs {
        for (position, failure) in run.failures.iter().enumerate() {
            let name = FailureName {
                target: run.target.clone(),
                property: failure.property.clone(),
                clause: failure.clause.clone(),
                cause: failure.cause.clone(),
                detail: failure.detail.clone(),
                service: failure.service.clone(),
                group: failure.group.clone(),
            };
            let is_explained = position == 0 && run.verdict() == CheckVerdict::Fail;
            groups.entry(name).or_default().push(Sighting { run, failure, is_explained });
        }
    }
    let join = |(name, sightings): (FailureName, Vec<Sighting<'_>>)| {
        let folders: BTreeSet<&Path> = sightings.iter().map(|seen| &*seen.run.folder).collect();
        let best = sightings.iter().min_by_key(|seen| seen.size())?;
        let mut article = best.is_explained.then(|| best.run.article()).flatten();
        let smallest = best.schedule(article.as_mut(), program);
        let last_seen = sightings.iter().map(|seen| &seen.run.finished).max()?.clone();
        let is_newer_pass = |run: &&StoredRun| {
            run.target == name.target
                && run.verdict() == CheckVerdict::Pass
                && run.finished > last_seen
                && !is_other_shard(run, &sightings)
        };
        Some(FailureGroup {
            identities: sightings.iter().filter_map(|it| it.failure.identity.clone()).collect(),
            runs: folders.len() as u64,
            new: None,
            difference: None,
            newer_passes: runs.iter().filter(is_newer_pass).count() as u64,
            replayed: replay.as_mut().map(|replay| replay_all(&sightings, *replay)),
            name,
            last_seen,
            smallest,
            article,
        })
    };
    groups.into_iter().filter_map(join).collect()
}

/// Whether a run has other cases of a search that shows a failure. Its pass says nothing about that.
fn is_other_shard(run: &StoredRun, sightings: &[Sighting<'_>]) -> bool {
    let Some(own) = &run.search else { return false };
    let searches = sightings.iter().filter_map(|seen| seen.run.search.as_ref());
    let same = searches.filter(|search| (&search.key, search.shards) == (&own.key, own.shards));
    let shards: Vec<u32> = same.map(|search| search.shard).collect();
    !shards.is_empty() && !shards.contains(&own.shard)
}

/// Replays the different schedules of a failure, until one of them fails.
fn replay_all(sightings: &[Sighting<'_>], replay: Replay<'_>) -> Recheck {
    let mut texts = BTreeSet::new();
    let mut results = Vec::new();
    for Sighting { run, failure, .. } in sightings {
        let result = match run.schedule(failure) {
            None => Recheck::unknown("it has no schedule"),
            Some((_, text)) if texts.contains(&text) => continue,
            Some((path, text)) => {
                let result = replay(run, (&path, &text));
                texts.insert(text);
                result
            }
        };
        if result.result == RecheckResult::Fails {
            return result;
        }
        results.push(result);
    }
    results.into_iter().max_by_key(|it| it.result).expect("a failure has been seen in a run")
}

/// A failure in one run.
struct Sighting<'a> {
    run: &'a StoredRun,
    failure: &'a StoredFailure,
    /// Whether the page of the run is about it.
    is_explained: bool,
}

impl Sighting<'_> {
    fn size(&self) -> ([u64; 3], bool) {
        let StoredFailure { steps, faults, nodes, .. } = *self.failure;
        ([steps, faults, nodes].map(|count| count.unwrap_or(u64::MAX)), !self.is_explained)
    }

    /// Reads the schedule, and lets the commands of the article name its file on this machine.
    fn schedule(
        &self,
        article: Option<&mut Article>,
        program: &Program,
    ) -> Option<SmallestSchedule> {
        let (path, text) = self.run.schedule(self.failure)?;
        let file = path.display().to_string();
        let is_test = self.run.command == "test";
        let mut replay =
            (!is_test).then(|| program.command(&format!("replay {}", quote::shell(&file))));
        if let Some(article) = article {
            if let Some(saved) = self.failure.saved_as.as_ref().filter(|_| !is_test) {
                for (_, command) in &mut article.commands {
                    *command = command.replacen(&quote::shell(saved), &quote::shell(&file), 1);
                }
            }
            // These commands have the options of the search.
            let find = |wanted| article.commands.iter().find(|(label, _)| *label == wanted);
            replay = ["reproduce", "replay"]
                .into_iter()
                .find_map(find)
                .map(|(_, text)| text.clone())
                .or(replay);
        }
        let schedule = SavedFailure::parse(&text).bare_schedule();
        let StoredFailure { steps, faults, nodes, .. } = *self.failure;
        Some(SmallestSchedule { file, steps, faults, nodes, schedule, replay })
    }
}
