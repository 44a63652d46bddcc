//! Runs the step `available`: heals only the nodes that the claim needs, and probes whether they serve. Like
//! the liveness mode of TigerBeetle's simulator, this shows stuck states that the return of all nodes would repair.
//!
//! Elections are random, so a miss counts only if it lasts for twice the claimed time. A later success is recorded as
//! late, and too many of those prevent a pass.

mod keys;
mod probes;

use super::run_step::NoEffectReason;
use super::{Harness, Run, Simulator};
use schism_base::invariant;
use schism_core::availability::{AVAILABLE, Adversity, Availability, Guarantee};
use schism_core::node::Node;
use schism_history::id::NodeId;
use schism_recording::behaviour::{Entry, Topic};
use schism_recording::missed_claim::{Miss, MissedClaim};

use schism_history::internal::text::join_nodes;
use schism_history::time::Time;
use schism_recording::trace::{End, EventKind};
use std::collections::BTreeSet;
use std::time::Duration;

/// Number of further writes while the step lasts.
const FURTHER_WRITES: u32 = 4;

/// A test command that shows whether the system serves, and its results so far.
#[derive(Clone, Default)]
pub struct ProbeTest {
    /// The name of its file.
    pub name: String,
    /// Number of its runs that have succeeded.
    pub successes: u64,
    /// Number of its runs that have failed.
    pub failures: u64,
    /// Sentences on the last run that has failed.
    pub last_failure: Option<String>,
}

/// The step cannot go on, because the run has ended, the members have changed, or a quiet period has ended its faults.
struct Stopped;

/// A step `available` while it runs.
struct Phase<'s, 'a, N: Node> {
    simulator: &'s mut Simulator<'a, N>,
    step: usize,
    claim: &'a Availability,
    healed_at: Time,
    healthy: Vec<NodeId>,
    away: Vec<NodeId>,
    /// Selects the node of the next request.
    turn: usize,
    /// The node that must take the next write, if no other will do.
    only_server: Option<NodeId>,
    /// The nodes that lead, with their terms.
    leaders: Vec<(NodeId, u64)>,
    /// The times at which a node began to lead.
    elections: Vec<Time>,
    is_late: bool,
}

impl<'a, N: Node> Simulator<'a, N> {
    /// Runs the step to its end. No other step happens meanwhile.
    #[cold]
    pub(super) fn check_availability(
        &mut self,
        step: usize,
        claim: &'a Availability,
        lasts: Duration,
    ) -> Result<(), NoEffectReason> {
        let checks = claim.checks().map(|check| format!("{AVAILABLE} {check}"));
        checks
            .chain([AVAILABLE.to_owned()])
            .for_each(|it| self.trace.remarks.account.declare(Topic::Property, &it));
        let away = self.choose_away(claim)?;
        if self.mode.manual {
            self.end_manual_mode();
        }
        let noise = self.transport.noise.take();
        self.clients.retries.stop();
        self.phase.checks_availability = true;
        self.heal_all_but(&away, claim);
        self.record_lasting_cuts(step);
        let mut healthy = self.present_nodes();
        healthy.retain(|node| !away.contains(node));
        let mut phase = Phase {
            step,
            claim,
            healed_at: self.now,
            healthy,
            away,
            turn: 0,
            only_server: None,
            leaders: self.leaders().collect(),
            elections: Vec::new(),
            is_late: false,
            simulator: self,
        };
        let is_kept = phase.run(lasts).is_ok();
        let counts = Entry { incomplete: phase.is_late.into(), ..Entry::once(is_kept) };
        self.trace.remarks.account.add(Topic::Property, AVAILABLE, &counts);
        self.phase.checks_availability = false;
        invariant!(self.transport.noise.is_none(), "noise has begun during a step `available`");
        self.transport.noise = noise;
        self.recorders.timeline.mark_changed();
        self.plan.operation_answered(step, is_kept, self.now);
        Ok(())
    }

    pub(super) fn leaders(&self) -> impl Iterator<Item = (NodeId, u64)> {
        let leaders = self.processes.iter().filter(|process| process.reported.role.leads());
        leaders.map(|process| (process.io.id, process.reported.role.term))
    }
}

