//! Runs a whole check: replays the saved failures, hunts for new ones even if a saved one still
//! fails, and creates the report.

pub(crate) mod keep_going;
pub mod run_folder;
pub(crate) mod run_scenario;
pub(crate) mod test_progress;
pub mod tour;
mod warning_files;

use super::evidence::account::{close_account, skip_late_faults};
use super::evidence::earlier_versions::doubt_schedule;
use super::execute::Engine;
use super::execute::time_limits::{counts_work, prepare_within_limit, shrink_time_max};
use super::explain::report::{CheckReport, CheckVerdict};
use super::explain::run_record::{
    OtherFailure, SCHEDULE_FILE, file_of_schedule, search_record, shard_line, validate_shard,
};
use super::explain::{node_arguments, report_failure};
use super::hunt::controls::run_controls;
use super::hunt::sabotage::{find_weak_check, test_sabotage};
use super::hunt::{Hunt, begin_hunt, continue_hunt};
use super::saved::replay::{replay_text, report_saved_failure};
use super::saved::{
    FailingFile, FailureSaver, SavedResults, replay_saved, save_counterexample, save_failure,
};
use super::settings::Settings;
use super::subject::clock::{Deadline, Stopwatch};
use super::subject::hunt_result::{Finding, HuntResult};
use super::subject::{Subject, work_folder};
use super::trials::cases::generate_schedule;
use super::trials::search_watcher;
use keep_going::hunt_past_failures;
use schism_core::campaign::CancelScope;
use schism_core::fault::FaultKind;
use schism_core::sabotage::Sabotage;
use schism_core::schedule::Schedule;
use schism_history::error::Error;
use schism_history::seed::Seed;
use schism_history::verdict::Violation;
use schism_recording::behaviour::Topic;
use schism_recording::trace::{End, Trace};
use schism_report::explain::{self, Note, ReportTopic};
use schism_report::html_report::{Article, chart_article};
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::counterexample::{Counterexample, Tally};
use schism_search::saved_failure::SavedFailure;
use schism_simulator::Recording;
use std::path::Path;
use std::time::Duration;

/// After the time for its search, a command may shrink for one part in this many of it, and at least for this time.
const OVERTIME_PARTS: u32 = 4;
const OVERTIME_MIN: Duration = Duration::from_secs(10);

/// If the search keeps going, `on_report` gets the report on each failure as soon as it is ready.
pub(crate) fn try_run(
    mut engine: Engine,
    progress: &mut dyn FnMut(u64),
    announce: Announce<'_>,
    on_report: &mut dyn FnMut(&CheckReport),
) -> Result<CheckReport, Error> {
    if engine.settings.seed.is_none()
        && engine.settings.invocation.has_cache
        && search_watcher(&engine.subject).is_some()
    {
        engine.settings.corpus.get_or_insert_with(|| work_folder(&engine.subject).join("corpus"));
    }
    // Choose the seed only once, so that the report names the seed that was used.
    engine.settings.seed = Some(engine.settings.base_seed());
    engine.subject.options.shares_events = true;
    let clock = Stopwatch::start();
    let _scope = CancelScope::new(&engine.settings.stop, None);
    match prepare_within_limit(&mut engine) {
        Err(_) if engine.settings.stop.is_requested() => {
            let report = format!("{}: STOPPED before the first case", engine.subject.name);
            return Ok(without_cases(&engine, report));
        }
        result => result?,
    }
    let scenario = engine.subject.scenario.as_deref();
    if let Some(reason) = scenario.and_then(|it| doubt_schedule(&engine.subject, it)) {
        return Ok(without_cases(&engine, format!("{}: UNKNOWN, {reason}", engine.subject.name)));
    }
    if let Some(text) = &engine.settings.replay {
        return replay_text(&engine, &SavedFailure::parse(text), None, "SCHISM_REPLAY");
    }
    validate_shard(&engine.subject, &engine.settings)?;
    engine.is_quick = engine.shrinks_quickly();
    let saved_results = replay_saved(&engine);
    engine
        .subject
        .failures
        .known_failures
        .extend(saved_results.known.iter().map(|it| it.failure.clone()));
    if engine.settings.effort.cases == 0 && saved_results.replayed.is_empty() {
        return without_work(&engine);
    }
    let search = engine
        .settings
        .invocation
        .has_run_folder
        .then(|| search_record(&engine.subject, &engine.settings));
    let earlier = std::mem::take(&mut engine.settings.invocation.time_spent);
    if engine.capabilities().starts_programs {
        engine.settings.spend(earlier + clock.elapsed());
    }
    engine.pass_deadline = deadline_of(&engine.settings);
    engine.deadline = engine.pass_deadline.filter(|_| engine.settings.shrink_time_max.is_none());
    let mut checked = match engine.settings.invocation.keeps_going {
        true => hunt_past_failures(&engine, saved_results, progress, announce, on_report)?,
        false => hunt_and_report(&engine, &saved_results, progress, announce)?,
    };
    if checked.counterexample.is_some() && engine.policy().has_costly_programs {
        let time = explain::format_duration(earlier + clock.elapsed());
        checked.add_entry(ReportTopic::Took, format!("{time} in all"));
    }
    checked.record.search = search;
    checked.add_entry(ReportTopic::Other("shard"), shard_line(&engine.settings));
    Ok(checked)
}

