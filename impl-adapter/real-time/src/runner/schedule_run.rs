//! Runs a schedule on a cluster in real time.
//!
//! A step that lasts or repeats plans its later actions when it begins, as in the simulator.

use super::backend::{Backend, StepEffect, UNSUPPORTED, change_paused, update_links};
use super::quiesce::end_all_faults;
use super::state::{ActiveLinkFault, DownCause};
use super::step_events::StepEvents;
use super::timeline_recorder::FaultEnd;
use schism::history::Moment;
use schism::{ClientId, NodeId, Seed, Spec, Time};
use schism_core::expectation::{Expectation, ExpectationWindow};
use schism_core::fault::{
    ActionTraits, ClockFault, DiskFault, Fault, MemberChange, RegionFault, Target,
};
use schism_core::schedule::{Action, Schedule};
use schism_properties::judge::expectations;
use schism_recording::observation::observe;
use schism_recording::trace::StepRecord;
use schism_simulator::step_plan::{StepPlan, has_answer};
use schism_simulator::{ClaimGuard, LinkState, Op};
use std::collections::BTreeMap;
use std::io::Result;
use std::time::Duration;
use tokio::time::Instant;

/// The first value that the requests of a load write. Requests in schedules use lower values,
/// probes higher ones.
const FIRST_LOAD_VALUE: u64 = 100_000;

/// How long after the last step a run waits at least for a new leader, or for a node to go down.
const ELECTION_MAX: Duration = Duration::from_secs(5);

/// Every request gets an outcome, but on a busy machine this much later than its timeout.
const LATE_OUTCOME_MAX: Duration = Duration::from_secs(10);

/// Time between two looks at a backend that is busy.
const BUSY_POLL: Duration = Duration::from_secs(1);

/// A planned action.
#[derive(Clone)]
enum PlannedAction {
    StopNode(NodeId),
    StartNode(NodeId),
    /// One iteration of a crash loop: the process crashes and restarts at once.
    CrashAgain(NodeId),
    /// Switches the flapping links of a step, and plans the next change.
    Flap {
        step: usize,
        every: Duration,
        until: Time,
    },
    /// Ends the link fault of a step.
    EndLinkFault {
        step: usize,
    },
    /// Ends the fault that a step of this kind of cluster began.
    EndOwnFault {
        step: usize,
    },
    /// Ends all faults if an expectation that aborts the experiment was not met. `entry` is its
    /// index among the recorded expectations.
    CheckAbort {
        entry: usize,
    },
    /// Sends the nth request of a load.
    LoadRequest {
        step: usize,
        nth: u32,
    },
}

/// Planned actions, by time and then in the order in which they were planned.
#[derive(Default)]
struct ActionQueue {
    actions: BTreeMap<(Time, u64), PlannedAction>,
    count: u64,
    /// Number of requests that all loads have sent.
    load_requests: u64,
    /// The run lasts at least until this time.
    until: Time,
    /// Whether an unmet expectation has ended all faults for good.
    aborted: bool,
}

impl ActionQueue {
    fn at(&mut self, time: Time, action: PlannedAction) {
        self.count += 1;
        self.actions.insert((time, self.count), action);
        self.until = self.until.max(time);
    }
}

/// The next thing that a run does.
enum Next {
    /// Runs the step that is due at this time.
    Step(Time),
    /// Runs the planned action of this time.
    Action(Time),
    /// Handles events until this time at most.
    Wait(Time),
    End,
}

/// Why the step that is due has had to wait.
#[derive(Clone, Copy)]
enum Hold {
    /// The last fault was still being carried out.
    BusyCluster,
    /// The first process of its client was starting.
    ClientStart,
}

/// A schedule that runs on a cluster. Times in the schedule count from the start of the cluster.
/// Steps that are unsupported have no effect, and neither has a step for a role that no node holds.
pub struct ScheduleRun<'a, C: Backend> {
    cluster: &'a mut C,
    schedule: &'a Schedule<Op<C::Node>>,
    plan: ActionQueue,
    steps: StepPlan,
    events: StepEvents,
    /// When the last step was due.
    last_step: Time,
    hold: Option<Hold>,
}

