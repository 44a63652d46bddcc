//! Builds a schedule from readable Rust calls. The result is an ordinary [`Schedule`], with the
//! same text form, replay, shrinking and reports as any other.

use crate::expectation::{Expectation, ExpectationWindow, ExpectedCondition, GaugeRange, Load};
use crate::fault::{Fault, LinkFault, Nemesis, Target, one_word};
use crate::schedule::{Action, Schedule, Step, When};
use schism_history::id::{ClientId, NodeId};
use schism_history::seed::{Ratio, Seed};
use schism_history::time::{Time, micros};
use std::fmt::Display;
use std::time::Duration;

/// Builder for the schedule of a scenario.
#[derive(Clone, PartialEq, Debug)]
#[must_use = "a scenario does nothing until its schedule is run"]
pub struct Scenario<Op> {
    name: String,
    nodes: u32,
    lasting: Duration,
    seed: Seed,
    claim: Nemesis,
    /// Time at which the next call adds its step.
    now: Time,
    planned: Vec<(Time, Action<Op>)>,
}

impl<Op: Clone> Scenario<Op> {
    /// Creates a scenario with three nodes and no steps. The name becomes a comment in its text.
    pub fn named(name: &str) -> Scenario<Op> {
        Scenario {
            name: name.to_owned(),
            nodes: 3,
            lasting: Duration::ZERO,
            seed: Seed(0),
            claim: Nemesis::new(),
            now: Time::ZERO,
            planned: Vec::new(),
        }
    }

    /// Sets the number of nodes; at least 1.
    pub fn nodes(mut self, nodes: u32) -> Scenario<Op> {
        self.nodes = nodes.max(1);
        self
    }

    /// Sets the minimum duration of the run before the quiesce phase. The run lasts longer if its
    /// steps do.
    pub fn lasting(mut self, time: Duration) -> Scenario<Op> {
        self.lasting = time;
        self
    }

    /// Sets the seed for the nodes' own random numbers.
    pub fn seed(mut self, seed: u64) -> Scenario<Op> {
        self.seed = Seed(seed);
        self
    }

    /// Sets the faults that the system claims to survive, and on how many nodes. The kinds of the
    /// injected faults are always claimed, so they need not be listed.
    pub fn survives(mut self, claim: Nemesis) -> Scenario<Op> {
        self.claim = self.claim.kinds().fold(claim, Nemesis::with);
        self
    }

    /// Moves the time for the following steps ahead by `time`.
    pub fn after(mut self, time: Duration) -> Scenario<Op> {
        self.now = self.now + time;
        self
    }

    /// Injects a fault, or a step that ends one, at the current time.
    pub fn inject(mut self, fault: impl Into<InjectedFault>) -> Scenario<Op> {
        let InjectedFault { begins, ends, lasts } = fault.into();
        let kinds = begins.iter().filter_map(Fault::kind);
        self.claim = kinds.fold(self.claim, Nemesis::with);
        self.planned.extend(begins.into_iter().map(|fault| (self.now, Action::Fault(fault))));
        if let Some(lasts) = lasts {
            let at = self.now + lasts;
            let ends = ends.faults(self.nodes).into_iter();
            self.planned.extend(ends.map(|fault| (at, Action::Fault(fault))));
        }
        self
    }

    /// Adds an expectation that starts at the current time.
    pub fn expect(mut self, expect: impl Into<Expectation>) -> Scenario<Op> {
        self.planned.push((self.now, Action::Expect(expect.into())));
        self
    }

    /// Sends an operation from a client to a node at the current time.
    pub fn request(mut self, client: u32, to: impl Into<ScenarioTarget>, op: Op) -> Scenario<Op> {
        let (client, to) = (ClientId(client), to.into().0);
        self.planned.push((self.now, Action::Request { client, to, op }));
        self
    }

    /// Sends requests from a client to a node at a regular interval, from the current time on.
    pub fn load(
        mut self,
        client: u32,
        to: impl Into<ScenarioTarget>,
        every: Duration,
        lasts: Duration,
    ) -> Scenario<Op> {
        let every = every.max(Duration::from_micros(1));
        let load = Load { client: ClientId(client), to: to.into().0, every, lasts };
        self.planned.push((self.now, Action::Load(load)));
        self
    }

