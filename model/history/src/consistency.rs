//! Checks histories for guarantees that are weaker than linearizability, for systems that promise
//! less.
//!
//! Here the order of real time does not matter, only the order of operations within each client's
//! session. An operation is part of its client's session if it was answered. An operation without
//! an answer may take effect at any time after those that its client had completed before, or
//! never.

use crate::history::{History, Outcome};
use crate::spec::Spec;
use std::fmt;
use std::str::FromStr;

pub use sequential::CLAUSE as SEQUENTIAL;

#[cfg(test)]
mod delete_tests;
pub(crate) mod sequential;
mod session;
#[cfg(test)]
mod tests;

/// The consistency models that can be checked, from the strongest to the weakest.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ConsistencyModel {
    /// Some order of all operations explains every answer and keeps the order of each session
    /// (Lamport, How to make a multiprocessor computer that correctly executes multiprocess
    /// programs, 1979).
    Sequential,
    /// All four guarantees below, under one order of all writes.
    Session,
    /// A read sees the earlier writes of its session, or newer ones. This and the next three
    /// guarantees are from Terry et al., Session guarantees for weakly consistent replicated data,
    /// 1994; their definitions by one order of all writes are from Viotti and Vukolić, Consistency
    /// in non-transactional distributed storage systems, 2016.
    ReadYourWrites,
    /// A read sees what an earlier read of its session saw, or something newer.
    MonotonicReads,
    /// The writes of a session take effect in its order. That order is inferred from reads, so they
    /// must be monotonic too.
    MonotonicWrites,
    /// A write takes effect after the writes that its session had read before. That order is
    /// inferred from reads, so they must be monotonic too.
    WritesFollowReads,
}

const MODELS: [(&str, ConsistencyModel); 6] = [
    ("sequential", ConsistencyModel::Sequential),
    ("session", ConsistencyModel::Session),
    ("read-your-writes", ConsistencyModel::ReadYourWrites),
    ("monotonic-reads", ConsistencyModel::MonotonicReads),
    ("monotonic-writes", ConsistencyModel::MonotonicWrites),
    ("writes-follow-reads", ConsistencyModel::WritesFollowReads),
];

impl FromStr for ConsistencyModel {
    type Err = String;
    fn from_str(name: &str) -> Result<ConsistencyModel, String> {
        let found = MODELS.iter().find(|(known, _)| *known == name);
        found.map(|(_, model)| *model).ok_or_else(|| {
            let names: Vec<&str> = MODELS.iter().map(|(name, _)| *name).collect();
            let name = name.escape_debug();
            format!("there is no consistency model `{name}`: the models are {}", names.join(", "))
        })
    }
}

impl fmt::Display for ConsistencyModel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let found = MODELS.iter().find(|(_, model)| model == self);
        f.write_str(found.map_or("", |(name, _)| name))
    }
}

/// The result of [`check`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ConsistencyFinding {
    /// The history satisfies the model.
    Satisfied,
    /// The history violates the model.
    Violated(ConsistencyViolation),
    /// Could not be decided, for this reason.
    Unknown(String),
}

/// How a history violates a model.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConsistencyViolation {
    /// The guarantee that is violated, such as `monotonic reads`.
    pub clause: &'static str,
    /// An explanation in one sentence.
    pub why: String,
    /// The operations that contradict each other, as indices into [`History::operations`].
    pub operations: Vec<usize>,
    /// Whether each of them is known to be needed for the contradiction.
    pub minimal: bool,
}

/// Checks a history. Sequential consistency needs a search that is exponential in the worst case;
/// the budget bounds it by the number of operations that are tried. Session guarantees are only
/// checked for registers, and only if each value is written once, so that a read shows which write
/// it saw. A read that finds nothing may have seen any delete.
///
/// ```
/// use schism_history::History;
/// use schism_history::consistency::{ConsistencyFinding, ConsistencyModel, check};
/// use schism_history::spec::kv::PutGet;
/// let finding = check(&History::<PutGet>::default(), ConsistencyModel::Sequential, 1_000);
/// assert_eq!(finding, ConsistencyFinding::Satisfied);
/// ```
#[must_use]
pub fn check<S: Spec>(
    history: &History<S>,
    model: ConsistencyModel,
    budget: u64,
) -> ConsistencyFinding {
    check_with_initial(history, &[], model, budget)
}

/// Like [`check`], but the operations in `initial` took effect before all sessions began, in this
/// order. They set the initial state and are given as indices into [`History::operations`].
#[must_use]
pub fn check_with_initial<S: Spec>(
    history: &History<S>,
    initial: &[usize],
    model: ConsistencyModel,
    budget: u64,
) -> ConsistencyFinding {
    match model {
        ConsistencyModel::Sequential => sequential::check(history, initial, budget),
        _ => session::check(history, initial, model),
    }
}

/// The answered operations of each session, as places in the history. Each had been answered before
/// the next was sent. A client that had several operations under way at one time has several
/// sessions.
struct Sessions(Vec<Vec<usize>>);

impl Sessions {
    fn new<S: Spec>(history: &History<S>, initial: &[usize]) -> Sessions {
        let mut sessions: Vec<Vec<usize>> = Vec::new();
        let mut places: Vec<usize> = (0..history.operations.len()).collect();
        let answered = |place: &usize| matches!(history.operations[*place].outcome, Outcome::Ok(_));
        places.retain(|place| answered(place) && !initial.contains(place));
        let operation = |place: usize| &history.operations[place];
        places.sort_by_key(|place| {
            (operation(*place).request.client, operation(*place).invoked.order)
        });
        for place in places {
            let next = operation(place);
            let can_continue = |session: &&mut Vec<usize>| {
                let last = session.last().map(|last| operation(*last));
                last.is_some_and(|last| last.precedes_in_session(next))
            };
            // Operations are sorted by client, so the sessions of this client are the last ones.
            // Only the last eight are tried.
            match sessions.iter_mut().rev().take(8).find(can_continue) {
                Some(session) => session.push(place),
                None => sessions.push(vec![place]),
            }
        }
        Sessions(sessions)
    }
}
