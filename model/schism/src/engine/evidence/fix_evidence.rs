//! Records what a failing run relied on, and decides whether a later run that passes has all of it. If the detector is
//! gone, its facts no longer arrive, or the requests no longer succeed, the pass says nothing about a fix. Nor does the
//! pass of a system that has not changed.

use super::account::{count_facts, kind_of, needs_of_run, run_account};
use super::instrumentation::{UNDEFINED_BEHAVIOUR, instrumentation};
use super::test_results::{RESULT, missing_result, result_comments};
use crate::engine::execute::Engine;
use crate::engine::execute::schedule_files::node_arguments;
use crate::engine::subject::Subject;
use schism_core::availability::AVAILABLE;
use schism_core::fault::{Fault, TestKind};
use schism_core::schedule::{Action, Schedule};
use schism_core::warning::{Warning, WarningKind};
use schism_history::history::{Operation, Outcome};
use schism_history::internal::failure_name::{
    CRASH, FATAL_LINE, LOST_WRITE_OF_WRITER, NODE_EXIT, SANITIZER_REPORT, message_pattern,
};
use schism_history::internal::masks::may_be_same_name;
use schism_history::verdict::{Failure, Verdict};
use schism_properties::judge::membership::unprovable_clauses;
use schism_recording::behaviour::{Account, Entry, Topic};
use schism_recording::observation::observe;
use schism_recording::trace::{
    ASSERTION_PROPERTY, Detector, JUDGE_PROPERTY, Recording, TEST_PROPERTY, Trace,
};
use schism_reference::fact::Fact;
use schism_reference::internal::Needs;
use schism_reference::{Clause, SkippedClauses};
use schism_search::any_node::{AnyNode, AnyOp, AnySpec};
use schism_search::saved_failure::conditions::SystemDigests;
use schism_search::saved_failure::migrate::format_comment;
use schism_search::saved_failure::owner::has_other_settings;
use schism_search::saved_failure::{SavedFailure, fields};
use std::collections::BTreeSet;
use std::env::consts::ARCH;
use std::path::Path;

/// The comments of a saved failure that name an input of its property, and an action that failed in its own run.
pub(super) const NEEDS: &str = "needs";
const FAILED_ACTION: &str = "failed-action";
/// The comment with the number of replication groups that reported facts for the failed clause. Their names can be random.
const NEEDS_GROUPS: &str = "needs-groups";
/// The comment with the name of a user's property, if its failures have another one.
const FOUND_BY: &str = "found-by";

/// The start of the entry for a kind of request in the record.
const SUCCESS: &str = "a successful ";
/// The parts of the entry for a kind of request that the service has only rejected: the status, and the kind.
const REJECTION: [&str; 2] = ["a success or the status ", " for "];
/// The record has at most this number of kinds of request.
const REQUESTS_MAX: usize = 12;
/// The start of the entry for a sanitizer, and the entry with which earlier releases named any.
const BUILD: &str = "a build with ";
const SANITIZER: &str = "a build with a sanitizer";
const CONTACT: &str = "a request of the test that failed";
const EFFECT: &str = "a request that makes a service write a file or call another service";

/// Pairs of a property and a stronger one, which every run that breaks the first breaks too.
const STRONGER: [(&str, &str); 4] = [
    ("keeps writes", "linearizable"),
    ("eventual", "linearizable"),
    ("sequential", "linearizable"),
    ("at-least-once", "exactly-once"),
];

/// The detector of a failure's clause in the target file of this run, if that clause needs one.
fn detector<'a>(failure: &Failure, trace: &'a Trace<AnyNode>) -> Option<&'a Detector> {
    let detectors = &trace.remarks.programs.as_ref()?.detectors;
    detectors.iter().find(|it| it.clause == failure.wide_clause())
}

/// The name of the test command that has found a failure.
pub(super) fn failed_command(failure: &Failure) -> Option<&str> {
    failure.wide_clause().strip_suffix(" fails").filter(|_| failure.property == TEST_PROPERTY)
}