impl<N: Node> Phase<'_, '_, N> {
    #[deny(clippy::wildcard_enum_match_arm)]
    fn run(&mut self, lasts: Duration) -> Result<(), Stopped> {
        if !self.away.is_empty() {
            self.note(format!("away: {}", join_nodes(self.away.iter().copied())));
        }
        let checks = self.checks();
        self.await_success(false)?;
        self.note("it serves".to_owned());
        let recovery = self.now().since(self.healed_at);
        self.simulator.trace.remarks.account.add_recovery(recovery);
        let probes = self.probe_each_key(lasts)?;
        self.keep_writing(lasts)?;
        self.await_most_successes(probes, lasts)?;
        checks.iter().for_each(|check| self.count(check));
        for &guarantee in &self.claim.guarantees {
            match guarantee {
                Guarantee::EachNode => self.write_at_each_node()?,
                Guarantee::OneLeader => self.await_one_leader()?,
                Guarantee::SameMembers | Guarantee::LiveMembers => self.await_views(guarantee)?,
                _ => unreachable!(),
            }
        }
        if self.claim.bears(Adversity::Returns) && !lasts.is_zero() {
            self.check_returns(lasts)?;
        }
        Ok(())
    }

    const fn now(&self) -> Time {
        self.simulator.now
    }

    fn note(&mut self, text: String) {
        self.simulator.order += 1;
        if self.simulator.records_events() {
            let at = self.simulator.moment();
            self.simulator.trace.remarks.ending.availability_notes.push((at, text.clone()));
        }
        self.simulator.record(None, None, || EventKind::Note(text));
    }

    fn count(&mut self, check: &str) {
        let account = &mut self.simulator.trace.remarks.account;
        account.add(Topic::Property, &format!("{AVAILABLE} {check}"), &Entry::once(true));
    }

    fn absences(&self) -> Vec<(NodeId, String)> {
        let describe = |node| self.simulator.describe_absence(node, &self.healthy, self.claim);
        self.away.iter().map(|node| (*node, describe(*node))).collect()
    }

    /// The parts of the claim that these faults put to the test, as [`Availability::checks`] names them.
    #[deny(clippy::wildcard_enum_match_arm)]
    fn checks(&self) -> Vec<String> {
        let simulator = &*self.simulator;
        let is_cut =
            |from: &NodeId, to: &NodeId| simulator.transport.network.links.is_cut(*from, *to);
        let has = |adversity, node: &NodeId| {
            let process = &simulator.processes[node.index()];
            let links =
                || self.healthy.iter().map(|other| (is_cut(node, other), is_cut(other, node)));
            let is_met = match adversity {
                Adversity::PartialCuts => links().min() != links().max(),
                Adversity::OneWayCuts => links().any(|(sends, hears)| sends != hears),
                Adversity::HungDisks => simulator.has_hung_disk(*node, self.claim),
                Adversity::Returns => false,
                _ => unreachable!(),
            };
            is_met && !process.is_down() && !process.paused
        };
        let met =
            self.claim.adversities.iter().filter(|it| self.away.iter().any(|node| has(**it, node)));
        let any = (!self.away.is_empty()).then(|| Availability::WITH_A_NODE_AWAY.to_owned());
        met.map(|adversity| adversity.check()).chain(any).collect()
    }

    /// Handles the next event, or lets the time pass until `deadline`.
    fn wait(&mut self, deadline: Time) -> Result<(), Stopped> {
        Run(self.simulator).wait(deadline);
        if !self.simulator.leaders().eq(self.leaders.iter().copied()) {
            let before = std::mem::replace(&mut self.leaders, self.simulator.leaders().collect());
            let new = self.leaders.iter().filter(|leader| !before.contains(leader));
            self.elections.extend(new.map(|_| self.simulator.now));
        }
        let is_healed = self.simulator.phase.suspends_faults && !self.away.is_empty();
        if self.simulator.end.is_none() && !is_healed { Ok(()) } else { Err(Stopped) }
    }

    fn wait_for(&mut self, time: Duration) -> Result<(), Stopped> {
        let deadline = self.now() + time;
        while self.now() < deadline {
            self.wait(deadline)?;
        }
        Ok(())
    }

