//! Runs a schedule on a cluster in real time. [`unsupported_reason`] finds steps that are impossible
//! there before the run.
//!
//! A step that lasts or repeats plans its later actions when it begins, as in the simulator.

use crate::real_time::ActiveLinkFault;
use crate::real_time::recorder::RunRecorder;
use crate::real_time::timeline_recorder::{FaultEnd, TimelineRecorder};
use schism::expectation::{Expectation, ExpectationWindow};
use schism::fault::{ClockFault, DiskFault, Fault, FaultKind, LinkFault, Overflow, Target};
use schism::fault_timeline::recorder::ObservedCluster;
use schism::history::Outcome;
use schism::judge::expectations;
use schism::observation::observe;
use schism::schedule::{Action, Anchor, Schedule, Step, When};
use schism::simulator::Op;
use schism::trace::StepRecord;
use schism::{ClientId, Node, NodeId, Seed, Spec, Time};
use std::collections::BTreeMap;
use std::io::Result;
use std::time::Duration;
use tokio::time::Instant;

/// A cluster that runs in real time. A [`ScheduleRun`] gives it requests and faults.
pub(crate) trait RealTimeCluster: ObservedCluster {
    /// The node type, which names the type of the operations.
    type Node: Node;

    /// Whether a step that follows a request without a delay waits for the answer. Without this, the
    /// order in which two such steps take effect would be up to the machine.
    const WAITS_FOR_ANSWERS: bool;

    /// The time from which the schedule counts.
    fn started_at(&self) -> Instant;
    fn recorder(&mut self) -> &mut RunRecorder<Self::Node>;
    fn timeline(&mut self) -> &mut TimelineRecorder;
    /// Handles events until `deadline`, or until one was handled.
    async fn wait(&mut self, deadline: Instant) -> Result<()>;
    /// Sends a client's request to a node.
    fn send_request(
        &mut self,
        step: usize,
        client: ClientId,
        node: NodeId,
        op: Op<Self::Node>,
    ) -> Result<()>;

    /// Says why this node must not go down now, if the claim does not allow it.
    fn may_go_down(&self, node: NodeId) -> std::result::Result<(), String>;
    async fn start_node(&mut self, node: NodeId) -> Result<()>;
    async fn stop_node(&mut self, node: NodeId) -> Result<()>;
    async fn kill_node(&mut self, node: NodeId) -> Result<()>;
    /// Ends a node as a power loss does, which keeps this percentage of the unsynced data. Claims with
    /// this fault are refused where it is impossible.
    async fn cut_power(&mut self, _node: NodeId, _kept_percent: u8) -> Result<()> {
        Err(std::io::ErrorKind::Unsupported.into())
    }
    /// Applies a fault that only this kind of cluster supports. `nodes` are its targets.
    fn apply_own_fault(&mut self, step: usize, fault: &Fault, nodes: &[NodeId]) -> StepEffect;
    /// Ends the fault that a step began with [`RealTimeCluster::apply_own_fault`], if it lasts for some
    /// time.
    fn end_own_fault(&mut self, _step: usize) -> Result<()> {
        Ok(())
    }

    fn partition(&mut self, groups: &[Vec<NodeId>]);
    fn cut(&mut self, from: NodeId, to: NodeId);
    fn is_partitioned(&self) -> bool;
    fn restore_links(&mut self);
    fn set_groups_cut(&mut self, groups: &[Vec<NodeId>], cut: bool);
    fn begin_link_fault(&mut self, fault: ActiveLinkFault);
    fn end_link_fault(&mut self, step: usize, from: NodeId, to: NodeId);
    /// Repairs the network and starts the nodes that are down.
    async fn end_all_faults(&mut self) -> Result<()>;
}

/// The first value that the requests of a load write. Requests in schedules use lower values,
/// probes higher ones.
const FIRST_LOAD_VALUE: u64 = 100_000;

/// How long a step waits for a new leader, or for a node to go down.
const ELECTION_MAX: Duration = Duration::from_secs(5);