/// Why the test that has failed, or one that may lead to the failed assertion, has not run to its end.
pub(crate) fn unfinished_check(saved: &Failure, trace: &Trace<AnyNode>) -> Option<String> {
    let failed_test = failed_command(saved);
    let is_needed = |name: &str| saved.property == ASSERTION_PROPERTY || failed_test == Some(name);
    let commands = || trace.remarks.account.of(Topic::Command).filter(|(name, _)| is_needed(name));
    if let Some((name, entry)) = commands().find(|(_, entry)| entry.incomplete > 0) {
        return Some(entry.describe_kills(name));
    }
    let skipped = failed_test.filter(|_| commands().all(|(_, entry)| entry.completed == 0));
    skipped.map(|name| format!("the test {name}, which had failed, did not run"))
}

/// Whether the test command that has found a failure reaches any service in a run.
fn has_contact(failure: &Failure, trace: &Trace<AnyNode>) -> bool {
    let mut tests = trace.remarks.account.of(Topic::Reach);
    tests.any(|(name, it)| failed_command(failure) == Some(name) && it.skipped < it.tried)
}

/// A kind of request without its service, since that can be renamed.
fn kind_of_request(name: &str) -> &str {
    name.rsplit_once(" at ").map_or(name, |(kind, _)| kind)
}

/// The entries for the kinds of request that have succeeded in a run.
fn successes(trace: &Trace<AnyNode>) -> BTreeSet<String> {
    let account = run_account(trace);
    let entries = account.of(Topic::Operation).chain(account.of(Topic::Request));
    let names = entries.filter(|(_, entry)| entry.completed > 0).map(|(name, _)| name);
    names.map(|name| format!("{SUCCESS}`{}`", kind_of_request(name))).collect()
}

/// The entries for the kinds of request that the steps of a failing run have relied on. The success of a request after
/// the last fault may be the bug itself, or a test may have sent it only because it had failed.
fn required_successes(schedule: &Schedule<AnyOp>, trace: &Trace<AnyNode>) -> BTreeSet<String> {
    if trace.remarks.programs.is_none() {
        return successes(trace);
    }
    let faults = schedule.steps.iter().zip(&trace.steps).filter(|(step, _)| super::is_fault(step));
    let last_fault = faults.filter_map(|(_, record)| Some(record.ran_at?.time)).max();
    let is_required = |it: &&Operation<AnySpec>| {
        matches!(it.outcome, Outcome::Ok(_))
            && (it.is_probe() || Some(it.completed.time) <= last_fault)
    };
    let operations = trace.history.operations.iter().filter(is_required);
    let operations = operations.map(|it| kind_of(&it.op, &mut String::new()).to_owned());
    let requests =
        trace.remarks.own_checks.early_requests.iter().filter(|(_, is_served)| **is_served);
    let kinds = operations.chain(requests.map(|(kind, _)| kind.clone()));
    let successes = successes(trace);
    kinds.map(|kind| format!("{SUCCESS}`{kind}`")).filter(|it| successes.contains(it)).collect()
}

/// Whether two entries differ only in the last segment of a path, which may be an id that consists of letters.
fn are_siblings(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(|entry| entry.rsplit_once('/').map(|(parent, _)| parent));
    one.is_some_and(|parent| parent.contains('/')) && one == other
}

/// The entries for the kinds of request that a run has only seen rejected. A test may have failed because of such a
/// response, as it does if it cannot find what it has stored.
fn rejections(failure: &Failure, trace: &Trace<AnyNode>) -> Vec<String> {
    let is_found_by_test = [TEST_PROPERTY, ASSERTION_PROPERTY].contains(&&*failure.property);
    let requests = trace.remarks.account.of(Topic::Request).filter(|_| is_found_by_test);
    let rejected = requests.filter(|(_, it)| it.completed == 0 && it.skipped == it.tried);
    let [start, middle] = REJECTION;
    let describe = |(name, entry): (&str, &Entry)| {
        Some(format!("{start}{}{middle}`{}`", entry.note.as_ref()?, kind_of_request(name)))
    };
    rejected.filter_map(describe).collect()
}

/// Whether a run sends the request of such an entry, and gets only other errors.
fn has_other_errors(rejection: &str, account: &Account) -> bool {
    let [start, middle] = REJECTION;
    let parts = rejection.strip_prefix(start).and_then(|rest| rest.split_once(middle));
    let Some((status, kind)) = parts else { return false };
    let requests = account.of(Topic::Request);
    let mut sent = requests
        .filter(|(name, _)| may_be_same_name(kind_of_request(name), kind.trim_matches('`')))
        .peekable();
    sent.peek().is_some()
        && sent.all(|(_, entry)| entry.completed == 0 && entry.note.as_deref() != Some(status))
}

