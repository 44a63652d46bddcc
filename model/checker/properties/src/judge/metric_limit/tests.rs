//! Tests the limits of metrics with runs written as text.

use super::*;
use crate::judge::test_support::{Run, history};
use schism_core::fault::FaultKind;
use schism_history::spec::kv::PutGet;
use schism_recording::fault_timeline::{FaultInterval, FaultTimeline};

/// A timeline with two periods without a leader, until 0.2 s and from 2 s to 3.2 s, and a partition
/// by step 2 that ends at 3 s.
fn timeline() -> FaultTimeline {
    let span = |from, until| Span { from: Time::millis(from), until: Time::millis(until) };
    FaultTimeline {
        had_leader: true,
        leaderless: vec![span(0, 200), span(2_000, 3_200)],
        faults: vec![FaultInterval {
            step: 1,
            kind: FaultKind::Partitions,
            span: span(1_500, 3_000),
        }],
        ..FaultTimeline::default()
    }
}

/// Operations of a run that lasts 20 s.
const LINES: &str = "
    300..310 c0 n1 put k1 5 -> ok
    400..410 c0 n1 get k1 -> 5
    2500..2510 c1 n2 put k1 6 -> refused
    3050..3060 c1 n2 put k1 7 -> refused
    3100..3350 c0 n1 put k1 8 -> ok
    3400..4400 c1 n2 put k1 9 -> unknown
    5000..5010 probe n1 put k1 900 -> ok
";

fn judge(limit: &str, lines: &str, timeline: FaultTimeline) -> Verdict {
    let run = Run::<PutGet> { history: history(lines), timeline, ..Run::new() };
    MetricWithinLimit::new(limit.parse().expect("it is a limit")).judge(&run.seen())
}

fn violation(limit: &str) -> Violation {
    match judge(limit, LINES, timeline()) {
        Verdict::Fail(violation) => violation,
        other => panic!("{limit}: {other:?}"),
    }
}

#[test]
fn a_metric_may_equal_its_limit() {
    for (holds, fails) in [
        ("latency.max=250ms", "latency.max=249ms"),
        ("latency.p67=250ms", "latency.p67=249999us"),
        ("latency.p66=10ms", "latency.p66=9ms"),
        ("recovery=350ms", "recovery=349ms"),
        ("outage=1350ms", "outage=1349ms"),
        ("leaderless=1200ms", "leaderless=1199ms"),
        ("leaderless.share=7%", "leaderless.share=6.9%"),
        ("refused=33.4%", "refused=33.3%"),
        ("unknown=16.7%", "unknown=16.6%"),
    ] {
        assert_eq!(judge(holds, LINES, timeline()), Verdict::Pass, "{holds}");
        let failure = violation(fails).failure;
        assert_eq!(failure.property, format!("within {}", fails.split('=').next().unwrap_or("")));
    }
}

#[test]
fn a_latency_is_reported_with_its_operation_and_rank() {
    let found = violation("latency.p99=200ms");
    assert_eq!(found.failure.to_string(), "within latency.p99: an operation takes longer");
    assert_eq!(found.headline, "put k1 8 took 250 ms");
    assert_eq!(
        found.explanation,
        "c0's put k1 8, asked of n1 at 3.100 s, was answered 250 ms later. It is number 3 of 3 \
         successful operations by latency, so the run's p99 is 250 ms; 200 ms are allowed."
    );
    assert_eq!((found.operations, found.at), (vec![4], Time::millis(3_350)));
}

#[test]
fn a_recovery_is_reported_with_its_fault_and_write() {
    let found = violation("recovery=300ms");
    assert_eq!(found.failure.to_string(), "within recovery: no write is acknowledged for longer");
    assert_eq!(found.headline, "350 ms without a write after a fault had ended (partitions)");
    assert_eq!(
        found.explanation,
        "The fault of step 2 (partitions) ended at 3.000 s. The first write to be acknowledged \
         after that was c0's put k1 8, asked of n1 at 3.100 s, at 3.350 s. For 350 ms of that time \
         a client waited for a write, writes kept failing, or nobody led; 300 ms are allowed."
    );
    assert_eq!(found.operations, [3, 4]);
}

#[test]
fn leaderless_time_is_reported_with_its_definition() {
    let found = violation("leaderless=1s");
    assert_eq!(found.failure.to_string(), "within leaderless: nobody leads for longer");
    assert_eq!(
        found.explanation,
        "From 2.000 s to 3.200 s, for 1200 ms, no node that was up and running said that it leads \
         and could talk to a majority of the voters; 1000 ms are allowed."
    );
    let found = violation("leaderless.share=5%");
    assert_eq!(found.headline, "there was no leader for 7% of the run");
    assert!(
        found.explanation.starts_with("For 1400 ms of 20.000 s no node"),
        "{}",
        found.explanation
    );
}

#[test]
fn formats_microseconds_and_tenths_of_a_percent() {
    let times = [1_014_500, 812_000, 7, 0].map(|us| format_millis(Duration::from_micros(us)));
    assert_eq!(times, ["1014.5 ms", "812 ms", "0.007 ms", "0 ms"]);
    assert_eq!([1.0, 0.05, 1.0 / 3.0].map(format_percent), ["100%", "5%", "33.3%"]);
}

#[test]
fn shares_are_reported_with_their_first_operation() {
    let found = violation("refused=5%");
    assert_eq!(
        found.explanation,
        "2 of the clients' 6 operations ended refused: 33.3%; 5% are allowed. The first was c1's \
         put k1 6, asked of n2 at 2.500 s, until 2.510 s."
    );
    assert_eq!(violation("unknown=0%").operations, [5]);
}

#[test]
fn runs_without_data_pass() {
    let silent = || FaultTimeline { had_leader: false, ..timeline() };
    for limit in ["leaderless=1ms", "leaderless.share=0%"] {
        assert_eq!(judge(limit, LINES, silent()), Verdict::Pass, "{limit}");
    }
    for limit in ["latency.p99=1ms", "recovery=1ms", "refused=0%", "unknown=0%"] {
        assert_eq!(judge(limit, "", FaultTimeline::default()), Verdict::Pass, "{limit}");
    }
}

#[test]
fn an_outage_needs_no_fault() {
    let lines = "300..310 c0 n1 put k1 5 -> ok\n400..4400 c0 n1 put k1 6 -> ok";
    assert_eq!(judge("outage=4s", lines, FaultTimeline::default()), Verdict::Pass);
    let Verdict::Fail(found) = judge("outage=3s", lines, FaultTimeline::default()) else {
        panic!("no write succeeded for 4 s");
    };
    assert_eq!(found.headline, "an outage of 4000 ms without a write");
    assert_eq!(found.operations, [1]);
}
