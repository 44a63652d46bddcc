//! The commands and options, parsed with clap. Doc comments here are the text of `--help`.

use crate::Subcommand;
use crate::console::{CliError, Console, Exit};
use crate::matrix::Weights;
use crate::options::RefinementModel;
use crate::program::Program;
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{CommandFactory, FromArgMatches, Parser};
use schism_core::campaign::Shard;
use schism_core::fault::Nemesis;
use schism_core::metric::MetricLimit;
use schism_protocols::raft::Bounds;
use std::ffi::OsString;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;
use values::{
    ModelBounds, SweepOption, cases, clients_range, limit, model_bounds, nemesis, number,
    path_bounds, range, refinement_model, schedules, seconds, seed, share, speed, states, sweep,
    weights,
};

pub(crate) const DEFAULT_SAVE: &str = "proptest-regressions";

mod help;
mod node_program;
mod results;
pub(crate) mod values;

pub(crate) use help::completions;
pub(crate) use node_program::{NodeCommand, TimeOption};
pub(crate) use results::{Init, Junit, Report, Store};

/// Tests distributed systems with deterministic simulation and fault injection
///
/// Without a command it gives a short demonstration: it checks a healthy cluster,
/// then finds and explains a planted bug.
///
/// Exit codes: 0 passed; 1 failed; 2 wrong usage, or the check could not run;
/// 3 inconclusive; 130 stopped by Ctrl-C.
#[derive(Parser, Debug)]
#[command(name = "schism", version, verbatim_doc_comment)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub command: Option<Command>,
    /// A sentence for each option that has no effect together with the other arguments.
    #[arg(skip)]
    pub warnings: Vec<String>,
    #[arg(skip)]
    pub matches: clap::ArgMatches,
}

#[derive(clap::Subcommand, Debug)]
#[expect(clippy::large_enum_variant, reason = "a program has one command line")]
pub(crate) enum Command {
    /// Create a test, a target file or a CI workflow from a template
    Init(Init),
    /// Show what can be checked, and with which faults
    List(List),
    /// Validate and print a target file, or print a built-in file
    Show {
        /// A target file; a name that `list systems`, `list scenarios` or
        /// `list mutants` shows; or `schema`, for the JSON Schema of target files
        #[arg(verbatim_doc_comment)]
        name: String,
        #[command(flatten)]
        json: Json,
    },
    /// Search for faults that break a system, and minimise any failure
    Check(Check),
    /// Merge the results of many runs into one report
    Report(Report),
    /// Rerun a saved failure, to reproduce it or to test a fix
    Replay(Replay),
    /// Debug the nodes of a failure, or export their files and packets
    Inspect(crate::inspect::Inspect),
    /// Test a fix with many neighbours of a saved failure
    Confirm(Confirm),
    /// Minimise a saved failure further
    Shrink(Shrink),
    /// Explore a model or real nodes in a browser, or search a model
    Explore(Explore),
    /// Measure latency and availability under each kind of fault
    Matrix(Matrix),
    /// Measure how fast planted bugs are found, and count false alarms
    Calibrate(Calibrate),
    /// Check recorded histories: linearizability, isolation, invariants
    History(crate::history::args::History),
    /// Print a shell completion script
    Completions {
        /// One of bash, elvish, fish, powershell and zsh
        #[arg(hide_possible_values = true)]
        shell: clap_complete::Shell,
    },
}

impl Command {
    pub(crate) const fn is_verbose(&self) -> bool {
        match self {
            Command::Check(Check { detail, .. })
            | Command::Replay(Replay { detail, .. })
            | Command::Confirm(Confirm { detail, .. })
            | Command::Shrink(Shrink { detail, .. }) => detail.verbose,
            _ => false,
        }
    }
}

// `--verbose`. (clap would print a doc comment here as help.)
#[derive(clap::Args, Debug)]
pub(crate) struct Detail {
    /// Print the full report instead of a summary
    #[arg(long)]
    verbose: bool,
}

