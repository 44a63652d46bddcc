//! Generates long schedules in which clients send requests at a steady rate, while faults begin and end in
//! turn.

use super::episodes::usable_kinds;
use super::faults::{FaultPlanner, shuffled_nodes};
use super::{CaseSource, Shape};
use schism_core::expectation::Load;
use schism_core::fault::{Fault, FaultKind, Target};
use schism_core::schedule::{Action, Step, When};
use schism_history::id::{ClientId, NodeId};
use schism_history::seed::{Draws, Seed};
use schism_history::time::Time;
use std::time::Duration;

/// The size of a run under steady load.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct SteadyLoad {
    /// Requests of all clients per second.
    pub rate: f64,
    /// How long clients send requests.
    pub lasts: Duration,
    /// The mean length of a fault, and of the time between two faults. At least 2 ms.
    pub fault_interval: Duration,
    /// The role whose faults find the most bugs, if the nodes have one.
    pub main_role: Option<&'static str>,
}

/// Generates a load for each client, which stays with one node, and the faults.
pub(super) fn generate_steps<Op>(
    source: &CaseSource<'_, Op>,
    load: SteadyLoad,
    shape: &Shape,
    seed: Seed,
) -> Vec<Step<Op>> {
    let mut draws = seed.draws();
    let clients = shape.clients.max(1);
    let limit = load.lasts.as_millis() as u64;
    let mean_us = (f64::from(clients) / load.rate * 1e6) as u64;
    let mut planned = Vec::new();
    for client in (0..clients).map(ClientId) {
        // With slightly different intervals, the requests of clients overlap in changing ways.
        let every = draws.between(mean_us - mean_us / 20, mean_us + mean_us / 20);
        let every = Duration::from_micros(every);
        let start = draws.between(0, (mean_us / 1_000).min(limit / 2));
        let to = Target::Node(NodeId(1 + client.0 % shape.nodes));
        let lasts = Duration::from_millis(limit - start);
        planned.push((start, Action::Load(Load { client, to, every, lasts })));
    }
    let mut fault_draws = seed.fork(1).draws();
    let planner = FaultPlanner::new(shape, &mut fault_draws).limited_to(source.can_apply);
    let mut planner = planner.short().aimed_at(load.main_role);
    let kinds = usable_kinds(shape);
    let interval = (load.fault_interval.as_millis() as u64).max(2);
    let mut now = draws.between(0, interval.min(limit / 2));
    while now < limit
        && let Some(&kind) = draws.pick(&kinds)
    {
        let (mut fault, ends) = planner.single_fault(kind);
        // For this long, a split tests more than a single node or link that is cut off.
        if kind == FaultKind::Partitions
            && (!matches!(fault, Fault::Isolate { .. }) || draws.chance(1, 3))
        {
            fault = random_halves(shape.nodes, &mut draws);
        }
        planned.push((now, Action::Fault(fault)));
        now += draws.between(interval / 2, interval * 3 / 2);
        if now < limit {
            planned.extend(ends.into_iter().map(|end| (now, Action::Fault(end))));
        }
        now += draws.between(interval / 2, interval * 3 / 2);
    }
    planned.sort_by_key(|(at, _)| *at);
    let step = |(at, action)| Step { when: When::At(Time::millis(at)), action };
    planned.into_iter().map(step).collect()
}

fn random_halves(nodes: u32, draws: &mut Draws) -> Fault {
    let mut half: Vec<Target> =
        shuffled_nodes(nodes, draws).into_iter().map(Target::Node).collect();
    let rest = half.split_off(nodes as usize / 2);
    Fault::Partition { groups: vec![half, rest] }
}
