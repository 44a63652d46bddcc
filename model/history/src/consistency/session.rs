//! Checks the session guarantees for histories of registers.
//!
//! Each guarantee implies that some write to a key came before another one. For example, if a
//! session reads one value and then another, the second was written later; if it writes a value and
//! then reads another, the one that it read was written later. The guarantees hold under some order
//! of all writes if and only if these constraints have no cycle.

mod deletes;

use super::{ConsistencyFinding, ConsistencyModel, ConsistencyViolation, Sessions};
use crate::history::{History, Operation, Outcome};
use crate::spec::access::Hinted;
use crate::spec::{RegisterAccess, Spec};
use deletes::{Deletes, Sources};
use std::collections::BTreeMap;

/// The operation that wrote a value under a key.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ValueWriter {
    One(usize),
    /// The value was written before all sessions began.
    Initial,
    Several,
}

/// The constraint that one write came before another, with the guarantee that implies it and the
/// operations that show it.
#[derive(Clone, Copy)]
struct WriteConstraint {
    from: usize,
    to: usize,
    clause: &'static str,
    shown_by: [usize; 2],
}

const READ_YOUR_WRITES: &str = "read your writes";
const MONOTONIC_READS: &str = "monotonic reads";
const MONOTONIC_WRITES: &str = "monotonic writes";
const WRITES_FOLLOW_READS: &str = "writes follow reads";
const NEVER_WRITTEN: &str = "read of a value never written";

/// The last operations of a session on a key.
#[derive(Clone, Copy, Default)]
struct LastAccess {
    /// The write that its last read saw, and that read.
    read: Option<(usize, usize)>,
    wrote: Option<usize>,
}

struct SessionChecker<'a, S: Spec> {
    history: &'a History<S>,
    model: ConsistencyModel,
    writers: BTreeMap<(u64, Option<u64>), ValueWriter>,
    deletes: &'a Deletes,
    /// A read that finds nothing under a key with deletes is left out, unless it is among these.
    sources: &'a Sources,
    constraints: Vec<WriteConstraint>,
    unchecked: UncheckedOps,
}

/// Number of answers that could violate a guarantee without being noticed.
#[derive(Default)]
struct UncheckedOps {
    /// The operation is no access to a register.
    unsupported: usize,
    /// The value that was read was written more than once, so it is unknown which write was seen.
    ambiguous: usize,
    /// The compare-and-set failed, so the value that it saw is unknown.
    failed_swaps: usize,
}

impl UncheckedOps {
    /// Why the guarantees are not known to hold; `None` if everything was checked.
    fn reason(&self) -> Option<String> {
        Some(match *self {
            UncheckedOps { unsupported: count @ 1.., .. } => format!(
                "session guarantees are only checked for registers of numbers, and {count} answers \
                 are about something else"
            ),
            UncheckedOps { ambiguous: count @ 1.., .. } => format!(
                "{count} reads saw a value that was written more than once, so it is unknown which \
                 write they saw"
            ),
            UncheckedOps { failed_swaps: count @ 1.., .. } => {
                format!("{count} compare-and-sets failed, so it is unknown which write they saw")
            }
            _ => return None,
        })
    }
}

pub(super) fn check<S: Spec>(
    history: &History<S>,
    initial: &[usize],
    model: ConsistencyModel,
) -> ConsistencyFinding {
    let deletes = Deletes::new(history, initial);
    let judge = |sources: &Sources| find_violation(history, initial, model, (&deletes, sources));
    match judge(&Sources::new()) {
        ConsistencyFinding::Violated(violation) if violation.operations.len() > 2 => {
            ConsistencyFinding::Violated(shorten(history, model, &deletes, violation))
        }
        finding @ ConsistencyFinding::Violated(_) => finding,
        finding => deletes.choose_sources(history, initial, &judge).unwrap_or(finding),
    }
}

/// Number of operations that may be looked at to shorten a cycle.
const SHORTEN_WORK_MAX: usize = 1 << 18;

