//! Schism is a property-based model checker for replicated systems.
//!
//! It runs your code in a deterministic simulation, injects faults, and shrinks each failure to a
//! few steps. This complete test checks that a key-value store keeps its writes when it loses power:
//!
//! ```
//! use schism::{Event, Io, Nemesis, Node, check, spec::kv};
//!
//! struct Store;
//!
//! impl Node for Store {
//!     type Spec = kv::PutGet;
//!     type Message = ();
//!     type Timer = ();
//!     type View = ();
//!     fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
//!         match event {
//!             Event::Request { id, op: kv::Put(key, value) } => {
//!                 io.disk().put(&key.to_string(), &value.to_le_bytes());
//!                 io.disk().sync(&key.to_string());
//!                 io.ok(id, None);
//!             }
//!             Event::Request { id, op: kv::Get(key) } => {
//!                 let bytes = io.disk().get(&key.to_string());
//!                 let value = bytes.map(|bytes| u64::from_le_bytes(bytes.try_into().unwrap()));
//!                 io.ok(id, value);
//!             }
//!             _ => {}
//!         }
//!     }
//!     fn view(&self) {}
//! }
//!
//! # /*
//! #[test]
//! # */
//! fn keeps_writes() {
//!     check(|_| Store).nodes(1).survives(Nemesis::new().power_loss()).linearizable().run();
//! }
//! # keeps_writes();
//! ```
//!
//! If you remove the call to `sync`, the test fails with `lost acknowledged write` and two steps: a
//! put, and a power loss. Schism saves them in `proptest-regressions/`, and replays them first in
//! each later run. `schism docs test-a-rust-library` prints a tutorial with several nodes.
//!
//! # The ten items of a first test
//!
//! | Item | Use |
//! |---|---|
//! | [`Node::step`] | Passes each event to your code. |
//! | [`Node::view`] | Returns the state that properties may look at. |
//! | [`Event`] | A client's request, a message or a timer. |
//! | [`Io`] | Sends messages, writes to the disk, sets timers and answers clients. |
//! | [`spec::kv::PutGet`] | The operations of clients: here, those of a map. |
//! | [`check()`] | Creates a check from the closure that starts a node. |
//! | [`Nemesis`] | A set of faults. |
//! | [`Check::survives`] | Sets the fault model: the faults to inject. |
//! | [`Check::linearizable`] | Requires that clients see a single copy of the data. |
//! | [`Check::run`] | Searches for a failure, and panics unless the check passes. |
//!
//! # Everything else
//!
//! | To | See |
//! |---|---|
//! | use other operations, or transactions | [`spec`], [`Level`] |
//! | take operations from a proptest strategy, or use ordinary types | [`values`] |
//! | check a consensus library against the reference model | [`durable_log`] |
//! | add properties and change settings | [`check::Check`], [`judge`] |
//! | require progress while faults last | [`availability`] |
//! | report what happens inside a node | [`Role`], [`fact`], [`Io::gauge`] |
//! | choose faults, also of other services | [`fault`], [`dependency()`] |
//! | write the steps yourself | [`scenario`], [`schedule`], [`check::Cluster`] |
//! | allow or deny leaks, busy loops and other suspicious behaviour | [`warning`] |
//! | measure latency and recovery | [`metric`] |
//! | notice regression files that no test replays | [`Regressions`] |
//! | inspect a run | [`trace`], [`observation`], [`history`], [`verdict`] |

pub mod check;
pub mod durable_log;
mod engine;
pub mod values;

// Each of these has the items of an internal module that the manual shows.
pub mod availability;
pub mod dependency;
pub mod fact;
pub mod fault;
pub mod group;
pub mod judge;
pub mod metric;
pub mod node;
pub mod observation;
pub mod saved_failure;
pub mod scenario;
pub mod schedule;
pub mod trace;
pub mod warning;

#[cfg(feature = "explorer")]
pub use check::explorer;

#[doc(hidden)]
pub mod internal;

#[doc(no_inline)]
pub use schism_history::{error, evidence, history, id, seed, spec, time, verdict};

#[doc(inline)]
pub use check::{Check, check};
pub use fact::{Fact, Protocol};
#[doc(inline)]
pub use fault::Nemesis;
pub use judge::Property;
pub use judge::consistency::ConsistencyModel;
pub use judge::workload::Level;
pub use metric::Metric;
#[doc(inline)]
pub use node::{Event, Io, Node, Role};
pub use schedule::Schedule;
pub use schism_core::dependency::dependency;
pub use schism_core::disk::{Disk, DiskError};
pub use schism_core::expectation::ClusterView;
#[doc(no_inline)]
pub use schism_history::{
    ClientId, Error, NodeId, RequestId, Seed, Spec, SyncToken, Time, TimerId, Verdict,
};
pub use schism_recording::account::Escape;
pub use schism_search::saved_failure::orphans::Regressions;
pub use trace::Trace;

// Compiles the example in the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
