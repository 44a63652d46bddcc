//! Places faults and requests right after elections. A new leader has not settled what earlier ones left behind, and
//! these may believe that they still lead.

use super::traffic::READERS_MAX;
use super::{Walk, spread};
use crate::generate::faults::{random_node, shuffled_nodes};
use crate::generate::simple_faults::outage;
use schism_core::fault::{FaultKind, Target};
use schism_core::schedule::{Action, Anchor, Step, When};
use std::time::Duration;

/// Maximum number of leaders that are deposed in a row.
const TERMS_MAX: u64 = 8;

impl<Op: Clone> Walk<'_, Op> {
    /// The role that elections give to a node.
    pub(super) fn elected_role(&self) -> Option<Target> {
        let role = self.scales.focus.main_role.filter(|_| self.scales.election.is_some());
        role.map(|role| Target::Role(role.to_owned()))
    }

    pub(super) fn can_depose(&self) -> bool {
        self.elected_role().is_some() && !self.is_bounded && self.shape.nodes > 1
    }

    /// Takes one leader after another away soon after its election, and brings the one before it back.
    pub(super) fn depose(&mut self) {
        use FaultKind::{Crashes, Partitions, Pauses, PowerLoss};
        let kinds = [(); 2].map(|()| self.draw_claimed(&[Crashes, PowerLoss, Pauses, Partitions]));
        let (Some(leader), Some(election)) = (self.elected_role(), self.scales.election) else {
            return;
        };
        let (start, mut chain) = (self.now, Vec::new());
        let (mut when, mut ends) = (When::At(start), Vec::new());
        for _ in 0..spread(&mut self.draws, 2, TERMS_MAX) {
            let Some(kind) = kinds[self.draws.below(2) as usize] else { return };
            let fault = outage(kind, leader.clone());
            let next_ends = self.outage_of(std::slice::from_ref(&fault)).ends;
            for fault in std::mem::replace(&mut ends, next_ends).into_iter().chain([fault]) {
                let when = std::mem::replace(&mut when, When::After(Duration::ZERO));
                chain.push(Step { when, action: Action::Fault(fault) });
            }
            let reign = self.draw_reign(election);
            when = When::On(Anchor::Elected(None), reign);
            self.now = self.now + election * 2 / 3 + reign;
        }
        for end in ends {
            let when = std::mem::replace(&mut when, When::After(Duration::ZERO));
            chain.push(Step { when, action: Action::Fault(end) });
        }
        self.chains.push((start, chain));
        let gap = self.now.since(start) / self.draws.between(4, 16) as u32;
        let mut at = start;
        while at < self.now {
            let writer = random_node(self.shape.nodes, &mut self.draws);
            self.witness(at, writer);
            at = at + gap / 2 + self.draw_short(gap);
        }
    }

    /// The time from an election to the next step.
    fn draw_reign(&mut self, election: Duration) -> Duration {
        if self.draws.chance(1, 4) { Duration::ZERO } else { self.draw_short(election / 2) }
    }

    /// Writes to the next leader as soon as it is elected, and reads that at all nodes.
    pub(super) fn witness_at_election(&mut self) {
        let Some(leader) = self.elected_role() else { return };
        // The leader that is away may accept this write, and lose it later.
        let (stranded, _) = self.draw_write();
        let mut chain = vec![self.request(When::At(self.now), self.nodes.centre, stranded)];
        let (key, delay) = (self.draw_key(), self.draw_reign(self.tick * 60));
        let mut write = self.witness_steps(key, 1, self.nodes.centre);
        write[0].when = When::On(Anchor::Elected(None), delay);
        if let Action::Request { to, .. } = &mut write[0].action {
            *to = leader;
        }
        if !self.is_bounded && self.draws.chance(1, 2) {
            self.return_before_reads(&mut write);
        }
        chain.append(&mut write);
        self.chains.push((self.now, chain));
    }

    /// Ends the last outage between the write of a witness and its reads, when the old leader has heard of nothing.
    fn return_before_reads(&mut self, witness: &mut Vec<Step<Op>>) {
        let (Some(outage), Some(read)) = (self.open.last(), witness.get(1)) else { return };
        let (mut faults, mut when) = (outage.ends.clone(), read.when);
        let nodes = shuffled_nodes(self.shape.nodes, &mut self.draws);
        for node in nodes.into_iter().take(READERS_MAX) {
            faults.extend(self.draw_echoes(node));
        }
        for (position, fault) in (1..).zip(faults) {
            witness[position].when = When::After(Duration::ZERO);
            let when = std::mem::replace(&mut when, When::After(Duration::ZERO));
            witness.insert(position, Step { when, action: Action::Fault(fault) });
        }
    }
}
