//! Records the events of a live run in one total order and builds the [`Trace`] from them. Unlike in
//! the simulator, each record gets a moment of its own, with the time that the caller has measured.

use super::program_watch::ProgramWatch;
use schism::history::{Moment, Outcome};
use schism::{ClientId, Fact, Node, NodeId, RequestId, Time};
use schism_core::expectation::{ActiveExpectation, Expectation, NodeStatus, StatusChange};
use schism_core::fault::FaultKind;
use schism_recording::trace::{End, EventKind, EventRecord, StepRecord, Trace, ViewRecord};
use schism_reference::fact::{Config, FactLine, FactRecord, ReportedFact};
use schism_simulator::{ClientRequests, Op, Recording, Ret};

/// The record of a run.
pub struct RunRecorder<N: Node> {
    order: u64,
    pub trace: Trace<N>,
    requests: ClientRequests,
    /// The newest reported configuration, with its log index.
    pub configuration: Option<(u64, Config)>,
    /// When the current step began. The events that it causes get this time, so that reports show
    /// them as one.
    pub step_began: Option<Time>,
    /// Adds the output and the traffic of programs to the events.
    pub watch: Option<ProgramWatch>,
}

impl<N: Node> Default for RunRecorder<N> {
    fn default() -> Self {
        RunRecorder {
            order: 0,
            trace: Trace::new(Recording::ALL),
            requests: ClientRequests::default(),
            configuration: None,
            step_began: None,
            watch: None,
        }
    }
}

impl<N: Node> RunRecorder<N> {
    /// The next position in the total order of events. All that was observed by then comes before it.
    pub fn next_moment(&mut self, time: Time) -> Moment {
        if let Some(watch) = &mut self.watch {
            // The events of a step have an earlier time than the present one.
            if self.step_began.is_none() {
                watch.poll_output(time);
            }
            watch.record(time, &mut self.order, &mut self.trace.events);
        }
        self.order += 1;
        self.trace.counts.events += 1;
        Moment { order: self.order, time }
    }

    /// Reads the output of programs, so that it comes before the next event.
    pub fn read_output(&self, now: Time) {
        self.watch.iter().for_each(|watch| watch.read_output(now));
    }

    /// Records the last observations of programs, and returns sentences on what the record lacks.
    pub fn end_watch(&mut self, now: Time) -> Vec<String> {
        let Some(mut watch) = self.watch.take() else { return Vec::new() };
        watch.read_output(now);
        watch.record(now, &mut self.order, &mut self.trace.events);
        watch.into_caveats()
    }

    pub fn record_request(
        &mut self,
        step: Option<usize>,
        client: ClientId,
        node: NodeId,
        op: Op<N>,
        now: Time,
    ) -> (usize, RequestId) {
        let at = self.next_moment(now);
        let (operation, request) = self.requests.add(client);
        self.trace.begin_operation(request, node, op, step, at);
        (operation, request)
    }

    /// Records a node's answer. Answers after the client's timeout are dropped.
    pub fn record_answer(
        &mut self,
        request: RequestId,
        outcome: Outcome<Ret<N>>,
        node: NodeId,
        now: Time,
    ) {
        if let Some(operation) = self.requests.operation(request) {
            self.complete_operation(operation, outcome, Some(node), now);
        }
    }

    /// Closes an operation with this outcome. Later calls for the same operation have no effect.
    pub fn complete_operation(
        &mut self,
        operation: usize,
        outcome: Outcome<Ret<N>>,
        node: Option<NodeId>,
        now: Time,
    ) {
        if !self.requests.stop_waiting(operation) {
            return;
        }
        let at = self.next_moment(now);
        let acked = self.trace.complete_operation(operation, outcome, at);
        if let (Some(fact), Some(node)) = (acked, node) {
            self.record_fact(node, 0, fact, now);
        }
    }

    /// The outcome of an operation; `None` while it is open.
    pub fn outcome(&self, operation: usize) -> Option<&Outcome<Ret<N>>> {
        let entry = self.trace.history.operations.get(operation)?;
        (!self.requests.is_waiting(operation)).then_some(&entry.outcome)
    }

