//! The states of the Raft model.
//!
//! All numbers are bytes and lists are stored inline, so a state has a fixed size and is cheap to
//! copy. A node is identified by its index from 0. Fields that can also mean "no node" use its
//! number from 1, as in `n1`, and 0 for none.
//!
//! **How an implementation maps to these states.** Each field of a [`Server`] has a counterpart in
//! every implementation of Raft. The network holds the messages that were sent and have neither
//! arrived nor been lost. A message may be sent again or lost at any time, so a message that an
//! implementation sends on its own initiative is `RequestVote` or `Replicate` here. A message with
//! several entries corresponds to several messages with one entry each, of which only the last is
//! answered. [`State::checker_state`] belongs to the reference, not to the protocol: states that
//! differ only in it are the same to an implementation.

use std::fmt;

use super::guards;
use crate::symmetry::{NodePermutation, RenameNodes, renamed_number, renamed_set};
use schism_reference::Clause;
use schism_reference::fact;
use schism_reference::fact::NodeSet;
use schism_reference::internal::CheckerState;
use schism_reference::internal::InlineList;

/// Maximum number of nodes.
pub const NODES_MAX: usize = 5;
/// The highest possible term.
pub const TERMS_MAX: usize = 6;
/// Maximum number of client requests.
pub const REQUESTS_MAX: usize = 6;
/// Maximum number of entries that are ever created, and so of entries in a log.
pub const LOG_MAX: usize = 10;
/// Maximum number of messages in transit.
pub const MESSAGES_MAX: usize = 6;

/// A state of the whole cluster.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct State {
    /// The nodes.
    pub servers: InlineList<Server, NODES_MAX>,
    /// The messages in transit, sorted, so that equal networks are equal values.
    pub network: InlineList<Message, MESSAGES_MAX>,
    /// Counts of the events that the bounds limit.
    pub event_counts: EventCounts,
    /// The facts that the nodes reported so far, as far as the reference must remember them.
    pub checker_state: CheckerState,
    /// The clause that the last step broke. No further steps are possible in such a state.
    pub broken_clause: Option<Clause>,
}

/// Number of times that each kind of event has happened, all nodes together.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EventCounts {
    /// Restarts.
    pub restarts: u8,
    /// Log compactions.
    pub snapshots: u8,
    /// Changes of a single voter.
    pub changes: u8,
    /// Changes through a joint configuration.
    pub joint: u8,
}

/// One node.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Server {
    /// Durable: its current term, as in [`Fact::Term`].
    ///
    /// [`Fact::Term`]: schism::Fact::Term
    pub term: u8,
    /// Durable: the number of the node that it voted for in its term, from 1; 0 for none.
    pub vote: u8,
    /// Whether it is a follower, candidate or leader.
    pub role: Role,
    /// On a candidate, the nodes that voted for it: bit 0 is n1. Empty otherwise.
    pub votes: u8,
    /// The index up to which it has committed and applied its log; never below the end of the
    /// snapshot. In an implementation it is the index of the last [`Fact::Committed`] and
    /// [`Fact::Applied`]. The model applies entries in the step that commits them.
    ///
    /// [`Fact::Committed`]: schism::Fact::Committed
    /// [`Fact::Applied`]: schism::Fact::Applied
    pub commit: u8,
    /// Durable: the snapshot that replaces the start of the log. After a restart, the commit index
    /// is the end of the snapshot. An implementation may restart with a higher one; the model's
    /// node learns of these commits again.
    pub snapshot: SnapshotMeta,
    /// Durable: the log after the snapshot.
    pub log: InlineList<Entry, LOG_MAX>,
    /// On a leader, the index of the next entry to send to each node; 0 otherwise. If the snapshot
    /// contains that entry, the leader sends the snapshot.
    pub next: [u8; NODES_MAX],
    /// On a leader, how far each node's log is known to match its own; 0 otherwise.
    pub matched: [u8; NODES_MAX],
}

