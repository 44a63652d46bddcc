//! Lets Compose resolve a file, and parses its output.

use super::project::Project;
use crate::tools::ContainerTools;
use schism::internal::env_var;
use schism_base::text::without_mark;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;

/// Whether a file is one of Compose, or its JSON.
pub fn is_compose_file(path: &Path) -> bool {
    let ending = path.extension().unwrap_or_default().to_ascii_lowercase();
    ["yaml", "yml", "json"].iter().any(|known| ending == *known)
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
pub(super) fn read_project(
    path: &Path,
    tools: &dyn ContainerTools,
) -> Result<(Project, BTreeSet<String>), String> {
    let (bytes, log) = match is_json(path) {
        true => (std::fs::read(path).map_err(|it| it.to_string())?, String::new()),
        false => tools.print_config(path, &["--format", "json"]).map(|it| (it.config, it.log))?,
    };
    let text = String::from_utf8(bytes).map_err(|_| "it is not UTF-8 text: save it as UTF-8")?;
    // The output keeps each `$` doubled, so that Compose could read it again.
    let json = serde_json::from_str(&without_mark(&text).replace("$$", "$"));
    let mut project = parse_project(json.map_err(|error| format!("expected JSON: {error}"))?)?;
    // Compose has copied these variables to `environment`, but some versions keep the key.
    for service in project.services.values_mut().filter(|_| !is_json(path)) {
        service.others.remove("env_file");
    }
    for resource in project.secrets.values_mut().chain(project.configs.values_mut()) {
        if let (Some(name), None) = (&resource.environment, &resource.content) {
            resource.content = env_var(name).or_else(|| read_variable(path, name, tools));
        }
    }
    Ok((project, parse_warnings(&log)))
}

/// The value of a variable in the project's `.env`.
fn read_variable(path: &Path, name: &str, tools: &dyn ContainerTools) -> Option<String> {
    let all = String::from_utf8(tools.print_config(path, &["--environment"]).ok()?.config).ok()?;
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

pub fn is_json(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending.eq_ignore_ascii_case("json"))
}
