//! Divides a history into the parts of the object that can be judged alone, and turns each
//! operation into a [`CheckedOp`].

pub(super) use crate::frontier::NO_RETURN;
use crate::history::{History, Outcome};
use crate::spec::Spec;

/// An operation as the judge sees it: it took effect between its call and its return, and gave an
/// expected answer.
///
/// It can be weakened to accept any answer and to have no return. Unknown outcomes are judged that
/// way, and an explanation weakens operations to find out which of them matter.
pub(crate) struct CheckedOp<'a, S: Spec> {
    /// Its place in the history.
    pub(crate) place: usize,
    /// The operation itself, with its arguments.
    pub(crate) op: &'a S::Op,
    /// The answers that agree with what the client got.
    pub(crate) expected_answer: ExpectedAnswer<'a, S::Ret>,
    /// Position of its invocation in the order of events.
    pub(crate) call: u64,
    /// Position of its completion in the order of events; [`NO_RETURN`] if it may take effect at
    /// any later time, or never.
    pub(crate) ret: u64,
    /// Whether the operation leaves every state unchanged.
    pub(crate) is_read: bool,
}

/// The answers that an operation may have.
pub(crate) enum ExpectedAnswer<'a, Ret> {
    /// Only this answer.
    Exactly(&'a Ret),
    /// Any answer.
    Anything,
    /// Any answer except these.
    NoneOf(&'a [Ret]),
}

impl<'a, S: Spec> CheckedOp<'a, S> {
    /// Whether the operation may have this answer.
    #[inline]
    pub(super) fn allows(&self, answer: &S::Ret) -> bool {
        let is_same = |ret| S::is_same_answer(self.op, ret, answer);
        match self.expected_answer {
            ExpectedAnswer::Exactly(ret) => is_same(ret),
            ExpectedAnswer::Anything => true,
            ExpectedAnswer::NoneOf(wrong) => !wrong.iter().any(is_same),
        }
    }

    /// Whether the operation has returned, so that it must have taken effect by then.
    #[inline]
    pub(super) const fn is_closed(&self) -> bool {
        self.ret != NO_RETURN
    }

    /// `Some(Some(answer))` if the operation returned this answer, and `Some(None)` if it has not
    /// returned. `None` if its answer is ignored although it returned, or is only known not to be
    /// one of several.
    #[inline]
    pub(super) const fn known_answer(&self) -> Option<Option<&'a S::Ret>> {
        match self.expected_answer {
            ExpectedAnswer::Exactly(ret) => Some(Some(ret)),
            ExpectedAnswer::Anything if !self.is_closed() => Some(None),
            ExpectedAnswer::Anything | ExpectedAnswer::NoneOf(_) => None,
        }
    }

    /// The operation without its answer and its return: it may take effect at any time after its
    /// call, or never.
    pub(crate) const fn weakened(self) -> Self {
        CheckedOp { expected_answer: ExpectedAnswer::Anything, ret: NO_RETURN, ..self }
    }

    /// Applies the operation, and returns whether its answer fits. If not, a write leaves a wrong state.
    #[inline]
    pub(super) fn apply_to(&self, state: &mut S::State) -> bool {
        if S::NONDETERMINISTIC
            && let Some(next) = S::accept(state, self.op, self.known_answer().flatten())
        {
            *state = next;
            return true;
        }
        self.allows(&S::apply(state, self.op))
    }

    /// The state after the operation, if its answer fits.
    #[inline]
    pub(crate) fn next_state(&self, state: &S::State) -> Option<S::State> {
        let mut state = state.clone();
        self.apply_to(&mut state).then_some(state)
    }

    /// The other states to which the operation may lead with its answer.
    #[inline]
    pub(crate) fn alternatives(&self, state: &S::State) -> Vec<S::State> {
        if !S::NONDETERMINISTIC {
            return Vec::new();
        }
        let others = S::alternatives(state, self.op).into_iter();
        others.filter(|(_, ret)| self.allows(ret)).map(|(state, _)| state).collect()
    }

    /// Whether the answer of a read fits the state without narrowing it; see [`Spec::accept`].
    #[inline]
    pub(crate) fn read_fits(&self, state: &S::State) -> bool {
        self.next_state(state).is_some_and(|next| !S::NONDETERMINISTIC || next == *state)
            || !self.alternatives(state).is_empty()
    }
}