impl<'a, C: Backend> ScheduleRun<'a, C> {
    pub fn new(cluster: &'a mut C, schedule: &'a Schedule<Op<C::Node>>) -> ScheduleRun<'a, C> {
        cluster.state_mut().recorder.trace.steps =
            vec![StepRecord::default(); schedule.steps.len()];
        cluster.state_mut().timeline.begin_schedule(schedule.steps.len());
        ScheduleRun {
            events: StepEvents::new(cluster.state(), schedule),
            cluster,
            schedule,
            plan: ActionQueue::default(),
            steps: StepPlan::new(schedule, C::WAITS_FOR_ANSWERS),
            last_step: Time::ZERO,
            hold: None,
        }
    }

    /// Runs the steps, and everything that they plan for later.
    ///
    /// # Errors
    /// The machine prevents it, for example because a file cannot be written.
    pub async fn run(mut self) -> Result<()> {
        // Regions have their latency from the start.
        self.cluster.apply_links();
        while !self.cluster.is_over() {
            self.report_events();
            match self.next() {
                Next::Step(time) | Next::Action(time) if self.now() < time => {
                    self.cluster.wait(self.moment(time)).await?;
                }
                Next::Wait(time) => self.cluster.wait(self.moment(time)).await?,
                Next::Step(time) => self.run_next_step(time).await?,
                Next::Action(_) => {
                    if let Some(((time, _), action)) = self.plan.actions.pop_first() {
                        self.run_planned_action(time, action).await?;
                    }
                }
                Next::End => break,
            }
        }
        let records = &mut self.cluster.state_mut().recorder.trace.steps;
        for (record, planned) in records.iter_mut().zip(self.steps.finish()) {
            if record.ran_at.is_none() {
                record.note = planned.note;
            }
        }
        Ok(())
    }

    fn now(&self) -> Time {
        self.cluster.state().now()
    }

    fn moment(&self, time: Time) -> Instant {
        self.cluster.state().started_at + Duration::from_micros(time.0)
    }

    fn report_events(&mut self) {
        self.events.report(self.cluster.state(), self.schedule, &mut self.steps);
    }

    /// Steps run before actions of the same time.
    fn next(&mut self) -> Next {
        let action = self.plan.actions.first_key_value().map(|((time, _), _)| *time);
        match (self.next_step(), action) {
            (Some(Next::Step(time) | Next::Wait(time)), Some(earlier)) if earlier < time => {
                Next::Action(earlier)
            }
            (Some(step), _) => step,
            (None, Some(time)) => Next::Action(time),
            (None, None) => match self.end() {
                end if self.now() < end => Next::Wait(end),
                _ => Next::End,
            },
        }
    }

    /// The step that is due next, or how long to wait before it is asked for again.
    fn next_step(&mut self) -> Option<Next> {
        let (due, now) = (self.steps.next_time()?, self.now());
        if now < due {
            return Some(Next::Step(due));
        }
        let action = &self.schedule.steps[self.steps.next_step()?].action;
        if self.cluster.is_busy() && matches!(action, Action::Request { .. } | Action::Fault(_)) {
            self.hold = Some(Hold::BusyCluster);
            return Some(Next::Wait(now + BUSY_POLL));
        }
        if let Action::Request { client, to, .. } = action
            && let Ok(node) = self.resolve(to)
            && let Some(start) = self.cluster.client_start(*client, self.present_from(node))
        {
            self.hold = Some(Hold::ClientStart);
            return Some(Next::Wait(start));
        }
        Some(Next::Step(due))
    }

    /// When the fault phase ends, unless an event makes another step due.
    fn end(&mut self) -> Time {
        // The other faults last until the last one has been carried out.
        if self.cluster.is_busy() {
            return self.now() + BUSY_POLL;
        }
        self.steps.extend(self.plan.until);
        let patience = if self.steps.awaits_answer() && self.events.has_open_request() {
            self.schedule.timing.client_timeout + LATE_OUTCOME_MAX
        } else if self.steps.awaits_nodes() {
            ELECTION_MAX
        } else {
            Duration::ZERO
        };
        self.steps.fault_phase_end().max(self.last_step + patience)
    }

    async fn run_next_step(&mut self, due: Time) -> Result<()> {
        let Some(index) = self.steps.pop() else { return Ok(()) };
        let hold = self.hold.take();
        // A step that is merely late counts as punctual, so that delays do not add up.
        let time = if hold.is_some() { self.now() } else { due };
        if let Some(Hold::ClientStart) = hold {
            // Later requests would otherwise pile up and all overlap, so that almost any answers could be explained.
            self.steps.postpone(time.since(due));
        }
        let at = self.run_step(time, index).await?;
        let action = &self.schedule.steps[index].action;
        let took_effect = self.cluster.state().recorder.trace.steps[index].took_effect;
        if C::WAITS_FOR_ANSWERS && has_answer(action) && !took_effect {
            self.steps.operation_answered(index, false, time);
        }
        // The next step waits only for events after this one. A request takes effect later, and so does a program's stop.
        if let Action::Fault(fault) = action
            && !(C::WAITS_FOR_ANSWERS && matches!(fault, Fault::Stop { .. }))
        {
            self.report_events();
        }
        self.last_step = self.last_step.max(time);
        self.steps.step_ran(index, Moment { time, ..at });
        Ok(())
    }

    async fn run_planned_action(&mut self, time: Time, action: PlannedAction) -> Result<()> {
        match action {
            PlannedAction::CheckAbort { entry } => self.check_abort(entry).await?,
            // Faults that repeat do not continue after an abort.
            PlannedAction::StopNode(node) | PlannedAction::CrashAgain(node)
                if self.plan.aborted || self.cluster.state().may_go_down(node).is_err() => {}
            PlannedAction::StopNode(node) => self.cluster.end(node, DownCause::Stop).await?,
            PlannedAction::StartNode(node) => self.cluster.start(node).await?,
            PlannedAction::CrashAgain(node) => {
                self.cluster.end(node, DownCause::Crash).await?;
                self.cluster.start(node).await?;
            }
            PlannedAction::Flap { step, every, until } => {
                let links = &mut self.cluster.state_mut().links;
                if time >= until {
                    links.end_flap(step);
                } else if links.toggle_flap(step) {
                    self.plan.at((time + every).min(until), action);
                }
                update_links(self.cluster);
            }
            PlannedAction::EndLinkFault { step } => {
                self.cluster.state_mut().lasting_faults.retain(|fault| fault.step != step);
                update_links(self.cluster);
            }
            PlannedAction::EndOwnFault { step } => {
                self.cluster.end_own_faults(Some(step))?;
                self.cluster.state_mut().record_changes();
            }
            PlannedAction::LoadRequest { step, nth } => {
                let Action::Load(load) = &self.schedule.steps[step].action else { return Ok(()) };
                let in_turn = NodeId::from_index(nth as usize % self.schedule.nodes as usize);
                let node = self.present_from(self.resolve(&load.to).unwrap_or(in_turn));
                let mut draws = Seed(self.steps.key(step)).fork(u64::from(nth)).draws();
                self.plan.load_requests += 1;
                let unique = FIRST_LOAD_VALUE + self.plan.load_requests;
                if let Some(op) = self.cluster.load_op(load.client, &mut draws, unique) {
                    self.send_request(step, load.client, node, op)?;
                }
                if load.every * (nth + 1) <= load.lasts {
                    let next = PlannedAction::LoadRequest { step, nth: nth + 1 };
                    self.plan.at(time + load.every, next);
                }
            }
        }
        Ok(())
    }

    /// Sends the request of a step, which may use earlier answers.
    fn send_request(
        &mut self,
        step: usize,
        client: ClientId,
        node: NodeId,
        op: Op<C::Node>,
    ) -> Result<()> {
        let history = &self.cluster.state().recorder.trace.history;
        let op = Spec::fill_in(op, client, history);
        let operation = self.cluster.send(Some(step), client, node, op)?;
        self.events.await_answer(step, operation);
        Ok(())
    }

    /// Returns the moment at which the step began.
    async fn run_step(&mut self, time: Time, index: usize) -> Result<Moment> {
        let (now, action) = (self.now(), &self.schedule.steps[index].action);
        self.cluster.state().recorder.read_output(now);
        let at = self.cluster.state_mut().recorder.next_moment(now);
        let kind = if let Action::Fault(fault) = action { fault.kind() } else { None };
        let effect = match action {
            Action::Request { client, to, op } => {
                match self.resolve(to).map(|node| self.present_from(node)) {
                    Ok(node) => {
                        self.send_request(index, *client, node, op.clone())?;
                        Ok(Some(node))
                    }
                    Err(why) => Err(why),
                }
            }
            Action::Expect(expect) => self.begin_expectation(time, index, expect),
            Action::Load(load) => {
                self.plan.until = self.plan.until.max(time + load.lasts);
                self.plan.at(time, PlannedAction::LoadRequest { step: index, nth: 0 });
                Ok(None)
            }
            Action::Fault(fault) => {
                self.cluster.state_mut().recorder.step_began = Some(now);
                let effect = match fault {
                    Fault::Region { what, .. } => {
                        self.apply_region_fault(time, index, fault, *what).await
                    }
                    _ => self.apply_fault(time, index, fault).await,
                };
                self.cluster.state_mut().recorder.step_began = None;
                effect?
            }
        };
        self.cluster.state_mut().recorder.record_step(index, effect, kind, at);
        Ok(at)
    }

    /// Begins an expectation.
    fn begin_expectation(&mut self, time: Time, step: usize, expect: &Expectation) -> StepEffect {
        let mut expect = expect.clone();
        for target in expect.condition.targets_mut() {
            *target = Target::Node(self.resolve(target)?);
        }
        // Live steps run slightly late. An expectation that must hold for a while counts from its
        // scheduled time, so that it is over when the next step disturbs it. One that must be met
        // within a time counts from now, so that the nodes get all of it.
        let lasts = matches!(expect.window, ExpectationWindow::For(_));
        let now = if lasts { time } else { self.now() };
        let deadline = now + expect.window.duration();
        self.plan.until = self.plan.until.max(deadline);
        let recorder = &mut self.cluster.state_mut().recorder;
        if matches!(expect.window, ExpectationWindow::WithinOrAbort(_)) {
            let entry = recorder.trace.expectations.entries.len();
            self.plan.at(deadline, PlannedAction::CheckAbort { entry });
        }
        recorder.record_expectation(step, expect, now);
        Ok(None)
    }

    /// If this expectation aborts the experiment, ends all faults.
    async fn check_abort(&mut self, entry: usize) -> Result<()> {
        let now = self.now();
        let recorder = &mut self.cluster.state_mut().recorder;
        let at = recorder.next_moment(now);
        let trace = &recorder.trace;
        let mut observation = observe(trace, self.schedule.nodes);
        observation.ended = at;
        if expectations::aborts(&trace.expectations.entries[entry], &observation) {
            self.plan.aborted = true;
            end_all_faults(self.cluster).await?;
        }
        Ok(())
    }

    fn resolve(&self, target: &Target) -> std::result::Result<NodeId, String> {
        self.cluster.state().nodes.resolve(target)
    }

    /// This node, or the next one if it has left the cluster.
    fn present_from(&self, node: NodeId) -> NodeId {
        let state = self.cluster.state();
        let mut nodes = state.ids().skip(node.index()).chain(state.ids());
        nodes.find(|node| !state.node(*node).standing.is_absent()).unwrap_or(node)
    }

    /// Checks that a fault can take effect, and returns the nodes that it concerns. [`LinkState`] resolves
    /// its own targets.
    fn admit(&self, fault: &Fault) -> std::result::Result<Vec<NodeId>, String> {
        let state = self.cluster.state();
        state.nodes.may_begin(&state.claim, fault, self.plan.aborted)?;
        if !C::supports(fault) {
            return Err(UNSUPPORTED.to_owned());
        }
        let targets = if LinkState::handles(fault) { Vec::new() } else { fault.targets() };
        let nodes = targets.into_iter().map(|target| self.resolve(target));
        let nodes = nodes.collect::<std::result::Result<Vec<NodeId>, String>>()?;
        match (fault, &nodes[..]) {
            (Fault::RestartAll, _) => state.nodes.may_all_go_down(&state.claim),
            (Fault::Restart { .. }, [node]) if state.node(*node).is_up => {
                Err(format!("{node} is up already"))
            }
            (Fault::Restart { .. }, [node]) if state.node(*node).standing.stays_out => {
                Err(format!("{node} is no member"))
            }
            (Fault::Resume { .. }, [node]) if !state.node(*node).is_paused => {
                Err(format!("{node} runs"))
            }
            (
                Fault::Crash { .. }
                | Fault::PowerLoss { .. }
                | Fault::PowerLossKeepingPages { .. }
                | Fault::Stop { .. }
                | Fault::Pause { .. }
                | Fault::CrashLoop { .. },
                [node],
            ) => state.may_go_down(*node).map(|()| nodes),
            (_, [node]) if replaces_files(fault) => {
                if state.node(*node).is_up {
                    state.may_go_down(*node)?;
                }
                state.may_be_damaged(*node).map(|()| nodes)
            }
            _ => Ok(nodes),
        }
    }

    /// Begins an action that the backend has admitted.
    async fn act(
        &mut self,
        (time, step): (Time, usize),
        fault: &Fault,
        (node, action): (NodeId, ActionTraits),
    ) -> Result<StepEffect> {
        let state = self.cluster.state();
        if let Err(why) = state.nodes.may_act(&state.claim, &action, node) {
            return Ok(Err(why));
        }
        self.record_fault(step, fault, FaultEnd::NodesUp(time, Some(node)));
        if action.change == Some(MemberChange::Remove) {
            self.cluster.end(node, DownCause::Crash).await?;
        }
        Ok(self.cluster.apply_own_fault(step, fault, &[node]))
    }

    /// Applies a fault to all nodes of a region.
    async fn apply_region_fault(
        &mut self,
        time: Time,
        step: usize,
        fault: &Fault,
        what: RegionFault,
    ) -> Result<StepEffect> {
        let state = self.cluster.state();
        let split = |node| Ok((node, state.nodes.split_region_fault(&state.claim, node, what)?));
        let (node, parts) = match self.admit(fault).and_then(|nodes| split(nodes[0])) {
            Ok(split) => split,
            Err(why) => return Ok(Err(why)),
        };
        let mut effect = Ok(None);
        for (place, part) in parts.iter().enumerate() {
            let next = self.apply_fault(time, step, part).await?;
            effect = if place == 0 { next } else { effect.or(next) };
        }
        Ok(effect.map(|_| Some(node)))
    }

    /// Applies a fault; returns the node it concerned, or why it had no effect.
    async fn apply_fault(&mut self, time: Time, step: usize, fault: &Fault) -> Result<StepEffect> {
        let nodes = match self.admit(fault) {
            Ok(nodes) => nodes,
            Err(why) => return Ok(Err(why)),
        };
        if let (Some(name), &[node]) = (fault.action_name(), &nodes[..])
            && let Some(admitted) = self.cluster.admit_action(node, name)
        {
            return match admitted {
                Ok(action) => self.act((time, step), fault, (node, action)).await,
                Err(why) => Ok(Err(why)),
            };
        }
        if let (Some(cause), &[node]) = (down_cause(fault), &nodes[..]) {
            self.record_fault(step, fault, FaultEnd::NodesUp(time, Some(node)));
            self.cluster.end(node, cause).await?;
            return Ok(Ok(Some(node)));
        }
        match (fault, &nodes[..]) {
            (Fault::Restart { .. }, &[node]) => self.cluster.start(node).await?,
            (Fault::Pause { .. } | Fault::Resume { .. }, &[node]) => {
                self.record_fault(step, fault, FaultEnd::NodesUp(time, Some(node)));
                change_paused(self.cluster, node, matches!(fault, Fault::Pause { .. }));
            }
            (_, &[node]) if replaces_files(fault) => {
                self.record_fault(step, fault, FaultEnd::NodesUp(time, Some(node)));
                if self.cluster.state().node(node).is_up {
                    self.cluster.end(node, DownCause::Crash).await?;
                }
                return Ok(self.cluster.apply_own_fault(step, fault, &nodes));
            }
            (Fault::RestartAll, _) => {
                self.record_fault(step, fault, FaultEnd::NodesUp(time, None));
                for node in &nodes {
                    self.cluster.end(*node, DownCause::Crash).await?;
                }
                for node in nodes {
                    self.cluster.start(node).await?;
                }
                return Ok(Ok(None));
            }
            (Fault::RollingRestart { every }, _) => {
                let mut starts_at = time;
                for (place, node) in (0..).zip(self.cluster.state().ids()) {
                    let stops_at = time + *every * place;
                    self.plan.at(stops_at, PlannedAction::StopNode(node));
                    starts_at = stops_at + *every / 2;
                    self.plan.at(starts_at, PlannedAction::StartNode(node));
                    self.plan.until = self.plan.until.max(stops_at + *every);
                }
                self.record_fault(step, fault, FaultEnd::NodesUp(starts_at, None));
            }
            (Fault::CrashLoop { times, every, .. }, &[node]) => {
                let times = (*times).clamp(1, Fault::TIMES_MAX);
                for crash in 0..times {
                    self.plan.at(time + *every * crash, PlannedAction::CrashAgain(node));
                }
                let until = FaultEnd::NodesUp(time + *every * (times - 1), Some(node));
                self.record_fault(step, fault, until);
            }
            _ => {
                let effect = self.apply_link_fault(time, step, fault, &nodes);
                update_links(self.cluster);
                return Ok(effect);
            }
        }
        Ok(Ok(nodes.first().copied()))
    }

    /// Changes the state of the links. The backend gets the faults that the state does not know.
    fn apply_link_fault(
        &mut self,
        time: Time,
        step: usize,
        fault: &Fault,
        nodes: &[NodeId],
    ) -> StepEffect {
        let state = self.cluster.state_mut();
        let (node, until) = match (fault, nodes) {
            _ if LinkState::handles(fault) => {
                let node = state.links.apply(step, fault, &|target| state.nodes.resolve(target))?;
                let until = match fault {
                    Fault::Flap { every, lasts, .. } => {
                        let (every, until) = ((*every).max(LinkState::FLAP_MIN), time + *lasts);
                        self.plan.at(
                            (time + every).min(until),
                            PlannedAction::Flap { step, every, until },
                        );
                        FaultEnd::FlapEnded(step)
                    }
                    Fault::Hold { from, to } => {
                        FaultEnd::Released(self.resolve(from)?, self.resolve(to)?)
                    }
                    _ => FaultEnd::NoCuts,
                };
                (node, until)
            }
            (Fault::Link { what, lasts, .. }, &[from, to]) => {
                state.begin_link_fault(ActiveLinkFault { step, from, to, fault: *what });
                self.plan.at(time + *lasts, PlannedAction::EndLinkFault { step });
                (Some(from), FaultEnd::Time(time + *lasts))
            }
            (Fault::Clear { .. }, &[from, to]) => {
                let had_faults = state.link_faults(from, to).next().is_some();
                state.lasting_faults.retain(|fault| (fault.from, fault.to) != (from, to));
                let changed = self.cluster.clear_link(from, to) || had_faults;
                return if changed { Ok(None) } else { Err(LinkState::NOTE_UNCHANGED.to_owned()) };
            }
            _ => {
                let node = self.cluster.apply_own_fault(step, fault, nodes)?;
                let lasts = machine_fault_duration(fault);
                if let Some(lasts) = lasts {
                    self.plan.at(time + lasts, PlannedAction::EndOwnFault { step });
                }
                (node, FaultEnd::Time(time + lasts.unwrap_or_default()))
            }
        };
        self.record_fault(step, fault, until);
        Ok(node)
    }

    /// Records that a fault takes effect. Call this before applying it, so that its consequences
    /// are attributed to this step.
    fn record_fault(&mut self, step: usize, fault: &Fault, until: FaultEnd) {
        let Some(kind) = fault.kind() else { return };
        let now = self.now();
        let recorder = &mut self.cluster.state_mut().recorder;
        let at = recorder.next_moment(now);
        recorder.trace.expectations.first_fault.get_or_insert(at);
        self.cluster.state_mut().timeline.begin_fault(step, kind, until, now);
    }
}

