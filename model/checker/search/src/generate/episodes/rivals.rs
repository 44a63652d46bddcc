//! Gives a cluster a second leader while the first may still believe that it leads, and then writes at one and reads at
//! the other. Leases and confirmed reads mostly fail only if several faults overlap in such a change.

use super::Walk;
use super::links::PEERS_MAX;
use crate::generate::Routing;
use crate::generate::faults::shuffled_nodes;
use crate::generate::simple_faults::{BLACKOUTS, allows_down, hits_any_node, outage};
use crate::generate::swarm::features;
use schism_core::fault::{Fault, FaultKind, OLDEST_LEADER, Target};
use schism_core::schedule::{Action, Anchor, Step, When};
use schism_history::id::NodeId;
use schism_history::time::Time;
use std::time::Duration;

/// The kinds of fault that hide a change of the leader from a node that stays up.
const HIDING: [FaultKind; 3] = [FaultKind::Holds, FaultKind::Partitions, FaultKind::Pauses];
/// The time in which a node handles what has waited for it.
const MOMENT: Duration = Duration::from_millis(10);

impl<Op: Clone> Walk<'_, Op> {
    /// Nodes that report no roles may elect a leader, too.
    pub(super) fn can_raise_rivals(&self) -> bool {
        let may_elect = self.scales.election.is_some()
            || self.scales.focus.main_role.is_none() && self.shape.claim.named_nodes.is_empty();
        may_elect
            && !self.scales.is_cheap
            && !self.is_bounded
            && self.shape.nodes as usize > self.nodes.outside.len() + 2
            && HIDING.iter().any(|kind| hits_any_node(self.shape, *kind))
    }

    pub(super) fn raise_rivals(&mut self) {
        self.note("rival leaders");
        self.replace_leader(self.nodes.hub.unwrap_or(self.nodes.centre));
    }

    /// At the start of a case, the leader is still known. The chance grows with the share of the fault model that can
    /// hide an election. Returns whether it has added steps.
    pub(super) fn sometimes_begin_with_rivals(&mut self) -> bool {
        let hiding = HIDING.iter().filter(|kind| hits_any_node(self.shape, **kind)).count();
        // Without a measured election, the hub may be a fixed primary.
        let rarity = if self.scales.election.is_some() { 1 } else { 2 };
        let is_due = self.nodes.hub.is_some()
            && self.can_raise_rivals()
            && self.draws.chance(hiding as u64, rarity * (features(self.shape).len() as u64 + 2));
        if is_due {
            (0..self.draws.between(2, 3)).for_each(|_| self.raise_rivals());
            self.timeout = self.timeout.min(self.election_time());
        }
        is_due
    }

    pub(super) fn election_time(&self) -> Duration {
        super::whole_micros(self.scales.election.unwrap_or(self.timeout))
    }

    /// Some of the other members, in a random order.
    pub(super) fn draw_peers(&mut self, node: NodeId) -> Vec<NodeId> {
        let mut peers = shuffled_nodes(self.shape.nodes, &mut self.draws);
        peers.retain(|other| *other != node && !self.nodes.outside.contains(other));
        peers.truncate(PEERS_MAX);
        peers
    }

    /// Separates the leader from one follower and later from all, until they have elected another one.
    fn replace_leader(&mut self, old: NodeId) {
        let (peers, election) = (self.draw_peers(old), self.election_time());
        let [first, second, ..] = peers[..] else { return };
        let links = self.draw_claimed(&[FaultKind::Holds, FaultKind::Partitions]);
        let holds = links == Some(FaultKind::Holds);
        let may_pause = hits_any_node(self.shape, FaultKind::Pauses);
        let pauses =
            may_pause && (links.is_none() || self.draws.chance(1 + 2 * u64::from(holds), 4));
        let is_staged = self.draws.chance(3, 4);
        let pauses_first =
            is_staged && may_pause && allows_down(self.shape, 2) && self.draws.chance(3, 4);
        if is_staged {
            self.break_links(links, [(old, first)]);
            self.leave_behind(first, pauses_first);
        }
        self.request_before_fault(old);
        self.break_links(links, peers.iter().map(|peer| (*peer, old)));
        let mut unreached = peers[..usize::from(is_staged)].to_vec();
        if pauses {
            self.add_and_wait(Fault::Pause { node: old.into() });
        } else {
            self.break_links(links, peers[unreached.len()..].iter().map(|peer| (old, *peer)));
            unreached.clone_from(&peers);
            self.sometimes_restart(&peers[1..]);
        }
        if pauses_first {
            self.add_and_wait(Fault::Resume { node: first.into() });
        }
        let release =
            |from: NodeId, to: NodeId| Fault::Release { from: from.into(), to: to.into() };
        if !pauses {
            self.challenge_soon(old, first);
        } else if holds && is_staged && self.draws.chance(3, 4) {
            // The follower answers messages of a leader that is about to be replaced.
            self.add_and_wait(release(old, unreached.remove(0)));
        }
        self.now = self.now + election * 2;
        // This is only a guess, for nodes that report no roles and for the next round.
        let new = if pauses { second } else { first };
        self.challenge(self.now, old, new);
        self.now = self.now + MOMENT * 2;
        if pauses {
            self.add_and_wait(Fault::Resume { node: old.into() });
        }
        if holds {
            // The follower that was left behind has the oldest messages.
            let senders = if self.draws.chance(1, 2) { peers } else { self.draw_peers(old) };
            senders.into_iter().for_each(|peer| self.add_and_wait(release(peer, old)));
            unreached.into_iter().for_each(|peer| self.add_and_wait(release(old, peer)));
        } else if links.is_some() {
            self.add_and_wait(Fault::Heal);
        }
        (self.nodes.hub, self.now) = (Some(new), self.now + election);
    }

    /// Mostly lets a follower wait for its leader with a request. One that is paused meanwhile finds its timers expired.
    fn leave_behind(&mut self, follower: NodeId, pauses: bool) {
        if self.draws.chance(3, 4) {
            self.read(self.now, follower);
        }
        if self.draws.chance(1, 3) {
            self.write(self.now + self.tick, follower);
        }
        self.now = self.now + MOMENT;
        if pauses {
            self.add_and_wait(Fault::Pause { node: follower.into() });
        }
        // No trial measures the timers that repeat a request, which often outlast its client.
        let patience = self.shape.timing.client_timeout.min(self.election_time() * 4);
        self.now = self.now + self.election_time() * self.draws.between(1, 3) as u32;
        if self.draws.chance(2, 3) {
            self.now = self.now + patience;
        }
    }

    /// Voters that restart forget the promises that they have only in memory.
    fn sometimes_restart(&mut self, voters: &[NodeId]) {
        if let Some(kind) = self.draw_claimed(&BLACKOUTS).filter(|_| self.draws.chance(1, 2)) {
            for &voter in voters {
                self.add_fault(self.now, outage(kind, voter.into()));
                self.add_and_wait(Fault::Restart { node: voter.into() });
            }
        }
    }

    pub(super) fn break_links(
        &mut self,
        kind: Option<FaultKind>,
        links: impl IntoIterator<Item = (NodeId, NodeId)>,
    ) {
        let faults = kind.map(|kind| self.faults_of_links(kind, links.into_iter()));
        faults.into_iter().flatten().for_each(|fault| self.add_fault(self.now, fault));
    }

    fn add_and_wait(&mut self, fault: Fault) {
        self.add_fault(self.now, fault);
        self.now = self.now + MOMENT;
    }

    /// Writes at the new leader, and reads at the old one as soon as that is acknowledged. The steps follow `position`
    /// others in their chain. If runs show the leaders, the steps name them by their roles.
    fn challenge_steps(
        &mut self,
        when: When,
        position: usize,
        nodes: [NodeId; 2],
    ) -> Vec<Step<Op>> {
        let ([old, new], (write, read)) = (nodes, self.draw_write());
        let acknowledged = When::On(Anchor::Acked(position), Duration::ZERO);
        let mut steps = vec![self.request(when, new, write)];
        steps.extend(read.map(|read| self.request(acknowledged, old, read)));
        let leader = self.elected_role().filter(|_| self.scales.focus.routing != Routing::OwnNode);
        let roles = leader.into_iter().flat_map(|it| [it, Target::Role(OLDEST_LEADER.to_owned())]);
        for (step, role) in steps.iter_mut().zip(roles) {
            if let Action::Request { to, .. } = &mut step.action {
                *to = role;
            }
        }
        steps
    }

    pub(super) fn challenge(&mut self, at: Time, old: NodeId, new: NodeId) {
        let chain = self.challenge_steps(When::At(at), 0, [old, new]);
        self.chains.push((at, chain));
    }

    /// Prepares for a second leader, if an outage of this kind can hide an election from the present one.
    pub(super) fn expect_rival(&mut self, kind: FaultKind, old: NodeId) {
        if HIDING.contains(&kind) && self.can_raise_rivals() && self.elected_role().is_some() {
            self.challenge_soon(old, old);
        }
    }

    /// Challenges the old leader right after the next election, or several times if runs do not show elections.
    fn challenge_soon(&mut self, old: NodeId, new: NodeId) {
        if self.elected_role().is_none() {
            let gap = super::whole_micros(self.election_time() / 32);
            for share in [1, 3, 8, 16, 32] {
                self.challenge(self.now + gap * share, old, new);
            }
            return;
        }
        let (stranded, _) = self.draw_write();
        let mut chain = vec![self.request(When::At(self.now), old, stranded)];
        let elected = When::On(Anchor::Elected(None), self.draw_short(self.tick * 60));
        chain.extend(self.challenge_steps(elected, 1, [old, new]));
        self.chains.push((self.now, chain));
    }

    /// Continues a run in which the centre still leads beside a newer leader. Its outages end one after the other, so
    /// that it works on the read before it has heard from all nodes.
    pub(crate) fn meet_rivals(&mut self, new: NodeId) {
        self.nodes.hub = Some(new);
        self.challenge(self.now + self.tick, self.nodes.centre, new);
        self.now = self.now + MOMENT * 2;
        let resume = Fault::Resume { node: self.nodes.centre.into() };
        while !self.open.is_empty() && self.draws.chance(7, 8) {
            let pause = self.open.iter().position(|outage| outage.ends.contains(&resume));
            let any = self.draws.below(self.open.len() as u64) as usize;
            self.end(pause.unwrap_or(any));
            self.now = self.now + MOMENT;
        }
    }

    /// Adds faults to those that have led to a rare state of the cluster.
    pub(crate) fn stack_faults(&mut self, leader: Option<NodeId>) {
        (self.nodes.hub, self.now) = (leader, self.now + self.tick);
        if leader.is_some() && self.can_raise_rivals() && self.draws.chance(1, 3) {
            return self.raise_rivals();
        }
        for _ in 0..self.draws.between(1, 2) {
            self.nodes.centre =
                leader.filter(|_| self.draws.chance(1, 2)).unwrap_or(self.nodes.centre);
            self.begin_any();
        }
        self.now = self.witnesses(self.now + self.tick, self.timeout);
    }
}
