//! Tests of the cases that the generator makes for runners that declare a style and the forms of their
//! faults.

use schism::check::{Check, check_on};
use schism::fault::FaultKind;
use schism::internal::{Capabilities, External, Runner};
use schism::seed::Draws;
use schism::spec::kv::{Get, Op, Put, PutGet};
use schism::time::Time;
use schism::trace::{End, Recording};
use schism::{Error, Nemesis, Schedule, Seed, Trace};
use schism_core::fault::{Fault, Target};
use schism_core::schedule::{Action, Anchor, When};
use schism_search::generate::{CaseStyle, Focus, Routing, SteadyLoad};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

const FOCUS: Focus = Focus {
    main_role: Some("chief"),
    holds_elections: false,
    longest_pause: Duration::from_millis(20),
    routing: Routing::AnyNode,
    overlaps_requests: false,
    takes_backups: false,
};

const LOAD: SteadyLoad = SteadyLoad {
    rate: 30.0,
    lasts: Duration::from_secs(20),
    fault_interval: Duration::from_secs(1),
    main_role: Some("chief"),
};

/// Has no crash points, and no faults of single messages. Its clients only write, and only the key 77.
struct Declared(CaseStyle);

fn can_apply(fault: &Fault) -> bool {
    !matches!(fault, Fault::Crash { point: Some(_), .. } | Fault::Drop { .. } | Fault::Delay { .. })
}

impl Runner<External<PutGet>> for Declared {
    fn capabilities(&self) -> Capabilities {
        let real_time = Capabilities::real_time(Duration::from_secs(1));
        real_time.with_case_style(self.0).with_fault_forms(can_apply)
    }

    fn validate(&self, _: &Nemesis) -> Result<(), Error> {
        Ok(())
    }

    fn generate_operation(&self, _: &mut Draws, unique: u64) -> Option<Op> {
        Some(Put(77, unique))
    }

    fn run(&self, _: &Schedule<Op>) -> Trace<External<PutGet>> {
        unreachable!("these tests only generate")
    }
}

/// Generates 200 cases with exactly these numbers of operations, clients and faults.
fn cases(
    style: CaseStyle,
    claim: &str,
    [operations, clients, faults]: [u32; 3],
) -> Vec<Schedule<Op>> {
    let check = check_on(Declared(style)).survives(claim.parse().expect("it is a claim"));
    let check = check.nodes(3).clients(clients);
    let check = check.operations(operations..=operations).faults(faults..=faults);
    (0..200).map(|seed| check.subject.generate(&check.settings, Seed(seed))).collect()
}

fn faults(schedule: &Schedule<Op>) -> impl Iterator<Item = &Fault> {
    schedule.steps.iter().filter_map(|step| match &step.action {
        Action::Fault(fault) => Some(fault),
        _ => None,
    })
}

/// Faults that begin together count as one.
fn times_of_faults(schedule: &Schedule<Op>) -> BTreeSet<Option<Time>> {
    let mut time = None;
    let steps = schedule.steps.iter().filter_map(|step| {
        time = step.when.absolute_time().or(time);
        matches!(&step.action, Action::Fault(it) if it.kind().is_some()).then_some(time)
    });
    steps.collect()
}

fn requests(schedule: &Schedule<Op>) -> impl Iterator<Item = (When, u32, &Target, &Op)> {
    schedule.steps.iter().filter_map(|step| match &step.action {
        Action::Request { client, to, op } => Some((step.when, client.0, to, op)),
        _ => None,
    })
}

#[test]
fn focused_cases_have_the_requested_numbers_of_operations_clients_and_faults() {
    let busy = Focus { holds_elections: true, overlaps_requests: true, ..FOCUS };
    for focus in [FOCUS, busy] {
        for sizes @ [operations, clients, count] in [[200, 10, 1], [2, 1, 9], [30, 2, 0]] {
            for case in cases(CaseStyle::Focused(focus), "crashes pauses partitions down:1", sizes)
            {
                let sent = requests(&case).filter(|(_, client, ..)| *client < clients).count();
                let begun = times_of_faults(&case).len();
                assert_eq!([sent, begun], [operations, count].map(|n| n as usize), "{case}");
                assert_eq!(case.to_string().parse(), Ok(case));
            }
        }
    }
}

#[test]
fn every_style_has_each_claimed_kind_and_only_forms_that_the_runner_can_apply() {
    for style in [CaseStyle::Varied, CaseStyle::Focused(FOCUS), CaseStyle::SteadyLoad(LOAD)] {
        let mut kinds = BTreeSet::new();
        for case in cases(style, "everything", [20, 3, 5]) {
            assert!(faults(&case).all(can_apply), "{case}");
            kinds.extend(faults(&case).filter_map(Fault::kind));
        }
        assert!(kinds.into_iter().eq(Nemesis::everything().kinds()), "{style:?}");
    }
}

