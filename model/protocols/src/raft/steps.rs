//! The steps of the Raft model: which of them are possible in a state, the state that each leads
//! to, and the facts that the node reports.
//!
//! A step is atomic, and everything that it writes is durable. Crashes between two effects of an
//! event are tested with real nodes, not here. Facts are in the order in which real nodes report
//! them.

use std::fmt;

use super::guards::{self, Guard, Voter};
use super::{
    Body, Bug, ConfigActivation, Content, Entry, LOG_MAX, Message, Raft, Role, Server,
    SnapshotMeta, State, Voters,
};
use crate::path_drawing::DrawnAction;
use crate::protocol_model::{add_message, distinct_messages, remove_message};
use schism_history::id::NodeId;
use schism_reference::fact;
use schism_reference::fact::{Fact, NodeSet};
use schism_reference::internal::entry_content as content;
use schism_reference::internal::request as client;

/// A step of the model. Nodes are numbered from 0.
///
/// An implementation takes such a step in response to an event: a timer, a message, a client or an
/// administrator. One event may take several steps (a node learns of a commit and compacts its
/// log), in the order of the facts that it reports. No step needs more than one event.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Action {
    /// A node hears from no leader and becomes a candidate for the next term.
    Timeout(u8),
    /// A candidate asks another node for its vote.
    RequestVote(u8, u8),
    /// A client sends a write to a leader.
    Request(u8),
    /// A leader sends another node the next entry that it needs, or its snapshot if the log no
    /// longer has the entry. If there is no new entry, it sends only the commit index.
    Replicate(u8, u8),
    /// A message arrives.
    Deliver(Message),
    /// A message is lost.
    Lose(Message),
    /// A node crashes and restarts with what is durable.
    Restart(u8),
    /// A node takes a snapshot up to an index that it has applied, and removes these entries from
    /// its log.
    Compact(u8, u8),
    /// A leader starts to change the voters to this set of nodes. More than one voter changes
    /// through a joint configuration.
    ChangeVoters(u8, u8),
    /// A leader ends a joint configuration that is committed.
    LeaveJoint(u8),
}

impl Raft {
    /// Adds all steps that are possible within the bounds, in a fixed order.
    pub(super) fn add_possible_actions(&self, state: &State, actions: &mut Vec<Action>) {
        if state.broken_clause.is_some() {
            return;
        }
        let bounds = &self.bounds;
        let room = state.network.len() < bounds.messages as usize;
        let requested = state.checker_state.request_count() < bounds.requests && state.has_room();
        for (node, server) in (0_u8..).zip(state.servers.iter()) {
            let voters = self.voters(server).all();
            let others =
                (0..bounds.nodes).filter(|other| *other != node && voters >> other & 1 == 1);
            if server.term < bounds.terms && self.may_campaign(node, server) {
                actions.push(Action::Timeout(node));
            }
            if server.role == Role::Candidate && room {
                let silent = others.clone().filter(|other| server.votes >> other & 1 == 0);
                actions.extend(silent.map(|other| Action::RequestVote(node, other)));
            }
            if guards::require_leader(server.role).is_ok() {
                if requested {
                    actions.push(Action::Request(node));
                }
                if room {
                    actions.extend(others.map(|other| Action::Replicate(node, other)));
                }
                self.add_configuration_changes(state, node, actions);
            }
            if state.event_counts.restarts < bounds.restarts {
                actions.push(Action::Restart(node));
            }
            if state.event_counts.snapshots < bounds.snapshots {
                let applied = server.snapshot.index + 1..=server.commit;
                actions.extend(applied.map(|index| Action::Compact(node, index)));
            }
        }
        for message in distinct_messages(&state.network) {
            actions.extend([Action::Deliver(*message), Action::Lose(*message)]);
        }
    }

    /// Whether a node that hears from no leader may become a candidate. A node that is no longer a
    /// voter may be needed until its removal is committed (Ongaro's thesis, section 4.2.2); it does
    /// not count its own vote then.
    fn may_campaign(&self, node: u8, server: &Server) -> bool {
        let (config_index, voters) = self.voters_with_index(server);
        guards::can_campaign(server.role).is_ok()
            && (voters.contains(node) || config_index > server.commit)
    }

