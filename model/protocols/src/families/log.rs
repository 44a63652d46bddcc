//! One model of the protocols in which a leader copies its log to the others. They differ in how a node becomes leader,
//! and in who commits.
//!
//! | protocol | leader | commit | source |
//! |---|---|---|---|
//! | Raft | has the votes of a majority | a majority, for an entry of its own term | Ongaro's thesis, 2014 |
//! | Viewstamped Replication | adopts the newest log of a majority | a majority | Vanlightly/vsr-tlaplus |
//! | Zab | the same, and synchronises a majority first | a majority | Junqueira et al., 2011 |
//! | Sequence Paxos | adopts a log, which all accept anew | a quorum of any size | Ng et al., Omni-Paxos, 2023 |
//! | in-sync | appointed by a controller | the in-sync set | Vanlightly/kafka-tlaplus |
//! | chain | the head | the tail | van Renesse and Schneider, 2004 |

mod controller;
mod variants;

use std::fmt;

use super::step::names;
use super::{EPOCHS_MAX, NODES_MAX, Nodes, Settings, Step, members, paxos, require};
use controller::Decision;
use schism_reference::fact::{Config, Entry, Fact, NodeSet};
use schism_reference::internal::{InlineList, request};
use schism_reference::{NodeId, Protocol};
pub(super) use variants::{
    BUGS_OF_CHANGES, CHAIN, IN_SYNC, RAFT, SEQUENCE_PAXOS, VIEWSTAMPED, ZAB,
};

const REQUESTS_MAX: usize = 3;
const CHANGES_MAX: usize = 3;

/// An entry with a request, from 1, or with new voters.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Item {
    epoch: u8,
    request: u8,
    voters: u8,
}

type Log = InlineList<Item, { REQUESTS_MAX + CHANGES_MAX }>;

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Replica {
    /// Its promise.
    epoch: u8,
    vote: Option<u8>,
    /// The epoch whose leader's log it has last adopted. Raft does not use it.
    synced: u8,
    /// It includes the entries of the snapshot.
    log: Log,
    snapshot: u8,
    /// The newest decision of the controller that it knows.
    version: u8,
    /// The epoch that it leads; 0 for none. A restart loses this field and the following ones.
    leads: u8,
    commit: u8,
    applied: u8,
    /// The followers that it has asked the controller to add.
    joining: u8,
}

/// The messages of one epoch.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Epoch {
    /// The `synced` and the log in each node's promise, or in its request for votes.
    promises: [Option<(u8, Log)>; NODES_MAX],
    /// The voters of each candidate.
    votes: [u8; NODES_MAX],
    /// The length of the leader's log when it was elected; `None` before that.
    start: Option<u8>,
    log: Log,
    commit: u8,
    /// The length of the leader's log that each node has acknowledged.
    acks: [Option<u8>; NODES_MAX],
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct Replicas {
    count: u8,
    nodes: [Replica; NODES_MAX],
    /// Epoch 0 is unused.
    epochs: [Epoch; EPOCHS_MAX + 1],
    /// By version; empty without a controller.
    decisions: InlineList<Decision, { CHANGES_MAX + 1 }>,
    proposals: u8,
    last_request: u8,
    changes: u8,
    snapshots: u8,
}

impl Item {
    fn entry(self) -> Entry {
        let digest = u64::from(self.request) | u64::from(self.voters) << 8;
        Entry {
            term: self.epoch.into(),
            digest,
            request: (self.request > 0).then(|| request(self.request)),
        }
    }
}

fn configured(index: u8, voters: u8) -> Fact {
    let config = Config { voters: NodeSet(voters.into()), ..Config::default() };
    Fact::Configured { index: index.into(), config }
}

/// The index and the voters of the last configuration in a log.
fn last_configuration(settings: &Settings, log: &[Item]) -> (u8, u8) {
    let last = log.iter().rposition(|item| item.voters > 0);
    last.map_or((0, settings.all()), |at| (at as u8 + 1, log[at].voters))
}

