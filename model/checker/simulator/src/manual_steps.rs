//! Runs manual steps. Each picks a pending event, such as a message in transit or a timer, and lets
//! it happen at once.
//!
//! Only `next` advances virtual time. A timer that is fired early moves the clock of its own node
//! ahead, but no other clock. So what a node sees depends only on its own events, not on those of
//! other nodes.

use super::run_step::{FaultStart, NoEffectReason};
use super::{QueuedEvent, Simulator};
use schism_base::invariant;
use schism_core::fault::{Endpoint, ManualStep, Target};
use schism_core::node::Node;
use schism_history::history::Outcome;
use schism_history::id::{ClientId, NodeId};

/// The sender or receiver of a message, request or answer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) enum LinkEnd {
    Node(NodeId),
    Client(ClientId),
}

impl<N: Node> Simulator<'_, N> {
    #[deny(clippy::wildcard_enum_match_arm)]
    pub(crate) fn run_manual_step(
        &mut self,
        manual_step: &ManualStep,
    ) -> Result<FaultStart, NoEffectReason> {
        match manual_step {
            ManualStep::Begin if self.mode.manual => {
                return Err("manual mode is already on".to_owned());
            }
            ManualStep::Begin => self.mode.manual = true,
            ManualStep::End if !self.mode.manual => {
                return Err("manual mode is already off".to_owned());
            }
            ManualStep::End => self.end_manual_mode(),
            ManualStep::Next { events } => {
                return self.next_events((*events).min(ManualStep::NEXT_MAX));
            }
            ManualStep::Deliver { nth, from, to } => return self.deliver_now(*nth, from, to),
            ManualStep::Repeat { nth, from, to } => {
                let link = (self.resolve(from)?, self.resolve(to)?);
                let copy = self.inspect_in_transit(*nth, link, super::MessageInTransit::duplicate);
                let copy = copy.ok_or_else(|| nothing_between(link.0, link.1))?;
                let identity =
                    self.inspect_in_transit(*nth, link, |message| self.identity_of(message.key));
                self.set_identity(copy.key, identity);
                self.dispatch_now(QueuedEvent::Deliver(copy));
                return Ok(FaultStart::Now(Some(link.1)));
            }
            ManualStep::Lose { nth, from, to } => {
                let (from, to) = (self.resolve(from)?, self.resolve(to)?);
                let lost = self.take_in_transit(*nth, LinkEnd::Node(from), LinkEnd::Node(to));
                match lost {
                    Some(QueuedEvent::Deliver(message)) => self.drop_message(&message),
                    _ => return Err(nothing_between(from, to)),
                }
                return Ok(FaultStart::Now(Some(to)));
            }
            ManualStep::Fire { nth, node } => return self.fire_timer_now(*nth, node),
            ManualStep::Sync { node } => {
                let id = self.resolve(node)?;
                let incarnation = self.process(id).io.incarnation;
                let synced = self.queue.take(1, |event| {
                    matches!(event, QueuedEvent::Synced { node, incarnation: synced, .. }
                        if *node == id && *synced == incarnation)
                });
                self.dispatch_now(synced.ok_or_else(|| format!("{id} has no pending sync"))?);
                return Ok(FaultStart::Now(Some(id)));
            }
            ManualStep::GiveUp { client } => {
                let open = self.clients.requests.waiting_operations(*client).next();
                let operation = open.ok_or_else(|| format!("{client} has no open request"))?;
                self.order += 1;
                self.complete_operation(operation, Outcome::Unknown, None);
            }
            _ => unreachable!(),
        }
        Ok(FaultStart::Now(None))
    }

    /// Ends manual mode: events happen by themselves again.
    pub(crate) fn end_manual_mode(&mut self) {
        invariant!(self.mode.manual, "manual mode ends while it is off");
        self.mode.manual = false;
        self.recorders.timeline.mark_changed();
        // Events that are overdue happen now, in an order that does not depend on when they were
        // queued.
        self.queue.reorder(QueuedEvent::rank);
    }

    /// Runs the next `events` events of the queue, each at its scheduled time.
    fn next_events(&mut self, events: u32) -> Result<FaultStart, NoEffectReason> {
        for done in 0..events {
            let next = self.queue.next();
            let taken = next.and_then(|next| Some((next.at, self.queue.take_next(next)?)));
            let Some((at, event)) = taken else {
                let reason = format!("no event is queued after {done} events");
                return if done > 0 { Ok(FaultStart::Now(None)) } else { Err(reason) };
            };
            self.now = self.now.max(at);
            self.dispatch_now(event);
            if self.end.is_some() {
                break;
            }
        }
        Ok(FaultStart::Now(None))
    }

    /// Runs an event at the current time.
    fn dispatch_now(&mut self, event: QueuedEvent<N>) {
        self.order += 1;
        self.count_event();
        if self.end.is_none() {
            self.dispatch(event);
        }
    }

    fn deliver_now(
        &mut self,
        nth: u32,
        from: &Endpoint,
        to: &Endpoint,
    ) -> Result<FaultStart, NoEffectReason> {
        let (from, to) = (self.resolve_endpoint(from)?, self.resolve_endpoint(to)?);
        let event = self.take_in_transit(nth, from, to).ok_or_else(|| {
            let name = |end| match end {
                LinkEnd::Node(node) => node.to_string(),
                LinkEnd::Client(client) => client.to_string(),
            };
            format!("no message is in transit from {} to {}", name(from), name(to))
        })?;
        self.dispatch_now(event);
        Ok(FaultStart::Now(match (from, to) {
            (_, LinkEnd::Node(node)) | (LinkEnd::Node(node), _) => Some(node),
            _ => None,
        }))
    }

    fn resolve_endpoint(&self, endpoint: &Endpoint) -> Result<LinkEnd, NoEffectReason> {
        Ok(match endpoint {
            Endpoint::Node(target) => LinkEnd::Node(self.resolve(target)?),
            Endpoint::Client(client) => LinkEnd::Client(*client),
        })
    }

    /// Removes the nth message, request or answer in transit between two endpoints.
    fn take_in_transit(&mut self, nth: u32, from: LinkEnd, to: LinkEnd) -> Option<QueuedEvent<N>> {
        let history = &self.trace.history;
        self.queue.take(nth, |event| event.endpoints(history) == Some((from, to)))
    }

    /// Calls `inspect` on the nth message in transit on a link.
    fn inspect_in_transit<T>(
        &self,
        nth: u32,
        (from, to): (NodeId, NodeId),
        inspect: impl Fn(&super::MessageInTransit<N>) -> T,
    ) -> Option<T> {
        let waiting = self.queue.in_order();
        let mut messages = waiting.into_iter().filter_map(|(_, _, event)| match event {
            QueuedEvent::Deliver(message) if message.from == from && message.to == to => {
                Some(message)
            }
            _ => None,
        });
        messages.nth(nth.max(1) as usize - 1).map(inspect)
    }

    /// Fires a timer of a node now. If it is early, the node's clock jumps ahead to the time at
    /// which it was due.
    fn fire_timer_now(&mut self, nth: u32, node: &Target) -> Result<FaultStart, NoEffectReason> {
        let id = self.running(node)?;
        let now = self.now;
        let process = self.process(id);
        let timers = process.timers_in_order();
        let found = timers.get(nth.max(1) as usize - 1).map(|armed| (armed.due, armed.id));
        let (due, timer) = found.ok_or_else(|| format!("{id} has no such timer"))?;
        let incarnation = process.io.incarnation;
        let ahead = due.saturating_sub(process.clock.reading_at(now).0);
        if ahead > 0 {
            process.clock.jump(ahead);
            self.requeue_timers(id);
        }
        invariant!(
            self.process(id).clock.reading_at(now).0 >= due,
            "a step fires a timer before the node's clock has reached it"
        );
        self.dispatch_now(QueuedEvent::Timer { node: id, incarnation, id: timer, due });
        Ok(FaultStart::Now(Some(id)))
    }
}

fn nothing_between(from: NodeId, to: NodeId) -> NoEffectReason {
    format!("no message is in transit from {from} to {to}")
}
