//! Stops a run after a number of events of its quiesce phase, so that the Explorer can step through them.

use super::{QueuedEvent, Simulator};
use schism_core::node::Node;
use schism_recording::trace::End;
use std::cell::RefCell;

/// The events of a quiesce phase that have an effect.
pub struct QuiesceSteps {
    /// The run ends with [`End::Open`] after this number of them.
    pub limit: usize,
    /// The description of each that has happened.
    pub descriptions: RefCell<Vec<String>>,
    /// For each node, a line for each file at the end of the run.
    pub files: RefCell<Vec<Vec<String>>>,
}

impl<N: Node> Simulator<'_, N> {
    /// Describes the event that is due, or ends the run before it.
    #[cold]
    pub(super) fn count_quiesce_step(&mut self, steps: &QuiesceSteps, event: &QueuedEvent<N>) {
        if self.phase.quiesce.is_none() {
            return;
        }
        let mut descriptions = steps.descriptions.borrow_mut();
        if descriptions.len() < steps.limit {
            descriptions.extend(self.describe_event(event));
        } else {
            self.end.get_or_insert(End::Open);
        }
    }
}
