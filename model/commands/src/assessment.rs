//! Draws conclusions from measurements: the score of an experiment, the use of an error budget, and
//! advice. Each piece of advice names the figures from which it follows.

use crate::json::json_object;
use crate::matrix::{describe_phases, recovery_score};
use schism::check::CheckVerdict;
use schism::time::micros;
use schism_core::metric::{Bound, Metric, MetricLimit};
use schism_properties::experiment::{Experiment, IntervalFigures, Phases, RunProfile};
use schism_properties::judge::metric_limit::{format_millis, format_percent};
use schism_properties::measurements::{Measurements, share};
use schism_report::explain::{Report, ReportTopic, format_duration, labelled};
use serde::Serialize;
use std::time::Duration;

/// The use of the failures that an availability objective allows.
#[derive(Clone, Copy, Serialize)]
pub(crate) struct ErrorBudget {
    objective: f64,
    requests: u64,
    failed: u64,
    /// Above 1 if the objective is missed; `None` if it allows no failure.
    used: Option<f64>,
}

impl ErrorBudget {
    /// Returns `None` if no limit is an availability objective. Of several, the highest counts.
    pub(crate) fn of(limits: &[MetricLimit], operations: [u64; 3]) -> Option<ErrorBudget> {
        let objectives = limits.iter().filter_map(|limit| match (limit.metric, limit.bound) {
            (Metric::Availability, Bound::Share(objective)) => Some(objective),
            _ => None,
        });
        let objective = objectives.reduce(f64::max)?;
        let (requests, failed) = (operations.iter().sum(), operations[1] + operations[2]);
        let allowed = (1.0 - objective) * requests as f64;
        let used = (allowed > 0.0).then(|| failed as f64 / allowed);
        Some(ErrorBudget { objective, requests, failed, used })
    }

    /// The line of a report about the runs with this name.
    pub(crate) fn report(&self, name: &str) -> String {
        let ErrorBudget { objective, requests, failed, used } = *self;
        let used = used.map_or("no".to_owned(), |used| format!("{} of the", format_percent(used)));
        let verb = if self.used.is_some() { "used" } else { "has" };
        let text = format!(
            "{name} {verb} {used} error budget for {}: {failed} of {requests} requests failed",
            Bound::Share(objective)
        );
        labelled("budget", &text, 3).join("\n")
    }
}

/// A share must rise by this much to be a weakness.
const RISE_MIN: f64 = 0.01;
/// A latency must triple, and rise by this much.
const LATENCY_RISE_MIN: Duration = Duration::from_millis(100);
/// The memory must double, and rise by this number of bytes.
const MEMORY_RISE_MIN: u64 = 32_000_000;

/// Advice on the difference between the same load without and with faults.
pub(crate) fn advise(usual: &IntervalFigures, faulty: &IntervalFigures) -> Vec<String> {
    let shares = |outcome: usize| {
        [usual, faulty].map(|one| share(one.operations[outcome], one.operations.iter().sum()))
    };
    let (refused, unknown) = (shares(1), shares(2));
    let leaderless = [usual, faulty].map(|one| one.leaderless.unwrap_or(0.0));
    let rise = |[usual, faulty]: [f64; 2]| faulty - usual;
    let words = |[usual, faulty]: [f64; 2], what: &str| {
        format!("{} {what} ({} without faults)", format_percent(faulty), format_percent(usual))
    };
    let (failures, mut advice) = (rise(refused) + rise(unknown), Vec::new());
    if failures >= RISE_MIN && rise(leaderless) >= failures / 2.0 {
        let seen = words(leaderless, "of the time had no leader");
        advice.push(format!("{seen}: shorten the failover, or keep a majority reachable."));
    }
    if rise(unknown) >= RISE_MIN {
        let seen = words(unknown, "of the requests got no definite answer");
        advice.push(format!("{seen}: make writes idempotent before clients retry them."));
    }
    if rise(refused) >= RISE_MIN {
        let seen = words(refused, "of the requests were refused");
        advice.push(format!("{seen}: they had no effect, so clients can retry with backoff."));
    }
    if let Some(([.., usual], [.., faulty])) = usual.latency.zip(faulty.latency)
        && faulty > (usual * 3).max(usual + LATENCY_RISE_MIN)
    {
        let [usual, faulty] = [usual, faulty].map(format_duration);
        advice.push(format!("The p99 rose from {usual} to {faulty}: set timeouts above that."));
    }
    advice
}

/// Advice on acknowledged writes that were lost.
pub(crate) fn advise_on_loss(measures: &Measurements) -> Option<String> {
    let writes = measures.acked_writes.filter(|writes| writes.lost > 0)?;
    Some(format!(
        "{} of {} acknowledged writes were lost: check that a write is durable on a majority before \
         it is acknowledged, and that new leaders keep it.",
        writes.lost, writes.acked
    ))
}

/// The conclusions from one experiment.
pub(crate) struct Assessment<'a> {
    profile: &'a RunProfile,
    phases: &'a Phases,
    has_passed: bool,
    /// From 0 to 1; `None` without a verdict.
    pub score: Option<f64>,
    pub advice: Vec<String>,
}

