//! Checks eventual consistency: in the end all replicas agree, on a value that no write with knowledge of it has replaced.
//!
//! The quiesce phase reads each key at each node, writes to it again, and reads it once more. Both rounds are judged.

mod register;

use super::final_reads::judge_final;
use super::{Property, join_nodes, workload};
use schism_core::node::Node;
use schism_history::history::{History, Operation, Outcome};
use schism_history::internal::failure_name::NODES_DIFFER;
use schism_history::invariants::{self, Options};
use schism_history::seed::Seed;
use schism_history::spec::workload::{AnyWorkload, Op, Ret, Workload};
use schism_history::spec::{Spec, counter};
use schism_history::verdict::{Verdict, Violation};
use schism_recording::observation::Observation;
use schism_recording::trace::End;
use std::any::{Any, TypeId};
use std::collections::BTreeMap;

const PROPERTY: &str = "eventual";
const RULE: &str = "in the end all replicas agree, on a value that no write with knowledge of it has \
                    replaced";

/// The property that replicas converge without losing a write; see
/// `Check::eventually_consistent`.
#[derive(Clone, Copy, Default, Debug)]
#[non_exhaustive]
pub struct EventuallyConsistent;

impl EventuallyConsistent {
    /// Whether a final read returned the value of a write, although a later one was acknowledged.
    pub fn has_earlier_winner<S: Spec>(history: &History<S>) -> bool {
        let is_earlier =
            |reads: &Vec<usize>| register::is_earlier_winner(&history.operations, reads[0]);
        final_reads(history, &history.superseded_reads()).iter().any(is_earlier)
    }
    /// Whether it knows how the writes of this specification merge. Otherwise it can only compare the replicas.
    pub fn knows_writes_of<S: Spec>() -> bool {
        const SAMPLES: u64 = 200;
        let mut draws = Seed(0).draws();
        let mut ops = (1..=SAMPLES).map(|unique| S::generate(&mut draws, unique));
        let is_known = |op: S::Op| {
            S::is_read(&op)
                || register::written::<S>(&op).is_some()
                || as_set_or_counter(&op).is_some()
        };
        // A target file chooses its workload later, and allows this promise only for a set or a counter.
        TypeId::of::<S>() == TypeId::of::<AnyWorkload>() || S::HAS_MODEL && ops.all(is_known)
    }
}

impl<N: Node> Property<N> for EventuallyConsistent {
    fn name(&self) -> &str {
        PROPERTY
    }

    fn needs_detailed_facts(&self) -> bool {
        false
    }

    fn allows_stale_reads(&self) -> bool {
        true
    }

    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        let history = observation.history;
        if let Some(violation) = register::find_unwritten_value(&history.operations) {
            return Verdict::Fail(violation);
        }
        let superseded = observation.superseded_reads();
        let final_reads = final_reads(history, &superseded);
        if final_reads.is_empty() || !matches!(observation.end, End::Settled { .. }) {
            return Verdict::Unknown("the run did not complete its final reads".to_owned());
        }
        let operations = &history.operations;
        let violation = final_reads.iter().find_map(|reads| {
            find_difference(operations, reads).or_else(|| {
                register::find_lost_write(operations, *reads.last()?, observation.life_changes())
            })
        });
        violation
            .map(Verdict::Fail)
            .or_else(|| judge_set_or_counter(history, &superseded))
            .unwrap_or(Verdict::Pass)
    }
}

/// The indices of the answered final reads, in groups that must agree: one for each key and round.
fn final_reads<S: Spec>(history: &History<S>, superseded: &[bool]) -> Vec<Vec<usize>> {
    let mut round = 0;
    let mut groups: BTreeMap<(usize, String), Vec<usize>> = BTreeMap::new();
    for (index, operation) in history.operations.iter().enumerate().filter(|it| it.1.is_probe()) {
        if !S::is_read(&operation.op) {
            round += 1;
        } else if !superseded[index] && answer(operation).is_some() {
            groups.entry((round, operation.op.to_string())).or_default().push(index);
        }
    }
    groups.into_values().collect()
}

