//! Sends and delivers the messages between nodes, and applies the faults that they meet on the way:
//! cuts, link faults, faults of single messages and random noise.
//!
//! Nearly all messages meet no fault, so that case is checked first.

use super::network::{Admission, Fate, LinkFaultState};
use super::run_step::{FaultStart, NoEffectReason};
use super::{
    ClaimGuard, DeferredAction, Lane, LinkState, MessageInTransit, QueuedEvent, Simulator,
    panic_guard,
};
use schism_base::invariant;
use schism_core::fault::{Fault, LinkFault};
use schism_core::node::{Event, Node};
use schism_core::sabotage::Sabotage;
use schism_history::id::NodeId;
use schism_history::internal::sorting::sort_by_key;
use schism_history::seed::Seed;
use schism_history::time::{Time, micros};
use schism_recording::trace::{EventKind, LossCause, MessageFault, NoiseFault};
use std::time::Duration;

/// The reason why a message does not arrive now, for the record.
#[deny(clippy::wildcard_enum_match_arm)]
#[inline]
fn label_of(fate: &Fate, has_step: bool) -> Option<&'static str> {
    match fate {
        Fate::Passes
        | Fate::Hit(
            MessageFault::Delayed(_) | MessageFault::Duplicated(_) | MessageFault::Corrupted(_),
        ) => None,
        Fate::Cut => Some(LossCause::Cut.label()),
        Fate::Held => Some("held back"),
        Fate::Hit(MessageFault::Lost) if has_step => Some(LossCause::Dropped.label()),
        Fate::Hit(MessageFault::Lost) => Some("lost"),
        Fate::Hit(MessageFault::Reordered) => Some("waits to be overtaken"),
        Fate::Hit(_) => unreachable!(),
    }
}

