//! Records every event of a run with its cause. A search does without this, so recording must not change
//! the run.

use super::Simulator;
use schism_base::invariant;
use schism_core::fault::{Segment, SplitWrite};
use schism_core::node::{Effect, Node};
use schism_history::id::NodeId;
use schism_recording::trace::{EventKind, EventRecord};
use std::fmt::Debug;

impl<N: Node> Simulator<'_, N> {
    /// Whether every event is recorded. A fast run neither stores nor formats them.
    #[inline]
    pub(crate) const fn records_events(&self) -> bool {
        self.trace.recording.events
    }

    /// Records that a segment is only the first part of a write. `from` is `None` for a client.
    pub(super) fn record_split_write(
        &mut self,
        from: Option<NodeId>,
        to: NodeId,
        segment: Segment,
    ) {
        if let Some(length) = segment.split_length.filter(|_| self.records_events()) {
            let link = [from, Some(to).filter(|id| !self.is_operator(*id))];
            let write = SplitWrite { at: self.now, link, first_part: segment.size, length };
            self.trace.remarks.processes.split_writes.push(write);
        }
    }

    /// Records an event if every event is recorded.
    #[inline]
    pub(crate) fn record(
        &mut self,
        cause: Option<u64>,
        node: Option<NodeId>,
        what: impl FnOnce() -> EventKind,
    ) {
        if self.records_events() {
            let at = self.moment();
            invariant!(
                cause.is_none_or(|cause| cause <= at.order),
                "an event is recorded before its cause"
            );
            self.trace.events.push(EventRecord { at, cause, node, kind: what() });
        }
    }

    /// Records what an effect means for the real files of a node.
    #[cold]
    pub(super) fn record_file_operations(&mut self, id: NodeId, effect: &Effect<N>) {
        let Some(describe) = self.process(id).io.stored_files.operation_describer else { return };
        for operation in self.file_operations(id, effect) {
            self.record(Some(self.order), Some(id), || {
                EventKind::FileOperation(describe(&operation))
            });
        }
    }
}

/// The `Debug` text of a value, shortened to [`BRIEF_MAX`] characters.
pub(crate) fn brief(value: &impl Debug) -> String {
    schism_core::quote::shorten(&format!("{value:?}"), BRIEF_MAX)
}

const BRIEF_MAX: usize = 240;
