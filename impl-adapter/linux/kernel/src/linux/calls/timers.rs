//! Timers that send signals, and those that are read through descriptors.

use super::clock::{Clock, TimerFlags, Timespec, Timeval, after_jump};
use super::descriptors::{Body, Descriptor, OpenFlags};
use super::poll::READABLE;
use super::processes::Id;
use super::signals::SignalInfo;
use crate::Nanoseconds;
use crate::linux::{CallResult, Kernel, NEVER, SECOND, fail};
use libc::EINVAL;
use schism_base::invariant;
use schism_linux_trap::{Errno, Plain, Pointer, plain_struct};
use std::collections::BTreeMap;

plain_struct! {
    /// `struct itimerspec`.
    pub(crate) struct Setting { period: Timespec, first: Timespec }
}

plain_struct! {
    /// The start of `struct sigevent`.
    pub(crate) struct Notification { value: u64, signal: i32, kind: i32, thread: Id, padding: i32 }
}

#[derive(Clone, Copy)]
pub(crate) struct Timer {
    clock: Clock,
    /// On the clock, if that counts CPU time. Otherwise in the time of events.
    due: Nanoseconds,
    /// If it was set to a time that had passed: how long before `due` that was.
    lag: Nanoseconds,
    period: Nanoseconds,
    pub expirations: u64,
    /// Whether it was set to a time of day.
    follows_wall_clock: bool,
}

impl Timer {
    const fn new(clock: Clock) -> Timer {
        Timer { clock, due: NEVER, lag: 0, period: 0, expirations: 0, follows_wall_clock: false }
    }