/// The result of a search that has ended before its first case.
fn without_cases(engine: &Engine, report: String) -> CheckReport {
    let mut checked = CheckReport::new(&engine.subject.name);
    checked.seed = engine.settings.base_seed().0;
    checked.set_text(report);
    checked
}

/// The result of a check that has neither cases nor saved failures. As with proptest, `PROPTEST_CASES=0` asks all tests
/// of a workspace to replay only their regressions, so a test without any passes.
fn without_work(engine: &Engine) -> Result<CheckReport, Error> {
    if !engine.settings.budget.has_env_cases || engine.settings.invocation.command.is_some() {
        return Err(Error::new("0 cases and no saved failures: there is nothing to check"));
    }
    let name = &engine.subject.name;
    let report =
        format!("{name}: skipped, since PROPTEST_CASES is 0 and there are no saved failures");
    let mut checked = without_cases(engine, report);
    checked.verdict = CheckVerdict::Pass;
    Ok(checked)
}

/// The end of a command whose search has a time limit.
fn deadline_of(settings: &Settings) -> Option<Deadline> {
    let left = settings.effort.time.filter(|_| settings.invocation.command.is_some())?;
    let overtime = left.saturating_add(settings.invocation.time_spent) / OVERTIME_PARTS;
    Some(Deadline::after(left).delayed(overtime.max(OVERTIME_MIN)))
}

/// Searches for a failure, and saves each new one at once, so that Ctrl-C loses nothing.
/// Failures in `known` are saved already.
pub(crate) fn hunt_and_save(
    engine: &Engine,
    hunt: &mut Hunt,
    known: &SavedResults,
    saver: &mut FailureSaver<'_>,
    progress: &mut dyn FnMut(u64),
    announce: Announce<'_>,
) -> Result<HuntResult<AnyOp>, Error> {
    let (subject, settings) = (&engine.subject, &engine.settings);
    let mut last_line: Option<(Stopwatch, usize)> = None;
    let mut save = |schedule: &Schedule<AnyOp>, violation: &Violation| {
        if !known.contains(&violation.failure) {
            save_failure(engine, saver, schedule, violation, "an interrupted search");
        }
        let count = schedule.steps.len();
        if last_line
            .as_ref()
            .is_none_or(|(clock, before)| count < *before && clock.elapsed().as_secs() >= 1)
        {
            let steps = explain::format_count(count as u64, "step");
            let limit = shrink_time_max(&engine.subject, &engine.settings)
                .filter(|_| !counts_work(&engine.subject, &engine.settings));
            let limit = limit.map(explain::format_duration);
            let limit = limit.map_or(String::new(), |time| format!(" for at most {time}"));
            announce(&match last_line.replace((Stopwatch::start(), count)) {
                None if settings.invocation.keeps_going => {
                    format!("{}: shrinking {steps} of {}{limit}", subject.name, violation.failure)
                }
                None => format!(
                    "{}: found {}; shrinking {steps}{limit}",
                    subject.name, violation.failure
                ),
                Some(_) => format!("  smaller   {steps}"),
            });
        }
    };
    let hunted = match &subject.source {
        Some(source) => source.hunt(subject, settings, progress, &mut save),
        None => continue_hunt(engine, hunt, progress, &mut save),
    };
    let hunted = hunted.map_err(|error| match saver.path() {
        Some(path) => Error::new(format!("{error}\nits schedule: {}", path.display())),
        None => error,
    })?;
    if let Finding::Failure(found) = &hunted.finding {
        let origin = if found.cost.from_corpus {
            "a search with the corpus of an earlier one".to_owned()
        } else if found.cost.case == 0 {
            "a trial of the search".to_owned()
        } else {
            format!("case {} of seed {}", found.cost.case, hunted.seed.0)
        };
        let failure = &found.violation.failure;
        if known.contains(failure) {
            // The search went on from a new failure to a smaller schedule with a known one.
            saver.set_origin(format!("{origin}, which also led to {failure}"));
        } else {
            save_counterexample(engine, saver, found, &origin);
        }
    }
    Ok(hunted)
}