    /// The nodes that a client may try: those that run and that at least one healthy node hears.
    fn servers(&self) -> Vec<NodeId> {
        let simulator = &*self.simulator;
        let is_heard = |node: &&NodeId| {
            let process = &simulator.processes[node.index()];
            let is_cut = |other: &NodeId| simulator.transport.network.links.is_cut(**node, *other);
            !process.is_down() && !process.paused && !self.healthy.iter().all(is_cut)
        };
        let nodes = self.healthy.iter().chain(self.away.iter().filter(is_heard)).copied();
        nodes.filter(|node| simulator.processes[node.index()].serves_clients).collect()
    }

    /// The one of these nodes that leads the highest term.
    fn leader_among(&self, nodes: &[NodeId]) -> Option<(NodeId, u64)> {
        let leaders = self.leaders.iter().filter(|(node, _)| nodes.contains(node));
        leaders.max_by_key(|(_, term)| *term).copied()
    }

    fn tests(&self) -> Vec<ProbeTest> {
        self.simulator.environment.harness.map_or_else(Vec::new, Harness::probe_tests)
    }

    /// A fault that is over can still end a program.
    fn restart_healthy_nodes(&mut self) {
        for &id in &self.healthy {
            let process = &self.simulator.processes[id.index()];
            let is_left_down =
                process.is_down() && process.can_start() && process.supervisor.starts_at.is_none();
            if is_left_down && self.simulator.end.is_none() {
                self.simulator.order += 1;
                self.simulator.start(id, None);
            }
        }
    }

    fn keep_writing(&mut self, lasts: Duration) -> Result<(), Stopped> {
        for _ in 0..if lasts.is_zero() { 0 } else { FURTHER_WRITES } {
            self.wait_for(lasts / FURTHER_WRITES)?;
            self.await_success(true)?;
        }
        Ok(())
    }

    /// Does nothing if the healthy nodes hear another one. That may lead, and be out of reach for some of them.
    fn write_at_each_node(&mut self) -> Result<(), Stopped> {
        let servers = self.servers();
        let takes_writes = self.tests().is_empty()
            && !self.simulator.environment.harness.is_some_and(Harness::asks_only_leader);
        if takes_writes && servers.iter().all(|node| self.healthy.contains(node)) {
            for node in servers {
                self.only_server = Some(node);
                self.await_success(true)?;
            }
            self.only_server = None;
            self.count(&Guarantee::EachNode.check());
        }
        Ok(())
    }

    /// The time until which a condition may stay false, after the writes have taken theirs.
    fn deadline_of_conditions(&self) -> Time {
        (self.healed_at + self.claim.within * 2).max(self.now() + self.claim.within / 2)
    }

    /// Whether a node is cut off from the healthy ones, and could otherwise work.
    fn is_only_cut_off(&self, node: NodeId) -> bool {
        let simulator = &*self.simulator;
        simulator.is_cut_off(node, &self.healthy)
            && !simulator.has_hung_disk(node, self.claim)
            && !simulator.is_kept_away(node)
    }

    /// One of these nodes that still leads, with its group. A group counts only if a healthy node votes in it or leads it,
    /// because it may have all of its voters among them.
    fn stale_leader(&self, cut_off: &[NodeId]) -> Option<(NodeId, Option<&'static str>)> {
        let processes = &self.simulator.processes;
        let in_group = self.simulator.trace.remarks.groups.all.iter().find_map(|group| {
            let leads = |node: &&NodeId| {
                processes[node.index()].reported.group_roles.get(group.name).leads()
            };
            let voters = group.config().unwrap_or_default().voters;
            let counts = self.healthy.iter().any(|node| leads(&node) || voters.contains(*node));
            Some((*cut_off.iter().find(leads).filter(|_| counts)?, Some(group.name)))
        });
        in_group.or_else(|| Some((self.leader_among(cut_off)?.0, None)))
    }

