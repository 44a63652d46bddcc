//! Writes the options that several commands share into a check, so that later code needs only the check.

use crate::args::{Limits, NodeCommand, SimilarSchedules};
use crate::run_store::Presentation;
use crate::target::Target;
use schism::seed::Seed;
use schism_core::campaign::{ReplayRuns, StopFlag};
use schism_core::fault::Nemesis;
use schism_core::quote;
use schism_properties::judge::MetricWithinLimit;
use schism_properties::judge::refines::Refines;
use schism_protocols::{InSync, Raft};
use schism_report::explain::SuggestedCommand;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Number of similar schedules, unless the nodes are programs.
const SIMILAR_CASES: u64 = 10_000;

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

impl Target {
    /// A copy whose reports suggest the command `replay`, and that ends its work when `stop` asks.
    fn for_command(
        &self,
        replay: &SuggestedCommand,
        presentation: Presentation,
        stop: &StopFlag,
    ) -> Target {
        let mut target = Target(self.0.clone());
        let settings = &mut target.0.settings;
        settings.invocation.command = Some(replay.clone());
        settings.invocation.page = None;
        settings.stop = stop.clone();
        presentation.apply_to(settings);
        target
    }

    /// A copy that runs one schedule as often as `runs` says.
    pub(crate) fn for_schedule(
        &self,
        replay: &SuggestedCommand,
        presentation: Presentation,
        stop: &StopFlag,
        runs: &ReplayRuns,
    ) -> Target {
        let mut target = self.for_command(replay, presentation, stop);
        target.0.settings.invocation.replay_runs = runs.clone();
        target
    }

    /// A copy that runs many cases. Unlike a test, it saves nothing and runs no saved failure until it is told to.
    pub(crate) fn for_cases(
        &self,
        replay: &SuggestedCommand,
        presentation: Presentation,
        stop: &StopFlag,
    ) -> Target {
        let mut target = self.for_command(replay, presentation, stop);
        let settings = &mut target.0.settings;
        settings.replay = None;
        settings.replay_saved_first = false;
        settings.effort.time = None;
        settings.effort.jobs = 0;
        target.saving_in(None)
    }

    /// A copy that runs schedules near a saved failure.
    pub(crate) fn for_similar(
        &self,
        args: &SimilarSchedules,
        is_system: bool,
        (replay, presentation): (&SuggestedCommand, Presentation),
        stop: &StopFlag,
    ) -> Target {
        let cases = args.cases.or(self.max_cases().filter(|_| is_system)).unwrap_or(SIMILAR_CASES);
        let mut target = self
            .for_cases(replay, presentation, stop)
            .with_cases(Some(cases), args.seed)
            .with_shrink_time(args.shrink_seconds)
            .with_limits(&args.limits)
            .with_claim(None);
        target.0.settings.effort.jobs = args.jobs.unwrap_or_default() as usize;
        target.0.settings.show_reruns();
        target
    }

    /// An option that is `None` leaves the check as it is.
    pub(crate) fn with_cases(mut self, cases: Option<u64>, seed: Option<u64>) -> Target {
        let settings = &mut self.0.settings;
        settings.effort.cases = cases.unwrap_or(settings.effort.cases);
        settings.invocation.has_chosen_cases |= cases.is_some();
        settings.seed = seed.map(Seed).or(settings.seed);
        self
    }

    pub(crate) fn with_shrink_time(mut self, time: Option<Duration>) -> Target {
        self.0.settings.shrink_time_max = time.or(self.0.settings.shrink_time_max);
        self
    }

    /// Replaces the fault model if there is a `claim`.
    pub(crate) fn with_claim(mut self, claim: Option<Nemesis>) -> Target {
        let shape = &mut self.0.subject.shape;
        if let Some(claim) = claim {
            shape.claim = claim;
        }
        if *shape.faults.end() == 0 {
            // Without faults in the schedules, claim none. Otherwise the check would report that
            // none of the claimed ones took effect.
            shape.claim = shape.claim.without_faults();
        }
        self
    }

    /// With a folder for failures, the results of costly runs are kept too.
    pub(crate) fn saving_in(mut self, folder: Option<PathBuf>) -> Target {
        self.0.settings.invocation.has_cache = folder.is_some();
        self.0.settings.save = folder;
        self
    }

    /// Adds limits for metrics, and the comparison with a model.
    pub(crate) fn with_limits(mut self, limits: &Limits) -> Target {
        let subject = &mut self.0.subject;
        match limits.refines {
            Some(RefinementModel::Raft) => subject.add_for_clients(Arc::new(Refines::new(Raft))),
            Some(RefinementModel::InSync) => {
                subject.add_for_clients(Arc::new(Refines::new(InSync)));
            }
            None => {}
        }
        for limit in &limits.within {
            subject.add(Arc::new(MetricWithinLimit::new(*limit)));
        }
        self
    }
}

/// The options `--within` and `--refines` as text, for the replay command in a report. Without them
/// the replay would not show the failure.
pub(crate) fn limit_arguments(limits: &Limits) -> String {
    limit_words(limits).iter().map(|word| format!(" {}", quote::shell(word))).collect()
}

fn limit_words(limits: &Limits) -> Vec<String> {
    let within = limits.within.iter().map(|limit| ["--within".to_owned(), limit.to_string()]);
    let refines = limits.refines.map(|model| ["--refines", model.name()].map(str::to_owned));
    within.chain(refines).flatten().collect()
}

/// Adds the options that a replay needs to judge a run as this command does.
pub(crate) fn with_judging_options(
    replay: SuggestedCommand,
    nodes: &NodeCommand,
    limits: &Limits,
) -> SuggestedCommand {
    replay.with_shell_words(&nodes.time.argument()).with_arguments(limit_words(limits))
}