fn hunt_and_report(
    engine: &Engine,
    saved_results: &SavedResults,
    progress: &mut dyn FnMut(u64),
    announce: Announce<'_>,
) -> Result<CheckReport, Error> {
    let mut saver = FailureSaver::new(engine.settings.save.as_deref());
    match begin_hunt(engine, saved_results.known.clone()) {
        Ok(mut hunt) => {
            let hunted =
                hunt_and_save(engine, &mut hunt, saved_results, &mut saver, progress, announce);
            report_hunt(engine, hunted.map(|result| (result, &hunt)), &saver, saved_results)
        }
        Err(error) => report_hunt(engine, Err(error), &saver, saved_results),
    }
}

/// The report on the most telling failure that is saved or new, or else on the whole search.
pub(crate) fn report_hunt(
    engine: &Engine,
    hunted: Result<(HuntResult<AnyOp>, &Hunt), Error>,
    saver: &FailureSaver<'_>,
    saved_results: &SavedResults,
) -> Result<CheckReport, Error> {
    let subject = &engine.subject;
    let mut failing: Vec<&FailingFile> = saved_results.failing.iter().chain(&saver.file).collect();
    // A committed regression comes before a new failure.
    failing.sort_by_key(|file| (saver.path() == Some(&file.path), file.order()));
    let (HuntResult { seed, mut tally, finding }, hunt) = match (hunted, failing.first()) {
        (Ok(hunted), _) => hunted,
        (Err(error), None) => return Err(error),
        (Err(error), Some(first)) => {
            // An error in the hunt must not hide a failure that is known.
            let mut checked = report_saved_failure(engine, first)?;
            checked
                .add_entry(ReportTopic::Other("search"), format!("ended with an error: {error}"));
            saved_results.count(&mut checked.tally);
            list_saved_files(&mut checked, saved_results, &failing, Some(&first.path));
            return Ok(checked);
        }
    };
    saved_results.count(&mut tally);
    let statistics = hunt.statistics(finding == Finding::Nothing);
    if finding == Finding::Nothing && failing.is_empty() && tally.undecided() == 0 {
        run_controls(engine, seed, &mut tally);
    }
    close_account(&engine.subject, &mut tally, &saved_results.with_evidence(&statistics.failures));
    // A new failure without a file would be lost if the report were about another one.
    let is_first = |found: &Counterexample<AnyOp>| {
        !saved_results.contains(&found.violation.failure)
            && (saver.error.is_some()
                || failing.first().map(|file| file.path.as_path()) == saver.path())
    };
    let mut checked = CheckReport::new(&subject.name);
    checked.nodes = subject.shape.nodes;
    // The file that the report is about.
    let mut reported: Option<&Path> = None;
    match (&finding, failing.first()) {
        (Finding::Nondeterminism { schedule, difference }, _) => {
            checked.verdict = CheckVerdict::Unknown;
            checked.set_text(explain_difference(&engine.subject, schedule, difference));
        }
        (Finding::Failure(found), _) if is_first(found) => {
            reported = saver.path();
            report_failure(engine, &mut checked, found, reported);
        }
        (_, Some(first)) => {
            reported = Some(&first.path);
            checked = report_saved_failure(engine, first)?;
            if saver.path() == Some(&first.path) {
                checked.add_entry(ReportTopic::Other("found"), first.saved.origin.clone());
            } else {
                checked.add_entry(
                    ReportTopic::Other("saved"),
                    hunt_line(first, &finding, tally.cases),
                );
            }
        }
        (_, None) => finish_without_failure(engine, &mut checked, (seed, hunt), &mut tally),
    }
    let is_slow = checked.counterexample.is_some() && tally.account().has_slow_history;
    checked
        .add_entry(ReportTopic::Other("slow"), is_slow.then(|| explain::SPLIT_ADVICE.to_owned()));
    checked.add_entry(ReportTopic::NotSaved, saver.error.as_ref().map(ToString::to_string));
    let identity = checked.record.identity.as_ref();
    let mark = identity.and_then(|it| saved_results.describe_namesake_mark(it));
    checked.add_entry(ReportTopic::Other("marked"), mark);
    checked.seed = seed.0;
    (checked.tally, checked.record.statistics) = (tally, statistics);
    list_saved_files(&mut checked, saved_results, &failing, reported);
    let unused = hunt.describe_unused_corpus();
    list_skipped(&mut checked, unused.map(|text| (ReportTopic::Other("skipped"), text)));
    Ok(checked)
}

