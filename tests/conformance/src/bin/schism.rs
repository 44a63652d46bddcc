//! The `schism` command. Cargo gives a test only the programs of its own package.

fn main() -> std::process::ExitCode {
    schism_cli::command().main()
}
