//! The states of the in-sync-replica model, how nodes are renamed in them, and how they are packed
//! into a few bytes.

use std::fmt;

use crate::bit_packing::{BitPack, BitReader, BitWriter};
use crate::raft;
use crate::symmetry::{NodePermutation, RenameNodes, renamed_number, renamed_set};
use schism_reference::Clause;
use schism_reference::internal::CheckerState;
use schism_reference::internal::InlineList;

/// A state of the replicas, the controller and the network. `LOG` is the maximum length of a log.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct State<const LOG: usize = { raft::REQUESTS_MAX }> {
    /// The replicas.
    pub replicas: InlineList<Replica<LOG>, { raft::NODES_MAX }>,
    /// The decisions of the controller. It is a single machine that never fails; replicating it is
    /// the task of another protocol.
    pub controller: Controller,
    /// The messages in transit, sorted.
    pub network: InlineList<Message, { raft::MESSAGES_MAX }>,
    /// Number of client requests so far.
    pub requests: u8,
    /// Number of restarts so far that kept the whole log.
    pub restarts: u8,
    /// Number of restarts so far that lost entries.
    pub losses: u8,
    /// The facts that the replicas reported so far, as far as the reference must remember them.
    pub checker_state: CheckerState,
    /// The clause that the last step broke.
    pub broken_clause: Option<Clause>,
}

/// The decisions of the controller.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Controller {
    /// The current epoch.
    pub epoch: u8,
    /// The number of the leader, from 1; 0 for none.
    pub leader: u8,
    /// The replicas that are in sync: bit 0 is n1.
    pub in_sync: u8,
    /// The replicas that fell out of sync while nothing more could be committed. They have
    /// everything that is committed.
    pub eligible: u8,
}

/// One replica.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Replica<const LOG: usize = { raft::REQUESTS_MAX }> {
    /// The latest epoch that it knows.
    pub epoch: u8,
    /// Whether it is the leader of that epoch.
    pub is_leader: bool,
    /// Its log.
    pub log: InlineList<Entry, LOG>,
    /// Its high watermark: the number of entries that it knows to be committed.
    pub watermark: u8,
    /// On a leader, the in-sync set as far as it knows. Empty on followers.
    pub in_sync: u8,
    /// On a leader, how far each replica's log matches its own.
    pub matched: [u8; raft::NODES_MAX],
}

/// An entry of a log.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Entry {
    /// The epoch of the leader that created it.
    pub epoch: u8,
    /// The number of the client's request, from 1.
    pub request: u8,
}

/// A message in transit.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Message {
    /// The sender's index.
    pub from: u8,
    /// The receiver's index.
    pub to: u8,
    /// The sender's epoch.
    pub epoch: u8,
    /// The content.
    pub body: Body,
}

/// The content of a message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Body {
    /// A follower asks for the entries after its log.
    Fetch {
        /// The length of the follower's log.
        end: u8,
        /// The epoch of its last entry.
        last_epoch: u8,
    },
    /// A leader's answer to a fetch.
    Records {
        /// The length of the log that it continues.
        base: u8,
        /// The next entry, if there is one.
        entry: Option<Entry>,
        /// The leader's high watermark.
        watermark: u8,
    },
    /// A leader's answer if the follower's log differs from its own.
    Diverged {
        /// The length to which the follower must truncate its log.
        end: u8,
    },
}

impl Default for Body {
    fn default() -> Body {
        Body::Diverged { end: 0 }
    }
}

impl<const LOG: usize> Replica<LOG> {
    /// The length of its log.
    #[inline]
    pub(super) fn end(&self) -> u8 {
        self.log.len() as u8
    }

    /// The epoch of the last of the first `end` entries; 0 if there are none.
    #[inline]
    pub(super) fn epoch_at(&self, end: u8) -> u8 {
        if end == 0 { 0 } else { self.log[end as usize - 1].epoch }
    }
}

impl RenameNodes for State {
    fn node_count(&self) -> usize {
        self.replicas.len()
    }