/// A snapshot of the state machine. By Log Matching, an index and a term identify all entries up to
/// there, so no other state is stored.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SnapshotMeta {
    /// The index of the last entry in it; 0 for no snapshot.
    pub index: u8,
    /// The term of that entry.
    pub term: u8,
    /// The configuration at that index; without a snapshot, the initial one.
    pub voters: Voters,
}

/// The role of a node.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Role {
    /// Follows a leader, or waits for one.
    #[default]
    Follower,
    /// Asks for votes. A pre-candidate is a follower in this model.
    Candidate,
    /// Leads its term.
    Leader,
}

/// An entry of a log.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Entry {
    /// The term of the leader that created it.
    pub term: u8,
    /// The content.
    pub content: Content,
}

/// The content of an entry.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Content {
    /// Nothing: a new leader starts its term with this entry if [`Rules::empty_entry`] is set.
    ///
    /// [`Rules::empty_entry`]: super::Rules::empty_entry
    #[default]
    Empty,
    /// A client's request, by its number from 1.
    Request(u8),
    /// A new configuration.
    Voters(Voters),
}

/// A message in transit.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Message {
    /// The sender's index.
    pub from: u8,
    /// The receiver's index.
    pub to: u8,
    /// The sender's term.
    pub term: u8,
    /// The content.
    pub body: Body,
}

/// The content of a message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Body {
    /// Asks for a vote.
    Vote {
        /// The term of the candidate's last entry.
        last_term: u8,
        /// The index of that entry.
        last: u8,
    },
    /// Answers a request for a vote. A refusal is sent only if the candidate's term is over.
    Voted {
        /// Whether the vote is given.
        granted: bool,
    },
    /// Replicates a leader's log, with at most one entry.
    Append {
        /// The index before the entry.
        prev: u8,
        /// The term of the leader's entry at that index.
        prev_term: u8,
        /// The entry.
        entry: Option<Entry>,
        /// The index up to which the receiver may consider its log committed afterwards.
        commit: u8,
    },
    /// Confirms that the sender's log matches the leader's.
    Appended {
        /// The last index that matches.
        upto: u8,
    },
    /// Refuses an entry or a snapshot: the sender's log differs, or the leader's term is over.
    Refused {
        /// The index at which the log was compared.
        prev: u8,
    },
    /// Sends a leader's snapshot to a node that needs entries which the leader's log no longer has.
    Install(SnapshotMeta),
}

impl Default for Body {
    fn default() -> Body {
        Body::Voted { granted: false }
    }
}

impl Server {
    /// The term of the entry at `index`. Of the entries in the snapshot, only the last one has a
    /// known term; for the others the result is 0.
    #[inline]
    pub(super) fn term_at(&self, index: u8) -> u8 {
        match index.checked_sub(self.snapshot.index) {
            Some(0) => self.snapshot.term,
            Some(above) => self.log[above as usize - 1].term,
            None => 0,
        }
    }

    /// 0 if the node has not voted, 1 if it voted for itself, and 2 for another node. `place` is
    /// the node's index.
    #[inline]
    pub(super) fn vote_kind(&self, place: usize) -> u8 {
        match self.vote {
            0 => 0,
            vote if vote as usize == place + 1 => 1,
            _ => 2,
        }
    }

    /// The entry at `index`, if the log has it after the snapshot.
    #[inline]
    pub(super) fn entry(&self, index: u8) -> Option<Entry> {
        let above = index.checked_sub(self.snapshot.index + 1)?;
        self.log.get(above as usize).copied()
    }

    /// The index of the last entry, in the log or the snapshot.
    #[inline]
    pub(super) fn last_index(&self) -> u8 {
        self.snapshot.index + self.log.len() as u8
    }

    /// Whether the node has the entry with this index and term.
    #[inline]
    pub(super) fn holds(&self, index: u8, term: u8) -> bool {
        let known = self.snapshot.index <= index && index <= self.last_index();
        guards::accepts_after(known.then(|| self.term_at(index).into()), term.into()).is_ok()
    }