    /// Returns the schedule. Its steps are sorted by time; at the same time, steps that end faults
    /// come first, and the others keep the order of the calls.
    #[must_use]
    pub fn schedule(&self) -> Schedule<Op> {
        let mut planned = self.planned.clone();
        let ends_fault =
            |action: &Action<Op>| matches!(action, Action::Fault(fault) if fault.kind().is_none());
        planned.sort_by_key(|(at, action)| (*at, !ends_fault(action)));
        let mut schedule = Schedule::new(self.nodes);
        schedule.seed = self.seed;
        schedule.claim = self.claim.clone();
        let ends = planned.iter().map(|(at, action)| *at + action_duration(action)).max();
        let remaining = micros(self.lasting).saturating_sub(ends.unwrap_or(Time::ZERO).0);
        schedule.timing.linger = schedule.timing.linger.max(Duration::from_micros(remaining));
        let step = |(at, action)| Step { when: When::At(at), action };
        schedule.steps = planned.into_iter().map(step).collect();
        schedule
    }
}

impl<Op: Clone + Display> Scenario<Op> {
    /// Writes the scenario as a schedule file, with its name as a comment.
    #[must_use]
    pub fn to_text(&self) -> String {
        let name = self.name.replace(char::is_control, " ");
        format!("# {name}\n{}\n", self.schedule())
    }
}

/// How long after its start an action ends.
fn action_duration<Op>(action: &Action<Op>) -> Duration {
    match action {
        Action::Expect(expect) => expect.window.duration(),
        Action::Load(load) => load.lasts,
        Action::Request { .. } | Action::Fault(_) => Duration::ZERO,
    }
}

/// The node or role that a scenario names: a number is a node's position from 0, a string is a
/// role, and a [`NodeId`] is used as it is.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ScenarioTarget(pub Target);

impl From<u32> for ScenarioTarget {
    fn from(position: u32) -> ScenarioTarget {
        ScenarioTarget(Target::Node(NodeId(position.saturating_add(1))))
    }
}

impl From<NodeId> for ScenarioTarget {
    fn from(node: NodeId) -> ScenarioTarget {
        ScenarioTarget(Target::Node(node))
    }
}

impl From<&str> for ScenarioTarget {
    fn from(role: &str) -> ScenarioTarget {
        ScenarioTarget(Target::Role(role.to_owned()))
    }
}

/// A duration in seconds.
#[must_use]
pub const fn secs(secs: u64) -> Duration {
    Duration::from_secs(secs)
}

/// A duration in milliseconds.
#[must_use]
pub const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// A fault to inject into a scenario, with an optional duration.
#[derive(Clone, PartialEq, Eq, Debug)]
#[must_use = "a fault does nothing until it is injected"]
pub struct InjectedFault {
    pub(crate) begins: Vec<Fault>,
    pub(crate) ends: EndAction,
    pub(crate) lasts: Option<Duration>,
}

/// The steps that end a fault when its duration is over.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum EndAction {
    /// No step, because the fault ends by itself.
    Nothing,
    /// All links are repaired.
    Heal,
    /// Nodes that are down are restarted.
    Restart,
    /// Paused nodes are resumed.
    Resume,
}

impl EndAction {
    /// The steps that end the fault, in a cluster with this number of nodes. They are sent to all
    /// nodes, because the fault may have hit the holder of a role; nodes that are not affected
    /// ignore them.
    pub fn faults(self, nodes: u32) -> Vec<Fault> {
        let all = (1..=nodes).map(|node| Target::Node(NodeId(node)));
        match self {
            EndAction::Nothing => Vec::new(),
            EndAction::Heal => vec![Fault::Heal],
            EndAction::Restart => all.map(|node| Fault::Restart { node }).collect(),
            EndAction::Resume => all.map(|node| Fault::Resume { node }).collect(),
        }
    }
}

