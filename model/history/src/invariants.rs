//! Checks the invariants of a workload directly, without a search for an order of its operations.
//! This is fast for any number of clients and timeouts, but may check less than linearizability:
//! see [`description`].

use crate::anomaly::{Anomaly, Finding, Names};
use crate::history::{History, Operation, Outcome};
use crate::internal::read_back::ReadBack;
use crate::isolation::{self, Level};
use crate::linearizability;
use crate::spec::Spec;
use crate::spec::workload::{Access, AnyWorkload, Op, Ret, Workload};
use crate::ties::check_with_views;
use std::collections::BTreeMap;

mod bank;
mod keyed;
mod lock;
#[cfg(test)]
mod tests;

/// In the balances of a bank, stands for an account that was read as nil.
pub const NIL_BALANCE: i64 = i64::MIN;

/// In the balances of a bank, stands for an account that the read lacks.
pub const MISSING_BALANCE: i64 = i64::MIN + 1;

const FAILED_RULE: &str = "an operation that failed has no effect";

/// Adjusts what a workload promises.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Options {
    /// Sets and counters are eventually consistent: only final reads must be complete. Those are
    /// the reads of a key that [are the checker's own](Operation::is_probe), and its last read. One
    /// of them must begin after all writes were acknowledged.
    pub stale_reads: bool,
    /// The sum of all balances of a bank; by default that of the first read.
    pub total: Option<i64>,
    /// Whether accounts may be overdrawn.
    pub negative_balances: bool,
}

/// Says what [`check`] checks.
#[must_use]
pub const fn description(workload: Workload, options: &Options) -> &'static str {
    match workload {
        Workload::ListAppend | Workload::RwRegister => "the transactions are strictly serializable",
        Workload::Cas => "each register is linearizable",
        Workload::Set if options.stale_reads => {
            "reads contain only inserted elements, and final reads contain all acknowledged ones"
        }
        Workload::Set => {
            "each read contains only inserted elements, and all that were acknowledged or read \
             before it began"
        }
        Workload::Counter if options.stale_reads => {
            "reads stay within the attempted additions, and final reads include all acknowledged ones"
        }
        Workload::Counter => {
            "each read lies within the bounds of the acknowledged and attempted additions, and a \
             counter that only grows is never seen to shrink"
        }
        Workload::Bank if options.negative_balances => "each read has the same total",
        Workload::Bank => "each read has the same total, and no negative balance",
        Workload::Lock => "at most one owner holds the lock at a time",
        Workload::UniqueIds => "no id is given out twice",
        Workload::Queue => {
            "only enqueued elements are taken, each at most once and in any order, and no \
             acknowledged one is missing after a drain"
        }
        Workload::LongFork => "no two reads see two writes in opposite orders",
    }
}

/// Checks a history of one workload. Keys are independent. The result is unknown if the history
/// has operations of another workload, or if some key lacks the reads that could show a violation;
/// see [`ReadBack::shortfall`].
#[must_use]
pub fn check(
    history: &History<AnyWorkload>,
    workload: Workload,
    options: &Options,
    names: &dyn Names,
) -> Finding {
    let check = |history: &History<AnyWorkload>| check_moments(history, workload, options, names);
    match workload {
        Workload::Set | Workload::Counter | Workload::Queue | Workload::Bank => {
            check_with_views(history, check)
        }
        // The checkers of the others know about ties, or need no order.
        _ => check(history),
    }
}