    /// Adds the configuration changes that a leader may start, or the end of a joint configuration.
    fn add_configuration_changes(&self, state: &State, node: u8, actions: &mut Vec<Action>) {
        let (bounds, event_counts, server) =
            (&self.bounds, &state.event_counts, &state.servers[node as usize]);
        let (one, more) =
            (event_counts.changes < bounds.changes, event_counts.joint < bounds.joint);
        if bounds.changes == 0 && bounds.joint == 0 || !state.has_room() {
            return;
        }
        let (config_index, voters) = server.voters_at(server.last_index());
        if config_index > server.commit {
            return;
        }
        if voters.is_joint() {
            actions.push(Action::LeaveJoint(node));
            return;
        }
        // A leader must first commit an entry of its own term. Otherwise it could start a change
        // without knowing of an earlier one.
        let knows = server.term_at(server.commit) == server.term;
        if !knows && self.bug != Some(Bug::TwoChanges) {
            return;
        }
        let others =
            (1..1_u8 << bounds.nodes).filter(|to| match (to ^ voters.current).count_ones() {
                0 => false,
                1 => one,
                _ => more,
            });
        actions.extend(others.map(|to| Action::ChangeVoters(node, to)));
    }
}

/// A step in progress.
pub(super) struct StepExecution<'a> {
    raft: &'a Raft,
    pub(super) state: State,
    /// The node that acts. `facts` are what it reports.
    pub(super) actor: u8,
    pub(super) facts: Vec<Fact>,
}

