//! A replicated map on the library omnipaxos, a consensus protocol other than Raft. Its nodes report
//! their role and no facts, so its mutants measure the search on a system that reveals little.

mod mutants;
mod server;
mod store;

use mutants::{Bug, MUTANTS};
use schism::check::Check;
use schism::{Nemesis, check};
use schism_core::built_in::MutantInfo;
use schism_core::fault::FaultKind;
use schism_search::any_node::AnyNode;
use server::Server;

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
    check(move |io| Server::open(bug, io)).survives(claim).linearizable().same_state(|view| *view)
}
