//! Helpers for the tests of properties: a run to fill in by hand, and a node that does nothing.

use schism_core::expectation::ExpectationLog;
use schism_core::gauge::GaugeLog;
use schism_core::node::{Event, Io, Node};
use schism_history::history::{History, Moment};
use schism_history::id::NodeId;
use schism_history::spec::Spec;
use schism_recording::fault_timeline::FaultTimeline;
use schism_recording::observation::Observation;
use schism_recording::trace::Recording;
use schism_recording::trace::{BackupRecord, DataDigest, End, ViewRecord};
use schism_reference::fact::FactRecord;
use std::cell::Cell;
use std::marker::PhantomData;

pub(crate) use schism_history::internal::testing::{at, history};

/// A node with the specification `S` that does nothing. Tests of properties only need its types.
pub struct Mute<S>(PhantomData<S>);

/// View of a test node: its term, its own number, and whether it leads.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Leads {
    pub(crate) term: u64,
    pub(crate) id: u64,
    pub(crate) leads: bool,
}

impl<S: Spec> Node for Mute<S> {
    type Spec = S;
    type Message = ();
    type Timer = ();
    type View = Leads;

    fn step(&mut self, _event: Event<Self>, _io: &mut Io<Self>) {}

    fn view(&self) -> Leads {
        Leads { term: 0, id: 0, leads: false }
    }
}

/// An observed run, to be filled in by tests.
pub struct Run<S: Spec> {
    pub(crate) nodes: u32,
    pub(crate) history: History<S>,
    pub(crate) facts: Vec<FactRecord>,
    pub(crate) gauges: GaugeLog,
    pub(crate) views: Vec<ViewRecord<Leads>>,
    pub(crate) timeline: FaultTimeline,
    pub(crate) expectations: ExpectationLog,
    pub(crate) backups: Vec<BackupRecord<S::Op, S::Ret>>,
    pub(crate) data_digests: Vec<DataDigest>,
    pub(crate) end: End,
    pub(crate) ended: Moment,
}

impl<S: Spec> Run<S> {
    /// A run without events that settles after 20 s.
    pub(crate) fn new() -> Run<S> {
        Run {
            nodes: 3,
            history: History::default(),
            facts: Vec::new(),
            gauges: GaugeLog::default(),
            views: Vec::new(),
            timeline: FaultTimeline::default(),
            expectations: ExpectationLog::default(),
            backups: Vec::new(),
            data_digests: Vec::new(),
            end: End::Settled {
                node: NodeId(1),
                lagging: Vec::new(),
                disagreeing: Vec::new(),
                unanswered_read: None,
            },
            ended: at(20_000),
        }
    }

    /// Adds the view of a node.
    pub fn shows(mut self, ms: u64, node: u32, incarnation: u32, view: Leads) -> Run<S> {
        self.views.push(ViewRecord { at: at(ms), node: NodeId(node), incarnation, view });
        self
    }

    pub(crate) fn seen(&self) -> Observation<'_, Mute<S>> {
        Observation {
            remarks: None,
            nodes: self.nodes,
            history: &self.history,
            facts: &self.facts,
            gauges: &self.gauges.records,
            expectations: &self.expectations,
            backups: &self.backups,
            data_digests: &self.data_digests,
            end: &self.end,
            ended: self.ended,
            views: &self.views,
            stable_leaders: &[],
            fault_timeline: &self.timeline,
            recorded: Recording::ALL,
            missing: Cell::default(),
        }
    }
}
