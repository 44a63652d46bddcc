//! Decides whether one run in which all properties held shows anything. Replays, scenarios and tables all ask here.
//! The rule is [`Tally::missing_evidence`], which also judges the sum of the runs of a search.

pub(crate) mod account;
mod detection;
pub(crate) mod earlier_versions;
pub(crate) mod ending_gaps;
pub(crate) mod fix_evidence;
mod instrumentation;
mod test_results;
pub(crate) mod warnings;

use super::subject::Subject;
use account::{count_properties, run_account};
use schism_core::fault::{Fault, Target};
use schism_core::group::was_reported;
use schism_core::schedule::{Action, Schedule, Step, When};
use schism_history::evidence::Evidence;
use schism_history::history::Outcome;
use schism_recording::behaviour::{Scope, Topic};
use schism_recording::trace::Trace;
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::counterexample::Tally;
use schism_search::generate::whole_system::let_tests_end;
use std::time::Duration;

/// The time before each step of a run without faults. Nodes without a setup elect their leader meanwhile.
const STEP_PAUSE: Duration = Duration::from_millis(500);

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

/// The scope of a schedule that somebody wrote.
pub(crate) fn written_scope<Op>(schedule: &Schedule<Op>) -> Scope {
    if schedule.has_expectations() { Scope::Scenario } else { Scope::Written }
}

/// Why a run cannot count as a pass, if it cannot.
pub(crate) fn missing_evidence(
    subject: &Subject<AnyNode>,
    (schedule, trace): (&Schedule<AnyOp>, &Trace<AnyNode>),
    scope: Scope,
) -> Option<String> {
    // A fix can be the reason why the steps of a regression do nothing now.
    let is_written = matches!(scope, Scope::Written | Scope::Scenario);
    if let Some(reason) = is_written.then(|| idle_step(schedule, trace, scope)).flatten() {
        return Some(reason);
    }
    let mut tally = Tally { evidence: run_evidence(trace), ..Tally::default() };
    tally.evidence.merge(&trace.remarks.clients.evidence_without_faults);
    tally.add_outcomes(trace);
    *tally.account_mut() = run_account(trace);
    tally.account_mut().merge(&subject.promises.unchecked);
    count_properties(subject, (trace, schedule.nodes), true, tally.account_mut());
    tally.missing_evidence(scope).into_iter().next()
}

/// Runs the steps without their faults if some kind of request has never succeeded, and adds what succeeds then to the
/// trace. That tells a request which a fault rightly prevents from one which cannot succeed at all.
pub(crate) fn try_without_faults(
    subject: &Subject<AnyNode>,
    (schedule, trace): (&Schedule<AnyOp>, &mut Trace<AnyNode>),
    scope: Scope,
) {
    // The author of a schedule can add a request that succeeds, but a regression has only what its failure needed.
    let topics: &[Topic] = match scope {
        Scope::Regression => &[Topic::Request, Topic::Reach, Topic::Operation],
        Scope::Written => &[Topic::Request],
        _ => return,
    };
    let account = run_account(trace);
    let mut entries = topics.iter().flat_map(|topic| account.of(*topic));
    let has_failed = entries.any(|(_, it)| it.tried > 0 && it.completed == 0)
        || scope == Scope::Regression && run_evidence(trace).shortfall().is_some();
    if !has_failed || !schedule.steps.iter().any(is_fault) {
        return;
    }
    let steps = schedule.steps.iter().filter(|step| uses_system(step));
    let steps =
        steps.map(|step| Step { when: When::After(STEP_PAUSE), action: step.action.clone() });
    let mut plain = Schedule { steps: steps.collect(), ..schedule.without_steps() };
    let_tests_end(&mut plain);
    let run = subject.run(&plain, subject.fast_recording());
    for (topic, name, entry) in run_account(&run).entries() {
        if topics.contains(&topic) {
            trace.remarks.account.add(topic, name, entry);
        }
    }
    if scope == Scope::Regression {
        trace.remarks.clients.evidence_without_faults = run_evidence(&run);
    }
}

const fn uses_system<Op>(step: &Step<Op>) -> bool {
    matches!(step.action, Action::Request { .. } | Action::Fault(Fault::Run { .. }))
}

/// Describes a step that the author of a schedule relies on, and that did nothing.
fn idle_step(schedule: &Schedule<AnyOp>, trace: &Trace<AnyNode>, scope: Scope) -> Option<String> {
    let steps = || schedule.steps.iter().zip(&trace.steps);
    let no_fault_acted = !steps().any(|(step, record)| is_fault(step) && record.took_effect);
    (1..).zip(steps()).filter(|(_, (_, record))| !record.took_effect).find_map(
        |(number, (step, record))| {
            let is_needed = match step.action {
                Action::Expect(_) | Action::Fault(Fault::Available { .. }) => true,
                _ => is_fault(step) && (scope == Scope::Scenario || no_fault_acted),
            };
            let reason = match unknown_role(step, &trace.roles) {
                Some(role) => format!("no node ever had the role `{role}`"),
                None if is_needed => {
                    record.note.clone().unwrap_or_else(|| "it did not run".to_owned())
                }
                None => return None,
            };
            let action = schedule.with_names(&step.action);
            Some(format!("step {number}, `{action}`, did nothing: {reason}"))
        },
    )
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
