//! Faults that the system under test implements itself; see [`Node::disturb`]. One that lasts ends with
//! a second call, whose argument is 0. It also ends when the node goes down.

use super::panic_guard;
use super::run_step::{FaultStart, NoEffectReason};
use super::{DeferredAction, Simulator};
use schism_core::disk::PendingDiskFaults;
use schism_core::fault::{Fault, HostFault, Target};
use schism_core::node::Node;
use schism_core::schedule::Action;
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use std::time::Duration;

/// A disturbance that lasts.
#[derive(Clone, Copy)]
pub(crate) struct ActiveDisturbance {
    /// The step that started it.
    pub step: usize,
    /// Whether it is over, and the node will be told as soon as it runs again.
    is_over: bool,
    /// The fault, if the node's simulated operating system carries it out.
    pub host_fault: Option<HostFault>,
}

impl ActiveDisturbance {
    pub(crate) fn may_end_program(&self) -> bool {
        self.host_fault.is_some_and(HostFault::may_end_program)
    }
}

impl<N: Node> Simulator<'_, N> {
    /// Starts a disturbance, if the claim declares it and the node knows it.
    pub(crate) fn start_disturbance(
        &mut self,
        step: usize,
        node: &Target,
        (name, argument): (&str, u64),
        lasts: Option<Duration>,
    ) -> Result<FaultStart, NoEffectReason> {
        let id = self.running(node)?;
        let declared = self.schedule.claim.disturbances();
        let own = declared.iter().find(|declared| declared.name == *name);
        if own.is_none() && !declared.is_empty() {
            return Err(format!("the fault model does not name disturb:{name}"));
        }
        if self.process(id).is_blocked() {
            return Err(format!("{id} is paused"));
        }
        if let Some(fault) = HostFault::parse(name)
            && self.process(id).io.host.is_simulated
        {
            return self.start_host_fault(step, id, (fault, argument), lasts);
        }
        if let Some(index) = PendingDiskFaults::LIMITS.iter().position(|limit| *limit == name)
            && self.process(id).io.host.is_simulated
        {
            return self.limit_disk(step, id, (index, argument), lasts);
        }
        if !self.disturb(id, name, argument, self.plan.key(step)) {
            return Err(format!("{id} knows no fault {name}"));
        }
        let schedule = self.schedule;
        let is_replaced =
            |active: &ActiveDisturbance| name_of(&schedule.steps[active.step].action) == name;
        self.process(id).disturbances.retain(|active| !is_replaced(active));
        if lasts.is_some() || own.is_some_and(|own| own.is_lasting) {
            self.process(id).disturbances.push(ActiveDisturbance {
                step,
                is_over: false,
                host_fault: None,
            });
        }
        if let Some(lasts) = lasts {
            self.defer(lasts, DeferredAction::EndMachineFault { node: id, step });
        }
        Ok(FaultStart::Now(Some(id)))
    }

    /// Starts a fault of a node's simulated operating system. Faults of lookups and connections take
    /// effect when they hit one.
    fn start_host_fault(
        &mut self,
        step: usize,
        id: NodeId,
        (fault, argument): (HostFault, u64),
        lasts: Option<Duration>,
    ) -> Result<FaultStart, NoEffectReason> {
        fault.check_argument(argument)?;
        if fault.may_end_program() {
            self.may_go_down(id)?;
        }
        if fault == HostFault::NewAddress {
            for process in &mut self.processes {
                process.io.host.moves.resize(self.schedule.nodes as usize, 0);
                process.io.host.moves[id.index()] += 1;
            }
        }
        let acts_at_once = fault.may_end_program() || fault == HostFault::NewAddress;
        let host_fault = Some(fault);
        self.process(id).disturbances.retain(|active| active.host_fault != host_fault);
        self.process(id).disturbances.push(ActiveDisturbance { step, is_over: false, host_fault });
        self.disturb(id, fault.name(), argument, self.plan.key(step));
        if !fault.is_lasting() {
            self.process(id).disturbances.retain(|active| active.step != step);
        } else if let Some(lasts) = lasts {
            self.defer(lasts, DeferredAction::EndMachineFault { node: id, step });
        }
        Ok(if acts_at_once { FaultStart::Now(Some(id)) } else { FaultStart::Later(id) })
    }

    /// Resets the connections between two nodes at each end that runs. A paused end learns it from the other one.
    pub(crate) fn reset_link(
        &mut self,
        step: usize,
        from: &Target,
        to: &Target,
    ) -> Result<FaultStart, NoEffectReason> {
        let (from, to) = (self.resolve(from)?, self.resolve(to)?);
        for (id, peer) in [(from, to), (to, from)] {
            let process = &mut self.processes[id.index()];
            let runs = !process.is_down() && !process.is_blocked() && self.end.is_none();
            if runs && process.io.host.is_simulated && id != peer {
                process.io.host.reset_peer = Some(peer);
                let start = self.start_host_fault(step, id, (HostFault::ResetConnections, 1), None);
                self.process(id).io.host.reset_peer = None;
                start?;
            }
        }
        match self.plan.record(step).took_effect {
            true => Ok(FaultStart::Later(from)),
            false => Err(format!("no connection between {from} and {to} was reset")),
        }
    }

    /// Records that the host faults took effect that a node has met in its last event.
    pub(crate) fn count_host_faults(&mut self, id: NodeId) {
        for fault in std::mem::take(&mut self.process(id).io.host.event.hits) {
            let mut all = self.process(id).disturbances.iter().copied();
            if let Some(active) = all.find(|active| active.host_fault == Some(fault)) {
                self.mark_effective(active.step);
            }
        }
    }

    /// Ends the disturbances of a node that `is_over` selects by their steps. A node that is paused or
    /// busy is told later.
    pub(crate) fn end_disturbances(&mut self, id: NodeId, is_over: impl Fn(usize) -> bool) {
        for active in &mut self.process(id).disturbances {
            active.is_over |= is_over(active.step);
        }
        if !self.process(id).is_blocked() {
            self.report_ended_disturbances(id);
        }
    }

    /// Tells a node which disturbances are over.
    pub(crate) fn report_ended_disturbances(&mut self, id: NodeId) {
        while self.end.is_none()
            && let Some(place) =
                self.process(id).disturbances.iter().position(|active| active.is_over)
        {
            let ActiveDisturbance { step, .. } = self.process(id).disturbances.remove(place);
            let schedule = self.schedule;
            let name = name_of(&schedule.steps[step].action);
            self.disturb(id, name, 0, Seed(self.plan.key(step)).fork(0).0);
        }
    }

    /// Calls [`Node::disturb`]. Returns whether the node knows the disturbance.
    pub(super) fn disturb(&mut self, id: NodeId, name: &str, argument: u64, key: u64) -> bool {
        let now = self.now;
        self.hash_input(id, (name, argument));
        let process = &mut self.processes[id.index()];
        process.io.now = process.clock.reading_at(now);
        let Some((node, io)) = process.node_mut() else { return false };
        match panic_guard::catch_panic(|| node.disturb(name, argument, io)) {
            Ok(is_known) => {
                self.hash_time(id);
                self.apply_effects(id, key);
                is_known
            }
            Err(failure) => {
                self.end_with_failure(id, failure);
                true
            }
        }
    }
}

/// The name of the disturbance that a step starts.
fn name_of<Op>(action: &Action<Op>) -> &str {
    if let Action::Fault(Fault::Disturb { name, .. }) = action { name } else { "" }
}
