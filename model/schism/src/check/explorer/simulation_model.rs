//! Makes a run of real nodes a model for Stateright's Explorer, in which a user chooses step by
//! step what happens next.
//!
//! A simulator cannot be copied, because it contains user code. But a run is determined by its
//! schedule, so a state is represented by the path that leads to it, and is computed by running
//! that path again.
//!
//! A path first follows a recorded run, which consists of *turns*: a step of the schedule or a
//! queued event. When the user chooses anything else, the path leaves the recording, and from then
//! on only chosen events happen.

mod moves;
mod path_diagram;
mod quiesce_phase;
mod state_text;
#[cfg(test)]
pub(crate) mod tests;

use super::{ExploredNodes, Explorer, ExplorerPage};
use crate::check::RunVerdict;
use crate::internal::Subject;
use moves::{Menu, Move, MoveKind};
use schism_core::campaign::StopFlag;
use schism_core::fault::{Fault, ManualStep};
use schism_core::node::Node;
use schism_core::schedule::{Action, Schedule, Step, When};
use schism_history::time::Time;
use schism_simulator::{LoopIteration, Op};
use stateright::{Model, Path, Property};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fmt::Display;
use std::hash::{Hash, Hasher};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

/// The system under test, and the recorded run that paths can follow.
pub struct SimulationModel<N: Node> {
    /// The system under test.
    pub subject: Subject<N>,
    recorded_run: RecordedRun<Op<N>>,
    /// The names of the properties. They are leaked, because the Explorer needs `'static` names.
    names: Vec<&'static str>,
    initial: OnceLock<SimulationState<Op<N>>>,
    /// Approximate memory that the states after the initial one take, in bytes.
    cached_bytes: AtomicUsize,
    /// While this is set, no new states are computed.
    stop: StopFlag,
    visited: Mutex<VisitedStates>,
}

/// The states that have been computed so far.
#[derive(Default)]
struct VisitedStates {
    count: usize,
    identities: BTreeSet<u64>,
    depth_max: usize,
}

/// A state: the end of a path. It is cheap to clone.
pub(crate) struct SimulationState<Op>(Arc<StateDetails<Op>>);

/// A state, and the move that leaves it.
type Source<'a, Op> = (&'a SimulationState<Op>, &'a Move<Op>);

/// The known data about a state.
struct StateDetails<Op> {
    path: RunPath<Op>,
    /// The number of states on the way to it, including itself.
    depth: usize,
    /// Digest of everything that can influence what happens next. States with the same digest count
    /// as equal.
    identity: u64,
    moves: Vec<Move<Op>>,
    /// The states after those moves for which one was needed, by the index of the move; `None` if
    /// the move has no effect.
    next: Mutex<BTreeMap<usize, Option<SimulationState<Op>>>>,
    /// Whether each property holds, in the order of `SimulationModel::names`.
    holds: Vec<bool>,
    /// Number of facts that the nodes have reported.
    facts: usize,
    text: String,
}

/// The way to a state: the beginning of the recorded run, then the steps that the user chose.
#[derive(Clone, PartialEq, Debug)]
pub struct RunPath<Op> {
    /// Number of turns of the recorded run that it follows first.
    followed_turns: usize,
    /// The steps that were chosen after that.
    chosen_steps: Vec<Step<Op>>,
    /// Whether it ends with the quiesce phase.
    quiesces: bool,
    /// The number of events of that phase after which it stops; `None` for all.
    quiesce_events: Option<usize>,
    /// The menu that is open, if any.
    open_menu: Option<Menu>,
}

/// The text that is printed when the Explorer opens.
pub struct ExplorerOpening {
    /// The failure of the recorded run in one line, if it fails.
    pub failure: Option<String>,
    /// The path to the failure, as the Explorer writes it.
    pub path: String,
}

