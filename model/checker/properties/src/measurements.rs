//! Measurements of one run, or of many: latency, time without a leader, recovery from faults.
//!
//! Every part is a sum, a maximum or a histogram of counts. Measurements can therefore be merged in
//! any order, on any number of threads, with the same result, and their size does not grow with the
//! number of runs.

mod acked_writes;
#[cfg(test)]
mod tests;

pub use acked_writes::{AckedWrites, count_acked_writes};

use crate::experiment::RunProfile;
use hdrhistogram::Histogram;
use schism_core::fault::FaultKind;
use schism_core::gauge::GaugeRecord;
use schism_core::node::Node;
use schism_history::history::Outcome;
use schism_history::id::NodeId;
use schism_history::time::{Time, micros};
use schism_recording::observation::observe;
use schism_recording::trace::Trace;
use schism_reference::fact::{Fact, MemberFact, MemberStatus};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Measurements of one run, or of many.
#[derive(Clone, Default, PartialEq, Debug)]
pub struct Measurements {
    /// Number of runs.
    pub runs: u64,
    /// How many writes and reads of clients succeeded.
    pub evidence: schism_history::evidence::Evidence,
    /// How long clients waited for operations that succeeded. The checker's own probes are not
    /// included.
    pub latency: DurationHistogram,
    /// Number of the clients' operations that succeeded, that were refused, and whose outcome is
    /// unknown.
    pub operations: [u64; 3],
    /// Total duration of the runs, in microseconds.
    pub time_us: u64,
    /// Number of runs in which a node reported that it leads.
    pub runs_with_leader: u64,
    /// Total time without a leader, in microseconds.
    pub leaderless_us: u64,
    /// The longest time without a leader.
    pub leaderless_max: Duration,
    /// Measurements of group membership, if nodes report it.
    pub group: Option<GroupMeasurements>,
    /// Recovery from faults, by kind of fault.
    pub recovery: BTreeMap<FaultKind, RecoveryTimes>,
    /// For each fault, the time without service from its start to the next acknowledged write; see
    /// [`FaultTimeline::outages`](schism_recording::fault_timeline::FaultTimeline::outages).
    pub outages: DurationHistogram,
    /// Acknowledged writes and those of them that were lost, in the runs that show it.
    pub acked_writes: Option<AckedWrites>,
    /// The values of the gauges that nodes report, by name.
    pub gauges: BTreeMap<&'static str, GaugeMeasurements>,
    /// The course of the run over time, if these are the measurements of a single written schedule.
    pub profile: Option<Arc<RunProfile>>,
}

/// The values of a gauge at all nodes.
#[derive(Clone, PartialEq, Debug)]
pub struct GaugeMeasurements {
    /// The lowest value.
    pub min: u64,
    /// The highest value.
    pub max: u64,
    /// The values, each counted once for each microsecond that it lasted.
    values: Histogram<u64>,
}

impl GaugeMeasurements {
    fn new() -> GaugeMeasurements {
        let values = Histogram::new(DIGITS).expect("three digits are within its limits");
        GaugeMeasurements { min: u64::MAX, max: 0, values }
    }

    /// Adds a value that lasted for this time.
    fn record(&mut self, value: u64, lasted: Duration) {
        (self.min, self.max) = (self.min.min(value), self.max.max(value));
        let recorded = self.values.record_n(value.min(LARGEST), micros(lasted));
        recorded.expect("it resizes itself");
    }

    fn merge(&mut self, other: &GaugeMeasurements) {
        (self.min, self.max) = (self.min.min(other.min), self.max.max(other.max));
        self.values.add(&other.values).expect("it resizes itself, and digits are the same");
    }

    /// The value that the gauge did not exceed for half of the time, to a thousandth.
    #[must_use]
    pub fn median(&self) -> u64 {
        self.values.value_at_quantile(0.5).clamp(self.min, self.max)
    }
}

/// How fast news spread among the members of a group.
#[derive(Clone, Default, PartialEq, Debug)]
pub struct GroupMeasurements {
    /// Time from a broadcast until another member received it, once for each receiver.
    pub broadcasts: DurationHistogram,
    /// Time from a node's failure until another member believed that it is down, once for each
    /// member that noticed before the node came back.
    pub failure_detection: DurationHistogram,
    /// Number of times that a member suspected another one that was up and had not left.
    pub false_suspicions: u64,
    /// Number of times that a member believed another one down that was up and had not left.
    pub false_deaths: u64,
}

