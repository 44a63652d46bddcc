//! Lets Compose resolve a file, and finds the other files and the variables that it needs for that.

use super::project::Project;
use crate::sources::{existing, read_text};
use schism::internal::env_var;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

/// The commands that can print a Compose file as JSON.
const COMPOSE_COMMANDS: [&[&str]; 2] = [&["docker", "compose"], &["docker-compose"]];

/// Whether a file is one of Compose, or its JSON.
pub(in crate::system) fn is_compose_file(path: &Path) -> bool {
    let ending = path.extension().unwrap_or_default().to_ascii_lowercase();
    ["yaml", "yml", "json"].iter().any(|known| ending == *known)
}

/// The output of `compose config` with these options.
fn print_config(path: &Path, options: &[&str]) -> Result<Output, String> {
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
            Ok(output) if output.status.success() => return Ok(output),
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

fn mentions_json(help: &[u8]) -> bool {
    String::from_utf8_lossy(help).contains("--format")
}

/// The different messages that Compose has logged, without their times and levels.
pub(super) fn parse_warnings(log: &str) -> BTreeSet<String> {
    let message = |line: &str| {
        let quoted = line.split_once(" msg=").map(|(_, text)| text);
        let text = quoted.and_then(|text| serde_json::from_str::<String>(text).ok());
        crate::printable(text.as_deref().or(quoted).unwrap_or(line))
    };
    log.lines().map(str::trim).filter(|line| !line.is_empty()).map(message).collect()
}

/// Also returns the warnings of Compose, such as that about a variable which is not set.
pub(super) fn read_project(path: &Path) -> Result<(Project, BTreeSet<String>), String> {
    let (bytes, log) = match is_json(path) {
        true => (std::fs::read(path).map_err(|it| it.to_string())?, Vec::new()),
        false => print_config(path, &["--format", "json"]).map(|it| (it.stdout, it.stderr))?,
    };
    let text = String::from_utf8(bytes).map_err(|_| "it is not UTF-8 text: save it as UTF-8")?;
    // The output keeps each `$` doubled, so that Compose could read it again.
    let json = serde_json::from_str(&text.trim_start_matches('\u{feff}').replace("$$", "$"));
    let mut project = parse_project(json.map_err(|error| format!("expected JSON: {error}"))?)?;
    // Compose has copied these variables to `environment`, but some versions keep the key.
    for service in project.services.values_mut().filter(|_| !is_json(path)) {
        service.others.remove("env_file");
    }
    for resource in project.secrets.values_mut().chain(project.configs.values_mut()) {
        if let (Some(name), None) = (&resource.environment, &resource.content) {
            resource.content = env_var(name).or_else(|| read_variable(path, name));
        }
    }
    Ok((project, parse_warnings(&String::from_utf8_lossy(&log))))
}

/// The value of a variable in the project's `.env`.
fn read_variable(path: &Path, name: &str) -> Option<String> {
    let all = String::from_utf8(print_config(path, &["--environment"]).ok()?.stdout).ok()?;
    all.lines().find_map(|line| Some(line.strip_prefix(name)?.strip_prefix('=')?.to_owned()))
}

pub(super) fn parse_project(mut json: Value) -> Result<Project, String> {
    // A file that was not printed by Compose may have empty keys, and one `tmpfs` without a list.
    let services = json.get_mut("services").and_then(Value::as_object_mut).into_iter().flatten();
    for service in services.filter_map(|(_, service)| service.as_object_mut()) {
        service.retain(|_, value| !value.is_null());
        if let Some(tmpfs) = service.get_mut("tmpfs").filter(|it| it.is_string()) {
            *tmpfs = vec![tmpfs.take()].into();
        }
    }
    // The error of serde would quote the value, which can be a secret.
    serde_path_to_error::deserialize(json).map_err(|error| {
        let expected = "expected the output of `docker compose config --format json`";
        format!("`{}` has a short form or a wrong type; {expected}", error.path())
    })
}

/// The Compose program that reads a file, unless that is JSON.
pub(in crate::system) fn programs_for(path: &Path) -> impl Iterator<Item = &'static str> {
    let is_needed = is_compose_file(path) && !is_json(path);
    COMPOSE_COMMANDS.into_iter().map(|words| words[0]).filter(move |_| is_needed)
}

pub(super) fn is_json(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending.eq_ignore_ascii_case("json"))
}

/// The files and the variables with which Compose resolves a file in the same way elsewhere.
///
/// Compose does not list the files of `extends` and `include`, so each YAML file counts that another one names.
pub(in crate::system) fn inputs_of(path: &Path) -> (Vec<PathBuf>, BTreeMap<String, String>) {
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
    let json = print_config(path, &["--format", "json", "--no-env-resolution"]);
    let json = json.or_else(|_| print_config(path, &["--format", "json"]));
    let json = json.map(|output| output.stdout).unwrap_or_default();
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
