//! Tests of the `schism` command, most of them as a process. Each file is a module of this crate, so
//! that only one binary is linked.

#[cfg(simulated_kernel)]
mod debugging;
#[cfg(simulated_kernel)]
mod every_option;
mod explore;
#[cfg(target_os = "linux")]
mod exports;
#[cfg(unix)]
mod init;
#[cfg(simulated_kernel)]
mod inspect;
mod live_scenarios;
#[cfg(target_os = "linux")]
mod maelstrom;
#[cfg(target_os = "linux")]
mod manual;
#[cfg(simulated_kernel)]
mod mistakes;
#[cfg(target_os = "linux")]
mod outputs;
mod process;
mod proptest_state_machine;
mod resilience;
#[cfg(simulated_kernel)]
mod run;
#[cfg(target_os = "linux")]
mod schema;
mod serve;
#[cfg(unix)]
mod stored_files;
mod support;
#[cfg(target_os = "linux")]
mod systems;
#[cfg(simulated_kernel)]
mod tutorials;
