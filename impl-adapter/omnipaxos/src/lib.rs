//! A replicated map on the library omnipaxos, a consensus protocol other than Raft. Its nodes report
//! the facts of Paxos.

mod facts;
mod mutants;
mod rules;
mod server;
mod store;

use mutants::{Bug, MUTANTS};
use schism::availability::{Adversity, Availability, Guarantee};
use schism::check::Check;
use schism::metric::Bound;
use schism::{Metric, Nemesis, check};
use schism_core::built_in::MutantInfo;
use schism_core::fault::FaultKind;
use schism_properties::judge::Available;
use schism_search::any_node::AnyNode;
use server::{Server, TICK};

/// The check of the healthy cluster. The node type is erased here, so that this optimised crate compiles the
/// code for it.
pub fn healthy_check() -> Check<AnyNode> {
    cluster_check(None).erase()
}

/// The mutants, each with its check.
pub fn mutant_checks() -> Vec<(MutantInfo, Check<AnyNode>)> {
    let all = MUTANTS.iter();
    all.map(|mutant| (mutant.info, cluster_check(Some(*(mutant.hooks)())).erase())).collect()
}

/// The protocol assumes that links keep the order of messages, and these faults change it.
const REORDERING: [FaultKind; 4] =
    [FaultKind::Delays, FaultKind::Doubles, FaultKind::Overtaking, FaultKind::Congestion];

fn cluster_check(bug: Option<Bug>) -> Check<Server> {
    let claim = REORDERING.into_iter().fold(Nemesis::everything(), Nemesis::without);
    let available = Availability::majority_within(TICK * 20)
        .despite(Adversity::PartialCuts)
        .despite(Adversity::Returns)
        .with(Guarantee::EachNode);
    let check = check(move |io| Server::open(bug, io)).survives(claim).linearizable();
    let check =
        check.availability(available).property(Available::within(TICK * 2).scaled_with_latency());
    // The planted bugs are not in the library, and show what the facts alone can find.
    let gauges = rules::RULES.into_iter().filter(|_| bug.is_none());
    gauges.fold(check, |check, (name, _)| check.within(Metric::Gauge(name), Bound::Count(0)))
}
