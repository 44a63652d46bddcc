//! Checks that a run follows a model that the user wrote (that the run *refines* the model): every
//! fact that a node reports must match a step of the model.
//!
//! Facts don't show the model's state, so all states that explain the facts so far are tracked.
//! Some steps are never reported, such as the loss of a message. Up to [`UNREPORTED_STEPS_MAX`] of
//! these are tried before each fact; without a limit, a model that can do anything in between would
//! explain every run.
//!
//! The model's `always` properties must hold in real runs, too, which go beyond the bounds of a
//! search. One is broken only if every path that explains the facts has a state that breaks one.

use std::fmt::Debug;

use stateright::{Expectation, Model, Property};

use schism_properties::judge::refines::{
    Divergence, Model as RefinedModel, RefinementResult, describe_accepted,
};
use schism_reference::fact::{Fact, FactLine, FactRecord};

#[cfg(test)]
mod tests;

/// A model whose steps can be matched with reported facts.
pub trait RefinementModel:
    Model<State: Clone + PartialEq + Debug, Action: Clone + Debug> + Send + Sync
{
    /// The name in reports, as in `refines(mirror)`.
    const NAME: &'static str;

    /// Whether the reported fact describes this step of [`Model::actions`], taken in the state `before`.
    fn matches_fact(&self, before: &Self::State, step: &Self::Action, record: &FactRecord) -> bool {
        let _ = (before, step, record);
        false
    }

    /// Makes the step that a fact describes, if [`Model::actions`] cannot list all: "grant any larger
    /// token". The step goes straight to [`Model::next_state`]. If a program has reported a fact of its own,
    /// `line` has all of its fields.
    ///
    /// # Errors
    /// A short description of the guard that forbids the step in the state `before`; [`NO_STEP`] if
    /// the fact describes none.
    fn make_step(
        &self,
        before: &Self::State,
        record: &FactRecord,
        line: Option<&FactLine>,
    ) -> Result<Self::Action, &'static str> {
        let _ = (before, record, line);
        Err(NO_STEP)
    }

    /// Whether no fact is reported for this step.
    fn is_unreported(&self, step: &Self::Action) -> bool {
        let _ = step;
        false
    }

    /// Whether the model has steps for this kind of fact; others are ignored. By default only
    /// [`Fact::Custom`] counts.
    fn is_relevant(&self, fact: &Fact) -> bool {
        matches!(fact, Fact::Custom { .. })
    }

    /// A short description of the guard that forbids the reported step in this state, if it is
    /// known.
    fn guard(&self, state: &Self::State, record: &FactRecord) -> Option<&'static str> {
        let _ = (state, record);
        None
    }
}

/// Maximum number of possible states that are tracked.
pub const STATES_MAX: usize = 1_024;
/// Maximum number of unreported steps before each fact.
pub const UNREPORTED_STEPS_MAX: usize = 2;
/// The guard of a fact that describes no step of the model.
pub const NO_STEP: &str = "no step of the model matches this";

/// A run in progress, with all states that the model may be in.
#[derive(Debug)]
pub struct RefinementCheck<'a, M: Model> {
    model: &'a M,
    invariants: Vec<Invariant<M, M::State>>,
    possible: PossibleStates<M::State>,
    accepted: usize,
}

