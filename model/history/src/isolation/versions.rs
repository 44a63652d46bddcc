//! Finds the write that each read returned, and the order of writes that reads of lists reveal.
//! Anomalies that need no graph are found on the way.
//!
//! A transaction is known by its index in the history. One with an unknown outcome counts as
//! committed only if one of its writes was read: leaving out the others removes only constraints.

use super::graph::{Groups, NONE};
use crate::anomaly::Names;
use crate::history::{History, Operation, Outcome};
use crate::spec::workload::{Access, AnyWorkload, Op, Ret};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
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

/// Selects how reads are interpreted.
#[derive(Clone, Copy)]
pub(super) enum Mode<'a> {
    /// Leaves out the reads of a value that several transactions wrote.
    Certain,
    /// Gives each of these reads the source with this number. 0 is the likeliest, and the default.
    Guessed(&'a [usize]),
    /// Reads only reveal the order of acknowledged appends.
    Dirty,
}

/// A read of a value that several transactions wrote to a register.
#[derive(Clone, Copy)]
pub(super) struct AmbiguousRead {
    pub key: u64,
    pub value: i64,
    /// Two of the transactions.
    pub writers: [u32; 2],
    /// Their number.
    pub sources: usize,
}

/// A write as the history has it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Write {
    pub writer: u32,
    pub key: u64,
    pub value: i64,
}

/// A read whose result is impossible in any order of the transactions.
pub(super) struct BadRead {
    pub key: u64,
    pub reader: u32,
    /// The number of earlier reads of the key in the transaction.
    pub number: u32,
    pub flaw: Flaw,
}

#[derive(Clone, Copy)]
pub(super) enum Flaw {
    /// It found several values, although this write shows that the key is a register.
    SeveralValues(Write),
    Unwritten(i64),
    Aborted(Write),
    /// It found the first write, whose transaction went on to the second.
    Intermediate(Write, Write),
    /// It found the second append, without the first of the same transaction before it.
    Skipped(Write, Write),
    Duplicate(Write),
    MissedOwnWrite,
    /// It found a later write of its own transaction.
    OwnFuture(Write),
    /// It found `own` at the place where another read found `other`.
    Diverges {
        own: Write,
        other: Write,
        reader: u32,
        number: u32,
    },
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
    /// Whether real time lacks a part of the sessions; see [`crate::ties`].
    pub has_ties: bool,
    /// The first impossible read. If there is one, the other fields are incomplete.
    pub bad_read: Option<Box<BadRead>>,
    /// Two reads of one version, each with the version that its transaction wrote.
    pub lost_update: Option<[(Read, u32); 2]>,
    /// The reason why a part of the history was left out.
    pub doubt: Option<String>,
    pub ambiguous: Vec<AmbiguousRead>,
    pub has_repeated_values: bool,
    /// Whether any read was answered.
    pub has_reads: bool,
    /// The keys with an acknowledged write and no answered read.
    pub unread_keys: Vec<u64>,
    pub allows_dirty_reads: bool,
}

/// An access with all that is needed of it, so that a key is loaded without jumps through the history.
#[derive(Clone, Copy, Default)]
struct Record {
    txn: u32,
    role: Role,
    is_append: bool,
    value: i64,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Role {
    #[default]
    Write,
    RefusedWrite,
    EmptyRead,
    /// A read of the one value in the record.
    SingleRead,
    /// The value in the record is the index of the answer among those of its transaction.
    LongRead,
}

/// Whether others may read a write. A value's source is sought in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Final,
    Overwritten,
    Refused,
}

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
    /// The number of earlier reads of the key in the transaction.
    number: u32,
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
    /// Each write as its value, its rank and its index; sorted.
    by_value: Vec<(i64, Rank, u32)>,
}

enum Problem {
    BadRead(Box<BadRead>),
    Doubt(String),
}

pub(super) fn accesses(operation: &Operation<AnyWorkload>) -> &[Access] {
    if let Op::Txn(accesses) = &operation.op { accesses } else { &[] }
}

pub(super) fn answers(operation: &Operation<AnyWorkload>) -> &[Vec<i64>] {
    if let Outcome::Ok(Ret::Reads(answers)) = &operation.outcome { answers } else { &[] }
}

pub(super) fn is_well_formed(operation: &Operation<AnyWorkload>) -> bool {
    let reads = accesses(operation).iter().filter(|access| access.is_read()).count();
    match (&operation.op, &operation.outcome) {
        (Op::Txn(_), Outcome::Ok(Ret::Reads(answers))) => answers.len() == reads,
        (Op::Txn(_), Outcome::Ok(answer)) => reads == 0 && *answer == Ret::Done,
        (op, _) => matches!(op, Op::Txn(_)),
    }
}

