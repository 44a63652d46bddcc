//! Sets the levels of warnings, and reads the warnings of a result.

use super::{Check, CheckReport, RunVerdict};
use crate::engine::evidence::warnings::{count_warnings, unchecked_warnings};
use crate::engine::subject::Judge;
use schism_core::node::{Node, Op};
use schism_core::schedule::Schedule;
use schism_core::warning::{WarningKind, WarningLevel};
use schism_properties::judge::denied_warning::DeniedWarning;
use schism_recording::behaviour::Account;
use schism_recording::trace::Recording;
use schism_recording::warning_tally::WarningSummary;
use std::sync::Arc;

impl<N: Node> Check<N> {
    /// Sets the level of a kind of [warning](crate::warning). The last call for a kind counts.
    ///
    /// A denied kind is a property with a name such as `no deadlock`. If no run could show that kind, the pass says so.
    pub fn warning(mut self, kind: WarningKind, level: WarningLevel) -> Check<N> {
        if self.subject.promises.warning_levels.of(kind) == WarningLevel::Deny {
            let name = kind.property();
            self.subject
                .properties
                .retain(|it| !matches!(it, Judge::Added(it) if it.name() == name));
        }
        self.subject.promises.warning_levels.set(kind, level);
        // No single run can show weak checks.
        if level == WarningLevel::Deny && kind != WarningKind::WeakChecks {
            self.subject.add(Arc::new(DeniedWarning::new(kind)));
        }
        self
    }

    /// Runs a schedule, and counts its warnings.
    pub(super) fn warnings_of(&self, schedule: &Schedule<Op<N>>) -> Account {
        let remarks = self.subject.run(schedule, Recording::default()).remarks;
        let mut account = Account::default();
        // The caller gets no failure, so the warnings that show a bug are listed too.
        let mut levels = self.subject.promises.warning_levels;
        for kind in WarningKind::ALL.iter().copied() {
            if levels.of(kind) == WarningLevel::Auto {
                levels.set(kind, WarningLevel::Warn);
            }
        }
        count_warnings(levels, &remarks, &String::new, &mut account);
        account
    }

    /// A bare verdict cannot say that it leaves a denied warning out, so it is unknown then.
    pub(super) fn require_denied_warnings(
        &self,
        schedule: &Schedule<Op<N>>,
        verdict: RunVerdict,
    ) -> RunVerdict {
        let levels = self.subject.promises.warning_levels;
        if verdict != RunVerdict::Held || levels.denied().next().is_none() {
            return verdict;
        }
        match &unchecked_warnings(levels, &self.warnings_of(schedule))[..] {
            [] => verdict,
            phrases => RunVerdict::Unknown(format!("the run left out {}", phrases.join("; "))),
        }
    }
}

impl CheckReport {
    /// The warnings of its runs that are neither allowed nor failures, by kind and cause.
    pub fn warnings(&self) -> impl Iterator<Item = &WarningSummary> {
        self.tally.account().raised.summaries.values()
    }
}
