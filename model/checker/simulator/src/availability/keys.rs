//! Chooses the keys that a step `available` reads and writes, so that one working shard cannot hide a dead one.

use schism_history::history::{History, Operation, Outcome};
use schism_history::spec::{RegisterAccess, Spec};

/// Maximum number of keys of one step.
pub(super) const KEYS_MAX: usize = 8;

/// The operations on one key. A specification may offer only one of the two.
pub(super) struct Key<Op> {
    pub read: Option<Op>,
    /// The argument for [`Spec::write_again`].
    pub write: Option<Op>,
    /// Whether the schedule has written it. Another write could then hide the loss of that data from the final reads.
    pub holds_data: bool,
}

/// The keys of the `sent` operations, and then those of the `samples` of the workload. Keys with writes come first.
pub(super) fn choose_keys<'a, S: Spec>(
    sent: impl Iterator<Item = &'a S::Op>,
    samples: &'a [S::Op],
    write_again: impl Fn(&S::Op) -> Vec<S::Op>,
) -> Vec<Key<S::Op>> {
    let mut keys: Vec<Key<S::Op>> = Vec::new();
    let all = sent.map(|op| (op, !S::is_read(op))).chain(samples.iter().map(|op| (op, false)));
    let (reads, others): (Vec<_>, Vec<_>) = all.partition(|(op, _)| S::is_read(op));
    for (op, holds_data) in others.into_iter().chain(reads) {
        let mut writes: Vec<_> = write_again(op).into_iter().map(Some).collect();
        writes.extend(writes.is_empty().then_some(None));
        for write in writes {
            // Reading a queue back would drain it.
            let read = S::read_back(write.as_ref().unwrap_or(op)).filter(S::is_read);
            let is_same = |key: &Key<_>| key.read == read && (read.is_some() || key.write == write);
            if let Some(index) = keys.iter().position(is_same) {
                keys[index].holds_data |= holds_data;
                keys[index].write = keys[index].write.take().or(write);
            } else if keys.len() < KEYS_MAX && (read.is_some() || write.is_some()) {
                keys.push(Key { read, write, holds_data });
            }
        }
    }
    keys
}

/// Whether the last response to this read of a register lacks the last acknowledged write.
pub(super) fn is_stale<S: Spec>(history: &History<S>, read: &S::Op) -> bool {
    let access = |operation: &Operation<S>| match &operation.outcome {
        Outcome::Ok(ret) => (S::HINTS.register_access)(&operation.op, Some(ret)),
        Outcome::Unknown => (S::HINTS.register_access)(&operation.op, None),
        Outcome::Refused => None,
    };
    let newest_first = || history.operations.iter().rev();
    let response = newest_first().filter(|it| it.op == *read).find_map(access);
    let Some(RegisterAccess::Read(found)) = response else { return false };
    for operation in newest_first().filter(|it| S::part(&it.op) == S::part(read)) {
        if let Some(RegisterAccess::Write(value) | RegisterAccess::Swap(_, value)) =
            access(operation)
            && (value == found || matches!(operation.outcome, Outcome::Ok(_)))
        {
            return value != found;
        }
    }
    found.is_some()
}
