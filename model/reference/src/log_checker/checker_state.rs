//! Packs what the reference model remembers of a run into a few bytes ([`CheckerState`]), and
//! restores a [`FastLogChecker`] from them. A search through a protocol model keeps this with each
//! state.
//!
//! It is needed because nodes can reach the same state by different histories, and a later fact may
//! be refused after one history but not after the other. Most of the history still shows in the
//! nodes' terms, votes, logs and commit indices, and [`CheckerState`] holds the rest. It leaves out
//! times and the first node that reported something, because they explain a refusal but never cause
//! one.

use super::commit::{AppliedEntry, CommittedEntry, Execution};
use super::configuration::ConfigUsage;
use super::node_log::{EntryId, NodeLog};
use super::persistent::VecLists;
use super::{FastLogChecker, Leader, NodeRecord, entry_content};
use crate::fact::{Config, Entry, Fact, FactRecord};
use crate::inline_list::InlineList;
use schism_history::id::{ClientId, NodeId, RequestId};
use schism_history::time::Time;
use std::fmt;

/// Maximum number of terms.
const TERMS_CAPACITY: usize = 8;
/// Maximum number of log entries that are ever created, and the highest index.
const ENTRIES_CAPACITY: usize = 10;

/// The facts that the nodes reported, apart from those that their own states still show.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CheckerState {
    /// For each term from 1, the number of its leader; 0 for none.
    pub leaders: InlineList<u8, TERMS_CAPACITY>,
    /// Every entry that was ever durable, by index and term.
    pub entries: InlineList<PastEntry, ENTRIES_CAPACITY>,
    /// The committed entries, by index.
    pub committed: InlineList<PastCommit, ENTRIES_CAPACITY>,
    /// The requests that were acknowledged: bit 0 is the first.
    pub acked: u8,
}

/// An entry that was durable on some node at some time.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PastEntry {
    /// Its index in the log.
    pub index: u8,
    /// The term in which it was created.
    pub term: u8,
    /// The encoded content; see [`entry_content`].
    pub content: u16,
    /// The term of the entry before it.
    pub below: u8,
    /// The nodes that ever had it: bit 0 is n1.
    pub holders: u8,
}

/// An entry that was committed and applied.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PastCommit {
    /// The term in which it was created.
    pub term: u8,
    /// See [`PastEntry::content`].
    pub content: u16,
    /// The lowest term of the nodes that reported the commit.
    pub lowest_term: u8,
}

/// The reported facts that a node's own state still shows.
pub struct VisibleState<Log> {
    /// Its current term.
    pub term: u8,
    /// The number of the node that it voted for, from 1; 0 for none.
    pub vote: u8,
    /// Whether it is the leader of that term.
    pub leads: bool,
    /// The index and term of the last entry in its snapshot.
    pub base: (u8, u8),
    /// The terms of the log entries after the snapshot.
    pub log: Log,
    /// The index up to which it has committed and applied the log.
    pub commit: u8,
    /// The index of its configuration, the configuration, and the nodes that voted for it in its
    /// term. `None` if the model's nodes report no configurations.
    pub configuration: Option<(u8, Config, u8)>,
}

impl CheckerState {
    /// Number of client requests so far.
    #[inline]
    #[must_use]
    pub fn request_count(&self) -> u8 {
        self.entries
            .iter()
            .filter_map(|entry| entry_content::request(entry.content))
            .max()
            .unwrap_or(0)
    }

    /// Number of entries that were ever created.
    #[inline]
    pub fn entries(&self) -> usize {
        self.entries.len()
    }

    /// The number of the leader of a term, from 1; 0 for none.
    #[inline]
    #[must_use]
    pub fn leader(&self, term: u8) -> u8 {
        let index = usize::from(term).wrapping_sub(1);
        self.leaders.get(index).copied().unwrap_or(0)
    }
}

impl FastLogChecker {
    /// Restores the checker from its saved state and from what the nodes still show.
    pub fn restore<Log: Iterator<Item = u8>>(
        state: &CheckerState,
        nodes: impl Iterator<Item = VisibleState<Log>>,
    ) -> FastLogChecker {
        let mut checker = FastLogChecker::new(0);
        for past_entry in state.entries.iter() {
            let below = checker.entry_id(past_entry.index - 1, past_entry.below);
            let (index, entry) =
                (past_entry.index.into(), entry(past_entry.term, past_entry.content));
            let id = checker.entries.add(index, entry, below, NodeId(0), Time::ZERO);
            checker.entries.get_mut(id).holders = past_entry.holders.into();
        }
        for visible in nodes {
            let member = FastLogChecker::member(&visible);
            let log = checker.restore_log(visible.base, visible.log);
            checker.nodes.push(NodeRecord { log, ..member });
            if let Some((.., voters)) = visible.configuration {
                checker.restore_configuration(checker.nodes.len() - 1, voters);
            }
        }
        for (term, leader) in (1..).zip(state.leaders.iter()).filter(|(_, leader)| **leader > 0) {
            let node = NodeId(u32::from(*leader));
            checker.leaders.push(Leader { term, node, time: Time::ZERO });
        }
        for (index, commit) in (1..).zip(state.committed.iter()) {
            checker.restore_commit(index, *commit);
        }
        for number in (0..8).filter(|number| state.acked >> number & 1 == 1) {
            let fact = Fact::Acked { request: request(number + 1), read: false };
            let record =
                FactRecord { time: Time::ZERO, order: 0, node: NodeId(0), incarnation: 0, fact };
            checker.requests.record_ack(request(number + 1), &record);
        }
        checker
    }

