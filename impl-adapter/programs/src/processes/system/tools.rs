//! Runs Docker Compose and the container engines for the reader of target files, and finds the inputs of Compose.

use super::{is_compose_file, is_json};
use schism::internal::env_var;
use schism_target_file::sources::{existing, read_text};
use schism_target_file::tools::{ComposeOutput, ContainerTools};
use serde_json::Value;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The commands that can print a Compose file as JSON.
const COMPOSE_COMMANDS: [&[&str]; 2] = [&["docker", "compose"], &["docker-compose"]];

/// The tools of this computer.
pub(super) struct InstalledTools;

impl ContainerTools for InstalledTools {
    fn print_config(&self, path: &Path, options: &[&str]) -> Result<ComposeOutput, String> {
        let path = std::path::absolute(path).map_err(|error| error.to_string())?;
        for words in COMPOSE_COMMANDS {
            let command = || {
                let mut command = Command::new(words[0]);
                command
                    .args(&words[1..])
                    .stdin(Stdio::null())
                    .current_dir(path.parent().unwrap_or(&path));
                command
            };
            let output = command().arg("--file").arg(&path).arg("config").args(options).output();
            match output {
                Ok(output) if output.status.success() => {
                    let log = crate::printable(&String::from_utf8_lossy(&output.stderr));
                    return Ok(ComposeOutput { config: output.stdout, log });
                }
                // Docker may lack its plugin, and Compose 1 knows no JSON.
                Ok(output)
                    if command()
                        .args(["config", "--help"])
                        .output()
                        .is_ok_and(|it| mentions_json(&it.stdout)) =>
                {
                    let errors = crate::printable(String::from_utf8_lossy(&output.stderr).trim());
                    return Err(format!("Compose refuses it: {errors}"));
                }
                _ => {}
            }
        }
        Err("reading it needs `docker compose` or `docker-compose`, in version 2 or later, but no engine. Install one, or \
             name the output of `docker compose config --format json`"
        .to_owned())
    }

    fn ask_engine(&self, engine: &str, arguments: &[&str]) -> io::Result<String> {
        let output = Command::new(engine).args(arguments).stdin(Stdio::null()).output()?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned());
        }
        let errors = String::from_utf8_lossy(&output.stderr);
        Err(io::Error::other(crate::printable(errors.trim().lines().last().unwrap_or("it failed"))))
    }
}

fn mentions_json(help: &[u8]) -> bool {
    String::from_utf8_lossy(help).contains("--format")
}

/// The Compose program that reads a file, unless that is JSON.
pub(super) fn programs_for(path: &Path) -> impl Iterator<Item = &'static str> {
    let is_needed = is_compose_file(path) && !is_json(path);
    COMPOSE_COMMANDS.into_iter().map(|words| words[0]).filter(move |_| is_needed)
}

/// The files and the variables with which Compose resolves a file in the same way elsewhere.
///
/// Compose does not list the files of `extends` and `include`, so each YAML file counts that another one names.
pub(super) fn inputs_of(path: &Path) -> (Vec<PathBuf>, BTreeMap<String, String>) {
    let (mut files, mut variables) = (vec![path.to_owned()], BTreeMap::new());
    if is_json(path) {
        return (files, variables);
    }
    let mut open = files.clone();
    while let Some(file) = open.pop() {
        let text = read_text(&file).unwrap_or_default();
        let lines = || text.lines().filter(|line| !line.trim_start().starts_with('#'));
        let words = lines().flat_map(|line| line.split(|it| "\"',:=[]{}#".contains(it)));
        let words = words.map(|word| word.trim_start_matches([' ', '-']).trim()).chain([".env"]);
        let is_input = |word: &&str| {
            !word.starts_with('/') && (is_compose_file(word.as_ref()) || word.contains("env"))
        };
        let folder = file.with_file_name("");
        for named in existing(words.filter(is_input).map(|word| folder.join(word)).collect()) {
            if named.is_file() && !files.contains(&named) {
                files.push(named.clone());
                open.push(named);
            }
        }
        for rest in lines().flat_map(|line| line.split('$').skip(1)) {
            let mut words = rest
                .trim_start_matches('{')
                .split(|it: char| !it.is_ascii_alphanumeric() && it != '_');
            let name = words.next().filter(|it| !["", "HOME", "PATH", "PWD"].contains(it));
            variables.extend(name.and_then(|name| Some((name.to_owned(), env_var(name)?))));
        }
    }
    // Older versions of Compose lack the last option.
    let json = InstalledTools.print_config(path, &["--format", "json", "--no-env-resolution"]);
    let json = json.or_else(|_| InstalledTools.print_config(path, &["--format", "json"]));
    let json = json.map(|output| output.config).unwrap_or_default();
    let json: Value = serde_json::from_slice(&json).unwrap_or_default();
    let services = json["services"].as_object().into_iter().flat_map(serde_json::Map::values);
    let entries = services.filter_map(|service| service["env_file"].as_array()).flatten();
    files.extend(entries.filter_map(|it| it["path"].as_str().or(it.as_str())).map(PathBuf::from));
    // The default name is that of the directory. It is part of the names of images and hosts.
    let project = [
        ("COMPOSE_PROJECT_NAME", json["name"].as_str().map(str::to_owned)),
        ("COMPOSE_PROFILES", env_var("COMPOSE_PROFILES")),
    ];
    variables
        .extend(project.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))));
    (files, variables)
}
