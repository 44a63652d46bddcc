//! Decides buffered durable linearizability (Izraelevitz, Mendes and Scott, DISC 2016): operations are linearizable,
//! except that a crash may undo a suffix of them, back to the last flush.
//!
//! A depth-first search puts operations, flushes and crashes in order, and chooses the suffix that each crash undoes. A
//! wrong choice may show only much later. So after each crash, the search first asks whether each part of the object
//! can still be explained alone.
//!
//! Each order of concurrent writes leaves another buffer. Most stores execute operations in the order of their
//! invocations, so a first search tries only that order.

use crate::history::{History, Moment, Outcome};
use crate::internal::allowance;
use crate::seed::Seed;
use crate::spec::Spec;
use crate::verdict::{Verdict, Violation};
use std::collections::{BTreeMap, BTreeSet};

/// The name of the property in verdicts.
pub const PROPERTY: &str = "durable after flush";

const LOST_FLUSHED_WRITE: &str = "lost flushed write";
const NO_PREFIX: &str = "no prefix explains";
const RULE: &str = "a crash may undo a suffix of the operations, but none before the last flush \
                    (Izraelevitz, Mendes and Scott 2016)";
/// The end of an event that may take effect at any later moment, or never.
const NEVER: u64 = u64::MAX;

/// The ways in which a store can lose its buffer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Loss {
    /// A write that was flushed is gone.
    Flushed,
    /// The operations that are left are no prefix of those before the crash.
    NoPrefix,
}

impl Loss {
    /// The violation with this explanation.
    #[must_use]
    pub fn violation(self, at: crate::Time, explanation: String) -> Violation {
        let (clause, headline) = match self {
            Loss::Flushed => (LOST_FLUSHED_WRITE, LOST_FLUSHED_WRITE),
            Loss::NoPrefix => (NO_PREFIX, "a crash left no prefix of the operations"),
        };
        let violation = Violation::new(PROPERTY, clause, at, explanation);
        Violation { headline: headline.to_owned(), rule: RULE.to_owned(), ..violation }
    }
}

/// A history with its flushes and crashes.
pub struct BufferedHistory<'a, S: Spec> {
    /// The operations of clients.
    pub history: &'a History<S>,
    /// Whether an operation makes itself and all earlier ones durable.
    pub is_flush: &'a dyn Fn(&S::Op) -> bool,
    /// The start and the end of each successful flush that is no operation.
    pub flushes: &'a [(Moment, Moment)],
    /// The moment of each crash, and the one by which clients must see its loss, if there is one.
    pub crashes: Vec<(Moment, Option<Moment>)>,
}

/// An operation, a flush or a crash. It takes effect between `start` and `end`, which are positions in the run.
#[derive(Clone, Copy)]
struct Event {
    start: u64,
    end: u64,
    /// The index in the history, and that of the part.
    operation: Option<(usize, usize)>,
    is_flush: bool,
    is_crash: bool,
}

