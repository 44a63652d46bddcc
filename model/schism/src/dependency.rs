//! Stand-ins for services that an application depends on, such as a database, a payment provider or
//! a queue. A [`Spec`](crate::Spec) defines what such a service does, and its ways to fail are faults.
//!
//! ```
//! use schism::dependency::{Call, dependency};
//! use schism::spec::kv::PutGet;
//! use schism::{Event, Io, Nemesis, Node, NodeId, check};
//!
//! /// Passes each request on to its database, and waits for the answer however long it takes.
//! struct Frontend;
//!
//! impl Node for Frontend {
//!     type Spec = PutGet;
//!     type Message = Call<PutGet>;
//!     type Timer = ();
//!     type View = ();
//!     fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
//!         match event {
//!             Event::Request { id, op } => {
//!                 io.send(NodeId(1), Call::Request { key: id.into(), op });
//!             }
//!             Event::Message { body: Call::Answer { key, outcome }, .. } => io.answer(key, outcome),
//!             _ => {}
//!         }
//!     }
//!     fn view(&self) {}
//! }
//!
//! check(dependency(PutGet).named("database").of(|_| Frontend))
//!     .survives(Nemesis::new().dependency_faults())
//!     .linearizable()
//!     .cases(100)
//!     .seed(1)
//!     .run();
//! ```
//!
//! The dependency is node `n1`. It gets no requests from clients, and a failure is never shrunk to a
//! cluster that lacks the dependency or the application. Schedules can name it: `crash database`,
//! `disturb database refuse for 1s`.

pub use schism_core::dependency::{Call, Dependency, Service, Timer, WithDependency, dependency};
