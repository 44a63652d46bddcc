//! Checks one set, one counter or one queue. Each function takes the name of the key, and the
//! indices of its operations that were not refused.

use super::Checker;
use crate::anomaly::{Finding, join_some};
use crate::history::Outcome;
use crate::internal::failure_name::{LOST_ELEMENT, STALE_READ};
use crate::spec::Spec;
use crate::spec::workload::{AnyWorkload, Op, Ret};
use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};
use std::ops::RangeInclusive;

const NEVER: u64 = u64::MAX;

impl Checker<'_> {
    fn start(&self, index: usize) -> u64 {
        self.operations[index].invoked.order
    }

    fn end(&self, index: usize) -> u64 {
        self.answer(index).map_or(NEVER, |_| self.operations[index].completed.order)
    }

    /// The moment after which complete reads must include a write. The checker's own write has no
    /// time to spread in an eventually consistent system.
    fn due(&self, write: usize) -> u64 {
        if self.options.stale_reads && self.operations[write].is_probe() {
            NEVER
        } else {
            self.end(write)
        }
    }

    fn reads(&self, indices: &[usize]) -> impl DoubleEndedIterator<Item = usize> {
        let is_read =
            |i: &usize| AnyWorkload::is_read(&self.operations[*i].op) && self.answer(*i).is_some();
        indices.iter().copied().filter(is_read)
    }

    /// The read that began last. Its index shows that, and is the same in all [views](crate::ties).
    fn last_read(&self, indices: &[usize]) -> Option<usize> {
        self.reads(indices).max()
    }

    /// Whether a read must include every write that is due.
    fn must_be_complete(&self, read: usize, last_read: Option<usize>) -> bool {
        !self.options.stale_reads || self.operations[read].is_probe() || Some(read) == last_read
    }

    /// The finding for a key without a violation. If reads may be stale, only a final read that
    /// found a write, or began after it, shows that it was kept.
    fn finding_without_violation(&self, key: &str, indices: &[usize]) -> Finding {
        if !self.options.stale_reads {
            return Finding::Holds;
        }
        let last_read = self.last_read(indices);
        let last_start = last_read.map_or(0, |read| self.start(read));
        let found = last_read.map_or(&[][..], |read| self.elements(read));
        let is_unread = |write: &&usize| {
            (last_start..NEVER).contains(&self.due(**write))
                && match &self.operations[**write].op {
                    Op::Insert(_, value) => !found.contains(value),
                    op => !AnyWorkload::is_read(op),
                }
        };
        match indices.iter().find(is_unread) {
            None => Finding::Holds,
            Some(write) => Finding::Unknown(format!(
                "{key} has no final read: none that succeeded began after {} was acknowledged",
                self.names.operation(*write)
            )),
        }
    }

    fn elements(&self, index: usize) -> &[i64] {
        match self.answer(index) {
            Some(Ret::Values(values)) => values,
            Some(Ret::Value(value)) => value.as_slice(),
            _ => &[],
        }
    }

    /// A violation by a read or a take. It names the refused write of the value, if there is one.
    fn unexpected_element(&self, wrong: usize, value: i64, text: &str) -> Finding {
        let key = AnyWorkload::part(&self.operations[wrong].op).unwrap_or(0);
        let writes = [Op::Insert(key, value), Op::Enqueue(key, value)];
        let mut operations = self.operations.iter();
        let refused =
            operations.position(|it| it.outcome == Outcome::Refused && writes.contains(&it.op));
        let cause = refused.map(|write| {
            let (value, write) = (self.names.value(value), self.names.operation(write));
            format!(": {write} tried to add {value}, and failed")
        });
        let text = format!("{text}{}", cause.unwrap_or_default());
        self.violation("unexpected element", wrong, &text, refused.as_slice())
    }

    fn values_text(&self, values: impl ExactSizeIterator<Item = i64>) -> String {
        join_some(values.map(|value| self.names.value(value)))
    }
}

struct Element {
    value: i64,
    /// The start of its first insertion.
    attempted: u64,
    /// The moment from which it is certainly in the set, and the operation that shows this.
    certain: (u64, usize),
    /// The last read so far that contained it.
    reader: usize,
}

