//! The topic log as a target of the `schism` command: the healthy cluster with its claim, mutants and
//! scenarios.

use crate::broker::{Broker, boot};
use crate::mutants;
use schism::check::Check;
use schism::{Io, Nemesis, check};
use schism_core::built_in::{MutantInfo, Scenario};
use schism_core::scenarios;
use schism_search::any_node::AnyNode;

/// The scenarios for `topic-log`.
pub const SCENARIOS: &[Scenario] = scenarios!("topic-log":
    "leader-isolation",
    "follower-isolation",
    "minority-partition",
    "leader-crash",
    "follower-crash",
    "cascading-failures",
    "stale-rejoin",
    "divergent-tail",
    "full-restart",
);

/// The check of the healthy cluster. The node type is erased here, so that this optimised crate compiles the
/// code for it.
pub fn healthy_check() -> Check<AnyNode> {
    topic_log_check(boot).erase()
}

/// The mutants, each with its check.
pub fn mutant_checks() -> Vec<(MutantInfo, Check<AnyNode>)> {
    let all = mutants::all().iter();
    all.map(|mutant| (mutant.info, topic_log_check(mutant.boot()).erase())).collect()
}

/// A check of a cluster with its full claim.
pub fn topic_log_check(
    boot: impl Fn(&mut Io<Broker>) -> Broker + Send + Sync + 'static,
) -> Check<Broker> {
    check(boot).survives(Nemesis::everything()).linearizable()
}