    /// The last configuration up to `index`, with the index of its entry. If the log has none, this
    /// is the snapshot's configuration.
    #[inline]
    pub(super) fn voters_at(&self, index: u8) -> (u8, Voters) {
        let upto = index.saturating_sub(self.snapshot.index) as usize;
        let mut log = self.log[..upto].iter().enumerate().rev();
        let found = log.find_map(|(place, entry)| match entry.content {
            Content::Voters(voters) => Some((self.snapshot.index + 1 + place as u8, voters)),
            _ => None,
        });
        found.unwrap_or((self.snapshot.index, self.snapshot.voters))
    }
}

/// The voters, as sets of nodes: bit 0 is n1. Learners are not modelled, since they have no
/// influence on elections and commits.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Voters {
    /// The nodes whose majority elects leaders and commits entries.
    pub current: u8,
    /// In a joint configuration, the voters of the previous one, whose majority is needed as well;
    /// 0 otherwise.
    pub outgoing: u8,
}

impl Voters {
    /// A simple configuration with these voters.
    #[must_use]
    pub const fn simple(now: u8) -> Voters {
        Voters { current: now, outgoing: 0 }
    }

    /// Whether this is a joint configuration.
    #[must_use]
    pub const fn is_joint(self) -> bool {
        self.outgoing != 0
    }

    /// All nodes that vote, in either half of a joint configuration.
    #[must_use]
    pub const fn all(self) -> u8 {
        self.current | self.outgoing
    }

    /// Whether a node votes.
    #[must_use]
    pub const fn contains(self, node: u8) -> bool {
        self.all() >> node & 1 == 1
    }

    pub(super) const fn to_config(self) -> fact::Config {
        fact::Config {
            voters: NodeSet(self.current as u64),
            outgoing: NodeSet(self.outgoing as u64),
            learners: NodeSet(0),
        }
    }

    pub(super) fn renamed(self, names: &NodePermutation) -> Voters {
        Voters {
            current: renamed_set(self.current, names),
            outgoing: renamed_set(self.outgoing, names),
        }
    }
}

impl RenameNodes for State {
    fn node_count(&self) -> usize {
        self.servers.len()
    }

    fn symmetry_key(&self, place: usize) -> u64 {
        let server = &self.servers[place];
        let mut hasher = SymmetryHasher(0);
        hasher.mix([
            server.term,
            server.vote_kind(place),
            server.role as u8,
            server.votes.count_ones() as u8,
        ]);
        hasher.mix([
            server.commit,
            server.snapshot.index,
            server.snapshot.term,
            server.log.len() as u8,
        ]);
        for entry in server.log.iter() {
            let (request, voters) = match entry.content {
                Content::Empty => (0, Voters::default()),
                Content::Request(number) => (number, Voters::default()),
                Content::Voters(voters) => (0, voters),
            };
            let in_it = u8::from(voters.contains(place as u8));
            hasher.mix([entry.term, request, voters.all().count_ones() as u8, in_it]);
        }
        hasher.0
    }

    fn renamed(&self, names: &NodePermutation) -> State {
        let mut state = *self;
        for (server, name) in self.servers.iter().zip(names) {
            state.servers[*name as usize] = server.renamed(names, self.servers.len());
        }
        for (message, old) in state.network.iter_mut().zip(self.network.iter()) {
            let (from, to) = (names[old.from as usize], names[old.to as usize]);
            let body = old.body.renamed(names);
            *message = Message { from, to, body, ..*old };
        }
        state.network.sort_unstable();
        state.checker_state = crate::state_packing::renamed(&self.checker_state, names);
        state
    }
}

/// A hash that takes four bytes at a time. If two different nodes get the same hash, this only
/// costs time.
struct SymmetryHasher(u64);

impl SymmetryHasher {
    #[inline]
    fn mix(&mut self, bytes: [u8; 4]) {
        let word = u64::from(u32::from_le_bytes(bytes));
        self.0 = (self.0 ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29);
    }
}

impl Server {
    fn renamed(&self, names: &NodePermutation, nodes: usize) -> Server {
        let mut server = *self;
        server.vote = renamed_number(self.vote, names);
        server.votes = renamed_set(self.votes, names);
        server.snapshot = self.snapshot.renamed(names);
        for entry in server.log.iter_mut() {
            *entry = entry.renamed(names);
        }
        for (place, name) in names[..nodes].iter().enumerate() {
            server.next[*name as usize] = self.next[place];
            server.matched[*name as usize] = self.matched[place];
        }
        server
    }
}