#[derive(clap::Args, Debug)]
pub(crate) struct List {
    /// Topic: targets, systems, mutants, scenarios, faults,
    /// properties, metrics, sabotage or models; or the
    /// name of a target or scenario, for details
    /// [default: an overview]
    #[arg(value_name = "WHAT", verbatim_doc_comment)]
    pub what: Option<String>,
    /// Also write everything as JSON to FILE. Without
    /// FILE, write only JSON, to standard output
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-")]
    #[arg(verbatim_doc_comment)]
    pub json: Option<PathBuf>,
}

/// An error in the arguments, or the text of `--help` or `--version`.
pub(crate) struct Usage(pub clap::Error);

impl Usage {
    /// Prints help to standard output, and errors to standard error.
    pub(crate) fn print(&self, console: &mut Console<'_, '_>) -> Result<Exit, CliError> {
        // `to_string` drops clap's colours.
        let text = self.0.render().to_string();
        match self.0.kind() {
            ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => {
                console.print(&text)?;
                Ok(Exit::Passed)
            }
            _ => {
                console.print_note(&text);
                Ok(Exit::Misuse)
            }
        }
    }
}

/// The description of all commands. Those that a program adds parse their own arguments; here they only
/// appear in the help and in completions.
pub(crate) fn command(name: &str, subcommands: &[Subcommand]) -> clap::Command {
    let own = help::group_options(Arguments::command().bin_name(name.to_owned()));
    let all = subcommands.iter().fold(own, |command, added| {
        let listed =
            added.options.map_or_else(|| clap::Command::new(added.name), |options| options());
        command.subcommand(listed.name(added.name).about(added.description).long_about(None))
    });
    help::group_commands(all)
}

/// Parses a command line. `words` starts with the name of the program.
pub(crate) fn parse(
    program: &Program,
    words: &[OsString],
    subcommands: &[Subcommand],
) -> Result<Arguments, Usage> {
    let mut described = command(&program.name, subcommands).version(program.version);
    if words.iter().take_while(|word| *word != "--").any(|word| word == "-h") {
        described = help::abridge_options(described);
    }
    let matches = described.try_get_matches_from(words).map_err(Usage)?;
    let mut arguments = Arguments::from_arg_matches(&matches).map_err(Usage)?;
    if let Some(Command::Check(check)) = &mut arguments.command {
        check.node_command.load = check.load.clone();
        if check.targets.is_empty() {
            check.targets.extend(check.scenario.on.take());
        }
    }
    if let Some(Command::Matrix(matrix)) = &mut arguments.command {
        matrix.targets.append(&mut matrix.on);
    }
    if let Some(Command::Matrix(matrix)) = &mut arguments.command
        && matrix.compare.len() == 1
    {
        // In `--compare nights/*.json`, clap takes all files but the first for targets.
        let (files, targets): (Vec<String>, Vec<String>) =
            matrix.targets.iter().cloned().partition(|name| name.ends_with(".json"));
        if !targets.is_empty() {
            matrix.targets = targets;
            matrix.compare.extend(files.into_iter().map(PathBuf::from));
        }
    }
    if let Some((command, (_, matches))) = arguments.command.as_ref().zip(matches.subcommand()) {
        let (unused, reason) = unused_options(command);
        let is_given = |id: &&str| matches.value_source(id) == Some(ValueSource::CommandLine);
        let warning = |id: &str| format!("--{} has no effect {reason}", id.replace('_', "-"));
        arguments.warnings = unused.split_whitespace().filter(is_given).map(warning).collect();
    }
    Ok(Arguments { matches, ..arguments })
}

/// The ids of the options that have no effect together with the other arguments, and why.
fn unused_options(command: &Command) -> (String, &'static str) {
    const SHAPE: &str =
        "nodes clients operations longest_timeout available paths time_limit rate latency";
    const SEARCH: &str = "faults cases seconds seed nemesis sabotage coverage keep_going corpus";
    let is_scenario = |name: &String| {
        name.starts_with(crate::scenario::PREFIX) || crate::scenario::is_schedule_file(name)
    };
    match command {
        Command::Check(check) if check.targets.iter().all(is_scenario) => match check.scenario.vary
        {
            true => {
                let faults = if check.shape.faults == Some(0..=0) { "" } else { "faults" };
                (format!("{SHAPE} {faults} coverage"), "on the variations of a scenario")
            }
            false => {
                (format!("{SHAPE} {SEARCH}"), "on a scenario, which runs once as it is written")
            }
        },
        Command::Shrink(shrink) if !shrink.refresh => ("cases".to_owned(), "without --refresh"),
        Command::Matrix(matrix) if matrix.compare.is_empty() => {
            ("tolerance".to_owned(), "without --compare")
        }
        _ => (String::new(), ""),
    }
}

