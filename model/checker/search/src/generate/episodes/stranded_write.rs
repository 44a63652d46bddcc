//! Replaces a leader while a write is replicated but not acknowledged. The next leader commits the write, so a node
//! that reports it as failed, or submits it again, is wrong.

use super::{Walk, whole_micros};
use crate::generate::simple_faults::hits_any_node;
use schism_core::fault::{Fault, FaultKind};
use schism_core::schedule::{Action, Anchor, Step, When};
use schism_history::id::NodeId;
use std::time::Duration;

const LINK_FAULTS: [FaultKind; 2] = [FaultKind::Holds, FaultKind::Partitions];

/// A sender and a receiver.
type Link = (NodeId, NodeId);

impl<Op: Clone> Walk<'_, Op> {
    /// Holds come first, since a link that was cut stays silent until the next retransmission.
    fn stranding_fault(&self) -> Option<FaultKind> {
        LINK_FAULTS.into_iter().find(|kind| hits_any_node(self.shape, *kind))
    }

    pub(super) fn can_strand_write(&self) -> bool {
        self.can_raise_rivals() && self.nodes.hub.is_some() && self.stranding_fault().is_some()
    }

    /// Half of the followers store a write, but their replies wait. The other half tell the old leader about the
    /// election before these replies arrive.
    pub(super) fn strand_write(&mut self) {
        let (Some(old), Some(kind)) = (self.nodes.hub, self.stranding_fault()) else { return };
        let (peers, election) = (self.draw_peers(old), self.election_time());
        let (holders, others) = peers.split_at(peers.len().div_ceil(2));
        let (Some(&new), Some(&follower)) = (holders.first(), others.first()) else { return };
        self.note("stranded write");
        let from_old = |nodes: &[NodeId]| Vec::from_iter(nodes.iter().map(|node| (old, *node)));
        let replies: Vec<Link> = holders.iter().map(|node| (*node, old)).collect();
        let (key, writer) = (self.rare_key(), if self.draws.chance(1, 2) { old } else { follower });
        let (earlier, _) = self.draw_repeatable_write(key, None);
        let (write, read) = self.draw_repeatable_write(key, Some(&earlier));
        self.now = self.now + whole_micros(election / 8);
        self.request_and_wait(writer, earlier);
        self.break_links(Some(kind), [from_old(others), replies.clone()].concat());
        self.request_and_wait(writer, write);

        let late_links = [from_old(holders), replies].concat();
        let mut chain =
            steps_at(When::At(self.now), self.faults_of_links(kind, from_old(holders).into_iter()));
        let news = self.restore_links(kind, &from_old(others), &late_links);
        if self.elected_role().is_some() {
            chain.extend(steps_at(When::On(Anchor::Elected(None), self.tick * 50), news.clone()));
        }
        self.chains.push((self.now, chain));
        self.now = self.now + election + self.draw_within(election / 2);
        // A repeated put shows only if its value was seen and overwritten before.
        read.iter().for_each(|read| self.request_and_wait(new, read.clone()));
        let (competing, _) = self.draw_put(key);
        self.request_and_wait(new, competing);
        for faults in [news, self.restore_links(kind, &late_links, &[])] {
            faults.into_iter().for_each(|fault| self.add_fault(self.now, fault));
            self.now = self.now + whole_micros(election / 2);
        }
        read.into_iter().for_each(|read| self.request_and_wait(new, read));
        self.nodes.hub = Some(new);
    }

    /// A write and its read, on the same key as an `earlier` one. It is an increment if the workload has those,
    /// because each repetition of an increment shows.
    fn draw_repeatable_write(&mut self, key: u64, earlier: Option<&Op>) -> (Op, Option<Op>) {
        const TRIES: usize = 32;
        let set = self.source.operations;
        let drawn =
            (0..TRIES).map(|_| (self.source.generate)(&mut self.draws, self.workload.unique));
        match earlier.cloned().into_iter().chain(drawn).find(set.is_increment) {
            Some(increment) if self.workload.has_own_keys => {
                let read = (set.read_back)(&increment);
                (increment, read)
            }
            _ => self.draw_put(key),
        }
    }

    pub(super) fn request_and_wait(&mut self, node: NodeId, op: Op) {
        let step = self.request(When::At(self.now), node, op);
        self.chains.push((self.now, vec![step]));
        self.now = self.now + whole_micros(self.election_time() / 32).max(self.tick * 100);
    }

    /// The steps that end the faults of some links, while others stay `broken`.
    fn restore_links(&mut self, kind: FaultKind, links: &[Link], broken: &[Link]) -> Vec<Fault> {
        if kind == FaultKind::Holds {
            let release = |&(from, to): &Link| Fault::Release { from: from.into(), to: to.into() };
            return links.iter().map(release).collect();
        }
        [vec![Fault::Heal], self.faults_of_links(kind, broken.iter().copied())].concat()
    }
}

/// A chain of faults that begin together.
fn steps_at<Op>(first: When, faults: Vec<Fault>) -> Vec<Step<Op>> {
    let times = std::iter::once(first).chain(std::iter::repeat(When::After(Duration::ZERO)));
    times.zip(faults).map(|(when, fault)| Step { when, action: Action::Fault(fault) }).collect()
}
