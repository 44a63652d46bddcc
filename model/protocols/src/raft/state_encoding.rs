//! Packs the Raft model's states into a few bytes. A field takes as many bits as its bound needs,
//! and the fields that only a candidate or a leader has are left out for other nodes.

use super::{
    Body, Content, Entry, EventCounts, Message, NODES_MAX, Role, Server, SnapshotMeta, State,
    Voters,
};
use crate::bit_packing::{BitPack, BitReader, BitWriter};
use schism_reference::internal::InlineList;

/// Bits for a node's index, and for its number from 1 with 0 for none.
const NODE: u32 = 3;
const TERM: u32 = 3;
/// Bits for an index of a log.
const INDEX: u32 = 4;
/// Bits for a set of nodes.
const SET: u32 = 5;

impl BitPack for State {
    fn write(&self, to: &mut BitWriter<'_>) {
        let State { servers, network, event_counts, checker_state, broken_clause } = self;
        let nodes = servers.len();
        to.list(servers, |to, server| server.write(to, nodes));
        to.list(network, |to, message| message.write(to));
        for count in [
            event_counts.restarts,
            event_counts.snapshots,
            event_counts.changes,
            event_counts.joint,
        ] {
            to.write_bits(count, 4);
        }
        checker_state.write(to);
        to.clause(*broken_clause);
    }

    fn read(from: &mut BitReader<'_>) -> State {
        let nodes = from.read_u8(4) as usize;
        let servers: InlineList<Server, NODES_MAX> =
            (0..nodes).map(|_| Server::read(from, nodes)).collect();
        let network = from.list(Message::read);
        let [restarts, snapshots, changes, joint] = [(); 4].map(|()| from.read_u8(4));
        let event_counts = EventCounts { restarts, snapshots, changes, joint };
        let (checker_state, broken_clause) = (BitPack::read(from), from.clause());
        State { servers, network, event_counts, checker_state, broken_clause }
    }
}

impl Server {
    fn write(&self, to: &mut BitWriter<'_>, nodes: usize) {
        to.write_bits(self.term, TERM);
        to.write_bits(self.vote, NODE);
        to.write_bits(self.role as u8, 2);
        to.write_bits(self.commit, INDEX);
        self.snapshot.write(to);
        to.list(&self.log, |to, entry| entry.write(to));
        match self.role {
            Role::Follower => {}
            Role::Candidate => to.write_bits(self.votes, SET),
            Role::Leader => {
                for index in self.next[..nodes].iter().chain(&self.matched[..nodes]) {
                    to.write_bits(*index, INDEX);
                }
            }
        }
    }

    fn read(from: &mut BitReader<'_>, nodes: usize) -> Server {
        let (term, vote) = (from.read_u8(TERM), from.read_u8(NODE));
        let role = [Role::Follower, Role::Candidate, Role::Leader][from.read_u8(2) as usize];
        let (commit, base) = (from.read_u8(INDEX), SnapshotMeta::read(from));
        let log = from.list(Entry::read);
        let mut server =
            Server { term, vote, role, commit, snapshot: base, log, ..Server::default() };
        match role {
            Role::Follower => {}
            Role::Candidate => server.votes = from.read_u8(SET),
            Role::Leader => {
                let followers = server.next[..nodes].iter_mut().chain(&mut server.matched[..nodes]);
                followers.for_each(|index| *index = from.read_u8(INDEX));
            }
        }
        server
    }
}

impl SnapshotMeta {
    fn write(&self, to: &mut BitWriter<'_>) {
        to.write_bits(self.index, INDEX);
        if self.index > 0 {
            to.write_bits(self.term, TERM);
        }
        self.voters.write(to);
    }

    fn read(from: &mut BitReader<'_>) -> SnapshotMeta {
        let index = from.read_u8(INDEX);
        let term = if index > 0 { from.read_u8(TERM) } else { 0 };
        SnapshotMeta { index, term, voters: Voters::read(from) }
    }
}

impl Voters {
    fn write(self, to: &mut BitWriter<'_>) {
        to.write_bits(self.current, SET);
        to.write_bits(self.is_joint(), 1);
        if self.is_joint() {
            to.write_bits(self.outgoing, SET);
        }
    }

    fn read(from: &mut BitReader<'_>) -> Voters {
        let now = from.read_u8(SET);
        let outgoing = if from.read_bool() { from.read_u8(SET) } else { 0 };
        Voters { current: now, outgoing }
    }
}

impl Entry {
    fn write(&self, to: &mut BitWriter<'_>) {
        to.write_bits(self.term, TERM);
        match self.content {
            Content::Empty => to.write_bits(0_u8, 4),
            Content::Request(number) => to.write_bits(number, 4),
            Content::Voters(voters) => {
                to.write_bits(15_u8, 4);
                voters.write(to);
            }
        }
    }

    fn read(from: &mut BitReader<'_>) -> Entry {
        let term = from.read_u8(TERM);
        let content = match from.read_u8(4) {
            0 => Content::Empty,
            15 => Content::Voters(Voters::read(from)),
            number => Content::Request(number),
        };
        Entry { term, content }
    }
}

impl BitPack for Message {
    fn write(&self, to: &mut BitWriter<'_>) {
        to.write_bits(self.from, NODE);
        to.write_bits(self.to, NODE);
        to.write_bits(self.term, TERM);
        match self.body {
            Body::Vote { last_term, last } => {
                to.write_bits(0_u8, 3);
                to.write_bits(last_term, TERM);
                to.write_bits(last, INDEX);
            }
            Body::Voted { granted } => {
                to.write_bits(1_u8, 3);
                to.write_bits(granted, 1);
            }
            Body::Append { prev, prev_term, entry, commit } => {
                to.write_bits(2_u8, 3);
                to.write_bits(prev, INDEX);
                to.write_bits(prev_term, TERM);
                to.write_bits(commit, INDEX);
                to.write_bits(entry.is_some(), 1);
                if let Some(entry) = entry {
                    entry.write(to);
                }
            }
            Body::Appended { upto } => {
                to.write_bits(3_u8, 3);
                to.write_bits(upto, INDEX);
            }
            Body::Refused { prev } => {
                to.write_bits(4_u8, 3);
                to.write_bits(prev, INDEX);
            }
            Body::Install(base) => {
                to.write_bits(5_u8, 3);
                base.write(to);
            }
        }
    }

    fn read(from: &mut BitReader<'_>) -> Message {
        let (sender, to, term) = (from.read_u8(NODE), from.read_u8(NODE), from.read_u8(TERM));
        let body = match from.read_u8(3) {
            0 => Body::Vote { last_term: from.read_u8(TERM), last: from.read_u8(INDEX) },
            1 => Body::Voted { granted: from.read_bool() },
            2 => {
                let (prev, prev_term) = (from.read_u8(INDEX), from.read_u8(TERM));
                let commit = from.read_u8(INDEX);
                let entry = from.read_bool().then(|| Entry::read(from));
                Body::Append { prev, prev_term, entry, commit }
            }
            3 => Body::Appended { upto: from.read_u8(INDEX) },
            4 => Body::Refused { prev: from.read_u8(INDEX) },
            _ => Body::Install(SnapshotMeta::read(from)),
        };
        Message { from: sender, to, term, body }
    }
}
