//! Limits the time of each case, and of the reruns that follow a failure. Slow phases show their progress.

use super::Engine;
use super::clock::{BudgetClock, Stopwatch};
use super::settings::{Settings, env_var};
use super::subject::Subject;
use crate::any_node::AnyNode;
use crate::campaign::{self, CancelScope, CaseTimeout, Effort, NextCase, StuckIn, TimeLimit};
use crate::error::Error;
use crate::explain::format_count;
use crate::schedule::parse_duration;
use std::time::Duration;

/// The time for each kind of rerun after shrinking, if the time for shrinking is limited.
const RERUN_TIME_MAX: Duration = Duration::from_secs(20);
/// The time between two lines on the progress of reruns.
const LINE_INTERVAL: Duration = Duration::from_secs(10);

impl Engine {
    /// How long one case may take.
    pub(super) fn case_time_limit(&self) -> Result<TimeLimit, Error> {
        let is_real_time = self.capabilities().is_real_time;
        let is_quick = !self.policy().has_slow_cases;
        let limit = match env_var("SCHISM_CASE_TIMEOUT") {
            _ if env_var("SCHISM_GDB").is_some() => Duration::MAX,
            Some(text) => parse_duration(text.trim())
                .map_err(|error| Error::new(format!("SCHISM_CASE_TIMEOUT: {error}")))?,
            None => self.settings.case_timeout.unwrap_or(CaseTimeout::new(is_quick).limit),
        };
        // Nodes with real files may compute in processes of their own.
        Ok(match (is_real_time, self.capabilities().has_files) {
            (true, _) => TimeLimit::Real(limit),
            (false, true) => TimeLimit::CpuOnly(limit),
            (false, false) => TimeLimit::Cpu(limit),
        })
    }

    /// Like [`campaign::run`], with the stop flag and the time limit of this check.
    pub(super) fn run_cases<W: Send + 'static>(
        &self,
        effort: &Effort,
        new: impl Fn() -> W + Send + Sync + 'static,
        case: impl Fn(&mut W, u64) -> bool + Send + Sync + 'static,
        progress: &mut dyn FnMut(u64),
    ) -> Result<(Vec<W>, Option<u64>), Error> {
        self.run_in_order(
            effort,
            (campaign::in_order(effort), &|number| number),
            new,
            case,
            progress,
        )
    }

    /// Like [`Engine::run_cases`], in any order. `number_of` gives the number by which an error names a case.
    pub(super) fn run_in_order<W: Send + 'static>(
        &self,
        effort: &Effort,
        (next_case, number_of): (NextCase, &dyn Fn(u64) -> u64),
        new: impl Fn() -> W + Send + Sync + 'static,
        case: impl Fn(&mut W, u64) -> bool + Send + Sync + 'static,
        progress: &mut dyn FnMut(u64),
    ) -> Result<(Vec<W>, Option<u64>), Error> {
        let error =
            |case, time: &str, stuck_in: &_| self.stuck_error(number_of(case), time, stuck_in);
        let limit = self.case_time_limit()?;
        campaign::run_within(
            effort,
            next_case,
            &self.settings.stop,
            (limit, &error),
            new,
            case,
            progress,
        )
    }

    /// Does some runs before a search, with the time limit of a case. `None` if a stop came first.
    pub(super) fn run_trials<T: Send + 'static>(
        &self,
        trials: impl Fn(&Engine) -> T + Send + Sync + 'static,
    ) -> Result<Option<T>, Error> {
        let engine = self.clone();
        let run = move || {
            let _limit = CancelScope::new(&engine.settings.stop, engine.settings.effort.time);
            trials(&engine)
        };
        if self.policy().runs_on_own_thread {
            return Ok(Some(run()));
        }
        let case = move |result: &mut Option<T>, _| result.replace(run()).is_some();
        let effort = Effort { cases: 1, time: None, jobs: 1 };
        let (results, _) = self.run_cases(&effort, || None, case, &mut |_| {})?;
        Ok(results.into_iter().flatten().next())
    }

    fn stuck_error(&self, number: u64, time: &str, stuck_in: &StuckIn) -> Error {
        let (seed_option, limit_option) = match self.settings.command {
            Some(_) => ("--seed ", ""),
            None => ("PROPTEST_RNG_SEED=", "`.case_timeout(..)` or "),
        };
        let seed = self.settings.seed.map_or_else(String::new, |seed| {
            format!("; {seed_option}{} repeats the same cases", seed.0)
        });
        Error::new(format!(
            "case {} has not ended after {time}: {stuck_in}. {limit_option}SCHISM_CASE_TIMEOUT=120s \
             sets the limit{seed}",
            number + 1
        ))
    }

    /// How long each kind of rerun may take after shrinking, if that is limited.
    pub(super) fn rerun_time_max(&self) -> Option<Duration> {
        let shrink_time = self.shrink_time_max()?;
        if !self.policy().limits_reruns {
            return Some(RERUN_TIME_MAX);
        }
        let includes_reruns = self.policy().shrinking_includes_reruns;
        let spent = self.shrink_clock.get().filter(|_| includes_reruns).map(BudgetClock::elapsed);
        Some(shrink_time.saturating_sub(spent.unwrap_or_default()).min(RERUN_TIME_MAX))
    }

    /// Whether the report on a failure gets no further runs.
    pub(super) fn skips_reruns(&self) -> bool {
        let settings = &self.settings;
        self.policy().keeps_runs && (settings.skips_reruns || settings.stop.is_requested())
    }

    /// Begins a series of reruns after shrinking. `purpose` follows the word "to".
    pub(super) fn begin_reruns(&self, purpose: &'static str) -> Reruns {
        Reruns::begin(&self.settings, purpose, (self.start_budget_clock(), self.rerun_time_max()))
    }

    /// Whether the limits of shrinking count work, so that a busy machine gets the same result. A limit that the
    /// user has set is in real time.
    pub(super) fn counts_work(&self) -> bool {
        self.settings.shrink_time_max.is_none() && self.policy().counts_work
    }

    pub(super) fn start_budget_clock(&self) -> BudgetClock {
        match self.counts_work() {
            true => BudgetClock::of_work(self.policy()),
            false => BudgetClock::Real(Stopwatch::start()),
        }
    }
}