/// Maximum number of properties in the Explorer's list.
const NAMES_MAX: usize = 12;
/// Maximum number of chosen steps in the Explorer's own search.
const CHOSEN_STEPS_MAX: usize = 3;
/// If the states take more memory than this, in bytes, the next request begins without them.
const CACHE_MAX: usize = 256 << 20;
/// Approximate memory that a move takes, in bytes.
const MOVE_SIZE: usize = 256;

impl<N: Node> SimulationModel<N> {
    /// Runs and records a schedule, so that paths can follow it.
    pub fn new(subject: Subject<N>, schedule: Schedule<Op<N>>) -> SimulationModel<N> {
        let run = RecordedRun::from_schedule(&subject, schedule);
        let names = subject.property_names().into_iter().take(NAMES_MAX);
        // The Explorer needs `'static` names, and there are few.
        let names = names.map(|name| &*name.leak()).collect();
        SimulationModel {
            subject,
            recorded_run: run,
            names,
            initial: OnceLock::new(),
            cached_bytes: AtomicUsize::new(0),
            stop: StopFlag::default(),
            visited: Mutex::default(),
        }
    }

    /// The indices of the moves that lead to the recorded failure, or to the end of the recording
    /// if nothing failed.
    pub fn path_to_failure(&self) -> Vec<usize> {
        let mut at = self.initial_state();
        let mut indices = vec![0];
        while let Some(index) = self.recorded_run.move_towards_failure(&at.0.path, &at.0.moves) {
            let Some(next) = self.state_after(&at, index) else { break };
            indices.push(index);
            at = next;
        }
        indices
    }

    /// Opens the Explorer at the recorded failure, or at the start if there is none.
    ///
    /// # Errors
    /// The port is taken, there is no loopback, or the Explorer does not start in time.
    pub fn open(self, title: &str, port: u16) -> std::io::Result<(Explorer, ExplorerOpening)> {
        let model = Arc::new(self);
        let explorer = Explorer::open(SharedSimulationModel(Arc::clone(&model)), port)?;
        let failure = model.recorded_run.failure.clone();
        let page = ExplorerPage {
            title: title.to_owned(),
            known_failure: failure.clone(),
            opening_path: if failure.is_some() { model.path_to_failure() } else { Vec::new() },
            nodes: Some(model),
        };
        let opening = ExplorerOpening {
            failure: failure.map(|(_, line)| line),
            path: page.opening_url_path(),
        };
        Ok((explorer.with_page(page), opening))
    }

    fn initial_state(&self) -> SimulationState<Op<N>> {
        let path = RunPath {
            followed_turns: 0,
            chosen_steps: Vec::new(),
            quiesces: false,
            quiesce_events: None,
            open_menu: None,
        };
        let first = || self.compute_state(path, None).expect("a run without steps has a state");
        self.initial.get_or_init(first).clone()
    }

    /// The state after a move; `None` if the move has no effect, or if the state is not known yet
    /// and a stop was requested.
    fn state_after(
        &self,
        at: &SimulationState<Op<N>>,
        index: usize,
    ) -> Option<SimulationState<Op<N>>> {
        let step = at.0.moves.get(index)?;
        let mut known = at.0.next.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(next) = known.get(&index) {
            return next.clone();
        }
        if self.stop.is_requested() {
            return None;
        }
        let next = self.compute_state(step.extend_path(&at.0.path), Some((at, step)));
        let size = next.as_ref().map_or(0, |next| next.0.size());
        self.cached_bytes.fetch_add(size, Ordering::Relaxed);
        known.insert(index, next.clone());
        next
    }

