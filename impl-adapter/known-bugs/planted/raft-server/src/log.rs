//! Entries, and the part of the log that is not compacted.

use crate::codec::{Reader, Writer};

/// A write. `serial` is the boot number of the session's node and a counter; it grows within a
/// session.
#[derive(Clone)]
pub struct Put {
    pub session: u64,
    pub serial: (u64, u64),
    pub key: Vec<u8>,
    pub value: Vec<u8>,
}

impl Put {
    pub fn write(&self, out: &mut Writer) {
        out.numbers(&[self.session, self.serial.0, self.serial.1])
            .bytes(&self.key)
            .bytes(&self.value);
    }

    pub fn read(from: &mut Reader) -> Put {
        Put {
            session: from.number(),
            serial: (from.number(), from.number()),
            key: from.bytes(),
            value: from.bytes(),
        }
    }
}

/// The first entry of a leader has no write.
#[derive(Clone)]
pub struct Entry {
    pub term: u64,
    pub put: Option<Put>,
}

impl Entry {
    pub fn write(&self, out: &mut Writer) {
        out.numbers(&[self.term, self.put.is_some().into()]);
        if let Some(put) = &self.put {
            put.write(out);
        }
    }

    pub fn read(from: &mut Reader) -> Entry {
        Entry { term: from.number(), put: (from.number() == 1).then(|| Put::read(from)) }
    }
}

/// The entries after the index `base`.
#[derive(Default)]
pub struct Log {
    pub base: u64,
    pub base_term: u64,
    entries: Vec<Entry>,
}

impl Log {
    pub fn starting_after(base: u64, base_term: u64) -> Log {
        Log { base, base_term, entries: Vec::new() }
    }

    pub fn last_index(&self) -> u64 {
        self.base + self.entries.len() as u64
    }

    pub fn last_term(&self) -> u64 {
        self.entries.last().map_or(self.base_term, |entry| entry.term)
    }

    pub fn term_at(&self, index: u64) -> Option<u64> {
        match index.checked_sub(self.base)? {
            0 => Some(self.base_term),
            offset => self.entries.get(offset as usize - 1).map(|entry| entry.term),
        }
    }

    pub fn after(&self, index: u64) -> &[Entry] {
        &self.entries[(index - self.base) as usize..]
    }

    /// Puts the entry at this index, and drops all later ones.
    pub fn set(&mut self, index: u64, entry: Entry) {
        let last = self.last_index();
        assert!(
            self.base < index && index <= last + 1,
            "gap in the log: entry {index} follows {last}"
        );
        self.entries.truncate((index - self.base - 1) as usize);
        self.entries.push(entry);
    }

    /// Drops the entries up to this index.
    pub fn compact(&mut self, index: u64) {
        if let Some(term) = self.term_at(index) {
            self.entries.drain(..(index - self.base) as usize);
            (self.base, self.base_term) = (index, term);
        }
    }
}
