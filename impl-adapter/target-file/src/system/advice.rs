//! Finds out why the programs of a target file cannot start, so that errors give only advice that can help.

use super::search_order::is_package_folder;
use super::{NodeSpec, Topology, object_store};
use crate::search_path::{STANDARD_PATH, find_executable, find_program, is_executable};
use crate::template::Template;
use schism::Error;
use schism_base::text::without_mark;
use std::collections::BTreeSet;
use std::io::Read;
use std::path::{Path, PathBuf};

const CRLF: &str = "has Windows line ends (CRLF); save it with LF";
/// Shells and interpreters have one of these in their errors about a missing file.
const SIGNS_OF_ABSENCE: [&str; 7] = [
    "no such file",
    "not found",
    "cannot find",
    "cannot open",
    "can't open",
    "no module named",
    "not installed",
];

/// The first line of a text file, with a carriage return if it has one.
fn first_line(file: &Path) -> Option<String> {
    let mut start = Vec::new();
    std::fs::File::open(file).ok()?.take(256).read_to_end(&mut start).ok()?;
    let line = String::from_utf8_lossy(&start).split('\n').next()?.to_owned();
    (!start.contains(&0)).then_some(line)
}

fn is_shell(program: &str) -> bool {
    ["sh", "bash", "dash"].iter().any(|shell| Path::new(program).ends_with(shell))
}

/// Why Linux cannot run a file. `path` has the folders in which `env` would look for its interpreter, if they are
/// known.
fn find_obstacle(file: &Path, path: Option<&str>) -> Option<String> {
    if file.is_dir() {
        return Some("is a folder".to_owned());
    }
    if !is_executable(file) {
        return Some("is not executable; try `chmod +x`".to_owned());
    }
    let line = first_line(file)?;
    let Some(command) = without_mark(&line).strip_prefix("#!") else {
        // A shell runs such a file.
        return line.ends_with('\r').then(|| CRLF.to_owned());
    };
    let words: Vec<&str> = command.split_whitespace().collect();
    let (interpreter, behind_env) = match words[..] {
        [env, program] if env.ends_with("/env") => (env, Some(program)),
        _ => (*words.first()?, None),
    };
    // Perl accepts a carriage return after its options.
    if line.ends_with('\r') && !(words.len() > 1 && interpreter.contains("perl")) {
        return Some(CRLF.to_owned());
    }
    if without_mark(&line) != line && !interpreter.ends_with("/sh") {
        return Some("has a byte order mark before `#!`; save it without one".to_owned());
    }
    if interpreter.starts_with('/') && !Path::new(interpreter).exists() {
        return Some(format!(
            "names the interpreter {interpreter} after `#!`, which does not exist"
        ));
    }
    let (program, path) = behind_env.zip(path)?;
    let is_missing = !program.contains('/') && find_program(program, path).is_none();
    is_missing
        .then(|| format!("needs `{program}`, which is not installed; `path` can name its folder"))
}

impl NodeSpec {
    /// The relative paths in a command that lead to files only from the folder of the target file.
    fn misplaced_files<'a>(&'a self, command: &'a Template) -> impl Iterator<Item = String> + 'a {
        let is_misplaced = move |name: &String| {
            !name.starts_with('/')
                && name != command.program()
                && Some(command) != self.client.command()
                && self.preparation.files.iter().all(|(written, _)| written != name)
                && Path::new(&self.source.keys.scope.here).join(name).is_file()
        };
        command.paths().into_iter().map(|path| path.display().to_string()).filter(is_misplaced)
    }
}

impl Topology {
    /// Checks that the programs of all commands and the tests exist and can be run.
    pub fn verify_installed(&self) -> Result<(), Error> {
        let problem = match self.missing_program() {
            Some(program) => Some(self.describe_missing(program)),
            None => self.find_broken_program(),
        };
        problem.map_or(Ok(()), |text| Err(Error::new(self.with_missing_folders(text))))
    }

