//! Finds all properties that one run breaks, and chooses the one that a report is about.

use super::Subject;
use schism_core::node::Node;
use schism_history::verdict::{Failure, Verdict, Violation};
use schism_properties::judge::{KeepsWrites, Property};
use schism_recording::observation::Observation;
use schism_recording::trace::{End, Recording, TEST_PROPERTY};
use schism_report::explain::symptoms::Symptoms;

/// Whether a failure says that acknowledged data is gone.
fn loses_data(failure: &Failure) -> bool {
    let clause = failure.clause.as_str();
    clause.starts_with("lost ")
        || ["no acknowledged write is lost", "a backup lacks a write"].contains(&clause)
}

/// Gives a violation the detail that tells it from similar ones. That of a test suite becomes one for each failed test.
fn with_details<N: Node>(violation: Violation, observation: &Observation<'_, N>) -> Vec<Violation> {
    let named = |detail: &str| Violation {
        failure: violation.failure.clone().with_detail(detail),
        ..violation.clone()
    };
    if violation.failure.detail().is_none()
        && let Some(symptoms) = Symptoms::of(&violation, observation)
    {
        return vec![named(&symptoms.detail())];
    }
    let tests = observation.remarks.map_or(&[][..], |remarks| &remarks.own_checks.failed_tests);
    if violation.failure.property != TEST_PROPERTY || tests.is_empty() {
        return vec![violation];
    }
    let of_test = |test: &String| Violation {
        headline: format!("{} in {test}", violation.headline),
        ..named(test)
    };
    tests.iter().map(of_test).collect()
}

impl<N: Node> Subject<N> {
    /// All violations of a run that has ended, at most one for each property or test. The first is the one that
    /// [`Subject::judge`] returns. Properties that need data which the run has not recorded are left out.
    pub(crate) fn violations(&self, observation: &Observation<'_, N>) -> Vec<Violation> {
        if matches!(observation.end, End::Unreliable { .. }) {
            return Vec::new();
        }
        let seen = observation.remarks.and_then(|remarks| remarks.violation.clone());
        let is_whole = match observation.end {
            End::LimitReached { .. } => self.events_max.is_some(),
            // The runner has ended the run at the failure that it saw.
            End::Open => seen.is_none(),
            _ => true,
        };
        // No later event repairs a final read that lacks a write.
        let keeps_writes = KeepsWrites::default();
        let can_judge = |property: &dyn Property<N>| {
            is_whole
                || property.can_check_prefix()
                || property.name() == Property::<N>::name(&keeps_writes)
        };
        let mut violations = Vec::from_iter(seen);
        let mut missing = observation.missing.take();
        for property in self.properties.iter().filter(|property| can_judge(&***property)) {
            let verdict = property.verdict(observation);
            let needed = observation.missing.take();
            missing = missing.union(needed);
            if let Verdict::Fail(violation) = verdict
                && needed == Recording::default()
                && violations.iter().all(|known| known.failure != violation.failure)
            {
                violations.push(violation);
            }
        }
        observation.missing.set(missing);
        violations = violations.into_iter().flat_map(|it| with_details(it, observation)).collect();
        if has_programs(observation) {
            violations.sort_by_key(|found| {
                let saved = self.saved_failure.as_ref();
                let is_saved = saved.is_some_and(|saved| found.failure.matches_saved(saved));
                (!is_saved, !loses_data(&found.failure))
            });
        }
        violations.sort_by_key(|found| self.is_passed_over(&found.failure));
        violations
    }

    /// Whether a failure is marked as known, and no file asks for it. Any other one of a run is reported before it.
    pub(crate) fn is_passed_over(&self, failure: &Failure) -> bool {
        self.known_failures.contains(failure)
            && !self.saved_failure.as_ref().is_some_and(|saved| failure.matches_saved(saved))
    }

    /// Why a run with only known failures has no verdict, if another property cannot be decided.
    pub(crate) fn doubt_beside_known(&self, observation: &Observation<'_, N>) -> Option<String> {
        let mut properties = self.properties.iter().filter(|property| property.can_check_prefix());
        let unknown = properties.find_map(|property| match property.verdict(observation) {
            Verdict::Unknown(reason) => Some(format!("{}: {reason}", property.name())),
            _ => None,
        });
        unknown.or_else(|| observation.remarks?.doubts.first().cloned())
    }

    /// The violation to report for a run whose `first` broken property is known. For programs it is that of the saved
    /// failure, or else a loss of data. Other nodes report facts, and the first property that these break is the
    /// closest to the cause.
    pub(crate) fn main_violation(
        &self,
        observation: &Observation<'_, N>,
        first: Violation,
    ) -> Violation {
        let first = with_details(first, observation).swap_remove(0);
        let is_main = self.saved_failure.is_none() && loses_data(&first.failure);
        if (is_main || !has_programs(observation)) && !self.is_passed_over(&first.failure) {
            return first;
        }
        self.violations(observation).into_iter().next().unwrap_or(first)
    }
}

fn has_programs<N: Node>(observation: &Observation<'_, N>) -> bool {
    observation.remarks.is_some_and(|remarks| remarks.programs.is_some())
}
