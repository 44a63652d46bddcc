//! Makes a `ReferenceStateMachine` the workload and the specification of a check.

use crate::values::{Json, Sampled, sampled::tree_of};
use proptest::strategy::{Strategy, ValueTree};
use proptest_state_machine::ReferenceStateMachine;
use schism_history::seed::{Draws, Seed};
use schism_history::spec::Spec;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::{self, Debug, Display, Write};
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;

/// The number of transitions that are drawn in the search for one whose precondition holds.
const TRIES_MAX: u64 = 32;
/// A transition that is drawn alone follows fewer than this number of others.
const PREFIX_MAX: u64 = 4;
/// One in this number of transitions repeats an earlier one that the node must now reject.
const REPEAT_ONE_IN: u64 = 8;

/// Says what the transitions of a reference state machine return, so that [`Concurrent`] can check responses.
///
/// The state must implement `PartialEq`, and the transitions serde's `Serialize` and `Deserialize`.
pub trait Responses:
    ReferenceStateMachine<
        State: PartialEq + Send + Sync,
        Transition: Serialize + DeserializeOwned + Send + Sync,
    >
{
    /// The value that a client gets, such as `Option<i32>`.
    type Response: Clone + PartialEq + Hash + Debug + Send + Sync;

    /// The response to a transition in the state before it. It is called only if the precondition holds.
    fn response(state: &Self::State, transition: &Self::Transition) -> Self::Response;

    /// Whether a transition leaves every state unchanged. Reads make histories faster to check.
    fn is_read(_transition: &Self::Transition) -> bool {
        false
    }

    /// The read that shows the effect of a transition. It is sent after all faults have ended. Without it, a lost write
    /// shows only in the response to a later transition.
    fn read_back(_transition: &Self::Transition) -> Option<Self::Transition> {
        None
    }
}

/// The [`Spec`] whose clients send the transitions of `M` concurrently.
///
/// Schism generates the transitions of a case as one valid sequence, with a few repetitions. A fault can lose one, and
/// concurrent ones can take effect in any order. So a node may get a transition whose precondition is false. It must
/// then change nothing, and respond with [`Reply::Rejected`]. That is checked like any other response.
#[derive(Debug)]
pub struct Concurrent<M>(PhantomData<fn() -> M>);

/// The response to a transition. [`Io::ok`](crate::Io::ok) wraps a value in `Applied` by itself.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, serde::Deserialize)]
pub enum Reply<R> {
    /// The precondition held, and the transition returned this.
    Applied(R),
    /// The precondition was false, and nothing has changed.
    Rejected,
}

impl<R> From<R> for Reply<R> {
    fn from(response: R) -> Reply<R> {
        Reply::Applied(response)
    }
}

impl<R: Debug> Display for Reply<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reply::Applied(response) => write!(f, "{response:?}"),
            Reply::Rejected => f.write_str("rejected"),
        }
    }
}

type Operation<M> = Sampled<Json<<M as ReferenceStateMachine>::Transition>>;

impl<M: Responses> Concurrent<M> {
    /// The state in which each case begins: always the same value of `init_state`. Start your nodes with it.
    #[must_use]
    pub fn initial_state() -> M::State {
        tree_of(&M::init_state(), Seed(0)).current()
    }

    /// Draws a transition for a state. Its precondition holds, unless those are very rare.
    fn draw(state: &M::State, seed: Seed) -> Operation<M> {
        let draw = |attempt| {
            let state = state.clone();
            Sampled::of_seed(move || M::transitions(&state).prop_map(Json::new), seed.fork(attempt))
        };
        (0..TRIES_MAX).map(draw).find(|op| M::preconditions(state, op)).unwrap_or_else(|| draw(0))
    }

    /// Draws the operations of a case again, each for the state that those before it leave. Some instead repeat an
    /// earlier one whose precondition has become false, as a client's retry would.
    fn make_sequence(operations: &mut [Operation<M>]) {
        let mut state = Self::init();
        for index in 0..operations.len() {
            if let Some(seed) = operations[index].seed() {
                let is_due = seed.draws().chance(1, REPEAT_ONE_IN);
                let mut earlier = operations[..index].iter().rev().filter(|_| is_due);
                let invalid = earlier.find(|op| !M::preconditions(&state.0, op)).cloned();
                operations[index] = invalid.unwrap_or_else(|| Self::draw(&state.0, seed));
            }
            Self::apply(&mut state, &operations[index]);
        }
    }
}