    /// Timers of CPU time are only checked at events that come anyway.
    const fn next_event(&self) -> Nanoseconds {
        if matches!(self.clock, Clock::Wall | Clock::Monotonic) { self.due } else { NEVER }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Name {
    /// One of setitimer(2).
    Interval(i32),
    /// One of timer_create(2).
    Posix(i32),
}

#[derive(Clone, Copy)]
struct SignalTimer {
    timer: Timer,
    info: SignalInfo,
    thread: Option<Id>,
}

#[derive(Default)]
pub(crate) struct ProcessTimers(BTreeMap<Name, SignalTimer>);

impl ProcessTimers {
    /// Whether a signal will interrupt the process once, as it does for a timeout.
    pub(crate) fn has_alarm(&self) -> bool {
        self.0.values().any(|it| it.timer.next_event() != NEVER && it.timer.period == 0)
    }

    pub(crate) fn remove_posix_timers(&mut self) {
        self.0.retain(|name, _| matches!(name, Name::Interval(_)));
    }
}

impl Kernel {
    fn timer_now(&self, timer: &Timer) -> Nanoseconds {
        match timer.clock {
            Clock::Wall | Clock::Monotonic => self.clocks.now,
            clock => self.read_clock(clock),
        }
    }

    /// The timer after all its expirations so far, if there is a new one.
    fn advance(&self, timer: &Timer) -> Option<Timer> {
        let late = self.timer_now(timer).checked_sub(timer.due)?.saturating_add(timer.lag);
        let count = 1 + late.checked_div(timer.period).unwrap_or(0);
        let next =
            timer.due.saturating_add(count.saturating_mul(timer.period).saturating_sub(timer.lag));
        let due = if timer.period == 0 { NEVER } else { next };
        invariant!(due > self.timer_now(timer), "a timer is still due after it has expired");
        Some(Timer { due, lag: 0, expirations: timer.expirations + count, ..*timer })
    }

    fn setting_of(&self, timer: &Timer) -> Setting {
        let left = timer.due.saturating_sub(self.timer_now(timer)).max(1);
        let first = Timespec::new(if timer.due == NEVER { 0 } else { left });
        Setting { period: Timespec::new(timer.period), first }
    }

    fn with_setting(
        &self,
        timer: &Timer,
        setting: Setting,
        flags: TimerFlags,
    ) -> Result<Timer, Errno> {
        let origin = if flags.has(TimerFlags::ABSOLUTE) { self.read_clock(timer.clock) } else { 0 };
        let first = setting.first.to_nanoseconds()?;
        let due = match first {
            0 => NEVER,
            _ => self.timer_now(timer).saturating_add(first.saturating_sub(origin)),
        };
        Ok(Timer {
            clock: timer.clock,
            due,
            lag: origin.saturating_sub(first),
            period: setting.period.to_nanoseconds()?,
            expirations: 0,
            follows_wall_clock: timer.clock == Clock::Wall && flags.has(TimerFlags::ABSOLUTE),
        })
    }

    /// Moves the timers that were set to a time of day, after the wall clock has jumped ahead by `jump`.
    pub(crate) fn move_wall_timers(&mut self, jump: i64) {
        let follow = |timer: &mut Timer| {
            if timer.follows_wall_clock {
                timer.due = after_jump(timer.due, jump);
            }
        };
        for id in self.descriptors.timers.clone() {
            if let Body::Timer(timer) = &mut self.descriptors[id].body {
                follow(timer);
            }
        }
        let entries = self.processes.all.values_mut().flat_map(|it| it.timers.0.values_mut());
        entries.for_each(|entry| follow(&mut entry.timer));
    }

    pub(crate) fn next_expiry(&self) -> Nanoseconds {
        let mut next = NEVER;
        for id in &self.descriptors.timers {
            let Body::Timer(timer) = &self.descriptors[*id].body else {
                invariant::broken(&"a closed timer still runs")
            };
            next = next.min(timer.due);
        }
        let timers = self.processes.all.values().flat_map(|process| process.timers.0.values());
        timers.fold(next, |next, entry| next.min(entry.timer.next_event()))
    }

    pub(crate) fn expire_timers(&mut self) {
        for index in 0..self.descriptors.timers.len() {
            let id = self.descriptors.timers[index];
            if let Body::Timer(timer) = &self.descriptors[id].body
                && let Some(timer) = self.advance(timer)
            {
                self.descriptors[id].body = Body::Timer(timer);
                self.notify(id, READABLE);
            }
        }
        let mut expired = Vec::new();
        for process in self.processes.all.values() {
            for (name, entry) in &process.timers.0 {
                let timer = self.advance(&Timer { expirations: 0, ..entry.timer });
                expired.extend(
                    timer.map(|timer| (process.id, *name, SignalTimer { timer, ..*entry })),
                );
            }
        }
        for (id, name, entry) in expired {
            if let Ok(process) = self.processes.find(id) {
                process.timers.0.insert(name, entry);
            }
            self.send_signal(id, entry.thread, entry.info);
        }
    }

    /// timerfd_create(2).
    pub(crate) fn sys_timerfd_create(
        &mut self,
        clock: i32,
        flags: OpenFlags,
    ) -> CallResult<Descriptor> {
        let clock @ (Clock::Wall | Clock::Monotonic) = self.find_clock(clock)? else {
            return fail(EINVAL);
        };
        let id = self.descriptors.add(Body::Timer(Timer::new(clock)));
        self.descriptors.timers.push(id);
        Ok(self.descriptors.open(id, flags))
    }

    /// timerfd_settime(2), and `timerfd_gettime` without a new setting.
    pub(crate) fn sys_timerfd_settime(
        &mut self,
        descriptor: Descriptor,
        flags: TimerFlags,
        new: Pointer<Setting>,
        old: Pointer<Setting>,
    ) -> CallResult {
        self.expire_timers();
        let id = self.descriptors.find(descriptor)?;
        let Body::Timer(timer) = self.descriptors[id].body else { return fail(EINVAL) };
        if let Some(setting) = self.memory.read_optional(new)? {
            self.descriptors[id].body = Body::Timer(self.with_setting(&timer, setting, flags)?);
        }
        Ok(self.memory.write_optional(old, self.setting_of(&timer))?)
    }

    /// Returns the old setting of a timer of the running process.
    fn swap_timer(
        &mut self,
        name: Name,
        new: Option<Setting>,
        flags: TimerFlags,
    ) -> Result<Setting, Errno> {
        let entry = *self.processes.current().timers.0.get(&name).ok_or(EINVAL)?;
        if let Some(setting) = new {
            let timer = self.with_setting(&entry.timer, setting, flags)?;
            self.processes.current().timers.0.insert(name, SignalTimer { timer, ..entry });
        }
        Ok(self.setting_of(&entry.timer))
    }

    fn swap_interval_timer(&mut self, which: i32, new: Option<Setting>) -> Result<Setting, Errno> {
        let process = self.processes.current();
        let (clock, signal) = match which {
            libc::ITIMER_REAL => (Clock::Monotonic, libc::SIGALRM),
            libc::ITIMER_VIRTUAL => (Clock::Process(process.id), libc::SIGVTALRM),
            libc::ITIMER_PROF => (Clock::Process(process.id), libc::SIGPROF),
            _ => return Err(EINVAL),
        };
        let info = SignalInfo { signal, code: libc::SI_KERNEL, ..Plain::ZERO };
        let unset = SignalTimer { timer: Timer::new(clock), info, thread: None };
        process.timers.0.entry(Name::Interval(which)).or_insert(unset);
        self.swap_timer(Name::Interval(which), new, TimerFlags::NONE)
    }

    /// setitimer(2), and `getitimer` without a new setting.
    pub(crate) fn sys_setitimer(
        &mut self,
        which: i32,
        new: Pointer<[Timeval; 2]>,
        old: Pointer<[Timeval; 2]>,
    ) -> CallResult {
        let new = self.memory.read_optional(new)?.map(|times| times.map(Timeval::to_timespec));
        let new = new.map(|[period, first]| Setting { period, first });
        let Setting { period, first } = self.swap_interval_timer(which, new)?;
        let times = [period.to_nanoseconds()?, first.to_nanoseconds()?];
        Ok(self.memory.write_optional(old, times.map(Timeval::new))?)
    }

    /// alarm(2).
    pub(crate) fn sys_alarm(&mut self, seconds: u32) -> CallResult<u64> {
        let setting = Setting { first: Timespec::new(u64::from(seconds) * SECOND), ..Plain::ZERO };
        let left =
            self.swap_interval_timer(libc::ITIMER_REAL, Some(setting))?.first.to_nanoseconds()?;
        // Linux rounds to the nearest second, but not to 0.
        Ok((left.saturating_add(SECOND / 2) / SECOND).max((left > 0).into()))
    }

    /// timer_create(2).
    pub(crate) fn sys_timer_create(
        &mut self,
        clock: i32,
        notification: Pointer<Notification>,
        result: Pointer<i32>,
    ) -> CallResult {
        let timer = Timer::new(self.find_clock(clock)?);
        let process = self.processes.current().id;
        let timers = &mut self.processes.current().timers.0;
        let id =
            (0..i32::MAX).find(|id| !timers.contains_key(&Name::Posix(*id))).ok_or(libc::EAGAIN)?;
        let default = Notification { value: id as u64, signal: libc::SIGALRM, ..Plain::ZERO };
        let Notification { value, signal, kind, thread, .. } =
            self.memory.read_optional(notification)?.unwrap_or(default);
        let signal = match (kind, signal) {
            (libc::SIGEV_NONE, _) => 0,
            (libc::SIGEV_SIGNAL | libc::SIGEV_THREAD, 1..=64) => signal,
            (libc::SIGEV_THREAD_ID, 1..=64)
                if self.threads.of(process).any(|it| it.id == thread) =>
            {
                signal
            }
            _ => return fail(EINVAL),
        };
        let info = SignalInfo { signal, code: libc::SI_TIMER, sender: id, value, ..Plain::ZERO };
        let thread = (kind == libc::SIGEV_THREAD_ID).then_some(thread);
        self.memory.write(result, id)?;
        timers.insert(Name::Posix(id), SignalTimer { timer, info, thread });
        Ok(())
    }

    /// timer_settime(2), and `timer_gettime` without a new setting.
    pub(crate) fn sys_timer_settime(
        &mut self,
        id: i32,
        flags: TimerFlags,
        new: Pointer<Setting>,
        old: Pointer<Setting>,
    ) -> CallResult {
        let previous = self.swap_timer(Name::Posix(id), self.memory.read_optional(new)?, flags)?;
        Ok(self.memory.write_optional(old, previous)?)
    }

    /// timer_getoverrun(2).
    pub(crate) fn sys_timer_getoverrun(&mut self, id: i32) -> CallResult<u64> {
        let entry = self.processes.current().timers.0.get(&Name::Posix(id)).ok_or(EINVAL)?;
        Ok(entry.timer.expirations.saturating_sub(1).min(i32::MAX as u64))
    }

    /// timer_delete(2).
    pub(crate) fn sys_timer_delete(&mut self, id: i32) -> CallResult {
        self.processes.current().timers.0.remove(&Name::Posix(id)).ok_or(EINVAL)?;
        Ok(())
    }
}