impl GroupMeasurements {
    pub fn merge(&mut self, other: &GroupMeasurements) {
        self.broadcasts.merge(&other.broadcasts);
        self.failure_detection.merge(&other.failure_detection);
        self.false_suspicions += other.false_suspicions;
        self.false_deaths += other.false_deaths;
    }
}

/// Recovery from faults of one kind.
#[derive(Clone, Default, PartialEq, Debug)]
pub struct RecoveryTimes {
    /// Number of faults that took effect.
    pub faults: u64,
    /// For each fault, the time without service between its end and the first acknowledged write: a
    /// client waited for a write, or there was no leader. A fault is not included if another one
    /// struck before that write.
    pub durations: DurationHistogram,
}

impl Measurements {
    /// Adds the measurements of other runs. The order does not matter.
    pub fn merge(&mut self, other: &Measurements) {
        self.runs += other.runs;
        let profile = self.profile.take().or_else(|| other.profile.clone());
        self.profile = profile.filter(|_| self.runs == 1);
        self.evidence.merge(&other.evidence);
        self.latency.merge(&other.latency);
        for (sum, n) in self.operations.iter_mut().zip(other.operations) {
            *sum += n;
        }
        self.time_us += other.time_us;
        self.runs_with_leader += other.runs_with_leader;
        self.leaderless_us += other.leaderless_us;
        self.leaderless_max = self.leaderless_max.max(other.leaderless_max);
        if let Some(group) = &other.group {
            self.group.get_or_insert_default().merge(group);
        }
        for (kind, recoveries) in &other.recovery {
            let total = self.recovery.entry(*kind).or_default();
            total.faults += recoveries.faults;
            total.durations.merge(&recoveries.durations);
        }
        self.outages.merge(&other.outages);
        if let Some(writes) = other.acked_writes {
            self.acked_writes.get_or_insert_default().merge(writes);
        }
        for (name, gauge) in &other.gauges {
            self.gauges.entry(name).or_insert_with(GaugeMeasurements::new).merge(gauge);
        }
    }

    /// The share of the clients' operations that were refused, from 0 to 1; 0 if there were none.
    #[must_use]
    pub fn refused_share(&self) -> f64 {
        share(self.operations[1], self.operations.iter().sum())
    }

    /// The share of the clients' operations whose outcome is unknown, from 0 to 1; 0 if there were
    /// none.
    #[must_use]
    pub fn unknown_share(&self) -> f64 {
        share(self.operations[2], self.operations.iter().sum())
    }

    /// The share of the time without a leader, from 0 to 1; `None` if no node ever reported that it
    /// leads.
    #[must_use]
    pub fn leaderless_share(&self) -> Option<f64> {
        (self.runs_with_leader > 0).then(|| share(self.leaderless_us, self.time_us))
    }
}

pub fn share(part: u64, whole: u64) -> f64 {
    if whole == 0 { 0.0 } else { part as f64 / whole as f64 }
}

/// A histogram of durations. It gives their number, the longest one, and any percentile to a
/// thousandth of its value. It takes a few hundred kilobytes at most, however many durations it
/// holds. (A log-linear histogram with exact merging: <http://hdrhistogram.org>.)
#[derive(Clone, Default, PartialEq, Debug)]
pub struct DurationHistogram {
    /// Created with the first duration.
    histogram: Option<Histogram<u64>>,
    max: Duration,
}

/// Number of significant digits: values below 2,048 µs are exact, larger ones to a thousandth.
const DIGITS: u8 = 3;
/// Larger values, such as durations of twelve days and more, are counted as this one.
const LARGEST: u64 = 1 << 40;

impl DurationHistogram {
    /// Adds a duration.
    pub fn record(&mut self, span: Duration) {
        let recorded = self.histogram().record(micros(span).min(LARGEST));
        recorded.expect("it resizes itself");
        self.max = self.max.max(span);
    }