    fn describe_missing(&self, program: &str) -> String {
        let is_beside_file = Path::new(self.source.here()).join(program).is_file();
        let advice = match &self.install {
            _ if is_beside_file => {
                format!(", but it is beside the target file; write `{{here}}/{program}`")
            }
            _ if program == object_store::PROGRAM && self.object_store().is_some() => {
                format!("; the object store needs it: `{}`", object_store::INSTALLATION)
            }
            Some(packages) => {
                format!("; install it, for example with `apt-get install {packages}`")
            }
            None if program.contains('/') => ": there is no such file".to_owned(),
            None => String::new(),
        };
        format!("`{program}` is not installed{advice}")
    }

    /// Describes the first program or test that exists, but that Linux cannot run.
    fn find_broken_program(&self) -> Option<String> {
        let describe = |file: &Path, path: Option<&str>| {
            find_obstacle(file, path).map(|obstacle| format!("{} {obstacle}", file.display()))
        };
        let of_part = |part: &NodeSpec| {
            let path = format!("{}:{STANDARD_PATH}", part.path.variable());
            part.host_commands().find_map(|command| {
                let name = command.program();
                let file = find_executable(name, &path).or_else(|| find_program(name, &path))?;
                let own_paths = command.names().filter(|name| *name == "PATH").count();
                let is_known = own_paths == usize::from(part.path.first.is_some());
                describe(&file, is_known.then_some(&path))
            })
        };
        self.specs().find_map(of_part).or_else(|| {
            let path = [self.test_path(), Some(self.path.variable()), Some(STANDARD_PATH.into())];
            let path = path.into_iter().flatten().collect::<Vec<String>>().join(":");
            let is_known = self.specs().all(|it| !it.source.keys.env.contains_key("PATH"));
            let tests = self.test_files().into_iter().filter(|_| self.test_container().is_none());
            tests.into_iter().find_map(|test| describe(&test, is_known.then_some(&path)))
        })
    }

    /// Adds a line for each mistake in the target file that can explain why something did not start.
    pub fn with_advice(&self, error: String) -> String {
        let lowercase = error.to_lowercase();
        let lacks_file = SIGNS_OF_ABSENCE.iter().any(|sign| lowercase.contains(sign));
        let mut lines = BTreeSet::new();
        for part in self.specs() {
            for command in part.host_commands() {
                let scripts = command.paths().into_iter().filter(|it| is_crlf_script(it, command));
                lines.extend(scripts.map(|script| format!("\n{} {CRLF}.", script.display())));
                let misplaced = part.misplaced_files(command);
                let misplaced = misplaced.filter(|name| lacks_file && error.contains(name));
                lines.extend(misplaced.map(|name| {
                    format!("\nA node runs in a folder of its own, so write `{{here}}/{name}`.")
                }));
            }
        }
        let error = if lacks_file { self.with_missing_folders(error) } else { error };
        std::iter::once(error).chain(lines).collect()
    }

    /// Adds a line for each folder of `path` that does not exist, such as a venv that was not created.
    fn with_missing_folders(&self, error: String) -> String {
        let folders =
            self.specs().filter_map(|it| it.path.folders.as_deref()).flat_map(|it| it.split(':'));
        let is_missing =
            |it: &&str| !it.is_empty() && !is_package_folder(it) && !Path::new(it).is_dir();
        let missing: BTreeSet<&str> = folders.filter(is_missing).collect();
        let lines =
            missing.into_iter().map(|it| format!("\n`path` names {it}, which is no folder."));
        std::iter::once(error).chain(lines).collect()
    }

    /// The files of the test commands, unless they are built in or in an image.
    pub(super) fn test_files(&self) -> Vec<PathBuf> {
        let tests = self.tests().filter(|tests| tests.is_on_host()).into_iter();
        tests
            .flat_map(|tests| tests.commands.iter().map(|name| tests.folder().join(name)))
            .collect()
    }
}

/// Whether a command passes this file to a shell, and its lines end with CRLF.
fn is_crlf_script(file: &Path, command: &Template) -> bool {
    let Some(line) = Some(file).filter(|it| it.is_absolute() && it.is_file()).and_then(first_line)
    else {
        return false;
    };
    let is_for_shell = file.extension().is_some_and(|ending| ending == "sh")
        || (is_shell(command.program())
            && line.starts_with("#!")
            && line.split_whitespace().any(is_shell));
    is_for_shell && line.ends_with('\r')
}
