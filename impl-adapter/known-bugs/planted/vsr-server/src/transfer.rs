//! State transfer: a replica that is too far behind fetches a checkpoint, one chunk at a time.
//! Checkpoints have only committed state, so a transfer does not depend on the view.

use crate::bugs::Bug;
use crate::checkpoint::Checkpoint;
use crate::message::{Body, Chunk};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Number of chunks in each checkpoint.
const CHUNKS: u64 = 4;
const CHUNK_TIMEOUT: Duration = Duration::from_millis(700);

/// The checkpoint that each peer is fetching. It stays available when a newer one is saved.
#[derive(Default)]
pub struct Uploads(BTreeMap<u64, Checkpoint>);

impl Uploads {
    /// Returns the requested chunk, or the first one of `newest` if the transfer is unknown.
    pub fn chunk(&mut self, peer: u64, op: u64, mut index: u64, newest: &Checkpoint) -> Chunk {
        if index == 0 || self.0.get(&peer).is_none_or(|upload| upload.op != op) {
            self.0.insert(peer, newest.clone());
            index = 0;
        }
        let upload = &self.0[&peer];
        let frame =
            if Bug::CHUNKS_OF_TWO_CHECKPOINTS.is_on() { &newest.frame } else { &upload.frame };
        let offset = |index: u64| frame.len() * index as usize / CHUNKS as usize;
        Chunk { op: upload.op, index, bytes: frame[offset(index)..offset(index + 1)].to_vec() }
    }
}

struct PartialCheckpoint {
    source: u64,
    op: u64,
    next_index: u64,
    bytes: Vec<u8>,
    deadline: Instant,
}

#[derive(Default)]
pub struct Download(Option<PartialCheckpoint>);

pub enum Progress {
    Ignored,
    /// Send this request to the source.
    Incomplete(Body),
    Complete(Checkpoint),
}

impl Download {
    pub fn is_active(&self) -> bool {
        self.0.is_some()
    }

    /// Abandons a transfer whose source does not answer, so that another one can begin.
    pub fn expire(&mut self, now: Instant) {
        if !Bug::STALLED_TRANSFER_KEPT.is_on() {
            self.0.take_if(|partial| now >= partial.deadline);
        }
    }

    pub fn receive(&mut self, source: u64, chunk: Chunk, now: Instant) -> Progress {
        let Chunk { op, index, bytes } = chunk;
        if index == 0 && self.0.is_none() {
            self.0 = Some(PartialCheckpoint {
                source,
                op,
                next_index: 0,
                bytes: Vec::new(),
                deadline: now,
            });
        }
        let is_next = |partial: &mut PartialCheckpoint| {
            (partial.source, partial.op, partial.next_index) == (source, op, index)
        };
        let Some(mut partial) = self.0.take_if(is_next) else { return Progress::Ignored };
        partial.bytes.extend(bytes);
        partial.next_index += 1;
        partial.deadline = now + CHUNK_TIMEOUT;
        if partial.next_index == CHUNKS {
            return Progress::Complete(Checkpoint { op, frame: Arc::new(partial.bytes) });
        }
        self.0 = Some(partial);
        Progress::Incomplete(Body::GetChunk { op, index: index + 1 })
    }
}
