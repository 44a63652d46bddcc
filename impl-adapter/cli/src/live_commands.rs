//! The subcommands that run on real networks: `resilience`, `serve` and `fault`, and `run` for the
//! simulated kernel. Only this module and its submodules use clap.

use clap::{CommandFactory, Parser};
use schism_commands::{Cli, Streams};
use std::ffi::OsString;
use std::fmt::Display;
use std::future::Future;

mod fault;
mod resilience;
mod run;
mod serve;

/// Adds the subcommands `resilience`, `serve`, `fault` and `run` to a command line.
pub fn register(cli: Cli) -> Cli {
    cli.command(
        "resilience",
        "Test the built-in example services under network faults",
        |words, streams| run_subcommand(words, streams, resilience::run),
    )
    .with_options(resilience::Resilience::command)
    .command("serve", "Run a cluster on real sockets, timers and files", |words, streams| {
        run_subcommand(words, streams, serve::run)
    })
    .with_options(serve::Serve::command)
    .command("fault", "Inject or heal a fault in a cluster that `serve` runs", |words, streams| {
        run_subcommand(words, streams, fault::run)
    })
    .with_options(fault::Fault::command)
    .command("run", "Run one program under deterministic simulation", |words, streams| {
        run_subcommand(words, streams, run::run)
    })
    .with_options(run::Run::command)
}

/// Exit codes, the same as those of all other subcommands.
const PASSED: u8 = 0;
const FAILED: u8 = 1;
const MISUSE: u8 = 2;
const UNKNOWN: u8 = 3;

/// Default file in which a served cluster publishes the address of its control socket.
const DEFAULT_CONTROL_FILE: &str = "target/schism/serve.control";

/// Parses the arguments of a subcommand, runs it and returns its exit code.
fn run_subcommand<A: Parser>(
    words: &[OsString],
    streams: &mut Streams<'_>,
    run: impl FnOnce(&A, &mut Streams<'_>) -> Result<u8, String>,
) -> u8 {
    let message = match A::try_parse_from(words).map(|options| run(&options, streams)) {
        Ok(Ok(code)) => return code,
        Ok(Err(message)) => format!("error: {message}\n"),
        Err(error) if error.use_stderr() => error.render().to_string(),
        Err(help) => {
            // Ignore write errors: the stream may be closed.
            let _ = write!(streams.out, "{}", help.render());
            return PASSED;
        }
    };
    // The first word is the full name, such as `schism serve`.
    let name = words.first().and_then(|name| name.to_str()?.rsplit_once(' '));
    let topic = name.map(|(program, command)| {
        format!("In the manual: {program} docs command-line#{command}\n")
    });
    // Ignore write errors: stderr may be closed.
    let _ = write!(streams.err, "{message}{}", topic.unwrap_or_default());
    MISUSE
}

/// Runs a future to its end on a tokio runtime of the current thread.
fn block_on<T>(work: impl Future<Output = T>) -> Result<T, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| describe_error("start a runtime", error))?;
    Ok(runtime.block_on(work))
}

fn describe_error(what: impl Display, error: impl Display) -> String {
    format!("cannot {what}: {error}")
}

/// Prints to stdout and flushes. A closed pipe is no error.
fn print(streams: &mut Streams<'_>, text: &str) -> Result<(), String> {
    match streams.out.write_all(text.as_bytes()).and_then(|()| streams.out.flush()) {
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => {
            Err(describe_error("write the results", error))
        }
        _ => Ok(()),
    }
}
