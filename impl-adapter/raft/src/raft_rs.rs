//! The adapter of the crate `raft` 0.7 (raft-rs, by `TiKV`) to [`Node`].
//!
//! The library does no I/O. After each call it may have a `Ready` with work for its caller, whose
//! parts must be carried out in the order that its contract requires. `Server::handle_ready` does
//! this, and it is the core of the adapter.

use crate::fact_reporter::{self, ReceivedMessage};
use crate::hooks::Hooks;
use crate::log_store::{LogStore, RaftFormat, hard_state};
use crate::message::Message;
use crate::state_machine::{ApplyResult, Command, StateMachine};
use crate::tick_clock::Clock;
use crate::tracing_logger::logger;
use crate::{Config, Status, Timer, node_id};
use ::raft::eraftpb::{self, ConfState, Entry, EntryType, MessageType};
use ::raft::{NO_LIMIT, Raft, RawNode, ReadOnlyOption, Ready, StateRole};
use async_storage::PendingWrites;
use client_requests::PendingReads;
use rules::Input;
use schism::durable_log::{DurableLog, Written};
use schism::spec::Spec;
use schism::spec::map::Map;
use schism::{Event, Fact, Io, Node, RequestId, Role, Time};
use schism_core::expectation::ClusterView;
use slog::Logger;
use std::collections::VecDeque;
use std::time::Duration;

mod async_storage;
mod client_requests;
pub(crate) mod limits;
pub mod membership;
mod mutant_behavior;
pub(crate) mod rules;
mod snapshots;

/// A server of a replicated map.
pub struct Server {
    raft: RawNode<LogStore>,
    pending_writes: PendingWrites,
    machine: StateMachine,
    applied: u64,
    stall: ApplyStall,
    batch: Batch,
    /// Log index of the last snapshot.
    last_snapshot: u64,
    /// Recipients of snapshots, with the time of sending, until they are reported as lost.
    snapshots_sent: Vec<(u64, Time)>,
    reads: PendingReads,
    /// Writes that clients sent to this node, oldest first.
    writes: VecDeque<(RequestId, Time)>,
    config: Config,
    clock: Clock,
    election_timeout: ElectionTimeout,
    /// The last term in which the node was reported as a candidate.
    candidate_term: u64,
    /// For each node, the term and the index of the last report about its log.
    reported_matches: Vec<(u64, u64)>,
    /// The last values of the gauges of [`limits::LIMITS`].
    reported_usage: Option<[u64; limits::LIMITS.len()]>,
    /// The bug of a mutant; `None` for the correct server.
    hooks: Option<Box<dyn Hooks>>,
}

/// Returns a function that starts a server from what its disk kept.
pub fn boot(config: Config) -> impl Fn(&mut Io<Server>) -> Server + Send + Sync + Clone {
    let logger = logger();
    move |io| Server::open(config, None, &logger, io)
}

impl Node for Server {
    type Spec = Map;
    type Message = Message;
    type Timer = Timer;
    type View = Status;

