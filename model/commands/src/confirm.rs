//! `schism confirm`: tests whether a saved failure is fixed, with the saved schedule and similar
//! ones.

use crate::Cli;
use crate::args;
use crate::console::{CliError, Console, Exit, ProgressBar};
use crate::json::{JsonOutput, VERSION, counterexample_json, json_object, replay_word};
use crate::program::Program;
use crate::run_store::{Presentation, RunStore};
use crate::schedule_input::ScheduleInput;
use crate::target::{Entry, Target};
use schism::check::{CheckReport, CheckVerdict, ReplayResult};
use schism::error::Error;
use schism::internal::{Confirmation, NeighbourStats};
use schism_report::explain::{Note, Report, ReportTopic, format_number};
use schism_search::saved_failure::TimeKind;
use serde::Serialize;
use std::time::Duration;

mod real_processes;

/// By default, simulated programs get only the necessary schedules after this time.
const TIME_FOR_PROGRAMS: Duration = Duration::from_secs(30);

pub(crate) fn confirm(
    cli: &Cli,
    args: &args::Confirm,
    program: &Program,
    console: &mut Console<'_, '_>,
) -> Result<Exit, CliError> {
    let input = ScheduleInput::read(&args.schedule.file, console)?;
    let target = args.schedule.target.as_deref();
    let entry = input.find_target(cli, target, &args.schedule.node_command, program)?;
    let entry = entry.in_time_of(&input.saved, &args.schedule, &args.similar, console)?;
    let json = JsonOutput::open(args.json.file(), console)?;
    let store = RunStore::open(cli, "confirm", &args.store, !args.no_save)?;
    let save = (!args.no_save).then(|| args.save.clone());
    let command = input.replay_command(&args.schedule, &args.similar.limits, program);
    let (output, stop) = ((&command, Presentation::of(console)), cli.stop_flag());
    let Target(mut check) =
        entry.target.for_similar(&args.similar, entry.is_system, output, &stop).saving_in(save);
    let is_virtual = input.saved.failure.is_some() && input.saved.time() == Some(TimeKind::Virtual);
    if is_virtual && args.schedule.node_command.time.wanted == Some(TimeKind::Real) {
        return real_processes::confirm(
            entry,
            &input,
            args.similar.cases,
            check,
            (json, &store),
            console,
        );
    }
    let is_limited = args.similar.cases.is_none() && entry.is_system && entry.target.repeats();
    check.settings.invocation.confirm_time = is_limited.then_some(TIME_FOR_PROGRAMS);
    let planned = check.settings.effort.cases;
    // With a time limit, the final number is not known.
    let total = (!is_limited).then_some(planned);
    let bar = ProgressBar::new(console.is_terminal(), &entry.name, total, None);
    let bar = if entry.is_system { bar.with_lines("similar") } else { bar };
    let progress = &mut |done| bar.set_count(done);
    let confirmed = check.confirm(&input.saved, input.file, progress);
    bar.finish();
    let (confirmed, entries) = match confirmed {
        Ok(confirmed) => confirmed,
        Err(error) => {
            let unread = unread_confirmation(&entry.name, error.clone());
            json.write(&to_json(&input.name, entry, &unread, None, Some(&error)), console);
            return Err(error.with_context(format!("{} cannot be confirmed", input.name)).into());
        }
    };
    let report = report(&confirmed, entries.failure, &entries.cautions, planned);
    console.print(&console.abridge(&report, confirmed.verdict))?;
    let result = to_json(&input.name, entry, &confirmed, None, None);
    json.write(&result, console);
    let exit = Exit::of(confirmed.verdict, &stop);
    store.write_report(CheckReport::new(&entry.name), (exit, report.text()), &result, console)?;
    Ok(exit)
}

/// `report` starts with the entries of the failure, if there is one.
fn report(confirmed: &Confirmation, mut report: Report, cautions: &[Note], planned: u64) -> Report {
    let similar = &confirmed.neighbours;
    let has_failure = !report.is_empty();
    if has_failure {
        report.add_blank_line();
    }
    report.add_text(ReportTopic::Text, &format!("{}: {}", confirmed.name, headline(confirmed)));
    let mut line = |topic, text: &str| report.add_labelled(topic, text, 6);
    line(ReportTopic::Replay, &replay(&confirmed.replayed));
    let tried = format!(
        "{} schedules in {:.1} s: {} fail in the same way, {} in another{}{}",
        format_number(similar.tried),
        confirmed.elapsed.as_secs_f64(),
        format_number(similar.same_failure),
        format_number(similar.other_failure),
        count_if_any(similar.unknown, " without a verdict"),
        if confirmed.stopped { "; stopped by Ctrl-C" } else { "" },
    );
    line(ReportTopic::Other("similar"), &tried);
    for (failure, (n, first)) in &similar.failures {
        line(
            ReportTopic::Continuation,
            &format!("{} {failure}, the first is number {}", format_number(*n), first + 1),
        );
    }
    if similar.idle > 0 {
        let idle = format_number(similar.idle);
        line(
            ReportTopic::Continuation,
            &format!("in {idle} of those that passed, most steps did nothing"),
        );
    }
    if let Some(bound) = similar.failure_rate_bound() {
        let text = format!(
            "fewer than {} of all similar schedules fail, with 95% confidence (rule of three, \
             Hanley and Lippman-Hand 1983)",
            percent(bound)
        );
        line(ReportTopic::Other("bound"), &text);
    }
    if !confirmed.stopped && similar.tried < planned {
        let seconds = TIME_FOR_PROGRAMS.as_secs();
        line(
            ReportTopic::Other("more"),
            &format!("`--cases {planned}` runs that many; the default aims at {seconds} s"),
        );
    }
    // The report of a failure has its own.
    for note in cautions.iter().filter(|_| !has_failure) {
        report.add_note(note, 6);
    }
    report.add_line(ReportTopic::Other("seed"), &confirmed.seed.to_string());
    report
}

