//! The network between the nodes: decides when each message arrives, if it does.

use super::options::Distribution;
use schism::seed::Draws;
use schism::{NodeId, Seed};
use schism_core::fault::{FaultKind, LinkFault};
use schism_simulator::LinkState;
use std::collections::BTreeMap;
use std::time::Duration;

/// The links between all nodes. `M` is a message.
pub(super) struct Network<M> {
    links: BTreeMap<(NodeId, NodeId), Link<M>>,
    /// Mean latency of a message without a fault.
    latency: Duration,
    pub distribution: Distribution,
    /// The steps whose faults have hit no message so far.
    pub idle_faults: BTreeMap<usize, FaultKind>,
    draws: Draws,
}

/// Everything that one node sends to another.
struct Link<M> {
    /// Messages that wait until the link is released.
    held: Vec<M>,
    /// A message that waits until the next one has passed.
    overtaken: Option<M>,
    /// Faults of single messages, each with the number of messages up to the one that it hits, and
    /// its step.
    message_faults: Vec<(u32, usize, MessageFault)>,
}

impl<M> Default for Link<M> {
    fn default() -> Link<M> {
        Link { held: Vec::new(), overtaken: None, message_faults: Vec::new() }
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
        Network {
            links: BTreeMap::new(),
            latency,
            distribution: Distribution::Constant,
            idle_faults: BTreeMap::new(),
            draws: Seed(0).draws(),
        }
    }

    pub(super) fn draw_latency(&mut self) -> Duration {
        self.distribution.draw(self.latency, &mut self.draws)
    }

    fn link(&mut self, from: NodeId, to: NodeId) -> &mut Link<M> {
        self.links.entry((from, to)).or_default()
    }

    /// Sends a message. Returns the messages that now leave on this link, each with its latency, or the
    /// reason why none does.
    pub(super) fn send(
        &mut self,
        (from, to): (NodeId, NodeId),
        links: &LinkState,
        lasting_faults: impl Iterator<Item = LinkFault>,
        message: M,
    ) -> Result<Vec<(Duration, M)>, &'static str> {
        let mut latency = self.draw_latency();
        let link = self.links.entry((from, to)).or_default();
        if links.is_cut(from, to) {
            return Err("cut off");
        }
        for (messages, ..) in &mut link.message_faults {
            *messages = messages.saturating_sub(1);
        }
        let (hits, later): (Vec<_>, Vec<_>) =
            link.message_faults.drain(..).partition(|(messages, ..)| *messages == 0);
        link.message_faults = later;
        let (mut copy_after, mut is_overtaken) = (None, false);
        for (_, step, fault) in hits {
            self.idle_faults.remove(&step);
            match fault {
                MessageFault::Drop => return Err("dropped"),
                MessageFault::Delay(by) => latency += by,
                MessageFault::Double(by) => copy_after = Some(by),
                MessageFault::Swap => is_overtaken = link.overtaken.is_none(),
            }
        }
        for fault in lasting_faults {
            match fault {
                LinkFault::Loses { ratio }
                    if self.draws.chance(ratio.numerator, ratio.denominator) =>
                {
                    return Err("dropped");
                }
                LinkFault::Late { by } => latency += by,
                _ => {}
            }
        }
        if links.is_held(from, to) {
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

    /// Removes and returns the messages that a link has held back.
    pub(super) fn take_held(&mut self, from: NodeId, to: NodeId) -> Vec<M> {
        std::mem::take(&mut self.link(from, to).held)
    }

    /// Adds a fault that hits the nth message from now on, counted from 1.
    pub(super) fn add_message_fault(
        &mut self,
        (from, to): (NodeId, NodeId),
        nth: u32,
        step: usize,
        fault: MessageFault,
    ) {
        self.link(from, to).message_faults.push((nth.max(1), step, fault));
    }

    /// Ends the faults of single messages on a link, and returns the messages that they kept back; `None`
    /// if there were no such faults.
    pub(super) fn clear(&mut self, from: NodeId, to: NodeId) -> Option<Vec<M>> {
        let link = self.link(from, to);
        let had_faults =
            !std::mem::take(&mut link.message_faults).is_empty() || link.overtaken.is_some();
        had_faults.then(|| link.overtaken.take().into_iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use schism_core::fault::{Fault, Target};
    use std::iter::empty;

    const LATENCY: Duration = Duration::from_millis(5);
    const LINK: (NodeId, NodeId) = (NodeId(1), NodeId(2));

    fn send(network: &mut Network<u32>, message: u32) -> Result<Vec<(u64, u32)>, &'static str> {
        let leaving = network.send(LINK, &LinkState::new(2), empty(), message)?;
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
            network.add_message_fault(LINK, 2, 0, fault);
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
        let mut links = LinkState::new(2);
        let hold = Fault::Hold { from: LINK.0.into(), to: LINK.1.into() };
        let resolve = |target: &Target| Ok(if *target == LINK.0.into() { LINK.0 } else { LINK.1 });
        assert_eq!(links.apply(0, &hold, &resolve), Ok(None));
        assert_eq!(network.send(LINK, &links, empty(), 1), Err("held back"));
        links.cut(LINK.0, LINK.1);
        assert_eq!(network.send(LINK, &links, empty(), 2), Err("cut off"));
        assert_eq!(network.take_held(LINK.0, LINK.1), [1]);
    }
}
