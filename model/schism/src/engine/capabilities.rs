//! Describes what a [`Runner`](super::runner::Runner) can do. The engine derives its budgets from
//! this description, so a new kind of target needs no change in the engine.

use super::settings::DEFAULT_CASES;
use crate::error::Error;
use crate::fault::{DamageKind, Fault, FaultKind, FilePattern, Nemesis};
use crate::generate::CaseStyle;
use std::time::Duration;

/// The faults that a runner can inject, whether its runs repeat, and what one of them costs.
///
/// ```
/// use schism::check::{Capabilities, FaultSupport};
/// use schism::{Nemesis, fault::FaultKind};
/// use std::time::Duration;
///
/// let remote = Capabilities::real_time(Duration::from_secs(2)).with_faults(|kind| match kind {
///     FaultKind::Crashes => FaultSupport::Full,
///     _ => FaultSupport::Impossible("we can only restart the servers"),
/// });
/// assert!(remote.validate(&Nemesis::new().crashes()).is_ok());
/// assert!(remote.validate(&Nemesis::new().partitions()).is_err());
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Capabilities {
    /// Whether the same schedule always gives the same run.
    pub repeats: bool,
    /// Whether the times of a schedule pass on the wall clock.
    pub is_real_time: bool,
    /// About how long one run takes. If runs repeat, it must be a constant and not a measurement:
    /// otherwise the result of a search would depend on the machine.
    pub run_cost: Duration,
    /// Whether the runs are those of the built-in simulator, which can stop at any event.
    pub(super) controls_events: bool,
    /// In the order of [`FaultKind::ALL`].
    faults: [FaultSupport; FaultKind::ALL.len()],
    /// Whether a fault of a possible kind can have this form.
    pub(super) can_apply: fn(&Fault) -> bool,
    pub(super) case_style: CaseStyle,
    /// Whether the nodes have real files.
    pub(super) has_files: bool,
    /// Whether the nodes are services on the simulated kernel.
    pub(crate) has_kernel: bool,
    /// Whether each run starts programs.
    #[doc(hidden)]
    pub starts_programs: bool,
    /// Whether asking the nodes for their gauges changes a run, so that only expectations do that.
    #[doc(hidden)]
    pub scrapes_gauges: bool,
}