    fn renamed(&self, names: &NodePermutation) -> State {
        let mut state = *self;
        for (replica, name) in self.replicas.iter().zip(names) {
            let mut new = *replica;
            new.in_sync = renamed_set(replica.in_sync, names);
            for (end, name) in replica.matched.iter().zip(names).take(self.replicas.len()) {
                new.matched[*name as usize] = *end;
            }
            state.replicas[*name as usize] = new;
        }
        let Controller { epoch, leader, in_sync, eligible } = self.controller;
        state.controller = Controller {
            epoch,
            leader: renamed_number(leader, names),
            in_sync: renamed_set(in_sync, names),
            eligible: renamed_set(eligible, names),
        };
        for (message, old) in state.network.iter_mut().zip(self.network.iter()) {
            let (from, to) = (names[old.from as usize], names[old.to as usize]);
            *message = Message { from, to, ..*old };
        }
        state.network.sort_unstable();
        state.checker_state = crate::state_packing::renamed(&self.checker_state, names);
        state
    }
}

/// A set of nodes with a readable text form.
struct Set(u8);

impl fmt::Debug for Set {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all = (0..8).filter(|index| self.0 >> index & 1 == 1);
        f.debug_set().entries(all.map(|index| Name(index + 1))).finish()
    }
}

struct Name(u8);

impl fmt::Debug for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

impl fmt::Debug for Controller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let leader =
            if self.leader == 0 { "nobody".to_owned() } else { format!("n{}", self.leader) };
        let (in_sync, eligible) = (Set(self.in_sync), Set(self.eligible));
        write!(f, "e{} led by {leader}, in sync {in_sync:?}, eligible {eligible:?}", self.epoch)
    }
}

impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "c0#{} of e{}", self.request - 1, self.epoch)
    }
}

impl<const LOG: usize> fmt::Debug for Replica<LOG> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let role = if self.is_leader { "leads" } else { "follows in" };
        write!(f, "{role} e{} log {:?} committed {}", self.epoch, self.log, self.watermark)?;
        if self.is_leader {
            write!(f, " in sync {:?} ends {:?}", Set(self.in_sync), self.matched)?;
        }
        Ok(())
    }
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{} -> n{} e{} ", self.from + 1, self.to + 1, self.epoch)?;
        match self.body {
            Body::Fetch { end, last_epoch } => write!(f, "fetch after {end} of e{last_epoch}"),
            Body::Records { base, entry, watermark } => {
                write!(f, "after {base} ")?;
                match entry {
                    Some(entry) => write!(f, "{entry:?}")?,
                    None => write!(f, "nothing")?,
                }
                write!(f, " committed {watermark}")
            }
            Body::Diverged { end } => write!(f, "logs differ after {end}"),
        }
    }
}

impl<const LOG: usize> fmt::Debug for State<LOG> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut map = f.debug_map();
        map.entry(&format_args!("controller"), &self.controller);
        for (index, replica) in self.replicas.iter().enumerate() {
            map.entry(&format_args!("n{}", index + 1), replica);
        }
        for message in self.network.iter() {
            map.entry(&format_args!("in transit"), message);
        }
        map.entry(&format_args!("restarts"), &self.restarts);
        map.entry(&format_args!("restarts with a loss"), &self.losses);
        map.entry(&format_args!("reported so far"), &self.checker_state);
        if let Some(clause) = self.broken_clause {
            map.entry(&format_args!("broken"), &clause);
        }
        map.finish()
    }
}

/// Bits for a replica's index, and for its number from 1 with 0 for none.
const NODE: u32 = 3;
const EPOCH: u32 = 3;
/// Bits for the length of a log, and for the number of a request.
const LENGTH: u32 = 3;
/// Bits for a set of replicas.
const SET: u32 = 5;

impl BitPack for State {
    fn write(&self, to: &mut BitWriter<'_>) {
        let State {
            replicas,
            controller,
            network,
            requests,
            restarts,
            losses,
            checker_state,
            broken_clause,
        } = self;
        let nodes = replicas.len();
        to.list(replicas, |to, replica| replica.write(to, nodes));
        to.write_bits(controller.epoch, EPOCH);
        to.write_bits(controller.leader, NODE);
        to.write_bits(controller.in_sync, SET);
        to.write_bits(controller.eligible, SET);
        to.list(network, |to, message| message.write(to));
        to.write_bits(*requests, LENGTH);
        to.write_bits(*restarts, 4);
        to.write_bits(*losses, 1);
        checker_state.write(to);
        to.clause(*broken_clause);
    }

