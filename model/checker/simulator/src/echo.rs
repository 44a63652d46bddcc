//! The step `echo`: old messages of a link arrive again, one of each kind, so that a rare kind is
//! repeated as surely as a heartbeat.
//!
//! The simulator cannot look into messages. It tells them apart by their [cause](schism_recording::landmark::Cause),
//! their variant if they are an enum, and the role of their receiver.

use super::run_step::{FaultStart, NoEffectReason};
use super::{MessageInTransit, Simulator};
use schism_core::fault::Target;
use schism_core::node::Node;
use schism_history::seed::Seed;
use std::mem::discriminant;

/// For each link that was used, the last message of each kind, with the role of its receiver. The oldest
/// comes first.
pub(super) type LastMessages<N> =
    std::collections::BTreeMap<usize, Vec<(MessageInTransit<N>, &'static str)>>;

impl<N: Node> Simulator<'_, N> {
    /// Keeps a copy of a message that arrives, if the schedule has an echo.
    pub(super) fn keep_for_echo(&mut self, message: &MessageInTransit<N>) {
        let Some(links) = &mut self.transport.last_messages else { return };
        let role = self.processes[message.to.index()].reported.role.name;
        let kind = |message: &MessageInTransit<N>| (message.cause, discriminant(&message.body));
        let kept = links.entry(self.transport.network.link(message.from, message.to)).or_default();
        kept.retain(|(old, old_role)| kind(old) != kind(message) || *old_role != role);
        kept.push((message.duplicate(), role));
    }

    pub(super) fn echo(
        &mut self,
        step: usize,
        from: &Target,
        to: &Target,
    ) -> Result<FaultStart, NoEffectReason> {
        let (from, to) = (self.resolve(from)?, self.resolve(to)?);
        if !self.transport.network.links.is_clear(from, to) {
            return Err(format!("the link from {from} to {to} delivers nothing"));
        }
        let link = self.transport.network.link(from, to);
        let kept = self.transport.last_messages.as_ref().and_then(|links| links.get(&link));
        let kept = kept.ok_or_else(|| format!("no message from {from} has reached {to}"))?;
        let copies: Vec<_> = kept.iter().map(|(message, _)| message.duplicate()).collect();
        for copy in copies {
            let key = Seed(copy.key).fork(self.plan.key(step)).0;
            self.enter_link(MessageInTransit { key, ..copy }, 0);
        }
        Ok(FaultStart::Now(Some(from)))
    }
}