/// The inserted elements, in ascending order.
fn inserted(checker: &Checker<'_>, indices: &[usize]) -> Vec<Element> {
    let mut elements = Vec::with_capacity(indices.len());
    for &index in indices {
        if let Op::Insert(_, value) = checker.operations[index].op {
            let (attempted, certain) = (checker.start(index), (checker.due(index), index));
            elements.push(Element { value, attempted, certain, reader: usize::MAX });
        }
    }
    elements.sort_unstable_by_key(|element| (element.value, element.attempted));
    elements.dedup_by(|next, first| {
        if next.value == first.value {
            first.certain = first.certain.min(next.certain);
        }
        next.value == first.value
    });
    elements
}

/// Finds an element. Reads are often nearly sorted, so it looks around the last one first.
fn locate(elements: &[Element], value: i64, last: &mut usize) -> Option<usize> {
    let near = last.saturating_sub(64)..elements.len().min(*last + 64);
    *last = [near, 0..elements.len()].into_iter().find_map(|range| {
        Some(range.start + elements[range].binary_search_by_key(&value, |e| e.value).ok()?)
    })?;
    Some(*last)
}

pub(super) fn set(checker: &Checker<'_>, key: &str, indices: &[usize]) -> Finding {
    let mut elements = inserted(checker, indices);
    let mut reads: Vec<usize> = checker.reads(indices).collect();
    reads.sort_by_key(|read| checker.start(*read));
    // For each read, the number of its elements that were certain when it began.
    let mut counts = vec![0; reads.len()];
    for (&read, count) in reads.iter().zip(&mut counts) {
        let (start, end) = (checker.start(read), checker.end(read));
        let (mut unexpected, mut last) = (Vec::new(), 0);
        for &value in checker.elements(read) {
            let element = locate(&elements, value, &mut last).map(|index| &mut elements[index]);
            let Some(element) = element.filter(|element| element.attempted <= end) else {
                unexpected.push(value);
                continue;
            };
            if std::mem::replace(&mut element.reader, read) == read {
                let text = format!("found {} twice in {key}", checker.names.value(value));
                return checker.violation("duplicate element", read, &text, &[]);
            }
            *count += usize::from(element.certain.0 < start);
            if !checker.options.stale_reads {
                element.certain = element.certain.min((end, read));
            }
        }
        if !unexpected.is_empty() {
            let values = checker.values_text(unexpected.iter().copied());
            let text =
                format!("found {values} in {key}, which no operation can have inserted by then");
            return checker.unexpected_element(read, unexpected[0], &text);
        }
    }
    let starts: Vec<u64> = reads.iter().map(|read| checker.start(*read)).collect();
    let mut due = vec![0; reads.len() + 1];
    elements.iter().for_each(|e| due[starts.partition_point(|start| *start <= e.certain.0)] += 1);
    (1..due.len()).for_each(|index| due[index] += due[index - 1]);
    let last_read = checker.last_read(indices);
    let is_incomplete =
        |i: &usize| counts[*i] < due[*i] && checker.must_be_complete(reads[*i], last_read);
    let Some(read) = (0..reads.len()).rfind(is_incomplete).map(|index| reads[index]) else {
        return checker.finding_without_violation(key, indices);
    };
    let mut found = checker.elements(read).to_vec();
    found.sort_unstable();
    elements
        .retain(|e| e.certain.0 < checker.start(read) && found.binary_search(&e.value).is_err());
    let Element { value, certain: (_, witness), .. } = elements[0];
    let text = format!(
        "did not find {} in {key}, although {} had {} {} before it began",
        checker.values_text(elements.iter().map(|element| element.value)),
        checker.names.operation(witness),
        if reads.contains(&witness) { "read" } else { "inserted" },
        checker.names.value(value),
    );
    for other in reads.iter().filter(|other| checker.operations[**other].is_probe()) {
        let found: BTreeSet<i64> = checker.elements(*other).iter().copied().collect();
        elements.retain(|element| !found.contains(&element.value));
    }
    let is_lost = last_read == Some(read) && !elements.is_empty();
    let name = if is_lost { LOST_ELEMENT } else { STALE_READ };
    checker.violation(name, read, &text, &[witness])
}

