//! Tests of the metrics in virtual time, such as latency and recovery. They don't depend on the
//! number of threads, and measuring doesn't change a run. A metric above its limit is a failure,
//! which can be shrunk.

use crate::isolated_check;
use crate::nodes::{Behaviour, Store};
use schism::check::{Check, CheckReport, CheckVerdict};
use schism::metric::{Bound, Metric};
use schism::schedule::Timing;
use schism::spec::kv::{Op, Put};
use schism::{Event, Io, Nemesis, Node, RequestId, Role};
use schism_raft::{Config, raft_rs};
use std::time::Duration;

const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// A defect of the store. An "eighth value" is a put whose value is a multiple of 8.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Defect {
    None,
    /// Answers every eighth value only after 300 ms.
    Slow,
    /// Refuses every eighth value.
    Refuses,
    /// Never answers every eighth value.
    Silent,
    /// Becomes the leader after 700 ms instead of 50 ms.
    SlowElection,
}

/// A store that becomes the leader shortly after its start, and answers no request before that.
struct LeadingStore {
    wrong: Defect,
    leads: bool,
    waiting: Vec<(RequestId, Op)>,
    /// The requests that are answered later. The timer of each has its position as its value.
    delayed: Vec<RequestId>,
}

/// The value of the timer that makes the store the leader.
const LEAD: u64 = u64::MAX;

fn leading_store(wrong: Defect) -> impl Fn(&mut Io<Store>) -> Store + Send + Sync + 'static {
    move |io| {
        io.after(if wrong == Defect::SlowElection { ms(700) } else { ms(50) }, LEAD);
        let (waiting, delayed) = (Vec::new(), Vec::new());
        Store::new(LeadingStore { wrong, leads: false, waiting, delayed })
    }
}

impl LeadingStore {
    fn serve(&mut self, id: RequestId, op: Op, io: &mut Io<Store>) {
        let odd = matches!(op, Put(_, value) if value % 8 == 0 && value < 1_000);
        match self.wrong {
            Defect::Slow if odd => {
                io.after(ms(300), self.delayed.len() as u64);
                self.delayed.push(id);
            }
            Defect::Refuses if odd => io.refused(id),
            Defect::Silent if odd => {}
            _ => io.ok(id, None),
        }
    }
}

impl Behaviour for LeadingStore {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        match event {
            Event::Request { id, op } if self.leads => self.serve(id, op, io),
            Event::Request { id, op } => self.waiting.push((id, op)),
            Event::Timer(LEAD) => {
                self.leads = true;
                for (id, op) in std::mem::take(&mut self.waiting) {
                    self.serve(id, op, io);
                }
            }
            Event::Timer(position) => io.ok(self.delayed[position as usize], None),
            _ => {}
        }
    }

    fn role(&self) -> Role {
        if self.leads { Role::leader(1) } else { Role::NONE }
    }
}

fn run<N: Node>(check: Check<N>) -> CheckReport {
    check.try_run(&mut |_| {}).expect("it can be checked")
}

fn check_limit(wrong: Defect, figure: Metric, bound: Bound) -> CheckReport {
    let store = isolated_check(leading_store(wrong), &format!("{figure}"), 500).nodes(1);
    let store = if figure == Metric::Recovery {
        store.survives(Nemesis::new().crashes()).faults(1..=3)
    } else {
        store.faults(0..=0)
    };
    run(store.within(figure, bound))
}

#[test]
fn each_metric_has_a_limit_that_only_a_defective_store_exceeds() {
    for (wrong, figure, bound, clause, steps) in [
        (Defect::Slow, Metric::Latency(99.0), ms(100).into(), "an operation takes longer", 1),
        (Defect::Slow, Metric::Latency(100.0), ms(100).into(), "an operation takes longer", 1),
        (Defect::Refuses, Metric::Refused, 0.05.into(), "more are refused", 1),
        (Defect::Silent, Metric::Unknown, 0.05.into(), "more are unknown", 1),
        (
            Defect::SlowElection,
            Metric::Recovery,
            ms(100).into(),
            "no write is acknowledged for longer",
            1,
        ),
        (Defect::SlowElection, Metric::Leaderless, ms(100).into(), "nobody leads for longer", 0),
        (
            Defect::SlowElection,
            Metric::LeaderlessShare,
            0.3.into(),
            "nobody leads for a larger share",
            0,
        ),
    ] {
        let healthy = check_limit(Defect::None, figure, bound);
        assert_eq!(healthy.verdict, CheckVerdict::Pass, "{}", healthy.report);
        let broken = check_limit(wrong, figure, bound);
        assert_eq!(broken.property, Some(format!("within {figure}")), "{}", broken.report);
        assert_eq!(broken.clause.as_deref(), Some(clause), "{}", broken.report);
        let small = broken.counterexample.expect("it failed");
        assert_eq!(small.steps, steps, "{}", broken.report);
    }
}