/// Whether a fault crashes its node before it damages the disk.
const fn replaces_files(fault: &Fault) -> bool {
    use DiskFault::{Loses, Reverted, Wiped};
    matches!(fault.as_disk_fault(), Some((Loses { .. } | Wiped | Reverted, _)))
}

/// How a fault ends its node at once; `None` if it does not.
const fn down_cause(fault: &Fault) -> Option<DownCause> {
    match (fault, fault.as_power_loss()) {
        (Fault::Crash { point: None, .. }, _) => Some(DownCause::Crash),
        (Fault::Stop { .. }, _) => Some(DownCause::Stop),
        (_, Some((None, kept))) => Some(DownCause::PowerLoss(kept)),
        _ => None,
    }
}

/// How long a fault of a node's machine lasts; `None` if it ends by itself or by another step.
const fn machine_fault_duration(fault: &Fault) -> Option<Duration> {
    match fault {
        Fault::Disturb { lasts, .. } => *lasts,
        Fault::Slow { lasts, .. }
        | Fault::Clock { what: ClockFault::Freezes { lasts }, .. }
        | Fault::Disk {
            what:
                DiskFault::Full { lasts, .. }
                | DiskFault::Slow { lasts, .. }
                | DiskFault::Lies { lasts },
            ..
        } => Some(*lasts),
        _ => None,
    }
}
