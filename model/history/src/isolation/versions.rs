//! Finds the write that each read returned, and the order of writes that reads of lists reveal.
//! Anomalies that need no graph are found on the way.
//!
//! A transaction is known by its index in the history. One with an unknown outcome counts as
//! committed only if one of its writes was read: leaving out the others removes only constraints.

use super::explain::list_text;
use super::graph::{Groups, NONE};
use crate::anomaly::{Anomaly, Names};
use crate::history::{History, Operation, Outcome};
use crate::spec::workload::{Access, AnyWorkload, Op, Ret};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;

/// The state of a key after a write.
#[derive(Clone, Copy)]
pub(super) struct Version {
    /// [`NONE`] for the initial state.
    pub writer: u32,
    /// An index into [`Versions::keys`].
    pub key: u32,
    pub value: i64,
    /// The version that a reader of this version wrote to the same key, or [`NONE`].
    pub update: u32,
}

/// The versions of a key: the initial one, those in a known order, then the *unordered* ones. All
/// writes of a register are unordered, and so are appends that no read shows.
pub(super) struct Key {
    pub name: u64,
    pub is_list: bool,
    pub initial: u32,
    pub unordered: Range<u32>,
}

/// A read of a version that the reader did not write itself.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Read {
    pub reader: u32,
    pub version: u32,
}

pub(super) struct Versions<'a> {
    pub history: &'a History<AnyWorkload>,
    pub names: &'a dyn Names,
    pub keys: Vec<Key>,
    pub all: Vec<Version>,
    /// In the order of their keys.
    pub reads: Vec<Read>,
    pub is_committed: Vec<bool>,
    /// False for a file that records only sessions, so that all its transactions overlap.
    pub has_real_time: bool,
    /// The first impossible read. If there is one, the other fields are incomplete.
    pub anomaly: Option<Box<Anomaly>>,
    /// Two reads of one version, each with the version that its transaction wrote.
    pub lost_update: Option<[(Read, u32); 2]>,
    /// The reason why a part of the history was left out.
    pub doubt: Option<String>,
    allows_dirty_reads: bool,
}

/// An access: its transaction, its position there, and the number of reads before it.
type Location = (u32, u32, u32);

struct KeyWrite {
    writer: u32,
    value: i64,
    is_refused: bool,
    /// Whether the transaction did not write the key again.
    is_final: bool,
    version: u32,
}

struct KeyRead<'a> {
    reader: u32,
    answer: &'a [i64],
    /// The part of the answer that must come from other transactions.
    foreign: Cow<'a, [i64]>,
    /// The earlier writes of the same transaction, as indices into [`KeyAccesses::writes`].
    own: Range<usize>,
    /// The final write of the same transaction.
    update: Option<usize>,
}

/// The accesses to one key, in the order of the history.
#[derive(Default)]
struct KeyAccesses<'a> {
    name: u64,
    is_list: bool,
    is_register: bool,
    writes: Vec<KeyWrite>,
    reads: Vec<KeyRead<'a>>,
    /// Each write as its value, whether it was refused, and its index; sorted.
    by_value: Vec<(i64, bool, usize)>,
}

enum Problem {
    Anomaly(Box<Anomaly>),
    Doubt(String),
}

fn accesses(operation: &Operation<AnyWorkload>) -> &[Access] {
    if let Op::Txn(accesses) = &operation.op { accesses } else { &[] }
}

fn is_well_formed(operation: &Operation<AnyWorkload>) -> bool {
    let reads = accesses(operation).iter().filter(|access| access.is_read()).count();
    match (&operation.op, &operation.outcome) {
        (Op::Txn(_), Outcome::Ok(Ret::Reads(answers))) => answers.len() == reads,
        (Op::Txn(_), Outcome::Ok(answer)) => reads == 0 && *answer == Ret::Done,
        (op, _) => matches!(op, Op::Txn(_)),
    }
}

