//! Tests of the simulator: each runs a schedule on small nodes and compares the trace with exact values.

mod continuation;
mod dependency;
mod directory;
mod echo;
mod ending;
#[cfg(all(
    target_os = "linux",
    target_env = "gnu",
    any(target_arch = "x86_64", target_arch = "aarch64")
))]
mod escapes;
mod events;
mod failing_calls;
mod groups;
mod handle;
mod lagging_reads;
mod link_faults;
mod livelock;
mod machine_faults;
mod manual_steps;
mod quiesce;
mod regions;
mod timeline;
mod truncations;
#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
mod undetected_escapes;
