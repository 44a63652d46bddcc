//! Compares the service that clients get before, during and after the faults of a run.
//!
//! An experiment is a scenario that expects the baseline: `expect the baseline within 180s`. The
//! baseline is the service before the first fault. Only the clients that were served then count, so
//! the requests of an overload do not look like an improvement.

mod profile;

pub(crate) use profile::Stability;
pub use profile::{IntervalFigures, Phases, RunProfile};

use schism_core::expectation::ExpectedCondition;
use schism_core::node::Node;
use schism_history::history::{History, Outcome};
use schism_history::id::ClientId;
use schism_history::spec::Spec;
use schism_history::time::{Time, micros};
use schism_recording::fault_timeline::Span;
use schism_recording::observation::Observation;
use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

/// The service in the phases of an experiment, in successful operations per second.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Experiment {
    /// Before the first fault.
    pub baseline: f64,
    /// From the start of the first fault until the baseline is expected.
    pub during: f64,
    /// Time from the end of the last fault until the baseline was reached again; `None` if it never
    /// was. A fault that outlasts the requests of clients counts from its start.
    pub recovered_after: Option<Duration>,
}

impl Experiment {
    /// The share of the baseline that was missing while the faults were observed.
    #[must_use]
    pub fn degradation(&self) -> f64 {
        (1.0 - self.during / self.baseline).max(0.0)
    }

    /// Evaluates a run. Returns `None` if it is no experiment, or if it has no baseline.
    pub fn of_run<N: Node>(observation: &Observation<'_, N>) -> Option<Experiment> {
        Periods::of_run(observation).map(|periods| periods.experiment)
    }
}

/// An experiment, with the times that divide it into phases.
struct Periods {
    experiment: Experiment,
    service: Service,
    /// From the first fault until the baseline is expected.
    observed: Span,
    /// When the clients of the baseline sent their last request.
    last_request: Time,
}

impl Periods {
    fn of_run<N: Node>(observation: &Observation<'_, N>) -> Option<Periods> {
        let expects_baseline = observation
            .expectations
            .entries
            .iter()
            .find(|entry| entry.expect.condition == ExpectedCondition::Baseline)?;
        let faults = &observation.fault_timeline().faults;
        let first = faults.iter().map(|fault| fault.span.from).min()?;
        let service = Service::before(first, observation.history)?;
        let operations = observation.history.operations.iter();
        let known =
            operations.filter(|operation| service.clients.contains(&operation.request.client));
        let last_request = known.map(|operation| operation.invoked.time).max()?;
        let end = |span: Span| if span.until > last_request { span.from } else { span.until };
        let last = faults.iter().map(|fault| end(fault.span)).max()?;
        let observed_until = expectation_start(expects_baseline.at.time, first);
        let recovered = service.first_baseline(last, observation.ended.time);
        let experiment = Experiment {
            baseline: service.baseline,
            during: service.rate(first, observed_until),
            recovered_after: recovered.map(|time| time.since(last)),
        };
        let observed = Span { from: first, until: observed_until };
        Some(Periods { experiment, service, observed, last_request })
    }
}

impl fmt::Display for Experiment {
    /// Describes the phases in a sentence.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Experiment { baseline, during, recovered_after } = self;
        let missing = self.degradation() * 100.0;
        write!(
            f,
            "{baseline:.1} ok a second before the first fault, {during:.1} while it was observed \
             ({missing:.1}% less); "
        )?;
        match recovered_after {
            Some(time) if time.is_zero() => f.write_str("as before once the last fault had ended"),
            Some(time) => write!(f, "as before {:.1} s after the last fault", time.as_secs_f64()),
            None => f.write_str("never as before again"),
        }
    }
}

/// The observation ends where the baseline is expected, but lasts at least for one window.
fn expectation_start(expected_at: Time, first_fault: Time) -> Time {
    expected_at.max(first_fault + WINDOW)
}

/// The service is back to its baseline if it reaches this share of it within a window.
const SHARE: f64 = 0.9;
/// Length of a window.
const WINDOW: Duration = Duration::from_secs(1);
/// Time between the starts of two windows.
const STEP: Duration = Duration::from_millis(100);

