//! Membership changes of a server: it proposes those that an administrator requests, and applies
//! those that are committed.
//!
//! A request has only one number as its argument, so that it can be written in a schedule and
//! shrunk. The number is a node, or a set of nodes with one bit for each. Numbers beyond the last
//! node wrap around to the first.
//!
//! The library uses a new configuration as soon as it is applied, and after a restart it has to
//! find it in the log again. So the server must make the commit index of a change durable before it
//! acts on the change, and before others rely on it.

use super::Server;
use super::rules::Input;
use crate::hooks::Hooks;
use ::raft::Ready;
use ::raft::eraftpb::{
    ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2, ConfState, Entry,
    Message, MessageType,
};
use protobuf::Message as _;
use schism::fact::{Config, NodeSet};
use schism::{Io, Nemesis, NodeId};

impl Server {
    /// Carries out a request of an administrator, if possible. Returns whether it is a known one.
    pub(super) fn handle_admin_request(
        &mut self,
        name: &str,
        argument: u64,
        io: &mut Io<Self>,
    ) -> bool {
        let nodes = io.peers().len() as u64 + 1;
        let state = self.raft.raft.prs().conf().to_conf_state();
        if let Some(change) = membership_change(name, argument, &state, nodes) {
            if !self.hooks.one_change_at_a_time() {
                self.raft.raft.pending_conf_index = 0;
            }
            // Ignore errors: without a leader, or during another change, the proposal is lost.
            let _ = self.raft.propose_conf_change(Vec::new(), change);
            return true;
        }
        match name {
            "transfer" => {
                let target = node_argument(argument, nodes);
                let step = self.begin_step(|| Input::call(MessageType::MsgTransferLeader, target));
                self.raft.transfer_leader(target);
                self.end_step(step, io);
            }
            "priority" => self.raft.set_priority(argument as i64),
            // The library requires its caller to check that a node without a vote doesn't campaign.
            "campaign" => {
                if self.raft.raft.promotable() {
                    let _ = self.raft.campaign();
                }
            }
            _ => return false,
        }
        true
    }

    /// See [`Node::has_carried_out`](schism::Node::has_carried_out).
    pub(super) fn has_result_of(&self, name: &str, argument: u64) -> Option<bool> {
        let (raft, nodes) = (&self.raft.raft, self.reported_matches.len() as u64);
        let state = raft.prs().conf().to_conf_state();
        let is_joint = !state.voters_outgoing.is_empty();
        if name == "transfer" {
            let target = node_argument(argument, nodes);
            return (state.voters.contains(&target) && !is_joint)
                .then_some(raft.leader_id == target);
        }
        let change = membership_change(name, argument, &state, nodes)?;
        if name == "leave-joint" || state.auto_leave {
            return Some(!is_joint);
        }
        let has_result = |single: &ConfChangeSingle| {
            let (votes, learns) =
                (state.voters.contains(&single.node_id), state.learners.contains(&single.node_id));
            match single.change_type {
                ConfChangeType::AddNode => votes,
                ConfChangeType::AddLearnerNode => learns,
                ConfChangeType::RemoveNode => !votes && !learns,
            }
        };
        // The library refuses to remove the last voter, and any change in a joint configuration.
        let removes_last_voter = matches!(change.changes.as_slice(),
            [only] if only.change_type != ConfChangeType::AddNode && state.voters == [only.node_id]);
        (!is_joint && !removes_last_voter).then(|| change.changes.iter().all(has_result))
    }

    /// Applies a committed membership change.
    #[cold]
    pub(super) fn apply_membership_change(&mut self, entry: &Entry, io: &mut Io<Self>) {
        for change in self.hooks.split_change(decode_change(entry)) {
            // Ignore errors: a change that the library rejects has no effect on any node.
            let _ = self.raft.apply_conf_change(&change);
        }
        if self.hooks.persists_change_commit() {
            self.persist_hard_state(io);
        }
        let config = config_fact(&self.raft.raft.prs().conf().to_conf_state());
        self.log().report_configuration(entry.index, config, io);
        // The library requires its caller to stop a leader that has lost its vote. Otherwise it
        // stays leader, drops all proposals, and panics when more entries are committed.
        let term = self.raft.raft.term;
        if self.leads() && !self.raft.raft.promotable() {
            self.raft.raft.become_follower(term, ::raft::INVALID_ID);
        }
        // The sync above also covered all earlier writes.
        if self.hooks.persists_change_commit() && self.hooks.guards_sole_voter() {
            self.complete_up_to(u64::MAX, io);
        }
    }

    /// Raises the term of a node without a vote to that of a node that requests a pre-vote.
    /// Otherwise the refusal carries a lower term and is ignored, and with it the commit index,
    /// from which the last remaining voter would learn that its own vote is enough
    /// (docs/FINDINGS.md).
    #[inline]
    pub(super) fn catch_up_term(&mut self, message: &Message) {
        if self.config.initial_voters.is_some()
            && message.msg_type == MessageType::MsgRequestPreVote
            && !self.raft.raft.promotable()
            && !self.leads()
            && message.term > self.raft.raft.term + 1
        {
            self.raft.raft.become_follower(message.term - 1, ::raft::INVALID_ID);
        }
    }

