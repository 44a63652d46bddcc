//! Runs programs on x86-64.

pub(crate) mod code_buffer;
pub(crate) mod context;
pub(crate) mod counter;
pub(crate) mod cpuid;
