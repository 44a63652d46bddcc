//! The ways in which a case goes on after its faults.
//!
//! Later requests often overwrite or repair what a fault has damaged. An ending writes only other data, and then makes
//! the cluster depend on what its nodes have stored. Small, plain, random and guided cases all use these endings.

use super::Shape;
use super::simple_faults::{BLACKOUTS, OUTAGES, allows_down, end_of_outage, outage};
use schism_core::fault::{Fault, FaultKind};
use schism_history::id::NodeId;
use std::time::Duration;

/// Maximum number of nodes that one ending takes down.
const NODES_MAX: usize = 8;

/// A way to expose hidden damage.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Ending {
    /// Writes other data, waits for background work, and restarts each node.
    LateRestart,
    /// Restarts each node at once.
    QuickRestart,
    /// Takes each other node away in turn, so that the affected one is needed or has to lead.
    Dependence,
    /// Stops each node gracefully, and starts it again.
    GracefulStop,
    /// Writes other data, and waits for background work.
    BackgroundWork,
}

/// A part of an ending. Each generator turns it into ordinary steps.
pub(crate) enum Move {
    Wait(Duration),
    /// A write of data that the case has not used so far.
    Write(NodeId),
    Fault(Fault),
}

/// The waits of an ending.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pace {
    /// The time for a few messages in a row.
    pub soon: Duration,
    /// The time in which a node that has returned catches up.
    pub recovery: Duration,
    /// The time in which the others notice that a node is away, and replace it.
    pub absence: Duration,
    /// The time in which the periodic work that follows a write is done.
    pub background: Duration,
}

/// The first of these kinds of fault that the fault model allows at a node.
fn claimed_at(shape: &Shape, node: NodeId, kinds: &[FaultKind]) -> Option<FaultKind> {
    let claim = &shape.claim;
    kinds.iter().copied().find(|&kind| {
        let mut roles = claim.roles(kind).peekable();
        claim.includes(kind)
            && (kind == FaultKind::Partitions || allows_down(shape, 1))
            && (roles.peek().is_none() || roles.any(|it| claim.nodes_called(it).contains(&node)))
    })
}

impl Ending {
    pub const ALL: [Ending; 5] = [
        Ending::LateRestart,
        Ending::QuickRestart,
        Ending::Dependence,
        Ending::GracefulStop,
        Ending::BackgroundWork,
    ];

    /// Its name in the statistics of a search.
    pub const fn name(self) -> &'static str {
        match self {
            Ending::LateRestart => "ending with a late restart",
            Ending::QuickRestart => "ending with a quick restart",
            Ending::Dependence => "ending that needs one node",
            Ending::GracefulStop => "ending with a graceful stop",
            Ending::BackgroundWork => "ending with background work",
        }
    }

    /// The endings that the fault model allows after a fault of this node.
    pub fn possible(shape: &Shape, affected: NodeId) -> Vec<Ending> {
        let is_possible =
            |it: &Ending| *it == Ending::BackgroundWork || !it.outages(shape, affected).is_empty();
        Ending::ALL.into_iter().filter(is_possible).collect()
    }

    /// The nodes that it takes away, each with the kind of its fault.
    pub(crate) fn outages(self, shape: &Shape, affected: NodeId) -> Vec<(NodeId, FaultKind)> {
        let kinds: &[FaultKind] = match self {
            Ending::LateRestart | Ending::QuickRestart => &BLACKOUTS,
            Ending::Dependence => &OUTAGES,
            Ending::GracefulStop => &[FaultKind::Stops],
            Ending::BackgroundWork => &[],
        };
        let others = (1..=shape.nodes).map(NodeId).filter(|node| *node != affected);
        let nodes = (self != Ending::Dependence).then_some(affected).into_iter().chain(others);
        let outages = nodes.filter_map(|node| Some((node, claimed_at(shape, node, kinds)?)));
        outages.take(NODES_MAX).collect()
    }

    /// Its moves. All earlier faults must have ended.
    pub(crate) fn moves(self, shape: &Shape, affected: NodeId, pace: Pace) -> Vec<Move> {
        let outages = self.outages(shape, affected);
        let mut moves = match self {
            Ending::QuickRestart | Ending::Dependence => Vec::new(),
            _ => {
                vec![Move::Wait(pace.recovery), Move::Write(affected), Move::Wait(pace.background)]
            }
        };
        // Without a later step, the run would not wait.
        moves.extend((self == Ending::BackgroundWork).then_some(Move::Write(affected)));
        // Nodes that go down together cannot repair each other.
        let is_blackout = matches!(self, Ending::LateRestart | Ending::QuickRestart)
            && allows_down(shape, outages.len() as u32);
        let together = if is_blackout { NODES_MAX } else { 1 };
        for (turn, group) in outages.chunks(together).enumerate() {
            // A node that still recovers may count as down.
            let is_after_return = turn > 0 || self == Ending::Dependence;
            moves.push(Move::Wait(if is_after_return { pace.recovery } else { pace.soon }));
            moves.extend(group.iter().map(|&(node, kind)| Move::Fault(outage(kind, node.into()))));
            if self == Ending::Dependence {
                moves.extend([Move::Wait(pace.absence), Move::Write(affected)]);
            }
            moves.push(Move::Wait(pace.soon));
            let ends = group.iter().map(|&(node, kind)| end_of_outage(kind, node.into()));
            moves.extend(ends.map(Move::Fault));
        }
        moves
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn describe(ending: Ending, claim: &str) -> String {
        let shape = Shape { claim: claim.parse().expect("it is valid"), ..Shape::DEFAULT };
        let [soon, recovery, absence, background] = [1, 2, 3, 4].map(Duration::from_secs);
        let moves = ending.moves(&shape, NodeId(2), Pace { soon, recovery, absence, background });
        let text = |it: &Move| match it {
            Move::Wait(time) => format!("{}s", time.as_secs()),
            Move::Write(node) => format!("write {node}"),
            Move::Fault(fault) => fault.to_string(),
        };
        Vec::from_iter(moves.iter().map(text)).join(", ")
    }

    #[test]
    fn an_ending_stays_within_the_fault_model() {
        assert_eq!(
            describe(Ending::LateRestart, "crashes"),
            "2s, write n2, 4s, 1s, crash n2, crash n1, crash n3, 1s, restart n2, restart n1, restart n3"
        );
        assert_eq!(
            describe(Ending::QuickRestart, "crashes down:1"),
            "1s, crash n2, 1s, restart n2, 2s, crash n1, 1s, restart n1, 2s, crash n3, 1s, restart n3"
        );
        assert_eq!(
            describe(Ending::Dependence, "pauses"),
            "2s, pause n1, 3s, write n2, 1s, resume n1, 2s, pause n3, 3s, write n2, 1s, resume n3"
        );
        let shape = Shape { claim: "delays".parse().expect("it is valid"), ..Shape::DEFAULT };
        assert_eq!(Ending::possible(&shape, NodeId(1)), [Ending::BackgroundWork]);
    }
}