fn check_moments(
    history: &History<AnyWorkload>,
    workload: Workload,
    options: &Options,
    names: &dyn Names,
) -> Finding {
    let operations = &history.operations[..];
    if let Some(index) = operations.iter().position(|operation| !fits(operation, workload)) {
        let name = names.operation(index);
        return Finding::Unknown(format!(
            "{name} or its answer does not fit the workload {workload}"
        ));
    }
    let checker = Checker { operations, options, names, rule: description(workload, options) };
    let finding = match workload {
        Workload::ListAppend | Workload::RwRegister => {
            isolation::check(history, Level::StrictSerializable, names)
        }
        Workload::Cas => checker.linearizable(history),
        Workload::Lock => checker.lock(history),
        Workload::Set => checker.each_key(keyed::set),
        Workload::Counter => checker.each_key(keyed::counter),
        Workload::Queue => checker.each_key(keyed::queue),
        Workload::Bank => checker.bank(),
        Workload::UniqueIds => checker.unique_ids(),
        Workload::LongFork => checker.refused_write().unwrap_or_else(|| checker.long_fork()),
    };
    let needs_read = matches!(workload, Workload::Set | Workload::Counter | Workload::Bank);
    let has_read =
        || checker.answers().any(|(index, _)| AnyWorkload::is_read(&operations[index].op));
    let has_write = || checker.answers().any(|(index, _)| !operations[index].is_probe());
    if finding != Finding::Holds {
        return finding;
    }
    if needs_read && has_write() && !has_read() {
        return Finding::Unknown(format!("the {workload} was never read"));
    }
    let shortfall = match workload {
        Workload::Set | Workload::Counter => checker.read_back().shortfall(&|key| names.key(key)),
        Workload::Bank => checker.read_back().shortfall(&|_| "the bank".to_owned()),
        _ => None,
    };
    shortfall.map_or(Finding::Holds, Finding::Unknown)
}

fn fits(operation: &Operation<AnyWorkload>, workload: Workload) -> bool {
    let own = Workload::of(&operation.op);
    if own != workload && !(own.has_transactions() && workload.has_transactions()) {
        return false;
    }
    let Outcome::Ok(answer) = &operation.outcome else { return true };
    match &operation.op {
        Op::Txn(accesses) => {
            let answers = if let Ret::Reads(answers) = answer { answers.len() } else { 0 };
            answers == accesses.iter().filter(|access| access.is_read()).count()
        }
        Op::Get(_) | Op::Count(_) | Op::Dequeue(_) => matches!(answer, Ret::Value(_)),
        Op::NewId => matches!(answer, Ret::Value(Some(_))),
        Op::Members(_) | Op::Balances | Op::Drain(_) => matches!(answer, Ret::Values(_)),
        Op::Cas(..) => matches!(answer, Ret::Flag(_)),
        Op::Acquire(_) => matches!(answer, Ret::Flag(_) | Ret::Value(Some(_))),
        Op::Transfer { .. } | Op::Insert(..) => matches!(answer, Ret::Flag(_) | Ret::Done),
        Op::Put(..) | Op::Add(..) | Op::Release(_) | Op::Enqueue(..) => *answer == Ret::Done,
    }
}

struct Checker<'a> {
    operations: &'a [Operation<AnyWorkload>],
    options: &'a Options,
    names: &'a dyn Names,
    rule: &'static str,
}

