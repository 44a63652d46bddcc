//! `schism run`: runs one program in the simulated kernel, and connects it with the standard streams.

use super::{UNKNOWN, describe_error};
use clap::Parser;
use schism_commands::Streams;
use schism_linux_kernel::{
    Boot, BootNetwork, Clocks, Command, DebugOptions, Ending, FileView, Input, Limits, Machine,
    Output, Recording, StandardStreams, Stream,
};
use std::ffi::OsString;
use std::io::{ErrorKind, IsTerminal, Read};
use std::time::Duration;

const SECOND: u64 = 1_000_000_000;
/// The size of the pieces in which standard input is passed on.
const INPUT_SIZE: usize = 1 << 16;
/// gdb sees a replay. If the program does not end, it is recorded for this time beyond that of `--gdb`.
const RECORDED_TIME: u64 = 60 * SECOND;

/// Run one program under deterministic simulation
///
/// The same seed gives the same run. The program can read the files of this
/// machine, but it has no network, and new files in /tmp and /schism are gone
/// afterwards. Of the environment, it gets only PATH and what --env names. System
/// calls that are not simulated fail, and are listed at the end.
///
/// Exit codes: that of the program, or 128 plus the signal that killed it;
/// 2 misuse; 3 the simulation could not go on.
#[derive(Parser, Debug)]
#[command(verbatim_doc_comment)]
pub(super) struct Run {
    /// Decides random numbers and the order of threads
    #[arg(long, value_name = "S", default_value_t = 1)]
    seed: u64,
    /// Set a variable, or pass one on
    #[arg(long, value_name = "NAME[=VALUE]")]
    env: Vec<String>,
    /// Give up after this virtual time
    #[arg(long, value_name = "SECONDS")]
    time_limit: Option<u32>,
    /// Give up if a thread uses this much CPU time without a system call
    #[arg(long, value_name = "SECONDS", default_value_t = 30)]
    compute_limit: u32,
    /// Print each system call, with its virtual time and its thread
    #[arg(long)]
    log_calls: bool,
    /// Attach gdb at this virtual time, or at a crash before it
    #[arg(long, value_name = "SECONDS", value_parser = nanoseconds)]
    gdb: Option<u64>,
    /// The program and its arguments
    #[arg(required = true, trailing_var_arg = true, value_name = "PROGRAM")]
    command: Vec<OsString>,
}

fn nanoseconds(seconds: &str) -> Result<u64, &'static str> {
    let time = seconds.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    time.and_then(|time| time.as_nanos().try_into().ok()).ok_or("expected seconds, such as 1.5")
}

impl Run {
    fn environment(&self) -> Result<Vec<(String, String)>, String> {
        let inherit = |name: &str| std::env::var_os(name)?.into_string().ok();
        let path = inherit("PATH").unwrap_or_else(|| "/usr/bin:/bin".to_owned());
        let mut variables =
            vec![("PATH".to_owned(), path), ("HOME".to_owned(), "/schism/tmp".to_owned())];
        for text in &self.env {
            variables.push(match text.split_once('=') {
                Some(("", _)) => return Err(format!("`--env {text}` has no name")),
                Some((name, value)) => (name.to_owned(), value.to_owned()),
                None => {
                    let value = inherit(text)
                        .ok_or_else(|| format!("`{text}` is not set, or is not UTF-8"))?;
                    (text.clone(), value)
                }
            });
        }
        Ok(variables)
    }

    fn boot(&self) -> Result<Boot, String> {
        Ok(Boot {
            node: 1,
            seed: self.seed,
            environment: self.environment()?,
            limits: Limits {
                computing: u64::from(self.compute_limit) * SECOND,
                busy: 600 * SECOND,
                ..Limits::default()
            },
            logs_calls: self.log_calls,
            network: BootNetwork { names: vec![("n1".to_owned(), 1)], ..BootNetwork::default() },
            view: FileView {
                private_folders: [Boot::usual_private_folders(), vec!["/dev/shm".into()]].concat(),
                ..FileView::default()
            },
            streams: StandardStreams { has_raw_streams: true, ..StandardStreams::default() },
            ..Boot::default()
        })
    }
}

/// The remarks for the end of the run, each with the number of times that it applied.
#[derive(Default)]
struct Notes(Vec<(String, u64)>);

impl Notes {
    fn add(&mut self, note: String) {
        match self.0.iter_mut().find(|(known, _)| *known == note) {
            Some((_, count)) => *count += 1,
            None => self.0.push((note, 1)),
        }
    }
}

/// The recording for `--gdb`.
struct Debugging {
    recording: Recording,
    /// The start of each event, in microseconds.
    times: Vec<i64>,
    /// The time of the option, in nanoseconds.
    at: u64,
}

impl Debugging {
    /// Notes an event, and returns the time at which it must end.
    fn begin_event(&mut self, now: u64) -> u64 {
        self.times.push((now / 1_000) as i64);
        // gdb shows the start of an event as its time.
        (now + SECOND / 1_000).min(if now < self.at { self.at } else { u64::MAX })
    }

