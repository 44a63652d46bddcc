//! The network between the nodes: decides when each message arrives, if it does.

use crate::real_time::ActiveLinkFault;
use schism::fault::LinkFault;
use schism::seed::Draws;
use schism::{NodeId, Seed};
use std::collections::BTreeMap;
use std::time::Duration;

/// The links between all nodes. `M` is a message.
pub(super) struct Network<M> {
    links: BTreeMap<(NodeId, NodeId), Link<M>>,
    /// Latency of a message without a fault.
    latency: Duration,
    draws: Draws,
}

/// Everything that one node sends to another.
struct Link<M> {
    is_cut: bool,
    is_held: bool,
    /// Messages that wait until the link is released.
    held: Vec<M>,
    /// A message that waits until the next one has passed.
    overtaken: Option<M>,
    /// Faults that last for some time.
    faults: Vec<ActiveLinkFault>,
    /// Faults of single messages, each with the number of messages up to the one that it hits.
    message_faults: Vec<(u32, MessageFault)>,
}

impl<M> Default for Link<M> {
    fn default() -> Link<M> {
        Link {
            is_cut: false,
            is_held: false,
            held: Vec::new(),
            overtaken: None,
            faults: Vec::new(),
            message_faults: Vec::new(),
        }
    }
}

/// A fault of a single message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum MessageFault {
    Drop,
    Delay(Duration),
    /// A second copy arrives this much later.
    Double(Duration),
    /// The message waits until the next one has passed.
    Swap,
}

impl<M: Clone> Network<M> {
    pub(super) fn new(latency: Duration) -> Network<M> {
        Network { links: BTreeMap::new(), latency, draws: Seed(0).draws() }
    }

    fn link(&mut self, from: NodeId, to: NodeId) -> &mut Link<M> {
        self.links.entry((from, to)).or_default()
    }

