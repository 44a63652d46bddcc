//! The parts of schedules for systems with roles, tests of their own, and a second version.

use super::{Fault, Nemesis, Target};
use schism_history::id::NodeId;

/// The name of the disturbance that stops a node of a target file, and starts it with the keys of `[upgraded]`.
pub const UPGRADES: &str = "upgrades";
/// The name of the disturbance that reverses [`UPGRADES`].
pub const DOWNGRADES: &str = "downgrades";

/// The step `run to-the-end` names no command. It gives each command its whole time, also after the last fault.
pub const TO_THE_END: &str = "to-the-end";

/// A node of a target file with roles.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct NamedNode {
    /// That of its role, with a number if the role has several nodes: `api-2`.
    pub name: String,
    /// The name of its role.
    pub role: String,
    /// Whether clients may send it requests.
    pub serves_clients: bool,
    /// Whether it has a second version.
    pub has_upgrade: bool,
    /// The replication group of its role, if that has a name.
    pub group: Option<&'static str>,
}

/// The kind of a test command. All prefixes but the last are those of Antithesis's test templates.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TestKind {
    /// Runs before the steps.
    First,
    /// Runs beside other parallel drivers.
    Parallel,
    /// Runs beside no other driver.
    Serial,
    /// Is the only driver of its run.
    Singleton,
    /// Runs beside any driver.
    Anytime,
    /// Runs after all faults have ended.
    Eventually,
    /// Likewise, but only if all other commands have ended by themselves.
    Finally,
    /// Runs only as the probe of a step `available`, and may fail until the system serves.
    Available,
}

impl TestKind {
    /// Each kind with the start of its commands' names.
    pub const PREFIXES: [(TestKind, &str); 8] = [
        (TestKind::First, "first_"),
        (TestKind::Parallel, "parallel_driver_"),
        (TestKind::Serial, "serial_driver_"),
        (TestKind::Singleton, "singleton_driver_"),
        (TestKind::Anytime, "anytime_"),
        (TestKind::Eventually, "eventually_"),
        (TestKind::Finally, "finally_"),
        (TestKind::Available, "available_"),
    ];

    /// The kind of the command with this name.
    #[must_use]
    pub fn of(name: &str) -> Option<TestKind> {
        let mut prefixes = TestKind::PREFIXES.into_iter();
        prefixes.find(|(_, prefix)| name.starts_with(prefix)).map(|(kind, _)| kind)
    }

    /// Whether its commands are drivers.
    #[must_use]
    pub const fn is_driver(self) -> bool {
        matches!(self, TestKind::Parallel | TestKind::Serial | TestKind::Singleton)
    }

    /// Whether its commands end a run.
    #[must_use]
    pub const fn is_final(self) -> bool {
        matches!(self, TestKind::Eventually | TestKind::Finally)
    }
}

/// Whether a disturbance is [`UPGRADES`] or [`DOWNGRADES`].
#[must_use]
pub fn is_version_change(name: &str) -> bool {
    name == UPGRADES || name == DOWNGRADES
}

impl Fault {
    /// The step `upgrade`, or else `downgrade`.
    pub fn version_change(node: Target, is_upgrade: bool) -> Fault {
        let name = if is_upgrade { UPGRADES } else { DOWNGRADES }.to_owned();
        Fault::Disturb { node, name, argument: 1, lasts: None }
    }

    /// `true` for the step `upgrade`, and `false` for `downgrade`.
    pub fn as_version_change(&self) -> Option<bool> {
        match self {
            Fault::Disturb { name, argument: 1, lasts: None, .. } if is_version_change(name) => {
                Some(name == UPGRADES)
            }
            _ => None,
        }
    }
}

impl Nemesis {
    /// The same target with the name of its node, for people.
    pub(crate) fn with_name(&self, target: &Target) -> Target {
        match target {
            Target::Node(node) => self.name_of(*node).map(|name| Target::Role(name.to_owned())),
            Target::Role(_) => None,
        }
        .unwrap_or_else(|| target.clone())
    }
}

#[doc(hidden)]
impl Nemesis {
    /// The nodes of a target file that have this role or name.
    pub fn nodes_called(&self, name: &str) -> Vec<NodeId> {
        let nodes = (1..).map(NodeId).zip(&self.named_nodes);
        nodes.filter(|(_, node)| node.role == name || node.name == name).map(|(id, _)| id).collect()
    }

    /// The name that a target file gives a node.
    pub fn name_of(&self, node: NodeId) -> Option<&str> {
        self.named_nodes.get((node.0 as usize).checked_sub(1)?).map(|node| &*node.name)
    }
}
