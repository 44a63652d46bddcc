//! Tests that walks stay within their claims, can be saved, and continue earlier cases.

use super::*;
use crate::case::Parent;
use crate::generate::timeouts::Timeouts;
use crate::generate::{CaseStyle, Focus, OperationSet, Routing};
use crate::mutate::{branch, draw_place};
use crate::places::{PastCase, Places};
use schism_core::fault::{FileCall, Nemesis, Seen};
use schism_history::history::Moment;
use schism_history::spec::Spec;
use schism_history::spec::kv::{Op, PutGet};
use std::collections::BTreeSet;
use std::sync::Arc;

fn with_walk<R>(
    shape: &Shape,
    limits: &Limits,
    seed: u64,
    use_it: impl FnOnce(Walk<'_, Op>) -> R,
) -> R {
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
        has_kernel: true,
        is_real_time: false,
        is_measured: false,
        run_open: None,
    };
    let scales = Scales {
        timeouts: vec![Duration::from_secs(2)],
        value_size_max: 100_000,
        open_requests_max: 128,
        threads: Some(schism_core::fault::ThreadTraits {
            blocks: 1_000,
            has_locks: true,
            has_monitors: true,
        }),
        limits: limits.clone(),
        ..Scales::new(&source, shape, &Timeouts::default())
    };
    use_it(Walk::new(&source, shape, &scales, (Seed(seed), 100)))
}

fn generate(shape: &Shape, limits: &Limits, (seed, stage): (u64, Stage)) -> Schedule<Op> {
    let header = Schedule { claim: shape.claim.clone(), ..Schedule::new(shape.nodes) };
    with_walk(shape, limits, seed, |walk| {
        let mut walk = walk.in_stage(stage);
        walk.walk_from_start(&header, None);
        walk.into_case(header).schedule
    })
}

/// The records of a run in which each step has run at its time.
fn records(schedule: &Schedule<Op>) -> Vec<StepRecord> {
    let record = |time: &mut Time, step: &Step<Op>| {
        *time = step.when.absolute_time().unwrap_or(*time);
        let ran_at = Some(Moment { time: *time, order: 0 });
        Some(StepRecord { ran_at, node: Some(NodeId(1)), ..StepRecord::default() })
    };
    schedule.steps.iter().scan(Time::ZERO, record).collect()
}

fn places_of(schedule: &Schedule<Op>, what: Seen, at: Time) -> Places<Op> {
    let case = PastCase::new(schedule.clone(), records(schedule), Parent::Case(1));
    let mut places = Places::default();
    places.add(&Arc::new(case), vec![Sighting { what, node: NodeId(2), at: Some(at), state: 0 }]);
    places
}

fn next_branch(places: &mut Places<Op>, shape: &Shape, limits: &Limits) -> Option<Schedule<Op>> {
    let (place, tries) = draw_place(places, (shape, limits), (None, 0), Seed(7))?;
    Some(with_walk(shape, limits, 7, |walk| branch(walk, shape, (&place, tries), false).schedule))
}

#[test]
fn the_openings_have_each_claimed_kind_of_fault() {
    let shape = Shape { claim: Nemesis::everything(), ..Shape::DEFAULT };
    for seed in 0..8 {
        let cases = (0..OPENINGS)
            .map(|turn| generate(&shape, &Limits::default(), (seed, Stage::Opening(turn))));
        let kinds = cases.flat_map(|case| case.steps).filter_map(|step| match step.action {
            Action::Fault(fault) => fault.kind(),
            _ => None,
        });
        assert_eq!(kinds.collect::<BTreeSet<_>>(), shape.claim.kinds().collect(), "{seed}");
    }
}

#[test]
fn sizes_limit_walks_and_branches_but_leave_them_their_episodes() {
    let shape = Shape { claim: Nemesis::new().crashes().pauses().partitions(), ..Shape::DEFAULT };
    let limits = Limits { operations: Some(10..=60), faults: Some(2..=3) };
    let (mut text, mut branches) = (String::new(), 0);
    for seed in 0..100 {
        let walk = generate(&shape, &limits, (seed, Stage::Early));
        let mut places = places_of(&walk, Seen::Log(1), Time::millis(300));
        let branch = next_branch(&mut places, &shape, &limits).inspect(|_| branches += 1);
        for case in branch.into_iter().chain([walk]) {
            let sizes = Sizes::of(case.steps.iter().zip(&records(&case)));
            assert!(
                (10..=60).contains(&sizes.operations) && (2..=3).contains(&sizes.faults),
                "{sizes:?} {case}"
            );
            text += &case.to_string();
        }
    }
    assert!(
        branches > 50 && text.contains(" stall ") && text.contains(" pad values "),
        "{branches}"
    );
}

