//! Answers the questions that an explanation needs: would the part be linearizable if some of its
//! operations were weakened or left out?
//!
//! All questions share a budget. When it runs out, the explanation gets less precise, but not
//! wrong.

use super::super::decide::{PartDecision, WantedResult, WindowStart, decide, decide_window};
use super::super::parts::{CheckedOp, ExpectedAnswer, NO_RETURN, known_at};
use super::super::search::{Decision, Search};
use super::super::transitions::RegisterTransitions;
use crate::internal::sorting::sort_by_key;
use crate::spec::access::Hinted;
use crate::spec::{RegisterAccess, Spec};
use std::collections::BTreeSet;

/// Upper limit for the budget of an explanation, however large that of the verdict is.
const EXPLAIN_MAX: u64 = 1 << 19;

/// For parts with more operations, only the wrong one is reported: each question would take too
/// long.
const ASK_MAX: usize = 50_000;

/// Each time this number of questions have used up their budget, later ones get a quarter of it. They are rarely easier.
const UNANSWERED_PER_CUT: u64 = 8;

/// Largest number of right answers to report.
const RIGHT_MAX: usize = 3;

/// The known state at a moment. Questions are then only about operations that were under way or
/// came later.
#[derive(Clone, Debug)]
pub(super) struct KnownStart<State> {
    pub(super) at: u64,
    pub(super) start: WindowStart<State>,
}

/// Asks the judge about variants of a part.
pub(super) struct Oracle<S: Spec> {
    /// The places of weakened writes that are known to be overwritten before the wrong operation.
    pub(super) overwritten: Vec<usize>,
    search: Search<'static, S>,
    /// The known state when the operations of a question begin; `None` for the initial state of the
    /// object.
    pub(super) base: Option<KnownStart<S::State>>,
    /// The budget for all questions; `question_budget` is that for a single one. Questions about a
    /// register are fast, but a weakened history of another object can be much harder than the
    /// original.
    pub(super) budget: u64,
    question_budget: u64,
    /// The number of questions that have used up their budget.
    unanswered: u64,
    /// Whether every question so far was answered within its budget.
    pub(super) answered_all: bool,
}