    const CONTAINS_ESCAPES: bool = true;

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        self.tick(matches!(event, Event::Timer(Timer::Tick)), io);
        self.give_up_snapshots(io.now());
        match event {
            Event::Timer(Timer::Reads) => self.retry_reads(io),
            Event::Timer(Timer::Sync) => self.begin_sync(io),
            Event::Timer(Timer::Apply) => self.end_stall(io),
            Event::Timer(Timer::Batch) => self.batch = Batch::default(),
            Event::Synced(upto) => self.complete_up_to(self.hooks.durable_up_to(upto.0), io),
            Event::Message { from, mut body } => {
                if self.hooks.answers_on_first_ack() {
                    self.answer_on_first_ack(&body.0, io);
                }
                let received = ReceivedMessage::new(&body.0, self.reports_details(io));
                if self.hooks.rejects_conflicting_append() {
                    self.invalidate_conflicting_append(&mut body.0);
                }
                self.catch_up_term(&body.0);
                if self.hooks.renames_read_requests() {
                    self.reads.rename_request(&mut body.0);
                }
                // Ignore errors: the library rejects messages from unknown nodes and proposals
                // without a leader, and they count as lost.
                let step = self.begin_step(|| Input::message(&body.0));
                let is_handled = self.raft.step(*body.0).is_ok();
                self.end_step(step, io);
                if is_handled {
                    received.report_handled(from, self.raft.raft.term, io);
                }
                if self.hooks.commits_any_term() {
                    self.commit_any_term();
                }
            }
            Event::Request { id, op } if Map::is_read(&op) => self.read(id, op, io),
            Event::Request { id, op } => self.write(id, op, io),
            // The ticks have been handled above.
            _ => {}
        }
        self.process_ready(io);
    }

    fn disturb(&mut self, name: &str, argument: u64, io: &mut Io<Self>) -> bool {
        self.tick(false, io);
        let is_known = if name == "stall-apply" {
            self.stall(argument, io);
            true
        } else {
            self.handle_admin_request(name, argument, io)
        };
        self.process_ready(io);
        is_known
    }

    fn has_carried_out(&self, name: &str, argument: u64) -> Option<bool> {
        self.has_result_of(name, argument)
    }

    fn answers_reads_as_follower(&self) -> bool {
        true
    }

    fn view(&self) -> Status {
        let raft = &self.raft.raft;
        Status {
            id: raft.id.into(),
            term: raft.term,
            role: self.role(),
            vote: node_id(raft.vote),
            leader: node_id(raft.leader_id),
            commit: raft.raft_log.committed,
            applied: self.applied,
            last_index: raft.raft_log.last_index(),
            pending: self.reads.len() + self.writes.len(),
        }
    }

    fn corrupt(message: &Message, bit: u64) -> Option<Message> {
        message.with_flipped_bit(bit)
    }

    fn role(&self) -> Role {
        let raft = &self.raft.raft;
        match raft.state {
            StateRole::Leader => Role::leader(raft.term),
            StateRole::Follower => Role::follower(raft.term),
            StateRole::Candidate | StateRole::PreCandidate => Role::candidate(raft.term),
        }
    }

    fn cluster_view(&self) -> ClusterView {
        // Raft nodes know the members of the cluster, but not which of them are alive.
        ClusterView { leader: node_id(self.raft.raft.leader_id), members: None }
    }
}

impl Server {
    /// Starts a server, either from what its disk kept or for the first time.
    pub(crate) fn open(
        mut config: Config,
        hooks: Option<Box<dyn Hooks>>,
        logger: &Logger,
        io: &mut Io<Self>,
    ) -> Self {
        hooks.configure(&mut config);
        let nodes = io.peers().len() as u64 + 1;
        let voters = config.initial_voters.map_or(nodes, |voters| nodes.min(voters.into()));
        let members = ConfState { voters: (1..=voters).collect(), ..ConfState::default() };
        let initial_config = config.initial_voters.map(|_| membership::config_fact(&members));
        let mut log =
            DurableLog::<RaftFormat>::recover(initial_config, hooks.syncs_recovered(), io);
        if io.incarnation() > 0 {
            hooks.alter_recovered(log.contents_mut());
        }
        let snapshot_at = log.snapshot().map_or(0, |it| it.get_metadata().index);
        let (machine, applied) = if hooks.persists_state_machine() {
            Self::restore_state_machine(io)
        } else if let Some(snapshot) = log.snapshot() {
            let image = StateMachine::decode(&snapshot.data);
            (image.expect("its record has a checksum"), snapshot_at)
        } else {
            (StateMachine::default(), 0)
        };
        log.report_start(applied, io);
        let raft = RawNode::new(
            &library_config(config, snapshot_at, io),
            LogStore::new(log, members),
            logger,
        )
        .expect("the configuration is valid, and the store does not fail");
        let retry_after = config.tick * config.heartbeat_ticks * 2;
        let mut server = Server {
            raft,
            pending_writes: PendingWrites::default(),
            machine,
            applied: snapshot_at,
            stall: ApplyStall::default(),
            batch: Batch::default(),
            last_snapshot: snapshot_at,
            snapshots_sent: Vec::new(),
            reads: PendingReads::new(io.id(), io.incarnation(), retry_after),
            writes: VecDeque::new(),
            config,
            clock: Clock::new(config.tick, io),
            election_timeout: ElectionTimeout::new(),
            candidate_term: 0,
            reported_matches: vec![(0, 0); nodes as usize],
            reported_usage: None,
            hooks,
        };
        if server.checks_library() {
            rules::RULES.into_iter().for_each(|(name, _)| io.gauge(name, 0));
        }
        server.process_ready(io);
        server
    }