/// Whether this is the name of a built-in command.
pub(crate) fn is_reserved(name: &str) -> bool {
    name == "help" || Arguments::command().find_subcommand(name).is_some()
}

#[derive(clap::Args, Debug)]
#[command(allow_negative_numbers = true)]
pub(crate) struct Check {
    /// A name that `list` shows, such as `raft-rs` or
    /// `scenario:leader-crash`; a target file (.toml); a
    /// Compose file; or your own scenario (.schedule)
    #[arg(required_unless_present = "on", value_name = "TARGET", verbatim_doc_comment)]
    pub targets: Vec<String>,
    #[command(flatten)]
    pub node_command: NodeCommand,
    #[command(flatten)]
    pub load: node_program::LoadOptions,
    /// Number of cases to run [default: what the target
    /// sets; with --seconds, no limit]
    #[arg(long, value_name = "N", value_parser = cases, verbatim_doc_comment)]
    pub cases: Option<u64>,
    /// Stop after S seconds of wall-clock time
    #[arg(long, value_name = "S", value_parser = seconds)]
    pub seconds: Option<Duration>,
    /// Stop shrinking after S seconds [default: 60 for
    /// real processes; in simulation, a fixed effort]
    #[arg(long, value_name = "S", value_parser = seconds, verbatim_doc_comment)]
    pub shrink_seconds: Option<Duration>,
    /// Seed of the cases, such as 42 or 0x2a: the same
    /// seed and options give the same cases
    /// [default: random; 1 if the variable CI is set]
    #[arg(long, value_name = "S", value_parser = seed, verbatim_doc_comment)]
    pub seed: Option<u64>,
    #[command(flatten)]
    pub shape: CaseShape,
    #[command(flatten)]
    pub further: FurtherChecks,
    #[command(flatten)]
    pub scenario: ScenarioOptions,
    /// After a failure, use the remaining cases and time
    /// to search for different ones
    #[arg(long, conflicts_with_all = ["paths", "vary", "sabotage"], verbatim_doc_comment)]
    pub keep_going: bool,
    /// Instead of generated cases, let the real nodes
    /// follow paths that cover every transition of the
    /// Raft model. BOUNDS limit the model, as in
    /// terms:2,requests:1
    #[arg(long, value_name = "BOUNDS", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "", value_parser = path_bounds, verbatim_doc_comment)]
    #[arg(conflicts_with_all = ["cases", "seed", "nodes", "clients", "operations", "faults"])]
    pub paths: Option<Bounds>,
    #[command(flatten)]
    detail: Detail,
    #[command(flatten)]
    pub limits: Limits,
    /// Number of worker threads [default: all cores]
    #[arg(long, value_name = "J", value_parser = |text: &str| number(text, 1_024, "jobs"))]
    pub jobs: Option<u32>,
    #[command(flatten)]
    pub regressions: RegressionOptions,
    /// Run only part K of N of the search; `report` joins
    /// the parts [default: SCHISM_SHARD]
    #[arg(long, value_name = "K/N", verbatim_doc_comment)]
    #[arg(value_parser = |text: &str| text.parse::<Shard>().map_err(|error| error.to_string()))]
    pub shard: Option<Shard>,
    /// Start from the cases that `report --corpus` has
    /// merged into DIR [default: SCHISM_CORPUS]
    #[arg(long, value_name = "DIR", conflicts_with = "paths", verbatim_doc_comment)]
    pub corpus: Option<PathBuf>,
    #[command(flatten)]
    pub outputs: CheckOutputs,
}

