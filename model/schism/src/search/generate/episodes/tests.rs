//! Tests that walks stay within their claims, can be saved, and continue earlier cases.

use super::*;
use crate::fault::{FileCall, Nemesis, Seen};
use crate::generate::places::{PastCase, Places};
use crate::generate::timeouts::Timeouts;
use crate::generate::{CaseStyle, Focus, OperationSet, Routing};
use crate::history::Moment;
use crate::schedule::Schedule;
use crate::sighting::Sighting;
use crate::spec::Spec;
use crate::spec::kv::{Op, PutGet};
use crate::trace::StepRecord;
use std::collections::BTreeSet;
use std::sync::Arc;

fn with_walk<R>(shape: &Shape, seed: u64, use_it: impl FnOnce(Walk<'_, Op>) -> R) -> R {
    let focus = Focus {
        main_role: Some("leader"),
        holds_elections: true,
        longest_pause: Duration::from_millis(1),
        routing: Routing::AnyNode,
        overlaps_requests: false,
        takes_backups: false,
    };
    let source = CaseSource {
        operations: &OperationSet::of::<PutGet>(),
        generate: &PutGet::generate,
        style: CaseStyle::Focused(focus),
        can_apply: |_| true,
        repeats: true,
        has_files: true,
        is_real_time: false,
        is_measured: false,
        run_open: None,
    };
    let scales = Scales {
        timeouts: vec![Duration::from_secs(2)],
        value_size_max: 100_000,
        open_requests_max: 128,
        has_stalls: true,
        ..Scales::new(&source, shape, &Timeouts::default())
    };
    use_it(Walk::new(&source, shape, &scales, (Seed(seed), 100)))
}

fn generate(shape: &Shape, seed: u64) -> Schedule<Op> {
    let mut schedule = Schedule { claim: shape.claim.clone(), ..Schedule::new(shape.nodes) };
    with_walk(shape, seed, |mut walk| {
        walk.walk_from_start(None);
        walk.add_to(&mut schedule.steps);
    });
    schedule
}

#[test]
fn walks_have_only_claimed_faults_and_unique_values_and_can_be_read_again() {
    let claims = [Nemesis::everything(), Nemesis::new().pauses(), Nemesis::new()];
    let mut first_words = BTreeSet::new();
    for (seed, claim) in (0..240).zip(claims.iter().cycle()) {
        let shape = Shape { nodes: 1 + seed as u32 % 5, claim: claim.clone(), ..Shape::DEFAULT };
        let mut schedule = generate(&shape, seed);
        schedule.set_settings(vec![("limit".to_owned(), "a=5".to_owned())]);
        assert_eq!(schedule.to_string().parse::<Schedule<Op>>().as_ref(), Ok(&schedule));
        let mut values = BTreeSet::new();
        for step in &schedule.steps {
            match &step.action {
                Action::Fault(fault) => assert!(fault.kind().is_none_or(|it| claim.includes(it))),
                Action::Request { op: Op::Put(_, value), .. } => assert!(values.insert(*value)),
                _ => {}
            }
            first_words.extend(step.action.to_string().split(' ').next().map(str::to_owned));
        }
    }
    for word in ["crash", "power-loss", "stall", "pad", "load", "cut", "hold", "disk", "latency"] {
        assert!(first_words.contains(word), "{word}");
    }
}

#[test]
fn a_place_gets_each_fault_in_turn_after_the_steps_that_led_to_it() {
    let shape = Shape { claim: Nemesis::new().crashes().power_loss(), ..Shape::DEFAULT };
    let schedule: Schedule<Op> =
        "nodes 3 survives crashes power-loss; @0ms crash n1; @5ms c0 -> n2 put k1 1; @9ms restart n1".parse().expect("it is valid");
    let record = |step: &Step<Op>| StepRecord {
        ran_at: step.when.absolute_time().map(|time| Moment { time, order: 0 }),
        node: Some(NodeId(1)),
        ..StepRecord::default()
    };
    let steps = schedule.steps.iter().map(record).collect();
    let mut places = Places::new();
    let what = Seen::File(FileCall::Renames, "*.tmp".to_owned());
    let sighting = Sighting { what, node: NodeId(2), at: Some(Time::millis(6)), state: 0 };
    places.add(
        &Arc::new(PastCase { schedule: schedule.clone(), steps, unique: 3, cluster: 0 }),
        vec![sighting],
    );
    for expected in [
        "power-loss n2 after it renames *.tmp keeping page 64 of every 64",
        "crash n2 before it renames *.tmp",
        "crash n2 after it renames *.tmp",
        "power-loss n2 after it renames *.tmp",
    ] {
        let (case, _) = with_walk(&shape, 7, |walk| places.continue_case(walk, &shape, 0))
            .expect("it has a place");
        assert_eq!(case.steps[..2], schedule.steps[..2]);
        assert_eq!(case.steps[2].to_string(), format!("@6ms  {expected}"));
        let text = case.to_string();
        assert!(text.contains("restart n1") && text.contains("restart n2"), "{text}");
        assert_eq!(text.parse::<Schedule<Op>>().as_ref(), Ok(&case));
    }
}