fn common_length(one: &[Item], other: &[Item]) -> usize {
    one.iter().zip(other).take_while(|(one, other)| one == other).count()
}

fn is_majority(nodes: u8, voters: u8) -> bool {
    NodeSet(nodes.into()).has_majority_of(NodeSet(voters.into()))
}

impl Epoch {
    /// The nodes that have acknowledged the log up to an index.
    fn holders(&self, index: u8) -> u8 {
        (0..NODES_MAX).filter(|node| self.acks[*node] >= Some(index)).map(|node| 1 << node).sum()
    }
}

impl Replicas {
    pub(super) fn new(settings: &Settings) -> Replicas {
        let mut replicas = Replicas { count: settings.nodes, ..Replicas::default() };
        if matches!(settings.protocol, Protocol::InSync | Protocol::Chain) {
            replicas.decisions.push(Decision { epoch: 1, leader: 0, voters: settings.all() });
        }
        replicas
    }
}

/// A node that is taking a step.
struct Actor<'a> {
    settings: &'a Settings,
    node: u8,
    /// Its state, which replaces the one in `all` at the end of the step.
    me: Replica,
    all: &'a mut Replicas,
    facts: &'a mut Vec<Fact>,
}

impl Actor<'_> {
    fn is(&self, protocol: Protocol) -> bool {
        self.settings.protocol == protocol
    }

    fn report_epoch(&mut self) {
        let (epoch, vote) = (self.me.epoch.into(), self.me.vote);
        self.facts.push(match self.settings.protocol {
            Protocol::Paxos | Protocol::Zab => Fact::Promised { epoch },
            _ => Fact::Term { term: epoch, vote: vote.map(|it| NodeId::from_index(it.into())) },
        });
    }

    /// Promises an epoch, unless it is the current one.
    fn enter(&mut self, epoch: u8) {
        if epoch > self.me.epoch {
            (self.me.epoch, self.me.vote) = (epoch, None);
            self.me.leads *= u8::from(self.settings.has(variants::NO_STEP_DOWN));
            self.report_epoch();
        }
    }

    /// Reports the entries after an index as durable.
    fn report_entries(&mut self, after: usize) {
        for (index, item) in (1..).zip(self.me.log.iter()).skip(after) {
            let (entry, epoch) = (item.entry(), self.me.synced.into());
            self.facts.push(match self.settings.protocol {
                Protocol::Paxos => Fact::Accepted { slot: index, epoch, value: entry.digest },
                _ => Fact::Appended { index, entry },
            });
            self.facts.extend((item.voters > 0).then(|| configured(index as u8, item.voters)));
        }
    }

    /// Replaces the log by one of the current epoch.
    fn write(&mut self, log: &[Item]) {
        let common = common_length(&self.me.log, log);
        if common < self.me.log.len() && (common == log.len() || self.is(Protocol::Paxos)) {
            self.facts.push(Fact::Truncated { last: common as u64 });
        }
        let accepts_anew = self.is(Protocol::Paxos) && self.me.synced < self.me.epoch;
        self.me.log = log.iter().copied().collect();
        self.me.synced = if self.is(Protocol::Raft) { 0 } else { self.me.epoch };
        self.report_entries(if accepts_anew { self.me.snapshot.into() } else { common });
    }

    /// The messages of the node's current epoch.
    fn epoch(&mut self) -> &mut Epoch {
        &mut self.all.epochs[usize::from(self.me.epoch)]
    }

    fn promise(&mut self, epoch: u8) -> Option<()> {
        require(epoch > self.me.epoch)?;
        self.enter(epoch);
        if self.settings.has(variants::TRUNCATED_EARLY) {
            self.me.log.truncate(self.me.commit.into());
            self.facts.push(Fact::Truncated { last: self.me.commit.into() });
        }
        let (at, promise) = (usize::from(self.node), (self.me.synced, self.me.log));
        self.epoch().promises[at] = Some(promise);
        Some(())
    }

    fn vote(&mut self, epoch: u8, candidate: u8) -> Option<()> {
        let messages = &mut self.all.epochs[usize::from(epoch)];
        let request = &mut messages.promises[usize::from(candidate)];
        if candidate == self.node {
            require(epoch > self.me.epoch)?;
            *request = Some((0, self.me.log));
        }
        let end = |log: &Log| (log.last().map(|item| item.epoch), log.len());
        require(
            end(&(*request)?.1) >= end(&self.me.log)
                || self.settings.has(variants::LOG_NOT_COMPARED),
        )?;
        require(epoch > self.me.epoch || epoch == self.me.epoch && self.me.vote.is_none())?;
        messages.votes[usize::from(candidate)] |= 1 << self.node;
        // One sync stores the term and the vote.
        self.enter(epoch);
        self.facts.clear();
        self.me.vote = Some(candidate);
        self.report_epoch();
        Some(())
    }

    fn elect(&mut self, epoch: u8, quorum: u8) -> Option<()> {
        let (messages, settings) = (self.all.epochs[usize::from(epoch)], self.settings);
        require(epoch == self.me.epoch && quorum >> self.node & 1 == 1)?;
        if self.is(Protocol::Raft) {
            require(quorum == messages.votes[usize::from(self.node)])?;
            require(is_majority(quorum, last_configuration(settings, &self.me.log).1))?;
            self.lead();
            return Some(());
        }
        let size = match settings.protocol {
            Protocol::Paxos => paxos::election_quorum(settings),
            _ if settings.has(variants::ELECTED_ALONE) => 1,
            _ => settings.quorum.into(),
        };
        require(quorum.count_ones() == size)?;
        let mut newest = (self.me.synced, self.me.log);
        for node in members(quorum) {
            let promise = messages.promises[usize::from(node)]?;
            if !settings.has(variants::OWN_LOG_KEPT) {
                newest =
                    std::cmp::max_by_key(newest, promise, |(synced, log)| (*synced, log.len()));
            }
        }
        self.write(&newest.1);
        self.lead();
        // Only a primary of Viewstamped Replication takes office after it has stored the log.
        if !self.is(Protocol::Viewstamped) {
            self.facts.rotate_right(1);
        }
        Some(())
    }

    /// Begins to lead the current epoch with the current log.
    fn lead(&mut self) {
        self.facts.push(Fact::Elected { term: self.me.epoch.into() });
        if self.settings.has(variants::LEADER_TRUNCATES) {
            let log = self.me.log;
            self.write(&log[..self.me.commit.into()]);
        }
        let (at, log) = (usize::from(self.node), self.me.log);
        let start = Some(log.len() as u8);
        *self.epoch() = Epoch { start, log, ..Epoch::default() };
        self.epoch().acks[at] = start;
        self.me.leads = self.me.epoch;
    }

    fn append(&mut self, item: Item) {
        let mut log = self.me.log;
        log.push(item);
        self.write(&log);
        let messages = &mut self.all.epochs[usize::from(item.epoch)];
        (messages.log, messages.acks[usize::from(self.node)]) = (log, Some(log.len() as u8));
    }

    fn propose(&mut self, number: u8) -> Option<()> {
        let messages = &self.all.epochs[usize::from(self.me.leads)];
        let is_synchronised = is_majority(messages.holders(messages.start?), self.settings.all());
        require(
            self.all.proposals < self.settings.requests
                && (is_synchronised || !self.is(Protocol::Zab)),
        )?;
        (self.all.proposals, self.all.last_request) = (self.all.proposals + 1, number);
        self.append(Item { epoch: self.me.leads, request: number, voters: 0 });
        if self.settings.has(variants::ACKED_EARLY) {
            self.facts.push(Fact::Acked { request: request(number), read: false });
        }
        Some(())
    }

    /// Adds or removes one voter of Raft. The leader must have committed an entry of its own term.
    fn change(&mut self, voters: u8) -> Option<()> {
        let (me, settings) = (self.me, self.settings);
        let (since, old) = last_configuration(settings, &me.log);
        require(
            me.leads > 0 && self.all.changes < settings.changes && voters >> self.node & 1 == 1,
        )?;
        require((old ^ voters).count_ones() == 1 + u32::from(settings.has(variants::TWO_AT_ONCE)))?;
        require(me.log[..me.commit.into()].last()?.epoch == me.leads)?;
        require(since <= me.commit || settings.has(variants::CHANGES_OVERLAP))?;
        self.all.changes += 1;
        self.append(Item { epoch: me.leads, request: 0, voters });
        Some(())
    }

    fn replicate(&mut self, epoch: u8, last: u8) -> Option<()> {
        let (at, messages) = (usize::from(self.node), self.all.epochs[usize::from(epoch)]);
        require(epoch >= self.me.epoch && Some(last) > messages.acks[at])?;
        let (start, log) = (messages.start?, &messages.log[..last.into()]);
        let common = common_length(&self.me.log, &messages.log);
        require(match self.settings.protocol {
            Protocol::Raft => true,
            Protocol::InSync => epoch == self.me.epoch && usize::from(last) >= common,
            Protocol::Chain => {
                epoch == self.me.epoch && messages.acks[self.predecessor()?] >= Some(last)
            }
            _ => last >= start,
        })?;
        self.enter(epoch);
        // These remove an entry only if it conflicts with a new one.
        let is_lazy = self.is(Protocol::Raft) || self.is(Protocol::Chain);
        if !is_lazy || usize::from(last) > common {
            self.write(log);
        }
        self.epoch().acks[at] = Some(last);
        if self.settings.has(variants::APPLIED_EARLY) {
            self.apply(last);
        }
        Some(())
    }

    fn commit(&mut self, index: u8) -> Option<()> {
        let (me, settings) = (self.me, self.settings);
        let mut messages = *self.epoch();
        require(index > me.commit && (me.leads == me.epoch || self.is(Protocol::Chain)))?;
        if settings.has(variants::SENT_IS_MATCHED) {
            messages.acks = [Some(index); NODES_MAX];
        }
        let holders = messages.holders(index);
        require(match settings.protocol {
            Protocol::Raft => {
                let is_own = me.log[usize::from(index - 1)].epoch == me.epoch;
                (is_own || settings.has(variants::OLD_TERM_COMMITTED))
                    && is_majority(holders, last_configuration(settings, &me.log).1)
            }
            Protocol::InSync => (self.decision().voters | me.joining) & !holders == 0,
            Protocol::Chain => self.commits_for_chain() && holders >> self.node & 1 == 1,
            _ => holders.count_ones() >= settings.quorum.into(),
        })?;
        if self.is(Protocol::Raft) || self.is(Protocol::InSync) {
            let followers =
                members(holders & settings.all()).map(|it| NodeId::from_index(it.into()));
            self.facts
                .extend(followers.map(|follower| Fact::Matched { follower, index: index.into() }));
        }
        self.epoch().commit = index.max(messages.commit);
        self.set_commit(index);
        let requests =
            me.log[me.commit.into()..index.into()].iter().filter_map(|it| it.entry().request);
        self.facts.extend(requests.map(|request| Fact::Acked { request, read: false }));
        Some(())
    }

    fn learn_commit(&mut self) -> Option<()> {
        let messages = *self.epoch();
        let matching = match self.settings.has(variants::COMMIT_UNCHECKED) {
            true => self.me.log.len() as u8,
            false => messages.acks[usize::from(self.node)]?,
        };
        let index = messages.commit.min(matching);
        let is_copied = self.settings.has(variants::COMMIT_COPIED) && index != self.me.commit;
        require(index > self.me.commit || is_copied && index > 0)?;
        self.set_commit(index);
        Some(())
    }

    fn set_commit(&mut self, index: u8) {
        if self.is(Protocol::Paxos) {
            let slots = (1..=index.into()).zip(self.me.log.iter()).skip(self.me.commit.into());
            self.facts
                .extend(slots.map(|(slot, it)| Fact::Chosen { slot, value: it.entry().digest }));
        }
        self.me.commit = index;
        self.facts.push(Fact::Committed { index: index.into() });
        self.apply(index);
    }

    fn apply(&mut self, last: u8) {
        for at in usize::from(self.me.applied)..last.into() {
            let item = self.me.log[at];
            let is_first = self.me.log[..at].iter().all(|it| it.request != item.request);
            let effective = is_first || self.settings.has(variants::NO_CLIENT_TABLE);
            self.facts.push(Fact::Applied { index: at as u64 + 1, entry: item.entry(), effective });
        }
        self.me.applied = self.me.applied.max(last);
    }

    fn take_snapshot(&mut self) -> Option<()> {
        require(
            self.me.applied > self.me.snapshot && self.all.snapshots < self.settings.snapshots,
        )?;
        (self.me.snapshot, self.all.snapshots) = (self.me.applied, self.all.snapshots + 1);
        let state = &self.me.log[..self.me.applied.into()];
        let digest = state.iter().fold(0, |digest, item| digest << 2 | u64::from(item.request));
        let is_mislabelled = self.settings.has(variants::SNAPSHOT_MISLABELLED);
        let term = if is_mislabelled { self.me.epoch } else { state.last()?.epoch };
        self.facts.push(Fact::Snapshot { index: state.len() as u64, term: term.into(), digest });
        Some(())
    }

    fn start(&mut self) {
        let (before, settings) = (self.me, self.settings);
        let base = before.snapshot;
        let applied = if settings.has(variants::LOG_REPLAYED) { 0 } else { base };
        self.me = Replica { leads: 0, commit: base, applied, joining: 0, ..before };
        self.me.vote = before.vote.filter(|_| !settings.has(variants::VOTE_FORGOTTEN));
        if settings.has(variants::HEAD_RESUMES) && before.leads > 0 {
            self.me.log.truncate(before.log.len().saturating_sub(1).max(before.commit.into()));
            self.me.leads = before.leads;
        }
        self.facts.push(Fact::Booted { applied: base.into(), log_last: self.me.log.len() as u64 });
        if self.is(Protocol::Paxos) {
            self.facts.push(Fact::Recovering { after: base.into() });
            self.report_entries(base.into());
            self.report_epoch();
            return self.facts.push(paxos::quorums(settings));
        }
        self.report_epoch();
        let (index, voters) = match self.all.decisions.get(usize::from(before.version)) {
            Some(decision) => (before.version, decision.voters),
            None => last_configuration(settings, &before.log[..base.into()]),
        };
        self.facts.push(configured(index, voters));
        self.report_entries(base.into());
        if before.epoch == 0 {
            self.learn_decision(0);
        }
    }
}

