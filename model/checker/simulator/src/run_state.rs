//! Stops a run after the last step of its schedule, before the quiesce phase, and returns its
//! state: what each node shows, which faults are active, and what can happen next.

use super::event_queue::QueuedEvent;
use super::process::Process;
use super::{Boot, Nodes, Op, Recording, Simulator, trace_recorder};
use schism_core::fault::Fault;
use schism_core::node::Node;
use schism_core::schedule::Schedule;
use schism_history::id::NodeId;
use schism_history::internal::sorting::sort;
use schism_history::seed::Seed;
use schism_history::time::Time;
use schism_recording::trace::{End, Trace};
use schism_reference::fact::{Fact, ProtocolMessage};
use std::collections::BTreeMap;

mod identity;
mod next_events;

pub(crate) use identity::StateTracker;
use next_events::ManualChoice;
pub use next_events::{LoopIteration, list_iterations};

/// The state of a run after its last step.
pub struct RunState<N: Node> {
    /// The record so far. It ends with [`End::Open`] unless the run has ended.
    pub trace: Trace<N>,
    /// A hash of the state. Two runs with the same identity behave the same from here on.
    pub identity: u64,
    /// The state of each node.
    pub nodes: Vec<NodeState>,
    /// The events that can be picked by hand, in the order in which they are due.
    pub choices: Vec<ManualChoice>,
    /// The next event that would do something: the number of queued events up to it, and its
    /// description. `None` if nothing is queued.
    pub next: Option<(u32, String)>,
    /// The links that are cut.
    pub cuts: Vec<(NodeId, NodeId)>,
    /// The active faults.
    pub active_faults: Vec<ActiveFault>,
    /// Descriptions of what waits but cannot be picked by hand.
    pub other_pending: Vec<String>,
}

/// The visible state of a node.
pub struct NodeState {
    pub node: NodeId,
    pub is_down: bool,
    pub is_paused: bool,
    /// The time on the node's own clock.
    pub clock: Time,
    /// The `Debug` text of the node's view; `None` while it is down.
    pub view: Option<String>,
    /// A line for each file on its disk.
    pub files: Vec<String>,
}

/// Runs the steps of a schedule and returns the state after the last one.
pub fn run_to_state<N: Node>(
    schedule: &Schedule<Op<N>>,
    boot: Boot<'_, N>,
    recording: Recording,
) -> RunState<N> {
    Nodes::of(boot).run_to_state(schedule, recording)
}

impl<'a, N: Node> Nodes<'a, N> {
    pub fn run_to_state(self, schedule: &'a Schedule<Op<N>>, recording: Recording) -> RunState<N> {
        super::guard_run(schedule, || self.run_steps(schedule, recording).into_run_state())
    }

    pub fn run_and_pause(
        self,
        schedule: &'a Schedule<Op<N>>,
        recording: Recording,
    ) -> PausedRun<N> {
        let mut simulator = super::guard_run(schedule, || self.run_steps(schedule, recording));
        let messages = if simulator.end.is_some() { Vec::new() } else { simulator.messages() };
        let (syncs, timers) = (simulator.pending_syncs(), simulator.timers());
        simulator.end.get_or_insert(End::Open);
        PausedRun { trace: simulator.finish(), messages, syncs, timers }
    }

    /// Runs the steps of a schedule, and stops after the last one.
    fn run_steps(self, schedule: &'a Schedule<Op<N>>, recording: Recording) -> Simulator<'a, N> {
        let mut simulator = self.simulator(schedule, recording);
        let input_digests =
            (1..=schedule.nodes).map(|node| Seed(u64::from(node)).fork(0xd15c).0).collect();
        let (identities, message_contents) = Default::default();
        simulator.mode.state_tracker =
            Some(Box::new(StateTracker { input_digests, identities, message_contents }));
        simulator.start_all_nodes();
        while simulator.end.is_none() && simulator.has_steps_left() {
            simulator.advance();
            simulator.update_timeline();
        }
        simulator
    }
}

impl<N: Node> Simulator<'_, N> {
    /// Whether a step is due. With a harness, most steps wait for an answer first.
    fn has_steps_left(&self) -> bool {
        self.plan.next_time().is_some()
            || (self.environment.harness.is_some()
                && !self.mode.manual
                && self.plan.awaits_answer())
    }

    fn into_run_state(mut self) -> RunState<N> {
        let identity = self.state_identity();
        let ended = self.end.is_some();
        let now = self.now;
        let nodes = self.processes.iter_mut().map(|process| node_state(process, now)).collect();
        let choices = if ended { Vec::new() } else { self.choices() };
        let next = if ended { None } else { self.next_effective_event() };
        let (active_faults, other_pending) = (self.active_faults(), self.other_pending());
        let cuts = self.transport.network.cuts().collect();
        self.end.get_or_insert(End::Open);
        RunState {
            trace: self.finish(),
            identity,
            nodes,
            choices,
            next,
            cuts,
            active_faults,
            other_pending,
        }
    }
}

fn node_state<N: Node>(process: &mut Process<N>, now: Time) -> NodeState {
    let clock = process.clock.reading_at(now);
    let (node, is_down, is_paused) = (process.io.id, process.is_down(), process.paused);
    let result =
        process.node_mut().map(|(node, _)| super::panic_guard::catch_panic(|| node.view()));
    let view = result.map(|view| match view {
        Ok(view) => format!("{view:?}"),
        Err(_) => "its view panicked".to_owned(),
    });
    NodeState { node, is_down, is_paused, clock, view, files: process.io.stored_files.describe() }
}

