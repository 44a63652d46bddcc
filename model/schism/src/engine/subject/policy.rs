//! Decides how the engine treats a kind of target, from the [`Capabilities`] of its runner.

use super::capabilities::{Capabilities, SIMULATED_RUN};
use crate::engine::settings::DEFAULT_CASES;
use schism_search::counterexample::FailureRate;
use schism_search::generate::CaseStyle;
use std::time::Duration;

const COSTLY_RUN: Duration = Duration::from_millis(500);
/// The time for the cases of a search, if the user names no number.
const SEARCH_TIME: Duration = Duration::from_secs(100);
const CASES_MIN: u64 = 10;
/// The time for the runs that measure how often a schedule fails.
const RATE_TIME: Duration = Duration::from_secs(20);
const RATE_RUNS_MIN: u64 = 2;
const RATE_RUNS_MAX: u64 = 10;
/// How long shrinking may take. In the simulator, this limit and the next ones count [`Policy::work`] and
/// [`work_of_judging`].
const SHRINK_TIME_MAX: Duration = Duration::from_secs(60);
/// The same for programs in virtual time. A run of a large server takes seconds.
const PROGRAMS_SHRINK_TIME_MAX: Duration = Duration::from_secs(180);
/// The same for other nodes with real files. Their runs can take seconds, too.
const FILES_SHRINK_TIME_MAX: Duration = Duration::from_secs(300);
/// A shorter run is not worth handing to another thread.
const THREADED_RUN_MIN: Duration = Duration::from_millis(2);
/// One in this many cases is run twice, to detect nondeterminism.
const REPEAT_EVERY: u64 = 10;
/// The same for costly programs after that many cases. Their second run takes no shortcut, and so costs more.
const COSTLY_REPEAT_EVERY: u64 = 40;
/// A saved failure that passes gets enough neighbours for this number to fail if its bug were still there.
const EXPECTED_FAILURES: u64 = 12;
/// The least and the greatest number of these neighbours, if runs are cheap.
const NEIGHBOURS_MIN: u64 = 50;
const NEIGHBOURS_MAX: u64 = 2_500;
/// Their number if the file has no rate. Fifty such files of raft-rs take less than ten seconds.
const NEIGHBOURS_WITHOUT_RATE: u64 = 600;
/// The work for them, for programs and for other nodes. Very long runs still get [`CASES_MIN`].
const PROGRAMS_NEIGHBOUR_WORK: Duration = Duration::from_secs(60);
const NEIGHBOUR_WORK: Duration = Duration::from_secs(3);

/// The budgets and the shortcuts for one kind of target.
#[derive(Clone, Copy)]
pub(crate) struct Policy {
    run_cost: Duration,
    /// The estimated microseconds for a simulated run apart from its events, and for each event.
    work_micros: (u64, u64),
    neighbour_work: Duration,
    /// Whether the default limits of shrinking count work instead of real time.
    pub counts_work: bool,
    /// The interval of second runs, once a search has had this number of cases.
    late_repeat_every: u64,
    /// Whether runs repeat, but take so long that shrinking and the tests of its result get few of them.
    pub has_few_reruns: bool,
    /// Whether the nodes are those of a target file in virtual time. Their failing runs are kept, their cases end soon
    /// after a failure, and the calling thread makes trials and replays, because it has a snapshot of the setup.
    pub has_costly_programs: bool,
    /// Whether the nodes are programs, or run in real time. A case then takes seconds, and the setup can fail.
    pub is_external: bool,
    /// Whether cases in a row are set up alike, so that they can continue from one snapshot.
    pub shares_set_ups: bool,
    /// Whether runs depend on the version of the simulated kernel.
    pub has_kernel: bool,
    /// Whether the nodes are servers in virtual time, which may wait for timeouts that no trial has shown.
    pub has_hidden_timeouts: bool,
    /// Maximum number of runs that look for the difference between two traces.
    pub difference_runs_max: usize,
    /// The [limit of shrinking](Policy::shrink_limit), if runs are so slow that shrinking often reaches it. The failures
    /// of one search then share it.
    pub shrink_time_max: Option<Duration>,
}

impl Policy {
    pub(crate) fn of(runner: &Capabilities) -> Policy {
        let has_costly_runs = runner.repeats && runner.run_cost >= COSTLY_RUN;
        let simulates_programs = runner.starts_programs && !runner.is_real_time;
        // These are target files in virtual time.
        let has_costly_programs = simulates_programs && has_costly_runs;
        let is_external = runner.starts_programs || runner.is_real_time;
        let shrink_time_max = if simulates_programs {
            Some(PROGRAMS_SHRINK_TIME_MAX)
        } else if !runner.repeats || runner.run_cost > SIMULATED_RUN {
            Some(SHRINK_TIME_MAX)
        } else {
            runner.has_files.then_some(FILES_SHRINK_TIME_MAX)
        };
        let work_micros = match (runner.starts_programs, runner.has_files || runner.has_kernel) {
            (true, _) => (runner.run_cost.as_micros() as u64 / 4, 100),
            (false, true) => (2_000, 20),
            (false, false) => (50, 1),
        };
        Policy {
            run_cost: runner.run_cost,
            work_micros,
            neighbour_work: if is_external { PROGRAMS_NEIGHBOUR_WORK } else { NEIGHBOUR_WORK },
            counts_work: runner.repeats && runner.controls_events,
            late_repeat_every: if has_costly_programs { COSTLY_REPEAT_EVERY } else { REPEAT_EVERY },
            has_few_reruns: has_costly_runs,
            has_costly_programs,
            is_external,
            shares_set_ups: simulates_programs,
            has_kernel: runner.has_kernel || simulates_programs,
            has_hidden_timeouts: !runner.is_real_time
                && matches!(runner.case_style, CaseStyle::Focused(_)),
            difference_runs_max: if has_costly_programs { 2 } else { 8 },
            shrink_time_max,
        }
    }

