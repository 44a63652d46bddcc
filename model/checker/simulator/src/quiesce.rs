//! Runs the quiesce phase, which ends every run and checks that the cluster recovers when nothing
//! disturbs it any more.
//!
//! All faults and all noise end, nodes that are down start, and messages that were held back are
//! delivered. Then the simulator carries out the tasks of an [`Ending`].
//! The voters are those of the newest reported
//! configuration that was not overwritten, or all nodes if none was reported. Removed nodes and learners are not checked.
//!
//! The nodes keep their random election timeouts in this phase. With fixed ones, healthy systems
//! would fail to elect a leader.

use super::admin_requests::OpenRequest;
use super::ending::{Ending, HealedCluster, Pace, Rules, Task, find_violation};
use super::{Lane, Op, QueuedEvent, Run, Simulator};
use schism_base::invariant;
use schism_core::fault::{Fault, OperatorStep};
use schism_core::node::Node;
use schism_core::run_options::RunOptions;
use schism_history::history::History;
use schism_history::id::{ClientId, NodeId};
use schism_history::spec::Spec;
use schism_history::time::Time;
use schism_history::verdict::Violation;
use schism_properties::judge::expectations;
use schism_recording::observation::observe;
use schism_recording::trace::{End, EventKind, Trace};
use schism_reference::fact::{FactRecord, NodeSet};
use schism_reference::membership::Group;
use std::cell::RefCell;

pub(crate) struct Quiesce<N: Node> {
    /// `None` while a harness sends the requests.
    ending: Option<Box<Ending<N>>>,
    /// The times for which a [`QueuedEvent::Probe`] is queued.
    wakes: Vec<Time>,
    /// The members' views of each other, if nodes report them.
    membership: Option<RefCell<Group>>,
    /// The request that is repeated after the ending, and the result of that ending.
    open_request: Option<(OpenRequest, End)>,
}

impl<N: Node> Quiesce<N> {
    /// See [`Ending::behind_at`].
    pub(super) fn behind_at(&self) -> Option<Time> {
        self.ending.as_ref()?.behind_at()
    }
}

impl<N: Node> HealedCluster<N> for Simulator<'_, N> {
    fn rules(&self) -> Rules {
        let options = self.run_options();
        let rules = Rules::new(self.schedule.timing.settle, self.schedule.header.idle);
        Rules {
            pace: Pace::Simulated,
            allows_stale_reads: !self.environment.lag_tolerant.is_empty(),
            follows_logs: true,
            awaits_commits: options.awaits_followers(),
            ..rules.in_virtual_time()
        }
    }

    fn probe_write(&self, unique: u64) -> Op<N> {
        if self.run_options().has_progress_rules() {
            N::Spec::probe(unique)
        } else {
            N::Spec::earlier_probe(unique)
        }
    }

    fn record_so_far(&self) -> &Trace<N> {
        &self.trace
    }

    fn is_pending(&self, operation: usize) -> bool {
        self.clients.requests.is_waiting(operation)
    }

    /// The voters, by increasing id.
    fn readers(&self) -> Vec<NodeId> {
        let voters = self
            .recorders
            .configurations
            .newest()
            .map(|config| config.voters.0 | config.outgoing.0);
        let servers = self.processes.iter().filter(|process| process.serves_clients);
        let all = servers.map(|process| process.io.id);
        all.filter(|node| voters.is_none_or(|voters| NodeSet(voters).contains(*node))).collect()
    }

    fn required_answers(&self) -> Option<usize> {
        let readers = self.readers();
        let mut nodes = readers.iter().map(|id| self.processes[id.index()].node.as_ref());
        let are_all_bound = nodes.all(|node| node.is_some_and(N::answers_reads_as_follower));
        (are_all_bound && self.run_options().has_progress_rules()).then_some(readers.len())
    }

    fn judge_responses(&self, history: &History<N::Spec>) -> Option<Violation> {
        find_violation(self.environment.lag_tolerant, (&self.trace, self.schedule.nodes), history)
    }

    fn is_stable(&self) -> bool {
        let group = self.phase.quiesce.as_ref().and_then(|quiesce| quiesce.membership.as_ref());
        self.are_nodes_stable() && group.is_none_or(|it| it.borrow_mut().disagreement().is_none())
    }
}

impl<N: Node> Run<'_, '_, N> {
    /// Begins or ends a quiet period. At its start all faults end, and while it lasts no step begins another one.
    pub fn suspend_faults(&mut self, is_quiet: bool) {
        let was_quiet = std::mem::replace(&mut self.0.phase.suspends_faults, is_quiet);
        if is_quiet && !was_quiet && self.0.phase.quiesce.is_none() && self.0.end.is_none() {
            self.begin_event();
            self.0.recorders.timeline.mark_changed();
            self.0.end_all_faults();
            self.0.plan.give_up_triggers("a quiet period began before its trigger");
        }
    }
}

