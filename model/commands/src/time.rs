//! Chooses whether the programs of a target run in virtual or in real time, and says why.

use crate::FileTarget;
use crate::args::{SavedSchedule, SimilarSchedules, TimeOption};
use crate::check::Invocation;
use crate::console::{CliError, Console};
use crate::target::{Entry, Target, is_experiment};
use schism::check::{Check, CheckVerdict};
use schism::internal::TimeRequest;
use schism_core::metric::{Metric, MetricLimit};
use schism_search::any_node::AnyNode;
use schism_search::saved_failure::SavedFailure;
use schism_search::saved_failure::TimeKind;

/// The work that a command is going to do with a target.
#[derive(Clone, Copy)]
pub(crate) struct Task<'a> {
    pub wanted: Option<TimeKind>,
    /// The schedule to run.
    pub saved: Option<&'a SavedFailure>,
    /// The options of a search, which change the size of the cluster and its faults.
    pub search: Option<&'a Invocation<'a>>,
    pub limits: &'a [MetricLimit],
    pub measures: bool,
    /// Whether the user has chosen a number of runs.
    pub counts_runs: bool,
}

impl<'a> Task<'a> {
    pub(crate) const fn new(time: TimeOption, limits: &'a [MetricLimit]) -> Task<'a> {
        let wanted = time.wanted;
        Task { wanted, saved: None, search: None, limits, measures: false, counts_runs: false }
    }

    fn reason_for_real(&self, target: &Target) -> Option<&'static str> {
        let subject = &target.0.subject;
        let schedule = self.saved.and_then(|saved| subject.parse(&saved.text).ok());
        let is_count =
            |limit: &MetricLimit| matches!(limit.metric, Metric::Gauge(_) | Metric::LostWrites);
        if self.measures
            || subject.recorded.records_measures
            || !self.limits.iter().all(is_count)
            || schedule.is_some_and(|schedule| is_experiment(&schedule))
        {
            return Some("measurements need real computing time");
        }
        let mut simulated = target.0.clone();
        simulated.set_time(TimeKind::Virtual);
        if simulated.subject.capabilities().scrapes_gauges
            && self.limits.iter().any(|limit| matches!(limit.metric, Metric::Gauge(_)))
        {
            return Some("a limit of a gauge needs samples of real processes");
        }
        self.counts_runs.then_some("--runs asks for runs that can differ")
    }
}

pub(crate) type Fallback = dyn Fn(Option<TimeKind>) -> Option<Check<AnyNode>> + Send + Sync;

impl FileTarget {
    /// Sets a function that can replace the check before its first run, for example by that of an older version of the
    /// file. It gets the kind of time, if that is fixed.
    #[must_use]
    pub fn with_fallback(
        self,
        fall_back: impl Fn(Option<TimeKind>) -> Option<Check<AnyNode>> + Send + Sync + 'static,
    ) -> FileTarget {
        FileTarget(Box::new(|name| Entry { fallback: Some(Box::new(fall_back)), ..self.0(name) }))
    }
}

impl Entry {
    /// This target in the time that suits a task. Prints the reason if that is real time unasked.
    pub(crate) fn in_time(
        &self,
        task: &Task<'_>,
        console: &mut Console<'_, '_>,
    ) -> Result<&Entry, CliError> {
        let time = task.wanted.or(task.saved.and_then(SavedFailure::time));
        let older = self.fallback.as_ref().and_then(|fall_back| fall_back(time));
        let older = older.map(|check| Target(check.named(&self.name)));
        let target @ Target(check) = older.as_ref().unwrap_or(&self.target);
        if !check.has_both_times() && task.wanted.is_none_or(|time| time == check.time()) {
            return Ok(self);
        }
        let mut trial =
            task.search.map_or_else(|| check.clone(), |search| search.search(self, target).0);
        // The options of a search say whether it has one.
        trial.settings.invocation.has_cache |= task.search.is_none();
        if self.is_system {
            console.print_note(&format!("{}: starting", self.name));
            trial.settings.show_reruns();
        }
        let reason_for_real = task.reason_for_real(&self.target);
        let request = TimeRequest {
            wanted: task.wanted,
            saved: task.saved,
            reason_for_real,
            may_postpone: task.search.is_some(),
        };
        let reason = trial.choose_time(request).map_err(|error| {
            CliError::from(error.with_context(&self.name)).with_topic(Some("troubleshooting"))
        })?;
        if let Some(reason) = reason {
            console.print_note(&format!("{}: runs in real time: {reason}", self.name));
        }
        let mut check = check.clone();
        check.set_time(trial.time());
        let entry = Entry {
            aliases: self.aliases.clone(),
            is_system: self.is_system,
            ..Entry::new(self.name.clone(), &self.description, None, check)
        };
        Ok(self.in_chosen_time.keep(entry))
    }

    /// Like [`Entry::in_time`], for a command that runs a saved failure and similar schedules.
    pub(crate) fn in_time_of(
        &self,
        saved: &SavedFailure,
        schedule: &SavedSchedule,
        similar: &SimilarSchedules,
        console: &mut Console<'_, '_>,
    ) -> Result<&Entry, CliError> {
        let task = Task::new(schedule.node_command.time, &similar.limits.within);
        self.warn_of_changes(saved, console);
        self.in_time(&Task { saved: Some(saved), ..task }, console)
    }

    /// Names the programs that differ from those with which a failure was saved.
    pub(crate) fn warn_of_changes(&self, saved: &SavedFailure, console: &mut Console<'_, '_>) {
        console.warn(&self.target.0.changed_programs(saved));
    }
}

impl Target {
    pub(crate) fn time(&self) -> TimeKind {
        self.0.time()
    }

    /// Whether the trial, which a search may have left unfinished, has ruled out virtual time after all.
    pub(crate) fn fails_trial(&self) -> bool {
        self.0.has_both_times() && self.0.subject.finish_trial(&self.0.settings).is_err()
    }

    /// The line of a report that says that programs ran in virtual time.
    pub(crate) fn time_line(&self, verdict: CheckVerdict) -> Option<String> {
        let advice = match verdict {
            CheckVerdict::Pass => "",
            _ if !self.0.allows_real_time() => "",
            CheckVerdict::Fail => "; `confirm --time real` tries a failure on real processes",
            CheckVerdict::Unknown => "; --time real runs real processes instead",
        };
        let is_virtual = self.0.has_both_times() && self.time() == TimeKind::Virtual;
        is_virtual.then(|| format!("virtual{advice}"))
    }
}
