//! Properties that every run must satisfy. A [`Property`] is a pure function of what was observed,
//! so the same code checks simulated nodes, real ones and the states of an exhaustive search.
//!
//! The property that says most about the cause is checked first, and the first failure is reported.
//! The order is: no panic, terminates, the reference model, what clients see (linearizable), the
//! expectations of a scenario, what a model of the protocol allows (refines), what the user demands of
//! the nodes (agree, always), converges.

pub use schism_properties::judge::{Membership, Property};

pub mod consistency {
    //! The consistency models that are weaker than linearizability.

    pub use schism_properties::judge::consistency::ConsistencyModel;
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

    pub use schism_properties::judge::membership::{Membership, MembershipBounds};
}

pub mod workload {
    //! The promises of the workloads in [`spec::workload`](crate::spec::workload): an isolation level, or the delivery
    //! guarantee of a stream.

    pub use schism_properties::judge::workload::{Delivery, Level, Order};
}