/// Leaves out operations of a cycle as long as the others violate the model. A write stays if one of
/// them read its value.
fn shorten<S: Spec>(
    history: &History<S>,
    model: ConsistencyModel,
    deletes: &Deletes,
    mut violation: ConsistencyViolation,
) -> ConsistencyViolation {
    let mut chunk = violation.operations.len() / 2;
    let mut from = 0;
    let mut work = 0;
    while chunk > 0 && work < SHORTEN_WORK_MAX {
        let mut places = violation.operations.clone();
        work += places.len();
        if from >= places.len() {
            chunk /= 2;
            from = 0;
            continue;
        }
        places.drain(from..places.len().min(from + chunk));
        let operations = places.iter().map(|place| history.operations[*place].clone()).collect();
        match find_violation(&History { operations }, &[], model, (deletes, &Sources::new())) {
            ConsistencyFinding::Violated(shorter) if shorter.clause != NEVER_WRITTEN => {
                let operations = shorter.operations.iter().map(|at| places[*at]).collect();
                violation = ConsistencyViolation { operations, ..shorter };
                from = 0;
            }
            _ => from += chunk,
        }
    }
    ConsistencyViolation { minimal: chunk == 0, ..violation }
}

fn find_violation<S: Spec>(
    history: &History<S>,
    initial: &[usize],
    model: ConsistencyModel,
    (deletes, sources): (&Deletes, &Sources),
) -> ConsistencyFinding {
    let mut checker = SessionChecker {
        history,
        model,
        writers: writers(history, initial),
        deletes,
        sources,
        constraints: Vec::new(),
        unchecked: UncheckedOps::default(),
    };
    for session in Sessions::new(history, initial).0 {
        if let Some(violation) = checker.session(&session) {
            return ConsistencyFinding::Violated(violation);
        }
    }
    if let Some(cycle) = find_cycle(history.operations.len(), &checker.constraints) {
        return ConsistencyFinding::Violated(checker.violation(&cycle));
    }
    checker.unchecked.reason().map_or(ConsistencyFinding::Satisfied, ConsistencyFinding::Unknown)
}

/// Finds an answer with a value that no operation wrote. `None` also if some operation is no access
/// to a register, since that one may have written anything.
pub(super) fn find_unwritten_read<S: Spec>(history: &History<S>) -> Option<usize> {
    let writers = writers(history, &[]);
    let mut unwritten = None;
    for (place, operation) in history.operations.iter().enumerate() {
        let access = match &operation.outcome {
            Outcome::Ok(ret) => S::register_access(&operation.op, Some(ret))?,
            Outcome::Unknown if !S::is_read(&operation.op) => {
                S::register_access(&operation.op, None).and(S::part(&operation.op))?;
                continue;
            }
            Outcome::Unknown | Outcome::Refused => continue,
        };
        let key = S::part(&operation.op)?;
        if let RegisterAccess::Read(value @ Some(_)) | RegisterAccess::Swap(value @ Some(_), _) =
            access
            && !writers.contains_key(&(key, value))
        {
            unwritten.get_or_insert(place);
        }
    }
    unwritten
}

/// The key of an operation, and what it did there or may have done.
fn access_of<S: Spec>(operation: &Operation<S>) -> Option<(u64, RegisterAccess)> {
    let access = match &operation.outcome {
        Outcome::Ok(ret) => S::register_access(&operation.op, Some(ret)),
        Outcome::Unknown => S::register_access(&operation.op, None),
        Outcome::Refused => None,
    };
    S::part(&operation.op).zip(access)
}

fn writers<S: Spec>(
    history: &History<S>,
    initial: &[usize],
) -> BTreeMap<(u64, Option<u64>), ValueWriter> {
    let mut writers = BTreeMap::new();
    for (place, operation) in history.operations.iter().enumerate() {
        if let Some((key, RegisterAccess::Write(value) | RegisterAccess::Swap(_, value))) =
            access_of(operation)
        {
            writers
                .entry((key, value))
                .and_modify(|writer| *writer = ValueWriter::Several)
                .or_insert_with(|| {
                    if initial.contains(&place) {
                        ValueWriter::Initial
                    } else {
                        ValueWriter::One(place)
                    }
                });
        }
    }
    writers
}

