//! Clocks and sleeps; see clock_gettime(2).

use super::arguments::flags;
use super::threads::Wait;
use crate::linux::{
    CallResult, Interruption, Kernel, MICROSECOND, NEVER, SECOND, fail, unsupported,
};
use crate::{Clocks, Nanoseconds};
use libc::EINVAL;
use schism_linux_trap::{Errno, Pointer, plain_struct};

/// The monotonic clock at the start of a run.
const START_UPTIME: Nanoseconds = 86_400 * SECOND;
/// The monotonic clock at the first start after a reboot.
const BOOT_TIME: Nanoseconds = 10 * SECOND;
/// The time that reading a clock takes, so that two readings differ.
pub(crate) const READ_TIME: Nanoseconds = 25;

flags!(TimerFlags { ABSOLUTE = libc::TIMER_ABSTIME });

plain_struct! {
    /// `struct timespec`.
    #[derive(PartialEq, Eq)]
    pub(crate) struct Timespec { seconds: i64, nanoseconds: i64 }
}

plain_struct! {
    /// `struct timeval`.
    pub(crate) struct Timeval { seconds: i64, microseconds: i64 }
}

impl Timespec {
    pub(crate) const fn new(time: Nanoseconds) -> Timespec {
        Timespec { seconds: (time / SECOND) as i64, nanoseconds: (time % SECOND) as i64 }
    }

    /// Too large a time becomes [`NEVER`].
    pub(crate) const fn to_nanoseconds(self) -> Result<Nanoseconds, Errno> {
        if self.seconds < 0 || self.nanoseconds as u64 >= SECOND {
            return Err(EINVAL);
        }
        Ok((self.seconds as u64).saturating_mul(SECOND).saturating_add(self.nanoseconds as u64))
    }
}

impl Timeval {
    pub(crate) const fn new(time: Nanoseconds) -> Timeval {
        Timeval {
            seconds: (time / SECOND) as i64,
            microseconds: (time % SECOND / MICROSECOND) as i64,
        }
    }

