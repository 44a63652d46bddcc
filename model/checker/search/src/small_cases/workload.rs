//! Chooses the requests of small cases: one of each kind, and others that conflict with it.

use super::catch_up::MISSED_REQUESTS_MIN;
use super::covering::POINTS_PER_ROW;
use crate::generate::CaseSource;
use crate::generate::whole_system::SystemParts;
use schism_core::fault::TestKind;
use schism_history::seed::Seed;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt::Display;

/// Number of operations that are drawn for each choice.
const SAMPLES: u64 = 48;
/// A rare kind of write is chosen among the first of these numbers of operations, which are drawn from the second.
const RARE_CANDIDATES: usize = 32;
const RARE_SAMPLES: usize = 1_000;
/// The operations of a user's specification may begin with any word, so only the most frequent kinds count.
const KINDS_MAX: usize = 8;
/// Numbers of conflicting and of unrelated writes. A pair of faults needs no more.
const CONFLICTS: u64 = 6;
const UNRELATED: u64 = 6;

/// A request of a client, or a test command.
#[derive(Clone, PartialEq)]
pub(super) enum Work<Op> {
    Request(Op),
    Command(String),
}

/// The requests that accompany the faults of one base run. Each write has a value of its own.
#[derive(Clone)]
pub(super) struct Workload<Op> {
    /// Shows the effect of the base run's request.
    pub read: Option<Work<Op>>,
    /// They change what the base run's request has read or written.
    pub conflicts: Vec<Work<Op>>,
    /// They change other data if possible, so that they hide no lost write.
    pub unrelated: Vec<Work<Op>>,
}

impl<Op: Clone> Workload<Op> {
    pub(super) const NONE: Workload<Op> =
        Workload { read: None, conflicts: Vec::new(), unrelated: Vec::new() };

    /// The commands that can run beside this one.
    pub(super) fn of_command(parts: &SystemParts, command: &str) -> Workload<Op> {
        let observers = parts.commands(|kind| kind == TestKind::Anytime);
        let read = observers.into_iter().next().map(Work::Command);
        let drivers = match TestKind::of(command) {
            Some(TestKind::Singleton) => Vec::new(),
            Some(kind) if kind.is_driver() => vec![command.to_owned()],
            _ => parts.commands(|kind| matches!(kind, TestKind::Parallel | TestKind::Serial)),
        };
        let runs = drivers.iter().cycle().take(CONFLICTS as usize).cloned().map(Work::Command);
        Workload { read, conflicts: runs.clone().collect(), unrelated: runs.collect() }
    }
}

/// The requests with which one kind of write meets a fault and its recovery. Each write has a value of its own.
pub(super) struct Requests<Op> {
    /// The first meets the fault, and the others meet the recovery. They concern different data if possible.
    pub writes: Vec<Write<Op>>,
    /// One read of each kind, for the data of the first write if possible.
    pub reads: Vec<Work<Op>>,
    /// Many usual writes, which avoid the data of the first write.
    pub load: Vec<Work<Op>>,
}

/// A write, and an earlier one that gives it something to change.
#[derive(Clone)]
pub(super) struct Write<Op> {
    /// `None` if another write of its kind precedes it on the same data.
    pub preparation: Option<Work<Op>>,
    pub work: Work<Op>,
}

impl<Op: Clone> Requests<Op> {
    pub(super) fn of_driver(parts: &SystemParts, command: &str) -> Requests<Op> {
        let Workload { read, unrelated, .. } = Workload::of_command(parts, command);
        let write = Write { preparation: None, work: Work::Command(command.to_owned()) };
        Requests {
            writes: vec![write; 1 + POINTS_PER_ROW],
            reads: Vec::from_iter(read),
            load: unrelated,
        }
    }
}

/// Draws operations. The same workload always gives the same ones.
pub(super) struct Sampler<'a, Op> {
    source: &'a CaseSource<'a, Op>,
    /// The first words of operations: writes before reads, and frequent ones first.
    pub kinds: Vec<String>,
}

