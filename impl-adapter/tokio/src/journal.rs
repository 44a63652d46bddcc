//! The progress of a crash test. The simulator keeps it outside of the node's disk, so that each incarnation knows
//! which states the store may have.

use schism::verdict::Violation;
use schism_history::internal::durability::{Loss, PROPERTY};
use schism_history::internal::failure_name::message_pattern;
use serde::{Deserialize, Serialize};

/// The transitions of a case that the store may still have.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Journal {
    /// The text of each, including those that have only begun.
    pub transitions: Vec<String>,
    /// The number of these that must survive.
    pub durable: usize,
    /// Whether the store has matched different states after a restart, so that the test may have chosen a wrong one.
    pub is_ambiguous: bool,
    /// Whether `teardown` has begun.
    pub has_ended: bool,
}

/// A change of the [`Journal`].
#[derive(Serialize, Deserialize)]
pub(crate) enum Progress {
    Began(String),
    Flushed,
    Recovered { kept: usize, is_ambiguous: bool },
    Ended,
}

impl Journal {
    pub(crate) fn apply(&mut self, progress: Progress) {
        match progress {
            Progress::Began(transition) => self.transitions.push(transition),
            Progress::Ended => self.has_ended = true,
            Progress::Flushed => self.durable = self.transitions.len(),
            Progress::Recovered { kept, is_ambiguous } => {
                self.transitions.truncate(kept);
                self.is_ambiguous |= is_ambiguous;
            }
        }
    }
}

/// The reason why a store is wrong after a restart.
#[derive(Serialize, Deserialize)]
pub(crate) enum BadRecovery {
    CannotOpen,
    LostFlushedWrite,
    NoPrefix,
}

impl BadRecovery {
    /// The time is left to the simulator.
    pub(crate) fn violation(&self, explanation: String) -> Violation {
        let at = schism::Time::ZERO;
        match self {
            BadRecovery::LostFlushedWrite => Loss::Flushed.violation(at, explanation),
            BadRecovery::NoPrefix => Loss::NoPrefix.violation(at, explanation),
            BadRecovery::CannotOpen => {
                let headline = "the store cannot be opened".to_owned();
                // Different errors are different bugs.
                let clause = format!("{headline}: {}", message_pattern(&explanation));
                let explanation = format!("`open` returned: {explanation}");
                let violation = Violation::new(PROPERTY, &clause, at, explanation);
                Violation {
                    headline,
                    rule: "a store opens after any crash".to_owned(),
                    ..violation
                }
            }
        }
    }
}
