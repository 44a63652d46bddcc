//! The part of the replicated log that a replica keeps in memory. An *op* is the position of an
//! entry in the log, counted from 1.

use crate::bugs::Bug;
use crate::codec::{Decoder, Encoder};

/// Limit on the bytes of keys and values in a batch that has more than one entry.
const BATCH_BYTES: usize = 512;

/// Identifies a request of one node. A later request has a greater id, also after a restart.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestId {
    pub boot: u64,
    pub serial: u64,
}

impl RequestId {
    pub fn encode(self, out: &mut Encoder) -> &mut Encoder {
        out.number(self.boot).number(self.serial)
    }

    pub fn decode(input: &mut Decoder) -> Self {
        Self { boot: input.number(), serial: input.number() }
    }
}

/// A write. Its session has at most one write under way.
#[derive(Clone)]
pub struct Entry {
    pub session: u64,
    pub id: RequestId,
    pub key: Vec<u8>,
    pub value: Vec<u8>,
}

impl Entry {
    pub fn encode<'a>(&self, out: &'a mut Encoder) -> &'a mut Encoder {
        self.id.encode(out.number(self.session)).bytes(&self.key).bytes(&self.value)
    }

    pub fn decode(input: &mut Decoder) -> Self {
        let (session, id) = (input.number(), RequestId::decode(input));
        Self { session, id, key: input.bytes(), value: input.bytes() }
    }
}

/// Consecutive entries. The first one has the op `base + 1`.
#[derive(Clone)]
pub struct Log {
    pub base: u64,
    pub entries: Vec<Entry>,
}

impl Log {
    pub fn empty(base: u64) -> Self {
        Self { base, entries: Vec::new() }
    }

    pub fn last(&self) -> u64 {
        self.base + self.entries.len() as u64
    }

    /// The entries after `op`. Panics if `op` is below the base.
    pub fn after(&self, op: u64) -> &[Entry] {
        let skipped = op.checked_sub(self.base).expect("the log reaches back to the op");
        self.entries.get(skipped as usize..).unwrap_or_default()
    }

    pub fn suffix(&self, op: u64) -> Log {
        Log { base: op, entries: self.after(op).to_vec() }
    }

    /// The entries after `op` that fit into one message.
    pub fn batch(&self, op: u64) -> Log {
        let (mut batch, mut bytes) = (Log::empty(op), 0);
        for entry in self.after(op) {
            bytes += entry.key.len() + entry.value.len();
            let is_required = batch.entries.is_empty() && !Bug::LARGE_ENTRY_NEVER_RESENT.is_on();
            if bytes > BATCH_BYTES && !is_required {
                break;
            }
            batch.entries.push(entry.clone());
        }
        batch
    }

    /// Replaces all entries after the base of `suffix`.
    pub fn splice(&mut self, suffix: Log) {
        assert!((self.base..=self.last()).contains(&suffix.base), "the log would have a gap");
        self.entries.truncate((suffix.base - self.base) as usize);
        self.entries.extend(suffix.entries);
    }

    /// Drops the entries up to `op`, which can be beyond the end.
    pub fn compact(&mut self, op: u64) {
        if op > self.base {
            *self = self.suffix(op);
        }
    }

    pub fn encode<'a>(&self, out: &'a mut Encoder) -> &'a mut Encoder {
        out.number(self.base).number(self.entries.len() as u64);
        self.entries.iter().fold(out, |out, entry| entry.encode(out))
    }

    pub fn decode(input: &mut Decoder) -> Self {
        let (base, count) = (input.number(), input.number());
        Self { base, entries: (0..count).map(|_| Entry::decode(input)).collect() }
    }
}