    /// Runs a path and describes the state at its end. `source` is the state before it, with the last move.
    fn compute_state(
        &self,
        path: RunPath<Op<N>>,
        source: Option<Source<'_, Op<N>>>,
    ) -> Option<SimulationState<Op<N>>> {
        let (before, last_move) = source.unzip();
        let facts_before = before.map_or(0, |state| state.0.facts);
        let result = catch_unwind(AssertUnwindSafe(|| {
            if path.quiesces {
                Some(self.state_after_quiesce(&path, last_move))
            } else {
                self.state_during_run(&path, last_move, facts_before)
            }
        }));
        let mut details = match result.map_err(schism_base::invariant::pass_on) {
            Ok(details) => details?,
            // A panic outside of the nodes' events: in a view, in a message's text, or in a
            // property.
            Err(_) => self.panicked_state(&path),
        };
        (details.path, details.depth) = (path, before.map_or(1, |state| state.0.depth + 1));
        let mut visited = self.visited.lock().unwrap_or_else(PoisonError::into_inner);
        visited.count += 1;
        visited.identities.insert(details.identity);
        visited.depth_max = visited.depth_max.max(details.depth);
        Some(SimulationState(Arc::new(details)))
    }

    /// Whether each property holds according to a verdict.
    fn property_results(&self, verdict: &RunVerdict) -> Vec<bool> {
        let failure = match verdict {
            RunVerdict::Broken(violation) => Some(violation.failure.property.as_str()),
            _ => None,
        };
        self.names.iter().map(|name| Some(*name) != failure).collect()
    }

    /// The state that is shown if describing it caused a panic.
    fn panicked_state(&self, path: &RunPath<Op<N>>) -> StateDetails<Op<N>> {
        let text =
            "a panic while this state was computed: in a view, a message's text or a property";
        let schedule = self.recorded_run.schedule(path);
        let identity = state_text::digest(&(schedule.to_string(), text));
        let holds = vec![false; self.names.len()];
        StateDetails {
            path: path.clone(),
            depth: 0,
            identity,
            moves: Vec::new(),
            next: Mutex::default(),
            holds,
            facts: 0,
            text: format!("{text}\n\n{}", state_text::schedule_section(&schedule)),
        }
    }
}

impl<Op> StateDetails<Op> {
    /// Approximate memory that it takes, in bytes.
    fn size(&self) -> usize {
        let steps = self.path.chosen_steps.len() * size_of::<Step<Op>>();
        self.text.len() + steps + self.moves.len() * MOVE_SIZE
    }
}

impl<N: Node> ExploredNodes for SimulationModel<N> {
    fn begin_request(&self) -> StopFlag {
        self.stop.withdraw();
        if self.cached_bytes.load(Ordering::Relaxed) > CACHE_MAX {
            let initial = self.initial_state();
            initial.0.next.lock().unwrap_or_else(PoisonError::into_inner).clear();
            self.cached_bytes.store(0, Ordering::Relaxed);
        }
        self.stop.clone()
    }

    fn counters(&self) -> Option<[usize; 3]> {
        let visited = self.visited.lock().unwrap_or_else(PoisonError::into_inner);
        Some([visited.count, visited.identities.len(), visited.depth_max])
    }

    fn schedule(&self, indices: &[usize]) -> Option<String> {
        let mut at = self.initial_state();
        for index in indices.iter().skip(1) {
            at = self.state_after(&at, *index)?;
        }
        Some(self.recorded_run.schedule(&at.0.path).to_string())
    }
}

/// The same model, behind an [`Arc`], as Stateright's Explorer takes it.
pub(crate) struct SharedSimulationModel<N: Node>(pub Arc<SimulationModel<N>>);

impl<N: Node> Model for SharedSimulationModel<N> {
    type State = SimulationState<Op<N>>;
    type Action = Move<Op<N>>;

    fn init_states(&self) -> Vec<Self::State> {
        vec![self.0.initial_state()]
    }

    fn actions(&self, state: &Self::State, actions: &mut Vec<Self::Action>) {
        actions.extend(state.0.moves.iter().cloned());
    }

    fn next_state(&self, state: &Self::State, action: Self::Action) -> Option<Self::State> {
        let index = state.0.moves.iter().position(|other| *other == action)?;
        self.0.state_after(state, index)
    }

