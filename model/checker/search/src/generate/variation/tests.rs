//! Tests which steps and expectations the variations of a scenario keep.

use super::*;
use schism_history::spec::kv::Op;

const FIVE: &str = "nodes 5  quiet  linger 2s  survives partitions
    @0ms  load c0 -> n1 every 100ms for 20s
    @5s   partition n1 n2 n3 | n4 n5
    @5s   expect n4 n5 follow nobody within 2s
    @6s   expect n4 n5 take no writes for 4s
    @10s  heal";

fn family(many: u64) -> Vec<Schedule<Op>> {
    let origin: Schedule<Op> = FIVE.parse().expect("the test's own schedule can be read");
    let shape = Shape { nodes: 5, claim: Nemesis::everything(), ..Shape::DEFAULT };
    (0..many).map(|seed| vary(&origin, &shape, Seed(seed))).collect()
}

fn has(schedule: &Schedule<Op>, words: &str) -> bool {
    schedule.to_string().contains(words)
}

#[test]
fn variations_are_deterministic_and_parse_back() {
    for (one, same) in family(300).iter().zip(family(300)) {
        assert_eq!(*one, same);
        assert_eq!(one.to_string().parse(), Ok(same), "{one}");
    }
}

#[test]
fn progress_is_expected_only_without_additional_faults() {
    let all = family(600);
    let as_written = |one: &&Schedule<Op>| one.noise.is_none() && one.steps.len() == 5;
    let whole = all.iter().filter(as_written).filter(|one| has(one, "follow nobody")).count();
    assert!((240..360).contains(&whole), "{whole}");
    for one in &all {
        assert!(has(one, "take no writes"), "{one}");
        if has(one, "follow nobody") {
            assert!(as_written(&one), "{one}");
        }
    }
}

#[test]
fn steps_keep_their_order_and_minimum_distance() {
    for one in family(600) {
        let at = |words: &str| {
            let step = one.steps.iter().find(|step| step.action.to_string().contains(words));
            step.and_then(|step| step.when.absolute_time()).expect("it is there")
        };
        let heals = at("heal");
        assert!(at("partition") < at("take no writes"));
        assert!(heals.since(at("take no writes")) >= Duration::from_secs(4), "{one}");
        let Action::Load(Load { lasts, .. }) = &one.steps[0].action else { panic!("{one}") };
        assert!(Time::ZERO + *lasts >= heals + Duration::from_secs(10), "{one}");
    }
}

#[test]
fn all_steps_use_the_same_permutation_of_nodes() {
    for one in family(200) {
        let named = |words: &str| {
            let step = one.steps.iter().find(|step| step.action.to_string().contains(words));
            step.map(|step| step.action.targets().into_iter().cloned().collect::<Vec<_>>())
        };
        let groups = named("partition").expect("it is there");
        assert_eq!(named("take no writes"), Some(groups[3..].to_vec()), "{one}");
    }
}