/// The number of logs whose facts could break the clause of a failure of the reference model.
fn count_judged_logs(failure: &Failure, trace: &Trace<AnyNode>) -> usize {
    let Some(clause) = Clause::of_failure(failure) else {
        return 0;
    };
    let logs = trace.remarks.groups.all.iter().map(|group| &group.facts).chain([&trace.facts]);
    logs.filter(|facts| facts.iter().any(|record| can_break(&record.fact, clause))).count()
}

/// The name of the property that reports a failure. The properties of views have it as their clause.
fn property_name(failure: &Failure) -> &str {
    if matches!(&*failure.property, "agree" | "always") {
        &failure.clause
    } else {
        &failure.property
    }
}

/// The comments with which [`missing_check`] compares a later run.
pub(crate) fn evidence_comments(
    subject: &Subject<AnyNode>,
    failure: &Failure,
    (schedule, trace): (&Schedule<AnyOp>, &Trace<AnyNode>),
) -> String {
    let is_obvious = is_checked_by_runner(subject, failure, schedule)
        || subject.properties.iter().any(|it| it.name() == property_name(failure));
    let finder = subject.properties.iter().filter(|_| !is_obvious).find(|property| {
        matches!(property.verdict(&observe(trace, schedule.nodes)), Verdict::Fail(it) if it.failure == failure.without_detail())
    });
    let finder = finder.map(|property| format!("# {FOUND_BY} {}\n", property.name()));
    let effect = trace.remarks.own_checks.has_early_effect.then(|| EFFECT.to_owned());
    let requests = required_successes(schedule, trace).into_iter().take(REQUESTS_MAX).chain(effect);
    let requests = requests.chain(has_contact(failure, trace).then(|| CONTACT.to_owned()));
    let requests = requests.chain(rejections(failure, trace).into_iter().take(REQUESTS_MAX));
    let needs = inputs(subject, failure, trace).into_iter().chain(requests);
    let needs = needs.map(|input| format!("# {NEEDS}  {input}\n"));
    let failed = trace.remarks.account.of(Topic::Action).filter(|(_, it)| it.completed < it.tried);
    let groups = count_judged_logs(failure, trace);
    result_comments(failure, trace)
        .into_iter()
        .chain(needs)
        .chain((groups > 1).then(|| format!("# {NEEDS_GROUPS} {groups}\n")))
        .chain(failed.map(|(name, _)| format!("# {FAILED_ACTION} {name}\n")))
        .chain(finder)
        .chain(subject.digests().map(SystemDigests::comments))
        .collect()
}

/// Why this run, in which all properties held, has not checked what the saved failure broke.
pub(crate) fn missing_check(
    subject: &Subject<AnyNode>,
    (saved, schedule): (&SavedFailure, &Schedule<AnyOp>),
    trace: &Trace<AnyNode>,
) -> Option<String> {
    let failure = saved.failure.as_ref()?;
    let property = &failure.property;
    if Clause::of_failure(failure).is_some_and(|it| subject.skipped_clauses().contains(it)) {
        return Some(format!("it failed `{failure}`, and that clause is turned off"));
    }
    if let Some((clause, protocol)) = Clause::of_failure(failure).zip(subject.options.protocol)
        && !protocol.has_clause(clause)
    {
        return Some(format!("it failed `{failure}`, which is no rule of `{protocol}`"));
    }
    if let Some(kind) = subject.proven_kind(failure) {
        if !trace.remarks.has_checked(kind) {
            return Some(format!("it failed `{property}`, which this run could not show"));
        }
    } else if !is_checked_by_runner(subject, failure, schedule) {
        let name = fields(&saved.text, FOUND_BY).next().unwrap_or_else(|| property_name(failure));
        let covers = |other: &str| other == name || STRONGER.contains(&(name, other));
        let mut judges = subject.properties.iter().filter(|it| covers(it.name())).peekable();
        if judges.peek().is_none() {
            // The runner of a user can report failures under any name.
            let is_known = subject.programs.is_some() || subject.capabilities().controls_events();
            return is_known
                .then(|| format!("it failed `{name}`, which this target does not check"));
        }
        let observation = observe(trace, schedule.nodes);
        let is_idle = !judges.any(|judge| judge.has_evidence(&observation));
        // Optional data is not recorded if the property could pass without it.
        if is_idle && observation.missing.get() == Recording::default() {
            let input = if matches!(&**property, "reference" | "membership") {
                "no facts"
            } else {
                "nothing"
            };
            return Some(format!("it failed `{property}`, which got {input} to judge in this run"));
        }
    }
    let account = run_account(trace);
    let rejection = || fields(&saved.text, NEEDS).find(|it| has_other_errors(it, &account));
    let input = missing_result((saved, failure), trace)
        .or_else(|| missing_input(subject, (saved, failure), trace));
    let contact =
        || fields(&saved.text, NEEDS).find(|it| *it == CONTACT && !has_contact(failure, trace));
    if let Some(input) = input.as_deref().or_else(rejection).or_else(contact) {
        return Some(format!("it failed `{failure}`, and this run lacks {input}"));
    }
    let (name, entry) = account.of(Topic::Action).find(|(name, entry)| {
        entry.completed < entry.tried && !fields(&saved.text, FAILED_ACTION).any(|it| it == *name)
    })?;
    let error = entry.note.as_deref().unwrap_or("it did not end");
    Some(format!("the failure needs the action {name}, which did not succeed: {error}"))
}