/// A planned action.
#[derive(Clone)]
enum PlannedAction {
    StopNode(NodeId),
    StartNode(NodeId),
    /// One iteration of a crash loop: the process crashes and restarts at once.
    CrashAgain(NodeId),
    /// Cuts the links between the groups, or restores them.
    Flap {
        groups: Vec<Vec<NodeId>>,
        cut: bool,
    },
    /// Ends the link fault of a step.
    EndLinkFault {
        step: usize,
        from: NodeId,
        to: NodeId,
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

/// Why a schedule cannot run on a real cluster; `None` if it can.
pub fn unsupported_reason<Op>(schedule: &Schedule<Op>) -> Option<String> {
    let is_supported = |step: &Step<Op>| match &step.action {
        Action::Request { .. } | Action::Expect(_) | Action::Load(_) => true,
        Action::Fault(fault) => match fault {
            Fault::Crash { point, .. } => point.is_none(),
            Fault::Link { what: LinkFault::Narrow { overflow, .. }, .. } => {
                *overflow != Overflow::DropOldest
            }
            Fault::Link { what, .. } => {
                matches!(what, LinkFault::Loses { .. } | LinkFault::Late { .. })
            }
            Fault::Stop { .. }
            | Fault::Restart { .. }
            | Fault::RestartAll
            | Fault::RollingRestart { .. }
            | Fault::CrashLoop { .. }
            | Fault::Partition { .. }
            | Fault::Isolate { .. }
            | Fault::Cut { .. }
            | Fault::Heal
            | Fault::Flap { .. } => true,
            _ => false,
        },
    };
    let mut steps = (1..).zip(&schedule.steps);
    let (number, _) = steps.find(|(_, step)| !is_supported(step))?;
    Some(format!("step {number} is not supported on a real cluster"))
}

/// The effect of a step: the node it concerned, if it was a single one, or why it had no effect.
pub(crate) type StepEffect = std::result::Result<Option<NodeId>, String>;

/// When the next step of a schedule is due.
enum StepDue {
    At(Time),
    /// After an event that has not happened yet.
    AfterEvent,
    /// The event that it waits for did not happen in time.
    Never,
}

/// A schedule that runs on a cluster. Times in the schedule count from the start of the cluster.
/// Steps that are unsupported have no effect, and neither has a step for a role that no node holds.
pub(crate) struct ScheduleRun<'a, C: RealTimeCluster> {
    cluster: &'a mut C,
    schedule: &'a Schedule<Op<C::Node>>,
    plan: ActionQueue,
    /// Index of the next step.
    next: usize,
    /// When the last step was due.
    last_step: Time,
    /// The nodes that led when the last step was due, each with its term.
    last_leaders: Vec<(NodeId, u64)>,
    /// When the event happened that the next step waits for.
    event_seen: Option<Time>,
}

impl<'a, C: RealTimeCluster> ScheduleRun<'a, C> {
    pub(crate) fn new(
        cluster: &'a mut C,
        schedule: &'a Schedule<Op<C::Node>>,
    ) -> ScheduleRun<'a, C> {
        cluster.recorder().trace.steps = vec![StepRecord::default(); schedule.steps.len()];
        cluster.timeline().begin_schedule(schedule.steps.len());
        let plan = ActionQueue::default();
        let last_leaders = leaders(cluster);
        ScheduleRun {
            cluster,
            schedule,
            plan,
            next: 0,
            last_step: Time::ZERO,
            last_leaders,
            event_seen: None,
        }
    }

    /// Runs the steps, and everything that they plan for later.
    ///
    /// # Errors
    /// The machine prevents it, for example because a file cannot be written.
    pub(crate) async fn run(mut self) -> Result<()> {
        while !self.cluster.recorder().is_over() {
            let planned = self.plan.actions.first_key_value().map(|((time, _), _)| *time);
            let (step, wake) = match self.next_step_due() {
                Some(StepDue::At(time)) if planned.is_none_or(|other| time <= other) => {
                    (true, time)
                }
                Some(StepDue::Never) => {
                    self.next += 1;
                    self.end_step(self.now());
                    continue;
                }
                // Give up in time if nothing happens.
                Some(StepDue::AfterEvent) if planned.is_none() => {
                    (false, self.last_step + self.event_wait())
                }
                _ => match planned {
                    Some(time) => (false, time),
                    None => break,
                },
            };
            if self.now() < wake {
                self.cluster.wait(self.moment(wake)).await?;
            } else if step {
                let index = self.next;
                self.next += 1;
                self.end_step(wake);
                self.run_step(wake, index).await?;
            } else if planned.is_some_and(|time| time <= wake)
                && let Some(((time, _), action)) = self.plan.actions.pop_first()
            {
                self.run_planned_action(time, action).await?;
            }
        }
        let end = self.moment(self.plan.until.max(self.last_step) + self.schedule.timing.linger);
        while Instant::now() < end && !self.cluster.recorder().is_over() {
            self.cluster.wait(end).await?;
        }
        Ok(())
    }

