//! Decides whether one run in which all properties held shows anything. Replays, scenarios and
//! tables all ask here; [`Tally::vacuous`] applies the same rule to the sum of many runs.

use crate::any_node::{AnyNode, AnyOp};
use crate::counterexample::Tally;
use crate::evidence::Evidence;
use crate::fault::Target;
use crate::history::Outcome;
use crate::schedule::{Action, Schedule, Step};
use crate::trace::Trace;

/// Counts the operations of one run. The checker repeats its own requests until they succeed, so its
/// failed attempts do not count.
pub(crate) fn run_evidence(trace: &Trace<AnyNode>) -> Evidence {
    let mut evidence = Evidence::default();
    trace.remarks.own_checks.add_to(&mut evidence);
    for operation in &trace.history.operations {
        if !operation.is_probe() || matches!(operation.outcome, Outcome::Ok(_)) {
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
            Action::Expect(_) => true,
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
    // A scenario can expect that requests fail, or send none.
    if is_scenario && (!tally.evidence.is_empty() || trace.history.operations.is_empty()) {
        return None;
    }
    tally.add_outcomes(trace);
    tally.too_few_successes()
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
        Target::Role(role) if !roles.contains(&role.as_str()) => Some(role.as_str()),
        _ => None,
    })
}