impl<'a> StepExecution<'a> {
    /// Takes the step, which must be possible.
    pub(super) fn execute(raft: &'a Raft, state: &State, action: Action) -> StepExecution<'a> {
        let mut execution = StepExecution { raft, state: *state, actor: 0, facts: Vec::new() };
        match action {
            Action::Timeout(node) => execution.with_actor(node).start_election(),
            Action::RequestVote(node, other) => execution.with_actor(node).request_vote(other),
            Action::Request(node) => execution.with_actor(node).append_request(),
            Action::Replicate(node, other) => execution.with_actor(node).replicate(other),
            Action::Deliver(message) => {
                remove_message(&mut execution.state.network, message);
                execution.with_actor(message.to).handle_message(message);
            }
            Action::Lose(message) => remove_message(&mut execution.state.network, message),
            Action::Restart(node) => execution.with_actor(node).restart(),
            Action::Compact(node, index) => execution.with_actor(node).compact_log(index),
            Action::ChangeVoters(node, to) => execution.with_actor(node).change_voters(to),
            Action::LeaveJoint(node) => execution.with_actor(node).leave_joint(),
        }
        execution
    }

    fn with_actor(&mut self, node: u8) -> &mut Self {
        self.actor = node;
        self
    }

    fn me(&mut self) -> &mut Server {
        &mut self.state.servers[self.actor as usize]
    }

    fn send(&mut self, to: u8, body: Body) {
        let (from, term) = (self.actor, self.me().term);
        add_message(&mut self.state.network, Message { from, to, term, body });
    }

    fn has_bug(&self, bug: Bug) -> bool {
        self.raft.bug == Some(bug)
    }

    fn handle_message(&mut self, message: Message) {
        let Message { from, term, body, .. } = message;
        let me = self.me();
        let newer = term > me.term;
        if newer {
            (me.term, me.vote) = (term, 0);
            me.become_follower();
        }
        let current = term == me.term;
        if let Body::Vote { last_term, last } = body {
            return self.handle_vote_request(from, term, newer, (last_term, last));
        }
        if newer {
            self.report_term();
        }
        match body {
            Body::Append { prev, prev_term, entry, commit } if current => {
                self.handle_append(from, (prev, prev_term), entry, commit);
            }
            Body::Append { prev, .. } => self.send(from, Body::Refused { prev }),
            Body::Install(snapshot) if current => self.install_snapshot(from, snapshot),
            Body::Install(snapshot) => self.send(from, Body::Refused { prev: snapshot.index }),
            _ if current => self.handle_response(from, body),
            _ => {}
        }
    }

    fn handle_response(&mut self, from: u8, body: Body) {
        let ignores = self.has_bug(Bug::RefusalIgnored);
        let me = self.me();
        let other = from as usize;
        match body {
            Body::Voted { granted: true } if me.role == Role::Candidate => {
                me.votes |= 1 << from;
                self.become_leader_if_elected();
            }
            Body::Appended { upto } if me.role == Role::Leader => {
                me.matched[other] = me.matched[other].max(upto);
                me.next[other] = me.next[other].max(me.matched[other] + 1);
                self.commit_by_counting();
            }
            Body::Refused { .. } if ignores => {}
            Body::Refused { prev } if me.role == Role::Leader => {
                let lower = me.next[other].min(prev);
                me.next[other] = lower.max(me.matched[other] + 1);
            }
            _ => {}
        }
    }

    fn restart(&mut self) {
        self.state.event_counts.restarts += 1;
        let forgets = self.has_bug(Bug::VoteForgotten);
        let me = self.me();
        let Server { term, vote, log, snapshot, commit, .. } = *me;
        let vote = if forgets { 0 } else { vote };
        *me = Server { term, vote, log, snapshot, commit: snapshot.index, ..Server::default() };
        self.report_disk();
        self.report_term();
        if self.raft.rules.config_activation == ConfigActivation::OnApply {
            self.raise_commit_index(commit);
        }
        self.report_voters();
    }

    /// Reports what is on the node's disk, after a restart or after a snapshot was installed.
    fn report_disk(&mut self) {
        let Server { snapshot, log, .. } = *self.me();
        let log_last = u64::from(snapshot.index) + log.len() as u64;
        self.facts.push(Fact::Booted { applied: snapshot.index.into(), log_last });
        if snapshot.index > 0 {
            self.report_snapshot();
        }
        for (index, entry) in (u64::from(snapshot.index) + 1..).zip(log.iter()) {
            self.facts.push(Fact::Appended { index, entry: fact_entry(*entry) });
        }
    }

    fn report_snapshot(&mut self) {
        let snapshot = self.me().snapshot;
        // By Log Matching, index and term identify everything that was applied up to there.
        let digest = u64::from(snapshot.index) << 8 | u64::from(snapshot.term);
        let (index, term) = (snapshot.index.into(), snapshot.term.into());
        self.facts.push(Fact::Snapshot { index, term, digest });
    }

    fn report_term(&mut self) {
        let me = self.me();
        let (term, vote) = (me.term.into(), me.vote);
        let vote = (vote > 0).then_some(NodeId(vote.into()));
        self.facts.push(Fact::Term { term, vote });
    }
}

/// Elections: the steps of candidates and voters.
impl StepExecution<'_> {
    fn start_election(&mut self) {
        let node = self.actor;
        let me = self.me();
        me.become_follower();
        me.term += 1;
        (me.role, me.vote, me.votes) = (Role::Candidate, node + 1, 1 << node);
        self.report_term();
        self.become_leader_if_elected();
    }

    fn request_vote(&mut self, other: u8) {
        let me = self.me();
        let last = me.last_index();
        let last_term = me.term_at(last);
        self.send(other, Body::Vote { last_term, last });
    }

    fn handle_vote_request(&mut self, from: u8, term: u8, newer: bool, theirs: (u8, u8)) {
        let compares = !self.has_bug(Bug::LogNotCompared);
        let me = self.me();
        let voter = Voter {
            term: me.term.into(),
            can_choose: me.vote == 0 || me.vote == from + 1,
            role: me.role,
            last_entry: (me.term_at(me.last_index()).into(), me.last_index().into()),
        };
        let granted =
            match guards::can_vote(&voter, term.into(), (theirs.0.into(), theirs.1.into())) {
                Err(Guard::UpToDateLog) => !compares,
                allowed => allowed.is_ok(),
            };
        let current = term == me.term;
        let given = granted && me.vote == 0;
        if given {
            me.vote = from + 1;
        }
        if newer || given {
            self.report_term();
        }
        // A refusal in the candidate's own term would change nothing for it, so none is sent.
        if granted || !current {
            self.send(from, Body::Voted { granted });
        }
    }