impl Nodes for Replicas {
    fn add_steps(&self, settings: &Settings, node: u8, steps: &mut Vec<Step>) {
        let me = &self.nodes[usize::from(node)];
        steps.extend([Step::LearnCommit, Step::Snapshot]);
        steps.extend((1..=me.log.len() as u8).map(|index| Step::Commit { index }));
        // A client may retry its last request.
        let requests = self.last_request.max(1)..=self.last_request + 1;
        steps.extend(requests.filter(|_| me.leads > 0).map(|request| Step::Propose { request }));
        for (epoch, messages) in (0..).zip(&self.epochs).filter(|(_, it)| it.start.is_some()) {
            steps
                .extend((0..=messages.log.len() as u8).map(|last| Step::Replicate { epoch, last }));
        }
        if !self.decisions.is_empty() {
            return self.add_controller_steps(settings, node, steps);
        }
        let is_raft = settings.protocol == Protocol::Raft;
        let sets = || 1..=settings.all();
        steps.extend(
            sets().filter(|_| is_raft && me.leads > 0).map(|voters| Step::Change { voters }),
        );
        // Epochs begin in order, and each lets one more node lead. Other runs only have other names.
        let next = self.nodes.iter().map(|it| it.epoch + 1).max().unwrap_or(1).min(settings.epochs);
        for epoch in (1..=next).filter(|epoch| self.epochs[usize::from(*epoch)].start.is_none()) {
            let candidates = 0..settings.nodes.min(epoch + u8::from(is_raft));
            if candidates.contains(&node) && epoch == me.epoch {
                steps.extend(sets().map(|quorum| Step::Elect { epoch, quorum }));
            }
            match is_raft {
                true => steps.extend(candidates.map(|candidate| Step::Vote { epoch, candidate })),
                false => steps.push(Step::Promise { epoch }),
            }
        }
    }

