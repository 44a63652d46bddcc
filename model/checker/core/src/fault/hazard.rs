//! The circumstances that a careful operator avoids, and the steps that bring them about. A fault model excludes each of
//! them unless it has its word.

use super::{Fault, Nemesis, Target};
use std::fmt;

/// A circumstance in which the other faults and actions of a fault model may also happen.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[non_exhaustive]
pub enum Hazard {
    /// An action names a contact that is down, removes a node that is down, or overlaps with itself.
    CarelessActions,
    /// A node that has left its cluster starts again with its old data.
    FormerMembers,
    /// Faults begin before the cluster has formed.
    StartupFaults,
}

impl Hazard {
    /// Its word in a fault model.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Hazard::CarelessActions => "careless-actions",
            Hazard::FormerMembers => "former-members",
            Hazard::StartupFaults => "startup-faults",
        }
    }

    pub(crate) fn parse(word: &str) -> Option<Hazard> {
        let all = [Hazard::CarelessActions, Hazard::FormerMembers, Hazard::StartupFaults];
        all.into_iter().find(|hazard| hazard.word() == word)
    }
}

impl Nemesis {
    /// Adds a hazard to the fault model of a target file.
    #[must_use]
    pub fn with_hazard(mut self, hazard: Hazard) -> Nemesis {
        self.hazards.insert(hazard);
        self
    }

    /// Whether the fault model names this hazard.
    #[must_use]
    pub fn has_hazard(&self, hazard: Hazard) -> bool {
        self.hazards.contains(&hazard)
    }
}

/// A step of the operator of a target file that runs none of its actions.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum OperatorStep {
    /// The next action gets this node as its `{contact}`.
    Contact(Target),
    /// This node has left its cluster, and starts with its old data without joining again.
    Revive(Target),
    /// The run begins when the programs start, and not when their cluster has formed.
    Form,
    /// The setup waits until the cluster answers a read, and writes nothing. A step then makes the first write.
    SkipSetupWrite,
}

impl OperatorStep {
    /// The hazard without which the step has no effect.
    pub const fn hazard(&self) -> Option<Hazard> {
        match self {
            OperatorStep::Contact(_) | OperatorStep::SkipSetupWrite => None,
            OperatorStep::Revive(_) => Some(Hazard::FormerMembers),
            OperatorStep::Form => Some(Hazard::StartupFaults),
        }
    }
}

impl fmt::Display for OperatorStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            OperatorStep::Contact(node) => write!(f, "contact {node}"),
            OperatorStep::Revive(node) => write!(f, "revive {node}"),
            OperatorStep::Form => f.write_str("form"),
            OperatorStep::SkipSetupWrite => f.write_str("skip-setup-write"),
        }
    }
}

impl Fault {
    /// Whether clients, tests or an operator would wait with this step until the cluster has formed.
    pub fn needs_formed_cluster(&self) -> bool {
        match self {
            Fault::Operator(step) => *step != OperatorStep::Form,
            Fault::Run { .. }
            | Fault::Available { .. }
            | Fault::Backup { .. }
            | Fault::PadValues { .. }
            | Fault::Undo { .. } => true,
            _ => self.action_name().is_some() || self.as_version_change().is_some(),
        }
    }
}
