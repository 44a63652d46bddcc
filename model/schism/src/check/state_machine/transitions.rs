//! Draws initial states and operations from a `ReferenceStateMachine`, for all specifications that are based on one.

use crate::values::{Json, Sampled, sampled::tree_of};
use proptest::strategy::{Strategy, ValueTree};
use proptest_state_machine::ReferenceStateMachine;
use schism_history::seed::{Draws, Seed};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::any::{Any, TypeId};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::marker::PhantomData;

pub use super::concurrent::digest_of_state;

/// The number of transitions that are drawn in the search for one whose precondition holds.
const TRIES_MAX: u64 = 32;
/// A transition that is drawn alone follows fewer than this number of others.
const PREFIX_MAX: u64 = 4;
/// One in this number of transitions repeats an earlier one that the node must now reject.
const REPEAT_ONE_IN: u64 = 8;
/// The number of steps after which the probe is simplified no further.
const SIMPLIFICATIONS_MAX: usize = 1 << 16;

/// A transition as the operation of a schedule.
pub type Operation<M> = Sampled<Json<<M as ReferenceStateMachine>::Transition>>;

thread_local! {
    /// The probe of each model, which is slow to find.
    static PROBES: RefCell<BTreeMap<TypeId, Box<dyn Any>>> = const { RefCell::new(BTreeMap::new()) };
}

/// The functions for the model `M`.
pub struct Transitions<M>(PhantomData<M>);

impl<M> Transitions<M>
where
    M: ReferenceStateMachine<State: Send + Sync, Transition: Serialize + DeserializeOwned>
        + 'static,
{
    /// The value of `init_state` for a seed.
    #[must_use]
    pub fn initial_state(seed: Seed) -> M::State {
        tree_of(&M::init_state(), seed).current()
    }

    /// Applies a transition, unless its precondition is false.
    fn advance(state: M::State, transition: &M::Transition) -> M::State {
        if M::preconditions(&state, transition) { M::apply(state, transition) } else { state }
    }

    /// Draws a transition for a state. Its precondition holds, unless those are very rare.
    fn draw(state: &M::State, seed: Seed) -> Operation<M> {
        let draw = |attempt| {
            let state = state.clone();
            Sampled::of_seed(move || M::transitions(&state).prop_map(Json::new), seed.fork(attempt))
        };
        (0..TRIES_MAX).map(draw).find(|op| M::preconditions(state, op)).unwrap_or_else(|| draw(0))
    }

    /// Draws the operations of a case again, each for the state that those before it leave. With `has_retries`, some
    /// instead repeat an earlier one whose precondition has become false.
    pub fn make_sequence(operations: &mut [Operation<M>], seed: Seed, has_retries: bool) {
        let mut state = Self::initial_state(seed);
        for index in 0..operations.len() {
            if let Some(seed) = operations[index].seed() {
                let is_due = has_retries && seed.draws().chance(1, REPEAT_ONE_IN);
                let mut earlier = operations[..index].iter().rev().filter(|_| is_due);
                let invalid = earlier.find(|op| !M::preconditions(&state, op)).cloned();
                operations[index] = invalid.unwrap_or_else(|| Self::draw(&state, seed));
            }
            state = Self::advance(state, &operations[index]);
        }
    }

    /// Draws a transition for a state near the initial one of the seed 0.
    pub fn generate(draws: &mut Draws) -> Operation<M> {
        let mut state = Self::initial_state(Seed(0));
        for _ in 0..draws.below(PREFIX_MAX) {
            let earlier = Self::draw(&state, Seed(draws.bits()));
            state = Self::advance(state, &earlier);
        }
        Self::draw(&state, Seed(draws.bits()))
    }

    /// Draws a transition like [`Self::generate`]. It is a write, unless those are very rare.
    pub fn random_write(is_read: fn(&M::Transition) -> bool, seed: Seed) -> Operation<M> {
        let mut draws = seed.draws();
        let mut generated = (0..TRIES_MAX).map(|_| Self::generate(&mut draws));
        generated.find(|op| !is_read(op)).unwrap_or_else(|| Self::generate(&mut draws))
    }

    /// The simplest write. A probe is no step, so a value that fails in it could be neither shrunk nor saved.
    pub fn probe(is_read: fn(&M::Transition) -> bool) -> Operation<M> {
        let known = PROBES.with_borrow(|all| all.get(&TypeId::of::<M>())?.downcast_ref().cloned());
        known.unwrap_or_else(|| {
            let probe: Operation<M> = Json::new(Self::simplest_write(is_read)).into();
            PROBES.with_borrow_mut(|all| all.insert(TypeId::of::<M>(), Box::new(probe.clone())));
            probe
        })
    }

    fn simplest_write(is_read: fn(&M::Transition) -> bool) -> M::Transition {
        let mut state = Self::initial_state(Seed(0));
        for attempt in 0..TRIES_MAX {
            let is_write = |it: &M::Transition| !is_read(it) && M::preconditions(&state, it);
            let mut tree = tree_of(&M::transitions(&state), Seed(attempt));
            let mut simplest = tree.current();
            if !is_write(&simplest) {
                state = Self::advance(state, &simplest);
                continue;
            }
            let mut has_moved = tree.simplify();
            for _ in 0..SIMPLIFICATIONS_MAX {
                let value = tree.current();
                has_moved = match has_moved {
                    false => break,
                    true if is_write(&value) => {
                        simplest = value;
                        tree.simplify()
                    }
                    true => tree.complicate(),
                };
            }
            return simplest;
        }
        Self::draw(&state, Seed(0)).as_inner().clone()
    }
}