fn group_by_key(operations: &[Operation<AnyWorkload>], highest_key: u64) -> Groups<Location> {
    let is_dense = highest_key < 4 * operations.len() as u64;
    let mut numbers = BTreeMap::new();
    if !is_dense {
        for access in operations.iter().flat_map(accesses) {
            let next = numbers.len() as u32;
            numbers.entry(access.key()).or_insert(next);
        }
    }
    Groups::collect(if is_dense { highest_key as usize + 1 } else { numbers.len() }, |groups| {
        for (txn, operation) in (0..).zip(operations) {
            let mut reads = 0;
            for (position, access) in (0..).zip(accesses(operation)) {
                let group = if is_dense { access.key() as u32 } else { numbers[&access.key()] };
                groups.add(group, (txn, position, reads));
                reads += u32::from(access.is_read());
            }
        }
    })
}

impl<'a> KeyAccesses<'a> {
    fn load(&mut self, history: &'a History<AnyWorkload>, locations: &[Location]) {
        self.writes.clear();
        self.reads.clear();
        (self.is_list, self.is_register) = (false, false);
        for locations in locations.chunk_by(|a, b| a.0 == b.0) {
            let (first_write, first_read) = (self.writes.len(), self.reads.len());
            for &(txn, position, reads) in locations {
                let operation = &history.operations[txn as usize];
                let access = accesses(operation)[position as usize];
                self.name = access.key();
                self.is_list |= matches!(access, Access::Append(..));
                self.is_register |= matches!(access, Access::Write(..));
                if let Access::Write(_, value) | Access::Append(_, value) = access {
                    let is_refused = matches!(operation.outcome, Outcome::Refused);
                    self.writes.push(KeyWrite {
                        writer: txn,
                        value,
                        is_refused,
                        is_final: false,
                        version: NONE,
                    });
                } else if let Outcome::Ok(Ret::Reads(answers)) = &operation.outcome {
                    let answer = &answers[reads as usize][..];
                    let (foreign, own) = (answer.into(), first_write..self.writes.len());
                    self.reads.push(KeyRead { reader: txn, answer, foreign, own, update: None });
                }
            }
            if let Some(last) = (first_write..self.writes.len()).next_back() {
                self.writes[last].is_final = true;
                self.reads[first_read..].iter_mut().for_each(|read| read.update = Some(last));
            }
        }
        self.by_value.clear();
        self.by_value
            .extend(self.writes.iter().enumerate().map(|(i, w)| (w.value, w.is_refused, i)));
        self.by_value.sort_unstable();
    }
}