    fn await_one_leader(&mut self) -> Result<(), Stopped> {
        let is_cut_off = |node: &NodeId| self.is_only_cut_off(*node);
        let cut_off: Vec<NodeId> = self.away.iter().copied().filter(is_cut_off).collect();
        let deadline = self.deadline_of_conditions();
        while let Some((node, group)) = self.stale_leader(&cut_off) {
            if self.now() >= deadline {
                return Err(self.fail(Miss::SecondLeader(node, group), self.healed_at));
            }
            self.wait(deadline)?;
            self.is_late |= self.now() > self.healed_at + self.claim.within;
        }
        if !cut_off.is_empty() && !self.leaders.is_empty() {
            self.count(&Guarantee::OneLeader.check());
        }
        Ok(())
    }

    /// The healthy nodes, without those whose facts say that they have left the group or not joined it yet.
    fn members(&self) -> Vec<NodeId> {
        let group =
            self.simulator.recorders.reports_members.then(|| self.simulator.reported_membership());
        let group = group.filter(|group| group.nodes().any(|node| group.joined(node).is_some()));
        let is_member = |node: &NodeId| group.as_ref().is_none_or(|it| it.joined(*node).is_some());
        self.healthy.iter().copied().filter(is_member).collect()
    }

    /// Splits the members into the sets that must have equal views.
    fn clusters(&self) -> BTreeSet<Vec<NodeId>> {
        let (members, harness) = (self.members(), self.simulator.environment.harness);
        let replicas = |node: &NodeId| -> Vec<NodeId> {
            let is_replica =
                |other: &NodeId| harness.is_none_or(|it| it.are_replicas(*node, *other));
            members.iter().copied().filter(is_replica).collect()
        };
        members.iter().map(replicas).filter(|nodes| !nodes.is_empty()).collect()
    }

    /// The members that each of these nodes knows, as far as the nodes report them.
    fn views(&self, nodes: &[NodeId]) -> Vec<(NodeId, Vec<String>)> {
        let simulator = &*self.simulator;
        let group = simulator.recorders.reports_members.then(|| simulator.reported_membership());
        let view = |id: &NodeId| {
            let node = simulator.processes[id.index()].node.as_ref()?;
            // A `ClusterView` has room for 64 members.
            let own = node.cluster_view().members.filter(|_| simulator.schedule.nodes <= u64::BITS);
            let members: Option<Vec<NodeId>> = match (own, &group) {
                (Some(members), _) => Some(members.iter().collect()),
                (None, Some(group)) => {
                    let is_member =
                        |other: &NodeId| other == id || group.considers_member(*id, *other);
                    Some(group.nodes().filter(is_member).collect())
                }
                (None, None) => None,
            };
            let names = members.map(|members| members.iter().map(NodeId::to_string).collect());
            Some((
                *id,
                simulator.environment.harness.and_then(|harness| harness.members(*id)).or(names)?,
            ))
        };
        nodes.iter().filter_map(view).collect()
    }

    fn await_views(&mut self, wanted: Guarantee) -> Result<(), Stopped> {
        let (since, within) = (self.healed_at, self.claim.within);
        let deadline = self.deadline_of_conditions();
        let mut has_waited = false;
        // While the operator changes the members, no view is wrong.
        while self.simulator.present_nodes().iter().all(|node| !self.simulator.is_kept_away(*node))
        {
            if self
                .simulator
                .environment
                .harness
                .is_some_and(|harness| harness.ask_for_members(&self.healthy))
            {
                self.simulator.update_operator();
                self.wait_for(within / 8)?;
            }
            let clusters = self.clusters();
            let (mut is_complete, mut wrong) = (!clusters.is_empty(), None);
            for nodes in clusters {
                let views = self.views(&nodes);
                is_complete &= views.len() == nodes.len();
                let are_right = views.iter().all(|(_, members)| {
                    let is_live = members.len() == nodes.len() || wanted == Guarantee::SameMembers;
                    *members == views[0].1 && members.len() >= nodes.len() && is_live
                });
                wrong = wrong.or((!are_right).then_some(views));
            }
            if is_complete && wrong.is_none() {
                self.is_late |= has_waited && self.now() > since + within;
                self.count(&wanted.check());
                return Ok(());
            } else if self.now() >= deadline {
                // Without all views, the account names the check as untried.
                return wrong.map_or(Ok(()), |views| Err(self.fail(Miss::Views(views), since)));
            }
            has_waited = true;
            self.wait_for(within / 8)?;
        }
        Ok(())
    }