    fn entry_id(&self, index: u8, term: u8) -> EntryId {
        if index == 0 {
            return EntryId::ROOT;
        }
        self.entries.find(index.into(), term.into()).unwrap_or(EntryId::UNKNOWN)
    }

    fn member<Log>(visible: &VisibleState<Log>) -> NodeRecord<VecLists> {
        let mut member = NodeRecord::new();
        let VisibleState { term, vote, leads, commit, .. } = *visible;
        (member.highest_term, member.current_term) = (term.into(), term.into());
        member.vote = (vote > 0).then_some(NodeId(vote.into()));
        member.vote_reported = vote > 0;
        member.elected_term = if leads { term.into() } else { 0 };
        member.commit = (commit > 0).then_some(commit.into());
        member.applied = Some(commit.into());
        member.reports_applied = commit > 0;
        if let Some((since, config, _)) = visible.configuration {
            member.config_usage = ConfigUsage::restored(since.into(), config);
        }
        member
    }

    /// Restores a node's log, including the entries that its snapshot replaced.
    fn restore_log(&self, base: (u8, u8), above: impl Iterator<Item = u8>) -> NodeLog<VecLists> {
        let mut log = NodeLog::default();
        log.reset_to(0);
        let (index, mut id) = (base.0, self.entry_id(base.0, base.1));
        let mut below = InlineList::<EntryId, ENTRIES_CAPACITY>::default();
        while id.is_known() {
            below.push(id);
            id = self.entries.get(id).predecessor;
        }
        for (index, id) in (1..).zip(below.iter().rev()) {
            log.write(index, *id);
        }
        for (index, term) in (index + 1..).zip(above) {
            log.write(index.into(), self.entry_id(index, term));
        }
        log
    }

    fn restore_commit(&mut self, index: u8, commit: PastCommit) {
        let (node, time) = (NodeId(0), Time::ZERO);
        let PastCommit { term, content, lowest_term } = commit;
        let id = self.entry_id(index, term);
        self.committed.push(CommittedEntry { entry: id, term: lowest_term.into(), node, time });
        // In the models, every commit is applied in the same step.
        let entry = entry(term, content);
        self.applied.push(Some(AppliedEntry { entry, node, time }));
        if let Some(request) = entry.request {
            self.requests.any_named = true;
            self.requests.record_execution(request, Execution { index: index.into(), node, time });
        }
    }

    /// Extracts what the nodes' own states don't show. Terms, indices and request numbers must fit
    /// into the limits of [`CheckerState`].
    pub fn save(&self) -> CheckerState {
        let mut state = CheckerState::default();
        for leader in &self.leaders {
            while state.leaders.len() < leader.term as usize {
                state.leaders.push(0);
            }
            state.leaders[leader.term as usize - 1] = leader.node.0 as u8;
        }
        for index in 1.. {
            let first = state.entries.len();
            for id in self.entries.ids_at(index) {
                state.entries.push(self.past_entry(index, id));
            }
            if state.entries.len() == first {
                break;
            }
            state.entries[first..].sort_unstable();
        }
        for (committed, applied) in self.committed.iter().zip(self.applied.iter().flatten()) {
            let Entry { term, digest, .. } = applied.entry;
            state.committed.push(PastCommit {
                term: term as u8,
                content: digest as u16,
                lowest_term: committed.term as u8,
            });
        }
        for record in self.requests.acked() {
            if let Fact::Acked { request, .. } = record.fact {
                state.acked |= 1 << request.number;
            }
        }
        state
    }

    fn past_entry(&self, index: u64, id: EntryId) -> PastEntry {
        let known = self.entries.get(id);
        let below = self.entries.entry(known.predecessor).map_or(0, |below| below.term);
        PastEntry {
            index: index as u8,
            term: known.entry.term as u8,
            content: known.entry.digest as u16,
            below: below as u8,
            holders: known.holders as u8,
        }
    }
}

fn entry(term: u8, content: u16) -> Entry {
    let request = entry_content::request(content).map(request);
    Entry { term: term.into(), digest: content.into(), request }
}

/// The request with this number, from 1. All requests come from one client, since a log does not
/// depend on who sent them.
pub fn request(number: u8) -> RequestId {
    RequestId { client: ClientId(0), number: u32::from(number) - 1 }
}

impl fmt::Debug for CheckerState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut list = f.debug_list();
        for (term, leader) in (1..).zip(self.leaders.iter()).filter(|(_, leader)| **leader > 0) {
            list.entry(&format_args!("n{leader} led t{term}"));
        }
        for PastEntry { index, term, content, holders, .. } in self.entries.iter() {
            let text = entry_content::describe(*content);
            list.entry(&format_args!("{index}: {text} of t{term} held by {holders:03b}"));
        }
        for (index, PastCommit { term, content, .. }) in (1..).zip(self.committed.iter()) {
            let text = entry_content::describe(*content);
            list.entry(&format_args!("{index}: {text} of t{term} committed"));
        }
        for number in (0..8).filter(|number| self.acked >> number & 1 == 1) {
            list.entry(&format_args!("c0#{number} acknowledged"));
        }
        list.finish()
    }
}
