//! Rewrites a shrunk schedule so that its steps say what they mean: `@elected isolate leader` instead of
//! `@170ms isolate n2`. Such a schedule is easier to read, and still fails after the timing of the code has changed.
//!
//! The *score* of a schedule is the number of seeds under which it fails. The candidates come from the failing run: a
//! node is replaced by the role that it had, and a time by the event before it.

use super::minimise::Budget;
use crate::engine::execute::{Engine, Purpose, has_failure};
use crate::engine::subject::RunVerdict;
use schism_core::fault::{OLDEST_LEADER, Target};
use schism_core::group::{position_of, split_role};
use schism_core::node::Role;
use schism_core::schedule::{Action, Anchor, Schedule, When, is_role};
use schism_history::history::{Moment, Outcome};
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use schism_history::time::{Time, micros};
use schism_history::verdict::Failure;
use schism_recording::trace::{EventKind, Trace};
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::shrink::remove_only_step;
use schism_simulator::BITS_AFTER_SET_UP;
use std::collections::BTreeMap;
use std::time::Duration;

/// A candidate that passes under its own seed is given up if it passes under this number of others first.
const PASSES_MAX: u64 = 4;

/// The seeds under which a schedule fails.
#[derive(Clone, Copy, Default)]
struct Score {
    failures: u64,
    first: Option<Seed>,
}

/// A schedule with one rewritten step.
struct Candidate {
    schedule: Schedule<AnyOp>,
    /// Whether it names a role or an event in place of a node or a time. An equal score is then enough.
    is_clearer: bool,
}

/// Returns the candidates for the step with this index, from the fully recorded run of a schedule.
type Rewrite = fn(&Schedule<AnyOp>, &Trace<AnyNode>, usize) -> Vec<Candidate>;

/// Looks for the schedule that shows a failure under the most seeds.
pub(crate) struct Generaliser<'a, 'b> {
    engine: &'a Engine,
    failure: &'a Failure,
    budget: &'a mut Budget<'b>,
    /// The number of runs of the budget at which no further candidate is tried.
    last_run: u64,
    seeds: u64,
    best: Schedule<AnyOp>,
    score: u64,
}

