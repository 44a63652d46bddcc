//! The command line as a library: a program registers its targets, and gets the commands `list`,
//! `check`, `replay`, `calibrate`, `history` and others for them.
//!
//! A command line for your own store takes five lines:
//!
//! ```no_run
//! # use schism::{Event, Io, Node, spec::kv};
//! # struct Server;
//! # impl Node for Server {
//! #     type Spec = kv::PutGet;
//! #     type Message = ();
//! #     type Timer = ();
//! #     type View = ();
//! #     fn step(&mut self, _: Event<Self>, _: &mut Io<Self>) {}
//! #     fn view(&self) {}
//! # }
//! fn boot(io: &mut Io<Server>) -> Server {
//! #   let _ = io; Server
//!     // ...
//! }
//!
//! fn main() -> std::process::ExitCode {
//!     schism_commands::cli().target("mystore", boot).main()
//! }
//! ```
//!
//! Commands write to the streams that they are given and return an exit code, so tests can run them
//! in one process.

use args::{Command, NodeCommand};
use console::{CliError, Console, Exit};
use mutant::Mutant;
use output_guard::OutputGuard;
use program::Program;
use scenario::{LiveRunner, RegisteredScenario};
use schism::check::{Check, check};
use schism::error::Error;
use schism_base::invariant;
use schism_core::campaign::StopFlag;
use schism_core::fault::Nemesis;
use schism_core::node::{Io, Node};
use schism_core::quote;
use schism_protocols::raft::Bounds;
#[cfg(doc)]
use schism_protocols::raft::coverage::Coverage;
use schism_search::saved_failure::is_target_file;
use std::ffi::OsString;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;
use std::process::ExitCode;
use target::Entry;

mod arena;
mod args;
mod assessment;
mod calibrate;
mod check;
mod confirm;
mod console;
mod demo;
mod docs;
mod explore;
mod generated_page;
mod hand_over;
mod history;
mod html;
mod init;
mod inspect;
mod json;
mod junit;
mod list;
pub mod matrix;
mod migrate;
mod mutant;
mod openmetrics;
mod options;
mod output_file;
mod output_guard;
mod perfetto;
mod program;
mod replay;
mod report;
mod run_store;
mod scenario;
mod schedule_input;
mod show;
mod shrink;
mod signals;
mod target;
#[cfg(test)]
mod tests;
mod time;

pub use args::values::seconds as parse_seconds;
pub use console::Streams;
pub use demo::create_temp_folder;
pub use scenario::{LiveOptions, LiveResult, LiveScenario, registers_as_json_lines};
pub use signals::stop_signals;

/// A command line without targets. Add some with [`Cli::target`] or [`Cli::check`].
pub fn cli() -> Cli {
    Cli {
        entries: Vec::new(),
        scenarios: Vec::new(),
        subcommands: Vec::new(),
        live_runner: None,
        declared_faults: Vec::new(),
        demo: None,
        canary: None,
        is_process: false,
        has_manual: false,
        missing: Vec::new(),
        files: Vec::new(),
        target_files: None,
        target_file_schema: None,
        target_file_resolver: None,
        version: env!("CARGO_PKG_VERSION"),
        made: arena::Arena::new(),
    }
}

/// Reads the target with this name from a file.
type ReadTarget = dyn Fn(&str) -> Result<Entry, Error> + Send + Sync;