    /// How long the shrinking of one failure may take, if the user names no time.
    pub(crate) fn shrink_limit(self) -> Duration {
        self.shrink_time_max.unwrap_or(SHRINK_TIME_MAX)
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

    /// About how long these simulated runs take on an idle machine, if they have this number of events together.
    pub(crate) const fn work(self, runs: u64, events: u64) -> Duration {
        let (of_run, of_event) = self.work_micros;
        Duration::from_micros(runs * of_run + events * of_event)
    }

    /// The same for starts of nodes. Only those of programs count, each as much as a run without events.
    pub(crate) const fn work_of_starts(self, starts: u64) -> Duration {
        if self.is_external { self.work(starts, 0) } else { Duration::ZERO }
    }

    /// Whether shrinking uses all threads for runs with this number of events.
    pub(crate) fn is_worth_threads(self, events: u64) -> bool {
        self.counts_work && self.work(1, events) >= THREADED_RUN_MIN
    }

    /// Number of neighbours for a saved failure that passes in a run with this number of events. `rate` is that of its
    /// neighbours when it was saved.
    pub(crate) fn neighbours(self, rate: Option<FailureRate>, events: u64) -> u64 {
        let affordable =
            (self.neighbour_work.as_micros() / self.work(1, events).as_micros()) as u64;
        let most = affordable.min(self.default_cases()).clamp(CASES_MIN, NEIGHBOURS_MAX);
        // Laplace's rule of succession, because a rate from a few runs can be luck.
        let needed = rate.map_or(NEIGHBOURS_WITHOUT_RATE, |FailureRate { failures, runs }| {
            (EXPECTED_FAILURES * (u64::from(runs) + 2)).div_ceil(u64::from(failures) + 1)
        });
        needed.max(self.affordable(NEIGHBOURS_MIN)).min(most)
    }

    /// Whether enough neighbours of a new failure have run to know their rate.
    pub(crate) const fn knows_neighbour_rate(self, runs: usize, failures: usize) -> bool {
        let has_slow_runs = self.has_few_reruns || self.is_external;
        let (runs_min, failures_min, runs_max) =
            if has_slow_runs { (4, 2, 12) } else { (50, 5, 200) };
        runs >= runs_min && failures >= failures_min || runs >= runs_max
    }

    /// The number of seeds under which shrinking compares schedules of one size, and the number of runs for that.
    pub(crate) fn seeds_and_runs_to_generalise(self) -> (u64, u64) {
        (self.affordable(2_000).clamp(3, 16), self.affordable(20_000).min(600))
    }

    /// Whether the case with this number runs twice even if it passes.
    pub(crate) const fn repeats_case(self, number: u64) -> bool {
        let is_late = number >= self.late_repeat_every;
        number.is_multiple_of(if is_late { self.late_repeat_every } else { REPEAT_EVERY })
    }
}

/// About how long the checkers of histories take for this number of steps. A step applies an operation of the
/// user's specification, which a test often compiles with little optimisation.
pub(crate) const fn work_of_judging(steps: u64) -> Duration {
    Duration::from_micros(steps.saturating_mul(4))
}

/// Number of times that a schedule is run to see it fail, if runs do not repeat.
pub(crate) const FREQUENCY_RUNS: usize = 20;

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

    #[test]
    fn the_number_of_neighbours_follows_from_their_rate_and_the_cost_of_a_run() {
        let rates = [Some((50, 50)), Some((5, 50)), Some((0, 200)), None];
        let rates = rates.map(|rate| rate.map(|(failures, runs)| FailureRate { failures, runs }));
        let numbers =
            |of: &Capabilities, events| rates.map(|it| Policy::of(of).neighbours(it, events));
        let mut runner = Capabilities::simulated();
        assert_eq!(numbers(&runner, 300), [50, 104, 2_424, 600]);
        assert_eq!(numbers(&runner, 100_000), [29; 4]);
        (runner.starts_programs, runner.run_cost) = (true, COSTLY_RUN);
        assert_eq!(numbers(&runner, 1_000), [13, 104, 200, 200]);
        assert_eq!(numbers(&runner, 1_000_000), [10; 4]);
    }
}