    fn take(
        &mut self,
        settings: &Settings,
        node: u8,
        step: Step,
        facts: &mut Vec<Fact>,
    ) -> Option<()> {
        let mut actor =
            Actor { settings, node, me: self.nodes[usize::from(node)], all: self, facts };
        match step {
            Step::Promise { epoch } => actor.promise(epoch),
            Step::Vote { epoch, candidate } => actor.vote(epoch, candidate),
            Step::Elect { epoch, quorum } => actor.elect(epoch, quorum),
            Step::Propose { request } => actor.propose(request),
            Step::Change { voters } if actor.is(Protocol::InSync) => actor.shrink_alone(voters),
            Step::Change { voters } => actor.change(voters),
            Step::Replicate { epoch, last } => actor.replicate(epoch, last),
            Step::Commit { index } => actor.commit(index),
            Step::LearnCommit => actor.learn_commit(),
            Step::Snapshot => actor.take_snapshot(),
            Step::Decide { epoch, leader, voters } => {
                actor.decide(Decision { epoch, leader, voters })
            }
            Step::LearnDecision { version } => actor.learn_decision(version),
            Step::AskToAdd { follower } => actor.ask_to_add(follower),
            _ => None,
        }?;
        self.nodes[usize::from(node)] = actor.me;
        Some(())
    }