impl<S: Spec> BufferedHistory<'_, S> {
    /// The start and the end of all successful flushes.
    fn all_flushes(&self) -> impl Iterator<Item = (Moment, Moment, Option<usize>)> {
        let operations = self.history.operations.iter().enumerate();
        let operations = operations
            .filter(|(_, it)| matches!(it.outcome, Outcome::Ok(_)) && (self.is_flush)(&it.op));
        let operations = operations.map(|(index, it)| (it.invoked, it.completed, Some(index)));
        operations.chain(self.flushes.iter().map(|(start, end)| (*start, *end, None)))
    }

    /// Whether a crash follows a successful flush.
    #[must_use]
    pub fn tests_durability(&self) -> bool {
        self.all_flushes().any(|(_, end, _)| self.crashes.iter().any(|(crash, _)| end < *crash))
    }

    /// The events as they were known at the position `until`, in the order of their ends, and the number of parts.
    fn events(&self, until: u64) -> (Vec<Event>, usize) {
        let operations = &self.history.operations;
        // A flush concerns all parts, although it need not read or change any.
        let is_pure_flush = |op: &S::Op| (self.is_flush)(op) && S::part(op).is_none();
        let has_parts =
            operations.iter().all(|it| S::part(&it.op).is_some() || is_pure_flush(&it.op))
                && operations.iter().any(|it| S::part(&it.op).is_some());
        let event = |start: Moment, end: Option<Moment>| Event {
            start: start.order,
            end: end.map(|end| end.order).filter(|end| *end <= until).unwrap_or(NEVER),
            operation: None,
            is_flush: false,
            is_crash: false,
        };
        let (mut events, mut parts) = (Vec::new(), BTreeMap::new());
        for (index, it) in
            operations.iter().enumerate().filter(|(_, it)| it.outcome != Outcome::Refused)
        {
            let mut new =
                event(it.invoked, (it.outcome != Outcome::Unknown).then_some(it.completed));
            new.is_flush = new.end != NEVER && (self.is_flush)(&it.op);
            let matters = new.end != NEVER || !S::is_read(&it.op);
            if matters && !(has_parts && is_pure_flush(&it.op)) {
                let next = parts.len();
                let part = *parts.entry(S::part(&it.op).filter(|_| has_parts)).or_insert(next);
                new.operation = Some((index, part));
            }
            events.push(new);
        }
        let flushes = self.flushes.iter().filter(|(_, end)| end.order <= until);
        events.extend(
            flushes.map(|(start, end)| Event { is_flush: true, ..event(*start, Some(*end)) }),
        );
        events.extend(
            self.crashes.iter().map(|(start, end)| Event { is_crash: true, ..event(*start, *end) }),
        );
        events.retain(|it| {
            it.start <= until && (it.operation.is_some() || it.is_flush || it.is_crash)
        });
        events.sort_by_key(|it| (it.end, it.start));
        (events, parts.len())
    }

    /// Whether some order explains the answers up to the position `until`; `None` if the budget runs out.
    fn is_explained(&self, until: u64, heeds_flushes: bool, budget: u64) -> Option<bool> {
        let (mut events, parts) = self.events(until);
        events.iter_mut().for_each(|event| event.is_flush &= heeds_flushes);
        let mut model = Model::new(self.history);
        let step = &mut |state, operation, is_answered| model.step(state, operation, is_answered);
        let start = Prefix {
            is_done: vec![false; events.len()],
            durable: vec![0; parts],
            buffer: Vec::new(),
            only_part: None,
        };
        let known = BTreeMap::new();
        let mut search =
            Search { events, step, known, budget, is_in_order: true, keeps_survivors: true };
        // Most histories have a simple explanation, which a narrower search finds much sooner.
        for keeps_survivors in [true, false] {
            search = Search { known: BTreeMap::new(), budget, keeps_survivors, ..search };
            if search.can_complete(start.clone()) == Some(true) {
                return Some(true);
            }
        }
        Search { known: BTreeMap::new(), budget, is_in_order: false, ..search }.can_complete(start)
    }

    /// Judges the history. The budget is the number of prefixes of orders that each search may try.
    #[must_use]
    pub fn judge(&self, budget: u64) -> Verdict {
        match self.is_explained(NEVER, true, budget) {
            Some(true) => Verdict::Pass,
            Some(false) => Verdict::Fail(self.explain(budget / 16)),
            None => Verdict::Unknown(format!(
                "whether a crash lost a flushed write was not decided within {budget} steps of the search. Try fewer \
                 operations in a case, or more flushes and reads. In Rust, `Spec::part` can help, too"
            )),
        }
    }

    /// Finds the first answer by which the history is known to be wrong.
    fn explain(&self, budget: u64) -> Violation {
        let operations = &self.history.operations;
        let is_answered = |index: &usize| matches!(operations[*index].outcome, Outcome::Ok(_));
        let mut answered: Vec<usize> = (0..operations.len()).filter(is_answered).collect();
        answered.sort_by_key(|index| operations[*index].completed.order);
        let end_of = |index: usize| operations[index].completed.order;
        let right = answered
            .partition_point(|it| self.is_explained(end_of(*it), true, budget) != Some(false));
        let index =
            *answered.get(right).or(answered.last()).expect("only answers can refute a history");
        let wrong = &operations[index];
        let Outcome::Ok(answer) = &wrong.outcome else { unreachable!("it was answered") };
        let found = format!("{} returned {answer} at {}", wrong.op, wrong.completed.time);
        let crash =
            self.crashes.iter().map(|(start, _)| *start).filter(|it| *it < wrong.completed).max();
        let flushes = self.all_flushes().filter(|(_, end, _)| *end < wrong.completed);
        let flush =
            flushes.filter(|(start, ..)| crash.is_some_and(|it| *start < it)).max_by_key(|it| it.1);
        let at = wrong.completed.time;
        let mut violation = match flush {
            Some((_, end, _)) if self.is_explained(end_of(index), false, budget) == Some(true) => {
                let text = format!(
                    "{found}. That is possible only if a crash has undone a flushed write; the last flush \
                     before a crash succeeded at {}.",
                    end.time
                );
                Loss::Flushed.violation(at, text)
            }
            _ => {
                let text = format!(
                    "{found}. No order of the operations explains that, even if each crash undoes any number \
                     of the last ones since a flush."
                );
                Loss::NoPrefix.violation(at, text)
            }
        };
        violation.operations = flush.and_then(|it| it.2).into_iter().chain([index]).collect();
        violation.nodes.extend(wrong.node);
        violation
    }
}

