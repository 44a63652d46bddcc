//! Stalls threads of a node, and lets requests and faults overtake them.
//!
//! Most races need only one preemption at the right point, which is the observation behind PCT. So one thread stalls
//! at a time, while the others run freely. A run is costly, so a step tries many points in turn. As in rr's chaos mode,
//! some stalls are very long.

use super::traffic::AT_ACKNOWLEDGEMENT;
use super::{Walk, spread, whole_micros};
use crate::generate::faults::random_node;
use crate::generate::simple_faults::{BLACKOUTS, hits_any_node, outage};
use schism_core::fault::{
    ActiveStall, Fault, FaultKind, FileCall, PointKind, Points, Preemption, Seen, Selection,
    ThreadTraits,
};
use schism_core::schedule::When;
use schism_history::id::NodeId;
use schism_history::time::micros;
use std::time::Duration;

/// The number of requests that overtake a stalled thread. They come one stall apart, and a write passes many locks.
const OVERTAKERS: u32 = 48;
/// The largest number of rounds of requests during a step. Each has two or three.
const ROUNDS_MAX: u32 = 32;
/// The latest visit of a point at which a thread is preempted.
const VISIT_MAX: u64 = 32;

impl<Op: Clone> Walk<'_, Op> {
    pub(super) fn can_stall(&self) -> bool {
        self.scales.threads.is_some() && hits_any_node(self.shape, FaultKind::Pauses)
    }

    fn threads(&self) -> ThreadTraits {
        self.scales.threads.unwrap_or_default()
    }

    /// The weight of the episode. A program with few points needs fewer tries.
    pub(super) fn stall_weight(&self) -> u64 {
        if self.threads().blocks > 0 || self.threads().has_monitors { 6 } else { 2 }
    }

    pub(super) fn stall(&mut self) {
        match self.draws.weighted(&[6, 2, 1, 2 * u64::from(self.threads().has_locks)]) {
            0 => {
                let mut plan = Preemption::at(self.draw_points([8, 8, 2, 0, 0], 1));
                if self.draws.chance(1, 4) {
                    plan.visit = spread(&mut self.draws, 2, VISIT_MAX) as u32;
                }
                self.preempt_briefly(plan);
            }
            1 => self.preempt_rare_code(),
            2 => {
                let points = self.draw_points([4, 4, 2, 1, 0], 8);
                self.preempt_for_long(Preemption::at(points));
            }
            _ => self.stall_at_locks(),
        }
    }

    /// Sometimes preempts the thread that is about to do this, there or a little later. Returns whether it does.
    pub(crate) fn preempt_at(&mut self, what: &Seen) -> bool {
        let (kind, selection, sixths) = match *what {
            Seen::Code(place) => (PointKind::Block, Selection::One(place), 3),
            Seen::Log(digest) => (PointKind::Line, Selection::One(digest as u32), 3),
            Seen::File(FileCall::Syncs, _) => (PointKind::Sync, Selection::ALL, 2),
            Seen::File(..) | Seen::Timer(_) => (PointKind::Call, Selection::ALL, 2),
            _ => return false,
        };
        if !self.can_stall() || !self.draws.chance(sixths, 6) {
            return false;
        }
        self.note("stall");
        let (own, is_long) = (Points { kind, selection }, self.draws.chance(1, 2));
        let plan = if is_long && self.draws.chance(1, 2) {
            Preemption::at(own)
        } else {
            let mut points = self.draw_points([8, 8, 1, 0, 0], 1);
            if let Selection::Share { every, .. } = points.selection {
                // The rare code may be short.
                points.selection = self.draw_share(u64::from(every) / 8, every.into());
            }
            Preemption {
                trigger: (kind != PointKind::Call).then_some(own),
                ..Preemption::at(points)
            }
        };
        if is_long {
            self.preempt_for_long(plan);
        } else {
            self.preempt_briefly(plan);
        }
        true
    }

    fn draw_share(&mut self, least: u64, most: u64) -> Selection {
        let every = spread(&mut self.draws, least, most);
        Selection::Share { nth: self.draws.between(1, every) as u32, every: every as u32 }
    }

    /// Draws a kind by its weight, in the order of [`PointKind::ALL`]. With a `sparseness` of 1, a request passes a
    /// few dozen of the points.
    fn draw_points(&mut self, mut weights: [u64; 5], sparseness: u64) -> Points {
        let threads = self.threads();
        weights[PointKind::Block as usize] *= u64::from(threads.blocks > 0);
        weights[PointKind::Monitor as usize] *= u64::from(threads.has_monitors);
        let kind = PointKind::ALL[self.draws.weighted(&weights)];
        let most = match kind {
            // A request runs a smaller share of a larger program.
            PointKind::Block => (threads.blocks.isqrt() / 2).max(2) * sparseness,
            PointKind::Monitor => 7 * sparseness,
            PointKind::Call | PointKind::Line => 2 * sparseness,
            PointKind::Sync => 2,
        };
        Points { kind, selection: self.draw_share(most / 8, most) }
    }

    /// A time in which other threads can answer a few requests. Go may take 10 ms to notice them.
    fn draw_brief_stall(&mut self) -> Duration {
        Duration::from_micros(spread(
            &mut self.draws,
            micros(self.tick * 20),
            micros(self.tick * 300),
        ))
    }

    /// Lets threads of the centre advance from point to point, with a round of requests at each.
    fn preempt_briefly(&mut self, plan: Preemption) {
        let (by, rounds) = (self.draw_brief_stall(), self.draw_rounds());
        let lasts = by * rounds;
        self.add_fault(self.now, Fault::preempt(self.nodes.centre.into(), plan, by, lasts));
        let reads = self.send_rounds(rounds, by);
        self.now = self.now + lasts + self.tick * 50;
        if self.draws.chance(1, 4) {
            self.restart_and_read(reads);
        }
    }

    /// Holds a thread of the centre for up to several timeouts, often while another fault changes the cluster.
    fn preempt_for_long(&mut self, plan: Preemption) {
        let by = match self.draws.below(4) {
            0 => self.draw_delay(),
            1 => self.draw_long() * 2,
            _ => self.draw_long(),
        };
        let end = self.now + by;
        let lasts = by + self.tick * 100;
        self.add_fault(self.now, Fault::preempt(self.nodes.centre.into(), plan, by, lasts));
        self.send_rounds(4, whole_micros(by / 4));
        self.now = self.now + self.tick * 50;
        if self.draws.chance(1, 2) {
            self.begin_any();
        }
        self.let_time_pass(whole_micros(by / 2));
        if !self.open.is_empty() && self.draws.chance(1, 2) {
            self.end_some();
        }
        self.now = self.witnesses(self.now.max(end), self.timeout / 8);
    }

    /// Uses up the points that ordinary requests and timers reach. The others then act during the next changes.
    fn preempt_rare_code(&mut self) {
        let (warm_up, is_long) = (whole_micros(self.timeout / 2), self.draws.chance(1, 2));
        let (by, points) = match is_long {
            true => (self.draw_long(), self.draw_points([4, 1, 1, 0, 4], 8)),
            false => (ActiveStall::BRIEF_MAX, self.draw_points([8, 4, 1, 0, 1], 1)),
        };
        let (plan, lasts) = (Preemption { warm_up, ..Preemption::at(points) }, self.timeout * 6);
        // Any node may be the one that reacts, but the claim limits long stalls.
        let chosen = random_node(self.shape.nodes, &mut self.draws);
        let hits_all = !is_long && !self.is_bounded && self.shape.nodes <= 5;
        for node in (1..=self.shape.nodes).map(NodeId).filter(|node| hits_all || *node == chosen) {
            self.add_fault(self.now, Fault::preempt(node.into(), plan, by, lasts));
        }
        self.witnesses(self.now + self.tick, warm_up);
        self.now = self.now + warm_up;
        self.begin_any();
        let (length, rounds) = (self.draw_long(), self.draw_rounds() / if is_long { 4 } else { 1 });
        self.send_rounds(rounds, whole_micros(length / rounds));
        self.let_time_pass(length);
    }

    /// All requests may have to wait for a lock of the stalled thread.
    fn draw_rounds(&mut self) -> u32 {
        let most = self.scales.open_requests_max.clamp(ROUNDS_MAX / 4, ROUNDS_MAX);
        self.draws.between((most / 2).into(), most.into()) as u32
    }

    /// Sends rounds of requests from now on, without letting time pass. Returns reads that show the writes.
    ///
    /// A write that is overtaken can undo one of the same key or of another, so a key is read before its next write.
    fn send_rounds(&mut self, rounds: u32, period: Duration) -> Vec<Op> {
        let (centre, mut reads) = (self.nodes.centre, Vec::new());
        let writer = if self.draws.chance(1, 2) {
            centre
        } else {
            random_node(self.shape.nodes, &mut self.draws)
        };
        let keys = [1, 2, 3, 8, u64::from(rounds)][self.draws.below(5) as usize];
        let (has_crowds, reads_first) = (self.draws.chance(1, 4), self.draws.chance(1, 3));
        // A read may fill a cache, and so spare all later ones the slow path.
        let reads_at_once = self.draws.chance(1, 2);
        for round in 0..rounds {
            let at = self.now + self.tick + period * round;
            let [second, third] = [1, 3].map(|quarters| at + whole_micros(period * quarters / 4));
            let (writes_at, reads_at) = if reads_first { (second, at) } else { (at, second) };
            let (write, read) = self.draw_write_of(1 + u64::from(round) % keys);
            let requests = [(writes_at, writer, write)].into_iter();
            let own_read = read.clone().filter(|_| reads_at_once);
            for (at, node, op) in requests.chain(own_read.map(|it| (third, centre, it))) {
                let step = self.request(When::At(at), node, op);
                self.chains.push((at, vec![step]));
            }
            reads.extend(read.filter(|_| u64::from(round) < keys));
            if has_crowds {
                self.crowd(reads_at, 1);
            } else {
                // This is the value that the next write will hide.
                let key = 1 + u64::from(round + u32::from(!reads_first)) % keys;
                self.read_of(key, reads_at, centre);
            }
        }
        reads
    }

    /// Stalls any number of threads of the centre at once, for races that need more than one preemption.
    fn stall_at_locks(&mut self) {
        let node = self.nodes.centre.into();
        let most = self.shape.timing.client_timeout.min(self.timeout) / 100;
        let by =
            Duration::from_micros(spread(&mut self.draws, micros(self.tick * 10), micros(most)));
        let every = 1 << self.draws.weighted(&[0, 4, 2, 1]);
        let nth = self.draws.between(1, every.into()) as u32;
        let begins = self.now + self.tick * 50;
        self.witness_of(1, self.now, self.nodes.centre);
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
        let node = self.nodes.centre;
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
        self.restart_and_read(reads);
    }

    /// Shows what the centre has stored, if the claim allows a restart.
    fn restart_and_read(&mut self, reads: Vec<Op>) {
        let Some(kind) = self.draw_claimed(&BLACKOUTS) else { return };
        self.add_fault(self.now, outage(kind, self.nodes.centre.into()));
        self.now = self.now + self.tick * 100;
        self.add_fault(self.now, Fault::Restart { node: self.nodes.centre.into() });
        self.now = self.now + self.timeout * 2;
        for read in reads {
            let step = self.request(When::At(self.now), self.nodes.centre, read);
            self.chains.push((self.now, vec![step]));
            self.now = self.now + self.tick * 10;
        }
    }
}