/// Builds a command line; see [`cli`].
#[must_use = "a command line does nothing until its `main` is called"]
pub struct Cli {
    entries: Vec<Entry>,
    scenarios: Vec<RegisteredScenario>,
    subcommands: Vec<Subcommand>,
    /// Runs scenarios on real networks.
    live_runner: Option<Box<LiveRunner>>,
    /// The kinds of run outside of the simulator, by name, for `list faults`.
    declared_faults: Vec<(String, schism::internal::Capabilities)>,
    /// The target and the mutant for the demonstration, if not the first ones.
    demo: Option<(String, String)>,
    /// Whether to handle Ctrl-C and use colours, as a program of its own does.
    is_process: bool,
    /// Whether the command `docs` prints Schism's manual.
    has_manual: bool,
    /// The mutant that `calibrate` must always find, if not the first one.
    canary: Option<String>,
    /// Targets that this program was built without, each with the way to get it.
    missing: Vec<(String, String)>,
    /// The text that `show` prints, by the name of its target.
    files: Vec<(String, String)>,
    /// Reads targets from files.
    target_files: Option<Box<ReadTarget>>,
    /// Returns the JSON Schema of those files.
    target_file_schema: Option<fn() -> String>,
    target_file_resolver: Option<show::Resolver>,
    /// The text that `--version` prints after the name of the program.
    version: &'static str,
    /// The targets that were made from files and from commands after `--`.
    made: arena::Arena<Entry>,
}

/// The check that a target file describes, with any type of node.
pub struct FileTarget(Box<dyn FnOnce(String) -> Entry>);

impl FileTarget {
    /// Wraps a check for [`Cli::target_files`].
    pub fn new<N: Node>(check: Check<N>) -> FileTarget {
        FileTarget(Box::new(|name| Entry::new(name, "a target file", None, check)))
    }
}

impl Cli {
    /// Adds a system that claims to survive [everything](Nemesis::everything) and to be
    /// linearizable.
    pub fn target<N: Node>(
        self,
        name: &str,
        boot: impl Fn(&mut Io<N>) -> N + Send + Sync + 'static,
    ) -> Cli {
        let check = check(boot).survives(Nemesis::everything()).linearizable();
        self.check(name, "claims to survive everything and to be linearizable", check)
    }

    /// Adds a check with its own claims and properties. `description` describes it in `list`.
    pub fn check<N: Node>(mut self, name: &str, description: &str, check: Check<N>) -> Cli {
        self.entries.push(Entry::new(name.to_owned(), description, None, check));
        self
    }

    /// Adds a system whose nodes are processes of this machine. `list systems` shows it. The description and the
    /// check are created only when a command needs them.
    pub fn lazy_system(
        mut self,
        name: &'static str,
        description: impl FnOnce() -> String + Send + 'static,
        check: impl FnOnce() -> Check<schism_search::any_node::AnyNode> + Send + 'static,
    ) -> Cli {
        let target = Box::new(move || target::Target(check().named(name)));
        let entry = Entry::lazy(name.to_owned(), Box::new(description), target);
        self.entries.push(Entry { is_system: true, ..entry });
        self
    }

    /// Adds a system whose nodes are started by a command that the user writes after `--`, as in
    /// `check maelstrom:lin-kv -- ./my-node`. `check` gets the words of this command, or none if only the
    /// description of the target is needed.
    ///
    /// `check` also gets the names and values of Maelstrom's options,
    /// such as `("rate", "100")`, and must refuse those that it cannot honour.
    ///
    /// # Panics
    /// `check` fails without a command and options.
    pub fn node_program<N: Node>(
        self,
        name: &str,
        description: &str,
        check: impl Fn(&[String], &[(&str, &str)]) -> Result<Check<N>, Error> + Send + Sync + 'static,
    ) -> Cli {
        let listed = check(&[], &[]).unwrap_or_else(|error| panic!("{name}: {error}"));
        let mut cli = self.check(name, description, listed);
        let (name, description) = (name.to_owned(), description.to_owned());
        if let Some(entry) = cli.entries.last_mut() {
            entry.is_system = true;
            entry.with_command = Some(Box::new(move |nodes| {
                let mut check = check(&nodes.command, &nodes.options())?;
                nodes.repeat_in_reports(check.settings());
                Ok(Entry { is_system: true, ..Entry::new(name.clone(), &description, None, check) })
            }));
        }
        cli
    }