/// The successful operations of the clients that were served before the first fault.
pub struct Service {
    /// Successful operations per second before the first fault.
    pub baseline: f64,
    /// When they were requested, in order.
    requested: Vec<Time>,
    /// When the first one was requested.
    start: Time,
    clients: BTreeSet<ClientId>,
}

impl Service {
    /// Measures the baseline, from the first successful request to the first fault. Returns `None`
    /// if that took less than a second.
    pub fn before<S: Spec>(first_fault: Time, history: &History<S>) -> Option<Service> {
        let served = || {
            let clients = history.operations.iter().filter(|operation| !operation.is_probe());
            clients.filter(|operation| matches!(operation.outcome, Outcome::Ok(_)))
        };
        // Clients that come together with the fault are part of the overload.
        let early = || served().filter(|operation| operation.invoked.time + WINDOW <= first_fault);
        let start = early().map(|operation| operation.invoked.time).min()?;
        let clients: BTreeSet<ClientId> =
            early().map(|operation| operation.request.client).collect();
        let known = served().filter(|operation| clients.contains(&operation.request.client));
        let mut requested: Vec<Time> = known.map(|operation| operation.invoked.time).collect();
        requested.sort_unstable();
        let mut service = Service { baseline: 0.0, requested, start, clients };
        service.baseline = service.rate(start, first_fault);
        (service.baseline > 0.0).then_some(service)
    }

    /// Successful operations per second that were requested in this time.
    pub fn rate(&self, from: Time, until: Time) -> f64 {
        let seconds = until.since(from).as_secs_f64();
        if seconds > 0.0 { self.count(from, until) as f64 / seconds } else { 0.0 }
    }

    fn count(&self, from: Time, until: Time) -> usize {
        let before = |time: Time| self.requested.partition_point(|requested| *requested < time);
        before(until).saturating_sub(before(from))
    }

    /// Whether the clients are served as before in the second that starts at this time.
    pub fn is_baseline(&self, from: Time) -> bool {
        self.count(from, from + WINDOW) as f64 >= self.baseline * WINDOW.as_secs_f64() * SHARE
    }

    /// When the first second with the baseline starts. It must end by `until`.
    pub fn first_baseline(&self, from: Time, until: Time) -> Option<Time> {
        self.windows(from, until).find(|start| self.is_baseline(*start))
    }

    /// The starts of all windows between two times.
    pub fn windows(&self, from: Time, until: Time) -> impl Iterator<Item = Time> + use<> {
        let room = micros(until.since(from)).checked_sub(micros(WINDOW));
        let count = room.map_or(0, |room| room / micros(STEP) + 1);
        (0..count).map(move |step| Time(from.0 + step * micros(STEP)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::judge::test_support::history;
    use schism_history::spec::kv::PutGet;

    /// A client that is served every 100 ms, except from 5 s to 8 s, and an overload of another one.
    fn service() -> Service {
        let mut lines = String::new();
        for at in (0..12_000).step_by(100) {
            let answer = if (5_000..8_000).contains(&at) { "refused" } else { "ok" };
            lines.push_str(&format!("{at}..{} c0 n1 put k1 {at} -> {answer}\n", at + 10));
        }
        for at in 5_000..5_500 {
            lines.push_str(&format!("{at}..{} c1 n1 put k2 {at} -> ok\n", at + 10));
        }
        let history = history::<PutGet>(&lines);
        Service::before(Time::millis(5_000), &history).expect("c0 was served for five seconds")
    }

    #[test]
    fn the_baseline_is_the_service_before_the_first_fault() {
        let service = service();
        assert!((service.baseline - 10.0).abs() < 0.1, "{}", service.baseline);
        assert!(service.rate(Time::millis(5_000), Time::millis(8_000)) < 0.01);
        let short = history::<PutGet>("0..10 c0 n1 put k1 1 -> ok");
        assert!(Service::before(Time::millis(900), &short).is_none());
    }

    #[test]
    fn the_baseline_is_back_with_the_first_full_second() {
        let service = service();
        let back = |from, until| service.first_baseline(Time::millis(from), Time::millis(until));
        // One operation in ten may still be missing.
        assert_eq!(back(5_000, 12_000), Some(Time::millis(7_900)));
        assert_eq!(back(9_000, 12_000), Some(Time::millis(9_000)));
        assert_eq!(back(5_000, 8_800), None);
        assert_eq!(back(5_000, 5_500), None);
    }
}
