//! Checks an eventually consistent set or counter, such as Maelstrom's broadcast: reads may lag
//! behind, but the final ones must be complete. The checks build on those of [`invariants`].

use crate::anomaly::{Anomaly, Finding, Names};
use crate::history::{History, Operation, Outcome};
use crate::internal::failure_name::{LOST_ELEMENT, STALE_READ};
use crate::invariants::{self, Options};
use crate::spec::Spec;
use crate::spec::workload::{AnyWorkload, Op, Ret, Workload};
use crate::ties::check_with_views;
use std::collections::{BTreeMap, BTreeSet};

/// The rule that [`check`] applies to a set.
pub const SET_RULE: &str = "reads contain only values that were sent, and each final read contains \
                            all that were acknowledged or read before it began";

/// The name of the anomaly in which a count lies within its bounds, but no additions add up to it.
pub const NO_SUM: &str = "the counter is no sum of the increments";

/// The indices of the answered reads of the checker itself. If it has tried none, this is the
/// answered read that began last.
#[must_use]
pub fn final_reads(history: &History<AnyWorkload>) -> Vec<usize> {
    let operations = &history.operations;
    let reads = || (0..operations.len()).filter(|i| AnyWorkload::is_read(&operations[*i].op));
    let is_answered = |index: &usize| matches!(operations[*index].outcome, Outcome::Ok(_));
    let own: Vec<usize> = reads().filter(|index| operations[*index].is_probe()).collect();
    if own.is_empty() {
        reads().rfind(is_answered).into_iter().collect()
    } else {
        own.into_iter().filter(is_answered).collect()
    }
}

/// Checks the history of one set or counter. The reads at the indices `final_reads` must be
/// complete. As in Maelstrom, a set may return a value twice.
///
/// The result is unknown unless a final read began after a write was acknowledged.
#[must_use]
pub fn check(history: &History<AnyWorkload>, final_reads: &[usize], names: &dyn Names) -> Finding {
    check_with_views(history, |history| check_moments(history, final_reads, names))
}

fn check_moments(
    history: &History<AnyWorkload>,
    final_reads: &[usize],
    names: &dyn Names,
) -> Finding {
    let operations = &history.operations;
    let is_write = |index: &usize| !AnyWorkload::is_read(&operations[*index].op);
    let writes: Vec<usize> = (0..operations.len()).filter(is_write).collect();
    let anomaly = find_unsent_value(history, names).or_else(|| {
        let first_reads = first_reads(history);
        let find_wrong = |read: &usize| {
            let part = Part { indices: [&writes[..], &[*read]].concat(), names };
            part.find_wrong_read(history)
                .or_else(|| find_vanished_value(history, &first_reads, *read, names))
        };
        let mut anomaly = final_reads.iter().find_map(find_wrong)?;
        if anomaly.name == LOST_ELEMENT && !is_any_lost(history, final_reads, &anomaly) {
            (anomaly.name, anomaly.headline) = (STALE_READ, STALE_READ.to_owned());
        }
        Some(anomaly)
    });
    let is_read_back = |write: &Operation<AnyWorkload>| {
        matches!(write.outcome, Outcome::Ok(_))
            && final_reads.iter().any(|read| write.precedes(&operations[*read]))
    };
    match anomaly {
        Some(anomaly) => Finding::Violated(anomaly),
        None if writes.iter().any(|write| is_read_back(&operations[*write])) => Finding::Holds,
        None if final_reads.is_empty() => Finding::Unknown("no final read was answered".to_owned()),
        None => Finding::Unknown("no write was acknowledged before a final read began".to_owned()),
    }
}

/// Whether the first operation of an anomaly shows a value that no final read has.
fn is_any_lost(history: &History<AnyWorkload>, final_reads: &[usize], anomaly: &Anomaly) -> bool {
    let finals = final_reads.iter().filter_map(|read| members(&history.operations[*read]));
    let kept: BTreeSet<(u64, i64)> =
        finals.flat_map(|(key, values)| values.iter().map(move |value| (key, *value))).collect();
    let witness = &history.operations[anomaly.operations[0]];
    match (&witness.op, members(witness)) {
        (Op::Insert(key, value), _) => !kept.contains(&(*key, *value)),
        (_, found) => {
            found.is_some_and(|(key, all)| all.iter().any(|it| !kept.contains(&(key, *it))))
        }
    }
}

/// A copy of an operation, without what a set is allowed to do here but not in [`invariants`].
fn normalised(operation: &Operation<AnyWorkload>) -> Operation<AnyWorkload> {
    let mut operation = operation.clone();
    if let (Op::Members(_), Outcome::Ok(Ret::Values(values))) =
        (&operation.op, &mut operation.outcome)
    {
        values.sort_unstable();
        values.dedup();
    }
    operation
}

fn find_anomaly(
    history: &History<AnyWorkload>,
    stale_reads: bool,
    names: &dyn Names,
) -> Option<Box<Anomaly>> {
    let workload = Workload::of(&history.operations.last()?.op);
    let options = Options { stale_reads, ..Options::default() };
    match invariants::check(history, workload, &options, names) {
        Finding::Violated(anomaly) => Some(anomaly),
        _ => None,
    }
}

