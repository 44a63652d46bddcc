//! Decides whether the value on which the replicas of a register agree may be its final one.
//!
//! Any of several concurrent writes may win, and clients cannot see when an update reaches a replica. So a write counts as
//! knowing a value only if its own node had acknowledged or returned that value before. Each doubt favours the system:
//!
//! - A restart in between may have erased the knowledge, also that of a database behind the node.
//! - A write with an unknown outcome may win, but replaces nothing.
//! - A request that was sent twice may have run at another node, or again later.
//! - A read identifies a write only if no other one stores the same value. An empty register identifies no delete.

use super::{answer, violation};
use schism_history::history::{Operation, Outcome};
use schism_history::internal::failure_name::LOST_WRITE;
use schism_history::spec::access::Hinted;
use schism_history::spec::{RegisterAccess, Spec};
use schism_history::verdict::Violation;
use schism_recording::trace::LifeChange;
use std::collections::BTreeMap;

/// The content of a register; `None` if it is empty.
type Value = Option<u64>;

/// The value that an operation stores, if it is a put or a delete.
pub(super) fn written<S: Spec>(op: &S::Op) -> Option<Value> {
    match S::register_access(op, None)? {
        RegisterAccess::Write(value) => Some(value),
        _ => None,
    }
}

fn found<S: Spec>(read: &Operation<S>) -> Option<Value> {
    match S::register_access(&read.op, Some(answer(read)?))? {
        RegisterAccess::Read(value) => Some(value),
        _ => None,
    }
}

fn may_write<S: Spec>(operation: &Operation<S>) -> bool {
    !S::is_read(&operation.op) && operation.outcome != Outcome::Refused
}

/// Finds a read, final or not, of a value that no write can have stored by then.
pub(super) fn find_unwritten_value<S: Spec>(operations: &[Operation<S>]) -> Option<Violation> {
    let mut first_writes = BTreeMap::new();
    for write in operations.iter().filter(|it| may_write(it)) {
        let value = written::<S>(&write.op)?;
        first_writes.entry((S::part(&write.op), value)).or_insert(write.invoked);
    }
    operations.iter().enumerate().find_map(|(index, read)| {
        let value = found(read)??;
        let first = first_writes.get(&(S::part(&read.op), Some(value)));
        first.is_none_or(|invoked| *invoked > read.completed).then(|| {
            let text =
                format!("{}, but no write can have stored that value by then.", describe(read));
            violation("a value that nobody wrote", operations, vec![index], text)
        })
    })
}

/// Finds an acknowledged write that has replaced the value of a final read, whichever write that value comes from.
pub(super) fn find_lost_write<S: Spec>(
    operations: &[Operation<S>],
    final_read: usize,
    life_changes: &[LifeChange],
) -> Option<Violation> {
    let read = &operations[final_read];
    let value = found(read)?;
    let (mut sources, mut sightings, mut overwrites) = (Vec::new(), Vec::new(), Vec::new());
    for (index, other) in operations.iter().enumerate() {
        let is_elsewhere = S::part(&other.op).is_some_and(|key| Some(key) != S::part(&read.op));
        if is_elsewhere || other.invoked > read.completed {
            continue;
        }
        if !may_write(other) {
            sightings.extend((found(other) == Some(value)).then_some(index));
        } else if written::<S>(&other.op)? == value {
            sources.push(index);
        } else if other.precedes(read) {
            overwrites.push(index);
        }
    }
    let ending = format!(
        "after all faults had ended, the nodes agreed that {} returns {}",
        read.op,
        answer(read)?
    );
    if sources.is_empty() {
        let lost = *overwrites.last()?;
        let text = format!("{}, but {ending}.", describe(&operations[lost]));
        return Some(violation(LOST_WRITE, operations, vec![lost, final_read], text));
    }
    if value.is_none() || sources.len() > 1 {
        sightings.clear();
    }
    let find_replacement = |source: &usize| {
        let mut witnesses = [source].into_iter().chain(&sightings);
        let replacement = witnesses.find_map(|&witness| {
            let knows =
                |write: &&usize| knows(&operations[**write], &operations[witness], life_changes);
            Some((witness, *overwrites.iter().find(knows)?))
        });
        replacement.filter(|_| !operations[*source].was_resent)
    };
    let (witness, lost) =
        sources.iter().map(find_replacement).collect::<Option<Vec<_>>>()?.pop()?;
    let text = format!(
        "{}. Then {}, so this write replaced a state that its node knew. But {ending}.",
        describe(&operations[witness]),
        describe(&operations[lost])
    );
    Some(violation(LOST_WRITE, operations, vec![lost, witness, final_read], text))
}

/// Whether an acknowledged write began after the one whose value a final read returns.
pub(super) fn is_earlier_winner<S: Spec>(operations: &[Operation<S>], final_read: usize) -> bool {
    let read = &operations[final_read];
    let Some(value) = found(read) else { return false };
    let is_write = |it: &&Operation<S>| may_write(it) && S::part(&it.op) == S::part(&read.op);
    let writes = || operations[..final_read].iter().filter(is_write);
    let winner = writes().rfind(|it| written::<S>(&it.op) == Some(value));
    winner.is_some_and(|winner| writes().any(|it| winner.precedes(it) && it.precedes(read)))
}

/// Whether the node of a write certainly still knew what it had acknowledged or returned in `witness`.
fn knows<S: Spec>(
    write: &Operation<S>,
    witness: &Operation<S>,
    life_changes: &[LifeChange],
) -> bool {
    let between = witness.invoked.order..=write.completed.order;
    witness.precedes(write)
        && write.node.is_some_and(|node| witness.node == Some(node))
        && !write.was_resent
        && !life_changes.iter().any(|change| between.contains(&change.at.order))
}

/// Describes a successful operation: `n1 acknowledged put k1 5 at 0.002 s`.
fn describe<S: Spec>(operation: &Operation<S>) -> String {
    let node = operation.node.map_or("a node".to_owned(), |node| node.to_string());
    let (op, time) = (&operation.op, operation.completed.time);
    match answer(operation).filter(|_| S::is_read(op)) {
        Some(answer) => format!("{node} answered {op} with {answer} at {time}"),
        None => format!("{node} acknowledged {op} at {time}"),
    }
}
