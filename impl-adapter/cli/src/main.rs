//! The `schism` command.

/// The simulator allocates often and frees everything at the end of a run. This allocator saves a
/// third of the time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    schism_cli::command().main()
}
