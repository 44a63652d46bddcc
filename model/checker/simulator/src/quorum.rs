//! Chooses the nodes that stay away during a step `available`, and heals all others. The nodes that stay away keep
//! only the faults that the claim bears.

use super::run_step::NoEffectReason;
use super::{Lane, QueuedEvent, Simulator};
use schism_core::availability::{Adversity, Amount, Availability};
use schism_core::fault::Target;
use schism_core::node::Node;
use schism_core::schedule::Action;
use schism_history::id::NodeId;
use schism_history::internal::text::join_nodes;
use schism_history::time::{Time, micros};
use schism_reference::fact::{Config, Fact, FactRecord, NodeSet};
use std::collections::BTreeMap;

/// Some nodes, and how many of them may be away.
struct Limit {
    nodes: Vec<NodeId>,
    away_max: usize,
}

fn are_within(limits: &[Limit], away: &[NodeId]) -> bool {
    let count = |limit: &Limit| limit.nodes.iter().filter(|node| away.contains(node)).count();
    limits.iter().all(|limit| count(limit) <= limit.away_max)
}

/// Each set of voters of one log that a node has or has had `since`. They are `first` until it reports others.
fn voter_sets(
    facts: &[FactRecord],
    first: Vec<NodeId>,
    newest: Option<Config>,
    since: Time,
) -> Vec<Vec<NodeId>> {
    let mut latest: BTreeMap<NodeId, Config> = BTreeMap::new();
    let mut configs = Vec::from_iter(newest);
    for record in facts {
        if let Fact::Configured { config, .. } = record.fact {
            let replaced = latest.insert(record.node, config);
            configs.extend(replaced.filter(|_| record.time >= since));
        }
    }
    let has_first = first.iter().any(|node| !latest.contains_key(node));
    configs.extend(latest.into_values());
    let sets = configs.into_iter().flat_map(|config| [config.voters, config.outgoing]);
    sets.map(|set: NodeSet| set.iter().collect()).chain(has_first.then_some(first)).collect()
}