pub(super) fn kind_of(op: &impl Display) -> String {
    op.to_string().chars().take_while(|it| it.is_alphabetic() || "-_".contains(*it)).collect()
}

fn words_of(op: &impl Display, is_wanted: fn(&&str) -> bool) -> BTreeSet<String> {
    let text = op.to_string();
    text.split(|it: char| !it.is_alphanumeric()).filter(is_wanted).map(str::to_owned).collect()
}

/// Words such as `k1`.
fn keys_of(op: &impl Display) -> BTreeSet<String> {
    words_of(op, |word| word.starts_with(char::is_alphabetic) && word.ends_with(char::is_numeric))
}

fn numbers_of(op: &impl Display) -> BTreeSet<String> {
    words_of(op, |word| word.starts_with(char::is_numeric))
}

impl<'a, Op: Clone + PartialEq + Display> Sampler<'a, Op> {
    pub(super) fn new(source: &'a CaseSource<'a, Op>) -> Sampler<'a, Op> {
        let mut sampler = Sampler { source, kinds: Vec::new() };
        let samples = (1..=4).flat_map(|unique| sampler.samples(unique));
        let all: Vec<(bool, String)> =
            samples.map(|op| ((source.operations.is_read)(&op), kind_of(&op))).collect();
        let mut kinds = Vec::from_iter(BTreeSet::from_iter(&all));
        kinds.sort_by_key(|kind| Reverse(all.iter().filter(|other| other == kind).count()));
        kinds.truncate(KINDS_MAX);
        kinds.sort_by_key(|(is_read, _)| *is_read);
        for (_, kind) in kinds {
            if !sampler.kinds.contains(kind) {
                sampler.kinds.push(kind.clone());
            }
        }
        sampler
    }

    fn samples(&self, unique: u64) -> Vec<Op> {
        let mut draws = Seed(unique).draws();
        (0..SAMPLES).map(|_| (self.source.generate)(&mut draws, unique)).collect()
    }

    /// How sure it is that two operations concern the same data.
    fn overlap(&self, one: &Op, other: &Op) -> usize {
        let [read, other_read] = [one, other]
            .map(|op| (self.source.operations.read_back)(op).unwrap_or_else(|| op.clone()));
        usize::from(read == other_read) + keys_of(one).intersection(&keys_of(other)).count().min(1)
    }

    fn is_usual(&self, op: &Op) -> bool {
        self.kinds.first() == Some(&kind_of(op))
    }

    /// A write of the most frequent kind, or a read if there are no writes.
    pub(super) fn usual(&self, unique: u64) -> Option<Op> {
        self.samples(unique)
            .into_iter()
            .min_by_key(|op| ((self.source.operations.is_read)(op), !self.is_usual(op)))
    }

    /// Like [`Sampler::usual`], but for other data than that of `earlier` if possible.
    pub(super) fn unrelated_to(&self, earlier: &Op, unique: u64) -> Option<Op> {
        let samples = self.samples(unique).into_iter();
        samples.min_by_key(|op| (!self.is_usual(op), self.overlap(op, earlier)))
    }

    /// Operations of one kind, beginning with those that concern the data of `earlier`.
    pub(super) fn of_kind(&self, kind: &str, earlier: &Op, unique: u64) -> Vec<Op> {
        let mut all = self.samples(unique);
        all.retain(|op| kind_of(op) == kind);
        all.sort_by_cached_key(|op| Reverse(self.overlap(op, earlier)));
        all
    }

    /// The requests for each kind of write, with the most frequent kind last. Their values are above 1.
    pub(super) fn each_kind(&self) -> Vec<Requests<Op>> {
        self.kinds.iter().rev().filter_map(|kind| self.requests_of(kind)).collect()
    }

    /// `None` if this kind only reads.
    fn requests_of(&self, kind: &str) -> Option<Requests<Op>> {
        let set = self.source.operations;
        let mut kinds = (1..=4).flat_map(|unique| self.samples(unique));
        kinds.find(|op| !(set.is_read)(op) && kind_of(op) == kind)?;
        let (mut ops, mut writes) = (Vec::new(), Vec::new());
        let last_value = 3 + 2 * POINTS_PER_ROW as u64;
        for unique in (3..=last_value).step_by(2) {
            let Some((preparation, op)) = self.next_write(kind, &ops, unique) else { continue };
            ops.push(op.clone());
            writes.push(Write {
                preparation: preparation.map(Work::Request),
                work: Work::Request(op),
            });
        }
        let first = ops.first()?;
        let mut reads = Vec::from_iter((set.read_back)(first));
        for kind in &self.kinds {
            let read = self.of_kind(kind, first, 2).into_iter().find(set.is_read);
            reads.extend(read.filter(|_| reads.iter().all(|it| kind_of(it) != *kind)));
        }
        let values = (last_value + 1..).take(MISSED_REQUESTS_MIN);
        Some(Requests {
            writes,
            reads: reads.into_iter().map(Work::Request).collect(),
            load: values.filter_map(|it| self.unrelated_to(first, it)).map(Work::Request).collect(),
        })
    }

    /// A write of this kind that avoids the data of the `earlier` ones, above all the first, and its preparation.
    fn next_write(&self, kind: &str, earlier: &[Op], unique: u64) -> Option<(Option<Op>, Op)> {
        let is_write = |op: &Op| !(self.source.operations.is_read)(op);
        let mut draws = Seed(unique).draws();
        let all = (0..RARE_SAMPLES).map(|_| (self.source.generate)(&mut draws, unique));
        let all = all.filter(|op| is_write(op) && kind_of(op) == kind).take(RARE_CANDIDATES);
        let all = Vec::from_iter(all);
        let overlaps = |op: &&Op| Vec::from_iter(earlier.iter().map(|it| self.overlap(op, it)));
        let place = all.iter().min_by_key(overlaps)?;
        let previous = earlier.iter().rfind(|it| self.overlap(it, place) > 0);
        let others = self.samples(unique - 1).into_iter().filter(is_write);
        let preparation = others
            .min_by_key(|it| (Reverse(self.overlap(it, place)), !self.is_usual(it)))
            .filter(|_| previous.is_none());
        // A conditional write succeeds only if it names the value before it.
        let value = (unique - if previous.is_some() { 2 } else { 1 }).to_string();
        let fit = |op: &&Op| (self.overlap(op, place), numbers_of(op).contains(&value));
        Some((preparation, all.iter().max_by_key(fit)?.clone()))
    }

    /// The requests for a base run whose last request is `op`. Their values are above `unique`.
    pub(super) fn workload(&self, op: &Op, unique: u64) -> Workload<Op> {
        let set = self.source.operations;
        let writes = |unique| self.samples(unique).into_iter().filter(|it| !(set.is_read)(it));
        let mut chosen = vec![op.clone()];
        let mut unrelated = Vec::new();
        for unique in (unique + CONFLICTS + 1..).take(UNRELATED as usize) {
            let overlaps = |it: &Op| {
                let each = chosen.iter().map(|other| self.overlap(it, other));
                // The first of these writes is the one that most faults meet.
                let with_first = chosen.get(1).map(|first| self.overlap(it, first));
                (!self.is_usual(it), with_first, self.overlap(it, op), each.sum::<usize>())
            };
            let write = writes(unique).min_by_key(overlaps);
            unrelated.extend(write.clone().map(Work::Request));
            chosen.extend(write);
        }
        let conflict = |unique| {
            writes(unique).min_by_key(|it| (Reverse(self.overlap(it, op)), !self.is_usual(it)))
        };
        let conflicts = (unique + 1..=unique + CONFLICTS).filter_map(conflict);
        let any_read = || {
            let reads = self.samples(unique).into_iter().filter(set.is_read);
            reads.min_by_key(|it| Reverse(self.overlap(it, op)))
        };
        let read =
            Some(op.clone()).filter(set.is_read).or_else(|| (set.read_back)(op)).or_else(any_read);
        Workload {
            read: read.map(Work::Request),
            conflicts: conflicts.map(Work::Request).collect(),
            unrelated,
        }
    }
}
