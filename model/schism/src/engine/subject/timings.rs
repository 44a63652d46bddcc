//! With `SCHISM_TIMINGS`, prints a line for each simulated run, which shows where the time of a command goes.

use super::clock::Stopwatch;
use crate::engine::settings::{env_var, print_to_stderr};
use schism_history::time::Time;
use std::sync::LazyLock;
use std::time::Duration;

/// Started with the first run; `None` if no lines are wanted.
static CLOCK: LazyLock<Option<Stopwatch>> = LazyLock::new(|| {
    env_var("SCHISM_TIMINGS").filter(|value| value != "0").map(|_| Stopwatch::start())
});

/// A run that is being timed.
pub(super) struct TimedRun {
    clock: Stopwatch,
    began: Duration,
}

impl TimedRun {
    pub(super) fn begin() -> Option<TimedRun> {
        CLOCK.map(|clock| TimedRun { clock, began: clock.elapsed() })
    }

    pub(super) fn print(self, ended: Time, events: u64, schedule: &str) {
        let began = self.began.as_secs_f64();
        let took = self.clock.elapsed().as_secs_f64() - began;
        let simulated = ended.since(Time::ZERO).as_secs_f64();
        print_to_stderr(format_args!(
            "  timing    at {began:.2} s, {took:.2} s for {simulated:.1} virtual s and {events} \
             events: {schedule}"
        ));
    }
}
