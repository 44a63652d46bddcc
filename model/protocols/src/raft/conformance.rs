//! Checks that a real run follows Raft. Takes the facts of all nodes in the order of the run,
//! including every message that is sent and handled. Each fact is accepted, or refused with the
//! [`Guard`] that it violates.
//!
//! Facts name the node, the message and its content. So each node can be followed on its own, with
//! the states that it may be in ([`PossibleState`]) and the messages that were ever sent. A lost
//! message is one that no node handles, and a duplicate is handled twice, so neither needs a guess.
//! If a node may react to a message in several ways (it may ignore a request for a vote), all
//! resulting states are kept until a later fact decides.

use std::collections::BTreeMap;

use crate::raft::Role;
use crate::raft::guards::{self, Guard, GuardResult};
use schism_history::id::NodeId;
use schism_reference::fact::{Config, Entry, Fact, FactRecord, NodeSet, ProtocolMessage};

mod possible_state;
mod refusal;
#[cfg(test)]
mod tests;

pub use possible_state::PossibleState;
pub use refusal::{ConformanceRefusal, ModelStep, ReportedState};

/// Maximum number of nodes: sets of nodes have 64 bits.
pub const NODES_MAX: u32 = 64;
/// Maximum number of states that a node may be in. The check gives up if there are more.
pub const POSSIBLE_STATES_MAX: usize = 64;

/// A run that is being checked.
#[derive(Debug)]
pub struct Conformance {
    members: Vec<NodeCheck>,
    leader_logs: LeaderLogs,
    /// The messages sent on each link, newest last. The index of a link is `sender * nodes +
    /// receiver`.
    sent: Vec<Vec<(u64, ProtocolMessage)>>,
    accepted: usize,
}

/// The leader of each term, and its log in that term, which only grows.
type LeaderLogs = BTreeMap<u64, (NodeId, Vec<Entry>)>;

/// The facts that a node has reported, and the states of the model that it may be in.
#[derive(Debug)]
struct NodeCheck {
    node: NodeId,
    incarnation: u32,
    /// The facts that a starting node has reported about its disk so far. `None` after the start.
    boot: Option<DiskReport>,
    reported: ReportedState,
    config: Config,
    possible_states: Vec<PossibleState>,
}

/// Why a run could not be followed to its end.
#[derive(Debug)]
pub enum ConformanceFailure {
    /// No step of the model matches the fact.
    Refused(Box<ConformanceRefusal>),
    /// The node may be in more than [`POSSIBLE_STATES_MAX`] states.
    TooManyStates(NodeId),
}

/// The context of a step, apart from the state that takes it.
struct StepContext<'a> {
    node: NodeId,
    nodes: usize,
    reported: &'a ReportedState,
    config: &'a Config,
    leader_logs: &'a mut LeaderLogs,
    /// Other states that the node may be in after this fact.
    alternatives: &'a mut Vec<PossibleState>,
}

impl StepContext<'_> {
    /// Whether the node alone is a majority.
    fn is_alone(&self) -> bool {
        let me: NodeSet = [self.node].into_iter().collect();
        guards::is_quorum(me, self.config)
    }
}

impl Conformance {
    /// A cluster of `nodes` nodes, at most 64, before anything happened. All of them vote.
    #[must_use]
    pub fn new(nodes: u32) -> Conformance {
        let voters = (1..=nodes).map(NodeId).collect();
        let config = Config { voters, ..Config::default() };
        let member = |node| NodeCheck {
            node,
            incarnation: 0,
            boot: None,
            reported: ReportedState::default(),
            config,
            possible_states: vec![PossibleState::default()],
        };
        Conformance {
            members: (1..=nodes).map(NodeId).map(member).collect(),
            leader_logs: LeaderLogs::new(),
            sent: vec![Vec::new(); (nodes * nodes) as usize],
            accepted: 0,
        }
    }

    /// Number of accepted facts.
    #[must_use]
    pub const fn accepted(&self) -> usize {
        self.accepted
    }

    /// The states of the model that a node may be in.
    #[must_use]
    pub fn possible_states(&self, node: NodeId) -> &[PossibleState] {
        &self.members[node.index()].possible_states
    }

