//! Lists the faults of one call on a file: its failure, and a short transfer.

use super::base_runs::Point;
use super::injection_name::Name;
use schism_core::fault::{DiskCall, DiskFault};
use schism_core::schedule::When;
use schism_history::time::Time;

/// The faults of the call with this number at its instant. Failed writes and syncs have other points.
pub(super) fn faults_of_call(
    call: DiskCall,
    nth: u32,
    can_be_short: bool,
) -> Vec<(Name, DiskFault)> {
    let failure = (Name::FailedCall(call), DiskFault::failure(nth, call, 0));
    let short = (Name::ShortCall(call), DiskFault::Short { nth, call });
    [(!call.stores_data()).then_some(failure), can_be_short.then_some(short)]
        .into_iter()
        .flatten()
        .collect()
}

/// The time of the step. A node that starts makes its calls within the step that restarts it.
pub(super) fn time_before(point: &Point) -> When {
    let lead = u64::from(point.seen.at == point.began);
    When::At(Time(point.seen.at.0.saturating_sub(lead)))
}

/// Whether the harm of this fault is first in the node's memory, and not in its files.
pub(super) fn misleads_node(fault: DiskFault) -> bool {
    use DiskCall::{Listing, Lookup, Open, Read};
    matches!(fault.aimed_call(), Some(Listing | Lookup | Open | Read))
}
