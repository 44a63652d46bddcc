//! Decides whether one run in which all properties held shows anything. Replays, scenarios and
//! tables all ask here; [`Tally::vacuous`] applies the same rule to the sum of many runs.

pub(crate) mod account;
mod detection;
pub(crate) mod earlier_versions;
pub(crate) mod ending_gaps;
pub(crate) mod fix_evidence;
pub(crate) mod warnings;

use account::run_account;
use schism_core::fault::{Fault, Target};
use schism_core::group::was_reported;
use schism_core::schedule::{Action, Schedule, Step};
use schism_history::evidence::Evidence;
use schism_history::history::Outcome;
use schism_history::verdict::Failure;
use schism_recording::account::FAILED_OPERATIONS_MAX;
use schism_recording::behaviour::Topic;
use schism_recording::trace::{ASSERTION_PROPERTY, TEST_PROPERTY, Trace};
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::counterexample::Tally;
use schism_search::generate::whole_system::lets_tests_end;

/// Counts the operations of one run. The checker repeats its own requests until they succeed, so its
/// failed attempts do not count. Nor do its repeated reads and final writes, which could outnumber the failures of clients.
pub(crate) fn run_evidence(trace: &Trace<AnyNode>) -> Evidence {
    let mut evidence = Evidence::default();
    trace.remarks.own_checks.add_to(&mut evidence);
    let (superseded, rewrites) = (trace.history.superseded_reads(), trace.history.rewrites_start());
    for (index, operation) in trace.history.operations.iter().enumerate() {
        let is_first = index < rewrites && !superseded[index];
        if !operation.is_probe() || is_first && matches!(operation.outcome, Outcome::Ok(_)) {
            evidence.add_operation(operation);
        }
    }
    evidence
}

/// Why this run of a schedule that somebody wrote cannot count as a pass, if it cannot.
pub(crate) fn missing_evidence(
    schedule: &Schedule<AnyOp>,
    trace: &Trace<AnyNode>,
) -> Option<String> {
    let is_scenario = schedule.has_expectations();
    let steps = || schedule.steps.iter().zip(&trace.steps);
    let no_fault_acted = !steps().any(|(step, record)| is_fault(step) && record.took_effect);
    for (number, (step, record)) in (1..).zip(steps()) {
        if record.took_effect {
            continue;
        }
        let is_needed = match step.action {
            Action::Expect(_) | Action::Fault(Fault::Available { .. }) => true,
            _ => is_fault(step) && (is_scenario || no_fault_acted),
        };
        let reason = match unknown_role(step, &trace.roles) {
            Some(role) => format!("no node ever had the role `{role}`"),
            None if is_needed => record.note.clone().unwrap_or_else(|| "it did not run".to_owned()),
            None => continue,
        };
        return Some(format!(
            "step {number}, `{}`, did nothing: {reason}",
            schedule.with_names(&step.action)
        ));
    }
    let mut tally = Tally { evidence: run_evidence(trace), ..Tally::default() };
    let account = run_account(trace);
    // A scenario can expect that requests fail, or send none.
    let failed_max = if is_scenario { u64::MAX } else { FAILED_OPERATIONS_MAX };
    let gaps = account.command_gaps().chain(account.operation_gaps(failed_max));
    if let Some(gap) = gaps.chain(account.fact_gap()).chain(account.reach_gap()).next() {
        return Some(gap);
    }
    if is_scenario && (!tally.evidence.is_empty() || trace.history.operations.is_empty()) {
        return None;
    }
    tally.add_outcomes(trace);
    *tally.account_mut() = account;
    tally.too_few_successes("add a request to the schedule")
}

/// Why a generated run does not show that its properties hold: answers could not be read, or a test command did not
/// end although it had its whole time.
pub(crate) fn unchecked_part(schedule: &Schedule<AnyOp>, trace: &Trace<AnyNode>) -> Option<String> {
    let account = run_account(trace);
    let commands = account.command_gaps().filter(|_| lets_tests_end(schedule));
    commands.chain(account.operation_gaps(u64::MAX)).next()
}

/// Why this run, in which all properties held, does not show that a saved failure is fixed. A fix can be the reason
/// why its steps do nothing now, or why its requests fail during a fault.
pub(crate) fn missing_evidence_of_fix(saved: &Failure, trace: &Trace<AnyNode>) -> Option<String> {
    let account = run_account(trace);
    let has_faults = trace.counts.faults.iter().any(|count| *count > 0);
    if let Some(gap) = account.operation_gaps(if has_faults { u64::MAX } else { 1 }).next() {
        return Some(gap);
    }
    if let Some(gap) = account.reach_gap().filter(|_| !has_faults) {
        return Some(gap);
    }
    let failed_test =
        saved.wide_clause().strip_suffix(" fails").filter(|_| saved.property == TEST_PROPERTY);
    // Any command can be the one that evaluates an assertion, or that leads a node to it.
    let is_needed = |name: &str| saved.property == ASSERTION_PROPERTY || failed_test == Some(name);
    let commands = || account.of(Topic::Command).filter(|(name, _)| is_needed(name));
    if let Some((name, entry)) = commands().find(|(_, entry)| entry.incomplete > 0) {
        return Some(entry.describe_kills(name));
    }
    let skipped = failed_test.filter(|_| commands().all(|(_, entry)| entry.completed == 0));
    skipped.map(|name| format!("the test {name}, which had failed, did not run"))
}

/// Describes the first fault of a run that did nothing.
pub(crate) fn idle_fault(schedule: &Schedule<AnyOp>, trace: &Trace<AnyNode>) -> Option<String> {
    let mut steps = schedule.steps.iter().zip(&trace.steps);
    let (step, record) = steps.find(|(step, record)| is_fault(step) && !record.took_effect)?;
    Some(format!(
        "`{}` did nothing: {}",
        schedule.with_names(&step.action),
        record.note.as_deref().unwrap_or("it did not run")
    ))
}

fn is_fault<Op>(step: &Step<Op>) -> bool {
    matches!(&step.action, Action::Fault(fault) if fault.kind().is_some())
}

/// A role that the step names and that is not among `roles`.
fn unknown_role<'a, Op>(step: &'a Step<Op>, roles: &[&str]) -> Option<&'a str> {
    step.action.targets().into_iter().find_map(|target| match target {
        Target::Role(role) if !was_reported(role, roles) => Some(role.as_str()),
        _ => None,
    })
}

/// Number of steps of a run that took effect.
pub(crate) fn count_effective_steps(trace: &Trace<AnyNode>) -> usize {
    trace.steps.iter().filter(|step| step.took_effect).count()
}
