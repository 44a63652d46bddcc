//! Lets time pass in a loop that times itself. Such a loop reads the clock, computes, reads it again, and repeats this
//! with more iterations until enough time has passed. The .NET runtime does so at each start.
//!
//! An estimate as in [`pace`](super::pace) would come too late, because the iterations grow so quickly. So the
//! instructions of a *round*, which lies between two readings without another call, are counted, and the thread gets
//! their time before the second reading. Counting is slow, and ordinary programs read the clock often. So a count
//! stops as soon as the code is no tight loop, and both the thread and the machine then start fewer of them.
//!
//! No decision here may depend on the blocks of the stepper, which the breakpoints for coverage divide.

#![expect(non_upper_case_globals, reason = "libc names the calls")]

use super::pace::INSTRUCTIONS_PER_NANOSECOND;
use crate::Nanoseconds;
use crate::linux::calls::arguments::Call;
use crate::linux::{Kernel, MICROSECOND, SECOND, arch};
use libc::{SYS_clock_gettime, SYS_getrusage, SYS_gettimeofday};
use schism_linux_trap::Trap;
use std::collections::BTreeSet;

/// A main thread counts from its first reading, until this number of counts has found no loop.
const FIRST_MISSES: u32 = 16;
/// Otherwise a count needs two readings in a row, and one more for each of this many misses, up to a limit.
const MISSES_PER_READING: u32 = 4;
const READINGS_MIN_LIMIT: u32 = 24;
/// A machine remembers this number of places that have led to ordinary code. A count there needs the limit.
const ORDINARY_PLACES_MAX: usize = 4_096;
/// After this number of readings in a row, only rounds that grow are counted.
const READINGS_MAX: u32 = 64;
/// A tight loop jumps back to at most this number of addresses, including those on the way to it and from it.
const TARGETS_MAX: usize = 10;
/// A round is a loop if it jumps back this often for each of those addresses.
const JUMPS_PER_TARGET: usize = 4;
/// The limits of a count: the first one, and the last.
const STEPS_MIN: u32 = 1 << 17;
const STEPS_MAX: u32 = 1 << 24;
/// A count may take this multiple of the steps of the last round.
const GROWTH_MAX: u32 = 12;
/// After this number of growing rounds, a round that is too long to count is taken to grow like them.
const GROWTHS_MIN: u32 = 3;
const GROWING_STEPS_MAX: u32 = 1 << 22;
const ROUND_TIME_MAX: Nanoseconds = 4 * SECOND;
/// Growth has ended after this number of counts without a loop.
const GAPS_MAX: u32 = 3;
/// The number of steps that a thread may spend on rounds that do not grow, and the cost of starting a count.
const CREDIT: u64 = 1 << 22;
const STEPS_PER_COUNT: u32 = 1 << 12;
/// A thread regains one step of its credit in this time.
const REFILL_TIME: Nanoseconds = 64 * MICROSECOND;
/// A thread sleeps for a round that takes this long, so that its clock does not run ahead of the simulator's.
const SLEEP_MIN: Nanoseconds = 10 * MICROSECOND;

/// The state of one thread.
#[derive(Default)]
pub(crate) struct TimedLoop {
    /// The number of readings since its last other call.
    readings: u32,
    round: Option<Round>,
    growth: Option<Growth>,
    /// The stack pointer at the start of its last long round. A round that starts there is counted at once.
    place: u64,
    /// The number of its counts that found no loop.
    misses: u32,
    /// The time at which it has all of its credit again.
    refilled_at: Nanoseconds,
}

struct Round {
    place: u64,
    steps: u32,
    steps_max: u32,
    /// The number of jumps to a lower address, and their targets.
    jumps: usize,
    targets: BTreeSet<u64>,
}

/// The latest rounds, if each was clearly longer than the one before it.
#[derive(Clone, Copy)]
struct Growth {
    count: u32,
    /// The steps of the last two of them.
    steps: [u64; 2],
    /// The number of counts without a loop since then.
    gaps: u32,
}

impl Round {
    fn is_counting(&self) -> bool {
        self.steps < self.steps_max && self.targets.len() <= TARGETS_MAX
    }

    fn is_loop(&self) -> bool {
        (1..=TARGETS_MAX).contains(&self.targets.len())
            && self.jumps >= self.targets.len() * JUMPS_PER_TARGET
    }
}

impl TimedLoop {
    pub(crate) const fn is_growing(&self) -> bool {
        self.growth.is_some()
    }

    pub(crate) fn is_counting(&self) -> bool {
        self.round.as_ref().is_some_and(Round::is_counting)
    }

    /// The number of readings in a row after which a round is counted.
    fn readings_min(&self, is_main_thread: bool, is_ordinary_place: bool) -> u32 {
        if is_ordinary_place {
            READINGS_MIN_LIMIT
        } else if is_main_thread && self.misses < FIRST_MISSES {
            1
        } else {
            (2 + self.misses / MISSES_PER_READING).min(READINGS_MIN_LIMIT)
        }
    }

