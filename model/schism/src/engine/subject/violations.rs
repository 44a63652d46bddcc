//! Finds all properties that one run breaks, and chooses the one that a report is about.

use super::{RunVerdict, Subject};
use schism_core::node::Node;
use schism_core::warning::{Warning, WarningKind, WarningLevel, Weight};
use schism_history::internal::failure_name::BACKUP_LACKS_WRITE;
use schism_history::verdict::{Failure, Verdict, Violation};
use schism_properties::judge::denied_warning::proven_violation;
use schism_properties::judge::replication::{ask_for_protocol, first_refusal};
use schism_properties::judge::{KeepsWrites, Property};
use schism_recording::observation::Observation;
use schism_recording::trace::{End, Recording, TEST_PROPERTY, Trace};
use schism_reference::Clause;
use schism_report::explain::symptoms::Symptoms;
use schism_search::identity::Identity;

/// Whether a failure says that acknowledged data is gone.
fn loses_data(failure: &Failure) -> bool {
    failure.names_loss()
        || [Clause::NoAcknowledgedWriteIsLost.name(), BACKUP_LACKS_WRITE]
            .contains(&failure.wide_clause())
}

/// The service that has failed. The nodes that other violations mention depend on the faults.
fn failed_service<'a, N: Node>(
    violation: &Violation,
    observation: &Observation<'a, N>,
) -> Option<&'a str> {
    let services = &observation.remarks?.programs.as_ref()?.services;
    let first = violation.nodes.first().filter(|_| violation.failure.is_of_process())?;
    services.get(first.index()).map(String::as_str)
}

