//! A breadth-first model checker: visits every reachable state of an abstract model, and reports
//! which properties hold.
//!
//! The search goes level by level, so each counterexample is a shortest one. The counts, the depth
//! and the paths are the same for any number of threads.

mod breadth_first;
mod fingerprint;
mod liveness;
mod state_buffer;
#[cfg(test)]
mod tests;
mod visited_states;

pub use liveness::{
    Fairness, LivenessProperty, LivenessResult, check_liveness, check_liveness_while,
};
pub use state_buffer::Packing;

use std::hash::Hash;
use std::time::{Duration, Instant};

use breadth_first::{Search, SearchModel};
use schism_core::campaign::StopFlag;
use stateright::{Expectation, Model};

/// Returns the smallest image of a state under all renamings of nodes.
pub type Canonicalize<S> = fn(&S) -> S;

/// The name of each property with its finding.
pub type PropertyResults<S, A> = Vec<(&'static str, PropertyResult<S, A>)>;

/// Why an exploration ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ExplorationEnd {
    /// Every reachable state was visited.
    Complete,
    /// An `always` property is violated. The batch in which this was found was completed.
    PropertyViolated,
    /// The time limit was reached.
    TimeLimit,
    /// The maximum number of states was exceeded.
    StateLimit,
    /// The maximum number of levels was reached.
    LevelLimit,
    /// The caller stopped it.
    Stopped,
}

/// The finding of an exploration about one property.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PropertyResult<S, A> {
    /// An `always` property holds in every reachable state.
    Holds,
    /// An `always` property is violated: a shortest path to such a state.
    Violated(Path<S, A>),
    /// A `sometimes` property is satisfied: a shortest path to such a state.
    Reached(Path<S, A>),
    /// No reachable state satisfies a `sometimes` property.
    Unreachable,
    /// The search ended before the answer was known.
    Unknown,
    /// `eventually` properties are not checked: single states don't show whether a path avoids the
    /// goal forever.
    NotChecked,
}

/// A path through a model, from an initial state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Path<S, A> {
    /// The initial state.
    pub start: S,
    /// Each action with the state that it leads to.
    pub steps: Vec<(A, S)>,
}

impl<S, A> Path<S, A> {
    /// The last state of the path.
    #[must_use]
    pub fn last(&self) -> &S {
        self.steps.last().map_or(&self.start, |(_, state)| state)
    }
}

impl<S, A: PartialEq> Path<S, A> {
    /// The path as Stateright's Explorer writes it: the index of the initial state, then that of
    /// each action among those that were possible. Panics if `model` does not have this path.
    #[must_use]
    pub fn action_indices<M: Model<State = S, Action = A>>(&self, model: &M) -> Vec<usize>
    where
        S: PartialEq,
    {
        let start = model.init_states().iter().position(|state| *state == self.start);
        let mut places = vec![start.expect("a path begins with an initial state")];
        let mut from = &self.start;
        for (action, after) in &self.steps {
            let mut actions = Vec::new();
            model.actions(from, &mut actions);
            let place = actions.iter().position(|other| other == action);
            places.push(place.expect("a step of a path is possible"));
            from = after;
        }
        places
    }
}

/// The progress of an exploration.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Progress {
    /// Number of generated states, including those that were already known.
    pub generated: u64,
    /// Number of distinct states.
    pub distinct: u64,
    /// The level that is being expanded. The initial states are level 1.
    pub depth: u64,
    /// Number of states that wait to be expanded.
    pub frontier: u64,
    /// Bytes held by the table and the frontier, without heap memory that states point to.
    pub memory: u64,
    /// Elapsed real time.
    pub time: Duration,
}

/// The result of an exploration.
#[derive(Clone, PartialEq, Debug)]
pub struct Exploration<S, A> {
    /// The final counts. Its `memory` is the maximum over all batches.
    pub progress: Progress,
    /// Why the exploration ended.
    pub end: ExplorationEnd,
    /// The finding for each property, in the model's order.
    pub findings: PropertyResults<S, A>,
}

/// Configures an exploration; [`ExploreBuilder::run`] starts it.
///
/// The model must be deterministic: a state always has the same actions in the same order, and an
/// action always leads to the same next state.
pub struct ExploreBuilder<M: Model> {
    model: M,
    jobs: usize,
    time: Option<Duration>,
    states_max: Option<u64>,
    levels_max: Option<u64>,
    canonicalize: Option<Canonicalize<M::State>>,
    packing: Option<Packing<M::State>>,
    stop: StopFlag,
}

/// Explores `model`. By default this uses all cores and visits every reachable state.
pub fn explore<M: Model>(model: M) -> ExploreBuilder<M> {
    let stop = StopFlag::default();
    let (time, states_max, levels_max, canonicalize, packing) = (None, None, None, None, None);
    ExploreBuilder { model, jobs: 0, time, states_max, levels_max, canonicalize, packing, stop }
}