impl<M: Responses> Spec for Concurrent<M> {
    type Op = Operation<M>;
    type Ret = Reply<M::Response>;
    type State = ModelState<M::State>;

    const MAKE_SEQUENCE: Option<fn(&mut [Self::Op])> = Some(Self::make_sequence);

    fn init() -> Self::State {
        ModelState(Self::initial_state())
    }

    fn apply(ModelState(state): &mut Self::State, op: &Self::Op) -> Self::Ret {
        if !M::preconditions(state, op) {
            return Reply::Rejected;
        }
        let response = M::response(state, op);
        *state = M::apply(state.clone(), op);
        Reply::Applied(response)
    }

    fn is_read(op: &Self::Op) -> bool {
        M::is_read(op)
    }

    fn generate(draws: &mut Draws, _: u64) -> Self::Op {
        let mut state = Self::init();
        for _ in 0..draws.below(PREFIX_MAX) {
            let earlier = Self::draw(&state.0, Seed(draws.bits()));
            Self::apply(&mut state, &earlier);
        }
        Self::draw(&state.0, Seed(draws.bits()))
    }

    fn probe(unique: u64) -> Self::Op {
        let mut draws = Seed(unique).draws();
        let mut generated = (0..TRIES_MAX).map(|_| Self::generate(&mut draws, unique));
        generated.find(|op| !M::is_read(op)).unwrap_or_else(|| Self::generate(&mut draws, unique))
    }

    fn read_back(op: &Self::Op) -> Option<Self::Op> {
        M::read_back(op).map(|read| Json::new(read).into())
    }

    fn simplify(op: &Self::Op) -> Vec<Self::Op> {
        op.simplify()
    }
}

/// A state of a reference state machine, with the `Hash` that the checker needs. Such states often have a `HashMap`,
/// which lacks it.
#[derive(Clone, PartialEq)]
pub struct ModelState<State>(State);

impl<State: PartialEq> Eq for ModelState<State> {}

impl<State: Debug> Debug for ModelState<State> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<State: Debug> Hash for ModelState<State> {
    /// If equal states get different hashes, the checker only repeats some work.
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let mut digest = DebugDigest::default();
        // The digest returns no error.
        let _ = write!(digest, "{:?}", self.0);
        hasher.write_u64(digest.element);
    }
}

/// A digest of a `Debug` text that ignores the order of the elements between braces.
#[derive(Default)]
struct DebugDigest {
    element: u64,
    /// For each open bracket, the digest of the text before it. A brace also has the sum of its elements so far.
    open: Vec<(u64, Option<u64>)>,
}

impl Write for DebugDigest {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for byte in text.bytes().filter(|byte| *byte != b' ') {
            self.element = match (byte, self.open.last_mut()) {
                (b'{' | b'[' | b'(', _) => {
                    self.open.push((self.element, (byte == b'{').then_some(0)));
                    0
                }
                (b',', Some((_, Some(sum)))) => {
                    *sum = sum.wrapping_add(self.element);
                    0
                }
                (b'}' | b']' | b')', Some(_)) => {
                    let (before, sum) = self.open.pop().unwrap_or_default();
                    Seed(before).fork(self.element.wrapping_add(sum.unwrap_or(0))).0
                }
                _ => Seed(self.element).fork(byte.into()).0,
            };
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_order_of_maps_and_sets_is_ignored() {
        let digest = |text: &str| {
            let mut digest = DebugDigest::default();
            digest.write_str(text).expect("it returns no error");
            digest.element
        };
        assert_eq!(
            digest("S { map: {1: [2, 3], 4: []} }"),
            digest("S { map: {4: [], 1: [2, 3]} }")
        );
        assert_ne!(digest("{1: [2, 3]}"), digest("{1: [3, 2]}"));
        assert_ne!(digest("{1: 2, 3: 4}"), digest("{1: 4, 3: 2}"));
    }
}
