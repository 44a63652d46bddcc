//! Checks that a lock has one holder at a time, and that its fencing tokens grow.

use super::Checker;
use crate::anomaly::{Anomaly, Finding};
use crate::history::{History, Operation, Outcome};
use crate::seed::Draws;
use crate::spec::Spec;
use crate::spec::workload::{AnyWorkload, Op, Ret, Workload};
use std::collections::BTreeSet;

const TOKEN_RULE: &str = "each new holder of the lock gets a higher fencing token than the last";

fn is_granted(operation: &Operation<AnyWorkload>) -> bool {
    matches!(operation.outcome, Outcome::Ok(Ret::Flag(true) | Ret::Value(Some(_))))
}

fn token(operation: &Operation<AnyWorkload>) -> Option<i64> {
    if let Outcome::Ok(Ret::Value(token)) = operation.outcome { token } else { None }
}

/// A lock whose grants name their tokens. Unlike the lock of recorded histories, its holder can acquire it again,
/// and may then keep its token.
///
/// Only the checker creates these operations. It writes a grant with a token as a put of the token under the owner.
struct FencedLock;

impl Spec for FencedLock {
    type Op = Op;
    type Ret = Ret;
    /// The holder, and the last token.
    type State = (Option<u64>, Option<i64>);

    fn init() -> Self::State {
        (None, None)
    }

    fn apply((holder, last): &mut Self::State, op: &Op) -> Ret {
        let (owner, token) = match *op {
            Op::Acquire(owner) => (owner, None),
            Op::Put(owner, token) => (owner, Some(token)),
            _ => {
                holder.take_if(|holder| *op == Op::Release(*holder));
                return Ret::Done;
            }
        };
        let is_allowed = match *holder {
            None => token.is_none() || token > *last,
            Some(holder) => holder == owner && (token.is_none() || token >= *last),
        };
        if is_allowed {
            (*holder, *last) = (Some(owner), token.or(*last));
        }
        Ret::Flag(is_allowed)
    }

    fn is_read(_: &Op) -> bool {
        false
    }

    fn generate(draws: &mut Draws, unique: u64) -> Op {
        Workload::Lock.generate(draws, unique)
    }

    fn probe(unique: u64) -> Op {
        Workload::Lock.probe(unique)
    }

    fn read_back(_: &Op) -> Option<Op> {
        None
    }
}

impl Checker<'_> {
    pub(super) fn lock(&self, history: &History<AnyWorkload>) -> Finding {
        let finding = self.find_order(history, false);
        let Finding::Violated(anomaly) = finding else {
            return if finding == Finding::Holds { self.tokens(history) } else { finding };
        };
        let mut operations = anomaly.operations;
        // The explanation of a long history takes the holder as given.
        let holder = operations.last().and_then(|wrong| self.other_holder(*wrong));
        if let Some(holder) = holder.filter(|holder| !operations.contains(holder)) {
            operations.insert(0, holder);
        }
        let mut sentences = Vec::new();
        for &index in &operations {
            if let Op::Acquire(owner) = self.operations[index].op {
                sentences.push(format!(
                    "{} got the lock for owner {owner}.",
                    self.names.operation(index)
                ));
            }
        }
        let conclusion = "In every order of the operations, one owner gets the lock before another has released it.";
        let mut anomaly = Anomaly::new("two holders", self.rule, conclusion.to_owned(), operations);
        anomaly.sentences.splice(..0, sentences);
        Finding::Violated(anomaly)
    }

    /// The last acquisition before `wrong` by another owner that had not begun to release the lock.
    fn other_holder(&self, wrong: usize) -> Option<usize> {
        let wrong = &self.operations[wrong];
        let mut released = BTreeSet::new();
        self.operations.iter().rposition(|other| match other.op {
            Op::Release(owner) if other.invoked < wrong.completed => {
                released.extend((other.outcome != Outcome::Refused).then_some(owner));
                false
            }
            Op::Acquire(owner) => {
                is_granted(other)
                    && other.precedes(wrong)
                    && other.op != wrong.op
                    && !released.contains(&owner)
            }
            _ => false,
        })
    }

    /// Searches for an order of the grants and the releases, in which the tokens may have to grow.
    fn find_order(&self, history: &History<AnyWorkload>, judges_tokens: bool) -> Finding {
        let all: History<FencedLock> = history.map(Op::clone, Ret::clone);
        let (mut indices, mut counted) = (Vec::new(), History::default());
        for (index, mut operation) in all.operations.into_iter().enumerate() {
            let recorded = &self.operations[index];
            match operation.op {
                Op::Acquire(owner) if is_granted(recorded) => {
                    operation.outcome = Outcome::Ok(Ret::Flag(true));
                    if let Some(token) = token(recorded).filter(|_| judges_tokens) {
                        operation.op = Op::Put(owner, token);
                    }
                }
                Op::Release(_) if operation.outcome != Outcome::Refused => {}
                // An attempt may fail for any reason, and one without an answer explains no success.
                _ => continue,
            }
            indices.push(index);
            counted.operations.push(operation);
        }
        let mut finding = self.linearizable(&counted);
        if let Finding::Violated(anomaly) = &mut finding {
            anomaly.operations.iter_mut().for_each(|index| *index = indices[*index]);
        }
        finding
    }

    /// Checks the tokens of a lock that has one holder at a time.
    fn tokens(&self, history: &History<AnyWorkload>) -> Finding {
        if self.operations.iter().all(|operation| token(operation).is_none()) {
            return Finding::Holds;
        }
        let finding = self.find_order(history, true);
        let Finding::Violated(anomaly) = finding else { return finding };
        let mut operations = anomaly.operations;
        // The explanation of a long history takes the last token as given.
        if let Some(wrong) = operations.last().map(|wrong| &self.operations[*wrong]) {
            let is_higher = |other: &Operation<AnyWorkload>| {
                token(other).is_some() && token(other) >= token(wrong) && other.precedes(wrong)
            };
            let earlier = self.operations.iter().rposition(is_higher);
            let earlier = earlier.filter(|earlier| !operations.contains(earlier));
            operations.splice(..0, earlier);
        }
        let describe = |index: &usize| {
            let operation = &self.operations[*index];
            let (Op::Acquire(owner), Some(token)) = (&operation.op, token(operation)) else {
                return None;
            };
            let name = self.names.operation(*index);
            Some(format!("{name} got the lock for owner {owner} with token {token}."))
        };
        let sentences: Vec<String> = operations.iter().filter_map(describe).collect();
        let conclusion =
            "In every order of the operations with one holder at a time, a token fails to grow.";
        let mut anomaly =
            Anomaly::new("a token does not grow", TOKEN_RULE, conclusion.to_owned(), operations);
        anomaly.sentences.splice(..0, sentences);
        Finding::Violated(anomaly)
    }
}