impl Subject<AnyNode> {
    /// Names the next phase of a check of a target file in virtual time.
    pub(super) fn print_phase(&self, settings: &Settings, phase: &str, text: &str) {
        if let Some(print) = settings.rerun_output.filter(|_| self.policy().prints_phases) {
            print(&format!("  {phase:<10}{text}"));
        }
    }
}

/// A series of runs of schedules that are similar to a failing one.
pub(super) struct Reruns {
    print: Option<fn(&str)>,
    purpose: &'static str,
    pub time_max: Option<Duration>,
    /// The clock for `time_max`.
    pub clock: BudgetClock,
    pub real_time: Stopwatch,
    runs: u64,
    next_line: Duration,
}

impl Reruns {
    pub(super) fn begin(
        settings: &Settings,
        purpose: &'static str,
        (clock, time_max): (BudgetClock, Option<Duration>),
    ) -> Reruns {
        let print = settings.rerun_output;
        let real_time = Stopwatch::start();
        Reruns { print, purpose, time_max, clock, real_time, runs: 0, next_line: LINE_INTERVAL }
    }

    /// Counts a run that has ended, and prints a line if one is due.
    pub(super) fn count(&mut self) {
        if let Some((print, line)) = self.print.zip(self.count_at(self.real_time.elapsed())) {
            print(&line);
        }
    }

    fn count_at(&mut self, elapsed: Duration) -> Option<String> {
        self.runs += 1;
        if elapsed < self.next_line {
            return None;
        }
        self.next_line = elapsed + LINE_INTERVAL;
        let limit = self.time_max.map(|max| match self.clock {
            BudgetClock::Real(_) => format!(" of at most {} s", max.as_secs()),
            BudgetClock::Work(..) => {
                let percent = self.elapsed().as_millis() * 100 / max.as_millis().max(1);
                format!(", {}% of the limit", percent.min(100))
            }
        });
        Some(format!(
            "  reruns    {} to {}, in {} s{}",
            format_count(self.runs, "run"),
            self.purpose,
            elapsed.as_secs(),
            limit.unwrap_or_default()
        ))
    }

    pub(super) fn is_out_of_time(&self) -> bool {
        self.time_max.is_some_and(|max| self.elapsed() >= max)
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.clock.elapsed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_reruns_print_a_line_every_ten_seconds() {
        let limit = (BudgetClock::Real(Stopwatch::start()), Some(RERUN_TIME_MAX));
        let mut reruns = Reruns::begin(&Settings::from_environment(), "shrink", limit);
        let lines = [4, 11, 19, 21].map(|seconds| reruns.count_at(Duration::from_secs(seconds)));
        let expected = [
            "  reruns    2 runs to shrink, in 11 s of at most 20 s",
            "  reruns    4 runs to shrink, in 21 s of at most 20 s",
        ];
        assert_eq!(lines.into_iter().flatten().collect::<Vec<_>>(), expected);
    }
}
