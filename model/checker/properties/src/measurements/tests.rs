//! Checks each measurement exactly, on a trace written by hand.

use super::*;
use crate::judge::test_support::Mute;
use schism_core::fault::FaultKind;
use schism_history::history::{History, Moment, Operation};
use schism_history::id::{ClientId, NodeId, RequestId};
use schism_history::spec::kv::{Answer, Get, Op, Put, PutGet};
use schism_history::time::Time;
use schism_recording::fault_timeline::{FaultInterval, FaultTimeline, Span};
use schism_recording::trace::Recording;
use schism_reference::fact::{Fact, FactRecord};
use std::time::Duration;

const fn at(ms: u64) -> Moment {
    Moment { order: ms, time: Time::millis(ms) }
}

const fn span(from: u64, until: u64) -> Span {
    Span { from: Time::millis(from), until: Time::millis(until) }
}

fn operation(
    client: ClientId,
    op: Op,
    times: (u64, u64),
    end: Outcome<Answer>,
) -> Operation<PutGet> {
    Operation {
        request: RequestId { client, number: 0 },
        node: Some(NodeId(1)),
        op,
        invoked: at(times.0),
        outcome: end,
        completed: at(times.1),
        was_resent: false,
        step: None,
    }
}

/// A run of ten seconds with a partition, two crashes at the same time, five operations, and a
/// probe.
fn trace() -> Trace<Mute<PutGet>> {
    let ok = || Outcome::Ok(Answer(None));
    let c0 = |op, times, end| operation(ClientId(0), op, times, end);
    let operations = vec![
        c0(Put(1, 1), (500, 510), ok()),
        c0(Get(1), (600, 601), ok()),
        c0(Put(1, 2), (1_500, 2_500), Outcome::Unknown),
        c0(Put(1, 3), (3_100, 3_400), ok()),
        c0(Put(1, 4), (6_000, 6_010), Outcome::Refused),
        operation(ClientId::PROBE, Put(0, 900), (9_000, 9_020), ok()),
    ];
    let fault = |step, kind, span| FaultInterval { step, kind, span };
    let fault_timeline = FaultTimeline {
        had_leader: true,
        leaderless: vec![span(0, 250), span(2_000, 3_250)],
        faults: vec![
            fault(0, FaultKind::Partitions, span(1_000, 3_000)),
            fault(1, FaultKind::Crashes, span(5_000, 5_500)),
            fault(2, FaultKind::Crashes, span(5_000, 7_000)),
        ],
        ..FaultTimeline::default()
    };
    Trace {
        history: History { operations },
        fault_timeline,
        ended: at(10_000),
        ..Trace::new(Recording::ALL)
    }
}

#[test]
fn each_measurement_of_a_run_is_exact() {
    let measures = measure(&trace());
    assert_eq!((measures.runs, measures.time_us), (1, 10_000_000));
    assert_eq!(measures.operations, [3, 1, 1]);
    assert_eq!((measures.refused_share() * 5.0, measures.unknown_share() * 5.0), (1.0, 1.0));
    let latency = [1.0, 50.0, 100.0].map(|percent| measures.latency.percentile(percent));
    assert_eq!(latency.map(|time| time.as_millis()), [1, 10, 300]);
    assert_eq!(measures.leaderless_share(), Some(0.15));
    assert_eq!(measures.leaderless_max, Duration::from_millis(1_250));
    // The partition ends at 3 s. There is no leader until 3.25 s, and a client waits from 3.1 s to
    // 3.4 s.
    let partitions = &measures.recovery[&FaultKind::Partitions];
    assert_eq!((partitions.faults, partitions.durations.count()), (1, 1));
    assert_eq!(partitions.durations.max(), Duration::from_millis(400));
    // The first crash ends while the second is in effect. After that, the probe is the first write.
    let crashes = &measures.recovery[&FaultKind::Crashes];
    assert_eq!((crashes.faults, crashes.durations.count()), (2, 1));
    assert_eq!(crashes.durations.max(), Duration::from_millis(20));
    assert_eq!(measures.recovery.len(), 2);
    // The partition interrupts the service from 1.5 s, when a client begins to wait, to 3.4 s. After
    // each crash a write is refused after 10 ms, and the probe takes 20 ms.
    let outages = [1.0, 100.0].map(|percent| measures.outages.percentile(percent).as_millis());
    assert_eq!((measures.outages.count(), outages), (3, [30, 1_900]));
    assert_eq!(measures.acked_writes, None);
}

#[test]
fn runs_are_added_up_as_they_are_merged() {
    let mut twice = measure(&trace());
    add_run(&mut twice, &trace());
    let mut merged = measure(&trace());
    merged.merge(&measure(&trace()));
    assert_eq!(twice, merged);
    assert_eq!((twice.runs, twice.latency.count(), twice.leaderless_share()), (2, 6, Some(0.15)));
}

