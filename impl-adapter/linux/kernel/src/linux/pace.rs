//! Lets time pass in a loop that watches the clock. Computing takes no virtual time, so a loop that is limited by
//! time would make far more rounds than on Linux. If a thread keeps reading the clock and never waits, its
//! instructions between those calls are counted in single steps. It then sleeps for the time that they would take.

use super::MICROSECOND;
use crate::Nanoseconds;

/// The number of readings before the first count. Each further count comes after twice as many.
const READINGS_MIN: u32 = 1 << 10;
/// A count ends after this number of readings, since a round may have two.
const COUNTED_READINGS: u32 = 2;
/// A step takes as long as thousands of instructions, so a count ends after this number for each reading so far.
const STEPS_PER_READING: u32 = 16;
const STEPS_MAX: u32 = 1 << 16;
const INSTRUCTIONS_PER_NANOSECOND: u32 = 3;
/// Shorter rounds get their time from the number of their calls.
const ROUND_MIN: Nanoseconds = 2 * MICROSECOND;
const PAUSE_MIN: Nanoseconds = 100 * MICROSECOND;
/// A thread that opens more files without waiting may be in a loop after all.
const OPENS_MAX: u32 = 4_096;

/// The state of a thread since it last waited.
#[derive(Default)]
pub(super) struct Pace {
    readings: u32,
    opens: u32,
    count: Option<Count>,
    /// The time between two readings.
    interval: Nanoseconds,
    /// The time that the thread has yet to sleep.
    debt: Nanoseconds,
}

struct Count {
    steps_left: u32,
    instructions: u32,
    readings: u32,
}

impl Pace {
    /// Whether the thread must run in single steps.
    pub(super) const fn is_counting(&self) -> bool {
        self.count.is_some()
    }

    /// Notes a step. One that repeats an instruction, as in `rep movsb`, has not `moved`.
    pub(super) fn note_step(&mut self, has_moved: bool) {
        let Some(count) = &mut self.count else { return };
        count.steps_left -= 1;
        count.instructions += u32::from(has_moved);
        if count.steps_left == 0 {
            // The rest of the round is guessed to be as long as its start.
            let instructions = 2 * count.instructions / (count.readings + 1);
            self.end_count(instructions);
        }
    }

    pub(super) fn note_reading(&mut self) {
        self.readings = self.readings.wrapping_add(1);
        self.debt += self.interval;
        if let Some(count) = &mut self.count {
            count.readings += 1;
            if count.readings == COUNTED_READINGS {
                let instructions = count.instructions / COUNTED_READINGS;
                self.end_count(instructions);
            }
        } else if self.readings >= READINGS_MIN && self.readings.is_power_of_two() {
            let steps_left = self.readings.saturating_mul(STEPS_PER_READING).min(STEPS_MAX);
            self.count = Some(Count { steps_left, instructions: 0, readings: 0 });
        }
    }

    /// Notes that the thread has opened a file. Python reads the clock for each lock of its imports, which is no loop.
    pub(super) fn note_open(&mut self) {
        if self.opens < OPENS_MAX && self.readings < READINGS_MIN {
            (self.opens, self.readings) = (self.opens + 1, 0);
        }
    }

    fn end_count(&mut self, instructions: u32) {
        let interval = Nanoseconds::from(instructions / INSTRUCTIONS_PER_NANOSECOND);
        self.interval = if interval < ROUND_MIN { 0 } else { interval };
        self.count = None;
    }

    /// The time for which the thread must sleep now.
    pub(super) fn take_pause(&mut self) -> Option<Nanoseconds> {
        (self.debt >= PAUSE_MIN).then(|| std::mem::take(&mut self.debt))
    }
}
