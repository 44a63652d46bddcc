//! Tests which changes the neighbours of a schedule have.

use super::*;
use schism_history::spec::kv::Op;
use std::collections::BTreeSet;

fn neighbourhood(text: &str) -> Neighbourhood<Op> {
    let centre = text.parse().expect("the test's own schedule can be read");
    Neighbourhood { centre, roles: vec!["leader"] }
}

const FOUR: &str = "nodes 3  quiet  survives crashes partitions loss
    @10ms c0 -> n1 put k1 7
    @acked 1 +5ms isolate n1
    @elected n2 crash n3
    @answered 1 c1 -> leader get k1";

/// The first 2,000 neighbours, without duplicates.
fn first_neighbours(text: &str) -> BTreeSet<String> {
    let near = neighbourhood(text);
    (0..2_000).map(|n| near.with_changed_steps(n, Seed(7)).to_string()).collect()
}

#[test]
fn neighbours_are_deterministic_and_parse_back() {
    let near = neighbourhood(FOUR);
    for number in 0..500 {
        let one = near.with_changed_steps(number, Seed(7));
        assert_eq!(one, near.with_changed_steps(number, Seed(7)));
        assert_eq!(one.to_string().parse(), Ok(one.clone()), "{one}");
    }
}

#[test]
fn each_step_is_moved_removed_repeated_and_retargeted() {
    let all = first_neighbours(FOUR);
    assert!(all.len() > 1_300, "of 2,000 only {} differ", all.len());
    let near = |words: &str| all.iter().any(|text| text.contains(words));
    for words in ["put k1 7", "isolate n1", "crash n3", "get k1"] {
        assert!(all.iter().any(|text| !text.contains(words)), "{words} is never dropped");
        assert!(all.iter().any(|text| text.matches(words).count() > 1), "{words}: not twice");
    }
    for words in ["-> n3  put k1 7", "isolate leader", "crash n1", "-> n1  get k1", "noise"] {
        assert!(near(words), "{words} is nowhere");
    }
    assert!(near("@elected n3 ") && near("c2 -> n1  put k1 7"));
}

#[test]
fn repeating_a_step_renumbers_references_to_later_steps() {
    let mut near = neighbourhood("nodes 1\n@1ms heal\n@2ms c0 -> n1 get k1\n@acked 2 heal");
    repeat_step(&mut near.centre, 0, &mut Seed(1).draws());
    let whens: Vec<When> = near.centre.steps.iter().map(|step| step.when).collect();
    assert_eq!(whens[3], When::On(Anchor::Acked(2), Duration::ZERO));
}

#[test]
fn a_schedule_without_steps_gets_only_another_seed() {
    let near = neighbourhood("nodes 3  quiet");
    let one = near.with_changed_steps(3, Seed(1));
    assert!(one.steps.is_empty() && one.seed != near.centre.seed, "{one}");
}

#[test]
fn most_neighbours_have_a_new_seed_and_some_have_other_nodes_times_and_locks() {
    let text = "nodes 3  seed 0x10000  survives delays pauses
        @100ms delay the 1st n1 -> n2 from here by 400ms
        @+0ms stall n1 at lock 700 of every 1024 by 5ms for 1s";
    let centre = neighbourhood(text).centre;
    let all: Vec<Schedule<Op>> = (0..400).map(|n| neighbour(&centre, n, Seed(7))).collect();
    for (number, one) in (0..).zip(&all) {
        assert!(*one != centre && (one.seed != centre.seed || !has_new_seed(number)), "{one}");
        assert_eq!(one.to_string().parse().as_ref(), Ok(one));
    }
    let has = |words: [&str; 2]| {
        all.iter().any(|one| words.iter().all(|it| one.to_string().contains(it)))
    };
    assert!(has(["n3 -> n1", "stall n3"]) && has(["stall n1", "of every 4 "]));
    let mut slower = centre;
    scale_times(&mut slower, 150);
    assert!(slower.to_string().contains("@150ms  delay the 1st n1 -> n2 from here by 600ms"));
}

#[test]
fn some_neighbours_allow_for_a_slower_start() {
    let parse = |steps: &str| neighbourhood(&format!("nodes 1 survives crashes; {steps}")).centre;
    let centre = parse("@0ms crash n1; @+0ms restart n1; @0ms c2 -> n1 put k1 6; @+0ms crash n1");
    let later = parse("@0ms crash n1; @+0ms restart n1; @1s c2 -> n1 put k1 6; @+0ms crash n1");
    assert!((0..60).any(|number| neighbour(&centre, number, NEIGHBOUR_SEED).steps == later.steps));
    let mut twice =
        parse("@1ms restart n1; @+0ms restart n1; @+2ms heal; @9ms restart n1; @9ms heal");
    wait_after_restarts(&mut twice, Duration::from_millis(100));
    let expected =
        "@1ms restart n1; @+0ms restart n1; @+102ms heal; @109ms restart n1; @209ms heal";
    assert_eq!(twice, parse(expected));
}

#[test]
fn two_neighbours_outlast_a_longer_timeout() {
    let parse = |cut: u32, pause: u32| {
        let text = format!(
            "nodes 2 survives partitions pauses
             @3s intercept the 1st reply of n1 to n2 and cut for {cut}s
             @+5ms pause n2; @{}ms resume n2",
            3_005 + pause
        );
        neighbourhood(&text).centre
    };
    let stretched = [7, 11].map(|number| neighbour(&parse(70, 2_000), number, NEIGHBOUR_SEED));
    assert_eq!(stretched, [parse(280, 8_000), parse(600, 32_000)]);
}
