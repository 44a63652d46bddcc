//! Raft, on the main thread. The leader answers its own clients' reads on a lease, and all others
//! by a read index.

use crate::bugs::Bug;
use crate::disk::{self, Ballot, Job, Recovered};
use crate::log::{Entry, Log, Put};
use crate::message::{Body, Message};
use crate::net::Peers;
use crate::reads::{Asker, Confirmer};
use crate::store::{Apply, Snapshot};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::sync::mpsc::{Receiver, Sender};
use std::time::{Duration, Instant};

const HEARTBEAT: Duration = Duration::from_millis(100);
/// Elections start after one to two times this long. A node that heard a leader does not vote for
/// this long.
const ELECTION: Duration = Duration::from_millis(1000);
const LEASE: Duration = Duration::from_millis(900);
const LARGEST_BATCH: usize = 64;

pub enum Event {
    Message(Message),
    Propose(Put),
    /// Asks for the index that must be applied before a read.
    Read(Sender<u64>),
    Leads(Sender<bool>),
    /// This many jobs of the disk are durable.
    Durable(u64),
    SnapshotSaved(Snapshot),
}

/// The leader's record of a follower. One append is under way at a time.
struct Progress {
    next: u64,
    matched: u64,
    told_commit: u64,
    sent_at: Option<Instant>,
    heard_at: Instant,
    lease_until: Duration,
}

#[derive(Default)]
struct Leadership {
    followers: BTreeMap<usize, Progress>,
    /// The leader's own entries that are not durable yet, as job and index.
    unsynced: VecDeque<(u64, u64)>,
    durable: u64,
    reads: Confirmer,
}

enum Role {
    Follower { leader: Option<usize> },
    Candidate { votes: BTreeSet<usize> },
    Leader(Leadership),
}

pub struct Raft {
    id: usize,
    nodes: usize,
    role: Role,
    ballot: Ballot,
    log: Log,
    commit: u64,
    /// The commit index that waits for the disk before it is reported.
    unreported_commit: Option<u64>,
    snapshot: Snapshot,
    /// How many entries before a snapshot stay in the log.
    trailing: u64,
    /// Chooses an election timeout for each term.
    dice: RandomState,
    started: Instant,
    now: Instant,
    /// The time of the next election, or of the leader's next heartbeat.
    deadline: Instant,
    /// No vote is given before this time of the lease clock.
    promised_until: Duration,
    reads: Asker,
    jobs_sent: u64,
    jobs_durable: u64,
    /// Messages that wait for a job of the disk.
    outbox: VecDeque<(u64, usize, Message)>,
    disk: Sender<Job>,
    peers: Peers,
    applier: Sender<Apply>,
}

