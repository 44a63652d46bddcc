//! The key `tests` of a target file: a folder of executables, whose names say when they run.

use super::containers::RoleContainer;
use super::document::Keys;
use super::errors::KeyErrors;
use super::invalid;
use super::role_names::role_name;
use crate::template::{Scope, Template};
use crate::tools::ContainerTools;
use schism_core::fault::TestKind;
use schism_core::schedule::is_setting_value;
use schism_linux_types::{ImageFile, ImageRoot};
use serde::{Deserialize, Serialize};
use std::io::Read;
use std::path::{Path, PathBuf};

/// The start of the names of other executables in the folder.
const HELPER: &str = "helper_";
/// Number of levels of subfolders in which tests are looked for, so that a pass can name them.
const SUBFOLDER_LEVELS: usize = 4;
/// The place of built-in tests on the machine of the clients.
const BUILT_IN_FOLDER: &str = "/schism/tmp/tests";

/// The folder in which Antithesis looks for the folders of tests in an image.
const FOLDER_IN_IMAGE: &str = "/opt/antithesis/test/v1";

/// The key `tests-image`.
pub(super) struct TestImage {
    pub container: RoleContainer,
    /// The keys of the role that it names, or else those of the top level.
    keys: Keys,
}

impl TestImage {
    /// Removes the key. `roles` has the keys of all roles.
    pub(super) fn read(
        top: &mut Keys,
        roles: &Keys,
        folder: &Path,
        tools: &dyn ContainerTools,
    ) -> Result<Option<TestImage>, KeyErrors> {
        let Some(value) = top.values.remove("tests-image") else { return Ok(None) };
        let role = role_name(value.as_str().unwrap_or_default().trim());
        let mut own = roles.clone().split_off(&format!("{role}."));
        if own.values.is_empty() {
            own.values.insert("image".to_owned(), value);
            own.files.extend(
                top.files.get("tests-image").map(|file| ("image".to_owned(), file.clone())),
            );
        }
        let keys = top.overridden_by(&own);
        let container = RoleContainer::read(&keys, folder, tools)
            .map_err(|error| invalid("tests-image", schism::Error::from(error)))?;
        let container = container
            .ok_or_else(|| invalid("tests-image", format!("the role {role} has no `image`")))?;
        Ok(Some(TestImage { container, keys }))
    }

    /// The folder of the tests in the image; `None` if `tests` names a real one.
    fn find_folder(&self, written: Option<&str>) -> Result<Option<String>, String> {
        let root = &self.container.image.root;
        if let Some(path) = written {
            return Ok((path.starts_with('/') && list_in_image(root, path).is_some())
                .then(|| path.to_owned()));
        }
        let entries = list_in_image(root, FOLDER_IN_IMAGE).unwrap_or_default();
        let folders = entries.into_iter().filter(|(_, file)| file.kind() == ImageFile::DIRECTORY);
        match &Vec::from_iter(folders.map(|(name, _)| format!("{FOLDER_IN_IMAGE}/{name}")))[..] {
            [] => Err(format!(
                "the image has no folder in {FOLDER_IN_IMAGE}, so name one with `tests`"
            )),
            [only] => Ok(Some(only.clone())),
            several => {
                Err(format!("choose one of {} with `tests`", crate::printable(&several.join(", "))))
            }
        }
    }
}

/// The names in a folder of an image, each with the file to which it leads.
fn list_in_image(root: &ImageRoot, path: &str) -> Option<Vec<(String, ImageFile)>> {
    let folder = root.resolve(path).ok()?.1.filter(|file| file.kind() == ImageFile::DIRECTORY)?;
    let follow = |(name, file): (Vec<u8>, ImageFile)| {
        let name = String::from_utf8_lossy(&name).into_owned();
        let end = root.resolve(&format!("{path}/{name}")).ok().and_then(|(_, end)| end);
        (name, end.unwrap_or(ImageFile { mode: 0, ..file }))
    };
    Some(root.list(folder.number).ok()?.into_iter().map(follow).collect())
}

/// The tests of a target file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TestFolder {
    /// The folder of the file that has the key, and the path from there.
    here: String,
    path: String,
    /// Whether that path is one in the image of the tests.
    is_in_image: bool,
    /// The names of the commands, sorted.
    pub commands: Vec<String>,
    /// The paths of executables in subfolders that are named like commands. They do not run.
    #[serde(skip)]
    pub in_subfolders: Vec<String>,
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

/// Whether a file in the folder is a command. A test that never runs would let its bugs pass, so that is an error.
fn is_command(name: &str, is_executable: bool) -> Result<bool, String> {
    let shown = name.escape_debug();
    match (TestKind::of(name), is_executable) {
        (None, true) if !name.starts_with(HELPER) => {
            Err(format!("`{shown}` must begin with one of {}, or {HELPER}", prefixes()))
        }
        (None, _) => Ok(false),
        // Editors leave such copies.
        (Some(_), _) if name.ends_with('~') => Ok(false),
        (Some(_), false) => Err(format!("`{shown}` is not executable; try `chmod +x`")),
        (Some(_), true) if !is_setting_value(name) || name.contains('=') => {
            Err(format!("a name has only letters, digits and `._:+-%@`, found `{shown}`"))
        }
        (Some(_), true) => Ok(true),
    }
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
        if is_command(&name, is_executable(path))? {
            let mut start = Vec::new();
            let file = std::fs::File::open(path);
            file.and_then(|file| file.take(256).read_to_end(&mut start)).map_err(unreadable)?;
            commands.push((name.into_owned(), String::from_utf8_lossy(&start).into_owned()));
        }
    }
    Ok(commands)
}

