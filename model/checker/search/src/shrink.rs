//! Shrinks a failing [`Schedule`]: offers smaller candidates, one at a time, and receives the
//! answer whether each still fails. It knows nothing about simulators or properties.
//!
//! The passes run in rounds until a whole round finds nothing smaller (a fixed point). Every
//! schedule is legal, so a pass need not check anything. Apart from the walk, a pass offers only schedules that are
//! simpler by a measure of its own (fewer steps, fewer nodes, less noise, smaller numbers, a
//! simpler *when*), so the rounds end. A candidate is never offered twice, which makes the last
//! round, the one that shows minimality, cheap.

use schism_core::fault::Nemesis;
use schism_core::schedule::{Action, Schedule, Step};
use schism_history::id::NodeId;
use schism_history::internal::hasher::StableHasher;
use schism_history::time::Time;
use schism_recording::trace::{NoiseFault, StepRecord};
use std::collections::BTreeSet;
use std::hash::{Hash, Hasher};

mod costly;
mod gaps;
mod leaps;
mod loads;
mod merge_faults;
mod programs;
mod remove;
mod simplify_faults;
mod simplify_times;
mod single_fault;

use costly::{
    remove_adjacent_steps, remove_each_step, remove_end, remove_padding, remove_reads,
    remove_requests_and_move_flip, remove_start, remove_unlikely_steps, replace_fault_by_test,
};
use gaps::{close_gaps, cut_long_waits};
pub use leaps::WALK_STEPS_MIN;
use leaps::{leaps, walk};
use loads::replace_requests_by_loads;
use merge_faults::{join_fault_and_end, replace_pair_by_isolation, replace_pair_by_simple_fault};
use programs::{pin_stalls, reduce_program_steps, remove_settings};
pub use remove::remove_only_step;
use remove::{
    fix_times, remove_all_steps, remove_awaited_steps, remove_nodes, remove_pairs, remove_ranges,
    remove_steps_with_fixed_times, replace_request_by_wait, unchain_answers,
};
use simplify_faults::{
    halve_noise, lower_seed, narrow_claim, reduce_fault_numbers, remove_noise,
    replace_noise_by_steps, weaken_fault,
};
use simplify_times::{remove_idle_time, shorten_gap, shorten_load, wait_for_event};
use single_fault::keep_fault_and_test;

/// A schedule with more steps is hard to read, and gets more effort.
pub const READABLE_STEPS_MAX: usize = 6;

/// Searches for the smallest schedule that still fails.
///
/// ```
/// use schism_core::schedule::Schedule;
/// use schism_history::spec::kv::Op;
/// use schism_search::shrink::Shrinker;
///
/// let start: Schedule<Op> =
///     "nodes 3 quiet\n@1ms c0 -> n1 put k1 1\n@2ms heal\n@3ms c0 -> n1 get k1".parse()?;
/// let mut shrinker = Shrinker::new(start);
/// while let Some(candidate) = shrinker.candidate() {
///     // Here any schedule with a get fails.
///     let fails = candidate.to_string().contains("get");
///     shrinker.answer(fails);
/// }
/// assert_eq!(shrinker.best().steps.len(), 1);
/// # Ok::<(), schism_history::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct Shrinker<Op> {
    best: Schedule<Op>,
    candidate: Option<Schedule<Op>>,
    /// The steps of the best schedule that the candidate has, if it comes from [`Offer::Remove`].
    kept: Option<Vec<bool>>,
    pass_set: PassSet,
    /// See [`Spec::simplify`](schism_history::Spec::simplify).
    simplify: fn(&Op) -> Vec<Op>,
    /// Whether the candidate has such a smaller operation.
    simplifies_operation: bool,
    context: PassContext,
    pass: usize,
    cursor: Cursor,
    progress: bool,
    finished: bool,
    answered: BTreeSet<u64>,
    accepted: u64,
    offered: u64,
}

/// The position of a pass in its list of candidates. Each pass defines what the numbers mean.
#[derive(Clone, Copy, Default, Debug)]
struct Cursor {
    size: usize,
    at: usize,
    started: bool,
}

impl Cursor {
    /// Returns the next number below `end`, or `None` after the last.
    fn next_below(&mut self, end: usize) -> Option<usize> {
        (self.at < end).then(|| {
            self.at += 1;
            self.at - 1
        })
    }
}

