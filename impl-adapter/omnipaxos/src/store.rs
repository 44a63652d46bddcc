//! The storage that the library calls. It keeps the state in memory, and queues an image of it after
//! each change. The server writes these images before it sends any message.

use crate::mutants::Bug;
use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::storage::{Entry, NoSnapshot, StopSign, Storage, StorageOp, StorageResult};
use std::cell::RefCell;
use std::rc::Rc;

/// An entry of the log. Reads are entries too.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) struct Command {
    pub request: u64,
    pub key: u64,
    /// `None` for a read.
    pub value: Option<u64>,
}

impl Entry for Command {
    // With snapshots, the library loses decided entries (docs/FINDINGS.md).
    type Snapshot = NoSnapshot;
}

/// Everything that a node must remember.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct State {
    pub promise: Option<Ballot>,
    pub accepted_round: Option<Ballot>,
    pub decided: usize,
    pub log: Vec<Command>,
}

impl State {
    /// Encodes the state as rows of four numbers.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut rows = Vec::with_capacity(3 + self.log.len());
        for ballot in [self.promise, self.accepted_round] {
            rows.push(ballot.map_or([0; 4], |b| [1, b.config_id.into(), b.n.into(), b.pid]));
        }
        rows.push([self.decided as u64, 0, 0, 0]);
        for &Command { request, key, value } in &self.log {
            rows.push([request, key, value.is_some().into(), value.unwrap_or(0)]);
        }
        let words: Vec<[u8; 8]> = rows.as_flattened().iter().map(|n| n.to_le_bytes()).collect();
        words.into_flattened()
    }

    pub(crate) fn decode(bytes: &[u8]) -> State {
        let words: Vec<u64> = bytes.as_chunks().0.iter().copied().map(u64::from_le_bytes).collect();
        let (rows, _) = words.as_chunks::<4>();
        let ballot = |[is_set, config, n, pid]: [u64; 4]| {
            (is_set == 1).then_some(Ballot {
                config_id: config as u32,
                n: n as u32,
                priority: 0,
                pid,
            })
        };
        let command = |&[request, key, is_write, value]: &[u64; 4]| Command {
            request,
            key,
            value: (is_write == 1).then_some(value),
        };
        State {
            promise: ballot(rows[0]),
            accepted_round: ballot(rows[1]),
            decided: rows[2][0] as usize,
            log: rows[3..].iter().map(command).collect(),
        }
    }
}

/// The images that are not written yet, each with whether to sync it.
pub(crate) type Images = Rc<RefCell<Vec<(State, bool)>>>;

pub(crate) struct Store {
    pub state: State,
    pub images: Images,
    pub bug: Option<Bug>,
}

impl Store {
    fn apply(&mut self, change: StorageOp<Command>) -> StorageResult<()> {
        let state = &mut self.state;
        match change {
            StorageOp::AppendEntry(entry) => state.log.push(entry),
            StorageOp::AppendEntries(entries) => state.log.extend(entries),
            StorageOp::AppendOnPrefix(length, entries) => {
                if !(entries.is_empty() && self.bug == Some(Bug::TailKept)) {
                    state.log.truncate(length);
                }
                state.log.extend(entries);
            }
            StorageOp::SetPromise(ballot) => state.promise = Some(ballot),
            StorageOp::SetAcceptedRound(ballot) => state.accepted_round = Some(ballot),
            StorageOp::SetDecidedIndex(index) => state.decided = index,
            StorageOp::SetStopsign(None) => {}
            other => return Err(format!("this store does not support {other:?}").into()),
        }
        Ok(())
    }

    fn write(&mut self, change: StorageOp<Command>) -> StorageResult<()> {
        let skips_sync =
            self.bug == Some(Bug::PromiseNotSynced) && matches!(change, StorageOp::SetPromise(_));
        self.apply(change)?;
        self.images.borrow_mut().push((self.state.clone(), !skips_sync));
        Ok(())
    }
}

impl Storage<Command> for Store {
    fn write_atomically(&mut self, changes: Vec<StorageOp<Command>>) -> StorageResult<()> {
        if self.bug == Some(Bug::BatchNotAtomic) {
            return changes.into_iter().try_for_each(|change| self.write(change));
        }
        changes.into_iter().try_for_each(|change| self.apply(change))?;
        self.images.borrow_mut().push((self.state.clone(), true));
        Ok(())
    }

    fn append_entry(&mut self, entry: Command) -> StorageResult<()> {
        self.write(StorageOp::AppendEntry(entry))
    }

    fn append_entries(&mut self, entries: Vec<Command>) -> StorageResult<()> {
        self.write(StorageOp::AppendEntries(entries))
    }

    fn append_on_prefix(&mut self, length: usize, entries: Vec<Command>) -> StorageResult<()> {
        self.write(StorageOp::AppendOnPrefix(length, entries))
    }

    fn set_promise(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.write(StorageOp::SetPromise(ballot))
    }

    fn set_decided_idx(&mut self, index: usize) -> StorageResult<()> {
        self.write(StorageOp::SetDecidedIndex(index))
    }

    fn set_accepted_round(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.write(StorageOp::SetAcceptedRound(ballot))
    }

    fn set_stopsign(&mut self, sign: Option<StopSign>) -> StorageResult<()> {
        self.write(StorageOp::SetStopsign(sign))
    }

    fn trim(&mut self, index: usize) -> StorageResult<()> {
        self.write(StorageOp::Trim(index))
    }

    fn set_compacted_idx(&mut self, index: usize) -> StorageResult<()> {
        self.write(StorageOp::SetCompactedIdx(index))
    }

    fn set_snapshot(&mut self, snapshot: Option<NoSnapshot>) -> StorageResult<()> {
        self.write(StorageOp::SetSnapshot(snapshot))
    }

    fn get_decided_idx(&self) -> StorageResult<usize> {
        Ok(self.state.decided)
    }

    fn get_accepted_round(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.state.accepted_round)
    }

    fn get_entries(&self, from: usize, to: usize) -> StorageResult<Vec<Command>> {
        Ok(self.state.log.get(from..to).unwrap_or_default().to_vec())
    }

    fn get_log_len(&self) -> StorageResult<usize> {
        Ok(self.state.log.len())
    }

    fn get_suffix(&self, from: usize) -> StorageResult<Vec<Command>> {
        Ok(self.state.log.get(from..).unwrap_or_default().to_vec())
    }

    fn get_promise(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.state.promise)
    }

    fn get_stopsign(&self) -> StorageResult<Option<StopSign>> {
        Ok(None)
    }

    fn get_compacted_idx(&self) -> StorageResult<usize> {
        Ok(0)
    }

    fn get_snapshot(&self) -> StorageResult<Option<NoSnapshot>> {
        Ok(None)
    }
}
