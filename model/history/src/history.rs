//! Records what the clients of a run saw: each operation with its invocation, its outcome and its
//! completion.

use crate::id::{ClientId, NodeId, RequestId};
use crate::spec::Spec;
use crate::time::Time;
use std::fmt;

mod quiesce;

/// How an operation ended, as far as its client knows.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Outcome<Ret> {
    /// It took effect and returned this answer.
    Ok(Ret),
    /// It did not take effect and never will.
    Refused,
    /// The client got no answer: the operation may have taken effect, may still do so, or never
    /// will.
    Unknown,
}

/// One operation of one client.
pub struct Operation<S: Spec> {
    /// The request that carried the operation.
    pub request: RequestId,
    /// The node that received the request; if the client asked several, the one whose answer ended
    /// the operation. `None` if the step named a role that no node had.
    pub node: Option<NodeId>,
    /// The operation itself, with its arguments.
    pub op: S::Op,
    /// When the client sent the request.
    pub invoked: Moment,
    /// How the operation ended.
    pub outcome: Outcome<S::Ret>,
    /// When the client got its answer. For [`Outcome::Unknown`] this is when the client gave up;
    /// the operation may take effect later.
    pub completed: Moment,
    /// Whether the client sent the request more than once.
    pub was_resent: bool,
    /// Index of the schedule step that issued the operation; `None` for operations of the checker
    /// itself.
    pub step: Option<usize>,
}

/// A virtual time, with its position in the total order of the run's events (two events may share a
/// time).
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Moment {
    /// Position in the order of events. It decides which of two events came first.
    pub order: u64,
    /// Virtual time of the event.
    pub time: Time,
}

/// The time of all moments of a history without real time.
pub(crate) const NO_TIME: Time = Time(u64::MAX / 2);

impl<S: Spec> Operation<S> {
    /// An operation that was invoked and has no known outcome yet. Code that builds a recorded
    /// history starts with this and fills in the other fields.
    #[must_use]
    pub const fn pending(request: RequestId, op: S::Op, invoked: Moment) -> Operation<S> {
        Operation {
            request,
            node: None,
            op,
            invoked,
            outcome: Outcome::Unknown,
            completed: invoked,
            was_resent: false,
            step: None,
        }
    }

    /// Whether this operation had completed before `other` was invoked.
    #[must_use]
    pub fn precedes(&self, other: &Operation<S>) -> bool {
        !matches!(self.outcome, Outcome::Unknown) && self.completed.order < other.invoked.order
    }

    /// Whether the same client had completed this operation before it invoked `other`.
    pub(crate) fn precedes_in_session(&self, other: &Operation<S>) -> bool {
        let is_listed_first = self.invoked.time == NO_TIME
            && !matches!(self.outcome, Outcome::Unknown)
            && self.invoked.order < other.invoked.order;
        self.request.client == other.request.client
            && (is_listed_first || self.is_known_before(other))
    }

    /// Like [`Operation::precedes`], but also true if only the order of their client shows it.
    pub(crate) fn is_known_before(&self, other: &Operation<S>) -> bool {
        self.precedes(other)
            || (self.is_tied_before(other) && !matches!(self.outcome, Outcome::Unknown))
    }

    /// Whether the checker itself issued the operation, after all faults had ended (in the quiesce
    /// phase).
    #[must_use]
    pub fn is_probe(&self) -> bool {
        self.request.client == ClientId::PROBE
    }
}

impl<S: Spec> Clone for Operation<S> {
    fn clone(&self) -> Self {
        Operation { op: self.op.clone(), outcome: self.outcome.clone(), ..*self }
    }
}

impl<S: Spec> fmt::Debug for Operation<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {:?}", self.request, self.op, self.outcome)
    }
}

/// All operations of a run, in the order of their invocations.
pub struct History<S: Spec> {
    /// The operations; a *place in the history* is an index into this vector.
    pub operations: Vec<Operation<S>>,
}

impl<S: Spec> History<S> {
    /// Whether it is known which operations had ended before others began. A file of answers or of
    /// sessions shows only the order of each client's operations, which is their order in the
    /// history. All its operations overlap, so a check that relies on real time proves nothing.
    #[must_use]
    pub fn has_real_time(&self) -> bool {
        self.operations.first().is_none_or(|first| first.invoked.time != NO_TIME)
    }

    /// The successful operations of a client with their answers. The one that it sent last comes first.
    pub fn answers_of(&self, client: ClientId) -> impl Iterator<Item = (&S::Op, &S::Ret)> {
        self.operations.iter().rev().filter_map(move |operation| match &operation.outcome {
            Outcome::Ok(ret) if operation.request.client == client => Some((&operation.op, ret)),
            _ => None,
        })
    }

    /// A copy with the operations and answers of another specification.
    #[must_use]
    pub fn map<T: Spec>(
        &self,
        op: impl Fn(&S::Op) -> T::Op,
        ret: impl Fn(&S::Ret) -> T::Ret,
    ) -> History<T> {
        let mut operations = Vec::with_capacity(self.operations.len());
        for operation in &self.operations {
            let outcome = match &operation.outcome {
                Outcome::Ok(answer) => Outcome::Ok(ret(answer)),
                Outcome::Refused => Outcome::Refused,
                Outcome::Unknown => Outcome::Unknown,
            };
            let Operation { request, node, invoked, completed, was_resent, step, .. } = *operation;
            let op = op(&operation.op);
            operations.push(Operation {
                request,
                node,
                op,
                invoked,
                outcome,
                completed,
                was_resent,
                step,
            });
        }
        History { operations }
    }
}

impl<S: Spec> Default for History<S> {
    fn default() -> Self {
        History { operations: Vec::new() }
    }
}

impl<S: Spec> fmt::Debug for History<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(&self.operations).finish()
    }
}

impl<S: Spec> Clone for History<S> {
    fn clone(&self) -> Self {
        History { operations: self.operations.clone() }
    }
}
