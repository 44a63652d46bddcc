//! The state machine. One thread applies committed entries, another saves checkpoints, and the
//! threads of clients wait for their results.

use crate::bugs::Bug;
use crate::checkpoint::Checkpoint;
use crate::codec::{checksum, read_frame, Decoder, Encoder};
use crate::log::{Entry, Log, RequestId};
use crate::replica::Event;
use crate::report;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::mpsc::{channel, sync_channel, Sender};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

/// Number of ops between two checkpoints.
const CHECKPOINT_INTERVAL: u64 = 16;

pub enum Task {
    Apply(Log),
    Restore(Checkpoint),
}

#[derive(Default)]
struct State {
    applied: u64,
    checkpoint_op: u64,
    values: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The last write of each session. Writes with this id or a lower one are skipped.
    sessions: BTreeMap<u64, RequestId>,
}

impl State {
    fn decode(checkpoint: &Checkpoint) -> Self {
        if checkpoint.op == 0 {
            return Self::default();
        }
        let content = read_frame(&mut &checkpoint.frame[..]).expect("the checkpoint is intact");
        let input = &mut Decoder(&content);
        let values = (0..input.number()).map(|_| (input.bytes(), input.bytes())).collect();
        let sessions =
            (0..input.number()).map(|_| (input.number(), RequestId::decode(input))).collect();
        Self { applied: checkpoint.op, checkpoint_op: checkpoint.op, values, sessions }
    }

    fn apply(&mut self, entry: Entry) {
        self.applied += 1;
        let last = self.sessions.entry(entry.session).or_default();
        let (index, effective) = (self.applied, entry.id > *last);
        let digest = checksum(&entry.encode(&mut Encoder::default()).0);
        let [key, value] = [&entry.key, &entry.value].map(|bytes| String::from_utf8_lossy(bytes));
        let (key, value) = (key.rsplit('/').next().unwrap(), value.split(':').next().unwrap());
        let request = format!("put {key} {value}");
        let fields = format!(r#""digest":{digest},"request":{request:?},"effective":{effective}"#);
        report(format!(r#""applied","index":{index},{fields}"#));
        if entry.id > *last {
            *last = entry.id;
            self.values.insert(entry.key, entry.value);
        }
    }

    fn is_checkpoint_due(&self) -> bool {
        self.applied >= self.checkpoint_op + CHECKPOINT_INTERVAL
    }
}

pub struct Store {
    /// Keeps a restore from overlapping a checkpoint. Lock it before `state`.
    checkpointing: Mutex<()>,
    state: Mutex<State>,
    changed: Condvar,
}

pub fn start(
    dir: &Path,
    checkpoint: &Checkpoint,
    events: Sender<Event>,
) -> (Arc<Store>, Sender<Task>) {
    let state = Mutex::new(State::decode(checkpoint));
    let store = Arc::new(Store { checkpointing: Mutex::new(()), state, changed: Condvar::new() });
    let (applier, tasks) = channel();
    let (checkpointer, wakeups) = sync_channel(1);

    let (shared, dir) = (store.clone(), dir.to_owned());
    thread::spawn(move || {
        for checkpoint in wakeups.iter().filter_map(|()| shared.save_checkpoint(&dir)) {
            let _ = events.send(Event::CheckpointSaved(checkpoint));
        }
    });

    let shared = store.clone();
    thread::spawn(move || {
        for task in tasks {
            match task {
                Task::Apply(log) => log.entries.into_iter().for_each(|e| shared.lock().apply(e)),
                Task::Restore(checkpoint) => shared.restore(&checkpoint),
            }
            shared.changed.notify_all();
            if shared.lock().is_checkpoint_due() {
                let _ = checkpointer.try_send(());
            }
        }
    });
    (store, applier)
}

impl Store {
    /// Returns the key's value once `op` is applied, or `None` after the timeout.
    pub fn read(&self, key: &[u8], op: u64, timeout: Duration) -> Option<Option<Vec<u8>>> {
        self.wait(timeout, |state| state.applied >= op).map(|state| state.values.get(key).cloned())
    }

    /// Returns whether the session reaches this write within the timeout.
    pub fn wait_for_write(&self, session: u64, id: RequestId, timeout: Duration) -> bool {
        self.wait(timeout, |state| state.sessions.get(&session) >= Some(&id)).is_some()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    fn wait(
        &self,
        timeout: Duration,
        is_ready: impl Fn(&State) -> bool,
    ) -> Option<MutexGuard<'_, State>> {
        let waited = self.changed.wait_timeout_while(self.lock(), timeout, |s| !is_ready(s));
        Some(waited.unwrap().0).filter(|state| is_ready(state))
    }

    fn restore(&self, checkpoint: &Checkpoint) {
        let restored = State::decode(checkpoint);
        let (_checkpointing, mut state);
        if Bug::RESTORE_INVERTS_LOCKS.is_on() {
            state = self.lock();
            _checkpointing = self.checkpointing.lock().unwrap();
        } else {
            _checkpointing = self.checkpointing.lock().unwrap();
            state = self.lock();
        }
        *state = State { applied: state.applied.max(restored.applied), ..restored };
        report(format!(r#""booted","applied":{0},"last":{0}"#, state.applied));
    }

    /// Returns `None` if no checkpoint is due, or if it cannot be saved.
    fn save_checkpoint(&self, dir: &Path) -> Option<Checkpoint> {
        let _checkpointing = self.checkpointing.lock().unwrap();
        let checkpoint = self.encode_if_due()?;
        if let Err(error) = checkpoint.save(dir) {
            eprintln!("cannot save checkpoint {}: {error}", checkpoint.op);
            if !Bug::FAILED_CHECKPOINT_PRUNES.is_on() {
                return None;
            }
        }
        self.lock().checkpoint_op = checkpoint.op;
        Some(checkpoint)
    }

    fn encode_if_due(&self) -> Option<Checkpoint> {
        let mut state = Some(self.lock()).filter(|state| state.is_checkpoint_due())?;
        let mut out = Encoder::default();
        out.number(state.values.len() as u64);
        for (key, value) in &state.values {
            out.bytes(key).bytes(value);
        }
        if Bug::CHECKPOINT_READ_IN_TWO_PARTS.is_on() {
            drop(state);
            state = self.lock();
        }
        out.number(state.sessions.len() as u64);
        for (session, id) in &state.sessions {
            id.encode(out.number(*session));
        }
        Some(Checkpoint { op: state.applied, frame: Arc::new(out.frame()) })
    }
}
