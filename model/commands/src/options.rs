//! The options of a command line, and how they change a check.

use crate::args::Limits;
use crate::args::values::Clients;
use crate::run_store::Presentation;
use schism::campaign::{Effort, Shard, StopFlag};
use schism::check::{Check, Thoroughness};
use schism::fault::{FaultKind, Nemesis};
use schism::generate::Shape;
use schism::judge::MetricWithinLimit;
use schism::judge::refines::Refines;
use schism::metric::MetricLimit;
use schism::node::Node;
use schism::quote;
use schism::seed::Seed;
use schism_protocols::raft::Bounds;
use schism_protocols::{InSync, Raft, RaftCoverage, follow_paths};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Options of a command line. An option that is `None` leaves the check as it is.
#[derive(Clone, Default)]
pub(crate) struct CheckOptions {
    pub cases: Option<u64>,
    pub time: Option<Duration>,
    pub seed: Option<u64>,
    pub shrink_time: Option<Duration>,
    pub nodes: Option<RangeInclusive<u32>>,
    pub clients: Option<Clients>,
    pub operations: Option<RangeInclusive<u32>>,
    pub faults: Option<RangeInclusive<u32>>,
    pub longest_timeout: Option<Duration>,
    pub nemesis: Option<Nemesis>,
    pub availability: Option<schism::availability::Availability>,
    /// Whether to test each kind of sabotage with as many cases as the search.
    pub sabotage: bool,
    /// Whether to measure latencies and recovery times.
    pub measure: bool,
    /// Whether to report how much of the Raft model the runs covered.
    pub coverage: bool,
    /// Whether the search goes on after a failure.
    pub keeps_going: bool,
    /// Whether to follow paths through this Raft model instead of generated schedules.
    pub paths: Option<Bounds>,
    /// Additional limits for metrics.
    pub limits: Vec<MetricLimit>,
    /// An additional protocol model to compare runs with.
    pub refines: Option<RefinementModel>,
    pub jobs: usize,
    /// The time that the trial of the target has taken.
    pub time_spent: Duration,
    pub save: Option<PathBuf>,
    pub saved_first: bool,
    /// Whether a saved failure that passes runs without its neighbours.
    pub skips_neighbours: bool,
    /// The name of the target, under which it has a corpus.
    pub name: String,
    /// Other names of the target, whose saved failures run first too.
    pub aliases: Vec<String>,
    /// The command that replays a file; reports print it.
    pub replay: String,
    /// The file for the page on the result.
    pub page: Option<PathBuf>,
    pub presentation: Presentation,
    /// The part of the search that runs here.
    pub shard: Option<Shard>,
    /// The folder with a merged corpus for each target.
    pub corpus: Option<PathBuf>,
    /// Ends the work early when asked; results so far are kept.
    pub stop: StopFlag,
}

/// A protocol model that runs can be compared with.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum RefinementModel {
    Raft,
    InSync,
}

impl RefinementModel {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            RefinementModel::Raft => "raft",
            RefinementModel::InSync => "isr",
        }
    }
}

/// Adds limits for metrics, and the comparison with a model.
pub(crate) fn add_limits<N: Node>(
    check: &mut Check<N>,
    limits: &[MetricLimit],
    refines: Option<RefinementModel>,
) {
    match refines {
        Some(RefinementModel::Raft) => {
            check.subject.add_for_clients(Arc::new(Refines::new(Raft)));
        }
        Some(RefinementModel::InSync) => {
            check.subject.add_for_clients(Arc::new(Refines::new(InSync)));
        }
        None => {}
    }
    limits.iter().for_each(|limit| check.subject.add(Arc::new(MetricWithinLimit::new(*limit))));
}

/// The faults that need two nodes. A single process is not asked to survive them.
const LINK_FAULTS: [FaultKind; 6] = [
    FaultKind::Partitions,
    FaultKind::Holds,
    FaultKind::Loss,
    FaultKind::Delays,
    FaultKind::Doubles,
    FaultKind::Overtaking,
];

