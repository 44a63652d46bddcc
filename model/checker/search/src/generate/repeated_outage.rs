//! Generates the schedules that show leaks and lasting traffic: one outage again and again, with idle time in between.

use super::focus::route_requests;
use super::simple_faults::{end_of_outage, hits_any_node, outage};
use super::timeouts::Timeouts;
use super::{CaseSource, CaseStyle, Shape, draw_write};
use schism_core::fault::{Fault, FaultKind, Target, TestKind};
use schism_core::schedule::{Action, Anchor, Schedule, Step, When};
use schism_history::id::{ClientId, NodeId};
use schism_history::seed::Seed;
use std::time::Duration;

/// The least duration of an outage, and of the idle time after it.
const PHASE_MIN: Duration = Duration::from_secs(3);
/// Outages do not outlast longer timeouts than this, except for that of a failover.
const TIMEOUT_MAX: Duration = Duration::from_secs(6);
/// Maximum number of nodes that get requests, and that each kind of outage hits in turn.
const NODES_MAX: u32 = 3;
const REQUEST_GAP: Duration = Duration::from_millis(20);

/// A fault that takes a node away, and the step that ends it.
#[derive(Clone, Debug)]
pub struct RepeatedOutage {
    begin: Fault,
    end: Fault,
}

/// The size of a schedule.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Repetitions {
    pub count: usize,
    /// The idle time after the last one.
    pub wait: Duration,
}

/// The source of the data in the cluster.
#[derive(Clone, Copy)]
pub enum Writers<'a> {
    Clients,
    /// The names of test commands.
    Drivers(&'a [String]),
}

impl RepeatedOutage {
    /// The outages that the fault model allows, the most useful first.
    pub fn list<Op>(source: &CaseSource<'_, Op>, shape: &Shape) -> Vec<RepeatedOutage> {
        use FaultKind::{Crashes, Partitions, Pauses, PowerLoss, Stops};
        let claim = &shape.claim;
        let restart = [Crashes, PowerLoss, Stops].into_iter().find(|kind| claim.includes(*kind));
        let kinds = [(shape.nodes > 1).then_some(Partitions), restart, Some(Pauses)];
        let leader = source.main_role(shape).filter(|role| shape.roles.contains(role));
        let mut outages = Vec::new();
        for kind in kinds.into_iter().flatten().filter(|kind| claim.includes(*kind)) {
            let may_hit = |node: &NodeId| {
                let has_role = |role: &str| {
                    claim.nodes_called(role).contains(node)
                        || shape.dependencies.iter().any(|it| it.0 == *node && it.1 == role)
                };
                claim.roles(kind).next().is_none() || claim.roles(kind).any(has_role)
            };
            // Only the end of a partition needs no name of the node.
            let role = leader.filter(|_| kind == Partitions).map(|it| Target::Role(it.to_owned()));
            let nodes = std::iter::once(1).chain((2..=shape.nodes).rev()).map(NodeId);
            let members = claim.actions.initial_members.unwrap_or(shape.nodes);
            let nodes = nodes.filter(|it| it.0 <= members && !claim.actions.outsiders.contains(it));
            let victims = role.into_iter().chain(nodes.filter(may_hit).map(Target::from));
            for (turn, victim) in (0..NODES_MAX).zip(victims) {
                // Unlike a crash, a power loss leaves half-open connections at the peers.
                let is_silent = kind == Crashes
                    && turn == 1
                    && source.has_kernel
                    && hits_any_node(shape, PowerLoss);
                let kind = if is_silent { PowerLoss } else { kind };
                let (begin, end) = (outage(kind, victim.clone()), end_of_outage(kind, victim));
                outages.push((turn, RepeatedOutage { begin, end }));
            }
        }
        outages.sort_by_key(|(turn, _)| *turn);
        outages.into_iter().map(|(_, it)| it).filter(|it| (source.can_apply)(&it.begin)).collect()
    }

