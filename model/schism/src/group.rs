//! Replication groups, for systems with several logs: shards, multi-Raft, or a database beside its coordinator.
//!
//! A node can be in any number of groups, and reports about each through [`Io::group`](crate::Io::group). The reference model judges
//! each group separately. A step names a role in a group as `leader@orders`.
//!
//! ```
//! # use schism::{Fact, Io, Node, NodeId, Role};
//! fn become_leader<N: Node>(io: &mut Io<N>, term: u64) {
//!     let mut group = io.group("orders");
//!     group.set_members([1, 2, 3].map(NodeId));
//!     group.record_fact(Fact::Elected { term });
//!     group.set_role(Role::leader(term));
//! }
//! ```

pub use schism_core::group::GroupIo;