    /// Sends a message. Returns the messages that now leave on this link, each with its latency, or the
    /// reason why none does.
    pub(super) fn send(
        &mut self,
        from: NodeId,
        to: NodeId,
        message: M,
    ) -> Result<Vec<(Duration, M)>, &'static str> {
        let mut latency = self.latency;
        let link = self.links.entry((from, to)).or_default();
        if link.is_cut {
            return Err("cut off");
        }
        for (messages, _) in &mut link.message_faults {
            *messages = messages.saturating_sub(1);
        }
        let (hits, later): (Vec<_>, Vec<_>) =
            link.message_faults.drain(..).partition(|(messages, _)| *messages == 0);
        link.message_faults = later;
        let (mut copy_after, mut is_overtaken) = (None, false);
        for (_, fault) in hits {
            match fault {
                MessageFault::Drop => return Err("dropped"),
                MessageFault::Delay(by) => latency += by,
                MessageFault::Double(by) => copy_after = Some(by),
                MessageFault::Swap => is_overtaken = link.overtaken.is_none(),
            }
        }
        for fault in &link.faults {
            match fault.fault {
                LinkFault::Loses { ratio }
                    if self.draws.chance(ratio.numerator, ratio.denominator) =>
                {
                    return Err("dropped");
                }
                LinkFault::Late { by } => latency += by,
                _ => {}
            }
        }
        if link.is_held {
            link.held.push(message);
            return Err("held back");
        }
        if is_overtaken {
            link.overtaken = Some(message);
            return Err("overtaken");
        }
        let copy = copy_after.map(|by| (latency + by, message.clone()));
        let overtaken = link.overtaken.take().map(|message| (latency, message));
        Ok([Some((latency, message)), overtaken, copy].into_iter().flatten().collect())
    }

    /// Whether nothing that one node sends to another arrives before a fault ends.
    pub(super) fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.links.get(&(from, to)).is_some_and(|link| link.is_cut || link.is_held)
    }

    /// Whether messages that are on their way are lost.
    pub(super) fn loses_all(&self, from: NodeId, to: NodeId) -> bool {
        self.links.get(&(from, to)).is_some_and(|link| link.is_cut)
    }

    /// Whether a link has no fault that lasts.
    pub(super) fn is_clear(&self, from: NodeId, to: NodeId) -> bool {
        !self.is_cut(from, to)
            && self.links.get(&(from, to)).is_none_or(|link| link.faults.is_empty())
    }

    /// Cuts or restores the link from one node to another.
    pub(super) fn set_cut(&mut self, from: NodeId, to: NodeId, is_cut: bool) {
        self.link(from, to).is_cut = is_cut && from != to;
    }

    /// Keeps back everything that one node sends to another from now on.
    pub(super) fn hold(&mut self, from: NodeId, to: NodeId) {
        self.link(from, to).is_held = from != to;
    }

    /// Ends a [`Network::hold`], and returns the messages that it kept back.
    pub(super) fn release(&mut self, from: NodeId, to: NodeId) -> Vec<M> {
        let link = self.link(from, to);
        link.is_held = false;
        std::mem::take(&mut link.held)
    }

    /// Adds a fault that hits the nth message from now on, counted from 1.
    pub(super) fn add_message_fault(
        &mut self,
        (from, to): (NodeId, NodeId),
        nth: u32,
        fault: MessageFault,
    ) {
        self.link(from, to).message_faults.push((nth.max(1), fault));
    }

    /// Begins a fault that lasts for some time.
    pub(super) fn begin_fault(&mut self, fault: ActiveLinkFault) {
        self.link(fault.from, fault.to).faults.push(fault);
    }

    /// Ends the fault that this step caused.
    pub(super) fn end_fault(&mut self, step: usize, from: NodeId, to: NodeId) {
        self.link(from, to).faults.retain(|fault| fault.step != step);
    }

    /// Ends all faults of a link except cuts, and returns the messages that they kept back.
    pub(super) fn clear(&mut self, from: NodeId, to: NodeId) -> Vec<M> {
        let mut messages = self.release(from, to);
        let link = self.link(from, to);
        messages.extend(link.overtaken.take());
        link.faults.clear();
        link.message_faults.clear();
        messages
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LATENCY: Duration = Duration::from_millis(5);
    const LINK: (NodeId, NodeId) = (NodeId(1), NodeId(2));

    fn send(network: &mut Network<u32>, message: u32) -> Result<Vec<(u64, u32)>, &'static str> {
        let leaving = network.send(LINK.0, LINK.1, message)?;
        Ok(leaving.into_iter().map(|(after, m)| (after.as_millis() as u64, m)).collect())
    }

    #[test]
    fn each_fault_of_a_message_hits_only_the_nth() {
        let by = Duration::from_millis(20);
        let cases = [
            (MessageFault::Drop, Err("dropped")),
            (MessageFault::Delay(by), Ok(vec![(25, 2)])),
            (MessageFault::Double(by), Ok(vec![(5, 2), (25, 2)])),
            (MessageFault::Swap, Err("overtaken")),
        ];
        for (fault, second) in cases {
            let mut network = Network::new(LATENCY);
            network.add_message_fault(LINK, 2, fault);
            assert_eq!(send(&mut network, 1), Ok(vec![(5, 1)]));
            assert_eq!(send(&mut network, 2), second);
            let overtaken = (fault == MessageFault::Swap).then_some((5, 2));
            let third = [Some((5, 3)), overtaken].into_iter().flatten().collect();
            assert_eq!(send(&mut network, 3), Ok(third));
        }
    }

    #[test]
    fn a_held_link_delivers_later_and_a_cut_one_never() {
        let mut network = Network::new(LATENCY);
        network.hold(LINK.0, LINK.1);
        assert_eq!(send(&mut network, 1), Err("held back"));
        assert_eq!(network.release(LINK.0, LINK.1), [1]);
        network.set_cut(LINK.0, LINK.1, true);
        assert_eq!(send(&mut network, 2), Err("cut off"));
        assert!(network.clear(LINK.0, LINK.1).is_empty());
        assert!(network.is_cut(LINK.0, LINK.1) && !network.is_cut(LINK.1, LINK.0));
    }
}
