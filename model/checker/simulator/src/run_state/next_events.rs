//! Lists and describes what can happen next in a run: the events that a manual step can pick, and
//! the event that happens when time advances.

use super::super::event_queue::{DeferredAction, QueuedEvent};
use super::super::manual_steps::LinkEnd;
use super::super::{Boot, Nodes, Op, Recording, Simulator, guard_run, trace_recorder};
use schism_core::fault::{Endpoint, ManualStep};
use schism_core::node::Node;
use schism_core::schedule::Schedule;
use schism_history::history::Outcome;
use schism_history::id::NodeId;
use schism_history::internal::sorting::sort_by_key;
use schism_history::time::Time;
use schism_recording::trace::End;
use std::collections::BTreeMap;

/// An event that can be picked by hand now.
pub struct ManualChoice {
    pub step: ManualStep,
    /// Description of what would happen.
    pub description: String,
}

impl ManualChoice {
    /// The choice as an action for a step.
    pub fn fault(&self) -> schism_core::fault::Fault {
        schism_core::fault::Fault::Manual(self.step.clone())
    }
}

/// Only the first messages of a link are offered as choices, to keep the list short.
const MAX_CHOICES_PER_LINK: u32 = 3;

/// One iteration of the simulator's event loop.
pub enum LoopIteration {
    /// A step of the schedule runs. Holds its index and time.
    Step(usize, Time),
    /// The next queued event happens. Holds its description, or `None` if it does nothing.
    Event(Option<String>),
}

/// The first `max` iterations of a run, up to the quiesce phase or the end of the run. The second
/// value is `true` if the run itself has ended.
pub fn list_iterations<N: Node>(
    schedule: &Schedule<Op<N>>,
    boot: Boot<'_, N>,
    max: usize,
) -> (Vec<LoopIteration>, bool) {
    Nodes::of(boot).list_iterations(schedule, max)
}

impl<'a, N: Node> Nodes<'a, N> {
    pub fn list_iterations(
        self,
        schedule: &'a Schedule<Op<N>>,
        max: usize,
    ) -> (Vec<LoopIteration>, bool) {
        guard_run(schedule, || {
            collect_iterations(self.simulator(schedule, Recording::default()), max)
        })
    }
}

fn collect_iterations<N: Node>(
    mut simulator: Simulator<'_, N>,
    max: usize,
) -> (Vec<LoopIteration>, bool) {
    simulator.start_all_nodes();
    let mut iterations = Vec::new();
    while simulator.end.is_none() && iterations.len() < max {
        let (step_at, event_at) =
            (simulator.plan.next_time(), simulator.next_event().map(|event_at| event_at.at));
        let first =
            [step_at, event_at, Some(simulator.plan.fault_phase_end())].into_iter().flatten().min();
        match (step_at, event_at) {
            (Some(at), _) if Some(at) == first => {
                let Some(index) = simulator.plan.next_step() else { break };
                iterations.push(LoopIteration::Step(index, simulator.now.max(at)));
            }
            (_, Some(at)) if Some(at) == first && simulator.plan.fault_phase_end() > at => {
                let description =
                    simulator.queue.peek().and_then(|event_at| simulator.describe_event(event_at));
                iterations.push(LoopIteration::Event(description));
            }
            _ => break,
        }
        simulator.advance();
        simulator.update_timeline();
    }
    (iterations, !matches!(simulator.end, None | Some(End::Open)))
}

