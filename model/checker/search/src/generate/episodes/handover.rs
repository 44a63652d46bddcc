//! Makes a cluster depend on what one node has stored. Otherwise the other nodes hide what it has lost.

use super::{Walk, takes_down};
use crate::generate::endings::Ending;
use crate::generate::faults::shuffled_nodes;
use crate::generate::simple_faults::{BLACKOUTS, allows_down, hits_any_node, outage};
use schism_core::fault::{DiskFault, Fault, FaultKind, Target};
use schism_history::id::NodeId;

impl<Op: Clone> Walk<'_, Op> {
    /// The kinds of fault that can keep the other nodes away while the centre is down.
    fn absences(&self) -> Vec<FaultKind> {
        let mut kinds = vec![FaultKind::Partitions, FaultKind::Partitions];
        kinds.extend(BLACKOUTS.into_iter().filter(|_| allows_down(self.shape, self.shape.nodes)));
        kinds.retain(|kind| hits_any_node(self.shape, *kind));
        kinds
    }

    pub(super) fn can_hand_over(&self) -> bool {
        let can_go_down = BLACKOUTS.iter().any(|kind| hits_any_node(self.shape, *kind));
        self.shape.nodes > 2 && (can_go_down || self.can_lose_data()) && !self.absences().is_empty()
    }

    pub(crate) fn depend_on_centre(&mut self) {
        self.note("dependence on one node");
        if self.can_hand_over() && self.draws.chance(5, 6) {
            self.hand_over();
        } else {
            self.add_ending(Ending::Dependence);
        }
    }

    pub(super) fn hand_over(&mut self) {
        let can_go_down = BLACKOUTS.iter().any(|kind| hits_any_node(self.shape, *kind));
        self.hand_over_after(!can_go_down);
    }

    /// Ends all outages. Then a bare majority with the centre acknowledges a write, and the centre starts again in a
    /// majority with all nodes that have missed it. With `loses_data`, it does not merely go down.
    pub(super) fn hand_over_after(&mut self, loses_data: bool) {
        use FaultKind::{Crashes, DiskErrors, PowerLoss, Slowness};
        let (shape, centre) = (self.shape, self.nodes.centre);
        let absences = self.absences();
        let Some(&away) = self.draws.pick(&absences) else { return };
        let down = self.draw_claimed(&[PowerLoss, PowerLoss, Crashes]).filter(|_| !loses_data);
        self.end_all();
        let mut current = shuffled_nodes(shape.nodes, &mut self.draws);
        current.retain(|node| *node != centre);
        if let Some(index) = current.iter().position(|node| Some(*node) == self.nodes.hub) {
            current.swap(0, if self.draws.chance(2, 3) { index } else { 0 });
        }
        let lagging = current.split_off(shape.nodes as usize / 2);
        // Nodes that have just started need to connect.
        self.now = self.now + self.timeout / 2;
        self.begin(absence(away, &lagging));
        // One of them may have led.
        self.now =
            self.now + if self.draws.chance(1, 2) { self.timeout * 5 / 2 } else { self.tick * 100 };
        if hits_any_node(shape, Slowness) && down == Some(PowerLoss) && self.draws.chance(1, 3) {
            // An answer may overtake the sync of its data, also one to a message that was sent again.
            let by = self.draw_long().min(shape.timing.client_timeout * 2);
            let by = if self.draws.chance(1, 2) { by } else { self.draw_delay() };
            let what = DiskFault::Slow { by, lasts: by };
            self.begin(vec![Fault::Disk { node: centre.into(), what }]);
        } else if self.choice.kinds.contains(&DiskErrors) {
            let faults = self.draw_faults(DiskErrors, centre);
            self.begin(faults);
        }
        let mut faults: Vec<Fault> =
            down.map(|kind| outage(kind, centre.into())).into_iter().collect();
        if loses_data {
            self.now = self.witnesses(self.now + self.timeout * 2, self.timeout) + self.tick * 100;
            self.begin_loss();
        }
        faults.extend((!takes_down(away)).then_some(Fault::Heal));
        faults.extend(absence(away, &current));
        let earlier = self.open.len() + usize::from(down.is_some());
        if loses_data || self.draws.chance(1, 4) {
            // Without a newer entry at the centre, a lagging node can win its vote.
            faults.into_iter().for_each(|fault| self.begin(vec![fault]));
            self.now = self.now + self.tick * 50;
        } else {
            self.begin_at_acknowledgement(faults, current[0]);
        }
        // The outages of the lagging nodes and of the centre come first.
        for index in 0..earlier {
            match away {
                FaultKind::Partitions if index == 0 => _ = self.open.remove(0),
                _ => self.end(0),
            }
        }
        // A node that is cut off may not know yet that it is replaced.
        let shares: &[u32] = if takes_down(away) { &[] } else { &[1, 2, 4, 6, 9, 12] };
        for share in shares {
            self.witness(self.now + self.timeout / 16 * *share, lagging[0]);
        }
        // A new member has to join before it can vote.
        self.now = self.now + self.timeout * if loses_data { 12 } else { 5 } / 2;
        self.witness(self.now, lagging[0]);
        self.now = self.now + self.tick * 100;
        self.nodes.has_recovered = false;
    }
}

fn absence(kind: FaultKind, nodes: &[NodeId]) -> Vec<Fault> {
    let nodes = nodes.iter().map(|node| Target::Node(*node));
    match kind {
        FaultKind::Partitions => vec![Fault::Partition { groups: vec![nodes.collect()] }],
        _ => nodes.map(|node| outage(kind, node)).collect(),
    }
}
