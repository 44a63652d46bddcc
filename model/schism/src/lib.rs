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
//! | add properties and change settings | [`check::Check`], [`judge`] |
//! | require progress while faults last | [`availability`] |
//! | report what happens inside a node | [`Role`], [`fact`], [`gauge`] |
//! | choose faults, also of other services | [`fault`], [`dependency()`] |
//! | write the steps yourself | [`scenario`], [`expectation`], [`schedule`], [`check::Cluster`] |
//! | allow or deny leaks, busy loops and other suspicious behaviour | [`warning`] |
//! | measure latency and recovery | [`metric`] |
//! | notice regression files that no test replays | [`Regressions`] |
//! | inspect a run | [`trace`], [`observation`], [`history`], [`verdict`] |

// The stages of the pipeline. docs/ARCHITECTURE.md gives the order in which they may use each other.
pub mod check;
mod engine;
mod input;
mod judging;
mod recording;
mod reporting;
mod search;
#[doc(hidden)]
pub mod simulator;
mod support;

#[cfg(feature = "explorer")]
pub use check::explorer;
pub use input::warning;
pub use input::{
    availability, dependency, expectation, fact, fault, gauge, group, metric, node, scenario,
    schedule,
};
pub use judging::judge;
pub use recording::{observation, trace};

// For the other packages of this repository.
#[doc(hidden)]
pub use engine::run::{run_folder, tour};
#[doc(hidden)]
pub use input::{kernel_version, sabotage};
#[doc(hidden)]
pub use judging::{experiment, measurements, reference};
#[doc(hidden)]
pub use recording::{behaviour, fact_reader, fault_timeline, scrape, traffic};
#[doc(hidden)]
pub use reporting::{diagram, explain, html_report};
#[doc(hidden)]
pub use search::{any_node, counterexample, generate, saved_failure, shrink};
#[doc(hidden)]
pub use support::{campaign, quote, secrets};

use input::{disk, run_options};
use recording::{landmark, missed_claim, sighting};
use schism_history::sorting;

#[doc(no_inline)]
pub use schism_history::{error, evidence, history, id, seed, spec, time, verdict};

pub use check::{Check, check};
#[doc(hidden)]
pub use disk::{CallFaults, ChangedLogs};
pub use disk::{Disk, DiskError};
pub use expectation::ClusterView;
pub use fact::Fact;
pub use fault::Nemesis;
pub use input::dependency::dependency;
pub use judge::Property;
pub use judge::consistency::ConsistencyModel;
pub use judge::workload::Level;
pub use metric::Metric;
pub use node::{Event, Io, Node, Role};
pub use schedule::Schedule;
#[doc(no_inline)]
pub use schism_history::{
    ClientId, Error, NodeId, RequestId, Seed, Spec, SyncToken, Time, TimerId, Verdict,
};
pub use search::saved_failure::orphans::Regressions;
pub use trace::Trace;

// Compiles the example in the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
