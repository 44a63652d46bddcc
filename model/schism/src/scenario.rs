//! Builds a schedule from readable Rust calls. The result is an ordinary [`Schedule`](crate::Schedule), with the
//! same text form, replay, shrinking and reports as any other.
//!
//! ```
//! use schism::scenario::{Scenario, all, nodes, partition, secs};
//! use schism::spec::kv::Op;
//!
//! let scenario: Scenario<Op> = Scenario::named("clean partition")
//!     .nodes(5)
//!     .lasting(secs(60))
//!     .expect(all().follow_one_leader().within(secs(5)))
//!     .after(secs(5))
//!     .inject(partition([0, 1, 2], [3, 4]).lasting(secs(10)))
//!     .after(secs(2))
//!     .expect(nodes([3, 4]).follow_nobody())
//!     .after(secs(8))
//!     .expect(all().follow_one_leader().within(secs(5)));
//! assert_eq!(
//!     scenario.to_text(),
//!     "# clean partition
//! nodes 5  quiet  linger 40s  survives partitions
//!   @0ms  expect all follow one leader within 5s
//!   @5s   partition n1 n2 n3 | n4 n5
//!   @7s   expect n4 n5 follow nobody
//!   @15s  heal
//!   @15s  expect all follow one leader within 5s
//! "
//! );
//! ```
//!
//! Numbers name nodes by their position from 0, as in a list: 0 is `n1`. A string names a role:
//! `isolate("leader")`.

pub use schism_core::scenario::{
    EndAction, ExpectationBuilder, GaugeSelection, InjectedFault, NodeSelection, Scenario,
    ScenarioTarget, all, baseline, crash, cut, disturb, flap, gauge, isolate, latency, leader,
    leader_among, leader_steps_down, lose, millis, new_leader, no_leader, no_leader_among, nodes,
    partition, pause, power_loss, restart_all, rolling_restart, secs, share_of_writes, stop,
};
