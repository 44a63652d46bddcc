//! The `schism` command: its targets, such as raft-rs and foca, and the commands that run on real sockets.

mod database_client;
pub mod live_commands;
pub mod live_scenarios;
mod maelstrom;
pub mod systems;

use schism::Check;
use schism_commands::{Cli, cli};
use schism_core::built_in::{MutantInfo, Scenario};
use schism_search::any_node::AnyNode;

/// A target that needs the feature of the same name, and the codes and names of its mutants.
#[cfg(any(test, not(all(feature = "topic-log", feature = "omnipaxos"))))]
type OptionalTarget = (&'static str, &'static str);

#[cfg(any(test, not(feature = "topic-log")))]
const TOPIC_LOG: OptionalTarget = (
    "topic-log",
    "PM27 unclean-election PM28 truncated-to-watermark PM29 acked-by-leader-alone \
     PM30 last-replica-trusted SM22 acked-one-early",
);

#[cfg(any(test, not(feature = "omnipaxos")))]
const OMNIPAXOS: OptionalTarget = (
    "omnipaxos",
    "OM01 promise-not-synced OM02 round-forgotten OM03 batch-not-atomic OM04 cache-trusted \
     OM05 tail-kept OM06 undecided-dropped",
);

#[cfg(not(all(feature = "topic-log", feature = "omnipaxos")))]
fn register_missing(cli: Cli, (target, mutants): OptionalTarget) -> Cli {
    let advice = format!("build it with --features schism-cli/{target}");
    let mutants = mutants.split(' ').map(|mutant| format!("mutant:{mutant}"));
    mutants.fold(cli.missing(target, &advice), |cli, name| cli.missing(&name, &advice))
}

#[cfg(feature = "topic-log")]
fn register_topic_log(cli: Cli) -> Cli {
    use schism_topic_log::targets::{SCENARIOS, healthy_check, mutant_checks};
    let about = "topics on 3 nodes with in-sync replicas, as in Kafka, with rivven-cluster 0.0.22";
    let cli = register_mutants(cli.check("topic-log", about, healthy_check()), mutant_checks());
    SCENARIOS.iter().fold(cli, register_scenario)
}

#[cfg(feature = "omnipaxos")]
fn register_omnipaxos(cli: Cli) -> Cli {
    use schism_omnipaxos::{healthy_check, mutant_checks};
    let about = "omnipaxos 0.2.4, a Paxos library: a replicated map on 3 nodes";
    register_mutants(cli.check("omnipaxos", about, healthy_check()), mutant_checks())
}

fn register_mutants(cli: Cli, mutants: Vec<(MutantInfo, Check<AnyNode>)>) -> Cli {
    mutants.into_iter().fold(cli, |cli, (info, check)| {
        let check = check.nodes(info.nodes);
        cli.mutant(info.name, info.description, info.caught_by, info.known_steps, check)
            .with_file(info.known_schedule)
            .alias(&format!("mutant:{}", info.id), &format!("mutant:{}", info.name))
    })
}

fn register_scenario(cli: Cli, scenario: &Scenario) -> Cli {
    cli.scenario(scenario.target, scenario.name, scenario.text)
}

/// The command with all of its targets, mutants and scenarios, but without the commands for real
/// sockets.
pub fn targets() -> Cli {
    let cli = schism_raft::targets::targets().into_iter().fold(cli(), |cli, target| {
        let cli = cli.check(target.name, target.description, target.check);
        target.models.into_iter().fold(cli, Cli::modelled)
    });
    let cli = register_mutants(cli, schism_raft::targets::mutant_checks());
    let groups = schism_foca::targets::targets().into_iter();
    let cli = groups.fold(cli, |cli, (name, about, check)| cli.check(name, about, check));
    let cli = database_client::register(cli);
    let cli = register_mutants(cli, schism_foca::targets::mutant_checks());
    #[cfg(feature = "topic-log")]
    let cli = register_topic_log(cli);
    #[cfg(not(feature = "topic-log"))]
    let cli = register_missing(cli, TOPIC_LOG);
    #[cfg(feature = "omnipaxos")]
    let cli = register_omnipaxos(cli);
    #[cfg(not(feature = "omnipaxos"))]
    let cli = register_missing(cli, OMNIPAXOS);
    let cli = scenarios().chain(experiments()).fold(cli, register_scenario);
    cli.demo("raft-rs", "leader-local-read").canary("follower-local-read")
}

/// The whole `schism` command.
pub fn command() -> Cli {
    let cli = systems::register(live_commands::register(live_scenarios::register(targets())));
    let cli = cli.version(env!("FULL_VERSION"));
    let declared = schism_programs::declared_faults().into_iter();
    declared.fold(cli, |cli, (name, faults)| cli.declare_faults(name, faults))
}

/// All scenarios, grouped by target.
pub fn scenarios() -> impl Iterator<Item = &'static Scenario> {
    schism_raft::targets::SCENARIOS.iter().chain(schism_foca::targets::SCENARIOS)
}

/// All experiments: scenarios that take minutes of virtual time.
pub fn experiments() -> impl Iterator<Item = &'static Scenario> {
    schism_raft::targets::EXPERIMENTS.iter()
}

/// The scenario with this name for this target.
#[must_use]
pub fn find_scenario(target: &str, name: &str) -> Option<&'static Scenario> {
    scenarios().find(|scenario| scenario.target == target && scenario.name == name)
}

/// The descriptions of all mutants: first those of raft-rs, then those of foca.
pub fn mutants() -> impl Iterator<Item = &'static MutantInfo> {
    let raft = schism_raft::mutants::all().iter().map(|mutant| &mutant.info);
    raft.chain(schism_foca::mutants::all().iter().map(|mutant| &mutant.info))
}

#[cfg(test)]
mod tests {
    use super::mutants;

    #[test]
    fn names_and_ids_of_mutants_are_unique() {
        let mut names: Vec<&str> = mutants().flat_map(|info| [info.id, info.name]).collect();
        names.sort_unstable();
        assert!(names.windows(2).all(|pair| pair[0] != pair[1]), "{names:?}");
    }

    #[test]
    fn a_target_that_needs_a_feature_exists_or_names_it() {
        let cli = super::targets();
        let features = [cfg!(feature = "topic-log"), cfg!(feature = "omnipaxos")];
        for ((target, mutants), exists) in
            [super::TOPIC_LOG, super::OMNIPAXOS].into_iter().zip(features)
        {
            let mutants = mutants.split(' ').map(|mutant| format!("mutant:{mutant}"));
            let scenario = (!exists).then(|| format!("scenario:{target}/leader-crash"));
            for name in mutants.chain([target.to_owned()]).chain(scenario) {
                let (mut out, mut err) = (Vec::new(), Vec::new());
                let code = cli.main_with(&["schism", "list", &name], &mut out, &mut err);
                let err = String::from_utf8_lossy(&err);
                let names_it =
                    err.contains(&format!("build it with --features schism-cli/{target}"));
                assert_eq!(
                    (code, names_it),
                    (if exists { 0 } else { 2 }, !exists),
                    "{name}: {err}"
                );
            }
        }
    }
}
