//! Generates the requests of a [`Walk`]: bursts that make a system compact and copy its data, and witnesses, which
//! read a write as soon as it is acknowledged.

use super::{KEYS_MAX, TICK, Walk, spread, whole_micros};
use crate::expectation::Load;
use crate::fault::{DiskFault, Fault, Target};
use crate::generate::faults::{random_node, shuffled_nodes};
use crate::generate::{Routing, draw_write, random_client};
use crate::id::{ClientId, NodeId};
use crate::schedule::{Action, Anchor, Step, When};
use crate::time::{Time, micros};
use std::time::Duration;

/// The delay of a step that does not wait for the answer before it.
const WITHOUT_WAITING: When = When::After(Duration::from_micros(1));
const AT_ACKNOWLEDGEMENT: When = When::On(Anchor::Acked(0), Duration::ZERO);
/// Maximum number of nodes that get the same read.
const READERS_MAX: usize = 4;
/// The number of reads that look for a write at a node whose threads stall.
const READS_PER_STALL: u32 = 24;

impl<Op: Clone> Walk<'_, Op> {
    fn request(&mut self, when: When, node: NodeId, op: Op) -> Step<Op> {
        let client = match self.scales.focus.routing {
            Routing::OwnNode => ClientId(node.0 - 1),
            _ => random_client(self.shape, &mut self.draws),
        };
        Step { when, action: Action::Request { client, to: node.into(), op } }
    }

    /// A write, and the read that shows it.
    fn draw_write(&mut self) -> (Op, Option<Op>) {
        let key = self.draw_key();
        self.draw_write_of(key)
    }

    /// Writes to one key show their order. With many keys, a later write hides fewer lost ones.
    fn draw_key(&mut self) -> u64 {
        if self.draws.chance(1, 4) { 1 } else { self.draws.between(1, self.keys) }
    }

    /// Only the workload put-get uses this key.
    fn draw_write_of(&mut self, key: u64) -> (Op, Option<Op>) {
        let set = self.source.operations;
        self.unique += 1;
        let put = format!("put k{key} {}", self.unique);
        let put = (set.parse)(&put).ok().filter(|_| !self.scales.focus.overlaps_requests);
        let write = put
            .unwrap_or_else(|| draw_write(self.source.generate, set, &mut self.draws, self.unique));
        let read = (set.read_back)(&write);
        (write, read)
    }

    pub(super) fn write(&mut self, at: Time, node: NodeId) {
        let (write, _) = self.draw_write();
        let step = self.request(When::At(at), node, write);
        self.chains.push((at, vec![step]));
    }

    pub(super) fn read(&mut self, at: Time, node: NodeId) {
        let key = self.draw_key();
        self.read_of(key, at, node);
    }

    pub(super) fn read_of(&mut self, key: u64, at: Time, node: NodeId) {
        if let (_, Some(read)) = self.draw_write_of(key) {
            let step = self.request(When::At(at), node, read);
            self.chains.push((at, vec![step]));
        }
    }

    /// Writes at a node, and reads at the others as soon as that is acknowledged. In a workload with transactions,
    /// other operations run at the same time.
    pub(super) fn witness(&mut self, at: Time, writer: NodeId) {
        let key = self.draw_key();
        self.witness_of(key, at, writer);
    }

    pub(super) fn witness_of(&mut self, key: u64, at: Time, writer: NodeId) {
        let (write, read) = self.draw_write_of(key);
        let mut chain = vec![self.request(When::At(at), writer, write)];
        let mut readers = shuffled_nodes(self.shape.nodes, &mut self.draws);
        if self.shape.nodes > 1 {
            readers.retain(|node| *node != writer);
        }
        readers.truncate(if self.scales.focus.routing == Routing::MainRole {
            1
        } else {
            READERS_MAX
        });
        for (node, read) in readers.iter().zip(read.iter().cycle()) {
            let when = if chain.len() == 1 { AT_ACKNOWLEDGEMENT } else { WITHOUT_WAITING };
            chain.push(self.request(when, *node, read.clone()));
        }
        self.chains.push((at, chain));
        for _ in 0..if self.scales.focus.overlaps_requests { self.draws.below(3) } else { 0 } {
            self.unique += 1;
            let op = (self.source.generate)(&mut self.draws, self.unique);
            let node = random_node(self.shape.nodes, &mut self.draws);
            let (at, step) = (at + TICK, self.request(When::At(at), node, op));
            self.chains.push((at, vec![step]));
        }
    }

    /// A few witnesses within about this time, of which each is done before the next. Returns the time after them.
    pub(super) fn witnesses(&mut self, at: Time, within: Duration) -> Time {
        let count = self.draws.between(2, 4) as u32;
        let gap = self.draw_short(within / (count + 1)).max(TICK * 30);
        let (mut writer, key) = (self.centre, self.draw_key());
        let has_one_key = self.draws.chance(1, 2);
        for turn in 0..count {
            if turn > 0 && writer == self.centre || self.draws.chance(1, 2) {
                writer = random_node(self.shape.nodes, &mut self.draws);
            }
            if !has_one_key {
                self.witness(at + gap * turn, writer);
                continue;
            }
            // This shows a write that has happened without an answer.
            self.read_of(key, at + gap * turn, writer);
            self.witness_of(key, at + gap * turn + (gap / 2).min(TICK * 30), writer);
        }
        at + gap * count
    }

    /// Sends many requests in quick succession, and returns the time of the last one.
    fn burst(&mut self, at: Time, node: NodeId) -> Time {
        let count = spread(&mut self.draws, self.volume / 3, self.volume) as u32;
        // A node that is cut off answers none of them.
        let open_max = self.scales.open_requests_max;
        let least =
            if count > open_max { self.shape.timing.client_timeout / open_max } else { TICK };
        let every = self.draw_short(self.timeout / 4 / count).max(least).max(TICK * 2);
        let every = whole_micros(every);
        if self.scales.focus.overlaps_requests {
            // A load would not have the operations of the workload.
            let count = count.min(open_max).min(16);
            (0..count).for_each(|turn| self.write(at + every * turn, node));
            return at + every * count;
        }
        let to = match (self.scales.focus.routing, self.scales.focus.main_role) {
            (Routing::MainRole, Some(role)) => Target::Role(role.to_owned()),
            _ => node.into(),
        };
        let load = Load { client: ClientId(node.0 - 1), to, every, lasts: every * count };
        self.chains.push((at, vec![Step { when: When::At(at), action: Action::Load(load) }]));
        self.volume /= 2;
        at + every * count
    }

    /// Writes one large value.
    fn write_large_value(&mut self, at: Time) {
        let most = self.bytes_left.min(self.scales.value_size_max.into());
        let least = if self.draws.chance(1, 2) { most / 16 } else { 64 };
        let bytes = spread(&mut self.draws, least, most);
        self.bytes_left = self.bytes_left.saturating_sub(bytes);
        let ((write, _), node) =
            (self.draw_write(), random_node(self.shape.nodes, &mut self.draws));
        let pad = |when, bytes| Step { when, action: Action::Fault(Fault::PadValues { bytes }) };
        let write = self.request(When::After(Duration::ZERO), node, write);
        self.chains
            .push((at, vec![pad(When::At(at), bytes as u32), write, pad(WITHOUT_WAITING, 0)]));
    }

    /// Lets clients do some things or nothing. A burst can make the time longer.
    pub(super) fn let_time_pass(&mut self, length: Duration) {
        let (start, mut end) = (self.now, self.now + length);
        let sometime = |walk: &mut Self| match walk.draws.chance(1, 2) {
            true => start + walk.draw_short(length),
            false => {
                start + Duration::from_micros(walk.draws.below(micros(length) / 100 + 1) * 100)
            }
        };
        if self.draws.chance(2, 3) {
            self.write(start + TICK, self.centre);
        }
        if self.bytes_left > 64 && self.draws.chance(1, 2) {
            let at = sometime(self);
            self.write_large_value(at);
        }
        if self.volume > 0 && self.draws.chance(2, 5) {
            let (at, node) = (sometime(self), random_node(self.shape.nodes, &mut self.draws));
            end = end.max(self.burst(at, node));
        }
        if self.draws.chance(if length > self.timeout / 2 { 3 } else { 1 }, 4) {
            // Requests that wait when a fault ends see its effects first.
            let most = self.shape.timing.client_timeout.min(self.timeout).min(length);
            let at = if self.draws.chance(1, 3) { start + (length - most) } else { sometime(self) };
            self.witnesses(at, most);
        }
        if let Some(role) = self.scales.focus.main_role.filter(|_| self.scales.focus.takes_backups)
            && self.draws.chance(1, 12)
        {
            let at = sometime(self);
            self.add_fault(at, Fault::Backup { node: Target::Role(role.to_owned()) });
        }
        self.now = end;
    }

    /// Sometimes lets a node work on a request when a fault hits it.
    pub(super) fn request_before_fault(&mut self, node: NodeId) {
        match self.draws.weighted(&[4, 1, 1]) {
            0 => return,
            1 => self.read(self.now, node),
            _ => self.write(self.now, node),
        }
        self.now = self.now + self.draw_short(TICK * 20);
    }

    /// Sometimes asks a node just before or after it returns, when it has not heard from the others.
    pub(super) fn read_around_return(&mut self, node: NodeId) {
        match self.draws.weighted(&[2, 1, 1]) {
            0 => {}
            1 => {
                self.read(self.now, node);
                self.now = self.now + TICK * 10;
            }
            _ => {
                let at = self.now + self.draw_short(self.timeout / 8);
                self.read(at, node);
            }
        }
    }

    /// Takes nodes down as soon as a write is acknowledged.
    pub(super) fn begin_at_acknowledgement(&mut self, faults: Vec<Fault>, node: NodeId) {
        // Hardly any other write has this key, so none hides its loss.
        let (write, _) = self.draw_write_of(KEYS_MAX + 1 + self.unique % KEYS_MAX);
        let mut chain = vec![self.request(When::At(self.now), node, write)];
        for fault in faults {
            self.open.push(self.outage_of(std::slice::from_ref(&fault)));
            let when =
                if chain.len() == 1 { AT_ACKNOWLEDGEMENT } else { When::After(Duration::ZERO) };
            chain.push(Step { when, action: Action::Fault(fault) });
        }
        self.chains.push((self.now, chain));
        let delay = |chain: &usize| match self.chains[*chain].1[0].action {
            Action::Fault(Fault::Disk { what: DiskFault::Slow { by, .. }, .. }) => by,
            _ => Duration::ZERO,
        };
        let slowest = self.open.iter().flat_map(|outage| &outage.lasting).map(delay).max();
        self.now = self.now
            + (TICK * 50 + slowest.unwrap_or_default()).min(self.shape.timing.client_timeout);
    }

    /// Stalls some threads of a node. Each lock stalls only once, so a first read uses up those of the readers.
    /// They can then overtake a thread that handles a write.
    pub(super) fn stall(&mut self) {
        let node = self.centre;
        if self.draws.chance(1, 4) {
            let every = spread(&mut self.draws, 8, 256) as u32;
            let (nth, by) = (self.draws.between(1, every.into()) as u32, self.draw_long());
            return self.begin(vec![Fault::Stall { node: node.into(), nth, every, by, lasts: by }]);
        }
        let every = 1 << self.draws.between(1, 4);
        let by = self.shape.timing.client_timeout.min(self.timeout) / 100;
        let by = Duration::from_micros(spread(&mut self.draws, micros(TICK * 5), micros(by)));
        let (first, lasts) = (self.draws.below(every), by * READS_PER_STALL * 3);
        let ((write, _), begins) = (self.draw_write_of(1), self.now);
        let step = self.request(When::At(begins), node, write);
        self.chains.push((begins, vec![step]));
        self.now = begins + TICK * 50;
        for turn in 0..self.draws.between(1, every.min(3)) {
            let (nth, every) = (1 + ((first + turn) % every) as u32, every as u32);
            self.add_fault(self.now, Fault::Stall { node: node.into(), nth, every, by, lasts });
            self.read(self.now + TICK, node);
            let ((write, read), at) = (self.draw_write_of(1), self.now + lasts / 3);
            let writer = random_node(self.shape.nodes, &mut self.draws);
            let mut chain = vec![self.request(When::At(at), writer, write)];
            // A node that handles the write itself acknowledges it after its stalls.
            let mut when =
                if writer == node { When::After(whole_micros(by / 2)) } else { AT_ACKNOWLEDGEMENT };
            for read in read.iter().cycle().take(READS_PER_STALL as usize) {
                chain.push(self.request(
                    std::mem::replace(&mut when, When::After(by)),
                    node,
                    read.clone(),
                ));
            }
            self.chains.push((at, chain));
            self.now = self.now + lasts;
        }
    }
}
