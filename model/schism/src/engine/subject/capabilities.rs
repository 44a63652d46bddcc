//! Describes what a [`Runner`](super::runner::Runner) can do. The engine derives its
//! [`Policy`](super::policy::Policy) from this description.

use schism_core::fault::{DamageKind, Fault, FaultKind, FilePattern, Nemesis};
use schism_history::error::Error;
use schism_search::generate::CaseStyle;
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
    pub(crate) controls_events: bool,
    /// In the order of [`FaultKind::ALL`].
    faults: [FaultSupport; FaultKind::ALL.len()],
    /// Whether a fault of a possible kind can have this form.
    pub(crate) can_apply: fn(&Fault) -> bool,
    pub(crate) case_style: CaseStyle,
    /// Whether the nodes have real files.
    pub(crate) has_files: bool,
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
pub(crate) const SIMULATED_RUN: Duration = Duration::from_millis(1);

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

    /// The kind of time in which figures were measured, for reports.
    pub(crate) const fn time_word(&self) -> &'static str {
        if self.is_real_time { "real" } else { "virtual" }
    }
}

#[doc(hidden)]
impl Capabilities {
    /// Declares the kind of cases to generate. It does not follow from the cost of a run, because a seed must
    /// give the same case on every machine.
    #[must_use]
    pub const fn with_case_style(self, case_style: CaseStyle) -> Capabilities {
        Capabilities { case_style, ..self }
    }

    /// Declares that the nodes have real files, whose pages can reach the disk in any order.
    #[must_use]
    pub const fn with_files(self) -> Capabilities {
        Capabilities { has_files: true, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_fault_has_its_own_declaration() {
        let declared =
            Capabilities::simulated().with_faults(|kind| FaultSupport::Partial(kind.word()));
        for kind in FaultKind::ALL {
            assert_eq!(declared.fault(kind), FaultSupport::Partial(kind.word()));
        }
    }
}