fn find_unsent_value(history: &History<AnyWorkload>, names: &dyn Names) -> Option<Box<Anomaly>> {
    let mut operations: Vec<_> = history.operations.iter().map(normalised).collect();
    // Without acknowledgements, no read has to be complete.
    for operation in &mut operations {
        if !matches!(operation.op, Op::Members(_)) && operation.outcome != Outcome::Refused {
            operation.outcome = Outcome::Unknown;
        }
    }
    find_anomaly(&History { operations }, true, names)
}

/// The key and the values of an answered read of a set.
fn members(operation: &Operation<AnyWorkload>) -> Option<(u64, &[i64])> {
    match (&operation.op, &operation.outcome) {
        (Op::Members(key), Outcome::Ok(Ret::Values(values))) => Some((*key, values)),
        _ => None,
    }
}

/// For each key and value whose insertion was not acknowledged, the read that returned it first.
fn first_reads(history: &History<AnyWorkload>) -> BTreeMap<(u64, i64), Option<usize>> {
    let operations = &history.operations;
    let mut first = BTreeMap::new();
    for operation in operations {
        if let (Op::Insert(key, value), Outcome::Unknown) = (&operation.op, &operation.outcome) {
            first.insert((*key, *value), None);
        }
    }
    for (index, operation) in operations.iter().enumerate() {
        let Some((key, values)) = members(operation) else { continue };
        let is_later = |other: usize| operations[other].completed.order > operation.completed.order;
        for value in values {
            if let Some(read) = first.get_mut(&(key, *value))
                && read.is_none_or(is_later)
            {
                *read = Some(index);
            }
        }
    }
    first
}

/// Checks that a final read has the values that were read before, even if nobody acknowledged them.
fn find_vanished_value(
    history: &History<AnyWorkload>,
    first_reads: &BTreeMap<(u64, i64), Option<usize>>,
    read: usize,
    names: &dyn Names,
) -> Option<Box<Anomaly>> {
    let operations = &history.operations;
    let (key, values) = members(&operations[read])?;
    let values: BTreeSet<i64> = values.iter().copied().collect();
    first_reads.range((key, i64::MIN)..=(key, i64::MAX)).find_map(|((_, value), earlier)| {
        let earlier = earlier.filter(|earlier| operations[*earlier].precedes(&operations[read]))?;
        (!values.contains(value)).then(|| {
            let sentence = format!(
                "{} did not find {} in {}, although {} had read it before it began.",
                names.operation(read),
                names.value(*value),
                names.key(key),
                names.operation(earlier)
            );
            Anomaly::new(LOST_ELEMENT, SET_RULE, sentence, vec![earlier, read])
        })
    })
}

/// All writes of a history, followed by one final read.
struct Part<'a> {
    indices: Vec<usize>,
    names: &'a dyn Names,
}

impl Part<'_> {
    fn find_wrong_read(&self, history: &History<AnyWorkload>) -> Option<Box<Anomaly>> {
        let operations = self.indices.iter().map(|index| normalised(&history.operations[*index]));
        let part = History { operations: operations.collect() };
        let mut anomaly =
            find_anomaly(&part, false, self).or_else(|| self.find_impossible_sum(&part))?;
        anomaly.operations.iter_mut().for_each(|index| *index = self.indices[*index]);
        Some(anomaly)
    }

    /// Within its bounds, a count must be the sum of the acknowledged numbers and of some unanswered
    /// ones.
    fn find_impossible_sum(&self, part: &History<AnyWorkload>) -> Option<Box<Anomaly>> {
        /// Larger sets of sums need large numbers, which only a written schedule has.
        const SUMS_MAX: usize = 100_000;
        let (read, writes) = part.operations.split_last()?;
        let Outcome::Ok(Ret::Value(Some(count))) = read.outcome else { return None };
        let mut certain = 0;
        let mut sums = BTreeSet::from([0_i128]);
        for write in writes {
            let Op::Add(_, delta) = write.op else { continue };
            match write.outcome {
                Outcome::Refused => {}
                Outcome::Ok(_) if write.precedes(read) => certain += i128::from(delta),
                _ if sums.len() > SUMS_MAX => return None,
                _ => sums.extend(sums.clone().iter().map(|sum| sum + i128::from(delta))),
            }
        }
        let sentence = format!(
            "{} returned {count} after all faults had ended. The acknowledged increments add up to \
             {certain}, and those without an answer cannot make up the difference.",
            read.node.map_or_else(|| self.operation(writes.len()), |node| node.to_string())
        );
        let rule =
            "each final read is the sum of the acknowledged and of some unanswered additions";
        (!sums.contains(&(i128::from(count) - certain)))
            .then(|| Anomaly::new(NO_SUM, rule, sentence, vec![writes.len()]))
    }
}

impl Names for Part<'_> {
    fn operation(&self, index: usize) -> String {
        self.names.operation(self.indices[index])
    }

    fn key(&self, key: u64) -> String {
        self.names.key(key)
    }

    fn value(&self, value: i64) -> String {
        self.names.value(value)
    }
}