    /// The value of a key after all entries that this node has applied. Other nodes may have applied
    /// more. For nodes that contain a server; see [`Io::run_component`].
    #[must_use]
    pub fn applied_value(&self, key: u64) -> Option<u64> {
        self.machine.get(key)
    }

    /// Gives the library the ticks that are due.
    fn tick(&mut self, timer: bool, io: &mut Io<Self>) {
        for _ in 0..self.clock.ticks(io.now(), self.idle_ticks(), timer) {
            let step = self.begin_step(|| Input::call(MessageType::MsgHup, 0));
            self.raft.tick();
            self.end_step(step, io);
        }
        self.report_candidate(io);
        if timer && self.config.initial_voters.is_some() {
            self.leave_sole_voter_joint();
        }
    }

    /// The number of coming ticks at which the library does nothing but count.
    fn idle_ticks(&self) -> u64 {
        let raft = &self.raft.raft;
        let elapsed = raft.election_elapsed;
        let ticks = if self.config.every_tick {
            1
        } else if raft.state == StateRole::Leader {
            let heartbeat = raft.heartbeat_timeout() - raft.heartbeat_elapsed();
            heartbeat.min(raft.election_timeout().saturating_sub(elapsed))
        } else if !raft.promotable() {
            // A node without a vote has no election timeout.
            raft.election_timeout()
        } else {
            raft.randomized_election_timeout().saturating_sub(elapsed)
        };
        ticks.saturating_sub(1) as u64
    }

    fn log(&mut self) -> &mut DurableLog<RaftFormat> {
        &mut self.raft.mut_store().log
    }

    /// Whether this term and this vote are not known to be durable.
    #[inline]
    fn is_new_vote(&self, term: u64, vote: u64) -> bool {
        !self.raft.store().log.has_durable_vote(term, node_id(vote))
    }

    #[inline]
    fn report_leader(&mut self, io: &mut Io<Self>) {
        let leads = self.leads();
        self.log().report_leader(leads, io);
    }

    /// Whether it reports the facts for the Raft model. A batch would report its steps late, so the model would refuse them.
    #[inline]
    fn reports_details(&self, io: &Io<Self>) -> bool {
        io.wants_detailed_facts() && self.config.batch_time.is_none()
    }

    /// Reports that the node has become a candidate, if such details are recorded.
    #[inline]
    fn report_candidate(&mut self, io: &mut Io<Self>) {
        if self.reports_details(io) {
            let raft = &self.raft.raft;
            let is_candidate = matches!(raft.state, StateRole::Candidate | StateRole::Leader);
            if is_candidate && raft.term > self.candidate_term {
                self.candidate_term = raft.term;
                io.record_fact(Fact::BecameCandidate { term: raft.term });
            }
        }
    }

    /// Reports the membership changes that the node has added to its log as leader, and all other
    /// entries if such details are recorded.
    fn report_leader_entries(&self, ready: &Ready, io: &mut Io<Self>) {
        if !self.leads() {
            return;
        }
        if self.reports_details(io) {
            fact_reporter::report_leader_entries(ready.entries(), io);
        }
        for change in ready.entries().iter().filter(|it| it.entry_type != EntryType::EntryNormal) {
            io.record_fact(Fact::ChangeProposed { index: change.index });
        }
    }

