//! Finds out what the cases for a target file may contain, and which settings their clusters get.

use super::Engine;
use super::cases::PROGRAMS_SETTLE;
use super::subject::{RunVerdict, Subject};
use crate::any_node::AnyOp;
use crate::campaign::is_cancelled;
use crate::fault::{Fault, Target};
use crate::generate::episodes::Scales;
use crate::generate::whole_system::SystemParts;
use crate::generate::{Focus, Routing};
use crate::history::Outcome;
use crate::id::{ClientId, NodeId};
use crate::node::Node;
use crate::schedule::{Action, Schedule, Step, Timing, When};
use crate::seed::Seed;
use crate::sighting::Sighting;
use crate::simulator::{BITS_AFTER_SET_UP, Recording};
use crate::time::Time;
use crate::trace::{End, Trace};
use std::mem::discriminant;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

/// The sizes of values that a trial writes, in this order.
const TRIED_SIZES: [u32; 3] = [1_000, 100_000, Fault::VALUE_SIZE_MAX];
/// Cases before the first number have the first value of each setting, and those before the second have the last.
const SETTINGS_FROM: [u64; 2] = [6, 48];

/// Tells a search about the programs of a target file, and lets it see which code they run.
#[doc(hidden)]
pub trait Watcher: Send + Sync {
    /// The facts that the target file states.
    fn traits(&self) -> ProgramTraits;

    /// A digest of the keys of the target file.
    fn target_digest(&self) -> u64;

    /// Lets later runs report the places that they reach in the program of the nodes. `None` if that is impossible.
    fn add_probes(&self) -> Option<WatchedCode>;

    /// Lets runs no longer report these places.
    fn remove_probes(&self, places: &[u32]);

    /// Lets later runs report no place.
    fn end_probes(&self);

    /// Whether the next run has probes.
    fn has_probes(&self) -> bool;

    /// Calls `differs`, whose runs have no probes. If it returns `true`, no later run has probes or stalls.
    fn try_without_probes(&self, differs: &mut dyn FnMut() -> bool);

    /// Whether probes have changed the result of a run, as they do if a program checks its own code.
    fn notices_probes(&self) -> bool;

    /// Describes the real files that the runs so far have used.
    fn describe_used_files(&self) -> Vec<u8>;

    /// Returns whether all files of such a description are unchanged. They then count as used.
    fn adopt_used_files(&self, description: &[u8]) -> bool;
}

/// The facts about a system that shape its cases.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct ProgramTraits {
    /// The numbers of operations and faults unless the user has chosen others.
    pub usual_sizes: [RangeInclusive<u32>; 2],
    /// The largest size of a value; `None` if a trial is to find it.
    pub value_size_max: Option<u32>,
    /// Maximum number of requests that may wait for an answer.
    pub open_requests_max: u32,
    /// The name of each setting that a command uses, and its values.
    pub settings: Vec<(String, Vec<String>)>,
    /// Whether a run without steps asks the nodes for their metrics.
    pub has_metrics: bool,
    /// Its roles and tests.
    pub parts: SystemParts,
}

/// The program whose code is watched.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct WatchedCode {
    /// The name of its file.
    pub program: String,
    /// The place at which each of its functions starts, and the function's area.
    pub functions: Vec<(u32, String)>,
}

impl<N: Node> Subject<N> {
    /// Calls `run`. If that goes wrong in a run with probes, the result is that of a second run without them.
    pub(super) fn rule_out_probes(
        &self,
        run: impl Fn() -> (Trace<N>, RunVerdict),
    ) -> (Trace<N>, RunVerdict) {
        let watcher = self.active_runner().watcher().filter(|watcher| watcher.has_probes());
        let mut result = run();
        let has_gone_wrong = matches!(result.1, RunVerdict::Broken(_))
            || matches!(result.0.end, End::Unreliable { .. });
        if let Some(watcher) = watcher.filter(|_| has_gone_wrong && !is_cancelled()) {
            watcher.try_without_probes(&mut || {
                let second = run();
                let differs = !is_cancelled()
                    && match (&result.1, &second.1) {
                        (RunVerdict::Broken(one), RunVerdict::Broken(two)) => {
                            one.failure != two.failure
                        }
                        (one, two) => discriminant(one) != discriminant(two),
                    };
                if differs {
                    result = second;
                }
                differs
            });
        }
        result
    }
}

impl Engine {
    /// The watcher, unless the user has chosen the cases or their size.
    pub(super) fn watcher(&self) -> Option<Arc<dyn Watcher>> {
        let (watcher, shape) = (self.runner().watcher()?, &self.subject.shape);
        let has_usual_sizes =
            watcher.traits().usual_sizes == [shape.operations.clone(), shape.faults.clone()];
        let has_one_size = shape.nodes_min.is_none_or(|nodes| nodes == shape.nodes);
        (self.searches_simulated_programs() && has_usual_sizes && has_one_size).then_some(watcher)
    }