    /// All nodes.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.members.iter().map(|member| member.node)
    }

    /// Whether a node is leader, or has enough votes but has not reported its election yet.
    #[must_use]
    pub fn may_lead(&self, node: NodeId) -> bool {
        let member = &self.members[node.index()];
        member.possible_states.first().is_some_and(|state| {
            state.role == Role::Leader
                || guards::can_lead(state.role, state.votes, &member.config).is_ok()
        })
    }

    /// The highest index that a node may know to be committed, reported or not.
    #[must_use]
    pub fn known_commit(&self, node: NodeId) -> u64 {
        let member = &self.members[node.index()];
        member.possible_states.first().map_or(0, |state| state.known_commit(node, &member.config))
    }

    /// Checks the next fact of the run.
    ///
    /// # Errors
    /// Fails if no step of the model matches the fact, or if the node may be in too many states.
    pub fn check_fact(&mut self, record: &FactRecord) -> Result<(), ConformanceFailure> {
        let nodes = self.members.len();
        let known = |node: NodeId| (1..=nodes).contains(&(node.0 as usize));
        if known(record.node) {
            match record.fact {
                // These are no steps of a node in Raft.
                Fact::Acked { .. }
                | Fact::Program { .. }
                | Fact::Custom { .. }
                | Fact::VoteGranted { .. }
                | Fact::Truncated { .. }
                | Fact::Matched { .. }
                | Fact::ChangeProposed { .. }
                | Fact::FixedMembers => {}
                // Messages to unknown nodes make no difference here, and unknown nodes send none.
                Fact::Sent { to, .. } if !known(to) => {}
                Fact::Handled { from, .. } if !known(from) => {
                    return Err(self.refused(record, Guard::MessageWasSent));
                }
                Fact::Handled { from, term, message } => {
                    let link = &self.sent[from.index() * nodes + record.node.index()];
                    if !link.iter().rev().any(|sent| *sent == (term, message)) {
                        return Err(self.refused(record, Guard::MessageWasSent));
                    }
                    self.check_node_fact(record)?;
                }
                Fact::Sent { to, term, message } => {
                    self.check_node_fact(record)?;
                    let link = &mut self.sent[record.node.index() * nodes + to.index()];
                    if link.last() != Some(&(term, message)) {
                        link.push((term, message));
                    }
                }
                _ => self.check_node_fact(record)?,
            }
        }
        self.accepted += 1;
        Ok(())
    }

    fn check_node_fact(&mut self, record: &FactRecord) -> Result<(), ConformanceFailure> {
        let nodes = self.members.len();
        let member = &mut self.members[record.node.index()];
        match member.check_fact(record, nodes, &mut self.leader_logs) {
            Err(guard) => Err(self.refused(record, guard)),
            Ok(())
                if self.members[record.node.index()].possible_states.len()
                    > POSSIBLE_STATES_MAX =>
            {
                Err(ConformanceFailure::TooManyStates(record.node))
            }
            Ok(()) => Ok(()),
        }
    }

    fn refused(&self, record: &FactRecord, guard: Guard) -> ConformanceFailure {
        let member = &self.members[record.node.index()];
        ConformanceFailure::Refused(Box::new(ConformanceRefusal::new(
            member,
            record,
            guard,
            self.accepted,
        )))
    }
}

impl NodeCheck {
    fn check_fact(
        &mut self,
        record: &FactRecord,
        nodes: usize,
        leader_logs: &mut LeaderLogs,
    ) -> GuardResult {
        if self.handle_start(record)? {
            return Ok(());
        }
        let mut alternatives = Vec::new();
        let mut first_result = Ok(());
        let mut states = std::mem::take(&mut self.possible_states);
        let mut kept = 0;
        let installed = match record.fact {
            Fact::Booted { log_last, .. } => {
                states.iter().find_map(|state| state.log_after_snapshot(log_last))
            }
            _ => None,
        };
        for place in 0..states.len() {
            let context = StepContext {
                node: self.node,
                nodes,
                reported: &self.reported,
                config: &self.config,
                leader_logs,
                alternatives: &mut alternatives,
            };
            match states[place].apply_fact(&record.fact, context) {
                Ok(()) => {
                    states.swap(kept, place);
                    kept += 1;
                }
                Err(guard) if place == 0 => first_result = Err(guard),
                Err(_) => {}
            }
        }
        if kept == 0 && alternatives.is_empty() {
            self.possible_states = states;
            return first_result;
        }
        if let Fact::Booted { applied, log_last } = record.fact {
            // A snapshot has replaced the log.
            (self.reported.applied, self.reported.log) = (applied, installed.unwrap_or_default());
            debug_assert_eq!(self.reported.last(), log_last);
        }
        states.truncate(kept);
        states.append(&mut alternatives);
        if states.len() > 1 {
            distinct(&mut states);
        }
        self.possible_states = states;
        self.reported.record(&record.fact);
        if let Fact::Configured { config, .. } = record.fact {
            self.config = config;
        }
        Ok(())
    }
}