    fn histogram(&mut self) -> &mut Histogram<u64> {
        self.histogram.get_or_insert_with(|| {
            Histogram::new(DIGITS).expect("three digits are within its limits")
        })
    }

    /// Adds all durations of another histogram.
    pub fn merge(&mut self, other: &DurationHistogram) {
        if let Some(histogram) = &other.histogram {
            self.histogram().add(histogram).expect("it resizes itself, and digits are the same");
            self.max = self.max.max(other.max);
        }
    }

    /// Number of durations.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.histogram.as_ref().map_or(0, Histogram::len)
    }

    /// The longest duration, exactly; zero if there is none.
    #[must_use]
    pub const fn max(&self) -> Duration {
        self.max
    }

    /// The mean duration, to a thousandth of its value; zero if there is none.
    #[must_use]
    pub fn mean(&self) -> Duration {
        Duration::from_micros(self.histogram.as_ref().map_or(0.0, Histogram::mean).round() as u64)
            .min(self.max)
    }

    /// Number of durations that are at most this long, to a thousandth of its value.
    #[must_use]
    pub fn count_within(&self, limit: Duration) -> u64 {
        let limit = micros(limit).min(LARGEST);
        self.histogram.as_ref().map_or(0, |histogram| histogram.count_between(0, limit))
    }

    /// The shortest duration that is at least as long as `percent` percent of all (the nearest
    /// rank), to a thousandth of its value; zero if there is none.
    #[must_use]
    pub fn percentile(&self, percent: f64) -> Duration {
        let Some(histogram) = &self.histogram else { return Duration::ZERO };
        let count = histogram.len();
        // Half a rank lower, so that rounding does not lead to the next rank.
        let quantile = (rank(percent, count) as f64 - 0.5) / count as f64;
        Duration::from_micros(histogram.value_at_quantile(quantile)).min(self.max)
    }
}

/// The rank of a percentile among `count` sorted values, from 1: the first value that is at least
/// as large as `percent` percent of all.
pub fn rank(percent: f64, count: u64) -> u64 {
    // 99.9% of 1,000 must be rank 999. The product can be a little more, because 99.9 has no exact
    // binary form.
    let rank = (percent * count as f64 / 100.0 - 1e-6).ceil();
    (rank.max(1.0) as u64).min(count)
}

/// Measures one run. It must have been recorded with
/// `Recording::fault_timeline`, and with
/// `Recording::gauges` if gauges are to be included. All times are
/// virtual: they show how long an implementation waits for messages, disks and timers, not how fast
/// its code is.
#[must_use]
pub fn measure<N: Node>(trace: &Trace<N>) -> Measurements {
    let mut measurements = Measurements::default();
    add_run(&mut measurements, trace);
    measurements
}

/// Like [`measure`], with the course of the run over time. `nodes` is the initial size of the cluster.
#[must_use]
pub fn measure_with_profile<N: Node>(trace: &Trace<N>, nodes: u32) -> Measurements {
    let profile = RunProfile::of_run(&observe(trace, nodes));
    Measurements { profile: Some(Arc::new(profile)), ..measure(trace) }
}

/// Adds the measurements of a run to those of others.
pub fn add_run<N: Node>(measurements: &mut Measurements, trace: &Trace<N>) {
    let Trace { fault_timeline: timeline, history, ended, .. } = trace;
    measurements.runs += 1;
    for operation in history.operations.iter().filter(|operation| !operation.is_probe()) {
        let outcome = match operation.outcome {
            Outcome::Ok(_) => {
                measurements.latency.record(operation.completed.time.since(operation.invoked.time));
                0
            }
            Outcome::Refused => 1,
            Outcome::Unknown => 2,
        };
        measurements.operations[outcome] += 1;
        measurements.evidence.add_operation(operation);
    }
    measurements.time_us += ended.time.0;
    measurements.runs_with_leader += u64::from(timeline.had_leader);
    for span in &timeline.leaderless {
        measurements.leaderless_us += micros(span.length());
        measurements.leaderless_max = measurements.leaderless_max.max(span.length());
    }
    for fault in &timeline.faults {
        measurements.recovery.entry(fault.kind).or_default().faults += 1;
    }
    add_gauges(&mut measurements.gauges, trace);
    if let Some(group) = measure_group(trace) {
        measurements.group.get_or_insert_default().merge(&group);
    }
    for recovery in timeline.recoveries(history, ended.time) {
        if recovery.acked_write.is_some() {
            let of_kind = measurements.recovery.entry(recovery.fault.kind).or_default();
            of_kind.durations.record(recovery.unavailable);
        }
    }
    for outage in timeline.outages(history, ended.time) {
        measurements.outages.record(outage.unavailable);
    }
    if let Some(writes) = count_acked_writes(history, &trace.facts, &trace.end) {
        measurements.acked_writes.get_or_insert_default().merge(writes);
    }
}