    /// Also returns the sightings of the trials. With `has_probes` there is one in any case: a snapshot that is taken
    /// while most probes are left makes each later case meet them.
    pub(super) fn find_scales(
        &self,
        watcher: &dyn Watcher,
        has_probes: bool,
    ) -> (Scales, Vec<Sighting>) {
        let shape = &self.subject.shape;
        let known = self.with_case_source(|source| Scales::new(source, shape, self.timeouts()));
        let traits = watcher.traits();
        let mut sizes = if traits.value_size_max.is_some() { &[][..] } else { &TRIED_SIZES };
        let (mut sightings, mut value_size_max) = (Vec::new(), traits.value_size_max.unwrap_or(0));
        if has_probes && traits.has_metrics {
            // Only a run without steps reads metrics, and the first one had no probes. This one has another seed, so
            // that it leaves no snapshot with all probes.
            let seed = Seed(BITS_AFTER_SET_UP + 1);
            let quiet = Schedule { seed, timing: shape.timing, ..Schedule::new(shape.nodes) };
            sightings = self.subject.run(&quiet, Recording::default()).remarks.sightings;
        }
        let mut needs_trial = has_probes || !sizes.is_empty();
        while needs_trial {
            let (trace, verdict) =
                self.subject.run_and_judge(&self.trial_of_sizes(known.focus, sizes));
            let operations = trace.history.operations.iter().filter(|it| it.step.is_some());
            let stored =
                operations.take_while(|it| matches!(it.outcome, Outcome::Ok(_))).count() / 2;
            sightings.extend(trace.remarks.sightings);
            let has_passed = matches!(verdict, RunVerdict::Held);
            sizes = &sizes[..stored.min(sizes.len().saturating_sub(usize::from(!has_passed)))];
            value_size_max =
                sizes.last().filter(|_| has_passed).map_or(value_size_max, |size| *size);
            needs_trial = !has_passed && !sizes.is_empty();
        }
        let scales = Scales {
            start: Time::ZERO + self.settings.warm_up,
            value_size_max,
            open_requests_max: traits.open_requests_max,
            has_stalls: watcher.has_probes(),
            ..known
        };
        (scales, sightings)
    }

    /// Writes and reads a value of each size.
    fn trial_of_sizes(&self, focus: Focus, sizes: &[u32]) -> Schedule<AnyOp> {
        let shape = &self.subject.shape;
        let role = focus.main_role.filter(|_| focus.routing == Routing::MainRole);
        let server = shape.claim.named_nodes.iter().position(|node| node.serves_clients);
        let server = NodeId::from_index(server.unwrap_or(0));
        let to = role.map_or(server.into(), |role| Target::Role(role.to_owned()));
        let mut actions = Vec::new();
        for (key, &bytes) in (1..).zip(sizes) {
            actions.push(Action::Fault(Fault::PadValues { bytes }));
            let ops = [format!("put k{key} {key}"), format!("get k{key}")].into_iter();
            let ops = ops.filter_map(|op| (self.subject.operations.parse)(&op).ok());
            actions.extend(ops.map(|op| Action::Request {
                client: ClientId(0),
                to: to.clone(),
                op,
            }));
        }
        actions.push(Action::Fault(Fault::PadValues { bytes: 0 }));
        let steps =
            actions.into_iter().map(|action| Step { when: When::After(Duration::ZERO), action });
        Schedule { timing: shape.timing, steps: steps.collect(), ..Schedule::new(shape.nodes) }
    }

    /// All walks have the same times in their headers, so that they can share a snapshot.
    pub(super) fn timing_of_walks(&self) -> Timing {
        let mut timing = self.subject.shape.timing;
        if !self.subject.has_chosen_settle() {
            // A node that backs off may try again only after as much time as a fault has lasted.
            let longest = self.timeouts().longest().unwrap_or_default();
            let needed = Duration::from_secs((self.timeouts().settle() + longest * 8).as_secs());
            timing.settle = timing.settle.max(PROGRAMS_SETTLE).max(needed);
        }
        timing
    }

    /// A digest of the set-up of a new case, and the settings that differ from their first values.
    pub(super) fn cluster_of(
        &self,
        watcher: &dyn Watcher,
        base: Seed,
        number: u64,
    ) -> (u64, Vec<(String, String)>) {
        let batch = Engine::batch_seed(base, number);
        let mut draws = batch.draws();
        let mut settings = Vec::new();
        for (name, mut values) in watcher.traits().settings {
            let index = match SETTINGS_FROM.iter().filter(|first| number >= **first).count() {
                0 => 0,
                1 => values.len() - 1,
                _ => draws.below(values.len() as u64) as usize,
            };
            settings.extend((index > 0).then(|| (name, values.swap_remove(index))));
        }
        (batch.fork_by_hash(&settings).0, settings)
    }
}