impl<N: Node> Simulator<'_, N> {
    /// Whether a queued event would do nothing, because it is outdated.
    pub(crate) fn is_obsolete(&self, event: &QueuedEvent<N>) -> bool {
        match *event {
            QueuedEvent::Timer { node, incarnation, id, due } => {
                let process = &self.processes[node.index()];
                process.io.incarnation != incarnation
                    || !process.timers.iter().any(|armed| armed.id == id && armed.due == due)
            }
            QueuedEvent::ClientTimeout { operation } => {
                !self.clients.requests.is_waiting(operation)
                    || self.clients.retries.awaits_retry(operation, self.now)
            }
            QueuedEvent::Synced { node, incarnation, .. } => {
                self.processes[node.index()].io.incarnation != incarnation
            }
            QueuedEvent::Unblock { node, at } => {
                self.processes[node.index()].blocked_until != Some(at)
            }
            QueuedEvent::Deferred(action) => self.is_action_obsolete(action),
            _ => false,
        }
    }

    /// Whether a deferred action is obsolete, because its fault has already ended.
    fn is_action_obsolete(&self, action: DeferredAction) -> bool {
        let is_active =
            |step| self.transport.network.link_faults.iter().any(|state| state.step == step);
        match action {
            DeferredAction::EndMachineFault { node, step } => {
                !self.processes[node.index()].active_fault_steps().contains(&step)
            }
            DeferredAction::ChangeClockSpeed { node, step, .. } => {
                self.processes[node.index()].clock.step != Some(step)
            }
            DeferredAction::EndLinkFault { step } | DeferredAction::SendQueued { step } => {
                !is_active(step)
            }
            DeferredAction::Flap { step, .. } => !self.transport.network.links.is_flapping(step),
            _ => false,
        }
    }

    /// Describes an event; `None` if it would do nothing.
    pub(crate) fn describe_event(&self, event: &QueuedEvent<N>) -> Option<String> {
        if self.is_obsolete(event) {
            return None;
        }
        let entry = |operation: usize| &self.trace.history.operations[operation];
        Some(match event {
            QueuedEvent::Deliver(message) => {
                format!(
                    "{} -> {}  {}",
                    message.from,
                    message.to,
                    trace_recorder::brief(&message.body)
                )
            }
            QueuedEvent::Timer { node, id, .. } => {
                let armed =
                    self.processes[node.index()].timers.iter().find(|armed| armed.id == *id);
                let timer =
                    armed.map(|armed| trace_recorder::brief(&armed.timer)).unwrap_or_default();
                if timer == "()" {
                    format!("{node}'s timer")
                } else {
                    format!("{node}'s timer {timer}")
                }
            }
            QueuedEvent::Request { node, operation, .. } => {
                format!("{} -> {node}  {}", entry(*operation).request.client, entry(*operation).op)
            }
            QueuedEvent::Answer { node, operation, outcome, .. } => {
                let outcome = match outcome {
                    Outcome::Ok(ret) => format!("ok, {ret}"),
                    Outcome::Refused => "refused".to_owned(),
                    Outcome::Unknown => "unknown".to_owned(),
                };
                let (client, op) = (entry(*operation).request.client, &entry(*operation).op);
                format!("{node} -> {client}  {outcome}  (to {op})")
            }
            QueuedEvent::ClientTimeout { operation } => {
                let entry = entry(*operation);
                format!("{} gives up on {}", entry.request.client, entry.op)
            }
            QueuedEvent::Synced { node, .. } => format!("{node}'s sync is done"),
            QueuedEvent::Unblock { node, .. } => format!("{node} continues"),
            QueuedEvent::Deferred(action) => self.describe_action(*action),
            QueuedEvent::Wake => "the clients and the operator continue".to_owned(),
            QueuedEvent::Probe => "probe continues".to_owned(),
        })
    }

    /// Describes a deferred action.
    fn describe_action(&self, action: DeferredAction) -> String {
        let action_of = |step: usize| &self.schedule.steps[step].action;
        match action {
            DeferredAction::EndMachineFault { step, .. }
            | DeferredAction::EndLinkFault { step } => format!("`{}` ends", action_of(step)),
            DeferredAction::MakeDurable { node, .. } => format!("{node}'s data becomes durable"),
            DeferredAction::Supervise { node } => format!("{node}'s supervisor looks at it"),
            DeferredAction::SendQueued { step } => {
                format!("`{}` sends the next message", action_of(step))
            }
            DeferredAction::ChangeClockSpeed { step, .. }
            | DeferredAction::CrashAgain { step, .. }
            | DeferredAction::RollingRestart { step, .. }
            | DeferredAction::Flap { step, .. }
            | DeferredAction::SendLoadRequest { step, .. } => {
                format!("`{}` continues", action_of(step))
            }
            DeferredAction::CheckAbort { entry } => {
                let step = self.trace.expectations.entries[entry].step;
                format!("the deadline of `{}` passes", action_of(step))
            }
        }
    }

    /// The next event that would do something: the number of queued events up to it, and its
    /// description.
    pub(crate) fn next_effective_event(&self) -> Option<(u32, String)> {
        let waiting = self.queue.in_order();
        let first = waiting.iter().position(|(_, _, event)| !self.is_obsolete(event))?;
        let (at, _, event) = waiting[first];
        let (description, wait) =
            (self.describe_event(event)?, Time(at.0.saturating_sub(self.now.0)));
        Some((
            first as u32 + 1,
            format!("time advances by {wait} to the next event: {description}"),
        ))
    }

    /// The events that can be picked by hand: those in transit in the order in which they are due,
    /// then timers, syncs and client timeouts.
    pub(crate) fn choices(&self) -> Vec<ManualChoice> {
        let mut choices = Vec::new();
        let mut counts: BTreeMap<(LinkEnd, LinkEnd), u32> = BTreeMap::new();
        let mut waiting = self.queue.waiting();
        // The order must not depend on when the events were queued.
        sort_by_key(&mut waiting, |(at, operation, event)| (*at, event.rank(), *operation));
        for (_, _, event) in &waiting {
            let Some(ends) = event.endpoints(&self.trace.history) else { continue };
            let nth = *counts.entry(ends).and_modify(|nth| *nth += 1).or_insert(1);
            if nth <= MAX_CHOICES_PER_LINK {
                self.push_choices(event, nth, ends, &mut choices);
            }
        }
        for process in &self.processes {
            let clock = process.clock.reading_at(self.now).0;
            for (nth, armed) in (1..).zip(process.timers_in_order()) {
                let (node, timer) = (process.io.id, trace_recorder::brief(&armed.timer));
                let timer = if timer == "()" { String::new() } else { format!(" {timer}") };
                let left = Time(armed.due.saturating_sub(clock));
                let description = format!("{node}'s timer{timer} fires, {left} early");
                choices.push(ManualChoice {
                    step: ManualStep::Fire { nth, node: node.into() },
                    description,
                });
            }
        }
        let mut synced: Vec<NodeId> = Vec::new();
        for (_, _, event) in &waiting {
            match event {
                QueuedEvent::Synced { node, .. }
                    if !self.is_obsolete(event) && !synced.contains(node) =>
                {
                    synced.push(*node);
                    let step = ManualStep::Sync { node: (*node).into() };
                    choices
                        .push(ManualChoice { step, description: format!("{node}'s sync is done") });
                }
                _ => {}
            }
        }
        for client in self.clients.requests.clients() {
            if let Some(operation) = self.clients.requests.waiting_operations(client).next() {
                let op = &self.trace.history.operations[operation].op;
                let description = format!("{client} gives up on {op}");
                choices.push(ManualChoice { step: ManualStep::GiveUp { client }, description });
            }
        }
        choices
    }

    /// Adds the choices for something in transit: deliver it and, if it is a message, duplicate or
    /// lose it.
    fn push_choices(
        &self,
        event: &QueuedEvent<N>,
        nth: u32,
        ends: (LinkEnd, LinkEnd),
        all: &mut Vec<ManualChoice>,
    ) {
        let description = self.describe_event(event).unwrap_or_default();
        let endpoint = |place| match place {
            LinkEnd::Node(node) => Endpoint::Node(NodeId::into(node)),
            LinkEnd::Client(client) => Endpoint::Client(client),
        };
        let mut offer = |step: ManualStep, suffix: &str| {
            if step.is_within(&self.schedule.claim) {
                all.push(ManualChoice { step, description: format!("{description}{suffix}") });
            }
        };
        let (LinkEnd::Node(from), LinkEnd::Node(to)) = ends else {
            let step = ManualStep::Deliver { nth, from: endpoint(ends.0), to: endpoint(ends.1) };
            return offer(step, "");
        };
        if self.transport.network.links.is_cut(from, to) {
            // The link is cut, so the message cannot be delivered.
            return;
        }
        let suffix = if nth > 1 { ", before others" } else { "" };
        offer(ManualStep::Deliver { nth, from: endpoint(ends.0), to: endpoint(ends.1) }, suffix);
        if nth == 1 {
            offer(ManualStep::Lose { nth, from: from.into(), to: to.into() }, ": is lost");
            offer(ManualStep::Repeat { nth, from: from.into(), to: to.into() }, ": arrives twice");
        }
    }

    /// Describes what waits but cannot be picked by hand: messages on cut links, and events of
    /// paused or busy nodes.
    pub(crate) fn other_pending(&self) -> Vec<String> {
        let mut all = Vec::new();
        for (_, _, event) in self.queue.waiting() {
            if let QueuedEvent::Deliver(message) = event
                && self.transport.network.links.is_cut(message.from, message.to)
                && let Some(description) = self.describe_event(event)
            {
                all.push(format!("{description}, stopped by a cut"));
            }
        }
        for process in &self.processes {
            let (node, waiting) = (process.io.id, process.waiting.len());
            if waiting > 0 {
                all.push(format!("{node}  has {waiting} events waiting"));
            }
        }
        all
    }
}
