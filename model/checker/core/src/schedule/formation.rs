//! Decides whether the steps of a schedule happen while its cluster forms. Such a schedule has only faults, because a
//! system promises nothing to clients that come before the end of its setup.

use super::{Action, Schedule, Step};
use crate::fault::{Fault, Hazard, OperatorStep};

fn fits_formation<Op>(step: &Step<Op>) -> bool {
    matches!(&step.action, Action::Fault(fault) if !fault.needs_formed_cluster())
}

impl<Op> Schedule<Op> {
    fn asks_for_formation(&self) -> bool {
        let is_form =
            |it: &Step<Op>| matches!(it.action, Action::Fault(Fault::Operator(OperatorStep::Form)));
        self.claim.has_hazard(Hazard::StartupFaults) && self.steps.iter().any(is_form)
    }
}

#[doc(hidden)]
impl<Op> Schedule<Op> {
    /// Whether it has a step `form` that takes effect.
    #[must_use]
    pub fn begins_unformed(&self) -> bool {
        self.asks_for_formation() && self.steps.iter().all(fits_formation)
    }

    /// Whether it has the step `skip-setup-write`.
    #[must_use]
    pub fn skips_setup_write(&self) -> bool {
        self.steps.iter().any(|step| {
            matches!(step.action, Action::Fault(Fault::Operator(OperatorStep::SkipSetupWrite)))
        })
    }

    /// A copy without the steps that keep `form` from taking effect; `None` if it has no such step.
    pub fn fit_to_formation(&self) -> Option<Schedule<Op>>
    where
        Op: Clone,
    {
        let keep = || self.steps.iter().map(fits_formation).collect::<Vec<bool>>();
        self.asks_for_formation().then(|| self.filter_steps(&keep()))
    }
}