impl<N: Node> Simulator<'_, N> {
    #[inline]
    pub(crate) fn send(&mut self, from: NodeId, to: NodeId, body: N::Message, key: u64) {
        match self.intercept([from, to], body) {
            Some(body) if self.transport.replies.is_relaying => {
                self.send_edited([from, to], body, key);
            }
            Some(body) => self.transmit(from, to, body, key),
            None => {}
        }
    }

    /// Puts a message on its link.
    pub(super) fn transmit(&mut self, from: NodeId, to: NodeId, body: N::Message, key: u64) {
        if self.loses_on_silent_connection([from, to], &body) {
            return;
        }
        self.capture_sent([from, to], &body, key);
        if let Some(operator) = self.environment.operator.filter(|_| self.is_operator(to)) {
            return operator.receive(from, body, self.now);
        }
        self.trace.counts.sent += 1;
        self.trace.remarks.symptoms.idle.count_message(from, self.now);
        let sent = self.order;
        if to.0 == 0 || to.index() >= self.processes.len() {
            self.record(Some(sent), Some(from), || {
                EventKind::Note(format!("a message to {to}, which does not exist"))
            });
            return;
        }
        let text = if self.records_events() {
            self.describe_message([from, to], &body)
        } else {
            String::new()
        };
        let (mut fate, step) = if self.is_cut_at_reply([from, to]) {
            (Fate::Cut, None)
        } else {
            self.transport.network.fate(from, to)
        };
        if let Some(step) = step {
            self.mark_effective(step);
        }
        if let Some(noise) = self.transport.noise
            && !self.phase.suspends_faults
            && !matches!(fate, Fate::Cut)
        {
            let nth = self.transport.network.count_sent_now(from, to, self.now);
            if step.is_none()
                && matches!(fate, Fate::Passes)
                && let Some(fault) = noise.fault_for(key)
            {
                self.trace.noise_faults.push(NoiseFault { sent: self.now, from, to, nth, fault });
                fate = Fate::Hit(fault);
            }
        }
        invariant!(
            matches!(fate, Fate::Passes) || self.phase.quiesce.is_none(),
            "a fault hits a message in the quiesce phase"
        );
        let lost = label_of(&fate, step.is_some());
        self.record(Some(sent), Some(from), || EventKind::Sent { to, text, lost });
        let message = MessageInTransit { from, to, body, key, sent, cause: self.cause.next() };
        self.set_identity_from(key, from, key);
        self.record_message_content(key, from, to);
        match fate {
            Fate::Passes if self.transport.network.has_no_link_faults() => {
                self.schedule_delivery(message, 0);
            }
            Fate::Passes => self.enter_link(message, 0),
            Fate::Cut => self.count_lost(&message, LossCause::Cut),
            Fate::Held => self.transport.network.hold_message(from, to, message),
            Fate::Hit(fault) => self.apply_message_fault(message, fault),
        }
    }

    /// Applies a fault that a step or the noise chose for this message.
    #[deny(clippy::wildcard_enum_match_arm)]
    fn apply_message_fault(&mut self, message: MessageInTransit<N>, fault: MessageFault) {
        let (from, to) = (message.from, message.to);
        match fault {
            MessageFault::Lost => self.count_lost(&message, LossCause::Dropped),
            MessageFault::Delayed(by) => self.enter_link(message, micros(by)),
            MessageFault::Duplicated(by) => {
                let copy = message.duplicate();
                self.set_identity(copy.key, self.identity_of(message.key));
                self.enter_link(message, 0);
                self.enter_link(copy, micros(by));
            }
            MessageFault::Reordered => {
                self.transport.network.hold_until_overtaken(from, to, message);
            }
            MessageFault::Corrupted(bit) => {
                match panic_guard::catch_panic(|| N::corrupt(&message.body, bit)) {
                    Ok(Some(body)) => {
                        self.set_identity(message.key, (self.identity_of(message.key), bit));
                        self.enter_link(MessageInTransit { body, ..message }, 0);
                    }
                    Ok(None) => self.record_lost(&message, LossCause::Corrupt),
                    Err(failure) => self.end_with_failure(to, failure),
                }
            }
            _ => unreachable!(),
        }
    }

    /// Passes a message through the temporary faults of its link. `delay` is the delay so far, in
    /// microseconds.
    pub(super) fn enter_link(&mut self, mut message: MessageInTransit<N>, mut delay: u64) {
        let link = self.transport.network.link(message.from, message.to);
        for index in 0..self.transport.network.link_faults.len() {
            if self.transport.network.link_faults[index].link != link {
                continue;
            }
            let (step, what) = (
                self.transport.network.link_faults[index].step,
                self.transport.network.link_faults[index].what,
            );
            let key = Seed(message.key).fork(self.plan.key(step));
            let now = self.now;
            match self.transport.network.link_faults[index].admit(message, delay, key, now) {
                Admission::Passes(passed, total_delay) => {
                    (message, delay) = (passed, total_delay);
                    if matches!(what, LinkFault::Late { .. }) {
                        self.mark_effective(step);
                    }
                    continue;
                }
                Admission::Lost(lost) => {
                    let narrow = matches!(what, LinkFault::Narrow { .. });
                    let cause = if narrow { LossCause::Overflow } else { LossCause::Dropped };
                    self.record_lost(&lost, cause);
                }
                Admission::Queued(at) => {
                    self.defer(at.since(now), DeferredAction::SendQueued { step });
                }
                Admission::QueuedBehind => {}
            }
            self.mark_effective(step);
            return;
        }
        self.schedule_delivery(message, delay);
    }

    /// Queues the delivery of a message, after the normal latency plus `delay` microseconds.
    /// Messages that were held until another one overtakes them are delivered right after it.
    pub(crate) fn schedule_delivery(&mut self, message: MessageInTransit<N>, delay: u64) {
        let extra = self.extra_latency(message.from, message.to);
        let distance = self.schedule.claim.region_latency(message.from, message.to);
        let mut latency = self.schedule.timing.latency;
        if let Some(harness) = self.environment.harness {
            latency = harness.latency(latency, &mut Seed(message.key).draws());
        }
        let at = self.now + latency + distance;
        let at = Time(at.0.saturating_add(delay).saturating_add(extra));
        if self.mode.sabotage == Some(Sabotage::EveryMessageTwice) && self.has_room_for_duplicate()
        {
            let copy = message.duplicate();
            self.enqueue(at, Lane::Message, QueuedEvent::Deliver(copy));
            self.trace.counts.broken_guarantees += 1;
        }
        let (from, to) = (message.from, message.to);
        self.enqueue(at, Lane::Message, QueuedEvent::Deliver(message));
        if self.transport.network.has_overtaken() {
            for overtaken in self.transport.network.take_overtaken(from, to) {
                self.enqueue(at, Lane::Message, QueuedEvent::Deliver(overtaken));
            }
        }
    }

    /// Whether few enough messages are in flight for sabotage to add one. Correct nodes respond to
    /// duplicates too, so without a limit the traffic would double with each hop.
    fn has_room_for_duplicate(&self) -> bool {
        const IN_FLIGHT_PER_LINK: u64 = 16;
        let counts = &self.trace.counts;
        let ended = counts.delivered + counts.lost.iter().sum::<u64>();
        let in_flight = (counts.sent + counts.broken_guarantees).saturating_sub(ended);
        in_flight < IN_FLIGHT_PER_LINK * u64::from(self.schedule.nodes).pow(2)
    }

    /// Sends the next piece of a slow reply, or the first message in the queue of a link with limited bandwidth.
    pub(crate) fn send_queued(&mut self, step: usize) {
        self.send_next_piece(step);
        let now = self.now;
        let found = self.transport.network.link_faults.iter_mut().find(|state| state.step == step);
        let Some((first, next)) = found.map(|state| state.pop_queued(now)) else { return };
        if let Some((message, delay)) = first {
            self.schedule_delivery(message, delay);
        }
        if let Some(next) = next {
            self.defer(next.since(now), DeferredAction::SendQueued { step });
        }
    }

    /// Ends a temporary fault of a link. Messages in its queue are sent at once.
    pub(crate) fn end_link_fault(&mut self, step: usize) {
        self.forget_cut(step);
        let index = self.transport.network.link_faults.iter().position(|state| state.step == step);
        if let Some(index) = index {
            for (message, delay) in self.transport.network.link_faults.remove(index).into_queue() {
                self.schedule_delivery(message, delay);
            }
        }
    }

    /// Lets flapping links fail or recover, and schedules the next change until the fault ends.
    pub(crate) fn toggle_flap(&mut self, step: usize, every: Duration, until: Time) {
        if self.now >= until {
            self.transport.network.links.end_flap(step);
        } else if self.transport.network.links.toggle_flap(step) {
            self.schedule_flap(step, every, until);
        }
    }

    pub(crate) fn schedule_flap(&mut self, step: usize, every: Duration, until: Time) {
        invariant!(every >= LinkState::FLAP_MIN, "links flap faster than their limit");
        let next = (self.now + every).min(until);
        self.defer(next.since(self.now), DeferredAction::Flap { step, every, until });
    }

    /// Delivers a message, unless its link is cut or the receiver is down.
    pub(crate) fn deliver(&mut self, message: MessageInTransit<N>) {
        let MessageInTransit { from, to, key, sent, cause, .. } = message;
        invariant!(sent < self.order, "a message arrives before it was sent");
        self.end_cut_at_close(&message.body);
        let lost = if self.transport.network.links.is_cut(from, to) {
            Some((LossCause::Cut, "was cut off on the way"))
        } else if self.process(to).is_down() {
            Some((LossCause::ReceiverDown, "found its receiver down"))
        } else {
            None
        };
        if let Some((cause, reason)) = lost {
            self.count_lost(&message, cause);
            let text = || EventKind::Note(format!("a message from {from} to {to} {reason}"));
            self.record(Some(sent), Some(to), text);
            if matches!(cause, LossCause::ReceiverDown)
                && !self.process(to).lost_power
                && let Some(reply) = N::reply_after_exit(&message.body)
            {
                self.send(to, from, reply, Seed(key).fork(0).0);
            }
            return;
        }
        self.trace.counts.delivered += 1;
        self.capture_fate(&message, None);
        self.keep_for_echo(&message);
        if self.phase.quiesce.is_some() {
            self.watch_exchange(&message);
        }
        let body = message.body;
        self.cause = cause;
        if let Some(recorder) = &mut self.recorders.behaviours.landmarks {
            recorder.message = Seed(0).fork_by_hash((cause, std::mem::discriminant(&body))).0;
        }
        if let Some(recorder) = &mut self.recorders.points {
            recorder.message = (self.order, Seed(0).fork_by_hash(std::mem::discriminant(&body)).0);
        }
        if self.records_events()
            && (!self.process(to).is_blocked() || self.reaches_paused_kernel(to, &body))
        {
            let text = self.describe_message([from, to], &body);
            self.record(Some(sent), Some(to), || EventKind::Delivered { from, sent, text });
        }
        if self.may_edit_arrival(&body) {
            return self.deliver_edited([from, to], body, (key, sent));
        }
        self.handle_event(to, Event::Message { from, body }, key, Some(sent));
    }

    /// Counts a message that will never arrive.
    pub(crate) fn count_lost(&mut self, message: &MessageInTransit<N>, cause: LossCause) {
        self.capture_fate(message, Some(cause));
        self.transport.network.count_lost(message.from, message.to, cause);
        self.trace.counts.lost[cause as usize] += 1;
    }

    /// Drops a message in transit because a manual step says so.
    pub(crate) fn drop_message(&mut self, message: &MessageInTransit<N>) {
        self.record_lost(message, LossCause::Dropped);
    }

    /// Records the loss of a message that had been recorded as sent and on its way.
    fn record_lost(&mut self, message: &MessageInTransit<N>, cause: LossCause) {
        let (from, to, sent) = (message.from, message.to, message.sent);
        self.count_lost(message, cause);
        self.record(Some(sent), Some(from), || EventKind::Lost { to, why: cause.label() });
    }

    pub(crate) fn apply_network_fault(
        &mut self,
        step: usize,
        fault: &Fault,
    ) -> Result<FaultStart, NoEffectReason> {
        if LinkState::handles(fault) {
            return self.change_links(step, fault);
        }
        match fault {
            Fault::Clear { from, to } => {
                let had_faults = self.clear_link(self.resolve(from)?, self.resolve(to)?);
                if had_faults {
                    Ok(FaultStart::Now(None))
                } else {
                    Err(LinkState::NOTE_UNCHANGED.to_owned())
                }
            }
            Fault::Echo { from, to } => self.echo(step, from, to),
            Fault::Link { from, to, what, lasts } => {
                let link = (self.resolve(from)?, self.resolve(to)?);
                self.start_link_fault(step, link, *what, *lasts);
                Ok(FaultStart::Later(link.0))
            }
            Fault::Intercept(what) => self.await_reply(step, what),
            _ => self.register_message_fault(step, fault),
        }
    }

    /// Cuts, holds or restores links.
    fn change_links(&mut self, step: usize, fault: &Fault) -> Result<FaultStart, NoEffectReason> {
        let node = self
            .transport
            .network
            .links
            .apply(step, fault, &|target| self.processes.resolve(target))?;
        match fault {
            Fault::Flap { every, lasts, .. } => {
                self.schedule_flap(step, (*every).max(LinkState::FLAP_MIN), self.now + *lasts);
            }
            Fault::Release { from, to } => {
                for message in
                    self.transport.network.take_held(self.resolve(from)?, self.resolve(to)?)
                {
                    self.schedule_delivery(message, 0);
                }
            }
            _ => {}
        }
        Ok(FaultStart::Now(node))
    }

    /// Registers a fault for the nth message on a link from now on.
    fn register_message_fault(
        &mut self,
        step: usize,
        fault: &Fault,
    ) -> Result<FaultStart, NoEffectReason> {
        let (nth, from, to, message_fault) = match fault {
            Fault::Drop { nth, from, to } => (*nth, from, to, MessageFault::Lost),
            Fault::Delay { nth, from, to, by } => (*nth, from, to, MessageFault::Delayed(*by)),
            Fault::Double { nth, from, to, by } => (*nth, from, to, MessageFault::Duplicated(*by)),
            Fault::Swap { nth, from, to } => (*nth, from, to, MessageFault::Reordered),
            Fault::Corrupt { nth, from, to, bit } => {
                (*nth, from, to, MessageFault::Corrupted(*bit))
            }
            _ => return Err("this version does not support this fault".to_owned()),
        };
        let link = (self.resolve(from)?, self.resolve(to)?);
        self.transport.network.mark(link, nth, message_fault, step);
        Ok(FaultStart::Later(link.0))
    }

    /// Starts a temporary fault on a link. It replaces an active one of the same kind.
    pub(super) fn start_link_fault(
        &mut self,
        step: usize,
        (from, to): (NodeId, NodeId),
        what: LinkFault,
        lasts: Duration,
    ) {
        let link = self.transport.network.link(from, to);
        let same_kind = |state: &&LinkFaultState<_>| {
            state.link == link
                && std::mem::discriminant(&state.what) == std::mem::discriminant(&what)
        };
        if let Some(old) =
            self.transport.network.link_faults.iter().find(same_kind).map(|state| state.step)
        {
            self.end_link_fault(old);
        }
        invariant!(
            !self.transport.network.link_faults.iter().any(|state| same_kind(&state)),
            "a link gets a second fault of the same kind"
        );
        let link_faults = &mut self.transport.network.link_faults;
        link_faults.push(LinkFaultState::new(link, step, what));
        // Bandwidth limits come last, so that messages in their queues have passed all other
        // faults.
        sort_by_key(link_faults, |state| matches!(state.what, LinkFault::Narrow { .. }));
        self.defer(lasts, DeferredAction::EndLinkFault { step });
    }

    /// Ends all temporary faults of a link, and cancels faults that wait for its messages. Returns
    /// whether there were any.
    fn clear_link(&mut self, from: NodeId, to: NodeId) -> bool {
        let link = self.transport.network.link(from, to);
        let had_faults = self.transport.network.has_faults(from, to);
        while let Some(index) =
            self.transport.network.link_faults.iter().position(|state| state.link == link)
        {
            self.end_link_fault(self.transport.network.link_faults[index].step);
        }
        self.transport.network.unmark(link);
        for message in self.transport.network.take_overtaken(from, to) {
            self.schedule_delivery(message, 0);
        }
        invariant!(
            !self.transport.network.has_faults(from, to),
            "a link that was cleared still has a fault"
        );
        had_faults
    }
}
