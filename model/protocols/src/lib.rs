//! Models of replication and membership protocols, and an exhaustive search of their states.
//!
//! [`raft`], [`isr`] (in-sync replication) and [`swim`] are models of whole protocols, and [`families`]
//! has a small one for each way to replicate. [`search`]
//! visits every state that a model can reach. The rest compares real nodes with a model: whether
//! they do only what it allows ([`Raft`], [`CustomModel`]), how many of its transitions their runs
//! take ([`RaftCoverage`]), and how far they can follow its paths ([`follow_paths()`]).

pub mod bit_packing;
pub mod families;
mod follow_paths;
pub mod isr;
mod path_drawing;
pub mod protocol_model;
pub mod raft;
pub mod refinement;
pub mod search;
mod state_packing;
pub mod swim;
pub mod symmetry;

pub use follow_paths::{follow_paths, reports_raft};
pub use isr::refines::InSync;
pub use raft::coverage::{RaftCoverage, coverage_report};
pub use raft::refines::Raft;
pub use refinement::CustomModel;

/// Why the steps of a program are not compared with the model of a protocol.
const NEEDS_EXACT_FACTS: &str =
    "each step must be reported in time: report the fact `exact`, in virtual time";
