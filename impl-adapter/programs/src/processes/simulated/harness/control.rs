//! The part of the harness that turns a run into a control case, in which the services forget what they have stored.

use super::{ServerRun, SystemHarness};
use crate::processes::simulated::test_runs::TestRun;
use schism::NodeId;
use schism_core::fault::TestKind;

impl SystemHarness {
    /// Reboots all services with the files of their setup. Returns the commands that follow the final ones: a driver
    /// may check its earlier requests itself, but could also repair their loss.
    pub(super) fn forget_data(&self, run: &mut ServerRun<'_, '_>) -> Vec<TestRun> {
        if self.observations.volumes.borrow().is_used() {
            self.give_up(run, "a volume that containers share cannot forget its files");
            return Vec::new();
        }
        let completed = self.observations.completed.borrow().clone();
        let is_running = |node: &NodeId| run.node(*node).is_some() && !completed.contains(node);
        let nodes: Vec<NodeId> = self.nodes().filter(is_running).collect();
        run.revert(&nodes);
        run.extend_trace().0.remarks.ending.has_forgotten_data = true;
        let is_repeated = |kind: TestKind| kind.is_driver() || kind == TestKind::Anytime;
        self.runs_of(is_repeated, run.seed().fork_by_hash("control"))
    }
}
