//! The kernel on x86-64.

pub(crate) mod gdb;
pub(crate) mod monitors;
pub(crate) mod random_instructions;
pub(crate) mod shortcuts;
pub(crate) mod stepper;
