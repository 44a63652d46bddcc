//! Generates schedules for nodes that speak the Maelstrom protocol: short ones in which each fault is
//! followed by a few requests, and long ones under steady load, like Maelstrom's own tests.

use super::faults::PRIMARY;
use super::options::Options;
use schism::expectation::Load;
use schism::fault::{Fault, FaultKind, LinkFault, Target};
use schism::generate::Shape;
use schism::schedule::{Action, Schedule, Step, When};
use schism::seed::{Draws, Ratio};
use schism::{ClientId, Error, NodeId, Time};
use std::time::Duration;

/// A request whose operation the workload has yet to choose. With it, this module is not generic.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Request {
    Random,
    /// A read of what was written last.
    ReadBack,
}

/// Adds as many requests and faults as the shape asks for.
pub(super) fn add_short_run(schedule: &mut Schedule<Request>, shape: &Shape, draws: &mut Draws) {
    let [mut requests, faults] = [&shape.operations, &shape.faults]
        .map(|range| draws.between((*range.start()).into(), (*range.end()).into()));
    // A request that is lost keeps its client waiting, which is only worth a short timeout.
    let waits_in_faults = schedule.timing.client_timeout <= Duration::from_secs(1);
    let mut ends = Vec::new();
    for left in (1..=faults).rev() {
        let Some(fault) = random_fault(schedule, draws) else { continue };
        let share = requests.div_ceil(left);
        let during = draws.between(2, 4).min(share);
        requests -= share;
        let pause = |draws: &mut Draws| match waits_in_faults && draws.chance(3, 4) {
            true => Duration::ZERO,
            false => Duration::from_millis(draws.between(1, 40)),
        };
        if share > during {
            for end in ends.drain(..) {
                add_step(schedule, pause(draws), Action::Fault(end));
            }
        }
        add_bursts(schedule, share - during, shape.clients, draws);
        ends.extend(end_of(&fault));
        add_step(schedule, pause(draws), Action::Fault(fault));
        for left in (0..during).rev() {
            let op = if left == 0 { Request::ReadBack } else { Request::Random };
            let client = ClientId(left as u32 % shape.clients.max(1));
            let to = random_node(schedule, draws);
            add_step(schedule, pause(draws), Action::Request { client, to, op });
        }
    }
    add_bursts(schedule, requests, shape.clients, draws);
}

fn add_step(schedule: &mut Schedule<Request>, pause: Duration, action: Action<Request>) {
    schedule.steps.push(Step { when: When::After(pause), action });
}

/// Adds requests in bursts of different clients. A burst begins when the last request before it was
/// answered, so the result depends little on the speed of the machine.
fn add_bursts(schedule: &mut Schedule<Request>, mut count: u64, clients: u32, draws: &mut Draws) {
    while count > 0 {
        let size = draws.between(1, clients.max(1).into()).min(count);
        count -= size;
        for client in (0..size as u32).map(ClientId) {
            let pause = Duration::from_micros(if client.0 == 0 { 0 } else { 100 });
            let to = random_node(schedule, draws);
            add_step(schedule, pause, Action::Request { client, to, op: Request::Random });
        }
    }
}

/// The requests per second and the duration of a load, with the defaults of Maelstrom.
fn load_size(options: &Options) -> (f64, Duration) {
    (options.rate.unwrap_or(5.0), options.time_limit.unwrap_or(Duration::from_secs(60)))
}

/// Refuses a load whose schedule could not be read again, or whose values would not be unique.
pub(super) fn validate_load(options: &Options, clients: u32) -> Result<(), Error> {
    let (rate, lasts) = load_size(options);
    let most = (Load::REQUESTS_MAX * 9 / 10 * u64::from(clients)).min(700_000);
    if rate * lasts.as_secs_f64() > most as f64 {
        return Err(Error::new(format!("--rate and --time-limit allow at most {most} requests")));
    }
    Ok(())
}

