//! Tests how small the results are, with planted failures whose smallest schedule is known.

use super::Shrinker;
use crate::generate::{Shape, generate};
use schism_core::fault::{Fault, Nemesis};
use schism_core::schedule::{Action, Schedule, When};
use schism_history::seed::Seed;
use schism_history::spec::kv::{Op, PutGet};
use schism_history::time::Time;

fn shape() -> Shape {
    Shape { nodes: 5, claim: Nemesis::everything(), operations: 30..=50, ..Shape::DEFAULT }
}

/// Shrinks the first generated schedule that fails. Returns the result and the number of runs that
/// it took.
fn smallest(seed: u64, fails: impl Fn(&Schedule<Op>) -> bool) -> (Schedule<Op>, u64) {
    let mut seeds = (0..).map(|n| generate::<PutGet>(&shape(), Seed(seed).fork(n)));
    let mut shrinker = Shrinker::new(seeds.find(|schedule| fails(schedule)).expect("endless"));
    while let Some(candidate) = shrinker.candidate() {
        let answer = fails(candidate);
        shrinker.answer(answer);
    }
    assert!(shrinker.is_finished() && fails(shrinker.best()));
    (shrinker.best().clone(), shrinker.offered())
}

fn count(schedule: &Schedule<Op>, fits: impl Fn(&Action<Op>) -> bool) -> usize {
    schedule.steps.iter().filter(|step| fits(&step.action)).count()
}

fn is_crash(action: &Action<Op>) -> bool {
    matches!(action, Action::Fault(Fault::Crash { .. }))
}

fn is_put(action: &Action<Op>) -> bool {
    matches!(action, Action::Request { op: Op::Put(..), .. })
}

#[test]
fn a_failure_that_needs_two_crashes_and_a_put_shrinks_to_three_steps() {
    for seed in 0..20 {
        let (left, runs) = smallest(seed, |s| count(s, is_crash) >= 2 && count(s, is_put) >= 1);
        assert_eq!(left.steps.len(), 3, "{left:?}");
        assert_eq!((left.nodes, left.noise, left.seed), (1, None, Seed(0)));
        assert!(runs < 300, "{runs} runs");
    }
}

#[test]
fn steps_that_only_make_sense_together_are_removed_together() {
    let even = |s: &Schedule<Op>| count(s, is_put) >= 2 && count(s, is_put).is_multiple_of(2);
    for seed in 0..20 {
        assert_eq!(smallest(seed, even).0.steps.len(), 2);
    }
}

#[test]
fn times_shrink_to_the_minimum() {
    let late = |s: &Schedule<Op>| {
        s.steps.iter().any(|step| {
            is_put(&step.action) && matches!(step.when, When::At(time) if time > Time::millis(37))
        })
    };
    let (left, _) = smallest(1, late);
    assert_eq!(left.steps.len(), 1);
    let When::At(time) = left.steps[0].when else { panic!("{left:?}") };
    assert!(time <= Time::millis(75), "{time}");
}

#[test]
fn a_failure_of_noise_alone_keeps_the_noise_and_halves_it() {
    let noisy = |s: &Schedule<Op>| s.noise.is_some_and(|noise| noise.rate.denominator <= 80);
    let (left, _) = smallest(3, noisy);
    assert!(left.steps.is_empty());
    assert!(left.noise.is_some_and(|noise| noise.rate.denominator > 40), "{:?}", left.noise);
}