    /// Leaves a joint configuration in which this node is the only voter of both halves. In such a
    /// configuration the library waits forever for others to confirm a read (docs/FINDINGS.md).
    pub(super) fn leave_sole_voter_joint(&mut self) {
        let voters = self.raft.raft.prs().conf().voters();
        let is_sole_voter = !voters.is_singleton() && voters.ids().len() == 1;
        if is_sole_voter && self.leads() && self.hooks.leaves_sole_voter_joint() {
            let _ = self.raft.propose_conf_change(Vec::new(), ConfChangeV2::default());
        }
    }

    /// Whether a write must be durable before others learn of it. The library doesn't require this
    /// for a new commit index alone. But if that commits a membership change and is lost, the node
    /// would campaign with the old configuration, whose majorities may not overlap with those of
    /// the new one.
    pub(super) fn must_sync(&self, ready: &Ready) -> bool {
        let persists_changes =
            self.config.initial_voters.is_some() && self.hooks.persists_change_commit();
        ready.must_sync() || persists_changes && ready.hs().is_some()
    }
}

/// The requests of an administrator that are claimed to be harmless. `priority` isn't among them:
/// the library promises nothing about it that could be claimed; see `docs/FINDINGS.md`.
const CLAIMED_REQUESTS: [&str; 9] = [
    // The node votes from now on, even if it was a learner.
    "add-voter",
    // The node gets the log but has no vote, even if it had one.
    "add-learner",
    // The node leaves the cluster.
    "remove",
    // Exactly these nodes vote, after a joint configuration that has to be left explicitly.
    "joint",
    // Exactly these nodes vote, after a joint configuration that is left automatically.
    "switch",
    // Like `switch`, but voters that lose their vote stay as learners.
    "demote",
    // Leaves the joint configuration; the number has no meaning.
    "leave-joint",
    // Leadership is transferred to the node.
    "transfer",
    // The node that gets the request starts an election; the number has no meaning.
    "campaign",
];

/// Adds all requests of an administrator except `priority` to the claim of a cluster of this size.
#[must_use]
pub fn with_admin_requests(nemesis: Nemesis, nodes: u64) -> Nemesis {
    CLAIMED_REQUESTS.iter().fold(nemesis, |claim, name| {
        let max = match *name {
            "joint" | "switch" | "demote" => (1 << nodes) - 1,
            "leave-joint" | "campaign" => 1,
            _ => nodes,
        };
        claim.disturbance(name, 1..=max)
    })
}

/// The node that a number refers to in a cluster of `nodes`.
#[must_use]
pub const fn node_argument(argument: u64, nodes: u64) -> u64 {
    argument.saturating_sub(1) % nodes + 1
}

/// The membership change for a request; `None` if the request doesn't change the membership.
#[must_use]
pub fn membership_change(
    request: &str,
    argument: u64,
    state: &ConfState,
    nodes: u64,
) -> Option<ConfChangeV2> {
    let single = |kind| vec![single_change(node_argument(argument, nodes), kind)];
    let to_set = |others| changes_to(node_set_argument(argument, nodes), state, others);
    let auto = ConfChangeTransition::Auto;
    let (transition, changes) = match request {
        "add-voter" => (auto, single(ConfChangeType::AddNode)),
        "add-learner" => (auto, single(ConfChangeType::AddLearnerNode)),
        "remove" => (auto, single(ConfChangeType::RemoveNode)),
        "joint" => (ConfChangeTransition::Explicit, to_set(ConfChangeType::RemoveNode)),
        "switch" => (ConfChangeTransition::Implicit, to_set(ConfChangeType::RemoveNode)),
        "demote" => (ConfChangeTransition::Implicit, to_set(ConfChangeType::AddLearnerNode)),
        "leave-joint" => (auto, Vec::new()),
        _ => return None,
    };
    Some(ConfChangeV2 { transition, changes: changes.into(), ..Default::default() })
}

/// The set of nodes that a number refers to in a cluster of `nodes`. An empty set means all nodes.
const fn node_set_argument(argument: u64, nodes: u64) -> NodeSet {
    let all = (1 << nodes) - 1;
    NodeSet(if argument & all == 0 { all } else { argument & all })
}

/// All changes that lead from the current configuration to one in which the `wanted` nodes vote.
/// `others` is what happens to voters that are not wanted.
fn changes_to(wanted: NodeSet, state: &ConfState, others: ConfChangeType) -> Vec<ConfChangeSingle> {
    let removed = state.voters.iter().filter(|id| !wanted.contains(NodeId::from(**id)));
    let removed = removed.map(|id| single_change(*id, others));
    let added = wanted.iter().map(u64::from).filter(|id| !state.voters.contains(id));
    removed.chain(added.map(|id| single_change(id, ConfChangeType::AddNode))).collect()
}

fn single_change(node_id: u64, change_type: ConfChangeType) -> ConfChangeSingle {
    ConfChangeSingle { node_id, change_type, ..Default::default() }
}

/// Decodes the membership change in a log entry.
///
/// # Panics
///
/// If the entry contains no membership change.
#[must_use]
pub fn decode_change(entry: &Entry) -> ConfChangeV2 {
    ConfChangeV2::parse_from_bytes(&entry.data).expect("the library wrote a change there")
}

/// Converts a configuration of the library into a fact for the reference model.
#[must_use]
pub fn config_fact(state: &ConfState) -> Config {
    let nodes = |ids: &[u64]| -> NodeSet { ids.iter().map(|id| NodeId::from(*id)).collect() };
    let learners_next = nodes(&state.learners_next);
    Config {
        voters: nodes(&state.voters),
        outgoing: nodes(&state.voters_outgoing),
        learners: NodeSet(nodes(&state.learners).0 | learners_next.0),
    }
}
