//! All that is tied to the processor. A port adds a module beside `x86_64` that has the same items.

#[cfg(target_arch = "x86_64")]
mod x86_64;

#[cfg(target_arch = "x86_64")]
pub(crate) use x86_64::*;
