//! Tests of the `schism` command, most of them as a process. Each file is a module of this crate, so
//! that only one binary is linked.

#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod debugging;
#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod every_option;
mod explore;
#[cfg(target_os = "linux")]
mod exports;
#[cfg(unix)]
mod init;
#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod inspect;
mod live_scenarios;
#[cfg(target_os = "linux")]
mod maelstrom;
#[cfg(target_os = "linux")]
mod manual;
#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod mistakes;
#[cfg(target_os = "linux")]
mod outputs;
mod process;
mod proptest_state_machine;
mod resilience;
#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod run;
#[cfg(target_os = "linux")]
mod schema;
mod serve;
#[cfg(unix)]
mod stored_files;
mod support;
#[cfg(target_os = "linux")]
mod systems;
#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod tutorials;
