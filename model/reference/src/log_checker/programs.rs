//! Decides what the facts of a program prove. They may be late, early or missing, as their [`Accuracy`] says, and a
//! program may leave out any kind. The facts of other nodes prove everything.

use super::persistent::{GrowableList, ListKind};
use super::{LogChecker, NodeRecord};
use crate::clause::{CheckResult, Clause, Contradiction};
use crate::fact::{Accuracy, Entry, FactRecord};
use schism_history::id::NodeId;
use schism_history::internal::hasher::StableHasher;
use schism_history::time::Time;
use std::hash::Hash;

/// The knowledge about a node that only programs need.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ProgramRecord {
    /// That of its latest life; `None` if it has reported nothing, or is no program.
    accuracy: Option<Accuracy>,
    /// Whether it has reported the start of that life. It then also reports each snapshot that replaces its state.
    has_booted: bool,
    /// Whether it has ever lost its data.
    was_replaced: bool,
    /// Its latest vote that a candidate has received.
    granted: Option<GrantedVote>,
}

#[derive(Clone, Copy, Debug)]
struct GrantedVote {
    term: u64,
    candidate: NodeId,
    time: Time,
    /// The vote was durable before any later life of the voter began.
    incarnation: u32,
}

impl ProgramRecord {
    /// Hashes everything that can influence how later facts are judged.
    pub(super) fn hash_into(&self, hasher: &mut StableHasher) {
        let granted = self.granted.map(|vote| (vote.term, vote.candidate, vote.incarnation));
        (self.accuracy, self.has_booted, self.was_replaced, granted).hash(hasher);
    }
}

/// Whether two terms or digests can be equal.
pub(super) const fn may_be_equal(one: u64, other: u64) -> bool {
    one == other || one == Entry::UNKNOWN || other == Entry::UNKNOWN
}

impl<K: ListKind> LogChecker<K> {
    #[inline]
    pub(super) fn is_program(&self, node: usize) -> bool {
        self.programs.get(node).is_some_and(|program| program.accuracy.is_some())
    }

    #[inline]
    fn accuracy(&self, node: usize) -> Accuracy {
        self.programs.get(node).and_then(|program| program.accuracy).unwrap_or(Accuracy::Exact)
    }

    /// Whether the facts of a node may precede their sync, and those of different kinds each other.
    #[inline]
    pub(super) fn is_logged(&self, node: usize) -> bool {
        self.accuracy(node) == Accuracy::Logged
    }

    /// Whether a node has reported all that other nodes can know about it.
    #[inline]
    pub(super) fn is_exact(&self, node: usize) -> bool {
        self.accuracy(node) == Accuracy::Exact
    }

    /// Whether no node can have acted on something that it has not reported.
    pub(super) fn are_all_exact(&self) -> bool {
        self.replicas().all(|node| self.is_exact(node))
    }

    /// Whether the entries that a node has reported are its log.
    #[inline]
    pub(super) fn reports_log(&self, node: usize) -> bool {
        !self.is_program(node) || !self.is_logged(node) && self.programs[node].has_booted
    }

    /// Whether a node has reported each change of its state machine.
    #[inline]
    pub(super) fn is_gapless(&self, node: usize) -> bool {
        self.is_exact(node) && self.reports_log(node)
    }

    /// Whether two reports can mean the same entry. A program may leave out any part of it.
    #[inline]
    pub(super) fn may_be_same(&self, one: Entry, other: Entry) -> bool {
        one == other
            || !self.programs.is_empty()
                && may_be_equal(one.term, other.term)
                && may_be_equal(one.digest, other.digest)
                && one.request.zip(other.request).is_none_or(|(one, other)| one == other)
    }

    /// Whether any node has lost its data.
    pub(super) fn has_replaced_node(&self) -> bool {
        self.programs.iter().any(|program| program.was_replaced)
    }

    pub(super) fn set_accuracy(&mut self, node: usize, accuracy: Accuracy, is_replaced: bool) {
        self.programs.grow_to(self.nodes.len(), &ProgramRecord::default());
        self.programs[node].accuracy = Some(accuracy);
        if is_replaced {
            (self.programs[node].was_replaced, self.programs[node].granted) = (true, None);
            let NodeRecord { incarnation, damage, .. } = self.nodes[node];
            self.nodes[node] = NodeRecord { incarnation, damage, ..NodeRecord::new() };
        }
        if !self.reports_log(node) {
            self.nodes[node].log.forget();
        }
    }

    pub(super) fn note_boot(&mut self, node: usize) {
        if self.is_program(node) {
            self.programs[node].has_booted = true;
        }
    }

    /// Keeps the term and the vote that are certainly on the disk of a program that has just started.
    pub(super) fn restart_program(&mut self, node: usize, incarnation: u32) {
        if self.programs.is_empty() {
            return;
        }
        self.programs[node].has_booted = false;
        let is_logged = self.is_logged(node);
        let member = &mut self.nodes[node];
        if is_logged {
            (member.highest_term, member.vote, member.vote_reported) = (0, None, false);
            member.votes.newest = None;
        }
        let granted = self.programs[node].granted.filter(|vote| vote.incarnation < incarnation);
        if let Some(GrantedVote { term, candidate, time, incarnation }) = granted
            && member.damage.is_none()
            && (term, true) > (member.highest_term, member.vote.is_some())
        {
            (member.highest_term, member.term_since) = (term, (time, incarnation));
            (member.vote, member.vote_since) = (Some(candidate), (time, incarnation));
            // A later line without a vote may only leave it out.
            member.vote_reported = false;
        }
    }

    /// Checks that a voter's vote in a term reaches only one candidate, and records it.
    pub(super) fn check_granted_vote(
        &mut self,
        record: &FactRecord,
        (from, incarnation): (NodeId, u32),
        term: u64,
    ) -> CheckResult {
        let voter = from.0.wrapping_sub(1) as usize;
        self.programs.grow_to(self.nodes.len(), &ProgramRecord::default());
        // A late line may be about the node that this one has replaced.
        let Some(program) = self.programs.get(voter).filter(|it| !it.was_replaced) else {
            return Ok(());
        };
        match program.granted {
            Some(vote) if vote.term == term && vote.candidate != record.node => {
                let GrantedVote { candidate: vote, time, .. } = vote;
                let contradiction = Contradiction::Vote { vote, time, restarted: false };
                self.skipped.refuse(Clause::VoteNeverChanges, record, contradiction)?;
            }
            Some(vote) if vote.term >= term => {}
            _ => {
                let vote =
                    GrantedVote { term, candidate: record.node, time: record.time, incarnation };
                self.programs[voter].granted = Some(vote);
            }
        }
        Ok(())
    }
}
