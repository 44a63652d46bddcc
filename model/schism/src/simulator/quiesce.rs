//! Runs the quiesce phase, which ends every run and checks that the cluster recovers when nothing
//! disturbs it any more.
//!
//! All faults and all noise end, nodes that are down start, and messages that were held back are
//! delivered. Then a probe write must succeed through some voter, every voter must apply it, and
//! reads check what the run's writes left behind. The voters are those of the newest reported
//! configuration, or all nodes if none was reported. Removed nodes and learners are not checked.
//!
//! The nodes keep their random election timeouts in this phase. With fixed ones, healthy systems
//! would fail to elect a leader.

use super::{Lane, QueuedEvent, Simulator};
use crate::fact::{FactRecord, NodeSet};
use crate::history::Outcome;
use crate::id::{ClientId, NodeId, RequestId};
use crate::judge::expectations;
use crate::node::Node;
use crate::observation::observe;
use crate::reference::membership::Group;
use crate::spec::Spec;
use crate::time::Time;
use crate::trace::{End, EventKind};
use std::time::Duration;

pub(crate) struct Quiesce {
    began: Time,
    /// Whether the simulator sends the probes. A harness may send its own.
    is_probing: bool,
    deadline: Time,
    attempts: u64,
    /// The node that acknowledged the probe write, and the request.
    acked_probe: Option<(NodeId, RequestId)>,
    /// The highest index that any node had applied when the last probe write was sent.
    applied_before_probe: u64,
    /// The lowest index that the acknowledged probe write can have in the log. Used if nodes don't
    /// name the requests that they apply. A node may acknowledge a write before any node applies it.
    probe_index: u64,
    /// Number of reads that have no successful answer yet.
    pending_reads: usize,
    retries: u32,
    /// Which node has applied which probe write.
    applied: Vec<(NodeId, RequestId)>,
    /// The log index of each probe write.
    log_indices: Vec<(RequestId, u64)>,
    /// Nodes that were restored from a snapshot, and the last log index that it covers.
    restored: Vec<(NodeId, u64)>,
    /// The members' views of each other, if nodes report them.
    membership: Option<Group>,
}

/// Delay before the probe write is tried at the next node.
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// First value that probe writes use. Generated operations never write these.
const FIRST_PROBE: u64 = 900_000;
/// Every read is sent to every voter if that takes at most this number of requests. Otherwise, each
/// read is sent to one voter.
const MAX_READS: usize = 24;
/// Number of failed reads that are retried at once. After that, there is a pause before each retry.
const IMMEDIATE_RETRIES: u32 = 50;