/// The report on a schedule with two different traces. They also differ if an adapter gave up during
/// the first run, and refuses all later ones.
fn explain_difference(
    subject: &Subject<AnyNode>,
    schedule: &Schedule<AnyOp>,
    difference: &str,
) -> String {
    let name = &subject.name;
    if subject.policy().has_costly_programs {
        return nondeterminism(name, ADVICE_FOR_PROGRAMS, &schedule.to_string(), difference);
    }
    let trace = subject.run(schedule, subject.fast_recording());
    if let End::Unreliable { reason } = &trace.end {
        return format!("{name}: UNKNOWN, {reason}\n\n{schedule}");
    }
    let escapes = trace.remarks.account.of(Topic::Escape).filter_map(|(_, it)| it.note.as_deref());
    let cautions =
        escapes.map(|text| format!("\n{}", ReportTopic::Other("caution").format_line(text)));
    let advice = ADVICE_FOR_NODES.to_owned() + &cautions.collect::<String>();
    nondeterminism(name, &advice, &schedule.to_string(), difference)
}

/// Fills in the result of a hunt that found no failure, which can still be vacuous or unknown.
fn finish_without_failure(
    engine: &Engine,
    checked: &mut CheckReport,
    (seed, hunt): (Seed, &Hunt),
    tally: &mut Tally,
) {
    let claim = &engine.subject.shape.claim;
    if tally.paths.is_none() && !tally.stopped {
        skip_late_faults(engine, tally);
    }
    let is_full = engine.settings.is_full(tally.cases);
    let misses_condition =
        is_full && tally.paths.is_none() && tally.never_reached().next().is_some();
    checked.vacuous = match &tally.paths {
        // On these paths the model chooses the faults, not the claim.
        Some(paths) => [tally.account().escape_gaps(), paths.vacuous()].concat(),
        None => tally.vacuous(claim, is_full),
    };
    let cut_short = "a known failure has ended each case, and may hide other failures";
    checked.vacuous.extend(hunt.is_cut_short().then(|| cut_short.to_owned()));
    let stopped = tally.stopped;
    if stopped || tally.undecided() >= tally.cases {
        // A hunt that was stopped early, or that decided nothing, had no chance to reach everything.
        checked.vacuous.clear();
    }
    checked.verdict = match (checked.vacuous.is_empty(), tally.undecided()) {
        _ if stopped => CheckVerdict::Unknown,
        (false, _) if misses_condition => CheckVerdict::Fail,
        (true, 0) => CheckVerdict::Pass,
        _ => CheckVerdict::Unknown,
    };
    // Other shards may fill the gaps of this one.
    checked.record.has_only_gaps = checked.verdict == CheckVerdict::Unknown
        && !stopped
        && tally.undecided() == 0
        && checked.vacuous == tally.account().gaps();
    // Whether a test would notice a bug matters only if the test passes.
    if checked.verdict == CheckVerdict::Pass {
        add_sabotage(engine, checked, seed, tally);
    }
    warning_files::save_warnings(engine, tally.account_mut());
    checked.set_report(explain::pass_entries(
        &engine.subject.name,
        tally,
        claim,
        &checked.vacuous,
        misses_condition,
    ));
    show_undecided_case(&engine.subject, &engine.settings, checked, tally);
    if checked.verdict == CheckVerdict::Pass {
        let longer = match engine.settings.invocation.command {
            Some(_) => "a longer search may find more".to_owned(),
            None => {
                let cases = engine.settings.effort.limit().unwrap_or(0).max(tally.cases);
                let cases = cases.saturating_mul(10).min(u32::MAX.into());
                format!("search longer, with PROPTEST_CASES={cases}")
            }
        };
        let name = &engine.subject.name;
        checked.set_summary(explain::summary_entries(name, tally, claim, seed.0, &longer));
        checked.add_line(tally.lost_commits_hint());
    }
    // An example that takes long is worth it only for a page that somebody asked for.
    let is_cheap =
        engine.settings.invocation.has_run_folder && engine.policy().affordable(EXAMPLES) > 0;
    if checked.verdict == CheckVerdict::Pass
        && (engine.settings.invocation.page.is_some() || is_cheap)
    {
        checked.article = Some(Box::new(example_article(engine, seed, tally)));
    }
    if let Some(measures) = &tally.measures {
        let kind = engine.capabilities().time_word();
        checked.add_section(&explain::measurements_report(measures, kind));
    }
    if let Some(paths) = &tally.paths {
        checked.add_section(&explain::model_paths_report(paths));
    }
    let line = "before the end; everything that was tested until then passed";
    checked.add_entry(ReportTopic::Other("stopped"), stopped.then(|| line.to_owned()));
}