impl InjectedFault {
    fn new(fault: Fault, ends: EndAction) -> InjectedFault {
        InjectedFault { begins: vec![fault], ends, lasts: None }
    }

    /// Ends the fault after `time`. Without this call, a fault that does not end by itself lasts
    /// until the quiesce phase.
    pub fn lasting(mut self, time: Duration) -> InjectedFault {
        for fault in &mut self.begins {
            match fault {
                Fault::Flap { lasts, .. } | Fault::Link { lasts, .. } => *lasts = time,
                Fault::Disturb { lasts, .. } => *lasts = Some(time),
                _ => {}
            }
        }
        self.lasts = Some(time);
        self
    }
}

impl From<Fault> for InjectedFault {
    /// Accepts any fault. Inject the step that ends it as well, if it is to end before the quiesce
    /// phase.
    fn from(fault: Fault) -> InjectedFault {
        InjectedFault::new(fault, EndAction::Nothing)
    }
}

/// Splits the network in two. Nodes that are not named are cut off from both sides.
pub fn partition<A: Into<ScenarioTarget>, B: Into<ScenarioTarget>>(
    left: impl IntoIterator<Item = A>,
    right: impl IntoIterator<Item = B>,
) -> InjectedFault {
    let groups = vec![to_targets(left), to_targets(right)];
    InjectedFault::new(Fault::Partition { groups }, EndAction::Heal)
}

/// Cuts one node off from all others.
pub fn isolate(node: impl Into<ScenarioTarget>) -> InjectedFault {
    InjectedFault::new(Fault::Isolate { node: node.into().0 }, EndAction::Heal)
}

/// Loses messages from one node to another, but not in the opposite direction.
pub fn cut(from: impl Into<ScenarioTarget>, to: impl Into<ScenarioTarget>) -> InjectedFault {
    let (from, to) = (from.into().0, to.into().0);
    InjectedFault::new(Fault::Cut { from, to, both: false }, EndAction::Heal)
}

/// Repeatedly cuts and repairs all links between two groups. `every` is the time between two
/// changes.
pub fn flap<A: Into<ScenarioTarget>, B: Into<ScenarioTarget>>(
    left: impl IntoIterator<Item = A>,
    right: impl IntoIterator<Item = B>,
    every: Duration,
) -> InjectedFault {
    let groups = vec![to_targets(left), to_targets(right)];
    InjectedFault::new(Fault::Flap { groups, every, lasts: UNTIL_QUIESCE }, EndAction::Nothing)
}

/// Delays all messages from one node to another by `by`.
pub fn latency(
    from: impl Into<ScenarioTarget>,
    to: impl Into<ScenarioTarget>,
    by: Duration,
) -> InjectedFault {
    link(from.into(), to.into(), LinkFault::Late { by })
}

/// Loses `part` in `of` messages from one node to another.
pub fn lose(
    from: impl Into<ScenarioTarget>,
    to: impl Into<ScenarioTarget>,
    part: u64,
    of: u64,
) -> InjectedFault {
    let ratio = Ratio::new(part, of.max(1));
    link(from.into(), to.into(), LinkFault::Loses { ratio })
}

/// Crashes a process; what it wrote stays.
pub fn crash(node: impl Into<ScenarioTarget>) -> InjectedFault {
    InjectedFault::new(Fault::Crash { node: node.into().0, point: None }, EndAction::Restart)
}

/// Cuts the power of a machine; unsynced data is lost.
pub fn power_loss(node: impl Into<ScenarioTarget>) -> InjectedFault {
    let node = node.into().0;
    InjectedFault::new(Fault::PowerLoss { node, point: None, kept_percent: 0 }, EndAction::Restart)
}

/// Asks a process to stop.
pub fn stop(node: impl Into<ScenarioTarget>) -> InjectedFault {
    InjectedFault::new(Fault::Stop { node: node.into().0 }, EndAction::Restart)
}

/// Freezes a process.
pub fn pause(node: impl Into<ScenarioTarget>) -> InjectedFault {
    InjectedFault::new(Fault::Pause { node: node.into().0 }, EndAction::Resume)
}