#[test]
fn group_measurements_are_counted_if_members_report_them() {
    assert_eq!(measure(&trace()).group, None);
    let lines = "0 n1 joins as generation 0
        0 n2 joins as generation 0
        10 n1 believes n2.0 alive (incarnation 0)
        1000 n1 hears 81
        1014 n2 hears 81
        1020 n3 hears 81
        2000 n1 believes n2.0 suspect (incarnation 0)
        2010 n1 believes n2.0 suspect (incarnation 0)
        2400 n1 believes n2.0 down (incarnation 0)
        4500 n1 believes n3.0 suspect (incarnation 0)
        4900 n1 believes n3.0 down (incarnation 0)
        6000 n2 leaves
        6010 n3 believes n2.0 down (incarnation 0)";
    let facts = lines.lines().zip(1..).map(|(line, order)| {
        let mut words = line.trim().splitn(3, ' ');
        let mut next = || words.next().expect("a line has a time, a node and what it says");
        let time = Time::millis(next().parse().expect("a time is a number"));
        let node = NodeId(next().trim_start_matches('n').parse().expect("a node has a number"));
        let fact = Fact::Member(next().parse().expect("it can be said"));
        FactRecord { time, order, node, incarnation: 0, fact }
    });
    let mut trace = trace();
    trace.facts = facts.collect();
    trace.fault_timeline.downtimes = vec![(NodeId(3), span(4_000, 8_000))];
    let group = measure(&trace).group.expect("members told of each other");
    let spread = |spread: &DurationHistogram| (spread.count(), spread.max());
    assert_eq!(spread(&group.broadcasts), (2, Duration::from_millis(20)));
    // The death of n3 is noticed after 0.9 s. n2 is believed down while it is up; after it has
    // left, that is no mistake.
    assert_eq!(spread(&group.failure_detection), (1, Duration::from_millis(900)));
    assert_eq!((group.false_suspicions, group.false_deaths), (1, 1));
    let mut twice = measure(&trace);
    add_run(&mut twice, &trace);
    let twice = twice.group.expect("members told of each other");
    assert_eq!(
        (twice.broadcasts.count(), twice.failure_detection.count(), twice.false_deaths),
        (4, 2, 2)
    );
}

const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

fn spread(times: impl IntoIterator<Item = Duration>) -> DurationHistogram {
    let mut spread = DurationHistogram::default();
    times.into_iter().for_each(|time| spread.record(time));
    spread
}

#[test]
fn percentiles_are_nearest_ranks() {
    let spread = spread((1..=1_000).map(Duration::from_micros));
    let at = |percent| spread.percentile(percent).as_micros();
    assert_eq!([at(50.0), at(90.0), at(99.0), at(99.9), at(100.0)], [500, 900, 990, 999, 1_000]);
    assert_eq!((spread.count(), spread.max()), (1_000, ms(1)));
}

#[test]
fn percentiles_are_exact_to_a_thousandth_and_the_maximum_is_exact() {
    let spread = spread([ms(20), ms(1_234), Duration::from_micros(9_876_543)]);
    let half = spread.percentile(50.0);
    assert!(half >= ms(1_234) && half <= ms(1_236), "{half:?}");
    assert_eq!(spread.percentile(99.0), Duration::from_micros(9_876_543));
    let never = self::spread([Duration::MAX]);
    assert_eq!(never.max(), Duration::MAX);
}

#[test]
fn an_empty_histogram_has_zero_durations() {
    let none = DurationHistogram::default();
    assert_eq!((none.count(), none.percentile(99.0), none.max()), (0, ms(0), ms(0)));
    assert_eq!(Measurements::default().refused_share().to_bits(), 0.0_f64.to_bits());
    assert_eq!(Measurements::default().leaderless_share(), None);
}

/// Measurements of a run, different for each number.
fn run(number: u64) -> Measurements {
    let kind = FaultKind::ALL[number as usize % 3];
    let times = (0..number).map(|n| Duration::from_micros(n * n * 77 + number));
    Measurements {
        evidence: schism_history::evidence::Evidence::default(),
        profile: Default::default(),
        runs: 1,
        latency: spread(times.clone()),
        operations: [number, number % 5, number % 7],
        time_us: 10_000 + number,
        runs_with_leader: number % 2,
        leaderless_us: number,
        leaderless_max: ms(number % 11),
        group: number.is_multiple_of(2).then(|| GroupMeasurements {
            broadcasts: spread(times.clone()),
            failure_detection: spread(times.clone().take(3)),
            false_suspicions: number,
            false_deaths: number % 3,
        }),
        recovery: BTreeMap::from([(
            kind,
            RecoveryTimes { faults: number, durations: spread(times.clone()) },
        )]),
        outages: spread(times),
        acked_writes: number
            .is_multiple_of(3)
            .then_some(AckedWrites { acked: number, lost: number % 2 }),
        gauges: BTreeMap::from([(["queue", "alive"][number as usize % 2], {
            let mut gauge = GaugeMeasurements::new();
            (0..number).for_each(|n| gauge.record(n, ms(n)));
            gauge
        })]),
    }
}

#[test]
fn the_median_of_a_gauge_counts_each_value_for_as_long_as_it_lasted() {
    let mut gauge = GaugeMeasurements::new();
    for (value, lasted) in [(7, 10), (0, 4), (u64::MAX, 0), (9, 5)] {
        gauge.record(value, ms(lasted));
    }
    assert_eq!([gauge.min, gauge.median(), gauge.max], [0, 7, u64::MAX]);
}

#[test]
fn measures_merge_to_the_same_in_any_order_and_grouping() {
    let all = |numbers: &mut dyn Iterator<Item = u64>| {
        numbers.fold(Measurements::default(), |mut sum, number| {
            sum.merge(&run(number));
            sum
        })
    };
    let upwards = all(&mut (0..100));
    let mut grouped = all(&mut (50..100).rev());
    grouped.merge(&all(&mut (0..50).rev()));
    assert_eq!((upwards.runs, upwards.operations[0]), (100, 4_950));
    assert_eq!(upwards, grouped);
}

#[test]
fn memory_does_not_grow_with_the_number_of_durations() {
    let spread = spread((0..200_000).map(|n| Duration::from_micros(n * 1_000_003)));
    let bytes = spread.histogram.map_or(0, |histogram| histogram.distinct_values() * 8);
    assert!(bytes < 300_000, "{bytes}");
}