/// Applies operations to numbered states, so that the search is compiled only once. The initial state is 0.
struct Model<'a, S: Spec> {
    history: &'a History<S>,
    states: Vec<S::State>,
    numbers_by_hash: BTreeMap<u64, Vec<usize>>,
    results: BTreeMap<(usize, usize), Vec<usize>>,
}

impl<'a, S: Spec> Model<'a, S> {
    fn new(history: &'a History<S>) -> Self {
        let mut model = Model {
            history,
            states: Vec::new(),
            numbers_by_hash: BTreeMap::new(),
            results: BTreeMap::new(),
        };
        model.number(S::init());
        model
    }

    fn number(&mut self, state: S::State) -> usize {
        let numbers = self.numbers_by_hash.entry(Seed(0).fork_by_hash(&state).0).or_default();
        numbers.iter().copied().find(|number| self.states[*number] == state).unwrap_or_else(|| {
            numbers.push(self.states.len());
            self.states.push(state);
            self.states.len() - 1
        })
    }

    /// The states that an operation can leave, with its answer if that counts.
    fn step(&mut self, state: usize, index: usize, is_answered: bool) -> Vec<usize> {
        if let Some(known) = self.results.get(&(state, index)) {
            return known.clone();
        }
        let (before, operation) = (&self.states[state], &self.history.operations[index]);
        let answer = match &operation.outcome {
            Outcome::Ok(answer) if is_answered => Some(answer),
            _ => None,
        };
        let (op, mut after) = (&operation.op, before.clone());
        let usual = S::apply(&mut after, op);
        let (mut results, mut accepted) = (vec![(after, usual)], None);
        if S::NONDETERMINISTIC {
            results.extend(S::alternatives(before, op));
            accepted = S::accept(before, op, answer);
        }
        results.retain(|(_, ret)| answer.is_none_or(|answer| S::is_same_answer(op, ret, answer)));
        let states = results.into_iter().map(|(state, _)| state).chain(accepted);
        let numbers: Vec<usize> = states.map(|state| self.number(state)).collect();
        self.results.insert((state, index), numbers.clone());
        numbers
    }
}

/// The start of an order of the events.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Prefix {
    is_done: Vec<bool>,
    /// The state of each part at the last flush.
    durable: Vec<usize>,
    /// The changes since then, each as a part and its new state.
    buffer: Vec<(usize, usize)>,
    /// If it is set, the operations on other parts are ignored.
    only_part: Option<usize>,
}

impl Prefix {
    fn state_of(&self, part: usize) -> usize {
        self.buffer
            .iter()
            .rfind(|(changed, _)| *changed == part)
            .map_or(self.durable[part], |it| it.1)
    }

    fn flush(mut self) -> Prefix {
        self.buffer.drain(..).for_each(|(part, state)| self.durable[part] = state);
        self
    }

    fn restrict(&self, part: usize, events: &[Event]) -> Prefix {
        let is_ignored =
            |it: &Event| !it.is_flush && it.operation.is_some_and(|(_, other)| other != part);
        let mut durable = vec![0; self.durable.len()];
        durable[part] = self.durable[part];
        Prefix {
            is_done: events
                .iter()
                .zip(&self.is_done)
                .map(|(it, is_done)| *is_done || is_ignored(it))
                .collect(),
            durable,
            buffer: self.buffer.iter().copied().filter(|(changed, _)| *changed == part).collect(),
            only_part: Some(part),
        }
    }
}

