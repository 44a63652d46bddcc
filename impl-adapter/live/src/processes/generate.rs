//! Generates schedules for systems that run in real time. Only a few cases run in a second, so each has to
//! be worth it: a fault of the network and one of a process, mostly at the leader, with requests between
//! them and reads of what was written.

use super::system::System;
use schism::fault::{ClockFault, DiskCall, DiskFault, Fault, FaultKind, LinkFault, Target};
use schism::schedule::{Action, Anchor, Schedule, Step, When};
use schism::seed::{Draws, Ratio};
use schism::spec::kv::{Op, PutGet};
use schism::{ClientId, NodeId, Spec};
use std::time::Duration;

const AT_ONCE: When = When::After(Duration::ZERO);
/// Requests that follow each other after this time don't wait for answers.
const OVERLAPPING: When = When::After(Duration::from_millis(1));

/// Replaces the steps of a schedule. Its requests are used again, in the same order.
pub(super) fn replace_steps(schedule: &mut Schedule<Op>, system: &System, draws: &mut Draws) {
    let is_request = |step: &Step<Op>| matches!(step.action, Action::Request { .. });
    let old = std::mem::take(&mut schedule.steps);
    let mut requests = old.into_iter().filter(is_request).map(|step| step.action);
    let mut steps: Vec<Step<Op>> = Vec::new();
    for _ in 0..draws.between(1, 2) {
        let mut faults = vec![network_fault(schedule, system, draws)];
        faults.push(process_fault(schedule, system, draws));
        if draws.chance(1, 3) {
            faults.reverse();
        }
        // Most faults of a machine matter only if something else happens while they last.
        faults.insert(0, machine_fault(schedule, system, draws));
        for fault in faults.into_iter().flatten() {
            // If there is only one node, it answers nothing after most faults.
            let before = if schedule.nodes == 1 { draws.between(1, 2) } else { draws.below(2) };
            steps.extend(at_once(requests.by_ref().take(before as usize)));
            steps.push(Step { when: AT_ONCE, action: Action::Fault(fault) });
            if system.backup.is_some() && system.requests_go_to_leader && draws.chance(1, 4) {
                // The requests that follow come while the backup is taken.
                let node = Target::Role("leader".to_owned());
                steps.extend(at_once([Action::Fault(Fault::Backup { node })]));
            }
            let mut after = at_once(requests.by_ref().take(draws.between(1, 2) as usize));
            if let Some(first) = after.first_mut().filter(|_| system.elects_leaders())
                && draws.chance(1, 2)
            {
                // By then there is a new leader.
                first.when = When::After(system.longest_pause);
            }
            steps.extend(after);
            if system.requests_go_to_leader || draws.chance(1, 2) {
                steps.extend(reads_of_last_write(&steps, schedule.nodes, system));
            }
        }
        steps.extend(reads_of_last_write(&steps, schedule.nodes, system));
        if draws.chance(1, 2) {
            let node = Target::Node(random_node(schedule, draws));
            steps.extend(at_once([Fault::Restart { node }, Fault::Heal].map(Action::Fault)));
        }
    }
    schedule.steps = steps;
}

fn at_once(actions: impl IntoIterator<Item = Action<Op>>) -> Vec<Step<Op>> {
    actions.into_iter().map(|action| Step { when: AT_ONCE, action }).collect()
}

fn network_fault(schedule: &Schedule<Op>, system: &System, draws: &mut Draws) -> Option<Fault> {
    let kinds = [FaultKind::Partitions, FaultKind::Holds, FaultKind::Delays, FaultKind::Loss];
    let claimed = kinds.into_iter().filter(|kind| schedule.claim.includes(*kind));
    let kind = *draws.pick(&claimed.collect::<Vec<_>>())?;
    let from = random_target(schedule, system, draws);
    let to = Target::Node(random_node(schedule, draws));
    Some(match kind {
        FaultKind::Partitions if draws.chance(3, 4) => Fault::Isolate { node: from },
        FaultKind::Partitions => Fault::Cut { from, to, both: draws.chance(1, 2) },
        FaultKind::Holds => Fault::Hold { from, to },
        FaultKind::Loss => {
            let what = LinkFault::Loses { ratio: Ratio::new(1, draws.between(1, 3)) };
            Fault::Link { from, to, what, lasts: Duration::from_millis(draws.between(50, 200)) }
        }
        _ => {
            let what = LinkFault::Late { by: Duration::from_millis(draws.between(5, 50)) };
            Fault::Link { from, to, what, lasts: Duration::from_millis(draws.between(50, 200)) }
        }
    })
}

