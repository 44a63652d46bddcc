//! Builds traces and counterexamples by hand, so that reports can be tested without a simulation.

use schism_core::fault::{Fault, Nemesis, Target};
use schism_core::node::{Event, Io, Node};
use schism_core::schedule::{Action, Schedule, Step, When};
use schism_history::history::{History, Moment, Operation, Outcome};
use schism_history::id::{ClientId, NodeId, RequestId};
use schism_history::seed::Seed;
use schism_history::spec::kv::{Answer, Op, PutGet};
use schism_history::time::Time;
use schism_history::verdict::{Failure, Violation};
use schism_recording::fault_timeline::FaultTimeline;
use schism_recording::trace::Recording;
use schism_recording::trace::{Counts, Digest, End, EventKind, EventRecord, StepRecord, Trace};
use schism_reference::fact::{Entry, Fact, FactRecord};
use schism_search::counterexample::{Confidence, Cost, Counterexample};
use std::time::Duration;

/// A node that does nothing. The tests only need the type of its trace.
pub struct IdleNode;

impl Node for IdleNode {
    type Spec = PutGet;
    type Message = ();
    type Timer = ();
    type View = ();
    fn step(&mut self, _: Event<Self>, _: &mut Io<Self>) {}
    fn view(&self) {}
}

/// Builds a schedule and its trace together. All times are in milliseconds.
pub struct TestTrace {
    pub schedule: Schedule<Op>,
    pub trace: Trace<IdleNode>,
    order: u64,
}

pub const fn n(node: u32) -> NodeId {
    NodeId(node)
}

impl TestTrace {
    pub fn new(nodes: u32, claim: Nemesis) -> TestTrace {
        let trace = Trace {
            digest: Digest(0x7f3a_91c4_0b52_77e0),
            history: History::default(),
            facts: Vec::new(),
            gauges: Default::default(),
            views: Vec::new(),
            stable_leaders: Vec::new(),
            fault_timeline: FaultTimeline::default(),
            expectations: Default::default(),
            recording: Recording::ALL,
            steps: Vec::new(),
            noise_faults: Vec::new(),
            end: End::Settled {
                node: n(1),
                lagging: Vec::new(),
                disagreeing: Vec::new(),
                unanswered_read: None,
            },
            ended: Moment { order: u64::MAX, time: Time::millis(60_000) },
            counts: Counts::default(),
            behaviours: Default::default(),
            links: Vec::new(),
            roles: Vec::new(),
            dependencies: Vec::new(),
            backups: Vec::new(),
            data_digests: Vec::new(),
            remarks: schism_recording::trace::Remarks::default(),
            events: Vec::new(),
        };
        TestTrace { schedule: Schedule { claim, ..Schedule::new(nodes) }, trace, order: 0 }
    }

    pub fn moment(&mut self, ms: u64) -> Moment {
        self.order += 1;
        Moment { order: self.order, time: Time::millis(ms) }
    }

    pub fn record(&mut self, ms: u64, node: Option<NodeId>, what: EventKind) -> Moment {
        let at = self.moment(ms);
        self.trace.events.push(EventRecord { at, cause: None, node, kind: what });
        at
    }

    pub fn step(
        &mut self,
        ms: u64,
        when: When,
        node: Option<NodeId>,
        action: Action<Op>,
    ) -> Moment {
        let at = self.record(ms, None, EventKind::Step(self.schedule.steps.len()));
        self.schedule.steps.push(Step { when, action });
        self.trace.steps.push(StepRecord { ran_at: Some(at), node, took_effect: true, note: None });
        at
    }

    pub fn fault(&mut self, ms: u64, when: When, node: Option<u32>, fault: Fault) {
        self.step(ms, when, node.map(NodeId), Action::Fault(fault));
    }

    /// Marks the last step as one without effect, for this reason.
    pub fn mark_ineffective(&mut self, note: &str) {
        if let Some(step) = self.trace.steps.last_mut() {
            step.took_effect = false;
            step.note = Some(note.to_owned());
        }
    }

    /// Adds a request step. Returns the operation's index in the history.
    pub fn request(&mut self, ms: u64, when: When, client: u32, node: u32, op: Op) -> usize {
        let client = ClientId(client);
        let to = Target::Node(n(node));
        let at = self.step(ms, when, Some(n(node)), Action::Request { client, to, op });
        let step = Some(self.schedule.steps.len() - 1);
        self.operation(at, client, n(node), op, step)
    }

    pub fn probe(&mut self, ms: u64, node: u32, op: Op) -> usize {
        let at = self.moment(ms);
        self.operation(at, ClientId::PROBE, n(node), op, None)
    }