/// The records of each key, and the keys of the groups. Without those, a key is its own group.
fn group_by_key(
    operations: &[Operation<AnyWorkload>],
    highest_key: u64,
) -> (Groups<Record>, Vec<u64>) {
    let is_dense = highest_key < 4 * operations.len() as u64;
    let (mut numbers, mut keys) = (BTreeMap::new(), Vec::new());
    if !is_dense {
        for access in operations.iter().flat_map(accesses) {
            numbers.entry(access.key()).or_insert_with(|| {
                keys.push(access.key());
                keys.len() as u32 - 1
            });
        }
    }
    let count = if is_dense { highest_key as usize + 1 } else { keys.len() };
    let groups = Groups::collect(count, |groups| {
        for (txn, operation) in (0..).zip(operations) {
            let mut answers = (0..).zip(answers(operation));
            let is_refused = matches!(operation.outcome, Outcome::Refused);
            for access in accesses(operation) {
                let (role, value) = match *access {
                    Access::Write(_, value) | Access::Append(_, value) => {
                        (if is_refused { Role::RefusedWrite } else { Role::Write }, value)
                    }
                    Access::Read(_) => match answers.next().map(|(index, all)| (index, &all[..])) {
                        None => continue,
                        Some((_, [])) => (Role::EmptyRead, 0),
                        Some((_, [value])) => (Role::SingleRead, *value),
                        Some((index, _)) => (Role::LongRead, index),
                    },
                };
                let group = if is_dense { access.key() as u32 } else { numbers[&access.key()] };
                let is_append = matches!(access, Access::Append(..));
                groups.add(group, Record { txn, role, is_append, value });
            }
        }
    });
    (groups, keys)
}

impl<'a> KeyAccesses<'a> {
    fn load(&mut self, history: &'a History<AnyWorkload>, name: u64, records: &'a [Record]) {
        self.writes.clear();
        self.reads.clear();
        self.name = name;
        (self.is_list, self.is_register) = (false, false);
        for records in records.chunk_by(|a, b| a.txn == b.txn) {
            let (first_write, first_read) = (self.writes.len(), self.reads.len());
            for record in records {
                let Record { txn, role, is_append, value } = *record;
                let answer: &[i64] = match role {
                    Role::EmptyRead => &[],
                    Role::SingleRead => std::slice::from_ref(&record.value),
                    Role::LongRead => &answers(&history.operations[txn as usize])[value as usize],
                    Role::Write | Role::RefusedWrite => {
                        self.is_list |= is_append;
                        self.is_register |= !is_append;
                        self.writes.push(KeyWrite {
                            writer: txn,
                            value,
                            is_refused: role == Role::RefusedWrite,
                            is_final: false,
                            version: NONE,
                        });
                        continue;
                    }
                };
                self.reads.push(KeyRead {
                    reader: txn,
                    number: (self.reads.len() - first_read) as u32,
                    answer,
                    foreign: answer.into(),
                    own: first_write..self.writes.len(),
                    update: None,
                });
            }
            if let Some(last) = (first_write..self.writes.len()).next_back() {
                self.writes[last].is_final = true;
                self.reads[first_read..].iter_mut().for_each(|read| read.update = Some(last));
            }
        }
        let rank = |write: &KeyWrite| match write {
            KeyWrite { is_refused: true, .. } => Rank::Refused,
            KeyWrite { is_final: true, .. } => Rank::Final,
            _ => Rank::Overwritten,
        };
        self.by_value.clear();
        self.by_value
            .extend((0..).zip(&self.writes).map(|(i, write)| (write.value, rank(write), i)));
        self.by_value.sort_unstable();
    }

    fn write(&self, index: usize) -> Write {
        Write { writer: self.writes[index].writer, key: self.name, value: self.writes[index].value }
    }

    fn bad_read(&self, read: &KeyRead<'_>, flaw: Flaw) -> Problem {
        let KeyRead { reader, number, .. } = *read;
        Problem::BadRead(Box::new(BadRead { key: self.name, reader, number, flaw }))
    }

    /// The end of [`Self::by_value`], from the first write of a value that was read.
    fn writes_of(&self, read: &KeyRead<'_>, value: i64) -> Result<&[(i64, Rank, u32)], Problem> {
        match &self.by_value[self.by_value.partition_point(|write| write.0 < value)..] {
            writes @ [first, ..] if first.0 == value => Ok(writes),
            _ => Err(self.bad_read(read, Flaw::Unwritten(value))),
        }
    }
}