impl<S: Spec> SessionChecker<'_, S> {
    fn checks(&self, model: ConsistencyModel) -> bool {
        self.model == model || self.model == ConsistencyModel::Session
    }

    /// Adds the constraints that a session implies. Returns a violation if a single read already
    /// shows one.
    fn session(&mut self, session: &[usize]) -> Option<ConsistencyViolation> {
        let mut keys: BTreeMap<u64, LastAccess> = BTreeMap::new();
        for place in session.iter().copied() {
            let operation = &self.history.operations[place];
            let Outcome::Ok(ret) = &operation.outcome else { continue };
            let (Some(key), Some(access)) =
                (S::part(&operation.op), S::register_access(&operation.op, Some(ret)))
            else {
                self.unchecked.unsupported += 1;
                continue;
            };
            let last = keys.entry(key).or_default();
            if let RegisterAccess::Read(value) | RegisterAccess::Swap(value, _) = access
                && let Some(violation) = self.read(place, key, value, last)
            {
                return Some(violation);
            }
            match access {
                RegisterAccess::Write(_) | RegisterAccess::Swap(..) => self.write(place, last),
                RegisterAccess::FailedSwap(_) => self.unchecked.failed_swaps += 1,
                RegisterAccess::Read(_) => {}
            }
        }
        None
    }

    fn read(
        &mut self,
        at: usize,
        key: u64,
        value: Option<u64>,
        last: &mut LastAccess,
    ) -> Option<ConsistencyViolation> {
        let seen_write = match self.writers.get(&(key, value)) {
            _ if value.is_none() && self.deletes.has_key(key) => {
                match self.sources.get(&at)?.last()? {
                    Some(delete) => *delete,
                    None => return self.read_initial(at, *last),
                }
            }
            Some(ValueWriter::One(seen_write)) => *seen_write,
            Some(ValueWriter::Several) => {
                self.unchecked.ambiguous += 1;
                return None;
            }
            Some(ValueWriter::Initial) => return self.read_initial(at, *last),
            None if value.is_none() => return self.read_initial(at, *last),
            None => {
                return Some(ConsistencyViolation {
                    clause: NEVER_WRITTEN,
                    why: format!(
                        "{} returned a value that was never written.",
                        self.client_and_op(at)
                    ),
                    operations: vec![at],
                    minimal: true,
                });
            }
        };
        if let Some(wrote) = last.wrote.filter(|wrote| *wrote != seen_write)
            && self.checks(ConsistencyModel::ReadYourWrites)
        {
            self.add_constraint(wrote, seen_write, READ_YOUR_WRITES, [wrote, at]);
        }
        let reads = self.model != ConsistencyModel::ReadYourWrites;
        if let Some((known, by)) = last.read.filter(|(known, _)| *known != seen_write && reads) {
            self.add_constraint(known, seen_write, MONOTONIC_READS, [by, at]);
        }
        last.read = Some((seen_write, at));
        None
    }

    /// Handles a read that saw the initial value and no write.
    fn read_initial(&self, at: usize, last: LastAccess) -> Option<ConsistencyViolation> {
        let (clause, before) = match last {
            LastAccess { wrote: Some(wrote), .. }
                if self.checks(ConsistencyModel::ReadYourWrites) =>
            {
                (READ_YOUR_WRITES, wrote)
            }
            LastAccess { read: Some((_, by)), .. }
                if self.model != ConsistencyModel::ReadYourWrites =>
            {
                (MONOTONIC_READS, by)
            }
            _ => return None,
        };
        Some(ConsistencyViolation {
            clause,
            why: format!(
                "{} returned the initial value, but came after {}.",
                self.client_and_op(at),
                self.client_and_op(before)
            ),
            operations: vec![before, at],
            minimal: true,
        })
    }

    fn write(&mut self, at: usize, last: &mut LastAccess) {
        // Both guarantees need this constraint: monotonic writes demands it, and read-your-writes
        // relies on it to know which of the session's own writes is the newest.
        let order = self.checks(ConsistencyModel::MonotonicWrites)
            || self.checks(ConsistencyModel::ReadYourWrites);
        if let Some(wrote) = last.wrote.filter(|wrote| order && *wrote != at) {
            self.add_constraint(wrote, at, MONOTONIC_WRITES, [wrote, at]);
        }
        if let Some((saw, by)) = last.read.filter(|read| *read != (at, at))
            && self.checks(ConsistencyModel::WritesFollowReads)
        {
            self.add_constraint(saw, at, WRITES_FOLLOW_READS, [by, at]);
        }
        last.wrote = Some(at);
    }

    fn add_constraint(
        &mut self,
        from: usize,
        to: usize,
        clause: &'static str,
        shown_by: [usize; 2],
    ) {
        self.constraints.push(WriteConstraint { from, to, clause, shown_by });
    }

    /// Describes the violation that a cycle of constraints shows.
    fn violation(&self, cycle: &[WriteConstraint]) -> ConsistencyViolation {
        let mut operations: Vec<usize> = cycle
            .iter()
            .flat_map(|constraint| {
                [constraint.from, constraint.shown_by[0], constraint.shown_by[1]]
            })
            .collect();
        operations.sort_by_key(|place| self.history.operations[*place].invoked.order);
        operations.dedup();
        let sentences: Vec<String> = cycle
            .iter()
            .map(|constraint| {
                let [first, second] = constraint.shown_by;
                if constraint.from == constraint.to {
                    return format!(
                        "{} before it did {}",
                        self.clause(first),
                        self.op_text(second)
                    );
                }
                format!(
                    "{} came before {}, since {} and then {}",
                    self.client_and_op(constraint.from),
                    self.client_and_op(constraint.to),
                    self.clause(first),
                    self.op_text(second)
                )
            })
            .collect();
        // Name the most specific guarantee in the cycle: the first in this list.
        let known = [READ_YOUR_WRITES, WRITES_FOLLOW_READS, MONOTONIC_WRITES, MONOTONIC_READS];
        let clause = known
            .into_iter()
            .find(|clause| cycle.iter().any(|constraint| constraint.clause == *clause))
            .unwrap_or(MONOTONIC_READS);
        ConsistencyViolation {
            clause,
            why: format!("{}.", sentences.join("; and ")),
            operations,
            minimal: true,
        }
    }

    /// For example `c0's put k1 5`.
    fn client_and_op(&self, place: usize) -> String {
        format!("{}'s {}", self.history.operations[place].request.client, self.op_text(place))
    }

    /// For example `c0 did put k1 5`.
    fn clause(&self, place: usize) -> String {
        format!("{} did {}", self.history.operations[place].request.client, self.op_text(place))
    }

    /// For example `put k1 5` or `get k1 -> 5`.
    fn op_text(&self, place: usize) -> String {
        let operation = &self.history.operations[place];
        match &operation.outcome {
            Outcome::Ok(ret) if S::is_read(&operation.op) => format!("{} -> {ret}", operation.op),
            _ => operation.op.to_string(),
        }
    }
}