#[test]
fn node_faults_become_the_simplest_of_their_kind() {
    for (written, left) in [
        ("crash n2 4 times every 80ms", "crash n1"),
        ("rolling-restart every 300ms", "rolling-restart every 1ms"),
        ("slow n2 by 80ms for 700ms", "slow n1 by 1ms for 1ms"),
        ("disk n2 is slow by 80ms for 700ms", "disk n1 is slow by 1ms for 1ms"),
        ("disk n2 is full for 400ms keeping 30%", "disk n1 fails its next write"),
        ("disk n2 fails its next sync", "disk n1 fails its next sync"),
        ("disk n2 lies for 400ms", "disk n1 lies for 1ms"),
        ("disk n2 misdirects its next write", "disk n1 tears its next write"),
        ("disk n2 flips bit 12345", "disk n1 flips bit 0"),
        ("disk n2 loses file 3", "disk n1 loses file 1"),
        ("wipe n2", "revert n1"),
        ("drift n2 -50%", "drift n1 -1%"),
        ("wobble n2 40% every 300ms", "drift n1 +1%"),
        ("jitter n2 20%", "drift n1 +1%"),
        ("freeze n2 for 300ms", "freeze n1 for 1ms"),
    ] {
        assert_eq!(simplest_fault(written, 1), left, "{written}");
    }
}

/// Shrinks a single fault, where any fault of the same kind fails if there are at least `nodes`
/// nodes, and returns what is left.
fn simplest_fault(written: &str, nodes: u32) -> String {
    let claim = "everything disk-lies damage corruption retries";
    let text = format!("nodes 3 survives {claim}; @0ms {written}");
    let start: Schedule<Op> = text.parse().expect("a schedule");
    let Action::Fault(first) = start.steps[0].action.clone() else { panic!("{written}") };
    let mut shrinker = Shrinker::new(start);
    while let Some(candidate) = shrinker.candidate() {
        let fails = candidate.steps.iter().any(|step| match &step.action {
            Action::Fault(fault) => fault.kind() == first.kind(),
            _ => false,
        });
        shrinker.answer(fails && shrinker.current().nodes >= nodes);
    }
    assert_eq!(shrinker.best().steps.len(), 1);
    shrinker.best().steps[0].action.to_string()
}

#[test]
fn link_faults_become_the_simplest_of_their_kind() {
    for (written, left) in [
        ("lose 1 in 3 n2 -> n3 for 700ms", "drop the 1st n2 -> n3 from here"),
        ("latency n2 -> n3 by 80ms for 700ms", "delay the 1st n2 -> n3 from here by 1ms"),
        (
            "congest n2 -> n3 to 20/s queue 8 drop-oldest for 700ms",
            "congest n2 -> n3 to 20/s queue 0 drop-newest for 1ms",
        ),
        (
            "congest n2 -> n3 to 20/s queue 0 block for 700ms",
            "congest n2 -> n3 to 20/s queue 0 block for 1ms",
        ),
        ("flap n1 n2 | n3 every 50ms for 700ms", "partition n1 n2 | n3"),
        ("flap n2 | n3 every 50ms for 700ms", "cut n2 -- n3"),
        ("ring n3 n1 n2", "ring"),
        ("corrupt the 3rd n2 -> n3 from here bit 77", "corrupt the 1st n2 -> n3 from here bit 0"),
        ("double the 3rd n2 -> n3 from here by 80ms", "double the 1st n2 -> n3 from here"),
        (
            "double the 2nd request of c2 from here by 80ms",
            "double the 1st request of c2 from here",
        ),
        ("swap the 3rd n2 -> n3 from here", "swap the 1st n2 -> n3 from here"),
        ("drop the 3rd n2 -> n3 from here", "drop the 1st n2 -> n3 from here"),
        ("delay the 3rd n2 -> n3 from here by 80ms", "delay the 1st n2 -> n3 from here by 1ms"),
    ] {
        assert_eq!(simplest_fault(written, 3), left, "{written}");
    }
}