    /// Records an event for reports, if they are recorded.
    pub fn record_event(&mut self, node: Option<NodeId>, kind: EventKind, now: Time) {
        if self.trace.recording.events {
            let at = self.next_moment(self.step_began.unwrap_or(now));
            self.trace.events.push(EventRecord { at, cause: None, node, kind });
        }
    }

    pub fn record_fact(&mut self, node: NodeId, incarnation: u32, fact: Fact, now: Time) {
        self.order += 1;
        let record = FactRecord { time: now, order: self.order, node, incarnation, fact };
        self.trace.facts.push(record);
        if let Fact::Configured { index, config } = fact
            && self.configuration.is_none_or(|(newest, _)| index >= newest)
        {
            self.configuration = Some((index, config));
        }
    }

    /// Records a line that a program has reported in this life, and the facts that it stands for.
    pub fn record_line(
        &mut self,
        (node, incarnation): (NodeId, u32),
        line: &ReportedFact,
        facts: Vec<Fact>,
        now: Time,
    ) {
        let at = self.next_moment(now);
        self.trace.remarks.fact_lines.push(FactLine::new(at, node, incarnation, line));
        for fact in facts {
            if let Fact::Custom { .. } = fact {
                let Moment { time, order } = at;
                self.trace.facts.push(FactRecord { time, order, node, incarnation, fact });
                let kind = EventKind::Note(schism_recording::fact_reader::describe_fact(line));
                self.trace.events.push(EventRecord { at, cause: None, node: Some(node), kind });
            } else {
                self.record_fact(node, incarnation, fact, now);
            }
        }
    }

    /// Records a node's status if it differs from the last one.
    pub fn record_status(&mut self, node: NodeId, status: NodeStatus, now: Time) {
        let changes = &self.trace.expectations.status_changes;
        let last = changes.iter().rfind(|change| change.node == node);
        if last.is_none_or(|last| last.status != status) {
            let at = self.next_moment(now);
            self.trace.expectations.status_changes.push(StatusChange { at, node, status });
        }
    }

    /// Records that an expectation begins.
    pub fn record_expectation(&mut self, step: usize, expect: Expectation, now: Time) {
        let at = self.next_moment(now);
        self.trace.expectations.entries.push(ActiveExpectation { step, at, expect });
    }

    /// Ends the run. Only the first end counts.
    pub fn end(&mut self, end: End) {
        if !self.is_over() {
            self.trace.end = end;
        }
    }

    pub fn is_over(&self) -> bool {
        self.trace.end != End::Open || self.trace.remarks.violation.is_some()
    }

    /// Records a node's view.
    pub fn record_view(&mut self, node: NodeId, incarnation: u32, view: N::View, now: Time) {
        let at = self.next_moment(now);
        self.trace.views.push(ViewRecord { at, node, incarnation, view });
    }

    /// Records that a step ran at `at`, with the node it concerned or the reason why it had no effect.
    pub fn record_step(
        &mut self,
        step: usize,
        effect: Result<Option<NodeId>, String>,
        kind: Option<FaultKind>,
        at: Moment,
    ) {
        let ran_at = Some(at);
        let Some(record) = self.trace.steps.get_mut(step) else { return };
        *record = match effect {
            Ok(node) => StepRecord { ran_at, node, took_effect: true, note: None },
            Err(why) => StepRecord { ran_at, node: None, took_effect: false, note: Some(why) },
        };
        if let Some(kind) = kind.filter(|_| record.took_effect) {
            self.trace.counts.faults[kind as usize] += 1;
        }
    }

    /// Takes back that the fault of a step took effect, because it never happened.
    pub fn withdraw_fault(&mut self, step: usize, kind: FaultKind, note: String) {
        let Some(record) = self.trace.steps.get_mut(step) else { return };
        if record.took_effect {
            (record.took_effect, record.note) = (false, Some(note));
            self.trace.counts.faults[kind as usize] -= 1;
        }
    }
}
