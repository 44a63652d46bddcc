//! Tells the [`TimelineRecorder`] what it needs to know about a simulated cluster: who is up and
//! reachable, and when a fault has ended. Measurements and properties need the timeline, because
//! they must not look at the network themselves.
//!
//! The simulator only marks that something may have changed. The timeline then checks which faults
//! are still active, so that this is not tracked in a second place.

use super::{Recording, Simulator};
use schism_base::invariant;
use schism_core::fault::{ClockFault, DiskFault, Fault, FaultKind, RegionFault};
use schism_core::node::{Node, Role};
use schism_core::schedule::Action;
use schism_history::id::NodeId;
use schism_history::time::Time;
use schism_recording::fault_timeline::recorder::{
    ObservedCluster, TimelineRecorder, find_stable_leader,
};
use schism_recording::fault_timeline::{FaultInterval, FaultTimeline};
use schism_recording::trace::StableLeaderInterval;
use schism_reference::fact::Config;
use std::time::Duration;

/// The timeline so far, and which parts of it have to be updated.
#[derive(Default)]
pub(crate) struct Timeline {
    recording: Recording,
    stable_leader_changed: bool,
    faults_changed: bool,
    /// Faults that took effect since the last update: their steps and times.
    started: Vec<(usize, Time)>,
    pub recorder: TimelineRecorder<EndCondition>,
}

/// The condition that ends a fault.
#[derive(Clone, Copy)]
pub(crate) enum EndCondition {
    /// It ends when it begins.
    AtOnce,
    /// This time has passed, and the node is up. `None` stands for all nodes.
    Up(Time, Option<NodeId>),
    /// All nodes in the region of this node are up.
    RegionUp(NodeId),
    /// The process is no longer paused.
    Resumed(NodeId),
    /// No link is cut.
    Healed,
    /// The links of the step no longer flap.
    FlapEnded,
    /// The link no longer holds messages back.
    Released(NodeId, NodeId),
    /// The clock is correct again, or has a newer fault.
    ClockCorrected(NodeId),
}

impl Timeline {
    pub(crate) fn new(recording: Recording) -> Timeline {
        let mut timeline = Timeline { recording, ..Timeline::default() };
        timeline.mark_changed();
        timeline
    }

    /// Marks a change that may affect leaders or faults.
    #[inline]
    pub(crate) const fn mark_changed(&mut self) {
        self.stable_leader_changed = self.recording.stable_leaders;
        self.mark_node_started();
    }

    /// Marks that a node has started. This alone neither begins nor ends an undisturbed period of a
    /// leader.
    #[inline]
    pub(crate) const fn mark_node_started(&mut self) {
        self.faults_changed = self.recording.fault_timeline;
    }

    /// Records that the fault of a step took effect.
    pub(crate) fn fault_started(&mut self, step: usize, now: Time) {
        if self.recording.fault_timeline {
            invariant!(
                self.started.last().is_none_or(|(_, at)| *at <= now),
                "the timeline gets its faults out of order"
            );
            self.faults_changed = true;
            self.started.push((step, now));
        }
    }
}

