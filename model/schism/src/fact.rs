//! Facts that a node reports about itself, so that the reference model can check them.
//!
//! A node reports a fact with [`Io::record_fact`](crate::Io::record_fact). Facts are effects, like
//! messages and answers: they leave in order, and a crash cuts off those that have not left yet.
//! Report a fact about durable state after the sync that made it durable, and before the message
//! that lets another node rely on it.
//!
//! If one event makes several facts true, report them in the order of [`Fact`]'s variants: first
//! the term, then what was written, then the leader, the commits and the applied entries. A node
//! that has just started reports [`Fact::Booted`], then its whole log as [`Fact::Appended`], one
//! entry at a time from the oldest that it still has, then its [`Fact::Term`] and its current
//! [`Fact::Configured`]. If its state came from a snapshot, it reports that snapshot right after
//! [`Fact::Booted`]. The log and the snapshot are repeated because a crash can fall between a write
//! and its fact: only the node knows what its disk kept.
//!
//! A protocol that agrees on each slot separately reports [`Fact::Promised`], [`Fact::Accepted`] and
//! [`Fact::Chosen`] instead of a log, and a lease is a [`Fact::Owns`]. Declare yours with
//! [`Check::protocol`](crate::Check::protocol).
//!
//! Every kind of fact is optional. A clause that needs a kind which no node reports is not checked.
//!
//! Members of a gossip group report [`Fact::Member`] instead.
//!
//! A program reports the same facts as [lines](FactLine). They may be less accurate.
//!
//! Some kinds are *details*. They do not change the run: crash points do not count them, and the
//! digest ignores them. The reference model checks [`Fact::Truncated`], [`Fact::Matched`],
//! [`Fact::ChangeProposed`], [`Fact::FixedMembers`], [`Fact::Released`], [`Fact::Protocol`] and [`Fact::Damaged`] in every run.
//! The other details are
//! [`Fact::BecameCandidate`], [`Fact::LeaderAppended`], [`Fact::Sent`], [`Fact::Handled`] and
//! [`Fact::Custom`]. They are needed only to compare a run with a model of the protocol, so report
//! them only if [`Io::wants_detailed_facts`](crate::Io::wants_detailed_facts) is true.

pub use schism_reference::Protocol;
pub use schism_reference::fact::{
    Config, Entry, Fact, FactLine, FactRecord, MemberFact, MemberStatus, NodeSet, ProtocolMessage,
    Quorums,
};
