//! The conclusions from each row of a matrix: advice, the use of the error budget, and the assessment
//! of an experiment.

use super::{MatrixRow, PromiseVerdict};
use crate::assessment::{Assessment, ErrorBudget, advise, advise_on_loss};
use schism::check::CheckVerdict;
use schism_core::metric::MetricLimit;
use schism_properties::experiment::IntervalFigures;
use schism_properties::measurements::Measurements;
use schism_report::explain::labelled;
use serde::Serialize;

/// The conclusions from one row.
#[derive(Serialize)]
pub(super) struct Conclusions {
    /// The target and the name of the row: `raft-rs/crashes`.
    pub row: String,
    pub advice: Vec<String>,
    error_budget: Option<ErrorBudget>,
    experiment: Option<serde_json::Value>,
    /// The lines below the table.
    #[serde(skip)]
    pub lines: Vec<String>,
}

impl Conclusions {
    /// `usual` are the measurements of the same target without faults.
    pub(super) fn new(
        target: &str,
        row: &MatrixRow,
        [usual, measures]: [&Measurements; 2],
        limits: &[MetricLimit],
    ) -> Conclusions {
        let name = format!("{target}/{}", row.name);
        let has = |verdict| row.promises.iter().any(|promise| promise.verdict == verdict);
        let verdict = match (has(PromiseVerdict::Fail), has(PromiseVerdict::Unknown)) {
            (true, _) => CheckVerdict::Fail,
            (false, true) => CheckVerdict::Unknown,
            (false, false) => CheckVerdict::Pass,
        };
        // Retries and timeouts do not repair wrong answers.
        let is_unsafe =
            row.promises.iter().any(|one| one.safety && one.verdict == PromiseVerdict::Fail);
        let assessment = Assessment::of(measures, verdict);
        let mut advice = Vec::from_iter(advise_on_loss(measures));
        let mut lines = Vec::new();
        if let Some(assessment) = &assessment {
            advice.clone_from(&assessment.advice);
            lines = labelled("score", &format!("{name}: {}", assessment.summary()), 2);
        } else if !row.scenario && !is_unsafe {
            // A scenario has a load of its own, so it cannot be compared with the usual runs.
            advice.extend(advise(&figures(usual), &figures(measures)));
        }
        let error_budget = ErrorBudget::of(limits, measures.operations);
        // Each run is judged alone, so a row can miss an objective that its sum meets.
        let runs =
            if row.runs > 1 { format!("{name}, in the sum of its runs,") } else { name.clone() };
        lines.extend(error_budget.map(|budget| budget.report(&runs)));
        let experiment = assessment.map(|assessment| serde_json::json!(assessment.json()));
        Conclusions { row: name, advice, error_budget, experiment, lines }
    }
}

fn figures(measures: &Measurements) -> IntervalFigures {
    let latency = &measures.latency;
    IntervalFigures {
        operations: measures.operations,
        latency: (latency.count() > 0)
            .then(|| [latency.mean(), latency.percentile(50.0), latency.percentile(99.0)]),
        leaderless: measures.leaderless_share(),
        ..IntervalFigures::default()
    }
}
