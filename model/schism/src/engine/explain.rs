//! Explains a counterexample by further runs, and writes its report and the content of its file.

mod debug_command;
pub(crate) mod decisive_moment;
pub(crate) mod harm;
pub(crate) mod needed_messages;
pub(crate) mod passing_neighbour;
pub(crate) mod report;
pub(crate) mod run_record;

use super::evidence::count_effective_steps;
use super::evidence::fix_evidence::evidence_comments;
use super::execute::Engine;
use super::execute::repeats::failing_run;
pub(crate) use super::execute::schedule_files::node_arguments;
use super::execute::time_limits::{cancel_late_reruns, skips_reruns};
use super::settings::{Settings, running_test};
use super::subject::tested_programs::describe_programs;
use super::subject::{Subject, work_folder};
use decisive_moment::find_decisive_moment;
use harm::find_harm;
use needed_messages::find_needed_messages;
use passing_neighbour::{blame_set_up, compare_with_neighbour};
use report::{CheckReport, CounterexampleSummary};
use run_record::run_files;
use schism_core::campaign::side_by_side;
use schism_core::quote;
use schism_core::schedule::Schedule;
use schism_history::verdict::Violation;
use schism_recording::observation::observe;
use schism_recording::trace::{End, HALF_OPEN_LABEL, Trace};
use schism_report::erased::{failure_article, failure_report};
use schism_report::explain::failure_context::{FailureContext, may_be_hang};
use schism_report::explain::{self, NextCommands, ReportTopic, SuggestedCommand};
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::counterexample::Counterexample;
use schism_search::identity::{Identity, message_digest};
use schism_search::saved_failure::conditions::{architecture_comment, without_directory};
use schism_search::saved_failure::owner::Owner;
use schism_search::saved_failure::{SavedFailure, message_comment, read_regular};
use schism_simulator::Recording;
use std::path::{Path, PathBuf};

/// The comment of a saved failure whose claim of availability was not that of its target file.
pub(crate) const OWN_CLAIM: &str = "# claim  not from the target file";

pub(crate) fn report_failure(
    engine: &Engine,
    checked: &mut CheckReport,
    counterexample: &Counterexample<AnyOp>,
    file: Option<&Path>,
) {
    let has_page = engine.settings.has_page();
    let recording = Recording { views: has_page, fault_timeline: has_page, ..Recording::default() };
    let recording = engine.subject.full_recording().union(recording);
    // If the nodes are nondeterministic, the report is about a run that did fail.
    let (violation, trace) = failing_run(
        &engine.for_shown_runs(),
        &counterexample.schedule,
        &counterexample.violation,
        recording,
    );
    let counterexample = &Counterexample { violation, ..counterexample.clone() };
    let _scope = cancel_late_reruns(engine);
    let decisive = find_decisive_moment(engine, counterexample, &trace);
    let mut context = FailureContext::new(counterexample, &trace);

    context.also_broken =
        engine.subject.violations(&observe(&trace, counterexample.schedule.nodes));
    // The explanation names the other failed tests of a suite.
    let main = counterexample.violation.failure.without_detail();
    context.also_broken.retain(|other| other.failure.without_detail() != main);
    context.needed_messages = find_needed_messages(engine, &context);
    context.set_up_cause = blame_set_up(&engine.subject, &context);
    let programs = || describe_programs(&engine.subject, &engine.settings);
    // The text compares only runs of programs. Other nodes report facts, which say more.
    (context.comparison, context.programs) = if has_page || trace.remarks.programs.is_some() {
        side_by_side(|| compare_with_neighbour(engine, &context), programs)
    } else {
        (None, programs())
    };
    checked.record.harm = find_harm(engine, &context);
    context.has_harmful_continuation = checked.record.harm.iter().any(|it| it.failure.is_some());
    context.harm = checked.record.harm.as_ref().map(|harm| harm.text.clone());
    let next = suggested_commands(&engine.subject, &engine.settings, counterexample, file);
    let mut entries =
        failure_report(&context, decisive.as_ref(), &next, engine.settings.invocation.columns);
    entries.insert_causes(relevant_notes(&trace, &counterexample.violation));
    checked.set_report(entries);
    let article = || Box::new(failure_article(&context, decisive.as_ref(), &next));
    checked.article = has_page.then(article);
    checked.set_failure(&counterexample.violation.failure);
    checked.record.identity = Some(Identity::of_run(&counterexample.violation, &trace));
    checked.nodes = counterexample.schedule.nodes;
    checked.counterexample = Some(CounterexampleSummary::of(&engine.subject, counterexample, file));
    if engine.settings.invocation.has_run_folder {
        let Counterexample { schedule, violation, .. } = counterexample;
        let saved = saved_failure_of_run(
            &engine.subject,
            &engine.settings,
            schedule,
            violation,
            &trace,
            "",
        );
        let saved = saved.with_neighbour_rate(&counterexample.confidence);
        checked.record.files = run_files(&engine.settings, saved.to_text(), &trace);
    }
    checked.record.also_broken = context.also_broken.iter().map(|it| it.failure.clone()).collect();
    let replay = file.and_then(|file| replay_of_file(&engine.subject, &engine.settings, file, &[]));
    if let Some((topic, command)) = next_runs(engine, counterexample, replay.as_ref()) {
        checked.add_entry(topic, command.to_string());
    }
    let Counterexample { schedule, violation, .. } = counterexample;
    let debug = debug_command::debug_command(&next, replay.as_ref(), &trace, violation);
    checked.add_entry(ReportTopic::Debug, debug);
    checked.add_line(engine.subject.debug_if_asked(schedule, Some(violation.at)).err());
    save_outputs(engine, checked, &trace);
}