/// Tests a check that has passed by sabotage, and takes the pass back if the check cannot notice a loss of data.
fn add_sabotage(engine: &Engine, checked: &mut CheckReport, seed: Seed, tally: &mut Tally) {
    let is_simulated = tally.paths.is_none() && engine.capabilities().controls_events();
    if !is_simulated || !engine.settings.tests_sabotage(tally.cases) {
        return;
    }
    tally.sabotage = test_sabotage(engine, seed, tally.cases, tally.account_mut());
    if tally.sabotage.len() < Sabotage::ALL.len()
        && engine.pass_deadline.is_some_and(|it| it.left().is_zero())
    {
        let text = "the kinds of sabotage for which no time was left".to_owned();
        tally.account_mut().leave_out(Topic::Property, "sabotage", text);
    }
    if let Some(reason) = find_weak_check(engine, seed, tally.cases, &mut tally.sabotage) {
        checked.verdict = CheckVerdict::Unknown;
        checked.vacuous.push(reason);
    }
}

/// Shows the schedule of the first case without a verdict, and keeps it in a file. A case of programs depends on
/// the earlier ones, so its seed does not repeat it.
fn show_undecided_case(
    subject: &Subject<AnyNode>,
    settings: &Settings,
    checked: &mut CheckReport,
    tally: &Tally,
) {
    let case = tally.account().undecided_case.as_ref();
    let Some(case) =
        case.filter(|_| subject.policy().is_external && subject.capabilities().repeats)
    else {
        return;
    };
    let mut lines: Vec<&str> = case.schedule.lines().collect();
    if lines.len() > UNDECIDED_LINES_MAX {
        lines.truncate(UNDECIDED_LINES_MAX);
        lines.push("  …");
    }
    checked.add_entry(ReportTopic::Other("schedule"), lines.join("\n            "));
    let text = file_of_schedule(subject, settings, &case.schedule);
    let folder = work_folder(subject);
    let path = folder.join("last-unknown.schedule");
    let written = std::fs::create_dir_all(&folder)
        .and_then(|()| schism_base::result_file::write(&path, &text));
    let file = schism_core::quote::shell(&path.display().to_string());
    match (written, settings.invocation.command.clone()) {
        (Err(error), _) => checked.add_entry(ReportTopic::NotSaved, format!("{file}: {error}")),
        (Ok(()), Some(replay)) => {
            let replay = replay.with_shell_words(&file).with_arguments(["--log"]);
            let replay = replay.with_shell_words(&node_arguments(settings));
            checked.add_entry(ReportTopic::Replay, replay.to_string());
        }
        (Ok(()), None) => checked.add_entry(ReportTopic::File, file),
    }
    checked.record.files.push((SCHEDULE_FILE.to_owned(), text));
}

