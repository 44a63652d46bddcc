//! Measures how much of the Raft model real runs cover.
//!
//! Two clusters are rarely in the same state, so single nodes are compared. A [`RelativeState`] is
//! a node's role, and how its term, vote, log and commit index compare with those of the other
//! nodes. There are few of these, so a search within small bounds finds all of them. A step from
//! one to another is an [`Edge`].

use std::collections::BTreeSet;
use std::hash::{Hash, Hasher};

use stateright::Model;

use crate::raft::conformance::{Conformance, NODES_MAX};
use crate::raft::{Action, Body, Bounds, Message, Raft, Role, State};
use crate::symmetry::RenameNodes;
use schism::internal::CoverageModel;
use schism_history::id::NodeId;
use schism_history::internal::hasher::StableHasher;
use schism_reference::fact::{Fact, FactRecord, ProtocolMessage};
use schism_report::explain::{format_number, join_lines};

mod covering_paths;
#[cfg(test)]
mod tests;

pub use covering_paths::{CoveringPaths, PathStep};

/// The state of a node in relation to the others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct RelativeState(u16);

/// The values of a node that [`RelativeState::compare`] compares.
#[derive(Clone, Copy, Debug)]
struct NodeSummary {
    term: u64,
    role: Role,
    /// 0 for no vote, 1 for itself, 2 for another node.
    vote: u16,
    /// The term and index of its last entry.
    end: (u64, u64),
    commit: u64,
}

impl RelativeState {
    /// Compares a node with all nodes.
    fn compare(me: &NodeSummary, all: impl Iterator<Item = NodeSummary>) -> RelativeState {
        let (mut newest, mut best, mut most) = (me.term, me.end, me.commit);
        for other in all {
            newest = newest.max(other.term);
            best = best.max(other.end);
            most = most.max(other.commit);
        }
        let role = match me.role {
            Role::Follower => 0,
            Role::Candidate => 1,
            Role::Leader => 2,
        };
        let above = me.end.1.saturating_sub(me.commit).min(2) as u16;
        let of_its_term = me.end.1 > 0 && me.end.0 == me.term;
        let flags = [me.term == newest, me.end == best, me.commit == most, of_its_term];
        let flags = flags.into_iter().fold(0, |bits, flag| bits << 1 | u16::from(flag));
        RelativeState(((role * 3 + me.vote) * 3 + above) << 4 | flags)
    }
}

/// The kind of event that makes a node take a step.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum StepCause {
    /// It hears from no leader and becomes a candidate.
    Campaign,
    /// It receives a request for its vote.
    VoteRequest,
    /// It receives the answer to a request for a vote.
    VoteReply,
    /// As leader it appends a new entry.
    NewEntry,
    /// It receives a leader's entries or heartbeat.
    Append,
    /// It receives a follower's answer.
    Answer,
    /// It receives a leader's snapshot.
    Snapshot,
    /// It restarts.
    Restart,
}

impl StepCause {
    /// All causes, in the order of the coverage table.
    pub const ALL: [StepCause; 8] = [
        StepCause::Campaign,
        StepCause::VoteRequest,
        StepCause::VoteReply,
        StepCause::NewEntry,
        StepCause::Append,
        StepCause::Answer,
        StepCause::Snapshot,
        StepCause::Restart,
    ];

    /// A short text for the coverage table.
    #[must_use]
    pub const fn description(self) -> &'static str {
        match self {
            StepCause::Campaign => "becomes candidate",
            StepCause::VoteRequest => "gets a vote request",
            StepCause::VoteReply => "gets a vote response",
            StepCause::NewEntry => "appends an entry",
            StepCause::Append => "hears from a leader",
            StepCause::Answer => "hears from a follower",
            StepCause::Snapshot => "gets a snapshot",
            StepCause::Restart => "restarts",
        }
    }
}

/// A step of a node: its cause, and the node's state before and after.
pub type Edge = (StepCause, RelativeState, RelativeState);