impl Raft {
    pub fn new(
        id: usize,
        nodes: usize,
        from: Recovered,
        trailing: u64,
        disk: Sender<Job>,
        peers: Peers,
        applier: Sender<Apply>,
    ) -> Raft {
        let now = Instant::now();
        let mut raft = Raft {
            id,
            nodes,
            role: Role::Follower { leader: None },
            ballot: from.ballot,
            log: from.log,
            commit: from.snapshot.index,
            unreported_commit: None,
            snapshot: from.snapshot,
            trailing,
            dice: RandomState::new(),
            started: now,
            now,
            deadline: now,
            promised_until: Duration::ZERO,
            reads: Asker::new(id, from.boot),
            jobs_sent: 0,
            jobs_durable: 0,
            outbox: VecDeque::new(),
            disk,
            peers,
            applier,
        };
        disk::report(format!(r#""configured","index":0,"voters":{:?}"#, Vec::from_iter(1..=nodes)));
        raft.postpone_election();
        if !Bug::RestartForgetsLease.is_on() {
            raft.promised_until = raft.lease_clock() + ELECTION;
        }
        raft
    }

    pub fn run(mut self, inbox: Receiver<Event>) {
        loop {
            let wake =
                self.reads.retry_at().map_or(self.deadline, |retry| retry.min(self.deadline));
            let event = inbox.recv_timeout(wake.saturating_duration_since(Instant::now()));
            self.now = Instant::now();
            match event {
                Ok(Event::Message(message)) => self.receive(message),
                Ok(Event::Propose(put)) => self.tell_leader(Body::Forward(put)),
                Ok(Event::Read(reply)) if self.has_lease() => _ = reply.send(self.commit),
                Ok(Event::Read(reply)) => self.reads.add(reply),
                Ok(Event::Leads(reply)) => _ = reply.send(matches!(self.role, Role::Leader(_))),
                Ok(Event::Durable(jobs)) => self.on_durable(jobs),
                Ok(Event::SnapshotSaved(snapshot)) => self.compact(snapshot),
                Err(_) => {}
            }
            if self.now >= self.deadline {
                self.on_deadline();
            }
            if let Some(context) = self.reads.due(self.now) {
                self.tell_leader(Body::ReadIndex { context });
            }
            self.replicate();
        }
    }

    // Time.

    fn lease_clock(&self) -> Duration {
        self.now - self.started
    }

    fn postpone_election(&mut self) {
        let random = self.dice.hash_one(self.ballot.term) % ELECTION.as_millis() as u64;
        self.deadline = self.now + ELECTION + Duration::from_millis(random);
    }

    fn on_deadline(&mut self) {
        let Role::Leader(lead) = &self.role else { return self.campaign() };
        if self.is_quorum_with(
            lead.followers.values().filter(|peer| self.now - peer.heard_at < 2 * ELECTION).count(),
        ) {
            self.send_heartbeats();
        } else {
            self.step_down();
        }
    }

    // Disk and network.

    fn quorum(&self) -> usize {
        self.nodes / 2 + 1
    }

    fn is_quorum_with(&self, others: usize) -> bool {
        others + 1 >= self.quorum()
    }

    fn others(&self) -> impl Iterator<Item = usize> {
        let id = self.id;
        (1..=self.nodes).filter(move |&peer| peer != id)
    }

    fn store(&mut self, job: Job) {
        self.jobs_sent += 1;
        let _ = self.disk.send(job);
    }

    fn set_ballot(&mut self, term: u64, voted_for: usize) {
        self.ballot = Ballot { term, voted_for };
        self.store(Job::Append(disk::ballot_record(self.ballot)));
    }

    /// Votes and acceptances wait until all that was stored before them is durable.
    fn send(&mut self, to: usize, body: Body) {
        let vouches =
            matches!(body, Body::Vote { .. } | Body::VoteReply { .. } | Body::Accepted { .. });
        let message = Message { from: self.id, term: self.ballot.term, body };
        if to == self.id {
            self.receive(message);
        } else if vouches && self.jobs_durable < self.jobs_sent {
            self.outbox.push_back((self.jobs_sent, to, message));
        } else {
            self.peers.send(to, message);
        }
    }

    /// Without a known leader, the message is lost, and its sender tries again.
    fn tell_leader(&mut self, body: Body) {
        match self.role {
            Role::Leader(_) => self.send(self.id, body),
            Role::Follower { leader: Some(leader) } => self.send(leader, body),
            _ => {}
        }
    }

    fn on_durable(&mut self, jobs: u64) {
        self.jobs_durable = jobs;
        self.report_commit();
        let ready = self.outbox.partition_point(|(job, ..)| *job <= jobs);
        self.outbox.drain(..ready).for_each(|(_, to, message)| self.peers.send(to, message));
        if let Role::Leader(lead) = &mut self.role {
            let ready = lead.unsynced.partition_point(|(job, _)| *job <= jobs);
            lead.durable =
                lead.unsynced.drain(..ready).next_back().map_or(lead.durable, |(_, index)| index);
            self.count_copies();
        }
    }

    fn receive(&mut self, Message { from, term, body }: Message) {
        if matches!(body, Body::Vote { .. })
            && (self.lease_clock() < self.promised_until || self.has_lease())
        {
            return;
        }
        if term > self.ballot.term {
            self.step_down();
            self.set_ballot(term, 0);
        }
        if term < self.ballot.term {
            match body {
                // The answer has the new term.
                Body::Heartbeat { .. } | Body::Vote { .. } => {
                    self.send(from, Body::VoteReply { granted: false })
                }
                _ => {}
            }
            return;
        }
        if matches!(body, Body::Append { .. } | Body::Install(_) | Body::Heartbeat { .. }) {
            self.role = Role::Follower { leader: Some(from) };
            self.promised_until = self.lease_clock() + ELECTION;
            self.postpone_election();
        }
        match body {
            Body::Vote { last_index, last_term } => self.on_vote(from, last_index, last_term),
            Body::VoteReply { granted: true } => self.count_vote(from),
            Body::VoteReply { granted: false } => {}
            Body::Append { prev_index, prev_term, commit, entries } => {
                let jobs_before = self.jobs_sent;
                let answer = self.on_append(prev_index, prev_term, commit, entries);
                if Bug::RepeatAckedUnsynced.is_on() && self.jobs_sent == jobs_before {
                    return self.peers.send(from, Message { from: self.id, term, body: answer });
                }
                self.send(from, answer);
            }
            Body::Install(snapshot) => {
                self.on_install(snapshot);
                self.send(from, Body::Accepted { index: self.commit });
            }
            Body::Accepted { index } => self.on_accepted(from, index),
            Body::Rejected { prev_index, last_index } => {
                self.on_rejected(from, prev_index, last_index)
            }
            Body::Heartbeat { commit, stamp, context } => {
                self.commit_to(commit.min(self.log.last_index()));
                self.send(from, Body::HeartbeatReply { stamp, context });
            }
            Body::HeartbeatReply { stamp, context } => {
                self.on_heartbeat_reply(from, stamp, context)
            }
            Body::Forward(put) => self.propose(Some(put)),
            Body::ReadIndex { context } => self.on_read_index(from, context),
            Body::ReadIndexReply { context, index } => self.reads.answer(context, index),
        }
    }

    // Elections.

    fn step_down(&mut self) {
        if let Role::Leader(_) = self.role {
            eprintln!("no longer leads term {}", self.ballot.term);
            disk::report(r#""follows""#);
            self.postpone_election();
        }
        self.role = Role::Follower { leader: None };
    }

    fn campaign(&mut self) {
        self.set_ballot(self.ballot.term + 1, self.id);
        eprintln!("campaigns in term {}", self.ballot.term);
        self.role = Role::Candidate { votes: BTreeSet::new() };
        self.postpone_election();
        for peer in self.others() {
            self.send(
                peer,
                Body::Vote { last_index: self.log.last_index(), last_term: self.log.last_term() },
            );
        }
    }

    fn on_vote(&mut self, from: usize, last_index: u64, last_term: u64) {
        let up_to_date = (last_term, last_index) >= (self.log.last_term(), self.log.last_index());
        let granted = up_to_date && [0, from].contains(&self.ballot.voted_for);
        if granted {
            self.set_ballot(self.ballot.term, from);
            self.postpone_election();
        }
        self.send(from, Body::VoteReply { granted });
    }

    fn count_vote(&mut self, from: usize) {
        let Role::Candidate { votes } = &mut self.role else { return };
        votes.insert(from);
        let votes = votes.len();
        if self.is_quorum_with(votes) {
            eprintln!("leads term {}", self.ballot.term);
            disk::report(format!(r#""elected","term":{}"#, self.ballot.term));
            let (next, heard_at) = (self.log.last_index() + 1, self.now);
            let progress = || Progress {
                next,
                matched: 0,
                told_commit: 0,
                sent_at: None,
                heard_at,
                lease_until: Duration::ZERO,
            };
            let followers = self.others().map(|peer| (peer, progress())).collect();
            self.role = Role::Leader(Leadership { followers, ..Leadership::default() });
            self.propose(None);
            self.send_heartbeats();
        }
    }

    // The leader.

    fn propose(&mut self, put: Option<Put>) {
        let Role::Leader(lead) = &mut self.role else { return };
        let (index, entry) = (self.log.last_index() + 1, Entry { term: self.ballot.term, put });
        lead.unsynced.push_back((self.jobs_sent + 1, index));
        self.store(Job::Append(disk::entry_record(index, &entry)));
        self.log.set(index, entry);
    }

    fn replicate(&mut self) {
        let Role::Leader(lead) = &mut self.role else { return };
        for (&to, peer) in &mut lead.followers {
            if peer.sent_at.is_some()
                || (peer.matched == self.log.last_index() && peer.told_commit == self.commit)
            {
                continue;
            }
            let prev_index = peer.next - 1;
            let body = match self.log.term_at(prev_index) {
                Some(prev_term) => {
                    let entries =
                        self.log.after(prev_index).iter().take(LARGEST_BATCH).cloned().collect();
                    Body::Append { prev_index, prev_term, commit: self.commit, entries }
                }
                None => Body::Install(self.snapshot.clone()),
            };
            (peer.sent_at, peer.told_commit) = (Some(self.now), self.commit);
            self.peers.send(to, Message { from: self.id, term: self.ballot.term, body });
        }
    }

    fn progress(&mut self, peer: usize) -> Option<&mut Progress> {
        let Role::Leader(lead) = &mut self.role else { return None };
        lead.followers.get_mut(&peer)
    }

    fn on_accepted(&mut self, from: usize, index: u64) {
        let last = self.log.last_index();
        let Some(peer) = self.progress(from) else { return };
        assert!(index <= last, "n{from} has accepted {index}, but the leader's log ends at {last}");
        peer.matched = peer.matched.max(index);
        (peer.next, peer.sent_at) = (peer.matched + 1, None);
        self.count_copies();
    }

    /// A rejection of what the follower has accepted before is taken for a late one.
    fn on_rejected(&mut self, from: usize, prev_index: u64, last_index: u64) {
        if let Some(peer) = self
            .progress(from)
            .filter(|peer| prev_index + 1 == peer.next && prev_index > peer.matched)
        {
            (peer.next, peer.sent_at) =
                (prev_index.min(last_index + 1).max(peer.matched + 1), None);
        }
    }

    fn count_copies(&mut self) {
        let Role::Leader(lead) = &self.role else { return };
        let mut copies: Vec<u64> =
            lead.followers.values().map(|peer| peer.matched).chain([lead.durable]).collect();
        copies.sort();
        let index = copies[self.nodes - self.quorum()];
        if self.log.term_at(index) == Some(self.ballot.term) {
            self.commit_to(index);
        }
    }

    fn send_heartbeats(&mut self) {
        let Role::Leader(lead) = &self.role else { return };
        let (stamp, context) = (self.lease_clock().as_micros() as u64, lead.reads.newest_context());
        for (&to, peer) in &lead.followers {
            let commit = if Bug::HeartbeatCommitsTail.is_on() {
                self.commit
            } else {
                self.commit.min(peer.matched)
            };
            self.peers.send(
                to,
                Message {
                    from: self.id,
                    term: self.ballot.term,
                    body: Body::Heartbeat { commit, stamp, context },
                },
            );
        }
        self.deadline = self.now + HEARTBEAT;
    }

    fn on_heartbeat_reply(&mut self, from: usize, stamp: u64, context: u64) {
        let (now, quorum) = (self.now, self.quorum());
        let Role::Leader(lead) = &mut self.role else { return };
        let Some(peer) = lead.followers.get_mut(&from) else { return };
        peer.heard_at = now;
        peer.lease_until = peer.lease_until.max(Duration::from_micros(stamp) + LEASE);
        // An append that is still unanswered was probably lost.
        peer.sent_at = peer.sent_at.filter(|&sent| now - sent < HEARTBEAT);
        for request in lead.reads.ack(from, context, quorum) {
            self.send(
                request.from,
                Body::ReadIndexReply { context: request.context, index: request.index },
            );
        }
    }

    fn has_committed_in_term(&self) -> bool {
        self.log.term_at(self.commit) == Some(self.ballot.term)
    }

    fn has_lease(&self) -> bool {
        let Role::Leader(lead) = &self.role else { return false };
        let now = self.lease_clock();
        self.has_committed_in_term()
            && self.is_quorum_with(
                lead.followers.values().filter(|peer| now < peer.lease_until).count(),
            )
    }

    fn on_read_index(&mut self, from: usize, context: u64) {
        let knows_commit = self.has_committed_in_term();
        if let (Role::Leader(lead), true) = (&mut self.role, knows_commit) {
            lead.reads.add(from, context, self.commit);
            self.send_heartbeats();
        }
    }

    // Followers.

    fn on_append(
        &mut self,
        prev_index: u64,
        prev_term: u64,
        commit: u64,
        entries: Vec<Entry>,
    ) -> Body {
        if prev_index < self.commit {
            return Body::Accepted { index: self.commit };
        }
        if self.log.term_at(prev_index) != Some(prev_term) {
            return Body::Rejected { prev_index, last_index: self.log.last_index() };
        }
        let last = prev_index + entries.len() as u64;
        let mut records = Vec::new();
        for (entry, index) in entries.into_iter().zip(prev_index + 1..) {
            if self.log.term_at(index) != Some(entry.term) {
                records.extend(disk::entry_record(index, &entry));
                self.log.set(index, entry);
            }
        }
        if !records.is_empty() {
            self.store(Job::Append(records));
        }
        self.commit_to(commit.min(last));
        Body::Accepted { index: last }
    }

    fn on_install(&mut self, snapshot: Snapshot) {
        if snapshot.index <= self.commit || self.log.term_at(snapshot.index) == Some(snapshot.term)
        {
            return self.commit_to(snapshot.index);
        }
        eprintln!("installs snapshot {}", snapshot.index);
        self.log = Log::starting_after(snapshot.index, snapshot.term);
        (self.commit, self.unreported_commit) = (snapshot.index, None);
        self.store(Job::Install(snapshot.clone(), disk::all_records(self.ballot, &self.log)));
        let _ = self.applier.send(Apply::Restore(snapshot.clone()));
        self.snapshot = snapshot;
    }

    // All roles.

    /// A follower's commit can rely on a term or on entries that the disk has not reported.
    fn report_commit(&mut self) {
        let is_due = matches!(self.role, Role::Leader(_)) || self.jobs_durable == self.jobs_sent;
        if let Some(index) = self.unreported_commit.take_if(|_| is_due) {
            disk::report(format!(r#""committed","index":{index}"#));
        }
    }

    fn commit_to(&mut self, index: u64) {
        if index > self.commit {
            self.unreported_commit = Some(index);
            self.report_commit();
            let entries = self.log.after(self.commit)[..(index - self.commit) as usize].to_vec();
            let _ = self.applier.send(Apply::Entries { first: self.commit + 1, entries });
            self.commit = index;
        }
    }

    fn compact(&mut self, snapshot: Snapshot) {
        if snapshot.index > self.snapshot.index {
            eprintln!("saved snapshot {}", snapshot.index);
            let (index, digest) = (snapshot.index, crate::codec::checksum(&snapshot.data));
            disk::report(format!(r#""snapshot","index":{index},"digest":{digest}"#));
            self.log.compact(snapshot.index.saturating_sub(self.trailing));
            self.snapshot = snapshot;
            self.store(Job::Compact(disk::all_records(self.ballot, &self.log)));
        }
    }
}