impl<Ret> Clone for ExpectedAnswer<'_, Ret> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<Ret> Copy for ExpectedAnswer<'_, Ret> {}

impl<S: Spec> Clone for CheckedOp<'_, S> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<S: Spec> Copy for CheckedOp<'_, S> {}

/// The operations of a history, grouped by part.
pub(super) struct Parts<'a, S: Spec> {
    ops: Vec<CheckedOp<'a, S>>,
    /// The end of each part in `ops`.
    ends: Vec<usize>,
    /// Whether some operation touches the whole object, so that all operations are in one part.
    pub(super) is_undivided: bool,
}

impl<'a, S: Spec> Parts<'a, S> {
    /// Collects the operations that say something about the object. A refused operation never took
    /// effect, and a read without an answer says nothing, so both are left out, and so are the
    /// parts for which `wanted` returns false.
    pub(super) fn new(
        history: &'a History<S>,
        wanted: impl Fn(Option<u64>) -> bool,
    ) -> Parts<'a, S> {
        let mut keys: Vec<(u64, u64, usize)> = Vec::new();
        let mut is_undivided = false;
        for (place, operation) in history.operations.iter().enumerate() {
            let counts = match operation.outcome {
                Outcome::Ok(_) => true,
                Outcome::Refused => false,
                Outcome::Unknown => !S::is_read(&operation.op),
            };
            if counts {
                let part = S::part(&operation.op);
                is_undivided |= part.is_none();
                if !wanted(part) {
                    continue;
                }
                keys.push((part.unwrap_or(0), operation.invoked.order, place));
            }
        }
        if is_undivided {
            keys.iter_mut().for_each(|key| key.0 = 0);
        }
        keys.sort_unstable();
        let ops = keys.iter().map(|(_, _, place)| checked_op(history, *place)).collect();
        let inner = keys.windows(2).enumerate().filter(|(_, pair)| pair[0].0 != pair[1].0);
        let mut ends: Vec<usize> = inner.map(|(at, _)| at + 1).collect();
        ends.push(keys.len());
        Parts { ops, ends, is_undivided }
    }

    /// The operations of each part, in the order of their calls.
    pub(super) fn iter(&self) -> impl Iterator<Item = &[CheckedOp<'a, S>]> {
        let starts = std::iter::once(0).chain(self.ends.iter().copied());
        starts.zip(&self.ends).map(|(start, end)| &self.ops[start..*end])
    }
}

/// The operation at this place in the history.
pub(crate) fn checked_op<S: Spec>(history: &History<S>, place: usize) -> CheckedOp<'_, S> {
    let operation = &history.operations[place];
    let (expected_answer, ret) = match &operation.outcome {
        Outcome::Ok(ret) => (ExpectedAnswer::Exactly(ret), operation.completed.order),
        Outcome::Refused | Outcome::Unknown => (ExpectedAnswer::Anything, NO_RETURN),
    };
    let op = &operation.op;
    CheckedOp {
        place,
        op,
        expected_answer,
        call: operation.invoked.order,
        ret,
        is_read: S::is_read(op),
    }
}

/// The part as it was known right after the event at `moment`. Operations that were called later
/// are left out; those that returned later are weakened.
pub(super) fn known_at<'a, S: Spec>(
    part: &[CheckedOp<'a, S>],
    moment: u64,
) -> Vec<CheckedOp<'a, S>> {
    let mut known: Vec<CheckedOp<'a, S>> = Vec::with_capacity(part.len());
    for operation in part.iter().filter(|operation| operation.call <= moment) {
        if operation.ret <= moment {
            known.push(*operation);
        } else if !operation.is_read {
            known.push(operation.weakened());
        }
    }
    known
}