/// Applies a fault that the system under test implements itself; see
/// [`Node::disturb`](crate::node::Node::disturb).
pub fn disturb(node: impl Into<ScenarioTarget>, name: &str, argument: u64) -> InjectedFault {
    let (node, name) = (node.into().0, one_word(name));
    InjectedFault::new(Fault::Disturb { node, name, argument, lasts: None }, EndAction::Nothing)
}

/// Crashes all processes at once and restarts them.
pub fn restart_all() -> InjectedFault {
    InjectedFault::new(Fault::RestartAll, EndAction::Nothing)
}

/// Stops and restarts each node in turn. `every` is the time from one node's stop to the next
/// one's.
pub fn rolling_restart(every: Duration) -> InjectedFault {
    InjectedFault::new(Fault::RollingRestart { every }, EndAction::Nothing)
}

fn link(from: ScenarioTarget, to: ScenarioTarget, what: LinkFault) -> InjectedFault {
    InjectedFault::new(
        Fault::Link { from: from.0, to: to.0, what, lasts: UNTIL_QUIESCE },
        EndAction::Nothing,
    )
}

/// Duration of link faults if [`InjectedFault::lasting`] is not called: so long that they last
/// until the quiesce phase.
const UNTIL_QUIESCE: Duration = Duration::from_secs(3_600);

fn to_targets<T: Into<ScenarioTarget>>(nodes: impl IntoIterator<Item = T>) -> Vec<Target> {
    nodes.into_iter().map(|node| node.into().0).collect()
}

/// The nodes that an expectation is about.
#[derive(Clone, PartialEq, Eq, Debug)]
#[must_use = "a selection does nothing without an expectation"]
pub struct NodeSelection(Vec<Target>);

/// An expectation. It must hold at the current time of the scenario, unless
/// [`ExpectationBuilder::within`] or [`ExpectationBuilder::throughout`] says otherwise.
#[derive(Clone, PartialEq, Eq, Debug)]
#[must_use = "an expectation does nothing until it is added to a scenario"]
pub struct ExpectationBuilder(Expectation);

/// Selects all nodes that are up.
pub const fn all() -> NodeSelection {
    NodeSelection(Vec::new())
}

/// Selects these nodes; an empty list selects all nodes that are up.
pub fn nodes<T: Into<ScenarioTarget>>(nodes: impl IntoIterator<Item = T>) -> NodeSelection {
    NodeSelection(to_targets(nodes))
}

/// Expects that some node leads.
pub const fn leader() -> ExpectationBuilder {
    ExpectationBuilder::now(ExpectedCondition::Leads { nodes: Vec::new(), expected: true })
}

/// Expects that one of these nodes leads.
pub fn leader_among<T: Into<ScenarioTarget>>(
    nodes: impl IntoIterator<Item = T>,
) -> ExpectationBuilder {
    ExpectationBuilder::now(ExpectedCondition::Leads { nodes: to_targets(nodes), expected: true })
}

/// Expects that no node leads.
pub const fn no_leader() -> ExpectationBuilder {
    ExpectationBuilder::now(ExpectedCondition::Leads { nodes: Vec::new(), expected: false })
}

/// Expects that none of these nodes leads.
pub fn no_leader_among<T: Into<ScenarioTarget>>(
    nodes: impl IntoIterator<Item = T>,
) -> ExpectationBuilder {
    ExpectationBuilder::now(ExpectedCondition::Leads { nodes: to_targets(nodes), expected: false })
}

/// Expects a leader with a higher term than any before. Call it where the fault begins.
pub const fn new_leader() -> ExpectationBuilder {
    ExpectationBuilder::now(ExpectedCondition::NewLeader)
}

/// Expects that the current leader stops leading. Call it before the fault begins.
pub const fn leader_steps_down() -> ExpectationBuilder {
    ExpectationBuilder::now(ExpectedCondition::LeaderStepsDown)
}

/// Expects that clients are served as before the first fault.
pub const fn baseline() -> ExpectationBuilder {
    ExpectationBuilder::now(ExpectedCondition::Baseline)
}

