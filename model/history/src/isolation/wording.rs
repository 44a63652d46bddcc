//! Collects the sentences of an explanation, and the reads and writes that they rest on. A report
//! shows only these, and of a long list only the elements that matter.

use super::Step;
use super::explain::Explanation;
use super::lost_writes::KeyIndex;
use super::versions::{Write, accesses, answers};
use crate::anomaly::{Anomaly, Edge, Names};
use crate::history::History;
use crate::spec::workload::{Access, AnyWorkload};
use std::collections::{BTreeMap, BTreeSet};

/// A list up to this length is shown whole.
const SHORT_LIST: usize = 8;
/// Number of elements that are shown on each side of one that matters.
const CONTEXT: usize = 2;

/// An answered read.
#[derive(Clone, Copy)]
pub(super) struct ReadStep<'a> {
    pub reader: u32,
    /// The position in the transaction.
    pub position: u32,
    /// Whether the transaction has written the key before.
    pub follows_own_write: bool,
    pub answer: &'a [i64],
}

/// An explanation that is being written.
pub(super) struct Draft<'a> {
    history: &'a History<AnyWorkload>,
    names: &'a dyn Names,
    pub keys: &'a KeyIndex<'a>,
    pub sentences: Vec<String>,
    /// The steps as transaction and position. A read has the values that matter.
    steps: BTreeMap<(u32, u32), BTreeSet<i64>>,
    operations: BTreeSet<u32>,
    /// The transaction that reports mark as wrong.
    pub culprit: Option<u32>,
}