/// The name and the condition of an `always` property.
type Invariant<M, State> = (&'static str, fn(&M, &State) -> bool);

/// Distinct states that explain the facts so far.
#[derive(Clone, Debug)]
struct PossibleStates<State> {
    states: Vec<State>,
    /// For each state, a broken invariant, if every path to it breaks one.
    broken: Vec<Option<BrokenInvariant<State>>>,
}

/// The name of an invariant, and the first state of a path that breaks it.
type BrokenInvariant<State> = (&'static str, State);

impl<State: PartialEq> PossibleStates<State> {
    const fn new() -> PossibleStates<State> {
        PossibleStates { states: Vec::new(), broken: Vec::new() }
    }

    fn add(&mut self, state: State, broken: Option<BrokenInvariant<State>>) {
        match self.states.iter().position(|known| *known == state) {
            Some(known) if broken.is_none() => self.broken[known] = None,
            Some(_) => {}
            None => {
                self.states.push(state);
                self.broken.push(broken);
            }
        }
    }
}

/// Why a run could not be followed to its end.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RefinementFailure<S, A> {
    /// No step of the model matches the fact.
    Refused {
        /// The states in which the model may have been before the fact.
        states: Vec<S>,
        /// The steps that were possible in the first of these states.
        steps: Vec<A>,
        /// Number of facts that were accepted before this one.
        accepted: usize,
    },
    /// More than [`STATES_MAX`] states are possible.
    TooManyStates,
}

impl<'a, M: RefinementModel> RefinementCheck<'a, M> {
    /// Starts in the model's initial states.
    pub fn new(model: &'a M) -> RefinementCheck<'a, M> {
        let invariants = model.properties().into_iter().filter_map(|property| {
            let Property { expectation, name, condition } = property;
            (expectation == Expectation::Always).then_some((name, condition))
        });
        let (invariants, possible) = (invariants.collect(), PossibleStates::new());
        let mut check = RefinementCheck { model, invariants, possible, accepted: 0 };
        for state in model.init_states() {
            let broken = check.find_broken_invariant(&state);
            check.possible.add(state, broken);
        }
        check
    }

    /// All states that explain the facts so far.
    #[must_use]
    pub fn states(&self) -> &[M::State] {
        &self.possible.states
    }

    /// The name of an `always` property and a state that breaks it, if every path that explains the facts so
    /// far breaks one.
    #[must_use]
    pub fn broken_invariant(&self) -> Option<(&'static str, &M::State)> {
        let broken = &self.possible.broken;
        let (name, state) = broken.first()?.as_ref()?;
        broken.iter().all(Option::is_some).then_some((*name, state))
    }

    /// Matches the next fact with the model's steps.
    ///
    /// # Errors
    /// Fails if no step of the model matches the fact, or if too many states are possible.
    pub fn check_fact(
        &mut self,
        record: &FactRecord,
    ) -> Result<(), RefinementFailure<M::State, M::Action>> {
        self.check_fact_and_line(record, None)
    }

    fn check_fact_and_line(
        &mut self,
        record: &FactRecord,
        line: Option<&FactLine>,
    ) -> Result<(), RefinementFailure<M::State, M::Action>> {
        if !self.model.is_relevant(&record.fact) {
            return Ok(());
        }
        let (mut next, mut before) = (PossibleStates::new(), self.possible.clone());
        for unreported in 0..=UNREPORTED_STEPS_MAX {
            let mut later = PossibleStates::new();
            for (state, broken) in before.states.iter().zip(&before.broken) {
                let take = |step, targets: &mut PossibleStates<M::State>| {
                    if let Some(after) = self.model.next_state(state, step) {
                        let broken = broken.clone().or_else(|| self.find_broken_invariant(&after));
                        targets.add(after, broken);
                    }
                };
                if let Ok(step) = self.model.make_step(state, record, line) {
                    take(step, &mut next);
                }
                for step in self.steps(state) {
                    if self.model.matches_fact(state, &step, record) {
                        take(step, &mut next);
                    } else if unreported < UNREPORTED_STEPS_MAX && self.model.is_unreported(&step) {
                        take(step, &mut later);
                    }
                }
                if next.states.len().max(later.states.len()) > STATES_MAX {
                    return Err(RefinementFailure::TooManyStates);
                }
            }
            before = later;
        }
        if next.states.is_empty() {
            let steps = self.states().first().map_or_else(Vec::new, |state| self.steps(state));
            let (states, accepted) = (self.states().to_vec(), self.accepted);
            return Err(RefinementFailure::Refused { states, steps, accepted });
        }
        (self.possible, self.accepted) = (next, self.accepted + 1);
        Ok(())
    }

    fn find_broken_invariant(&self, state: &M::State) -> Option<BrokenInvariant<M::State>> {
        let (name, _) = self.invariants.iter().find(|(_, holds)| !holds(self.model, state))?;
        Some((name, state.clone()))
    }

    fn steps(&self, state: &M::State) -> Vec<M::Action> {
        let mut steps = Vec::new();
        self.model.actions(state, &mut steps);
        steps
    }
}

/// A user-written model: `.refines(CustomModel(Mirror { most: u64::MAX }))`.
#[derive(Clone, Copy, Debug)]
pub struct CustomModel<M>(
    /// The model. Configure it without limits, because a run may exceed those of an exhaustive
    /// search.
    pub M,
);

impl<M: RefinementModel> RefinedModel for CustomModel<M> {
    fn name(&self) -> &str {
        M::NAME
    }

    fn check_facts(&self, nodes: u32, facts: &[FactRecord]) -> RefinementResult {
        self.check_facts_and_lines(nodes, facts, &[])
    }

    fn check_facts_and_lines(
        &self,
        _nodes: u32,
        facts: &[FactRecord],
        lines: &[FactLine],
    ) -> RefinementResult {
        let model = &self.0;
        if !facts.iter().any(|record| model.is_relevant(&record.fact)) {
            return RefinementResult::Unknown(format!("no node reports a fact of {}", M::NAME));
        }
        let mut check = RefinementCheck::new(model);
        for record in facts {
            let line = find_line(record, lines);
            match check.check_fact_and_line(record, line) {
                Ok(()) => {}
                Err(RefinementFailure::Refused { states, steps, accepted }) => {
                    return RefinementResult::Diverges(Box::new(custom_divergence(
                        model,
                        (record, line),
                        &states,
                        &steps,
                        accepted,
                    )));
                }
                Err(RefinementFailure::TooManyStates) => {
                    return RefinementResult::Unknown(format!(
                        "{} may be in more than {STATES_MAX} states: report more facts, or leave \
                         fewer steps unreported",
                        M::NAME
                    ));
                }
            }
            if let Some(broken) = check.broken_invariant().filter(|_| check.accepted > 0) {
                return RefinementResult::Diverges(Box::new(invariant_divergence::<M>(
                    record, broken,
                )));
            }
        }
        RefinementResult::Conforms
    }
}

/// The line of a program's own fact.
fn find_line<'a>(record: &FactRecord, lines: &'a [FactLine]) -> Option<&'a FactLine> {
    let position = lines.binary_search_by_key(&record.order, |line| line.order).ok()?;
    let is_custom = matches!(record.fact, Fact::Custom { .. });
    Some(&lines[position]).filter(|line| is_custom && line.node == record.node)
}

