//! Tells the requests of the quiesce phase apart.
//!
//! The checker writes, and repeats its reads until the replicas agree. Then it writes again to the keys of the run,
//! and reads them in the same way.

use super::{History, Operation};
use crate::seed::Seed;
use crate::spec::Spec;
use std::collections::BTreeSet;

impl<S: Spec> Operation<S> {
    /// Whether this is a write of the checker. Draining a queue counts as reading it.
    fn is_probe_write(&self) -> bool {
        self.is_probe()
            && !S::is_read(&self.op)
            && S::read_back(&self.op).as_ref() != Some(&self.op)
    }
}

impl<S: Spec> History<S> {
    /// The number of operations before the checker writes to the keys of the run again. The final reads among them
    /// show what the run has left.
    #[must_use]
    pub fn final_writes_start(&self) -> usize {
        self.first_write_after_read(0)
    }

    /// Like [`History::final_writes_start`], but the probe write and the reads after it always come before.
    #[must_use]
    pub fn rewrites_start(&self) -> usize {
        self.first_write_after_read(
            self.operations.iter().position(Operation::is_probe_write).unwrap_or(0),
        )
    }

    fn first_write_after_read(&self, from: usize) -> usize {
        let all = self.operations.iter().enumerate().skip(from);
        let mut after_read = all.skip_while(|(_, it)| !it.is_probe() || it.is_probe_write());
        let first = after_read.find(|(_, it)| it.is_probe_write());
        first.map_or(self.operations.len(), |(index, _)| index)
    }

    /// For each operation, whether it is a read that the checker repeated at the same node while it waited for the
    /// replicas to agree. All other reads of the checker are final.
    #[must_use]
    pub fn superseded_reads(&self) -> Vec<bool> {
        let mut superseded = vec![false; self.operations.len()];
        let mut later = BTreeSet::new();
        for (index, operation) in self.operations.iter().enumerate().rev() {
            if operation.is_probe_write() {
                later.clear();
            } else if operation.is_probe() && S::is_read(&operation.op) {
                let read = Seed(0).fork_by_hash(&operation.op).0;
                superseded[index] = !later.insert((operation.node, read));
            }
        }
        superseded
    }
}
