//! Properties that every run must satisfy. A [`Property`] is a pure function of what was observed,
//! so the same code checks simulated nodes, real ones and the states of an exhaustive search.
//!
//! The property that says most about the cause is checked first, and the first failure is reported.
//! The order is: no panic, terminates, the reference model, what clients see (linearizable), the
//! expectations of a scenario, what a model of the protocol allows (refines), what the user demands of
//! the nodes (agree, always), converges.

#[doc(hidden)]
pub use schism_properties::judge::*;
pub use schism_properties::judge::{
    Agree, Always, Available, Consistent, Converges, EventuallyConsistent, ExpectationsMet,
    Isolated, KeepsInvariants, KeepsWrites, Linearizable, Membership, MetricWithinLimit, NoPanic,
    Property, Reach, Refines, RestoresBackups, Terminates,
};

pub mod availability {
    //! Checks that writes end in time while a leader is undisturbed.
    //!
    //! A cluster is available while any majority of its servers is up and can communicate (Raft thesis
    //! 2.1), once it has elected a leader. No protocol can limit the duration of an election (Fischer,
    //! Lynch and Paterson 1985), so this check starts after it: one node has led for some time and no
    //! fault affects it. A write sent to that node then has no reason to wait.

    pub use schism_properties::judge::availability::Available;
}

pub mod backup {
    //! The property that backups can be restored and are complete.

    pub use schism_properties::judge::backup::RestoresBackups;
}

pub mod consistency {
    //! Properties of what clients see: linearizability, or a weaker consistency model.
    //! `schism-history` decides both.

    pub use schism_properties::judge::consistency::{
        ConsistencyModel, Consistent, KeepsWrites, Linearizable,
    };
}

pub mod convergence {
    //! Checks that the cluster recovers at the end of a run.
    //!
    //! No protocol can guarantee progress while messages may take for ever (Fischer, Lynch and Paterson
    //! 1985), but all guarantee it once the network is stable. So this property is checked in the
    //! quiesce phase: all nodes are up, all links work, and there is time for several elections.

    pub use schism_properties::judge::convergence::Converges;
    #[doc(hidden)]
    pub use schism_properties::judge::convergence::*;
}

pub mod expectations {
    //! Checks the expectations of a schedule. They are recorded in the run, like client operations, so
    //! this property does not need the schedule.
    //!
    //! The status of nodes changes only at recorded moments. So an expectation is checked when it
    //! starts and after each change, until its result is certain.

    pub use schism_properties::judge::expectations::{
        ClusterState, ExpectationsMet, PROPERTY, StateCheck, aborts, expectation_results,
        format_short, named_nodes,
    };
}

pub mod membership {
    //! Checks the membership protocol of a gossip group (SWIM). The reference model finds facts that
    //! contradict earlier ones; this module checks the clauses with a time limit, about news,
    //! suspicions and deaths.
    //!
    //! SWIM guarantees nothing while messages are lost. So a clause with a time limit is checked only
    //! if nothing went wrong from its start to the end of the limit: no fault was active, except nodes
    //! that were down all the time, and noise hit no message. After a fault, the group has as long as
    //! the limit to repair the damage.

    #[doc(hidden)]
    pub use schism_properties::judge::membership::*;
    pub use schism_properties::judge::membership::{
        BrokenClause, FaultFreePeriods, Membership, MembershipBounds, MembershipChecker,
    };
}

pub mod metric_limit {
    //! Checks that a metric of a single run, such as a latency or the time without a leader, stays
    //! within its limit.
    //!
    //! The metrics are those in the report of a whole search, but computed exactly and for one run. So
    //! every run of a search is checked, and one that exceeds a limit can be shrunk like any other
    //! failure.

    pub use schism_properties::judge::metric_limit::{
        MetricWithinLimit, format_millis, format_percent,
    };
}

pub mod refines {
    //! Checks that a run refines a protocol model: each fact that the nodes report must match a step
    //! that the model allows. The failure names the first fact that does not.
    //!
    //! Other properties check the results of a run, refinement checks every step on the way. So it also
    //! finds a mistake that did no harm in this run.

    pub use schism_properties::judge::refines::{
        Divergence, Model, RefinementResult, Refines, describe_accepted,
    };
}

pub mod replication {
    //! Checks the facts that nodes report against the reference model of a replicated log, and explains
    //! the first one that the model refuses. The rules are in [`reference`](crate::reference).

    #[doc(hidden)]
    pub use schism_properties::judge::replication::*;
    pub use schism_properties::judge::replication::{Reference, RefusalExplainer, describe_entry};
}

pub mod termination {
    //! Checks that no node panics or runs for ever. These properties assume nothing about the system
    //! under test, so they are part of every check.

    pub use schism_properties::judge::termination::{NoPanic, Terminates};
}

pub mod view_properties {
    //! User-defined checks of the views that nodes show: the properties [`Agree`] and [`Always`], and
    //! [`Reach`], which a whole search must satisfy at least once.

    pub use schism_properties::judge::view_properties::{Agree, Always, Reach};
}

pub mod workload {
    //! Properties of the workloads in [`spec::workload`](crate::spec::workload): an isolation level, or
    //! the invariants of a set, a counter, a bank or a lock; and the delivery guarantee of a stream.
    //! `schism-history` decides all of them.

    #[doc(hidden)]
    pub use schism_properties::judge::workload::*;
    pub use schism_properties::judge::workload::{
        Delivery, Isolated, Isolation, KeepsInvariants, Level, Options, Order, verdict,
    };
}
