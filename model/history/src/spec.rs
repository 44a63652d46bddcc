//! Defines what clients are promised: a sequential object, and how to generate operations on it.
//!
//! A [`Spec`] knows nothing of nodes, networks or faults. It says what an operation does to the
//! object when nothing else happens at the same time. [`linearizability`](crate::linearizability)
//! decides whether a replicated system behaves as if its operations happened one at a time.

use crate::history::{History, Outcome};
use crate::id::ClientId;
use crate::internal::bounds::{OperationHint, ResponseHint};
use crate::linearizability::instances::Checker;
use crate::seed::{Draws, Seed};
use access::Hints;
pub use access::RegisterAccess;
use std::collections::BTreeMap;
use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::str::FromStr;

pub mod access;
pub mod counter;
pub mod group;
pub mod kv;
pub mod kv_delete;
pub mod map;
pub mod object;
pub mod stream;
pub mod workload;

/// See [`Spec::MAKE_SEQUENCE`].
pub type MakeSequence<Op> = fn(&mut [Op], Seed);

/// A sequential object: its state, its operations, and what each of them answers.
///
/// The name and the idea are Stateright's `SequentialSpec` and Porcupine's `Model`; the definition
/// of an object by its sequential histories is Herlihy and Wing's (TOPLAS 1990, section 2).
///
/// An object may be nondeterministic: [`Spec::alternatives`] then lists the other possible results
/// of an operation, or [`Spec::accept`] judges an answer if there are too many to list. For example,
/// a cache that may forget its value at any time, and a history that it explains:
///
/// ```
/// # use schism_history::history::{History, Moment, Operation, Outcome};
/// # use schism_history::linearizability::{Finding, check};
/// # use schism_history::{ClientId, RequestId, Time, seed::Draws};
/// use schism_history::spec::{Spec, kv::{Answer, Get, Op, Put, PutGet}};
///
/// struct Cache;
///
/// impl Spec for Cache {
///     type Op = Op;
///     type Ret = Answer;
///     type State = Option<u64>;
///     const NONDETERMINISTIC: bool = true;
///     fn init() -> Option<u64> { None }
///     fn apply(state: &mut Option<u64>, op: &Op) -> Answer { PutGet::apply(state, op) }
///     fn alternatives(_: &Option<u64>, op: &Op) -> Vec<(Option<u64>, Answer)> {
///         if let Get(_) = op { vec![(None, Answer(None))] } else { vec![] }
///     }
///     fn part(op: &Op) -> Option<u64> { PutGet::part(op) }
///     fn is_read(_: &Op) -> bool { false } // a get may forget
///     fn generate(draws: &mut Draws, unique: u64) -> Op { PutGet::generate(draws, unique) }
///     fn probe(unique: u64) -> Op { PutGet::probe(unique) }
///     fn read_back(op: &Op) -> Option<Op> { PutGet::read_back(op) }
/// }
///
/// # fn answered(order: u64, op: Op, found: Option<u64>) -> Operation<Cache> {
/// #     let at = |order| Moment { order, time: Time(order) };
/// #     let request = RequestId { client: ClientId(0), number: 0 };
/// #     let (outcome, completed) = (Outcome::Ok(Answer(found)), at(order + 1));
/// #     Operation { outcome, completed, ..Operation::pending(request, op, at(order)) }
/// # }
/// let mut history: History<Cache> = History::default();
/// history.operations.push(answered(1, Put(1, 7), None));
/// history.operations.push(answered(3, Get(1), None)); // forgotten
/// assert_eq!(check(&history, 1_000), Finding::Linearizable);
/// history.operations.push(answered(5, Get(1), Some(7))); // and found again: never
/// assert!(matches!(check(&history, 1_000), Finding::Refuted(_)));
/// ```
pub trait Spec: Sized + 'static {
    /// An operation with its arguments. Schedules contain its text form, so `Display` and `FromStr`
    /// must be inverse.
    type Op: OperationHint
        + Clone
        + PartialEq
        + Debug
        + Display
        + FromStr<Err: Display>
        + Hash
        + Send
        + Sync;
    /// The answer that a client gets.
    type Ret: ResponseHint + Clone + PartialEq + Debug + Display + Hash + Send + Sync;
    /// The state of the object, or of one part of it if [`Spec::part`] divides it.
    type State: Clone + Eq + Hash + Debug;

    /// The state before any operation.
    fn init() -> Self::State;

    /// Applies `op` to the state and returns the answer for the client.
    fn apply(state: &mut Self::State, op: &Self::Op) -> Self::Ret;

    /// Whether two answers to `op` mean the same, such as the elements of a set in different orders.
    #[inline]
    fn is_same_answer(_op: &Self::Op, one: &Self::Ret, other: &Self::Ret) -> bool {
        one == other
    }

    /// Whether [`Spec::apply`] says what operations do. If not, no property may call it.
    const HAS_MODEL: bool = true;

    /// Whether the object is nondeterministic: an operation may have other results than that of
    /// [`Spec::apply`].
    const NONDETERMINISTIC: bool = false;

    /// The other states and answers that `op` may lead to, for a nondeterministic object. Only
    /// called if [`Spec::NONDETERMINISTIC`] is true, so that other objects do not pay for it.
    fn alternatives(_state: &Self::State, _op: &Self::Op) -> Vec<(Self::State, Self::Ret)> {
        Vec::new()
    }

    /// The state after `op`, if the object may give this answer: "any larger token". After `None`,
    /// the answer must be that of [`Spec::apply`] or of an alternative. Only called if
    /// [`Spec::NONDETERMINISTIC`] is true.
    ///
    /// `answer` is `None` if the client got none. The state must then allow all that may follow any
    /// possible answer. Often that of `apply` does, because its token is the smallest. If a later
    /// operation can reveal the token, return a state that says "at least 5" instead. A
    /// [read](Spec::is_read) may narrow such a state here, to "exactly 17".
    fn accept(
        _state: &Self::State,
        _op: &Self::Op,
        _answer: Option<&Self::Ret>,
    ) -> Option<Self::State> {
        None
    }

    /// The part of the object that `op` touches, if the object consists of independent parts (the
    /// keys of a map). Each part is judged alone, which gives the same verdict much faster: a
    /// history is linearizable if and only if it is so for each part (Herlihy and Wing, theorem 1).
    /// `None` means that the operation may touch the whole object. A history that contains such an
    /// operation is judged as a whole.
    fn part(_op: &Self::Op) -> Option<u64> {
        None
    }

    /// Whether `op` leaves every state unchanged.
    fn is_read(op: &Self::Op) -> bool;

    /// Functions that make histories of this object faster to judge. The verdicts are the same
    /// without them.
    const HINTS: Hints<Self> = Hints::NONE;

    /// The functions that check linearizability. Built-in specifications share theirs, so that they are compiled once.
    #[doc(hidden)]
    const CHECKER: Checker<Self> = Checker::OWN;

    /// The effect of an operation on a counter, if its part of the object is one.
    fn counter_access(_op: &Self::Op, _ret: Option<&Self::Ret>) -> Option<access::CounterAccess> {
        None
    }

    /// Generates a random operation. `unique` differs in every call within a schedule: if each
    /// value is written only once, a history is faster to judge and easier to read.
    fn generate(draws: &mut Draws, unique: u64) -> Self::Op;

    /// Changes the generated operations of a case so that each fits the state that those before it leave. It
    /// also gets the seed of the case.
    const MAKE_SEQUENCE: Option<MakeSequence<Self::Op>> = None;

    /// Gives an operation the seed of its case, if the initial state depends on that.
    #[inline]
    fn bind_to_case(op: Self::Op, _seed: Seed) -> Self::Op {
        op
    }

    /// The initial state of the case with this seed, if cases differ in that.
    fn describe_initial_state(_seed: Seed) -> Option<String> {
        None
    }

    /// A sentence about the states that no case can have.
    fn untested_states() -> Option<String> {
        None
    }

    /// For each part, its state after the acknowledged writes in the order of their responses, and the last of these.
    fn describe_states(history: &History<Self>) -> Vec<String> {
        let acknowledged = history
            .operations
            .iter()
            .filter(|it| Self::HAS_MODEL && matches!(it.outcome, Outcome::Ok(_)));
        let writes: BTreeMap<u64, &Self::Op> = acknowledged
            .filter(|it| !Self::is_read(&it.op))
            .map(|it| (it.completed.order, &it.op))
            .collect();
        let has_parts = writes.values().all(|op| Self::part(op).is_some());
        let mut parts = BTreeMap::new();
        for op in writes.into_values() {
            let (state, last) = parts
                .entry(Self::part(op).filter(|_| has_parts))
                .or_insert_with(|| (Self::init(), op));
            Self::apply(state, op);
            *last = op;
        }
        parts.into_values().map(|(state, last)| format!("{state:?}, since {last}")).collect()
    }

    /// Generates an operation for a client that sends one after another during a scenario. It must
    /// leave the membership of the cluster unchanged, which operations of [`Spec::generate`] may
    /// change.
    fn generate_background(draws: &mut Draws, unique: u64) -> Self::Op {
        Self::generate(draws, unique)
    }

    /// Completes an operation of a schedule when `client` sends it, so that it can use an earlier answer:
    /// "write with my token". See [`History::answers_of`].
    ///
    /// The schedule keeps the incomplete operation, and nodes and properties get the result. Return a
    /// complete operation unchanged. The shrinker may remove the step that got the earlier answer,
    /// so return a valid operation without it, too.
    fn fill_in(op: Self::Op, _client: ClientId, _history: &History<Self>) -> Self::Op {
        op
    }

    /// Generates a write that the checker sends after all faults have ended (in the quiesce phase).
    /// It must succeed. `unique` is as in [`Spec::generate`].
    fn probe(unique: u64) -> Self::Op;

    /// The probe with which schedules of format 8 and earlier were saved.
    #[doc(hidden)]
    fn earlier_probe(unique: u64) -> Self::Op {
        Self::probe(unique)
    }

    /// The read that shows the effect of `op`. The checker sends it after all faults have ended, to
    /// find out whether an acknowledged write is still there. `None` if no read can show it.
    fn read_back(op: &Self::Op) -> Option<Self::Op>;

    /// A new write to each key that `op` uses. After its final reads, the checker sends these writes, and each must
    /// succeed. Without them, it cannot notice that only some keys have stopped taking writes.
    ///
    /// The result may depend only on the keys and on `unique`, which is as in [`Spec::generate`].
    fn write_again(_op: &Self::Op, _unique: u64) -> Vec<Self::Op> {
        Vec::new()
    }

    /// Whether two replicas that give these answers to a read agree. Override this if equal data can give different
    /// answers, such as the elements of a set in any order.
    fn answers_agree(read: &Self::Op, one: &Self::Ret, other: &Self::Ret) -> bool {
        Self::is_same_answer(read, one, other)
    }

    /// Whether a read had this answer before some of these writes, lost it, and got it again, as after a put and a
    /// delete. A replica that lags gives such an answer, too.
    #[doc(hidden)]
    fn answer_recurs(read: &Self::Op, answer: &Self::Ret, writes: &[&Self::Op]) -> bool {
        if !Self::HAS_MODEL {
            return false;
        }
        let mut state = Self::init();
        let gives_answer = |write: Option<&Self::Op>| {
            if let Some(write) = write {
                Self::apply(&mut state, write);
            }
            Self::answers_agree(read, &Self::apply(&mut state, read), answer)
        };
        let steps = [None].into_iter().chain(writes.iter().copied().map(Some));
        steps.map(gives_answer).skip_while(|it| !it).skip_while(|it| *it).any(|it| it)
    }

    /// The next operation that empties the object at the end of a run, such as a poll of a consumer. The checker sends
    /// one after the other, until this returns `None` or no new answer has come for the settle time.
    fn next_drain(_history: &History<Self>) -> Option<Self::Op> {
        None
    }

    /// The operation that removes what `op` has stored. A search sends it later, often during a fault, to find
    /// deleted data that comes back.
    fn delete_of(_op: &Self::Op) -> Option<Self::Op> {
        None
    }

    /// Smaller operations that the shrinker tries in place of `op`, such as a transaction without one
    /// of its parts. Repeating this on the results must come to an end.
    fn simplify(_op: &Self::Op) -> Vec<Self::Op> {
        Vec::new()
    }
}
