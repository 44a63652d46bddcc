//! The part of the harness that follows which containers run: it removes the names of stopped ones, and recognises
//! one-shot services, which are meant to exit.

use super::{Progress, ServerRun, SystemHarness, Transit};
use crate::lock;
use crate::processes::operator_protocol::Request;
use crate::processes::simulated::server::Message;
use schism::{NodeId, Schedule};
use schism_core::campaign::is_cancelled;
use schism_linux_kernel::{Conditions, Input};
use schism_recording::behaviour::Topic;
use schism_recording::trace::Remarks;
use std::collections::BTreeSet;
use std::sync::Arc;

impl SystemHarness {
    /// Updates the list of the containers whose names do not resolve.
    pub(super) fn watch_containers(&self, run: &ServerRun<'_, '_>) {
        let (state, observations) = (&mut *self.state.borrow_mut(), &self.observations);
        // Containers that start together know each other.
        let is_launched = |node: &NodeId| {
            let is_launch = |it: &Transit| matches!(it, Transit::To(to, _, Message::Request(Request::Launch { .. }, _)) if to == node);
            observations.launches.borrow().contains_key(node)
                || state.operator.transits.iter().any(|(_, transit)| is_launch(transit))
        };
        let is_stopped = |node: &NodeId| {
            let spec = self.system.system.spec_of(*node);
            spec.container().is_some()
                && (run.node(*node).is_none()
                    || observations.completed.borrow().contains(node)
                    || (spec.has_dependencies() && !is_launched(node)))
        };
        let stopped: Vec<u8> = self.nodes().filter(is_stopped).map(|node| node.0 as u8).collect();
        if *observations.stopped.borrow() != stopped {
            observations.stopped.replace(stopped.clone());
            state
                .operator
                .inputs
                .push(Input::Conditions(Conditions { stopped, ..Conditions::default() }));
        }
    }

    /// Takes an exit with 0. Returns whether the node is a one-shot service: one that also ends if nothing disturbs it,
    /// while another service stays.
    pub(super) fn complete_service(&self, run: &mut ServerRun<'_, '_>, node: NodeId) -> bool {
        let (system, completed) = (&self.system.system, &self.observations.completed);
        let is_undisturbed =
            self.state.borrow().progress < Progress::Begun || run.schedule().steps.is_empty();
        let is_meant = system.spec_of(node).may_complete()
            && completed.borrow().len() + 1 < self.header.nodes as usize
            && (is_undisturbed || self.one_shot_services().contains(&node));
        if is_meant {
            completed.borrow_mut().insert(node);
            run.note(Some(node), format!("{} has completed", system.name_of(node)));
        }
        is_meant
    }

    /// The nodes that complete in a run without steps. All runs of a size share that run.
    fn one_shot_services(&self) -> BTreeSet<NodeId> {
        let (nodes, mut known) = (self.header.nodes, lock(&self.system.one_shots));
        if let Some(found) = known.get(&nodes) {
            return found.clone();
        }
        let mut trial = SystemHarness::new(Arc::clone(&self.system), &Schedule::new(nodes));
        let mut schedule = trial.header.clone();
        schedule.timing.linger = self.system.system.times.start_timeout;
        trial.execute(&schedule);
        let found = trial.observations.completed.take();
        known.extend((!is_cancelled()).then(|| (nodes, found.clone())));
        found
    }

    pub(super) fn note_unused_port(&self, run: &mut ServerRun<'_, '_>, node: NodeId) {
        self.observations.unused_ports.borrow_mut().insert(node);
        let name = self.system.system.name_of(node);
        run.note(Some(node), format!("{name} did not open its port within `start-timeout`"));
    }

    /// The nodes that leave their optional port closed, if this run cannot find that out itself: when faults hit the
    /// setup, a closed port could be their result.
    pub(super) fn known_unused_ports(&self) -> Vec<u32> {
        let is_optional = |node: NodeId| self.system.system.spec_of(node).has_optional_port();
        if !self.begins_unformed || !self.nodes().any(is_optional) {
            return Vec::new();
        }
        let (nodes, mut known) = (self.header.nodes, lock(&self.system.unused_ports));
        if let Some(found) = known.get(&nodes) {
            return found.clone();
        }
        let mut trial = SystemHarness::new(Arc::clone(&self.system), &Schedule::new(nodes));
        trial.execute(&trial.header.clone());
        let unused = trial.observations.unused_ports.take();
        let found: Vec<u32> = unused.iter().map(|node| node.0).collect();
        known.extend((!is_cancelled()).then(|| (nodes, found.clone())));
        found
    }

    /// Lets a pass name the services that faults could not hit by themselves, and the ports that stayed closed or
    /// were not checked.
    pub(super) fn record_containers(&self, remarks: &mut Remarks) {
        let system = &self.system.system;
        for name in self.observations.completed.borrow().iter().map(|node| system.name_of(*node)) {
            let text = format!("{name} as a running service: it exits with 0, and stays stopped");
            remarks.account.leave_out(Topic::Role, &format!("one-shot {name}"), text);
        }
        for node in self.observations.unused_ports.borrow().iter() {
            let name = system.name_of(*node);
            let text = format!("the port of {name}: nothing listened on it within `start-timeout`");
            remarks.account.leave_out(Topic::Role, &format!("port {name}"), text);
        }
        let unchecked = system.roles_with_unchecked_ports().join(", ");
        if !unchecked.is_empty() {
            let text =
                format!("the published ports of {unchecked}: set `port` to check that one is open");
            remarks.account.leave_out(Topic::Role, "published ports", text);
        }
        for role in system.roles.iter().filter(|role| role.spec.is_attached()) {
            let (name, host) = (&role.name, system.name_of(role.host));
            let text = format!("faults of {name} alone: it shares those of {host}");
            remarks.account.leave_out(Topic::Role, &format!("attached {name}"), text);
        }
    }
}