    /// Reports how far the leader counts each follower's log, if that has changed.
    fn report_matches(&mut self, io: &mut Io<Self>) {
        let raft = &self.raft.raft;
        for (id, reported) in (1..).zip(&mut self.reported_matches).filter(|it| it.0 != raft.id) {
            let index = raft.prs().get(id).map_or(0, |progress| progress.matched);
            if index > 0 && std::mem::replace(reported, (raft.term, index)) != (raft.term, index) {
                self.raft.store().log.report_match(id.into(), index, io);
            }
        }
    }

    fn leads(&self) -> bool {
        self.raft.raft.state == StateRole::Leader
    }

    /// Whether gauges report the library's [`limits`] and [`rules`].
    #[inline]
    fn checks_library(&self) -> bool {
        self.config.low_limits && self.hooks.is_none()
    }

    /// Whether the results of this event wait for the end of a batch. Those of an election never do.
    #[cold]
    fn joins_batch(&mut self) -> bool {
        let term = self.leads().then_some(self.raft.raft.term);
        let waits = std::mem::replace(&mut self.batch.term, term) == term && term.is_some();
        // The library adds entries to an empty append even if they do not follow it (docs/FINDINGS.md).
        let is_empty_append =
            |it: &eraftpb::Message| it.msg_type == MessageType::MsgAppend && it.entries.is_empty();
        let has_empty_append = waits && self.raft.raft.msgs.iter().any(is_empty_append);
        self.raft.set_batch_append(!has_empty_append);
        waits
    }

    /// Carries out everything that the library requires after a call.
    fn process_ready(&mut self, io: &mut Io<Self>) {
        self.report_candidate(io);
        if self.leads() {
            self.report_matches(io);
        }
        let batch_time = self.config.batch_time.filter(|_| self.joins_batch());
        while self.raft.has_ready() {
            if let Some(length) = batch_time {
                if !std::mem::replace(&mut self.batch.has_timer, true) {
                    io.after(length, Timer::Batch);
                }
                break;
            }
            match self.config.max_sync_delay {
                Some(within) => self.handle_ready_async(within, io),
                None => self.handle_ready(io),
            }
        }
        if self.checks_library() {
            self.report_usage(io);
        }
        self.election_timeout.overwrite(&mut self.raft.raft, self.config.election_ticks, io);
        self.clock.set_timer(self.idle_ticks(), io);
    }

    /// Carries out a `Ready` in the order of the library's contract:
    ///
    /// 1. Messages of a leader may be sent at once (Raft thesis 10.2.1).
    /// 2. Entries and the hard state are written, and synced if required.
    /// 3. Messages that depend on them are sent.
    /// 4. Committed entries are applied, but only those that are durable here.
    /// 5. The library is notified, and may return more messages and committed entries.
    fn handle_ready(&mut self, io: &mut Io<Self>) {
        let mut ready = self.raft.ready();
        // A leader's term was durable before it asked for votes, unless it is the only voter.
        if ready.hs().is_none_or(|state| !self.is_new_vote(state.term, state.vote)) {
            self.report_leader(io);
        }
        self.report_leader_entries(&ready, io);
        self.send(ready.take_messages(), io);
        let has_news =
            ready.hs().is_some() || !ready.entries().is_empty() || !ready.snapshot().is_empty();
        // A mutant may sync at other times.
        if has_news || self.hooks.is_some() {
            self.persist(&mut ready, io);
        }
        self.report_leader(io);
        self.send(ready.take_persisted_messages(), io);
        if !ready.read_states().is_empty() {
            self.reads.confirm(ready.take_read_states());
        }
        let committed = ready.take_committed_entries();
        let mut light = self.raft.advance_append(ready);
        let commit = self.raft.raft.raft_log.committed;
        self.log().report_commit(commit, io);
        self.send(light.take_messages(), io);
        self.apply_or_queue(committed, io);
        self.apply_or_queue(light.take_committed_entries(), io);
        self.raft.advance_apply_to(self.applied);
        self.compact_if_due(io);
        self.answer_reads(io);
    }

    #[inline(always)]
    fn send(&mut self, messages: Vec<eraftpb::Message>, io: &mut Io<Self>) {
        // Most lists are empty.
        if !messages.is_empty() {
            self.send_all(messages, io);
        }
    }

