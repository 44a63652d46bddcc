//! Computes a hash that identifies the state of a run, so that the model explorer can recognise
//! states that it has already visited.
//!
//! Nodes need be neither `Clone` nor `Hash`. A deterministic node is a function of its inputs, so
//! its state is identified by a digest of them, including the time if the node read its clock. A
//! message is identified by its sender's digest at the time it was sent. Inputs to different nodes
//! are hashed separately, so their relative order does not matter.

use super::super::event_queue::{DeferredAction, QueuedEvent};
use super::super::manual_steps::LinkEnd;
use super::super::{MessageInTransit, Simulator};
use schism_core::node::{Event, Node};
use schism_history::id::{NodeId, RequestId};
use schism_history::internal::hasher::StableHasher;
use schism_history::internal::sorting::sort;
use schism_history::seed::Seed;
use schism_history::time::Time;
use schism_reference::fact::ProtocolMessage;
use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};

/// The data that a run records to compute the identity of its state.
#[derive(Default)]
pub(crate) struct StateTracker {
    /// For each node, a digest of its inputs since it last started with an empty disk.
    pub input_digests: Vec<u64>,
    /// The identity of each message and timer, by its key. It covers the sender and the sender's
    /// state.
    pub identities: BTreeMap<u64, u64>,
    /// The term and content of each message in the terms of the reference model, by its key, if
    /// nodes report them.
    pub message_contents: BTreeMap<u64, (u64, ProtocolMessage)>,
}