    fn become_leader_if_elected(&mut self) {
        let raft = self.raft;
        let me = self.me();
        if guards::can_lead(me.role, NodeSet(me.votes.into()), &raft.voters(me).to_config())
            .is_err()
        {
            return;
        }
        (me.role, me.votes) = (Role::Leader, 0);
        let next = me.last_index() + 1;
        me.next[..raft.bounds.nodes as usize].fill(next);
        let term = me.term.into();
        self.facts.push(Fact::Elected { term });
        if raft.rules.empty_entry && self.state.has_room() {
            self.append_new_entry(Content::Empty);
            self.commit_by_counting();
        }
    }
}

/// Replication: how entries are appended, committed and replaced by snapshots.
impl StepExecution<'_> {
    /// A leader appends a new entry to its log.
    fn append_new_entry(&mut self, content: Content) {
        let me = self.me();
        let entry = Entry { term: me.term, content };
        me.log.push(entry);
        let index = me.last_index().into();
        self.facts.push(Fact::Appended { index, entry: fact_entry(entry) });
    }

    fn append_request(&mut self) {
        let number = self.state.checker_state.request_count() + 1;
        self.append_new_entry(Content::Request(number));
        if self.has_bug(Bug::AckedAlone) {
            self.facts.push(Fact::Acked { request: client(number), read: false });
        }
        self.commit_by_counting();
    }

    fn replicate(&mut self, other: u8) {
        let me = self.me();
        let prev = me.next[other as usize] - 1;
        if prev < me.snapshot.index {
            let snapshot = me.snapshot;
            return self.send(other, Body::Install(snapshot));
        }
        let entry = me.entry(prev + 1);
        let count = u64::from(entry.is_some());
        let commit = guards::committed_after_append(prev.into(), count, me.commit.into()) as u8;
        let prev_term = me.term_at(prev);
        self.send(other, Body::Append { prev, prev_term, entry, commit });
    }

    fn handle_append(
        &mut self,
        from: u8,
        (prev, prev_term): (u8, u8),
        entry: Option<Entry>,
        commit: u8,
    ) {
        let me = self.me();
        if me.role == Role::Candidate {
            me.become_follower();
        }
        // Entries in the snapshot are committed, so every leader's log has the same ones.
        let known = prev < me.snapshot.index;
        if !known && !me.holds(prev, prev_term) {
            return self.send(from, Body::Refused { prev });
        }
        if let Some(entry) = entry
            && !known
            && guards::must_write(me.entry(prev + 1).map(|own| own.term.into()), entry.term.into())
        {
            // Without a conflict nothing is removed: the message may be an old one that arrives
            // late.
            self.overwrite(prev, entry);
        }
        self.raise_commit_index(commit);
        self.send(from, Body::Appended { upto: prev + u8::from(entry.is_some()) });
    }

    /// Removes all entries after `prev` and writes this one there.
    fn overwrite(&mut self, prev: u8, entry: Entry) {
        let raft = self.raft;
        let me = self.me();
        let before = raft.voters_with_index(me).0;
        me.log.truncate((prev - me.snapshot.index) as usize);
        let back = before > prev;
        me.log.push(entry);
        self.facts.push(Fact::Appended { index: u64::from(prev) + 1, entry: fact_entry(entry) });
        let changes = matches!(entry.content, Content::Voters(_));
        if (back || changes) && raft.rules.config_activation == ConfigActivation::OnAppend {
            self.report_voters();
        }
    }

    /// Commits the highest index that a leader may commit by counting replicas.
    fn commit_by_counting(&mut self) {
        let (who, raft) = (self.actor, self.raft);
        let any_term = self.has_bug(Bug::OldTermCommitted);
        let me = *self.me();
        if me.role != Role::Leader {
            return;
        }
        for index in (me.commit + 1..=me.last_index()).rev() {
            let holds = |node: &u8| me.matched[*node as usize] >= index;
            let holders = (0..raft.bounds.nodes).filter(holds);
            let nodes = holders.fold(1_u8 << who, |nodes, node| nodes | 1 << node);
            let (of, config) = (me.term_at(index).into(), raft.voters(&me).to_config());
            let allowed =
                match guards::can_commit(me.term.into(), of, NodeSet(nodes.into()), &config) {
                    Err(Guard::OwnTermCommit) => any_term,
                    allowed => allowed.is_ok(),
                };
            if allowed {
                self.raise_commit_index(index);
                // If this activated a new configuration, its voters may allow a higher commit.
                return self.commit_by_counting();
            }
        }
    }

    /// Raises the commit index and applies the new entries. A leader also acknowledges them.
    fn raise_commit_index(&mut self, index: u8) {
        let raft = self.raft;
        let early = self.has_bug(Bug::AckedAlone);
        let me = self.me();
        let before = me.commit;
        if index <= before {
            return;
        }
        let config_index = raft.voters_with_index(me).0;
        me.commit = index;
        let me = *me;
        self.facts.push(Fact::Committed { index: index.into() });
        let applied = (before + 1..=index).map_while(|index| me.entry(index));
        for (index, entry) in (u64::from(before) + 1..).zip(applied.clone()) {
            let entry = fact_entry(entry);
            self.facts.push(Fact::Applied { index, entry, effective: true });
        }
        let mine = me.role == Role::Leader && !early;
        for entry in applied.filter(|entry| mine && entry.term == me.term) {
            if let Content::Request(number) = entry.content {
                self.facts.push(Fact::Acked { request: client(number), read: false });
            }
        }
        if raft.rules.config_activation == ConfigActivation::OnApply
            && raft.voters_with_index(&me).0 != config_index
        {
            self.report_voters();
        }
        self.step_down_if_removed();
    }

    fn compact_log(&mut self, index: u8) {
        self.state.event_counts.snapshots += 1;
        let me = self.me();
        let gone = (index - me.snapshot.index) as usize;
        me.snapshot = me.snapshot_at(index);
        me.log.drop_first(gone);
        self.report_snapshot();
    }

    /// A follower installs a leader's snapshot.
    fn install_snapshot(&mut self, from: u8, snapshot: SnapshotMeta) {
        let keeps = self.has_bug(Bug::SuffixKept);
        let me = self.me();
        if me.role == Role::Candidate {
            me.become_follower();
        }
        if snapshot.index <= me.commit {
            let upto = me.commit;
            return self.send(from, Body::Appended { upto });
        }
        if me.holds(snapshot.index, snapshot.term) {
            // The log already has this entry and may have later ones.
            self.raise_commit_index(snapshot.index);
            return self.send(from, Body::Appended { upto: snapshot.index });
        }
        let above = (snapshot.index - me.snapshot.index) as usize;
        let gone = if keeps { above.min(me.log.len()) } else { me.log.len() };
        me.log.drop_first(gone);
        (me.snapshot, me.commit) = (snapshot, snapshot.index);
        self.report_disk();
        self.report_term();
        self.report_voters();
        self.send(from, Body::Appended { upto: snapshot.index });
    }
}