// The sizes and faults of generated cases. (clap would print doc comments on these groups as help.)
#[derive(clap::Args, Debug)]
pub(crate) struct CaseShape {
    /// Number of nodes, or a range A..B; a failure is not
    /// shrunk to fewer
    #[arg(long, alias = "node-count", value_name = "N", verbatim_doc_comment)]
    #[arg(value_parser = values::nodes)]
    pub nodes: Option<RangeInclusive<u32>>,
    /// Number of clients; `2n` means two for each node
    #[arg(long, alias = "concurrency", value_name = "N", verbatim_doc_comment)]
    #[arg(value_parser = values::clients)]
    pub clients: Option<values::Clients>,
    /// Operations per case: a range A..B, or one number
    #[arg(long, value_name = "A..B", value_parser = |text: &str| range(text, "operations"))]
    pub operations: Option<RangeInclusive<u32>>,
    /// Number of faults per case, or a range A..B
    #[arg(long, value_name = "A..B", value_parser = |text: &str| range(text, "faults"))]
    pub faults: Option<RangeInclusive<u32>>,
    /// The longest timeout of the nodes, such as 30s;
    /// faults last up to three times as long
    /// [default: measured, in virtual time]
    #[arg(long, value_name = "T", value_parser = seconds, verbatim_doc_comment)]
    pub longest_timeout: Option<Duration>,
    /// Kinds of fault to inject, such as
    /// loss,crashes,down:1; `everything` or `nothing`.
    /// `list faults` shows all kinds
    /// [default: the target's fault model]
    #[arg(long, value_name = "LIST", value_parser = nemesis, verbatim_doc_comment)]
    pub nemesis: Option<Nemesis>,
}

// The checks and reports of a search, besides the properties of its target.
#[derive(clap::Args, Debug)]
pub(crate) struct FurtherChecks {
    /// Require writes to succeed while nodes are down,
    /// such as "majority within 10s"
    /// [default: the target file's `available`]
    #[arg(long, value_name = "CLAIM", verbatim_doc_comment)]
    pub available: Option<schism_core::availability::Availability>,
    /// After a pass, check that the test can fail: plant
    /// bugs such as ignored syncs, and run as many cases
    /// again for each [default: a tenth as many]
    #[arg(long, verbatim_doc_comment)]
    pub sabotage: bool,
    /// Report latencies, refused operations, time without
    /// a leader and recovery times
    #[arg(long, verbatim_doc_comment)]
    pub measure: bool,
    /// Report how many states and transitions of the Raft
    /// model the runs covered
    #[arg(long, verbatim_doc_comment)]
    pub coverage: bool,
}

// The options that apply only to scenarios.
#[derive(clap::Args, Debug)]
pub(crate) struct ScenarioOptions {
    /// Run variations of each scenario, with other nodes,
    /// other times and additional faults
    #[arg(long, verbatim_doc_comment)]
    pub vary: bool,
    /// Run each scenario up to N times, if it runs in real
    /// time [default: 1]
    #[arg(long, value_name = "N", value_parser = runs, conflicts_with = "vary", verbatim_doc_comment)]
    pub runs: Option<u32>,
    /// Run the scenarios on this target instead of their
    /// own
    #[arg(long, alias = "target", value_name = "TARGET", verbatim_doc_comment)]
    pub on: Option<String>,
    /// Write the metrics and faults of one scenario to
    /// FILE, for Prometheus
    #[arg(long, value_name = "FILE", conflicts_with = "vary", verbatim_doc_comment)]
    pub openmetrics: Option<PathBuf>,
    #[command(flatten)]
    pub live: Live,
}

// Whether and where failures are saved and replayed.
#[derive(clap::Args, Debug)]
pub(crate) struct RegressionOptions {
    /// Directory for failures, which later checks replay
    /// first
    #[arg(long, value_name = "DIR", default_value = DEFAULT_SAVE, verbatim_doc_comment)]
    pub save: PathBuf,
    /// Don't save failures or a run directory, and
    /// don't run saved failures
    #[arg(long, conflicts_with = "save", verbatim_doc_comment)]
    pub no_save: bool,
    /// If a saved failure passes now, do not also run
    /// its neighbours
    #[arg(long, verbatim_doc_comment)]
    pub no_neighbours: bool,
}

