//! Tests of gauges: what schedules can expect of them, the limits that a check can set, and where
//! they are shown. Each expectation is tested with a healthy group and with one that breaks it.

use crate::isolated_check;
use crate::nodes::{Behaviour, Payload, Store};
use schism::check::{CheckVerdict, Cluster, ScenarioResult};
use schism::metric::Metric;
use schism::scenario::{gauge, millis, secs};
use schism::spec::kv::{Op, Put};
use schism::{Event, Io, Nemesis, NodeId, RequestId, Role, Schedule, Time, check};
use schism_simulator::{Recording, execute};
use std::collections::{BTreeMap, VecDeque};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Defect {
    None,
    /// Answers one request in 50 ms instead of all at once.
    Slow,
    /// Refuses every second write.
    Refuses,
    /// Ignores members that were silent once.
    Unforgiving,
}

/// A member of a group. It counts the members that it hears, and the requests that wait.
struct Member {
    defect: Defect,
    heard: BTreeMap<NodeId, Time>,
    lost: Vec<NodeId>,
    waiting: VecDeque<(RequestId, Op)>,
    writes: u64,
    reports: bool,
}

fn member(defect: Defect, reports: bool) -> impl Fn(&mut Io<Store>) -> Store + Send + Sync {
    move |io| {
        io.every(millis(50), 0);
        let (heard, lost, waiting) = Default::default();
        Store::new(Member { defect, heard, lost, waiting, writes: 0, reports })
    }
}

impl Member {
    fn answer_next(&mut self, io: &mut Io<Store>) {
        let Some((request, op)) = self.waiting.pop_front() else { return };
        let is_write = matches!(op, Put(..));
        self.writes += u64::from(is_write);
        if self.defect == Defect::Refuses && is_write && self.writes.is_multiple_of(2) {
            io.refused(request);
        } else {
            io.ok(request, None);
        }
    }
}

impl Behaviour for Member {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        match event {
            Event::Message { from, .. } if !self.lost.contains(&from) => {
                self.heard.insert(from, io.now());
            }
            Event::Request { id, op } => {
                self.waiting.push_back((id, op));
                if self.defect != Defect::Slow {
                    self.answer_next(io);
                }
            }
            Event::Timer(_) => {
                self.answer_next(io);
                io.peers().into_iter().for_each(|peer| io.send(peer, Payload::new(0)));
                let now = io.now();
                let silent = |at: &Time| now.since(*at) > millis(200);
                if self.defect == Defect::Unforgiving {
                    self.lost
                        .extend(self.heard.iter().filter(|(_, at)| silent(at)).map(|(n, _)| *n));
                }
                self.heard.retain(|_, at| !silent(at));
            }
            _ => {}
        }
        if self.reports {
            io.gauge("queue", self.waiting.len() as u64);
            io.gauge("alive", 1 + self.heard.len() as u64);
        }
    }

    fn role(&self) -> Role {
        Role::named("member", 1)
    }
}

/// n3 is down for a second, while a client sends 50 writes a second to n1.
fn run(defect: Defect, expectation: &str) -> ScenarioResult {
    let text = format!(
        "nodes 3  quiet  survives crashes
         @1s     load c0 -> n1 every 20ms for 5s
         @2s     crash n3
         @2500ms expect {expectation}
         @3s     restart n3"
    );
    let result = check(member(defect, true)).named("group").run_scenario("outage", &text);
    result.unwrap_or_else(|error| panic!("{expectation}: {error}"))
}

#[test]
fn only_a_defective_group_breaks_what_is_expected() {
    for (expectation, defect, clause, observed) in [
        ("alive of n1 n2 is 2", Defect::None, None, "alive is 2 at n1 n2"),
        ("alive is 3 within 2s", Defect::None, None, "alive is 3 at n1 n2 n3, after 555 ms"),
        ("alive back within 2s", Defect::None, None, "alive is 3 at n1 n2 n3, after 555 ms"),
        (
            "alive back within 2s",
            Defect::Unforgiving,
            Some("gauge alive"),
            "alive is 2 at n1 n2 (before the fault, 3 at n1 n2), at the end",
        ),
        ("queue of member below 5 for 2s", Defect::None, None, "queue is 0 at n1, all the time"),
        (
            "queue of member below 5 for 2s",
            Defect::Slow,
            Some("gauge queue"),
            "queue is 46 at n1, after 0 us",
        ),
        ("alive above 2 within 3s", Defect::None, None, "alive is 3 at n1 n2 n3, after 555 ms"),
        ("70% of writes within 1s", Defect::None, None, "28 of 28 acknowledged, 100%"),
        (
            "70% of writes within 1s",
            Defect::Refuses,
            Some("enough writes are acknowledged"),
            "14 of 28 acknowledged, 50%",
        ),
    ] {
        let result = run(defect, expectation);
        let report = &result.checked.report;
        assert_eq!(result.answers[0].observed, observed, "{expectation}: {report}");
        assert_eq!(result.checked.clause.as_deref(), clause, "{expectation}: {report}");
        let verdict = if clause.is_none() { CheckVerdict::Pass } else { CheckVerdict::Fail };
        assert_eq!(result.checked.verdict, verdict, "{expectation}: {report}");
    }
}