    fn format_action(&self, action: &Self::Action) -> String {
        action.label.clone()
    }

    fn as_svg(&self, path: Path<Self::State, Self::Action>) -> Option<String> {
        if self.0.stop.is_requested() {
            return None;
        }
        let path = &path.last_state().0.path;
        catch_unwind(AssertUnwindSafe(|| self.0.draw_path(path)))
            .map_err(schism_base::invariant::pass_on)
            .ok()
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let named = self.0.names.iter().zip(property_conditions::<N>());
        named.map(|(name, condition)| Property::always(name, condition)).collect()
    }

    fn within_boundary(&self, state: &Self::State) -> bool {
        // The search takes the quiesce phase as one move, because that has no choices.
        state.0.path.chosen_steps.len() <= CHOSEN_STEPS_MAX && state.0.path.quiesce_events.is_none()
    }
}

type Condition<N> = fn(&SharedSimulationModel<N>, &SimulationState<Op<N>>) -> bool;

/// One function for each index: the condition of a property is a plain function and cannot capture
/// its index.
fn property_conditions<N: Node>() -> [Condition<N>; NAMES_MAX] {
    fn holds<N: Node, const INDEX: usize>(
        _: &SharedSimulationModel<N>,
        state: &SimulationState<Op<N>>,
    ) -> bool {
        state.0.holds.get(INDEX).copied().unwrap_or(true)
    }
    [
        holds::<N, 0>,
        holds::<N, 1>,
        holds::<N, 2>,
        holds::<N, 3>,
        holds::<N, 4>,
        holds::<N, 5>,
        holds::<N, 6>,
        holds::<N, 7>,
        holds::<N, 8>,
        holds::<N, 9>,
        holds::<N, 10>,
        holds::<N, 11>,
    ]
}

impl<Op> Clone for SimulationState<Op> {
    fn clone(&self) -> Self {
        SimulationState(Arc::clone(&self.0))
    }
}

impl<Op> PartialEq for SimulationState<Op> {
    fn eq(&self, other: &Self) -> bool {
        self.0.identity == other.0.identity
    }
}

impl<Op> Hash for SimulationState<Op> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.0.identity.hash(hasher);
    }
}

impl<Op> fmt::Debug for SimulationState<Op> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.text)
    }
}

/// Whether a turn of a recorded run has a visible effect.
fn is_visible(turn: &LoopIteration) -> bool {
    !matches!(turn, LoopIteration::Event(None))
}

/// The first position up to `last` at which a property fails. A property that is violated stays violated.
fn first_failing(last: usize, fails_at: impl Fn(usize) -> bool) -> Option<usize> {
    fails_at(last).then(|| Vec::from_iter(0..last).partition_point(|position| !fails_at(*position)))
}

/// Maximum number of turns that are recorded.
const TURNS_MAX: usize = 100_000;
/// Number of events before a failure that are followed one by one.
const EVENTS_BEFORE_FAILURE: usize = 8;
/// Number of steps before a failure that are followed one by one. For each state on the way, the
/// page runs every move from the start, so a stop at each step would take quadratic time.
const STEPS_BEFORE_FAILURE: usize = 10;

/// A recorded run, up to its quiesce phase.
pub(crate) struct RecordedRun<Op> {
    pub recorded_schedule: Schedule<Op>,
    pub turns: Vec<LoopIteration>,
    /// Whether the run ended before its quiesce phase, for example with a panic.
    pub ended_early: bool,
    /// Number of turns after which the failure shows; `None` if it shows only after the quiesce
    /// phase, or never.
    pub fails_at: Option<usize>,
    /// The number of events of the quiesce phase after which the failure shows, if one of them causes it.
    pub fails_in_quiesce_at: Option<usize>,
    /// The failure: the property's name, and a one-line description.
    pub failure: Option<(String, String)>,
}