/// The data that a pass has besides the best schedule.
#[derive(Clone, Default, Debug)]
struct PassContext {
    /// Selects the order in which ranges of steps are removed.
    order: u64,
    /// Number of finished rounds.
    round: u64,
    /// Whether leaps are made; see [`Shrinker::with_leaps`].
    leaps: bool,
    /// The length of a walk, in candidates.
    walk: usize,
    /// The claim of the first schedule. The best schedule may need less.
    claim: Nemesis,
    /// No candidate has fewer nodes.
    nodes_min: u32,
    /// The messages that noise hit in the run of the best schedule; empty if that is unknown.
    noise_hits: Vec<NoiseFault>,
    /// For each step of the best schedule, when it happened and which node it affected; empty if
    /// that is unknown.
    observed_steps: Vec<(Option<Time>, Option<NodeId>)>,
    /// `None` if the failure of the best schedule is unknown.
    failure: Option<FailureSteps>,
    /// For each candidate that has passed, the steps of the best schedule that it lacked.
    passed_without: Vec<Vec<usize>>,
}

impl PassContext {
    /// Updates the positions in `passed_without` for a new best schedule with only some of the steps.
    fn keep_steps(&mut self, keep: &[bool]) {
        let position = |step: usize| keep[..step].iter().filter(|is_kept| **is_kept).count();
        for steps in &mut self.passed_without {
            *steps = steps.iter().filter(|step| keep[**step]).map(|step| position(*step)).collect();
        }
    }
}

/// The part that the steps of a schedule have in its failure.
#[derive(Clone, Debug)]
pub struct FailureSteps {
    /// When the failure was certain.
    pub at: Time,
    /// One for each step.
    pub parts: Vec<Part>,
    /// The stalls of threads in the run.
    pub delays: Vec<schism_core::fault::ThreadDelay>,
}

/// The relation of a step to the operations that a failure names.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Part {
    Named,
    Request {
        is_read: bool,
        has_named_key: bool,
        has_named_client: bool,
    },
    Load,
    /// A fault that has waited for an injection point, and reached it.
    Aimed,
    Ineffective,
    Other,
}

type Pass<Op> = fn(&Schedule<Op>, &PassContext, &mut Cursor) -> Offer<Op>;

/// Which passes a shrinker uses.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum PassSet {
    Simulated,
    Costly,
    RealTime,
    Quick(Stage),
}

/// A part of the quick way to shrink a costly schedule. Each change of a schedule calls for new runs to show that all
/// steps are needed, so that comes last.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stage {
    /// Removes steps. Only a long schedule gets more than one round.
    Remove,
    /// Simplifies faults and times, in one round.
    Simplify,
    /// Removes single steps until each is needed.
    Verify,
}

/// The answer of a pass that is asked for a candidate.
enum Offer<Op> {
    Try(Schedule<Op>),
    /// A candidate with the steps of `keep`. If it passes, some of the `suspects` were needed.
    Remove {
        schedule: Schedule<Op>,
        keep: Vec<bool>,
        suspects: Vec<usize>,
    },
    /// There is no candidate at this position; ask again.
    Skip,
    /// The pass has no more candidates.
    Done,
}

impl<Op> Offer<Op> {
    fn from_option(offer: Option<Schedule<Op>>) -> Offer<Op> {
        offer.map_or(Offer::Skip, Offer::Try)
    }
}

impl<Op: Clone + PartialEq + Hash> Shrinker<Op> {
    /// Passes that are cheap and remove much come first; those that only simplify the text come
    /// last.
    const PASSES: [Pass<Op>; 24] = [
        walk,
        remove_idle_time,
        fix_times,
        remove_noise,
        remove_ranges,
        remove_nodes,
        halve_noise,
        replace_noise_by_steps,
        weaken_fault,
        remove_pairs,
        remove_steps_with_fixed_times,
        join_fault_and_end,
        replace_pair_by_isolation,
        replace_pair_by_simple_fault,
        replace_request_by_wait,
        remove_all_steps,
        lower_seed,
        shorten_gap,
        wait_for_event,
        reduce_fault_numbers,
        shorten_load,
        leaps,
        narrow_claim,
        remove_awaited_steps,
    ];

