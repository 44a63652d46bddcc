//! Checks unchanged programs, in virtual time on the simulated kernel or as real processes. Both need Linux.
//!
//! | module | what it checks |
//! |---|---|
//! | [`processes`] | servers that a target file describes, such as Redis |
//! | [`maelstrom`] | programs that speak Maelstrom's protocol |
//!
//! This crate is internal. Users add the crate `schism-live`, which exports [`processes`].

use schism::internal::Capabilities;
use schism_real_time::runner::ESTIMATED_RUN_COST;
use schism_real_time::{Task, cluster, lock, printable, random_secret};

pub mod maelstrom;
pub mod processes;

#[cfg(all(test, target_os = "linux"))]
mod backend_tests;
mod folder;
mod message_labels;
mod output;
mod platform;
mod slow_trials;
mod typed_runner;

/// The faults that each kind of run in real time can have, with its name in lists and tables.
#[must_use]
pub fn declared_faults() -> [(&'static str, Capabilities); 4] {
    use processes::links::NetworkKind::{Namespaces, Proxy};
    use schism_target_file::faults::fault_support as of_processes;
    let real_time = || Capabilities::real_time(ESTIMATED_RUN_COST);
    [
        ("running systems", real_time().with_faults(|kind| of_processes(kind, Proxy))),
        ("systems in namespaces", real_time().with_faults(|kind| of_processes(kind, Namespaces))),
        ("Maelstrom nodes", real_time().with_faults(maelstrom::faults::fault_support)),
        ("--live", real_time().with_faults(cluster::runner::fault_support)),
    ]
}

const DIAGNOSIS: schism::internal::Diagnosis = schism::internal::Diagnosis {
    find_difference: schism_linux_kernel::find_difference,
    count_exhaustions: schism_linux_kernel::count_exhaustions,
    with_cold_starts: schism_linux_kernel::with_cold_starts,
    watch_trial: slow_trials::watch_trial,
};