fn custom_divergence<M: RefinementModel>(
    model: &M,
    (record, line): (&FactRecord, Option<&FactLine>),
    states: &[M::State],
    steps: &[M::Action],
    accepted: usize,
) -> Divergence {
    let did = describe_custom_fact(&record.fact);
    let guard_in = |state| {
        let refusal = model.make_step(state, record, line).err().filter(|guard| *guard != NO_STEP);
        refusal.or_else(|| model.guard(state, record))
    };
    let guard = states.iter().find_map(guard_in).unwrap_or(NO_STEP);
    let why = format!(
        "{} reported \"{did}\" at {}, but the model forbids that: {guard}. {}",
        record.node,
        record.time,
        describe_accepted(accepted)
    );
    let mut table = Vec::new();
    for (number, state) in states.iter().take(3).enumerate() {
        let label = if number == 0 { "the model" } else { "or" };
        table.push(format!("{label:<12}{state:?}"));
    }
    table.push(format!("{:<12}{did}  <- differs", format!("{} reported", record.node)));
    table.extend(line.map(|line| format!("{:<12}{}", "its line", line.text)));
    table.extend(steps.iter().map(|step| format!("{:<12}{step:?}", "could")));
    table.push(format!("{:<12}{did}: {guard}  <- nearest", "not"));
    Divergence {
        record: *record,
        guard: guard.to_owned(),
        source: format!("the model `{}`", M::NAME),
        headline: format!("{} {did}: no step of {}", record.node, M::NAME),
        why,
        table,
        nodes: vec![record.node],
    }
}

fn invariant_divergence<M: RefinementModel>(
    record: &FactRecord,
    (invariant, state): (&'static str, &M::State),
) -> Divergence {
    let FactRecord { node, time, .. } = *record;
    let did = describe_custom_fact(&record.fact);
    Divergence {
        record: *record,
        guard: invariant.to_owned(),
        source: format!("the model `{}`", M::NAME),
        headline: format!("{node} {did}: breaks an invariant of {}", M::NAME),
        why: format!(
            "{node} reported \"{did}\" at {time}. The model can explain the facts until then only \
             with a state that breaks an invariant: {invariant}."
        ),
        table: vec![format!("{:<12}{state:?}", "the model")],
        nodes: vec![node],
    }
}

/// Describes a reported fact.
fn describe_custom_fact(fact: &Fact) -> String {
    match fact {
        Fact::Custom { name, values } => {
            let used = values.iter().rposition(|value| *value != 0).map_or(1, |last| last + 1);
            let values: Vec<String> = values[..used].iter().map(u64::to_string).collect();
            format!("{name} {}", values.join(" "))
        }
        other => format!("{other:?}"),
    }
}
