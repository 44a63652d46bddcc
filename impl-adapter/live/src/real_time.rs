//! The cluster that runs in real time. It owns the links, the claim, the roles, the record and the
//! quiesce phase. Hosted nodes, processes and Maelstrom nodes are backends that carry its decisions out.

use schism::NodeId;
use schism::fault::LinkFault;
use std::io::Result;

pub(crate) mod backend;
pub(crate) mod failing_runs;
pub(crate) mod quiesce;
pub(crate) mod recorder;
pub(crate) mod schedule_run;
pub(crate) mod state;
mod timeline_recorder;

/// A link fault in effect, and the step that caused it.
#[derive(Clone, Debug)]
pub struct ActiveLinkFault {
    pub step: usize,
    pub from: NodeId,
    pub to: NodeId,
    pub fault: LinkFault,
}

/// Runs a cluster on a thread that ends with it, because the thread may join the network of the cluster.
pub(crate) fn run_case<T: Send, F: Future<Output = Result<T>>>(
    case: impl FnOnce() -> F + Send,
) -> Result<T> {
    let run =
        || tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(case());
    std::thread::scope(|scope| scope.spawn(run).join())
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