impl Raft {
    /// The configuration that a node uses.
    #[inline]
    pub(in crate::raft) fn voters(&self, server: &Server) -> Voters {
        self.voters_with_index(server).1
    }

    /// The configuration that a node uses, with the index of its entry.
    #[inline]
    pub(in crate::raft) fn voters_with_index(&self, server: &Server) -> (u8, Voters) {
        if !self.allows_voter_changes() {
            return (0, server.snapshot.voters);
        }
        server.voters_at(match self.rules.config_activation {
            ConfigActivation::OnAppend => server.last_index(),
            ConfigActivation::OnApply => server.commit,
        })
    }

    /// Whether the bounds allow changes of the voters. Nodes report their configurations only then.
    #[inline]
    pub(in crate::raft) fn allows_voter_changes(&self) -> bool {
        self.bounds.changes > 0 || self.bounds.joint > 0
    }
}

/// Changes of the voters. When a node starts to use a new configuration depends on
/// [`Rules`](super::Rules).
impl StepExecution<'_> {
    /// A leader starts to change the voters to the set `to`.
    fn change_voters(&mut self, to: u8) {
        let me = self.me();
        let before = me.voters_at(me.last_index()).1.current;
        if (before ^ to).count_ones() == 1 {
            self.state.event_counts.changes += 1;
            self.append_configuration(Voters::simple(to));
        } else {
            self.state.event_counts.joint += 1;
            self.append_configuration(Voters { current: to, outgoing: before });
        }
    }

    fn leave_joint(&mut self) {
        let me = self.me();
        let joint = me.voters_at(me.last_index()).1;
        self.append_configuration(Voters::simple(joint.current));
    }

    fn append_configuration(&mut self, voters: Voters) {
        self.append_new_entry(Content::Voters(voters));
        if self.raft.rules.config_activation == ConfigActivation::OnAppend {
            self.report_voters();
        }
        self.commit_by_counting();
    }

    /// A leader that is no longer a voter steps down as soon as that configuration is committed
    /// (Ongaro's thesis, section 4.2.2).
    fn step_down_if_removed(&mut self) {
        let (node, raft) = (self.actor, self.raft);
        let me = self.me();
        let (config_index, voters) = raft.voters_with_index(me);
        if me.role == Role::Leader && config_index <= me.commit && !voters.contains(node) {
            me.become_follower();
        }
    }

    fn report_voters(&mut self) {
        if self.raft.allows_voter_changes() {
            let raft = self.raft;
            let (index, voters) = raft.voters_with_index(self.me());
            self.facts.push(Fact::Configured { index: index.into(), config: voters.to_config() });
        }
    }
}

