//! Finds the writes at the start of a window whose values are certainly gone at its end.
//!
//! A write that was called before the window is weakened, so the search may order it last. Reports must not offer its
//! value as a right answer.

use crate::history::{History, Outcome};
use crate::linearizability::parts::CheckedOp;
use crate::spec::access::Hinted;
use crate::spec::{RegisterAccess, Spec};
use std::collections::{BTreeMap, BTreeSet};

/// The value that a register holds after this write or read.
fn value_of<S: Spec>(operation: &CheckedOp<'_, S>) -> Option<Option<u64>> {
    match S::register_access(operation.op, operation.known_answer()?)? {
        RegisterAccess::Write(value) | RegisterAccess::Read(value) => Some(value),
        RegisterAccess::Swap(..) | RegisterAccess::FailedSwap(_) => None,
    }
}

/// For each value of a part, the earliest return of a read that found it before `moment`.
fn first_reads<S: Spec>(
    history: &History<S>,
    part: Option<u64>,
    moment: u64,
) -> BTreeMap<Option<u64>, u64> {
    let mut first = BTreeMap::new();
    for operation in history.operations.iter().filter(|it| it.completed.order < moment) {
        if let Outcome::Ok(answer) = &operation.outcome
            && let Some(RegisterAccess::Read(value)) =
                S::register_access(&operation.op, Some(answer))
            && S::part(&operation.op) == part
        {
            let ret = first.entry(value).or_insert(operation.completed.order);
            *ret = operation.completed.order.min(*ret);
        }
    }
    first
}

/// Removes the overwritten writes that were called before `begins` and that no read of the window needs. Returns the
/// places of the other overwritten ones. `ops` belong to a register with unique values, and the wrong one returns at `moment`.
pub(super) fn remove_unread<S: Spec>(
    history: &History<S>,
    ops: &mut Vec<CheckedOp<'_, S>>,
    (begins, moment): (u64, u64),
) -> Vec<usize> {
    let Some(wrong) = ops.iter().find(|it| it.ret == moment).copied() else { return Vec::new() };
    let first_reads = first_reads(history, S::part(wrong.op), moment);
    let reads = ops.iter().filter(|it| it.is_read && it.ret < moment);
    let read_values: BTreeSet<_> = reads.filter_map(value_of).collect();
    let earlier = ops.iter().filter(|it| it.ret < wrong.call);
    let earlier: Vec<_> = earlier.filter_map(|it| Some((it.call, value_of(it)?))).collect();
    let mut kept = Vec::new();
    ops.retain(|write| {
        let is_early = write.call < begins && !write.is_read;
        let Some(value) = value_of(write).filter(|_| is_early) else { return true };
        let done = first_reads.get(&value).map_or(write.ret, |read| write.ret.min(*read));
        if !earlier.iter().any(|(call, other)| *call > done && *other != value) {
            return true;
        }
        let is_read = read_values.contains(&value);
        kept.extend(is_read.then_some(write.place));
        is_read
    });
    kept
}
