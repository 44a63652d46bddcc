//! Records the timeline of a live run, in the same form as the simulator. It is called whenever a
//! node, a role or a link has changed.
//!
//! The end of a fault is detected from the state of the cluster: the node is up again, no link is
//! cut, or its time is over. So code that ends a fault doesn't have to report it. Faults that
//! belong to no step, but were injected by hand, are detected the same way.

use schism::{NodeId, Time};
use schism_core::fault::FaultKind;
use schism_recording::fault_timeline::FaultInterval;
use schism_recording::fault_timeline::recorder;
use schism_recording::fault_timeline::recorder::{ObservedCluster, find_stable_leader};
use schism_simulator::LinkState;

/// The records so far.
#[derive(Default)]
pub(crate) struct TimelineRecorder {
    pub recorder: recorder::TimelineRecorder<FaultEnd>,
    /// The step number for the next fault that is injected by hand.
    next_manual_step: usize,
}

/// The condition that ends a fault.
#[derive(Clone, Copy)]
pub(crate) enum FaultEnd {
    /// This time has come.
    Time(Time),
    /// This time has come, and the node (or every node, if none is given) is up.
    NodesUp(Time, Option<NodeId>),
    /// No link is cut.
    NoCuts,
    /// No link has a fault other than a cut.
    NoLinkFaults,
    /// The links of this step no longer flap.
    FlapEnded(usize),
    /// The link no longer holds messages back.
    Released(NodeId, NodeId),
}

impl TimelineRecorder {
    /// Records that the fault of a step takes effect.
    pub(crate) fn begin_fault(&mut self, step: usize, kind: FaultKind, until: FaultEnd, now: Time) {
        self.recorder.begin_fault(step, kind, until, now);
    }

    /// Records what has changed since the last call: nodes that went down or came up, a new leader,
    /// faults that have ended, and faults that were injected by hand.
    pub(crate) fn update(&mut self, cluster: &dyn ObservedCluster, links: &LinkState, now: Time) {
        self.recorder.record_availability(cluster, now);
        let up = |node: NodeId| cluster.is_running(node);
        let has_ended = |until: FaultEnd| match until {
            FaultEnd::Time(at) => at <= now,
            FaultEnd::NodesUp(at, Some(node)) => at <= now && up(node),
            FaultEnd::NodesUp(at, None) => at <= now && ids(cluster.nodes()).all(up),
            FaultEnd::NoLinkFaults => {
                !pairs(cluster.nodes()).any(|(from, to)| has_link_fault(cluster, from, to))
            }
            FaultEnd::FlapEnded(step) => !links.is_flapping(step),
            FaultEnd::Released(from, to) => !links.is_held(from, to),
            FaultEnd::NoCuts => pairs(cluster.nodes()).all(|(from, to)| !cluster.is_cut(from, to)),
        };
        self.recorder.end_faults(|_, until| has_ended(until).then_some(now));
        self.record_manual_faults(cluster, links, now);
        self.recorder.record_stable_leader(find_stable_leader(cluster), now);
    }

    /// Records faults that were injected by hand. Their step numbers continue after those of the
    /// schedule.
    fn record_manual_faults(
        &mut self,
        cluster: &dyn ObservedCluster,
        state: &LinkState,
        now: Time,
    ) {
        let known = |active: &[(FaultInterval, FaultEnd)], kinds: &[FaultKind]| {
            active.iter().any(|(fault, _)| kinds.contains(&fault.kind))
        };
        let links = [FaultKind::Loss, FaultKind::Delays, FaultKind::Congestion];
        if pairs(cluster.nodes()).any(|(from, to)| cluster.is_cut(from, to))
            && !known(self.recorder.active_faults(), &[FaultKind::Partitions])
        {
            self.begin_manual_fault(FaultKind::Partitions, FaultEnd::NoCuts, now);
        }
        if pairs(cluster.nodes())
            .any(|(from, to)| state.is_clear(from, to) && has_link_fault(cluster, from, to))
            && !known(self.recorder.active_faults(), &links)
        {
            // Recorded as delays, not loss: late messages can still arrive after the fault has
            // ended.
            self.begin_manual_fault(FaultKind::Delays, FaultEnd::NoLinkFaults, now);
        }
        for node in ids(cluster.nodes()).filter(|node| cluster.role(*node).is_none()) {
            let known = self.recorder.active_faults().iter().any(|(_, until)| match until {
                FaultEnd::NodesUp(_, restarted) => {
                    restarted.is_none_or(|restarted| restarted == node)
                }
                _ => false,
            });
            if !known {
                self.begin_manual_fault(
                    FaultKind::Crashes,
                    FaultEnd::NodesUp(now, Some(node)),
                    now,
                );
            }
        }
    }

    fn begin_manual_fault(&mut self, kind: FaultKind, until: FaultEnd, now: Time) {
        let step = self.next_manual_step;
        self.next_manual_step += 1;
        self.begin_fault(step, kind, until, now);
    }

    /// Reserves the numbers of this many steps. Faults by hand get later ones.
    pub(crate) fn begin_schedule(&mut self, steps: usize) {
        self.next_manual_step = steps;
    }
}

/// Whether a link has a fault other than a cut.
fn has_link_fault(cluster: &dyn ObservedCluster, from: NodeId, to: NodeId) -> bool {
    !cluster.is_cut(from, to) && !cluster.is_clear(from, to)
}

fn ids(nodes: usize) -> impl Iterator<Item = NodeId> + Clone {
    (0..nodes).map(NodeId::from_index)
}

pub(super) fn pairs(nodes: usize) -> impl Iterator<Item = (NodeId, NodeId)> {
    ids(nodes).flat_map(move |from| ids(nodes).map(move |to| (from, to))).filter(|(a, b)| a != b)
}
