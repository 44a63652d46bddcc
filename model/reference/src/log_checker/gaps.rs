//! Checks the indexes that a node passes without applying them.
//!
//! Many libraries keep no-ops and configuration changes from the state machine. So a gap is refused only if the facts
//! show that the state machine needed one of its entries: the entry carries a request, or some node applies it.

use super::LogChecker;
use super::persistent::{GrowableList, ListKind};
use crate::clause::{CheckResult, Clause, Contradiction};
use crate::fact::FactRecord;
use schism_history::id::NodeId;
use schism_history::time::Time;
use std::ops::Range;

/// Indexes that a node has passed, and that no node had applied by then.
#[derive(Clone, Debug)]
pub(super) struct Gap {
    pub indexes: Range<u64>,
    /// The clause that breaks if one of them is applied later.
    pub clause: Clause,
    node: NodeId,
    time: Time,
}

impl<K: ListKind> LogChecker<K> {
    /// Checks that a node may pass these indexes without applying them, and records the gap.
    pub(super) fn check_gap(
        &mut self,
        clause: Clause,
        record: &FactRecord,
        indexes: Range<u64>,
    ) -> CheckResult {
        let known = self.entries.last().max(self.applied.len() as u64);
        let mut reported = indexes.clone().take_while(|index| *index <= known);
        if let Some(index) = reported.find(|index| self.must_apply(record.node.index(), *index)) {
            let before = if clause == Clause::AppliedInOrder { index } else { indexes.start } - 1;
            return self.skipped.refuse(clause, record, Contradiction::Index(before));
        }
        if self.gaps_beyond(indexes.start).all(|gap| gap.indexes != indexes) {
            let position = self.gaps.position_from_end(|gap| gap.indexes.end > indexes.end);
            self.gaps
                .insert(position, Gap { indexes, clause, node: record.node, time: record.time });
        }
        Ok(())
    }

    /// The gaps that reach this index or lie above it. All gaps are ordered by their ends.
    fn gaps_beyond(&self, index: u64) -> impl Iterator<Item = &Gap> {
        self.gaps.iter().skip(self.gaps.position_from_end(|gap| gap.indexes.end > index))
    }

    fn must_apply(&self, node: usize, index: u64) -> bool {
        let at = index as usize - 1;
        let committed = self.committed.get(at).and_then(|it| self.entries.entry(it.entry));
        let entry = committed.or_else(|| self.entries.entry(self.nodes[node].log.id_at(index)));
        let request = entry.and_then(|entry| entry.request);
        // A library with sessions filters the duplicates of a request.
        request.is_some_and(|request| self.requests.execution(request).is_none())
            || self.applied.get(at).is_some_and(Option::is_some)
    }

    /// Checks that no node has passed over the index that `record` reports as applied.
    #[inline]
    pub(super) fn check_outside_gaps(&self, record: &FactRecord, index: u64) -> CheckResult {
        self.gaps_beyond(index).filter(|gap| gap.indexes.contains(&index)).try_for_each(|gap| {
            let contradiction = Contradiction::Gap { node: gap.node, time: gap.time };
            self.skipped.refuse(gap.clause, record, contradiction)
        })
    }
}
