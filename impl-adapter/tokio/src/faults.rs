//! Declares the faults that mean less for a tokio service than for other simulated nodes.

use schism::internal::FaultSupport;
use schism::internal::FaultSupport::{Full, Partial};
use schism_core::fault::FaultKind;

pub(crate) const fn fault_support(kind: FaultKind) -> FaultSupport {
    match kind {
        FaultKind::Hurry => Partial("only the wall clock (`SystemTime`)"),
        FaultKind::Damage => Partial("flipped bits appear only after a restart"),
        FaultKind::Corruption => Partial("corrupted packets are dropped"),
        FaultKind::Disturbances => Partial("DNS, connection, resource and custom faults"),
        _ => Full,
    }
}