impl SnapshotMeta {
    fn renamed(self, names: &NodePermutation) -> SnapshotMeta {
        SnapshotMeta { voters: self.voters.renamed(names), ..self }
    }
}

impl Entry {
    fn renamed(self, names: &NodePermutation) -> Entry {
        match self.content {
            Content::Voters(voters) => {
                Entry { content: Content::Voters(voters.renamed(names)), ..self }
            }
            _ => self,
        }
    }
}

impl Body {
    fn renamed(self, names: &NodePermutation) -> Body {
        match self {
            Body::Append { prev, prev_term, entry: Some(entry), commit } => {
                Body::Append { prev, prev_term, entry: Some(entry.renamed(names)), commit }
            }
            Body::Install(base) => Body::Install(base.renamed(names)),
            _ => self,
        }
    }
}

impl fmt::Debug for Voters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        names(f, self.current)?;
        if self.is_joint() {
            f.write_str(" and ")?;
            names(f, self.outgoing)?;
        }
        Ok(())
    }
}

fn names(f: &mut fmt::Formatter<'_>, set: u8) -> fmt::Result {
    let mut between = "";
    for node in (0..8).filter(|node| set >> node & 1 == 1) {
        write!(f, "{between}n{}", node + 1)?;
        between = "+";
    }
    Ok(())
}

impl fmt::Debug for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Content::Empty => f.write_str("empty"),
            Content::Request(number) => write!(f, "c0#{}", number - 1),
            Content::Voters(voters) => write!(f, "voters {voters:?}"),
        }
    }
}

impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} of t{}", self.content, self.term)
    }
}

impl fmt::Debug for SnapshotMeta {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "snapshot up to {} t{}", self.index, self.term)
    }
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} t{}", self.role, self.term)?;
        if self.vote > 0 {
            write!(f, " voted n{}", self.vote)?;
        }
        if self.snapshot.index > 0 {
            write!(f, " {:?}", self.snapshot)?;
        }
        write!(f, " log {:?} committed {}", self.log, self.commit)?;
        match self.role {
            Role::Follower => Ok(()),
            Role::Candidate => write!(f, " votes {:03b}", self.votes),
            Role::Leader => write!(f, " next {:?} matched {:?}", self.next, self.matched),
        }
    }
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{} -> n{} t{} ", self.from + 1, self.to + 1, self.term)?;
        match self.body {
            Body::Vote { last_term, last } => write!(f, "vote? log {last} t{last_term}"),
            Body::Voted { granted: true } => write!(f, "vote"),
            Body::Voted { granted: false } => write!(f, "no vote"),
            Body::Append { prev, prev_term, entry, commit } => {
                write!(f, "append after {prev} t{prev_term}")?;
                match entry {
                    Some(entry) => write!(f, " {entry:?}")?,
                    None => write!(f, " nothing")?,
                }
                write!(f, " committed {commit}")
            }
            Body::Appended { upto } => write!(f, "appended {upto}"),
            Body::Refused { prev } => write!(f, "refused after {prev}"),
            Body::Install(base) => write!(f, "{base:?}"),
        }
    }
}

impl fmt::Debug for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut map = f.debug_map();
        for (place, server) in self.servers.iter().enumerate() {
            map.entry(&format_args!("n{}", place + 1), server);
        }
        for message in self.network.iter() {
            map.entry(&format_args!("in transit"), message);
        }
        let event_counts = self.event_counts;
        map.entry(&format_args!("restarts"), &event_counts.restarts);
        for (what, count) in [
            ("snapshots", event_counts.snapshots),
            ("changes", event_counts.changes),
            ("joint changes", event_counts.joint),
        ] {
            if count > 0 {
                map.entry(&format_args!("{what}"), &count);
            }
        }
        map.entry(&format_args!("reported so far"), &self.checker_state);
        if let Some(clause) = self.broken_clause {
            map.entry(&format_args!("broken"), &clause);
        }
        map.finish()
    }
}
