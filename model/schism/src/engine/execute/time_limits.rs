//! Limits the time of each case, and of the reruns that follow a failure. Slow phases show their progress.

use super::Engine;
use super::schedule_files::{digest_name, write_schedule};
use crate::engine::settings::Settings;
use crate::engine::subject::Subject;
use crate::engine::subject::clock::{BudgetClock, Deadline, Stopwatch};
use crate::engine::subject::running::RunningSchedules;
use schism_core::campaign::{self, CancelScope, Effort, NextCase, Stuck, StuckIn, TimeLimit};
use schism_history::error::Error;
use schism_history::linearizability;
use schism_report::explain::{SPLIT_ADVICE, format_count};
use schism_search::any_node::AnyNode;
use std::time::Duration;

/// The time for each kind of rerun after shrinking, unless the user has removed the limit of shrinking.
const RERUN_TIME_MAX: Duration = Duration::from_secs(20);
/// For a quick report, each kind gets one part in this many of what shrinking took, but at least this time.
const QUICK_RERUN_PARTS: u32 = 10;
const QUICK_RERUN_TIME_MIN: Duration = Duration::from_secs(2);
/// A run of programs is cancelled this long after a time limit of the user.
pub(crate) const GRACE_PERIOD: Duration = Duration::from_secs(5);
/// The time between two lines on the progress of reruns.
const LINE_INTERVAL: Duration = Duration::from_secs(10);

/// How long one case may take.
pub(crate) fn case_time_limit(
    subject: &Subject<AnyNode>,
    settings: &Settings,
) -> Result<TimeLimit, Error> {
    let is_real_time = subject.capabilities().is_real_time;
    let limit = subject.case_timeout(settings)?;
    // Nodes with real files may compute in processes of their own.
    Ok(match (is_real_time, subject.capabilities().has_files) {
        (true, _) => TimeLimit::Real(limit),
        (false, true) => TimeLimit::CpuOnly(limit),
        (false, false) => TimeLimit::Cpu(limit),
    })
}

/// Like [`campaign::run`], with the stop flag and the time limit of this check.
pub(crate) fn run_cases<W: Send + 'static>(
    subject: &Subject<AnyNode>,
    settings: &Settings,
    effort: &Effort,
    new: impl Fn() -> W + Send + Sync + 'static,
    case: impl Fn(&mut W, u64) -> bool + Send + Sync + 'static,
    progress: &mut dyn FnMut(u64),
) -> Result<(Vec<W>, Option<u64>), Error> {
    run_in_order(
        subject,
        settings,
        effort,
        (campaign::in_order(effort), &|number| (number, None)),
        new,
        case,
        progress,
    )
}

/// Returns the number by which an error names a running case, and the text of its schedule if that is known.
type DescribeCase<'a> = &'a dyn Fn(u64) -> (u64, Option<String>);

/// Like [`run_cases`], in any order. The schedule of a case that is stuck is saved.
pub(crate) fn run_in_order<W: Send + 'static>(
    subject: &Subject<AnyNode>,
    settings: &Settings,
    effort: &Effort,
    (next_case, describe): (NextCase, DescribeCase<'_>),
    new: impl Fn() -> W + Send + Sync + 'static,
    case: impl Fn(&mut W, u64) -> bool + Send + Sync + 'static,
    progress: &mut dyn FnMut(u64),
) -> Result<(Vec<W>, Option<u64>), Error> {
    let error = |case, stuck: &_| {
        let (number, schedule) = describe(case);
        let error = stuck_error(subject, settings, number, stuck);
        let Some(schedule) = schedule else { return error };
        let name = digest_name(&schedule);
        let (_, (label, text)) = write_schedule(subject, settings, ("timeouts", &name), &schedule);
        Error::new(format!("{error}\n  {label:<9} {text}"))
    };
    let limit = case_time_limit(subject, settings)?;
    campaign::run_within(effort, next_case, &settings.stop, (limit, &error), new, case, progress)
}

/// Does some runs before a search, with the time limit of a case. `None` if a stop came first.
pub(crate) fn run_trials<T: Send + 'static>(
    engine: &Engine,
    trials: impl Fn(&Engine) -> T + Send + Sync + 'static,
) -> Result<Option<T>, Error> {
    let (mut copy, running) = (engine.clone(), RunningSchedules::default());
    copy.subject.running = (!engine.policy().has_costly_programs).then(|| running.clone());
    let run = move || {
        let _limit = CancelScope::new(&copy.settings.stop, copy.settings.effort.time);
        trials(&copy)
    };
    if engine.policy().has_costly_programs {
        return Ok(Some(run()));
    }
    let case = move |result: &mut Option<T>, _| result.replace(run()).is_some();
    let effort = Effort { cases: 1, time: None, jobs: 1 };
    let describe = |number| (number, running.oldest());
    let (results, _) = run_in_order(
        &engine.subject,
        &engine.settings,
        &effort,
        (campaign::in_order(&effort), &describe),
        || None,
        case,
        &mut |_| {},
    )?;
    Ok(results.into_iter().flatten().next())
}