/// Adds the gauges of a run. A value lasts until the next one, until its node goes down, or until
/// the end of the run.
fn add_gauges<N: Node>(gauges: &mut BTreeMap<&'static str, GaugeMeasurements>, trace: &Trace<N>) {
    let mut add = |name, value, since: Time, until: Time| {
        let gauge = gauges.entry(name).or_insert_with(GaugeMeasurements::new);
        gauge.record(value, until.since(since));
    };
    let mut current: BTreeMap<(NodeId, &'static str), (u64, Time)> = BTreeMap::new();
    for GaugeRecord { at, node, name, value } in trace.gauges.records.iter().copied() {
        let before = match value {
            Some(value) => current.insert((node, name), (value, at.time)),
            None => current.remove(&(node, name)),
        };
        if let Some((value, since)) = before {
            add(name, value, since, at.time);
        }
    }
    for ((_, name), (value, since)) in current {
        add(name, value, since, trace.ended.time);
    }
}

/// The group measurements of one run; `None` if no node reports membership facts.
#[deny(clippy::wildcard_enum_match_arm)]
pub fn measure_group<N: Node>(trace: &Trace<N>) -> Option<GroupMeasurements> {
    let mut group: Option<GroupMeasurements> = None;
    let mut broadcasts: BTreeMap<u64, Time> = BTreeMap::new();
    let mut beliefs: BTreeMap<(NodeId, NodeId), MemberStatus> = BTreeMap::new();
    let mut left: BTreeSet<NodeId> = BTreeSet::new();
    for record in &trace.facts {
        let Fact::Member(fact) = record.fact else { continue };
        let group = group.get_or_insert_default();
        match fact {
            MemberFact::ReceivedBroadcast { value } => match broadcasts.get(&value) {
                Some(from) => group.broadcasts.record(record.time.since(*from)),
                None => {
                    broadcasts.insert(value, record.time);
                }
            },
            MemberFact::Believes { of, standing: status, .. } => {
                let changed = beliefs.insert((record.node, of), status) != Some(status);
                if changed && !left.contains(&of) {
                    count_belief(group, status, down_since(trace, of, record.time), record.time);
                }
            }
            MemberFact::Left => {
                left.insert(record.node);
            }
            MemberFact::Joined { .. } => {
                left.remove(&record.node);
                // Its old beliefs are gone: it has restarted, or joined under a new name.
                beliefs.retain(|(believer, _), _| *believer != record.node);
            }
            MemberFact::Refutes { .. } | MemberFact::Sent { .. } => {}
            _ => unreachable!(),
        }
    }
    group
}

/// Counts a change of belief about a member. `down` is the time at which that member went down;
/// `None` if it is up.
fn count_belief(group: &mut GroupMeasurements, status: MemberStatus, down: Option<Time>, at: Time) {
    match (status, down) {
        (MemberStatus::Down, Some(since)) => group.failure_detection.record(at.since(since)),
        (MemberStatus::Down, None) => group.false_deaths += 1,
        (MemberStatus::Suspect, None) => group.false_suspicions += 1,
        (MemberStatus::Suspect, Some(_)) | (MemberStatus::Alive, _) => {}
    }
}

/// When the node went down, if it is down at this time.
fn down_since<N: Node>(trace: &Trace<N>, node: NodeId, at: Time) -> Option<Time> {
    let mut downs = trace.fault_timeline.downtimes.iter().filter(|(down, _)| *down == node);
    downs.find(|(_, span)| span.from <= at && at <= span.until).map(|(_, span)| span.from)
}