impl<N: Node> Simulator<'_, N> {
    /// The nodes that no operator has taken out of the cluster.
    pub(super) fn present_nodes(&self) -> Vec<NodeId> {
        let present = self.processes.iter().filter(|process| !process.standing.is_absent());
        present.map(|process| process.io.id).collect()
    }

    /// Whether a node is a member on which an operator works.
    pub(super) fn is_kept_away(&self, id: NodeId) -> bool {
        self.processes[id.index()].standing.is_away
    }

    /// The limits that the claim sets for each role, or for each configuration that a node has or has had `since`.
    fn limits(&self, claim: &Availability, since: Time) -> Vec<Limit> {
        let present = self.present_nodes();
        let mut limits = Vec::new();
        for (amount, role) in &claim.away {
            let groups = match role {
                Some(role) => vec![self.schedule.claim.nodes_called(role)],
                None => self.groups_of_voters(since),
            };
            for mut nodes in groups {
                nodes.retain(|node| present.contains(node));
                let away_max = match (amount, role) {
                    (Amount::Count(_), None) => amount.of(nodes.len().saturating_sub(1)),
                    _ => amount.of(nodes.len()),
                };
                limits.push(Limit { nodes, away_max });
            }
        }
        limits
    }

    fn groups_of_voters(&self, since: Time) -> Vec<Vec<NodeId>> {
        // A node that serves no clients is a dependency, except in a target file, which may have no clients at all.
        let servers = self
            .processes
            .iter()
            .filter(|it| it.serves_clients || self.environment.operator.is_some());
        let servers = servers.map(|process| process.io.id).collect();
        let newest = self.recorders.configurations.newest();
        let mut sets = voter_sets(&self.trace.facts, servers, newest, since);
        for group in &self.trace.remarks.groups.all {
            let first = group.members.unwrap_or_default().iter().collect();
            sets.extend(voter_sets(&group.facts, first, group.config(), since));
        }
        sets
    }

    /// Whether the claim still allows these nodes to be away. The members may have changed `since` they were chosen.
    pub(super) fn may_be_away(&self, claim: &Availability, away: &[NodeId], since: Time) -> bool {
        are_within(&self.limits(claim, since), away)
    }

    /// Whether a node may be unable to help the others, even if it is healed.
    fn is_unfit(&self, id: NodeId) -> bool {
        let process = &self.processes[id.index()];
        // With a limit, a node may need all others to recover.
        let must_recover = self.schedule.claim.down_limit().is_some()
            && (process.is_down() || process.reported.recovering);
        let must_wait = process.shutdown.is_some() || process.supervisor.is_late;
        must_recover || must_wait || process.damaged || self.is_kept_away(id)
    }

    /// Whether each sync of a node takes at least the claimed time, and the claim bears that.
    pub(super) fn has_hung_disk(&self, id: NodeId, claim: &Availability) -> bool {
        let process = &self.processes[id.index()];
        let own = process.slow_node.as_ref().and_then(|it| it.sync_delay).map(|(delay, _)| delay);
        let of_kernel = process.io.stored_files.faults.as_ref().and_then(|it| it.slow);
        let delay = own.or(of_kernel.map(|(_, delay)| micros(delay)));
        claim.bears(Adversity::HungDisks) && delay.is_some_and(|it| it >= micros(claim.within))
    }

    /// Ranks a node by the number of its links to `others` that do not work, and then by the last step that hit it.
    fn rank_of_outage(
        &self,
        id: NodeId,
        others: &[NodeId],
        claim: &Availability,
    ) -> (usize, usize) {
        let process = &self.processes[id.index()];
        let is_out = process.is_down()
            || process.paused
            || process.shutdown.is_some()
            || self.has_hung_disk(id, claim);
        let links =
            others.iter().filter(|other| **other != id).flat_map(|to| [(id, *to), (*to, id)]);
        let broken =
            links.filter(|(from, to)| is_out || self.transport.network.links.is_cut(*from, *to));
        let hits = self.schedule.steps.iter().enumerate().filter_map(|(index, step)| {
            let (Action::Fault(fault), record) = (&step.action, self.plan.step_record(index))
            else {
                return None;
            };
            let names_it = record.node == Some(id) || fault.targets().contains(&&Target::Node(id));
            record.ran_at.filter(|_| record.took_effect && fault.kind().is_some() && names_it)
        });
        (broken.count(), hits.map(|at| at.order as usize).max().unwrap_or(0))
    }

    /// Chooses as many of the nodes with outages as the claim allows, the worst and the latest first.
    pub(super) fn choose_away(&self, claim: &Availability) -> Result<Vec<NodeId>, NoEffectReason> {
        if let Some(role) = claim.roles().find(|it| self.schedule.claim.nodes_called(it).is_empty())
        {
            return Err(format!("no node has the role {role}"));
        }
        let (limits, mut others) = (self.limits(claim, self.now), self.present_nodes());
        let is_limited = |node: NodeId| limits.iter().any(|limit| limit.nodes.contains(&node));
        let is_lost =
            |node: NodeId| self.processes[node.index()].damaged || self.is_kept_away(node);
        if let Some(node) = others.iter().find(|node| !is_limited(**node) && is_lost(**node)) {
            return Err(format!(
                "{node} is needed, but it has lost data or an operator keeps it away"
            ));
        }
        let is_unfit = |node: &mut NodeId| is_limited(*node) && self.is_unfit(*node);
        let mut away: Vec<NodeId> = others.extract_if(.., is_unfit).collect();
        if !are_within(&limits, &away) {
            let unfit = join_nodes(away.iter().copied());
            return Err(format!("too few nodes are left, since {unfit} may be unable to help"));
        }
        loop {
            let fits = |node: &NodeId| {
                is_limited(*node) && are_within(&limits, &[&away[..], &[*node]].concat())
            };
            let ranked = |node| (self.rank_of_outage(node, &others, claim), node);
            let worst = others.iter().copied().filter(fits).map(ranked).max();
            let Some(((1.., _), node)) = worst else { break };
            others.retain(|other| *other != node);
            away.push(node);
        }
        away.sort_unstable();
        Ok(away)
    }

    /// The links of a node that stay cut. Unless the claim bears less, one cut link cuts them all.
    fn lasting_cuts(&self, id: NodeId, claim: &Availability) -> Vec<(NodeId, NodeId)> {
        let others = || self.processes.iter().map(|it| it.io.id).filter(|other| *other != id);
        let is_cut = |other, is_outgoing| match is_outgoing {
            true => self.transport.network.links.is_cut(id, other),
            false => self.transport.network.links.is_cut(other, id),
        };
        let is_cut = |other, is_outgoing: bool| {
            is_cut(other, is_outgoing)
                || (!claim.bears(Adversity::OneWayCuts) && is_cut(other, !is_outgoing))
        };
        let stays_cut = |other, is_outgoing| match claim.bears(Adversity::PartialCuts) {
            true => is_cut(other, is_outgoing),
            false => others().any(|other| is_cut(other, is_outgoing)),
        };
        let outgoing = others().filter(|other| stays_cut(*other, true)).map(|other| (id, other));
        let incoming = others().filter(|other| stays_cut(*other, false)).map(|other| (other, id));
        outgoing.chain(incoming).collect()
    }

    /// Ends all faults but those that keep these nodes away.
    pub(super) fn heal_all_but(&mut self, away: &[NodeId], claim: &Availability) {
        let cuts: Vec<_> = away.iter().flat_map(|node| self.lasting_cuts(*node, claim)).collect();
        self.end_network_faults();
        cuts.into_iter().for_each(|(from, to)| _ = self.transport.network.links.cut(from, to));
        for id in self.present_nodes() {
            let is_away = away.contains(&id);
            let stays_hung = is_away && self.has_hung_disk(id, claim);
            let process = self.process(id);
            process.pending_crash = None;
            let own_delay = process.slow_node.as_ref().and_then(|it| it.sync_delay);
            let kernel_delay = process.io.stored_files.faults.as_ref().and_then(|it| it.slow);
            self.end_all_machine_faults(id);
            if stays_hung && own_delay.is_some() {
                self.slow_node(id).sync_delay = own_delay;
            } else if stays_hung {
                self.process(id).io.stored_files.faults.get_or_insert_default().slow = kernel_delay;
            }
            if !is_away {
                self.resume(id);
                if self.process(id).can_start() && self.end.is_none() {
                    self.start(id, None);
                }
            }
        }
        self.recorders.timeline.mark_changed();
    }

    /// Repairs all links, and delivers the messages that were held back.
    pub(super) fn end_network_faults(&mut self) {
        self.end_reply_faults();
        let arrives = self.now + self.schedule.timing.latency;
        for message in self.transport.network.end_all_faults() {
            let arrives = arrives + self.schedule.claim.region_latency(message.from, message.to);
            self.enqueue(arrives, Lane::Message, QueuedEvent::Deliver(message));
        }
    }

    /// Whether a node runs, and no link between it and these others works.
    pub(super) fn is_cut_off(&self, id: NodeId, others: &[NodeId]) -> bool {
        let (process, links) = (&self.processes[id.index()], &self.transport.network.links);
        let is_cut = |other: &NodeId| links.is_cut(id, *other) && links.is_cut(*other, id);
        !process.is_down() && !process.paused && others.iter().all(is_cut)
    }

    /// Says in which way a node is away from the healthy ones, in words that follow its name.
    pub(super) fn describe_absence(
        &self,
        id: NodeId,
        healthy: &[NodeId],
        claim: &Availability,
    ) -> String {
        let (process, links) = (&self.processes[id.index()], &self.transport.network.links);
        let mut parts = Vec::new();
        if process.is_down() || process.paused {
            return if process.paused { "was paused" } else { "was down" }.to_owned();
        } else if self.is_cut_off(id, healthy) {
            parts.push("was cut off".to_owned());
        } else {
            for (cuts, words) in [
                ((true, true), "was cut off from"),
                ((true, false), "could not send to"),
                ((false, true), "could not hear"),
            ] {
                let is_cut = |it: &NodeId| (links.is_cut(id, *it), links.is_cut(*it, id)) == cuts;
                let others: Vec<NodeId> = healthy.iter().copied().filter(is_cut).collect();
                if !others.is_empty() {
                    parts.push(format!("{words} {}", join_nodes(others.into_iter())));
                }
            }
        }
        parts.extend(self.has_hung_disk(id, claim).then(|| "had a hung disk".to_owned()));
        if parts.is_empty() {
            "ran, but might have been unable to help".to_owned()
        } else {
            parts.join(" and ")
        }
    }
}
