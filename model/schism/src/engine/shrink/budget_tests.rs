//! Tests of shrinking if histories take far longer to judge than to simulate.

use super::minimise::{Budget, minimise};
use super::{new_shrinker, shrink_failure};
use crate::check::check;
use crate::engine::execute::repeats::find_violation;
use crate::engine::execute::time_limits::{begin_reruns, begin_shrinking};
use crate::engine::execute::{Engine, HARD_JUDGING_STEPS, Purpose};
use crate::engine::subject::RunVerdict;
use crate::engine::subject::clock::{BudgetClock, Work};
use crate::engine::trials::cases::generate_schedule;
use crate::values::{Json, Response};
use schism_core::node::{Event, Io, Node};
use schism_core::schedule::Schedule;
use schism_history::seed::{Draws, Seed};
use schism_history::spec::Spec;
use schism_history::verdict::Violation;
use schism_search::any_node::AnyOp;
use schism_search::counterexample::Cost;
use std::collections::BTreeMap;
use std::time::Duration;

/// A map without [`Spec::part`]. An operation has a key, and a value if it is a write.
struct Map;

impl Spec for Map {
    type Op = Json<(u64, Option<u64>)>;
    type Ret = Response<Option<u64>>;
    type State = BTreeMap<u64, u64>;

    fn init() -> Self::State {
        BTreeMap::new()
    }

    fn apply(map: &mut Self::State, op: &Self::Op) -> Self::Ret {
        Response(match **op {
            (key, Some(value)) => map.insert(key, value).and(None),
            (key, None) => map.get(&key).copied(),
        })
    }

    fn generate(draws: &mut Draws, unique: u64) -> Self::Op {
        Json::new((draws.below(20), draws.chance(3, 4).then_some(unique)))
    }

    fn is_read(op: &Self::Op) -> bool {
        op.1.is_none()
    }

    fn probe(unique: u64) -> Self::Op {
        Json::new((0, Some(unique)))
    }

    fn read_back(op: &Self::Op) -> Option<Self::Op> {
        Some(Json::new((op.0, None)))
    }
}

/// Leaves the result of some early writes unknown, and loses all data at a later one.
#[derive(Default)]
struct Store {
    /// Whether every second write is unknown, which makes most histories slow to judge.
    is_slow: bool,
    map: BTreeMap<u64, u64>,
    writes: u32,
}

impl Node for Store {
    type Spec = Map;
    type Message = ();
    type Timer = ();
    type View = ();

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        let Event::Request { id, op } = event else { return };
        let response = Map::apply(&mut self.map, &op);
        if !Map::is_read(&op) {
            self.writes += 1;
            match (self.is_slow, self.writes) {
                (false, 6) | (true, 23) => self.map.clear(),
                (false, 2..=3) => return io.unknown(id),
                (true, writes) if writes % 2 == 0 => return io.unknown(id),
                _ => {}
            }
        }
        io.ok(id, response);
    }

    fn view(&self) {}
}

fn engine() -> Engine {
    let mut check = check(|_| Store::default()).nodes(1).linearizable().seed(1).named("map");
    let settings = check.settings();
    (settings.save, settings.shrink_time_max, settings.shrink_runs_max) = (None, None, None);
    settings.effort.cases = 200;
    (check.subject.shape.operations, check.subject.shape.long) = (12..=14, false);
    check.engine().prepare().expect("a valid check")
}

fn failing_case(engine: &Engine) -> (Schedule<AnyOp>, Violation) {
    let mut cases = (0..200).map(|seed| generate_schedule(engine, Seed(seed)));
    let failing = cases.find_map(|case| find_violation(engine, &case).map(|found| (case, found)));
    failing.expect("the store loses data")
}

#[test]
fn cheap_runs_have_default_limits_that_count_work() {
    let series = [begin_shrinking(&engine()), begin_reruns(&engine(), "explain")];
    assert!(series.iter().all(|it| matches!(it.clock, BudgetClock::Work(..))));
    assert_eq!(series.map(|it| it.time_max), [60, 20].map(|it| Some(Duration::from_secs(it))));
}

#[test]
fn judging_uses_up_the_limit_of_shrinking() {
    let mut engine = engine();
    let (schedule, violation) = failing_case(&engine);
    let ((trace, _), work) = Work::measure(|| engine.run(&schedule, Purpose::Verdict(None)));
    // Less than the work of that run, but much more than that of simulating it.
    let limit = work.time(engine.policy()) / 2;
    assert!(limit > engine.policy().work(1, trace.counts.events) * 2, "{limit:?}");
    engine.shrink_share = Some(limit);
    let (shrinker, mut budget) = (new_shrinker(&engine.subject, schedule), Budget::new(&engine));
    let result =
        minimise(&engine, shrinker, &violation.failure, &mut budget, u64::MAX, &mut |_, _| {});
    assert_eq!((result.finished, budget.runs), (false, 0));
}

#[test]
fn a_failing_schedule_is_passed_on_before_a_second_run() {
    let mut engine = engine();
    engine.settings.shrink_runs_max = Some(0);
    let (schedule, _) = failing_case(&engine);
    let (_, one_run) = Work::measure(|| find_violation(&engine, &schedule));
    let (clock, mut first) = (BudgetClock::of_work(engine.policy()), None);
    shrink_failure(&engine, schedule.clone(), &Cost::default(), &mut |failing, _| {
        first.get_or_insert_with(|| (failing.to_string(), clock.elapsed()));
    });
    assert_eq!(first, Some((schedule.to_string(), one_run.time(engine.policy()))));
}

#[test]
fn a_hard_history_is_given_up_as_a_candidate_and_judged_once_as_a_failure() {
    let engine = engine();
    let (schedule, violation) = failing_case(&engine);
    let ((trace, _), mut work) = Work::measure(|| engine.run(&schedule, Purpose::Verdict(None)));
    let run = engine.try_candidate(&schedule, &violation.failure, work.judging_steps / 2);
    assert!(!run.is_judged);
    let (_, verdict) = engine.adopt_run(&schedule, &violation.failure, run);
    assert!(matches!(verdict, RunVerdict::Unknown(_)), "{verdict:?}");

    work.judging_steps = HARD_JUDGING_STEPS;
    engine.keep_hard_failure((&schedule, &trace), &violation, work);
    let (recalled, work) = Work::measure(|| find_violation(&engine, &schedule));
    assert_eq!((recalled, work.judging_steps), (Some(violation), 0));
}

#[test]
fn slow_histories_delay_a_report_only_by_some_seconds_of_work() {
    let store = |_: &mut Io<Store>| Store { is_slow: true, ..Store::default() };
    let check = check(store).nodes(1).linearizable().seed(1).cases(200).named("map");
    let mut check = check.case_timeout(Duration::from_secs(3_600));
    let settings = check.settings();
    (settings.save, settings.shrink_time_max, settings.shrink_runs_max) = (None, None, None);
    let (checked, work) = Work::measure(|| check.try_run(&mut |_| {}).expect("a valid check"));
    assert!(checked.report.contains("FAILED"), "{}", checked.report);
    assert!(checked.report.contains("`Spec::part`"), "{}", checked.report);
    assert!(work.judging_steps < 12 * HARD_JUDGING_STEPS, "{}", work.judging_steps);
}