    /// Lets the nodes return that are cut off. A node that left during an election may rightly depose the leader, so
    /// that counts only if it happens again with a follower that leaves a calm cluster.
    fn check_returns(&mut self, lasts: Duration) -> Result<(), Stopped> {
        let Some(first) = self.let_return(lasts)? else { return Ok(()) };
        self.await_success(true)?;
        self.wait_for(lasts)?;
        let leader = self.leader_among(&self.healthy).map(|(node, _)| node);
        let mut candidates = first.1.clone().into_iter().chain([first.2]);
        let Some(node) = candidates.find(|node| leader.is_some_and(|it| it != *node)) else {
            return Ok(());
        };
        if !self.simulator.may_be_away(
            self.claim,
            &[&self.away[..], &[node]].concat(),
            self.healed_at,
        ) {
            return Ok(());
        }
        self.healthy.retain(|other| *other != node);
        self.away.push(node);
        for other in &self.healthy {
            self.simulator.transport.network.links.cut(node, *other);
            self.simulator.transport.network.links.cut(*other, node);
        }
        self.simulator.record_lasting_cuts(self.step);
        self.note(format!("{node} is cut off, to see whether that happens again"));
        self.keep_writing(lasts)?;
        let Some(second) = self.let_return(lasts)? else { return Ok(()) };
        let since = first.0;
        Err(self.fail(Miss::Returns([first, second]), since))
    }

    /// Returns the time, the nodes that have returned and the leader, if that has then lost its office.
    fn let_return(
        &mut self,
        lasts: Duration,
    ) -> Result<Option<(Time, Vec<NodeId>, NodeId)>, Stopped> {
        let Some(leader) = self.leader_among(&self.healthy) else { return Ok(None) };
        let nodes: Vec<NodeId> =
            self.away.iter().copied().filter(|it| self.is_only_cut_off(*it)).collect();
        self.away.retain(|node| !nodes.contains(node));
        if nodes.is_empty() {
            return Ok(None);
        }
        self.healthy.extend(&nodes);
        self.healthy.sort_unstable();
        for (node, other) in
            nodes.iter().flat_map(|node| self.healthy.iter().map(move |it| (node, it)))
        {
            self.simulator.transport.network.links.restore(*node, *other);
            self.simulator.transport.network.links.restore(*other, *node);
        }
        self.simulator.recorders.timeline.mark_changed();
        self.note(format!("the links of {} work again", join_nodes(nodes.iter().copied())));
        // TCP and most programs wait up to twice as long for each further attempt.
        let (at, deadline) = (self.now(), self.now() + lasts * 2);
        while self.now() < deadline && self.leaders.contains(&leader) {
            self.wait(deadline)?;
        }
        self.count(&Adversity::Returns.check());
        Ok((!self.leaders.contains(&leader)).then_some((at, nodes, leader.0)))
    }

    /// Ends the run, unless a change of the members has taken the quorum from the healthy nodes.
    fn fail(&mut self, miss: Miss, since: Time) -> Stopped {
        let simulator = &*self.simulator;
        let mut absent = simulator.present_nodes();
        absent.retain(|node| !self.healthy.contains(node) || simulator.is_kept_away(*node));
        if !simulator.may_be_away(self.claim, &absent, self.healed_at) {
            self.note("the members have changed, so the healthy nodes are too few".to_owned());
            return Stopped;
        }
        let leaders = self.leaders.iter().map(|(node, _)| *node).collect();
        self.simulator.trace.remarks.ending.missed_claim = Some(Box::new(MissedClaim {
            claim: self.claim.clone(),
            miss,
            healed_at: self.healed_at,
            since,
            healthy: self.healthy.clone(),
            away: self.absences(),
            leaders: simulator.trace.roles.contains(&"leader").then_some(leaders),
            elections: self.elections.iter().filter(|at| **at >= since).count(),
        }));
        self.simulator.end = Some(End::Open);
        Stopped
    }
}