    fn now(&self) -> Time {
        Time(self.cluster.started_at().elapsed().as_micros() as u64)
    }

    fn moment(&self, time: Time) -> Instant {
        self.cluster.started_at() + Duration::from_micros(time.0)
    }

    /// How long the next step waits for its event.
    fn event_wait(&self) -> Duration {
        match self.schedule.steps.get(self.next).map(|step| step.when) {
            Some(When::On(Anchor::Elected(_) | Anchor::Down(_), _)) => ELECTION_MAX,
            _ => self.schedule.timing.client_timeout + self.schedule.timing.linger,
        }
    }

    /// Remembers the state before a step, from which the next one may count.
    fn end_step(&mut self, due: Time) {
        (self.last_step, self.last_leaders) = (due, leaders(self.cluster));
        self.event_seen = None;
    }

    fn next_step_due(&mut self) -> Option<StepDue> {
        let step = self.schedule.steps.get(self.next)?;
        let (anchor, delay) = match step.when {
            When::At(time) => return Some(StepDue::At(time)),
            When::After(delay) => {
                let is_request = |before: usize| {
                    matches!(self.schedule.steps[before].action, Action::Request { .. })
                };
                match self.next.checked_sub(1).filter(|before| is_request(*before)) {
                    Some(before) if C::WAITS_FOR_ANSWERS && delay.is_zero() => {
                        (Anchor::Answered(before), delay)
                    }
                    _ => return Some(StepDue::At(self.last_step + delay)),
                }
            }
            When::On(anchor, delay) => (anchor, delay),
        };
        self.event_seen = self.event_seen.or_else(|| self.event_time(anchor));
        Some(match self.event_seen {
            Some(time) => StepDue::At(time.max(self.last_step) + delay),
            None if self.now() > self.last_step + self.event_wait() => StepDue::Never,
            None => StepDue::AfterEvent,
        })
    }

    /// When an event happened; `None` if it has not yet.
    fn event_time(&mut self, anchor: Anchor) -> Option<Time> {
        let now = self.now();
        match anchor {
            Anchor::Elected(node) => {
                let mut elected = leaders(self.cluster).into_iter();
                let is_new = |leader: &(NodeId, u64)| !self.last_leaders.contains(leader);
                elected
                    .any(|leader| is_new(&leader) && node.is_none_or(|n| n == leader.0))
                    .then_some(now)
            }
            Anchor::Down(node) => {
                let is_known = node.index() < self.cluster.nodes();
                (is_known && self.cluster.role(node).is_none()).then_some(now)
            }
            Anchor::Acked(step) | Anchor::Answered(step) => {
                let recorder = self.cluster.recorder();
                // A step that sent nothing needs no answer.
                if matches!(anchor, Anchor::Answered(_))
                    && recorder.trace.steps.get(step).is_some_and(|step| !step.took_effect)
                {
                    return Some(now);
                }
                let operations = recorder.trace.history.operations.iter();
                let operation = operations.into_iter().position(|o| o.step == Some(step))?;
                let outcome = recorder.outcome(operation)?;
                if matches!(anchor, Anchor::Acked(_)) && !matches!(outcome, Outcome::Ok(_)) {
                    return None;
                }
                Some(recorder.trace.history.operations[operation].completed.time)
            }
        }
    }