#[test]
fn focused_cases_hit_the_main_role_and_read_what_was_written() {
    let all = cases(CaseStyle::Focused(FOCUS), "crashes", [20, 3, 1]);
    let chief = Fault::Crash { node: Target::Role("chief".to_owned()), point: None };
    let hits = all.iter().filter(|case| faults(case).any(|fault| *fault == chief)).count();
    let reads_after_answer = |case: &&Schedule<Op>| {
        requests(case)
            .any(|(when, _, _, op)| matches!(when, When::On(Anchor::Acked(_), _)) && *op == Get(77))
    };
    assert!(hits > 80 && all.iter().filter(reads_after_answer).count() > 130, "{hits}");
    for case in &all {
        assert!(requests(case).all(|(.., op)| matches!(op, Put(77, _) | Get(77))), "{case}");
    }
}

#[test]
fn requests_go_where_the_runner_says() {
    for routing in [Routing::MainRole, Routing::OwnNode] {
        for case in cases(CaseStyle::Focused(Focus { routing, ..FOCUS }), "crashes", [9, 5, 1]) {
            for (_, client, to, _) in requests(&case) {
                let own = format!("n{}", 1 + client % 3);
                assert_eq!(
                    to.to_string(),
                    if routing == Routing::OwnNode { &own } else { "chief" }
                );
            }
        }
    }
}

#[test]
fn a_steady_load_has_its_rate_and_ends_each_fault_before_the_next() {
    for case in cases(CaseStyle::SteadyLoad(LOAD), "partitions", [20, 3, 5]) {
        let rate = |step: &schism_core::schedule::Step<Op>| match &step.action {
            Action::Load(load) => 1.0 / load.every.as_secs_f64(),
            _ => 0.0,
        };
        assert!((28.0..32.0).contains(&case.steps.iter().map(rate).sum::<f64>()), "{case}");
        assert!(faults(&case).count() > 10, "{case}");
        let in_turn = [Some(FaultKind::Partitions), None].into_iter().cycle();
        assert!(faults(&case).zip(in_turn).all(|(fault, kind)| fault.kind() == kind), "{case}");
    }
}

#[test]
fn most_focused_cases_have_a_fault_that_needs_no_messages() {
    let cases = cases(CaseStyle::Focused(FOCUS), "partitions delays overtaking", [10, 2, 1]);
    let has_partition =
        |case: &&Schedule<Op>| faults(case).any(|it| it.kind() == Some(FaultKind::Partitions));
    let count = cases.iter().filter(has_partition).count();
    assert!(2 * count > cases.len(), "{count}");
}

/// Like [`Declared`], in virtual time.
struct Simulated;

impl Runner<External<PutGet>> for Simulated {
    fn capabilities(&self) -> Capabilities {
        Capabilities::simulated().with_case_style(CaseStyle::Focused(FOCUS))
    }

    fn validate(&self, _: &Nemesis) -> Result<(), Error> {
        Ok(())
    }

    fn run(&self, _: &Schedule<Op>) -> Trace<External<PutGet>> {
        unreachable!("these tests only generate")
    }
}

#[test]
fn in_a_relay_a_second_node_leaves_before_the_first_is_back_if_the_claim_allows_it() {
    let relays = |claim: &str| {
        let check = check_on(Simulated).survives(claim.parse().expect("it is a claim")).nodes(3);
        let cases = (0..400).map(|seed| check.subject.generate(&check.settings, Seed(seed)));
        let wanted =
            "hold n1 -> n3; pause n3; hold n3 -> n1; pause n1; resume n3; release n1 -> n3";
        let is_relay = |case: &Schedule<Op>| {
            assert_eq!(case.to_string().parse().as_ref(), Ok(case));
            let steps = faults(case).map(ToString::to_string).filter(|it| !it.contains("n2"));
            steps.collect::<Vec<String>>().join("; ").contains(wanted)
        };
        cases.filter(is_relay).count()
    };
    let [allowed, forbidden] = ["pauses holds", "pauses holds down:1"].map(relays);
    assert!(allowed > 5 * forbidden.max(1), "{allowed} {forbidden}");
}

#[test]
fn programs_in_virtual_time_get_long_to_settle_unless_the_user_has_chosen_that_time() {
    let settle = |check: Check<External<PutGet>>| {
        check.subject.generate(&check.settings, Seed(1)).timing.settle.as_secs()
    };
    let simulated = || check_on(Simulated).with_default_settle(Duration::from_secs(15));
    assert_eq!(settle(simulated()), 90);
    assert_eq!(settle(simulated().with_chosen_settle()), 15);
    assert_eq!(settle(check_on(Declared(CaseStyle::Focused(FOCUS)))), 10);
}