/// Like [`Subject::prepare`], with the time limit of a case, since a Rust node can already hang when it starts.
pub(crate) fn prepare_within_limit(engine: &mut Engine) -> Result<(), Error> {
    if engine.policy().is_external {
        return engine.subject.prepare();
    }
    let mut unhurried = engine.clone();
    unhurried.settings.effort.time = None;
    let prepared = run_trials(&unhurried, |copy| {
        let mut subject = copy.subject.clone();
        subject.prepare().map(|()| subject)
    })?;
    let mut subject = prepared.ok_or_else(|| Error::new("stopped before the first case"))??;
    subject.running = engine.subject.running.take();
    engine.subject = subject;
    Ok(())
}

fn stuck_error(
    subject: &Subject<AnyNode>,
    settings: &Settings,
    number: u64,
    stuck: &Stuck,
) -> Error {
    let (seed_option, limit_option) = match settings.invocation.command {
        Some(_) => ("--seed ", ""),
        None => ("PROPTEST_RNG_SEED=", "`.case_timeout(..)` or "),
    };
    let seed = settings.seed.map_or_else(String::new, |seed| {
        format!("; {seed_option}{} repeats the same cases", seed.0)
    });
    let advice = match stuck {
        Stuck::Overdue(..) => format!(". {limit_option}SCHISM_CASE_TIMEOUT=120s sets the limit"),
        Stuck::Aborted | Stuck::OutOfMemory(_) => String::new(),
    };
    let split = match stuck {
        Stuck::Overdue(_, StuckIn::Property(name))
            if name == linearizability::PROPERTY && subject.has_own_spec() =>
        {
            format!("\n  {:<9} {SPLIT_ADVICE}", "slow")
        }
        _ => String::new(),
    };
    Error::new(format!("case {} {stuck}{advice}{seed}{split}", number + 1))
}

/// How long each kind of rerun may take after shrinking, if that is limited.
fn rerun_time_max(engine: &Engine) -> Option<Duration> {
    let shrink_time = shrink_limit(engine)?;
    if engine.kept_runs().has_slow_histories {
        return Some(Duration::ZERO);
    }
    if !engine.capabilities().starts_programs {
        return Some(RERUN_TIME_MAX);
    }
    let includes_reruns = engine.policy().has_costly_programs;
    let spent = engine.shrink_clock.get().filter(|_| includes_reruns).map(BudgetClock::elapsed);
    let spent = spent.unwrap_or_default();
    let share = match engine.is_quick {
        true => QUICK_RERUN_TIME_MIN.max(spent / QUICK_RERUN_PARTS),
        false => RERUN_TIME_MAX,
    };
    Some(shrink_time.saturating_sub(spent).min(share))
}

/// Until the result is dropped, a stop request cancels the runs of this thread. So does the end of the user's time for
/// a failure of costly programs, whose report needs no further run.
pub(crate) fn cancel_late_reruns(engine: &Engine) -> CancelScope {
    let of_shrinking = engine.settings.shrink_time_max.zip(engine.shrink_clock.get());
    let of_shrinking = of_shrinking
        .map(|(limit, clock)| limit.saturating_add(GRACE_PERIOD).saturating_sub(clock.elapsed()));
    let of_search = engine.deadline.map(|it| it.delayed(GRACE_PERIOD).left());
    let left = of_shrinking.into_iter().chain(of_search).min();
    CancelScope::new(&engine.settings.stop, left.filter(|_| engine.policy().has_costly_programs))
}

/// Until the result is dropped, the end of the command's time cancels the runs of this thread.
pub(crate) fn cancel_at_deadline(engine: &Engine) -> CancelScope {
    CancelScope::new(&engine.settings.stop, engine.pass_deadline.map(Deadline::left))
}

/// Whether the report on a failure gets no further runs.
pub(crate) fn skips_reruns(subject: &Subject<AnyNode>, settings: &Settings) -> bool {
    subject.policy().has_costly_programs
        && (settings.invocation.skips_reruns
            || settings.stop.is_requested()
            || campaign::is_cancelled())
}

/// Begins a series of reruns after shrinking. `purpose` follows the word "to".
pub(crate) fn begin_reruns(engine: &Engine, purpose: &'static str) -> Reruns {
    let limit = (start_budget_clock(&engine.subject, &engine.settings), rerun_time_max(engine));
    Reruns { deadline: engine.deadline, ..Reruns::begin(&engine.settings, purpose, limit) }
}