/// The page on a hunt that passed shows one case as an example: of the first few, the one with
/// most faults.
fn example_article(engine: &Engine, seed: Seed, tally: &Tally) -> Article {
    let subject = &engine.subject;
    let recording = Recording { fault_timeline: true, ..subject.fast_recording() };
    let examples =
        (0..tally.cases.clamp(1, engine.policy().affordable(EXAMPLES).max(1))).map(|number| {
            let schedule = generate_schedule(engine, seed.fork(number));
            let trace = subject.run(&schedule, recording);
            (schedule, trace)
        });
    let faults = |trace: &Trace<AnyNode>| trace.counts.faults.iter().sum::<u64>();
    let example = examples.max_by_key(|(_, trace)| faults(trace));
    let (schedule, trace) = example.expect("there is at least one");
    let claimed = FaultKind::ALL.into_iter().zip(tally.injected.faults);
    let claimed: Vec<(FaultKind, u64)> =
        claimed.filter(|(kind, _)| subject.shape.claim.includes(*kind)).collect();
    let cases = explain::format_count(tally.cases, "case");
    let headline = format!("{cases}, all properties held");
    let mut article = chart_article(&subject.name, headline, (&schedule, &trace), &claimed);
    article.facts.extend(explain::top_notes(tally.account()).iter().map(Note::to_fact));
    article.facts.extend(explain::code_facts(tally, PAGE_AREAS_MAX).iter().map(Note::to_fact));
    article
}

/// Receives lines about a failure while it is shrunk, before there is a report.
pub(crate) type Announce<'a> = &'a mut dyn FnMut(&str);

/// Number of areas of code that a page names.
const PAGE_AREAS_MAX: usize = 100;

/// Number of lines that a report shows of a schedule without a verdict.
const UNDECIDED_LINES_MAX: usize = 20;

/// Number of cases from which an example is chosen.
const EXAMPLES: u64 = 10;

/// The line of a report about a saved failure that says whether the hunt has found it, too.
fn hunt_line<O>(reported: &FailingFile, finding: &Finding<O>, cases: u64) -> String {
    let hunted = match finding {
        Finding::Failure(found) if found.violation.failure == reported.failure => {
            format!("case {} fails in the same way", found.cost.case)
        }
        Finding::Failure(found) => format!("case {} fails in another way", found.cost.case),
        _ => format!("none of {cases} new cases fails in the same way"),
    };
    format!("a saved failure still fails; {hunted}")
}

/// Adds the saved files to a report: those that fail but are not `reported`, and those with an unusual
/// result.
fn list_saved_files(
    checked: &mut CheckReport,
    saved_results: &SavedResults,
    failing: &[&FailingFile],
    reported: Option<&Path>,
) {
    for file in failing.iter().filter(|file| reported != Some(&file.path)) {
        let place = file.path.display();
        let how = if file.neighbours.is_some() { ", in a neighbour of" } else { "" };
        checked.add_entry(
            ReportTopic::Other("also"),
            format!("{}{how}\n            {place}", file.failure),
        );
        let saved = &file.saved;
        // A file that was read has its comments in its text.
        let text = if saved.explanation.is_empty() { saved.text.clone() } else { saved.to_text() };
        let other = OtherFailure { identity: file.identity(), size: file.priority.1, text };
        checked.record.other_failures.push(other);
    }
    checked.replayed.clone_from(&saved_results.replayed);
    checked.record.neighbours.clone_from(&saved_results.neighbours);
    checked.add_neighbour_notes();
    let lines = saved_results.replayed.iter().filter_map(|(path, result)| result.report_line(path));
    list_skipped(checked, lines.chain(saved_results.skipped.iter().cloned()));
    for (topic, text) in &saved_results.changes {
        checked.add_entry(*topic, text.clone());
    }
}

/// Adds lines about stored files that had no effect. A Rust test prints them even if it passes.
fn list_skipped(checked: &mut CheckReport, lines: impl IntoIterator<Item = (ReportTopic, String)>) {
    for (topic, text) in lines {
        checked.record.warnings.push((topic, text.clone()));
        checked.add_entry(topic, text);
    }
}

const ADVICE_FOR_NODES: &str = "Look for a clock, a thread,\n  \
    an address, the order of a hash map, or randomness that did not come from Io.\n  \
    If you cannot remove the cause, add `.nondeterministic()` to the check.";
const ADVICE_FOR_PROGRAMS: &str = "Look for a real file\n  \
    or folder that a program reads, and that has changed meanwhile.";

fn nondeterminism(name: &str, advice: &str, schedule: &str, difference: &str) -> String {
    format!(
        "{name}: UNKNOWN, the same schedule gave two different traces\n\n  \
         No other result can be trusted until this is fixed. {advice}\n\n  first difference\n    {}\n\n{schedule}",
        difference.replace('\n', "\n    ")
    )
}