impl<N: Node> Simulator<'_, N> {
    /// Updates the leader and fault intervals if something relevant has changed.
    #[inline]
    pub(crate) fn update_timeline(&mut self) {
        if std::mem::take(&mut self.recorders.timeline.stable_leader_changed) {
            let is_undisturbed = !self.mode.manual
                && self.transport.noise.is_none()
                && !self.transport.network.has_pending();
            let leader = if is_undisturbed { find_stable_leader(self) } else { None };
            self.recorders.timeline.recorder.record_stable_leader(leader, self.now);
        }
        self.update_fault_timeline();
    }

    /// Updates whether there is a leader, which nodes are down, and which faults are still active.
    #[inline]
    pub(crate) fn update_fault_timeline(&mut self) {
        if std::mem::take(&mut self.recorders.timeline.faults_changed) {
            self.record_fault_changes();
        }
    }

    #[cold]
    fn record_fault_changes(&mut self) {
        let mut recorder = std::mem::take(&mut self.recorders.timeline.recorder);
        recorder.record_availability(self, self.now);
        for (step, from) in std::mem::take(&mut self.recorders.timeline.started) {
            if let Some((kind, until)) = self.end_condition(step) {
                recorder.begin_fault(step, kind, until, from);
            }
        }
        recorder.end_faults(|interval, condition| self.end_of_fault(interval, condition));
        self.recorders.timeline.recorder = recorder;
    }

    /// Records the cuts that a step `available` keeps or makes as its own fault, unless one that lasts until all links
    /// work stands for them. They outlast a fault with a duration.
    pub(super) fn record_lasting_cuts(&mut self, step: usize) {
        self.recorders.timeline.mark_changed();
        self.update_fault_timeline();
        let mut active = self.recorders.timeline.recorder.active_faults().iter();
        if !active.any(|(_, until)| matches!(until, EndCondition::Healed))
            && !self.transport.network.links.has_no_cuts()
        {
            self.recorders.timeline.fault_started(step, self.now);
        }
    }

    /// Closes all open intervals at the end of the run.
    pub(crate) fn finish_timeline(&mut self) -> (FaultTimeline, Vec<StableLeaderInterval>) {
        let recorder = std::mem::take(&mut self.recorders.timeline.recorder);
        let (mut timeline, stable_leaders) = recorder.finish(self.now);
        if self.recorders.timeline.recording.fault_timeline {
            timeline.noise = self.trace.noise_faults.iter().map(|hit| hit.sent).collect();
            invariant!(timeline.noise.is_sorted(), "the timeline gets its noise out of order");
        }
        (timeline, stable_leaders)
    }

    /// When a fault ended; `None` if it is still active.
    fn end_of_fault(&self, interval: &FaultInterval, condition: EndCondition) -> Option<Time> {
        let now = self.now;
        let up = |node: NodeId| !self.processes[node.index()].is_down();
        let over = match condition {
            EndCondition::AtOnce => return Some(interval.span.from),
            _ if self.phase.quiesce.is_some()
                || self.phase.aborted
                || self.phase.suspends_faults =>
            {
                true
            }
            EndCondition::Up(at, node) => {
                let all = || (0..self.processes.len()).map(NodeId::from_index).all(up);
                at <= now && node.map_or_else(all, up)
            }
            EndCondition::RegionUp(node) => (0..self.processes.len())
                .map(NodeId::from_index)
                .filter(|other| self.schedule.claim.regions.are_together(node, *other))
                .all(up),
            EndCondition::Resumed(node) => !self.processes[node.index()].paused,
            EndCondition::Healed => self.transport.network.links.has_no_cuts(),
            EndCondition::FlapEnded => {
                !self.transport.network.links.is_flapping(interval.step)
                    && !self.has_cut(interval.step)
            }
            EndCondition::Released(from, to) => !self.transport.network.links.is_held(from, to),
            EndCondition::ClockCorrected(node) => {
                self.processes[node.index()].clock.step != Some(interval.step)
            }
        };
        over.then_some(now)
    }

    /// The kind of a step's fault, and the condition that ends it.
    fn end_condition(&self, step: usize) -> Option<(FaultKind, EndCondition)> {
        let Action::Fault(fault) = &self.schedule.steps[step].action else { return None };
        let record = self.plan.step_record(step);
        let began = record.ran_at.map_or(self.now, |at| at.time);
        let node = record.node;
        let lasting = |lasts: Duration| EndCondition::Up(began + lasts, node);
        let until = match fault {
            Fault::Available { .. } => return Some((FaultKind::Partitions, EndCondition::Healed)),
            Fault::Crash { .. }
            | Fault::PowerLoss { .. }
            | Fault::PowerLossKeepingPages { .. }
            | Fault::AtFile { .. }
            | Fault::FileDamage { .. }
            | Fault::Stop { .. } => EndCondition::Up(self.now, node),
            Fault::Disturb { .. } | Fault::Act { .. }
                if self.environment.operator.is_some()
                    && (fault.action_name().is_some() || fault.as_version_change().is_some()) =>
            {
                EndCondition::Up(self.now, node)
            }
            Fault::RestartAll => EndCondition::Up(self.now, None),
            Fault::CrashLoop { times, every, .. } => {
                let turns = (*times).clamp(1, Fault::TIMES_MAX) - 1;
                lasting(every.saturating_mul(turns))
            }
            Fault::RollingRestart { every } => {
                let last = every.saturating_mul(self.processes.len() as u32);
                EndCondition::Up(began + last.saturating_sub(*every / 2), None)
            }
            Fault::Pause { .. } => EndCondition::Resumed(node?),
            Fault::Partition { .. }
            | Fault::Isolate { .. }
            | Fault::Cut { .. }
            | Fault::Ring { .. }
            | Fault::Bridge { .. }
            | Fault::Region { what: RegionFault::Isolate, .. } => EndCondition::Healed,
            Fault::Region { .. } => EndCondition::RegionUp(node?),
            Fault::Intercept(_) if fault.kind() == Some(FaultKind::Crashes) => {
                EndCondition::Up(self.now, node)
            }
            Fault::Flap { .. } | Fault::Intercept(_) => EndCondition::FlapEnded,
            Fault::Hold { from, to } => {
                EndCondition::Released(self.resolve(from).ok()?, self.resolve(to).ok()?)
            }
            Fault::Slow { lasts, .. }
            | Fault::Stall { lasts, .. }
            | Fault::Preempt { lasts, .. }
            | Fault::Link { lasts, .. }
            | Fault::Disturb { lasts: Some(lasts), .. }
            | Fault::Clock { what: ClockFault::Freezes { lasts }, .. } => lasting(*lasts),
            Fault::Disk { what, .. } => match *what {
                DiskFault::Slow { lasts, .. }
                | DiskFault::Lies { lasts }
                | DiskFault::Full { lasts, .. } => lasting(lasts),
                _ => EndCondition::Up(self.now, node),
            },
            Fault::Clock { .. } => EndCondition::ClockCorrected(node?),
            _ => EndCondition::AtOnce,
        };
        Some((fault.kind()?, until))
    }
}