    /// Sets the function that reads a check from a target file. The commands call it for names that
    /// end with `.toml`.
    pub fn target_files(
        mut self,
        read: impl Fn(&Path) -> Result<FileTarget, Error> + Send + Sync + 'static,
    ) -> Cli {
        self.target_files = Some(Box::new(move |name| {
            let target = read(Path::new(name)).map_err(|error| error.with_context(name))?;
            Ok(Entry { is_system: true, ..(target.0)(name.to_owned()) })
        }));
        self
    }

    /// Sets the function that returns the JSON Schema of target files. `init` writes it beside each
    /// target file, and `show schema` prints it.
    pub fn target_file_schema(mut self, schema: fn() -> String) -> Cli {
        self.target_file_schema = Some(schema);
        self
    }

    /// Sets the version that `--version` prints, and that a failure names when it is handed over.
    /// The default is the version of this library.
    pub fn version(mut self, version: &'static str) -> Cli {
        self.version = version;
        self
    }

    /// Adds bounds for the Raft model to the last target. Within them, the model takes the same
    /// steps as the target's nodes. `--coverage` compares the runs with everything that the model
    /// can reach within these bounds, or within [`Coverage::BOUNDS`], where three nodes always vote
    /// and keep their whole logs.
    pub fn modelled(mut self, bounds: Bounds) -> Cli {
        if let Some(entry) = self.entries.last_mut() {
            entry.models.push(bounds);
        }
        self
    }

    /// Adds a version of a target with a known bug, checked as `mutant:ID`. `description` says what
    /// is wrong, `caught_by` names the properties that may find it (or one of their clauses, as in
    /// `reference: logs match`), and `known_steps` is the length of the shortest failing schedule
    /// known.
    pub fn mutant<N: Node>(
        mut self,
        id: &str,
        description: &str,
        caught_by: &[&str],
        known_steps: usize,
        check: Check<N>,
    ) -> Cli {
        let mutant = Mutant {
            id: id.to_owned(),
            caught_by: caught_by.iter().map(|&name| name.to_owned()).collect(),
            known_steps,
        };
        self.entries.push(Entry::new(format!("mutant:{id}"), description, Some(mutant), check));
        self
    }

    /// Adds another name for a target. Old command lines and saved failures with that name keep
    /// working.
    ///
    /// # Panics
    /// There is no target called `name`.
    pub fn alias(mut self, alias: &str, name: &str) -> Cli {
        let entry = self.entries.iter_mut().find(|entry| entry.name == name);
        let entry = entry.unwrap_or_else(|| panic!("there is no target `{name}`"));
        entry.aliases.push(alias.to_owned());
        self
    }

    /// Names a target that this program was built without. A command that names it fails, and
    /// its error ends with `what_to_do`, for example "build the program with `--features topic-log`".
    pub fn missing(mut self, name: &str, what_to_do: &str) -> Cli {
        self.missing.push((name.to_owned(), what_to_do.to_owned()));
        self
    }

    /// Adds a scenario, checked as `scenario:NAME`: a schedule with expectations. Its first comment
    /// describes it in `list`.
    pub fn scenario(mut self, target: &str, name: &str, text: &str) -> Cli {
        let [target, name, text] = [target, name, text].map(str::to_owned);
        self.scenarios.push(RegisteredScenario { name, target, text });
        self
    }