    async fn run_planned_action(&mut self, time: Time, action: PlannedAction) -> Result<()> {
        match action {
            PlannedAction::CheckAbort { entry } => self.check_abort(entry).await?,
            // Faults that repeat do not continue after an abort.
            PlannedAction::StopNode(_)
            | PlannedAction::CrashAgain(_)
            | PlannedAction::Flap { .. }
                if self.plan.aborted => {}
            PlannedAction::StopNode(node) => {
                if self.cluster.may_go_down(node).is_ok() {
                    self.cluster.stop_node(node).await?;
                }
            }
            PlannedAction::StartNode(node) => self.cluster.start_node(node).await?,
            PlannedAction::CrashAgain(node) => {
                if self.cluster.may_go_down(node).is_ok() {
                    self.cluster.kill_node(node).await?;
                    self.cluster.start_node(node).await?;
                }
            }
            PlannedAction::Flap { groups, cut } => self.cluster.set_groups_cut(&groups, cut),
            PlannedAction::EndLinkFault { step, from, to } => {
                self.cluster.end_link_fault(step, from, to);
            }
            PlannedAction::EndOwnFault { step } => self.cluster.end_own_fault(step)?,
            PlannedAction::LoadRequest { step, nth } => {
                let Action::Load(load) = &self.schedule.steps[step].action else { return Ok(()) };
                let in_turn = NodeId::from_index(nth as usize % self.schedule.nodes as usize);
                let node = self.resolve(&load.to).unwrap_or(in_turn);
                let mut draws = Seed(step as u64).fork(u64::from(nth)).draws();
                self.plan.load_requests += 1;
                let unique = FIRST_LOAD_VALUE + self.plan.load_requests;
                let op = SpecOf::<C>::generate_background(&mut draws, unique);
                self.cluster.send_request(step, load.client, node, op)?;
                if load.every * (nth + 1) <= load.lasts {
                    let next = PlannedAction::LoadRequest { step, nth: nth + 1 };
                    self.plan.at(time + load.every, next);
                }
            }
        }
        Ok(())
    }

    async fn run_step(&mut self, time: Time, index: usize) -> Result<()> {
        let (now, action) = (self.now(), &self.schedule.steps[index].action);
        let at = self.cluster.recorder().next_moment(now);
        let kind = if let Action::Fault(fault) = action { fault.kind() } else { None };
        if let Some(kind) = kind.filter(|kind| !self.schedule.claim.includes(*kind)) {
            let why = format!("the claim does not name {}", kind.word());
            self.cluster.recorder().record_step(index, Err(why), None, at);
            return Ok(());
        }
        if kind.is_some() && self.plan.aborted {
            let why = "the experiment was aborted".to_owned();
            self.cluster.recorder().record_step(index, Err(why), None, at);
            return Ok(());
        }
        let effect = match action {
            Action::Request { client, to, op } => match self.resolve(to) {
                Ok(node) => {
                    self.cluster.send_request(index, *client, node, op.clone())?;
                    Ok(Some(node))
                }
                Err(why) => Err(why),
            },
            Action::Expect(expect) => self.begin_expectation(time, index, expect),
            Action::Load(load) => {
                self.plan.until = self.plan.until.max(time + load.lasts);
                self.plan.at(time, PlannedAction::LoadRequest { step: index, nth: 0 });
                Ok(None)
            }
            Action::Fault(fault) => {
                self.cluster.recorder().step_began = Some(now);
                let effect = self.apply_fault(time, index, fault).await;
                self.cluster.recorder().step_began = None;
                effect?
            }
        };
        self.cluster.recorder().record_step(index, effect, kind, at);
        Ok(())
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
        let recorder = self.cluster.recorder();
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
        let recorder = self.cluster.recorder();
        let at = recorder.next_moment(now);
        let trace = &recorder.trace;
        let mut observation = observe(trace, self.schedule.nodes);
        observation.ended = at;
        if expectations::aborts(&trace.expectations.entries[entry], &observation) {
            self.plan.aborted = true;
            self.cluster.end_all_faults().await?;
        }
        Ok(())
    }

    /// Resolves a target to a node. If several nodes hold a role, the one with the highest term is
    /// chosen, then the one with the lowest id.
    fn resolve(&self, target: &Target) -> std::result::Result<NodeId, String> {
        let nodes = || (0..self.cluster.nodes()).map(NodeId::from_index);
        match target {
            Target::Node(node) => {
                nodes().find(|known| known == node).ok_or_else(|| format!("there is no {node}"))
            }
            Target::Role(name) => nodes()
                .filter_map(|node| Some((self.cluster.role(node)?, node)))
                .filter(|(role, _)| role.name == name.as_str())
                .max_by_key(|(role, node)| (role.term, std::cmp::Reverse(*node)))
                .map(|(_, node)| node)
                .ok_or_else(|| format!("nobody is {name}")),
        }
    }

