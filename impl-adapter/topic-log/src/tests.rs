//! Tests of the healthy topic log: hunts, the comparison with the model of in-sync replication, the
//! scenarios, and the operations of a cluster that a test controls.

use crate::TopicCluster;
use crate::broker::{Broker, boot};
use crate::mutants;
use crate::targets::{SCENARIOS, topic_log_check};
use schism::check::{Check, CheckReport, CheckVerdict, Cluster, RunVerdict};
use schism::verdict::Verdict;
use schism::{Io, NodeId};
use schism_core::scenario::secs;
use schism_properties::judge::Property;
use schism_properties::judge::refines::Refines;
use schism_protocols::InSync;
use schism_recording::observation::observe;
use schism_simulator::{Boot, Recording, execute};

/// Searches this number of cases, without saved failures and without the environment.
fn hunt(mut check: Check<Broker>, cases: u64) -> CheckReport {
    let settings = check.settings();
    settings.effort.cases = cases;
    settings.save = None;
    settings.replay = None;
    check.seed(7).try_run(&mut |_| {}).unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn the_healthy_log_raises_no_alarm() {
    let checked = hunt(topic_log_check(boot), 1_000);
    assert_eq!(checked.verdict, CheckVerdict::Pass, "{}", checked.report);
}

/// Compares the runs of generated schedules with the model of in-sync replication. Returns the first
/// verdict that is no pass, with its schedule.
fn first_difference(boot: Boot<'_, Broker>, cases: u64) -> Option<(Verdict, String)> {
    let generator = topic_log_check(crate::broker::boot).into_cases().expect("the check is valid");
    (0..cases).find_map(|seed| {
        let schedule = generator.schedule(seed);
        let recording = Recording { detailed_facts: true, ..Recording::default() };
        let trace = execute(&schedule, boot, recording);
        let verdict = Refines::new(InSync).judge(&observe(&trace, schedule.nodes));
        (verdict != Verdict::Pass).then(|| (verdict, schedule.to_string()))
    })
}

#[test]
fn the_healthy_log_refines_the_model_and_no_mutant_does() {
    assert_eq!(first_difference(&boot, 1_000), None);
    for mutant in mutants::all() {
        let found = first_difference(&mutant.boot(), 3_000);
        assert!(matches!(found, Some((Verdict::Fail(_), _))), "{}: {found:?}", mutant.info.id);
    }
}

/// For each scenario, a mutant that fails it, and a change that makes an expectation stricter than
/// the truth.
const SCENARIO_TESTS: [(&str, &str, &str, &str); 9] = [
    ("leader-isolation", "PM29", "a new leader within 10s", "a new leader within 100ms"),
    ("follower-isolation", "PM27", "in-sync of leader is 2", "in-sync of leader is 1"),
    ("minority-partition", "PM29", "n2 n3 take writes within 2s", "n2 n3 take writes within 50ms"),
    ("leader-crash", "PM28", "leader takes writes within 2s", "leader takes writes within 50ms"),
    ("follower-crash", "PM29", "in-sync of leader is 3 within 5s", "in-sync of leader is 3"),
    ("cascading-failures", "PM28", "a new leader within 2s", "a new leader within 100ms"),
    ("stale-rejoin", "PM30", "n3 catches up within 2s", "n3 catches up within 1ms"),
    ("divergent-tail", "PM29", "all catch up within 2s", "all catch up within 1ms"),
    ("full-restart", "PM28", "a new leader within 5s", "a new leader within 50ms"),
];

/// Whether a run of this schedule fails.
fn fails(boot: impl Fn(&mut Io<Broker>) -> Broker + Send + Sync + 'static, text: &str) -> bool {
    let cases = topic_log_check(boot).into_cases().expect("the check is valid");
    let schedule = text.parse().unwrap_or_else(|error| panic!("{error}\n{text}"));
    matches!(cases.judge(&schedule), RunVerdict::Broken(_))
}

#[test]
fn brokers_start_on_slow_links() {
    let cases = topic_log_check(boot).into_cases().expect("the check is valid");
    let schedule = "nodes 5  seed 0x1  quiet  survives regions:2+2+1:28ms".parse();
    assert_eq!(cases.judge(&schedule.expect("it is valid")), RunVerdict::Held);
}

#[test]
fn each_scenario_passes_only_on_a_healthy_log_and_with_true_expectations() {
    let names: Vec<&str> = SCENARIO_TESTS.iter().map(|(name, ..)| *name).collect();
    assert_eq!(SCENARIOS.iter().map(|scenario| scenario.name).collect::<Vec<_>>(), names);
    for (scenario, (name, id, expected, stricter)) in SCENARIOS.iter().zip(SCENARIO_TESTS) {
        let healthy = topic_log_check(boot).run_scenario(name, scenario.text);
        let healthy = healthy.expect("it can be read").checked;
        assert_eq!(healthy.verdict, CheckVerdict::Pass, "{name}: {}", healthy.report);
        let mutant = mutants::all().iter().find(|mutant| mutant.info.id == id);
        assert!(fails(mutant.expect("it is listed").boot(), scenario.text), "{name} on {id}");
        assert!(scenario.text.contains(expected), "{name}: {expected}");
        let strict = scenario.text.replacen(expected, stricter, 1);
        assert!(fails(boot, &strict), "{name}: {stricter}");
    }
}

#[test]
fn a_test_can_produce_fetch_and_wait_for_the_in_sync_set() {
    let mut cluster = Cluster::new(3, boot);
    assert!(cluster.wait_for_isr_size(1, 0, 3, secs(5)));
    assert_eq!([7, 8].map(|value| cluster.produce(1, 0, value)), [Some(0), Some(1)]);
    assert_eq!(cluster.produce(2, 0, 9), Some(0));
    assert_eq!(cluster.fetch(1, 0, 0), Some(vec![7, 8]));
    assert_eq!(cluster.fetch(1, 0, 1), Some(vec![8]));
    let leader = cluster.current_leader().expect("a leader has answered");
    let follower = (1..=3).map(NodeId).find(|node| *node != leader).expect("there are three nodes");
    cluster.partition(&[&[follower]]);
    assert!(!cluster.wait_for_isr_size(1, 1, 1, secs(1)), "two of three stay connected");
    assert!(cluster.wait_for_isr_size(1, 1, 2, secs(1)));
    assert_eq!(cluster.produce(1, 0, 10), Some(2));
    cluster.heal();
    assert!(cluster.wait_for_isr_size(1, 1, 3, secs(5)));
    assert_eq!(cluster.judge(), Ok(RunVerdict::Held));
}

#[test]
#[should_panic(expected = "there is no partition t3/0")]
fn an_unknown_partition_is_a_mistake_of_the_test() {
    Cluster::new(3, boot).produce(3, 0, 1);
}
