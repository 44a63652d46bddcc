//! Defines how the operations of a part change its state, for the frontier.
//!
//! [`ObjectOps`] works for every object and applies its specification. [`RegisterTransitions`] is
//! much faster: it replaces the values of a register by small numbers.

use super::index_table::IndexTable;
use super::parts::{CheckedOp, ExpectedAnswer};
use crate::frontier::Transitions;
use crate::spec::access::Hinted;
use crate::spec::{RegisterAccess, Spec};

/// The operations of any object, by their numbers.
pub(crate) trait ObjectOps {
    /// The specification of the object.
    type Spec: Spec;

    /// The operation with this number.
    fn get(&self, op: u32) -> CheckedOp<'_, Self::Spec>;
}

impl<S: Spec> ObjectOps for &[CheckedOp<'_, S>] {
    type Spec = S;

    #[inline]
    fn get(&self, op: u32) -> CheckedOp<'_, S> {
        self[op as usize]
    }
}

impl<O: ObjectOps> Transitions for O {
    type State = <O::Spec as Spec>::State;

    const READS_CAN_NARROW: bool = O::Spec::NONDETERMINISTIC;

    #[inline]
    fn apply(&self, state: &Self::State, op: u32) -> Option<Self::State> {
        self.get(op).next_state(state)
    }

    #[inline]
    fn alternatives(&self, state: &Self::State, op: u32) -> Vec<Self::State> {
        self.get(op).alternatives(state)
    }

    #[inline]
    fn fits(&self, state: &Self::State, op: u32) -> bool {
        self.get(op).read_fits(state)
    }

    fn is_read_only(&self, op: u32) -> bool {
        let changes_nothing = |access: RegisterAccess| {
            matches!(access, RegisterAccess::Read(_) | RegisterAccess::FailedSwap(_))
        };
        self.get(op).is_read
            || !O::Spec::NONDETERMINISTIC && self.access(op).is_some_and(changes_nothing)
    }

    fn is_equivalent(&self, one: u32, other: u32) -> bool {
        let (one, other) = (self.get(one), self.get(other));
        one.op == other.op
            && match (one.expected_answer, other.expected_answer) {
                (ExpectedAnswer::Exactly(one), ExpectedAnswer::Exactly(other)) => one == other,
                (ExpectedAnswer::Anything, ExpectedAnswer::Anything) => true,
                _ => false,
            }
    }

    #[inline]
    fn heap_bytes(&self, state: &Self::State) -> usize {
        (O::Spec::HINTS.heap_bytes)(state)
    }

    fn access(&self, op: u32) -> Option<RegisterAccess> {
        let operation = self.get(op);
        O::Spec::register_access(operation.op, operation.known_answer()?)
    }
}

/// The effect of an operation on a register whose values are numbered.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum RegisterStep {
    Write(u32),
    Read(u32),
    Swap(u32, u32),
    FailedSwap(u32),
    /// A compare-and-set with an unknown answer: it swaps if the register holds the first value.
    UncertainSwap(u32, u32),
    /// A read that found none of the values in this range of [`RegisterTransitions::others`].
    ReadOtherThan(u32, u32),
}

/// The operations of a register.
pub(crate) struct RegisterTransitions {
    /// The value of each number.
    values: Vec<Option<u64>>,
    steps: Vec<RegisterStep>,
    /// The values that reads did not find; see [`RegisterStep::ReadOtherThan`].
    others: Vec<u32>,
    /// For each value, whether the answer of some operation may depend on a write of it.
    is_wanted: Vec<bool>,
}

