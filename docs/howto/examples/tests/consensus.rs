//! Checks raft-rs against the reference model, through elections, log entries, snapshots and membership changes.
use protobuf::Message as _;
use raft::eraftpb::{self as pb, ConfChange, ConfChangeType, ConfState, EntryType, MessageType};
use raft::{RaftState, RawNode, SnapshotStatus, StateRole, StorageError};
use schism::durable_log::{DurableLog, Entry, HardState, Snapshot};
use schism::fact::Config;
use schism::{Event, Io, Nemesis, Node, NodeId, RequestId, Role, check, spec::kv};
use std::collections::BTreeMap;
use std::time::Duration;

const FOUNDERS: [u64; 3] = [1, 2, 3];
const ELECTION_TICKS: usize = 10;
const SNAPSHOT_EVERY: u64 = 5;

fn config_of(voters: &[u64]) -> Config {
    Config { voters: voters.iter().map(|id| NodeId::from(*id)).collect(), ..Config::default() }
}

/// The library's storage.
struct Store(DurableLog);

impl Store {
    fn members(&self) -> ConfState {
        let config = self.0.snapshot().and_then(|it| it.config).unwrap_or(config_of(&FOUNDERS));
        ConfState { voters: config.voters.iter().map(u64::from).collect(), ..ConfState::default() }
    }
}

impl raft::Storage for Store {
    fn initial_state(&self) -> raft::Result<RaftState> {
        let HardState { term, vote, commit } = self.0.state();
        let vote = vote.map_or(0, u64::from);
        Ok(RaftState::new(
            pb::HardState { term, vote, commit, ..Default::default() },
            self.members(),
        ))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        _: impl Into<Option<u64>>,
        _: raft::GetEntriesContext,
    ) -> raft::Result<Vec<pb::Entry>> {
        let read = |index| {
            let entry = self.0.entry(index).ok_or(StorageError::Compacted)?;
            Ok(pb::Entry::parse_from_bytes(&entry.data)?)
        };
        (low..high).map(read).collect()
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        Ok(self.0.term_at(index).ok_or(StorageError::Compacted)?)
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.0.base().index + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.0.last_index())
    }

    fn snapshot(&self, _: u64, _: u64) -> raft::Result<pb::Snapshot> {
        let stored = self.0.snapshot().ok_or(StorageError::SnapshotTemporarilyUnavailable)?;
        let mut snapshot = pb::Snapshot { data: stored.data.clone().into(), ..Default::default() };
        let metadata = snapshot.mut_metadata();
        (metadata.index, metadata.term) = (stored.index, stored.term);
        metadata.set_conf_state(self.members());
        Ok(snapshot)
    }
}

/// The request in an entry. The first entry of each leader has none.
fn decode(entry: &pb::Entry) -> Option<(RequestId, kv::Op)> {
    let (id, op) = str::from_utf8(&entry.data).ok()?.split_once(' ')?;
    Some((id.parse::<u64>().ok()?.into(), op.parse().ok()?))
}

fn to_log_entry(entry: &pb::Entry) -> Entry {
    let data = entry.write_to_bytes().expect("it has no required field");
    Entry::new(entry.index, entry.term, data).with_request(decode(entry).map(|(id, _)| id))
}

struct Server {
    raft: RawNode<Store>,
    map: BTreeMap<u64, u64>,
    /// The requests that this node has proposed.
    waiting: Vec<RequestId>,
}

