//! Programs that use the crate `schism`.

use super::store::{LEADER, Registers, Store, boot, broken, correct};
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::TestRunner;
use schism::check::{Check, CheckReport, CheckVerdict, Cluster, RunVerdict, ScheduleOf, schedules};
use schism::history::Outcome;
use schism::internal::Runner;
use schism::observation::Observation;
use schism::scenario::{Scenario, crash, gauge, leader, millis, partition, secs};
use schism::spec::kv::{Answer, Get, Op, Put};
use schism::verdict::{Failure, Violation};
use schism::{Error, Metric, Nemesis, NodeId, Property, Trace, Verdict};
use schism_history::consistency::ConsistencyModel;
use schism_search::generate::Shape;
use schism_search::saved_failure;
use std::path::PathBuf;

pub(super) fn report(check: Check<Store>) -> CheckReport {
    check.try_run(&mut |_: u64| {}).expect("the settings are valid")
}

#[test]
fn a_correct_store_passes() {
    correct().cases(500).run();
}

#[test]
#[should_panic(expected = "store")]
fn a_broken_store_fails_the_test() {
    broken().run();
}

#[test]
fn the_builder_takes_its_options() {
    let check = correct()
        .nodes(1..=1)
        .clients(2)
        .operations(4..=12)
        .faults(1..=2)
        .keeps_writes()
        .consistent(ConsistencyModel::Sequential)
        .available(secs(60))
        .agree("one leader", |leader| Some((1, *leader)))
        .same_state(|leader| (1, *leader))
        .always("the first node leads", |leader| *leader == LEADER)
        .reaches("a leader", |leader| *leader == LEADER)
        .within(Metric::Gauge("ready"), 1_u64)
        .measure();
    let found = report(check.clone());
    assert!(found.counterexample.is_none(), "{}", found.report);
    assert_eq!((found.name.as_str(), found.seed, found.tally.cases), ("store", 1, 30));
    assert!(report(check.always("never", |_| false)).counterexample.is_some());
}

#[test]
fn a_failure_is_shrunk_saved_and_replayed() -> Result<(), Error> {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut check = broken();
    check.settings().save = Some(folder.path().to_owned());
    let found = report(check);
    assert_eq!(found.property.as_deref(), Some("linearizable"));
    let small = found.counterexample.expect("it fails");
    assert!(small.steps <= small.original_steps && small.faults > 0);
    let saved = saved_failure::read(&small.file.expect("it was saved"))?;
    assert_eq!(broken().replay(&saved, None, "a file")?.verdict, CheckVerdict::Fail);
    Ok(())
}

#[test]
fn cases_are_generated_judged_and_shrunk_one_by_one() -> Result<(), Error> {
    let cases = broken().into_cases()?;
    let fails =
        |schedule: &ScheduleOf<Store>| matches!(cases.judge(schedule), RunVerdict::Broken(_));
    let schedule = (0..2_000).map(|seed| cases.schedule(seed)).find(fails).expect("one fails");
    assert_eq!(cases.digest(&schedule), cases.digest(&schedule.to_string().parse()?));
    assert!(fails(&cases.shrink(&schedule).expect("it fails").schedule));
    Ok(())
}

#[test]
fn a_cluster_is_controlled_by_hand() -> Result<(), Error> {
    let mut cluster = Cluster::new(2, boot);
    assert!(cluster.wait_until(gauge("ready").is(1), secs(1)));
    cluster.advance(secs(1));
    assert_eq!((cluster.current_leader(), cluster.gauge(LEADER, "ready")), (Some(LEADER), Some(1)));
    assert_eq!(cluster.request(0, NodeId(2), Put(1, 7)), Outcome::Ok(Answer(None)));
    cluster.partition(&[&[LEADER], &[NodeId(2)]]);
    assert!(!matches!(cluster.request(1, NodeId(2), Get(1)), Outcome::Ok(_)));
    cluster.heal();
    cluster.kill(LEADER);
    cluster.advance(millis(50));
    assert_eq!(cluster.current_leader(), None);
    cluster.restart(LEADER);
    cluster.slow_network(2);
    cluster.advance(secs(1));
    assert_eq!(cluster.request(0, NodeId(2), Get(1)), Outcome::Ok(Answer(Some(7))));
    assert!(!matches!(cluster.judge()?, RunVerdict::Broken(_)));

    let mut cluster = Cluster::from_check(correct(), 1);
    cluster.expect(gauge("ready").is(2).within(secs(1)));
    assert_eq!(cluster.schedule().steps.len(), 1);
    assert!(cluster.shrink()?.is_some());
    Ok(())
}