impl<'a, 'b> Generaliser<'a, 'b> {
    /// Begins with a schedule that has this failure.
    pub(crate) fn new(
        engine: &'a Engine,
        (best, failure): (Schedule<AnyOp>, &'a Failure),
        budget: &'a mut Budget<'b>,
    ) -> Generaliser<'a, 'b> {
        let (seeds, runs_max) = engine.policy().seeds_and_runs_to_generalise();
        let last_run = budget.runs + runs_max;
        let mut new = Generaliser { engine, failure, budget, last_run, seeds, best, score: 0 };
        new.score = new.score_of(&new.best.clone(), 0, true).unwrap_or_default().failures;
        new
    }

    /// Takes another schedule with the failure if it has a higher score, and returns whether it has.
    pub(crate) fn prefer(&mut self, other: &Schedule<AnyOp>) -> bool {
        if self.is_done() || *other == self.best {
            return false;
        }
        let Some(score) = self.score_of(other, self.score + 1, true) else { return false };
        (self.best, self.score) = (other.clone(), score.failures);
        true
    }

    /// Rewrites the steps. Also returns whether each step of the result is known to be needed.
    pub(crate) fn finish(mut self) -> (Schedule<AnyOp>, bool) {
        let start = self.best.clone();
        let mut trace = None;
        for rewrite in [as_observed as Rewrite, guesses, as_observed] {
            // Later steps come first, so that they move with an earlier one that begins to wait for an event.
            for step in (0..start.steps.len()).rev() {
                while !self.is_done() {
                    let run = trace.get_or_insert_with(|| self.recorded_run());
                    let mut candidates = rewrite(&self.best, run, step).into_iter();
                    if !candidates.any(|candidate| self.try_candidate(candidate)) {
                        break;
                    }
                    trace = None;
                }
            }
        }
        let is_minimal = self.best == start || self.remove_needless_steps();
        (self.best, is_minimal)
    }

    fn is_done(&self) -> bool {
        self.score == self.seeds || self.budget.runs >= self.last_run || self.budget.is_spent()
    }

    fn recorded_run(&self) -> Trace<AnyNode> {
        let (engine, recording) = (self.engine, self.engine.subject.full_recording());
        match engine.kept_failure(&self.best, Some(self.failure)) {
            Some((_, trace)) if trace.recording.events => trace,
            _ => engine.subject.run(&self.best, recording),
        }
    }

    fn try_candidate(&mut self, Candidate { mut schedule, is_clearer }: Candidate) -> bool {
        if self.is_done() {
            return false;
        }
        let fails_as_it_is = self.fails(&schedule);
        if !fails_as_it_is && self.engine.policy().has_few_reruns {
            return false;
        }
        let needed = self.score + u64::from(!(is_clearer && fails_as_it_is));
        let Some(score) = self.score_of(&schedule, needed, fails_as_it_is) else { return false };
        schedule.seed = score.first.filter(|_| !fails_as_it_is).unwrap_or(schedule.seed);
        (self.best, self.score) = (schedule, score.failures);
        true
    }

    /// `None` as soon as the score cannot reach `needed`, or if the budget is spent.
    fn score_of(
        &mut self,
        schedule: &Schedule<AnyOp>,
        needed: u64,
        has_failed: bool,
    ) -> Option<Score> {
        // Programs get another set-up with each seed, because that decides who leads.
        let spacing = if self.engine.policy().shares_set_ups { BITS_AFTER_SET_UP + 1 } else { 1 };
        let (mut other, mut score) = (schedule.clone(), Score::default());
        for number in 0..self.seeds {
            let is_hopeless = !has_failed && score.failures == 0 && number >= PASSES_MAX;
            if is_hopeless
                || score.failures + self.seeds - number < needed
                || self.budget.is_spent()
            {
                return None;
            }
            other.seed = Seed(number * spacing);
            if self.has_failure(&self.engine.subject.run_and_judge(&other).1) {
                score.failures += 1;
                score.first.get_or_insert(other.seed);
            }
        }
        (score.failures >= needed).then_some(score)
    }

    /// Runs a schedule that may be the one to report.
    fn fails(&mut self, schedule: &Schedule<AnyOp>) -> bool {
        !self.engine.has_passed(schedule, self.failure)
            && self.has_failure(&self.engine.run(schedule, Purpose::Candidate(self.failure)).1)
    }

    /// Counts a run, too.
    fn has_failure(&mut self, verdict: &RunVerdict) -> bool {
        self.budget.count_run();
        has_failure(verdict, self.failure)
    }

    /// A step may have served only to make a node the leader. Returns whether all steps were tried.
    fn remove_needless_steps(&mut self) -> bool {
        let mut step = 0;
        while step < self.best.steps.len() && !self.budget.is_spent() {
            let mut candidates =
                vec![self.best.without_step(step), remove_only_step(&self.best, step)];
            candidates.dedup();
            if let Some(smaller) = candidates.into_iter().find(|it| self.fails(it)) {
                (self.best, step) = (smaller, 0);
            } else {
                step += 1;
            }
        }
        step == self.best.steps.len()
    }
}

/// Names the observed roles and events in all steps at once, or else only the roles, if the schedule then still fails.
/// It tries no other seeds, since each would have to form a new cluster.
pub(super) fn rewrite_at_once(
    engine: &Engine,
    best: Schedule<AnyOp>,
    failure: &Failure,
    budget: &mut Budget<'_>,
) -> Schedule<AnyOp> {
    let kept = engine.kept_failure(&best, Some(failure)).filter(|_| !best.has_expectations());
    let Some((_, trace)) = kept else { return best };
    let (mut with_roles, mut with_both) = (best.clone(), best.clone());
    for (index, old) in best.steps.iter().enumerate() {
        let candidates = as_observed(&best, &trace, index);
        let mut clearer =
            candidates.iter().filter(|it| it.is_clearer).map(|it| &it.schedule.steps[index]);
        let action = &clearer.clone().find(|new| new.action != old.action).unwrap_or(old).action;
        with_roles.steps[index].action = action.clone();
        with_both.steps[index].action = action.clone();
        with_both.steps[index].when = clearer.find(|new| new.when != old.when).unwrap_or(old).when;
    }
    let fails = |schedule: &Schedule<AnyOp>| {
        if *schedule == best || budget.is_spent() || engine.has_passed(schedule, failure) {
            return false;
        }
        budget.count_run();
        has_failure(&engine.run(schedule, Purpose::Candidate(failure)).1, failure)
    };
    [with_both, with_roles].into_iter().find(fails).unwrap_or(best)
}

/// The candidates in which a step has about the same time and the same nodes as in the run.
fn as_observed(best: &Schedule<AnyOp>, trace: &Trace<AnyNode>, step: usize) -> Vec<Candidate> {
    let Some(at) = trace.steps[step].ran_at else { return Vec::new() };
    let mut candidates = Vec::new();
    let roles = roles_at(trace, at);
    for (index, target) in best.steps[step].action.targets().into_iter().enumerate() {
        let with_role = |role: Target| {
            let mut schedule = best.clone();
            *schedule.steps[step].action.targets_mut()[index] = role;
            Candidate { schedule, is_clearer: true }
        };
        // A node has roles in several groups, and the step may name one that does not matter.
        let (holder, is_clearer) = match target {
            Target::Node(node) => (Some(*node), true),
            Target::Role(word) => (
                trace.steps[step].node.filter(|_| index == 0),
                split_role(word).1.and_then(position_of).is_some(),
            ),
        };
        let in_groups =
            holder.into_iter().flat_map(|node| trace.remarks.groups.roles_for(node, at));
        let others = in_groups.filter(|role| role != target);
        candidates.extend(others.map(|role| Candidate { is_clearer, ..with_role(role) }));
        let Target::Node(node) = target else { continue };
        let Some(own) = roles.get(node) else { continue };
        let is_deposed = own.leads() && roles.values().any(|it| it.leads() && it.term > own.term);
        let role = if is_deposed { OLDEST_LEADER } else { own.name };
        // In the text of a schedule, the role of a target file stands for a fixed node.
        let is_telling = roles.values().any(|other| other.name != role)
            && best.claim.nodes_called(role).is_empty();
        if is_telling && is_role(role) {
            candidates.push(with_role(Target::Role(role.to_owned())));
        }
    }
    let times = observed_times(best, trace, (step, at)).into_iter();
    candidates
        .extend(times.filter_map(|(when, is_clearer)| with_when(best, step, when, is_clearer)));
    candidates
}

/// Other ways to say when a step ran, each with whether it is clearer.
fn observed_times(
    best: &Schedule<AnyOp>,
    trace: &Trace<AnyNode>,
    (step, at): (usize, Moment),
) -> Vec<(When, bool)> {
    let before = step.checked_sub(1).map_or(Some(Moment::default()), |it| trace.steps[it].ran_at);
    let Some(before) = before.filter(|before| *before <= at) else { return Vec::new() };
    let is_fixed = match best.steps[step].when {
        When::On(Anchor::Elected(Some(_)), delay) => {
            return vec![(When::On(Anchor::Elected(None), delay), true)];
        }
        When::On(..) | When::At(Time::ZERO) | When::After(Duration::ZERO) => return Vec::new(),
        When::At(_) => true,
        When::After(_) => false,
    };
    let is_between = |moment: &Moment| (before..at).contains(moment);
    let election = match best.awaited_group(step) {
        Some(group) => trace.remarks.groups.elections(group).find(is_between),
        None => elections(trace).find(is_between),
    };
    let operations = trace.history.operations.iter();
    let acked = operations.filter(|it| matches!(it.outcome, Outcome::Ok(_)) && it.completed < at);
    let acked = acked.filter_map(|it| Some((it.completed, it.step.filter(|it| *it < step)?)));
    let acked = acked.filter(|(_, request)| is_request(best, *request)).max();
    let events = election.map(|moment| (Anchor::Elected(None), moment)).into_iter();
    let events = events.chain(acked.map(|(moment, request)| (Anchor::Acked(request), moment)));
    let mut times = Vec::new();
    for (anchor, moment) in events {
        let millis = at.time.since(moment.time.max(before.time)).as_millis() as u64;
        let mut delays = vec![0, millis.next_multiple_of(10), millis];
        delays.dedup();
        let when = |delay| (When::On(anchor, Duration::from_millis(delay)), is_fixed || delay == 0);
        times.extend(delays.into_iter().map(when));
    }
    // A delay differs from a fixed time only after a step that can move.
    let may_move = elections(trace).next().is_some()
        || best.steps[..step].iter().any(|earlier| earlier.when.absolute_time().is_none());
    if is_fixed && step > 0 && may_move {
        let gap = at.time.since(before.time);
        let round = Duration::from_millis(micros(gap).div_ceil(1_000));
        times.extend((round != gap).then_some((When::After(round), true)));
        times.push((When::After(gap), true));
    }
    times
}

/// The candidates in which a step comes later. Shrinking leaves gaps that are just long enough for one seed.
fn guesses(best: &Schedule<AnyOp>, trace: &Trace<AnyNode>, step: usize) -> Vec<Candidate> {
    let longer = |delay: Duration| {
        Duration::from_millis((2 * delay.as_millis() as u64).next_multiple_of(10))
    };
    let elected = elections(trace).next().map(|_| When::On(Anchor::Elected(None), Duration::ZERO));
    let times = match best.steps[step].when {
        When::At(time) => [elected, Some(When::At(Time::ZERO + longer(time.since(Time::ZERO))))],
        When::After(delay) => {
            [elected.filter(|_| !delay.is_zero()), Some(When::After(longer(delay)))]
        }
        When::On(anchor, delay) => [None, Some(When::On(anchor, longer(delay)))],
    };
    times.into_iter().filter_map(|when| with_when(best, step, when?, false)).collect()
}

/// `None` if the step has this time already.
fn with_when(
    best: &Schedule<AnyOp>,
    step: usize,
    when: When,
    is_clearer: bool,
) -> Option<Candidate> {
    let mut schedule = best.clone();
    let old = std::mem::replace(&mut schedule.steps[step].when, when);
    (old != when).then_some(Candidate { schedule, is_clearer })
}

fn is_request(schedule: &Schedule<AnyOp>, step: usize) -> bool {
    matches!(schedule.steps[step].action, Action::Request { .. })
}

fn elections(trace: &Trace<AnyNode>) -> impl Iterator<Item = Moment> {
    let events = trace.events.iter();
    events.filter(|it| matches!(it.kind, EventKind::Role(role) if role.leads())).map(|it| it.at)
}

/// The role of each node that is up at this moment.
fn roles_at(trace: &Trace<AnyNode>, at: Moment) -> BTreeMap<NodeId, Role> {
    let mut roles = BTreeMap::new();
    for event in trace.events.iter().take_while(|event| event.at < at) {
        match (&event.kind, event.node) {
            (EventKind::Up(_), Some(node)) => _ = roles.insert(node, Role::NONE),
            (EventKind::Role(role), Some(node)) => _ = roles.insert(node, *role),
            (EventKind::Down(_), Some(node)) => _ = roles.remove(&node),
            _ => {}
        }
    }
    roles
}