impl Server {
    fn start(io: &mut Io<Self>) -> Server {
        io.every(Duration::from_millis(10), ());
        let log: DurableLog = DurableLog::open(Some(config_of(&FOUNDERS)), io);
        let snapshot = log.snapshot().cloned().unwrap_or_default();
        let config = raft::Config {
            id: io.id().into(),
            applied: snapshot.index,
            election_tick: ELECTION_TICKS,
            check_quorum: true,
            pre_vote: true,
            ..Default::default()
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let raft = RawNode::new(&config, Store(log), &logger).expect("the settings are valid");
        let map = serde_json::from_slice(&snapshot.data).unwrap_or_default();
        let mut server = Server { raft, map, waiting: Vec::new() };
        server.process_ready(io);
        server
    }

    fn log(&mut self) -> &mut DurableLog {
        &mut self.raft.mut_store().0
    }

    fn process_ready(&mut self, io: &mut Io<Self>) {
        while self.raft.has_ready() {
            let mut ready = self.raft.ready();
            if !ready.snapshot().is_empty() {
                let (metadata, data) =
                    (ready.snapshot().get_metadata(), ready.snapshot().data.to_vec());
                self.map = serde_json::from_slice(&data).expect("a leader has encoded it");
                let config = Some(config_of(&metadata.get_conf_state().voters));
                self.log().install_snapshot(Snapshot {
                    index: metadata.index,
                    term: metadata.term,
                    data,
                    config,
                });
            }
            ready.entries().iter().for_each(|entry| self.log().append(to_log_entry(entry)));
            let pb::HardState { term, vote, commit, .. } = self.raft.raft.hard_state();
            self.log().set_state(HardState {
                term,
                vote: (vote != 0).then(|| vote.into()),
                commit,
            });
            self.log().sync(io);
            let leads = self.role().leads();
            self.log().report_leader(leads, io);
            self.log().report_commit(commit, io);
            self.send([ready.take_messages(), ready.take_persisted_messages()].concat(), io);
            let committed = ready.take_committed_entries();
            let number = ready.number();
            self.raft.advance_append_async(ready);
            committed.iter().for_each(|entry| self.apply(entry, io));
            self.raft.on_persist_ready(number);
            self.raft.advance_apply();
        }
        // The library draws this from a global generator, which would make runs differ.
        let draw = io.draw(self.raft.raft.term) as usize % ELECTION_TICKS;
        self.raft.raft.set_randomized_election_timeout(ELECTION_TICKS + draw);
    }

    fn send(&mut self, messages: Vec<pb::Message>, io: &mut Io<Self>) {
        for message in messages {
            if message.msg_type == MessageType::MsgSnapshot {
                self.raft.report_snapshot(message.to, SnapshotStatus::Finish);
            }
            io.send(message.to, message);
        }
    }

    fn apply(&mut self, entry: &pb::Entry, io: &mut Io<Self>) {
        self.log().report_applied(&to_log_entry(entry), true, io);
        if let Some((id, op)) = decode(entry) {
            let value = match op {
                kv::Put(key, value) => self.map.insert(key, value).and(None),
                kv::Get(key) => self.map.get(&key).copied(),
            };
            if self.waiting.extract_if(.., |it| *it == id).count() > 0 {
                io.ok(id, value);
            }
        }
        let changes_members = entry.entry_type == EntryType::EntryConfChange;
        if changes_members {
            let change =
                ConfChange::parse_from_bytes(&entry.data).expect("a leader has encoded it");
            let members = self.raft.apply_conf_change(&change).expect("some voters are left");
            self.log().report_configuration(entry.index, config_of(&members.voters), io);
            if self.role().leads() && !self.raft.raft.promotable() {
                self.raft.raft.become_follower(self.role().term, raft::INVALID_ID);
            }
        }
        // A new member accepts only a snapshot that lists it.
        if changes_members || entry.index.is_multiple_of(SNAPSHOT_EVERY) {
            let config = Some(config_of(&self.raft.raft.prs().conf().to_conf_state().voters));
            let data = serde_json::to_vec(&self.map).expect("it has only numbers");
            self.log().compact(
                Snapshot { index: entry.index, term: entry.term, data, config },
                entry.index,
            );
            self.log().sync(io);
        }
    }
}

impl Node for Server {
    type Spec = kv::PutGet;
    type Message = pb::Message;
    type Timer = ();
    /// The number of voters, and whether the log was compacted.
    type View = (usize, bool);

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        match event {
            Event::Request { id, op } => {
                let data = format!("{} {op}", u64::from(id)).into_bytes();
                if self.role().leads() && self.raft.propose(Vec::new(), data).is_ok() {
                    self.waiting.push(id);
                } else {
                    io.refused(id);
                }
            }
            // The library rejects messages from nodes that it does not know.
            Event::Message { body, .. } => _ = self.raft.step(body),
            Event::Timer(()) => _ = self.raft.tick(),
            _ => {}
        }
        self.process_ready(io);
    }

    fn disturb(&mut self, name: &str, node_id: u64, io: &mut Io<Self>) -> bool {
        let change_type =
            if name == "add" { ConfChangeType::AddNode } else { ConfChangeType::RemoveNode };
        let change = ConfChange { change_type, node_id, ..ConfChange::default() };
        let is_proposed = self.raft.propose_conf_change(Vec::new(), change).is_ok();
        self.process_ready(io);
        is_proposed
    }

    fn has_carried_out(&self, name: &str, node_id: u64) -> Option<bool> {
        Some(self.raft.raft.prs().conf().voters().contains(node_id) == (name == "add"))
    }

    fn view(&self) -> (usize, bool) {
        (self.raft.raft.prs().conf().voters().ids().len(), self.raft.store().0.base().index > 0)
    }

    fn role(&self) -> Role {
        let raft = &self.raft.raft;
        if raft.state == StateRole::Leader {
            Role::leader(raft.term)
        } else {
            Role::follower(raft.term)
        }
    }
}

#[test]
fn raft_rs_refines_the_reference_model() {
    let faults = Nemesis::new().power_loss().partitions();
    check(Server::start)
        .nodes(4)
        .survives(faults.disturbance("add", 4..=4).disturbance("remove", 4..=4))
        .linearizable()
        .reaches("a fourth node votes", |(voters, _)| *voters == 4)
        .reaches("the log is compacted", |(_, is_compacted)| *is_compacted)
        .cases(300)
        .run();
}
