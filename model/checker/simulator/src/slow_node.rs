//! Delays the effects of nodes that have a slow machine or a faulty disk. The effects wait in a
//! queue and are carried out one by one. Until all are done, the next events of the node wait, too.
//!
//! Nodes that never had a slowness or disk fault skip all of this.

use super::{Lane, QueuedEvent, Simulator};
use schism_base::invariant;
use schism_core::node::{Effect, Event, Node};
use schism_history::id::{NodeId, SyncToken};
use schism_history::time::Time;
use schism_recording::trace::EventKind;
use std::collections::VecDeque;

/// The slowness and sync faults of a machine. Each holds the index of the step that injected it.
pub(crate) struct SlowNode<N: Node> {
    /// Time that each event takes, in microseconds.
    pub event_delay: Option<(u64, usize)>,
    /// Time that each sync takes, in microseconds.
    pub sync_delay: Option<(u64, usize)>,
    /// Syncs report success but make nothing durable.
    pub lying_syncs: Option<usize>,
    /// Effects of the last event that have not been carried out yet.
    pub pending: VecDeque<Effect<N>>,
    /// The key of that event, the number of messages that it has sent, and the number of its
    /// effects that were carried out.
    event: (u64, u64, usize),
    /// Whether the sync at the front of the queue has already taken its time.
    sync_waited: bool,
}

impl<N: Node> SlowNode<N> {
    pub(crate) const fn new() -> SlowNode<N> {
        SlowNode {
            event_delay: None,
            sync_delay: None,
            lying_syncs: None,
            pending: VecDeque::new(),
            event: (0, 0, 0),
            sync_waited: false,
        }
    }
}

impl<N: Node> SlowNode<N> {
    /// The steps whose faults are still active.
    pub(crate) fn steps(&self) -> impl Iterator<Item = usize> {
        let step_of = |fault: Option<(u64, usize)>| fault.map(|(_, began)| began);
        [step_of(self.event_delay), step_of(self.sync_delay), self.lying_syncs]
            .into_iter()
            .flatten()
    }

    /// The values by which two states of a run are compared: the delays, and the progress of the
    /// last event.
    pub(crate) fn fingerprint(&self) -> (Option<u64>, Option<u64>, bool, usize, bool) {
        let delay = |fault: Option<(u64, usize)>| fault.map(|(delay, _)| delay);
        let lies = self.lying_syncs.is_some();
        (
            delay(self.event_delay),
            delay(self.sync_delay),
            lies,
            self.pending.len(),
            self.sync_waited,
        )
    }
}

impl<N: Node> Simulator<'_, N> {
    pub(crate) fn slow_node(&mut self, id: NodeId) -> &mut SlowNode<N> {
        self.process(id).slow_node.get_or_insert_with(|| Box::new(SlowNode::new()))
    }

    /// Queues the effects of an event, and carries them out as soon as the faults allow it.
    pub(crate) fn apply_effects_slowly(&mut self, id: NodeId, key: u64) {
        let process = &mut self.processes[id.index()];
        let Some(slow_node) = &mut process.slow_node else { return };
        slow_node.pending.extend(process.io.effects.drain(..));
        slow_node.event = (key, 0, 0);
        slow_node.sync_waited = false;
        match slow_node.event_delay {
            Some((by, step)) => {
                self.mark_effective(step);
                self.block_until(id, Time(self.now.0.saturating_add(by)));
            }
            None => self.apply_pending_effects(id),
        }
    }

    /// Blocks the node until `at`.
    pub(crate) fn block_until(&mut self, id: NodeId, at: Time) {
        invariant!(!self.process(id).is_down(), "a node that is down becomes busy");
        self.process(id).blocked_until = Some(at);
        self.enqueue(at, Lane::Message, QueuedEvent::Unblock { node: id, at });
    }

    /// Ends the wait of a busy node: carries out its pending effects, then handles the events that
    /// waited. Does nothing if the node is paused, or if it has been blocked until another time
    /// than `at`.
    pub(crate) fn unblock(&mut self, id: NodeId, at: Time) {
        let process = self.process(id);
        if process.blocked_until != Some(at) || process.paused {
            return;
        }
        process.blocked_until = None;
        invariant!(at <= self.now, "a busy node continues too early");
        self.apply_pending_effects(id);
        if !self.process(id).is_blocked() {
            self.report_ended_disturbances(id);
        }
        self.handle_waiting_events(id);
    }

    /// Carries out pending effects, up to a crash or the next effect that takes time.
    fn apply_pending_effects(&mut self, id: NodeId) {
        let mut had_effects = false;
        loop {
            let Some(slow_node) = &mut self.processes[id.index()].slow_node else { return };
            let Some(effect) = slow_node.pending.pop_front() else { break };
            let detail = effect.is_detail();
            had_effects |= !detail;
            let (key, mut sends, done) = slow_node.event;
            let sync_waited = std::mem::take(&mut slow_node.sync_waited);
            invariant!(
                !sync_waited || matches!(effect, Effect::Sync { token: None, .. }),
                "another effect has overtaken a slow sync"
            );
            let sync_delay = slow_node.sync_delay;
            let may_crash = !sync_waited && !detail && self.process(id).pending_crash.is_some();
            if may_crash && self.crash_if_due(id, done, &effect) {
                return;
            }
            if let (Effect::Sync { token: None, .. }, Some((by, step)), false) =
                (&effect, sync_delay, sync_waited)
            {
                self.mark_effective(step);
                let slow_node = self.slow_node(id);
                slow_node.pending.push_front(effect);
                slow_node.sync_waited = true;
                self.block_until(id, Time(self.now.0.saturating_add(by)));
                return;
            }
            let incarnation = self.process(id).io.incarnation;
            self.apply_effect(id, effect, key, &mut sends);
            if self.process(id).is_down() || self.process(id).io.incarnation != incarnation {
                return;
            }
            self.slow_node(id).event = (key, sends, done + usize::from(!detail));
        }
        if had_effects && self.crash_after_last_effect(id) {
            return;
        }
        self.end_event(id);
    }

    /// Lets a node handle the events that waited, in order, until it is busy or paused again.
    fn handle_waiting_events(&mut self, id: NodeId) {
        while self.end.is_none() && !self.process(id).is_blocked() {
            let Some((event, key, cause)) = self.process(id).waiting.pop_front() else { return };
            self.order += 1;
            self.trace.counts.events += 1;
            if self.records_events() {
                match &event {
                    Event::Message { from, body } => {
                        let (from, text) = (*from, self.describe_message([*from, id], body));
                        let kind = || EventKind::Delivered { from, sent: cause, text };
                        self.record(Some(cause), Some(id), kind);
                    }
                    Event::Timer(timer) => {
                        let text = super::trace_recorder::brief(timer);
                        self.record(None, Some(id), || EventKind::Timer(text));
                    }
                    _ => {}
                }
            }
            self.handle_event(id, event, key, Some(cause));
        }
    }

    /// Delay in microseconds until a sync makes data durable; `None` if it never does. A sync
    /// without a token returns 0, because the node has already waited for it.
    pub(crate) fn delay_of_sync(&mut self, id: NodeId, token: Option<SyncToken>) -> Option<u64> {
        let slow_node = self.slow_node(id);
        if let Some(step) = slow_node.lying_syncs {
            self.mark_effective(step);
            return None;
        }
        match (token, slow_node.sync_delay) {
            (Some(_), Some((by, step))) => {
                self.mark_effective(step);
                Some(by)
            }
            _ => Some(0),
        }
    }
}
