//! The complete input of a run as one value: nodes, clients, operations, faults, timing, and seeds
//! for everything that is not written down. So replaying, shrinking, saving, editing and sharing a
//! run all work on the same value.
//!
//! Every schedule is valid. A request to a crashed node is a refused connection, restarting a
//! running node does nothing, and a step about an unknown node is skipped and noted. Because no
//! step has preconditions, the shrinker can delete any step, and people can write schedules by
//! hand.
//!
//! The text form is documented in `docs/reference/schedule-format.md`. Parsing and writing are
//! exact inverses, so a saved file, a report and an environment variable all hold the same value.

pub use schism_core::schedule::{Schedule, Timing};
