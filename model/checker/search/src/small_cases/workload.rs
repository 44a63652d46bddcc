//! Chooses the requests of small cases: one of each kind, and others that conflict with it.

use crate::generate::CaseSource;
use crate::generate::whole_system::SystemParts;
use schism_core::fault::TestKind;
use schism_history::seed::Seed;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt::Display;

/// Number of operations that are drawn for each choice.
const SAMPLES: u64 = 48;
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

/// Draws operations. The same workload always gives the same ones.
pub(super) struct Sampler<'a, Op> {
    source: &'a CaseSource<'a, Op>,
    /// The first words of operations: writes before reads, and frequent ones first.
    pub kinds: Vec<String>,
}

pub(super) fn kind_of(op: &impl Display) -> String {
    op.to_string().chars().take_while(|it| it.is_alphabetic() || "-_".contains(*it)).collect()
}

/// Words such as `k1`.
fn keys_of(op: &impl Display) -> BTreeSet<String> {
    let is_key =
        |word: &&str| word.starts_with(char::is_alphabetic) && word.ends_with(char::is_numeric);
    op.to_string()
        .split(|it: char| !it.is_alphanumeric())
        .filter(is_key)
        .map(str::to_owned)
        .collect()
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