/// Finds a cycle of constraints, the shortest one through some write.
fn find_cycle(places: usize, constraints: &[WriteConstraint]) -> Option<Vec<WriteConstraint>> {
    let mut constraints_from: Vec<Vec<usize>> = vec![Vec::new(); places];
    let mut predecessor_counts = vec![0_usize; places];
    for (number, constraint) in constraints.iter().enumerate() {
        constraints_from[constraint.from].push(number);
        predecessor_counts[constraint.to] += 1;
    }
    // A write that no other must precede is in no cycle. Remove such writes until none is left.
    let mut free: Vec<usize> =
        (0..places).filter(|place| predecessor_counts[*place] == 0).collect();
    while let Some(place) = free.pop() {
        for number in &constraints_from[place] {
            let to = constraints[*number].to;
            predecessor_counts[to] -= 1;
            if predecessor_counts[to] == 0 {
                free.push(to);
            }
        }
    }
    // Each remaining write has a predecessor among them, so following predecessors leads into a
    // cycle.
    let mut follows: BTreeMap<usize, usize> = BTreeMap::new();
    for constraint in
        constraints.iter().filter(|constraint| predecessor_counts[constraint.from] > 0)
    {
        follows.insert(constraint.to, constraint.from);
    }
    let mut place = *follows.keys().find(|place| predecessor_counts[**place] > 0)?;
    for _ in 0..places {
        place = *follows.get(&place)?;
    }
    shortest_cycle(place, &constraints_from, constraints)
}

/// The shortest path from a write back to itself.
fn shortest_cycle(
    start: usize,
    after: &[Vec<usize>],
    constraints: &[WriteConstraint],
) -> Option<Vec<WriteConstraint>> {
    let mut came: BTreeMap<usize, usize> = BTreeMap::new();
    let mut next = vec![start];
    let mut at = 0;
    while at < next.len() {
        let from = next[at];
        at += 1;
        for number in &after[from] {
            let to = constraints[*number].to;
            if to == start {
                let mut cycle = vec![constraints[*number]];
                let mut place = from;
                while place != start {
                    let constraint = constraints[came[&place]];
                    cycle.push(constraint);
                    place = constraint.from;
                }
                cycle.reverse();
                return Some(cycle);
            }
            if let std::collections::btree_map::Entry::Vacant(entry) = came.entry(to) {
                entry.insert(*number);
                next.push(to);
            }
        }
    }
    None
}
