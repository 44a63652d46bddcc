//! Disturbs one link after the other, each so briefly that clients still get their answers. That takes little time,
//! and few links have the messages that matter.

use super::{Limits, Walk, spread};
use crate::generate::faults::shuffled_nodes;
use crate::generate::script::hits_any_node;
use schism_core::fault::FaultKind;
use schism_history::time::micros;
use std::time::Duration;

/// Maximum number of links in a sweep. Three nodes have as many.
const LINKS_MAX: usize = 6;

impl<Op: Clone> Walk<'_, Op> {
    pub(super) fn sweep(&mut self) {
        use FaultKind::{Delays, Holds, Partitions, Pauses};
        let mut kinds = vec![Holds, Holds, Delays, Partitions, Pauses];
        kinds.retain(|kind| hits_any_node(self.shape, *kind));
        if let Some(&kind) = self.draws.pick(&kinds) {
            self.sweep_with(kind);
        }
    }

    /// Writes a whole case, if partitions are claimed and no size is set. It is cheap, and shows the most common stale reads.
    pub fn sweep_cuts(&mut self) -> bool {
        let is_free = self.scales.limits == Limits::default();
        let is_possible =
            is_free && self.shape.nodes > 1 && hits_any_node(self.shape, FaultKind::Partitions);
        if is_possible {
            self.note("sweep");
            self.sweep_with(FaultKind::Partitions);
        }
        is_possible
    }

    fn sweep_with(&mut self, kind: FaultKind) {
        let nodes = shuffled_nodes(self.shape.nodes, &mut self.draws);
        let pairs = (1..nodes.len())
            .flat_map(|distance| nodes.iter().zip(nodes.iter().cycle().skip(distance)));
        let most = micros(self.shape.timing.client_timeout.min(self.timeout));
        for (from, to) in pairs.take(LINKS_MAX) {
            let faults = match kind {
                FaultKind::Pauses => self.draw_faults(kind, *to),
                _ => self.faults_of_links(kind, std::iter::once((*from, *to))),
            };
            self.begin(faults);
            let length = Duration::from_micros(spread(&mut self.draws, most / 16, most));
            let end = self.now + length;
            self.now = self.witnesses(self.now + self.tick, length).max(end);
            self.end(self.open.len() - 1);
            self.now = self.now + self.tick * 100;
        }
    }
}
