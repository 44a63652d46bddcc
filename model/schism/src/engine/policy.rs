//! Decides how the engine treats a kind of target, from the [`Capabilities`] of its runner. No other file of the engine
//! asks whether the nodes are programs, or what their runs cost.

use super::capabilities::{Capabilities, SIMULATED_RUN};
use super::settings::DEFAULT_CASES;
use crate::generate::CaseStyle;
use std::time::Duration;

const COSTLY_RUN: Duration = Duration::from_millis(500);
/// The time for the cases of a search, if the user names no number.
const SEARCH_TIME: Duration = Duration::from_secs(100);
const CASES_MIN: u64 = 10;
/// The time for the runs that measure how often a schedule fails.
const RATE_TIME: Duration = Duration::from_secs(20);
const RATE_RUNS_MIN: u64 = 2;
const RATE_RUNS_MAX: u64 = 10;
/// How long shrinking may take if runs are slow or differ from each other.
const SHRINK_TIME_MAX: Duration = Duration::from_secs(60);
/// The same for target files in virtual time. A run of a large server takes seconds.
const PROGRAMS_SHRINK_TIME_MAX: Duration = Duration::from_secs(180);
/// The same for other nodes with real files. Their runs can take seconds, too.
const FILES_SHRINK_TIME_MAX: Duration = Duration::from_secs(300);
/// One in this many cases is run twice, to detect nondeterminism.
const REPEAT_EVERY: u64 = 10;
/// The same for costly programs after that many cases. Their second run takes no shortcut, and so costs more.
const COSTLY_REPEAT_EVERY: u64 = 40;

/// The budgets and the shortcuts for one kind of target.
#[derive(Clone, Copy)]
pub(crate) struct Policy {
    run_cost: Duration,
    /// The interval of second runs, once a search has had this number of cases.
    late_repeat_every: u64,
    /// Whether runs repeat, but take so long that shrinking and the tests of its result get few of them.
    pub has_few_reruns: bool,
    /// Whether a failing run is kept for its report, and no schedule is tried again that has passed.
    pub keeps_runs: bool,
    /// Whether a case ends soon after its history has failed.
    pub ends_cases_early: bool,
    /// Whether the calling thread makes trials and replays. It has a snapshot of the set-up, and the simulated kernel
    /// ends runs that hang.
    pub runs_on_own_thread: bool,
    /// Whether the phases of a check and their time are printed.
    pub prints_phases: bool,
    /// Whether nodes that cannot run at all are an error, instead of a case without a verdict.
    pub needs_working_start: bool,
    /// Whether a case takes seconds, so that it gets a longer time limit.
    pub has_slow_cases: bool,
    /// Whether the time of trials counts as that of the search.
    pub counts_trial_time: bool,
    /// Whether the runs after shrinking get only as much time as shrinking, and whether they share it.
    pub limits_reruns: bool,
    pub shrinking_includes_reruns: bool,
    /// Whether cases in a row are set up alike, so that they can continue from one snapshot.
    pub shares_set_ups: bool,
    /// Whether runs depend on the version of the simulated kernel.
    pub has_kernel: bool,
    /// Whether the nodes are servers in virtual time, which may wait for timeouts that no trial has shown.
    pub has_hidden_timeouts: bool,
    /// Whether the generator may run the nodes while it writes a case, even if it knows none of their roles.
    pub watches_without_roles: bool,
    /// Maximum number of runs that look for the difference between two traces.
    pub difference_runs_max: usize,
    /// How long shrinking may take, if the user names no time. Cheap runs that repeat have only limits in runs, so that
    /// their result is the same on every machine.
    pub shrink_time_max: Option<Duration>,
}

impl Policy {
    pub(crate) fn of(runner: &Capabilities) -> Policy {
        let has_costly_runs = runner.repeats && runner.run_cost >= COSTLY_RUN;
        let simulates_programs = runner.starts_programs && !runner.is_real_time;
        // These are target files in virtual time.
        let has_costly_programs = simulates_programs && has_costly_runs;
        let is_outside = runner.starts_programs || runner.is_real_time;
        let shrink_time_max = if has_costly_programs {
            Some(PROGRAMS_SHRINK_TIME_MAX)
        } else if !runner.repeats || runner.run_cost > SIMULATED_RUN {
            Some(SHRINK_TIME_MAX)
        } else {
            runner.has_files.then_some(FILES_SHRINK_TIME_MAX)
        };
        Policy {
            run_cost: runner.run_cost,
            late_repeat_every: if has_costly_programs { COSTLY_REPEAT_EVERY } else { REPEAT_EVERY },
            has_few_reruns: has_costly_runs,
            keeps_runs: has_costly_programs,
            ends_cases_early: has_costly_programs,
            runs_on_own_thread: has_costly_programs,
            prints_phases: has_costly_programs,
            needs_working_start: is_outside,
            has_slow_cases: is_outside,
            counts_trial_time: runner.starts_programs,
            limits_reruns: runner.starts_programs,
            shrinking_includes_reruns: has_costly_programs,
            shares_set_ups: simulates_programs,
            has_kernel: runner.has_kernel || simulates_programs,
            has_hidden_timeouts: !runner.is_real_time
                && matches!(runner.case_style, CaseStyle::Focused(_)),
            watches_without_roles: !is_outside,
            difference_runs_max: if has_costly_programs { 2 } else { 8 },
            shrink_time_max,
        }
    }

    /// Number of runs that fit into `time`.
    fn runs_in(self, time: Duration) -> u64 {
        (time.as_micros() / self.run_cost.max(SIMULATED_RUN).as_micros()) as u64
    }

    /// Number of runs that cost as much as this number of simulated runs.
    pub(crate) fn affordable(self, simulated_runs: u64) -> u64 {
        self.runs_in(SIMULATED_RUN.saturating_mul(simulated_runs.try_into().unwrap_or(u32::MAX)))
    }

    /// Number of cases of a search, if the user names none.
    pub(crate) fn default_cases(self) -> u64 {
        self.runs_in(SEARCH_TIME).clamp(CASES_MIN, DEFAULT_CASES)
    }

    /// Number of runs that measure how often a failing schedule fails.
    pub(crate) fn rate_runs(self) -> u32 {
        self.runs_in(RATE_TIME).clamp(RATE_RUNS_MIN, RATE_RUNS_MAX) as u32
    }

    /// Whether the case with this number runs twice even if it passes.
    pub(crate) const fn repeats_case(self, number: u64) -> bool {
        let is_late = number >= self.late_repeat_every;
        number.is_multiple_of(if is_late { self.late_repeat_every } else { REPEAT_EVERY })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn budgets_follow_from_the_cost_of_a_run() {
        let budgets = |of: Capabilities| {
            let of = Policy::of(&of);
            let shrink_seconds = of.shrink_time_max.map(|time| time.as_secs());
            (of.default_cases(), of.affordable(700), of.rate_runs(), shrink_seconds)
        };
        let real_time = |millis| Capabilities::real_time(Duration::from_millis(millis));
        assert_eq!(budgets(Capabilities::simulated()), (5_000, 700, 10, None));
        assert_eq!(budgets(real_time(0)), (5_000, 700, 10, Some(60)));
        assert_eq!(budgets(real_time(100)), (1_000, 7, 10, Some(60)));
        assert_eq!(budgets(real_time(4_000)), (25, 0, 5, Some(60)));
        assert_eq!(budgets(real_time(60_000)), (10, 0, 2, Some(60)));
    }
}
