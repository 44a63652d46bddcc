//! Collects what the folder of a run holds besides its report: the files of the schedule that ran,
//! and the facts that `schism report` needs to join the runs of one search.

use super::harm::Harm;
use super::node_arguments;
use super::report::{CheckReport, CheckVerdict};
pub(crate) use crate::engine::execute::schedule_files::file_of_schedule;
use crate::engine::settings::Settings;
use crate::engine::subject::Subject;
use schism_core::campaign::Shard;
use schism_core::schedule::Schedule;
use schism_history::error::Error;
use schism_history::internal::hasher::StableHasher;
use schism_history::seed::Seed;
use schism_history::verdict::Failure;
use schism_recording::trace::Trace;
use schism_report::explain::{self, format_count, format_number};
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::corpus;
use schism_search::counterexample::Tally;
use schism_search::failures::SearchStatistics;
use schism_search::identity::Identity;
use schism_search::saved_failure::NeighbourResult;
use std::collections::BTreeSet;
use std::hash::Hasher;
use std::path::PathBuf;

/// Name of the file with the schedule that a report is about.
pub(crate) const SCHEDULE_FILE: &str = "run.schedule";

/// The parts of a result that only its folder shows.
#[derive(Clone, Default, PartialEq, Debug)]
pub(crate) struct RunRecord {
    /// The name and the content of each file.
    pub files: Vec<(String, String)>,
    /// The entries of [`CheckReport::report`].
    pub entries: explain::Report,
    /// The entries of [`CheckReport::summary`].
    pub summary_entries: explain::Report,
    /// `None` if a single schedule ran.
    pub search: Option<SearchRecord>,
    /// The failures that the report only names.
    pub other_failures: Vec<OtherFailure>,
    /// The other properties that the reported run breaks.
    pub also_broken: Vec<Failure>,
    /// See [`CheckReport::neighbours`].
    pub neighbours: Vec<(PathBuf, NeighbourResult)>,
    /// The lines about saved failures that guard nothing.
    pub warnings: Vec<(explain::ReportTopic, String)>,
    pub harm: Option<Harm>,
    /// Whether only the gaps of its account keep a search from a pass.
    pub has_only_gaps: bool,
    /// The failure that the report is about.
    pub failure: Option<Failure>,
    /// Its identity; `None` if the report has no failing run.
    pub identity: Option<Identity>,
    pub statistics: SearchStatistics,
    /// The reports on the later failures of a search that went on.
    pub further: Vec<CheckReport>,
    /// The sums that the folder has in place of those until the failure, if the search went on.
    pub sums: Option<Box<Tally>>,
}

/// The search that a run is a part of.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct SearchRecord {
    /// A digest of all that decides which cases the search has. Its shards have the same one.
    pub key: u64,
    /// A digest of the programs, if the nodes are any. Only shards with the same one form a search.
    pub build: Option<u64>,
    pub seed: u64,
    pub shard: Shard,
    /// Number of generated cases of this shard; `None` if only the time is limited.
    pub planned_cases: Option<u64>,
    /// From this number of cases on, the search must reach its conditions and have a fault.
    pub full_cases: u64,
    pub claims_faults: bool,
}

/// A saved schedule that fails.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct OtherFailure {
    pub identity: Identity,
    /// The numbers of steps, faults and nodes.
    pub size: (usize, usize, u32),
    /// The content of its file.
    pub text: String,
}

/// The files of one run: its schedule, the clients' history, and the log of each node.
pub(crate) fn run_files(
    settings: &Settings,
    schedule: String,
    trace: &Trace<AnyNode>,
) -> Vec<(String, String)> {
    let mut files = vec![(SCHEDULE_FILE.to_owned(), schedule)];
    files.push(("history.txt".to_owned(), explain::history_table(&trace.history)));
    let lines = settings.invocation.format_history.and_then(|format| format(&trace.history));
    files.extend(lines.map(|lines| ("history.jsonl".to_owned(), lines)));
    let logs = explain::logs_by_node(trace).into_iter();
    files.extend(logs.map(|(node, log)| (format!("{node}.log"), log)));
    files
}

/// The files of a run without a failure; none if there is no folder for them.
pub(crate) fn files_of_given_schedule(
    subject: &Subject<AnyNode>,
    settings: &Settings,
    schedule: &Schedule<AnyOp>,
    trace: &Trace<AnyNode>,
) -> Vec<(String, String)> {
    if !settings.invocation.has_run_folder {
        return Vec::new();
    }
    run_files(settings, file_of_schedule(subject, settings, &schedule.to_string()), trace)
}

