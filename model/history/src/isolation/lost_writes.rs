//! Finds acknowledged writes that the final reads lack. Most isolation levels allow that, because
//! they let a reader come before the writer.
//!
//! The final reads of a run are those of the checker after all faults. In a file without such reads,
//! the final read of a key is the one that began last.

use super::versions::{Versions, Write, accesses, answers, describe_ill_formed, is_well_formed};
use super::wording::{Draft, ReadStep};
use crate::anomaly::{Finding, Names, join_some};
use crate::history::{History, Operation, Outcome};
use crate::internal::failure_name::{LOST_APPEND, LOST_TRANSACTION_WRITE, STALE_READ};
use crate::numbers::format_count;
use crate::spec::workload::{Access, AnyWorkload};
use std::collections::{BTreeMap, BTreeSet};

const RULE: &str = "every acknowledged write is found after all faults, unless it was overwritten";

/// Checks that the final reads show every acknowledged append, and no register value that an
/// acknowledged write had replaced. The result is unknown if a written key has no final read.
#[must_use]
pub fn check_writes_kept(history: &History<AnyWorkload>, names: &dyn Names) -> Finding {
    if let Some(txn) = history.operations.iter().position(|operation| !is_well_formed(operation)) {
        return Finding::Unknown(describe_ill_formed(names, txn));
    }
    let keys = KeyIndex::new(history);
    let mut draft = Draft::new(history, names, &keys);
    if let Some((read, value)) = keys.find_unwritten() {
        draft.add_unwritten(read, value);
        return Finding::Violated(draft.finish("garbage read", Vec::new()).anomaly);
    }
    let losses = keys.losses();
    let lost = losses.iter().find(|(write, _)| keys.is_missing_everywhere(*write));
    if let Some(&(write, read)) = lost.or(losses.first()) {
        let sentence = if lost.is_some() {
            draft.describe_loss(write, read)
        } else {
            draft.describe_stale_final_read(write, read)
        };
        draft.sentences.push(sentence);
        if losses.len() > 1 {
            let count = format_count(losses.len() as u64, "acknowledged write");
            draft.sentences.push(format!("In all, the final reads lack {count}."));
        }
        let name = match lost {
            None => STALE_READ,
            Some(_) if keys.is_list(write.key) => LOST_APPEND,
            Some(_) => LOST_TRANSACTION_WRITE,
        };
        let mut anomaly = draft.finish(name, Vec::new()).anomaly;
        anomaly.rule = RULE;
        return Finding::Violated(anomaly);
    }
    keys.find_unread().map_or(Finding::Holds, |write| {
        let (key, writer) = (names.key(write.key), names.operation(write.writer as usize));
        Finding::Unknown(format!("{writer} changed {key}, and no final read of {key} followed"))
    })
}

/// A sentence about acknowledged writes that the final reads lack, if there are any.
#[must_use]
pub fn hint_at_lost_writes(history: &History<AnyWorkload>, names: &dyn Names) -> Option<String> {
    let losses = KeyIndex::new(history).losses();
    let &(write, read) = losses.first()?;
    let writers: BTreeSet<u32> = losses.iter().map(|(write, _)| write.writer).collect();
    Some(format!(
        "{} may be lost: {} read {} after {} had committed {} there, and missed it.",
        format_count(writers.len() as u64, "acknowledged commit"),
        names.operation(read.reader as usize),
        names.key(write.key),
        names.operation(write.writer as usize),
        names.value(write.value),
    ))
}

pub(super) fn describe_unread_keys(versions: &Versions<'_>) -> Option<String> {
    let keys = &versions.unread_keys;
    let names = join_some(keys.iter().map(|key| versions.names.key(*key)));
    let noun = if keys.len() == 1 { "key" } else { "keys" };
    (!keys.is_empty()).then(|| format!("Written but never read: the {noun} {names}."))
}

#[derive(Default)]
struct KeyHistory<'a> {
    reads: Vec<ReadStep<'a>>,
    /// Each write as its value and its transaction; sorted.
    writes: Vec<(i64, u32)>,
    is_list: bool,
}

/// The answered reads and the writes of each key.
pub(super) struct KeyIndex<'a> {
    operations: &'a [Operation<AnyWorkload>],
    keys: BTreeMap<u64, KeyHistory<'a>>,
    /// Whether the checker itself sent the final reads.
    is_run: bool,
}

