//! Lets time pass while threads make calls without waiting, and notices if they only poll.
//!
//! A machine that [tolerates busy loops](crate::Boot::tolerates_busy_loops) records them for a survey. After
//! [`Limits::busy`](crate::Limits::busy) it goes on with fewer rounds, since each costs real time.

#![expect(non_upper_case_globals, reason = "libc names the calls")]

use crate::Nanoseconds;
use crate::linux::calls::arguments::Call;
use crate::linux::calls::processes::Id;
use crate::linux::calls::threads::{Thread, ThreadPacing, Wait};
use crate::linux::{Kernel, MICROSECOND, MILLISECOND, SECOND, arch};
use crate::survey::BusyLoop;
use libc::*;

/// Number of calls after which an event ends although threads are busy, so that time passes.
const CALLS_PER_EVENT: u32 = 2_000;
/// The same while a loop is slowed down, and the number of calls in a turn of a thread then.
const SLOW_CALLS_PER_EVENT: u32 = 64;
const SLOW_CALLS_PER_TURN: u32 = 8;
const EVENT_DURATION_MAX: Nanoseconds = 3 * MILLISECOND;
/// Threads only poll if less than one in this many calls does work.
const WORK_ONE_IN: u32 = 16;
/// A shorter loop is not recorded, unless the machine's limit is shorter.
pub(crate) const LOOP_TIME_MIN: Nanoseconds = SECOND;
/// The number of loops that one life records.
const LOOPS_MAX: usize = 4;

/// The events in a row that have ended with busy threads.
#[derive(Default)]
pub(crate) struct BusyEvents {
    count: u64,
    time: Nanoseconds,
    /// Number of calls that did work in these events, and in the current one.
    work: u64,
    work_in_event: u32,
    is_slowed: bool,
    /// Those of the whole life.
    pub loops: Vec<BusyLoop>,
}

/// The calls of a thread since it last waited.
#[derive(Default)]
pub(crate) struct Activity {
    /// When its last wait began.
    pub waits_since: Nanoseconds,
    /// Whether a loop without calls was recorded.
    pub has_spun: bool,
    calls: u64,
    work: u64,
    /// The time that it was [charged](super::pace) for its instructions.
    paused: Nanoseconds,
}

impl Activity {
    pub(crate) fn waiting_since(waits_since: Nanoseconds) -> Activity {
        Activity { waits_since, ..Activity::default() }
    }
}

/// Whether a call has moved data, or has used a file or memory. Log lines and the few bytes that wake a thread do not count.
const fn does_work(call: &Call, result: i64) -> bool {
    match call.number {
        SYS_write | SYS_writev if matches!(call.arguments[0] as i32, 1 | 2) => false,
        SYS_read | SYS_write => result > 0 && result != 8 && (result > 1 || call.arguments[2] == 1),
        SYS_readv | SYS_writev | SYS_pread64 | SYS_pwrite64 | SYS_preadv | SYS_pwritev
        | SYS_recvfrom | SYS_recvmsg | SYS_sendto | SYS_sendmsg | SYS_getdents64
        | SYS_getrandom => result > 0,
        arch::SYS_open
        | SYS_openat
        | arch::SYS_unlink
        | SYS_unlinkat
        | arch::SYS_mkdir
        | SYS_mkdirat
        | SYS_mmap
        | SYS_mremap
        | SYS_mprotect
        | SYS_brk => result >= 0,
        // Some programs close each possible descriptor.
        SYS_close | SYS_fcntl => result == -EBADF as i64,
        _ => false,
    }
}

impl Kernel {
    /// Whether the current event has room for another call.
    pub(crate) fn has_calls_left(&self) -> bool {
        let slow = SLOW_CALLS_PER_EVENT + self.pacing.busy.work_in_event * WORK_ONE_IN;
        self.event.calls < CALLS_PER_EVENT
            && (!self.pacing.busy.is_slowed || self.event.calls < slow)
    }

    /// Whether the current thread must let the others run, which a slowed loop would starve.
    pub(crate) const fn must_yield(&self) -> bool {
        self.pacing.busy.is_slowed && self.event.calls.is_multiple_of(SLOW_CALLS_PER_TURN)
    }

