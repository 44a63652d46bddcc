//! The plain faults that take a node away, and whether a fault model allows them.

use super::Shape;
use schism_core::fault::{Fault, FaultKind, Target};

/// The kinds of fault that take a node away, the most useful first.
pub(super) const OUTAGES: [FaultKind; 5] = [
    FaultKind::Partitions,
    FaultKind::Crashes,
    FaultKind::PowerLoss,
    FaultKind::Stops,
    FaultKind::Pauses,
];
/// The kinds of fault that take a process down at once, the most harmful first.
pub(crate) const BLACKOUTS: [FaultKind; 2] = [FaultKind::PowerLoss, FaultKind::Crashes];

/// Whether the claim lets this kind of fault hit a node of any role.
pub(crate) fn hits_any_node(shape: &Shape, kind: FaultKind) -> bool {
    shape.claim.includes(kind) && shape.claim.roles(kind).next().is_none()
}

/// Whether the claim lets this number of nodes be down at once.
pub(crate) fn allows_down(shape: &Shape, nodes: u32) -> bool {
    shape.claim.down_limit().is_none_or(|most| most >= nodes)
}

/// The fault of this kind that takes a node away at once.
pub const fn outage(kind: FaultKind, node: Target) -> Fault {
    match kind {
        FaultKind::Crashes => Fault::Crash { node, point: None },
        FaultKind::PowerLoss => Fault::PowerLoss { node, point: None, kept_percent: 0 },
        FaultKind::Stops => Fault::Stop { node },
        FaultKind::Pauses => Fault::Pause { node },
        _ => Fault::Isolate { node },
    }
}

/// The step that ends an [`outage`].
pub(crate) fn end_of_outage(kind: FaultKind, node: Target) -> Fault {
    match kind {
        FaultKind::Partitions => Fault::Heal,
        FaultKind::Pauses => Fault::Resume { node },
        _ => Fault::Restart { node },
    }
}