impl<N: Node> ObservedCluster for Simulator<'_, N> {
    fn nodes(&self) -> usize {
        self.processes.len()
    }

    fn members(&self) -> usize {
        self.processes.iter().filter(|process| !process.standing.is_absent()).count()
    }

    fn role(&self, node: NodeId) -> Option<Role> {
        let process = &self.processes[node.index()];
        (!process.is_down()).then_some(process.reported.role)
    }

    fn is_running(&self, node: NodeId) -> bool {
        let process = &self.processes[node.index()];
        !process.is_down() && !process.paused
    }

    fn is_healthy(&self, node: NodeId) -> bool {
        let process = &self.processes[node.index()];
        // With a slow clock, a node can meet every timeout by its own time and still miss it in
        // real time.
        let slow = process.clock.is_slow();
        process.slow_node.is_none()
            && process.disturbances.iter().all(|active| active.host_fault.is_none())
            && !process.is_blocked()
            && !process.may_be_unavailable()
            && process.standing.is_member
            && !slow
    }

    fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.transport.network.links.is_cut(from, to)
    }

    fn delivers(&self, from: NodeId, to: NodeId) -> bool {
        !self.transport.network.links.is_cut(from, to)
            && !self.transport.network.links.is_held(from, to)
    }

    fn is_clear(&self, from: NodeId, to: NodeId) -> bool {
        self.transport.network.is_clear(from, to)
    }

    fn configuration(&self) -> Option<Config> {
        self.recorders.configurations.newest().or_else(|| self.trace.remarks.groups.main_config())
    }
}
