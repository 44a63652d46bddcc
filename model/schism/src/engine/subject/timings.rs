//! With `SCHISM_TIMINGS`, prints a line for each simulated run, which shows where the time of a command goes.

use super::clock::Stopwatch;
use crate::engine::settings::{env_var, print_to_stderr};
use schism_history::time::Time;
use std::cell::RefCell;
use std::sync::LazyLock;
use std::time::Duration;

/// Started with the first run; `None` if no lines are wanted.
static CLOCK: LazyLock<Option<Stopwatch>> = LazyLock::new(|| {
    env_var("SCHISM_TIMINGS").filter(|value| value != "0").map(|_| Stopwatch::start())
});

/// The phases of a run of programs that precede its quiesce phase.
#[derive(Clone, Copy)]
pub enum RunPhase {
    /// The cluster starts.
    SetUp,
    /// The steps of the schedule run.
    Steps,
}

thread_local! {
    /// The real and the virtual time at the end of each [`RunPhase`] of this thread's run.
    static PHASE_ENDS: RefCell<[Option<(Duration, Time)>; 2]> = const { RefCell::new([None; 2]) };
}

/// Notes that a phase of this thread's run has ended. Further runs within it count as its quiesce phase.
pub fn end_phase(phase: RunPhase, now: Time) {
    if let Some(clock) = *CLOCK {
        PHASE_ENDS
            .with_borrow_mut(|it| _ = it[phase as usize].get_or_insert((clock.elapsed(), now)));
    }
}

/// A run that is being timed.
pub(super) struct TimedRun {
    clock: Stopwatch,
    began: Duration,
}

impl TimedRun {
    pub(super) fn begin() -> Option<TimedRun> {
        let clock = (*CLOCK)?;
        PHASE_ENDS.take();
        Some(TimedRun { clock, began: clock.elapsed() })
    }

    pub(super) fn print(self, ended: Time, events: u64, schedule: &str) {
        let now = self.clock.elapsed();
        let (began, took) =
            (self.began.as_secs_f64(), now.saturating_sub(self.began).as_secs_f64());
        let simulated = ended.since(Time::ZERO).as_secs_f64();
        let phases = self.describe_phases(now, ended).unwrap_or_default();
        print_to_stderr(format_args!(
            "  timing    at {began:.3} s, {took:.3} s{phases} for {simulated:.1} virtual s and {events} \
             events: {schedule}"
        ));
    }

    fn describe_phases(&self, now: Duration, ended: Time) -> Option<String> {
        let [set_up, steps] = PHASE_ENDS.take();
        let ((formed, _), (healed, healed_at)) = (set_up?, steps.unwrap_or((now, ended)));
        let seconds = |from: Duration, to: Duration| to.saturating_sub(from).as_secs_f64();
        Some(format!(
            " (setup {:.3}, steps {:.3}, quiesce {:.3} for {:.1} virtual s)",
            seconds(self.began, formed),
            seconds(formed, healed),
            seconds(healed, now),
            ended.since(healed_at).as_secs_f64()
        ))
    }
}
