//! Sabotage: the simulator breaks one of its own guarantees, for example that synced data survives
//! a power loss. A check of a real system must notice this for each guarantee that its claim relies
//! on.

use schism::check::{Check, Thoroughness};
use schism::sabotage::Sabotage;
use schism::sabotage::SabotageResult;
use schism::{Nemesis, Node, check};
use schism_raft::{Config, raft_rs};

fn sabotage_raft(claim: Nemesis) -> Vec<SabotageResult> {
    let check = check(raft_rs::boot(Config::default())).survives(claim);
    sabotage_results(check.linearizable().cases(1_000).named("raft-rs"))
}

fn sabotage_results<N: Node>(check: Check<N>) -> Vec<SabotageResult> {
    let mut check = check.seed(1);
    check.settings().save = None;
    check.settings().sabotage = Thoroughness::Full;
    check.try_run(&mut |_| {}).expect("it can be checked").tally.sabotage
}

#[test]
#[ignore = "needs some seconds"]
fn soak_each_broken_guarantee_is_noticed_and_doubled_messages_are_survived() {
    let all = sabotage_raft(Nemesis::everything());
    assert_eq!(all.len(), Sabotage::ALL.len());
    for one in all {
        assert_eq!(one.first_failing_case.is_some(), one.affects_claim, "{one}");
        assert_eq!(one.affects_claim, one.sabotage != Sabotage::EveryMessageTwice, "{one}");
    }
}

#[test]
#[ignore = "needs some seconds"]
fn soak_without_power_loss_a_claim_does_not_rely_on_syncs() {
    for one in sabotage_raft(Nemesis::everything().without(schism::fault::FaultKind::PowerLoss)) {
        let syncs = matches!(one.sabotage, Sabotage::NoSync | Sabotage::EarlyAnswers);
        assert!(!(syncs && one.affects_claim), "{one}");
        assert_eq!(one.first_failing_case.is_some(), one.affects_claim, "{one}");
    }
}

#[test]
fn disk_sabotage_does_not_apply_to_systems_without_files() {
    let group = check(schism_foca::member::boot(schism_foca::Config::default()))
        .survives(schism_foca::targets::group_claim());
    let all = sabotage_results(group.cases(200).named("foca"));
    let said: Vec<String> = all.iter().take(4).map(ToString::to_string).collect();
    let expected = [
        "sync does nothing: nothing to break, no node syncs",
        "answers before the sync: nothing to break, no node syncs",
        "old files after a restart: nothing to break, no node that went down had files",
        "one node forgets all: nothing to break, no node that went down had files",
    ];
    assert_eq!(said, expected);
    assert!(all.iter().skip(4).all(|one| !one.is_not_applicable()), "{all:?}");
}
