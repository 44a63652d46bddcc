//! Refuses a command line whose outputs would destroy a file of the user's, as `check --json *.toml` would.
//!
//! The guard runs before any command. It takes the paths from clap's matches, and treats each one as an output file
//! unless [`PathUse::of`] says otherwise, so a new option is guarded by default.

mod content;

use crate::args::NodeCommand;
use crate::console::CliError;
use crate::program::Program;
use crate::schedule_input::with_saved_options;
use crate::{Cli, history, is_target_file, scenario};
use clap::ArgMatches;
use content::Content;
use std::path::{Component, Path, PathBuf};

/// The way in which a command uses a path.
enum PathUse {
    Input,
    /// A file that the command replaces with this content.
    Output(Content),
    /// A directory to which the command only adds files, or which must be empty.
    Directory,
}

impl PathUse {
    /// `id` is clap's name of the argument.
    fn of(command: &str, id: &str) -> PathUse {
        match (command, id) {
            ("fault", "control") | (_, "file" | "files" | "expect" | "compare" | "read") => {
                PathUse::Input
            }
            (
                _,
                "folder" | "folders" | "save" | "store" | "corpus" | "data" | "hand_over" | "disks",
            ) => PathUse::Directory,
            (_, "markdown") => PathUse::Output(Content::Page),
            (_, "out") => PathUse::Output(Content::Schedule),
            (_, "history" | "write") => PathUse::Output(Content::History),
            _ => PathUse::Output(Content::Result),
        }
    }
}

/// The inputs, each with the output that may update it in place, because both have the same kind of content.
const UPDATES: [(&str, &str); 2] = [("compare", "json"), ("file", "out")];

/// The arguments that can name a target or a schedule.
const TARGET_IDS: [&str; 7] = ["targets", "target", "on", "against", "model", "what", "name"];

/// A path on the command line.
struct PathArgument<'a> {
    id: &'a str,
    path: &'a Path,
    usage: PathUse,
}

impl PathArgument<'_> {
    fn option(&self) -> String {
        format!("--{}", self.id.replace('_', "-"))
    }

    fn refusal(&self, description: &str) -> CliError {
        let (option, path) = (self.option(), self.path.display());
        let advice = match self.id {
            "json" => "Name another file after --json, or use --json=- for standard output",
            _ => "Name another file",
        };
        CliError::new(format!("{option} would overwrite {path}, which is {description}\n{advice}"))
    }
}

/// The parsed arguments of one command.
pub(crate) struct OutputGuard<'a> {
    pub cli: &'a Cli,
    pub program: &'a Program,
    pub command: &'a str,
    pub matches: &'a ArgMatches,
}