impl<'a> Assessment<'a> {
    /// Returns `None` unless the measurements are those of an experiment.
    pub(crate) fn of(measures: &'a Measurements, verdict: CheckVerdict) -> Option<Assessment<'a>> {
        let profile = measures.profile.as_deref()?;
        let phases = profile.phases.as_ref()?;
        let experiment: &Experiment = &phases.experiment;
        let recovery = experiment.recovered_after.map_or(0.0, recovery_score);
        let score = match verdict {
            CheckVerdict::Pass => {
                Some((1.0 - experiment.degradation() + phases.stability + recovery) / 3.0)
            }
            CheckVerdict::Fail => Some(0.0),
            CheckVerdict::Unknown => None,
        };
        let mut advice = Vec::new();
        if score.is_some() {
            advice.extend(advise_on_loss(measures));
            advice.extend(advise_on_recovery(phases, &profile.seconds));
            // Retries and timeouts do not help if the service stays away.
            if experiment.recovered_after.is_some() {
                advice.extend(advise(&phases.before, &phases.during));
            }
        }
        Some(Assessment {
            profile,
            phases,
            has_passed: verdict == CheckVerdict::Pass,
            score,
            advice,
        })
    }

    /// The score and the stability in words.
    pub(crate) fn summary(&self) -> String {
        let score = self.score.map_or("none".to_owned(), |score| format!("{score:.2}"));
        format!("{score}, stability {}", format_percent(self.phases.stability))
    }

    /// The lines of a report.
    pub(crate) fn add_to(&self, report: &mut Report) {
        let Phases { before, during, after, .. } = self.phases;
        report.add_blank_line();
        for (label, figures) in [("baseline", before), ("during", during), ("after", after)] {
            report.add_labelled(ReportTopic::Other(label), &describe(figures), 3);
        }
        report.add_labelled(ReportTopic::Other("score"), &self.summary(), 1);
        for advice in &self.advice {
            report.add_labelled(ReportTopic::Other("advice"), advice, 4);
        }
    }

    pub(crate) fn json(&self) -> impl Serialize + use<> {
        let Phases { before, during, after, stability, experiment, .. } = self.phases;
        let [before, during, after] = [before, during, after].map(figures_json);
        json_object! {
            #[serde(flatten)]
            summary: describe_phases(experiment, self.has_passed),
            score: self.score,
            stability: *stability,
            advice: self.advice.clone(),
            phases: json_object! { before: before, during: during, after: after },
            series: self.profile.seconds.iter().map(figures_json).collect::<Vec<_>>(),
        }
    }
}

/// Advice on the state in which an experiment left the system.
fn advise_on_recovery(phases: &Phases, seconds: &[IntervalFigures]) -> Vec<String> {
    let Phases { before, after, still_down, experiment, .. } = phases;
    let mut advice = Vec::new();
    if let Some((before, after)) = before.error_rate().zip(after.error_rate())
        && experiment.recovered_after.is_none()
        && after - before >= RISE_MIN
    {
        advice.push(format!(
            "{} of the requests still failed when the baseline was due: repair the recovery before \
             you tune retries.",
            format_percent(after)
        ));
    }
    if !still_down.is_empty() {
        let nodes: Vec<String> = still_down.iter().map(ToString::to_string).collect();
        advice.push(format!(
            "{} stayed down until the load ended: let a supervisor restart nodes.",
            nodes.join(" and ")
        ));
    }
    // A peak that has passed is no leak.
    let last = seconds.iter().rfind(|second| second.error_rate().is_some());
    if let Some((before, after)) = before.memory_bytes.zip(last.and_then(|last| last.memory_bytes))
        && after > (before * 2).max(before + MEMORY_RISE_MIN)
    {
        let [before, after] = [before, after].map(|bytes| bytes / 1_000_000);
        advice.push(format!(
            "The largest node grew from {before} MB to {after} MB: unless its data explains that, \
             look for a leak or an unbounded queue."
        ));
    }
    advice
}

fn describe(figures: &IntervalFigures) -> String {
    let Some(errors) = figures.error_rate().map(format_percent) else {
        return "no requests".to_owned();
    };
    let mut parts = vec![format!("{:.1} ok a second · {errors} failed", figures.ok_per_second)];
    let latency = figures.latency.map(|latency| latency.map(format_millis));
    parts.extend(latency.map(|[mean, _, p99]| format!("mean {mean} · p99 {p99}")));
    parts.extend(figures.cpu_cores.map(|cores| format!("{cores:.2} cores")));
    parts.extend(figures.memory_bytes.map(|bytes| format!("{:.1} MB", bytes as f64 / 1e6)));
    parts.join(" · ")
}

fn figures_json(figures: &IntervalFigures) -> impl Serialize + use<> {
    let latency = |index: usize| figures.latency.map(|latency| micros(latency[index]));
    json_object! {
        ok_per_second: figures.ok_per_second,
        error_rate: figures.error_rate(),
        latency_mean_us: latency(0),
        latency_p50_us: latency(1),
        latency_p99_us: latency(2),
        leaderless: figures.leaderless,
        cpu_cores: figures.cpu_cores,
        memory_bytes: figures.memory_bytes,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_memory_that_stays_in_use_suggests_a_leak() {
        let using = |megabytes: u64| IntervalFigures {
            operations: [1, 0, 0],
            memory_bytes: Some(megabytes * 1_000_000),
            ..IntervalFigures::default()
        };
        let [before, during, after] = [12, 60, 60].map(using);
        let experiment =
            Experiment { baseline: 1.0, during: 1.0, recovered_after: Some(Duration::ZERO) };
        let phases =
            Phases { experiment, before, during, after, stability: 1.0, still_down: Vec::new() };
        assert_eq!(advise_on_recovery(&phases, &[before, after, before]), [""; 0]);
        assert!(advise_on_recovery(&phases, &[before, after])[0].contains("from 12 MB to 60 MB"));
    }
}
