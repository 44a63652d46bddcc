//! Looks for a small case with the failure of a long one. Shrinking a long case of programs takes hundreds of runs, and
//! often runs out of time, while a small case needs almost none.

use super::minimise::Budget;
use crate::engine::execute::{Engine, Purpose};
use crate::engine::subject::RunVerdict;
use crate::engine::subject::clock::Deadline;
use crate::engine::trials::small_cases::{mix_of, small_cases};
use schism_core::fault::FaultKind;
use schism_core::schedule::{Action, Schedule};
use schism_history::verdict::{Failure, Violation};
use schism_search::any_node::AnyOp;
use std::collections::BTreeSet;

/// A case with more steps is long.
const SHORT_STEPS_MAX: usize = 24;
/// The candidates get at most one run for each of its steps, and one part in this many of the time for shrinking.
const TIME_PARTS: u32 = 4;

/// Tries the small cases that the search had not reached by the case with this number, and that have only its kinds of
/// fault.
pub(super) fn find_small_case(
    engine: &Engine,
    (long, number): (&Schedule<AnyOp>, u64),
    failure: &Failure,
    budget: &mut Budget<'_>,
) -> Option<(Schedule<AnyOp>, Violation)> {
    let cases = small_cases(engine)
        .filter(|_| long.steps.len() > SHORT_STEPS_MAX && engine.capabilities().repeats)?;
    let kind_of = |action: &Action<AnyOp>| {
        if let Action::Fault(fault) = action { fault.kind() } else { None }
    };
    let kinds: BTreeSet<FaultKind> =
        long.steps.iter().filter_map(|step| kind_of(&step.action)).collect();
    let tried = mix_of(engine).small_among(number);
    let deadline = budget.reruns.real_time_left().map(|left| Deadline::after(left / TIME_PARTS));
    for candidate in cases.with_kinds(tried, &kinds).take(long.steps.len()) {
        let share = budget.reruns.time_max.map(|max| max / TIME_PARTS);
        let is_late = share.is_some_and(|share| budget.reruns.elapsed() > share)
            || deadline.is_some_and(|it| it.left().is_zero());
        if budget.is_spent() || is_late {
            break;
        }
        budget.count_run();
        if let (_, RunVerdict::Broken(found)) = engine.run(&candidate, Purpose::Candidate(failure))
            && found.failure == *failure
        {
            return Some((candidate, found));
        }
    }
    None
}
