//! The key `tests` of a target file: a folder of executables, whose names say when they run.

use super::table::Keys;
use super::{absolute_folder, invalid};
use crate::processes::template::{Scope, Template};
use schism::Error;
use schism::fault::TestKind;
use schism::schedule::is_setting_value;
use serde::{Deserialize, Serialize};
use std::io::Read;
use std::path::{Path, PathBuf};

/// The start of the names of other executables in the folder.
const HELPER: &str = "helper_";
/// The place of built-in tests on the machine of the clients.
const BUILT_IN_FOLDER: &str = "/schism/tmp/tests";

/// The tests of a target file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(in crate::processes) struct TestFolder {
    /// The folder of the file that has the key, and the path from there.
    here: String,
    path: String,
    /// The names of the commands, sorted.
    pub commands: Vec<String>,
    /// The programs that their first lines name.
    pub interpreters: Vec<String>,
    /// The name and the text of each file, if the folder is one of the known files.
    pub built_in: Vec<(String, String)>,
    /// The entries of `env` at the top level as `NAME=VALUE`, each with the folder of its file.
    variables: Vec<(String, String)>,
}

#[cfg(unix)]
fn is_executable(path: &Path) -> bool {
    use std::os::unix::fs::PermissionsExt;
    path.metadata().is_ok_and(|data| data.permissions().mode() & 0o111 != 0)
}

#[cfg(not(unix))]
fn is_executable(path: &Path) -> bool {
    path.file_name().and_then(|name| TestKind::of(name.to_str()?)).is_some()
}

fn prefixes() -> String {
    TestKind::PREFIXES.map(|(_, prefix)| prefix).join(", ")
}

/// The name and the first line of each command in a folder.
fn list_commands(folder: &Path) -> Result<Vec<(String, String)>, String> {
    let unreadable = |error| format!("{}: {error}", folder.display());
    let mut paths: Vec<PathBuf> = Vec::new();
    for entry in std::fs::read_dir(folder).map_err(unreadable)? {
        paths.push(entry.map_err(unreadable)?.path());
    }
    paths.sort();
    let mut commands = Vec::new();
    for path in paths.iter().filter(|path| !path.is_dir()) {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let shown = name.escape_debug();
        // A test that never runs would let its bugs pass.
        match (TestKind::of(&name), is_executable(path)) {
            (None, true) if !name.starts_with(HELPER) => {
                return Err(format!(
                    "`{shown}` must begin with one of {}, or {HELPER}",
                    prefixes()
                ));
            }
            (None, _) => {}
            // Editors leave such copies.
            (Some(_), _) if name.ends_with('~') => {}
            (Some(_), false) => return Err(format!("`{shown}` is not executable; try `chmod +x`")),
            (Some(_), true) if !is_setting_value(&name) || name.contains('=') => {
                return Err(format!(
                    "a name has only letters, digits and `._:+-%@`, found `{shown}`"
                ));
            }
            (Some(_), true) => {
                let mut start = Vec::new();
                let file = std::fs::File::open(path);
                file.and_then(|file| file.take(256).read_to_end(&mut start)).map_err(unreadable)?;
                commands.push((name.into_owned(), String::from_utf8_lossy(&start).into_owned()));
            }
        }
    }
    Ok(commands)
}

impl TestFolder {
    /// Removes the key, and lists its folder. That is one of the `known` files if their names begin with it.
    pub(super) fn read(
        keys: &mut Keys,
        known: &[(&str, &str)],
        folder: &Path,
    ) -> Result<Option<TestFolder>, Error> {
        let Some(value) = keys.values.remove("tests") else { return Ok(None) };
        let written = value.as_str().ok_or_else(|| invalid("tests", "expected a folder"))?.trim();
        let here_of = |key: &str| {
            absolute_folder(keys.files.get(key).and_then(|file| file.parent()).unwrap_or(folder))
        };
        let inner = |(name, text): &(&str, &str)| {
            Some((name.strip_prefix(written)?.strip_prefix('/')?.to_owned(), (*text).to_owned()))
        };
        let built_in: Vec<(String, String)> = known.iter().filter_map(inner).collect();
        let here = here_of("tests");
        let path =
            written.strip_prefix("{here}").map_or(written, |rest| rest.trim_start_matches('/'));
        let mut commands = built_in.clone();
        commands.retain(|(name, _)| TestKind::of(name).is_some());
        if built_in.is_empty() {
            commands =
                list_commands(&Path::new(&here).join(path)).map_err(|it| invalid("tests", it))?;
        }
        if commands.is_empty() {
            let text = format!("no executable in `{written}` begins with one of {}", prefixes());
            return Err(invalid("tests", text));
        }
        let first_lines =
            commands.iter().filter_map(|(_, text)| text.strip_prefix("#!")?.lines().next());
        let variable = |(key, value): (&String, &toml::Value)| {
            Some((format!("{}={}", key.strip_prefix("env.")?, value.as_str()?), here_of(key)))
        };
        Ok(Some(TestFolder {
            here,
            path: path.to_owned(),
            interpreters: first_lines.flat_map(str::split_whitespace).map(str::to_owned).collect(),
            commands: commands.into_iter().map(|(name, _)| name).collect(),
            built_in,
            variables: keys.values.iter().filter_map(variable).collect(),
        }))
    }

    /// The folders that `{here}` stands for.
    pub(super) fn folders_mut(&mut self) -> impl Iterator<Item = &mut String> {
        self.variables.iter_mut().map(|(_, here)| here).chain([&mut self.here])
    }

    pub(in crate::processes) fn folder(&self) -> PathBuf {
        match self.built_in[..] {
            [] => Path::new(&self.here).join(&self.path),
            _ => BUILT_IN_FOLDER.into(),
        }
    }

    /// The variables of the commands, each as one word.
    pub(super) fn variables(&self, scope: &Scope) -> Result<Vec<Template>, Error> {
        let parse = |(text, here): &(String, String)| {
            let scope = Scope { here: here.clone(), ..scope.clone() };
            Template::parse_text(text, &scope).map_err(|error| invalid("env", error))
        };
        self.variables.iter().map(parse).collect()
    }
}