// The files that get the results.
#[derive(clap::Args, Debug)]
pub(crate) struct CheckOutputs {
    #[command(flatten)]
    pub store: Store,
    #[command(flatten)]
    pub junit: Junit,
    #[command(flatten)]
    pub html: Html,
    #[command(flatten)]
    pub json: Json,
}

fn runs(text: &str) -> Result<u32, String> {
    number(text, 1_000_000, "runs")
}

// Options for scenarios on real sockets. (clap would print a doc comment here as help.)
#[derive(clap::Args, Debug)]
pub(crate) struct Live {
    /// Run scenarios of built-in Rust nodes on real
    /// sockets; for programs, use --time real
    #[arg(long, conflicts_with_all = ["vary", "cases", "seed", "seconds"], verbatim_doc_comment)]
    pub live: bool,
    /// With --live: use `udp` or `tcp`
    #[arg(long, value_name = "KIND", requires = "live", default_value = "udp")]
    #[arg(value_parser = ["udp", "tcp"], hide_possible_values = true)]
    pub over: String,
    /// With --live: run X times as fast as the scenario
    /// says
    #[arg(long, value_name = "X", requires = "live", default_value = "1")]
    #[arg(value_parser = speed, verbatim_doc_comment)]
    pub speed: f64,
}

/// The schedule, and the target to run it on.
#[derive(clap::Args, Debug)]
pub(crate) struct SavedSchedule {
    /// Saved failure or scenario; `-` reads standard input
    #[arg(value_name = "SCHEDULE")]
    pub file: PathBuf,
    /// Run it on this target instead of the one that the
    /// file names
    #[arg(long, alias = "on", value_name = "TARGET", verbatim_doc_comment)]
    pub target: Option<String>,
    #[command(flatten)]
    pub node_command: NodeCommand,
}

#[derive(clap::Args, Debug)]
pub(crate) struct Replay {
    #[command(flatten)]
    pub schedule: SavedSchedule,
    /// Print every event of the run first, and the log
    /// messages of the nodes
    #[arg(long, verbatim_doc_comment)]
    pub log: bool,
    #[command(flatten)]
    detail: Detail,
    /// For a target file in virtual time: also run similar
    /// schedules, to show which steps and events matter
    #[arg(long, verbatim_doc_comment)]
    pub explain: bool,
    /// If the saved failure passes now, do not also run
    /// its neighbours
    #[arg(long, verbatim_doc_comment)]
    pub no_neighbours: bool,
    /// Report latencies, refused operations, time without
    /// a leader and recovery times of this run
    #[arg(long, verbatim_doc_comment)]
    pub measure: bool,
    #[command(flatten)]
    pub limits: Limits,
    /// Write the clients' reads and writes to FILE, for
    /// other checkers: as EDN for Jepsen (.edn) or as JSON
    /// lines (.jsonl)
    #[arg(long, value_name = "FILE", verbatim_doc_comment)]
    pub history: Option<PathBuf>,
    /// Write the metrics and faults of the run to FILE,
    /// for Prometheus
    #[arg(long, value_name = "FILE", verbatim_doc_comment)]
    pub openmetrics: Option<PathBuf>,
    /// Write the requests, faults and leaders of the run to
    /// FILE, as a trace that Perfetto opens
    #[arg(long, value_name = "FILE", verbatim_doc_comment)]
    pub perfetto: Option<PathBuf>,
    /// Run the schedule on this target too, and report the
    /// first response that differs
    #[arg(long, value_name = "TARGET", conflicts_with = "bisect", verbatim_doc_comment)]
    pub against: Option<String>,
    /// Number of runs, if the schedule runs in real time
    /// [default: 5; for a scenario, 1]
    #[arg(long, value_name = "N", value_parser = runs, verbatim_doc_comment)]
    pub runs: Option<u32>,
    /// Exit as `git bisect run` expects: 0 if it passes, 1
    /// if it fails as saved, 125 if this commit cannot be
    /// judged, 128 if there is no such file
    #[arg(long, verbatim_doc_comment)]
    pub bisect: bool,
    /// Write a self-contained bug report to DIR: Markdown
    /// and HTML, the logs, the data of the nodes,
    /// and all files that a replay needs
    #[arg(long, value_name = "DIR", conflicts_with = "bisect", verbatim_doc_comment)]
    pub hand_over: Option<PathBuf>,
    #[command(flatten)]
    pub store: Store,
    #[command(flatten)]
    pub html: Html,
    #[command(flatten)]
    pub json: Json,
}

