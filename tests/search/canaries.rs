//! Tests that the properties listed for each Raft mutant find it, in its known schedule and in a
//! search, and that the search shrinks the failure to a few steps. The healthy cluster must pass
//! the known schedules and many generated ones.

use schism::check::{Check, CheckReport, CheckVerdict, ReplayResult};
use schism::verdict::Failure;
use schism::{Nemesis, check};
use schism_protocols::Raft;
use schism_raft::mutants::{Mutant, all};
use schism_raft::raft_rs::Server;
use schism_raft::targets;
use schism_raft::{Config, raft_rs};

/// Adds the properties that every raft-rs cluster is checked for, healthy or mutated.
fn with_properties<N: schism::Node>(check: Check<N>, claim: Nemesis) -> Check<N> {
    let mut check =
        check.survives(claim).linearizable().available(targets::WRITE_TIME_LIMIT).seed(1);
    check.settings().save = None;
    check
}

fn healthy_check() -> Check<raft_rs::Server> {
    with_properties(check(raft_rs::boot(Config::default())), Nemesis::everything()).named("raft-rs")
}

fn mutant_check(mutant: &'static Mutant) -> Check<Server> {
    let check = with_properties(check(mutant.boot(Config::default())), mutant.claim());
    let check = if mutant.needs_raft_model() { check.refines(Raft) } else { check };
    check.nodes(mutant.info.nodes).named(mutant.info.id)
}

fn replay<N: schism::Node>(mut check: Check<N>, schedule: &str) -> CheckReport {
    check.settings().replay = Some(schedule.to_owned());
    check.try_run(&mut |_| {}).expect("it can be read")
}

fn run<N: schism::Node>(check: Check<N>) -> CheckReport {
    check.try_run(&mut |_| {}).expect("it can be checked")
}

fn assert_caught(mutant: &Mutant, checked: &CheckReport) {
    assert_eq!(checked.verdict, CheckVerdict::Fail, "{}:\n{}", mutant.info.id, checked.report);
    let failure = Failure {
        property: checked.property.clone().unwrap_or_default(),
        clause: checked.clause.clone().unwrap_or_default(),
    };
    let named = mutant.info.is_revealed_by(&failure);
    assert!(named, "{} is caught by {failure}:\n{}", mutant.info.id, checked.report);
}

#[test]
#[ignore = "needs some seconds"]
fn each_known_schedule_fails_on_its_mutant_and_passes_on_the_healthy_cluster() {
    for mutant in all() {
        assert_caught(mutant, &replay(mutant_check(mutant), mutant.info.known_schedule));
        let claimed =
            with_properties(check(raft_rs::boot(mutant.correct_config())), mutant.claim());
        let claimed = if mutant.needs_raft_model() { claimed.refines(Raft) } else { claimed };
        let checked = replay(claimed.nodes(mutant.info.nodes), mutant.info.known_schedule);
        assert_eq!(checked.verdict, CheckVerdict::Pass, "{}:\n{}", mutant.info.id, checked.report);
    }
}

/// For each mutant, the number of steps to which most searches shrink its counterexample.
const MAX_STEPS: [(&str, usize); 43] = [
    ("PM01", 2),
    ("PM02", 2),
    ("PM03", 2),
    ("PM04", 3),
    ("PM05", 2),
    ("PM06", 2),
    ("PM07", 2),
    ("PM08", 3),
    ("PM09", 4),
    ("PM10", 3),
    ("PM11", 4),
    ("PM12", 2),
    ("PM13", 1),
    ("PM14", 2),
    ("PM15", 2),
    ("PM16", 2),
    ("PM17", 2),
    ("PM18", 2),
    ("PM19", 2),
    ("PM20", 1),
    ("PM21", 2),
    ("PM22", 4),
    ("SM01", 4),
    ("SM02", 3),
    ("SM03", 1),
    ("SM04", 4),
    ("SM05", 1),
    ("SM06", 3),
    ("SM07", 2),
    ("SM08", 4),
    ("SM09", 3),
    ("SM10", 0),
    ("SM11", 1),
    ("SM12", 3),
    ("SM13", 4),
    ("SM14", 3),
    ("SM15", 4),
    ("SM16", 5),
    ("SM17", 1),
    ("SM18", 4),
    ("SM19", 3),
    ("SM20", 7),
    ("SM21", 6),
];

#[test]
fn a_hunt_finds_each_mutant_and_shrinks_it_to_few_steps() {
    assert!(all().iter().map(|mutant| mutant.info.id).eq(MAX_STEPS.map(|(id, ..)| id)));
    // All of them take minutes.
    let step = schism_test_scale::by_scale(22, 8, 1);
    for (mutant, (id, most)) in all().iter().zip(MAX_STEPS).step_by(step) {
        schism_test_scale::assert_detection_rate(id, 3, 5, |seed| {
            let checked = run(mutant_check(mutant).seed(seed).cases(30_000));
            assert_caught(mutant, &checked);
            checked.counterexample.is_some_and(|found| found.steps <= most)
        });
    }
}

#[test]
fn committed_regressions_fail_with_their_bugs_and_pass_without_them() {
    let mut files = crate::tidy::files(".schedule");
    files.retain(|file| file.starts_with("proptest-regressions/mutant-"));
    assert!(files.len() >= 5, "{files:?}");
    for file in files {
        let saved = schism_search::saved_failure::read(file.as_ref()).expect("it is valid");
        let name = saved.target.as_deref().and_then(|target| target.strip_prefix("mutant:"));
        let mutant = name.and_then(schism_raft::mutants::find).expect(&file);
        let (result, _) = targets::mutant_check(mutant, Config::default()).subject.replay(&saved);
        assert!(matches!(result, ReplayResult::SameFailure(_)), "{file}: {result:?}");
        let (result, _) = targets::raft_check(mutant.correct_config()).subject.replay(&saved);
        assert!(matches!(result, ReplayResult::Passes { .. }), "{file}: {result:?}");
    }
}

#[test]
fn the_unmodified_cluster_passes_all_schedules() {
    let cases = schism_test_scale::by_scale(100, 500, 100_000);
    let checked = run(healthy_check().survives(targets::raft_claim()).cases(cases));
    assert_eq!(checked.verdict, CheckVerdict::Pass, "{}", checked.report);
    assert_eq!((checked.tally.cases, checked.tally.unknown), (cases, 0));
    for kind in targets::raft_claim().kinds() {
        assert!(
            checked.tally.injected.faults[kind as usize] > 0,
            "{} never took effect",
            kind.word()
        );
    }
}