fn headline(confirmed: &Confirmation) -> &'static str {
    match (&confirmed.replayed, confirmed.verdict) {
        (ReplayResult::SameFailure(_), _) => "NOT FIXED, it still fails",
        (ReplayResult::OtherFailure(_), _) => "NOT FIXED, it now fails in another way",
        (_, CheckVerdict::Fail) => "NOT FIXED, it passes but similar schedules fail",
        (_, CheckVerdict::Pass) => "FIXED as far as tested: it passes, and so do similar schedules",
        _ if confirmed.replayed.is_stale() => {
            "INCONCLUSIVE, the schedule is stale: too few of its steps take effect"
        }
        _ => "INCONCLUSIVE",
    }
}

fn replay(replayed: &ReplayResult) -> String {
    match replayed {
        ReplayResult::SameFailure(now) => format!("same failure, {}", now.failure),
        ReplayResult::OtherFailure(now) => format!("another failure, {}", now.failure),
        ReplayResult::Passes { effective_steps: took, saved_effective_steps: Some(saved) }
            if took < saved =>
        {
            format!(
                "passes, but only {took} of its steps took effect, {saved} did when it was saved; \
             `shrink --refresh` searches for a similar one that fails"
            )
        }
        ReplayResult::Passes { effective_steps: took, .. } => {
            format!("passes, {took} of its steps took effect")
        }
        ReplayResult::Unknown(why) => format!("unknown, {why}"),
        ReplayResult::Unreadable(error) => format!("unreadable, {error}"),
    }
}

fn count_if_any(n: u64, what: &str) -> String {
    if n == 0 { String::new() } else { format!(", {}{what}", format_number(n)) }
}

/// Formats a share as a percentage with two significant digits.
fn percent(share: f64) -> String {
    let percent = share * 100.0;
    let digits = (1.0 - percent.log10().floor()).max(0.0) as usize;
    let text = format!("{percent:.digits$}");
    let text =
        if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { &text };
    format!("{text}%")
}

/// The result for a schedule that could not be run.
fn unread_confirmation(target: &str, error: Error) -> Confirmation {
    Confirmation {
        name: target.to_owned(),
        verdict: CheckVerdict::Unknown,
        replayed: ReplayResult::Unreadable(error),
        seed: 0,
        neighbours: NeighbourStats::default(),
        elapsed: Duration::ZERO,
        stopped: false,
        counterexample: None,
        report: String::new(),
    }
}

fn to_json(
    file: &str,
    entry: &Entry,
    confirmed: &Confirmation,
    real_runs: Option<&real_processes::RealRuns>,
    error: Option<&Error>,
) -> impl Serialize {
    let similar = &confirmed.neighbours;
    let failures = similar.failures.iter().map(|(failure, (neighbours, first))| {
        json_object! {
            property: &failure.property,
            clause: failure.wide_clause(),
            cause: failure.cause(),
            detail: failure.detail(),
            service: failure.service(),
            group: failure.group(),
            neighbours: neighbours,
            first: first + 1,
        }
    });
    json_object! {
        version: VERSION,
        file: file,
        target: &confirmed.name,
        time: entry.target.time().word(),
        verdict: confirmed.verdict.word(),
        replay: replay_word(&confirmed.replayed),
        neighbours: similar.tried,
        same_failure: similar.same_failure,
        another_failure: similar.other_failure,
        unknown: similar.unknown,
        idle: similar.idle,
        bound: similar.failure_rate_bound(),
        failures: failures.collect::<Vec<_>>(),
        real_runs: real_runs,
        stopped: confirmed.stopped,
        seconds: confirmed.elapsed.as_secs_f64(),
        seed: confirmed.seed,
        counterexample: confirmed.counterexample.as_ref().map(counterexample_json),
        error: error.map(ToString::to_string),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_percentage_has_two_significant_digits() {
        let said = [3.0 / 10_000.0, 3.0 / 700.0, 3.0 / 30.0, 3.0 / 1e6].map(percent);
        assert_eq!(said, ["0.03%", "0.43%", "10%", "0.0003%"]);
    }
}