/// Why this passing run shows no fix, whatever its neighbours do: the symptom is still there, the system is the same,
/// or the architecture is another.
pub(crate) fn refute_fix(
    subject: &Subject<AnyNode>,
    saved: &SavedFailure,
    trace: &Trace<AnyNode>,
) -> Option<String> {
    let failure = saved.failure.as_ref()?;
    let reason = remaining_symptom(failure, trace).or_else(|| other_architecture(subject, saved));
    let reason = reason.or_else(|| match saved.has_digests() {
        true => {
            let is_same_run = saved.digest == Some(trace.digest);
            unchanged_system(saved.digests()?, subject.digests()?, is_same_run)
        }
        false => changed_only_tests(subject, saved),
    })?;
    Some(format!("it failed `{failure}`, and {reason}"))
}

/// Describes how a process still ends, or still prints, as it did in a failure that no check reports any more.
pub(crate) fn remaining_symptom(failure: &Failure, trace: &Trace<AnyNode>) -> Option<String> {
    let is_exit = [CRASH, NODE_EXIT].contains(&failure.wide_clause());
    let warnings = &trace.remarks.warnings;
    if let Some(hidden) = warnings.iter().find(|it| it.kind == WarningKind::HiddenCrash && is_exit)
    {
        return Some(format!("now `restart` hides a crash: {hidden}"));
    }
    // The function of a backtrace follows the message.
    let message = |cause: &str| message_pattern(cause.split(" | ").next().unwrap_or_default());
    let saved = failure.cause().or(is_exit.then_some("")).filter(|_| failure.is_of_process())?;
    let saved = message(saved);
    let is_saved = |text: &String| may_be_same_name(&message(text), &saved);
    let is_in_warning =
        |it: &&Warning| !saved.is_empty() && it.details.iter().chain([&it.cause]).any(is_saved);
    if let Some(warning) = warnings.iter().find(is_in_warning) {
        return Some(format!("that still occurs, as the warning `{}`: {warning}", warning.kind));
    }
    let has_ended = trace.remarks.processes.end_messages.iter().any(is_saved);
    has_ended.then(|| "a process still ends in that way, although the run tolerates it".to_owned())
}

/// On another architecture, the same code has other timings and other digests, so neither shows a change.
fn other_architecture(subject: &Subject<AnyNode>, saved: &SavedFailure) -> Option<String> {
    let names = subject.other_architectures(saved)?;
    Some(format!(
        "it was saved on {original}, so it may pass only because {ARCH} differs, as in its timing. Once it passes on \
         {original}, give the file the comment `# arch   {} {ARCH}`",
        names.join(" "),
        original = names[0]
    ))
}