    pub fn operation(
        &mut self,
        at: Moment,
        client: ClientId,
        node: NodeId,
        op: Op,
        step: Option<usize>,
    ) -> usize {
        let place = self.trace.history.operations.len();
        let number = place as u32;
        self.record(at.time.0 / 1_000 + 1, Some(node), EventKind::Request(place));
        self.trace.history.operations.push(Operation {
            request: RequestId { client, number },
            node: Some(node),
            op,
            invoked: at,
            outcome: Outcome::Unknown,
            completed: self.trace.ended,
            was_resent: false,
            step,
        });
        place
    }

    pub fn answer(&mut self, ms: u64, operation: usize, outcome: Outcome<Answer>) {
        let node = self.trace.history.operations[operation].node;
        if let Outcome::Ok(answer) = &outcome {
            let what = EventKind::Answer { operation, text: answer.to_string(), accepted: true };
            self.record(ms, node, what);
        }
        let completed = self.moment(ms);
        let asked = &mut self.trace.history.operations[operation];
        asked.outcome = outcome;
        asked.completed = completed;
    }

    pub fn record_fact(&mut self, ms: u64, node: u32, fact: Fact) {
        let at = self.record(ms, Some(n(node)), EventKind::Fact(fact));
        let (order, incarnation) = (at.order, self.incarnation(node));
        self.trace.facts.push(FactRecord {
            time: at.time,
            order,
            node: n(node),
            incarnation,
            fact,
        });
    }

    pub fn incarnation(&self, node: u32) -> u32 {
        let records = self.trace.events.iter().rev();
        let mut ups = records.filter(|record| record.node == Some(n(node)));
        ups.find_map(|record| match record.kind {
            EventKind::Up(incarnation) => Some(incarnation),
            _ => None,
        })
        .unwrap_or(0)
    }

    /// Records that all nodes started with empty logs.
    pub fn boot_all(&mut self) {
        for node in 1..=self.schedule.nodes {
            self.record_fact(0, node, Fact::Booted { applied: 0, log_last: 0 });
        }
    }

    pub fn up(&mut self, ms: u64, node: u32, log_last: u64) {
        let again = self.incarnation(node) + 1;
        self.record(ms, Some(n(node)), EventKind::Up(again));
        self.record_fact(ms, node, Fact::Booted { applied: 0, log_last });
    }

    pub fn vote(&mut self, ms: u64, node: u32, term: u64, vote: u32) {
        self.record_fact(ms, node, Fact::Term { term, vote: Some(n(vote)) });
    }

    /// Records that a node appended the operation's entry to its log.
    pub fn append(&mut self, ms: u64, node: u32, index: u64, term: u64, operation: usize) {
        let request = Some(self.trace.history.operations[operation].request);
        let entry = Entry { term, digest: operation as u64, request };
        self.record_fact(ms, node, Fact::Appended { index, entry });
    }

    pub fn log(&mut self, ms: u64, node: u32, target: &str, text: &str) {
        let (target, text) = (target.to_owned(), text.to_owned());
        self.record(ms, Some(n(node)), EventKind::Log { level: "DEBUG", target, text });
    }

    /// Records a timer event without consequences.
    pub fn idle_timer(&mut self, ms: u64) {
        self.record(ms, Some(n(1)), EventKind::Timer("tick".to_owned()));
    }

    pub fn counterexample(&self, name: &str, violation: Violation) -> Counterexample<Op> {
        let needed_steps = self.schedule.steps.len();
        Counterexample {
            name: name.to_owned(),
            schedule: self.schedule.clone(),
            violation,
            digest: self.trace.digest,
            confidence: Confidence {
                same_trace_twice: true,
                is_shrinking_complete: true,
                needed_steps,
                tested_steps: needed_steps,
                steps_without_pass: 0,
                moved_runs: 50,
                moved_failures: 46,
                rate: None,
            },
            cost: Cost {
                from_corpus: false,
                case: 1_204,
                cases: 5_000,
                seed: Seed(7),
                hunt_time: Duration::from_millis(940),
                other_failures: Vec::new(),
                original_steps: 212,
                original_faults: 9,
                shrunk_schedules: 1,
                shrink_runs: 371,
                shrink_time: Duration::from_millis(310),
            },
        }
    }
}

/// A violation whose clause is its headline.
pub fn violation(headline: &str, why: &str, rule: &str, ms: u64) -> Violation {
    Violation {
        failure: Failure { property: "sample".to_owned(), clause: headline.to_owned() },
        headline: headline.to_owned(),
        explanation: why.to_owned(),
        rule: rule.to_owned(),
        at: Time::millis(ms),
        nodes: Vec::new(),
        operations: Vec::new(),
    }
}
