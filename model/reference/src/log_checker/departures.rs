//! Finds the steps that Raft forbids, but that another correct protocol may take. They fail a check that declares Raft.
//!
//! A node may report the facts of one event in any order that the reference model accepts. So a suspicion is judged only
//! when the time of the facts moves on.

use super::FastLogChecker;
use crate::clause::SkippedClauses;
use crate::fact::{Entry, Fact, FactRecord};
use crate::protocol::Protocol;
use schism_history::id::NodeId;
use schism_history::internal::hasher::StableHasher;
use schism_history::time::Time;
use std::hash::{Hash, Hasher};

/// The term and the index of the last entry of a log. The greater one is more up to date (Raft, section 5.4.1).
pub type LogEnd = (u64, u64);

/// Whether a node with the log `voter` may vote for this candidate.
#[inline]
#[must_use]
pub fn is_up_to_date(candidate: LogEnd, voter: LogEnd) -> bool {
    candidate >= voter
}

/// Whether the leader of a term may commit an entry by counting its replicas (Raft, section 5.4.2).
#[inline]
#[must_use]
pub const fn may_count_replicas(term: u64, term_of_entry: u64) -> bool {
    term == term_of_entry
}

/// A step that Raft forbids.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum Departure {
    /// A vote in `term` for a candidate whose log is older than the voter's `own`.
    StaleVote { term: u64, candidate: NodeId, of_candidate: LogEnd, own: LogEnd },
    /// The leader of `term` commits the entry at `index`, which has the earlier term `of_entry`.
    OldTermCommit { term: u64, index: u64, of_entry: u64 },
    /// A leader appends a membership change at `index`, while the one at `earlier` is not committed.
    OverlappingChange { index: u64, earlier: u64 },
}

/// A [`Departure`] without its details.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum DepartureKind {
    /// See [`Departure::StaleVote`].
    StaleVote,
    /// See [`Departure::OldTermCommit`].
    OldTermCommit,
    /// See [`Departure::OverlappingChange`].
    OverlappingChange,
}

impl Departure {
    /// The departure without its details.
    #[must_use]
    pub const fn kind(self) -> DepartureKind {
        match self {
            Departure::StaleVote { .. } => DepartureKind::StaleVote,
            Departure::OldTermCommit { .. } => DepartureKind::OldTermCommit,
            Departure::OverlappingChange { .. } => DepartureKind::OverlappingChange,
        }
    }
}

/// The result of [`find_departures`].
#[derive(Clone, Default, Debug)]
pub struct Departures {
    /// The first of each kind, with the fact that shows it.
    pub found: Vec<(FactRecord, Departure)>,
    /// The kinds for which the facts had a step to check.
    pub checked: Vec<DepartureKind>,
    /// The protocol that was declared.
    pub protocol: Option<Protocol>,
}

/// Reads the facts of one log. `checker` has seen no fact yet.
#[must_use]
pub fn find_departures(checker: FastLogChecker, facts: &[FactRecord]) -> Departures {
    let mut finder = DepartureFinder::new(checker);
    for instant in facts.chunk_by(|one, next| one.time == next.time) {
        finder.read_instant(instant);
    }
    Departures { protocol: finder.checker.protocol, ..finder.result }
}

#[derive(Clone, Copy, Default, Debug)]
struct NodeHistory {
    /// The last term in which it voted for itself, and the newest end of its log in that term, if all are known.
    candidacy: Option<(u64, Option<LogEnd>)>,
    elected_at: Time,
}

/// The state of [`find_departures`] between two instants.
#[derive(Clone, Debug)]
pub struct DepartureFinder {
    checker: FastLogChecker,
    nodes: Vec<NodeHistory>,
    /// The index and the term of each proposed membership change.
    changes: Vec<(u64, u64)>,
    /// The departures of the current instant.
    suspicions: Vec<(FactRecord, Departure)>,
    result: Departures,
}

impl DepartureFinder {
    /// `checker` has seen no fact yet.
    #[must_use]
    pub fn new(checker: FastLogChecker) -> DepartureFinder {
        DepartureFinder {
            nodes: vec![NodeHistory::default(); checker.nodes.len()],
            checker: checker.without(SkippedClauses::ALL),
            changes: Vec::new(),
            suspicions: Vec::new(),
            result: Departures::default(),
        }
    }

    /// Reads all facts of the next instant, and returns [`Departures::found`] so far.
    pub fn read_instant(&mut self, facts: &[FactRecord]) -> &[(FactRecord, Departure)] {
        facts.iter().for_each(|record| self.read(record));
        self.judge_suspicions();
        &self.result.found
    }

    /// A digest of what can influence later findings, apart from the reference model's own state.
    #[must_use]
    pub fn digest(&self) -> u64 {
        let mut hasher = StableHasher::new(0xde9a);
        self.nodes.iter().for_each(|node| node.candidacy.hash(&mut hasher));
        self.changes.hash(&mut hasher);
        hasher.finish()
    }

    fn read(&mut self, record: &FactRecord) {
        let node = record.node.0.wrapping_sub(1) as usize;
        if node >= self.nodes.len()
            || matches!(record.fact, Fact::Matched { .. } | Fact::Acked { .. })
        {
            return;
        }
        let is_same_life = self.checker.nodes[node].incarnation == record.incarnation;
        if is_same_life && self.checker.is_gapless(node) {
            let suspicion = self.suspect(node, record);
            self.suspicions.extend(suspicion.map(|it| (*record, it)));
        }
        // No fact is refused, since all clauses are off.
        let _ = self.checker.check_fact(record);
        let member = &self.checker.nodes[node];
        if member.vote_reported && member.vote == Some(record.node) && !member.is_leader() {
            let (term, end) = (member.highest_term, self.log_end(node));
            let earlier =
                self.nodes[node].candidacy.filter(|it| it.0 == term).map_or(end, |it| it.1);
            self.nodes[node].candidacy =
                Some((term, earlier.zip(end).map(|(one, other)| one.max(other))));
        }
    }