    /// Notes a reading with this stack pointer, which may begin a round.
    fn note_reading(&mut self, place: u64, readings_min: u32, now: Nanoseconds) {
        self.readings = self.readings.saturating_add(1);
        let is_likely = self.readings >= readings_min || place == self.place;
        let has_credit = self.refilled_at.saturating_sub(now) < CREDIT * REFILL_TIME;
        let steps_max = match self.growth {
            Some(growth) => growth.steps[1] * u64::from(GROWTH_MAX),
            None if is_likely && has_credit && self.readings <= READINGS_MAX => 0,
            None => return,
        };
        let is_evident = self.growth.is_some_and(|it| it.count >= GROWTHS_MIN);
        let limit = if is_evident { GROWING_STEPS_MAX } else { STEPS_MAX };
        let steps_max = steps_max.clamp(STEPS_MIN.into(), limit.into()) as u32;
        self.round = Some(Round { place, steps: 0, steps_max, jumps: 0, targets: BTreeSet::new() });
    }

    /// Ends the round at a reading or at another call, and returns the time that it has taken.
    fn end_round(&mut self, is_reading: bool, now: Nanoseconds) -> Nanoseconds {
        if !is_reading {
            self.readings = 0;
        }
        let Some(round) = self.round.take() else { return 0 };
        let cost = u64::from(round.steps + STEPS_PER_COUNT).min(CREDIT / 2);
        self.refilled_at = self.refilled_at.max(now) + cost * REFILL_TIME;
        if !is_reading || !round.is_loop() {
            self.misses = self.misses.saturating_add(1);
            let growth = self.growth.filter(|it| it.gaps < GAPS_MAX);
            self.growth = growth.map(|it| Growth { gaps: it.gaps + 1, ..it });
            return 0;
        }
        if round.steps >= STEPS_PER_COUNT {
            self.place = round.place;
        }
        let (count, [earlier, last]) = self.growth.map_or((0, [0, 0]), |it| (it.count, it.steps));
        let (counted, is_whole) = (u64::from(round.steps), round.steps < round.steps_max);
        let steps = match is_whole {
            true => counted,
            false if count >= GROWTHS_MIN => (last * (16 * last / earlier) / 16).max(counted),
            // The rest of the round is guessed to be as long as its start.
            false => 2 * counted,
        };
        let time = steps / u64::from(INSTRUCTIONS_PER_NANOSECOND);
        // Only whole rounds are evidence of growth. After a cut one, the next count is longer.
        let count = count + u32::from(is_whole);
        let can_go_on = is_whole || count >= GROWTHS_MIN || round.steps_max < STEPS_MAX;
        let grows = 2 * steps >= 3 * last && can_go_on && time < ROUND_TIME_MAX;
        self.growth = grows.then_some(Growth { count, steps: [last, steps], gaps: 0 });
        time.min(ROUND_TIME_MAX)
    }
}

impl Kernel {
    /// Notes that the current thread has read a clock, and may begin to count its round.
    pub(crate) fn begin_round(&mut self) {
        let thread = self.threads.current();
        let (place, state) = (thread.context.registers.sp(), &mut thread.pacing.timed_loop);
        let is_ordinary = self.pacing.ordinary_places.contains(&place);
        let readings_min = state.readings_min(thread.id == thread.process, is_ordinary);
        state.note_reading(place, readings_min, self.clocks.now);
    }

    /// Like [`Kernel::run_code`] without steps, but it also returns at the end of the count, and before a `reserved`
    /// address.
    pub(crate) fn count_round(&mut self, reserved: &[u64]) -> Trap {
        let Some(mut round) = self.threads.current().pacing.timed_loop.round.take() else {
            return Trap::Step;
        };
        let trap = self.with_stepper(|kernel, stepper| {
            let mut last_target = 0;
            while round.is_counting() {
                let from = kernel.threads.current().context.registers.pc();
                let (steps, trap) =
                    kernel.run_steps(stepper, round.steps_max - round.steps, reserved);
                round.steps += steps.all;
                if let Some(trap) = trap {
                    return trap;
                }
                let to = kernel.threads.current().context.registers.pc();
                if to < from {
                    round.jumps += 1;
                    if std::mem::replace(&mut last_target, to) != to {
                        round.targets.insert(to);
                    }
                }
                if reserved.contains(&to) {
                    break;
                }
            }
            Trap::Step
        });
        self.threads.current().pacing.timed_loop.round = Some(round);
        trap
    }

    /// Gives the current thread the time of the round that a call ends. Returns whether it sleeps before the call.
    pub(crate) fn sleeps_before(&mut self, call: &Call) -> bool {
        let is_reading = matches!(
            call.number,
            SYS_clock_gettime | SYS_gettimeofday | arch::SYS_time | SYS_getrusage
        );
        let sleeps = self.end_round(is_reading) > 0;
        if sleeps {
            self.threads.current().call = Some(*call);
        }
        sleeps
    }

    /// Ends the round of the current thread, and returns the time for which the thread now sleeps.
    pub(crate) fn end_round(&mut self, is_reading: bool) -> Nanoseconds {
        let state = &mut self.threads.current().pacing.timed_loop;
        let is_ordinary = |it: &&Round| !is_reading || it.targets.len() > TARGETS_MAX;
        if self.pacing.ordinary_places.len() < ORDINARY_PLACES_MAX {
            self.pacing
                .ordinary_places
                .extend(state.round.as_ref().filter(is_ordinary).map(|it| it.place));
        }
        let time = state.end_round(is_reading, self.clocks.now);
        if time == 0 {
            return 0;
        }
        self.charge_cpu_time(time);
        if time < SLEEP_MIN {
            self.clocks.now += time;
            return 0;
        }
        self.event.calls += 1;
        self.threads.current().sleep_until(self.clocks.now + time);
        time
    }
}
