//! Checks systems on real sockets and files, and unchanged programs in real or virtual time.
//!
//! | module | what it checks |
//! |---|---|
//! | [`cluster`] | the nodes of a Schism test, hosted in this process |
//! | [`processes`] | unchanged servers, such as Redis; needs Linux |
//! | [`resilience`] | one service or client on a bad network |
//!
//! Hosted nodes and resilience trials send their frames over a [`Transport`]. A [`FaultyTransport`] wraps any of them,
//! and breaks it on request.

pub use schism_real_time::faulty_transport::{CounterValues, Counters, Phase};
pub use schism_real_time::{
    Direction, FaultyTransport, LineTransport, LinkFaults, MemoryTransport, PartitionState,
    TcpTransport, Transport, UdpTransport,
};

/// Only for the test of the manual.
#[doc(hidden)]
pub use schism_programs::declared_faults;
#[doc(inline)]
pub use schism_programs::processes;

/// Runs the nodes of a check in this process, with real timers, sockets and files.
pub mod cluster {
    pub use schism_real_time::cluster::{
        HostStall, LiveCluster, Settings, Wire, unsupported_reason,
    };
}

/// Tests how a service and its clients cope with network failures. [`trials`](resilience::trials) tests a
/// [`Service`](resilience::Service) through a built-in client, and [`client_trials`](resilience::client_trials) tests
/// a client of your own.
pub mod resilience {
    pub use schism_real_time::resilience::{
        Calls, CallsByPhase, Criterion, Flags, Operation, Policy, Recovery, Report, SERVER,
        Service, TestedClient, TrialKind, TrialResult, WriteResult, client_trials, run_trial,
        table, trials, wait_for_cleanup,
    };
}
