//! Describes the system whose small cases are enumerated, and sorts its nodes into classes of equivalent ones.

use super::lengths::Lengths;
use crate::generate::simple_faults::allows_down;
use crate::generate::sticky_clients::pin_clients;
use crate::generate::{Focus, Routing, Shape, ask_application, route_requests};
use schism_core::availability::Availability;
use schism_core::fault::{Fault, FaultKind, Target};
use schism_core::schedule::{Schedule, Step};
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use schism_recording::injection_point::{InjectionPoint, PointEffect};
use std::collections::BTreeSet;

/// Maximum number of classes of nodes that get faults at rest.
const CLASSES_MAX: usize = 16;

/// The facts from which the steps of small cases follow.
pub(super) struct Cluster<Op> {
    pub shape: Shape,
    pub header: Schedule<Op>,
    pub focus: Focus,
    pub lengths: Lengths,
    pub is_real_time: bool,
    /// Whether a request for a role that nobody has still gets an outcome.
    pub answers_all_requests: bool,
    pub has_sticky_clients: bool,
    pub has_kernel: bool,
    /// See [`Survey::may_add_requests`](super::Survey::may_add_requests).
    pub may_add_requests: bool,
    /// Whether threads can be delayed at their locks, and clients can send requests meanwhile.
    pub has_locks: bool,
    pub availability: Option<Availability>,
    pub can_apply: fn(&Fault) -> bool,
    pub is_read: fn(&Op) -> bool,
    pub read_back: fn(&Op) -> Option<Op>,
    /// One node of each class, beginning with the most important one.
    pub representatives: Vec<Target>,
    /// Whether a node has replied to another one in a base run.
    pub has_calls_between_nodes: bool,
    /// The nodes that have acknowledged a write.
    pub writers: Vec<NodeId>,
    /// For each node, the role that it has at rest, and a digest of its class without that role.
    pub classes: Vec<(&'static str, u64)>,
}

pub(super) const fn node_of(target: &Target) -> Option<NodeId> {
    match target {
        Target::Node(node) => Some(*node),
        Target::Role(_) => None,
    }
}

impl<Op> Cluster<Op> {
    pub(super) fn nodes(&self) -> impl Iterator<Item = NodeId> + Clone + use<Op> {
        (1..=self.shape.nodes).map(NodeId)
    }

    pub(super) fn is_member(&self, node: NodeId) -> bool {
        let actions = &self.shape.claim.actions;
        actions.initial_members.is_none_or(|count| node.0 <= count)
            && !actions.outsiders.contains(&node)
    }

    pub(super) fn members(&self) -> impl Iterator<Item = NodeId> {
        self.nodes().filter(|node| self.is_member(*node))
    }

    pub(super) fn serves(&self, target: &Target) -> bool {
        node_of(target).is_none_or(|node| {
            self.is_member(node)
                && self.shape.dependencies.iter().all(|(other, _)| *other != node)
                && self.shape.claim.named_nodes.get(node.index()).is_none_or(|it| it.serves_clients)
        })
    }

    pub(super) fn servers(&self) -> impl Iterator<Item = NodeId> {
        self.nodes().filter(|node| self.serves(&(*node).into()))
    }

    /// The role that accepts writes, if steps can name it.
    pub(super) fn main_role(&self) -> Option<Target> {
        let is_known = |role: &&str| {
            self.is_real_time
                || self.focus.routing == Routing::MainRole
                || self.shape.roles.contains(role)
        };
        self.focus.main_role.filter(is_known).map(|role| Target::Role(role.to_owned()))
    }

    /// The node that gets the requests which are meant for no particular one.
    pub(super) fn main_server(&self) -> Target {
        let first = self.representatives.first().filter(|it| self.serves(it));
        let is_writer = |it: &&Target| node_of(it).is_none_or(|node| self.writers.contains(&node));
        let other =
            self.writers.first().copied().or_else(|| self.servers().next()).map(Target::Node);
        let role = self.main_role().filter(|_| self.writers.is_empty());
        first.filter(is_writer).cloned().or(role).or(other).unwrap_or(NodeId(1).into())
    }

