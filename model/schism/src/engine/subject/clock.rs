//! Clocks for real time, CPU time and simulated work, used for budgets and reported durations. Runs
//! never depend on them.

use super::policy::{Policy, work_of_judging};
use cpu_time::ThreadTime;
use schism_core::node::Node;
use schism_history::internal::allowance::drain_step_count;
use schism_recording::trace::Trace;
use std::cell::Cell;
use std::time::{Duration, Instant};

/// A running stopwatch for real time.
#[derive(Clone, Copy, Debug)]
pub struct Stopwatch(Instant);

impl Stopwatch {
    /// Starts to measure real time.
    #[expect(clippy::disallowed_methods, reason = "drivers have budgets in real time")]
    pub fn start() -> Stopwatch {
        Stopwatch(Instant::now())
    }

    /// Real time since the start.
    pub fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }
}

/// A running stopwatch for the CPU time of the calling thread, so that other work on the machine
/// does not count. It must stay on its thread.
pub(crate) struct CpuClock(ThreadTime);

impl CpuClock {
    pub(crate) fn start() -> CpuClock {
        CpuClock(ThreadTime::now())
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }
}

/// A moment in real time.
#[derive(Clone, Copy)]
pub(crate) struct Deadline {
    clock: Stopwatch,
    limit: Duration,
    /// The time that counts as spent before `clock` was started.
    spent: Duration,
}

impl Deadline {
    pub(crate) fn after(limit: Duration) -> Deadline {
        Deadline { clock: Stopwatch::start(), limit, spent: Duration::ZERO }
    }

    pub(crate) const fn delayed(self, by: Duration) -> Deadline {
        Deadline { limit: self.limit.saturating_add(by), ..self }
    }

    pub(crate) const fn advanced(self, by: Duration) -> Deadline {
        Deadline { spent: self.spent.saturating_add(by), ..self }
    }

    pub(crate) fn left(self) -> Duration {
        self.limit.saturating_sub(self.spent).saturating_sub(self.clock.elapsed())
    }
}

/// The amount of simulating and judging in some runs.
#[derive(Clone, Copy)]
pub(crate) struct Work {
    runs: u64,
    events: u64,
    /// Number of times that a node started after the setup.
    starts: u64,
    /// Number of steps that the checkers of histories took.
    pub judging_steps: u64,
}

thread_local! {
    /// The work of this thread, up to the last call of [`Work::so_far`].
    static WORK: Cell<Work> = const { Cell::new(Work::NONE) };
}

impl Work {
    const NONE: Work = Work { runs: 0, events: 0, starts: 0, judging_steps: 0 };

    /// The work of this thread so far.
    fn so_far() -> Work {
        Work { judging_steps: drain_step_count(), ..Work::NONE }.count();
        WORK.get()
    }

    pub(crate) fn of_run<N: Node>(trace: &Trace<N>) -> Work {
        let starts = trace
            .remarks
            .processes
            .life_changes
            .iter()
            .filter(|it| it.down.is_none() && it.incarnation > 0);
        Work { runs: 1, events: trace.counts.events, starts: starts.count() as u64, ..Work::NONE }
    }

    /// Returns the work of `runs`, instead of adding it to that of this thread.
    pub(crate) fn measure<T>(runs: impl FnOnce() -> T) -> (T, Work) {
        let before = Work::so_far();
        WORK.set(Work::NONE);
        let measured = (runs(), Work::so_far());
        WORK.set(before);
        measured
    }

    /// Adds it to the work of this thread.
    pub(crate) fn count(self) {
        let Work { runs, events, starts, judging_steps } = WORK.get();
        WORK.set(Work {
            runs: runs + self.runs,
            events: events + self.events,
            starts: starts + self.starts,
            judging_steps: judging_steps + self.judging_steps,
        });
    }

    /// About how long it takes on an idle machine.
    pub(crate) fn time(self, policy: Policy) -> Duration {
        policy.work(self.runs, self.events)
            + policy.work_of_starts(self.starts)
            + work_of_judging(self.judging_steps)
    }
}

/// About how much CPU time a case of programs takes. `work` is that of all its runs. For servers in C, Go, Java, Python,
/// Node.js and Rust, the estimate was right within a factor of two.
pub(crate) fn work_of_case<N: Node>(trace: &Trace<N>, work: Work) -> Duration {
    const MICROS_PER_CASE: u64 = 5_000;
    const MICROS_PER_CALL: u64 = 8;
    Duration::from_micros(MICROS_PER_CASE + trace.remarks.processes.system_calls * MICROS_PER_CALL)
        + work_of_judging(work.judging_steps)
}

/// Adds a simulated run to the work of this thread, and returns it.
pub(crate) fn count_work<N: Node>(trace: Trace<N>) -> Trace<N> {
    Work::of_run(&trace).count();
    trace
}

/// Measures how much of a limit is used.
#[derive(Clone, Copy)]
pub(crate) enum BudgetClock {
    Real(Stopwatch),
    /// The estimated time of the runs on this thread after this work. It is the same on
    /// every machine, however busy.
    Work(Policy, Work),
}

impl BudgetClock {
    pub(crate) fn of_work(policy: Policy) -> BudgetClock {
        BudgetClock::Work(policy, Work::so_far())
    }

    pub(crate) fn elapsed(&self) -> Duration {
        match self {
            BudgetClock::Real(clock) => clock.elapsed(),
            BudgetClock::Work(policy, start) => {
                Work::so_far().time(*policy).saturating_sub(start.time(*policy))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::subject::capabilities::Capabilities;
    use schism_recording::trace::Recording;
    use schism_search::any_node::AnyNode;

    #[test]
    fn a_clock_of_work_advances_only_by_runs() {
        let mut trace: Trace<AnyNode> = Trace::new(Recording::default());
        trace.counts.events = 950;
        let trace = count_work(trace);
        let clock = BudgetClock::of_work(Policy::of(&Capabilities::simulated()));
        assert_eq!(clock.elapsed(), Duration::ZERO);
        count_work(count_work(trace));
        assert_eq!(clock.elapsed(), Duration::from_millis(2));
    }

    #[test]
    fn the_start_of_a_program_counts_once_its_run_is_adopted() {
        let mut programs = Capabilities::simulated();
        (programs.starts_programs, programs.run_cost) = (true, Duration::from_millis(400));
        let clock = BudgetClock::of_work(Policy::of(&programs));
        let ((), work) = Work::measure(|| Work { runs: 1, starts: 2, ..Work::NONE }.count());
        assert_eq!(clock.elapsed(), Duration::ZERO);
        work.count();
        assert_eq!(clock.elapsed(), Duration::from_millis(300));
    }
}
