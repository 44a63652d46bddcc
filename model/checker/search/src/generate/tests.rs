//! Tests of the schedule generator: determinism, long schedules, and the claimed kinds of fault.

use super::*;
use schism_core::fault::Fault;
use schism_core::schedule::{Anchor, When};
use schism_history::spec::map::Map;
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
fn only_a_long_shape_lets_schedules_have_more_operations() {
    let shape = Shape { operations: 40..=40, claim: Nemesis::everything(), ..Shape::DEFAULT };
    let exact = Shape { long: false, ..shape.clone() };
    let count = |shape: &Shape, seed| {
        let steps = generate::<Map>(shape, Seed(seed)).steps.into_iter();
        steps.filter(|step| matches!(step.action, Action::Request { .. })).count()
    };
    assert!((0..400).all(|seed| count(&exact, seed) == 40));
    let counts: Vec<usize> = (0..800).map(|seed| count(&shape, seed)).collect();
    assert!(counts.iter().all(|count| [40, 120].contains(count)));
    let long = counts.iter().filter(|count| **count == 120).count();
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
    let shape = Shape { claim: Nemesis::new().clocks(), faults: 4..=8, ..Shape::DEFAULT };
    let exact = Shape { long: false, ..shape.clone() };
    let count = |shape: &Shape, seed| generate::<Map>(shape, Seed(seed)).fault_count();
    assert!((0..400).any(|seed| count(&shape, seed) > 8));
    for seed in 0..400 {
        let steps = generate::<Map>(&exact, Seed(seed)).steps.into_iter();
        let faults =
            steps.filter(|it| matches!(&it.action, Action::Fault(it) if it.kind().is_some()));
        let times: BTreeSet<_> = faults.map(|step| step.when.absolute_time()).collect();
        assert!(count(&exact, seed) >= 4 && times.len() <= 8, "{seed}");
    }
    let none = Shape { faults: 0..=0, claim: Nemesis::everything(), ..shape };
    assert!((0..400).all(|seed| count(&none, seed) == 0));
}

#[test]
fn steps_wait_for_elections_only_if_the_nodes_have_a_leader() {
    let timeouts = Timeouts { failover: Some(Duration::from_millis(200)), ..Timeouts::default() };
    let operations = OperationSet::of::<Map>();
    let source = CaseSource::of_spec::<Map>(&operations);
    let count = |roles| {
        let shape = Shape { claim: Nemesis::new().crashes().partitions(), roles, ..Shape::DEFAULT };
        let cases = (0..200).map(|seed| {
            generate_case(&source, &shape, &timeouts, (Seed(seed), Stage::Early)).schedule
        });
        let steps = cases.flat_map(|case| case.steps);
        steps.filter(|step| matches!(step.when, When::On(Anchor::Elected(_), _))).count()
    };
    assert!(count(vec!["leader"]) > 200);
    assert_eq!(count(Vec::new()), 0);
}

#[test]
fn the_requests_of_a_measured_case_do_not_depend_on_its_faults() {
    let operations = OperationSet::of::<Map>();
    let source = CaseSource { is_measured: true, ..CaseSource::of_spec::<Map>(&operations) };
    let case = |claim, seed| {
        let shape = Shape { claim, roles: vec!["leader"], ..Shape::DEFAULT };
        generate_case(&source, &shape, &Timeouts::default(), (Seed(seed), Stage::Early)).schedule
    };
    let mut faults = 0;
    for seed in 0..100 {
        let mut stormy = case(Nemesis::everything(), seed);
        faults += stormy.fault_count();
        stormy.steps.retain(|step| matches!(step.action, Action::Request { .. }));
        assert_eq!(stormy.steps, case(Nemesis::new(), seed).steps);
    }
    assert!(faults > 200, "{faults}");
}

#[test]
fn requests_of_an_administrator_follow_one_another() {
    let requests = ["add", "remove", "promote", "demote"];
    let claim = requests.iter().fold(Nemesis::new(), |claim, name| claim.disturbance(name, 1..=3));
    let shape = Shape { claim, ..Shape::DEFAULT };
    let is_soon = |step: &Step<_>| {
        matches!(step.action, Action::Fault(Fault::Disturb { .. }))
            && matches!(step.when, When::After(wait) if wait <= Duration::from_millis(20))
    };
    let is_dense = |seed: &u64| {
        generate::<Map>(&shape, Seed(*seed)).steps.windows(10).any(|ten| ten.iter().all(is_soon))
    };
    assert!((0..200).filter(is_dense).count() > 100);
}

#[test]
fn schedules_keep_to_the_claim_and_can_be_saved() {
    let claims = [Nemesis::new().crashes(), Nemesis::new().partitions(), Nemesis::everything()];
    for (seed, claim) in (0..90).map(Seed).zip(claims.iter().cycle()) {
        let roles = if seed.0 % 2 == 0 { vec!["leader"] } else { Vec::new() };
        let shape =
            Shape { claim: claim.clone(), roles, nodes_min: Some(1), nodes: 7, ..Shape::DEFAULT };
        let schedule = generate::<Map>(&shape, seed);
        for step in &schedule.steps {
            if let Action::Fault(fault) = &step.action {
                assert!(fault.kind().is_none_or(|kind| claim.includes(kind)), "{fault}");
            }
        }
        assert_eq!(schedule.to_string().parse(), Ok(schedule));
    }
}

#[test]
fn cases_delete_values_that_they_have_written() {
    use schism_history::spec::kv_delete::{Delete, Put, PutGetDelete};
    let deletes_value = |seed| {
        let mut keys = Vec::new();
        let steps = generate::<PutGetDelete>(&Shape::default(), Seed(seed)).steps;
        steps.into_iter().any(|step| match step.action {
            Action::Request { op: Put(key, _), .. } => {
                keys.push(key);
                false
            }
            Action::Request { op: Delete(key), .. } => keys.contains(&key),
            _ => false,
        })
    };
    let count = (0..100).filter(|seed| deletes_value(*seed)).count();
    assert!(count >= 50, "{count}");
}