    /// Counts a call of the current thread that has not waited. The thread sleeps for `pause` after it.
    pub(crate) fn count_activity(&mut self, call: &Call, result: i64, pause: Nanoseconds) {
        let is_work = does_work(call, result);
        self.pacing.busy.work_in_event += u32::from(is_work);
        let Thread { id, pacing: ThreadPacing { activity, .. }, .. } = self.threads.current();
        activity.calls += 1;
        activity.work += u64::from(is_work);
        activity.paused += pause;
        if (activity.paused - pause..activity.paused).contains(&LOOP_TIME_MIN)
            && activity.work * u64::from(WORK_ONE_IN) < activity.calls
        {
            let id = *id;
            self.record_busy_loop(id, LOOP_TIME_MIN);
        }
    }

    /// It grows while threads stay busy, so that they soon reach a time that they poll for.
    pub(crate) fn duration_of_event(&mut self) -> Nanoseconds {
        if self.has_calls_left() {
            let loops = std::mem::take(&mut self.pacing.busy.loops);
            self.pacing.busy = BusyEvents { loops, ..BusyEvents::default() };
            return 0;
        }
        let (busy, limit) = (&mut self.pacing.busy, self.boot.limits.busy);
        busy.count += 1;
        busy.work += u64::from(std::mem::take(&mut busy.work_in_event));
        let duration = EVENT_DURATION_MAX.min(busy.count * 10 * MICROSECOND);
        busy.time += duration;
        let (time, calls) = (busy.time, busy.count * u64::from(CALLS_PER_EVENT));
        let polls = self.boot.tolerates_busy_loops && busy.work * u64::from(WORK_ONE_IN) < calls;
        let busiest = self.threads.all.iter().max_by_key(|thread| thread.pacing.activity.calls);
        let poller = busiest.filter(|thread| polls && !thread.is_spared).map(|thread| thread.id);
        let mut marks = [LOOP_TIME_MIN.min(limit), limit].into_iter();
        let mark = marks.find(|mark| time - duration < *mark && *mark <= time);
        if let Some((thread, mark)) = poller.zip(mark)
            && (mark <= LOOP_TIME_MIN || self.pacing.busy.loops.is_empty())
        {
            self.record_busy_loop(thread, mark);
        }
        self.pacing.busy.is_slowed = time >= limit;
        if self.pacing.busy.is_slowed && poller.is_none() {
            let thread = self.describe_running_thread();
            self.give_up(format!("spins: it made {calls} calls and never waited{thread}"));
        }
        duration
    }

    /// For how long a thread has been busy, if that is longer than an ordinary request takes.
    pub(crate) fn busy_time(&self) -> Option<Nanoseconds> {
        let times =
            self.threads.all.iter().map(|it| it.pacing.spin_time.max(it.pacing.activity.paused));
        Some(times.fold(self.pacing.busy.time, Nanoseconds::max))
            .filter(|it| *it >= LOOP_TIME_MIN / 20)
    }

    /// Does nothing while another thread is stalled: runtimes spin on locks that are usually held for an instant.
    pub(crate) fn record_busy_loop(&mut self, thread: Id, time: Nanoseconds) {
        let is_stalled = |it: &Thread| {
            let is_paused = it.pacing.spin_time > 0 || it.pacing.activity.paused > 0;
            it.pacing.preempted_until.is_some()
                || it.call.is_none() && it.wait == Some(Wait::Time) && !is_paused
        };
        let is_excused = |it: &Thread| if it.id == thread { it.is_spared } else { is_stalled(it) };
        if self.boot.tolerates_busy_loops
            && self.pacing.busy.loops.len() < LOOPS_MAX
            && !self.threads.all.iter().any(is_excused)
        {
            let stack = self.stack_of(thread);
            if self.pacing.busy.loops.iter().all(|known| known.stack != stack) {
                self.pacing.busy.loops.push(BusyLoop { time, stack });
            }
        }
    }
}
