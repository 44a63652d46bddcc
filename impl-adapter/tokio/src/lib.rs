//! Checks an unchanged tokio service in virtual time.
//!
//! Each life of a node is a process whose kernel is simulated: threads, clocks, random numbers, names,
//! TCP, UDP and files. To the simulator it is a [`Node`](schism::Node) like any other, so the same
//! faults, properties and reports apply. Begin with [`check`].
//!
//! With the feature `state-machine`, `CrashTest` runs an existing test of `proptest-state-machine` in the same way. That
//! suits any library with real files and threads, and needs no async code.
//!
//! It needs Linux 5.11 or newer on x86-64 or arm64, with glibc. Elsewhere it compiles, and a check ends without
//! a verdict and says why.

#[cfg(feature = "state-machine")]
mod crash_test;
mod failures;
mod faults;
mod give_ups;
mod host;
mod journal;
mod program;
mod service;
mod setup;
mod status;

#[cfg(feature = "state-machine")]
pub use crash_test::{Completion, CrashTest, OpenResult, TransitionsOf};
pub use host::Host;
pub use program::ClientError;
pub use schism_linux_kernel::IS_SUPPORTED;
pub use schism_linux_node::{Message, Timer};
pub use service::Service;
pub use setup::{Main, Setup, check};
pub use status::View;