impl<'a> Draft<'a> {
    pub(super) fn new(
        history: &'a History<AnyWorkload>,
        names: &'a dyn Names,
        keys: &'a KeyIndex<'a>,
    ) -> Draft<'a> {
        Draft {
            history,
            names,
            keys,
            sentences: Vec::new(),
            steps: BTreeMap::new(),
            operations: BTreeSet::new(),
            culprit: None,
        }
    }

    fn accesses(&self, txn: u32) -> &'a [Access] {
        accesses(&self.history.operations[txn as usize])
    }

    fn key_of(&self, read: ReadStep<'_>) -> u64 {
        self.accesses(read.reader)[read.position as usize].key()
    }

    pub(super) fn is_listed(&self, txn: u32) -> bool {
        self.operations.contains(&txn)
    }

    /// Lists a transaction, and returns its name.
    pub(super) fn txn(&mut self, txn: u32) -> String {
        self.operations.insert(txn);
        self.names.operation(txn as usize)
    }

    /// Lists a write, and returns its value.
    pub(super) fn write(&mut self, write: Write) -> String {
        let Write { writer, key, value } = write;
        let is_it =
            |a: &Access| [Access::Write(key, value), Access::Append(key, value)].contains(a);
        let position = self.accesses(writer).iter().rposition(is_it).expect("one of its writes");
        self.steps.entry((writer, position as u32)).or_default();
        self.operations.insert(writer);
        self.names.value(value)
    }

    /// The writes of the same transaction that a read should find.
    pub(super) fn own_writes(&self, read: ReadStep<'_>) -> Vec<Write> {
        let key = self.key_of(read);
        let earlier = &self.accesses(read.reader)[..read.position as usize];
        let writes = earlier.iter().filter_map(|access| match *access {
            Access::Write(other, value) | Access::Append(other, value) if other == key => {
                Some(Write { writer: read.reader, key, value })
            }
            _ => None,
        });
        let mut writes: Vec<Write> = writes.collect();
        if !self.keys.is_list(key) {
            writes.drain(..writes.len().saturating_sub(1));
        }
        writes
    }

    /// Lists a read, and returns its result. A long list is shown around these values, and at its end
    /// if one of them is missing or none is given.
    pub(super) fn read(&mut self, read: ReadStep<'_>, values: &[i64]) -> String {
        for write in self.own_writes(read) {
            self.write(write);
        }
        let last = read.answer.last().filter(|_| values.is_empty());
        let values: BTreeSet<i64> = values.iter().chain(last).copied().collect();
        let text = self.result(self.key_of(read), read.answer, &values, ", ");
        self.steps.entry((read.reader, read.position)).or_default().extend(values);
        self.operations.insert(read.reader);
        text.unwrap_or_else(|| "nothing".to_owned())
    }

    /// `None` for an empty register.
    fn result(&self, key: u64, all: &[i64], values: &BTreeSet<i64>, gap: &str) -> Option<String> {
        if all.len() < 2 && !self.keys.is_list(key) {
            return all.first().map(|value| self.names.value(*value));
        }
        let mut counts: BTreeMap<i64, usize> = values.iter().map(|value| (*value, 0)).collect();
        // The first repetition of a value is enough.
        let mut places: BTreeSet<usize> = BTreeSet::new();
        for (index, value) in all.iter().enumerate() {
            if let Some(count) = counts.get_mut(value).filter(|count| **count < 2) {
                *count += 1;
                places.insert(index);
            }
        }
        if counts.values().any(|count| *count == 0) {
            places.insert(all.len().saturating_sub(1));
        }
        let mut words: Vec<String> = Vec::new();
        let mut is_skipping = false;
        for (index, value) in all.iter().enumerate() {
            let is_near =
                places.range(index.saturating_sub(CONTEXT)..=index + CONTEXT).next().is_some();
            let is_shown = all.len() <= SHORT_LIST || is_near;
            if is_shown {
                words.push(self.names.value(*value));
            } else if !is_skipping {
                words.push("...".to_owned());
            }
            is_skipping = !is_shown;
        }
        Some(format!("[{}]", words.join(gap)))
    }

    pub(super) fn verb(&self, key: u64) -> &'static str {
        if self.keys.is_list(key) { "appended" } else { "wrote" }
    }

    /// Lists a write, and returns `line 3 appended 5 to k1`.
    pub(super) fn describe_write(&mut self, write: Write) -> String {
        let (writer, value) = (self.txn(write.writer), self.write(write));
        format!("{writer} {} {value} to {}", self.verb(write.key), self.names.key(write.key))
    }

    /// Lists a read, and returns `line 3 read [5, 6] from k1`.
    pub(super) fn describe_read(&mut self, read: ReadStep<'_>, values: &[i64]) -> String {
        let (reader, result) = (self.txn(read.reader), self.read(read, values));
        format!("{reader} read {result} from {}", self.names.key(self.key_of(read)))
    }

    pub(super) fn add_unwritten(&mut self, read: ReadStep<'_>, value: i64) {
        let text = self.describe_read(read, &[value]);
        let value = self.names.value(value);
        self.sentences.push(format!("{text}, but {value} was never written there."));
    }

    /// Says that a final read lacks a write, although another one does not.
    pub(super) fn describe_stale_final_read(&mut self, write: Write, read: ReadStep<'_>) -> String {
        let written = self.describe_write(write);
        let found = self.describe_read(read, &[write.value]);
        self.culprit = Some(read.reader);
        format!("{written} and was acknowledged, but afterwards {found}, unlike other final reads.")
    }

    /// Says that a write is lost, because a final read lacks it.
    pub(super) fn describe_loss(&mut self, write: Write, read: ReadStep<'_>) -> String {
        let written = self.describe_write(write);
        let found = self.describe_read(read, &[write.value]);
        self.culprit = Some(read.reader);
        let mut sentence = format!(
            "{written} and was acknowledged, but the {} is lost: afterwards {found}",
            self.names.value(write.value)
        );
        let keys = self.keys;
        let older = read.answer.last().filter(|_| !keys.is_list(write.key));
        if let Some(&value) = older
            && let [writer] = keys.writers(write.key, value).collect::<Vec<u32>>()[..]
        {
            self.write(Write { writer, key: write.key, value });
            sentence += &format!(", the older value of {}", self.txn(writer));
        }
        sentence + "."
    }

    fn step(&self, (txn, position): (u32, u32), values: &BTreeSet<i64>) -> Step {
        let (operation, position) = (txn as usize, position as usize);
        let all = self.accesses(txn);
        let key = self.names.key(all[position].key());
        let text = match all[position] {
            Access::Write(_, value) => format!("w {key} {}", self.names.value(value)),
            Access::Append(_, value) => format!("append {key} {}", self.names.value(value)),
            Access::Read(number) => {
                let earlier = all[..position].iter().filter(|access| access.is_read()).count();
                let answer = &answers(&self.history.operations[operation])[earlier];
                let result = self.result(number, answer, values, " ");
                format!("r {key} {}", result.as_deref().unwrap_or("nil"))
            }
        };
        Step { operation, position, text }
    }

    pub(super) fn finish(self, name: &'static str, cycle: Vec<Edge>) -> Explanation {
        let others = self.operations.iter().filter(|txn| Some(**txn) != self.culprit);
        let operations = others.chain(&self.culprit).map(|txn| *txn as usize).collect();
        let steps = self.steps.iter().map(|(step, values)| self.step(*step, values)).collect();
        let mut anomaly = Anomaly::new(name, rule(name), String::new(), operations);
        anomaly.sentences = self.sentences;
        anomaly.cycle = cycle;
        Explanation { anomaly, steps }
    }
}

fn rule(name: &str) -> &'static str {
    match name {
        "G1a" | "G1b" => {
            "a transaction reads only final writes of committed transactions (Adya 1999)"
        }
        "internal" => "a transaction sees its own earlier writes, and not its later ones",
        "garbage read" => "a read returns only values that were written",
        "duplicate read" | "incompatible order" => {
            "each append takes effect once, at the end of its list, and stays there"
        }
        "G0" => "the writes of two transactions have the same order in all keys (Adya 1999)",
        "G1c" | "G1c-process" => "no transaction depends on one that depends on it (Adya 1999)",
        "fractured read" => "a transaction sees all writes of another or none of them",
        "causality violation" => {
            "a transaction follows all that precedes it through reads and sessions"
        }
        "lost update" => {
            "of two transactions that read and change one version, at most one commits"
        }
        "G-single" | "G-nonadjacent" => {
            "each transaction reads one snapshot of a single order of commits"
        }
        "G2-item" => "some serial order of the transactions explains every read (Adya 1999)",
        _ if name == "session violation" || name.ends_with("-process") => {
            "a transaction follows the earlier transactions of its client"
        }
        _ => "a transaction follows all transactions that ended before it began",
    }
}
