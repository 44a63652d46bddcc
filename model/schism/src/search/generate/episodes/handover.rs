//! Makes a cluster depend on what one node has stored. Otherwise the other nodes hide what it has lost.

use super::{TICK, Walk, takes_down};
use crate::fault::{Fault, FaultKind, Target};
use crate::generate::faults::shuffled_nodes;
use crate::generate::script::{allows_down, hits_any_node, outage};
use crate::id::NodeId;

impl<Op: Clone> Walk<'_, Op> {
    /// Ends all outages. Then a bare majority with the centre acknowledges a write, and the centre starts again in a
    /// majority with all nodes that have missed it.
    pub(crate) fn hand_over(&mut self) {
        let (shape, centre) = (self.shape, self.centre);
        let is_claimed = |kind: &FaultKind| hits_any_node(shape, *kind);
        let sudden: Vec<FaultKind> =
            [FaultKind::Crashes, FaultKind::PowerLoss].into_iter().filter(is_claimed).collect();
        let Some(&down) = self.draws.pick(&sudden).filter(|_| shape.nodes > 2) else { return };
        let mut absences = vec![FaultKind::Partitions];
        absences.retain(is_claimed);
        absences.extend(allows_down(shape, shape.nodes).then_some(down));
        let Some(&away) = self.draws.pick(&absences) else { return };
        while !self.open.is_empty() {
            self.end(0);
        }
        let mut current = shuffled_nodes(shape.nodes, &mut self.draws);
        current.retain(|node| *node != centre);
        if let Some(index) = current.iter().position(|node| Some(*node) == self.hub) {
            current.swap(0, if self.draws.chance(2, 3) { index } else { 0 });
        }
        let lagging = current.split_off(shape.nodes as usize / 2);
        // Nodes that have just started need to connect.
        self.now = self.now + self.timeout / 2;
        self.begin(absence(away, &lagging));
        // One of them may have led.
        self.now =
            self.now + if self.draws.chance(1, 2) { self.timeout * 5 / 2 } else { TICK * 100 };
        let mut of_disk = self.kinds.clone();
        of_disk.retain(|kind| *kind == FaultKind::Slowness || *kind == FaultKind::DiskErrors);
        if let Some(&kind) = self.draws.pick(&of_disk) {
            let faults = self.draw_faults(kind, centre);
            self.begin(faults);
        }
        let mut faults = vec![outage(down, centre.into())];
        faults.extend((!takes_down(away)).then_some(Fault::Heal));
        faults.extend(absence(away, &current));
        let earlier = self.open.len();
        self.begin_at_acknowledgement(faults, current[0]);
        // The outages of the lagging nodes and of the centre come first.
        for index in 0..=earlier {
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
        self.now = self.now + self.timeout * 5 / 2;
        self.witness(self.now, lagging[0]);
        self.now = self.now + TICK * 100;
        self.has_recovered = false;
    }
}

fn absence(kind: FaultKind, nodes: &[NodeId]) -> Vec<Fault> {
    let nodes = nodes.iter().map(|node| Target::Node(*node));
    match kind {
        FaultKind::Partitions => vec![Fault::Partition { groups: vec![nodes.collect()] }],
        _ => nodes.map(|node| outage(kind, node)).collect(),
    }
}
