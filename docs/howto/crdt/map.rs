//! A last-writer-wins map. Each replica accepts writes, and sends its whole state to its peers at regular intervals.

use schism::spec::kv_delete::{Delete, Get, Put, PutGetDelete};
use schism::{Check, Event, Io, Nemesis, Node, NodeId, check};
use std::collections::BTreeMap;
use std::time::Duration;

/// The Lamport time, the writer and the value. The greatest version wins, and one without a value is a tombstone.
type Version = (u64, NodeId, Option<u64>);

#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Bug {
    /// A delete removes the key and leaves no tombstone.
    NoTombstones,
    /// Of two versions with the same time, each replica keeps its own.
    NoTieBreak,
    /// The clock ignores the times of other replicas.
    LocalClock,
    /// A replica sends each of its writes only once.
    SendsOnce,
}

pub(crate) struct Replica {
    versions: BTreeMap<u64, Version>,
    clock: u64,
    unsent: BTreeMap<u64, Version>,
    bug: Option<Bug>,
}

impl Replica {
    fn get(&self, key: u64) -> Option<u64> {
        self.versions.get(&key)?.2
    }

    fn set(&mut self, writer: NodeId, key: u64, value: Option<u64>) {
        self.clock += 1;
        self.unsent.insert(key, (self.clock, writer, value));
        self.versions.insert(key, (self.clock, writer, value));
        if value.is_none() && self.bug == Some(Bug::NoTombstones) {
            self.versions.remove(&key);
        }
    }

    fn merge(&mut self, versions: BTreeMap<u64, Version>) {
        for (key, new) in versions {
            let old = self.versions.entry(key).or_insert(new);
            if old.0 != new.0 || self.bug != Some(Bug::NoTieBreak) {
                *old = new.max(*old);
            }
            if self.bug != Some(Bug::LocalClock) {
                self.clock = self.clock.max(new.0);
            }
        }
    }

    fn gossip(&mut self, io: &mut Io<Self>) {
        let unsent = std::mem::take(&mut self.unsent);
        let versions = if self.bug == Some(Bug::SendsOnce) { &unsent } else { &self.versions };
        for peer in io.peers() {
            io.send(peer, versions.clone());
        }
    }
}

impl Node for Replica {
    type Spec = PutGetDelete;
    type Message = BTreeMap<u64, Version>;
    type Timer = ();
    type View = ();

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        match event {
            Event::Request { id, op: Get(key) } => io.ok(id, self.get(key)),
            Event::Request { id, op: Put(key, value) } => {
                self.set(io.id(), key, Some(value));
                io.ok(id, None);
            }
            Event::Request { id, op: Delete(key) } => {
                self.set(io.id(), key, None);
                io.ok(id, None);
            }
            Event::Message { body, .. } => self.merge(body),
            Event::Timer(()) => self.gossip(io),
            _ => {}
        }
    }

    fn view(&self) {}
}

pub(crate) fn replicas(interval: Duration, bug: Option<Bug>) -> Check<Replica> {
    check(move |io| {
        io.every(interval, ());
        Replica { versions: BTreeMap::new(), clock: 0, unsent: BTreeMap::new(), bug }
    })
    .survives(Nemesis::new().partitions().loss().delays().doubles())
    .eventually_consistent()
}