/// A set of covered edges.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Coverage {
    edges: BTreeSet<Edge>,
}

/// A row of the coverage table.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CoverageRow {
    /// The cause of the steps in this row; `None` for the total.
    pub cause: Option<StepCause>,
    /// Number of covered states, and number of reachable ones.
    pub states: (usize, usize),
    /// Number of covered edges, and number of reachable ones.
    pub edges: (usize, usize),
    /// Number of covered edges that the search did not reach within its bounds.
    pub outside_search: usize,
}

impl Coverage {
    /// The edges as numbers, for code that knows no protocol.
    #[must_use]
    pub fn numbers(&self) -> BTreeSet<u64> {
        let number = |(cause, from, to): &Edge| {
            (*cause as u64) << 32 | u64::from(from.0) << 16 | u64::from(to.0)
        };
        self.edges.iter().map(number).collect()
    }

    /// Inverse of [`Coverage::numbers`]. Ignores numbers that are no edges.
    #[must_use]
    pub fn from_numbers(numbers: &BTreeSet<u64>) -> Coverage {
        let edge = |number: &u64| {
            let cause = *StepCause::ALL.get((number >> 32) as usize)?;
            Some((cause, RelativeState((number >> 16) as u16), RelativeState(*number as u16)))
        };
        Coverage { edges: numbers.iter().filter_map(edge).collect() }
    }

    /// Adds the edges of another coverage.
    pub fn add(&mut self, other: &Coverage) {
        self.edges.extend(other.edges.iter().copied());
    }

    /// Whether an edge is covered.
    #[must_use]
    pub fn contains(&self, edge: &Edge) -> bool {
        self.edges.contains(edge)
    }

    /// Number of edges that both cover.
    #[must_use]
    pub fn common_edges(&self, other: &Coverage) -> usize {
        self.edges.intersection(&other.edges).count()
    }

    /// All covered edges, sorted.
    pub fn edges(&self) -> impl Iterator<Item = &Edge> {
        self.edges.iter()
    }

    /// Compares this coverage with everything reachable: a row for each cause, then the total.
    #[must_use]
    pub fn table(&self, reachable: &Coverage) -> Vec<CoverageRow> {
        let causes = StepCause::ALL.into_iter().map(Some).chain([None]);
        causes.map(|cause| self.row(reachable, cause)).collect()
    }

    fn row(&self, reachable: &Coverage, cause: Option<StepCause>) -> CoverageRow {
        let has_cause = |edge: &&Edge| cause.is_none_or(|cause| edge.0 == cause);
        let stands = |coverage: &Coverage| -> BTreeSet<RelativeState> {
            let edges = coverage.edges.iter().filter(has_cause);
            // For one cause, count the states before the step. For the total, also count those
            // after it.
            let both =
                edges.flat_map(|(_, from, to)| [Some(*from), cause.is_none().then_some(*to)]);
            both.flatten().collect()
        };
        let (mine, all) = (stands(self), stands(reachable));
        let covered = self.edges.intersection(&reachable.edges).filter(has_cause).count();
        CoverageRow {
            cause,
            states: (mine.intersection(&all).count(), all.len()),
            edges: (covered, reachable.edges.iter().filter(has_cause).count()),
            outside_search: self.edges.difference(&reachable.edges).filter(has_cause).count(),
        }
    }
}

impl Coverage {
    /// The bounds of the coverage table: three nodes that always vote.
    pub const BOUNDS: Bounds =
        Bounds { terms: 3, requests: 2, messages: 1, restarts: 1, ..Bounds::PLAIN };

    /// Two terms and one log compaction, so that snapshots are sent.
    pub const SNAPSHOTS: Bounds = Bounds { terms: 2, snapshots: 1, ..Coverage::BOUNDS };

    /// Two terms and one change of a single voter.
    pub const CHANGES: Bounds = Bounds { terms: 2, requests: 1, changes: 1, ..Coverage::BOUNDS };

    /// Two terms and one change through a joint configuration.
    pub const JOINT: Bounds = Bounds { terms: 2, requests: 1, joint: 1, ..Coverage::BOUNDS };