    /// Adds a command to the built-in ones. `description` describes it in the help. `run` gets the
    /// arguments, starting with the command's full name, and returns the exit code. It has to
    /// handle `--help` itself.
    ///
    /// # Panics
    /// Another command has this name.
    pub fn command(
        mut self,
        name: &'static str,
        description: &'static str,
        run: impl Fn(&[OsString], &mut Streams<'_>) -> u8 + Send + Sync + 'static,
    ) -> Cli {
        let exists = |subcommand: &Subcommand| subcommand.name == name;
        let taken = args::is_reserved(name) || self.subcommands.iter().any(exists);
        assert!(!taken, "there is a command `{name}` already");
        self.subcommands.push(Subcommand { name, description, run: Box::new(run), options: None });
        self
    }

    /// Describes the options of the command that was added last, for completions and to guard its outputs.
    pub fn with_options(mut self, options: fn() -> clap::Command) -> Cli {
        self.subcommands.last_mut().into_iter().for_each(|added| added.options = Some(options));
        self
    }

    /// Sets the function that runs scenarios on real networks, for `check scenario:NAME --live`. It
    /// gets all scenarios at once, and reports the index and result of each as soon as it ends.
    pub fn live(
        mut self,
        run: impl Fn(&[LiveScenario], &LiveOptions, &mut dyn FnMut(usize, Result<LiveResult, Error>))
        + Send
        + Sync
        + 'static,
    ) -> Cli {
        self.live_runner = Some(Box::new(run));
        self
    }

    /// Sets the target and the mutant for the demonstration. The default is the first of each.
    pub fn demo(mut self, target: &str, mutant: &str) -> Cli {
        self.demo = Some((target.to_owned(), format!("mutant:{mutant}")));
        self
    }

    /// Sets the mutant that every search of `calibrate` must find; the default is the first one. If
    /// one misses it, the measurement itself is broken. Choose one that is easy to find but needs a
    /// fault and a property.
    pub fn canary(mut self, mutant: &str) -> Cli {
        self.canary = Some(format!("mutant:{mutant}"));
        self
    }

    /// Runs the command with the arguments of this process.
    pub fn main(mut self) -> ExitCode {
        self.is_process = true;
        let arguments: Vec<OsString> = std::env::args_os().collect();
        Streams::with_process(|streams| ExitCode::from(self.run(&arguments, streams)))
    }

    /// Runs the command with these arguments, which start with its own name. Returns the exit code:
    /// 0 passed, 1 failed, 2 wrong usage or an error, 3 inconclusive.
    ///
    /// ```
    /// let (mut out, mut err) = (Vec::new(), Vec::new());
    /// let code = schism_commands::cli().main_with(&["schism", "list", "faults"], &mut out, &mut err);
    /// assert_eq!((code, err.len()), (0, 0));
    /// assert!(String::from_utf8_lossy(&out).contains("power-loss"));
    /// ```
    pub fn main_with(
        &self,
        arguments: &[impl AsRef<std::ffi::OsStr>],
        out: &mut dyn std::io::Write,
        err: &mut dyn std::io::Write,
    ) -> u8 {
        let mut nothing = std::io::empty();
        self.run(arguments, &mut Streams { input: &mut nothing, out, err, terminal: false })
    }

    /// Runs the command with these arguments and streams.
    pub fn run(&self, arguments: &[impl AsRef<std::ffi::OsStr>], streams: &mut Streams<'_>) -> u8 {
        let arguments: Vec<_> = arguments.iter().map(|word| word.as_ref().to_owned()).collect();
        let bisects = arguments.iter().any(|word| word == "--bisect");
        catch_unwind(AssertUnwindSafe(|| self.dispatch(&arguments, streams))).unwrap_or_else(
            |payload| {
                let Some(message) = invariant::message_of(&*payload) else {
                    resume_unwind(payload)
                };
                // In a process, the panic has just printed the schedule to the same stream.
                let text = message.lines().next().filter(|_| self.is_process).unwrap_or(message);
                let exit =
                    Console::new(streams, Default::default()).print_error(&CliError::new(text));
                // `git bisect run` would take the usual exit code for a bad commit.
                if bisects { Exit::NoBisect } else { exit }.code()
            },
        )
    }

    fn dispatch(&self, arguments: &[OsString], streams: &mut Streams<'_>) -> u8 {
        let program = Program::of(arguments.first()).with_version(self.version);
        let added = |position: usize| {
            let name = arguments.get(position)?;
            self.subcommands.iter().find(|known| name == known.name)
        };
        let asks_for_help = arguments.get(1).is_some_and(|word| word == "help");
        let help = added(2).filter(|_| asks_for_help).map(|added| (added, vec!["--help".into()]));
        if let Some((subcommand, rest)) =
            added(1).map(|added| (added, arguments[2..].to_vec())).or(help)
        {
            // Its arguments start with its full name, such as `schism serve`.
            let full_name = OsString::from(format!("{} {}", program.name, subcommand.name));
            let arguments = [vec![full_name], rest].concat();
            let matches = subcommand.options.map(|it| it().try_get_matches_from(&arguments));
            if let Some(Ok(matches)) = &matches
                && let Err(error) = self.guard_outputs((subcommand.name, matches), &program)
            {
                return Console::new(streams, Default::default()).exit_code(Err(error));
            }
            return (subcommand.run)(&arguments, streams);
        }
        // Callers that pass their own streams, such as tests, get plain text.
        let colours = self.is_process.then(console::colour_choices);
        let mut console = Console::new(streams, colours.unwrap_or_default());
        if self.is_process {
            console.columns = console::terminal_columns();
        }
        let result = match args::parse(&program, arguments, &self.subcommands) {
            Ok(arguments) => {
                console.warn(&arguments.warnings);
                let guard = |matches| self.guard_outputs(matches, &program);
                match (arguments.matches.subcommand().map(guard), arguments.command) {
                    // `git bisect run` would take the usual exit code for a bad commit.
                    (Some(Err(error)), Some(Command::Replay(args))) if args.bisect => {
                        console.print_error(&error);
                        Ok(Exit::NoBisect)
                    }
                    (Some(Err(error)), _) => Err(error),
                    (_, command) => self.run_command(command, &program, &mut console),
                }
            }
            Err(usage) => {
                console.topic = Some(docs::topic_of_usage(arguments.get(1)));
                usage.print(&mut console)
            }
        };
        let code = console.exit_code(result);
        if let Some(topic) =
            console.topic.filter(|_| self.has_manual && code == Exit::Misuse.code())
        {
            console.print_note(&format!("In the manual: {} {topic}", program.command("docs")));
        }
        code
    }

    fn guard_outputs(
        &self,
        (command, matches): (&str, &clap::ArgMatches),
        program: &Program,
    ) -> Result<(), CliError> {
        OutputGuard { cli: self, program, command, matches }.verify()
    }

    /// The description of all commands and their options.
    #[must_use]
    pub fn options(&self) -> clap::Command {
        args::command("schism", &self.subcommands)
    }

    fn run_command(
        &self,
        command: Option<Command>,
        program: &Program,
        console: &mut Console<'_, '_>,
    ) -> Result<Exit, CliError> {
        console.topic = command.as_ref().map(docs::topic_of_command);
        console.is_verbose = command.as_ref().is_some_and(Command::is_verbose)
            || self.variable("SCHISM_VERBOSE").is_some_and(|value| value != "0");
        // Callers that pass their own streams have no run directory with the rest of a report.
        console.abridges = self.is_process && !console.is_verbose;
        match command {
            None => demo::demo(self, program, console),
            Some(Command::List(args)) => list::list(self, &args, program, console),
            Some(Command::Check(args)) => check::check(self, &args, program, console),
            Some(Command::Replay(args)) => replay::replay(self, &args, program, console),
            Some(Command::Inspect(args)) => inspect::inspect(self, &args, program, console),
            Some(Command::Confirm(args)) => confirm::confirm(self, &args, program, console),
            Some(Command::Shrink(args)) => shrink::shrink(self, &args, program, console),
            Some(Command::Explore(args)) => explore::explore(self, &args, program, console),
            Some(Command::Calibrate(args)) => calibrate::calibrate(self, &args, program, console),
            Some(Command::Matrix(args)) => matrix::matrix(self, &args, program, console),
            Some(Command::History(args)) => history::history(&args, console),
            Some(Command::Init(args)) => init::init(self, &args, program, console),
            Some(Command::Show { name, json }) => {
                show::show(self, &name, json.file(), program, console)
            }
            Some(Command::Report(args)) => report::report(self, &args, program, console),
            Some(Command::Completions { shell }) => {
                args::completions(self, shell, &program.name, console)
            }
        }
    }

    /// An environment variable that replaces an option. Callers that pass their own streams have none.
    fn variable(&self, name: &str) -> Option<String> {
        schism::internal::env_var(name).filter(|_| self.is_process)
    }

    /// A flag that Ctrl-C, SIGTERM and SIGHUP set. Commands that do not call this end at once.
    fn stop_flag(&self) -> StopFlag {
        if self.is_process { signals::stop_flag() } else { StopFlag::default() }
    }

    /// The target with this name or alias.
    fn entry(&self, name: &str) -> Option<&Entry> {
        let called = |entry: &&Entry| entry.name == name || entry.aliases.iter().any(|a| a == name);
        self.entries.iter().find(called)
    }

    /// The target with this name or alias, or an error that suggests a similar name.
    fn find(&self, name: &str, program: &Program) -> Result<&Entry, CliError> {
        if let Some(read) = self.target_files.as_ref().filter(|_| is_target_file(name)) {
            let entry = read(name)
                .map_err(|error| CliError::from(error).with_topic(docs::topic_of_target(name)))?;
            return Ok(self.made.keep(entry));
        }
        self.entry(scenario::target_name(name)).ok_or_else(|| {
            if let Some(error) = self.missing_target(scenario::target_name(name)) {
                return error;
            }
            let near = self.near(name).map(|near| format!(": did you mean `{near}`?"));
            let list = program.command("list");
            CliError::new(format!(
                "unknown target `{}`{}\nTo see all targets: {list}",
                name.escape_debug(),
                near.unwrap_or_default()
            ))
        })
    }

    /// Like [`Cli::find`], with the command after `--` that starts the nodes.
    fn find_with_command(
        &self,
        name: &str,
        nodes: &NodeCommand,
        program: &Program,
    ) -> Result<&Entry, CliError> {
        let (entry, command) = (self.find(name, program)?, &nodes.command);
        match &entry.with_command {
            None if command.is_empty() => match nodes.options().first() {
                Some((option, _)) => Err(CliError::new(format!(
                    "--{option} is for Maelstrom targets; {name} is not one"
                ))),
                None => Ok(entry),
            },
            None => Err(CliError::new(format!("{} takes no command after `--`", entry.name))),
            Some(_) if command.is_empty() => Err(CliError::new(format!(
                "{name} needs the command that starts a node, as in: {} -- ./my-node",
                program.command(&format!("check {}", quote::shell(name)))
            ))),
            Some(with_command) => {
                let entry = with_command(nodes).map_err(|error| error.with_context(name))?;
                Ok(self.made.keep(entry))
            }
        }
    }

    /// The error for a target that this program was built without.
    fn missing_target(&self, name: &str) -> Option<CliError> {
        let is_named =
            |missing: &str| missing == name || missing.strip_prefix("mutant:") == Some(name);
        let (name, what_to_do) = self.missing.iter().find(|(missing, _)| is_named(missing))?;
        let text = format!("this program was built without the target `{name}`: {what_to_do}");
        Some(CliError::new(text))
    }

    /// The known name that is most similar to this one.
    fn near(&self, name: &str) -> Option<&str> {
        let name = name.to_lowercase();
        let lower: Vec<String> =
            self.entries.iter().map(|entry| entry.name.to_lowercase()).collect();
        let known: Vec<&str> = lower.iter().map(String::as_str).collect();
        let is_similar =
            |known: &&&str| !name.is_empty() && (known.contains(&name) || name.contains(**known));
        let near = schism_core::schedule::nearest_word(&name, &known)
            .or_else(|| known.iter().find(is_similar).copied())?;
        let index = known.iter().position(|known| *known == near)?;
        self.entries.get(index).map(|entry| entry.name.as_str())
    }
}

type RunSubcommand = dyn Fn(&[OsString], &mut Streams<'_>) -> u8 + Send + Sync;

/// A command that a program adds. It parses its own arguments.
struct Subcommand {
    name: &'static str,
    description: &'static str,
    run: Box<RunSubcommand>,
    options: Option<fn() -> clap::Command>,
}