impl<N: Node> Simulator<'_, N> {
    pub(crate) fn begin_quiesce(&mut self) {
        self.end_idle_period(None);
        self.record(None, None, || EventKind::Quiesce);
        self.trace.remarks.quiesced_at = Some(self.now);
        self.plan.stop();
        if self.manual {
            self.end_manual_mode();
        }
        self.noise = None;
        self.timeline.mark_changed();
        self.retries.stop();
        let membership = self.reports_members.then(|| self.reported_membership());
        self.quiesce = Some(Quiesce {
            began: self.now,
            is_probing: false,
            deadline: self.now,
            attempts: 0,
            acked_probe: None,
            applied_before_probe: 0,
            probe_index: 0,
            pending_reads: 0,
            retries: 0,
            applied: Vec::new(),
            log_indices: Vec::new(),
            restored: Vec::new(),
            membership,
        });
        self.end_all_faults();
        match self.harness {
            Some(harness) => self.quiesce_with(harness),
            None => self.begin_probes(),
        }
    }

    pub(super) fn begin_probes(&mut self) {
        let Some(quiesce) = &mut self.quiesce else { return };
        let deadline = self.now + self.schedule.timing.settle;
        quiesce.is_probing = true;
        quiesce.began = self.now;
        quiesce.deadline = deadline;
        self.enqueue(deadline, Lane::Timeout, QueuedEvent::Probe);
        self.enqueue(self.now, Lane::Client, QueuedEvent::Probe);
    }

    pub(super) fn end_probes(&mut self) {
        if let Some(quiesce) = &mut self.quiesce {
            quiesce.is_probing = false;
            quiesce.acked_probe = None;
        }
    }

    /// Repairs all links and machines, delivers the messages that were held back, and starts the
    /// nodes that are down.
    fn end_all_faults(&mut self) {
        self.end_network_faults();
        for id in (0..self.processes.len()).map(NodeId::from_index) {
            self.process(id).pending_crash = None;
            self.end_all_machine_faults(id);
            self.resume(id);
            if self.process(id).can_start() && self.end.is_none() {
                self.start(id, None);
            }
        }
    }

    /// Ends all faults for the rest of the run if this expectation was not met. Clients go on.
    pub(crate) fn check_abort(&mut self, entry: usize) {
        let nodes = self.schedule.nodes;
        let mut observation = observe(&self.trace, nodes);
        observation.ended = self.moment();
        let expectation = &self.trace.expectations.entries[entry];
        if self.aborted || !expectations::aborts(expectation, &observation) {
            return;
        }
        let text = format!("not met: {}; all faults end", expectation.expect);
        self.record(None, None, || EventKind::Note(text));
        self.aborted = true;
        self.timeline.mark_changed();
        self.end_all_faults();
    }

    /// Sends a probe write to the next voter, or ends the run if the deadline has passed.
    pub(crate) fn send_probe(&mut self) {
        let Some(quiesce @ Quiesce { is_probing: true, .. }) = &mut self.quiesce else { return };
        if self.now >= quiesce.deadline {
            self.end_quiesce();
            return;
        }
        if quiesce.acked_probe.is_some() {
            return;
        }
        quiesce.applied_before_probe = self.last_applied;
        let attempt = quiesce.attempts;
        quiesce.attempts += 1;
        let node = self.voter(attempt as usize);
        self.send_request(None, ClientId::PROBE, node, N::Spec::probe(FIRST_PROBE + attempt));
    }

    pub(crate) fn probe_answered(&mut self, operation: usize, acked: bool) {
        let entry = &self.trace.history.operations[operation];
        let (node, request) = (entry.node, entry.request);
        let is_read = N::Spec::is_read(&entry.op);
        let applied = node.map_or(0, |node| self.process(node).applied);
        let Some(quiesce @ Quiesce { is_probing: true, .. }) = &mut self.quiesce else { return };
        let Some(node) = node else { return };
        match (is_read, acked) {
            (false, true) if quiesce.acked_probe.is_none() => {
                quiesce.acked_probe = Some((node, request));
                quiesce.probe_index = applied.max(quiesce.applied_before_probe + 1);
                // The reads get as much time as the write had.
                quiesce.deadline = self.now + self.schedule.timing.settle;
                let deadline = quiesce.deadline;
                self.enqueue(deadline, Lane::Timeout, QueuedEvent::Probe);
                self.read_back_writes();
            }
            (false, false) if quiesce.acked_probe.is_none() => {
                self.enqueue(self.now + RETRY_DELAY, Lane::Client, QueuedEvent::Probe);
            }
            (true, true) => quiesce.pending_reads -= 1,
            (true, false) => self.schedule_read_retry(operation),
            _ => {}
        }
        self.check_settled();
    }

    /// The voters, by increasing id.
    fn voters(&self) -> impl Iterator<Item = NodeId> {
        let voters = self.newest_config.map(|(_, config)| config.voters.0 | config.outgoing.0);
        let servers = self.processes.iter().filter(|process| process.serves_clients);
        let all = servers.map(|process| process.io.id);
        all.filter(move |node| voters.is_none_or(|voters| NodeSet(voters).contains(*node)))
    }

    /// The voter that is asked in this turn. The voters take turns by increasing id.
    fn voter(&self, turn: usize) -> NodeId {
        let count = self.voters().count().max(1);
        self.voters().nth(turn % count).unwrap_or(NodeId(1))
    }

    /// Reads what the run's writes left behind, through every voter if that takes few reads. The
    /// probe write is read only if no node has named a request that it applied, because then nothing
    /// else shows that this write reached the voters.
    fn read_back_writes(&mut self) {
        let mut reads = Vec::new();
        let skips_probe = self.reports_requests && !self.trace.remarks.groups.have_facts();
        for operation in &self.trace.history.operations {
            if (operation.is_probe() && skips_probe) || N::Spec::is_read(&operation.op) {
                continue;
            }
            if let Some(read) = N::Spec::read_back(&operation.op)
                && !reads.contains(&read)
            {
                reads.push(read);
            }
        }
        let nodes = self.voters().count();
        let voters_per_read = if reads.len() * nodes <= MAX_READS { nodes } else { 1 };
        for (turn, read) in reads.into_iter().enumerate() {
            for offset in 0..voters_per_read {
                self.send_request(None, ClientId::PROBE, self.voter(turn + offset), read.clone());
                if let Some(quiesce) = &mut self.quiesce {
                    quiesce.pending_reads += 1;
                }
            }
        }
    }

    fn schedule_read_retry(&mut self, operation: usize) {
        let Some(quiesce) = &mut self.quiesce else { return };
        quiesce.retries += 1;
        if quiesce.retries > IMMEDIATE_RETRIES {
            self.enqueue(
                self.now + RETRY_DELAY,
                Lane::Client,
                QueuedEvent::RetryRead { operation },
            );
        } else {
            self.retry_read(operation);
        }
    }

    /// Retries a read that was not acknowledged. Followers may refuse reads, so the node that
    /// acknowledged the probe write is asked first, then the voters after it. After many failures,
    /// each voter is asked in turn.
    pub(crate) fn retry_read(&mut self, operation: usize) {
        let Some(Quiesce { acked_probe: Some((first, _)), retries, .. }) = self.quiesce else {
            return;
        };
        let entry = &self.trace.history.operations[operation];
        let (read, last) = (entry.op.clone(), entry.node);
        let position = |node| self.voters().position(|voter| Some(voter) == node).unwrap_or(0);
        let turn = match retries {
            ..=IMMEDIATE_RETRIES => position(Some(first)) + retries as usize / 4,
            _ => position(last) + 1,
        };
        self.send_request(None, ClientId::PROBE, self.voter(turn), read);
    }

    /// Records that a node applied a log entry, with its request if the node named it.
    pub(crate) fn node_applied(&mut self, node: NodeId, index: u64, request: Option<RequestId>) {
        let Some(quiesce) = &mut self.quiesce else { return };
        match request {
            Some(request) if request.client == ClientId::PROBE => {
                quiesce.applied.push((node, request));
                quiesce.log_indices.push((request, index));
                self.check_settled();
            }
            None if !self.reports_requests => self.check_settled(),
            _ => {}
        }
    }

    /// Records that a node was restored from a snapshot. It will not apply the entries up to
    /// `index` one by one.
    pub(crate) fn node_restored(&mut self, node: NodeId, index: u64) {
        if let Some(quiesce) = &mut self.quiesce {
            quiesce.restored.push((node, index));
            self.check_settled();
        }
    }

    /// The members' views of each other, from all facts so far.
    pub(super) fn reported_membership(&self) -> Group {
        let mut group = Group::new(self.processes.len() as u32);
        for record in &self.trace.facts {
            // Contradictory facts are reported by a property, not here.
            let _ = group.check_fact(record);
        }
        group
    }

    /// Updates the members' views with a new fact, and checks whether the run can end.
    pub(crate) fn update_membership(&mut self, record: &FactRecord) {
        self.reports_members = true;
        let members = self.processes.len() as u32;
        if let Some(quiesce) = &mut self.quiesce {
            let group = quiesce.membership.get_or_insert_with(|| Group::new(members));
            let _ = group.check_fact(record);
            self.check_settled();
        }
    }

    /// Whether all members agree on the membership. Also `true` if nodes don't report it.
    fn members_agree(&mut self) -> bool {
        let group = self.quiesce.as_mut().and_then(|quiesce| quiesce.membership.as_mut());
        group.is_none_or(|group| group.disagreement().is_none())
    }

    pub(crate) fn check_settled(&mut self) {
        if self.quiesce.as_ref().is_none_or(|quiesce| quiesce.acked_probe.is_none())
            || !self.members_agree()
        {
            return;
        }
        if let Some(quiesce) = &self.quiesce
            && let Some((node, request)) = quiesce.acked_probe
            && quiesce.pending_reads == 0
            && self.are_nodes_stable()
            && self.lagging_voters(request).is_empty()
        {
            self.end = Some(End::Settled {
                node,
                lagging: Vec::new(),
                disagreeing: Vec::new(),
                unanswered_read: None,
            });
        }
    }

    /// The members whose view of the membership is wrong.
    fn disagreeing_members(&self) -> Vec<NodeId> {
        let group = self.quiesce.as_ref().and_then(|quiesce| quiesce.membership.as_ref());
        group.map_or(Vec::new(), |group| group.dissenters().collect())
    }

    /// The voters that have not applied this request. Empty if nodes don't report
    /// applied entries.
    fn lagging_voters(&self, request: RequestId) -> Vec<NodeId> {
        let Some(quiesce) = &self.quiesce else { return Vec::new() };
        let log_index =
            quiesce.log_indices.iter().find(|(other, _)| *other == request).map(|(_, at)| *at);
        // The request may be in the log of a group.
        if !self.reports_applied || log_index.is_none() && self.trace.remarks.groups.have_facts() {
            return Vec::new();
        }
        if !self.reports_requests {
            let lags = |node: &NodeId| self.processes[node.index()].applied < quiesce.probe_index;
            return self.voters().filter(lags).collect();
        }
        let was_restored = |node: &NodeId| {
            let covers = |(other, upto): &(NodeId, u64)| {
                other == node && log_index.is_some_and(|log_index| *upto >= log_index)
            };
            quiesce.restored.iter().any(covers)
        };
        let has_applied =
            |node: &NodeId| quiesce.applied.contains(&(*node, request)) || was_restored(node);
        self.voters().filter(|node| !has_applied(node)).collect()
    }

    /// The index of a read of the quiesce phase that no voter answered successfully.
    fn unanswered_read(&self) -> Option<usize> {
        let all = &self.trace.history.operations;
        let is_read =
            |operation: &usize| all[*operation].is_probe() && N::Spec::is_read(&all[*operation].op);
        let reads = || (0..all.len()).filter(is_read);
        let is_answered = |operation: usize| matches!(all[operation].outcome, Outcome::Ok(_));
        reads()
            .find(|read| !reads().any(|other| all[other].op == all[*read].op && is_answered(other)))
    }

    /// Ends the run because the quiesce phase has timed out.
    pub(crate) fn end_quiesce(&mut self) {
        if let Some(end) = self.end_with_unstable_node() {
            self.end = Some(end);
            return;
        }
        let quiesce = self.quiesce.as_ref();
        self.end = Some(match quiesce.and_then(|quiesce| quiesce.acked_probe) {
            Some((node, request)) => End::Settled {
                node,
                lagging: self.lagging_voters(request),
                disagreeing: self.disagreeing_members(),
                unanswered_read: self.unanswered_read(),
            },
            None => {
                let began = quiesce.map_or(self.now, |quiesce| quiesce.began);
                End::Unsettled { waited: self.now.since(began) }
            }
        });
    }
}