    /// All edges that the model reaches within its bounds. Edges don't depend on the names of
    /// nodes, so only one representative of all renamed states is visited.
    #[must_use]
    pub fn reachable(raft: &Raft) -> Coverage {
        let mut coverage = Coverage::default();
        let mut seen = BTreeSet::new();
        let mut frontier: Vec<State> = raft.init_states();
        let mut actions = Vec::new();
        while let Some(state) = frontier.pop() {
            raft.actions(&state, &mut actions);
            for action in actions.drain(..) {
                let Some(next) = raft.next_state(&state, action) else { continue };
                coverage.edges.extend(model_edge(&state, action, &next));
                let next = next.representative();
                if seen.insert(digest(&next)) {
                    frontier.push(next);
                }
            }
        }
        coverage
    }
}

/// The edge that a step takes, or `None` if steps of this kind are not counted.
fn model_edge(state: &State, action: Action, next: &State) -> Option<Edge> {
    let (node, cause) = action_cause(action)?;
    Some((cause, model_relative_state(state, node), model_relative_state(next, node)))
}

fn model_relative_state(state: &State, node: u8) -> RelativeState {
    let summary = |place: usize| {
        let me = &state.servers[place];
        NodeSummary {
            term: me.term.into(),
            role: me.role,
            vote: me.vote_kind(place).into(),
            end: (me.term_at(me.last_index()).into(), me.last_index().into()),
            commit: me.commit.into(),
        }
    };
    RelativeState::compare(&summary(node.into()), (0..state.servers.len()).map(summary))
}

/// The node that acts, and the kind of step. Sending and losing messages, log compactions and
/// configuration changes are not counted.
fn action_cause(action: Action) -> Option<(u8, StepCause)> {
    Some(match action {
        Action::Timeout(node) => (node, StepCause::Campaign),
        Action::Request(node) => (node, StepCause::NewEntry),
        Action::Restart(node) => (node, StepCause::Restart),
        Action::Deliver(Message { to, body, .. }) => {
            let cause = match body {
                Body::Vote { .. } => StepCause::VoteRequest,
                Body::Voted { .. } => StepCause::VoteReply,
                Body::Append { .. } => StepCause::Append,
                Body::Appended { .. } | Body::Refused { .. } => StepCause::Answer,
                Body::Install(_) => StepCause::Snapshot,
            };
            (to, cause)
        }
        _ => return None,
    })
}

impl Coverage {
    /// Adds the edges of a run. Does nothing if the cluster is too large to be checked.
    pub fn add_run(&mut self, nodes: u32, facts: &[FactRecord]) {
        for_each_edge(nodes, facts, |edge, _| {
            self.edges.insert(edge);
        });
    }
}

/// Raft as the model that runs are measured against: `check(...).covers(RaftCoverage)`.
#[derive(Clone, Copy, Default, Debug)]
pub struct RaftCoverage;

impl CoverageModel for RaftCoverage {
    fn transitions(&self, nodes: u32, facts: &[FactRecord]) -> BTreeSet<u64> {
        let mut covered = Coverage::default();
        covered.add_run(nodes, facts);
        covered.numbers()
    }

    fn features(&self, nodes: u32, facts: &[FactRecord]) -> Vec<u64> {
        coverage_digests(nodes, facts)
    }
}

/// Sorted digests of what a run covered: every edge, and the states of all nodes after each kind of
/// step, regardless of their names.
#[must_use]
pub fn coverage_digests(nodes: u32, facts: &[FactRecord]) -> Vec<u64> {
    let mut digests = Vec::new();
    let mut all: Vec<RelativeState> = Vec::new();
    for_each_edge(nodes, facts, |edge, run| {
        all.clear();
        all.extend(run.nodes().map(|node| relative_state_in_run(run, node)));
        all.sort_unstable();
        digests.extend([digest(&edge), digest(&(edge.0, &all))]);
    });
    digests.sort_unstable();
    digests.dedup();
    digests
}

