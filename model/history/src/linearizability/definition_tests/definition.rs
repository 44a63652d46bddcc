//! Decides whether a history is linearizable or sequentially consistent by trying every order, as
//! the definitions say. It shares no code with any checker. `tests/histories/soundness.rs` of the workspace uses
//! this file, too.

use super::history_crate::history::{History, Operation, Outcome};
use super::history_crate::spec::Spec;
use std::collections::BTreeMap;

/// Which operations must keep their order.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    /// An operation that completed before another began comes first: linearizability (Herlihy and
    /// Wing 1990).
    RealTime,
    /// The same, but only among operations of one client: sequential consistency (Lamport 1979).
    Client,
}

/// Whether some order of the operations explains every answer.
pub(super) fn has_valid_order<S: Spec>(history: &History<S>, order: Order) -> bool {
    let refused = |one: &&Operation<S>| one.outcome != Outcome::Refused;
    let all: Vec<&Operation<S>> = history.operations.iter().filter(refused).collect();
    let before = |first: &Operation<S>, second: &Operation<S>| {
        let same = first.request.client == second.request.client;
        (order == Order::RealTime || same) && first.precedes(second)
    };
    can_be_completed(&all, (1 << all.len()) - 1, &BTreeMap::new(), divides(history), &before)
}

/// Whether each operation with an effect or an answer touches only one part of the object.
pub(super) fn divides<S: Spec>(history: &History<S>) -> bool {
    let counts = |operation: &&Operation<S>| match operation.outcome {
        Outcome::Ok(_) => true,
        Outcome::Unknown => !S::is_read(&operation.op),
        Outcome::Refused => false,
    };
    history.operations.iter().filter(counts).all(|operation| S::part(&operation.op).is_some())
}

/// The state of each independent part of the object.
pub(super) type PartStates<S> = BTreeMap<Option<u64>, <S as Spec>::State>;

fn can_be_completed<S: Spec>(
    all: &[&Operation<S>],
    rest: u32,
    object: &PartStates<S>,
    divides: bool,
    before: &impl Fn(&Operation<S>, &Operation<S>) -> bool,
) -> bool {
    let left = || (0..all.len()).filter(|at| rest & 1 << at != 0);
    if left().all(|at| all[at].outcome == Outcome::Unknown) {
        return true;
    }
    left().any(|at| {
        let next = all[at];
        if left().any(|other| before(all[other], next)) {
            return false;
        }
        let mut object = object.clone();
        let part = S::part(&next.op).filter(|_| divides);
        let state = object.entry(part).or_insert_with(S::init);
        let mut results = S::alternatives(state, &next.op);
        let answer = S::apply(state, &next.op);
        results.push((state.clone(), answer));
        results.into_iter().any(|(state, answer)| {
            object.insert(part, state);
            let agrees = match &next.outcome {
                Outcome::Ok(ret) => *ret == answer,
                _ => true,
            };
            agrees && can_be_completed(all, rest & !(1 << at), &object, divides, before)
        })
    })
}