/// Begins the runs that shrink a failure.
pub(crate) fn begin_shrinking(engine: &Engine) -> Reruns {
    let mut reruns = begin_reruns(engine, "shrink the schedule");
    let limit = shrink_limit(engine);
    reruns.time_max = limit.map(|limit| engine.shrink_share.unwrap_or(limit).min(limit));
    if engine.policy().has_costly_programs {
        reruns.clock = *engine.shrink_clock.get_or_init(|| reruns.clock);
        // The rest is for the evidence.
        reruns.time_max = reruns.time_max.map(|max| max - max / 6);
        reruns.deadline = reruns.deadline.map(|it| Deadline::after(it.left() / 6 * 5));
    }
    reruns
}

/// Whether the limits of shrinking count work, so that a busy machine gets the same result. A limit that the
/// user has set is in real time.
pub(crate) fn counts_work(subject: &Subject<AnyNode>, settings: &Settings) -> bool {
    settings.shrink_time_max.is_none() && subject.policy().counts_work
}

pub(crate) fn start_budget_clock(subject: &Subject<AnyNode>, settings: &Settings) -> BudgetClock {
    match counts_work(subject, settings) {
        true => BudgetClock::of_work(subject.policy()),
        false => BudgetClock::Real(Stopwatch::start()),
    }
}

/// A series of runs of schedules that are similar to a failing one.
pub(crate) struct Reruns {
    print: Option<fn(&str)>,
    purpose: &'static str,
    pub time_max: Option<Duration>,
    /// The clock for `time_max`.
    pub clock: BudgetClock,
    pub real_time: Stopwatch,
    deadline: Option<Deadline>,
    runs: u64,
    next_line: Duration,
}

impl Reruns {
    pub(crate) fn begin(
        settings: &Settings,
        purpose: &'static str,
        (clock, time_max): (BudgetClock, Option<Duration>),
    ) -> Reruns {
        let print = settings.invocation.rerun_output;
        let real_time = Stopwatch::start();
        Reruns {
            print,
            purpose,
            time_max,
            clock,
            real_time,
            deadline: None,
            runs: 0,
            next_line: LINE_INTERVAL,
        }
    }

    /// A series without a limit, which only shows its progress.
    pub(crate) fn unlimited(settings: &Settings, purpose: &'static str) -> Reruns {
        Reruns::begin(settings, purpose, (BudgetClock::Real(Stopwatch::start()), None))
    }

    /// Counts a run that has ended, and prints a line if one is due.
    pub(crate) fn count(&mut self) {
        self.set_count(self.runs + 1);
    }

    /// Sets the number of runs that have ended, and prints a line if one is due.
    pub(crate) fn set_count(&mut self, runs: u64) {
        self.runs = runs;
        if let Some((print, line)) = self.print.zip(self.line_at(self.real_time.elapsed())) {
            print(&line);
        }
    }

    fn line_at(&mut self, elapsed: Duration) -> Option<String> {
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

    pub(crate) fn is_out_of_time(&self) -> bool {
        self.time_max.is_some_and(|max| self.elapsed() >= max)
            || self.deadline.is_some_and(|it| it.left().is_zero())
    }

    /// `None` if no limit is in real time.
    pub(crate) fn real_time_left(&self) -> Option<Duration> {
        let limit = self.time_max.filter(|_| matches!(self.clock, BudgetClock::Real(_)));
        let left = limit.map(|max| max.saturating_sub(self.elapsed()));
        left.into_iter().chain(self.deadline.map(Deadline::left)).min()
    }

    /// Ends the series earlier, if it has a limit in real time. `needed` gets the time that is left.
    pub(crate) fn reserve(&mut self, needed: impl Fn(Duration) -> Duration) {
        self.deadline =
            self.real_time_left().map(|left| Deadline::after(left.saturating_sub(needed(left))));
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.clock.elapsed()
    }
}

/// How long shrinking may take; see also [`counts_work`]. `None` only if the user has removed the limit.
fn shrink_limit(engine: &Engine) -> Option<Duration> {
    let limit = engine.settings.shrink_time_max.unwrap_or_else(|| engine.policy().shrink_limit());
    (limit != Duration::MAX).then_some(limit)
}

/// The [`shrink_limit`], if the user has set it, or if runs are so slow that shrinking often reaches it.
pub(crate) fn shrink_time_max(subject: &Subject<AnyNode>, settings: &Settings) -> Option<Duration> {
    let limit = settings.shrink_time_max.or(subject.policy().shrink_time_max);
    limit.filter(|limit| *limit != Duration::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_reruns_print_a_line_every_ten_seconds() {
        let limit = (BudgetClock::Real(Stopwatch::start()), Some(RERUN_TIME_MAX));
        let mut reruns = Reruns::begin(&Settings::from_environment(), "shrink", limit);
        let lines = [4, 11, 19, 21].map(|seconds| {
            reruns.runs += 1;
            reruns.line_at(Duration::from_secs(seconds))
        });
        let expected = [
            "  reruns    2 runs to shrink, in 11 s of at most 20 s",
            "  reruns    4 runs to shrink, in 21 s of at most 20 s",
        ];
        assert_eq!(lines.into_iter().flatten().collect::<Vec<_>>(), expected);
    }
}