/// An active fault.
pub struct ActiveFault {
    pub description: String,
    /// The step that would end it; `None` if only the quiesce phase does.
    pub ended_by: Option<Fault>,
}

impl<N: Node> Simulator<'_, N> {
    /// All active faults except nodes that are down or paused: first those of links, then those of
    /// machines, then requests to be duplicated.
    pub(crate) fn active_faults(&self) -> Vec<ActiveFault> {
        let mut all = Vec::new();
        let cuts = self.transport.network.cuts().map(|(from, to)| format!("{from} -> {to}"));
        let cuts: Vec<String> = cuts.collect();
        if !cuts.is_empty() || self.transport.network.links.has_flaps() {
            let description = if cuts.is_empty() { "links that flap" } else { "cut" };
            let description = format!("{description}: {}", cuts.join(", "));
            all.push(ActiveFault { description, ended_by: Some(Fault::Heal) });
        }
        for (from, to, held) in self.transport.network.holds() {
            let description = format!("hold {from} -> {to}: {held} messages held");
            let (from, to) = (NodeId::into(from), NodeId::into(to));
            all.push(ActiveFault { description, ended_by: Some(Fault::Release { from, to }) });
        }
        for (from, to, step, queued) in self.transport.network.pending_faults() {
            let mut description = match step {
                Some(step) => self.schedule.steps[step].action.to_string(),
                None => format!("{from} -> {to}: one message waits to be overtaken"),
            };
            if queued > 0 {
                description += &format!(": {queued} queued");
            }
            let (from, to) = (NodeId::into(from), NodeId::into(to));
            all.push(ActiveFault { description, ended_by: Some(Fault::Clear { from, to }) });
        }
        for process in &self.processes {
            for step in process.active_fault_steps() {
                let description = self.schedule.steps[step].action.to_string();
                let ended_by = Some(Fault::Mend { node: process.io.id.into() });
                all.push(ActiveFault { description, ended_by });
            }
        }
        for step in self.clients.retries.waiting_steps() {
            let description = self.schedule.steps[step].action.to_string();
            all.push(ActiveFault { description, ended_by: None });
        }
        all
    }
}

/// A run that has stopped after its last step.
pub struct PausedRun<N: Node> {
    /// The record so far.
    pub trace: Trace<N>,
    /// The messages in transit between nodes, in the order in which they are due.
    pub messages: Vec<PendingMessage>,
    /// The nodes with a pending sync from [`Disk::sync_later`](schism_core::disk::Disk::sync_later).
    pub syncs: Vec<NodeId>,
    /// The timers of all nodes. Each has its node, its position from 1 in the order in which the
    /// timers of that node are due, and its value as text.
    pub timers: Vec<(NodeId, u32, String)>,
}

/// A message in transit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PendingMessage {
    pub from: NodeId,
    pub to: NodeId,
    /// Position among the messages of its link, from 1.
    pub nth: u32,
    /// The term and content of the message, if the sender reports them.
    pub content: Option<(u64, ProtocolMessage)>,
}

/// Runs the steps of a schedule and lists what is pending after the last one.
pub fn run_and_pause<N: Node>(
    schedule: &Schedule<Op<N>>,
    boot: Boot<'_, N>,
    recording: Recording,
) -> PausedRun<N> {
    Nodes::of(boot).run_and_pause(schedule, recording)
}

impl<N: Node> Simulator<'_, N> {
    /// Stores the content of a message that is just being sent, if the sender has reported it.
    pub(crate) fn record_message_content(&mut self, key: u64, from: NodeId, to: NodeId) {
        if let Some(tracker) = &mut self.mode.state_tracker
            && let Some(record) = self.trace.facts.last()
            && (record.node, record.time) == (from, self.now)
            && let Fact::Sent { to: receiver, term, message: content } = record.fact
            && receiver == to
        {
            tracker.message_contents.insert(key, (term, content));
        }
    }

    fn pending_syncs(&self) -> Vec<NodeId> {
        let waiting = self.queue.waiting();
        let mut all: Vec<NodeId> = waiting
            .iter()
            .filter_map(|(_, _, event)| match event {
                QueuedEvent::Synced { node, .. } if !self.is_obsolete(event) => Some(*node),
                _ => None,
            })
            .collect();
        sort(&mut all);
        all.dedup();
        all
    }

    fn timers(&self) -> Vec<(NodeId, u32, String)> {
        let mut all = Vec::new();
        for process in self.processes.iter().filter(|process| !process.is_down()) {
            for (nth, armed) in (1..).zip(process.timers_in_order()) {
                all.push((process.io.id, nth, trace_recorder::brief(&armed.timer)));
            }
        }
        all
    }

    fn messages(&self) -> Vec<PendingMessage> {
        let waiting = self.queue.in_order();
        let mut counts: BTreeMap<(NodeId, NodeId), u32> = BTreeMap::new();
        let mut messages = Vec::new();
        for (_, _, event) in waiting {
            let QueuedEvent::Deliver(message) = event else { continue };
            let (from, to) = (message.from, message.to);
            let nth = *counts.entry((from, to)).and_modify(|nth| *nth += 1).or_insert(1);
            let content = self
                .mode
                .state_tracker
                .as_ref()
                .and_then(|tracker| tracker.message_contents.get(&message.key))
                .copied();
            messages.push(PendingMessage { from, to, nth, content });
        }
        messages
    }
}