#[test]
fn walks_have_only_claimed_faults_and_unique_values_and_can_be_read_again() {
    let claims = [Nemesis::everything(), Nemesis::new().pauses(), Nemesis::new()];
    let mut first_words = BTreeSet::new();
    for (seed, claim) in (0..240).zip(claims.iter().cycle()) {
        let shape = Shape { nodes: 1 + seed as u32 % 5, claim: claim.clone(), ..Shape::DEFAULT };
        let mut schedule = generate(&shape, &Limits::default(), (seed, Stage::Early));
        schedule.header.settings = vec![("limit".to_owned(), "a=5".to_owned())];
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
    let mut places =
        places_of(&schedule, Seen::File(FileCall::Renames, "*.tmp".to_owned()), Time::millis(6));
    for expected in [
        "power-loss n2 after it renames *.tmp keeping page 64 of every 64",
        "crash n2 before it renames *.tmp",
        "crash n2 after it renames *.tmp",
        "power-loss n2 after it renames *.tmp",
    ] {
        let case = next_branch(&mut places, &shape, &Limits::default()).expect("it has a place");
        assert_eq!(case.steps[..2], schedule.steps[..2]);
        assert_eq!(case.steps[2].to_string(), format!("@6ms  {expected}"));
        let text = case.to_string();
        assert!(text.contains("restart n1") && text.contains("restart n2"), "{text}");
        assert_eq!(text.parse::<Schedule<Op>>().as_ref(), Ok(&case));
    }
}

#[test]
fn each_word_of_a_wide_claim_gets_a_narrow_case_in_turn() {
    let shape = Shape { claim: Nemesis::everything().connections().lookups(), ..Shape::DEFAULT };
    let mut missing = features(&shape);
    for turn in 0..2 * missing.len() as u64 {
        let narrowed = crate::generate::swarm::narrow(&shape, turn, &mut Seed(turn).draws());
        let Some((shape, main)) = narrowed else { continue };
        let case = with_walk(&shape, &Limits::default(), turn, |walk| {
            let mut walk = walk.with_main_feature(Some(main.clone()));
            walk.walk_from_start(&Schedule::new(3), None);
            walk.into_case(Schedule::new(3)).schedule
        });
        let used = case.steps.iter().filter_map(|step| match &step.action {
            Action::Fault(fault) => Feature::of(fault),
            _ => None,
        });
        let used: BTreeSet<Feature> = used.collect();
        assert!(used.contains(&main) && used.len() <= 5, "{main:?} {case}");
        missing.retain(|feature| *feature != main);
    }
    assert_eq!(missing, []);
}

#[test]
fn a_branch_at_two_leaders_writes_at_one_and_reads_at_the_other() {
    let shape = Shape { claim: Nemesis::new().partitions(), ..Shape::DEFAULT };
    let schedule = "nodes 3 survives partitions; @0ms isolate n2".parse().expect("it is valid");
    let mut places = places_of(&schedule, Seen::Rivals(0, NodeId(3)), Time::millis(6));
    let case = next_branch(&mut places, &shape, &Limits::default()).expect("it has a place");
    let steps = case.steps.iter().filter(|step| matches!(step.action, Action::Request { .. }));
    let steps: Vec<String> = steps.map(ToString::to_string).collect();
    assert!(steps[0].contains("-> n3  put"), "{case}");
    assert!(steps[1].starts_with("@acked") && steps[1].contains("-> n2  get"), "{case}");
}

#[test]
fn a_stranded_write_reaches_one_follower_and_the_other_reports_the_election() {
    let shape = Shape { claim: Nemesis::new().with(FaultKind::Holds), ..Shape::DEFAULT };
    let case = with_walk(&shape, &Limits::default(), 1, |mut walk| {
        // A walk that continues another one gets no further accidents.
        walk.resume(std::iter::empty(), (NodeId(1), Time::millis(1)), 0);
        walk.nodes.hub = Some(NodeId(1));
        walk.strand_write();
        (walk.nodes.hub, walk.into_case(Schedule::new(3)).schedule.to_string())
    });
    let (holder, other) = if case.0 == Some(NodeId(2)) { (2, 3) } else { (3, 2) };
    let expected = format!(
        "hold n1 -> n{other};hold n{holder} -> n1;put;hold n1 -> n{holder};get;put;\
         release n1 -> n{other};release n{holder} -> n1;get"
    );
    let mut lines = case.1.lines();
    assert!(expected.split(';').all(|step| lines.any(|line| line.contains(step))), "{}", case.1);
}

#[test]
fn a_walk_outlasts_a_long_timeout_only_a_few_times() {
    let shape = Shape { claim: Nemesis::new().crashes().partitions(), ..Shape::DEFAULT };
    let long = Duration::from_secs(600);
    let length = |seed| {
        with_walk(&shape, &Limits::default(), seed, |walk| {
            let election = Some(Duration::from_secs(1));
            let scales = Scales { timeouts: vec![long], election, ..walk.scales.clone() };
            let mut walk = Walk::new(walk.source, &shape, &scales, (Seed(seed), 100));
            walk.walk(CHANGES_MAX);
            walk.now.since(Time::ZERO)
        })
    };
    let mean = (0..40).map(length).sum::<Duration>() / 40;
    assert!((long * 3..long * 9).contains(&mean), "{mean:?}");
}

#[test]
fn trials_for_leaks_hit_only_members_and_include_a_power_loss() {
    use crate::generate::repeated_outage::{RepeatedOutage, Repetitions, Writers};
    let mut shape = Shape { claim: Nemesis::new().crashes().power_loss(), ..Shape::DEFAULT };
    shape.claim.actions.initial_members = Some(2);
    let size = Repetitions { count: 1, wait: Duration::ZERO };
    let faults: Vec<String> = with_walk(&shape, &Limits::default(), 0, |walk| {
        let outages = RepeatedOutage::list(walk.source, &shape).into_iter();
        outages
            .map(|it| {
                it.generate(
                    (walk.source, &shape),
                    &Timeouts::default(),
                    size,
                    Writers::Drivers(&[]),
                )
            })
            .map(|trial| trial.steps[0].action.to_string())
            .collect()
    });
    assert_eq!(faults, ["crash n1", "power-loss n2"]);
}
