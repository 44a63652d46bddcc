//! Lets time pass in a loop that watches the clock. Computing takes no virtual time, so a loop that is limited by
//! time would make far more rounds than on Linux. If a thread keeps reading the clock and never waits, its
//! instructions between those calls are counted. It then sleeps for the time that they would take.
//!
//! A program that measures its own speed has few and long rounds. So a *streak*, in which a thread reads the clock at
//! only one or two places, is counted earlier and for longer.

use crate::Nanoseconds;
use crate::linux::pacing::stepper::Steps;
use crate::linux::{Kernel, MICROSECOND};
use schism_base::invariant;
use schism_linux_trap::Trap;

/// The number of readings before the first count. Each further count comes after twice as many.
const READINGS_MIN: u32 = 1 << 10;
/// A count ends after this number of readings, since a round may have two.
const COUNTED_READINGS: u32 = 2;
/// Counting is slow, so a count ends after this number of steps for each reading so far.
const STEPS_PER_READING: u32 = 16;
const STEPS_MAX: u32 = 1 << 16;
/// The length of the first streak that a machine counts. Each further one must be longer by this, so that the ordinary
/// loops of a program are counted only a few times.
const STREAK_MIN: u32 = 16;
/// The steps of the first count of a streak.
const STREAK_STEPS: u32 = 1 << 22;
/// A count may take this multiple of the steps of the last one. So a single long round has a limited effect.
const GROWTH: u32 = 4;
pub(crate) const INSTRUCTIONS_PER_NANOSECOND: u32 = 3;
/// The number of repetitions, as in `rep movsb`, that take as long as an instruction.
const REPEATS_PER_INSTRUCTION: u32 = 8;
/// Shorter rounds get their time from the number of their calls.
const ROUND_MIN: Nanoseconds = 2 * MICROSECOND;
/// A streak with shorter rounds can wait for the usual count.
const LONG_ROUND: Nanoseconds = 20 * MICROSECOND;
const PAUSE_MIN: Nanoseconds = 100 * MICROSECOND;
/// A thread that opens more files without waiting may be in a loop after all.
const OPENS_MAX: u32 = 4_096;

/// The state of a thread since it last waited.
#[derive(Default)]
pub(crate) struct Pace {
    readings: u32,
    opens: u32,
    streak: Streak,
    count: Option<Count>,
    /// The steps of the last count outside of a streak.
    last_steps: u32,
    /// The time between two readings.
    interval: Nanoseconds,
    /// The time that the thread has yet to sleep.
    debt: Nanoseconds,
}

#[derive(Default)]
struct Streak {
    /// The stack pointers at its readings, the latest first.
    places: [u64; 2],
    length: u32,
    /// The length at its next count; 0 before the first.
    next_count: u32,
    last_steps: u32,
    /// The time between two readings, if the rounds are long.
    interval: Option<Nanoseconds>,
}

#[derive(Default)]
struct Count {
    steps_max: u32,
    steps: Steps,
    readings: u32,
    is_of_streak: bool,
}

impl Pace {
    fn steps_left(&self) -> Option<u32> {
        self.count.as_ref().map(|count| count.steps_max - count.steps.all)
    }

    fn note_steps(&mut self, steps: Steps) {
        let Some(count) = &mut self.count else { return };
        count.steps.all += steps.all;
        count.steps.instructions += steps.instructions;
        invariant!(count.steps.all <= count.steps_max, "a count of steps has passed its end");
        if count.steps.all == count.steps_max {
            self.end_count();
        }
    }

    /// Extends the streak by a reading with this stack pointer, or begins another one.
    fn note_place(&mut self, place: u64) {
        let [last, earlier] = self.streak.places;
        if place != last {
            if place != earlier {
                self.streak = Streak::default();
                self.count.take_if(|count| count.is_of_streak);
            }
            self.streak.places = [place, last];
        }
        self.streak.length = self.streak.length.saturating_add(1);
    }

    /// `streaks` is the number of those that the machine has counted.
    fn note_reading(&mut self, streaks: &mut u32) {
        self.readings = self.readings.wrapping_add(1);
        self.debt += self.streak.interval.unwrap_or(self.interval);
        if let Some(count) = &mut self.count {
            count.readings += 1;
            if count.readings == COUNTED_READINGS {
                self.end_count();
            }
        } else {
            self.count = self.begin_count(streaks);
        }
    }

