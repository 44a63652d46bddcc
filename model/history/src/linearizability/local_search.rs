//! Looks for an order of a register's or counter's operations by a rule of thumb, and repairs it
//! where an answer does not fit.
//!
//! A correct history of many clients has many orders. One of them is usually found in linear time,
//! although there are too many configurations to list. This method never refutes a history, and its
//! order counts only after it was replayed on the specification.

use super::parts::CheckedOp;
use super::transitions::RegisterTransitions;
use crate::frontier::Transitions;
use crate::spec::access::CounterAccess;
use crate::spec::{RegisterAccess, Spec};
use register::Condition;
use walk::{Span, WorkLimit};

mod counter;
mod register;
mod walk;

/// Looking at this number of operations takes about as long as one step of a budget.
const WORK_PER_STEP: u64 = 16;

/// The work for each operation that is not taken from the budget.
const FREE_WORK: u64 = 256;

/// Whether the part looks like a counter, judging by its first operation.
pub(super) fn is_counter<S: Spec>(part: &[CheckedOp<'_, S>]) -> bool {
    part.first().is_some_and(|first| counter_effect(first).is_some())
}

/// Returns an order that explains the part, as indices into it. `registers` are its transitions if it
/// is a register. The search gives up after `patience` steps at one answer, and takes about as many
/// from the budget at most.
pub(super) fn find_order<S: Spec>(
    part: &[CheckedOp<'_, S>],
    registers: Option<&RegisterTransitions>,
    patience: u64,
    budget: &mut u64,
) -> Option<Vec<usize>> {
    let free = FREE_WORK * part.len() as u64;
    let without_progress = patience.saturating_mul(WORK_PER_STEP);
    let limit = WorkLimit { total: free.saturating_add(without_progress), without_progress };
    let spans = part.iter().map(|op| Span { call: op.call, ret: op.ret }).collect();
    let walked = match registers {
        Some(registers) => {
            let effects = (0..part.len() as u32).map(|op| register_effect(registers.access(op)?));
            register::find_order(effects.collect::<Option<_>>()?, spans, limit)
        }
        None => counter::find_order(&counter_effects(part)?, spans, limit),
    };
    let steps = walked.work.saturating_sub(free) / WORK_PER_STEP;
    crate::internal::allowance::count(steps);
    *budget = budget.saturating_sub(steps);
    walked.order.filter(|order| explains(part, order))
}

fn register_effect(access: RegisterAccess) -> Option<register::Effect> {
    let number = |value: Option<u64>| u32::try_from(value?).ok();
    let (needs, writes) = match access {
        RegisterAccess::Write(to) => (Condition::Any, number(to)),
        RegisterAccess::Swap(from, to) if from != to => (Condition::Is(number(from)?), number(to)),
        RegisterAccess::Read(from) | RegisterAccess::Swap(from, _) => {
            (Condition::Is(number(from)?), None)
        }
        RegisterAccess::FailedSwap(from) => (Condition::IsNot(number(from)?), None),
    };
    Some(register::Effect { writes, needs })
}

/// `None` unless the part is a counter that only grows, and does not overflow.
fn counter_effects<S: Spec>(part: &[CheckedOp<'_, S>]) -> Option<Vec<counter::Effect>> {
    let effects: Vec<counter::Effect> = part.iter().map(counter_effect).collect::<Option<_>>()?;
    let add = |sum: u64, effect: &counter::Effect| match effect {
        counter::Effect::Add(amount) => sum.checked_add(*amount),
        counter::Effect::Read(_) => Some(sum),
    };
    effects.iter().try_fold(0, add).map(|_| effects)
}

fn counter_effect<S: Spec>(operation: &CheckedOp<'_, S>) -> Option<counter::Effect> {
    Some(match S::counter_access(operation.op, operation.known_answer()?)? {
        CounterAccess::Add(amount) => counter::Effect::Add(amount.try_into().ok()?),
        CounterAccess::Read(value) => counter::Effect::Read(value.try_into().ok()?),
    })
}

/// Whether an order has each closed operation once, respects real time, and gives every answer.
fn explains<S: Spec>(part: &[CheckedOp<'_, S>], order: &[usize]) -> bool {
    let mut is_placed = vec![false; part.len()];
    let mut state = S::init();
    let mut now = 0;
    for &index in order {
        let operation = &part[index];
        now = operation.call.max(now);
        if std::mem::replace(&mut is_placed[index], true)
            || operation.ret < now
            || !operation.allows(&S::apply(&mut state, operation.op))
        {
            return false;
        }
    }
    part.iter().zip(is_placed).all(|(operation, is_placed)| is_placed || !operation.is_closed())
}