impl<N: Node> Simulator<'_, N> {
    pub(super) fn run_options(&self) -> RunOptions {
        self.processes.first().map(|it| it.io.host.options).unwrap_or_default()
    }

    pub(super) fn refuse_in_quiet_period(&self, fault: &Fault) -> Result<(), String> {
        let lacks_kind =
            matches!(fault, Fault::WakeLate { .. } | Fault::Operator(OperatorStep::Revive(_)));
        match self.phase.suspends_faults && (fault.kind().is_some() || lacks_kind) {
            true => Err("a program has asked for a quiet period".to_owned()),
            false => Ok(()),
        }
    }
    pub(crate) fn begin_quiesce(&mut self) {
        invariant!(self.phase.quiesce.is_none(), "the quiesce phase begins twice");
        invariant!(self.end.is_none(), "the quiesce phase begins after the end of the run");
        self.end_idle_period(None);
        self.expect_longer_run();
        self.record(None, None, || EventKind::Quiesce);
        self.trace.remarks.ending.quiesced_at = Some(self.now);
        self.processes.iter_mut().for_each(|process| process.io.host.is_quiescing = true);
        self.plan.stop();
        if self.mode.manual {
            self.end_manual_mode();
        }
        self.transport.noise = None;
        self.recorders.timeline.mark_changed();
        self.clients.retries.stop();
        let membership = self.recorders.reports_members.then(|| self.reported_membership().into());
        self.phase.quiesce =
            Some(Quiesce { ending: None, wakes: Vec::new(), membership, open_request: None });
        self.end_all_faults();
        self.assert_no_faults();
        match self.environment.harness {
            Some(harness) => self.quiesce_with(harness),
            None => self.begin_probes(),
        }
    }

    pub(super) fn begin_probes(&mut self) {
        invariant!(
            self.phase.quiesce.as_ref().is_some_and(|quiesce| quiesce.ending.is_none()),
            "the final requests begin twice, or before the quiesce phase"
        );
        let ending = Box::new(Ending::new(self, self.now));
        if let Some(quiesce) = &mut self.phase.quiesce {
            quiesce.ending = Some(ending);
            self.wake_ending(self.now);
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
        if self.phase.aborted || !expectations::aborts(expectation, &observation) {
            return;
        }
        let text = format!("not met: {}; all faults end", expectation.expect);
        self.record(None, None, || EventKind::Note(text));
        self.phase.aborted = true;
        self.recorders.timeline.mark_changed();
        self.end_all_faults();
    }

    /// Makes sure that the ending continues at this time or earlier.
    fn wake_ending(&mut self, at: Time) {
        if let Some(quiesce) = &mut self.phase.quiesce
            && quiesce.wakes.last().is_none_or(|earliest| at < *earliest)
        {
            quiesce.wakes.push(at);
            self.enqueue(at, Lane::Client, QueuedEvent::Probe);
        }
    }

    pub(super) fn handle_wake(&mut self) {
        let due = self.phase.quiesce.as_mut().and_then(|quiesce| quiesce.wakes.pop());
        invariant!(
            due.is_some_and(|at| at <= self.now),
            "the quiesce phase wakes at a time that it has not asked for"
        );
        self.continue_ending();
        let Some((request, end)) =
            self.phase.quiesce.as_mut().and_then(|it| it.open_request.take())
        else {
            return;
        };
        match self.repeat_request(request) {
            _ if self.end.is_some() => {}
            Some(next) => self.await_request(request, end, next),
            None => self.conclude(end),
        }
    }

    fn await_request(&mut self, request: OpenRequest, end: End, until: Time) {
        if let Some(quiesce) = &mut self.phase.quiesce {
            invariant!(
                quiesce.ending.is_none() && quiesce.open_request.is_none(),
                "an administrator's request is repeated while the checker waits for something else"
            );
            quiesce.open_request = Some((request, end));
        }
        self.wake_ending(until);
    }

    /// Ends the run, unless the cluster has recovered and still has to carry out a request of its administrator.
    fn complete_ending(&mut self, end: End) {
        let remarks = &self.trace.remarks;
        let has_recovered = remarks.ending.unconverged.is_none()
            && remarks.doubts.is_empty()
            && matches!(&end, End::Settled { lagging, unanswered_read: None, .. } if lagging.is_empty());
        let is_checked = has_recovered && self.run_options().has_progress_rules();
        match is_checked.then(|| self.find_open_request()).flatten() {
            Some(request) => self.await_request(request, end, self.now),
            None => self.conclude(end),
        }
    }

    /// Carries out the tasks that are due.
    pub(super) fn continue_ending(&mut self) {
        let Some(mut ending) = self.phase.quiesce.as_mut().and_then(|it| it.ending.take()) else {
            return;
        };
        loop {
            match ending.poll(self, self.now) {
                Task::Send(node, op) => {
                    // The request must follow the answers of this event in the history.
                    self.order += 1;
                    self.send_request(None, ClientId::PROBE, node, op);
                }
                Task::Pause(until) | Task::Wait(Some(until)) => break self.wake_ending(until),
                Task::Wait(None) => break,
                Task::Probed(_) | Task::Inspect => {}
                Task::End(end) => {
                    ending.add_findings(&mut self.trace.remarks);
                    return self.complete_ending(end);
                }
            }
        }
        if let Some(quiesce) = &mut self.phase.quiesce {
            quiesce.ending = Some(ending);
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
        self.recorders.reports_members = true;
        let members = self.processes.len() as u32;
        if let Some(quiesce) = &mut self.phase.quiesce {
            let group = quiesce.membership.get_or_insert_with(|| Group::new(members).into());
            let _ = group.get_mut().check_fact(record);
            self.check_settled();
        }
    }

    /// Lets the ending continue after this event, if it only waits for the state of the nodes.
    #[inline]
    pub(crate) fn check_settled(&mut self) {
        if self
            .phase
            .quiesce
            .as_ref()
            .and_then(|it| it.ending.as_ref())
            .is_some_and(|it| it.awaits_facts())
        {
            self.wake_ending(self.now);
        }
    }

    fn conclude(&mut self, mut end: End) {
        self.assert_no_faults();
        if let End::Settled { disagreeing, .. } = &mut end
            && let Some(group) = self.phase.quiesce.as_mut().and_then(|it| it.membership.as_mut())
            && group.get_mut().disagreement().is_some()
        {
            disagreeing.extend(group.get_mut().dissenters());
        }
        self.end = Some(self.end_with_unstable_node().unwrap_or(end));
    }
}
