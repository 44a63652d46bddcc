//! Tests of the schedule generator: determinism, long schedules, and the claimed kinds of fault.

use super::*;
use crate::fault::Fault;
use crate::schedule::Anchor;
use crate::spec::map::Map;
use std::collections::BTreeSet;
use std::time::Duration;

#[test]
fn a_schedule_is_a_function_of_shape_and_seed() {
    let shape = Shape { claim: Nemesis::everything(), ..Shape::DEFAULT };
    for seed in 0..200 {
        let schedule = generate::<Map>(&shape, Seed(seed));
        assert_eq!(schedule, generate::<Map>(&shape, Seed(seed)));
        assert!(schedule.steps.iter().filter_map(|step| step.when.absolute_time()).is_sorted());
    }
}

#[test]
fn one_schedule_in_eight_is_long_and_the_others_are_unchanged() {
    let shape = Shape { operations: 40..=40, ..Shape::DEFAULT };
    let short = Shape { long: false, ..shape.clone() };
    let mut long = 0;
    for seed in (0..800).map(Seed) {
        let schedule = generate::<Map>(&shape, seed);
        match schedule.steps.len() - schedule.fault_count() {
            40 => assert_eq!(schedule, generate::<Map>(&short, seed)),
            120 => long += 1,
            other => panic!("{other} operations"),
        }
    }
    assert!((70..130).contains(&long), "{long} of 800");
}

#[test]
fn every_claimed_kind_is_generated_and_no_other() {
    let mut claim = Nemesis::new();
    for kind in FaultKind::ALL {
        claim = match kind {
            FaultKind::Disturbances => claim.disturbance("spike storm", 1..=9),
            _ => claim.with(kind),
        };
        let shape = Shape { claim: claim.clone(), ..Shape::DEFAULT };
        let mut seen = Nemesis::new();
        for seed in 0..400 {
            for step in generate::<Map>(&shape, Seed(seed)).steps {
                if let Action::Fault(fault) = step.action
                    && let Some(kind) = fault.kind()
                {
                    seen = seen.with(kind);
                }
            }
        }
        let (seen, claimed): (Vec<_>, Vec<_>) = (seen.kinds().collect(), claim.kinds().collect());
        assert_eq!(seen, claimed);
    }
}

#[test]
fn a_range_of_sizes_gives_clusters_of_each_size() {
    let shape = Shape { nodes_min: Some(3), nodes: 5, ..Shape::DEFAULT };
    let sizes = (0..60).map(|seed| generate::<Map>(&shape, Seed(seed)).nodes);
    assert_eq!(sizes.collect::<BTreeSet<_>>(), [3, 4, 5].into());
}

#[test]
fn the_number_of_faults_varies_unless_the_shape_is_exact() {
    let claim = Nemesis::new().loss();
    let shape = Shape { claim, faults: 4..=8, ..Shape::DEFAULT };
    let exact = Shape { long: false, ..shape.clone() };
    let count = |shape: &Shape, seed| generate::<Map>(shape, Seed(seed)).fault_count();
    let mut counts: Vec<usize> = (0..400).map(|seed| count(&shape, seed)).collect();
    counts.sort_unstable();
    assert_eq!((counts[0], counts[80], counts[200] > 8, counts[399]), (4, 4, true, 96));
    assert!((0..400).all(|seed| (4..=8).contains(&count(&exact, seed))));
}