    /// Looks at a fact before the reference model has recorded it.
    fn suspect(&mut self, node: usize, record: &FactRecord) -> Option<Departure> {
        let member = &self.checker.nodes[node];
        let (term, leads) = (member.elected_term, member.is_leader());
        match record.fact {
            Fact::Term { term, vote: Some(candidate) }
                if candidate != record.node
                    && (member.highest_term, member.vote) != (term, Some(candidate)) =>
            {
                let own = self.log_end(node)?;
                Some(Departure::StaleVote { term, candidate, of_candidate: (0, 0), own })
            }
            Fact::Elected { .. } => {
                self.nodes[node].elected_at = record.time;
                None
            }
            // A Rust node reports the facts of an event together, so it may have known a commit before its election.
            Fact::Committed { index }
                if leads
                    && (record.time > self.nodes[node].elected_at
                        || self.checker.is_program(node)) =>
            {
                self.suspect_commit(node, term, index)
            }
            Fact::ChangeProposed { index } if leads => {
                let is_in_log = |&&(at, of): &&(u64, u64)| {
                    at < index
                        && (of == term || self.entry_at(node, at).is_some_and(|it| it.term == of))
                };
                let earlier = self.changes.iter().filter(is_in_log).map(|(at, _)| *at).max();
                self.changes.push((index, term));
                Some(Departure::OverlappingChange { index, earlier: earlier.unwrap_or(0) })
            }
            Fact::Configured { index, .. } if leads && self.entry_at(node, index)?.term == term => {
                let earlier = self.checker.configuration_index(node).filter(|it| *it < index)?;
                Some(Departure::OverlappingChange { index, earlier })
            }
            _ => None,
        }
    }

    fn suspect_commit(&mut self, node: usize, term: u64, index: u64) -> Option<Departure> {
        let is_first = index > self.checker.committed.len() as u64;
        let of_entry = self.entry_at(node, index).filter(|_| is_first)?.term;
        self.note_checked(DepartureKind::OldTermCommit);
        if may_count_replicas(term, of_entry) {
            return None;
        }
        // An entry that all voters have is safe, and a node with inexact facts may have committed it earlier.
        let id = self.checker.nodes[node].log.id_at(index);
        let lacks_it = |other: usize| {
            let log = &self.checker.nodes[other].log;
            self.checker.may_vote(other) && !log.is_unknown(index) && log.id_at(index) != id
        };
        let is_unsafe = self.checker.replicas().any(lacks_it) && self.checker.are_all_exact();
        is_unsafe.then_some(Departure::OldTermCommit { term, index, of_entry })
    }

    fn judge_suspicions(&mut self) {
        while let Some((record, suspicion)) = self.suspicions.pop() {
            let Some(departure) = self.confirm(record.node.index(), suspicion) else { continue };
            if self.result.found.iter().all(|(_, known)| known.kind() != departure.kind()) {
                self.result.found.push((record, departure));
            }
        }
    }

    fn confirm(&mut self, node: usize, suspicion: Departure) -> Option<Departure> {
        match suspicion {
            Departure::StaleVote { term, candidate, own, .. } => {
                let other = candidate.0.wrapping_sub(1) as usize;
                let (_, end) = self.nodes.get(other)?.candidacy.filter(|it| it.0 == term)?;
                // Followers of some libraries store their leader as their vote.
                let mut recent = self.checker.leaders.iter().rev().take_while(|it| it.term >= term);
                let voted_at = self.checker.nodes[node].vote_since.0;
                let has_won = recent.any(|it| it.term == term && it.time < voted_at);
                let (of_candidate, own) = (end?, own.min(self.log_end(node)?));
                if has_won || !self.checker.is_gapless(other) || self.checker.entries.is_empty() {
                    return None;
                }
                self.note_checked(DepartureKind::StaleVote);
                (!is_up_to_date(of_candidate, own)).then_some(Departure::StaleVote {
                    term,
                    candidate,
                    of_candidate,
                    own,
                })
            }
            Departure::OldTermCommit { term, .. } => {
                // The leader may report its commit index one entry at a time.
                let last = self.entry_at(node, self.checker.nodes[node].commit?)?;
                (!may_count_replicas(term, last.term)).then_some(suspicion)
            }
            Departure::OverlappingChange { earlier, .. } => {
                let committed = self.checker.committed.len() as u64;
                if committed == 0 {
                    return None;
                }
                self.note_checked(DepartureKind::OverlappingChange);
                (earlier > committed).then_some(suspicion)
            }
        }
    }

    fn note_checked(&mut self, kind: DepartureKind) {
        if !self.result.checked.contains(&kind) {
            self.result.checked.push(kind);
        }
    }

    fn entry_at(&self, node: usize, index: u64) -> Option<Entry> {
        self.checker.entries.entry(self.checker.nodes[node].log.id_at(index))
    }

    /// `None` if the facts do not show it.
    fn log_end(&self, node: usize) -> Option<LogEnd> {
        let log = &self.checker.nodes[node].log;
        let last = log.known().then(|| log.last())?;
        let of_snapshot = || {
            let mut keys = self.checker.snapshots.iter().map(super::SnapshotRecord::key);
            keys.rfind(|(index, term, _)| *index == last && *term != Entry::UNKNOWN)
                .map(|(_, term, _)| term)
        };
        let term = self.entry_at(node, last).map(|entry| entry.term).or_else(of_snapshot);
        Some((term.or((last == 0).then_some(0))?, last))
    }
}