impl<M: Model> ExploreBuilder<M> {
    /// Sets the number of worker threads; 0 uses all cores.
    #[must_use]
    pub fn jobs(mut self, jobs: usize) -> ExploreBuilder<M> {
        self.jobs = jobs;
        self
    }

    /// Ends the search after this much real time. Properties that are not decided by then are
    /// [`PropertyResult::Unknown`].
    #[must_use]
    pub fn time(mut self, time: Duration) -> ExploreBuilder<M> {
        self.time = Some(time);
        self
    }

    /// Ends the search after the batch in which the number of distinct states exceeds `states`.
    #[must_use]
    pub fn states_max(mut self, states: u64) -> ExploreBuilder<M> {
        self.states_max = Some(states);
        self
    }

    /// Limits the number of levels. States of the last level are counted, but neither expanded nor
    /// checked. All states that are nearer to the start are visited.
    #[must_use]
    pub fn levels_max(mut self, levels: u64) -> ExploreBuilder<M> {
        self.levels_max = Some(levels);
        self
    }

    /// Lets the caller end the search: it stops after the current batch.
    #[must_use]
    pub fn stop(mut self, stop: &StopFlag) -> ExploreBuilder<M> {
        self.stop = stop.clone();
        self
    }

    /// Visits only one of all states that differ in nothing but the names of nodes. `canonicalize`
    /// must return the smallest image of a state under every renaming, and the model and its
    /// properties must treat renamed states alike.
    #[must_use]
    pub fn symmetry(mut self, canonicalize: Canonicalize<M::State>) -> ExploreBuilder<M> {
        self.canonicalize = Some(canonicalize);
        self
    }

    /// Packs waiting states into bytes. This takes less memory, and is faster for large states with
    /// little information. The findings don't change.
    #[must_use]
    pub fn packed(mut self, packing: Packing<M::State>) -> ExploreBuilder<M> {
        self.packing = Some(packing);
        self
    }
}

impl<M> ExploreBuilder<M>
where
    M: Model + Sync,
    M::State: Clone + Hash + Send + Sync,
{
    /// Runs the exploration, and calls `progress` after each batch of states.
    pub fn run(&self, progress: &mut dyn FnMut(&Progress)) -> Exploration<M::State, M::Action> {
        let started = now();
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        let jobs = if self.jobs == 0 { cores } else { self.jobs };
        let search_model =
            SearchModel { model: &self.model, canonical: self.canonicalize, packing: self.packing };
        let mut search = Search::new(search_model, jobs);
        search.level_limit = self.levels_max;
        let mut memory_max = search.bytes();
        let end = loop {
            if self.levels_max.is_some_and(|most| search.depth >= most) && search.frontier() > 0 {
                break ExplorationEnd::LevelLimit;
            }
            if !search.expand_batch() {
                break ExplorationEnd::Complete;
            }
            memory_max = memory_max.max(search.bytes());
            progress(&current_progress(&search, started));
            if search.has_violation() {
                break ExplorationEnd::PropertyViolated;
            }
            if self.stop.is_requested() {
                break ExplorationEnd::Stopped;
            }
            if self.time.is_some_and(|time| started.elapsed() >= time) {
                break ExplorationEnd::TimeLimit;
            }
            if self.states_max.is_some_and(|most| search.visited.len() > most) {
                break ExplorationEnd::StateLimit;
            }
        };
        let findings = findings(&search, end);
        let progress = Progress { memory: memory_max, ..current_progress(&search, started) };
        Exploration { progress, end, findings }
    }
}

#[expect(clippy::disallowed_methods, reason = "an exploration has a budget in real time")]
fn now() -> Instant {
    Instant::now()
}

fn current_progress<M>(search: &Search<'_, M>, started: Instant) -> Progress
where
    M: Model + Sync,
    M::State: Hash + Send + Sync,
{
    Progress {
        generated: search.generated,
        distinct: search.visited.len(),
        depth: search.depth,
        frontier: search.frontier() as u64,
        memory: search.bytes(),
        time: started.elapsed(),
    }
}

fn findings<M>(search: &Search<'_, M>, end: ExplorationEnd) -> PropertyResults<M::State, M::Action>
where
    M: Model + Sync,
    M::State: Clone + Hash + Send + Sync,
{
    let path = |at| breadth_first::reconstruct_path(search.search_model, &search.visited, at);
    let found = search.properties.iter().zip(&search.deciding_states).map(|(property, decided)| {
        let finding = match (&property.expectation, decided) {
            (Expectation::Eventually, _) => PropertyResult::NotChecked,
            (Expectation::Always, Some(at)) => PropertyResult::Violated(path(*at)),
            (Expectation::Sometimes, Some(at)) => PropertyResult::Reached(path(*at)),
            (_, None) if end != ExplorationEnd::Complete => PropertyResult::Unknown,
            (Expectation::Always, None) => PropertyResult::Holds,
            (Expectation::Sometimes, None) => PropertyResult::Unreachable,
        };
        (property.name, finding)
    });
    found.collect()
}
