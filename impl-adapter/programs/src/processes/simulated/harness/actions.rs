//! The part of the harness that follows the operator's actions, and ends and starts the machines of nodes that leave
//! or join.

use super::{ServerRun, SystemHarness};
use crate::processes::action_state::{ActionState, admit_step};
use crate::processes::cluster::actions::count_action;
use crate::processes::operator_protocol::Order;
use schism::NodeId;
use schism_core::fault::OperatorStep;

impl SystemHarness {
    pub(super) fn instruct(&self, step: &OperatorStep, node: Option<NodeId>) -> Result<(), String> {
        let state = &mut *self.state.borrow_mut();
        let target = node.map(|node| (node, state.actions[node.index()].clone()));
        let admitted = admit_step((&self.claim, self.begins_unformed), step, target)?;
        admitted.into_iter().for_each(|instruction| state.order(Order::Follow(instruction)));
        Ok(())
    }
    pub(super) fn take_action_state(
        &self,
        run: &mut ServerRun<'_, '_>,
        node: NodeId,
        new: ActionState,
    ) {
        let state = &mut self.state.borrow_mut().actions[node.index()];
        if state.rejoins != new.rejoins {
            run.replace_node(node);
        }
        *state = new;
    }

    pub(super) fn count_action(
        &self,
        run: &mut ServerRun<'_, '_>,
        name: &str,
        error: Option<String>,
    ) {
        let error = error.map(|error| self.with_real_paths(error));
        let (trace, at) = run.extend_trace();
        if name == schism_recording::flushes::FLUSH_ACTION {
            trace.remarks.clients.flushes.end(at, error.is_none());
        }
        count_action(&mut trace.remarks.account, name, error);
    }

    pub(super) fn kill_former_member(&self, run: &mut ServerRun<'_, '_>, node: NodeId) {
        run.end_former_member(node);
        self.watch_nodes(run);
        self.state.borrow_mut().order(Order::Killed(node.0));
        run.wake_at(run.now());
    }

    pub(super) fn start_new_member(&self, run: &mut ServerRun<'_, '_>, node: NodeId) {
        run.start_new_member(node);
        self.watch_nodes(run);
        run.wake_at(run.now());
    }

    /// Lets the operator undo all actions if an expectation has ended all faults.
    pub(super) fn watch_abort(&self, run: &ServerRun<'_, '_>) {
        let state = &mut *self.state.borrow_mut();
        let has_action = state.actions.iter().any(|it| !it.open.is_empty());
        if run.is_aborted() && has_action && !std::mem::replace(&mut state.known.is_aborted, true) {
            state.order(Order::UndoAll);
        }
    }
}
