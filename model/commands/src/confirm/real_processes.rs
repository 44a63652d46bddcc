//! `schism confirm --time real`: tries a failure from virtual time on real processes, and counts how often
//! it shows.

use super::{to_json, unread_confirmation};
use crate::console::{CliError, Console, Exit, ProgressBar};
use crate::json::JsonOutput;
use crate::run_store::RunStore;
use crate::schedule_input::ScheduleInput;
use crate::target::Entry;
use schism::Check;
use schism::check::{CheckReport, CheckVerdict, ReplayResult, RunVerdict};
use schism::error::Error;
use schism::internal::{Confirmation, Stopwatch};
use schism::verdict::{Failure, Violation};
use schism_core::campaign;
use schism_core::campaign::{CaseTimeout, Effort};
use schism_report::explain::{format_count, labelled};
use schism_search::any_node::AnyNode;
use serde::Serialize;

/// Number of runs if the user names none.
const RUNS: u64 = 10;

/// The results of the runs. The field `real_runs` of the JSON.
#[derive(Default, Serialize)]
pub(super) struct RealRuns {
    runs: u64,
    same_failure: u64,
    another_failure: u64,
    unknown: u64,
}

/// The results, and the first run of each kind.
#[derive(Default)]
struct Findings {
    counts: RealRuns,
    same: Option<Violation>,
    other: Option<Violation>,
    doubt: Option<String>,
    /// Number of steps that took effect in the last run that passed.
    effective_steps: Option<usize>,
}

pub(super) fn confirm(
    entry: &Entry,
    input: &ScheduleInput<'_>,
    runs: Option<u64>,
    check: Check<AnyNode>,
    (json, store): (JsonOutput, &RunStore),
    console: &mut Console<'_, '_>,
) -> Result<Exit, CliError> {
    let clock = Stopwatch::start();
    let runs = runs.unwrap_or(RUNS);
    let bar = ProgressBar::new(console.is_terminal(), &entry.name, Some(runs), None);
    let bar = bar.with_unit("runs").with_lines("real");
    let stop = check.settings.stop.clone();
    let findings = run(input, runs, check, &bar.with_unit("runs"));
    let findings = match findings {
        Ok(findings) => findings,
        Err(error) => {
            let unread = unread_confirmation(&entry.name, error.clone());
            json.write(&to_json(&input.name, entry, &unread, None, Some(&error)), console);
            return Err(error.with_context(format!("{} cannot be confirmed", input.name)).into());
        }
    };
    let text = findings.report(&entry.name);
    console.print(&text)?;
    // A failure that needs an exact timing can be real and never show here.
    let has_failed = findings.same.is_some() || findings.other.is_some();
    let confirmed = Confirmation {
        verdict: if has_failed { CheckVerdict::Fail } else { CheckVerdict::Unknown },
        replayed: findings.result(input.saved.effective_steps),
        elapsed: clock.elapsed(),
        stopped: stop.is_requested(),
        ..unread_confirmation(&entry.name, Error::new(""))
    };
    let result = to_json(&input.name, entry, &confirmed, Some(&findings.counts), None);
    json.write(&result, console);
    let exit = Exit::of(confirmed.verdict, &stop);
    store.write_report(CheckReport::new(&entry.name), (exit, text), &result, console)?;
    Ok(exit)
}

fn run(
    input: &ScheduleInput<'_>,
    runs: u64,
    check: Check<AnyNode>,
    bar: &ProgressBar,
) -> Result<Findings, Error> {
    let Check { subject, settings, .. } = check;
    let schedule = subject.parse(&input.saved.text)?;
    let saved = input.saved.failure.clone();
    let stop = settings.stop.clone();
    let case = move |findings: &mut Findings, _| {
        let (trace, verdict) = subject.run_and_judge(&schedule);
        if !(matches!(verdict, RunVerdict::Unknown(_)) && stop.is_requested()) {
            let effective_steps = trace.steps.iter().filter(|step| step.took_effect).count();
            findings.add(verdict, saved.as_ref(), effective_steps);
        }
        false
    };
    // One at a time, so that the runs do not slow each other down.
    let effort = Effort { cases: runs, time: None, jobs: 1 };
    let timeout = CaseTimeout::new(false);
    let progress = &mut |done| bar.set_count(done);
    let result = campaign::run_with_timeout(
        &effort,
        &settings.stop,
        &timeout,
        Findings::default,
        case,
        progress,
    );
    bar.finish();
    Ok(result?.0.pop().unwrap_or_default())
}

impl Findings {
    fn add(&mut self, verdict: RunVerdict, saved: Option<&Failure>, effective_steps: usize) {
        self.counts.runs += 1;
        match verdict {
            RunVerdict::Broken(found) if saved == Some(&found.failure) => {
                self.counts.same_failure += 1;
                self.same.get_or_insert(found);
            }
            RunVerdict::Broken(found) => {
                self.counts.another_failure += 1;
                self.other.get_or_insert(found);
            }
            RunVerdict::Unknown(reason) => {
                self.counts.unknown += 1;
                self.doubt.get_or_insert(reason);
            }
            RunVerdict::Held => self.effective_steps = Some(effective_steps),
        }
    }

    fn result(&self, saved_effective_steps: Option<usize>) -> ReplayResult {
        match (&self.same, &self.other, self.effective_steps) {
            (Some(found), ..) => ReplayResult::SameFailure(found.clone()),
            (_, Some(found), _) => ReplayResult::OtherFailure(found.clone()),
            (.., Some(effective_steps)) => {
                ReplayResult::Passes { effective_steps, saved_effective_steps }
            }
            _ => ReplayResult::Unknown(self.doubt.clone().unwrap_or_default()),
        }
    }

    fn report(&self, name: &str) -> String {
        let RealRuns { runs, same_failure, another_failure, unknown } = self.counts;
        let headline = match (&self.same, &self.other) {
            (Some(_), _) => "CONFIRMED, real processes fail in the same way",
            (_, Some(_)) => "FAILED, real processes fail in another way",
            _ => "INCONCLUSIVE, the failure did not show on real processes",
        };
        let mut lines = vec![format!("{name}: {headline}")];
        let mut line = |label: &str, text: &str| lines.extend(labelled(label, text, 6));
        let runs = format_count(runs, "run");
        line("real", &format!("{same_failure} of {runs} failed as in virtual time"));
        if let Some(found) = &self.same {
            line("first", &found.explanation);
        }
        if let Some(found) = &self.other {
            line("other", &format!("{another_failure} failed otherwise, first {}", found.failure));
        }
        if let Some(reason) = &self.doubt {
            line("unknown", &format!("{unknown} had no verdict: {reason}"));
        }
        if self.same.is_none() && self.effective_steps.is_some() {
            line(
                "note",
                "it may need a timing that is rare in real time; --cases runs it more often",
            );
        }
        lines.join("\n")
    }
}
