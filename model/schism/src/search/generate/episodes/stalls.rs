//! Stalls threads of a node, and lets the requests of other threads overtake them.

use super::traffic::AT_ACKNOWLEDGEMENT;
use super::{Walk, spread, whole_micros};
use crate::fault::{Fault, FaultKind};
use crate::generate::faults::random_node;
use crate::generate::script::{BLACKOUTS, hits_any_node, outage};
use crate::schedule::When;
use crate::time::micros;
use std::time::Duration;

/// The number of requests that overtake a stalled thread. They come one stall apart, and a write passes many locks.
const OVERTAKERS: u32 = 48;

impl<Op: Clone> Walk<'_, Op> {
    pub(super) fn can_stall(&self) -> bool {
        self.scales.has_stalls && hits_any_node(self.shape, FaultKind::Pauses)
    }

    /// Stalls a few threads of the centre for long, or many briefly.
    pub(super) fn stall(&mut self) {
        let node = self.centre.into();
        if self.draws.chance(1, 5) {
            let every = spread(&mut self.draws, 8, 256) as u32;
            let (nth, by) = (self.draws.between(1, every.into()) as u32, self.draw_long());
            return self.begin(vec![Fault::Stall { node, nth, every, by, lasts: by }]);
        }
        let most = self.shape.timing.client_timeout.min(self.timeout) / 100;
        let by =
            Duration::from_micros(spread(&mut self.draws, micros(self.tick * 10), micros(most)));
        let every = 1 << self.draws.weighted(&[0, 4, 2, 1]);
        let nth = self.draws.between(1, every.into()) as u32;
        let begins = self.now + self.tick * 50;
        self.witness_of(1, self.now, self.centre);
        self.now = begins;
        if self.draws.chance(2, 3) {
            self.overtake_with_reads(by);
        } else {
            self.overtake_with_writes(by);
        }
        let lasts = self.now.since(begins);
        self.add_fault(begins, Fault::Stall { node, nth, every, by, lasts });
    }

    /// Looks for a write at the centre while that applies it. Each lock stalls only once, so the first reads use up
    /// those of the readers.
    fn overtake_with_reads(&mut self, by: Duration) {
        let node = self.centre;
        for _ in 0..2 {
            self.read_of(1, self.now + self.tick, node);
            self.now = self.now + by * OVERTAKERS / 2;
        }
        let (write, read) = self.draw_write_of(1);
        let writer = random_node(self.shape.nodes, &mut self.draws);
        let mut chain = vec![self.request(When::At(self.now), writer, write)];
        // A node that handles the write itself acknowledges it after its stalls.
        let mut when =
            if writer == node { When::After(whole_micros(by / 2)) } else { AT_ACKNOWLEDGEMENT };
        for read in read.iter().cycle().take(OVERTAKERS as usize) {
            let when = std::mem::replace(&mut when, When::After(by));
            chain.push(self.request(when, node, read.clone()));
        }
        self.chains.push((self.now, chain));
        self.now = self.now + by * OVERTAKERS * 3 / 2;
    }

    /// Writes while background threads of the centre are stalled. A restart then shows what they have stored.
    fn overtake_with_writes(&mut self, by: Duration) {
        let writer = random_node(self.shape.nodes, &mut self.draws);
        let mut reads = Vec::new();
        for _ in 0..spread(&mut self.draws, 8, OVERTAKERS.into()) {
            let (write, read) = self.draw_write_of(self.rare_key());
            let step = self.request(When::At(self.now), writer, write);
            self.chains.push((self.now, vec![step]));
            reads.extend(read);
            self.now = self.now + by;
        }
        self.now = self.now + by * OVERTAKERS;
        let Some(kind) = self.draw_claimed(&BLACKOUTS) else { return };
        self.add_fault(self.now, outage(kind, self.centre.into()));
        self.now = self.now + self.tick * 100;
        self.add_fault(self.now, Fault::Restart { node: self.centre.into() });
        self.now = self.now + self.timeout * 2;
        for read in reads {
            let step = self.request(When::At(self.now), self.centre, read);
            self.chains.push((self.now, vec![step]));
            self.now = self.now + self.tick * 10;
        }
    }
}
