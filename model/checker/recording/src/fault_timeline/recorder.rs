//! Records when a cluster had no leader, which nodes were down, when faults were active and when a
//! leader was undisturbed. The simulator and live clusters share this recorder: each describes its
//! own state as an [`ObservedCluster`] and decides itself when a fault has ended.
//!
//! Every change closes the current interval of a stable leader, so a property can count timeouts
//! from the start of an interval.

use super::{FaultInterval, FaultTimeline, Span};
use crate::trace::StableLeaderInterval;
use schism_core::fault::FaultKind;
use schism_core::node::Role;
use schism_history::id::NodeId;
use schism_history::internal::sorting::sort_by_key;
use schism_history::time::Time;
use schism_reference::fact::Config;

/// The state of a cluster at one moment.
pub trait ObservedCluster {
    /// Number of nodes.
    fn nodes(&self) -> usize;
    /// Number of nodes that a quorum counts, unless the nodes report a configuration.
    fn members(&self) -> usize {
        self.nodes()
    }
    /// The role of a node; `None` while it is down.
    fn role(&self, node: NodeId) -> Option<Role>;
    /// Whether a node is up and handles events.
    fn is_running(&self, node: NodeId) -> bool {
        self.role(node).is_some()
    }
    /// Whether a node is running and has no fault.
    fn is_healthy(&self, node: NodeId) -> bool {
        self.is_running(node)
    }
    /// Whether everything from one node to another is lost.
    fn is_cut(&self, from: NodeId, to: NodeId) -> bool;
    /// Whether messages from one node to another arrive, possibly late.
    fn delivers(&self, from: NodeId, to: NodeId) -> bool {
        !self.is_cut(from, to)
    }
    /// Whether messages from one node to another have no fault at all.
    fn is_clear(&self, from: NodeId, to: NodeId) -> bool;
    /// The newest configuration that a node reported.
    fn configuration(&self) -> Option<Config>;
}

/// The timeline so far. `E` is the condition that ends a fault.
pub struct TimelineRecorder<E> {
    timeline: FaultTimeline,
    leaderless_since: Option<Time>,
    last_leader: Option<NodeId>,
    /// For each node that is down, since when.
    down_since: Vec<Option<Time>>,
    active_faults: Vec<(FaultInterval, E)>,
    stable_leader: Option<StableLeaderInterval>,
    stable_leaders: Vec<StableLeaderInterval>,
}

impl<E> Default for TimelineRecorder<E> {
    fn default() -> Self {
        TimelineRecorder {
            timeline: FaultTimeline::default(),
            leaderless_since: None,
            last_leader: None,
            down_since: Vec::new(),
            active_faults: Vec::new(),
            stable_leader: None,
            stable_leaders: Vec::new(),
        }
    }
}

impl<E: Copy> TimelineRecorder<E> {
    /// Records that the fault of a step takes effect.
    pub fn begin_fault(&mut self, step: usize, kind: FaultKind, until: E, from: Time) {
        let span = Span { from, until: from };
        self.active_faults.push((FaultInterval { step, kind, span }, until));
    }

    /// The faults that have not ended, each with the condition that ends it.
    pub fn active_faults(&self) -> &[(FaultInterval, E)] {
        &self.active_faults
    }

    /// Ends each active fault for which `end` returns the time at which it ended.
    pub fn end_faults(&mut self, end: impl Fn(&FaultInterval, E) -> Option<Time>) {
        let faults = &mut self.timeline.faults;
        self.active_faults.retain_mut(|(fault, until)| {
            let Some(end) = end(fault, *until) else { return true };
            fault.span.until = end;
            faults.push(*fault);
            false
        });
    }

    /// Records whether there is a usable leader, which nodes are down, and which links have faults.
    pub fn record_availability(&mut self, cluster: &dyn ObservedCluster, now: Time) {
        if cluster.nodes() <= u64::BITS as usize {
            self.record_faulty_links(cluster, now);
        }
        let leads = |node| cluster.role(node).is_some_and(|role| role.leads());
        self.timeline.had_leader |= nodes(cluster).any(leads);
        let leader = usable_leader(cluster);
        if leader
            .is_some_and(|node| self.last_leader.replace(node).is_some_and(|last| last != node))
        {
            self.timeline.last_leader_change = Some(now);
        }
        match (leader.is_some(), self.leaderless_since) {
            (true, Some(_)) => self.end_leaderless(now),
            (false, None) => self.leaderless_since = Some(now),
            _ => {}
        }
        self.down_since.resize(cluster.nodes(), None);
        for (node, since) in nodes(cluster).zip(&mut self.down_since) {
            match (cluster.role(node).is_none(), *since) {
                (true, None) => *since = Some(now),
                (false, Some(from)) => {
                    *since = None;
                    self.timeline.downtimes.push((node, Span { from, until: now }));
                }
                _ => {}
            }
        }
    }