#[derive(clap::Args, Debug)]
#[command(allow_negative_numbers = true)]
pub(crate) struct Confirm {
    #[command(flatten)]
    pub schedule: SavedSchedule,
    #[command(flatten)]
    pub similar: SimilarSchedules,
    #[command(flatten)]
    detail: Detail,
    /// Directory for the smallest similar schedule that
    /// fails
    #[arg(long, value_name = "DIR", default_value = DEFAULT_SAVE, verbatim_doc_comment)]
    pub save: PathBuf,
    /// Save nothing
    #[arg(long, conflicts_with = "save")]
    pub no_save: bool,
    #[command(flatten)]
    pub store: Store,
    #[command(flatten)]
    pub json: Json,
}

#[derive(clap::Args, Debug)]
#[command(allow_negative_numbers = true)]
pub(crate) struct Shrink {
    #[command(flatten)]
    pub schedule: SavedSchedule,
    /// If the schedule passes now, search for a similar
    /// one that still fails as saved, shrink that, and
    /// replace the file
    #[arg(long, verbatim_doc_comment)]
    pub refresh: bool,
    #[command(flatten)]
    pub similar: SimilarSchedules,
    /// File to write [default: next to the old one, named
    /// *.small.schedule; with --refresh, the old one]
    #[arg(long, value_name = "FILE", verbatim_doc_comment)]
    pub out: Option<PathBuf>,
    #[command(flatten)]
    detail: Detail,
    #[command(flatten)]
    pub json: Json,
}

/// Options for running similar schedules.
#[derive(clap::Args, Debug)]
pub(crate) struct SimilarSchedules {
    #[command(flatten)]
    pub limits: Limits,
    /// Number of similar schedules to run [default:
    /// 10000; for programs up to 100, fewer after 30 s]
    #[arg(long, value_name = "N", value_parser = cases, verbatim_doc_comment)]
    pub cases: Option<u64>,
    /// Stop shrinking after S seconds [default: 60 for
    /// real processes; in simulation, a fixed effort]
    #[arg(long, value_name = "S", value_parser = seconds, verbatim_doc_comment)]
    pub shrink_seconds: Option<Duration>,
    /// Seed of the similar schedules, such as 42 or 0x2a
    /// [default: random; for shrink, 1]
    #[arg(long, value_name = "S", value_parser = seed, verbatim_doc_comment)]
    pub seed: Option<u64>,
    /// Number of worker threads [default: all cores]
    #[arg(long, value_name = "J", value_parser = |text: &str| number(text, 1_024, "jobs"))]
    pub jobs: Option<u32>,
}

// `--json`. (Not a doc comment: clap would print it as the description of the command.)
#[derive(clap::Args, Debug)]
pub(crate) struct Json {
    /// Also write the result as JSON to FILE. Without
    /// FILE, write it to standard output, and the report
    /// to standard error
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-")]
    #[arg(verbatim_doc_comment)]
    json: Option<PathBuf>,
}

impl Json {
    pub(crate) fn file(&self) -> Option<&Path> {
        self.json.as_deref()
    }
}

// `--html`. (Not a doc comment, as above.)
#[derive(clap::Args, Debug)]
pub(crate) struct Html {
    /// Also write the result to FILE, as a self-contained
    /// HTML page
    #[arg(long, value_name = "FILE", verbatim_doc_comment)]
    html: Option<PathBuf>,
}

impl Html {
    pub(crate) fn file(&self) -> Option<&Path> {
        self.html.as_deref()
    }
}