fn unchanged_system(saved: SystemDigests, now: SystemDigests, is_same_run: bool) -> Option<String> {
    if saved.system != now.system {
        let text = "its checks have changed too, and the run has the same trace, so the pass may be due to them. If the \
                    earlier checks also pass, delete the comment `# system`";
        return (is_same_run && saved.checks != now.checks).then(|| text.to_owned());
    }
    let change = match saved.checks == now.checks {
        true => "no known file or key of the system or of its checks has changed",
        false => {
            "only its checks have changed, not the system. If the check was wrong, delete the file"
        }
    };
    let advice = "If your fix is in a file that Schism does not see, delete the comment `# system`";
    Some(format!("{change}. {advice}"))
}

/// The names of the programs of a saved failure that now have other content.
fn replaced_programs(subject: &Subject<AnyNode>, saved: &SavedFailure) -> Vec<String> {
    let current = subject.programs.as_ref().map_or(&[][..], |it| it.files());
    let mut names = saved.changed_programs(current);
    names.retain(|name| saved.find_replacement(name, current).is_some());
    names
}

/// The test commands of a file of an earlier release that have changed, and whether no other program is known to have.
fn changed_tests(subject: &Subject<AnyNode>, saved: &SavedFailure) -> (Vec<String>, bool) {
    let is_test = |name: &String| TestKind::of(name).is_some() || name.starts_with("helper_");
    let changed = subject.programs.iter().flat_map(|it| saved.changed_programs(it.files()));
    (changed.filter(is_test).collect(), replaced_programs(subject, saved).iter().all(is_test))
}

/// Such a file records only programs. A report of TAP or JUnit XML shows that an edited test still gives a result.
fn changed_only_tests(subject: &Subject<AnyNode>, saved: &SavedFailure) -> Option<String> {
    let (tests, is_same_system) = changed_tests(subject, saved);
    let has_report = fields(&saved.text, NEEDS).any(|it| it.starts_with(RESULT));
    let is_found_by_test = saved.failure.as_ref().and_then(failed_command).is_some();
    (is_found_by_test && is_same_system && !has_report && !tests.is_empty()).then(|| {
        let tests = tests.join(" and ");
        format!("of its programs only {tests} has changed, which may no longer detect the bug")
    })
}

/// Why the pass of the old file at `path` may be due to a correction of the simulated kernel, and not to one of the
/// system. Only a program with new content or a target with other settings shows a change. Another digest of the system
/// does not, since it covers the paths in commands.
pub(crate) fn changed_only_kernel(
    engine: &Engine,
    saved: &SavedFailure,
    path: Option<&Path>,
) -> Option<String> {
    let (subject, failure) = (&engine.subject, saved.failure.as_ref()?);
    let migration = saved.migration();
    // A user can delete the comments about the system to vouch for a fix.
    let is_recorded = match saved.has_digests() {
        true => saved.digests().is_some() && migration.is_numbered,
        false => saved.target.is_some() || fields(&saved.text, "runs").next().is_some(),
    };
    if !is_recorded || !migration.predates_corrections || !subject.policy().has_kernel {
        return None;
    }
    let target = format!("{}{}", subject.name, node_arguments(&engine.settings));
    let has_changed = !replaced_programs(subject, saved).is_empty()
        || path.is_some_and(|path| has_other_settings(path, saved, &target));
    (!has_changed).then(|| {
        format!(
            "it failed `{failure}`, and the simulated kernel has been corrected since, while no program is known to \
             have changed. If you have fixed the bug, give the file the comment `{}` in place of any other format",
            format_comment().trim_end()
        )
    })
}

/// Whether a run finds this failure by itself, without a property.
fn is_checked_by_runner(
    subject: &Subject<AnyNode>,
    failure: &Failure,
    schedule: &Schedule<AnyOp>,
) -> bool {
    let mut actions = schedule.steps.iter().map(|step| &step.action);
    match &*failure.property {
        AVAILABLE => actions.any(|it| matches!(it, Action::Fault(Fault::Available { .. }))),
        ASSERTION_PROPERTY | TEST_PROPERTY | "integrity" => subject.programs.is_some(),
        _ => failure.clause == LOST_WRITE_OF_WRITER,
    }
}

