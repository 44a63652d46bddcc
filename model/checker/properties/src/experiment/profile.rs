//! The course of one run over time: its figures for each second, and for each phase of an experiment.

use super::{Experiment, Periods, SHARE, WINDOW};
use crate::measurements::{rank, share};
use schism_core::gauge::GaugeRecord;
use schism_core::node::Node;
use schism_history::history::Outcome;
use schism_history::id::{ClientId, NodeId};
use schism_history::time::{Time, micros};
use schism_recording::fault_timeline::{FaultTimeline, Span};
use schism_recording::observation::Observation;
use schism_recording::scrape::{CPU_SECONDS, Changes, MEMORY_BYTES, ScrapeLog};
use std::time::Duration;

/// The course of one run.
#[derive(Clone, PartialEq, Debug)]
pub struct RunProfile {
    /// The figures of all clients for each second, from the start of the run.
    pub seconds: Vec<IntervalFigures>,
    /// The phases, if the run is an experiment.
    pub phases: Option<Phases>,
    /// When faults were active.
    pub timeline: FaultTimeline,
    /// The gauges that nodes reported.
    pub gauges: Vec<GaugeRecord>,
    /// The metrics of processes.
    pub scrapes: ScrapeLog,
}

/// The figures of an experiment, for the clients that were served before its first fault.
#[derive(Clone, PartialEq, Debug)]
pub struct Phases {
    /// The throughput and the time to recover.
    pub experiment: Experiment,
    /// Before the first fault.
    pub before: IntervalFigures,
    /// From the first fault until the baseline is expected.
    pub during: IntervalFigures,
    /// From then to the last request.
    pub after: IntervalFigures,
    /// Among the seconds with requests since the first fault, the share in which requests succeeded at
    /// least 90% as often as before.
    pub stability: f64,
    /// The nodes that were down at the last request.
    pub still_down: Vec<NodeId>,
}

/// The figures of an interval. A request counts when it is sent.
#[derive(Clone, Copy, Default, PartialEq, Debug)]
pub struct IntervalFigures {
    /// Number of requests that succeeded, that were refused, and whose outcome is unknown.
    pub operations: [u64; 3],
    /// Number of successful requests per second.
    pub ok_per_second: f64,
    /// The mean, the median and the 99th percentile of their latencies.
    pub latency: Option<[Duration; 3]>,
    /// Share of the time without a leader; `None` if no node ever led.
    pub leaderless: Option<f64>,
    /// Mean number of cores that all nodes used together, if they are processes.
    pub cpu_cores: Option<f64>,
    /// The highest resident memory of any node, if they are processes.
    pub memory_bytes: Option<u64>,
}

impl IntervalFigures {
    /// The share of the requests that did not succeed; `None` if there were none.
    #[must_use]
    pub fn error_rate(&self) -> Option<f64> {
        let all: u64 = self.operations.iter().sum();
        (all > 0).then(|| share(all - self.operations[0], all))
    }
}

struct Request {
    client: ClientId,
    span: Span,
    /// Index into [`IntervalFigures::operations`].
    outcome: usize,
}

/// The requests of the clients, in the order in which they were sent.
fn client_requests<N: Node>(observation: &Observation<'_, N>) -> Vec<Request> {
    let operations = observation.history.operations.iter().filter(|one| !one.is_probe());
    let requests = operations.map(|operation| Request {
        client: operation.request.client,
        span: Span { from: operation.invoked.time, until: operation.completed.time },
        outcome: match operation.outcome {
            Outcome::Ok(_) => 0,
            Outcome::Refused => 1,
            Outcome::Unknown => 2,
        },
    });
    let mut requests: Vec<Request> = requests.collect();
    schism_history::internal::sorting::sort_by_key(&mut requests, |request| request.span.from);
    requests
}

/// The requests that were sent in an interval.
fn sent_between(requests: &[Request], from: Time, until: Time) -> &[Request] {
    let position = |time| requests.partition_point(|request| request.span.from < time);
    &requests[position(from)..position(until.max(from))]
}

/// Divides an interval into seconds. The last one may be shorter.
fn split_into_seconds(from: Time, end: Time) -> impl Iterator<Item = Span> {
    let starts = (from.0..end.0).step_by(micros(WINDOW) as usize).map(Time);
    starts.map(move |start| Span { from: start, until: end.min(start + WINDOW) })
}

/// Returns `None` if there are no requests.
fn success_rate(requests: &[Request]) -> Option<f64> {
    let ok = requests.iter().filter(|request| request.outcome == 0).count();
    (!requests.is_empty()).then(|| share(ok as u64, requests.len() as u64))
}

/// How evenly the clients of a run were served over time.
pub(crate) struct Stability {
    /// The share of its requests that must succeed for a second to be stable.
    pub needed: f64,
    /// Number of seconds with requests.
    pub seconds: u64,
    /// The seconds that were not stable, in order.
    pub unstable: Vec<Span>,
}

