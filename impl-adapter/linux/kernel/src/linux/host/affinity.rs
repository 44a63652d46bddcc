//! Keeps a thread of the test and its machines on one processor. Only one of them runs at a time, and waking a
//! process on another processor costs more than most events do.

use crate::linux::Kernel;
use rustix::thread::{CpuSet, Pid, sched_getaffinity, sched_getcpu, sched_setaffinity};
use schism_linux_trap::{set_patient, share_traps};
use std::cell::Cell;

/// In each period of this many requests, Linux may move the thread to an idle processor during the first ones.
const PERIOD: u64 = 1_024;
const FREE_REQUESTS: u64 = 8;

thread_local! {
    static REQUESTS: Cell<u64> = const { Cell::new(0) };
    /// The processor to which this thread is bound, and those that it could use before.
    static BINDING: Cell<Option<(usize, CpuSet)>> = const { Cell::new(None) };
    /// Whether the binding has changed the scheduling policy of this thread.
    static IS_PATIENT: Cell<bool> = const { Cell::new(false) };
}

fn only(processor: usize) -> CpuSet {
    let mut set = CpuSet::new();
    set.set(processor);
    set
}

/// Counts a request of this thread, and returns the processor to which the thread is bound for it.
pub(crate) fn bind_thread() -> Option<usize> {
    if REQUESTS.replace(REQUESTS.get() + 1) % PERIOD < FREE_REQUESTS {
        release_thread();
        return None;
    }
    if BINDING.get().is_none() {
        let processor = Some(sched_getcpu()).filter(|it| *it < CpuSet::MAX_CPU)?;
        let allowed = sched_getaffinity(None).ok()?;
        sched_setaffinity(None, &only(processor)).ok()?;
        BINDING.set(Some((processor, allowed)));
        IS_PATIENT.set(set_patient(true));
        share_traps(true);
    }
    BINDING.get().map(|(processor, _)| processor)
}

/// Lets this thread use all of its processors again. New threads and processes would inherit the binding.
pub(crate) fn release_thread() {
    if let Some((_, allowed)) = BINDING.take() {
        // Ignore errors: they only cost time.
        let _ = sched_setaffinity(None, &allowed);
        share_traps(false);
    }
    if IS_PATIENT.take() {
        set_patient(false);
    }
}

impl Kernel {
    /// Binds all hosts to a processor. Later ones inherit that.
    pub(crate) fn bind_hosts(&self, processor: usize) {
        for (host, _) in self.hosts() {
            // Ignore errors: they only cost time.
            let _ = sched_setaffinity(Pid::from_raw(host.id()), &only(processor));
        }
    }
}