impl<O: Clone + Display> RecordedRun<O> {
    /// Records the run of a schedule, and searches for the turn after which its failure shows.
    pub(crate) fn from_schedule<N: Node>(
        subject: &Subject<N>,
        origin: Schedule<O>,
    ) -> RecordedRun<O>
    where
        N::Spec: schism_history::Spec<Op = O>,
    {
        let (turns, ended_early) = subject.list_events(&origin, TURNS_MAX);
        let mut run = RecordedRun {
            recorded_schedule: origin,
            turns,
            ended_early,
            fails_at: None,
            fails_in_quiesce_at: None,
            failure: None,
        };
        let verdict = subject.run_and_judge(&run.recorded_schedule).1;
        let RunVerdict::Broken(violation) = verdict else { return run };
        let property = &violation.failure.property;
        let line = format!("{property}: {}", violation.headline);
        run.failure = Some((property.clone(), line));
        let fails_after = |followed: usize| {
            let path = RunPath {
                followed_turns: followed,
                chosen_steps: Vec::new(),
                quiesces: false,
                quiesce_events: None,
                open_menu: None,
            };
            let schedule = run.schedule(&path);
            let (_, verdict) = subject.run_steps_and_judge(&schedule, subject.fast_recording());
            matches!(verdict,
                RunVerdict::Broken(so_far) if so_far.failure.property == *property)
        };
        run.fails_at = first_failing(run.turns.len(), fails_after);
        if run.fails_at.is_none() {
            run.fails_in_quiesce_at =
                quiesce_phase::find_failure(subject, &run.recorded_schedule, property);
        }
        run
    }

    /// The section before the failure in which events are followed one by one, as its first turn
    /// and its end. Empty if nothing failed.
    fn slow_section(&self) -> (usize, usize) {
        let end = self.fails_at.unwrap_or(self.turns.len());
        if self.failure.is_none() || self.fails_in_quiesce_at.is_some() {
            return (end, end);
        }
        let mut slow_from = end;
        let mut left = EVENTS_BEFORE_FAILURE;
        while slow_from > 0 && left > 0 {
            slow_from -= 1;
            left -= usize::from(is_visible(&self.turns[slow_from]));
        }
        (slow_from, end)
    }

    /// The turn of the first of the last steps before the failure, if there are earlier steps.
    fn last_steps_start(&self) -> Option<usize> {
        let turns = self.turns[..self.slow_section().1].iter().enumerate().rev();
        let mut steps = turns.filter(|(_, turn)| matches!(turn, LoopIteration::Step(..)));
        let (start, _) = steps.nth(STEPS_BEFORE_FAILURE - 1)?;
        steps.next().map(|_| start)
    }

    /// The turns up to which a path can follow the recording from here, each with a description.
    pub(crate) fn follow_targets(&self, from: usize) -> Vec<(usize, String)> {
        let mut targets: Vec<(usize, String)> = Vec::new();
        let Some(next) = self.next_visible(from) else { return targets };
        targets.push((next, self.words(next - 1)));
        let steps = |turn: &LoopIteration| matches!(turn, LoopIteration::Step(..));
        let step = self.turns[next..].iter().position(steps).map(|ahead| next + ahead);
        let (slow_from, end) = self.slow_section();
        let mut add = |to: Option<usize>, what: &str| {
            let Some(to) = to.filter(|to| *to > next) else { return };
            let events = self.turns[from..to].iter().filter(|turn| is_visible(turn)).count();
            if targets.iter().all(|(other, _)| *other != to) {
                targets.push((to, format!("▶ {events} events, up to {what}")));
            }
        };
        add(step, "the next step");
        if self.failure.is_some() {
            add(self.last_steps_start(), &format!("the last {STEPS_BEFORE_FAILURE} steps"));
            add(Some(slow_from).filter(|from| *from < end), "shortly before the failure");
            let at_rest = self.fails_at.is_none();
            add(Some(end), if at_rest { "the quiesce phase" } else { "the failure" });
        } else {
            add(Some(end), "the end of the recording");
        }
        targets
    }