impl<N: Node> Simulator<'_, N> {
    pub(crate) fn state_identity(&self) -> u64 {
        let mut hasher = hasher();
        (self.now, self.mode.manual, self.phase.quiesce.is_some(), self.end.is_some())
            .hash(&mut hasher);
        for index in 0..self.processes.len() {
            self.node_identity(index).hash(&mut hasher);
        }
        self.pending_identity().hash(&mut hasher);
        self.network_identity().hash(&mut hasher);
        self.history_identity().hash(&mut hasher);
        if self.transport.noise.is_some() || self.transport.network.has_random_loss() {
            // Random noise and lossy links decide by the key of each message, so the keys are part
            // of the state.
            let mut keys: Vec<u64> =
                self.messages_in_transit().map(|message| message.key).collect();
            sort(&mut keys);
            keys.hash(&mut hasher);
        }
        hasher.finish()
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    fn node_identity(&self, index: usize) -> u64 {
        let mut hasher = hasher();
        let process = &self.processes[index];
        self.mode
            .state_tracker
            .as_ref()
            .map(|tracker| tracker.input_digests[index])
            .hash(&mut hasher);
        let busy = process.blocked_until.map(|until| self.time_until(until));
        (process.io.incarnation, process.is_down(), process.paused, busy).hash(&mut hasher);
        let clock = process.clock.reading_at(self.now).0;
        (clock, process.clock.percent(), process.damaged).hash(&mut hasher);
        let crash = process.pending_crash.map(|crash| (crash.point, crash.down));
        crash.hash(&mut hasher);
        let timers = process.timers.iter();
        let mut timers: Vec<_> =
            timers.map(|armed| (armed.due.wrapping_sub(clock), armed.id, armed.every)).collect();
        sort(&mut timers);
        timers.hash(&mut hasher);
        process.io.stored_files.hash_into(&mut hasher);
        if let Some(slow_node) = &process.slow_node {
            slow_node.fingerprint().hash(&mut hasher);
        }
        for active in &process.disturbances {
            self.plan.key(active.step).hash(&mut hasher);
        }
        for (event, key, _) in &process.waiting {
            let kind = match event {
                Event::Request { .. } => 0_u8,
                Event::Message { .. } => 1,
                Event::Timer(_) => 2,
                Event::Synced(_) => 3,
                Event::Stop => 4,
                _ => unreachable!(),
            };
            (kind, self.identity_of(*key)).hash(&mut hasher);
        }
        hasher.finish()
    }

    /// Time from now until `at`, in microseconds. Wraps around for the past.
    const fn time_until(&self, at: Time) -> u64 {
        at.0.wrapping_sub(self.now.0)
    }

    /// Hashes the queued events. The order matters only between the same sender and receiver.
    fn pending_identity(&self) -> u64 {
        let mut links: BTreeMap<(LinkEnd, LinkEnd), Vec<u64>> = BTreeMap::new();
        let mut others = Vec::new();
        let waiting = self.queue.in_order();
        for (at, _, event) in waiting {
            let due = self.time_until(at);
            if let Some(ends) = event.endpoints(&self.trace.history) {
                links.entry(ends).or_default().push(hashed((due, self.event_identity(event))));
            } else if !self.is_obsolete(event) && !matches!(event, QueuedEvent::Timer { .. }) {
                // Timers are already part of the identity of their node.
                others.push((due, self.event_identity(event)));
            }
        }
        sort(&mut others);
        hashed((links, others))
    }

    fn event_identity(&self, event: &QueuedEvent<N>) -> u64 {
        let request = |operation: usize| self.trace.history.operations[operation].request;
        match event {
            QueuedEvent::Deliver(message) => self.identity_of(message.key),
            QueuedEvent::Request { operation, node, .. } => {
                hashed((1_u8, request(*operation), node))
            }
            QueuedEvent::Answer { operation, node, outcome, .. } => {
                hashed((2_u8, request(*operation), node, outcome))
            }
            QueuedEvent::ClientTimeout { operation } => hashed((3_u8, request(*operation))),
            QueuedEvent::Synced { node, token, late, .. } => hashed((4_u8, node, token, late)),
            QueuedEvent::Deferred(action) => hashed((6_u8, self.action_identity(action))),
            other => hashed((5_u8, other.rank())),
        }
    }

    /// Hashes a deferred action. A step's key depends on what the step does, not on its index, so
    /// two steps that could run in either order give the same result.
    fn action_identity(&self, action: &DeferredAction) -> u64 {
        let key = |step: usize| self.plan.key(step);
        match *action {
            DeferredAction::EndMachineFault { node, step } => hashed((0_u8, node, key(step))),
            DeferredAction::ChangeClockSpeed { node, step, nth } => {
                hashed((1_u8, node, key(step), nth))
            }
            DeferredAction::CrashAgain { node, step, left } => {
                hashed((2_u8, node, key(step), left))
            }
            DeferredAction::MakeDurable { node, incarnation, file, upto } => {
                hashed((3_u8, node, incarnation, file, upto))
            }
            DeferredAction::RollingRestart { node, step, up } => {
                hashed((4_u8, node, key(step), up))
            }
            DeferredAction::EndLinkFault { step } => hashed((5_u8, key(step))),
            DeferredAction::SendQueued { step } => hashed((6_u8, key(step))),
            DeferredAction::Flap { step, every, until } => {
                hashed((7_u8, key(step), every, self.time_until(until)))
            }
            DeferredAction::SendLoadRequest { step, nth } => hashed((8_u8, key(step), nth)),
            DeferredAction::CheckAbort { entry } => hashed((9_u8, entry)),
            DeferredAction::Supervise { node } => hashed((10_u8, node)),
        }
    }

    fn network_identity(&self) -> u64 {
        let mut hasher = hasher();
        let (identity, key) = (
            |message: &MessageInTransit<N>| self.identity_of(message.key),
            |step| self.plan.key(step),
        );
        self.transport.network.hash_into(&mut hasher, self.now, identity, key);
        hasher.finish()
    }

    /// Hashes what clients know: each request with its outcome, and which operations had ended
    /// before it began. Nothing else about their order is observable.
    fn history_identity(&self) -> u64 {
        let all = &self.trace.history.operations;
        let mut operations: Vec<(RequestId, u64)> = Vec::with_capacity(all.len());
        for (index, operation) in all.iter().enumerate() {
            let before =
                |other: &&schism_history::history::Operation<N::Spec>| other.precedes(operation);
            let mut before: Vec<RequestId> =
                all.iter().filter(before).map(|other| other.request).collect();
            sort(&mut before);
            let contents = (
                &operation.op,
                operation.node,
                self.clients.requests.is_waiting(index),
                &operation.outcome,
                operation.was_resent,
                before,
            );
            operations.push((operation.request, hashed(contents)));
        }
        sort(&mut operations);
        let request = |index: usize| all[index].request;
        hashed((
            operations,
            self.clients.retries.fingerprint(self.now, request, |step| self.plan.key(step)),
        ))
    }

    fn messages_in_transit(&self) -> impl Iterator<Item = &MessageInTransit<N>> {
        self.queue.waiting().into_iter().filter_map(|(_, _, what)| match what {
            QueuedEvent::Deliver(message) => Some(message),
            _ => None,
        })
    }

    /// Adds an input to the digest of a node.
    pub(crate) fn hash_input(&mut self, id: NodeId, input: impl Hash) {
        if let Some(tracker) = &mut self.mode.state_tracker {
            let digest = &mut tracker.input_digests[id.index()];
            *digest = Seed(*digest).fork_by_hash(input).0;
        }
    }

    /// Adds the time to the digest, if the node read its clock during this event.
    pub(crate) fn hash_time(&mut self, id: NodeId) {
        let process = &self.processes[id.index()];
        if self.mode.state_tracker.is_some() && process.io.read_clock.take() {
            let now = process.io.now;
            self.hash_input(id, now);
        }
    }

    /// Adds an event to the digest of a node. `key` identifies the event.
    #[deny(clippy::wildcard_enum_match_arm)]
    pub(crate) fn hash_event(&mut self, id: NodeId, event: &Event<N>, key: u64) {
        let identity = self.identity_of(key);
        match event {
            Event::Request { id: request, op } => self.hash_input(id, (request, op)),
            Event::Message { from, .. } => self.hash_input(id, (from, identity)),
            Event::Timer(_) => self.hash_input(id, ("timer", identity)),
            Event::Synced(token) => self.hash_input(id, ("synced", token)),
            Event::Stop => self.hash_input(id, "stop"),
            _ => unreachable!(),
        }
    }

    /// Adds a start to the digest of a node. If its disk is empty, the node remembers nothing, so
    /// the digest starts anew.
    pub(crate) fn hash_start(&mut self, id: NodeId) {
        let process = &self.processes[id.index()];
        let (is_disk_empty, incarnation) =
            (process.io.stored_files.is_empty(), process.io.incarnation);
        if let Some(tracker) = &mut self.mode.state_tracker
            && is_disk_empty
        {
            tracker.input_digests[id.index()] = Seed(u64::from(id.0)).fork(0xd15c).0;
        }
        self.hash_input(id, (incarnation, "comes up"));
    }

    /// The identity of the event with this key.
    pub(crate) fn identity_of(&self, key: u64) -> u64 {
        let known =
            self.mode.state_tracker.as_ref().and_then(|tracker| tracker.identities.get(&key));
        known.copied().unwrap_or(key)
    }

    /// Stores the identity of a message or timer.
    pub(crate) fn set_identity(&mut self, key: u64, source: impl Hash) {
        if let Some(tracker) = &mut self.mode.state_tracker {
            tracker.identities.insert(key, Seed(0x0519).fork_by_hash(source).0);
        }
    }

    /// Stores the identity of a message that a node caused. It includes the current state of that
    /// node.
    pub(crate) fn set_identity_from(&mut self, key: u64, id: NodeId, source: impl Hash) {
        let digest =
            self.mode.state_tracker.as_ref().map(|tracker| tracker.input_digests[id.index()]);
        if let Some(digest) = digest {
            self.set_identity(key, (digest, source));
        }
    }
}

/// A hasher for the identity of states.
fn hasher() -> StableHasher {
    StableHasher::new(0x1de7)
}

fn hashed(value: impl Hash) -> u64 {
    let mut hasher = hasher();
    value.hash(&mut hasher);
    hasher.finish()
}
