//! The state machine. One thread applies entries, another takes snapshots, and those of clients
//! read.

use crate::bugs::Bug;
use crate::codec::{checksum, Reader, Writer};
use crate::disk::save_snapshot;
use crate::log::Entry;
use crate::raft::Event;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::mpsc::{channel, sync_channel, Sender};
use std::sync::{Arc, Condvar, Mutex};
use std::thread;
use std::time::Duration;

#[derive(Clone, Default)]
pub struct Snapshot {
    pub index: u64,
    pub term: u64,
    pub data: Vec<u8>,
}

impl Snapshot {
    pub fn write(&self, out: &mut Writer) {
        out.numbers(&[self.index, self.term]).bytes(&self.data);
    }

    pub fn read(from: &mut Reader) -> Snapshot {
        Snapshot { index: from.number(), term: from.number(), data: from.bytes() }
    }
}

#[derive(Default)]
struct State {
    term: u64,
    values: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The serial of each session's last write.
    sessions: BTreeMap<u64, (u64, u64)>,
}

impl State {
    fn apply(&mut self, entry: Entry) {
        self.term = entry.term;
        let Some(put) = entry.put else { return };
        let last = self.sessions.entry(put.session).or_default();
        if *last < put.serial {
            *last = put.serial;
            self.values.insert(put.key, put.value);
        }
    }

    fn encode_values(&self) -> Writer {
        let mut out = Writer::default();
        out.numbers(&[self.values.len() as u64]);
        self.values.iter().for_each(|(key, value)| _ = out.bytes(key).bytes(value));
        out
    }

    fn snapshot(&self, index: u64) -> Snapshot {
        let mut out = self.encode_values();
        self.sessions
            .iter()
            .for_each(|(session, serial)| _ = out.numbers(&[*session, serial.0, serial.1]));
        Snapshot { index, term: self.term, data: out.0 }
    }

    fn restore(snapshot: &Snapshot) -> State {
        let mut state = State { term: snapshot.term, ..State::default() };
        let mut from = Reader(&snapshot.data);
        if snapshot.index > 0 {
            state.values = (0..from.number()).map(|_| (from.bytes(), from.bytes())).collect();
        }
        while !from.0.is_empty() {
            state.sessions.insert(from.number(), (from.number(), from.number()));
        }
        state
    }
}

pub struct Store {
    state: Mutex<State>,
    /// Changes only while `state` is locked.
    applied: AtomicU64,
    changed: Condvar,
}

impl Store {
    /// The value of the key once this index is applied, or `None` after the timeout.
    pub fn read(&self, key: &[u8], index: u64, timeout: Duration) -> Option<Option<Vec<u8>>> {
        let behind = |_: &mut State| self.applied.load(SeqCst) < index;
        let (state, wait) =
            self.changed.wait_timeout_while(self.state.lock().unwrap(), timeout, behind).unwrap();
        (!wait.timed_out()).then(|| state.values.get(key).cloned())
    }

    /// Whether this write of the session is applied within the timeout.
    pub fn await_write(&self, session: u64, serial: (u64, u64), timeout: Duration) -> bool {
        let missing = |state: &mut State| state.sessions.get(&session) != Some(&serial);
        !self
            .changed
            .wait_timeout_while(self.state.lock().unwrap(), timeout, missing)
            .unwrap()
            .1
            .timed_out()
    }

    pub fn digest(&self) -> u64 {
        checksum(&self.state.lock().unwrap().encode_values().0)
    }

    fn apply(&self, index: u64, entry: Entry) {
        if Bug::AppliedBeforeStored.is_on() {
            self.applied.store(index, SeqCst);
        }
        let mut state = self.state.lock().unwrap();
        state.apply(entry);
        self.applied.store(index, SeqCst);
    }

    fn restore(&self, snapshot: &Snapshot) {
        let mut state = self.state.lock().unwrap();
        *state = State::restore(snapshot);
        self.applied.store(snapshot.index, SeqCst);
    }

    fn snapshot(&self) -> Snapshot {
        let state = self.state.lock().unwrap();
        state.snapshot(self.applied.load(SeqCst))
    }
}

pub enum Apply {
    Entries { first: u64, entries: Vec<Entry> },
    Restore(Snapshot),
}

pub fn start(
    dir: PathBuf,
    from: &Snapshot,
    snapshot_every: u64,
    events: Sender<Event>,
) -> (Arc<Store>, Sender<Apply>) {
    let store = Arc::new(Store {
        state: Mutex::new(State::restore(from)),
        applied: from.index.into(),
        changed: Condvar::new(),
    });
    let (applier, work) = channel();
    let (snapshotter, wishes) = sync_channel(1);

    let shared = store.clone();
    thread::spawn(move || {
        for () in wishes {
            let snapshot = shared.snapshot();
            match save_snapshot(&dir, "taken.tmp", &snapshot) {
                Ok(()) => _ = events.send(Event::SnapshotSaved(snapshot)),
                Err(error) => eprintln!("cannot save snapshot {}: {error}", snapshot.index),
            }
        }
    });

    let (shared, mut last_snapshot) = (store.clone(), from.index);
    thread::spawn(move || {
        for job in work {
            match job {
                Apply::Entries { first, entries } => {
                    for (entry, index) in entries.into_iter().zip(first..) {
                        shared.apply(index, entry);
                        if index >= last_snapshot + snapshot_every {
                            last_snapshot = index;
                            let _ = snapshotter.try_send(());
                        }
                    }
                }
                Apply::Restore(snapshot) => {
                    shared.restore(&snapshot);
                    last_snapshot = snapshot.index;
                }
            }
            shared.changed.notify_all();
        }
    });
    (store, applier)
}
