//! Decides whether a case takes too long, or too much memory. It counts the CPU time of the case's thread, so that a busy
//! machine ends no check. Only Linux shows that time to another thread; elsewhere, real time counts.

use std::path::{Path, PathBuf};
use std::time::Duration;

/// How often progress is reported and limits are checked.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// A thread that wakes now and then, but hardly computes, gets this multiple of the limit in real time.
const REAL_TIME_FACTOR: u32 = 20;

/// The time limit of a case.
#[derive(Clone, Copy)]
pub enum TimeLimit {
    Real(Duration),
    /// It also ends a case whose thread does not run at all for this time.
    Cpu(Duration),
    /// For a thread that waits for other processes, which may be slow to get a processor.
    CpuOnly(Duration),
}

/// Reads the CPU time of a thread from any other one; see `sched-stats` in the documentation of Linux.
#[derive(Clone)]
pub(super) struct ThreadClock(Option<PathBuf>);

impl ThreadClock {
    pub(super) fn of_current_thread() -> ThreadClock {
        let thread = std::fs::read_link("/proc/thread-self").ok();
        ThreadClock(thread.map(|thread| Path::new("/proc").join(thread).join("schedstat")))
    }

    fn read(&self) -> Option<Duration> {
        let figures = std::fs::read_to_string(self.0.as_ref()?).ok()?;
        figures.split(' ').next()?.parse().ok().map(Duration::from_nanos)
    }
}

/// Watches one case. It adds up poll intervals instead of reading a clock, so a delayed poll only makes it
/// more patient.
#[derive(Clone, Default)]
pub(super) struct Watchdog {
    real_time: Duration,
    cpu_time: Duration,
    /// The real time since the thread has last run.
    idle_time: Duration,
    last_reading: Option<Duration>,
}

impl Watchdog {
    /// Call it once in each [`POLL_INTERVAL`]. Returns the time that has passed, such as `30 s of CPU time`,
    /// once it exceeds the limit.
    pub(super) fn poll(&mut self, limit: TimeLimit, clock: Option<&ThreadClock>) -> Option<String> {
        self.advance(limit, clock.and_then(ThreadClock::read))
    }

    fn advance(&mut self, limit: TimeLimit, reading: Option<Duration>) -> Option<String> {
        let last = std::mem::replace(&mut self.last_reading, reading);
        let used = reading.zip(last).map_or(Duration::ZERO, |(now, last)| now.saturating_sub(last));
        self.real_time += POLL_INTERVAL;
        self.cpu_time += used;
        self.idle_time =
            if used.is_zero() { self.idle_time + POLL_INTERVAL } else { Duration::ZERO };
        let exceeded = |time: Duration, limit: Duration, kind: &str| {
            (time >= limit).then(|| format!("{} s of {kind} time", limit.as_secs_f64()))
        };
        let may_wait = matches!(limit, TimeLimit::CpuOnly(_));
        match limit {
            TimeLimit::Real(limit) => exceeded(self.real_time, limit, "real"),
            TimeLimit::Cpu(limit) | TimeLimit::CpuOnly(limit) => {
                exceeded(self.cpu_time, limit, "CPU")
                    .or_else(|| exceeded(self.idle_time, limit, "real").filter(|_| !may_wait))
                    .or_else(|| {
                        exceeded(self.real_time, limit.saturating_mul(REAL_TIME_FACTOR), "real")
                    })
            }
        }
    }
}

/// A case that has taken fewer bytes is never to blame for a lack of memory.
const GROWTH_MIN: u64 = 1 << 30;

/// Notices a case that is about to exhaust the memory, before Linux kills the process. Other systems are not watched.
#[derive(Clone, Default)]
pub(super) struct MemoryWatch {
    first_size: Option<u64>,
}

/// The bytes in a line such as `VmRSS: 12 kB` of a file; see `proc_pid_status(5)` and `proc_meminfo(5)`.
fn read_size(file: &str, key: &str) -> Option<u64> {
    let text = std::fs::read_to_string(file).ok()?;
    let size = text.lines().find_map(|line| line.strip_prefix(key))?.trim().strip_suffix(" kB")?;
    size.parse::<u64>().ok().map(|kibibytes| kibibytes << 10)
}

/// The bytes that the machine has left, or a container with a limit if that is less.
fn available_memory(resident: u64) -> Option<u64> {
    let of_machine = read_size("/proc/meminfo", "MemAvailable:")?;
    let limit = std::fs::read_to_string("/sys/fs/cgroup/memory.max").ok();
    let limit = limit.and_then(|text| text.trim().parse::<u64>().ok());
    Some(limit.map_or(of_machine, |limit| of_machine.min(limit.saturating_sub(resident))))
}

impl MemoryWatch {
    /// Returns the bytes by which the process has grown since the first call, once fewer than these are left.
    pub(super) fn poll(&mut self) -> Option<u64> {
        let resident = read_size("/proc/self/status", "VmRSS:")?;
        self.advance(resident, || available_memory(resident))
    }

    fn advance(&mut self, resident: u64, available: impl FnOnce() -> Option<u64>) -> Option<u64> {
        let growth = resident.saturating_sub(*self.first_size.get_or_insert(resident));
        (growth >= GROWTH_MIN && growth > available()?).then_some(growth)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of polls until a thread with this share of a processor exceeds 30 s, and the reason.
    fn end_of(percent: Option<u32>) -> (u32, String) {
        let mut watchdog = Watchdog::default();
        let limit = TimeLimit::Cpu(Duration::from_secs(30));
        let poll = |polls: u32| {
            let reading = percent.map(|percent| POLL_INTERVAL * polls * percent / 100);
            Some((polls, watchdog.advance(limit, reading)?))
        };
        (1..10_000).find_map(poll).expect("it ends")
    }

    #[test]
    fn a_case_is_blamed_once_it_has_taken_more_memory_than_is_left() {
        let mut watch = MemoryWatch::default();
        let mut poll =
            |resident: u64, left: u64| watch.advance(resident << 20, || Some(left << 20));
        assert_eq!([poll(5_000, 10), poll(5_900, 10), poll(9_000, 4_001)], [None; 3]);
        assert_eq!(poll(9_000, 3_999), Some(4_000 << 20));
    }

    #[test]
    fn a_thread_that_gets_less_of_a_processor_gets_more_time() {
        assert_eq!(end_of(Some(100)), (301, "30 s of CPU time".to_owned()));
        assert_eq!(end_of(Some(10)), (3_001, "30 s of CPU time".to_owned()));
        assert_eq!(end_of(Some(1)), (6_000, "600 s of real time".to_owned()));
        assert_eq!(end_of(Some(0)), (300, "30 s of real time".to_owned()));
        assert_eq!(end_of(None), (300, "30 s of real time".to_owned()));
        let limit = TimeLimit::CpuOnly(POLL_INTERVAL);
        assert_eq!(Watchdog::default().advance(limit, Some(Duration::ZERO)), None);
    }
}