/// The sums of the negative and of the positive additions.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Sums {
    negative: i128,
    positive: i128,
}

impl Sums {
    fn add(&mut self, delta: i64) {
        self.negative += i128::from(delta.min(0));
        self.positive += i128::from(delta.max(0));
    }
}

pub(super) fn counter(checker: &Checker<'_>, key: &str, indices: &[usize]) -> Finding {
    let mut indices = indices.to_vec();
    indices.sort_by_key(|index| checker.start(*index));
    let last_read = checker.last_read(&indices);
    let (mut attempted, mut acknowledged) = (Sums::default(), Sums::default());
    // The highest count that was read so far, and its read.
    let mut highest = (i64::MIN, 0);
    // Each running operation by its end, with `acknowledged` and `highest` at its start.
    let mut running = BinaryHeap::<Reverse<(u64, usize, Sums, (i64, usize))>>::new();
    for next in indices.iter().copied().map(Some).chain([None]) {
        while let Some(&Reverse((end, index, due, (floor, witness)))) = running.peek()
            && next.is_none_or(|next| end < checker.start(next))
        {
            running.pop();
            if let Op::Add(_, delta) = checker.operations[index].op {
                acknowledged.add(delta);
                continue;
            }
            let count = checker.elements(index).first().copied().unwrap_or(0);
            let due =
                if checker.must_be_complete(index, last_read) { due } else { Sums::default() };
            let (low, high) =
                (due.positive + attempted.negative, due.negative + attempted.positive);
            if !(low..=high).contains(&count.into()) {
                let bounds = low..=high;
                return count_out_of_bounds(checker, key, &indices, index, count, &bounds);
            }
            if count < floor && attempted.negative == 0 && !checker.options.stale_reads {
                let other = checker.names.operation(witness);
                let text = format!(
                    "read {count} from {key}, although {other} had read {floor} before it began"
                );
                return checker.violation("count decreased", index, &text, &[witness]);
            }
            highest = highest.max((count, index));
        }
        let Some(index) = next else { break };
        let mut end = checker.end(index);
        if let Op::Add(_, delta) = checker.operations[index].op {
            attempted.add(delta);
            end = checker.due(index);
        }
        if end != NEVER {
            running.push(Reverse((end, index, acknowledged, highest)));
        }
    }
    checker.finding_without_violation(key, &indices)
}

/// Reports a read with the acknowledged additions that its count leaves out.
fn count_out_of_bounds(
    checker: &Checker<'_>,
    key: &str,
    indices: &[usize],
    read: usize,
    count: i64,
    bounds: &RangeInclusive<i128>,
) -> Finding {
    let (low, high) = (bounds.start(), bounds.end());
    let is_low = *low > count.into();
    let last_read = checker.last_read(indices);
    let raises_bound = |index: &usize| {
        matches!(checker.operations[*index].op, Op::Add(_, delta) if (delta > 0) == is_low)
            && checker.due(*index) < checker.start(read)
            && checker.must_be_complete(read, last_read)
    };
    let additions: Vec<usize> = indices.iter().copied().filter(raises_bound).collect();
    let range = if low == high { low.to_string() } else { format!("{low} to {high}") };
    let mut text =
        format!("read {count} from {key}, but the additions until then allow only {range}");
    let mut final_reads = checker.reads(indices).filter(|it| checker.operations[*it].is_probe());
    let is_low_everywhere = is_low
        && final_reads.all(|it| checker.elements(it).iter().all(|found| *low > (*found).into()));
    if is_low_everywhere && !additions.is_empty() && last_read == Some(read) {
        text += ". This is the last read, so acknowledged additions are lost";
    }
    let name = if is_low { "count too low" } else { "count too high" };
    checker.violation(name, read, &text, &additions)
}

/// The enqueues and the takes of a queue, each as its value, a moment and its index, sorted. The
/// moment is the start of an enqueue and the end of a take.
fn queue_accesses(checker: &Checker<'_>, indices: &[usize]) -> [Vec<(i64, u64, usize)>; 2] {
    let mut enqueues = Vec::new();
    let mut takes = Vec::new();
    for &index in indices {
        if let Op::Enqueue(_, value) = checker.operations[index].op {
            enqueues.push((value, checker.start(index), index));
        }
        takes.extend(
            checker.elements(index).iter().map(|value| (*value, checker.end(index), index)),
        );
    }
    enqueues.sort_unstable();
    takes.sort_unstable();
    [enqueues, takes]
}

