//! Runs a schedule in real time and records what happens. Clusters of hosted nodes, of processes
//! and of Maelstrom nodes share this.

use schism::NodeId;
use schism::fault::LinkFault;

pub(crate) mod failing_runs;
pub(crate) mod recorder;
pub(crate) mod schedule_run;
pub(crate) mod timeline_recorder;

/// A link fault in effect, and the step that caused it.
#[derive(Clone, Debug)]
pub struct ActiveLinkFault {
    pub step: usize,
    pub from: NodeId,
    pub to: NodeId,
    pub fault: LinkFault,
}