    fn read(from: &mut BitReader<'_>) -> State {
        let nodes = from.read_u8(4) as usize;
        let replicas: InlineList<Replica, { raft::NODES_MAX }> =
            (0..nodes).map(|_| Replica::read(from, nodes)).collect();
        let (epoch, leader) = (from.read_u8(EPOCH), from.read_u8(NODE));
        let (in_sync, eligible) = (from.read_u8(SET), from.read_u8(SET));
        let controller = Controller { epoch, leader, in_sync, eligible };
        let network = from.list(Message::read);
        let (requests, restarts, losses) = (from.read_u8(LENGTH), from.read_u8(4), from.read_u8(1));
        let (checker_state, broken_clause) = (BitPack::read(from), from.clause());
        State {
            replicas,
            controller,
            network,
            requests,
            restarts,
            losses,
            checker_state,
            broken_clause,
        }
    }
}

impl Replica {
    fn write(&self, to: &mut BitWriter<'_>, nodes: usize) {
        to.write_bits(self.epoch, EPOCH);
        to.write_bits(self.is_leader, 1);
        to.list(&self.log, |to, entry| entry.write(to));
        to.write_bits(self.watermark, LENGTH);
        if self.is_leader {
            to.write_bits(self.in_sync, SET);
            self.matched[..nodes].iter().for_each(|end| to.write_bits(*end, LENGTH));
        }
    }

    fn read(from: &mut BitReader<'_>, nodes: usize) -> Replica {
        let (epoch, is_leader) = (from.read_u8(EPOCH), from.read_bool());
        let (log, watermark) = (from.list(Entry::read), from.read_u8(LENGTH));
        let mut replica = Replica { epoch, is_leader, log, watermark, ..Replica::default() };
        if is_leader {
            replica.in_sync = from.read_u8(SET);
            replica.matched[..nodes].iter_mut().for_each(|end| *end = from.read_u8(LENGTH));
        }
        replica
    }
}

impl Entry {
    fn write(self, to: &mut BitWriter<'_>) {
        to.write_bits(self.epoch, EPOCH);
        to.write_bits(self.request, LENGTH);
    }

    fn read(from: &mut BitReader<'_>) -> Entry {
        Entry { epoch: from.read_u8(EPOCH), request: from.read_u8(LENGTH) }
    }
}

impl BitPack for Message {
    fn write(&self, to: &mut BitWriter<'_>) {
        to.write_bits(self.from, NODE);
        to.write_bits(self.to, NODE);
        to.write_bits(self.epoch, EPOCH);
        match self.body {
            Body::Fetch { end, last_epoch } => {
                to.write_bits(0_u8, 2);
                to.write_bits(end, LENGTH);
                to.write_bits(last_epoch, EPOCH);
            }
            Body::Records { base, entry, watermark } => {
                to.write_bits(1_u8, 2);
                to.write_bits(base, LENGTH);
                to.write_bits(entry.is_some(), 1);
                if let Some(entry) = entry {
                    entry.write(to);
                }
                to.write_bits(watermark, LENGTH);
            }
            Body::Diverged { end } => {
                to.write_bits(2_u8, 2);
                to.write_bits(end, LENGTH);
            }
        }
    }

    fn read(from: &mut BitReader<'_>) -> Message {
        let (from_node, to, epoch) = (from.read_u8(NODE), from.read_u8(NODE), from.read_u8(EPOCH));
        let body = match from.read_u8(2) {
            0 => Body::Fetch { end: from.read_u8(LENGTH), last_epoch: from.read_u8(EPOCH) },
            1 => {
                let base = from.read_u8(LENGTH);
                let entry = from.read_bool().then(|| Entry::read(from));
                Body::Records { base, entry, watermark: from.read_u8(LENGTH) }
            }
            _ => Body::Diverged { end: from.read_u8(LENGTH) },
        };
        Message { from: from_node, to, epoch, body }
    }
}