impl RegisterTransitions {
    /// `None` if some operation does more than an access to one register.
    pub(crate) fn from_part<S: Spec>(part: &[CheckedOp<'_, S>]) -> Option<RegisterTransitions> {
        // Operations on different parts of an object must not be taken for accesses to one
        // register.
        let key = part.first().and_then(|operation| S::part(operation.op));
        if part.iter().any(|operation| S::part(operation.op) != key) {
            return None;
        }
        // The initial value has number 0.
        let mut values: Vec<Option<u64>> = vec![None];
        let mut table = IndexTable::with_capacity(part.len());
        table.insert(0, None, 0, |_| (0, None));
        let mut number = |value: Option<u64>| {
            let known = table.find(0, value, |number| values[number as usize] == value);
            known.unwrap_or_else(|| {
                let new = values.len() as u32;
                values.push(value);
                table.insert(0, value, new, |number| (0, values[number as usize]));
                new
            })
        };
        let mut steps = Vec::with_capacity(part.len());
        let mut others = Vec::new();
        for operation in part {
            let access = match operation.expected_answer {
                ExpectedAnswer::Exactly(ret) => S::register_access(operation.op, Some(ret))?,
                ExpectedAnswer::Anything => S::register_access(operation.op, None)?,
                ExpectedAnswer::NoneOf(wrong) if operation.is_read => {
                    let start = others.len() as u32;
                    for ret in wrong {
                        let RegisterAccess::Read(value) =
                            S::register_access(operation.op, Some(ret))?
                        else {
                            return None;
                        };
                        others.push(number(value));
                    }
                    steps.push(RegisterStep::ReadOtherThan(start, others.len() as u32));
                    continue;
                }
                ExpectedAnswer::NoneOf(wrong) => {
                    match access_excluding::<S>(operation.op, wrong)? {
                        (RegisterAccess::Swap(from, to), true) => {
                            steps.push(RegisterStep::UncertainSwap(number(from), number(to)));
                            continue;
                        }
                        (access, _) => access,
                    }
                }
            };
            steps.push(match access {
                RegisterAccess::Write(value) => RegisterStep::Write(number(value)),
                RegisterAccess::Read(value) => RegisterStep::Read(number(value)),
                RegisterAccess::Swap(from, to) => RegisterStep::Swap(number(from), number(to)),
                RegisterAccess::FailedSwap(value) => RegisterStep::FailedSwap(number(value)),
            });
        }
        // A step that only shows which value it did not find may depend on any write.
        let mut is_wanted = vec![false; values.len()];
        for step in &steps {
            match *step {
                RegisterStep::Write(_) => {}
                RegisterStep::Read(value) | RegisterStep::Swap(value, _) => {
                    is_wanted[value as usize] = true;
                }
                _ => {
                    is_wanted.fill(true);
                    break;
                }
            }
        }
        Some(RegisterTransitions { values, steps, others, is_wanted })
    }

    /// The value that a number stands for.
    pub(crate) fn value(&self, number: u32) -> Option<u64> {
        self.values[number as usize]
    }

    /// The number of a value. A new one is assigned if no operation has it.
    pub(crate) fn number(&mut self, value: Option<u64>) -> u32 {
        let known = self.values.iter().position(|known| *known == value);
        known.unwrap_or_else(|| {
            self.values.push(value);
            self.values.len() - 1
        }) as u32
    }

    /// The numbers of all values, and one more that stands for every other value.
    pub(crate) fn value_numbers(&self) -> impl Iterator<Item = u32> {
        0..=self.values.len() as u32
    }
}

/// The effect of a write whose answer was none of these, and whether it may also have done nothing.
/// `None` if nothing can be concluded: a plain write has only one answer.
fn access_excluding<S: Spec>(op: &S::Op, wrong: &[S::Ret]) -> Option<(RegisterAccess, bool)> {
    let access = S::register_access(op, None)?;
    let RegisterAccess::Swap(from, _) = access else {
        return wrong.is_empty().then_some((access, false));
    };
    let is_wrong = |access: RegisterAccess| {
        wrong.iter().any(|ret| S::register_access(op, Some(ret)) == Some(access))
    };
    match (is_wrong(access), is_wrong(RegisterAccess::FailedSwap(from))) {
        (false, false) => wrong.is_empty().then_some((access, true)),
        (true, false) => Some((RegisterAccess::FailedSwap(from), false)),
        (false, true) => Some((access, false)),
        (true, true) => None,
    }
}

impl Transitions for RegisterTransitions {
    type State = u32;

    #[inline]
    fn apply(&self, state: &u32, op: u32) -> Option<u32> {
        match self.steps[op as usize] {
            RegisterStep::Write(value) => Some(value),
            RegisterStep::Read(value) => (*state == value).then_some(value),
            RegisterStep::Swap(from, to) => (*state == from).then_some(to),
            RegisterStep::FailedSwap(value) => (*state != value).then_some(*state),
            RegisterStep::UncertainSwap(from, to) => Some(if *state == from { to } else { *state }),
            RegisterStep::ReadOtherThan(start, end) => {
                let others = &self.others[start as usize..end as usize];
                (!others.contains(state)).then_some(*state)
            }
        }
    }

    #[inline]
    fn is_read_only(&self, op: u32) -> bool {
        matches!(
            self.steps[op as usize],
            RegisterStep::Read(_) | RegisterStep::FailedSwap(_) | RegisterStep::ReadOtherThan(..)
        )
    }

    #[inline]
    fn is_equivalent(&self, one: u32, other: u32) -> bool {
        self.steps[one as usize] == self.steps[other as usize]
    }

    #[inline]
    fn can_matter(&self, op: u32) -> bool {
        match self.steps[op as usize] {
            RegisterStep::Write(value) | RegisterStep::Swap(_, value) => {
                self.is_wanted[value as usize]
            }
            _ => true,
        }
    }

    /// The numbers of the values take the place of the values.
    #[inline]
    fn access(&self, op: u32) -> Option<RegisterAccess> {
        let value = |number: u32| Some(u64::from(number));
        match self.steps[op as usize] {
            RegisterStep::Write(to) => Some(RegisterAccess::Write(value(to))),
            RegisterStep::Read(from) => Some(RegisterAccess::Read(value(from))),
            RegisterStep::Swap(from, to) => Some(RegisterAccess::Swap(value(from), value(to))),
            RegisterStep::FailedSwap(from) => Some(RegisterAccess::FailedSwap(value(from))),
            RegisterStep::UncertainSwap(..) | RegisterStep::ReadOtherThan(..) => None,
        }
    }
}