impl<'a> KeyIndex<'a> {
    pub(super) fn new(history: &'a History<AnyWorkload>) -> KeyIndex<'a> {
        let operations = &history.operations[..];
        let mut keys = BTreeMap::<u64, KeyHistory<'a>>::new();
        for (txn, operation) in (0..).zip(operations) {
            let mut answers = answers(operation).iter();
            for (position, access) in (0..).zip(accesses(operation)) {
                let key = keys.entry(access.key()).or_default();
                if let Access::Write(_, value) | Access::Append(_, value) = *access {
                    key.is_list |= matches!(access, Access::Append(..));
                    key.writes.push((value, txn));
                } else if let Some(answer) = answers.next() {
                    let follows_own_write = key.writes.last().is_some_and(|write| write.1 == txn);
                    key.reads.push(ReadStep { reader: txn, position, follows_own_write, answer });
                }
            }
        }
        let has_lists = keys.values().any(|key| key.is_list);
        for key in keys.values_mut() {
            key.writes.sort_unstable();
            key.is_list |= has_lists && key.writes.is_empty();
        }
        let is_run = operations.iter().any(|txn| txn.is_probe() || txn.step.is_some());
        KeyIndex { operations, keys, is_run }
    }

    pub(super) fn is_list(&self, key: u64) -> bool {
        self.keys[&key].is_list
    }

    /// The reads of a key, in the order of the history.
    pub(super) fn reads(&self, key: u64) -> &[ReadStep<'a>] {
        &self.keys[&key].reads
    }

    /// The reads of a key by one transaction.
    pub(super) fn reads_by(&self, key: u64, reader: u32) -> &[ReadStep<'a>] {
        let all = self.reads(key);
        let rest = &all[all.partition_point(|read| read.reader < reader)..];
        &rest[..rest.partition_point(|read| read.reader == reader)]
    }

    /// The transactions that wrote a value to a key, even if they were aborted.
    pub(super) fn writers(&self, key: u64, value: i64) -> impl Iterator<Item = u32> {
        let writes = &self.keys[&key].writes;
        let rest = &writes[writes.partition_point(|write| write.0 < value)..];
        rest.iter().take_while(move |write| write.0 == value).map(|write| write.1)
    }

    fn txn(&self, txn: u32) -> &Operation<AnyWorkload> {
        &self.operations[txn as usize]
    }

    fn acknowledged(&self, key: u64) -> impl Iterator<Item = Write> {
        let writes = self.keys[&key].writes.iter();
        let writes = writes.map(move |&(value, writer)| Write { writer, key, value });
        writes.filter(|write| matches!(self.txn(write.writer).outcome, Outcome::Ok(_)))
    }

    fn final_reads(&self, key: u64) -> Vec<ReadStep<'a>> {
        let reads = self.reads(key).iter().filter(|r| self.is_list(key) || !r.follows_own_write);
        if self.is_run {
            reads.filter(|read| self.txn(read.reader).is_probe()).copied().collect()
        } else {
            reads
                .max_by_key(|read| self.txn(read.reader).invoked.order)
                .copied()
                .into_iter()
                .collect()
        }
    }

    /// Whether a write was acknowledged before a read began.
    fn is_due(&self, write: Write, read: ReadStep<'_>) -> bool {
        let writer = self.txn(write.writer);
        matches!(writer.outcome, Outcome::Ok(_)) && writer.is_known_before(self.txn(read.reader))
    }

    /// A test of whether a read lacks a write that had ended before it began.
    fn lacks(&self, key: u64, read: ReadStep<'a>) -> impl Fn(Write) -> bool {
        let mut elements = read.answer.to_vec();
        elements.sort_unstable();
        // The latest moment at which the value in a register can have been written.
        let sources = read.answer.last().into_iter().flat_map(|value| self.writers(key, *value));
        let written = sources.filter_map(|source| match self.txn(source).outcome {
            Outcome::Ok(_) => Some(self.txn(source).completed.order),
            Outcome::Unknown => Some(u64::MAX),
            Outcome::Refused => None,
        });
        let written = written.max().filter(|_| !self.is_list(key));
        move |write| {
            self.is_due(write, read)
                && elements.binary_search(&write.value).is_err()
                && written.is_none_or(|written| written < self.txn(write.writer).invoked.order)
        }
    }

    fn is_missing_everywhere(&self, write: Write) -> bool {
        self.final_reads(write.key).into_iter().all(|read| self.lacks(write.key, read)(write))
    }

    /// Each write that a final read lacks, with one such read; in the order of the history.
    fn losses(&self) -> Vec<(Write, ReadStep<'a>)> {
        let mut losses = BTreeMap::new();
        for &key in self.keys.keys() {
            for read in self.final_reads(key) {
                let lacks = self.lacks(key, read);
                for write in self.acknowledged(key).filter(|write| lacks(*write)) {
                    losses.entry(write).or_insert(read);
                }
            }
        }
        losses.into_iter().collect()
    }

    /// A final read that lacks this write, if all do, and whether the read is more than stale: it
    /// came after all faults, or it shows an append that began after the write had ended.
    /// `older` is a value of the register that is known to be older than the write.
    pub(super) fn find_loss(
        &self,
        write: Write,
        older: Option<i64>,
    ) -> Option<(ReadStep<'a>, bool)> {
        let reads = self.final_reads(write.key);
        let &read = reads.first()?;
        let is_shown_later = self.reads(write.key).iter().any(|other| {
            !self.txn(other.reader).is_known_before(self.txn(read.reader))
                && other.answer.contains(&write.value)
        });
        let lacks = |read: &ReadStep<'a>| {
            let is_older = older.is_some_and(|older| read.answer == [older]);
            self.lacks(write.key, *read)(write) || (is_older && self.is_due(write, *read))
        };
        if is_shown_later || !reads.iter().all(lacks) {
            return None;
        }
        let is_later = |other: u32| self.txn(write.writer).precedes(self.txn(other));
        let has_moved_on = self.is_list(write.key)
            && read.answer.iter().any(|value| {
                let mut writers = self.writers(write.key, *value).peekable();
                writers.peek().is_some()
                    && writers.all(|other| other != read.reader && is_later(other))
            });
        Some((read, self.is_run || has_moved_on))
    }

    fn find_unwritten(&self) -> Option<(ReadStep<'a>, i64)> {
        self.keys.iter().find_map(|(&key, history)| {
            history.reads.iter().find_map(|read| {
                let is_unwritten = |value: &&i64| self.writers(key, **value).next().is_none();
                Some((*read, *read.answer.iter().find(is_unwritten)?))
            })
        })
    }

    /// An acknowledged write of a client that no final read followed.
    fn find_unread(&self) -> Option<Write> {
        self.keys.keys().find_map(|&key| {
            let reads = self.final_reads(key);
            self.acknowledged(key).find(|write| {
                let writer = self.txn(write.writer);
                let covers = |read: &ReadStep<'_>| {
                    self.is_run
                        || writer.is_known_before(self.txn(read.reader))
                        || (read.reader != write.writer && read.answer.contains(&write.value))
                };
                !writer.is_probe() && !reads.iter().any(covers)
            })
        })
    }
}