impl Checker<'_> {
    fn answers(&self) -> impl Iterator<Item = (usize, &Ret)> {
        (0..self.operations.len()).filter_map(|index| Some((index, self.answer(index)?)))
    }

    fn answer(&self, index: usize) -> Option<&Ret> {
        if let Outcome::Ok(answer) = &self.operations[index].outcome { Some(answer) } else { None }
    }

    /// Counts the reads of the writes that clients sent.
    fn read_back(&self) -> ReadBack<AnyWorkload> {
        let mut read_back = ReadBack::new(AnyWorkload::init());
        for operation in self.operations {
            let is_write =
                !operation.is_probe() && operation.outcome != Outcome::Ok(Ret::Flag(false));
            if is_write || AnyWorkload::is_read(&operation.op) {
                read_back.add(AnyWorkload::part(&operation.op).unwrap_or(0), operation);
            }
        }
        read_back
    }

    /// A violation by the operation `wrong`. Its name is put in front of `text`.
    fn violation(&self, name: &'static str, wrong: usize, text: &str, others: &[usize]) -> Finding {
        let sentence = format!("{} {text}.", self.names.operation(wrong));
        Finding::Violated(Anomaly::new(name, self.rule, sentence, [others, &[wrong]].concat()))
    }

    /// Calls `check` with the name of each key and its operations that were not refused.
    fn each_key(&self, check: fn(&Checker<'_>, &str, &[usize]) -> Finding) -> Finding {
        let mut keys: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
        for (index, operation) in self.operations.iter().enumerate() {
            if !matches!(operation.outcome, Outcome::Refused) {
                keys.entry(AnyWorkload::part(&operation.op).unwrap_or(0)).or_default().push(index);
            }
        }
        let mut result = Finding::Holds;
        for (key, indices) in keys {
            match check(self, &self.names.key(key), &indices) {
                Finding::Holds => {}
                unknown @ Finding::Unknown(_) => result = unknown,
                violated @ Finding::Violated(_) => return violated,
            }
        }
        result
    }

    fn linearizable<S: Spec>(&self, history: &History<S>) -> Finding {
        let budget = (1 << 19) + 16 * history.operations.len() as u64;
        match linearizability::check(history, budget) {
            linearizability::Finding::Linearizable => Finding::Holds,
            linearizability::Finding::Refuted(refutation) => {
                let found = refutation.violation;
                Finding::Violated(Anomaly::new(
                    "not linearizable",
                    self.rule,
                    found.explanation,
                    found.operations,
                ))
            }
            linearizability::Finding::Unknown => {
                Finding::Unknown(format!("the search for an order ran out of its {budget} steps"))
            }
        }
    }

    fn unique_ids(&self) -> Finding {
        let mut owners = BTreeMap::new();
        for (index, answer) in self.answers() {
            if let Ret::Value(Some(id)) = *answer
                && let Some(first) = owners.insert(id, index)
            {
                let text = format!(
                    "got the id {}, and so did {}",
                    self.names.value(id),
                    self.names.operation(first)
                );
                return self.violation("duplicate id", index, &text, &[first]);
            }
        }
        Finding::Holds
    }

    /// Finds a read of a value that only refused transactions have written.
    fn refused_write(&self) -> Option<Finding> {
        // For each key and value, a refused writer, unless another one may have written it.
        let mut writers = BTreeMap::new();
        for (index, operation) in self.operations.iter().enumerate() {
            let Op::Txn(accesses) = &operation.op else { continue };
            let refused = (operation.outcome == Outcome::Refused).then_some(index);
            for access in accesses {
                if let Access::Write(key, value) | Access::Append(key, value) = *access {
                    let writer = writers.entry((key, value)).or_insert(refused);
                    *writer = writer.and(refused);
                }
            }
        }
        self.answers().find_map(|(index, answer)| {
            let (Op::Txn(accesses), Ret::Reads(answers)) = (&self.operations[index].op, answer)
            else {
                return None;
            };
            let keys = accesses.iter().filter(|access| access.is_read()).map(|it| it.key());
            keys.zip(answers).find_map(|(key, values)| {
                let writer = values.iter().find_map(|value| *writers.get(&(key, *value))?)?;
                let (key, name) = (self.names.key(key), self.names.operation(writer));
                let text = format!("saw the write of {key}, but its writer, {name}, failed");
                let sentence = format!("{} {text}.", self.names.operation(index));
                Some(Finding::Violated(Anomaly::new(
                    "G1a",
                    FAILED_RULE,
                    sentence,
                    vec![writer, index],
                )))
            })
        })
    }

    fn long_fork(&self) -> Finding {
        // For two keys, a read that found a value in the first and none in the second.
        let mut witnesses = BTreeMap::new();
        let (mut values, mut finding) = (BTreeMap::new(), Finding::Holds);
        for (index, answer) in self.answers() {
            let (Op::Txn(accesses), Ret::Reads(answers)) = (&self.operations[index].op, answer)
            else {
                continue;
            };
            if !answers.is_empty() && answers.len() < accesses.len() {
                finding = Finding::Unknown(format!(
                    "{} both reads and writes",
                    self.names.operation(index)
                ));
                continue;
            }
            let reads = || accesses.iter().map(|access| access.key()).zip(answers);
            for (seen, value) in reads().filter(|(_, value)| !value.is_empty()) {
                if *values.entry(seen).or_insert(value) != value {
                    finding = Finding::Unknown(format!(
                        "{} has more than one value",
                        self.names.key(seen)
                    ));
                }
                for (missed, _) in reads().filter(|(key, value)| value.is_empty() && *key != seen) {
                    if let Some(&other) = witnesses.get(&(missed, seen)) {
                        let [a, b] = [seen, missed].map(|key| self.names.key(key));
                        let name = self.names.operation(other);
                        let text = format!(
                            "saw the write of {a} but not that of {b}, while {name} saw the opposite"
                        );
                        return self.violation("long fork", index, &text, &[other]);
                    }
                    witnesses.entry((seen, missed)).or_insert(index);
                }
            }
        }
        finding
    }
}
