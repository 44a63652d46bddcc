//! Writes the arguments of `schism check` into the check of each target.

use crate::args::{self, values::Clients};
use crate::options::with_judging_options;
use crate::program::Program;
use crate::run_store::Presentation;
use crate::target::{Entry, Target};
use schism::internal::Thoroughness;
use schism_core::campaign::{Effort, ReplayRuns, Shard, StopFlag};
use schism_core::fault::{FaultKind, Nemesis};
use schism_protocols::{RaftCoverage, follow_paths};
use schism_report::explain::SuggestedCommand;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The faults that need two nodes. A single process is not asked to survive them.
const LINK_FAULTS: [FaultKind; 6] = [
    FaultKind::Partitions,
    FaultKind::Holds,
    FaultKind::Loss,
    FaultKind::Delays,
    FaultKind::Doubles,
    FaultKind::Overtaking,
];

/// The arguments of the command, and what it takes from its environment.
pub(crate) struct Invocation<'a> {
    pub args: &'a args::Check,
    /// The command that replays a file; reports print it.
    pub replay: SuggestedCommand,
    pub presentation: Presentation,
    /// The part of the search that runs here.
    pub shard: Option<Shard>,
    /// The folder with a merged corpus for each target.
    pub corpus: Option<PathBuf>,
    /// The time that the trial of the current target has taken.
    pub time_spent: Duration,
    /// Ends the work early when asked; results so far are kept.
    pub stop: StopFlag,
}

impl<'a> Invocation<'a> {
    pub(super) fn new(args: &'a args::Check, program: &Program, stop: StopFlag) -> Invocation<'a> {
        Invocation {
            args,
            replay: with_judging_options(program.replay(), &args.node_command, &args.limits),
            presentation: Presentation::default(),
            shard: None,
            corpus: None,
            time_spent: Duration::ZERO,
            stop,
        }
    }

    /// The check that searches generated cases. `target` is that of the entry, or its replacement.
    pub(crate) fn search(&self, entry: &Entry, target: &Target) -> Target {
        let args = self.args;
        let mut check = target.0.clone();
        if args.further.coverage {
            check = check.covers(RaftCoverage);
        }
        if let Some(operations) = &args.shape.operations {
            check = check.operations(operations.clone());
        }
        if let Some(faults) = &args.shape.faults {
            check = check.faults(faults.clone());
        }
        let capabilities = check.capabilities();
        let shape = &mut check.subject.shape;
        if let Some(nodes) = &args.shape.nodes {
            (shape.nodes_min, shape.nodes) = (Some(*nodes.start()), *nodes.end());
        }
        let runs_programs = !capabilities.controls_events() || capabilities.starts_programs;
        if args.shape.nodes == Some(1..=1) && runs_programs {
            shape.claim = LINK_FAULTS.into_iter().fold(shape.claim.clone(), Nemesis::without);
        }
        shape.clients = match args.shape.clients {
            Some(Clients::Total(clients)) => clients,
            Some(Clients::PerNode(clients)) => clients * shape.nodes,
            None if args.load.is_steady() => shape.nodes,
            None => shape.clients,
        };
        let Target(mut check) = self.many_cases(&entry.name, &Target(check));
        check.settings.replay_saved_first = true;
        check.settings.aliases.clone_from(&entry.aliases);
        check.settings.invocation.keeps_going = args.keep_going;
        Target(match args.paths {
            Some(bounds) => follow_paths(check, bounds),
            None => check,
        })
    }

    /// The check that runs variations of a scenario, by default `cases` of them. Of the options that describe
    /// generated cases, only `--faults 0` applies.
    pub(crate) fn variations(&self, name: &str, Target(mut check): Target, cases: u64) -> Target {
        if let Some(faults) = self.args.shape.faults.clone().filter(|faults| *faults.end() == 0) {
            check = check.faults(faults);
        }
        let is_unlimited = self.args.cases.is_none() && self.args.seconds.is_none();
        self.many_cases(name, &Target(check)).with_cases(is_unlimited.then_some(cases), None)
    }

    /// The check that runs a scenario as it is written.
    pub(crate) fn scenario(&self, target: &Target, runs: &ReplayRuns) -> Target {
        let mut target = target
            .for_schedule(&self.replay, self.presentation, &self.stop, runs)
            .with_shrink_time(self.args.shrink_seconds)
            .with_limits(&self.args.limits);
        target.0.settings.invocation.page = self.args.outputs.html.file().map(Path::to_owned);
        target.0.settings.save = self.save_folder();
        target
    }

    /// A sentence for each option that has no effect on the configured check.
    pub(crate) fn warnings(&self, Target(check): &Target) -> Vec<String> {
        let (args, mut warnings) = (self.args, Vec::new());
        let wants_faults =
            !args.scenario.vary && args.shape.faults.as_ref().is_some_and(|it| *it.end() > 0);
        if wants_faults && check.subject.shape.claim.kinds().next().is_none() {
            let text = "--faults has no effect without a kind of fault; name one with --nemesis";
            warnings.push(text.to_owned());
        }
        if args.shape.longest_timeout.is_some() && check.subject.recorded.records_measures {
            warnings.push("--longest-timeout has no effect on measurements".to_owned());
        }
        if args.further.sabotage && !check.capabilities().controls_events() {
            warnings.push("--sabotage has no effect outside of the simulator".to_owned());
        }
        warnings
    }

    fn save_folder(&self) -> Option<PathBuf> {
        (!self.args.regressions.no_save).then(|| self.args.regressions.save.clone())
    }

    /// Applies the options that generated cases and variations share.
    fn many_cases(&self, name: &str, target: &Target) -> Target {
        let args = self.args;
        // With a time limit only, the number of cases is unlimited.
        let cases = args.cases.or(args.seconds.map(|_| Effort::NO_LIMIT));
        let Target(mut check) = target
            .for_cases(&self.replay, self.presentation, &self.stop)
            .with_cases(cases, args.seed)
            .with_shrink_time(args.shrink_seconds)
            .with_limits(&args.limits)
            .with_claim(args.shape.nemesis.clone())
            .saving_in(self.save_folder());
        check.subject.recorded.records_measures |= args.further.measure;
        if let Some(time) = args.shape.longest_timeout {
            check = check.longest_timeout(time);
        }
        if let Some(claim) = args.further.available.clone() {
            check = check.availability(claim);
        }
        if args.further.sabotage && check.capabilities().controls_events() {
            check.settings.sabotage = Thoroughness::Full;
        }
        let settings = &mut check.settings;
        settings.invocation.page = args.outputs.html.file().map(Path::to_owned);
        settings.invocation.time_spent = self.time_spent;
        settings.tries_neighbours &= !args.regressions.no_neighbours;
        settings.effort.jobs = args.jobs.unwrap_or_default() as usize;
        settings.effort.time = args.seconds;
        if let Some(shard) = self.shard {
            settings.set_shard(shard);
        }
        if let Some(corpus) = &self.corpus {
            settings.set_shared_corpus(corpus, name);
        }
        Target(check)
    }
}
