//! The Rust example of the README. Its test fails, so `first_pages.rs` runs it in another process.

use schism::{Event, Io, Nemesis, Node, NodeId, check, spec::kv};

/// n1 serves all requests, and copies each write to its backups.
struct Store;

impl Node for Store {
    type Spec = kv::PutGet;
    type Message = (String, u64);
    type Timer = ();
    type View = ();

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        match event {
            Event::Request { id, .. } if io.id() != NodeId(1) => io.refused(id),
            Event::Request { id, op: kv::Put(key, value) } => {
                io.disk().put(&key.to_string(), &value.to_le_bytes());
                io.send_all(io.peers().into_iter().map(|peer| (peer, (key.to_string(), value))));
                io.ok(id, None); // Bug: the write has not been synced.
            }
            Event::Request { id, op: kv::Get(key) } => {
                let bytes = io.disk().get(&key.to_string()).and_then(|it| it.try_into().ok());
                io.ok(id, bytes.map(u64::from_le_bytes));
            }
            Event::Message { body: (key, value), .. } => io.disk().put(&key, &value.to_le_bytes()),
            _ => {}
        }
    }

    fn view(&self) {}
}

pub(super) fn keeps_writes() {
    let faults = Nemesis::new().power_loss().partitions();
    check(|_| Store).nodes(3).survives(faults).linearizable().seed(1).run();
}