    /// Applies a fault; returns the node it concerned, or why it had no effect.
    async fn apply_fault(&mut self, time: Time, step: usize, fault: &Fault) -> Result<StepEffect> {
        match fault {
            Fault::Crash { point: None, .. }
            | Fault::PowerLoss { point: None, .. }
            | Fault::Stop { .. }
            | Fault::Restart { .. } => self.apply_single_node_fault(step, fault).await,
            Fault::RestartAll => self.restart_all(time, step).await,
            Fault::RollingRestart { every } => {
                let mut starts_at = time;
                for (place, node) in (0..self.schedule.nodes).zip((0..).map(NodeId::from_index)) {
                    let stops_at = time + *every * place;
                    self.plan.at(stops_at, PlannedAction::StopNode(node));
                    starts_at = stops_at + *every / 2;
                    self.plan.at(starts_at, PlannedAction::StartNode(node));
                    self.plan.until = self.plan.until.max(stops_at + *every);
                }
                self.record_fault(step, FaultKind::Stops, FaultEnd::NodesUp(starts_at, None));
                Ok(Ok(None))
            }
            Fault::CrashLoop { node, times, every } => {
                let node = match self.resolve(node) {
                    Ok(node) => node,
                    Err(why) => return Ok(Err(why)),
                };
                if let Err(why) = self.cluster.may_go_down(node) {
                    return Ok(Err(why));
                }
                let times = (*times).clamp(1, Fault::TIMES_MAX);
                for crash in 0..times {
                    self.plan.at(time + *every * crash, PlannedAction::CrashAgain(node));
                }
                let until = FaultEnd::NodesUp(time + *every * (times - 1), Some(node));
                self.record_fault(step, FaultKind::Crashes, until);
                Ok(Ok(Some(node)))
            }
            _ => Ok(self.apply_link_fault(time, step, fault)),
        }
    }

    async fn restart_all(&mut self, time: Time, step: usize) -> Result<StepEffect> {
        let nodes = self.cluster.nodes();
        if let Some(limit) = self.schedule.claim.down_limit()
            && (limit as usize) < nodes
        {
            return Ok(Err(format!("the claim allows {limit} down at once")));
        }
        self.record_fault(step, FaultKind::Crashes, FaultEnd::NodesUp(time, None));
        for node in (0..nodes).map(NodeId::from_index) {
            self.cluster.kill_node(node).await?;
        }
        for node in (0..nodes).map(NodeId::from_index) {
            self.plan.at(time, PlannedAction::StartNode(node));
        }
        Ok(Ok(None))
    }

    /// Stops or starts one node.
    async fn apply_single_node_fault(&mut self, step: usize, fault: &Fault) -> Result<StepEffect> {
        let target = fault.targets().into_iter().next();
        let node = match target.map(|target| self.resolve(target)) {
            Some(Ok(node)) => node,
            Some(Err(why)) => return Ok(Err(why)),
            None => return Ok(Err("it names no node".to_owned())),
        };
        let starts = matches!(fault, Fault::Restart { .. });
        if self.cluster.role(node).is_some() == starts {
            let state = if starts { "up" } else { "down" };
            return Ok(Err(format!("{node} is {state} already")));
        }
        if let Some(kind) = fault.kind() {
            if let Err(why) = self.cluster.may_go_down(node) {
                return Ok(Err(why));
            }
            self.record_fault(step, kind, FaultEnd::NodesUp(self.now(), Some(node)));
        }
        match fault {
            Fault::Restart { .. } => self.cluster.start_node(node).await?,
            Fault::Stop { .. } => self.cluster.stop_node(node).await?,
            Fault::PowerLoss { kept_percent, .. } => {
                self.cluster.cut_power(node, *kept_percent).await?;
            }
            _ => self.cluster.kill_node(node).await?,
        }
        Ok(Ok(Some(node)))
    }