    fn start_gdb(self, streams: &mut Streams<'_>) -> Result<(), String> {
        let has_run = self.recording.open(&mut DebugOptions {
            times: &self.times[..self.recording.count_events()],
            at: (self.at / 1_000) as i64 - 1,
            process: None,
            core: None,
            starts_gdb: true,
            port: None,
            print: &mut |line| _ = writeln!(streams.err, "{line}"),
        })?;
        has_run.then_some(()).ok_or_else(|| "gdb has no program to debug".to_owned())
    }
}

/// Reads whole pieces unless a person types, so that the run does not depend on the speed of a pipe.
fn read_input(streams: &mut Streams<'_>) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let result = if std::io::stdin().is_terminal() {
        bytes.resize(INPUT_SIZE, 0);
        streams.input.read(&mut bytes)
    } else {
        streams.input.take(INPUT_SIZE as u64).read_to_end(&mut bytes)
    };
    bytes.truncate(result.map_err(|error| describe_error("read standard input", error))?);
    Ok(bytes)
}

/// Returns whether the stream is still open.
fn print(streams: &mut Streams<'_>, stream: Stream, bytes: &[u8]) -> Result<bool, String> {
    let stream = if stream == Stream::Output { &mut streams.out } else { &mut streams.err };
    match stream.write_all(bytes).and_then(|()| stream.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            Err(describe_error("write the output", error))
        }
        result => Ok(result.is_ok()),
    }
}

/// Runs the machine to its end, and returns the exit code. Adds what was not simulated to `notes`.
fn drive(
    machine: &mut Machine,
    options: &Run,
    streams: &mut Streams<'_>,
    notes: &mut Notes,
    debugging: &mut Option<Debugging>,
) -> Result<u8, String> {
    const SIGPIPE: u8 = 13;
    let limit = options.time_limit.map_or(u64::MAX, |seconds| u64::from(seconds) * SECOND);
    let mut now: u64 = 0;
    let mut inputs = Vec::new();
    loop {
        let recorded = debugging.take_if(|it| now.saturating_sub(it.at) > RECORDED_TIME);
        recorded.map_or(Ok(()), |it| it.start_gdb(streams))?;
        let end = debugging.as_mut().map_or(limit, |it| limit.min(it.begin_event(now)));
        let step = machine.run_until(Clocks { now, jumped: 0 }, &std::mem::take(&mut inputs), end);
        for output in step.outputs {
            let is_open = match output {
                Output::Printed(stream, bytes) => print(streams, stream, &bytes)?,
                Output::Log(line) => {
                    print(streams, Stream::Error, format!("schism: {line}\n").as_bytes())?
                }
                Output::NeedsInput if inputs.is_empty() && step.ending.is_none() => {
                    inputs.push(Input::Read(read_input(streams)?));
                    true
                }
                Output::Unsupported(reason) => {
                    notes.add(format!("the program {reason}"));
                    true
                }
                Output::Spins(reason) => {
                    notes.add(format!("the program {reason}"));
                    return Ok(UNKNOWN);
                }
                Output::Hidden(feature) => {
                    notes.add(format!("the program asked for {feature}, which is not simulated"));
                    true
                }
                _ => true,
            };
            if !is_open {
                return Ok(128 + SIGPIPE);
            }
        }
        now = match (step.ending, step.wake_at) {
            (Some(Ending::Status(status)), _) => return Ok(status as u8),
            (Some(Ending::Signal(signal)), _) => {
                notes.add(format!("signal {signal} killed the program"));
                return Ok(128 + signal as u8);
            }
            (Some(Ending::GaveUp), _) => return Ok(UNKNOWN),
            _ if !inputs.is_empty() => step.now,
            (_, Some(due)) if due < limit => due,
            (_, Some(_)) => {
                notes.add(format!(
                    "the program still runs after {} virtual seconds",
                    limit / SECOND
                ));
                return Ok(UNKNOWN);
            }
            (_, None) => {
                notes.add("the program waits for something that can never happen here".to_owned());
                return Ok(UNKNOWN);
            }
        };
    }
}

pub(super) fn run(options: &Run, streams: &mut Streams<'_>) -> Result<u8, String> {
    let directory = std::env::current_dir()
        .map_err(|error| describe_error("find the working directory", error))?;
    let command = Command { arguments: options.command.clone(), directory };
    let mut machine = Machine::start_command(&options.boot()?, &command)?;
    let mut notes = Notes::default();
    let record = |at| Debugging { recording: machine.start_recording(), times: Vec::new(), at };
    let mut debugging = options.gdb.map(record);
    let code = drive(&mut machine, options, streams, &mut notes, &mut debugging)?;
    for (note, count) in notes.0 {
        let times = if count > 1 { format!(" ({count} times)") } else { String::new() };
        print(streams, Stream::Error, format!("schism: {note}{times}\n").as_bytes())?;
    }
    debugging.map_or(Ok(()), |it| it.start_gdb(streams))?;
    Ok(code)
}
