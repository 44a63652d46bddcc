//! The state of a cluster that runs in real time: its nodes, its links and its record. Each change is
//! recorded at the moment at which a backend reports it.

use super::recorder::RunRecorder;
use super::stall_watch::StallWatch;
use super::timeline_recorder::TimelineRecorder;
use schism::verdict::{Failure, Violation};
use schism::{Nemesis, Node, NodeId, Role, Schedule, Time};
use schism_core::expectation::{ClusterView, NodeStatus};
use schism_core::fault::{LinkFault, Standing};
use schism_core::group::{GroupReport, GroupRoles};
use schism_core::schedule::Timing;
use schism_recording::fault_timeline::recorder::ObservedCluster;
use schism_recording::trace::{EventKind, Trace};
use schism_reference::fact::Config;
use schism_simulator::{ClaimGuard, GuardedNode, LinkState, Op};
use std::collections::BTreeMap;
use std::mem::discriminant;
use tokio::time::Instant;

/// A link fault in effect, and the step that caused it.
#[derive(Clone, Debug)]
pub struct ActiveLinkFault {
    pub step: usize,
    pub from: NodeId,
    pub to: NodeId,
    pub fault: LinkFault,
}

/// Why a node goes down.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DownCause {
    Crash,
    Stop,
    PowerLoss(schism_core::fault::KeptData),
    /// The program ended by itself.
    Exit,
}

impl DownCause {
    /// The description of the event in reports.
    const fn description(self) -> &'static str {
        match self {
            DownCause::Crash => "crashed",
            DownCause::Stop => "stopped",
            DownCause::PowerLoss(_) => "lost power",
            DownCause::Exit => "ended by itself",
        }
    }
}

/// A kind of failure that a cluster sees itself.
pub struct Clause {
    pub property: &'static str,
    pub name: &'static str,
    pub rule: &'static str,
}

impl Clause {
    pub fn violation(&self, at: Time, nodes: Vec<NodeId>, explanation: String) -> Violation {
        Violation {
            failure: Failure { property: self.property.to_owned(), clause: self.name.to_owned() },
            headline: self.name.to_owned(),
            explanation,
            rule: self.rule.to_owned(),
            at,
            nodes,
            operations: Vec::new(),
        }
    }
}

/// The state of one node.
#[derive(Clone)]
pub struct NodeState {
    pub is_up: bool,
    pub is_paused: bool,
    /// Whether the node serves clients and has the data of the others.
    pub is_ready: bool,
    /// Whether a fault of its machine may end the node at any time.
    pub is_threatened: bool,
    pub is_damaged: bool,
    /// The effects of an operator's actions.
    pub standing: Standing,
    /// Whether the operator has yet to complete or undo an action.
    pub has_action: bool,
    /// Number of times that it has gone down.
    pub incarnation: u32,
    /// Number of times that it has ended by itself since all faults have ended.
    pub late_exits: u32,
    pub role: Role,
    pub groups: GroupRoles,
    pub view: ClusterView,
}

impl NodeState {
    const DOWN: NodeState = NodeState {
        is_up: false,
        is_paused: false,
        is_ready: false,
        is_threatened: false,
        is_damaged: false,
        standing: Standing::MEMBER,
        has_action: false,
        incarnation: 0,
        late_exits: 0,
        role: Role::NONE,
        groups: GroupRoles::NONE,
        view: ClusterView { leader: None, members: None },
    };

    /// Whether the node is ready, or has left the cluster, and no action is open.
    pub const fn is_settled(&self) -> bool {
        !self.has_action && (self.is_ready || self.standing.is_absent())
    }
}

impl GuardedNode for NodeState {
    fn is_up(&self) -> bool {
        self.is_up
    }

    fn role(&self) -> Role {
        self.role
    }

    fn group_roles(&self) -> &GroupRoles {
        &self.groups
    }

    fn is_recovering(&self) -> bool {
        self.is_up && !self.is_ready
    }

    fn counts_as_down(&self) -> bool {
        self.standing.is_away
            || self.standing.is_member && (!self.is_ready || self.is_paused || self.is_threatened)
    }

    fn is_damaged(&self) -> bool {
        self.is_damaged
    }
}

