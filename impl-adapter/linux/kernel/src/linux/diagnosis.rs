//! Explains the crashes, error exits and hangs of programs, without changing the run.

pub(super) mod circumstances;
pub(super) mod crashes;
pub(super) mod error_exits;
pub(super) mod surveys;
pub(super) mod symbols;
pub(super) mod unwind;