/// The entries of the record for the detector of a failure: its facts, its assertion, its sanitizer or its keys.
fn inputs(subject: &Subject<AnyNode>, failure: &Failure, trace: &Trace<AnyNode>) -> Vec<String> {
    match &*failure.property {
        _ if failure.wide_clause() == SANITIZER_REPORT => {
            let tools = instrumentation(subject).tools.into_iter();
            tools.filter(|it| can_report(it, failure)).map(|it| format!("{BUILD}{it}")).collect()
        }
        "reference" | JUDGE_PROPERTY => {
            let mut account = Account::default();
            count_facts(trace, SkippedClauses::default(), &mut account);
            let is_of_model = |name| Needs::named([name].into_iter()) != Needs::default();
            let names = account.of(Topic::Fact).map(|(name, _)| name);
            let names =
                names.filter(|name| is_of_model(*name) == (failure.property != JUDGE_PROPERTY));
            names.map(|name| format!("`{name}`")).collect()
        }
        ASSERTION_PROPERTY
            if trace.remarks.own_checks.conditions.get(&failure.clause) == Some(&true) =>
        {
            vec![EVALUATION.to_owned()]
        }
        _ => detector(failure, trace).map(|it| it.uses.clone()).unwrap_or_default(),
    }
}

/// Whether a sanitizer may be the one that has reported a failure. Only one of them names a line in place of a stack.
fn can_report(tool: &str, failure: &Failure) -> bool {
    failure.detail().is_none_or(|place| place.starts_with("at ") == (tool == UNDEFINED_BEHAVIOUR))
}

const EVALUATION: &str = "an evaluation of that assertion";

/// An input of the failed clause that a run lacks. Files of Rust nodes and of earlier releases record no inputs, so each
/// property has a minimum, too.
fn missing_input(
    subject: &Subject<AnyNode>,
    (saved, failure): (&SavedFailure, &Failure),
    trace: &Trace<AnyNode>,
) -> Option<String> {
    // The explanation at the top of a file can have a line that begins with the same word.
    let is_entry = |it: &&str| {
        it.trim_start_matches(SUCCESS).starts_with('`')
            || [EVALUATION, SANITIZER].contains(it)
            || it.starts_with(BUILD) && it.ends_with("Sanitizer")
    };
    let (requests, mut recorded): (Vec<&str>, Vec<&str>) =
        fields(&saved.text, NEEDS).filter(is_entry).partition(|it| it.starts_with(SUCCESS));
    let minimum = match &*failure.property {
        _ if failure.wide_clause() == SANITIZER_REPORT => {
            let found = instrumentation(subject);
            let is_needed =
                recorded.contains(&SANITIZER) || requests.is_empty() && !found.is_incomplete;
            recorded.retain(|it| *it != SANITIZER);
            let is_built_in = found.tools.iter().any(|tool| can_report(tool, failure));
            let lack =
                if found.tools.is_empty() { SANITIZER } else { "the sanitizer that reported it" };
            (is_needed && !is_built_in).then_some(lack)
        }
        // Other patterns can match the same line.
        _ if failure.wide_clause() == FATAL_LINE && is_still_fatal(subject, failure) => {
            recorded.clear();
            None
        }
        "reference" => {
            let clause = Clause::of_failure(failure)?;
            let logs = count_judged_logs(failure, trace);
            let needed = fields(&saved.text, NEEDS_GROUPS).find_map(|it| it.parse::<usize>().ok());
            if let Some(needed) = needed.filter(|needed| logs < *needed) {
                return Some(format!("the facts of {} of its {needed} groups", needed - logs));
            }
            // Other facts can serve the same clause.
            let is_checked = needs_of_run(trace).is_some_and(|needs| needs.checks(clause));
            recorded.retain(|_| !is_checked);
            (logs == 0 && !is_checked).then_some("the facts for that clause")
        }
        "membership" => {
            let is_unprovable =
                unprovable_clauses(&trace.facts).iter().any(|it| it.name() == failure.clause);
            is_unprovable.then_some("the facts for that clause")
        }
        JUDGE_PROPERTY => {
            let patterns = trace.remarks.account.of(Topic::Pattern).filter(|(_, it)| it.tried > 0);
            (patterns.map(|(_, it)| it.completed).max() == Some(0))
                .then_some("a match of any pattern in `facts`")
        }
        ASSERTION_PROPERTY => (trace.remarks.own_checks.conditions.get(&failure.clause)
            == Some(&false))
        .then_some(EVALUATION),
        // Facts about members can show a disagreement, too.
        "converges" if trace.facts.iter().any(|record| matches!(record.fact, Fact::Member(_))) => {
            None
        }
        _ => detector(failure, trace).filter(|it| it.uses.is_empty()).map(|it| it.key),
    };
    let inputs = inputs(subject, failure, trace);
    let input = recorded.into_iter().find(|needed| !inputs.iter().any(|it| it == needed));
    input
        .or(minimum)
        .or_else(|| missing_request(subject, saved, &requests, trace))
        .map(str::to_owned)
}