    fn send_all(&mut self, messages: Vec<eraftpb::Message>, io: &mut Io<Self>) {
        // A message is large, so it is moved only once.
        for mut message in messages.into_iter().map(Box::new) {
            if self.hooks.alter_message(&mut message, self.raft.raft.raft_log.committed) {
                self.track_snapshot(&message, io.now());
                if self.reports_details(io) {
                    fact_reporter::report_sent(&message, io);
                }
                io.send(message.to, Message(message));
            }
        }
    }

    /// Writes the entries and the hard state, and syncs them if required.
    fn persist(&mut self, ready: &mut Ready, io: &mut Io<Self>) {
        let state_is_news =
            ready.hs().is_some_and(|state| self.is_new_vote(state.term, state.vote));
        let must_sync = self.must_sync(ready);
        let written = self.write_ready(ready, io);
        if self.hooks.syncs_write(must_sync, state_is_news) {
            self.log().sync_written(io);
        }
        self.log().report_durable(written, io);
        if !ready.snapshot().is_empty() {
            self.restore_snapshot(ready.snapshot());
        }
    }

    /// Writes what a `Ready` needs to have saved. The entries come before the hard state, so that its commit index
    /// never points beyond the log that a crash has left.
    fn write_ready(&mut self, ready: &mut Ready, io: &mut Io<Self>) -> Written {
        let (log, hooks) = (&mut self.raft.mut_store().log, &self.hooks);
        let last = log.last_index();
        if !ready.snapshot().is_empty() {
            log.install_snapshot(ready.snapshot().clone());
        }
        for entry in ready.take_entries() {
            if hooks.writes_entry(&entry, last) {
                log.append(entry);
            } else {
                log.append_in_memory(entry);
            }
        }
        ready.hs().into_iter().for_each(|state| self.set_hard_state(state));
        // A node must not remember a membership change and forget that the one before it was
        // committed (docs/FINDINGS.md).
        if self.config.initial_voters.is_some() && self.hooks.writes_atomically() {
            self.log().write(io)
        } else {
            self.log().write_separately(io)
        }
    }

    fn set_hard_state(&mut self, state: &eraftpb::HardState) {
        let mut stored = hard_state(state);
        self.hooks.alter_hard_state(&mut stored);
        self.log().set_altered_state(hard_state(state), stored);
    }

    /// Writes and syncs the library's current hard state, and everything written before it. Earlier writes may still
    /// wait for their own reports, so this leaves the term and the vote to them.
    #[cold]
    fn persist_hard_state(&mut self, io: &mut Io<Self>) {
        self.set_hard_state(&self.raft.raft.hard_state());
        let written = self.log().write_separately(io);
        self.log().sync_written(io);
        self.log().report_durable(written.without_vote(), io);
    }

    fn apply(&mut self, entries: &mut [Entry], io: &mut Io<Self>) {
        self.hooks.alter_batch(entries);
        for entry in entries {
            self.applied = self.applied.max(entry.index);
            if !self.hooks.applies_entry(entry.index, self.leads()) {
                continue;
            }
            let command = Command::decode(&entry.data);
            let result = command.map(|command| (command.request, self.machine.apply(&command)));
            let effective =
                !matches!(result, Some((_, ApplyResult::Duplicate(_) | ApplyResult::Forgotten)));
            if self.hooks.persists_state_machine() && effective {
                Self::persist_command(entry.index, &entry.data, io);
            }
            self.log().report_applied(entry, effective, io);
            if let Some((request, result)) = result {
                self.answer(request, result, io);
            }
            if entry.entry_type != EntryType::EntryNormal {
                self.apply_membership_change(entry, io);
            }
        }
    }
}

/// The election timeout in ticks, and the term and role that it was drawn for.
struct ElectionTimeout {
    drawn_for: (u64, StateRole),
    ticks: usize,
}

impl ElectionTimeout {
    const fn new() -> ElectionTimeout {
        ElectionTimeout { drawn_for: (u64::MAX, StateRole::Follower), ticks: 0 }
    }

