//! The faults of a service's disk and operating system. Unlike the tests in `tokio`, these use the system's allocator.

#![cfg(all(
    target_os = "linux",
    any(target_arch = "x86_64", target_arch = "aarch64"),
    target_env = "gnu"
))]

#[cfg(feature = "state-machine")]
mod crash_test;
mod files;
mod host;
mod inputs;