    fn record_faulty_links(&mut self, cluster: &dyn ObservedCluster, now: Time) {
        let links = nodes(cluster).flat_map(|from| nodes(cluster).map(move |to| (from, to)));
        let faulty =
            Vec::from_iter(links.filter(|&(from, to)| from != to && !cluster.is_clear(from, to)));
        if self.timeline.faulty_links.last().map_or(&[][..], |(_, links)| links) != faulty {
            self.timeline.faulty_links.push((now, faulty));
        }
    }

    fn end_leaderless(&mut self, now: Time) {
        if let Some(from) = self.leaderless_since.take().filter(|from| *from < now) {
            self.timeline.leaderless.push(Span { from, until: now });
        }
    }

    /// Closes the current interval of a stable leader, and starts a new one for this node and term.
    pub fn record_stable_leader(&mut self, leader: Option<(NodeId, u64)>, now: Time) {
        if let Some(last) = self.stable_leader.take().filter(|last| last.from < now) {
            self.stable_leaders.push(StableLeaderInterval { until: now, ..last });
        }
        self.stable_leader = leader.map(|(leader, term)| StableLeaderInterval {
            leader,
            term,
            from: now,
            until: now,
        });
    }

    /// Splits the current interval of a stable leader, because something disturbed it for a moment.
    pub fn interrupt_stable_leader(&mut self, now: Time) {
        let leader = self.stable_leader.map(|interval| (interval.leader, interval.term));
        self.record_stable_leader(leader, now);
    }

    /// Closes all open intervals at the end of the run.
    pub fn finish(mut self, now: Time) -> (FaultTimeline, Vec<StableLeaderInterval>) {
        self.end_leaderless(now);
        self.record_stable_leader(None, now);
        self.end_faults(|_, _| Some(now));
        for (index, since) in self.down_since.into_iter().enumerate() {
            let down = |from| (NodeId::from_index(index), Span { from, until: now });
            self.timeline.downtimes.extend(since.map(down));
        }
        sort_by_key(&mut self.timeline.faults, |fault| (fault.span.from, fault.step));
        (self.timeline, self.stable_leaders)
    }
}

/// The leader of the highest term and that term, if a quorum and the links to it have no faults and
/// no other running node can reach any of them.
#[must_use]
pub fn find_stable_leader(cluster: &dyn ObservedCluster) -> Option<(NodeId, u64)> {
    let leading_term = |node| cluster.role(node).filter(Role::leads).map(|role| role.term);
    let (term, leader) = nodes(cluster)
        .filter(|node| cluster.is_healthy(*node))
        .filter_map(|node| Some((leading_term(node)?, node)))
        .max()?;
    let is_linked = |node| cluster.is_clear(leader, node) && cluster.is_clear(node, leader);
    let is_in_group = |node| node == leader || cluster.is_healthy(node) && is_linked(node);
    let reaches_group =
        |outsider| nodes(cluster).any(|node| !cluster.is_cut(outsider, node) && is_in_group(node));
    let is_disturbed = nodes(cluster)
        .filter(|node| cluster.role(*node).is_some() && !is_in_group(*node))
        .any(reaches_group);
    let is_stable = is_quorum(cluster, &is_in_group) && !is_disturbed;
    is_stable.then_some((leader, term))
}

/// A node that reports itself as the leader, runs, and can exchange messages with a quorum. Among
/// several, it is the one with the highest term.
fn usable_leader(cluster: &dyn ObservedCluster) -> Option<NodeId> {
    let leads = |node: &NodeId| cluster.role(*node).is_some_and(|role| role.leads());
    let running = nodes(cluster).filter(leads).filter(|node| cluster.is_running(*node));
    let usable = running.filter(|&leader| {
        is_quorum(cluster, &|node| {
            node == leader
                || cluster.is_running(node)
                    && cluster.delivers(leader, node)
                    && cluster.delivers(node, leader)
        })
    });
    usable.max_by_key(|node| cluster.role(*node).map(|role| role.term))
}

/// Whether the nodes for which `is_included` returns `true` are a quorum. All nodes vote if no
/// configuration was reported.
fn is_quorum(cluster: &dyn ObservedCluster, is_included: &dyn Fn(NodeId) -> bool) -> bool {
    let included = nodes(cluster).filter(|node| is_included(*node));
    match cluster.configuration() {
        Some(config) => config.is_quorum(included.collect()),
        None => included.count() > cluster.members() / 2,
    }
}

fn nodes(cluster: &dyn ObservedCluster) -> impl Iterator<Item = NodeId> + use<> {
    (0..cluster.nodes()).map(NodeId::from_index)
}
