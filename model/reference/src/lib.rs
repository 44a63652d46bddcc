//! The reference model: decides whether the facts that nodes report can all be true of a correct
//! replicated system.
//!
//! A node reports each [`Fact`] when it becomes true, such as "elected in term 3". A checker reads
//! the facts of a run in order, and refuses the first one that breaks a rule (a *clause*). It needs
//! no simulator, so the facts can come from a test, from another simulator or from log files.
//!
//! ```
//! use schism_reference::{Clause, Fact, FactRecord, FastLogChecker, NodeId, Time};
//!
//! let elected = |order, node| FactRecord {
//!     time: Time(order * 1_000),
//!     order,
//!     node: NodeId(node),
//!     incarnation: 0,
//!     fact: Fact::Elected { term: 3 },
//! };
//! let mut checker = FastLogChecker::new(3);
//! assert_eq!(checker.check_fact(&elected(1, 1)), Ok(()));
//!
//! let refusal = checker.check_fact(&elected(2, 2)).unwrap_err();
//! assert_eq!(refusal.clause, Clause::OneLeader);
//! assert_eq!(refusal.clause.statement(), "At most one node is ever elected leader of a term.");
//! ```
//!
//! | To check | Use | Its rules | Its refusal |
//! |---|---|---|---|
//! | a replicated log, single slots or a lease; see [`Protocol`] | [`FastLogChecker`] | [`Clause`] | [`Refusal`] |
//! | a group that detects failures by gossip, as in SWIM | [`membership::Group`] | [`membership::Clause`] | [`membership::Refusal`] |
//!
//! A missing kind of fact leaves the clauses that need it unchecked. Only a change of the voters and
//! the early end of a lease must be reported. [`fact`] says in which order to report facts.

mod advice;
mod clause;
pub mod fact;
mod inline_list;
mod log_checker;
pub mod membership;
mod needs;
mod protocol;

pub use clause::{Clause, Contradiction, Refusal, SkippedClauses};
pub use fact::{Fact, FactRecord};
pub use log_checker::{FastLogChecker, LogChecker};
pub use protocol::Protocol;
#[doc(no_inline)]
pub use schism_history::{NodeId, Time};

/// For the other crates of Schism. Any release may change it.
#[doc(hidden)]
pub mod internal {
    pub use crate::advice::fact_advice;
    pub use crate::inline_list::InlineList;
    pub use crate::log_checker::checker_state::{
        CheckerState, PastCommit, PastEntry, VisibleState, request,
    };
    pub use crate::log_checker::timeline::Timeline;
    pub use crate::log_checker::{
        INDEX_MAX, PersistentLogChecker, departures, entry_content, has_room_for,
    };
    pub use crate::needs::Needs;
}

// Compiles the example in the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
