//! Declares which faults processes can have. Target files, claims and generated cases all follow it.

use super::disturbances;
use schism::Nemesis;
use schism::internal::FaultSupport;
use schism::internal::FaultSupport::{Full, Impossible, Partial};
use schism_core::fault::{
    ClockFault, DiskFault, Disturbance, Fault, FaultKind, HostFault, LINK_RESETS, LinkFault,
    REMOVE_MEMBER, is_action_word, is_version_change,
};
use serde::{Deserialize, Serialize};

/// How the nodes are connected.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NetworkKind {
    /// All nodes listen on loopback addresses, and a proxy passes on their TCP connections.
    #[default]
    Proxy,
    /// Each node is in a network namespace of its own.
    Namespaces,
}

/// Whether processes in this network can have a kind of fault.
pub const fn fault_support(kind: FaultKind, network: NetworkKind) -> FaultSupport {
    let has_namespaces = matches!(network, NetworkKind::Namespaces);
    match kind {
        FaultKind::Crashes | FaultKind::PowerLoss => Partial("no crash points"),
        FaultKind::Holds if has_namespaces => Impossible(
            "packets between namespaces cannot be held; the network `proxy` can hold data",
        ),
        FaultKind::Loss if has_namespaces => Partial("only a loss rate per link (`lose`)"),
        FaultKind::Loss => Impossible(
            "the nodes are connected by TCP, which loses nothing; `network = \"namespaces\"` can lose \
             packets",
        ),
        FaultKind::Delays => Partial("only a delay per link (`latency`)"),
        FaultKind::Doubles | FaultKind::Overtaking | FaultKind::Corruption if has_namespaces => {
            Impossible("packets between namespaces can only be lost or late")
        }
        FaultKind::Doubles | FaultKind::Overtaking | FaultKind::Corruption => Impossible(
            "the nodes are connected by TCP, which repeats, reorders and damages nothing",
        ),
        FaultKind::Congestion => Impossible("the bandwidth between processes is not limited"),
        FaultKind::Hurry => Partial("only the wall clock; no static or Go programs"),
        FaultKind::Clocks => {
            Partial("only `drift` and `freeze` of the wall clock; no static or Go programs")
        }
        FaultKind::Disturbances => Partial("DNS, connection, resource and disk faults; no `moves`"),
        FaultKind::Stops
        | FaultKind::Pauses
        | FaultKind::Partitions
        | FaultKind::Holds
        | FaultKind::Slowness
        | FaultKind::DiskErrors
        | FaultKind::DiskLies
        | FaultKind::Damage => Full,
        FaultKind::Retries => Impossible("clients do not repeat their requests"),
        _ => Impossible("processes cannot have it"),
    }
}

/// Whether the programs of a target file can have a kind of fault in virtual time.
pub const fn simulated_fault_support(kind: FaultKind) -> FaultSupport {
    match kind {
        FaultKind::Hurry => Partial("only the wall clock"),
        FaultKind::Damage => Partial("flipped bits appear only after a restart"),
        FaultKind::Corruption => Partial("corrupted packets are dropped"),
        FaultKind::Disturbances => Partial("DNS, connection and resource faults"),
        FaultKind::Retries => Impossible("clients do not repeat their requests"),
        _ => Full,
    }
}

/// Whether processes can have a fault in this form, if they can have its kind.
pub const fn supports(fault: &Fault) -> bool {
    match fault {
        Fault::Crash { point, .. }
        | Fault::PowerLoss { point, .. }
        | Fault::PowerLossKeepingPages { point, .. } => point.is_none(),

        Fault::Link { what, .. } => {
            matches!(what, LinkFault::Late { .. } | LinkFault::Loses { .. })
        }
        Fault::Clock { what, .. } => {
            matches!(what, ClockFault::Drifts { .. } | ClockFault::Freezes { .. })
        }
        Fault::Disk { what: DiskFault::Fails { call, .. }, .. } => call.stores_data(),
        // A single packet may be one of many that say the same.
        Fault::Drop { .. }
        | Fault::Delay { .. }
        | Fault::AtFile { .. }
        | Fault::Disk { what: DiskFault::FailsLater { .. } | DiskFault::Short { .. }, .. }
        | Fault::Stall { .. }
        | Fault::Preempt { .. }
        | Fault::Intercept(_)
        | Fault::WakeLate { .. } => false,
        _ => true,
    }
}

/// The first fault of a claim that real processes cannot have, with the reason. If `may_be_simulated` is set, those
/// of virtual time are possible, too.
pub fn impossible_fault(
    claim: &Nemesis,
    network: NetworkKind,
    may_be_simulated: bool,
) -> Option<(FaultKind, String)> {
    let all = claim.disturbances().iter();
    let disturbances = all.filter(|own| !(may_be_simulated && is_of_moves(&own.name)));
    let is_simulated =
        |kind| may_be_simulated && !matches!(simulated_fault_support(kind), Impossible(_));
    let kinds = claim.kinds().filter_map(|kind| match fault_support(kind, network) {
        Impossible(reason) if !is_simulated(kind) => Some((kind, reason.to_owned())),
        _ => None,
    });
    let reasons = disturbances.filter_map(impossible_disturbance);
    reasons.map(|reason| (FaultKind::Disturbances, reason)).chain(kinds).next()
}

/// Whether a disturbance belongs to the claim `moves`.
pub fn is_of_moves(name: &str) -> bool {
    matches!(HostFault::parse(name), Some(HostFault::NewAddress | HostFault::LookupsStale))
}

/// Why processes cannot have this disturbance; `None` if they can.
fn impossible_disturbance(own: &Disturbance) -> Option<String> {
    if own.name == REMOVE_MEMBER
        || own.name == LINK_RESETS
        || own.name == schism_core::fault::BAD_REPLIES
        || is_version_change(&own.name)
        || is_action_word(&own.name)
    {
        return None;
    }
    let allowed = match disturbances::arguments(&own.name) {
        Ok(allowed) => allowed,
        Err(reason) => return Some(reason),
    };
    let (first, last) = (own.arguments.start(), own.arguments.end());
    let is_allowed = [first, last].into_iter().all(|value| allowed.contains(value));
    if let Some(fault) = HostFault::parse(&own.name).filter(|_| *allowed.end() != 99) {
        let word = format!("{}:1..{}", own.name, allowed.end());
        let is_valid = is_allowed && own.is_lasting == fault.is_lasting();
        return (!is_valid).then(|| format!("expected `{word}`, or a smaller range"));
    }
    let example = format!("`disturb:{}:90..95:lasting`", own.name);
    (!is_allowed || !own.is_lasting).then(|| {
        format!("expected percentages from 1 to {} that last, as in {example}", allowed.end())
    })
}