#[test]
fn a_report_shows_the_gauges_at_the_failure() {
    let report = run(Defect::Unforgiving, "alive back within 2s").checked.report;
    let gauges = report.lines().find(|line| line.starts_with("  gauges ")).unwrap_or(&report);
    assert_eq!(gauges, "  gauges    alive 2 at n1 n2, 3 at n3 · queue 0 at n1 n2 n3");
    assert!(report.contains("\n  gauge     alive: min 1 · median 3 · max 3\n"), "{report}");
}

#[test]
fn an_expectation_of_a_gauge_without_a_value_is_unknown() {
    for (expectation, reason) in [
        ("quue below 5", "quue below 5: no node reports quue; they report alive, queue"),
        ("alive of n3 is 3", "alive of n3 is 3: n3 had no value of alive then"),
    ] {
        let result = run(Defect::None, expectation).checked;
        assert_eq!(result.verdict, CheckVerdict::Unknown, "{}", result.report);
        let words: Vec<&str> = result.report.split_whitespace().collect();
        assert!(words.join(" ").contains(reason), "{}", result.report);
    }
}

#[test]
fn gauges_never_change_a_run() {
    let schedule: Schedule<Op> = "nodes 3  quiet  survives crashes
        @100ms  c0 -> n1  put k1 1
        @200ms  crash n1 after effect 2 of its next event
        @300ms  crash n2 before its next send"
        .parse()
        .expect("it can be read");
    let digest = |reports, gauges| {
        let recording = Recording { gauges, ..Recording::default() };
        let trace = execute(&schedule, &member(Defect::None, reports), recording);
        assert_eq!(trace.gauges.records.is_empty(), !(reports && gauges));
        trace.digest
    };
    assert_eq!([digest(true, true), digest(true, false)], [digest(false, true); 2]);
}

#[test]
fn a_gauge_above_its_limit_is_a_failure_that_shrinks() {
    let limited = |defect, name: &'static str| {
        let group = isolated_check(member(defect, true), "group", 300).nodes(1);
        let group = group.survives(Nemesis::new()).within(Metric::Gauge(name), 2);
        group.try_run(&mut |_| {}).expect("it can be checked")
    };
    let healthy = limited(Defect::None, "queue");
    assert_eq!(healthy.verdict, CheckVerdict::Pass, "{}", healthy.report);
    let slow = limited(Defect::Slow, "queue");
    assert_eq!(slow.property.as_deref(), Some("within gauge.queue"), "{}", slow.report);
    assert!(slow.report.contains("queue of n1 was 3"), "{}", slow.report);
    assert!(slow.counterexample.is_some_and(|small| small.steps <= 3), "{}", slow.report);
    let misspelt = limited(Defect::None, "quue");
    assert_eq!(misspelt.verdict, CheckVerdict::Unknown, "{}", misspelt.report);
    assert!(misspelt.report.contains("reports quue; they report alive"), "{}", misspelt.report);
}

#[test]
fn a_test_can_wait_for_a_gauge() {
    let mut cluster = Cluster::new(3, member(Defect::None, true));
    let n1 = NodeId(1);
    assert_eq!(cluster.gauge(n1, "alive"), None);
    assert!(cluster.wait_until(gauge("alive").is(3), secs(1)));
    assert_eq!(cluster.gauge(n1, "alive"), Some(3));
    cluster.kill(NodeId(2));
    assert!(cluster.wait_until(gauge("alive").of(0).below(3), secs(1)));
    assert_eq!((cluster.gauge(n1, "alive"), cluster.gauge(NodeId(2), "alive")), (Some(2), None));
    let before = cluster.now();
    assert!(!cluster.wait_until(gauge("alive").of(0).is(3), secs(1)));
    assert_eq!(cluster.now(), before + secs(1));
}