impl Server {
    fn become_follower(&mut self) {
        (self.role, self.votes) = (Role::Follower, 0);
        self.next = [0; super::NODES_MAX];
        self.matched = [0; super::NODES_MAX];
    }

    /// The node's snapshot up to this index.
    fn snapshot_at(&self, index: u8) -> SnapshotMeta {
        SnapshotMeta { index, term: self.term_at(index), voters: self.voters_at(index).1 }
    }
}

impl State {
    /// Whether one more entry can be created.
    #[inline]
    pub(super) fn has_room(&self) -> bool {
        self.checker_state.entries() < LOG_MAX
    }
}

/// Converts an entry to its form in facts.
fn fact_entry(entry: Entry) -> fact::Entry {
    let (digest, request) = match entry.content {
        Content::Empty => (0, None),
        Content::Request(number) => (number.into(), Some(client(number))),
        Content::Voters(voters) => {
            (content::of_voters(voters.current, voters.outgoing).into(), None)
        }
    };
    fact::Entry { term: entry.term.into(), digest, request }
}

impl Action {
    /// For the drawing: the node that acts, and the message that arrives or is lost.
    pub(super) fn for_drawing(self) -> DrawnAction<Message> {
        match self {
            Action::Deliver(message) => (Some(message.to), Some((message, false))),
            Action::Lose(message) => (None, Some((message, true))),
            Action::Timeout(node)
            | Action::RequestVote(node, _)
            | Action::Request(node)
            | Action::Replicate(node, _)
            | Action::Restart(node)
            | Action::Compact(node, _)
            | Action::ChangeVoters(node, _)
            | Action::LeaveJoint(node) => (Some(node), None),
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Action::Timeout(node) => write!(f, "n{} times out", node + 1),
            Action::RequestVote(node, other) => {
                write!(f, "n{} asks n{} for its vote", node + 1, other + 1)
            }
            Action::Request(node) => write!(f, "a client asks n{}", node + 1),
            Action::Replicate(node, other) => {
                write!(f, "n{} sends n{} of its log", node + 1, other + 1)
            }
            Action::Deliver(message) => write!(f, "{message:?}: arrives"),
            Action::Lose(message) => write!(f, "{message:?}: is lost"),
            Action::Restart(node) => write!(f, "n{} crashes and restarts", node + 1),
            Action::Compact(node, index) => write!(f, "n{} compacts up to {index}", node + 1),
            Action::ChangeVoters(node, to) => {
                write!(f, "n{} starts to change the voters to {:?}", node + 1, Voters::simple(*to))
            }
            Action::LeaveJoint(node) => write!(f, "n{} leaves the joint configuration", node + 1),
        }
    }
}

impl fmt::Debug for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