    fn apply_link_fault(&mut self, time: Time, step: usize, fault: &Fault) -> StepEffect {
        match fault {
            Fault::Partition { groups } => {
                let groups = self.resolve_groups(groups);
                self.record_fault(step, FaultKind::Partitions, FaultEnd::NoCuts);
                self.cluster.partition(&groups);
                Ok(None)
            }
            Fault::Isolate { node } => {
                let node = self.resolve(node)?;
                self.record_fault(step, FaultKind::Partitions, FaultEnd::NoCuts);
                self.cluster.partition(&[vec![node]]);
                Ok(Some(node))
            }
            Fault::Cut { from, to, both } => {
                let (from, to) = (self.resolve(from)?, self.resolve(to)?);
                self.record_fault(step, FaultKind::Partitions, FaultEnd::NoCuts);
                self.cluster.cut(from, to);
                if *both {
                    self.cluster.cut(to, from);
                }
                Ok(Some(from))
            }
            Fault::Heal if self.cluster.is_partitioned() => {
                self.cluster.restore_links();
                Ok(None)
            }
            Fault::Heal => Err("nothing is cut".to_owned()),
            Fault::Flap { groups, every, lasts } => {
                let groups = self.resolve_groups(groups);
                let (mut offset, mut cut) = (Duration::ZERO, true);
                while offset < *lasts {
                    let flap = PlannedAction::Flap { groups: groups.clone(), cut };
                    self.plan.at(time + offset, flap);
                    (offset, cut) = (offset + *every, !cut);
                }
                self.plan.at(time + *lasts, PlannedAction::Flap { groups, cut: false });
                self.record_fault(step, FaultKind::Partitions, FaultEnd::Time(time + *lasts));
                Ok(None)
            }
            Fault::Link { from, to, what: fault, lasts } => {
                let (from, to) = (self.resolve(from)?, self.resolve(to)?);
                self.record_fault(step, fault.kind(), FaultEnd::Time(time + *lasts));
                self.cluster.begin_link_fault(ActiveLinkFault { step, from, to, fault: *fault });
                self.plan.at(time + *lasts, PlannedAction::EndLinkFault { step, from, to });
                Ok(Some(from))
            }
            _ => {
                let targets = fault.targets().into_iter().map(|target| self.resolve(target));
                let nodes = targets.collect::<std::result::Result<Vec<NodeId>, String>>()?;
                let effect = self.cluster.apply_own_fault(step, fault, &nodes)?;
                if let Some(lasts) = machine_fault_duration(fault) {
                    self.plan.at(time + lasts, PlannedAction::EndOwnFault { step });
                }
                if let Some(kind) = fault.kind() {
                    let now = self.now();
                    let until = match (machine_fault_duration(fault), effect) {
                        (Some(lasts), _) => FaultEnd::Time(time + lasts),
                        (None, Some(node)) => FaultEnd::NodesUp(now, Some(node)),
                        (None, None) => FaultEnd::NoCuts,
                    };
                    self.record_fault(step, kind, until);
                }
                Ok(effect)
            }
        }
    }

    fn resolve_groups(&self, groups: &[Vec<Target>]) -> Vec<Vec<NodeId>> {
        let node = |target: &Target| self.resolve(target).ok();
        groups.iter().map(|group| group.iter().filter_map(node).collect()).collect()
    }

    /// Records that a fault takes effect. Call this before applying it, so that its consequences
    /// are attributed to this step.
    fn record_fault(&mut self, step: usize, kind: FaultKind, until: FaultEnd) {
        let now = self.now();
        let recorder = self.cluster.recorder();
        let at = recorder.next_moment(now);
        recorder.trace.expectations.first_fault.get_or_insert(at);
        self.cluster.timeline().begin_fault(step, kind, until, now);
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

type SpecOf<C> = <<C as RealTimeCluster>::Node as Node>::Spec;

/// The nodes that lead, each with its term.
fn leaders(cluster: &impl ObservedCluster) -> Vec<(NodeId, u64)> {
    let nodes = (0..cluster.nodes()).map(NodeId::from_index);
    let leading_term = |node| cluster.role(node).filter(schism::Role::leads).map(|role| role.term);
    nodes.filter_map(|node| Some((node, leading_term(node)?))).collect()
}