impl<S: Spec> Oracle<S> {
    /// The budget allows some tens of questions, each about the whole part or less.
    pub(super) fn new(part: &[CheckedOp<'_, S>], budget: u64) -> Oracle<S> {
        let (is_register, length) =
            (RegisterTransitions::from_part(part).is_some(), part.len() as u64);
        let budget = budget.min(EXPLAIN_MAX);
        Oracle {
            search: Search::new(),
            overwritten: Vec::new(),
            base: None,
            budget: (16 * budget).max(12 * length),
            question_budget: if is_register { budget.max(8 * length) } else { budget / 64 },
            unanswered: 0,
            answered_all: true,
        }
    }

    /// Raises the budget so that the moment of the contradiction can be found even in a very large
    /// part.
    pub(super) fn raise_budget_for_moment(&mut self, part: &[CheckedOp<'_, S>]) {
        self.budget = self.budget.max(64 * part.len() as u64);
        self.question_budget = self.question_budget.max(8 * part.len() as u64);
    }

    pub(super) const fn stop_if_large(&mut self, part: &[CheckedOp<'_, S>]) {
        if part.len() > ASK_MAX {
            self.budget = 0;
        }
    }

    /// Decides about these operations, which may be in any order.
    pub(super) fn decide(&mut self, ops: &[CheckedOp<'_, S>]) -> Decision {
        let mut ops = ops.to_vec();
        sort_by_key(&mut ops, |operation| operation.call);
        self.decide_sorted(&ops, WantedResult::Decision).decision
    }

    /// Decides about operations that are sorted by their calls.
    pub(super) fn decide_sorted(
        &mut self,
        ops: &[CheckedOp<'_, S>],
        wanted: WantedResult,
    ) -> PartDecision<S::State> {
        // Reading the operations takes time, too, and a large part can lead to many questions.
        self.budget = self.budget.saturating_sub(ops.len() as u64);
        let limit = self.question_budget.min(self.budget);
        let mut left = limit;
        let decided = match &self.base {
            None => decide(&mut self.search, ops, wanted, &mut left),
            Some(base) => {
                let called = ops.partition_point(|operation| operation.call <= base.at);
                decide_window(&base.start, ops, called, wanted, &mut left)
            }
        };
        self.budget -= limit - left;
        if decided.decision == Decision::Unknown {
            (self.answered_all, self.unanswered) = (false, self.unanswered + 1);
            if self.unanswered.is_multiple_of(UNANSWERED_PER_CUT) {
                self.question_budget /= 4;
            }
        }
        decided
    }

    pub(super) fn refutes(&mut self, ops: &[CheckedOp<'_, S>]) -> bool {
        self.decide(ops) == Decision::Refuted
    }

    pub(super) fn explains(&mut self, ops: &[CheckedOp<'_, S>]) -> bool {
        self.decide(ops) == Decision::Linearizable
    }

    /// Finds the first return at which the part is refuted; it must not be before `from`. All
    /// prefixes of a linearizable history are linearizable, so an exponential search followed by
    /// bisection finds it.
    pub(super) fn first_refuted(&mut self, part: &[CheckedOp<'_, S>], from: u64) -> u64 {
        let closed = part.iter().filter(|operation| operation.is_closed() && operation.ret >= from);
        let mut returns: Vec<u64> = closed.map(|operation| operation.ret).collect();
        returns.sort_unstable();
        let (mut low, mut high) = (0, 0);
        while high + 1 < returns.len() && !self.refutes(&known_at(part, returns[high])) {
            low = high + 1;
            high = (2 * high + 1).min(returns.len() - 1);
        }
        while low < high {
            let middle = usize::midpoint(low, high);
            if self.refutes(&known_at(part, returns[middle])) {
                high = middle;
            } else {
                low = middle + 1;
            }
        }
        returns.get(high).copied().unwrap_or(NO_RETURN)
    }

    /// The operations that cannot be weakened, in the order of their calls. Reads are weakened
    /// first, and early writes before late ones, so the remaining operations are recent and easy to
    /// explain.
    pub(super) fn needed<'a>(
        &mut self,
        known: &[CheckedOp<'a, S>],
        wrong: CheckedOp<'a, S>,
    ) -> Vec<CheckedOp<'a, S>> {
        let mut remaining = known.to_vec();
        remaining.push(wrong);
        let closed = |is_read: bool| {
            let closed = known.iter().filter(|operation| operation.is_closed());
            let closed = closed.filter(|operation| operation.is_read == is_read);
            closed.map(|operation| operation.place).collect::<BTreeSet<usize>>()
        };
        let (reads, writes) = (closed(true), closed(false));
        remaining = self.change_as_many_as_possible(remaining, &reads, |_| None, Oracle::refutes);
        let weaken = |operation: CheckedOp<'a, S>| Some(operation.weakened());
        remaining = self.change_as_many_as_possible(remaining, &writes, weaken, Oracle::refutes);
        remaining.retain(CheckedOp::is_closed);
        remaining
    }

    /// Applies `change`, which may remove an operation, to as many of these places as possible
    /// while `holds` is still true for all operations. Starts with the earliest.
    ///
    /// If it holds after many changes, it also holds after fewer. So the longest run that can be
    /// changed from any place on is found by bisection, and the operation after that run cannot be
    /// changed.
    fn change_as_many_as_possible<'a>(
        &mut self,
        mut rest: Vec<CheckedOp<'a, S>>,
        places: &BTreeSet<usize>,
        change: impl Fn(CheckedOp<'a, S>) -> Option<CheckedOp<'a, S>>,
        holds: impl Fn(&mut Self, &[CheckedOp<'a, S>]) -> bool,
    ) -> Vec<CheckedOp<'a, S>> {
        let places: Vec<usize> = places.iter().copied().collect();
        let mut from = 0;
        while from < places.len() && self.budget > 0 {
            let (mut can, mut cannot) = (0, places.len() - from + 1);
            let mut length = cannot - 1;
            while can < length && self.budget > 0 {
                let run = &places[from..from + length];
                let changed = rest.iter().filter_map(|operation| {
                    let is_in_run = run.binary_search(&operation.place).is_ok();
                    if is_in_run { change(*operation) } else { Some(*operation) }
                });
                let changed: Vec<CheckedOp<'a, S>> = changed.collect();
                if holds(self, &changed) {
                    (can, rest) = (length, changed);
                } else {
                    cannot = length;
                }
                length = usize::midpoint(can, cannot);
            }
            from += can + 1;
        }
        rest
    }

    /// The other writes that are needed to explain the needed operations, if the wrong one had
    /// another answer.
    pub(super) fn support(
        &mut self,
        known: &[CheckedOp<'_, S>],
        needed: &[CheckedOp<'_, S>],
        wrong: CheckedOp<'_, S>,
    ) -> Vec<usize> {
        let is_other_write = |operation: &&CheckedOp<'_, S>| {
            !operation.is_read && needed.iter().all(|needed| needed.place != operation.place)
        };
        let writes = known.iter().filter(is_other_write).map(|operation| operation.weakened());
        let writes: Vec<CheckedOp<'_, S>> = writes.collect();
        let answer = match wrong.expected_answer {
            ExpectedAnswer::Exactly(ret) => std::slice::from_ref(ret),
            ExpectedAnswer::Anything | ExpectedAnswer::NoneOf(_) => &[],
        };
        let corrected = CheckedOp { expected_answer: ExpectedAnswer::NoneOf(answer), ..wrong };
        let places: BTreeSet<usize> = writes.iter().map(|operation| operation.place).collect();
        let others = needed.iter().filter(|other| other.place != wrong.place);
        let fixed: Vec<_> = others.copied().chain([corrected]).collect();
        let holds = |oracle: &mut Self, writes: &[CheckedOp<'_, S>]| {
            oracle.explains(&[writes, &fixed].concat())
        };
        let writes = self.change_as_many_as_possible(writes, &places, |_| None, holds);
        writes.iter().map(|operation| operation.place).collect()
    }

    /// Returns answers that would have been right, whether these are all, and the last write before
    /// the wrong operation in an order that leads to one of them. A write among the needed
    /// operations is preferred.
    pub(super) fn right_answers<'a>(
        &mut self,
        known: &[CheckedOp<'a, S>],
        needed: &[CheckedOp<'a, S>],
        wrong: CheckedOp<'a, S>,
    ) -> (Vec<S::Ret>, bool, Option<CheckedOp<'a, S>>) {
        let (mut right, mut found): (Vec<S::Ret>, Vec<S::Ret>) = (Vec::new(), Vec::new());
        let mut expected_write: Option<CheckedOp<'a, S>> = None;
        let is_needed = |operation: &CheckedOp<'a, S>| {
            needed.iter().any(|needed| needed.place == operation.place)
        };
        let mut all = known.to_vec();
        all.push(wrong);
        sort_by_key(&mut all, |operation| operation.call);
        loop {
            let mut ops: Vec<CheckedOp<'_, S>> = all.clone();
            for operation in ops.iter_mut().filter(|operation| operation.place == wrong.place) {
                operation.expected_answer = ExpectedAnswer::NoneOf(&found);
            }
            let decided = self.decide_sorted(&ops, WantedResult::Order);
            match decided.decision {
                Decision::Linearizable if right.len() <= RIGHT_MAX => {}
                decision => {
                    let are_all = decision == Decision::Refuted && right.len() <= RIGHT_MAX;
                    return (right, are_all, expected_write);
                }
            }
            let order: Vec<CheckedOp<'a, S>> = decided.order.iter().map(|at| all[*at]).collect();
            match answer_in(&order, wrong, decided.initial_state) {
                Some(answer) if !found.contains(&answer) => found.push(answer),
                _ => return (right, false, expected_write),
            }
            let before = order.iter().take_while(|operation| operation.place != wrong.place);
            let last = before.filter(|operation| !operation.is_read).last();
            if last.is_some_and(|write| self.overwritten.contains(&write.place)) {
                continue;
            }
            right.extend(found.last().cloned());
            let has_needed = expected_write.as_ref().is_some_and(is_needed);
            expected_write = last
                .copied()
                .filter(|last| !has_needed && is_needed(last))
                .or(expected_write)
                .or_else(|| last.copied().filter(|_| right.len() == 1));
        }
    }
}

/// The answer of the wrong operation in this order; `None` if the state before it is unknown.
fn answer_in<S: Spec>(
    order: &[CheckedOp<'_, S>],
    wrong: CheckedOp<'_, S>,
    mut state: Option<S::State>,
) -> Option<S::Ret> {
    if S::NONDETERMINISTIC {
        return None;
    }
    for operation in order {
        if state.is_none()
            && matches!(S::register_access(operation.op, None), Some(RegisterAccess::Write(_)))
        {
            // This write makes the state known, whatever the register held before.
            state = Some(S::init());
        }
        let answer = state.as_mut().map(|state| S::apply(state, operation.op));
        if operation.place == wrong.place {
            return answer;
        }
    }
    None
}