// Properties to check besides those of the target. (Not a doc comment, as above.)
#[derive(clap::Args, Debug)]
pub(crate) struct Limits {
    /// Fail if a run exceeds this limit, such as
    /// latency.p99=200ms, recovery=1s or refused=5%; can
    /// be repeated. `list metrics` shows all
    #[arg(long, value_name = "LIMIT", value_parser = limit, verbatim_doc_comment)]
    pub within: Vec<MetricLimit>,
    /// Compare each step of a run with a protocol model:
    /// raft, isr
    #[arg(long, value_name = "MODEL", value_parser = refinement_model, verbatim_doc_comment)]
    pub refines: Option<RefinementModel>,
}

#[derive(clap::Args, Debug)]
#[command(allow_negative_numbers = true)]
pub(crate) struct Matrix {
    /// Targets to measure, such as `raft-rs`
    #[arg(required_unless_present = "on", value_name = "TARGET")]
    pub targets: Vec<String>,
    /// Further targets, named as for other commands.
    #[arg(long, hide = true)]
    on: Vec<String>,
    #[command(flatten)]
    pub time: TimeOption,
    /// Only these rows: groups such as `network`, kinds of
    /// fault, or scenarios, separated by commas
    #[arg(long, value_name = "LIST", value_delimiter = ',', verbatim_doc_comment)]
    pub only: Vec<String>,
    /// Number of runs for each kind of fault
    #[arg(long, value_name = "N", default_value = "300", value_parser = cases)]
    pub cases: u64,
    /// Seed of the runs, such as 42 or 0x2a
    #[arg(long, value_name = "S", default_value = "1", value_parser = seed)]
    pub seed: u64,
    /// Also print a resilience score. WEIGHTS change the
    /// weight of its parts, as in health:2,performance:0
    #[arg(long, value_name = "WEIGHTS", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "", value_parser = weights, verbatim_doc_comment)]
    pub score: Option<Weights>,
    /// Instead of the table, print a curve over the
    /// strength of a fault, such as
    /// loss=0%,20%,40% or delays=0ms,50ms; can be repeated
    #[arg(long, value_name = "FAULT=LIST", value_parser = sweep, verbatim_doc_comment)]
    #[arg(conflicts_with_all = ["only", "cases", "score", "markdown", "compare"])]
    pub sweep: Vec<SweepOption>,
    /// Instead of the table, print a curve over the number
    /// of clients
    #[arg(long, value_name = "A..B", value_parser = clients_range, verbatim_doc_comment)]
    #[arg(conflicts_with_all = ["only", "cases", "score", "markdown", "compare"])]
    pub clients: Option<RangeInclusive<u32>>,
    #[command(flatten)]
    pub limits: Limits,
    /// Compare with the JSON of an earlier run; fail if a
    /// metric got worse by more than the tolerance.
    /// Several files, the oldest first, show the trend
    #[arg(long, value_name = "FILE", verbatim_doc_comment)]
    pub compare: Vec<PathBuf>,
    /// With --compare: how much worse a metric may
    /// get
    #[arg(long, value_name = "SHARE", default_value = "10%", value_parser = share)]
    #[arg(verbatim_doc_comment)]
    pub tolerance: f64,
    /// Number of worker threads [default: all cores]
    #[arg(long, value_name = "J", value_parser = |text: &str| number(text, 1_024, "jobs"))]
    pub jobs: Option<u32>,
    /// Write the tables as Markdown into FILE, between its
    /// two `matrix` marker lines
    #[arg(long, value_name = "FILE", verbatim_doc_comment)]
    pub markdown: Option<PathBuf>,
    #[command(flatten)]
    pub store: Store,
    #[command(flatten)]
    pub junit: Junit,
    #[command(flatten)]
    pub html: Html,
    #[command(flatten)]
    pub json: Json,
}