/// Saves the output of the nodes and the files of the runner, and adds their paths to the report.
fn save_outputs(engine: &Engine, checked: &mut CheckReport, trace: &Trace<AnyNode>) {
    if !trace.remarks.logs.is_empty() {
        let saved = save_logs(&work_folder(&engine.subject), &explain::node_logs(&trace.remarks));
        let text = match saved {
            Ok(path) => path.display().to_string(),
            Err(error) => format!("of the nodes could not be saved: {error}"),
        };
        checked.add_entry(ReportTopic::Output, text);
    }
    for (key, path) in engine.runner().save_record(trace) {
        checked.add_entry(ReportTopic::of_key(key), path.display().to_string());
    }
}

/// The notes of a run that may explain its failure. A half-open connection explains only a lack of progress.
fn relevant_notes<'a>(
    trace: &'a Trace<AnyNode>,
    reported: &Violation,
) -> impl Iterator<Item = &'a (&'static str, String)> {
    // If a test fails during a fault, the end of the connection may still be on its way.
    let has_waited =
        reported.failure.is_about_progress() || trace.remarks.ending.quiesced_at.is_some();
    let is_hang = may_be_hang(&reported.failure) && has_waited;
    trace.remarks.notes.iter().filter(move |(label, _)| is_hang || *label != HALF_OPEN_LABEL)
}

/// The command that makes the runs of a target file that were left out.
fn next_runs(
    engine: &Engine,
    found: &Counterexample<AnyOp>,
    replay: Option<&SuggestedCommand>,
) -> Option<(ReportTopic, SuggestedCommand)> {
    let (subject, settings) = (&engine.subject, &engine.settings);
    let replay = replay.filter(|_| subject.policy().has_costly_programs)?;
    if found.cost.case > 0 && !found.confidence.is_shrinking_complete {
        return Some((ReportTopic::Shrink, replay.for_subcommand("shrink", &[])));
    }
    let explain = replay.for_subcommand("replay", &["--explain"]);
    (engine.is_quick || skips_reruns(subject, settings)).then_some((ReportTopic::Explain, explain))
}

/// The command that replays a saved failure with these flags; `None` in a test.
pub(crate) fn replay_of_file(
    subject: &Subject<AnyNode>,
    settings: &Settings,
    file: &Path,
    flags: &[&str],
) -> Option<SuggestedCommand> {
    let mut command = settings.invocation.command.clone()?;
    if let Some(name) = other_target(subject, file).filter(|_| !command.has_option("--target")) {
        command = command.with_arguments(["--target", &name]);
    }
    let command = command.with_arguments([file.display().to_string()]).with_arguments(flags);
    Some(command.with_shell_words(&node_arguments(settings)))
}

/// The name of the target file, if the comment of a saved failure leads to another one from here.
fn other_target(subject: &Subject<AnyNode>, file: &Path) -> Option<String> {
    let named = read_regular(file).ok().and_then(|saved| saved.target);
    let is_scenario = named.as_ref().is_some_and(|name| name.starts_with("scenario:"));
    match (subject.owner(), named.map(|name| Owner::new(&name, false))) {
        (Owner::TargetFile { path, .. }, Some(Owner::TargetFile { path: other, .. }))
            if path == other =>
        {
            None
        }
        (Owner::TargetFile { name, .. }, _) if !is_scenario => Some(name),
        _ => None,
    }
}

