//! The parts of a [`Subject`](super::Subject) that do not depend on the type of its nodes.

use super::coverage_model::CoverageModel;
use schism_core::availability::Availability;
use schism_core::warning::WarningLevels;
use schism_history::verdict::Failure;
use schism_recording::behaviour::Account;
use schism_recording::trace::{Digest, Recording};
use schism_search::generate::episodes::Limits;
use schism_search::identity::Identity;
use std::sync::{Arc, RwLock};
use std::time::Duration;

/// The kind of test that a check belongs to. It decides which saved failures the check owns.
#[derive(Clone, Default)]
pub struct Origin {
    /// Whether it runs as a test, whose package and binary belong to its identity.
    pub(crate) is_test: bool,
    /// Whether `prop_state_machine!` generates its cases.
    pub(crate) is_state_machine_test: bool,
    /// The type name of the nodes' specification. It tells apart the files of the checks in one test.
    pub(crate) spec_name: &'static str,
}

/// The promises of the system, beside its properties and its fault model.
#[derive(Clone, Default)]
pub struct Promises {
    /// Whether one of the properties may be about the answers that clients get.
    pub(crate) checks_answers: bool,
    /// The parts of the properties that are not checked, and the escapes that are allowed. Each pass names them.
    pub(crate) unchecked: Account,
    /// See [`Check::sticky_clients`](crate::check::Check::sticky_clients).
    pub(crate) has_sticky_clients: bool,
    /// Whether the nodes must be a function of their events; see `Check::nondeterministic`.
    pub deterministic: bool,
    /// See [`Check::availability`](crate::check::Check::availability).
    pub(crate) availability: Option<Availability>,
    /// Each denied kind also has a property.
    pub(crate) warning_levels: WarningLevels,
    /// See [`Check::longest_timeout`](crate::check::Check::longest_timeout).
    pub(crate) longest_timeout: Option<Duration>,
}

/// The optional data that runs record.
#[derive(Clone, Default)]
pub struct Recorded {
    /// Optional data that a property has asked for so far. Shared by all threads of a check.
    pub(super) requested: Arc<RwLock<Recording>>,
    /// Whether latencies and other figures are measured.
    pub records_measures: bool,
    /// The model whose transitions are counted.
    pub coverage: Option<Arc<dyn CoverageModel>>,
}

/// The failures that a run with several passes over, or prefers.
#[derive(Clone, Default)]
pub struct FailureFilter {
    /// Failures that do not end a search. They hide no other property of their run.
    pub known_failures: Vec<Failure>,
    /// The failures that a search has reported. Further runs with them are only counted.
    pub(crate) reported_failures: Vec<Failure>,
    /// The marked or reported failures with the name of the one that is shrunk. Shrinking must not arrive at them.
    pub(crate) other_bugs: Vec<Identity>,
    /// The failure of the file that is replayed or shrunk. It is the reported one if a run of programs has several.
    pub(crate) saved_failure: Option<Failure>,
}

/// The values that an adapter has set in place of the user.
#[derive(Clone)]
pub struct AdapterDefaults {
    /// The numbers of operations and faults that an adapter has set, as long as the user has chosen no others.
    pub(crate) usual_sizes: Limits,
    /// The time to settle that an adapter has set; `None` if it has passed on the user's.
    pub(crate) default_settle: Option<Duration>,
}

/// The results of a run without steps.
#[derive(Clone, Default)]
pub struct Baseline {
    /// The time until a new cluster accepts a write, if that is long after the first try.
    pub(crate) startup: Duration,
    /// The time until all replicas show a write, without faults.
    pub(crate) replication_delay: Duration,
    /// The digest of a run without steps, once [`Subject::prepare`](super::Subject::prepare) has made it.
    pub(crate) quiet_digest: Digest,
    /// Whether programs have broken a property in that run.
    pub(crate) fails_quietly: bool,
}
