//! The messages between replicas, and their encoding.

use crate::codec::{Decoder, Encoder};
use crate::log::{Entry, Log, RequestId};

pub struct Message {
    pub from: u64,
    /// The sender's view when it created the message.
    pub view: u64,
    pub body: Body,
}

/// A replica's log, as it is exchanged in a view change.
#[derive(Clone)]
pub struct LogState {
    /// The last view in which the replica took over the primary's log.
    pub log_view: u64,
    pub commit: u64,
    pub log: Log,
}

/// A part of the checkpoint at `op`.
#[derive(Clone)]
pub struct Chunk {
    pub op: u64,
    pub index: u64,
    pub bytes: Vec<u8>,
}

#[derive(Clone)]
pub enum Body {
    /// Passes a client's write to the primary.
    Request(Entry),
    /// Carries new entries, or those that `GetEntries` asked for.
    Prepare(Log),
    /// The sender's log is durable up to `op`.
    PrepareOk { op: u64 },
    /// The primary's heartbeat. `stamp` is its time of sending, in microseconds.
    Commit { commit: u64, last: u64, stamp: u64 },
    /// The sender stays in this view until the lease that began at `stamp` is over.
    LeaseGrant { stamp: u64 },
    /// Asks for the entries after `op`.
    GetEntries { op: u64 },
    /// Votes for leaving the view. The sender stays in it until a quorum agrees.
    StartViewChange,
    /// The sender has entered this view, and waits for its log.
    DoViewChange(LogState),
    /// Carries the primary's log.
    StartView(LogState),
    /// Asks for a part of a checkpoint. Index 0 begins a transfer, whatever `op` is.
    GetChunk { op: u64, index: u64 },
    /// Answers `GetChunk`, or `GetEntries` if the entries are compacted.
    Chunk(Chunk),
    /// Asks the primary for the op that must be applied before a read.
    GetReadOp(RequestId),
    /// Answers `GetReadOp`.
    ReadOp { id: RequestId, op: u64 },
}

impl LogState {
    fn encode<'a>(&self, out: &'a mut Encoder) -> &'a mut Encoder {
        self.log.encode(out.number(self.log_view).number(self.commit))
    }

    fn decode(input: &mut Decoder) -> Self {
        Self { log_view: input.number(), commit: input.number(), log: Log::decode(input) }
    }
}

impl Message {
    pub fn frame(&self) -> Vec<u8> {
        let out = &mut Encoder::default();
        out.number(self.from).number(self.view);
        let out = match &self.body {
            Body::Request(entry) => entry.encode(out.number(0)),
            Body::Prepare(log) => log.encode(out.number(1)),
            Body::PrepareOk { op } => out.number(2).number(*op),
            Body::Commit { commit, last, stamp } => {
                out.number(3).number(*commit).number(*last).number(*stamp)
            }
            Body::LeaseGrant { stamp } => out.number(4).number(*stamp),
            Body::GetEntries { op } => out.number(5).number(*op),
            Body::StartViewChange => out.number(6),
            Body::DoViewChange(state) => state.encode(out.number(7)),
            Body::StartView(state) => state.encode(out.number(8)),
            Body::GetChunk { op, index } => out.number(9).number(*op).number(*index),
            Body::Chunk(Chunk { op, index, bytes }) => {
                out.number(10).number(*op).number(*index).bytes(bytes)
            }
            Body::GetReadOp(id) => id.encode(out.number(11)),
            Body::ReadOp { id, op } => id.encode(out.number(12)).number(*op),
        };
        out.frame()
    }

    pub fn decode(input: &mut Decoder) -> Self {
        let (from, view) = (input.number(), input.number());
        let body = match input.number() {
            0 => Body::Request(Entry::decode(input)),
            1 => Body::Prepare(Log::decode(input)),
            2 => Body::PrepareOk { op: input.number() },
            3 => {
                Body::Commit { commit: input.number(), last: input.number(), stamp: input.number() }
            }
            4 => Body::LeaseGrant { stamp: input.number() },
            5 => Body::GetEntries { op: input.number() },
            6 => Body::StartViewChange,
            7 => Body::DoViewChange(LogState::decode(input)),
            8 => Body::StartView(LogState::decode(input)),
            9 => Body::GetChunk { op: input.number(), index: input.number() },
            10 => Body::Chunk(Chunk {
                op: input.number(),
                index: input.number(),
                bytes: input.bytes(),
            }),
            11 => Body::GetReadOp(RequestId::decode(input)),
            12 => Body::ReadOp { id: RequestId::decode(input), op: input.number() },
            kind => panic!("unknown kind of message: {kind}"),
        };
        Self { from, view, body }
    }
}
