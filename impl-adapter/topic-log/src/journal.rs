//! The durable log of a replica. It is written to append-only files, as records with a length and a
//! checksum.
//!
//! A power loss can tear the last record. Since a file cannot be truncated, writing continues in the
//! next one: `t1/0`, `t1/0.1`.

use schism::{ClientId, Io, Node, RequestId};
use schism_history::internal::hasher::StableHasher;
use std::hash::Hasher;

/// A record of a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Record {
    /// The epoch of the leader that appended it.
    pub(crate) epoch: u64,
    /// The request that produced it.
    pub(crate) request: RequestId,
    /// The content.
    pub(crate) value: u64,
}

/// The log of a replica, and the file that continues it.
#[derive(Debug)]
pub(crate) struct Journal {
    name: String,
    epoch: u64,
    records: Vec<Record>,
}

/// The kinds of changes, each with the numbers that follow.
const EPOCH: u64 = 1;
const RECORD: u64 = 2;
const TRUNCATED: u64 = 3;

/// Size of a checksum and of a number.
const WORD: usize = 8;

impl Journal {
    /// Recovers the log from the disk. Then syncs it, since others may rely on what it contains.
    pub(crate) fn open<N: Node>(partition: &str, io: &mut Io<N>) -> Journal {
        let mut journal = Journal { name: partition.to_owned(), epoch: 0, records: Vec::new() };
        for number in 1.. {
            let is_whole = journal.recover(io.disk().read(&journal.name));
            io.disk().sync(&journal.name);
            if is_whole {
                break;
            }
            journal.name = format!("{partition}.{number}");
        }
        journal
    }

    /// The records, oldest first.
    pub(crate) fn records(&self) -> &[Record] {
        &self.records
    }

    /// The offset after the last record.
    pub(crate) fn end(&self) -> u64 {
        self.records.len() as u64
    }

    /// The latest epoch that the replica has been in.
    pub(crate) const fn epoch(&self) -> u64 {
        self.epoch
    }

    /// The epoch of the record before this offset; 0 if there is none.
    pub(crate) fn epoch_before(&self, offset: u64) -> u64 {
        let last = offset.checked_sub(1).and_then(|last| self.records.get(last as usize));
        last.map_or(0, |record| record.epoch)
    }

    pub(crate) fn set_epoch<N: Node>(&mut self, epoch: u64, io: &mut Io<N>) {
        self.epoch = epoch;
        self.write(&[EPOCH, epoch], io);
        self.sync(io);
    }

    /// Appends records without a sync.
    pub(crate) fn append<N: Node>(&mut self, records: &[Record], io: &mut Io<N>) {
        for record in records {
            let Record { epoch, request, value } = *record;
            let request = [request.client.0, request.number].map(u64::from);
            self.write(&[RECORD, epoch, request[0], request[1], value], io);
        }
        self.records.extend_from_slice(records);
    }

    /// Removes all records from this offset on.
    pub(crate) fn truncate<N: Node>(&mut self, end: u64, io: &mut Io<N>) {
        if end < self.end() {
            self.records.truncate(end as usize);
            self.write(&[TRUNCATED, end], io);
            self.sync(io);
        }
    }

    /// Makes everything durable that was written.
    pub(crate) fn sync<N: Node>(&self, io: &mut Io<N>) {
        io.disk().sync(&self.name);
    }

    fn write<N: Node>(&self, numbers: &[u64], io: &mut Io<N>) {
        let content: Vec<u8> = numbers.iter().flat_map(|number| number.to_le_bytes()).collect();
        io.disk().append(&self.name, &[&checksum(&content).to_le_bytes(), &content[..]].concat());
    }

    /// Applies all whole changes in a file. Returns whether nothing follows them.
    fn recover(&mut self, mut bytes: &[u8]) -> bool {
        while let Some(length) = self.recover_change(bytes) {
            bytes = &bytes[length..];
        }
        bytes.is_empty()
    }

    /// Applies the first change and returns its length; `None` if it is torn or missing.
    fn recover_change(&mut self, bytes: &[u8]) -> Option<usize> {
        let word = |at: usize| {
            let bytes = bytes.get(at * WORD..(at + 1) * WORD)?;
            Some(u64::from_le_bytes(bytes.try_into().ok()?))
        };
        let kind = word(1)?;
        let words = if kind == RECORD { 6 } else { 3 };
        if checksum(bytes.get(WORD..words * WORD)?) != word(0)? {
            return None;
        }
        match kind {
            EPOCH => self.epoch = word(2)?,
            TRUNCATED => self.records.truncate(word(2)? as usize),
            _ => {
                let request =
                    RequestId { client: ClientId(word(3)? as u32), number: word(4)? as u32 };
                self.records.push(Record { epoch: word(2)?, request, value: word(5)? });
            }
        }
        Some(words * WORD)
    }
}

fn checksum(content: &[u8]) -> u64 {
    let mut hasher = StableHasher::new(0x70b1c);
    hasher.write(content);
    hasher.finish()
}