impl<'a> Versions<'a> {
    pub(super) fn new(
        history: &'a History<AnyWorkload>,
        names: &'a dyn Names,
        mode: Mode<'_>,
    ) -> Versions<'a> {
        let mut versions = Versions {
            history,
            names,
            keys: Vec::new(),
            all: Vec::new(),
            reads: Vec::new(),
            is_committed: vec![false; history.operations.len()],
            has_real_time: false,
            has_ties: history.has_ties(),
            bad_read: None,
            lost_update: None,
            doubt: None,
            ambiguous: Vec::new(),
            has_repeated_values: false,
            has_reads: false,
            unread_keys: Vec::new(),
            allows_dirty_reads: matches!(mode, Mode::Dirty),
        };
        let (mut highest_key, mut first_end, mut last_start) = (0, u64::MAX, 0);
        for (txn, operation) in history.operations.iter().enumerate() {
            if !is_well_formed(operation) {
                versions.doubt = Some(describe_ill_formed(names, txn));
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
        let (groups, keys) = group_by_key(&history.operations, highest_key);
        let mut key = KeyAccesses::default();
        for group in (0..groups.count()).filter(|group| !groups.of(*group).is_empty()) {
            let name = keys.get(group as usize).copied().unwrap_or(group.into());
            key.load(history, name, groups.of(group));
            let initial = versions.all.len();
            match versions.add_key(&mut key, mode) {
                Ok(()) => {}
                Err(Problem::Doubt(doubt)) => {
                    versions.all.truncate(initial);
                    versions.has_repeated_values |= !key.is_register;
                    versions.doubt.get_or_insert(doubt);
                }
                Err(Problem::BadRead(read)) => {
                    versions.bad_read = Some(read);
                    break;
                }
            }
        }
        versions
    }

    /// The number of transactions, reads and writes, and at least 1.
    pub(super) const fn size(&self) -> usize {
        1 + self.is_committed.len() + self.all.len() + self.reads.len()
    }

    pub(super) fn write(&self, version: u32) -> Write {
        let Version { writer, value, .. } = self.all[version as usize];
        Write { writer, key: self.key(version).name, value }
    }

    pub(super) fn describe_ambiguity(&self, read: &AmbiguousRead) -> String {
        let [first, second] = read.writers.map(|writer| self.name(writer));
        let (value, key) = (self.names.value(read.value), self.names.key(read.key));
        let writers = if read.writers[0] == read.writers[1] {
            format!("{first} twice writes")
        } else {
            format!("{first} and {second} both write")
        };
        format!("{writers} {value} to {key}, so a read of it has no certain source")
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

    fn add_key(&mut self, key: &mut KeyAccesses<'_>, mode: Mode<'_>) -> Result<(), Problem> {
        self.has_reads |= !key.reads.is_empty();
        let is_acknowledged = |write: &KeyWrite| {
            matches!(self.history.operations[write.writer as usize].outcome, Outcome::Ok(_))
        };
        if key.reads.is_empty() && key.writes.iter().any(is_acknowledged) {
            self.unread_keys.push(key.name);
        }
        if key.is_list && key.is_register {
            let name = self.names.key(key.name);
            return Err(Problem::Doubt(format!("{name} is used both as a list and as a register")));
        }
        for index in 0..key.reads.len() {
            key.reads[index].foreign = self.foreign_part(key, &key.reads[index])?;
        }
        let initial = self.add_version(NONE, 0);
        let order = if key.is_list { self.order_appends(key)? } else { Vec::new() };
        order.iter().for_each(|write| self.is_committed[key.writes[*write].writer as usize] = true);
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
            let version = match read.foreign.last() {
                None => initial,
                Some(_) if key.is_list => {
                    self.final_version(key, read, order[read.foreign.len() - 1])?
                }
                Some(value) => match self.register_source(key, read, *value, mode)? {
                    Some(write) => self.final_version(key, read, write)?,
                    None => continue,
                },
            };
            let update = read.update.map(|write| key.writes[write].version);
            self.add_read(Read { reader: read.reader, version }, update);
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
            return Err(key.bad_read(read, Flaw::SeveralValues(key.write(0))));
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
        Err(key.bad_read(read, Flaw::MissedOwnWrite))
    }

    fn reject_duplicates(&self, key: &KeyAccesses<'_>, read: &KeyRead<'_>) -> Result<(), Problem> {
        let mut values = read.answer.to_vec();
        values.sort_unstable();
        let Some(pair) = values.windows(2).find(|pair| pair[0] == pair[1]) else { return Ok(()) };
        Err(key.bad_read(read, Flaw::Duplicate(key.write(self.source(key, read, pair[0])?))))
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
            if key.writes[..index].last().is_some_and(|w| !w.is_final && w.version == NONE) {
                let flaw = Flaw::Skipped(key.write(index - 1), key.write(index));
                return Err(key.bad_read(longest, flaw));
            }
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
        let own = key.write(self.source(key, read, read.foreign[common])?);
        let KeyRead { reader, number, .. } = *longest;
        let other = key.write(order[common]);
        Err(key.bad_read(read, Flaw::Diverges { own, other, reader, number }))
    }

    /// The index of a write that can have produced a value of a read. For a list it is the only one.
    fn source(
        &self,
        key: &KeyAccesses<'_>,
        read: &KeyRead<'_>,
        value: i64,
    ) -> Result<usize, Problem> {
        let writes = key.writes_of(read, value)?;
        let is_possible = |rank: Rank| rank != Rank::Refused || self.allows_dirty_reads;
        let index = writes[0].2 as usize;
        if !is_possible(writes[0].1) {
            return Err(key.bad_read(read, Flaw::Aborted(key.write(index))));
        }
        match writes.get(1) {
            Some(&(other, rank, second)) if key.is_list && other == value && is_possible(rank) => {
                let writers = [index, second as usize].map(|write| key.writes[write].writer);
                let read = AmbiguousRead { key: key.name, value, writers, sources: 2 };
                Err(Problem::Doubt(self.describe_ambiguity(&read)))
            }
            _ => Ok(index),
        }
    }

    /// The write whose value a read found in a register; `None` if the read is left out.
    fn register_source(
        &mut self,
        key: &KeyAccesses<'_>,
        read: &KeyRead<'_>,
        value: i64,
        mode: Mode<'_>,
    ) -> Result<Option<usize>, Problem> {
        let writes = key.writes_of(read, value)?;
        let is_candidate = |write: &(i64, Rank, u32)| (write.0, write.1) == (value, Rank::Final);
        if !writes.get(1).is_some_and(is_candidate) {
            let (_, rank, index) = writes[0];
            if rank == Rank::Refused {
                return Err(key.bad_read(read, Flaw::Aborted(key.write(index as usize))));
            }
            return Ok(Some(index as usize));
        }
        self.has_repeated_values = true;
        let writes = &writes[..writes.partition_point(is_candidate)];
        let writer = |write: &(i64, Rank, u32)| key.writes[write.2 as usize].writer;
        let (earlier, later) = writes.split_at(writes.partition_point(|w| writer(w) < read.reader));
        let later = &later[usize::from(later.first().map(writer) == Some(read.reader))..];
        let mut candidates = earlier.iter().rev().chain(later).map(|write| write.2 as usize);
        let sources = earlier.len() + later.len();
        let pick = match mode {
            Mode::Guessed(picks) => Some(picks.get(self.ambiguous.len()).copied().unwrap_or(0)),
            Mode::Certain | Mode::Dirty => None,
        };
        let writers = [writer(&writes[0]), writer(&writes[1])];
        self.ambiguous.push(AmbiguousRead { key: key.name, value, writers, sources });
        Ok(pick.and_then(|pick| candidates.nth(pick)))
    }

    /// The version of the write that a read returned, if others may see that write.
    fn final_version(
        &mut self,
        key: &KeyAccesses<'_>,
        read: &KeyRead<'_>,
        write: usize,
    ) -> Result<u32, Problem> {
        let KeyWrite { writer, is_final, version, .. } = key.writes[write];
        if writer == read.reader {
            return Err(match self.reject_duplicates(key, read) {
                Err(duplicate @ Problem::BadRead(_)) => duplicate,
                _ => key.bad_read(read, Flaw::OwnFuture(key.write(write))),
            });
        }
        if !is_final {
            let flaw = Flaw::Intermediate(key.write(write), key.write(write + 1));
            return Err(key.bad_read(read, flaw));
        }
        self.is_committed[writer as usize] = true;
        Ok(version)
    }
}

/// Whether each read returned only values that were aborted, or that their own transaction replaced.
pub(super) fn has_only_dirty_reads(history: &History<AnyWorkload>) -> bool {
    let mut committed = BTreeSet::new();
    for operation in history.operations.iter().filter(|it| it.outcome != Outcome::Refused) {
        let mut last_writes = BTreeMap::new();
        for access in accesses(operation) {
            match *access {
                Access::Write(key, value) => drop(last_writes.insert(key, value)),
                Access::Append(key, value) => drop(committed.insert((key, value))),
                Access::Read(_) => {}
            }
        }
        committed.extend(last_writes);
    }
    history.operations.iter().all(|operation| {
        let reads = accesses(operation).iter().filter(|access| access.is_read());
        reads.zip(answers(operation)).all(|(read, values)| {
            !values.is_empty() && values.iter().all(|it| !committed.contains(&(read.key(), *it)))
        })
    })
}

pub(super) fn describe_ill_formed(names: &dyn Names, txn: usize) -> String {
    format!("{} is not a transaction with one result for each read", names.operation(txn))
}