    /// The role that a node has at rest.
    pub(super) fn role_of<'a>(&self, target: &'a Target) -> &'a str {
        match target {
            Target::Node(node) => self.classes.get(node.index()).map_or("", |(role, _)| role),
            Target::Role(role) => role,
        }
    }

    /// Whether the fault model allows a step, and the runner can apply it.
    pub(super) fn allows(&self, fault: &Fault) -> bool {
        let Some(kind) = fault.kind() else { return (self.can_apply)(fault) };
        let (claim, targets) = (&self.shape.claim, fault.affected_targets());
        let has_role = |role: &str| {
            let is_called =
                |it: &Target| node_of(it).is_some_and(|id| claim.nodes_called(role).contains(&id));
            targets.len() <= 2 && targets.iter().any(|it| self.role_of(it) == role || is_called(it))
        };
        let is_outage = crate::generate::swarm::takes_down(kind) || kind == FaultKind::Pauses;
        claim.includes(kind)
            && (claim.roles(kind).next().is_none() || claim.roles(kind).any(has_role))
            && (!is_outage || allows_down(&self.shape, 1))
            && (self.can_apply)(fault)
    }

    /// Makes a schedule of steps, with the usual header unless there is another. Its first steps do not depend on the
    /// later ones.
    pub(super) fn schedule(
        &self,
        header: Option<&Schedule<Op>>,
        mut steps: Vec<Step<Op>>,
    ) -> Schedule<Op>
    where
        Op: Clone,
    {
        route_requests(&mut steps, (self.focus, self.is_read), self.shape.nodes);
        let mut schedule = Schedule { steps, ..header.unwrap_or(&self.header).without_steps() };
        ask_application(&self.shape, &mut schedule);
        if self.has_sticky_clients {
            pin_clients(&self.shape, &mut schedule);
        }
        schedule
    }

    /// Sorts the nodes by the points of a run in which several of them got a write. Nodes are equivalent if they have the
    /// same role. If they report none, they must also have done the same kinds of thing.
    pub(super) fn classify(&mut self, points: &[InjectionPoint], toured: &[NodeId]) {
        let mut summaries = vec![NodeSummary::default(); self.shape.nodes as usize];
        for point in points.iter().filter(|it| !it.is_silent() && !it.is_call()) {
            let summary = &mut summaries[point.node.index()];
            summary.role = point.role;
            summary.peers.extend(point.effect.peer());
            // The sizes of a program's messages differ by chance.
            let is_sized = self.has_kernel && !matches!(point.effect, PointEffect::Disk { .. });
            summary.kinds.insert(if is_sized {
                u64::from(point.effect.peer().is_some())
            } else {
                point.kind
            });
        }
        self.classes.clear();
        for (node, NodeSummary { role, peers, kinds }) in self.nodes().zip(&summaries) {
            let name = self.shape.claim.named_nodes.get(node.index()).map(|it| &it.role);
            let is_comparable = toured.contains(&node) || !self.serves(&node.into());
            let behaviour = (role.is_empty() && is_comparable)
                .then(|| (kinds, peers.len().min(2), self.writers.contains(&node)));
            self.classes
                .push((role, Seed(0).fork_by_hash((name, self.serves(&node.into()), behaviour)).0));
        }
        let mut known = BTreeSet::new();
        let mut nodes: Vec<NodeId> =
            self.members().filter(|node| known.insert(self.classes[node.index()])).collect();
        nodes.sort_by_key(|node| {
            let NodeSummary { role, peers, .. } = &summaries[node.index()];
            (
                Some(*role) != self.focus.main_role,
                !self.writers.contains(node),
                std::cmp::Reverse(peers.len()),
            )
        });
        self.representatives = nodes.into_iter().take(CLASSES_MAX).map(Target::Node).collect();
    }

    /// Chooses the representatives if no run can show what the nodes do.
    pub(super) fn assume_classes(&mut self) {
        let named = &self.shape.claim.named_nodes;
        let mut known = BTreeSet::new();
        // Without roles, the first node is often special.
        let is_new = |node: &NodeId| {
            known.insert(named.get(node.index()).map(|it| &it.role).ok_or(node.0.min(2)))
        };
        let mut nodes: Vec<Target> = self.members().filter(is_new).map(Target::Node).collect();
        if let Some(role) = self.main_role() {
            nodes.splice(..usize::from(named.is_empty()).min(nodes.len()), [role]);
        }
        self.representatives = nodes;
    }

    /// A digest of the kind of a point that is the same for equivalent nodes.
    pub(super) fn kind_of(&self, point: &InjectionPoint) -> u64 {
        let class = |node: NodeId| self.classes.get(node.index());
        let own = class(point.node).map(|(_, digest)| digest);
        Seed(point.kind).fork_by_hash((own, point.role, point.effect.peer().map(class))).0
    }

    /// Like [`Cluster::kind_of`], but also the same in runs in which other nodes lead.
    pub(super) fn kind_in_any_run(&self, point: &InjectionPoint) -> u64 {
        let name = |node: NodeId| self.shape.claim.named_nodes.get(node.index()).map(|it| &it.role);
        Seed(point.kind)
            .fork_by_hash((name(point.node), point.role, point.effect.peer().map(name)))
            .0
    }
}

#[derive(Clone, Default)]
struct NodeSummary {
    role: &'static str,
    peers: BTreeSet<NodeId>,
    kinds: BTreeSet<u64>,
}