impl<'a> Versions<'a> {
    /// If `allows_dirty_reads` is set, reads only reveal the order of acknowledged appends.
    pub(super) fn new(
        history: &'a History<AnyWorkload>,
        names: &'a dyn Names,
        allows_dirty_reads: bool,
    ) -> Versions<'a> {
        let mut versions = Versions {
            history,
            names,
            keys: Vec::new(),
            all: Vec::new(),
            reads: Vec::new(),
            is_committed: vec![false; history.operations.len()],
            has_real_time: false,
            anomaly: None,
            lost_update: None,
            doubt: None,
            allows_dirty_reads,
        };
        let (mut highest_key, mut first_end, mut last_start) = (0, u64::MAX, 0);
        for (txn, operation) in history.operations.iter().enumerate() {
            if !is_well_formed(operation) {
                let name = names.operation(txn);
                versions.doubt =
                    Some(format!("{name} is not a transaction with one result for each read"));
                return versions;
            }
            highest_key = accesses(operation).iter().fold(highest_key, |key, a| key.max(a.key()));
            last_start = last_start.max(operation.invoked.order);
            if matches!(operation.outcome, Outcome::Ok(_)) {
                versions.is_committed[txn] = true;
                first_end = first_end.min(operation.completed.order);
            }
        }
        let has_schedule = history.operations.first().is_some_and(|first| first.step.is_some());
        versions.has_real_time = has_schedule || first_end < last_start;
        let groups = group_by_key(&history.operations, highest_key);
        let mut key = KeyAccesses::default();
        for locations in (0..groups.count()).map(|g| groups.of(g)).filter(|all| !all.is_empty()) {
            key.load(history, locations);
            let initial = versions.all.len();
            match versions.add_key(&mut key) {
                Ok(()) => {}
                Err(Problem::Doubt(doubt)) => {
                    versions.all.truncate(initial);
                    versions.doubt.get_or_insert(doubt);
                }
                Err(Problem::Anomaly(anomaly)) => {
                    versions.anomaly = Some(anomaly);
                    break;
                }
            }
        }
        versions
    }

    pub(super) fn writer(&self, version: u32) -> u32 {
        self.all[version as usize].writer
    }

    pub(super) fn key(&self, version: u32) -> &Key {
        &self.keys[self.all[version as usize].key as usize]
    }

    pub(super) fn name(&self, txn: u32) -> String {
        self.names.operation(txn as usize)
    }

    /// The unordered versions of a key whose writers committed.
    pub(super) fn unordered(&self, key: &Key) -> impl Iterator<Item = u32> {
        key.unordered.clone().filter(|version| self.is_committed[self.writer(*version) as usize])
    }

    /// The versions that each transaction read, in the order of their keys.
    pub(super) fn by_reader(&self) -> Groups<u32> {
        Groups::collect(self.is_committed.len(), |groups| {
            self.reads.iter().for_each(|read| groups.add(read.reader, read.version));
        })
    }

    /// The versions that each transaction wrote, in ascending order.
    pub(super) fn by_writer(&self) -> Groups<u32> {
        Groups::collect(self.is_committed.len(), |groups| {
            let written = (0..).zip(&self.all).filter(|(_, version)| version.writer != NONE);
            written.for_each(|(index, version)| groups.add(version.writer, index));
        })
    }

    /// The transactions that read each version.
    pub(super) fn readers(&self) -> Groups<u32> {
        Groups::collect(self.all.len(), |groups| {
            self.reads.iter().for_each(|read| groups.add(read.version, read.reader));
        })
    }

    fn add_version(&mut self, writer: u32, value: i64) -> u32 {
        self.all.push(Version { writer, key: self.keys.len() as u32, value, update: NONE });
        self.all.len() as u32 - 1
    }

    fn add_key(&mut self, key: &mut KeyAccesses<'_>) -> Result<(), Problem> {
        if key.is_list && key.is_register {
            let name = self.names.key(key.name);
            return Err(Problem::Doubt(format!("{name} is used both as a list and as a register")));
        }
        for index in 0..key.reads.len() {
            key.reads[index].foreign = self.foreign_part(key, &key.reads[index])?;
        }
        let initial = self.add_version(NONE, 0);
        let order = if key.is_list { self.order_appends(key)? } else { Vec::new() };
        let first_unordered = self.all.len() as u32;
        for write in
            key.writes.iter_mut().filter(|w| w.is_final && !w.is_refused && w.version == NONE)
        {
            write.version = self.add_version(write.writer, write.value);
        }
        for read in &key.reads {
            if self.allows_dirty_reads || (key.is_register && !read.own.is_empty()) {
                continue;
            }
            let source = match read.foreign.last() {
                None => Ok(initial),
                Some(_) if key.is_list => {
                    self.final_version(key, read, order[read.foreign.len() - 1])
                }
                Some(value) => {
                    self.source(key, read, *value).and_then(|w| self.final_version(key, read, w))
                }
            };
            match source {
                Ok(version) => {
                    let update = read.update.map(|write| key.writes[write].version);
                    self.add_read(Read { reader: read.reader, version }, update);
                }
                Err(Problem::Doubt(doubt)) => self.doubt = self.doubt.take().or(Some(doubt)),
                Err(anomaly) => return Err(anomaly),
            }
        }
        let unordered = first_unordered..self.all.len() as u32;
        self.keys.push(Key { name: key.name, is_list: key.is_list, initial, unordered });
        Ok(())
    }

    fn add_read(&mut self, read: Read, update: Option<u32>) {
        if self.reads.last() == Some(&read) {
            return;
        }
        self.reads.push(read);
        let Some(update) = update else { return };
        let other = std::mem::replace(&mut self.all[read.version as usize].update, update);
        if other != NONE && other != update {
            let first = Read { reader: self.writer(other), ..read };
            self.lost_update.get_or_insert([(first, other), (read, update)]);
        }
    }

    fn foreign_part<'r>(
        &self,
        key: &KeyAccesses<'r>,
        read: &KeyRead<'r>,
    ) -> Result<Cow<'r, [i64]>, Problem> {
        if key.is_register && read.answer.len() > 1 {
            return Err(self.bad_read("garbage read", key, read, "but it is a register", NONE));
        }
        if self.allows_dirty_reads {
            self.reject_duplicates(key, read)?;
            let mut acknowledged = Vec::new();
            for value in read.answer {
                let writer = key.writes[self.source(key, read, *value)?].writer;
                if self.is_committed[writer as usize] {
                    acknowledged.push((*value, writer));
                }
            }
            while acknowledged.pop_if(|(_, writer)| *writer == read.reader).is_some() {}
            return Ok(acknowledged.into_iter().map(|(value, _)| value).collect());
        }
        let own = &key.writes[read.own.clone()];
        let own = if key.is_list { own } else { &own[own.len().saturating_sub(1)..] };
        let (foreign, end) = read.answer.split_at(read.answer.len().saturating_sub(own.len()));
        if own.iter().map(|write| &write.value).eq(end) {
            return Ok(foreign.into());
        }
        let values: Vec<i64> = own.iter().map(|write| write.value).collect();
        let verb = if key.is_list { "appended" } else { "written" };
        let text =
            format!("although it had just {verb} {}", list_text(self.names, &values, key.is_list));
        Err(self.bad_read("internal", key, read, &text, NONE))
    }

    fn reject_duplicates(&self, key: &KeyAccesses<'_>, read: &KeyRead<'_>) -> Result<(), Problem> {
        let mut values = read.answer.to_vec();
        values.sort_unstable();
        let Some(pair) = values.windows(2).find(|pair| pair[0] == pair[1]) else { return Ok(()) };
        let writer = key.writes[self.source(key, read, pair[0])?].writer;
        let text =
            format!("but {} appended {} only once", self.name(writer), self.names.value(pair[0]));
        Err(self.bad_read("duplicate read", key, read, &text, writer))
    }

    /// Adds a version for each element of the longest read, and returns their writes.
    fn order_appends(&mut self, key: &mut KeyAccesses<'_>) -> Result<Vec<usize>, Problem> {
        let Some(longest) = key.reads.iter().rev().max_by_key(|read| read.foreign.len()) else {
            return Ok(Vec::new());
        };
        let mut order = Vec::with_capacity(longest.foreign.len());
        for &value in &*longest.foreign {
            let index = self.source(key, longest, value)?;
            let KeyWrite { writer, version, .. } = key.writes[index];
            if version != NONE {
                self.reject_duplicates(key, longest)?;
            }
            if let Some(skipped) =
                key.writes[..index].last().filter(|w| !w.is_final && w.version == NONE)
            {
                let [first, second] = [skipped.value, value].map(|value| self.names.value(value));
                let text = format!("but {} appended {first} before {second}", self.name(writer));
                return Err(self.bad_read("incompatible order", key, longest, &text, writer));
            }
            self.is_committed[writer as usize] = true;
            key.writes[index].version = self.add_version(writer, value);
            order.push(index);
        }
        let Some(read) = key.reads.iter().find(|read| !longest.foreign.starts_with(&read.foreign))
        else {
            return Ok(order);
        };
        self.reject_duplicates(key, read)?;
        for value in &*read.foreign {
            self.source(key, read, *value)?;
        }
        let common = read.foreign.iter().zip(&*longest.foreign).take_while(|(a, b)| a == b).count();
        let text = format!(
            "but {} read {}, with {} in place of {}",
            self.name(longest.reader),
            list_text(self.names, longest.answer, true),
            self.names.value(longest.foreign[common]),
            self.names.value(read.foreign[common]),
        );
        Err(self.bad_read("incompatible order", key, read, &text, longest.reader))
    }

    /// The index of the only write that can have produced a value of a read.
    fn source(
        &self,
        key: &KeyAccesses<'_>,
        read: &KeyRead<'_>,
        value: i64,
    ) -> Result<usize, Problem> {
        let first = key.by_value.partition_point(|write| write.0 < value);
        let mut writes = key.by_value[first..].iter().take_while(|write| write.0 == value);
        let Some(&(_, is_refused, index)) = writes.next() else {
            let text = format!("but no transaction wrote {} there", self.names.value(value));
            return Err(self.bad_read("garbage read", key, read, &text, NONE));
        };
        let writer = key.writes[index].writer;
        if is_refused && !self.allows_dirty_reads {
            let text = format!(
                "but {}, which wrote {}, was aborted",
                self.name(writer),
                self.names.value(value)
            );
            return Err(self.bad_read("G1a", key, read, &text, writer));
        }
        match writes
            .next()
            .filter(|other| if self.allows_dirty_reads { key.is_list } else { !other.1 })
        {
            None => Ok(index),
            Some(other) => Err(Problem::Doubt(format!(
                "{} and {} both write {} to {}, so a read of it has no certain source",
                self.name(writer),
                self.name(key.writes[other.2].writer),
                self.names.value(value),
                self.names.key(key.name),
            ))),
        }
    }

    /// The version of the write that a read returned, if others may see that write.
    fn final_version(
        &mut self,
        key: &KeyAccesses<'_>,
        read: &KeyRead<'_>,
        write: usize,
    ) -> Result<u32, Problem> {
        let KeyWrite { writer, value, is_final, version, .. } = key.writes[write];
        if writer == read.reader {
            self.reject_duplicates(key, read)?;
            let text = format!("before it wrote {} itself", self.names.value(value));
            return Err(self.bad_read("internal", key, read, &text, NONE));
        }
        if !is_final {
            let [first, next] = [value, key.writes[write + 1].value].map(|v| self.names.value(v));
            let text = format!(
                "but {} wrote {first} and then {next} in one transaction",
                self.name(writer)
            );
            return Err(self.bad_read("G1b", key, read, &text, writer));
        }
        self.is_committed[writer as usize] = true;
        Ok(version)
    }

    fn bad_read(
        &self,
        name: &'static str,
        key: &KeyAccesses<'_>,
        read: &KeyRead<'_>,
        objection: &str,
        other: u32,
    ) -> Problem {
        let rule = match name {
            "G1a" | "G1b" => {
                "a transaction reads only final writes of committed transactions (Adya 1999)"
            }
            "internal" => "a transaction sees its own earlier writes, and not its later ones",
            "garbage read" => "a read returns only values that were written",
            _ => "each append takes effect once, at the end of its list, and stays there",
        };
        let answer = list_text(self.names, read.answer, key.is_list);
        let (reader, key) = (self.name(read.reader), self.names.key(key.name));
        let sentence = format!("{reader} read {answer} from {key}, {objection}.");
        let operations = [other, read.reader].into_iter().filter(|txn| *txn != NONE);
        Problem::Anomaly(Anomaly::new(
            name,
            rule,
            sentence,
            operations.map(|t| t as usize).collect(),
        ))
    }
}