    pub(crate) const fn to_timespec(self) -> Timespec {
        Timespec { seconds: self.seconds, nanoseconds: self.microseconds.saturating_mul(1000) }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Clock {
    Wall,
    Monotonic,
    /// The CPU time of a process.
    Process(i32),
    /// The CPU time of a thread.
    Thread(i32),
}

/// The new time of the event at which the wall clock shows a time of day, after it has jumped ahead by `jump`.
pub(crate) const fn after_jump(due: Nanoseconds, jump: i64) -> Nanoseconds {
    if due == NEVER { NEVER } else { due.saturating_add_signed(-jump) }
}

impl Kernel {
    /// Takes the clocks of an event. Timeouts that name a time of day follow the wall clock; see clock_settime(2).
    pub(crate) fn set_clocks(&mut self, clocks: Clocks) {
        let jump = clocks.jumped.wrapping_sub(self.clocks.jumped).cast_signed();
        self.clocks = Clocks { now: self.clocks.now.max(clocks.now), ..clocks };
        if jump != 0 {
            self.threads.follow_wall_clock(jump);
            self.move_wall_timers(jump);
        }
    }

    pub(crate) fn find_clock(&mut self, id: i32) -> Result<Clock, Errno> {
        // clock_getcpuclockid(3): the upper bits hold the inverted id, and bit 2 marks a thread.
        const THREAD: i32 = 4;
        // These bits mark the clock of a device.
        const DEVICE: i32 = 3;
        let owner = !(id >> 3);
        Ok(match id {
            libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI => Clock::Wall,
            libc::CLOCK_MONOTONIC
            | libc::CLOCK_MONOTONIC_RAW
            | libc::CLOCK_MONOTONIC_COARSE
            | libc::CLOCK_BOOTTIME => Clock::Monotonic,
            libc::CLOCK_PROCESS_CPUTIME_ID => Clock::Process(self.processes.current().id),
            libc::CLOCK_THREAD_CPUTIME_ID => Clock::Thread(self.threads.current().id),
            ..0 if id & DEVICE == DEVICE => return Err(EINVAL),
            ..0 if id & THREAD == 0 => {
                Clock::Process(self.processes.find(owner).map_err(|_| EINVAL)?.id)
            }
            ..0 if owner == 0 => Clock::Thread(self.threads.current().id),
            ..0 => Clock::Thread(self.threads.find(owner).ok_or(EINVAL)?.id),
            _ => return Err(EINVAL),
        })
    }

    pub(crate) fn read_clock(&self, clock: Clock) -> Nanoseconds {
        match clock {
            Clock::Wall => {
                let start =
                    self.boot.date.unwrap_or(schism_linux_types::START_DATE).saturating_mul(SECOND);
                self.clocks.now.saturating_add(start).saturating_add(self.clocks.jumped)
            }
            Clock::Monotonic => match self.boot.past.rebooted_at {
                Some(reboot) => self.clocks.now.saturating_sub(reboot).saturating_add(BOOT_TIME),
                None => self.clocks.now.saturating_add(START_UPTIME),
            },
            Clock::Process(id) => {
                self.processes.all.get(&id).map_or(0, |process| process.times.cpu_time)
            }
            Clock::Thread(id) => {
                self.threads.all.iter().find(|thread| thread.id == id).map_or(0, |it| it.cpu_time)
            }
        }
    }

    /// The time that is left of a duration, or until a time on a clock. A null pointer means no timeout.
    pub(crate) fn read_timeout(
        &self,
        time: Pointer<Timespec>,
        clock: Option<Clock>,
    ) -> Result<Nanoseconds, Errno> {
        let time = self.memory.read_optional(time)?.map_or(Ok(NEVER), Timespec::to_nanoseconds)?;
        let origin = clock.filter(|_| time != NEVER).map_or(0, |clock| self.read_clock(clock));
        Ok(time.saturating_sub(origin))
    }

    /// The processor's counter. Its steps vary, or generators that collect their jitter would fail.
    pub(crate) fn read_counter(&mut self) -> u64 {
        let counter = self.read_clock(Clock::Monotonic);
        self.clocks.now += 1 + self.choices.below(256);
        counter
    }

    fn note_reading(&mut self) {
        self.clocks.now += READ_TIME;
        self.pace_reading();
    }

    /// clock_gettime(2).
    pub(crate) fn sys_clock_gettime(
        &mut self,
        clock: i32,
        result: Pointer<Timespec>,
    ) -> CallResult {
        let clock = self.find_clock(clock)?;
        self.note_reading();
        Ok(self.memory.write(result, Timespec::new(self.read_clock(clock)))?)
    }

    /// clock_settime(2). Only root may set a clock.
    pub(crate) fn sys_clock_settime(&mut self, clock: i32, time: Pointer<Timespec>) -> CallResult {
        if clock != libc::CLOCK_REALTIME {
            return fail(EINVAL);
        }
        self.memory.read(time)?.to_nanoseconds()?;
        fail(libc::EPERM)
    }

    /// settimeofday(2). Only root may set a clock.
    pub(crate) fn sys_settimeofday(&mut self, time: Pointer<Timeval>) -> CallResult {
        let time = self.memory.read_optional(time)?.map(Timeval::to_timespec);
        time.map(Timespec::to_nanoseconds).transpose()?;
        fail(libc::EPERM)
    }

    /// clock_getres(2).
    pub(crate) fn sys_clock_getres(&mut self, clock: i32, result: Pointer<Timespec>) -> CallResult {
        self.find_clock(clock)?;
        Ok(self.memory.write_optional(result, Timespec::new(1))?)
    }

    /// gettimeofday(2).
    pub(crate) fn sys_gettimeofday(
        &mut self,
        result: Pointer<Timeval>,
        zone: Pointer<[i32; 2]>,
    ) -> CallResult {
        self.note_reading();
        self.memory.write_optional(zone, [0; 2])?;
        Ok(self.memory.write_optional(result, Timeval::new(self.read_clock(Clock::Wall)))?)
    }

    /// time(2).
    pub(crate) fn sys_time(&mut self, result: Pointer<u64>) -> CallResult<u64> {
        self.note_reading();
        let seconds = self.read_clock(Clock::Wall) / SECOND;
        self.memory.write_optional(result, seconds)?;
        Ok(seconds)
    }

    /// clock_nanosleep(2).
    pub(crate) fn sys_clock_nanosleep(
        &mut self,
        clock: i32,
        flags: TimerFlags,
        time: Pointer<Timespec>,
        rest: Pointer<Timespec>,
    ) -> CallResult {
        let clock @ (Clock::Wall | Clock::Monotonic) = self.find_clock(clock)? else {
            return unsupported("for a clock of CPU time");
        };
        if time.is_null() {
            return fail(libc::EFAULT);
        }
        let clock = flags.has(TimerFlags::ABSOLUTE).then_some(clock);
        self.threads.current().progress.follows_wall_clock = clock == Some(Clock::Wall);
        let result = self.wait(Wait::Time, self.read_timeout(time, clock)?);
        if matches!(result, Err(Interruption::Error(libc::EINTR))) && clock.is_none() {
            self.memory.write_optional(rest, Timespec::new(self.time_left()))?;
        }
        result
    }
}