    fn start(&mut self, settings: &Settings, node: u8, facts: &mut Vec<Fact>) {
        let mut actor =
            Actor { settings, node, me: self.nodes[usize::from(node)], all: self, facts };
        actor.start();
        self.nodes[usize::from(node)] = actor.me;
    }

    fn is_settled(&self, node: u8) -> bool {
        let me = &self.nodes[usize::from(node)];
        self.nodes.iter().all(|other| other.epoch <= me.leads)
            && usize::from(me.applied) == me.log.len()
    }
}

impl fmt::Debug for Replicas {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (number, node) in (1..=self.count).zip(&self.nodes) {
            let role = if node.leads > 0 { "leads" } else { "is in" };
            write!(f, "n{number} {role} e{}, has committed {}", node.epoch, node.commit)?;
            for (index, Item { epoch, request, voters }) in (1..).zip(node.log.iter()) {
                match voters {
                    0 => write!(f, "\n  {index}: request {request} of e{epoch}")?,
                    _ => write!(f, "\n  {index}: voters {} of e{epoch}", names(*voters))?,
                }
            }
            writeln!(f)?;
        }
        (0..).zip(self.decisions.iter()).try_for_each(
            |(version, Decision { epoch, leader, voters })| {
                writeln!(
                    f,
                    "decision {version}: n{} leads {} in e{epoch}",
                    leader + 1,
                    names(*voters)
                )
            },
        )
    }
}
