//! Schism is a property-based model checker for replicated systems.
//!
//! It runs a **real** implementation (a consensus crate, a membership crate, your own store) under
//! generated operations and faults, checks each run against properties and an abstract reference
//! model of membership and replication, and shrinks a failure to the smallest schedule that still
//! fails.
//!
//! A run is a function from a [`Schedule`] to a [`Trace`]. Everything else is a pure function of
//! one of the two.
//!
//! ```text
//!  seed ─► generate ─► Schedule ─► execute ─► Trace ─► observe ─► History, Facts, Views
//!                         ▲                                              │
//!                         │                                            judge
//!                         └── shrink (does this smaller one fail?) ◄─────┤ fail
//!                                                                        ▼
//!                                                  Counterexample ─► explain, persist
//! ```
//!
//! # Example
//!
//! A key-value store on one machine that answers before its write is durable. The checker needs only
//! its [`Node`] implementation; [`check()`] finds the power loss that exposes the bug.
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
//!                 io.ok(id, None); // and nobody ever calls io.disk().sync(..)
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
//! let mut store = check(|_| Store)
//!     .nodes(1)
//!     .survives(Nemesis::new().power_loss())
//!     .linearizable()
//!     .seed(1);
//! store.settings().save = None; // this failure is wanted
//!
//! let found = store.try_run(&mut |_| {})?;
//! assert_eq!(found.clause.as_deref(), Some("lost acknowledged write"));
//! assert_eq!(found.counterexample.map(|small| small.steps), Some(2)); // a put, and the power loss
//! # Ok::<(), schism::Error>(())
//! ```
//!
//! # Where to go from here
//!
//! - [`check()`] and [`check::Check`]: the cluster, the faults that it must survive, and the
//!   properties that must hold;
//! - [`Node`], [`Event`], [`Io`]: the interface to an implementation, with crash points between any
//!   two of its effects;
//! - [`spec`]: what clients are promised; [`fact`]: what a node can report about itself, so that
//!   the reference model can check it; [`fault`]: what can go wrong;
//! - [`schedule`]: the text format of saved failures.

pub mod check;
pub mod dependency;
pub mod fact;
pub mod fault;
pub mod gauge;
pub mod judge;
pub mod metric;
pub mod node;
pub mod observation;
pub mod scenario;

// For the other packages of this repository. Anything here may change in any release.
#[doc(hidden)]
pub mod any_node;
#[doc(hidden)]
pub mod behaviour;
#[doc(hidden)]
pub mod campaign;
#[doc(hidden)]
pub mod counterexample;
#[doc(hidden)]
pub mod diagram;
#[doc(hidden)]
pub mod expectation;
#[doc(hidden)]
pub mod experiment;
#[doc(hidden)]
pub mod explain;
#[cfg(feature = "explorer")]
#[doc(hidden)]
pub mod explorer;
#[doc(hidden)]
pub mod fault_timeline;
#[doc(hidden)]
pub mod generate;
#[doc(hidden)]
pub mod html_report;
#[doc(hidden)]
pub mod measurements;
#[doc(hidden)]
pub mod quote;
#[doc(hidden)]
pub mod reference;
#[doc(hidden)]
pub mod sabotage;
#[doc(hidden)]
pub mod saved_failure;
#[doc(hidden)]
pub mod schedule;
#[doc(hidden)]
pub mod shrink;
#[doc(hidden)]
pub mod simulator;
#[doc(hidden)]
pub mod trace;

mod disk;
mod sorting;

#[doc(no_inline)]
pub use schism_history::{error, history, id, seed, spec, time, verdict};

pub use check::check;
pub use dependency::dependency;
#[doc(hidden)]
pub use disk::CallFaults;
pub use disk::{Disk, DiskError};
pub use fact::Fact;
pub use fault::Nemesis;
pub use judge::Property;
pub use metric::Metric;
pub use node::{Event, Io, Node, Role};
pub use schedule::Schedule;
#[doc(no_inline)]
pub use schism_history::{
    ClientId, Error, NodeId, RequestId, Seed, Spec, SyncToken, Time, TimerId, Verdict,
};
pub use trace::Trace;

// Compiles the example in the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