/// The start of a group's name, up to its first word with a digit. The rest mostly numbers the shards of one
/// implementation, or is random.
fn kind_of_group(name: &str) -> &str {
    let Some(digit) = name.find(char::is_numeric) else { return name };
    let start = name[..digit].trim_end_matches(char::is_alphabetic);
    start.trim_end_matches(|letter: char| !letter.is_alphabetic())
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
    /// Adds the service or the replication group to the name of a violation.
    pub(super) fn with_scope(
        &self,
        mut violation: Violation,
        observation: &Observation<'_, N>,
    ) -> Violation {
        if let Some(service) = failed_service(&violation, observation) {
            violation.failure = violation.failure.with_service(service);
        } else if observation.remarks.is_some_and(|remarks| remarks.groups.have_facts())
            && let Some(clause) = Clause::of_failure(&violation.failure)
            && let Some(it) =
                first_refusal(observation, self.options.protocol, self.skipped_clauses())
            && let Some(group) = it.log.group.filter(|_| it.refusal.clause == clause)
        {
            violation.failure = violation.failure.with_group(kind_of_group(group.name));
        }
        violation
    }

    /// Takes the verdict from a run that shows one of the [`Subject::other_bugs`].
    pub(super) fn without_other_bugs(&self, verdict: RunVerdict, trace: &Trace<N>) -> RunVerdict {
        if let RunVerdict::Broken(found) = &verdict
            && self
                .failures
                .other_bugs
                .iter()
                .any(|other| other.covers(&Identity::of_run(found, trace)))
        {
            return RunVerdict::Unknown("it shows another failure with the same name".to_owned());
        }
        verdict
    }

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
        violations.extend(self.proven_warnings(observation));
        let detailed = violations.into_iter().flat_map(|it| with_details(it, observation));
        violations = detailed.map(|it| self.with_scope(it, observation)).collect();
        if has_programs(observation) {
            violations.sort_by_key(|found| {
                let saved = self.failures.saved_failure.as_ref();
                let is_saved = saved.is_some_and(|saved| found.failure.matches_saved(saved));
                let has_name = saved.is_some_and(|saved| found.failure.is_named_by(saved));
                (!has_name, !is_saved, !loses_data(&found.failure))
            });
        }
        violations.sort_by_key(|found| self.is_passed_over(&found.failure));
        violations
    }

    /// The failures for the warnings that show a bug. They come after those of all properties, which show its harm.
    pub(super) fn proven_warnings(
        &self,
        observation: &Observation<'_, N>,
    ) -> impl Iterator<Item = Violation> {
        let (levels, end) = (self.promises.warning_levels, observation.ended.time);
        let warnings = observation.remarks.into_iter().flat_map(|remarks| &remarks.warnings);
        let proofs = warnings
            .filter(move |it| levels.of(it.kind) == WarningLevel::Auto && levels.fails_at(it));
        proofs.map(move |it| proven_violation(it, &self.describe_acceptance(it), end))
    }

    /// Why a run has no verdict, if it breaks a rule of some protocols and declares none.
    pub(super) fn doubt_of_protocol(&self, observation: &Observation<'_, N>) -> Option<String> {
        let is_open = |it: &&Warning| {
            it.weight == Weight::Undeclared
                && self.promises.warning_levels.of(it.kind) == WarningLevel::Auto
        };
        let warning = observation.remarks?.warnings.iter().find(is_open)?;
        let allows = |protocol| !warning.kind.is_forbidden_by(protocol);
        Some(ask_for_protocol(observation, &format!("{warning}."), allows))
    }

    /// How the user can accept a warning.
    fn describe_acceptance(&self, warning: &Warning) -> String {
        let kind = warning.kind;
        let runner = self
            .runner_choice()
            .map_or_else(|| self.active_runner().watcher(), |it| it.simulated.watcher());
        if runner.is_some() {
            let narrower =
                if warning.is_of_child { ", or list the process in `expected-exits`" } else { "" };
            format!(
                "add `warnings = {{ {kind} = \"warn\" }}` at the top of the target file{narrower}"
            )
        } else if self.policy().is_external && !self.origin.is_test {
            "add the comment `# known-failure REASON` to its saved file".to_owned()
        } else {
            format!("add `.warning(WarningKind::{kind:?}, WarningLevel::Warn)` to the check")
        }
    }

    /// The kind of warning that a failure is about, if this check fails at its proof without having a property for it.
    pub(crate) fn proven_kind(&self, failure: &Failure) -> Option<WarningKind> {
        let is_allowed = |kind: WarningKind| {
            let protocol = self.options.protocol.filter(|_| kind.is_about_protocol());
            protocol.is_some_and(|protocol| !kind.is_forbidden_by(protocol))
        };
        let mut kinds = WarningKind::ALL.iter().copied().filter(|it| !is_allowed(*it));
        let kind = kinds.find(|kind| kind.property() == failure.property)?;
        (self.promises.warning_levels.of(kind) == WarningLevel::Auto).then_some(kind)
    }

    /// Whether a mark has the name of this failure.
    pub(crate) fn is_known(&self, failure: &Failure) -> bool {
        self.failures.known_failures.iter().any(|known| failure.is_named_by(known))
    }

    /// Whether a failure is marked as known, and no file asks for it. Any other one of a run is reported before it.
    pub(crate) fn is_passed_over(&self, failure: &Failure) -> bool {
        self.is_known(failure)
            && !self
                .failures
                .saved_failure
                .as_ref()
                .is_some_and(|saved| failure.matches_saved(saved))
    }

    /// Why a run with only known failures has no verdict, if another property cannot be decided.
    pub(crate) fn doubt_beside_known(&self, observation: &Observation<'_, N>) -> Option<String> {
        let mut properties = self.properties.iter().filter(|property| property.can_check_prefix());
        let unknown = properties.find_map(|property| match property.verdict(observation) {
            Verdict::Unknown(reason) => Some(format!("{}: {reason}", property.name())),
            _ => None,
        });
        let unknown = unknown.or_else(|| observation.remarks?.doubts.first().cloned());
        unknown.or_else(|| self.doubt_of_protocol(observation))
    }

    /// The violation to report for a run whose `first` broken property is known. For programs it is that of the saved
    /// failure, or else a loss of data. Other nodes report facts, and the first property that these break is the
    /// closest to the cause.
    pub(crate) fn main_violation(
        &self,
        observation: &Observation<'_, N>,
        first: Violation,
    ) -> Violation {
        let first = self.with_scope(with_details(first, observation).swap_remove(0), observation);
        let is_main = self.failures.saved_failure.is_none() && loses_data(&first.failure);
        if (is_main || !has_programs(observation)) && !self.is_passed_over(&first.failure) {
            return first;
        }
        self.violations(observation).into_iter().next().unwrap_or(first)
    }
}

fn has_programs<N: Node>(observation: &Observation<'_, N>) -> bool {
    observation.remarks.is_some_and(|remarks| remarks.programs.is_some())
}

#[cfg(test)]
mod tests {
    #[test]
    fn numbered_and_random_groups_have_one_name() {
        let kinds = ["_meta_", "orders-12", "S-R3F-xYz", "g1"].map(super::kind_of_group);
        assert_eq!(kinds, ["_meta_", "orders", "S", ""]);
    }
}
