//! Tests against the Raft model: runs refine it, and paths through its transitions can be followed.

use super::*;
use crate::mutants;
use crate::targets::{MAX_SYNC_DELAY, with_apply_stalls};
use schism::check;
use schism::check::{Check, CheckReport, CheckVerdict, RunVerdict};
use schism::spec::map::Op;
use schism_properties::judge::refines::{Model, RefinementResult};
use schism_protocols::Raft;
use schism_protocols::raft::Bounds;
use schism_protocols::raft::coverage::Coverage;
use schism_search::counterexample::PathStats;

const SMALL: Bounds = Bounds { terms: 2, requests: 1, ..Coverage::BOUNDS };

/// Runs the paths within these bounds.
fn follow_paths<N: schism::Node<Spec = Map>>(
    check: Check<N>,
    bounds: Bounds,
    jobs: usize,
) -> CheckReport {
    let check = check.survives(crate::targets::raft_claim()).linearizable();
    let mut check = schism_protocols::follow_paths(check, bounds);
    let settings = check.settings();
    (settings.save, settings.effort.jobs) = (None, jobs);
    check.named("paths").try_run(&mut |_| {}).expect("it can be checked")
}

fn plain() -> Config {
    Config { pre_vote: false, check_quorum: false, ..Config::default() }
}

#[test]
fn raft_rs_follows_the_paths_of_the_model_on_any_number_of_threads() {
    let of = |jobs: usize| follow_paths(check(boot(plain())), SMALL, jobs);
    let (one, three) = (of(1), of(3));
    assert_eq!(
        (one.verdict, three.verdict),
        (CheckVerdict::Pass, CheckVerdict::Pass),
        "{}",
        one.report
    );
    let paths = |checked: &CheckReport| checked.tally.paths.as_deref().cloned().unwrap_or_default();
    assert_eq!(paths(&one), paths(&three));
    let PathStats {
        planned,
        followed,
        followed_exactly: exactly,
        steps,
        steps_taken,
        edges,
        edges_taken,
        ..
    } = paths(&one);
    assert_eq!((planned, followed, exactly), (200, 179, 136));
    assert_eq!((steps, steps_taken), (2_186, 2_115));
    assert_eq!((edges, edges_taken), (284, 222));
}

#[test]
fn with_pre_vote_some_paths_cannot_be_followed() {
    let checked = follow_paths(check(boot(Config::default())), SMALL, 0);
    assert_eq!(checked.verdict, CheckVerdict::Pass, "{}", checked.report);
    let paths = checked.tally.paths.expect("paths were followed");
    let why: Vec<(&str, usize)> = paths.stops.iter().map(|one| (one.reason, one.paths)).collect();
    let want = [
        ("a node does not become a candidate when its timer fires", 26),
        ("no such answer to a candidate is in transit", 13),
        ("a message is not handled", 11),
    ];
    assert_eq!((paths.followed, &why[..]), (150, &want[..]));
}

#[test]
#[ignore = "needs some seconds"]
fn soak_mistakes_are_found_on_paths_and_shrink_to_schedules_like_any_other() {
    for id in ["PM21", "SM17", "SM19"] {
        let mutant = mutants::find(id).expect("it is listed");
        let check = check(mutant.boot(Config::default()));
        let checked = follow_paths(check.clone(), SMALL, 0);
        assert_eq!(checked.verdict, CheckVerdict::Fail, "{id}");
        assert!(checked.report.contains("no step of Raft"), "{id}: {}", checked.report);
        let found = checked.counterexample.expect("it is shrunk");
        assert!(found.steps < found.original_steps, "{id}");
        let schedule: schism::Schedule<Op> = found.schedule.parse().expect("it can be read");
        let cases = check.survives(crate::targets::raft_claim()).linearizable().refines(Raft);
        let cases = cases.into_cases().expect("it can be checked");
        let RunVerdict::Broken(violation) = cases.judge(&schedule) else { panic!("{id} holds") };
        assert_eq!(Some(violation.failure.property), checked.property, "{id}");
    }
}

/// Asserts that the model follows random runs to their end.
fn check_refinement(config: Config, claim: &Nemesis, nodes: u32) {
    for seed in 0..schism_test_scale::cases(100) {
        let schedule =
            generate::<Map>(&Shape { nodes, claim: claim.clone(), ..shape() }, Seed(seed));
        let detail = Recording { detailed_facts: true, ..Recording::default() };
        let trace: Run = execute(&schedule, &boot(config), detail);
        match Raft.check_facts(nodes, &trace.facts) {
            RefinementResult::Conforms => {}
            RefinementResult::Unknown(reason) => panic!("seed {seed}, {config:?}: {reason}"),
            RefinementResult::Diverges(departure) => {
                panic!("seed {seed}, {config:?}: {departure:#?}\n{schedule}")
            }
        }
    }
}

fn compacts() -> Config {
    Config { snapshot_every: Some(8), ..Config::default() }
}

#[test]
fn the_raft_model_accepts_runs_of_raft_rs() {
    let plain = Config { pre_vote: false, check_quorum: false, ..Config::default() };
    for config in [Config::default(), compacts(), plain] {
        check_refinement(config, &crate::targets::raft_claim(), 3);
    }
}

#[test]
fn the_raft_model_accepts_raft_rs_with_low_limits_and_async_storage() {
    let claim = with_apply_stalls(crate::targets::raft_claim());
    let later = Config { max_sync_delay: Some(MAX_SYNC_DELAY), ..compacts() };
    for config in [later, Config { low_limits: true, ..Config::default() }] {
        check_refinement(config, &claim, 3);
    }
}

#[test]
fn the_raft_model_accepts_raft_rs_during_membership_changes() {
    let claim = crate::raft_rs::membership::with_admin_requests(Nemesis::everything(), 5);
    for voters in [1, 3] {
        let config = Config { initial_voters: Some(voters), ..compacts() };
        check_refinement(config, &claim, 5);
    }
}

#[test]
fn without_recorded_messages_the_result_is_unknown() {
    let trace = run("nodes 3");
    let RefinementResult::Unknown(why) = Raft.check_facts(3, &trace.facts) else {
        panic!("it was judged")
    };
    assert_eq!(why, "no node reports its messages, so nothing is compared with raft");
}