/// Whether a runner can inject a kind of fault.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum FaultSupport {
    /// In all its forms.
    Full,
    /// Only in the forms, or under the condition, that the text names.
    Partial(&'static str),
    /// Not at all, for this reason.
    Impossible(&'static str),
}

/// The cost of a simulated run. The engine's numbers of runs are chosen for this cost.
const SIMULATED_RUN: Duration = Duration::from_millis(1);
const COSTLY_RUN: Duration = Duration::from_millis(500);
/// The time for the cases of a search, if the user names no number.
const SEARCH_TIME: Duration = Duration::from_secs(100);
const CASES_MIN: u64 = 10;
/// The time for the runs that measure how often a schedule fails.
const RATE_TIME: Duration = Duration::from_secs(20);
const RATE_RUNS_MIN: u64 = 2;
const RATE_RUNS_MAX: u64 = 10;
/// How long shrinking may take if runs are slow or differ from each other.
const SHRINK_TIME_MAX: Duration = Duration::from_secs(60);
/// The same for target files in virtual time. A run of a large server takes seconds.
const PROGRAMS_SHRINK_TIME_MAX: Duration = Duration::from_secs(180);

impl Capabilities {
    /// Runs in virtual time that repeat and are cheap, with all faults.
    #[must_use]
    pub const fn simulated() -> Capabilities {
        Capabilities {
            repeats: true,
            is_real_time: false,
            run_cost: SIMULATED_RUN,
            controls_events: false,
            faults: [FaultSupport::Full; FaultKind::ALL.len()],
            can_apply: |_| true,
            case_style: CaseStyle::Varied,
            has_files: false,
            has_kernel: false,
            starts_programs: false,
            scrapes_gauges: false,
        }
    }

    /// Runs in real time that do not repeat, with all faults.
    #[must_use]
    pub const fn real_time(run_cost: Duration) -> Capabilities {
        Capabilities { repeats: false, is_real_time: true, run_cost, ..Capabilities::simulated() }
    }

    /// Declares for each kind of fault whether it is possible.
    #[must_use]
    pub fn with_faults(self, support: impl Fn(FaultKind) -> FaultSupport) -> Capabilities {
        Capabilities { faults: FaultKind::ALL.map(support), ..self }
    }

    /// Declares the forms of the kinds that are [`FaultSupport::Partial`]. Generated cases have no others.
    #[must_use]
    pub fn with_fault_forms(self, can_apply: fn(&Fault) -> bool) -> Capabilities {
        Capabilities { can_apply, ..self }
    }

    /// Declares the kind of cases to generate. It does not follow from the cost of a run, because a seed must
    /// give the same case on every machine.
    #[doc(hidden)]
    #[must_use]
    pub const fn with_case_style(self, case_style: CaseStyle) -> Capabilities {
        Capabilities { case_style, ..self }
    }

    /// Declares that the nodes have real files, whose pages can reach the disk in any order.
    #[doc(hidden)]
    #[must_use]
    pub const fn with_files(self) -> Capabilities {
        Capabilities { has_files: true, ..self }
    }

    /// Whether this kind of fault is possible.
    #[must_use]
    pub const fn fault(&self, kind: FaultKind) -> FaultSupport {
        self.faults[kind as usize]
    }

    /// Whether a run can be stopped after any event, and continued in another way. Handovers,
    /// sabotage, the deciding moment and the Explorer need that.
    #[must_use]
    pub const fn controls_events(&self) -> bool {
        self.controls_events
    }

    /// Checks that all faults of a claim are possible.
    ///
    /// # Errors
    /// A fault is impossible. The error names it and the reason.
    pub fn validate(&self, claim: &Nemesis) -> Result<(), Error> {
        for kind in claim.kinds() {
            if let FaultSupport::Impossible(reason) = self.fault(kind) {
                let word = kind.word();
                return Err(Error::new(format!("the fault `{word}` is impossible here: {reason}")));
            }
        }
        let names_files = claim.damages.iter().any(|(kind, files)| {
            files.is_some() && matches!(kind, DamageKind::Tears | DamageKind::Misdirects)
        });
        if names_files && self.has_files && self.controls_events {
            return Err(Error::new(FilePattern::NOTE_IMPOSSIBLE));
        }
        Ok(())
    }

    /// Number of runs that fit into `time`.
    fn runs_in(&self, time: Duration) -> u64 {
        (time.as_micros() / self.run_cost.max(SIMULATED_RUN).as_micros()) as u64
    }

    /// Number of runs that cost as much as this number of simulated runs.
    pub(crate) fn affordable(&self, simulated_runs: u64) -> u64 {
        self.runs_in(SIMULATED_RUN.saturating_mul(simulated_runs.try_into().unwrap_or(u32::MAX)))
    }

    /// Whether runs repeat, but take about as long as those in real time.
    pub(crate) fn has_costly_runs(&self) -> bool {
        self.repeats && self.run_cost >= COSTLY_RUN
    }

    /// Whether programs run on the simulated kernel. Their runs can share a set-up.
    pub(super) const fn simulates_programs(&self) -> bool {
        self.starts_programs && !self.is_real_time
    }

    /// Whether runs are those of target files in virtual time.
    pub(super) fn has_costly_programs(&self) -> bool {
        self.simulates_programs() && self.has_costly_runs()
    }

    /// Number of cases of a search, if the user names none.
    pub(crate) fn default_cases(&self) -> u64 {
        self.runs_in(SEARCH_TIME).clamp(CASES_MIN, DEFAULT_CASES)
    }

    /// Number of runs that measure how often a failing schedule fails.
    pub(crate) fn rate_runs(&self) -> u32 {
        self.runs_in(RATE_TIME).clamp(RATE_RUNS_MIN, RATE_RUNS_MAX) as u32
    }

    /// How long shrinking may take, if the user names no time. Cheap runs that repeat have only limits
    /// in runs, so that their result is the same on every machine.
    pub(crate) fn shrink_time_max(&self) -> Option<Duration> {
        let most =
            if self.has_costly_programs() { PROGRAMS_SHRINK_TIME_MAX } else { SHRINK_TIME_MAX };
        (!self.repeats || self.run_cost > SIMULATED_RUN).then_some(most)
    }

    /// The kind of time in which figures were measured, for reports.
    pub(crate) const fn time_word(&self) -> &'static str {
        if self.is_real_time { "real" } else { "virtual" }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn budgets_follow_from_the_cost_of_a_run() {
        let budgets = |of: Capabilities| {
            let shrink_seconds = of.shrink_time_max().map(|time| time.as_secs());
            (of.default_cases(), of.affordable(700), of.rate_runs(), shrink_seconds)
        };
        let real_time = |millis| Capabilities::real_time(Duration::from_millis(millis));
        assert_eq!(budgets(Capabilities::simulated()), (5_000, 700, 10, None));
        assert_eq!(budgets(real_time(0)), (5_000, 700, 10, Some(60)));
        assert_eq!(budgets(real_time(100)), (1_000, 7, 10, Some(60)));
        assert_eq!(budgets(real_time(4_000)), (25, 0, 5, Some(60)));
        assert_eq!(budgets(real_time(60_000)), (10, 0, 2, Some(60)));
    }

    #[test]
    fn each_kind_of_fault_has_its_own_declaration() {
        let declared =
            Capabilities::simulated().with_faults(|kind| FaultSupport::Partial(kind.word()));
        for kind in FaultKind::ALL {
            assert_eq!(declared.fault(kind), FaultSupport::Partial(kind.word()));
        }
    }
}
