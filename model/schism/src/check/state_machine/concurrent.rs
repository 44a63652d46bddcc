//! Makes a `ReferenceStateMachine` the workload and the specification of a check.

use super::transitions::{Operation, Transitions};
use crate::values::Json;
use proptest_state_machine::ReferenceStateMachine;
use schism_core::node::{Io, Node};
use schism_history::seed::{Draws, Seed};
use schism_history::spec::{MakeSequence, Spec};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::{self, Debug, Display, Write};
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;

/// The number of values of `init_state` that are compared to see whether it has more than one.
const INITIAL_SAMPLES: u64 = 64;

/// Says what the transitions of a reference state machine return, so that [`Concurrent`] can check responses.
///
/// The state must implement `PartialEq`, and the transitions serde's `Serialize` and `Deserialize`.
#[diagnostic::on_unimplemented(
    message = "`Concurrent<{Self}>` needs to know what the transitions of `{Self}` return",
    label = "implement `schism::check::state_machine::Responses` for the `ReferenceStateMachine`"
)]
pub trait Responses:
    ReferenceStateMachine<
        State: PartialEq + Send + Sync,
        Transition: Serialize + DeserializeOwned + Send + Sync,
    >
{
    /// The value that a client gets, such as `Option<i32>`.
    type Response: Clone + PartialEq + Hash + Debug + Send + Sync;

    /// Whether each case draws its own value of `init_state`. Start your nodes with
    /// [`Concurrent::initial_state_of`] then. As when proptest shrinks, a transition may meet another state than the
    /// one it was drawn for, so `preconditions` must reject all that are invalid there.
    const DRAWS_INITIAL_STATE: bool = false;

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

    /// The key that a transition uses, if keys are independent: no transition on one changes a response or a
    /// precondition on another. Each key is then checked alone, which is much faster; see [`Spec::part`].
    fn part(_transition: &Self::Transition) -> Option<u64> {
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

impl<M: Responses> Concurrent<M> {
    /// The state in which each case begins, unless [`Responses::DRAWS_INITIAL_STATE`] is set: always the same value of
    /// `init_state`.
    ///
    /// # Panics
    /// The cases draw their initial states.
    #[must_use]
    pub fn initial_state() -> M::State {
        assert!(
            !M::DRAWS_INITIAL_STATE,
            "each case has its own initial state; use `initial_state_of(io)`"
        );
        Transitions::<M>::initial_state(Seed(0))
    }

    /// The state in which the case of this node begins. Start your nodes with it.
    #[must_use]
    pub fn initial_state_of<N: Node>(io: &Io<N>) -> M::State {
        Transitions::<M>::initial_state(Self::seed_of_state(Seed(io.host.case_seed)))
    }

    const fn seed_of_state(case: Seed) -> Seed {
        if M::DRAWS_INITIAL_STATE { case } else { Seed(0) }
    }
}

impl<M: Responses> Spec for Concurrent<M> {
    type Op = Operation<M>;
    type Ret = Reply<M::Response>;
    type State = ModelState<M::State>;

    const MAKE_SEQUENCE: Option<MakeSequence<Self::Op>> = Some(|operations, seed| {
        Transitions::<M>::make_sequence(operations, Self::seed_of_state(seed), true);
    });

    fn init() -> Self::State {
        ModelState {
            state: Transitions::<M>::initial_state(Seed(0)),
            awaits_case: M::DRAWS_INITIAL_STATE,
        }
    }

    fn apply(ModelState { state, awaits_case }: &mut Self::State, op: &Self::Op) -> Self::Ret {
        if let Some(seed) = op.case.filter(|_| *awaits_case) {
            let initial = Transitions::<M>::initial_state(seed);
            if M::is_read(op) {
                // The checkers rely on a read leaving the state as it is.
                return Self::apply(&mut ModelState { state: initial, awaits_case: false }, op);
            }
            (*state, *awaits_case) = (initial, false);
        }
        if !M::preconditions(state, op) {
            return Reply::Rejected;
        }
        let response = M::response(state, op);
        *state = M::apply(state.clone(), op);
        Reply::Applied(response)
    }

    fn bind_to_case(mut op: Self::Op, seed: Seed) -> Self::Op {
        op.case = M::DRAWS_INITIAL_STATE.then_some(seed);
        op
    }

    fn describe_initial_state(seed: Seed) -> Option<String> {
        M::DRAWS_INITIAL_STATE.then(|| format!("{:?}", Transitions::<M>::initial_state(seed)))
    }

    fn untested_states() -> Option<String> {
        let first = Transitions::<M>::initial_state(Seed(0));
        let is_other = |seed| Transitions::<M>::initial_state(Seed(seed)) != first;
        (!M::DRAWS_INITIAL_STATE && (1..INITIAL_SAMPLES).any(is_other)).then(|| {
            "all but one initial state of the model; set `Responses::DRAWS_INITIAL_STATE` to try others".to_owned()
        })
    }

    fn part(op: &Self::Op) -> Option<u64> {
        M::part(op)
    }

    fn is_read(op: &Self::Op) -> bool {
        M::is_read(op)
    }

    fn generate(draws: &mut Draws, _: u64) -> Self::Op {
        Transitions::<M>::generate(draws)
    }

    fn probe(_: u64) -> Self::Op {
        Transitions::<M>::probe(M::is_read)
    }

    fn earlier_probe(unique: u64) -> Self::Op {
        Transitions::<M>::random_write(M::is_read, Seed(unique))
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
pub struct ModelState<State> {
    state: State,
    /// Whether the next operation replaces the state by the initial one of its case.
    awaits_case: bool,
}

impl<State: PartialEq> Eq for ModelState<State> {}

impl<State: Debug> Debug for ModelState<State> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.state.fmt(f)
    }
}

impl<State: Debug> Hash for ModelState<State> {
    /// If equal states get different hashes, the checker only repeats some work.
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hasher.write_u64(digest_of_state(&self.state));
    }
}

/// A digest of the `Debug` text of a state, in which the order of maps and sets does not count.
pub fn digest_of_state(state: &impl Debug) -> u64 {
    let mut digest = DebugDigest::default();
    // The digest returns no error.
    let _ = write!(digest, "{state:?}");
    digest.element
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