#[derive(clap::Args, Debug)]
#[command(allow_negative_numbers = true)]
pub(crate) struct Calibrate {
    /// Planted bugs to find, such as `lease-read`
    /// [default: all]
    #[arg(value_name = "MUTANT", verbatim_doc_comment)]
    pub mutants: Vec<String>,
    /// Number of searches per mutant, each with its own
    /// seed
    #[arg(long, value_name = "N", default_value_t = 21, verbatim_doc_comment)]
    #[arg(value_parser = |text: &str| number(text, 10_001, "seeds"))]
    pub seeds: u32,
    /// First seed, such as 42 or 0x2a: the same seeds
    /// find each mutant after the same number of
    /// schedules
    #[arg(long, value_name = "S", default_value = "1", value_parser = seed, verbatim_doc_comment)]
    pub seed: u64,
    /// Give up a search after S seconds of CPU
    /// time
    #[arg(long, value_name = "S", default_value = "20", value_parser = seconds)]
    #[arg(verbatim_doc_comment)]
    pub seconds: Duration,
    /// Number of schedules to run on each healthy target,
    /// to count false alarms; 0 for none
    #[arg(long, value_name = "N", default_value = "100000", value_parser = schedules)]
    #[arg(verbatim_doc_comment)]
    pub healthy: u64,
    /// Number of searches that run at once
    /// [default: the number of cores]
    #[arg(verbatim_doc_comment)]
    #[arg(long, value_name = "J", value_parser = |text: &str| number(text, 1_024, "jobs"))]
    pub jobs: Option<u32>,
    /// Write the tables as Markdown into FILE, between its
    /// two `calibrate` marker lines
    #[arg(long, value_name = "FILE", verbatim_doc_comment)]
    pub markdown: Option<PathBuf>,
    #[command(flatten)]
    pub json: Json,
}

#[derive(clap::Args, Debug)]
#[command(allow_negative_numbers = true)]
pub(crate) struct Explore {
    /// A model (`raft`), a target (`raft-rs`) or the file
    /// of a schedule; `list` and `list models` show the
    /// names
    #[arg(value_name = "WHAT", verbatim_doc_comment)]
    pub model: String,
    /// Run the schedule on this target instead of the one
    /// that the file names
    #[arg(long, alias = "on", value_name = "NAME", verbatim_doc_comment)]
    pub target: Option<String>,
    #[command(flatten)]
    pub node_command: NodeCommand,
    /// Search all states of a model and print the result,
    /// instead of opening it in a browser
    #[arg(long, verbatim_doc_comment)]
    pub headless: bool,
    /// Check the liveness properties in every
    /// fair run; uses one thread and no symmetry
    #[arg(long, requires = "headless", conflicts_with = "jobs", verbatim_doc_comment)]
    pub liveness: bool,
    /// Port on 127.0.0.1 for the browser; 0 takes a free
    /// one
    #[arg(verbatim_doc_comment)]
    #[arg(long, value_name = "P", default_value_t = 3000, conflicts_with = "headless")]
    pub port: u16,
    /// Number of nodes [default: depends on the model]
    #[arg(long, value_name = "N", value_parser = |text: &str| number(text, 5, "nodes"))]
    pub nodes: Option<u32>,
    /// Limits of the model, such as terms:3,requests:2;
    /// `list models` shows all
    #[arg(long, value_name = "LIST", value_parser = model_bounds, default_value = "")]
    #[arg(verbatim_doc_comment, hide_default_value = true)]
    pub bounds: ModelBounds,
    /// Plant a known mistake in the model, such as
    /// `vote-forgotten`; `list models` shows all
    #[arg(long, value_name = "NAME", verbatim_doc_comment)]
    pub bug: Option<String>,
    /// Also visit states that differ only in the names of
    /// nodes
    #[arg(long, verbatim_doc_comment)]
    pub no_symmetry: bool,
    /// Stop after S seconds of wall-clock time
    #[arg(long, value_name = "S", value_parser = seconds)]
    pub seconds: Option<Duration>,
    /// Stop after N states
    #[arg(long, value_name = "N", value_parser = states)]
    pub states: Option<u64>,
    /// Limit the depth of the search to states that are
    /// at most N-1 steps away
    #[arg(long, value_name = "N", value_parser = states, verbatim_doc_comment)]
    pub levels: Option<u64>,
    /// Number of worker threads [default: all cores]
    #[arg(long, value_name = "J", value_parser = |text: &str| number(text, 1_024, "jobs"))]
    pub jobs: Option<u32>,
    /// Also write the result as JSON to FILE. Without
    /// FILE, write it to standard output, and the report
    /// to standard error
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-")]
    #[arg(verbatim_doc_comment, requires = "headless")]
    pub json: Option<PathBuf>,
}