#[test]
fn many_focused_cases_let_a_node_lose_data_and_then_take_the_others_away() {
    let style = CaseStyle::Focused(Focus { holds_elections: true, ..FOCUS });
    let matching = |claim: &str, count, steps: &[&str]| {
        let has_steps = |case: &&Schedule<Op>| {
            assert_eq!(requests(case).count(), 12, "{case}");
            assert_eq!(case.to_string().parse().as_ref(), Ok(*case));
            let mut rest = faults(case).map(ToString::to_string);
            steps.iter().all(|step| rest.any(|fault| fault.starts_with(step)))
        };
        cases(style, claim, [12, 3, count]).iter().filter(has_steps).count()
    };
    let flip = "disk n2 flips";
    let damage = ["crash n2", flip, flip, flip, "restart n2", "crash n1", "restart n1"];
    assert!(matching("crashes damage:flips", 4, &damage) > 10);
    let removal = ["disturb n2 remove-member", "restart n2", "isolate n3"];
    assert!(matching("partitions remove-member", 4, &removal) > 3);
}

/// Runs nothing, and keeps the schedules that it gets.
struct Collector(CaseStyle, Arc<Mutex<Vec<Schedule<Op>>>>);

impl Runner<External<PutGet>> for Collector {
    fn capabilities(&self) -> Capabilities {
        Declared(self.0).capabilities()
    }

    fn validate(&self, _: &Nemesis) -> Result<(), Error> {
        Ok(())
    }

    fn run(&self, schedule: &Schedule<Op>) -> Trace<External<PutGet>> {
        self.1.lock().expect("no test panics with it").push(schedule.clone());
        let end = if schedule.steps.is_empty() {
            End::Open
        } else {
            End::Unreliable { reason: "it did not run".to_owned() }
        };
        Trace { end, ..Trace::new(Recording::ALL) }
    }
}

/// The first cases of a search in real time, without the run that has no steps.
fn first_cases(holds_elections: bool, claim: &str, count: u64) -> Vec<Schedule<Op>> {
    let schedules = Arc::default();
    let style = CaseStyle::Focused(Focus { holds_elections, ..FOCUS });
    let check = check_on(Collector(style, Arc::clone(&schedules))).operations(4..=24);
    let check = check.faults(1..=2).survives(claim.parse().expect("it is a claim"));
    check.find_false_alarms(1, count, 1, &mut |_| {}).expect("it can be checked");
    schedules.lock().expect("it is free")[1..].to_vec()
}

#[test]
fn a_search_in_real_time_begins_with_the_small_cases_that_its_claim_allows() {
    let first_faults = |holds_elections, claim, count| {
        let text = |case: &Schedule<Op>| {
            let begun = faults(case).filter(|fault| fault.kind().is_some());
            begun.map(ToString::to_string).collect::<Vec<_>>().join("; ")
        };
        first_cases(holds_elections, claim, count).iter().map(text).collect::<Vec<String>>()
    };
    let slow = "disk chief is slow by 600ms for 1200ms; isolate chief; power-loss chief";
    assert_eq!(
        first_faults(true, "partitions power-loss slowness pauses", 4),
        ["isolate chief", slow, "power-loss chief", "pause chief"]
    );
    let all = "crash n1; crash n2; crash n3";
    assert_eq!(first_faults(true, "crashes", 2), ["crash chief", all]);
    assert_eq!(first_faults(true, "crashes down:1", 2), ["crash chief", "crash chief"]);
    assert_eq!(
        first_faults(false, "crashes partitions", 2),
        ["isolate chief", "isolate chief; crash chief"]
    );
}

#[test]
fn a_cut_off_leader_that_nobody_replaces_gets_reads_before_it_crashes() {
    let is_read_before_crash = |holds_elections| {
        let pair = first_cases(holds_elections, "crashes partitions", 2).remove(1);
        let is_crash = |it: &Action<Op>| matches!(it, Action::Fault(Fault::Crash { .. }));
        let actions = pair.steps.iter().map(|step| &step.action);
        assert!(actions.clone().any(is_crash), "{pair}");
        let cut_off = actions.skip_while(|it| !matches!(it, Action::Fault(_)));
        let mut until_crash = cut_off.take_while(|it| !is_crash(it));
        until_crash.any(|it| matches!(it, Action::Request { op: Get(_), .. }))
    };
    assert_eq!([false, true].map(is_read_before_crash), [true, false]);
}
