//! Declares the faults that mean less for an openraft application than for other simulated nodes.

use schism::internal::FaultSupport;
use schism::internal::FaultSupport::{Full, Partial};
use schism_core::fault::FaultKind;

pub(crate) const fn fault_support(kind: FaultKind) -> FaultSupport {
    match kind {
        FaultKind::Damage => Partial("flipped bits appear only after a restart"),
        FaultKind::Corruption => Partial("corrupted messages are dropped"),
        FaultKind::Disturbances => Partial("only admin requests (`with_admin_requests`)"),
        _ => Full,
    }
}