    /// Replaces the election timeout that the library draws from the thread's random generator on
    /// each change of term or role. The new value depends only on the seed, the node, the term and
    /// the role, so runs can be repeated.
    fn overwrite<N: Node>(&mut self, raft: &mut Raft<LogStore>, election_ticks: u32, io: &Io<N>) {
        let now = (raft.term, raft.state);
        if self.drawn_for != now {
            let draw = io.draw((now.0, now.1 as u8));
            *self = ElectionTimeout {
                drawn_for: now,
                ticks: (election_ticks + (draw % u64::from(election_ticks)) as u32) as usize,
            };
        }
        raft.set_randomized_election_timeout(self.ticks);
    }
}

/// Size limit in bytes if the limits are low: two encoded log entries with one put each, or the
/// data of three puts.
const LOW_SIZE_LIMIT: u64 = 80;
/// Number of unanswered appends to one follower if the limits are low.
const LOW_IN_FLIGHT_LIMIT: usize = 2;

fn library_config<N: Node>(config: Config, applied: u64, io: &Io<N>) -> ::raft::Config {
    ::raft::Config {
        id: io.id().into(),
        election_tick: config.election_ticks as usize,
        heartbeat_tick: config.heartbeat_ticks as usize,
        max_size_per_msg: if config.low_limits { LOW_SIZE_LIMIT } else { 1 << 20 },
        max_inflight_msgs: if config.low_limits { LOW_IN_FLIGHT_LIMIT } else { 256 },
        max_uncommitted_size: if config.low_limits { LOW_SIZE_LIMIT } else { NO_LIMIT },
        max_committed_size_per_ready: if config.low_limits { LOW_SIZE_LIMIT } else { NO_LIMIT },
        batch_append: config.low_limits,
        skip_bcast_commit: config.low_limits,
        check_quorum: config.check_quorum,
        pre_vote: config.pre_vote,
        read_only_option: if config.lease_reads {
            ReadOnlyOption::LeaseBased
        } else {
            ReadOnlyOption::Safe
        },
        // The state machine is only in memory and is rebuilt from the last snapshot and the log.
        applied,
        ..Default::default()
    }
}

/// The events whose results a leader has not yet written and sent.
#[derive(Default)]
struct Batch {
    /// The term that the node led after the last event.
    term: Option<u64>,
    has_timer: bool,
}

/// The current stall, and the entries that wait for its end.
#[derive(Default)]
struct ApplyStall {
    until: Option<Time>,
    waiting: Vec<Entry>,
}

impl ApplyStall {
    /// Index of the last waiting entry; 0 if there is none.
    #[inline]
    fn last_waiting(&self) -> u64 {
        self.waiting.last().map_or(0, |entry| entry.index)
    }

    /// Drops the waiting entries, because a snapshot replaces them.
    fn clear(&mut self) {
        self.waiting.clear();
    }
}

impl Server {
    /// Stops applying entries for this number of milliseconds.
    #[cold]
    fn stall(&mut self, millis: u64, io: &mut Io<Self>) {
        let duration = Duration::from_millis(millis);
        let until = io.now() + duration;
        self.stall.until = self.stall.until.max(Some(until));
        io.after(duration, Timer::Apply);
    }

    /// Applies committed entries now, or queues them during a stall.
    #[inline]
    fn apply_or_queue(&mut self, mut committed: Vec<Entry>, io: &mut Io<Self>) {
        if self.stall.until.is_some() {
            self.stall.waiting.append(&mut committed);
        } else if !committed.is_empty() {
            self.apply(&mut committed, io);
        }
    }

    /// Applies the waiting entries, unless another stall lasts longer.
    #[cold]
    fn end_stall(&mut self, io: &mut Io<Self>) {
        if self.stall.until.is_none_or(|until| until > io.now()) {
            return;
        }
        self.stall.until = None;
        let mut waiting = std::mem::take(&mut self.stall.waiting);
        self.apply(&mut waiting, io);
        self.raft.advance_apply_to(self.applied);
        self.compact_if_due(io);
        self.answer_reads(io);
    }
}