/// Returns an error if the search cannot be divided as the settings ask.
pub(crate) fn validate_shard(subject: &Subject<AnyNode>, settings: &Settings) -> Result<(), Error> {
    let count = settings.budget.shard.count();
    let cases = settings.effort.cases;
    let reason = if count == 1 {
        return Ok(());
    } else if subject.source.is_some() {
        "the paths of a model are judged together, by the share that the nodes can follow"
            .to_owned()
    } else if cases < count.into() {
        format!("it has only {}", format_count(cases, "case"))
    } else {
        return Ok(());
    };
    Err(Error::new(format!("the search cannot be divided into {count} shards: {reason}")))
}

/// Identifies the search. Call it before the search, which can replace the corpus.
pub(crate) fn search_record(subject: &Subject<AnyNode>, settings: &Settings) -> SearchRecord {
    let seed = settings.base_seed().0;
    let mut hasher = StableHasher::new(seed);
    let properties = subject.property_names();
    let cases = settings.effort.cases;
    hasher.write(format!("{:?} {properties:?} {cases}", subject.shape).as_bytes());
    hasher.write(subject.capabilities().time_word().as_bytes());
    hasher.write(node_arguments(settings).as_bytes());
    let corpus = settings.corpus.iter().flat_map(|folder| corpus::read(folder));
    for text in corpus.chain(subject.scenario.as_ref().map(ToString::to_string)) {
        hasher.write(text.as_bytes());
    }
    let build = subject.programs.as_ref().map(|programs| {
        let digests = BTreeSet::from_iter(programs.files().iter().map(|file| file.digest.0));
        // The files that simulated programs have opened depend on the cases of a shard.
        let named = subject.sources().and_then(|it| it.digests(false));
        Seed(0).fork_by_hash((digests, named.map(|it| [it.system.0, it.checks.0]))).0
    });
    SearchRecord {
        key: hasher.finish(),
        build,
        seed,
        shard: settings.budget.shard,
        planned_cases: settings.own_effort().limit(),
        full_cases: settings.budget.full_cases,
        claims_faults: subject.shape.claim.kinds().next().is_some(),
    }
}

/// The line of a report that says which cases a shard has.
pub(crate) fn shard_line(settings: &Settings) -> Option<String> {
    let shard = Some(settings.budget.shard).filter(|shard| shard.count() > 1)?;
    let cases = settings.effort.limit().map_or(String::new(), |limit| {
        let range = shard.range(limit);
        let [first, last, all] = [range.start + 1, range.end, limit].map(format_number);
        format!(", with the cases {first} to {last} of {all}")
    });
    Some(format!("{shard}{cases}"))
}

impl CheckReport {
    /// The other properties that the run of the counterexample breaks.
    #[must_use]
    pub fn also_broken(&self) -> &[Failure] {
        &self.record.also_broken
    }

    pub(crate) fn set_failure(&mut self, failure: &Failure) {
        self.verdict = CheckVerdict::Fail;
        self.property = Some(failure.property.clone());
        self.clause = Some(failure.wide_clause().to_owned());
        self.record.failure = Some(failure.clone());
    }
}

#[doc(hidden)]
impl CheckReport {
    /// Whether clients can see a failure that the facts of programs have shown.
    #[must_use]
    pub const fn harm(&self) -> Option<&Harm> {
        self.record.harm.as_ref()
    }

    /// The message with which a node has ended, if that is the failure.
    #[must_use]
    pub fn cause(&self) -> Option<&str> {
        self.record.failure.as_ref()?.cause()
    }

    /// The stack, the symptoms or the test that tell the failure from others with its clause.
    #[must_use]
    pub fn detail(&self) -> Option<&str> {
        self.record.failure.as_ref()?.detail()
    }

    /// The service whose process has failed, if the target has several.
    #[must_use]
    pub fn service(&self) -> Option<&str> {
        self.record.failure.as_ref()?.service()
    }

    /// The replication group that has broken a rule of the reference model.
    #[must_use]
    pub fn group(&self) -> Option<&str> {
        self.record.failure.as_ref()?.group()
    }

    /// The failures and the episodes of its search.
    #[must_use]
    pub const fn statistics(&self) -> &SearchStatistics {
        &self.record.statistics
    }

    /// Takes the reports on the later failures of a search that went on. Also returns the number of all its cases.
    pub fn take_further_reports(&mut self) -> (Vec<CheckReport>, u64) {
        (
            std::mem::take(&mut self.record.further),
            self.record.sums.as_deref().unwrap_or(&self.tally).cases,
        )
    }
}