/// The commands that the report suggests.
fn suggested_commands(
    subject: &Subject<AnyNode>,
    settings: &Settings,
    counterexample: &Counterexample<AnyOp>,
    file: Option<&Path>,
) -> NextCommands {
    let name = &subject.name;
    let page = settings.invocation.page.as_ref().map(|page| page.display().to_string());
    if let Some(command) = settings.invocation.command.clone() {
        let replay_with = |flags| replay_of_file(subject, settings, file?, flags);
        let replay = replay_with(&[]);
        let derive =
            |subcommand| Some(replay.as_ref()?.for_subcommand(subcommand, &[]).to_string());
        // Without a file, the schedule itself is passed on standard input.
        let reproduce = file.is_none().then(|| {
            let schedule = quote::shell(&subject.pin_version(counterexample.schedule.one_line()));
            let target = (!command.has_option("--target")).then_some(["--target", name]);
            let arguments = ["-"].into_iter().chain(target.into_iter().flatten());
            let command = command.clone().with_arguments(arguments);
            format!("echo {schedule} | {}", command.with_shell_words(&node_arguments(settings)))
        });
        // A broken `--within` bound shows only in a replay with that bound, so the Explorer is
        // not suggested.
        let is_explorable =
            !command.has_option("--within") && subject.capabilities().controls_events();
        return NextCommands {
            rerun: replay.as_ref().map(ToString::to_string),
            reproduce,
            explore: derive("explore").filter(|_| is_explorable),
            confirm: derive("confirm"),
            full_run: replay_with(&["--log"]).map(|command| command.to_string()),
            saved_at: None,
            page,
        };
    }
    let line = quote::shell(&subject.pin_version(counterexample.schedule.one_line()));
    let test = test_filter(subject);
    // In a state machine test, only proptest can save a failure.
    let is_own_test = !subject.origin.is_state_machine_test;
    NextCommands {
        rerun: is_own_test.then(|| format!("cargo test {test}")),
        reproduce: Some(format!("SCHISM_REPLAY={line} cargo test {test}")),
        explore: is_own_test.then(|| format!("SCHISM=explore cargo test {test}")),
        saved_at: file.map(|file| file.display().to_string()),
        page,
        ..NextCommands::default()
    }
}

/// The argument with which `cargo test` runs this check.
pub(crate) fn test_filter(subject: &Subject<AnyNode>) -> String {
    // Cargo does not know the name that `Check::named` gives, or that of a runtime's thread.
    let test = running_test().filter(|test| !test.contains(['-', ' ']));
    quote::shell(test.as_ref().unwrap_or(&subject.name)).to_string()
}

/// The comment in the files of a test that names the type of their specification.
pub(crate) const SPEC_TYPE: &str = "spec-type";

pub(crate) fn to_saved_failure(
    engine: &Engine,
    schedule: &Schedule<AnyOp>,
    violation: &Violation,
    origin: &str,
) -> SavedFailure {
    let recording = engine.subject.fast_recording();
    let (violation, trace) = failing_run(engine, schedule, violation, recording);
    saved_failure_of_run(&engine.subject, &engine.settings, schedule, &violation, &trace, origin)
}

pub(crate) fn saved_failure_of_run(
    subject: &Subject<AnyNode>,
    settings: &Settings,
    schedule: &Schedule<AnyOp>,
    violation: &Violation,
    trace: &Trace<AnyNode>,
    origin: &str,
) -> SavedFailure {
    let claim = trace.remarks.misses_withdrawn_claim().then(|| format!("{OWN_CLAIM}\n"));
    let spec =
        subject.origin.is_test.then(|| format!("# {SPEC_TYPE} {}\n", subject.origin.spec_name));
    let architecture = subject.policy().has_kernel.then(architecture_comment);
    SavedFailure {
        target: Some(subject.name.clone() + &node_arguments(settings)),
        failure: Some(violation.failure.clone()),
        digest: Some(trace.digest),
        effective_steps: Some(count_effective_steps(trace)),
        explanation: explain_in_file(subject, violation, trace),
        origin: origin.to_owned(),
        text: evidence_comments(subject, &violation.failure, (schedule, trace))
            + &message_comment(message_digest(violation))
            + &claim.unwrap_or_default()
            + &spec.unwrap_or_default()
            + &architecture.unwrap_or_default()
            + &subject.conditions()
            + &schedule.to_string(),
    }
}

/// The comment at the top of a saved failure. The file is committed, and not every secret can be recognised, so the
/// comment has only the name of a failure whose explanation may quote the code under test.
fn explain_in_file(
    subject: &Subject<AnyNode>,
    violation: &Violation,
    trace: &Trace<AnyNode>,
) -> String {
    let name = without_directory(&subject.name);
    let has_programs = subject.programs.is_some() || subject.policy().has_kernel;
    if has_programs || matches!(trace.end, End::Panicked(_)) {
        format!("{name}: {}", violation.failure.wide_clause())
    } else {
        format!("{name}: {}\n{}", violation.headline, violation.explanation)
    }
}

/// Writes the output of the nodes in a failing run next to the other reports of this check.
fn save_logs(folder: &Path, logs: &str) -> std::io::Result<PathBuf> {
    std::fs::create_dir_all(folder)?;
    let path = folder.join("last-failure.log");
    schism_base::result_file::write(&path, logs).map(|()| path)
}
