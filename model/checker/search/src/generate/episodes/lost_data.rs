//! Lets a node lose stored data, by damage or because it is replaced.

use super::Walk;
use crate::generate::endings::Ending;
use crate::generate::faults::random_node;
use crate::generate::simple_faults::{hits_any_node, outage};
use schism_core::fault::{DiskFault, Fault, FaultKind, REMOVE_MEMBER};

/// The numbers of bits or files that are hit together. Most stored bytes are never read again, but a node
/// that has lost too much notices it.
const DENSITIES: [u64; 5] = [1, 2, 4, 8, 16];
/// A rest lasts up to this many timeouts. Many systems move their data into snapshots meanwhile.
const REST_FACTOR: u32 = 20;
/// The kinds of fault after which a node reads its files again.
const RESTARTS: [FaultKind; 3] = [FaultKind::Crashes, FaultKind::Stops, FaultKind::PowerLoss];

impl<Op: Clone> Walk<'_, Op> {
    fn removal(&self) -> Option<Fault> {
        let own = self.shape.claim.disturbances().iter().find(|own| own.name == REMOVE_MEMBER)?;
        hits_any_node(self.shape, FaultKind::Disturbances).then(|| Fault::Disturb {
            node: self.nodes.centre.into(),
            name: own.name.clone(),
            argument: *own.arguments.start(),
            lasts: None,
        })
    }

    pub(super) fn can_lose_data(&self) -> bool {
        hits_any_node(self.shape, FaultKind::Damage) || self.removal().is_some()
    }

    /// Lets the centre lose data, and then the cluster depend on it.
    pub(super) fn lose_data(&mut self) {
        self.now = self.witnesses(self.now, self.timeout);
        if !self.source.is_real_time && self.draws.chance(1, 4) {
            self.now = self.now + self.timeout * self.draws.between(1, REST_FACTOR.into()) as u32;
        }
        if self.can_hand_over() && self.draws.chance(1, 2) {
            return self.hand_over_after(true);
        }
        self.begin_loss();
        self.add_ending(Ending::Dependence);
    }

    /// Lets the centre lose data. It stays down until the outages end, if the claim allows that.
    pub(super) fn begin_loss(&mut self) {
        let mut losses: Vec<Fault> = self.removal().into_iter().collect();
        if hits_any_node(self.shape, FaultKind::Damage) {
            let mut damage = self.draw_faults(FaultKind::Damage, self.nodes.centre).remove(0);
            damage.targets_mut().into_iter().for_each(|target| *target = self.nodes.centre.into());
            losses.push(damage);
        }
        let Some(loss) = self.draws.pick(&losses).cloned() else { return };
        match loss.as_disk_fault() {
            Some((DiskFault::Flips { .. }, _)) => {
                self.take_centre_down();
                self.damage_densely(&loss);
            }
            Some((DiskFault::Loses { .. }, _)) => self.damage_densely(&loss),
            Some((DiskFault::Tears | DiskFault::Misdirects, _)) => {
                self.add_fault(self.now, loss);
                for _ in 0..2 {
                    let writer = random_node(self.shape.nodes, &mut self.draws);
                    self.write(self.now + self.tick, writer);
                    self.now = self.now + self.tick * 100;
                }
                self.take_centre_down();
            }
            _ => self.begin(vec![loss]),
        }
        // The other nodes need time to remove a member.
        self.now = self.now + self.draw_long();
    }

    fn damage_densely(&mut self, damage: &Fault) {
        let mut faults =
            vec![damage.clone(); self.draws.pick(&DENSITIES).map_or(1, |it| *it as usize)];
        for fault in &mut faults {
            if let Fault::Disk { what, .. } | Fault::FileDamage { what, .. } = fault {
                match what {
                    DiskFault::Flips { bit } => *bit = self.draws.below(1 << 30),
                    DiskFault::Loses { file } => *file = self.draws.between(1, 100) as u32,
                    _ => {}
                }
            }
        }
        self.begin(faults);
    }

    fn take_centre_down(&mut self) {
        if let Some(kind) = self.draw_claimed(&RESTARTS) {
            self.begin(vec![outage(kind, self.nodes.centre.into())]);
            if kind == FaultKind::Stops {
                // The node may write more files until it has ended.
                self.now = self.now + self.timeout;
            }
        }
    }
}
