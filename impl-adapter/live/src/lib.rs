//! Checks systems on real sockets and files, and unchanged programs in real or virtual time.
//!
//! | module | what it checks |
//! |---|---|
//! | [`cluster`] | the nodes of a Schism test, hosted in this process |
//! | [`processes`] | unchanged servers, such as Redis; needs Linux |
//! | [`maelstrom`] | programs that speak Maelstrom's protocol; needs Linux |
//! | [`resilience`] | one service or client on a bad network |
//!
//! Hosted nodes and resilience trials use the networks of [`transport`], which break on request.
//! The code is in the crates `schism-programs` and `schism-real-time`.

#[doc(hidden)]
pub use schism_programs::declared_faults;
#[doc(inline)]
pub use schism_programs::{maelstrom, processes};
#[doc(inline)]
pub use schism_real_time::{
    Direction, FaultyTransport, LineTransport, LinkFaults, MemoryTransport, PartitionState, Task,
    TcpProxy, TcpTransport, Transport, UdpTransport, cluster, control_socket, faulty_transport,
    random_secret, resilience, transport,
};
