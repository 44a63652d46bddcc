//! The first command of the README. It compiles the node of `schism-raft` from the same files, because that
//! package also needs the command line, the protocol models and the readers of histories.

use std::io::Write;
use std::process::ExitCode;

#[path = "../src"]
#[allow(dead_code, unreachable_pub, reason = "the tour uses only a part of the adapter")]
mod adapter {
    pub(crate) mod fact_reporter;
    pub(crate) mod hooks;
    mod interface;
    pub(crate) mod log_store;
    pub(crate) mod message;
    pub(crate) mod raft_rs;
    pub(crate) mod state_machine;
    pub(crate) mod tick_clock;
    pub(crate) mod tour;
    pub(crate) mod tracing_logger;

    pub(crate) use interface::*;
}

// The modules name each other from the root of their crate.
use adapter::*;

/// Few, because the profile `tour` does not optimise.
const HEALTHY_CASES: u64 = 200;

fn main() -> ExitCode {
    let mut print = |text: &str| {
        // Ignore errors: a reader such as `head` may have stopped.
        let _ = writeln!(std::io::stdout(), "{}", text.strip_suffix('\n').unwrap_or(text));
    };
    match tour::run(HEALTHY_CASES, &mut print) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::from(2)
        }
    }
}