    /// Writes come before the first outage and during it. Later, clients only read, so that the data does not grow.
    pub fn generate<Op: Clone>(
        &self,
        (source, shape): (&CaseSource<'_, Op>, &Shape),
        timeouts: &Timeouts,
        repetitions: Repetitions,
        writers: Writers<'_>,
    ) -> Schedule<Op> {
        let failover = timeouts.failover.unwrap_or_default() * 2;
        let timeout = timeouts.long.iter().find(|it| **it <= TIMEOUT_MAX).map(|it| *it * 5 / 4);
        let rest = PHASE_MIN.max(failover);
        let mut steps = Vec::new();
        let mut add = |delay, action| steps.push(Step { when: When::After(delay), action });
        let has_clients = matches!(writers, Writers::Clients);
        let named = &shape.claim.named_nodes;
        let serves = |id: &NodeId| named.get(id.index()).is_none_or(|node| node.serves_clients);
        let servers = (1..=shape.nodes).map(NodeId).filter(|id| has_clients && serves(id));
        let servers: Vec<NodeId> = servers.take(NODES_MAX as usize).collect();
        let request = |node: &NodeId, op| {
            let client = ClientId(node.index() as u32 % shape.clients.max(1));
            Action::Request { client, to: (*node).into(), op }
        };
        let (mut draws, mut unique) = (Seed(0).draws(), 0);
        let mut write = || {
            unique += 1;
            draw_write(source.generate, source.operations, &mut draws, unique)
        };
        let mut read = None;
        for (index, node) in servers.iter().chain(&servers).enumerate() {
            let op = write();
            read = (source.operations.read_back)(&op).or(read);
            add(if index == 0 { rest / 3 } else { REQUEST_GAP }, request(node, op));
        }
        for repetition in 0..repetitions.count {
            add(rest, Action::Fault(self.begin.clone()));
            for node in &servers {
                let op = if repetition == 0 { Some(write()) } else { read.clone() };
                op.into_iter().for_each(|op| add(REQUEST_GAP, request(node, op)));
            }
            add(rest.max(timeout.unwrap_or_default()), Action::Fault(self.end.clone()));
        }
        if let Writers::Drivers(names) = writers {
            steps = with_drivers(steps, names, rest);
        }
        if let CaseStyle::Focused(focus) = source.style {
            route_requests(&mut steps, (focus, source.operations.is_read), shape.nodes);
        }
        let mut schedule = source.without_noise(shape, Seed(0), steps);
        schedule.timing.linger = repetitions.wait.max(rest);
        super::ask_application(shape, &mut schedule);
        schedule
    }
}

/// Runs the drivers one after another before the first of these outages, and again during it. `faults` has the start and
/// the end of each outage. An outage starts `rest` after the last driver has finished. Its end waits for no driver.
fn with_drivers<Op>(faults: Vec<Step<Op>>, names: &[String], rest: Duration) -> Vec<Step<Op>> {
    let run = |name: &String, delay| Step {
        when: When::After(delay),
        action: Action::Fault(Fault::Run { command: name.clone(), seed: None }),
    };
    // A step without a delay waits for the command before it.
    let mut steps: Vec<Step<Op>> = names.iter().map(|name| run(name, Duration::ZERO)).collect();
    for (index, mut fault) in faults.into_iter().enumerate() {
        let is_run = |step: &Step<Op>| matches!(step.action, Action::Fault(Fault::Run { .. }));
        if let (0 | 2, Some(last)) = (index, steps.iter().rposition(is_run)) {
            fault.when = When::On(Anchor::Answered(last), rest);
        }
        steps.push(fault);
        if index == 0 {
            let repeatable =
                names.iter().filter(|it| TestKind::of(it) != Some(TestKind::Singleton));
            steps.extend(repeatable.map(|name| run(name, REQUEST_GAP)));
        }
    }
    steps
}