impl Stability {
    /// An experiment is compared with its baseline, from its first fault on. Any other run has no
    /// baseline, so all its seconds count.
    pub(crate) fn of_run<N: Node>(observation: &Observation<'_, N>) -> Stability {
        let mut requests = client_requests(observation);
        let Some(periods) = Periods::of_run(observation) else {
            return Stability::measure(&requests, Time::ZERO, observation.ended.time, SHARE);
        };
        requests.retain(|request| periods.service.clients.contains(&request.client));
        Stability::of_experiment(&requests, &periods)
    }

    fn of_experiment(requests: &[Request], periods: &Periods) -> Stability {
        let Periods { service, observed, last_request, .. } = periods;
        let before = success_rate(sent_between(requests, service.start, observed.from));
        Stability::measure(requests, observed.from, *last_request, before.unwrap_or(1.0) * SHARE)
    }

    fn measure(requests: &[Request], from: Time, end: Time, needed: f64) -> Stability {
        let mut stability = Stability { needed, seconds: 0, unstable: Vec::new() };
        for second in split_into_seconds(from, end) {
            if let Some(rate) = success_rate(sent_between(requests, second.from, second.until)) {
                stability.seconds += 1;
                stability.unstable.extend((rate < needed).then_some(second));
            }
        }
        stability
    }

    /// The share of the stable seconds; 0 if no second has requests.
    pub(crate) fn share(&self) -> f64 {
        share(self.seconds - self.unstable.len() as u64, self.seconds)
    }
}

impl RunProfile {
    /// Measures a run that has recorded its fault timeline and its gauges.
    pub fn of_run<N: Node>(observation: &Observation<'_, N>) -> RunProfile {
        let mut profile = RunProfile {
            seconds: Vec::new(),
            phases: None,
            timeline: observation.fault_timeline().clone(),
            gauges: observation.gauges().to_vec(),
            scrapes: observation
                .remarks
                .map(|all| all.processes.scrapes.clone())
                .unwrap_or_default(),
        };
        profile.add_requests(
            client_requests(observation),
            Periods::of_run(observation),
            observation.ended.time,
        );
        profile
    }

    fn add_requests(&mut self, mut requests: Vec<Request>, periods: Option<Periods>, end: Time) {
        let seconds = split_into_seconds(Time::ZERO, end);
        self.seconds = seconds.map(|span| self.measure(&requests, span.from, span.until)).collect();
        let Some(periods) = periods else { return };
        requests.retain(|request| periods.service.clients.contains(&request.client));
        let stability = Stability::of_experiment(&requests, &periods).share();
        let Periods { experiment, service, observed, last_request } = periods;
        let before = self.measure(&requests, service.start, observed.from);
        let down = self.timeline.downtimes.iter();
        let down = down.filter(|(_, span)| span.from < last_request && last_request < span.until);
        self.phases = Some(Phases {
            experiment,
            before,
            during: self.measure(&requests, observed.from, observed.until),
            after: self.measure(&requests, observed.until, last_request),
            stability,
            still_down: down.map(|(node, _)| *node).collect(),
        });
    }

    fn measure(&self, requests: &[Request], from: Time, until: Time) -> IntervalFigures {
        let mut figures = IntervalFigures::default();
        if until <= from {
            return figures;
        }
        let mut latencies: Vec<u64> = Vec::new();
        for request in sent_between(requests, from, until) {
            figures.operations[request.outcome] += 1;
            latencies.extend((request.outcome == 0).then(|| micros(request.span.length())));
        }
        latencies.sort_unstable();
        let (count, seconds) = (latencies.len() as u64, until.since(from).as_secs_f64());
        let percentile = |percent| latencies[rank(percent, count) as usize - 1];
        let mean = latencies.iter().sum::<u64>().checked_div(count);
        figures.ok_per_second = count as f64 / seconds;
        figures.latency =
            mean.map(|mean| [mean, percentile(50.0), percentile(99.0)].map(Duration::from_micros));
        let overlap = |gap: &Span| gap.until.min(until).0.saturating_sub(gap.from.max(from).0);
        let leaderless =
            share(self.timeline.leaderless.iter().map(overlap).sum(), until.0 - from.0);
        figures.leaderless = self.timeline.had_leader.then_some(leaderless);
        let values = |name| self.scrapes.changes_of(name).map(|all| between(all, from, until));
        for changes in values(CPU_SECONDS) {
            // The counter of a restarted node begins at zero.
            let used = changes.windows(2).filter_map(|two| Some(two[1]? - two[0].unwrap_or(0.0)));
            *figures.cpu_cores.get_or_insert(0.0) +=
                used.filter(|used| *used > 0.0).sum::<f64>() / seconds;
        }
        figures.memory_bytes = values(MEMORY_BYTES).flatten().flatten().map(|n| n as u64).max();
        figures
    }
}

/// The value at the start of an interval, and those that follow in it.
fn between(changes: &Changes, from: Time, until: Time) -> Vec<Option<f64>> {
    let position = |time| changes.partition_point(|(at, _)| at.time < time);
    let changes = &changes[position(from).saturating_sub(1)..position(until)];
    changes.iter().map(|(_, value)| *value).collect()
}