/// The state that all backends share.
pub struct ClusterState<N: Node> {
    pub nodes: Vec<NodeState>,
    pub links: LinkState,
    /// The link faults that last for some time.
    pub lasting_faults: Vec<ActiveLinkFault>,
    /// The links that a backend sees disturbed, each with whether it is cut. Users can disturb the
    /// transports of hosted nodes directly.
    pub observed_faults: BTreeMap<(NodeId, NodeId), bool>,
    pub claim: Nemesis,
    /// The word `idle` of the schedule.
    pub idle: Option<std::time::Duration>,
    pub timing: Timing,
    pub recorder: RunRecorder<N>,
    pub(crate) timeline: TimelineRecorder,
    /// The time from which the schedule counts.
    pub started_at: Instant,
    /// Whether the schedule has expectations, so that the status of nodes is recorded.
    pub records_status: bool,
    /// Whether the set-up is over. Until then a node that is down is no fault.
    pub has_begun: bool,
    /// When the quiesce phase began.
    pub quiesced_at: Option<Time>,
    /// Why the last request of the quiesce phase was refused, if a correct system may keep refusing it.
    pub expected_outage: Option<String>,
    /// When an action last ended. The nodes get the whole settle time after that.
    pub last_action_end: Option<Instant>,
    /// Hosted nodes have none: their cluster measures how late each of their events is.
    stall_watch: Option<StallWatch>,
}

impl<N: Node> ClusterState<N> {
    /// The state before the nodes of a schedule have started.
    pub fn new(schedule: &Schedule<Op<N>>) -> ClusterState<N> {
        ClusterState {
            nodes: vec![NodeState::DOWN; schedule.nodes as usize],
            links: LinkState::new(schedule.nodes as usize),
            lasting_faults: Vec::new(),
            observed_faults: BTreeMap::new(),
            claim: schedule.claim.clone(),
            idle: schedule.header.idle,
            timing: schedule.timing,
            recorder: RunRecorder::default(),
            timeline: TimelineRecorder::default(),
            started_at: Instant::now(),
            records_status: schedule.has_expectations(),
            has_begun: false,
            quiesced_at: None,
            expected_outage: None,
            last_action_end: None,
            stall_watch: None,
        }
    }

    /// Ends the set-up: the clock and the record start anew. No request may be open.
    pub fn begin_run(&mut self) {
        self.begin_record();
        self.stall_watch = Some(StallWatch::start(self.started_at));
    }

    /// Like [`ClusterState::begin_run`], on a machine that cannot stall.
    pub fn begin_record(&mut self) {
        let of_setup = std::mem::take(&mut self.recorder);
        self.recorder.trace.continue_groups(of_setup.trace.remarks.groups, Time(u64::MAX));
        self.started_at = Instant::now();
        (self.recorder.trace.recording.events, self.has_begun) = (true, true);
        for node in self.ids() {
            if self.node(node).standing.is_member {
                self.record_event(Some(node), EventKind::Up(0));
                self.record_leader(node);
            }
        }
        self.record_changes();
    }

    pub fn ids(&self) -> impl Iterator<Item = NodeId> + Clone + use<N> {
        (0..self.nodes.len()).map(NodeId::from_index)
    }

    /// The sender and the receiver of each link between two nodes.
    pub fn pairs(&self) -> impl Iterator<Item = (NodeId, NodeId)> + use<N> {
        super::timeline_recorder::pairs(self.nodes.len())
    }

    pub fn node(&self, node: NodeId) -> &NodeState {
        &self.nodes[node.index()]
    }

    pub fn now(&self) -> Time {
        Time(self.started_at.elapsed().as_micros() as u64)
    }

    /// Says why this node must not go down now.
    pub fn may_go_down(&self, node: NodeId) -> Result<(), String> {
        self.nodes.may_go_down(&self.claim, node)
    }

    /// Says why the data of this node must not be damaged.
    pub fn may_be_damaged(&self, node: NodeId) -> Result<(), String> {
        self.nodes.may_be_damaged(&self.claim, node)?;
        self.recorder
            .trace
            .remarks
            .groups
            .may_be_damaged(&self.claim, node, |other| self.node(other).is_damaged)
    }

    /// The lasting faults of a link. There is at most one of each kind.
    pub fn link_faults(&self, from: NodeId, to: NodeId) -> impl Iterator<Item = LinkFault> {
        let all = self.lasting_faults.iter();
        all.filter(move |active| (active.from, active.to) == (from, to)).map(|active| active.fault)
    }