    /// The passes for schedules that run in real time. The others try many candidates for a text that
    /// is a little simpler, or change random numbers on which such runs do not depend.
    const REAL_TIME_PASSES: [Pass<Op>; 8] = [
        remove_idle_time,
        unchain_answers,
        remove_ranges,
        replace_request_by_wait,
        weaken_fault,
        remove_pairs,
        shorten_gap,
        wait_for_event,
    ];

    /// The passes for simulated runs that take as long as those in real time. They keep the seed, so that
    /// the runs can share their start.
    const COSTLY_PASSES: [Pass<Op>; 21] = [
        remove_idle_time,
        remove_noise,
        keep_fault_and_test,
        unchain_answers,
        remove_end,
        remove_start,
        remove_unlikely_steps,
        pin_stalls,
        remove_requests_and_move_flip,
        replace_request_by_wait,
        remove_ranges,
        weaken_fault,
        remove_pairs,
        replace_fault_by_test,
        remove_settings,
        shorten_load,
        reduce_program_steps,
        shorten_gap,
        wait_for_event,
        narrow_claim,
        remove_awaited_steps,
    ];

    const REMOVE_PASSES: [Pass<Op>; 16] = [
        remove_idle_time,
        remove_noise,
        keep_fault_and_test,
        unchain_answers,
        remove_start,
        remove_padding,
        remove_end,
        remove_start,
        pin_stalls,
        remove_reads,
        cut_long_waits,
        replace_requests_by_loads,
        remove_unlikely_steps,
        remove_requests_and_move_flip,
        replace_request_by_wait,
        remove_adjacent_steps,
    ];
    const SIMPLIFY_PASSES: [Pass<Op>; 9] = [
        keep_fault_and_test,
        replace_fault_by_test,
        pin_stalls,
        close_gaps,
        cut_long_waits,
        shorten_load,
        weaken_fault,
        reduce_program_steps,
        remove_settings,
    ];
    const VERIFY_PASSES: [Pass<Op>; 3] = [narrow_claim, remove_each_step, remove_awaited_steps];

    /// Creates a shrinker that starts from a failing schedule. It removes nodes as long as the
    /// schedule's claim makes sense; see [`Nemesis::smallest_cluster`].
    #[must_use]
    pub fn new(start: Schedule<Op>) -> Shrinker<Op> {
        Shrinker {
            context: PassContext {
                claim: start.claim.clone(),
                nodes_min: start.claim.smallest_cluster(),
                ..PassContext::default()
            },
            best: start,
            candidate: None,
            kept: None,
            pass_set: PassSet::Simulated,
            simplify: |_| Vec::new(),
            simplifies_operation: false,
            pass: 0,
            cursor: Cursor::default(),
            progress: false,
            finished: false,
            answered: BTreeSet::new(),
            accepted: 0,
            offered: 0,
        }
    }

    /// Sets the smallest number of nodes that candidates have. `None` leaves it to the claim.
    #[must_use]
    pub fn with_nodes_min(mut self, nodes: Option<u32>) -> Shrinker<Op> {
        self.context.nodes_min = nodes.unwrap_or(self.context.nodes_min);
        self
    }

    /// Tries only the candidates that are worth a run in real time.
    #[must_use]
    pub fn with_real_time(mut self, is_real_time: bool) -> Shrinker<Op> {
        self.pass_set = if is_real_time { PassSet::RealTime } else { PassSet::Simulated };
        self
    }

    /// Tries only the candidates that are worth a simulated run of large programs.
    #[must_use]
    pub const fn with_costly_runs(mut self) -> Shrinker<Op> {
        self.pass_set = PassSet::Costly;
        self
    }

    /// Tries only the candidates of this stage.
    pub const fn with_stage(mut self, stage: Stage) -> Shrinker<Op> {
        self.pass_set = PassSet::Quick(stage);
        self
    }

    /// Also replaces operations by the smaller ones that `simplify` returns.
    #[must_use]
    pub fn with_simplify(mut self, simplify: fn(&Op) -> Vec<Op>) -> Shrinker<Op> {
        self.simplify = simplify;
        self
    }

    /// Keeps at least this number of nodes.
    #[must_use]
    pub fn keep_nodes(mut self, nodes: u32) -> Shrinker<Op> {
        self.context.nodes_min = self.context.nodes_min.max(nodes);
        self
    }

