//! Chooses the runs that stay idle at their end. A minute of heartbeats costs as much as many ordinary cases.

use super::{RunVerdict, Subject};
use schism_core::fault::{Fault, FaultKind};
use schism_core::node::{Node, Op};
use schism_core::schedule::{Action, Schedule};
use schism_history::error::Error;
use schism_history::time::micros;
use schism_recording::trace::Trace;
use schism_search::saved_failure::SavedFailure;
use schism_simulator::ending::IDLE_TIME;

/// Among this number of first cases, every fourth idles if it restarts a node.
const EARLY_CASES: u64 = 24;
/// A written schedule idles without being asked if that takes at most this number of events.
const CHEAP_EVENTS: u64 = 200_000;

/// The result of repeating a passing run with an idle time.
pub(crate) enum IdleRun<O> {
    /// It was needless, too costly, or had no verdict.
    Skipped,
    Uneventful,
    /// This schedule fails, or has further warnings or restarts.
    Eventful(Box<Schedule<O>>, RunVerdict),
}

/// Whether a server gets no time to reply in this case. Only an idle time shows whether its callers ever give up.
pub(crate) fn leaves_callers_waiting<O>(case: &Schedule<O>) -> bool {
    case.steps.iter().any(|step| {
        matches!(step.action, Action::Fault(Fault::WakeLate { by: Fault::WAKE_DELAY_MAX, .. }))
    })
}

impl<N: Node> Subject<N> {
    /// Gives some cases of a search an idle time.
    pub(crate) fn choose_idle_time(&self, case: &mut Schedule<Op<N>>, number: u64) {
        let restarts = case.steps.iter().any(|step| {
            matches!(&step.action, Action::Fault(fault)
                if matches!(fault.kind(), Some(FaultKind::Crashes | FaultKind::PowerLoss | FaultKind::Stops)))
        });
        let is_early = restarts && number < EARLY_CASES && !self.capabilities().is_real_time;
        let period = match self.policy().is_external {
            _ if leaves_callers_waiting(case) => 1,
            _ if is_early => 4,
            true => 41,
            false => 401,
        };
        case.header.idle = (number % period == period - 1).then_some(IDLE_TIME);
    }

    /// Repeats a written schedule with an idle time, if its passing run has restarted a node and idling is cheap.
    pub(crate) fn rerun_with_idle_time(
        &self,
        schedule: &Schedule<Op<N>>,
        passed: &Trace<N>,
    ) -> IdleRun<Op<N>> {
        // The events of a short run are mostly those of its steps.
        let expected =
            passed.counts.events * micros(IDLE_TIME) / passed.ended.time.0.max(2_000_000);
        let is_cheap = self.capabilities().controls_events && expected <= CHEAP_EVENTS;
        if !is_cheap
            || schedule.header.idle.is_some()
            || passed.remarks.processes.life_changes.is_empty()
        {
            return IdleRun::Skipped;
        }
        let mut longer = schedule.clone();
        longer.header.idle = Some(IDLE_TIME);
        let kinds = |trace: &Trace<N>| {
            let warnings = trace.remarks.warnings.iter().map(|warning| warning.kind);
            std::collections::BTreeSet::from_iter(warnings).len()
                + usize::from(!trace.remarks.processes.restarts.is_empty())
        };
        match self.run_and_judge(&longer) {
            (_, RunVerdict::Unknown(_)) => IdleRun::Skipped,
            (trace, RunVerdict::Held) if kinds(&trace) <= kinds(passed) => IdleRun::Uneventful,
            (_, verdict) => IdleRun::Eventful(Box::new(longer), verdict),
        }
    }

    /// Gives a written schedule an idle time if its replay does.
    pub(crate) fn with_needed_idle_time(&self, schedule: Schedule<Op<N>>) -> Schedule<Op<N>> {
        if schedule.header.idle.is_none()
            && schedule.fault_count() > 0
            && self.capabilities().controls_events
            && let (passed, RunVerdict::Held) = self.run_and_judge(&schedule)
            && let IdleRun::Eventful(longer, _) = self.rerun_with_idle_time(&schedule, &passed)
        {
            return *longer;
        }
        schedule
    }

    /// Parses a file, and returns the schedule that its replay is about. That can take two runs.
    ///
    /// # Errors
    /// The text is no schedule.
    pub fn schedule_of(&self, saved: &SavedFailure) -> Result<Schedule<Op<N>>, Error> {
        let schedule = self.parse(&saved.text)?;
        let is_replayed = saved.failure.is_none() && !schedule.has_expectations();
        Ok(if is_replayed { self.with_needed_idle_time(schedule) } else { schedule })
    }
}