const fn answer<S: Spec>(operation: &Operation<S>) -> Option<&S::Ret> {
    match &operation.outcome {
        Outcome::Ok(answer) => Some(answer),
        Outcome::Refused | Outcome::Unknown => None,
    }
}

fn find_difference<S: Spec>(operations: &[Operation<S>], reads: &[usize]) -> Option<Violation> {
    let first = &operations[reads[0]];
    let agree = |one: &Operation<S>, other: &Operation<S>| {
        answer(one).zip(answer(other)).is_some_and(|(a, b)| S::answers_agree(&one.op, a, b))
    };
    let other = *reads.iter().find(|read| !agree(first, &operations[**read]))?;
    let describe = |read: &Operation<S>| {
        let equal = reads.iter().map(|it| &operations[*it]).filter(|it| agree(it, read));
        Some(format!("{} at {}", answer(read)?, join_nodes(equal.filter_map(|it| it.node))))
    };
    let explanation = format!(
        "{} still returned {}, but {}, after all faults had ended and the nodes had had time to settle.",
        first.op,
        describe(first)?,
        describe(&operations[other])?
    );
    Some(violation(NODES_DIFFER, operations, vec![reads[0], other], explanation))
}

/// A violation whose headline names the first of the `involved` operations.
fn violation<S: Spec>(
    clause: &str,
    operations: &[Operation<S>],
    involved: Vec<usize>,
    explanation: String,
) -> Violation {
    let all = || involved.iter().map(|index| &operations[*index]);
    let at = all().map(|it| it.completed.time).max().unwrap_or_default();
    let mut nodes: Vec<_> = all().filter_map(|it| it.node).collect();
    nodes.sort_unstable();
    nodes.dedup();
    Violation {
        headline: format!("{clause}: {}", operations[involved[0]].op),
        rule: RULE.to_owned(),
        nodes,
        operations: involved,
        ..Violation::new(PROPERTY, clause, at, explanation)
    }
}

fn as_set_or_counter(op: &dyn Any) -> Option<Op> {
    let op = match op.downcast_ref() {
        Some(&counter::Op::Add(key, number)) => Op::Add(key, number.cast_signed()),
        Some(&counter::Op::Total(key)) => Op::Count(key),
        None => op.downcast_ref::<Op>()?.clone(),
    };
    matches!(Workload::of(&op), Workload::Set | Workload::Counter).then_some(op)
}

/// No write to a set or a counter replaces another, so the final reads must include all that were acknowledged. Returns
/// `None` for other objects.
fn judge_set_or_counter<S: Spec>(history: &History<S>, superseded: &[bool]) -> Option<Verdict> {
    let mut ops = history.operations.iter().map(|it| as_set_or_counter(&it.op));
    let kind = ops.try_fold(None, |_, op| op.map(|op| Some(Workload::of(&op))))??;
    let convert = |answer: &dyn Any| match answer.downcast_ref::<u64>() {
        Some(total) => Ret::Value(Some(total.cast_signed())),
        None => answer.downcast_ref().cloned().unwrap_or(Ret::Done),
    };
    let mut history: History<AnyWorkload> = history
        .map(|op| as_set_or_counter(op).expect("all were converted above"), |it| convert(it));
    // The total with which a replica answers an addition may be stale.
    for operation in &mut history.operations {
        if let (Op::Add(..), Outcome::Ok(answer)) = (&operation.op, &mut operation.outcome) {
            *answer = Ret::Done;
        }
    }
    let options = Options { stale_reads: true, ..Options::default() };
    Some(judge_final(&history, superseded, &|history| {
        workload::verdict(PROPERTY, history, |names| {
            invariants::check(history, kind, &options, names)
        })
    }))
}
