//! Properties that every run must satisfy. A [`Property`] is a pure function of what was observed,
//! so the same code checks simulated nodes, real ones and the states of an exhaustive search.

use schism_core::node::Node;
pub use schism_history::internal::text::join_nodes;
use schism_history::verdict::Verdict;
use schism_recording::observation::Observation;

pub mod availability;
pub mod backup;
pub mod consistency;
pub mod convergence;
pub mod denied_warning;
pub mod durability;
mod eventual;
pub mod expectations;
pub(crate) mod final_reads;
pub mod membership;
pub mod metric_limit;
mod missed_claim;
pub mod refines;
pub mod replication;
pub mod sticky_sessions;
pub mod termination;
#[cfg(test)]
pub mod test_support;
pub mod view_properties;
pub mod workload;

pub use availability::Available;
pub use backup::RestoresBackups;
pub use consistency::{Consistent, KeepsWrites, Linearizable};
pub use convergence::Converges;
pub use eventual::EventuallyConsistent;
pub use expectations::ExpectationsMet;
pub use membership::Membership;
pub use metric_limit::MetricWithinLimit;
pub use refines::Refines;
pub use termination::{NoPanic, Terminates};
pub use view_properties::{Agree, Always, Reach};
pub use workload::{Isolated, KeepsInvariants};

/// A property that every run must satisfy.
pub trait Property<N: Node>: Send + Sync {
    /// Name of the property, one or a few words: `linearizable`.
    fn name(&self) -> &str;

    /// Checks whether the property holds in a run.
    fn judge(&self, observation: &Observation<'_, N>) -> Verdict;

    /// Whether the property can be checked before the run has ended: once it fails, no later event
    /// can make it hold again. The explorer checks such properties in each state, and all others
    /// only at the end.
    fn can_check_prefix(&self) -> bool {
        false
    }

    /// Whether only the final reads must show all acknowledged writes. The quiesce phase then calls
    /// [`judge`](Property::judge) on the history so far, and repeats the final reads while they make the property fail.
    fn allows_stale_reads(&self) -> bool {
        false
    }

    /// Whether [`Observation::facts`] must have all facts, also the [details](schism_reference::fact::Fact::is_detail)
    /// such as [`Fact::Custom`](schism_reference::fact::Fact::Custom). Runs are faster without them.
    fn needs_detailed_facts(&self) -> bool {
        true
    }

    /// Whether the property rejects a copy of this run with wrong answers or facts; `None` if it cannot try that.
    #[doc(hidden)]
    fn detects_corruption(&self, _observation: &Observation<'_, N>) -> Option<bool> {
        None
    }

    /// Whether a wrong response to a client can break the property.
    #[doc(hidden)]
    fn judges_responses(&self) -> bool {
        true
    }

    /// Whether a run contains anything that the property is about. If no run does, tables of
    /// results leave the property out instead of calling it kept.
    fn has_evidence(&self, _observation: &Observation<'_, N>) -> bool {
        true
    }
}