/// The executables below the subfolders of a folder that are named like commands, by their paths from there. The
/// search goes down this number of levels.
fn list_nested_commands(folder: &Path, levels: usize) -> Vec<String> {
    let entries = |folder: &Path| {
        let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
        let mut names: Vec<String> =
            entries.map(|it| it.file_name().to_string_lossy().into_owned()).collect();
        names.sort();
        names
    };
    let mut found = Vec::new();
    for name in entries(folder) {
        let below = folder.join(&name);
        let holds_libraries = name.starts_with(['.', '_'])
            || name.starts_with(HELPER)
            || name == "node_modules"
            || below.join("pyvenv.cfg").exists();
        if levels == 0 || holds_libraries || !below.is_dir() {
            continue;
        }
        let is_command = |file: &String| {
            let path = below.join(file);
            TestKind::of(file).is_some()
                && !file.ends_with('~')
                && path.is_file()
                && is_executable(&path)
        };
        let commands = entries(&below).into_iter().filter(is_command);
        let commands = commands.chain(list_nested_commands(&below, levels - 1));
        found.extend(commands.map(|file| crate::printable(&format!("{name}/{file}"))));
    }
    found
}

impl TestFolder {
    /// Removes the key, and lists its folder. That is one of the `known` files if their names begin with it.
    pub(super) fn read(
        keys: &mut Keys,
        known: &[(&str, &str)],
        folder: &Path,
        image: Option<&TestImage>,
    ) -> Result<Option<TestFolder>, KeyErrors> {
        let value = keys.values.remove("tests");
        let written = value.as_ref().and_then(toml::Value::as_str).map(str::trim);
        let in_image = image.map_or(Ok(None), |image| image.find_folder(written));
        let in_image = in_image.map_err(|error| invalid("tests-image", error))?;
        let Some(written) = in_image.as_deref().or(written) else { return Ok(None) };
        let keys = image.map_or(&*keys, |image| &image.keys);
        let here_of = |key: &str| keys.folder_of(key, folder).display().to_string();
        let inner = |(name, text): &(&str, &str)| {
            Some((name.strip_prefix(written)?.strip_prefix('/')?.to_owned(), (*text).to_owned()))
        };
        let built_in: Vec<(String, String)> = known.iter().filter_map(inner).collect();
        let here = here_of("tests");
        let path =
            written.strip_prefix("{here}").map_or(written, |rest| rest.trim_start_matches('/'));
        let mut commands = built_in.clone();
        commands.retain(|(name, _)| TestKind::of(name).is_some());
        let mut in_subfolders = Vec::new();
        if let Some(image) = image.filter(|_| in_image.is_some()) {
            let entries = list_in_image(&image.container.image.root, path).unwrap_or_default();
            for (name, file) in
                entries.into_iter().filter(|(_, file)| file.kind() != ImageFile::DIRECTORY)
            {
                let is_wanted =
                    is_command(&name, file.mode & 0o111 != 0).map_err(|it| invalid("tests", it))?;
                commands.extend(is_wanted.then_some((name, String::new())));
            }
        } else if built_in.is_empty() {
            let folder = Path::new(&here).join(path);
            commands = list_commands(&folder).map_err(|it| invalid("tests", it))?;
            in_subfolders = list_nested_commands(&folder, SUBFOLDER_LEVELS);
        }
        if commands.is_empty() {
            let mut text =
                format!("no executable in `{written}` begins with one of {}", prefixes());
            if let Some(nested) = in_subfolders.first() {
                text += &format!("; name the subfolder of `{nested}` instead");
            }
            return Err(invalid("tests", text));
        }
        let on_host = commands.iter().filter(|_| image.is_none());
        let first_lines = on_host.filter_map(|(_, text)| text.strip_prefix("#!")?.lines().next());
        let variable = |(key, value): (&String, &toml::Value)| {
            Some((format!("{}={}", key.strip_prefix("env.")?, value.as_str()?), here_of(key)))
        };
        Ok(Some(TestFolder {
            here,
            path: path.to_owned(),
            is_in_image: in_image.is_some(),
            interpreters: first_lines.flat_map(str::split_whitespace).map(str::to_owned).collect(),
            commands: commands.into_iter().map(|(name, _)| name).collect(),
            in_subfolders,
            built_in,
            variables: keys.values.iter().filter_map(variable).collect(),
        }))
    }

    /// The folders that `{here}` stands for.
    pub(super) fn folders_mut(&mut self) -> impl Iterator<Item = &mut String> {
        self.variables.iter_mut().map(|(_, here)| here).chain([&mut self.here])
    }

    /// Whether its files are real ones.
    pub(super) const fn is_on_host(&self) -> bool {
        self.built_in.is_empty() && !self.is_in_image
    }

    pub fn folder(&self) -> PathBuf {
        match self.built_in[..] {
            [] => Path::new(&self.here).join(&self.path),
            _ => BUILT_IN_FOLDER.into(),
        }
    }

    /// The variables of the commands, each as one word.
    pub(super) fn variables(&self, scope: &Scope) -> Result<Vec<Template>, KeyErrors> {
        let parse = |(text, here): &(String, String)| {
            let scope = Scope { here: here.clone(), ..scope.clone() };
            Template::parse_text(text, &scope).map_err(|error| invalid("env", error))
        };
        self.variables.iter().map(parse).collect()
    }
}
