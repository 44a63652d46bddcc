//! Keeps the runs that failed, because the same schedule can pass the next time if it runs in real time.

use crate::lock;
use schism::verdict::{Failure, Violation};
use schism::{Node, Schedule};
use schism_recording::trace::Trace;
use schism_simulator::Op;
use std::sync::Mutex;

/// The failing runs of a check, the oldest first.
pub(crate) struct FailingRuns<N: Node>(Mutex<Vec<FailingRun<N>>>);

type FailingRun<N> = (Schedule<Op<N>>, Violation, Trace<N>);

/// Number of runs that are kept.
const KEPT_MAX: usize = 200;
/// Fewer runs are kept if their logs have more bytes.
const LOG_BYTES_MAX: usize = 512 << 20;

impl<N: Node> Default for FailingRuns<N> {
    fn default() -> Self {
        FailingRuns(Mutex::default())
    }
}

impl<N: Node<View: Clone>> FailingRuns<N> {
    /// Keeps a run, unless there is one with the same schedule and failure.
    pub(crate) fn keep(&self, schedule: &Schedule<Op<N>>, violation: &Violation, trace: &Trace<N>) {
        let mut kept = lock(&self.0);
        let is_known = |(other, known, _): &FailingRun<N>| {
            other == schedule && known.failure == violation.failure
        };
        if !kept.iter().any(is_known) {
            let log_bytes = |kept: &[FailingRun<N>]| -> usize {
                kept.iter().flat_map(|(.., run)| &run.remarks.logs).map(|(_, log)| log.len()).sum()
            };
            while kept.len() == KEPT_MAX || log_bytes(&kept) > LOG_BYTES_MAX {
                kept.remove(0);
            }
            kept.push((schedule.clone(), violation.clone(), trace.clone()));
        }
    }

    /// The run of this schedule that failed like this, or in any way if `failure` is `None`.
    pub(crate) fn find(
        &self,
        schedule: &Schedule<Op<N>>,
        failure: Option<&Failure>,
    ) -> Option<(Violation, Trace<N>)> {
        let kept = lock(&self.0);
        let (_, violation, trace) = kept.iter().find(|(other, violation, _)| {
            other == schedule && failure.is_none_or(|failure| violation.failure == *failure)
        })?;
        Some((violation.clone(), trace.clone()))
    }
}