fn process_fault(schedule: &Schedule<Op>, system: &System, draws: &mut Draws) -> Option<Fault> {
    let kinds = [FaultKind::Crashes, FaultKind::PowerLoss, FaultKind::Stops, FaultKind::Pauses];
    let claimed = kinds.into_iter().filter(|kind| schedule.claim.includes(*kind));
    let kind = *draws.pick(&claimed.collect::<Vec<_>>())?;
    let node = random_target(schedule, system, draws);
    Some(match kind {
        FaultKind::Crashes => Fault::Crash { node, point: None },
        FaultKind::PowerLoss => {
            let kept_percent = if draws.chance(1, 3) { draws.between(1, 99) as u8 } else { 0 };
            Fault::PowerLoss { node, point: None, kept_percent }
        }
        FaultKind::Stops => Fault::Stop { node },
        _ => Fault::Pause { node },
    })
}

fn machine_fault(schedule: &Schedule<Op>, system: &System, draws: &mut Draws) -> Option<Fault> {
    let kinds = [
        FaultKind::Slowness,
        FaultKind::DiskErrors,
        FaultKind::DiskLies,
        FaultKind::Damage,
        FaultKind::Hurry,
        FaultKind::Clocks,
        FaultKind::Disturbances,
    ];
    let claimed = kinds.into_iter().filter(|kind| schedule.claim.includes(*kind));
    let kind = *draws.pick(&claimed.collect::<Vec<_>>())?;
    let node = random_target(schedule, system, draws);
    let lasts = Duration::from_millis(draws.between(50, 200));
    let by = Duration::from_millis(draws.between(5, 50));
    let fails = |call| DiskFault::Fails { call, kept_percent: 0 };
    let what = match kind {
        FaultKind::Slowness if draws.chance(1, 2) => return Some(Fault::Slow { node, by, lasts }),
        FaultKind::Slowness => DiskFault::Slow { by, lasts },
        FaultKind::DiskErrors => match draws.below(3) {
            0 => DiskFault::Full { lasts, kept_percent: 0 },
            1 => fails(DiskCall::Write),
            _ => fails(DiskCall::Sync),
        },
        FaultKind::Damage => {
            let flips = DiskFault::Flips { bit: draws.below(1 << 20) };
            let loses = DiskFault::Loses { file: draws.between(1, 16) as u32 };
            *draws.pick(&[
                flips,
                loses,
                DiskFault::Tears,
                DiskFault::Misdirects,
                DiskFault::Wiped,
                DiskFault::Reverted,
            ])?
        }
        FaultKind::Hurry => {
            let by = Duration::from_secs(draws.between(1, 3_600));
            return Some(Fault::Hurry { node, by });
        }
        FaultKind::Clocks => {
            let percent = *draws.pick(&[-90, -50, 5, 100, 900])?;
            let drifts = ClockFault::Drifts { percent };
            let what = if draws.chance(1, 2) { drifts } else { ClockFault::Freezes { lasts } };
            return Some(Fault::Clock { node, what });
        }
        FaultKind::Disturbances => {
            let own = draws.pick(schedule.claim.disturbances())?;
            let argument = draws.between(*own.arguments.start(), *own.arguments.end());
            let name = own.name.clone();
            return Some(Fault::Disturb { node, name, argument, lasts: Some(lasts) });
        }
        _ => DiskFault::Lies { lasts },
    };
    Some(Fault::Disk { node, what })
}

/// Mostly the leader, whose faults find the most bugs.
fn random_target(schedule: &Schedule<Op>, system: &System, draws: &mut Draws) -> Target {
    if system.has_leader() && draws.chance(3, 4) {
        return Target::Role("leader".to_owned());
    }
    Target::Node(random_node(schedule, draws))
}

fn random_node(schedule: &Schedule<Op>, draws: &mut Draws) -> NodeId {
    NodeId::from_index(draws.below(schedule.nodes.into()) as usize)
}

/// Reads the key that was written last: at the leader if it gets all requests, otherwise at every node
/// at the same time. One of them may be cut off and have an old value.
fn reads_of_last_write(steps: &[Step<Op>], nodes: u32, system: &System) -> Vec<Step<Op>> {
    let write = steps.iter().enumerate().rev().find_map(|(index, step)| match &step.action {
        Action::Request { op, .. } if !PutGet::is_read(op) => Some((index, PutGet::read_back(op)?)),
        _ => None,
    });
    let Some((write, op)) = write else { return Vec::new() };
    let read = |server: u32, when| {
        let (client, to) = (ClientId(server), Target::Node(NodeId::from_index(server as usize)));
        Step { when, action: Action::Request { client, to, op } }
    };
    if system.requests_go_to_leader {
        return vec![read(0, AT_ONCE)];
    }
    // By then, all nodes that are connected have the write.
    let replicated = When::On(Anchor::Answered(write), Duration::from_millis(10));
    let when = |server| if server == 0 { replicated } else { OVERLAPPING };
    (0..nodes).map(|server| read(server, when(server))).collect()
}
