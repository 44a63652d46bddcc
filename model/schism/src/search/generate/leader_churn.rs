//! Generates schedules in which leaders change often: each leader fails or is cut off, mostly soon
//! after its election, and returns when the next one has been elected. Meanwhile clients send
//! requests to all nodes in quick succession, and often read back at another node what they have
//! just written. This finds nodes that wrongly believe that they still lead, and entries that an
//! earlier leader left behind.

use super::OperationSet;
use super::faults::{random_group, random_node};
use super::{Shape, random_client};
use crate::fault::{Fault, FaultKind, Target};
use crate::id::NodeId;
use crate::schedule::{Action, Anchor, Step, When};
use crate::seed::Draws;
use crate::time::Time;
use std::time::Duration;

/// The kinds of fault that end a leadership.
const KINDS: [FaultKind; 4] =
    [FaultKind::Crashes, FaultKind::PowerLoss, FaultKind::Pauses, FaultKind::Partitions];

/// Longest delay from an election to the next outage, in milliseconds. One is chosen.
const LONGEST_DELAYS_MS: [u64; 4] = [5, 20, 60, 250];
/// Time of the first request, in milliseconds.
const FIRST_REQUEST_MS: u64 = 100;

/// Generates the steps; `None` if the claim includes no suitable kind of fault. `times` is the
/// factor of long schedules.
pub(super) fn generate_steps<Op>(
    set: &OperationSet<Op>,
    shape: &Shape,
    times: u64,
    draws: &mut Draws,
) -> Option<Vec<Step<Op>>> {
    let claimed: Vec<FaultKind> =
        KINDS.into_iter().filter(|kind| shape.claim.includes(*kind)).collect();
    let kinds = [*draws.pick(&claimed)?, *draws.pick(&claimed)?];
    let mut steps = Vec::with_capacity(96);
    add_outages(shape, kinds, times, draws, &mut steps);
    add_requests(set, shape, times, draws, &mut steps);
    Some(steps)
}

/// Adds outages of one leader after another. If the nodes report no leaders, any node can fail.
fn add_outages<Op>(
    shape: &Shape,
    kinds: [FaultKind; 2],
    times: u64,
    draws: &mut Draws,
    steps: &mut Vec<Step<Op>>,
) {
    let has_leaders = shape.roles.contains(&"leader");
    let outages =
        times * draws.between((*shape.faults.start()).into(), (*shape.faults.end()).into());
    let all = || (0..shape.nodes as usize).map(|index| Target::Node(NodeId::from_index(index)));
    let mut ends: Vec<Fault> = Vec::new();
    let mut awaits_election = has_leaders;
    for _ in 0..outages {
        let mut when = if awaits_election {
            let longest = *draws.pick(&LONGEST_DELAYS_MS).unwrap_or(&0);
            When::On(Anchor::Elected(None), Duration::from_millis(draws.between(0, longest)))
        } else {
            When::After(Duration::from_millis(draws.between(20, 500)))
        };
        let mut add = |fault| {
            steps.push(Step { when, action: Action::Fault(fault) });
            when = When::After(Duration::ZERO);
        };
        ends.drain(..).for_each(&mut add);
        let node = if has_leaders {
            Target::Role("leader".to_owned())
        } else {
            Target::Node(random_node(shape.nodes, draws))
        };
        // It is unknown which node the leader was, so the outage ends at all nodes.
        let nodes: Vec<Target> = if has_leaders { all().collect() } else { vec![node.clone()] };
        awaits_election = has_leaders;
        match kinds[draws.below(2) as usize] {
            FaultKind::Crashes => {
                add(Fault::Crash { node, point: None });
                ends.extend(nodes.into_iter().map(|node| Fault::Restart { node }));
            }
            FaultKind::PowerLoss => {
                add(Fault::PowerLoss { node, point: None, kept_percent: 0 });
                ends.extend(nodes.into_iter().map(|node| Fault::Restart { node }));
            }
            FaultKind::Pauses => {
                add(Fault::Pause { node });
                ends.extend(nodes.into_iter().map(|node| Fault::Resume { node }));
            }
            _ if shape.nodes > 3 && draws.chance(1, 2) => {
                add(Fault::Partition { groups: vec![random_group(shape.nodes, draws)] });
                ends.push(Fault::Heal);
                // The leader may be on the side of the majority.
                awaits_election = false;
            }
            _ => {
                add(Fault::Isolate { node });
                ends.push(Fault::Heal);
            }
        }
    }
}

/// Adds at least half as many requests as the shape allows. Replaces many that follow a write by
/// reads of what it wrote, at any node, as soon as it is answered.
fn add_requests<Op>(
    set: &OperationSet<Op>,
    shape: &Shape,
    times: u64,
    draws: &mut Draws,
    steps: &mut Vec<Step<Op>>,
) {
    let (min, max) = (*shape.operations.start(), *shape.operations.end());
    let requests = times * draws.between(min.max(max / 2).into(), max.into());
    let longest_gap = *draws.pick(&[8, 20, 50]).unwrap_or(&20);
    let mut now = FIRST_REQUEST_MS;
    let mut last_write: Option<(usize, Op)> = None;
    for unique in 1..=requests {
        let client = random_client(shape, draws);
        let mut when = When::At(Time::millis(now));
        let mut to = if shape.roles.contains(&"leader") && draws.chance(1, 2) {
            Target::Role("leader".to_owned())
        } else {
            Target::Node(random_node(shape.nodes, draws))
        };
        let mut op = (set.generate)(draws, unique);
        match last_write.take() {
            Some((write, read)) if draws.chance(2, 3) => {
                when = When::On(Anchor::Answered(write), Duration::from_millis(draws.below(4)));
                to = Target::Node(random_node(shape.nodes, draws));
                op = read;
            }
            _ if (set.is_read)(&op) => {}
            _ => last_write = (set.read_back)(&op).map(|read| (steps.len(), read)),
        }
        steps.push(Step { when, action: Action::Request { client, to, op } });
        now += draws.between(1, longest_gap);
    }
}