#[test]
fn leader_churn_keeps_the_limits_of_the_shape_and_needs_faults_that_end_a_leadership() {
    let claim = Nemesis::new().crashes().partitions();
    let shape = Shape { claim, roles: vec!["leader"], long: false, ..Shape::DEFAULT };
    let (mut read_back, mut after_election) = (0, 0);
    for seed in (0..400).map(Seed) {
        let steps = leader_churn::generate_steps(
            &super::OperationSet::of::<Map>(),
            &shape,
            1,
            &mut seed.draws(),
        );
        let steps = steps.expect("the claim has suitable kinds of fault");
        let is_request = |step: &&Step<_>| matches!(step.action, Action::Request { .. });
        assert!((25..=50).contains(&steps.iter().filter(is_request).count()), "{seed}");
        for step in steps {
            match step.when {
                When::On(Anchor::Answered(_), _) => read_back += 1,
                When::On(Anchor::Elected(_), _) => after_election += 1,
                _ => {}
            }
        }
    }
    assert!(read_back > 400 && after_election > 400, "{read_back} and {after_election}");
    let none = Shape { claim: Nemesis::new().loss(), ..shape };
    assert_eq!(
        leader_churn::generate_steps(
            &super::OperationSet::of::<Map>(),
            &none,
            1,
            &mut Seed(1).draws()
        ),
        None
    );
}

#[test]
fn requests_of_an_administrator_follow_one_another_and_some_kinds_are_left_out() {
    let requests = ["add", "remove", "promote", "demote"];
    let claim = requests.iter().fold(Nemesis::new(), |claim, name| claim.disturbance(name, 1..=3));
    let shape = Shape { claim, ..Shape::DEFAULT };
    let (mut dense, mut partial) = (0, 0);
    for seed in (0..200).map(Seed) {
        let mut times = Vec::new();
        let mut seen = BTreeSet::new();
        for Step { when, action } in generate::<Map>(&shape, seed).steps {
            if let Action::Fault(Fault::Disturb { name, .. }) = action {
                times.extend(when.absolute_time());
                seen.insert(name);
            }
        }
        let is_soon = |ten: &[Time]| ten[9].since(ten[0]) <= Duration::from_millis(72);
        dense += usize::from(times.windows(10).any(is_soon));
        partial += usize::from(times.len() > 40 && seen.len() < requests.len());
    }
    assert!(dense > 150 && partial > 60, "{dense} and {partial}");
}

#[test]
fn some_faults_bring_another_one_with_them() {
    // Number of schedules with several kinds of fault, though each was to have one fault.
    let count = |claim: Nemesis| {
        let shape = Shape { claim, faults: 1..=1, long: false, ..Shape::DEFAULT };
        let has_several = |seed: &u64| {
            let steps = generate::<Map>(&shape, Seed(*seed)).steps.into_iter();
            let kinds = steps.filter_map(|step| match step.action {
                Action::Fault(fault) => fault.kind(),
                _ => None,
            });
            kinds.collect::<BTreeSet<FaultKind>>().len() > 1
        };
        (0..400).filter(has_several).count()
    };
    let clock_jumps = count(Nemesis::new().crashes().hurry());
    let requests = Nemesis::new().disturbance("add", 1..=3).disturbance("remove", 1..=3);
    let torn_writes = count(requests.power_loss());
    assert!(clock_jumps > 4 && torn_writes > 40, "{clock_jumps} and {torn_writes}");
    assert_eq!(count(Nemesis::new().loss().delays()), 0);
}

#[test]
fn rounds_keep_to_the_claim_and_can_be_saved() {
    let claims = [Nemesis::new().crashes(), Nemesis::new().partitions(), Nemesis::everything()];
    for (seed, claim) in (0..90).map(Seed).zip(claims.iter().cycle()) {
        let roles = if seed.0 % 2 == 0 { vec!["leader"] } else { Vec::new() };
        let shape =
            Shape { claim: claim.clone(), roles, nodes_min: Some(1), nodes: 7, ..Shape::DEFAULT };
        let schedule = rounds::generate(&OperationSet::of::<Map>(), &shape, Duration::ZERO, seed);
        assert!(schedule.fault_count() > 0, "{schedule}");
        for step in &schedule.steps {
            if let Action::Fault(fault) = &step.action {
                assert!(fault.kind().is_none_or(|kind| claim.includes(kind)), "{fault}");
            }
        }
        assert_eq!(schedule.to_string().parse(), Ok(schedule));
    }
}