    /// Number of turns up to and including the next visible one.
    fn next_visible(&self, from: usize) -> Option<usize> {
        self.turns[from..].iter().position(is_visible).map(|ahead| from + ahead + 1)
    }

    fn words(&self, turn: usize) -> String {
        match &self.turns[turn] {
            LoopIteration::Step(step, _) => {
                format!("▶ step {}: {}", step + 1, self.recorded_schedule.steps[*step].action)
            }
            LoopIteration::Event(words) => format!("▶ {}", words.as_deref().unwrap_or("nothing")),
        }
    }

    /// The index of the move that leads on towards the failure.
    pub(crate) fn move_towards_failure(
        &self,
        path: &RunPath<O>,
        moves: &[Move<O>],
    ) -> Option<usize> {
        let (slow_from, end) = self.slow_section();
        let up_to = |events| {
            moves
                .iter()
                .position(|it| matches!(it.kind, MoveKind::FollowQuiesce(to) if to == events))
        };
        if let Some((events, failure)) = path.quiesce_events.zip(self.fails_in_quiesce_at) {
            return up_to(quiesce_phase::next_stop(events, failure)?);
        }
        if path.quiesces || path.followed_turns > end {
            return None;
        }
        let follows = |candidate: &(usize, &Move<O>)| match candidate.1.kind {
            MoveKind::Follow(to) if to <= end => Some((to, candidate.0)),
            _ => None,
        };
        let mut targets: Vec<(usize, usize)> =
            moves.iter().enumerate().filter_map(|candidate| follows(&candidate)).collect();
        targets.sort_unstable();
        let last_steps = self.last_steps_start();
        if let Some((_, index)) = targets.iter().find(|(to, _)| Some(*to) == last_steps) {
            return Some(*index);
        }
        // Take the last steps one by one, and skip the events between them, except shortly before
        // the failure.
        if let Some((next, index)) = targets.first() {
            let step = matches!(self.turns[next - 1], LoopIteration::Step(..));
            let far = targets.iter().find(|(to, _)| !step && to > next && *to <= slow_from);
            return Some(far.map_or(*index, |(_, index)| *index));
        }
        if self.fails_in_quiesce_at.is_some() {
            return up_to(0);
        }
        let quiesces_next = self.failure.is_some() && self.fails_at.is_none();
        let quiesces =
            |candidate: &Move<O>| quiesces_next && matches!(candidate.kind, MoveKind::Quiesce);
        moves.iter().position(quiesces)
    }

    /// Converts a path to a schedule.
    pub(crate) fn schedule(&self, path: &RunPath<O>) -> Schedule<O> {
        let remaining = &self.turns[path.followed_turns..];
        let whole = path.chosen_steps.is_empty() && !remaining.iter().any(is_visible);
        if whole && (path.quiesces || self.ended_early) {
            return self.recorded_schedule.clone();
        }
        let now = When::After(Duration::ZERO);
        let manual_step =
            |when, manual_step| Step { when, action: Action::Fault(Fault::Manual(manual_step)) };
        let mut steps = vec![manual_step(When::At(Time::ZERO), ManualStep::Begin)];
        let mut events = 0;
        for turn in &self.turns[..path.followed_turns] {
            match turn {
                LoopIteration::Event(_) => events += 1,
                LoopIteration::Step(step, at) => {
                    if events > 0 {
                        steps.push(manual_step(now, ManualStep::Next { events }));
                        events = 0;
                    }
                    let action = self.recorded_schedule.steps[*step].action.clone();
                    steps.push(Step { when: When::At(*at), action });
                }
            }
        }
        if events > 0 {
            steps.push(manual_step(now, ManualStep::Next { events }));
        }
        steps.extend(path.chosen_steps.iter().cloned());
        Schedule { steps, ..self.recorded_schedule.without_steps() }
    }
}
