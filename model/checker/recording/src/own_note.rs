//! The lines that Schism itself adds to the log of a node. Their target tells them apart from the output of programs.

use crate::trace::EventKind;

/// The kinds of such lines.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OwnNote {
    /// A warning of the simulated kernel about itself, such as a call that it does not simulate.
    Kernel,
    /// A program wakes up late, with several inputs.
    WakeUp,
    /// A step delays a thread.
    Stall,
}

impl OwnNote {
    /// The target of the line, in the sense of `tracing`.
    #[must_use]
    pub const fn target(self) -> &'static str {
        match self {
            OwnNote::Kernel => "schism::kernel",
            OwnNote::WakeUp => "schism::wake_up",
            OwnNote::Stall => "schism::stall",
        }
    }

    /// `None` for any other event, and for a line of the node itself.
    #[must_use]
    pub fn of(event: &EventKind) -> Option<OwnNote> {
        let EventKind::Log { target, .. } = event else { return None };
        [OwnNote::Kernel, OwnNote::WakeUp, OwnNote::Stall]
            .into_iter()
            .find(|it| it.target() == target)
    }
}