fn digest(what: &impl Hash) -> u64 {
    let mut hasher = StableHasher::default();
    what.hash(&mut hasher);
    hasher.finish()
}

/// Follows a run and calls `see` for each edge, with the state of the run after it.
fn for_each_edge(nodes: u32, facts: &[FactRecord], mut see: impl FnMut(Edge, &Conformance)) {
    if nodes > NODES_MAX {
        return;
    }
    let mut run = Conformance::new(nodes);
    // A step ends when the next one begins. The facts in between belong to it.
    let mut started: Option<(NodeId, RelativeState, StepCause)> = None;
    for record in facts {
        let cause = fact_cause(record).filter(|_| (1..=nodes).contains(&record.node.0));
        if let Some((node, from, started_by)) = started
            && (cause.is_some() || node != record.node)
        {
            see((started_by, from, relative_state_in_run(&run, node)), &run);
            started = None;
        }
        let from =
            cause.map(|cause| (record.node, relative_state_in_run(&run, record.node), cause));
        if run.check_fact(record).is_err() {
            return;
        }
        started = from.or(started);
    }
    if let Some((node, from, started_by)) = started {
        see((started_by, from, relative_state_in_run(&run, node)), &run);
    }
}

fn relative_state_in_run(run: &Conformance, who: NodeId) -> RelativeState {
    let summary = |node: NodeId| {
        let state = run.possible_states(node).first();
        state.map_or(
            NodeSummary { term: 0, role: Role::Follower, vote: 0, end: (0, 0), commit: 0 },
            |me| {
                let role = if run.may_lead(node) { Role::Leader } else { me.role };
                NodeSummary {
                    term: me.term,
                    role,
                    vote: match me.vote {
                        None => 0,
                        Some(vote) if vote == node => 1,
                        Some(_) => 2,
                    },
                    end: me.last_entry(),
                    commit: run.known_commit(node),
                }
            },
        )
    };
    RelativeState::compare(&summary(who), run.nodes().map(summary))
}

fn fact_cause(record: &FactRecord) -> Option<StepCause> {
    Some(match record.fact {
        Fact::BecameCandidate { .. } => StepCause::Campaign,
        Fact::LeaderAppended { .. } => StepCause::NewEntry,
        Fact::Booted { .. } if record.incarnation > 0 => StepCause::Restart,
        Fact::Handled { message, .. } => match message {
            ProtocolMessage::VoteRequest { .. } => StepCause::VoteRequest,
            ProtocolMessage::VoteResponse { .. } => StepCause::VoteReply,
            ProtocolMessage::Append { .. } | ProtocolMessage::Heartbeat { .. } => StepCause::Append,
            ProtocolMessage::AppendAccepted { .. } | ProtocolMessage::AppendRejected { .. } => {
                StepCause::Answer
            }
            ProtocolMessage::Snapshot { .. } => StepCause::Snapshot,
            _ => return None,
        },
        _ => return None,
    })
}

/// Formats the coverage table. Each row has a kind of step, and how many of the reachable states
/// and edges were covered. The column `beyond` counts covered edges that the search did not reach
/// within its bounds.
#[must_use]
pub fn coverage_report(rows: &[CoverageRow]) -> String {
    let mut lines = vec![row("coverage", ["step", "states", "edges", "beyond"])];
    for covered in rows {
        let step = covered.cause.map_or("all", |cause| cause.description());
        let (states, edges) = (format_ratio(covered.states), format_ratio(covered.edges));
        lines.push(row("", [step, &states, &edges, &format_number(covered.outside_search as u64)]));
    }
    join_lines(&lines)
}

fn row(label: &str, [step, states, edges, beyond]: [&str; 4]) -> String {
    format!("  {label:<10}{step:<22}{states:>12}{edges:>16}{beyond:>10}")
}

fn format_ratio((some, all): (usize, usize)) -> String {
    format!("{} of {}", format_number(some as u64), format_number(all as u64))
}