struct NoOperations;

impl Property<Store> for NoOperations {
    fn name(&self) -> &str {
        "no operations"
    }

    fn judge(&self, observation: &Observation<'_, Store>) -> Verdict {
        if observation.history.operations.is_empty() || observation.views().is_empty() {
            return Verdict::Pass;
        }
        Verdict::Fail(Violation {
            failure: Failure { property: self.name().to_owned(), clause: "one".to_owned() },
            headline: "a client sent a request".to_owned(),
            explanation: String::new(),
            rule: String::new(),
            at: observation.ended.time,
            nodes: vec![LEADER],
            operations: vec![0],
        })
    }
}

#[test]
fn a_custom_property_is_judged() {
    let found = report(correct().property(NoOperations));
    assert_eq!(found.property.as_deref(), Some("no operations"));
    assert_eq!(found.clause.as_deref(), Some("one"));
}

/// Runs schedules on the nodes of another check.
struct OtherNodes(Check<Store>);

impl Runner<Store> for OtherNodes {
    fn validate(&self, claim: &Nemesis) -> Result<(), Error> {
        if *claim == Nemesis::everything() { Err(Error::new("too many faults")) } else { Ok(()) }
    }

    fn adapt(&self, schedule: ScheduleOf<Store>) -> ScheduleOf<Store> {
        schedule
    }

    fn run(&self, schedule: &ScheduleOf<Store>) -> Trace<Store> {
        self.0.subject.run(schedule, self.0.subject.full_recording())
    }

    fn rate_runs(&self) -> u32 {
        3
    }

    fn keep_failure(&self, _: &ScheduleOf<Store>, _: &Violation, _: &Trace<Store>) {}

    fn kept_failure(
        &self,
        _: &ScheduleOf<Store>,
        _: Option<&Failure>,
    ) -> Option<(Violation, Trace<Store>)> {
        None
    }

    fn save_record(&self, _: &Trace<Store>) -> Vec<(&'static str, PathBuf)> {
        Vec::new()
    }
}

#[test]
fn a_custom_runner_replaces_the_simulator() {
    let check = correct().run_on(OtherNodes(broken())).cases(2_000);
    assert_eq!(report(check.clone()).property.as_deref(), Some("linearizable"));
    assert!(check.survives(Nemesis::everything()).try_run(&mut |_| {}).is_err());
}

#[test]
fn a_scenario_is_built_run_and_varied() -> Result<(), Error> {
    let text = |limit| {
        let scenario: Scenario<Op> = Scenario::named("restart")
            .nodes(2)
            .seed(7)
            .lasting(secs(8))
            .load(0, 1, millis(200), secs(8))
            .after(secs(1))
            .inject(partition([0], [1]).lasting(secs(1)))
            .after(secs(2))
            .inject(crash(0).lasting(secs(2)))
            .after(millis(100))
            .expect(leader().within(limit));
        scenario.to_text()
    };
    let met = correct().run_scenario("restart", &text(secs(3)))?;
    assert_eq!((met.checked.verdict, met.answers.len()), (CheckVerdict::Pass, 1));
    let missed = correct().run_scenario("restart", &text(millis(1)))?;
    assert_eq!(missed.checked.verdict, CheckVerdict::Fail);
    let kept = correct().vary_scenario(&text(secs(3)))?.count_kept_expectations(1, 5);
    assert_eq!(kept.map(|kept| (kept.cases, kept.expectations)), Some((5, 1)));
    Ok(())
}

#[test]
fn schedules_are_a_proptest_strategy() {
    let strategy = schedules::<Registers>(Shape::default());
    let mut tree = strategy.new_tree(&mut TestRunner::deterministic()).expect("none is rejected");
    assert_eq!(tree.current().to_string().parse(), Ok(tree.current()));
    assert!(tree.simplify());
}
