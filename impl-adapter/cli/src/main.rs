//! The `schism` command.

use mimalloc::MiMalloc;

/// The simulator allocates often and frees everything at the end of a run. This allocator saves a
/// third of the time.
#[global_allocator]
#[cfg(not(simulated_kernel))]
static ALLOCATOR: MiMalloc = MiMalloc;

/// The same on a platform that has the simulated kernel.
#[global_allocator]
#[cfg(simulated_kernel)]
static ALLOCATOR: schism_linux_trap::ExceptInKernels<MiMalloc> =
    schism_linux_trap::ExceptInKernels(MiMalloc);

/// The manual is not in the library, so that a changed page compiles only this file again.
const MANUAL: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/manual.rs"));

fn main() -> std::process::ExitCode {
    // A trial of `resilience` times the start of this program, so it must not read all targets first.
    if std::env::args_os().nth(1).is_some_and(|word| word == "resilience") {
        return schism_cli::live_commands::register(schism_commands::cli()).main();
    }
    #[cfg(simulated_kernel)]
    schism_linux_trap::allow_counter_traps();
    schism_cli::command().manual(MANUAL).main()
}