/// Expects that at least this share of the writes that clients send is acknowledged, in percent.
pub const fn share_of_writes(percent: u8) -> ExpectationBuilder {
    let percent = if percent > 100 { 100 } else { percent };
    ExpectationBuilder::now(ExpectedCondition::WriteShare { percent })
}

/// A gauge of which something is expected.
#[derive(Clone, PartialEq, Eq, Debug)]
#[must_use = "a gauge does nothing without an expectation"]
pub struct GaugeSelection {
    name: String,
    nodes: Vec<Target>,
}

/// Selects a gauge that nodes report with [`Io::gauge`](crate::node::Io::gauge):
/// `gauge("queue").of(1).below(100)`. Without [`GaugeSelection::of`], the expectation is about all
/// nodes that report it.
pub fn gauge(name: &str) -> GaugeSelection {
    GaugeSelection { name: one_word(name), nodes: Vec::new() }
}

impl GaugeSelection {
    /// Adds a node whose gauge is meant.
    pub fn of(mut self, node: impl Into<ScenarioTarget>) -> GaugeSelection {
        self.nodes.push(node.into().0);
        self
    }

    /// Expects this value.
    pub fn is(self, value: u64) -> ExpectationBuilder {
        self.expect(GaugeRange::Is(value))
    }

    /// Expects a value below this limit.
    pub fn below(self, limit: u64) -> ExpectationBuilder {
        self.expect(GaugeRange::Below(limit))
    }

    /// Expects a value above this limit.
    pub fn above(self, limit: u64) -> ExpectationBuilder {
        self.expect(GaugeRange::Above(limit))
    }

    /// Expects the value that the gauge had before the first fault of the run.
    pub fn back(self) -> ExpectationBuilder {
        self.expect(GaugeRange::Back)
    }

    fn expect(self, expected: GaugeRange) -> ExpectationBuilder {
        let GaugeSelection { name, nodes } = self;
        ExpectationBuilder::now(ExpectedCondition::Gauge { name, nodes, expected })
    }
}

impl NodeSelection {
    /// Expects that each of these nodes sees exactly these nodes as live members.
    pub fn see_each_other(self) -> ExpectationBuilder {
        ExpectationBuilder::now(ExpectedCondition::SeeMembers {
            nodes: self.0,
            members: Vec::new(),
        })
    }

    /// Expects that each of these nodes sees exactly the nodes in `members` as live members.
    pub fn see<T: Into<ScenarioTarget>>(
        self,
        members: impl IntoIterator<Item = T>,
    ) -> ExpectationBuilder {
        ExpectationBuilder::now(ExpectedCondition::SeeMembers {
            nodes: self.0,
            members: to_targets(members),
        })
    }

    /// Expects that all of these nodes follow the same leader, and that it leads.
    pub fn follow_one_leader(self) -> ExpectationBuilder {
        ExpectationBuilder::now(ExpectedCondition::OneLeader { nodes: self.0 })
    }

    /// Expects that none of these nodes knows a leader.
    pub fn follow_nobody(self) -> ExpectationBuilder {
        ExpectationBuilder::now(ExpectedCondition::NoLeader { nodes: self.0 })
    }

    /// Expects that a write sent to one of these nodes in the given time is acknowledged.
    pub fn take_writes(self) -> ExpectationBuilder {
        ExpectationBuilder::now(ExpectedCondition::Writes { nodes: self.0, expected: true })
    }

    /// Expects that no write sent to one of these nodes in the given time is acknowledged.
    pub fn take_no_writes(self) -> ExpectationBuilder {
        ExpectationBuilder::now(ExpectedCondition::Writes { nodes: self.0, expected: false })
    }

    /// Expects that each of these nodes has applied everything that is known to be committed when
    /// the expectation starts.
    pub fn catch_up(self) -> ExpectationBuilder {
        ExpectationBuilder::now(ExpectedCondition::CatchUp { nodes: self.0 })
    }
}

impl ExpectationBuilder {
    const fn now(condition: ExpectedCondition) -> ExpectationBuilder {
        ExpectationBuilder(Expectation { condition, window: ExpectationWindow::Now })
    }