    /// The faults of a link, and the latency between regions as a part of its delay.
    pub fn link_effects(&self, from: NodeId, to: NodeId) -> impl Iterator<Item = LinkFault> {
        let mut by = self.claim.region_latency(from, to);
        let mut effects = Vec::new();
        for fault in self.link_faults(from, to) {
            match fault {
                LinkFault::Late { by: more } => by += more,
                other => effects.push(other),
            }
        }
        effects.into_iter().chain((!by.is_zero()).then_some(LinkFault::Late { by }))
    }

    /// Begins a lasting fault. It replaces one of the same kind on its link.
    pub fn begin_link_fault(&mut self, new: ActiveLinkFault) {
        let key = |active: &ActiveLinkFault| (active.from, active.to, discriminant(&active.fault));
        self.lasting_faults.retain(|old| key(old) != key(&new));
        self.lasting_faults.push(new);
    }

    /// Records that the process of a node exists. It recovers until [`ClusterState::node_ready`].
    pub fn node_started(&mut self, node: NodeId) {
        self.nodes[node.index()].is_up = true;
        self.record_event(Some(node), EventKind::Up(self.node(node).incarnation));
        self.record_life(node, self.node(node).incarnation, None);
        self.record_event(Some(node), EventKind::Recovering(true));
        self.record_changes();
    }

    pub fn node_ready(&mut self, node: NodeId) {
        self.nodes[node.index()].is_ready = true;
        self.record_event(Some(node), EventKind::Recovering(false));
        self.record_changes();
    }

    pub fn node_ended(&mut self, node: NodeId, cause: DownCause) {
        let state = &mut self.nodes[node.index()];
        let NodeState { is_damaged, standing, has_action, .. } = *state;
        let incarnation = state.incarnation + 1;
        let is_late_exit = cause == DownCause::Exit && self.quiesced_at.is_some();
        let late_exits = state.late_exits + u32::from(is_late_exit);
        *state = NodeState {
            incarnation,
            late_exits,
            is_damaged,
            standing,
            has_action,
            ..NodeState::DOWN
        };
        self.record_event(Some(node), EventKind::Down(cause.description()));
        self.record_life(node, incarnation - 1, Some(cause.description()));
        self.record_changes();
    }

    fn record_life(&mut self, node: NodeId, incarnation: u32, down: Option<&'static str>) {
        let at = self.recorder.next_moment(self.recorder.step_began.unwrap_or(self.now()));
        self.recorder.trace.remarks.record_life(at, node, incarnation, down);
    }

    /// Records a report of a node about a replication group.
    pub fn record_in_group(&mut self, node: NodeId, group: &str, report: GroupReport) {
        self.record_in_life((node, self.node(node).incarnation), group, report);
    }

    /// The same for a given incarnation. The roles of an earlier one no longer hold.
    pub fn record_in_life(&mut self, life: (NodeId, u32), group: &str, report: GroupReport) {
        let at = self.recorder.next_moment(self.now());
        let state = &mut self.nodes[life.0.index()];
        if state.incarnation == life.1 || !matches!(report, GroupReport::Role(_)) {
            self.recorder.trace.record_in_group(at, life, &mut state.groups, group, report);
        }
    }

    pub fn set_role(&mut self, node: NodeId, role: Role) {
        let role = self.recorder.trace.remarks.groups.plain_role(
            node,
            role,
            &self.nodes[node.index()].groups,
        );
        let old = std::mem::replace(&mut self.nodes[node.index()].role, role);
        if old != role {
            if old.leads() && !role.leads() {
                self.record_event(Some(node), EventKind::Role(role));
            }
            self.record_leader(node);
            self.record_changes();
        }
    }

    fn record_leader(&mut self, node: NodeId) {
        if self.node(node).role.leads() {
            self.record_event(Some(node), EventKind::Role(self.node(node).role));
        }
    }

    pub fn record_event(&mut self, node: Option<NodeId>, kind: EventKind) {
        self.recorder.record_event(node, kind, self.now());
    }

    /// Ends the run with a failure that no property can find in the record. Only the first one counts.
    pub fn fail(
        &mut self,
        clause: &Clause,
        nodes: Vec<NodeId>,
        explanation: String,
    ) -> &mut Violation {
        let at = self.now();
        let violation = &mut self.recorder.trace.remarks.violation;
        violation.get_or_insert_with(|| clause.violation(at, nodes, explanation))
    }

