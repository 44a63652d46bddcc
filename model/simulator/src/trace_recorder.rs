//! Records every event of a run with its cause. A search does without this, so recording must not change
//! the run.

use super::Simulator;
use schism_core::fault::{Segment, SplitWrite};
use schism_core::node::Node;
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
            self.trace.remarks.split_writes.push(write);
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
            self.trace.events.push(EventRecord { at, cause, node, kind: what() });
        }
    }

    /// Records what a write up to this length, or else a sync, means for the real files of a node.
    #[cold]
    pub(super) fn record_file_operations(&mut self, id: NodeId, file: usize, upto: Option<usize>) {
        for text in self.file_operations(id, file, upto) {
            self.record(Some(self.order), Some(id), || EventKind::FileOperation(text));
        }
    }

    /// The operations on real files behind a write up to this length, or else behind a sync.
    pub(super) fn file_operations(
        &self,
        id: NodeId,
        file: usize,
        upto: Option<usize>,
    ) -> Vec<String> {
        let files = &self.processes[id.index()].io.stored_files;
        let Some(describe) = files.operation_describer else { return Vec::new() };
        describe(files.name(file), upto.map(|upto| files.bytes(file, upto)))
    }
}

/// The `Debug` text of a value, shortened to [`BRIEF_MAX`] characters.
pub(crate) fn brief(value: &impl Debug) -> String {
    schism_core::quote::shorten(&format!("{value:?}"), BRIEF_MAX)
}

const BRIEF_MAX: usize = 240;
