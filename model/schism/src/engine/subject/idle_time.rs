//! Chooses the runs that stay idle at their end. A minute of heartbeats costs as much as many ordinary cases.

use super::{RunVerdict, Subject};
use crate::fault::FaultKind;
use crate::node::{Node, Op};
use crate::schedule::{Action, Schedule};
use crate::simulator::ending::IDLE_TIME;
use crate::time::micros;
use crate::trace::Trace;

/// Among this number of first cases, every fourth idles if it restarts a node.
const EARLY_CASES: u64 = 24;
/// A written schedule idles without being asked if that takes at most this number of events.
const CHEAP_EVENTS: u64 = 200_000;

impl<N: Node> Subject<N> {
    /// Gives some cases of a search an idle time.
    pub(crate) fn choose_idle_time(&self, case: &mut Schedule<Op<N>>, number: u64) {
        let restarts = case.steps.iter().any(|step| {
            matches!(&step.action, Action::Fault(fault)
                if matches!(fault.kind(), Some(FaultKind::Crashes | FaultKind::PowerLoss | FaultKind::Stops)))
        });
        let is_early = restarts && number < EARLY_CASES && !self.capabilities().is_real_time;
        let period = match self.policy().is_external {
            _ if is_early => 4,
            true => 41,
            false => 401,
        };
        case.set_idle((number % period == period - 1).then_some(IDLE_TIME));
    }

    /// Repeats a written schedule with an idle time, if its passing run has restarted a node and idling is cheap.
    /// Returns the longer schedule and its verdict.
    pub(crate) fn rerun_with_idle_time(
        &self,
        schedule: &Schedule<Op<N>>,
        passed: &Trace<N>,
    ) -> Option<(Schedule<Op<N>>, RunVerdict)> {
        // The events of a short run are mostly those of its steps.
        let expected =
            passed.counts.events * micros(IDLE_TIME) / passed.ended.time.0.max(2_000_000);
        let is_cheap = self.capabilities().controls_events && expected <= CHEAP_EVENTS;
        (is_cheap && schedule.idle().is_none() && !passed.remarks.life_changes.is_empty()).then(
            || {
                let mut longer = schedule.clone();
                longer.set_idle(Some(IDLE_TIME));
                let (_, verdict) = self.run_and_judge(&longer);
                (longer, verdict)
            },
        )
    }
}
