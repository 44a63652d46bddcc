//! Completes the check of a history whose moments lack a part of its clients' order; see
//! [`crate::ties`].
//!
//! The views of each part show what follows from the order of one client, with the fast methods. A
//! search through the clients' sessions also shows what follows only from the order of several.

use super::{Finding, Refutation, explain};
use crate::consistency::ConsistencyViolation;
use crate::consistency::sequential::{self, Ordering};
use crate::history::{History, Outcome};
use crate::spec::Spec;
use crate::ties::find_in_views;
use std::collections::BTreeMap;

/// Larger histories and parts are searched only if the fast methods have no verdict.
const SEARCHED_MAX: usize = 4_096;

/// The steps of a search that only looks for more violations, for each operation.
const STEPS_PER_OPERATION: u64 = 64;
const STEPS_MIN: u64 = 1 << 12;

/// `check` judges a history by [`Moment::order`](crate::history::Moment::order) alone.
pub(super) fn check<S: Spec>(
    history: &History<S>,
    budget: u64,
    check: &dyn Fn(&History<S>) -> Finding,
) -> Finding {
    let is_decided = match check(history) {
        Finding::Linearizable => true,
        Finding::Unknown => false,
        refuted @ Finding::Refuted(_) => return refuted,
    };
    let parts = parts(history);
    let mut is_unknown = false;
    for places in &parts {
        let operations = places.iter().map(|place| history.operations[*place].clone()).collect();
        let part = History { operations };
        // After one part has used up the budget, the others only get a brief search.
        let is_part_decided = is_decided || (!is_unknown && check(&part) == Finding::Linearizable);
        match check_part(&part, is_part_decided, if is_unknown { 0 } else { budget }, check) {
            Finding::Linearizable => {}
            Finding::Unknown => is_unknown = true,
            Finding::Refuted(mut refutation) => {
                let Refutation { violation, prefix, .. } = &mut *refutation;
                violation.operations.iter_mut().chain(prefix).for_each(|at| *at = places[*at]);
                return Finding::Refuted(refutation);
            }
        }
    }
    // Ties can also close a cycle through several parts.
    if parts.len() > 1
        && history.operations.len() <= SEARCHED_MAX
        && let refuted @ Finding::Refuted(_) = search(history, brief_budget(history))
    {
        return refuted;
    }
    if is_unknown { Finding::Unknown } else { Finding::Linearizable }
}

/// The places of the operations of each part of the object.
fn parts<S: Spec>(history: &History<S>) -> Vec<Vec<usize>> {
    let mut parts: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
    for (place, operation) in history.operations.iter().enumerate() {
        let Some(key) = S::part(&operation.op) else {
            return vec![(0..history.operations.len()).collect()];
        };
        parts.entry(key).or_default().push(place);
    }
    parts.into_values().collect()
}

/// `is_decided` says whether the part is known to be linearizable apart from its ties.
fn check_part<S: Spec>(
    part: &History<S>,
    mut is_decided: bool,
    budget: u64,
    check: &dyn Fn(&History<S>) -> Finding,
) -> Finding {
    let mut views = 0;
    if is_decided {
        let stop = find_in_views(part, |view| {
            views += 1;
            Some(check(view)).filter(|finding| *finding != Finding::Linearizable)
        });
        match stop {
            Some(refuted @ Finding::Refuted(_)) => return refuted,
            stop => is_decided = stop.is_none(),
        }
    }
    if !is_decided {
        return search(part, budget.max(brief_budget(part)));
    }
    // A single view has the order of all clients.
    if views > 1
        && part.operations.len() <= SEARCHED_MAX
        && let refuted @ Finding::Refuted(_) = search(part, brief_budget(part))
    {
        return refuted;
    }
    Finding::Linearizable
}

fn brief_budget<S: Spec>(history: &History<S>) -> u64 {
    STEPS_MIN + STEPS_PER_OPERATION * history.operations.len() as u64
}

fn search<S: Spec>(history: &History<S>, budget: u64) -> Finding {
    match sequential::find_order(history, Ordering::RealTime, budget) {
        Some(Some(_)) => Finding::Linearizable,
        Some(None) => {
            let violation = sequential::minimal_violation(history, Ordering::RealTime, budget);
            Finding::Refuted(Box::new(refutation(history, violation)))
        }
        None => Finding::Unknown,
    }
}

/// No single answer is wrong, so the last read stands for all.
fn refutation<S: Spec>(history: &History<S>, violation: ConsistencyViolation) -> Refutation {
    let wrong = violation.operations.iter().copied().max_by_key(|place| {
        let operation = &history.operations[*place];
        (
            matches!(operation.outcome, Outcome::Ok(_)),
            S::is_read(&operation.op),
            operation.completed,
        )
    });
    let wrong = wrong.expect("an empty history is linearizable");
    let conflict = super::Conflict::new(wrong, violation.operations);
    Refutation {
        violation: explain::violation(history, &conflict),
        minimal: violation.minimal,
        prefix: Vec::new(),
        earlier_operations: 0,
        right_answers: Vec::new(),
        knows_all_right_answers: false,
    }
}
