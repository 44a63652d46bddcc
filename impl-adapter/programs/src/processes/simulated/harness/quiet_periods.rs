//! The part of the harness that suspends all faults when a program runs `$ANTITHESIS_STOP_FAULTS SECONDS`.

use super::{ServerRun, SystemHarness};
use crate::processes::operator_protocol::Order;

impl SystemHarness {
    /// Begins, extends or ends the quiet period. Requests that overlap merge.
    pub(super) fn watch_quiet_period(&self, run: &mut ServerRun<'_, '_>) {
        let now = self.uptime(run);
        let request = self.observations.assertions.borrow_mut().quiet_request.take();
        if let Some(time) = request {
            run.note(None, format!("a program asks for a quiet period of {time:?}"));
            run.wake_at(run.now());
            let state = &mut *self.state.borrow_mut();
            state.quiet_until = state.quiet_until.max(now + time);
            if state.actions.iter().any(|it| !it.open.is_empty()) {
                state.order(Order::UndoAll);
            }
        }
        let is_quiet = now < self.state.borrow().quiet_until;
        run.suspend_faults(is_quiet);
    }
}
