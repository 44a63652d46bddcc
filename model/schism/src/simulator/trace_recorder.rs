//! Records every event of a run with its cause. A search does without this, so recording must not change
//! the run.

use super::Simulator;
use crate::id::NodeId;
use crate::node::Node;
use crate::trace::{EventKind, EventRecord};
use std::fmt::Debug;

impl<N: Node> Simulator<'_, N> {
    /// Whether every event is recorded. A fast run neither stores nor formats them.
    #[inline]
    pub(crate) const fn records_events(&self) -> bool {
        self.trace.recording.events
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
    let mut text = format!("{value:?}");
    if let Some((end, _)) = text.char_indices().nth(BRIEF_MAX) {
        text.truncate(end);
        text.push('…');
    }
    text
}

const BRIEF_MAX: usize = 240;
