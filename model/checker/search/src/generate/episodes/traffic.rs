//! Generates the requests of a [`Walk`]: bursts that make a system compact and copy its data, and witnesses, which
//! read a write as soon as it is acknowledged.

use super::{KEYS_MAX, Walk, spread, whole_micros};
use crate::generate::faults::{random_node, shuffled_nodes};
use crate::generate::{Routing, Stage, draw_write, random_client};
use schism_core::expectation::Load;
use schism_core::fault::{DiskFault, Fault, Target};
use schism_core::schedule::{Action, Anchor, Step, When};
use schism_history::id::{ClientId, NodeId};
use schism_history::seed::Seed;
use schism_history::time::{Time, micros};
use std::time::Duration;

/// The delay of a step that does not wait for the answer before it.
const WITHOUT_WAITING: When = When::After(Duration::from_micros(1));
pub(super) const AT_ACKNOWLEDGEMENT: When = When::On(Anchor::Acked(0), Duration::ZERO);
/// Maximum number of nodes that get the same read.
pub(super) const READERS_MAX: usize = 4;

impl<Op: Clone> Walk<'_, Op> {
    pub(super) fn request(&mut self, when: When, node: NodeId, op: Op) -> Step<Op> {
        let client = match self.scales.focus.routing {
            Routing::OwnNode => ClientId(node.0 - 1),
            _ => random_client(self.shape, &mut self.draws),
        };
        let is_aimed = self.workload.aimed_sixths > 0
            && !(self.source.operations.is_read)(&op)
            && self.draws.chance(self.workload.aimed_sixths, 6);
        let role = self.scales.focus.main_role.filter(|_| is_aimed);
        let to = role.map_or(node.into(), |role| Target::Role(role.to_owned()));
        Step { when, action: Action::Request { client, to, op } }
    }

    /// A write, and the read that shows it.
    pub(super) fn draw_write(&mut self) -> (Op, Option<Op>) {
        let key = self.draw_key();
        self.draw_write_of(key)
    }

    /// Writes to one key show their order. With many keys, a later write hides fewer lost ones.
    pub(super) fn draw_key(&mut self) -> u64 {
        if self.draws.chance(1, 4) { 1 } else { self.draws.between(1, self.workload.keys) }
    }

    /// Hardly any other write has this key, so none hides the loss of the next one.
    pub(super) const fn rare_key(&self) -> u64 {
        KEYS_MAX + 1 + self.workload.unique % KEYS_MAX
    }

    /// A write of this key, or sometimes the delete of an earlier write, and the read that shows it.
    pub(super) fn draw_write_of(&mut self, key: u64) -> (Op, Option<Op>) {
        let set = self.source.operations;
        if self.workload.deletes.is_empty() || self.draws.chance(2, 3) {
            let (write, read) = self.draw_increment().unwrap_or_else(|| self.draw_put(key));
            self.workload.deletes.extend((set.delete_of)(&write));
            return (write, read);
        }
        // The older a value is, the more nodes have it.
        let [one, other] = [(); 2].map(|()| self.draws.below(self.workload.deletes.len() as u64));
        let delete = self.workload.deletes.remove(one.min(other) as usize);
        self.workload.last_read = (set.read_back)(&delete);
        (delete, self.workload.last_read.clone())
    }

    /// An increment and its read, as often as the workload of a program mixes them in. It changes no other draw.
    fn draw_increment(&mut self) -> Option<(Op, Option<Op>)> {
        if self.scales.is_cheap || !self.workload.has_own_keys {
            return None;
        }
        let (set, unique) = (self.source.operations, self.workload.unique + 1);
        let write =
            (self.source.generate)(&mut Seed(unique).fork_by_hash(self.now).draws(), unique);
        if !(set.is_increment)(&write) {
            return None;
        }
        (self.workload.unique, self.workload.last_read) = (unique, (set.read_back)(&write));
        Some((write, self.workload.last_read.clone()))
    }

    /// Only the workloads with `put` and `get` use this key.
    pub(super) fn draw_put(&mut self, key: u64) -> (Op, Option<Op>) {
        let set = self.source.operations;
        self.workload.unique += 1;
        let put =
            self.workload.has_own_keys.then(|| format!("put k{key} {}", self.workload.unique));
        let write = put.and_then(|put| (set.parse)(&put).ok()).unwrap_or_else(|| {
            draw_write(self.source.generate, set, &mut self.draws, self.workload.unique)
        });
        self.workload.last_read = (set.read_back)(&write).or_else(|| self.any_read());
        (write, self.workload.last_read.clone())
    }

    /// A read for the operations of a target file, which do not say what each read shows.
    fn any_read(&self) -> Option<Op> {
        let tries = if self.scales.focus.overlaps_requests { 16 } else { 0 };
        let mut draws = Seed(self.workload.unique).draws();
        let mut ops = (0..tries).map(|_| (self.source.generate)(&mut draws, self.workload.unique));
        ops.find(self.source.operations.is_read)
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
        let last = self.workload.last_read.clone().filter(|_| !self.workload.has_own_keys);
        if let Some(read) = last.or_else(|| self.draw_put(key).1) {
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
        let chain = self.witness_steps(key, 0, writer);
        self.chains.push((at, chain));
        if self.scales.focus.overlaps_requests {
            let count = self.draws.below(3) as u32;
            self.crowd(at + self.tick, count);
        }
    }

    /// The steps of a witness, which follow `position` others in their chain.
    pub(super) fn witness_steps(
        &mut self,
        key: u64,
        position: usize,
        writer: NodeId,
    ) -> Vec<Step<Op>> {
        let (write, read) = self.draw_write_of(key);
        let mut chain = vec![self.request(When::At(self.now), writer, write)];
        let mut readers = shuffled_nodes(self.shape.nodes, &mut self.draws);
        if self.shape.nodes > 1 && !self.scales.is_cheap {
            readers.retain(|node| *node != writer);
        }
        readers.truncate(if self.scales.focus.routing == Routing::MainRole {
            1
        } else {
            READERS_MAX
        });
        for (node, read) in readers.iter().zip(read.iter().cycle()) {
            let when = match chain.len() {
                1 => When::On(Anchor::Acked(position), Duration::ZERO),
                _ if self.scales.is_cheap => When::After(Duration::ZERO),
                _ => WITHOUT_WAITING,
            };
            chain.push(self.request(when, *node, read.clone()));
        }
        chain
    }

    /// Sends a request again before its client gives up, mostly to another node. Returns whether the runner can.
    pub(super) fn retry(&mut self) -> bool {
        let [first, second] = [(); 2].map(|()| random_node(self.shape.nodes, &mut self.draws));
        let (write, _) = self.draw_write();
        let step = self.request(When::At(self.now), first, write);
        let Action::Request { client, .. } = step.action else { return false };
        let retry = Fault::Retry { client, to: second.into() };
        if !(self.source.can_apply)(&retry) {
            return false;
        }
        let at = self.now + self.draw_short(self.shape.timing.client_timeout * 9 / 10);
        self.chains.push((self.now, vec![step]));
        self.add_fault(at, retry);
        true
    }

    /// Lets this number of clients send any operations at almost the same time. Most anomalies of transactions need
    /// that, and no fault.
    pub(super) fn crowd(&mut self, at: Time, clients: u32) {
        let first = random_client(self.shape, &mut self.draws).0;
        for turn in 0..clients {
            self.workload.unique += 1;
            let op = (self.source.generate)(&mut self.draws, self.workload.unique);
            let node = random_node(self.shape.nodes, &mut self.draws);
            let at = at + self.tick * turn * if self.draws.chance(2, 3) { 1 } else { 10 };
            let mut step = self.request(When::At(at), node, op);
            if let Action::Request { client, .. } = &mut step.action
                && self.scales.focus.routing != Routing::OwnNode
            {
                *client = ClientId((first + turn) % self.shape.clients.max(1));
            }
            self.chains.push((at, vec![step]));
        }
    }

    /// A few witnesses within about this time, of which each is done before the next. Returns the time after them.
    pub(super) fn witnesses(&mut self, at: Time, within: Duration) -> Time {
        let count = self.draws.between(2, 4) as u32;
        let gap = self.draw_short(within / (count + 1)).max(self.tick * 30);
        let (mut writer, key) = (self.nodes.centre, self.draw_key());
        let has_one_key = self.draws.chance(1, 2);
        for turn in 0..count {
            if turn > 0 && writer == self.nodes.centre || self.draws.chance(1, 2) {
                writer = random_node(self.shape.nodes, &mut self.draws);
            }
            if !has_one_key {
                self.witness(at + gap * turn, writer);
                continue;
            }
            // This shows a write that has happened without an answer.
            self.read_of(key, at + gap * turn, writer);
            self.witness_of(key, at + gap * turn + (gap / 2).min(self.tick * 30), writer);
        }
        at + gap * count
    }

    /// Sends many requests in quick succession, and returns the time of the last one.
    fn burst(&mut self, at: Time, node: NodeId) -> Time {
        let count = spread(&mut self.draws, self.workload.volume / 3, self.workload.volume) as u32;
        if !self.workload.has_own_keys {
            // A load would not have the operations of the workload.
            let every = self.tick * self.draws.between(0, 4) as u32;
            (0..count).for_each(|turn| self.write(at + every * turn, node));
            return at + every * count;
        }
        // A node that is cut off answers none of them.
        let open_max = self.scales.open_requests_max;
        let least =
            if count > open_max { self.shape.timing.client_timeout / open_max } else { self.tick };
        let every = self.draw_short(self.timeout / 4 / count).max(least).max(self.tick * 2);
        let every = whole_micros(every);
        let to = match (self.scales.focus.routing, self.scales.focus.main_role) {
            (Routing::MainRole, Some(role)) => Target::Role(role.to_owned()),
            _ => node.into(),
        };
        let load = Load { client: ClientId(node.0 - 1), to, every, lasts: every * count };
        self.chains.push((at, vec![Step { when: When::At(at), action: Action::Load(load) }]));
        self.workload.volume /= 2;
        at + every * count
    }

    /// Writes one large value.
    fn write_large_value(&mut self, at: Time) {
        self.note("large value");
        let most = self.workload.bytes_left.min(self.scales.value_size_max.into());
        let least = if self.draws.chance(1, 2) { most / 16 } else { 64 };
        let bytes = spread(&mut self.draws, least, most);
        self.workload.bytes_left = self.workload.bytes_left.saturating_sub(bytes);
        self.write_padded(at, bytes);
    }

    pub(super) fn write_padded(&mut self, at: Time, bytes: u64) {
        let key = self.draw_key();
        let ((write, _), node) =
            (self.draw_put(key), random_node(self.shape.nodes, &mut self.draws));
        let pad = |when, bytes| Step { when, action: Action::Fault(Fault::PadValues { bytes }) };
        let write = self.request(When::After(Duration::ZERO), node, write);
        self.chains
            .push((at, vec![pad(When::At(at), bytes as u32), write, pad(WITHOUT_WAITING, 0)]));
    }

    /// Lets this time pass, and draws the requests that clients send meanwhile. A burst can make the time longer.
    pub(super) fn let_time_pass(&mut self, length: Duration) {
        let (start, mut end) = (self.now, self.now + length);
        let sometime = |walk: &mut Self| match walk.draws.chance(1, 2) {
            true => start + walk.draw_short(length),
            false => {
                start + Duration::from_micros(walk.draws.below(micros(length) / 100 + 1) * 100)
            }
        };
        if self.draws.chance(2, 3) {
            self.write(start + self.tick, self.nodes.centre);
        }
        if self.workload.bytes_left > 64 && self.draws.chance(1, 2) {
            let at = sometime(self);
            self.write_large_value(at);
        }
        if self.scales.focus.overlaps_requests {
            let (at, gap) = (sometime(self), self.tick * spread(&mut self.draws, 30, 300) as u32);
            let crowds = self.draws.below(6) as u32;
            (0..crowds).for_each(|turn| self.crowd(at + gap * turn, self.shape.clients));
            end = end.max(at + gap * crowds);
        } else if self.workload.volume > 0 && self.draws.chance(2, 5) {
            let (at, node) = (sometime(self), random_node(self.shape.nodes, &mut self.draws));
            // A node that was just cut off stores what it cannot commit, and one that has just returned is behind.
            let is_aimed = !self.scales.is_cheap || self.stage == Stage::Late;
            let hit = self.nodes.last_hit.filter(|_| is_aimed && self.draws.chance(1, 2));
            self.note(if hit.is_some() { "burst after a fault" } else { "burst" });
            let (at, node) = hit.map_or((at, node), |node| (start + self.tick, node));
            end = end.max(self.burst(at, node));
        }
        if self.draws.chance(if length > self.timeout / 2 { 3 } else { 1 }, 4) {
            // Requests that wait when a fault ends see its effects first.
            let most = self.shape.timing.client_timeout.min(self.timeout).min(length);
            let at = if self.draws.chance(1, 3) { start + (length - most) } else { sometime(self) };
            self.witnesses(at, most);
        }
        if self.has_administrator() && !self.is_bounded && self.draws.chance(1, 2) {
            let at = sometime(self);
            end = end.max(self.administer(at));
        }
        if let Some(role) = self.scales.focus.main_role.filter(|_| self.scales.focus.takes_backups)
            && self.draws.chance(1, 12)
        {
            let at = sometime(self);
            self.add_fault(at, Fault::Backup { node: Target::Role(role.to_owned()) });
        }
        self.now = end;
    }

    /// Lets a timer of the centre expire while it works on requests, and begins an outage in the middle of its reaction.
    pub(crate) fn meet_timer(&mut self) {
        self.witness(self.now, self.nodes.centre);
        self.now = self.now + self.draw_short(self.tick * 100);
        self.begin_any();
    }

    /// Sometimes lets a node work on a request when a fault hits it.
    pub(super) fn request_before_fault(&mut self, node: NodeId) {
        match self.draws.weighted(&[4, 1, 1]) {
            0 => return,
            1 => self.read(self.now, node),
            _ => self.write(self.now, node),
        }
        self.now = self.now + self.draw_short(self.tick * 20);
    }

    /// Sometimes asks a node just before or after it returns, when it has not heard from the others.
    pub(super) fn read_around_return(&mut self, node: NodeId) {
        match self.draws.weighted(&[2, 1, 1]) {
            0 => {}
            1 => {
                self.read(self.now, node);
                self.now = self.now + self.tick * 10;
            }
            _ => {
                let at = self.now + self.draw_short(self.timeout / 8);
                self.read(at, node);
            }
        }
    }

    /// Takes nodes down as soon as a write is acknowledged.
    pub(super) fn begin_at_acknowledgement(&mut self, faults: Vec<Fault>, node: NodeId) {
        let (write, _) = self.draw_write_of(self.rare_key());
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
            + (self.tick * 50 + slowest.unwrap_or_default()).min(self.shape.timing.client_timeout);
    }
}