/// Adds a load for each client, which stays with one node. Faults begin and end in turn.
pub(super) fn add_long_run(
    schedule: &mut Schedule<Request>,
    options: &Options,
    clients: u32,
    draws: &mut Draws,
) {
    let (rate, limit) = load_size(options);
    let (limit, mean) = (limit.as_millis() as u64, (f64::from(clients) / rate * 1e6) as u64);
    let mut planned = Vec::new();
    for client in (0..clients).map(ClientId) {
        // With slightly different intervals, the requests of clients overlap in changing ways.
        let every = Duration::from_micros(draws.between(mean - mean / 20, mean + mean / 20));
        let start = draws.between(0, (mean / 1_000).min(limit / 2));
        let to = Target::Node(NodeId(1 + client.0 % schedule.nodes));
        let lasts = Duration::from_millis(limit - start);
        planned.push((start, Action::Load(Load { client, to, every, lasts })));
    }
    let interval = options.nemesis_interval.map_or(10_000, |time| time.as_millis() as u64);
    let mut now = draws.between(0, interval.min(limit / 2));
    while now < limit
        && let Some(fault) = random_fault(schedule, draws)
    {
        let fault = match fault {
            Fault::Cut { .. } => random_split(schedule.nodes, draws),
            other => other,
        };
        let end = end_of(&fault);
        planned.push((now, Action::Fault(fault)));
        now += draws.between(interval / 2, interval * 3 / 2);
        planned.extend(end.filter(|_| now < limit).map(|end| (now, Action::Fault(end))));
        now += draws.between(interval / 2, interval * 3 / 2);
    }
    planned.sort_by_key(|(at, _)| *at);
    let step = |(at, action)| Step { when: When::At(Time::millis(at)), action };
    schedule.steps.extend(planned.into_iter().map(step));
}

/// A partition into two random halves.
fn random_split(nodes: u32, draws: &mut Draws) -> Fault {
    let mut rest: Vec<Target> = (1..=nodes).map(|id| Target::Node(NodeId(id))).collect();
    let half = (0..nodes / 2).map(|_| rest.remove(draws.below(rest.len() as u64) as usize));
    Fault::Partition { groups: vec![half.collect(), rest] }
}

fn random_node(schedule: &Schedule<Request>, draws: &mut Draws) -> Target {
    Target::Node(NodeId::from_index(draws.below(schedule.nodes.into()) as usize))
}

/// Often the node that answered the last write, whose faults find the most bugs.
fn random_target(schedule: &Schedule<Request>, draws: &mut Draws) -> Target {
    let node = random_node(schedule, draws);
    if draws.chance(1, 2) { Target::Role(PRIMARY.to_owned()) } else { node }
}

/// A fault of a kind that the claim names.
fn random_fault(schedule: &Schedule<Request>, draws: &mut Draws) -> Option<Fault> {
    let kinds: Vec<FaultKind> = schedule.claim.kinds().collect();
    let kind = *draws.pick(&kinds)?;
    let from = random_target(schedule, draws);
    let others = (1..=schedule.nodes).map(|id| Target::Node(NodeId(id)));
    let others: Vec<Target> = others.filter(|node| *node != from).collect();
    let nth = draws.between(1, 3) as u32;
    let by = Duration::from_millis(10 * draws.between(1, 20));
    // A role may have moved on when the fault ends, so faults of processes name a node.
    let node = random_node(schedule, draws);
    match kind {
        FaultKind::Crashes => return Some(Fault::Crash { node, point: None }),
        FaultKind::Stops => return Some(Fault::Stop { node }),
        FaultKind::Pauses => return Some(Fault::Pause { node }),

        _ => {}
    }
    // Links need a second node.
    let to = draws.pick(&others)?.clone();
    Some(match kind {
        FaultKind::Partitions if draws.chance(1, 2) => Fault::Isolate { node: from },
        FaultKind::Partitions => Fault::Cut { from, to, both: draws.chance(1, 2) },
        FaultKind::Holds => Fault::Hold { from, to },
        FaultKind::Loss if draws.chance(1, 2) => Fault::Drop { nth, from, to },
        FaultKind::Loss => {
            let what = LinkFault::Loses { ratio: Ratio::new(1, 2) };
            Fault::Link { from, to, what, lasts: by }
        }
        FaultKind::Doubles => Fault::Double { nth, from, to, by },
        FaultKind::Overtaking => Fault::Swap { nth, from, to },
        _ => Fault::Delay { nth, from, to, by },
    })
}

/// The step that ends a fault, if it lasts.
fn end_of(fault: &Fault) -> Option<Fault> {
    match fault.clone() {
        Fault::Crash { node, .. } | Fault::Stop { node } => Some(Fault::Restart { node }),
        Fault::Pause { node } => Some(Fault::Resume { node }),
        Fault::Isolate { .. } | Fault::Cut { .. } | Fault::Partition { .. } => Some(Fault::Heal),
        Fault::Hold { from, to } => Some(Fault::Release { from, to }),
        _ => None,
    }
}