    fn begin_count(&mut self, streaks: &mut u32) -> Option<Count> {
        let grow = |steps: u32| steps.min(STREAK_STEPS) * GROWTH;
        let grown = grow(self.last_steps);
        let streak = &mut self.streak;
        let (steps_max, is_of_streak) = if streak.interval.is_some() {
            if streak.length < streak.next_count {
                return None;
            }
            streak.next_count = streak.length.saturating_mul(8);
            (grow(streak.last_steps), true)
        } else if streak.next_count == 0 && streak.length / STREAK_MIN > *streaks {
            *streaks += 1;
            // The first result may come from one unusual round, so it is soon tested.
            streak.next_count = streak.length.saturating_add(STREAK_MIN);
            (STREAK_STEPS, true)
        } else if self.readings >= READINGS_MIN && self.readings.is_power_of_two() {
            (self.readings.saturating_mul(STEPS_PER_READING).min(STEPS_MAX).max(grown), false)
        } else {
            return None;
        };
        Some(Count { steps_max, is_of_streak, ..Count::default() })
    }

    /// Notes that the thread has opened a file. Python reads the clock for each lock of its imports, which is no loop.
    pub(crate) fn note_open(&mut self) {
        if self.opens < OPENS_MAX && self.readings < READINGS_MIN {
            (self.opens, self.readings) = (self.opens + 1, 0);
        }
    }

    fn end_count(&mut self) {
        let Some(Count { steps, readings, is_of_streak, .. }) = self.count.take() else { return };
        let repeats = if is_of_streak { steps.all - steps.instructions } else { 0 };
        let counted = steps.instructions + repeats / REPEATS_PER_INSTRUCTION;
        let instructions = match readings {
            COUNTED_READINGS => counted / COUNTED_READINGS,
            // The rest of the round is guessed to be as long as its start.
            _ => 2 * counted / (readings + 1),
        };
        let interval = Nanoseconds::from(instructions / INSTRUCTIONS_PER_NANOSECOND);
        if is_of_streak {
            self.streak.interval = (interval >= LONG_ROUND).then_some(interval);
            self.streak.last_steps = steps.all;
        } else {
            self.interval = if interval < ROUND_MIN { 0 } else { interval };
            self.last_steps = steps.all;
        }
    }
}

impl Kernel {
    /// Notes that the current thread has read a clock.
    pub(crate) fn pace_reading(&mut self) {
        let thread = self.threads.current();
        let (place, pace) = (thread.context.registers.sp(), &mut thread.pacing.pace);
        pace.note_place(place);
        if !thread.pacing.timed_loop.is_growing() {
            pace.note_reading(&mut self.pacing.counted_streaks);
        }
        let has_time = pace.count.is_some() || pace.streak.interval.is_some() || pace.interval > 0;
        if !has_time {
            self.begin_round();
        }
    }

    /// Lets the current thread sleep for its instructions if enough have gathered, and returns for how long.
    pub(crate) fn pause_for_pace(&mut self) -> Option<Nanoseconds> {
        let thread = self.threads.current();
        let pause = (thread.pacing.pace.debt >= PAUSE_MIN)
            .then(|| std::mem::take(&mut thread.pacing.pace.debt))?;
        thread.sleep_until(self.clocks.now + pause);
        self.charge_cpu_time(pause);
        Some(pause)
    }

    /// Like [`Kernel::run_code`] without steps. During a count, it also returns at the end of that, and before a
    /// `reserved` address.
    pub(crate) fn resume_or_count(&mut self, reserved: &[u64]) -> Trap {
        if self.threads.current().pacing.timed_loop.is_counting() {
            return self.count_round(reserved);
        } else if self.threads.current().pacing.pace.count.is_none() {
            return self.run_code(false, reserved);
        }
        self.with_stepper(|kernel, stepper| {
            while let Some(steps_left) = kernel.threads.current().pacing.pace.steps_left() {
                let (steps, trap) = kernel.run_steps(stepper, steps_left, reserved);
                let thread = kernel.threads.current();
                thread.pacing.pace.note_steps(steps);
                if let Some(trap) = trap {
                    return trap;
                } else if reserved.contains(&thread.context.registers.pc()) {
                    break;
                }
            }
            Trap::Step
        })
    }
}
