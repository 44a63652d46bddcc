//! Records who led and what the nodes printed when a run ended. A failure of progress has no stack, so these tell
//! it from others.

use schism_history::id::NodeId;
use std::time::Duration;

/// The activity of the nodes at the end of a run.
#[derive(Clone, Default, Debug)]
pub struct LastActivity {
    /// The nodes that lead by their own reports; `None` if no node has ever led.
    pub leaders: Option<Vec<NodeId>>,
    /// The last lines of programs, each with its age. Those of one node begin with the oldest.
    pub output: Vec<(NodeId, Duration, String)>,
    /// The time since all faults ended.
    pub healed_for: Duration,
}