struct Search<'a> {
    events: Vec<Event>,
    step: &'a mut dyn FnMut(usize, usize, bool) -> Vec<usize>,
    /// Whether a prefix can be completed.
    known: BTreeMap<Prefix, bool>,
    budget: u64,
    /// Whether operations take effect only in the order of their invocations.
    is_in_order: bool,
    /// Whether a change that has survived one crash survives all later ones.
    keeps_survivors: bool,
}

impl Search<'_> {
    /// `None` if the budget runs out.
    fn can_complete(&mut self, start: Prefix) -> Option<bool> {
        // The prefixes that are being extended, each with its untried extensions.
        let mut path: Vec<(Prefix, Vec<(Prefix, bool)>)> = Vec::new();
        let mut next = (start, true);
        loop {
            let (prefix, follows_crash) = next;
            // The cost grows with the length of the history, and so does the memory.
            let cost = 1 + self.events.len() as u64 / 256;
            self.budget = self.budget.checked_sub(cost).filter(|_| allowance::take(cost))?;
            let known = self.known.get(&prefix).copied();
            let mut pending =
                self.events.iter().zip(&prefix.is_done).filter(|(_, is_done)| !**is_done);
            let deadline = pending.next().map_or(NEVER, |(event, _)| event.end);
            if known == Some(true) || deadline == NEVER {
                self.known.extend(path.into_iter().map(|(prefix, _)| (prefix, true)));
                return Some(true);
            }
            if known.is_none() {
                let is_hopeless = follows_crash && !self.can_complete_each_part(&prefix)?;
                let extensions =
                    if is_hopeless { Vec::new() } else { self.extensions(&prefix, deadline) };
                path.push((prefix, extensions));
            }
            next = loop {
                let Some((_, extensions)) = path.last_mut() else { return Some(false) };
                match extensions.pop() {
                    Some(extension) => break extension,
                    None => self.known.extend(path.pop().map(|(prefix, _)| (prefix, false))),
                }
            };
        }
    }

    fn can_complete_each_part(&mut self, prefix: &Prefix) -> Option<bool> {
        let parts = prefix.durable.len();
        for part in (0..parts).filter(|_| parts > 1 && prefix.only_part.is_none()) {
            if !self.can_complete(prefix.restrict(part, &self.events))? {
                return Some(false);
            }
        }
        Some(true)
    }

    /// The events that can follow a prefix, if the next one must begin by the deadline.
    fn candidates(&self, prefix: &Prefix, deadline: u64) -> Vec<(usize, Event)> {
        let pending = || self.events.iter().copied().enumerate().filter(|it| !prefix.is_done[it.0]);
        let first_of = |is_wanted: fn(&Event) -> bool| {
            pending().filter(|(_, it)| is_wanted(it)).min_by_key(|(_, it)| it.start).map(|it| it.0)
        };
        // Crashes without an end are alike once they have begun.
        let is_open_crash = |it: &Event| it.is_crash && it.end == NEVER;
        let (operation, crash) = (first_of(|it| it.operation.is_some()), first_of(is_open_crash));
        let is_next = |(index, it): &(usize, Event)| {
            it.start <= deadline
                && (!self.is_in_order || it.operation.is_none() || operation == Some(*index))
                && (!is_open_crash(it) || crash == Some(*index))
        };
        pending().filter(is_next).collect()
    }

    /// The prefixes with one more event, each with whether that is a crash. The last one is the most likely.
    fn extensions(&mut self, prefix: &Prefix, deadline: u64) -> Vec<(Prefix, bool)> {
        let mut extensions = Vec::new();
        for (index, event) in self.candidates(prefix, deadline).into_iter().rev() {
            let mut next = prefix.clone();
            next.is_done[index] = true;
            let is_optional = event.end == NEVER;
            if event.is_crash {
                // Most crashes keep all of the buffer, or none of it.
                let all = prefix.buffer.len();
                let lengths =
                    (1..all).chain((all > 0).then_some(0)).chain((!is_optional).then_some(all));
                let undo =
                    |length| Prefix { buffer: prefix.buffer[..length].to_vec(), ..next.clone() };
                let settle = |it: Prefix| if self.keeps_survivors { it.flush() } else { it };
                extensions.extend(lengths.map(|length| (settle(undo(length)), true)));
                continue;
            }
            let operation =
                event.operation.filter(|(_, part)| prefix.only_part.is_none_or(|it| it == *part));
            let Some((operation, part)) = operation else {
                extensions.push((if event.is_flush { next.flush() } else { next }, false));
                continue;
            };
            if is_optional && self.is_in_order {
                // It never takes effect, and the later operations must not wait for it.
                extensions.push((next.clone(), false));
            }
            let before = prefix.state_of(part);
            let states = BTreeSet::from_iter((self.step)(before, operation, !is_optional));
            for state in states.into_iter().filter(|state| !is_optional || *state != before) {
                let mut next = next.clone();
                next.buffer.extend((state != before).then_some((part, state)));
                extensions.push((if event.is_flush { next.flush() } else { next }, false));
            }
        }
        extensions
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Operation;
    use crate::spec::kv::{Answer, Op, PutGet};
    use crate::{ClientId, RequestId, Time};

    /// The clause that these steps break, one after the other. `get k1 7` returns 7, and `put k1 7 ?` gets no answer.
    fn broken_clause(steps: &str) -> Option<String> {
        let (mut history, mut flushes, mut crashes) =
            (History::<PutGet>::default(), Vec::new(), Vec::new());
        for (order, step) in (0..).step_by(2).zip(steps.split("; ")) {
            let [start, end] = [order, order + 1].map(|order| Moment { order, time: Time(order) });
            let words: Vec<&str> = step.split(' ').collect();
            let mut add = |text: String, outcome| {
                let request = RequestId { client: ClientId(0), number: order as u32 };
                let pending = Operation::pending(request, text.parse::<Op>().expect(step), start);
                history.operations.push(Operation { outcome, completed: end, ..pending });
            };
            match words[..] {
                ["flush"] => flushes.push((start, end)),
                ["crash"] => crashes.push((start, Some(end))),
                ["failover"] => crashes.push((start, None)),
                ["get", key, value] => {
                    add(format!("get {key}"), Outcome::Ok(Answer(value.parse().ok())));
                }
                [.., "?"] => add(words[..3].join(" "), Outcome::Unknown),
                _ => add(step.to_owned(), Outcome::Ok(Answer(None))),
            }
        }
        match (BufferedHistory {
            history: &history,
            is_flush: &|_| false,
            flushes: &flushes,
            crashes,
        })
        .judge(1 << 19)
        {
            Verdict::Pass => None,
            Verdict::Fail(violation) => Some(violation.failure.clause),
            unknown => panic!("{steps}: {unknown:?}"),
        }
    }

    #[test]
    fn a_crash_may_undo_only_a_suffix_after_the_last_flush() {
        for (steps, clause) in [
            ("put k1 1; crash; get k1 -", None),
            ("put k1 1; put k2 2; crash; get k1 1; get k2 -", None),
            ("put k1 1; flush; put k1 2; crash; get k1 1", None),
            ("put k1 1; crash; get k1 1; crash; get k1 -", None),
            ("put k1 1 ?; flush; crash; get k1 -; get k1 1", None),
            ("put k1 1; failover; get k1 1; get k1 -", None),
            ("put k1 1; flush; crash; get k1 -", Some(LOST_FLUSHED_WRITE)),
            ("put k1 1; crash; get k1 1; flush; crash; get k1 -", Some(LOST_FLUSHED_WRITE)),
            ("put k1 1; flush; failover; get k1 -", Some(LOST_FLUSHED_WRITE)),
            ("put k1 1; put k2 2; crash; get k1 -; get k2 2", Some(NO_PREFIX)),
            ("put k1 1; crash; get k1 -; crash; get k1 1", Some(NO_PREFIX)),
            ("put k1 1; crash; get k1 1; get k1 -", Some(NO_PREFIX)),
            ("crash; put k1 1; get k1 -", Some(NO_PREFIX)),
        ] {
            assert_eq!(broken_clause(steps).as_deref(), clause, "{steps}");
        }
    }

    #[test]
    fn many_crashes_without_a_flush_are_decided() {
        let round = |key: u64| format!("put k{key} 1; put k{key} 2; put k{key} 3; crash; ");
        let reads = (1..=20).map(|key| format!("get k{key} {}", 1 + key % 3));
        let steps = (1..=20).map(round).collect::<String>() + &reads.collect::<Vec<_>>().join("; ");
        assert_eq!(broken_clause(&steps), None);
    }
}