pub(super) fn queue(checker: &Checker<'_>, key: &str, indices: &[usize]) -> Finding {
    let is_drain = |index: &usize| matches!(checker.operations[*index].op, Op::Drain(_));
    let drain = indices.iter().copied().rfind(|i| is_drain(i) && checker.answer(*i).is_some());
    let mut lost = Vec::new();
    // An acknowledged enqueue whose value never came out, and that no drain could have found.
    let mut unread = None;
    let drained = drain.map_or(0, |drain| checker.end(drain));
    let [all_enqueues, all_takes] = queue_accesses(checker, indices);
    let mut later_enqueues = &all_enqueues[..];
    let mut later_takes = &all_takes[..];
    while let Some(&(value, ..)) =
        later_enqueues.first().into_iter().chain(later_takes.first()).min()
    {
        let enqueues = split_off_value(&mut later_enqueues, value);
        let takes = split_off_value(&mut later_takes, value);
        for (count, &(_, end, take)) in takes.iter().enumerate() {
            if enqueues.get(count).is_some_and(|(_, start, _)| *start <= end) {
                continue;
            }
            let text = format!("took {} from {key}", checker.names.value(value));
            let Some(&(.., other)) = takes[..count].last() else {
                let text = format!("{text}, which no operation can have enqueued by then");
                return checker.unexpected_element(take, value, &text);
            };
            let text =
                format!("{text}, although {} took its last copy", checker.names.operation(other));
            return checker.violation("duplicate element", take, &text, &[other]);
        }
        let is_due = |e: &usize| drain.is_some_and(|drain| checker.end(*e) < checker.start(drain));
        let due = enqueues.iter().map(|(.., enqueue)| *enqueue).filter(is_due);
        let acknowledged = enqueues.iter().filter(|(.., it)| checker.answer(*it).is_some());
        let mut left = acknowledged.skip(takes.len());
        unread = unread
            .or(left
                .find(|(_, start, it)| *start >= drained && !checker.operations[*it].is_probe()));
        lost.extend(due.skip(takes.len()).map(|enqueue| (value, enqueue)));
    }
    let unless_lost = match (unread, drain) {
        (None, _) => Finding::Holds,
        (Some(_), None) => Finding::Unknown(format!("{key} was never drained")),
        (Some(&(.., enqueue)), Some(_)) => {
            let enqueue = checker.names.operation(enqueue);
            Finding::Unknown(format!("{key} was not drained after {enqueue}"))
        }
    };
    let Some(drain) = drain else { return unless_lost };
    let may_have_taken = |index: &usize| {
        let takes = !matches!(checker.operations[*index].op, Op::Enqueue(..));
        takes && checker.answer(*index).is_none() && checker.start(*index) <= checker.end(drain)
    };
    let unanswered: Vec<usize> = indices.iter().copied().filter(may_have_taken).collect();
    if lost.len() <= unanswered.len() {
        return unless_lost;
    }
    let values = checker.values_text(lost.iter().map(|(value, _)| *value));
    if unanswered.iter().any(is_drain) {
        return Finding::Unknown(format!(
            "a drain without an answer may have taken {values} from {key}"
        ));
    }
    let mut text = format!("drained {key}, but {values} had been enqueued and never came out");
    if !unanswered.is_empty() {
        text +=
            &format!("; dequeues without an answer explain at most {} of them", unanswered.len());
    }
    checker.violation(LOST_ELEMENT, drain, &text, &[lost[0].1])
}

/// Removes the first accesses that have this value, and returns them.
fn split_off_value<'a>(
    accesses: &mut &'a [(i64, u64, usize)],
    value: i64,
) -> &'a [(i64, u64, usize)] {
    let count = accesses.iter().take_while(|(other, ..)| *other == value).count();
    let (first, rest) = accesses.split_at(count);
    *accesses = rest;
    first
}