    /// Removes steps in another order, which may lead to another result. 0 is the usual order.
    #[must_use]
    pub fn with_order(mut self, order: u64) -> Shrinker<Op> {
        self.context.order = order;
        self
    }

    /// Also makes leaps: candidates that remove a step and change something else at once. There are
    /// many of them and few fail, so use this for schedules that are small already.
    #[must_use]
    pub fn with_leaps(mut self) -> Shrinker<Op> {
        self.context.leaps = true;
        self
    }

    /// Begins with a walk of this many candidates, which need not be smaller.
    pub fn with_walk(mut self, length: u64) -> Shrinker<Op> {
        self.context.walk = length as usize;
        self
    }

    /// The smallest schedule known to fail.
    #[must_use]
    pub fn best(&self) -> &Schedule<Op> {
        &self.best
    }

    /// The candidate that waits for an answer, or the best schedule if there is none.
    #[must_use]
    pub fn current(&self) -> &Schedule<Op> {
        self.candidate.as_ref().unwrap_or(&self.best)
    }

    /// Whether a whole round found nothing smaller.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        self.finished
    }

    /// Number of candidates that were offered so far.
    #[must_use]
    pub fn offered(&self) -> u64 {
        self.offered
    }

    /// Number of candidates that still failed.
    #[must_use]
    pub fn accepted(&self) -> u64 {
        self.accepted
    }

    /// Records the run of the best schedule. `hits` are the messages that noise affected, so that
    /// noise can be replaced by steps. `steps` say when each step ran, so that steps can keep their
    /// times when others are removed.
    pub fn record_run(&mut self, hits: &[NoiseFault], steps: &[StepRecord]) {
        hits.clone_into(&mut self.context.noise_hits);
        self.context.observed_steps =
            steps.iter().map(|step| (step.ran_at.map(|at| at.time), step.node)).collect();
    }

    /// Records the failure of the best schedule, so that unrelated steps can be removed first.
    pub fn record_failure(&mut self, failure: FailureSteps) {
        self.context.failure = Some(failure);
    }

    /// The next candidate; the same one until it is answered. `None` at the fixed point.
    pub fn candidate(&mut self) -> Option<&Schedule<Op>> {
        while self.candidate.is_none() && !self.finished {
            let passes: &[Pass<Op>] = match self.pass_set {
                PassSet::Simulated => &Self::PASSES,
                PassSet::Costly => &Self::COSTLY_PASSES,
                PassSet::RealTime => &Self::REAL_TIME_PASSES,
                PassSet::Quick(Stage::Remove) => &Self::REMOVE_PASSES,
                PassSet::Quick(Stage::Simplify) => &Self::SIMPLIFY_PASSES,
                PassSet::Quick(Stage::Verify) => &Self::VERIFY_PASSES,
            };
            let simplifies =
                !matches!(self.pass_set, PassSet::Quick(Stage::Remove | Stage::Verify));
            self.simplifies_operation = self.pass == passes.len();
            let offer = match passes.get(self.pass) {
                Some(pass) => pass(&self.best, &self.context, &mut self.cursor),
                None if simplifies && self.pass == passes.len() => self.simplify_operation(),
                None => {
                    self.next_round();
                    continue;
                }
            };
            match offer {
                Offer::Try(schedule) => self.offer(schedule, None),
                Offer::Remove { schedule, keep, suspects } => {
                    // If the candidate fails, the set ends up empty.
                    self.context.passed_without.push(suspects);
                    self.offer(schedule, Some(keep));
                }
                Offer::Skip => {}
                Offer::Done => {
                    self.pass += 1;
                    self.cursor = Cursor::default();
                    self.context.passed_without.clear();
                }
            }
        }
        self.candidate.as_ref()
    }

    /// Makes a schedule the candidate, unless it was offered before.
    fn offer(&mut self, schedule: Schedule<Op>, kept: Option<Vec<bool>>) {
        let new = self.answered.insert(fingerprint(&schedule));
        if new && schedule != self.best && keeps_expectations(&self.best, &schedule) {
            self.offered += 1;
            let is_exact = |kept: &Vec<bool>| {
                kept.iter().filter(|is_kept| **is_kept).count() == schedule.steps.len()
            };
            self.kept = kept.filter(is_exact);
            self.candidate = Some(schedule);
        }
    }

    /// Takes the answer whether the candidate fails in the same way as the first schedule.
    pub fn answer(&mut self, fails: bool) {
        if let Some(candidate) = self.candidate.take()
            && fails
        {
            self.best = candidate;
            if std::mem::take(&mut self.simplifies_operation) {
                // The new operation has replacements of its own, and a strategy relies on their order.
                self.cursor.size = 0;
            }
            match self.kept.take() {
                Some(kept) => self.context.keep_steps(&kept),
                None => self.context.passed_without.clear(),
            }
            self.context.noise_hits.clear();
            self.context.observed_steps.clear();
            self.context.failure = None;
            self.accepted += 1;
            self.progress = true;
        }
    }

    /// The last pass of a round. `cursor.at` is the step, and `cursor.size` the next replacement of
    /// its operation.
    fn simplify_operation(&mut self) -> Offer<Op> {
        let Cursor { at, size, .. } = self.cursor;
        let Some(step) = self.best.steps.get(at) else { return Offer::Done };
        if let Action::Request { client, to, op } = &step.action
            && let Some(op) = (self.simplify)(op).into_iter().nth(size)
        {
            let mut smaller = self.best.clone();
            smaller.steps[at].action = Action::Request { client: *client, to: to.clone(), op };
            self.cursor.size += 1;
            return Offer::Try(smaller);
        }
        self.cursor = Cursor { at: at + 1, ..Cursor::default() };
        Offer::Skip
    }

    fn next_round(&mut self) {
        let is_last = match self.pass_set {
            PassSet::Quick(Stage::Remove) => self.best.steps.len() <= READABLE_STEPS_MAX,
            other => other == PassSet::Quick(Stage::Simplify),
        };
        self.finished = is_last || !self.progress;
        self.context.round += 1;
        self.progress = false;
        self.pass = 0;
        self.cursor = Cursor::default();
    }
}