    /// The expectation must hold at some moment within this time.
    pub fn within(mut self, time: Duration) -> ExpectationBuilder {
        self.0.window = ExpectationWindow::Within(time);
        self
    }

    /// The expectation must hold at some moment within this time. Otherwise the experiment is
    /// aborted: all faults end at once, and no further ones begin.
    pub fn within_or_abort(mut self, time: Duration) -> ExpectationBuilder {
        self.0.window = ExpectationWindow::WithinOrAbort(time);
        self
    }

    /// The expectation must hold during all of this time.
    pub fn throughout(mut self, time: Duration) -> ExpectationBuilder {
        self.0.window = ExpectationWindow::For(time);
        self
    }
}

impl From<ExpectationBuilder> for Expectation {
    fn from(builder: ExpectationBuilder) -> Expectation {
        builder.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use schism_history::spec::kv::{Op, Put};

    #[test]
    fn the_text_parses_to_the_same_schedule() {
        let scenario: Scenario<Op> = Scenario::named("a leader dies\nand comes back")
            .nodes(5)
            .seed(7)
            .survives(Nemesis::new().crashes().down_at_most(2))
            .load(0, "leader", millis(50), secs(20))
            .expect(leader().within(secs(5)))
            .after(secs(5))
            .expect(new_leader().within(secs(10)))
            .expect(leader_steps_down().within(secs(2)))
            .inject(crash("leader").lasting(secs(3)))
            .request(1, 2, Put(1, 9))
            .after(millis(1_500))
            .expect(nodes([3, 4]).take_no_writes().throughout(secs(1)))
            .inject(flap([0, 1], [2, 3, 4], millis(400)).lasting(secs(2)))
            .inject(disturb(2, "brown out", 3).lasting(secs(5)))
            .expect(no_leader_among([3, 4]))
            .expect(gauge("in sync").of("leader").is(3).within(secs(1)))
            .expect(gauge("queue").of(0).of(1).below(9).throughout(secs(1)))
            .expect(gauge("accuracy").back().within(secs(1)))
            .expect(share_of_writes(70).within(secs(1)));
        let schedule = scenario.schedule();
        assert_eq!(scenario.to_text().parse(), Ok(schedule.clone()));
        let text = schedule.to_string();
        for line in [
            "nodes 5  seed 0x7  quiet  survives crashes partitions disturbances down:2",
            "  @5s      crash leader",
            "  @5s      c1 -> n3  put k1 9",
            "  @6500ms  flap n1 n2 | n3 n4 n5 every 400ms for 2s",
            "  @6500ms  disturb n3 brown-out 3 for 5s",
            "  @6500ms  expect no leader among n4 n5",
            "  @6500ms  expect in-sync of leader is 3 within 1s",
            "  @6500ms  expect queue of n1 n2 below 9 for 1s",
            "  @6500ms  expect accuracy back within 1s",
            "  @6500ms  expect 70% of writes within 1s",
            "  @8s      restart n1",
            "  @8s      restart n5",
        ] {
            assert!(text.lines().any(|other| other == line), "{line} is not in\n{text}");
        }
    }

    #[test]
    fn a_run_lasts_at_least_until_its_last_step() {
        let empty: Scenario<Op> = Scenario::named("quiet").lasting(secs(60));
        assert_eq!(empty.schedule().timing.linger, secs(60));
        let long = empty.clone().after(secs(50)).expect(leader().within(secs(9)));
        assert_eq!(long.schedule().timing.linger, secs(1));
        let longer = long.after(secs(50)).inject(restart_all());
        assert_eq!(longer.schedule().timing.linger, millis(500));
    }

    #[test]
    fn steps_that_end_faults_come_first_at_the_same_time() {
        let scenario: Scenario<Op> = Scenario::named("back to back")
            .inject(isolate(0).lasting(secs(1)))
            .after(secs(1))
            .inject(isolate(1).lasting(secs(1)));
        let steps = scenario.schedule().steps.into_iter().map(|step| step.action.to_string());
        assert_eq!(steps.collect::<Vec<_>>(), ["isolate n1", "heal", "isolate n2", "heal"]);
    }
}