#[test]
fn a_load_shrinks_to_the_number_of_requests_that_the_failure_needs() {
    let text = "nodes 3\n@5ms load c0 -> n1 every 50ms for 20s\n@1s load c1 -> n2 every 1s for 9s";
    let start: Schedule<Op> = text.parse().expect("a schedule");
    let requests = |schedule: &Schedule<Op>| -> u128 {
        let steps = schedule.steps.iter();
        let loads = steps.filter_map(|step| match &step.action {
            Action::Load(load) => Some(1 + load.lasts.as_micros() / load.every.as_micros()),
            _ => None,
        });
        loads.sum()
    };
    let mut shrinker = Shrinker::new(start);
    while let Some(candidate) = shrinker.candidate() {
        let fails = requests(candidate) >= 7;
        shrinker.answer(fails);
    }
    let best = shrinker.best();
    assert_eq!((requests(best), best.steps.len()), (7, 1), "{best}");
}

const START: &str = "nodes 5  quiet  survives crashes partitions
    @0ms  load c0 -> n1 every 50ms for 9s
    @1s   expect a new leader within 3s
    @1s   partition n1 n2 | n3 n4 n5
    @2s   c1 -> n2  put k1 7
    @5s   heal
    @5s   expect all follow one leader within 2s
    @8s   crash n1
    @9s   restart n1";

/// Shrinks `START`, where every schedule that contains `words` fails, and returns what is left.
fn shrink_while_containing(words: &str) -> String {
    let start: Schedule<Op> = START.parse().expect("the test's own schedule can be read");
    let mut shrinker = Shrinker::new(start);
    while let Some(candidate) = shrinker.candidate() {
        let fails = candidate.to_string().contains(words);
        shrinker.answer(fails);
    }
    let steps = shrinker.best().steps.iter().map(|step| step.action.to_string());
    format!("{}: {}", shrinker.best().nodes, steps.collect::<Vec<_>>().join("; "))
}

#[test]
fn only_faults_before_the_end_of_an_expectation_remain() {
    assert_eq!(
        shrink_while_containing("a new leader"),
        "5: expect a new leader within 3s; partition n1 n2 | n3 n4 n5"
    );
    assert_eq!(
        shrink_while_containing("follow one leader"),
        "5: partition n1 n2 | n3 n4 n5; heal; expect all follow one leader within 2s"
    );
}

#[test]
fn a_schedule_without_expectations_shrinks_freely() {
    assert_eq!(shrink_while_containing("crash n1"), "1: crash n1");
}

#[test]
fn a_cluster_stays_as_large_as_the_claim_needs() {
    for (claim, nodes_min, left) in [
        ("crashes", None, 1),
        ("crashes down:0", None, 1),
        ("crashes down:1", None, 3),
        ("crashes down:2", None, 5),
        ("damage damaged:1", None, 3),
        ("crashes down:9", None, 7),
        ("crashes down:1", Some(2), 2),
        ("crashes", Some(4), 4),
    ] {
        let start: Schedule<Op> = format!("nodes 7 survives {claim}").parse().expect("a schedule");
        let mut shrinker = Shrinker::new(start).with_nodes_min(nodes_min);
        while shrinker.candidate().is_some() {
            shrinker.answer(true);
        }
        assert_eq!(shrinker.best().nodes, left, "{claim} {nodes_min:?}");
    }
}

#[test]
fn a_row_of_requests_that_wait_for_each_other_takes_few_runs_of_programs() {
    let requests = (1..=12).map(|step| format!("@answered {step} c0 -> n1 put k1 {}", step + 1));
    let requests = requests.collect::<Vec<String>>().join("; ");
    let text = format!(
        "nodes 1 quiet survives crashes; @+0ms c0 -> n1 put k1 1; {requests}; @answered 13 crash n1"
    );
    let new = || Shrinker::<Op>::new(text.parse().expect("it is valid"));
    for mut shrinker in [new().with_costly_runs(), new().with_real_time(true)] {
        for _ in 0..12 {
            let Some(candidate) = shrinker.candidate() else { break };
            let fails = count(candidate, is_crash) == 1 && count(candidate, is_put) >= 1;
            shrinker.answer(fails);
        }
        assert_eq!(shrinker.best().steps.len(), 2, "{}", shrinker.best());
    }
}