fn fingerprint<Op: Hash>(schedule: &Schedule<Op>) -> u64 {
    let mut hasher = StableHasher::default();
    schedule.nodes.hash(&mut hasher);
    schedule.seed.hash(&mut hasher);
    if let Some(noise) = &schedule.noise {
        (noise.seed, noise.rate).hash(&mut hasher);
    }
    schedule.claim.hash(&mut hasher);
    schedule.header.hash(&mut hasher);
    schedule.timing.hash(&mut hasher);
    schedule.steps.hash(&mut hasher);
    hasher.finish()
}

/// Whether the remaining expectations of a smaller schedule still mean the same.
///
/// An expectation depends on the faults up to its end. Without them a healthy system would break
/// it, too: a new leader can be expected only if the old one is gone. So these faults stay as long
/// as the expectation does. Requests, noise, other expectations and later steps may be removed.
pub fn keeps_expectations<Op: Clone + PartialEq>(
    original: &Schedule<Op>,
    smaller: &Schedule<Op>,
) -> bool {
    let Some(horizon) = smaller.steps.iter().filter_map(decision_time).max() else { return true };
    if original.nodes != smaller.nodes || original.timing != smaller.timing {
        return false;
    }
    if original.steps.iter().any(|step| step.when.absolute_time().is_none()) {
        // Some times depend on the previous step, so removing a step could move the others.
        return original.steps == smaller.steps;
    }
    let is_unchanged = |step: &Step<Op>| original.steps.contains(step);
    let early_faults = |schedule: &Schedule<Op>| {
        let is_fault = |step: &&Step<Op>| matches!(step.action, Action::Fault(_));
        let is_early = |step: &&Step<Op>| step.when.absolute_time().is_some_and(|at| at <= horizon);
        schedule.steps.iter().filter(is_fault).filter(is_early).cloned().collect::<Vec<_>>()
    };
    smaller.steps.iter().filter(|step| decision_time(step).is_some()).all(is_unchanged)
        && early_faults(original) == early_faults(smaller)
}

/// The time at which it is certain whether an expectation was met; `None` for other steps. If the
/// schedule does not give it, this is `u64::MAX`.
fn decision_time<Op>(step: &Step<Op>) -> Option<Time> {
    match &step.action {
        Action::Expect(expect) => Some(
            step.when.absolute_time().map_or(Time(u64::MAX), |at| at + expect.window.duration()),
        ),
        _ => None,
    }
}

#[cfg(test)]
mod optimum_tests;
#[cfg(test)]
mod tests;