/// Checks and measures raft-rs on this number of threads.
fn measure_raft(jobs: usize) -> CheckReport {
    let mut check = raft_check(measured_cases()).measure();
    check.settings().effort.jobs = jobs;
    run(check)
}

fn measured_cases() -> u64 {
    schism_test_scale::cases(200)
}

fn raft_check(cases: u64) -> Check<raft_rs::Server> {
    isolated_check(raft_rs::boot(Config::default()), "measured", cases)
        .survives(Nemesis::everything())
}

#[test]
fn measurements_do_not_depend_on_threads_or_change_a_run() {
    let one = measure_raft(1);
    let measures = one.tally.measures.as_deref().expect("it was measured");
    assert_eq!(measures.runs, measured_cases());
    let [ok, ..] = measures.operations;
    assert_eq!((measures.operations, measures.latency.count()), (one.tally.operations, ok));
    let faults: u64 = measures.recovery.values().map(|one| one.faults).sum();
    assert_eq!(faults, one.tally.effective_faults());
    assert_eq!(measure_raft(4).tally.measures, one.tally.measures);
    assert_eq!(run(raft_check(5)).tally.measures, None);
    // A search without measurements has other cases, so both get the same schedules.
    let checks = [raft_check(1), raft_check(1).measure()];
    let [plain, measured] = checks.map(|check| check.into_cases().expect("it is valid"));
    for schedule in (0..measured_cases()).map(|seed| measured.schedule(seed)) {
        assert_eq!(plain.digest(&schedule), measured.digest(&schedule), "{schedule}");
    }
}

#[test]
fn a_failed_hunt_has_no_measurements() {
    let check = isolated_check(leading_store(Defect::Silent), "fails", 100).nodes(1).faults(0..=0);
    let found = run(check.within(Metric::Unknown, 0.0).measure());
    assert_eq!((found.verdict, found.tally.measures), (CheckVerdict::Fail, None));
}

/// Checks that writes succeed again within 500 ms of a partition. Each case has one partition and
/// 40 operations.
fn check_recovery_from_partition<N: Node>(
    boot: impl Fn(&mut Io<N>) -> N + Send + Sync + 'static,
) -> CheckReport {
    // raft-rs drops a forwarded write during an election. The usual wait of a second for its answer would count.
    let timing = Timing { client_timeout: ms(100), ..Timing::DEFAULT };
    let check = isolated_check(boot, "parted", schism_test_scale::cases(1_000))
        .timing(timing)
        .survives(Nemesis::new().partitions());
    run(check.faults(1..=1).operations(40..=40).within(Metric::Recovery, ms(500)))
}

#[test]
fn a_raft_with_slow_elections_recovers_too_late() {
    let slow = Config { tick: ms(100), ..Config::default() };
    let broken = check_recovery_from_partition(raft_rs::boot(slow));
    assert_eq!(broken.property.as_deref(), Some("within recovery"), "{}", broken.report);
    let healthy = check_recovery_from_partition(raft_rs::boot(Config::default()));
    assert_eq!(healthy.verdict, CheckVerdict::Pass, "{}", healthy.report);
}

#[test]
fn a_limit_in_the_wrong_unit_is_rejected_before_any_run() {
    let check = raft_check(1).within(Metric::Refused, ms(5));
    let error = check.try_run(&mut |_| {}).expect_err("a share is no time").to_string();
    assert!(error.contains("refused is a share"), "{error}");
}