impl CheckOptions {
    /// The check with these options applied.
    pub(crate) fn apply_to<N: Node>(&self, check: &Check<N>) -> Check<N> {
        let mut check = check.clone();
        let is_simulated = check.capabilities().controls_events();
        check.subject.records_measures |= self.measure;
        if self.coverage {
            check = check.covers(RaftCoverage);
        }
        if let Some(time) = self.longest_timeout {
            check = check.longest_timeout(time);
        }
        if let Some(claim) = self.availability.clone() {
            check = check.availability(claim);
        }
        add_limits(&mut check, &self.limits, self.refines);
        let settings = &mut check.settings;
        settings.replay = None;
        settings.keeps_going = self.keeps_going;
        settings.command = Some(self.replay.clone());
        settings.page.clone_from(&self.page);
        settings.save.clone_from(&self.save);
        settings.has_cache = self.save.is_some();
        settings.time_spent = self.time_spent;
        settings.stop = self.stop.clone();
        settings.replay_saved_first = self.saved_first;
        settings.tries_neighbours &= !self.skips_neighbours;
        settings.aliases.clone_from(&self.aliases);
        settings.effort.jobs = self.jobs;
        if self.sabotage && is_simulated {
            settings.sabotage = Thoroughness::Full;
        }
        settings.shrink_time_max = self.shrink_time.or(settings.shrink_time_max);
        settings.effort.time = self.time;
        // With a time limit only, the number of cases is unlimited.
        let endless = self.time.map(|_| Effort::NO_LIMIT);
        if let Some(cases) = self.cases.or(endless) {
            settings.effort.cases = cases;
        }
        if let Some(seed) = self.seed {
            settings.seed = Some(Seed(seed));
        }
        self.presentation.apply_to(settings);
        if let Some(shard) = self.shard {
            settings.set_shard(shard);
        }
        if let Some(corpus) = &self.corpus {
            settings.set_shared_corpus(corpus, &self.name);
        }
        if let Some(operations) = &self.operations {
            check = check.operations(operations.clone());
        }
        if let Some(faults) = &self.faults {
            check = check.faults(faults.clone());
        }
        let runs_programs = !is_simulated || check.capabilities().starts_programs;
        self.change_shape(&mut check.subject.shape, runs_programs);
        match self.paths {
            Some(bounds) => follow_paths(check, bounds),
            None => check,
        }
    }

    /// A sentence for each option that has no effect on this check.
    pub(crate) fn warnings<N: Node>(&self, check: &Check<N>) -> Vec<String> {
        let mut warnings = Vec::new();
        let mut shape = check.subject.shape.clone();
        let is_simulated = check.capabilities().controls_events();
        self.change_shape(&mut shape, !is_simulated || check.capabilities().starts_programs);
        let wants_faults = self.faults.as_ref().is_some_and(|faults| *faults.end() > 0);
        if wants_faults && shape.claim.kinds().next().is_none() {
            let text = "--faults has no effect without a kind of fault; name one with --nemesis";
            warnings.push(text.to_owned());
        }
        if self.longest_timeout.is_some() && (self.measure || check.subject.records_measures) {
            warnings.push("--longest-timeout has no effect on measurements".to_owned());
        }
        if self.sabotage && !is_simulated {
            warnings.push("--sabotage has no effect outside of the simulator".to_owned());
        }
        warnings
    }

    /// These options without those that describe generated cases. Only `--faults 0` also applies to
    /// the variations of a scenario.
    pub(crate) fn for_variations(&self) -> CheckOptions {
        CheckOptions {
            nodes: None,
            clients: None,
            operations: None,
            faults: self.faults.clone().filter(|faults| *faults.end() == 0),
            paths: None,
            coverage: false,
            ..self.clone()
        }
    }

    fn change_shape(&self, shape: &mut Shape, runs_programs: bool) {
        if let Some(nodes) = &self.nodes {
            (shape.nodes_min, shape.nodes) = (Some(*nodes.start()), *nodes.end());
        }
        if self.nodes == Some(1..=1) && runs_programs {
            shape.claim = LINK_FAULTS.into_iter().fold(shape.claim.clone(), Nemesis::without);
        }
        shape.clients = match self.clients {
            Some(Clients::Total(clients)) => clients,
            Some(Clients::PerNode(clients)) => clients * shape.nodes,
            None => shape.clients,
        };
        if let Some(claim) = &self.nemesis {
            shape.claim = claim.clone();
        }
        if *shape.faults.end() == 0 {
            // Without faults in the schedules, claim none. Otherwise the check would report that
            // none of the claimed ones took effect.
            shape.claim = shape.claim.without_faults();
        }
    }
}

/// The options `--within` and `--refines` as text, for the replay command in a report. Without them
/// the replay would not show the failure.
pub(crate) fn limit_arguments(limits: &Limits) -> String {
    let within =
        limits.within.iter().map(|limit| format!(" --within {}", quote::shell(&limit.to_string())));
    let refines = limits.refines.map(|model| format!(" --refines {}", model.name()));
    within.chain(refines).collect()
}
