//! Handles events in which the kernel works but no thread runs, as when processes are stopped or wait for a processor.

use crate::Nanoseconds;
use crate::linux::calls::threads::Thread;
use crate::linux::{Kernel, NEVER};

impl Kernel {
    /// Ends an event with [`Input::DeferThreads`](crate::Input::DeferThreads). The test decides when the next one is.
    pub(crate) fn end_event_without_threads(&mut self) -> Nanoseconds {
        self.run_network_timers();
        self.faults.report_hits();
        NEVER
    }

    /// Handles [`Input::InterruptByStop`](crate::Input::InterruptByStop).
    pub(crate) fn interrupt_threads_by_stop(&mut self) {
        let own = self.threads.all.iter_mut().filter(|thread| !thread.is_spared);
        own.for_each(Thread::interrupt_by_stop);
    }
}