impl OutputGuard<'_> {
    /// Fails if an output is also an input or another output, or has content of another kind that must be kept.
    pub(crate) fn verify(&self) -> Result<(), CliError> {
        let arguments = self.path_arguments();
        for output in &arguments {
            let PathUse::Output(content) = output.usage else { continue };
            // Pipes and devices keep nothing, and a directory cannot be opened as a file.
            let is_special = output.path.metadata().is_ok_and(|data| !data.is_file());
            if is_special || (output.id == "json" && output.path == Path::new("-")) {
                continue;
            }
            let others = arguments.iter().filter(|other| other.id != output.id);
            for other in others.filter(|other| is_same_file(other.path, output.path)) {
                match other.usage {
                    PathUse::Input if UPDATES.contains(&(other.id, output.id)) => {}
                    PathUse::Input => return Err(output.refusal("an input of this command")),
                    _ => return Err(output.refusal(&format!("the path of {}", other.option()))),
                }
            }
            self.verify_replacement(output, content)?;
        }
        // Only this link replaces a file in a store.
        let links = self.values::<PathBuf>("store").into_iter().map(|store| store.join("latest"));
        for path in links {
            let link = PathArgument { id: "store", path: &path, usage: PathUse::Directory };
            self.verify_replacement(&link, Content::Result)?;
        }
        Ok(())
    }

    fn verify_replacement(&self, output: &PathArgument<'_>, new: Content) -> Result<(), CliError> {
        // A command may create the missing directory in `new/../old.toml`.
        let path = resolve(output.path);
        if !path.is_file() {
            return Ok(());
        }
        let old = Content::of(&path);
        if let Some(old) = old.filter(|old| ![new, Content::Result].contains(old)) {
            return Err(output.refusal(old.description()));
        }
        // `show` also writes its result for an invalid target file, whose inputs are unknown.
        if self.command == "show" && old.is_none() && path.metadata().is_ok_and(|it| it.len() > 0) {
            return Err(output.refusal("not an earlier result"));
        }
        // A script may mention the name of a result without reading it.
        let inputs = self.indirect_inputs(old != Some(new));
        if inputs.iter().any(|input| is_same_file(input, &path)) {
            return Err(output.refusal("an input of this command"));
        }
        Ok(())
    }

    /// Empty if the command has no argument with this id and type.
    fn values<T: Clone + Send + Sync + 'static>(&self, id: &str) -> Vec<&T> {
        self.matches.try_get_many(id).ok().flatten().into_iter().flatten().collect()
    }

    fn path_arguments(&self) -> Vec<PathArgument<'_>> {
        let mut arguments = Vec::new();
        for id in self.matches.ids().map(clap::Id::as_str) {
            for path in self.values::<PathBuf>(id) {
                let usage = PathUse::of(self.command, id);
                let is_stdin = matches!(usage, PathUse::Input) && path == Path::new("-");
                let path = if is_stdin { Path::new("/dev/stdin") } else { path };
                arguments.push(PathArgument { id, path, usage });
            }
        }
        arguments
    }

    /// The files that the inputs lead to: the histories of a table, and the files of targets. With `guesses`, also
    /// those whose names occur in scripts. The command itself reports an input that cannot be read.
    fn indirect_inputs(&self, guesses: bool) -> Vec<PathBuf> {
        let tables = self.values::<PathBuf>("expect");
        let mut files: Vec<PathBuf> =
            tables.into_iter().flat_map(|table| history::listed_files(table)).collect();
        let mut nodes = NodeCommand::default();
        nodes.command = self.values::<String>("command").into_iter().cloned().collect();
        for target in self.target_names() {
            let (target, words) = target.split_once(" -- ").unwrap_or((&target, ""));
            files.extend(shlex::split(words).into_iter().flatten().map(PathBuf::from));
            let (name, nodes) = with_saved_options(target, &nodes);
            files.extend(is_target_file(name).then(|| name.into()));
            let entry = self.cli.find_with_command(name, &nodes, self.program).ok();
            if let Some(sources) = entry.and_then(|entry| entry.target.0.subject.sources()) {
                // Only the list for real time has guesses.
                let sources = sources.list(!guesses);
                files.extend(sources.own.into_iter().chain(sources.programs));
            }
        }
        files
    }

    /// The targets of the command line, and those that its schedules name.
    fn target_names(&self) -> Vec<String> {
        let given = TARGET_IDS.iter().flat_map(|id| self.values::<String>(id));
        let mut names: Vec<String> = given.cloned().collect();
        let scenarios = names.iter().map(|name| name.trim_start_matches(scenario::PREFIX).into());
        let schedules: Vec<PathBuf> =
            scenarios.chain(self.values::<PathBuf>("file").into_iter().cloned()).collect();
        // Reading a pipe would take the schedule away from the command.
        for file in schedules.iter().filter(|file| file.is_file()) {
            let target =
                schism_search::saved_failure::read(file).ok().and_then(|saved| saved.target);
            names.extend(target.map(|target| scenario::target_name(&target).to_owned()));
        }
        names
    }
}

/// Whether two paths lead to one file, which need not exist yet.
fn is_same_file(first: &Path, second: &Path) -> bool {
    #[cfg(unix)]
    if let (Ok(first), Ok(second)) = (first.metadata(), second.metadata()) {
        use std::os::unix::fs::MetadataExt;
        return (first.dev(), first.ino()) == (second.dev(), second.ino());
    }
    resolve(first) == resolve(second)
}

/// Like [`Path::canonicalize`], but the path and the targets of its links need not exist.
fn resolve(path: &Path) -> PathBuf {
    /// Linux follows as many.
    const LINKS_MAX: usize = 40;
    let mut resolved = Path::new(".").canonicalize().unwrap_or_default();
    for component in path.components() {
        if component == Component::ParentDir {
            resolved.pop();
            continue;
        }
        resolved.push(component);
        for _ in 0..LINKS_MAX {
            let Ok(target) = resolved.read_link() else { break };
            resolved.set_file_name(target);
        }
        let parent = resolved.parent().and_then(|parent| parent.canonicalize().ok());
        let new = parent.zip(resolved.file_name()).map(|(parent, name)| parent.join(name));
        resolved = resolved.canonicalize().ok().or(new).unwrap_or(resolved);
    }
    resolved
}