fn is_still_fatal(subject: &Subject<AnyNode>, failure: &Failure) -> bool {
    let sources = subject.sources().zip(failure.cause());
    sources.is_some_and(|(sources, line)| sources.is_fatal_line(failure.service(), line))
}

/// The first of the entries for `requests` that has not succeeded in a run, or else the effect of any.
fn missing_request<'a>(
    subject: &Subject<AnyNode>,
    saved: &SavedFailure,
    requests: &[&'a str],
    trace: &Trace<AnyNode>,
) -> Option<&'a str> {
    let (successes, account) = (successes(trace), &trace.remarks.account);
    let is_shown = |needed: &str| {
        let mut new = successes.iter().filter(|it| !requests.contains(&it.as_str()));
        successes.iter().any(|it| may_be_same_name(it, needed))
            || new.any(|it| are_siblings(it, needed))
    };
    // Earlier releases recorded every request. The same tests show which of them come before the last fault.
    let early = &trace.remarks.own_checks.early_requests;
    let lists_all = !saved.has_digests()
        && account.lacks_client
        && early.values().any(|is_served| *is_served)
        && changed_tests(subject, saved).0.is_empty();
    let is_required = |needed: &str| {
        let mut entries = early.keys().map(|kind| format!("{SUCCESS}`{kind}`"));
        !lists_all || entries.any(|it| may_be_same_name(&it, needed) || are_siblings(&it, needed))
    };
    let lacks_effect =
        fields(&saved.text, NEEDS).any(|it| it == EFFECT) && account.has_effect() != Some(true);
    let request = requests.iter().copied().find(|it| is_required(it) && !is_shown(it));
    request.or(lacks_effect.then_some(EFFECT))
}

/// Whether a clause can be broken with the help of this fact. The model checks parts of a clause even if it lacks some
/// of its [`Needs`].
#[deny(clippy::wildcard_enum_match_arm)]
const fn can_break(fact: &Fact, clause: Clause) -> bool {
    match clause {
        Clause::OneLeader | Clause::LeaderIsComplete | Clause::ElectionNeedsQuorum => {
            matches!(fact, Fact::Elected { .. })
        }
        Clause::TermNeverGoesBack | Clause::VoteNeverChanges => {
            matches!(fact, Fact::Term { .. } | Fact::VoteGranted { .. } | Fact::Promised { .. })
        }
        Clause::LeaderOnlyAppends | Clause::LogsMatch | Clause::TermsNeverFall => {
            matches!(fact, Fact::Appended { .. })
        }
        Clause::DurableEntriesStay | Clause::OneValueInAnEpoch | Clause::ChosenValueStays => {
            matches!(fact, Fact::Appended { .. } | Fact::Accepted { .. })
        }
        Clause::PromiseIsKept | Clause::NoOldToken => matches!(fact, Fact::Accepted { .. }),
        Clause::OneOwner => matches!(fact, Fact::Owns { .. }),
        Clause::MatchedIsStored => matches!(fact, Fact::Matched { .. }),
        Clause::CommitNeedsQuorum | Clause::CommitNeverGoesBack => {
            matches!(fact, Fact::Committed { .. } | Fact::Chosen { .. })
        }
        Clause::OneConfiguration | Clause::QuorumsIntersect | Clause::InSyncIsComplete => {
            matches!(fact, Fact::Configured { .. } | Fact::Quorums(_))
        }
        Clause::SnapshotIsApplied => matches!(fact, Fact::Snapshot { .. }),
        Clause::OnlyCommittedIsApplied
        | Clause::AppliedInOrder
        | Clause::OneEntryAtAnIndex
        | Clause::ExecutedOnce
        | Clause::NoAcknowledgedWriteIsLost => {
            matches!(fact, Fact::Applied { .. } | Fact::Chosen { .. })
        }
        _ => unreachable!(),
    }
}