/// Removes duplicate states.
fn distinct(states: &mut Vec<PossibleState>) {
    let mut place = 1;
    while place < states.len() {
        let (before, rest) = states.split_at(place);
        if before.contains(&rest[0]) {
            states.swap_remove(place);
        } else {
            place += 1;
        }
    }
}

/// The facts that a starting node has reported about its disk so far.
#[derive(Debug, Default)]
struct DiskReport {
    applied: u64,
    last: u64,
    log: Vec<Entry>,
    /// The index before the first entry of `log`.
    base: Option<u64>,
    /// The index and the term of the last entry in its snapshot.
    snapshot: Option<(u64, u64)>,
    term: (u64, Option<NodeId>),
}

impl NodeCheck {
    /// Handles what a node reports while it starts. Returns `false` if the fact must still be
    /// handled like any other.
    fn handle_start(&mut self, record: &FactRecord) -> Result<bool, Guard> {
        if let Fact::Booted { applied, log_last } = record.fact
            && (record.incarnation != self.incarnation
                || record.incarnation == 0 && self.reported.is_new())
        {
            self.incarnation = record.incarnation;
            self.reported.up = true;
            self.boot = Some(DiskReport { applied, last: log_last, ..DiskReport::default() });
            return Ok(true);
        }
        let Some(boot) = &mut self.boot else { return Ok(false) };
        match record.fact {
            Fact::Snapshot { index, term, .. } => {
                boot.snapshot = (term != Entry::UNKNOWN).then_some((index, term));
                return Ok(true);
            }
            Fact::Appended { index, entry } => {
                boot.base.get_or_insert(index.saturating_sub(1));
                boot.log.push(entry);
                return Ok(true);
            }
            Fact::Term { term, vote } => {
                boot.term = (term, vote);
                self.finish_start()?;
                return Ok(true);
            }
            _ => {}
        }
        self.finish_start()?;
        Ok(false)
    }

    /// Called when the node has reported its whole disk. Keeps only the states that can have left
    /// such a disk.
    fn finish_start(&mut self) -> GuardResult {
        let Some(boot) = self.boot.take() else { return Ok(()) };
        let base = boot.base.unwrap_or(boot.last);
        let mut states: Vec<PossibleState> = Vec::new();
        for state in &self.possible_states {
            let log = state.log_after_restart(&self.reported.log, |log| {
                // A snapshot may have replaced another log of the same length.
                let has_snapshot = boot.snapshot.is_none_or(|(index, term)| {
                    log.get((index as usize).wrapping_sub(1)).is_none_or(|last| last.term == term)
                });
                has_snapshot
                    && log.len() as u64 == boot.last
                    && log.get(base as usize..) == Some(&boot.log[..])
            });
            let Some(log) = log else { continue };
            let (term, vote) = boot.term;
            // If the node's term was not durable, it may still know the term from a durable entry,
            // without its vote.
            let by_entry = |(of, _): &(u64, _)| {
                *of == term && vote.is_none() && log.last().is_some_and(|last| last.term == term)
            };
            if boot.term == (self.reported.term, self.reported.vote)
                || state.pending_terms.contains(&boot.term)
                || state.pending_terms.iter().any(by_entry)
            {
                let commit = state.known_commit(self.node, &self.config).min(log.len() as u64);
                let state = PossibleState { term, vote, commit, log, ..PossibleState::default() };
                if !states.contains(&state) {
                    states.push(state);
                }
            }
        }
        let found = states.first().ok_or(Guard::DurableAfterRestart)?;
        let (term, vote) = boot.term;
        self.reported = ReportedState {
            up: true,
            term,
            vote,
            elected_term: None,
            log: found.log.clone(),
            commit: 0,
            applied: boot.applied,
        };
        self.possible_states = states;
        Ok(())
    }
}
