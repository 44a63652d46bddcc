//! Handles events in which the kernel works but no thread runs, as when processes are stopped or wait for a processor.

use super::threads::Thread;
use super::{Kernel, NEVER};
use crate::Nanoseconds;

impl Kernel {
    /// Ends an event with [`Input::DeferThreads`](crate::Input::DeferThreads). The test decides when the next one is.
    pub(super) fn end_event_without_threads(&mut self) -> Nanoseconds {
        self.run_network_timers();
        self.faults.report_hits();
        NEVER
    }

    /// Handles [`Input::InterruptByStop`](crate::Input::InterruptByStop).
    pub(super) fn interrupt_threads_by_stop(&mut self) {
        let own = self.threads.all.iter_mut().filter(|thread| !thread.is_spared);
        own.for_each(Thread::interrupt_by_stop);
    }
}