    /// Records the last error of a node's check, for the failure that is recorded next. That counts only if it is the
    /// first failure.
    pub fn record_check_error(&mut self, error: Option<String>) {
        let remarks = &mut self.recorder.trace.remarks;
        if remarks.violation.is_none() {
            remarks.ending.check_error = error;
        }
    }

    /// Why the nodes may not have had the whole settle time, if that has passed.
    pub(super) fn unsettled_reason(&self) -> Option<String> {
        let (stalls, now) = (self.stall_watch.as_ref()?.stalls(), self.now());
        let waited = now.since(self.quiesced_at?);
        stalls.explain_miss(now, self.timing.settle).filter(|_| waited >= self.timing.settle)
    }

    /// Like [`ClusterState::fail`], for something that the nodes did not do within the settle time. If the
    /// host stalled, the run is inconclusive instead.
    pub fn fail_unless_stalled(
        &mut self,
        clause: &Clause,
        nodes: Vec<NodeId>,
        explanation: String,
    ) {
        if let Some(reason) = self.unsettled_reason() {
            self.recorder.trace.remarks.doubts.push(format!("{}, but {reason}", clause.name));
        } else {
            self.fail(clause, nodes, explanation);
        }
    }

    /// Records the status of a node, if expectations need it.
    pub fn record_status(&mut self, node: NodeId) {
        if self.records_status {
            let NodeState { is_up: up, role, view: cluster_view, .. } = self.node(node).clone();
            let leading_term = role.leads().then_some(role.term);
            self.recorder.record_status(
                node,
                NodeStatus { up, leading_term, cluster_view },
                self.now(),
            );
        }
    }

    /// Records changes: which nodes are up, who leads, which links have faults.
    pub fn record_changes(&mut self) {
        if !self.has_begun {
            return;
        }
        for node in self.ids() {
            self.recorder.trace.record_role(self.node(node).role.name);
            self.record_status(node);
        }
        let mut timeline = std::mem::take(&mut self.timeline);
        timeline.update(&*self, &self.links, self.now());
        self.timeline = timeline;
    }

    /// The finished trace. Its digest stays empty: no two live runs are equal, so there is nothing
    /// to compare.
    pub fn into_trace(mut self) -> Trace<N> {
        if let Some(watch) = &self.stall_watch {
            self.recorder.trace.remarks.stalls = watch.stalls();
        }
        let ended = self.recorder.next_moment(self.now());
        let leads = |node: &NodeId| self.node(*node).is_up && self.node(*node).role.leads();
        let (leaders, trace) = (self.ids().filter(leads).collect(), &mut self.recorder.trace);
        let output = trace.events.iter().filter_map(|it| match &it.kind {
            EventKind::Log { text, .. } => {
                Some((it.node?, ended.time.since(it.at.time), text.clone()))
            }
            _ => None,
        });
        trace.remarks.ending.last_activity = schism_recording::trace::LastActivity {
            leaders: trace.roles.contains(&"leader").then_some(leaders),
            output: output.collect(),
            healed_for: ended.time.since(self.quiesced_at.unwrap_or(ended.time)),
        };
        let (fault_timeline, stable_leaders) = self.timeline.recorder.finish(ended.time);
        Trace { fault_timeline, stable_leaders, ended, ..self.recorder.trace }
    }
}

impl<N: Node> ObservedCluster for ClusterState<N> {
    fn nodes(&self) -> usize {
        self.nodes.len()
    }

    fn members(&self) -> usize {
        self.nodes.iter().filter(|node| !node.standing.is_absent()).count()
    }

    fn role(&self, node: NodeId) -> Option<Role> {
        self.node(node).is_up.then_some(self.node(node).role)
    }

    fn is_running(&self, node: NodeId) -> bool {
        self.node(node).is_up && !self.node(node).is_paused
    }

    fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.links.is_cut(from, to) || self.observed_faults.get(&(from, to)) == Some(&true)
    }

    fn delivers(&self, from: NodeId, to: NodeId) -> bool {
        !self.is_cut(from, to) && !self.links.is_held(from, to)
    }

    fn is_clear(&self, from: NodeId, to: NodeId) -> bool {
        self.links.is_clear(from, to)
            && self.link_faults(from, to).next().is_none()
            && !self.observed_faults.contains_key(&(from, to))
    }

    fn configuration(&self) -> Option<Config> {
        self.recorder
            .configuration
            .map(|(_, config)| config)
            .or_else(|| self.recorder.trace.remarks.groups.main_config())
    }
}
