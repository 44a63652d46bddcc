//! Lets a search pass over histories that are slow to judge, if another case fails with an easy one.
//!
//! Without [`Spec::part`](schism_history::Spec::part), each write without an answer can double the time for a verdict.
//! One early case could then hold up the search for minutes. No verdict is lost: a case stays unjudged only in a search
//! that fails anyway.

use super::search_state::Search;
use crate::engine::subject::RunVerdict;
use schism_history::internal::allowance::try_within_steps;
use std::sync::OnceLock;

/// A history is easy if judging it takes fewer steps, which is about a tenth of a second.
const EASY_STEPS: u64 = 1 << 15;
/// The lookahead ends after this number of cases, or of cases that are not easy.
const CASES_MAX: u64 = 256;
const SLOW_CASES_MAX: u32 = 48;

/// The position of the first easy failure, once a slow case has asked for it. It does not depend on which one asks.
#[derive(Default)]
pub(super) struct Lookahead(OnceLock<Option<u64>>);

impl Lookahead {
    /// Returns the result of `run`, which runs and judges the case at this position, and whether its verdict counts.
    pub(super) fn run<T>(&self, search: &Search, position: u64, run: impl Fn() -> T) -> (T, bool) {
        let engine = &search.engine;
        let is_possible = engine.subject.has_own_spec()
            && engine.capabilities().repeats
            && !engine.settings.invocation.keeps_going
            && !search.slots.is_guided;
        let is_elsewhere = |failure: &Option<u64>| failure.is_some_and(|it| position != it);
        if is_possible && self.0.get().is_none_or(is_elsewhere) {
            let (result, is_judged) = try_within_steps(EASY_STEPS, &run);
            if is_judged || is_elsewhere(self.0.get_or_init(|| find_easy_failure(search))) {
                return (result, is_judged);
            }
        }
        (run(), true)
    }
}

fn find_easy_failure(search: &Search) -> Option<u64> {
    let (subject, mut slow_cases) = (&search.engine.subject, 0);
    for position in 0..search.slots.count().min(CASES_MAX) {
        let (_, case) = search.case_at(position);
        let ((trace, verdict), is_judged) =
            try_within_steps(EASY_STEPS, || subject.run_and_judge(&case.schedule));
        // A refutation holds even if no steps were left to explain it.
        if matches!(verdict, RunVerdict::Broken(found) if !subject.is_known(&found.failure)) {
            return Some(position);
        }
        slow_cases += u32::from(!is_judged);
        if slow_cases == SLOW_CASES_MAX || !is_judged && !subject.is_undivided(&trace) {
            break;
        }
    }
    None
}
