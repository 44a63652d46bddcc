//! A replicated map on the library omnipaxos, a consensus protocol other than Raft. Its nodes report
//! their role and no facts, so its mutants measure the search on a system that reveals little.

mod mutants;
mod server;
mod store;

use mutants::{Bug, MUTANTS};
use schism::check::Check;
use schism::{Nemesis, check};
use schism_commands::Cli;
use schism_commands::mutant::register_mutant;
use schism_core::fault::FaultKind;
use server::Server;

/// Adds the correct cluster and its mutants to a command line.
pub fn register(cli: Cli) -> Cli {
    let about = "omnipaxos 0.2.4, a Paxos library: a replicated map on 3 nodes";
    let cli = cli.check("omnipaxos", about, cluster_check(None));
    MUTANTS.iter().fold(cli, |cli, mutant| {
        register_mutant(cli, mutant.info, cluster_check(Some(*(mutant.hooks)())))
    })
}

/// The protocol assumes that links keep the order of messages, and these faults change it.
const REORDERING: [FaultKind; 4] =
    [FaultKind::Delays, FaultKind::Doubles, FaultKind::Overtaking, FaultKind::Congestion];

fn cluster_check(bug: Option<Bug>) -> Check<Server> {
    let claim = REORDERING.into_iter().fold(Nemesis::everything(), Nemesis::without);
    check(move |io| Server::open(bug, io)).survives(claim).linearizable().same_state(|view| *view)
}
