//! The part of a [`Trace`] that properties may see: what clients observed, what nodes reported, and
//! how the run ended. Properties cannot look at the network or at disks.

use crate::fault_timeline::FaultTimeline;
use crate::trace::Recording;
use crate::trace::{BackupRecord, DataDigest, End, StableLeaderInterval, Trace, ViewRecord};
use schism_core::expectation::ExpectationLog;
use schism_core::gauge::GaugeRecord;
use schism_core::node::{Node, Op, Ret};
use schism_history::history::{History, Moment};
use schism_reference::fact::{FactLine, FactRecord};
use std::cell::Cell;

/// The part of a run that a property can see.
///
/// Some data takes time to record, so a run contains it only if a property uses it. Properties need
/// not declare this. The first time that one calls [`Observation::views`],
/// [`Observation::stable_leaders`], [`Observation::fault_timeline`], [`Observation::gauges`] or
/// [`Observation::detailed_facts`], the run is repeated with this data, and all later runs record
/// it.
pub struct Observation<'a, N: Node> {
    /// Number of nodes at the start, all of them voters.
    pub nodes: u32,
    /// Every operation of every client, with its outcome.
    pub history: &'a History<N::Spec>,
    /// The facts that nodes reported, in the total order of the run. A user's property gets all kinds,
    /// unless it declines the details.
    pub facts: &'a [FactRecord],
    /// The expectations of the schedule and the status changes of nodes. Empty if the schedule
    /// expects nothing.
    pub expectations: &'a ExpectationLog,
    /// The backups that were taken during the run, and what they restored.
    pub backups: &'a [BackupRecord<Op<N>, Ret<N>>],
    /// A digest of the data of each node at the end of the run. Empty if nodes don't report it.
    pub data_digests: &'a [DataDigest],
    /// How the run ended.
    pub end: &'a End,
    /// When the run ended.
    pub ended: Moment,
    #[doc(hidden)]
    pub remarks: Option<&'a crate::trace::Remarks>,
    pub gauges: &'a [GaugeRecord],
    #[doc(hidden)]
    pub views: &'a [ViewRecord<N::View>],
    pub stable_leaders: &'a [StableLeaderInterval],
    #[doc(hidden)]
    pub fault_timeline: &'a FaultTimeline,
    #[doc(hidden)]
    pub recorded: Recording,
    /// Data that a property asked for and that the run did not record.
    #[doc(hidden)]
    pub missing: Cell<Recording>,
}

impl<'a, N: Node> Observation<'a, N> {
    /// The view of a node after each of its events, in the total order of the run.
    pub fn views(&self) -> &'a [ViewRecord<N::View>] {
        self.request(self.recorded.views, |missing| missing.views = true);
        self.views
    }

    /// The intervals in which a leader was undisturbed, in order.
    pub fn stable_leaders(&self) -> &'a [StableLeaderInterval] {
        self.request(self.recorded.stable_leaders, |missing| missing.stable_leaders = true);
        self.stable_leaders
    }

    /// When the cluster had no leader, and when faults were active.
    pub fn fault_timeline(&self) -> &'a FaultTimeline {
        self.request(self.recorded.fault_timeline, |missing| missing.fault_timeline = true);
        self.fault_timeline
    }

    /// The facts, including the [details](schism_reference::fact::Fact::is_detail), such as each message that a node
    /// sent or handled.
    pub fn detailed_facts(&self) -> &'a [FactRecord] {
        self.request(self.recorded.detailed_facts, |missing| missing.detailed_facts = true);
        self.facts
    }

    /// The facts of programs with all of their fields, in the total order of the run.
    pub fn fact_lines(&self) -> &'a [FactLine] {
        self.remarks.map_or(&[], |remarks| &remarks.fact_lines)
    }

    /// The [replication groups](schism_core::group), each with its own facts. [`Observation::facts`] has none of those.
    pub fn groups(&self) -> &'a [crate::trace::GroupRecord] {
        self.remarks.map_or(&[], |remarks| &remarks.groups.all)
    }

    /// The changes of all gauges, in the total order of the run. Only the gauges that nodes report
    /// with [`Io::gauge`](schism_core::node::Io::gauge) are included.
    pub fn gauges(&self) -> &'a [GaugeRecord] {
        self.request(self.recorded.gauges, |missing| missing.gauges = true);
        self.gauges
    }

    /// Each time that a node went down or started again, in the total order of the run.
    pub fn life_changes(&self) -> &'a [crate::trace::LifeChange] {
        self.remarks.map_or(&[], |remarks| &remarks.processes.life_changes)
    }

    /// Says why a time limit that was missed at `at` proves nothing, if the run was in real time and its
    /// host stalled.
    pub fn stall_before(
        &self,
        at: schism_history::time::Time,
        limit: std::time::Duration,
    ) -> Option<String> {
        self.remarks?.stalls.explain_miss(at, limit)
    }

    fn request(&self, is_recorded: bool, add: impl FnOnce(&mut Recording)) {
        if !is_recorded {
            let mut missing = self.missing.get();
            add(&mut missing);
            self.missing.set(missing);
        }
    }
}

#[doc(hidden)]
impl<'a, N: Node> Observation<'a, N> {
    /// Like [`History::superseded_reads`], and also for a node that did not get the repeated read, such as a former leader.
    pub fn superseded_reads(&self) -> Vec<bool> {
        let mut superseded = self.history.superseded_reads();
        for index in self.remarks.iter().flat_map(|remarks| &remarks.ending.repeated_reads) {
            // A property may be asked about the beginning of a history.
            if let Some(is_superseded) = superseded.get_mut(*index) {
                *is_superseded = true;
            }
        }
        superseded
    }

    /// Calls `read` with the same observation, but with the operations, answers and views of another
    /// type of node. Data that `read` misses counts as missing here, too.
    pub fn with_values<M: Node>(
        &self,
        history: &History<M::Spec>,
        backups: &[BackupRecord<Op<M>, Ret<M>>],
        views: &[ViewRecord<M::View>],
        read: &mut dyn FnMut(&Observation<'_, M>),
    ) {
        let other = Observation {
            history,
            backups,
            views,
            nodes: self.nodes,
            facts: self.facts,
            expectations: self.expectations,
            data_digests: self.data_digests,
            end: self.end,
            ended: self.ended,
            remarks: self.remarks,
            gauges: self.gauges,
            stable_leaders: self.stable_leaders,
            fault_timeline: self.fault_timeline,
            recorded: self.recorded,
            missing: self.missing.clone(),
        };
        read(&other);
        self.missing.set(other.missing.get());
    }
}

/// Borrows from a trace what properties may see. `nodes` is the initial size of the cluster.
pub fn observe<N: Node>(trace: &Trace<N>, nodes: u32) -> Observation<'_, N> {
    Observation {
        nodes,
        history: &trace.history,
        facts: &trace.facts,
        remarks: Some(&trace.remarks),
        gauges: &trace.gauges.records,
        views: &trace.views,
        stable_leaders: &trace.stable_leaders,
        fault_timeline: &trace.fault_timeline,
        expectations: &trace.expectations,
        backups: &trace.backups,
        data_digests: &trace.data_digests,
        end: &trace.end,
        ended: trace.ended,
        recorded: trace.recording,
        missing: Cell::default(),
    }
}
