//! The messages between nodes, and their encoding.

use crate::codec::{Reader, Writer};
use crate::log::{Entry, Put};
use crate::store::Snapshot;

pub struct Message {
    pub from: usize,
    pub term: u64,
    pub body: Body,
}

/// A `stamp` is the leader's time of sending. A `context` names a request for a read index; 0 is
/// none.
pub enum Body {
    Vote { last_index: u64, last_term: u64 },
    VoteReply { granted: bool },
    Append { prev_index: u64, prev_term: u64, commit: u64, entries: Vec<Entry> },
    Install(Snapshot),
    Accepted { index: u64 },
    Rejected { prev_index: u64, last_index: u64 },
    Heartbeat { commit: u64, stamp: u64, context: u64 },
    HeartbeatReply { stamp: u64, context: u64 },
    Forward(Put),
    ReadIndex { context: u64 },
    ReadIndexReply { context: u64, index: u64 },
}

impl Message {
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Writer::default();
        out.numbers(&[self.from as u64, self.term]);
        match &self.body {
            Body::Vote { last_index, last_term } => _ = out.numbers(&[0, *last_index, *last_term]),
            Body::VoteReply { granted } => _ = out.numbers(&[1, (*granted).into()]),
            Body::Append { prev_index, prev_term, commit, entries } => {
                out.numbers(&[2, *prev_index, *prev_term, *commit, entries.len() as u64]);
                entries.iter().for_each(|entry| entry.write(&mut out));
            }
            Body::Install(snapshot) => snapshot.write(out.numbers(&[3])),
            Body::Accepted { index } => _ = out.numbers(&[4, *index]),
            Body::Rejected { prev_index, last_index } => {
                _ = out.numbers(&[5, *prev_index, *last_index])
            }
            Body::Heartbeat { commit, stamp, context } => {
                _ = out.numbers(&[6, *commit, *stamp, *context])
            }
            Body::HeartbeatReply { stamp, context } => _ = out.numbers(&[7, *stamp, *context]),
            Body::Forward(put) => put.write(out.numbers(&[8])),
            Body::ReadIndex { context } => _ = out.numbers(&[9, *context]),
            Body::ReadIndexReply { context, index } => _ = out.numbers(&[10, *context, *index]),
        }
        out.0
    }

    pub fn decode(bytes: &[u8]) -> Message {
        let r = &mut Reader(bytes);
        let (from, term) = (r.number() as usize, r.number());
        let body = match r.number() {
            0 => Body::Vote { last_index: r.number(), last_term: r.number() },
            1 => Body::VoteReply { granted: r.number() == 1 },
            2 => Body::Append {
                prev_index: r.number(),
                prev_term: r.number(),
                commit: r.number(),
                entries: (0..r.number()).map(|_| Entry::read(r)).collect(),
            },
            3 => Body::Install(Snapshot::read(r)),
            4 => Body::Accepted { index: r.number() },
            5 => Body::Rejected { prev_index: r.number(), last_index: r.number() },
            6 => Body::Heartbeat { commit: r.number(), stamp: r.number(), context: r.number() },
            7 => Body::HeartbeatReply { stamp: r.number(), context: r.number() },
            8 => Body::Forward(Put::read(r)),
            9 => Body::ReadIndex { context: r.number() },
            10 => Body::ReadIndexReply { context: r.number(), index: r.number() },
            kind => panic!("unknown kind of message {kind}"),
        };
        Message { from, term, body }
    }
}
