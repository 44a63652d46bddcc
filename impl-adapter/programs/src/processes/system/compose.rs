//! Turns a Compose file into the keys of a target file, with a role for each service. Compose itself reads the YAML, and
//! resolves its variables, anchors and includes; see the Compose Specification.

#[cfg(test)]
mod tests;

use super::container_keys::{NO_CHECK, SECRETS_FOLDER, health_command, literal_command};
use super::role_names::role_name;
use crate::processes::images::IMAGE_FOLDER;
use crate::processes::template::escape;
use serde_json::{Map, Value};
use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Command, Stdio};
use toml::Table;

/// The commands that can print a Compose file as JSON.
const COMPOSE_COMMANDS: [&[&str]; 2] = [&["docker", "compose"], &["docker-compose"]];
/// The faults that a Compose file is taken to survive.
const CLAIM: &str = "crashes partitions down:1";

/// The time for a start, in seconds, that a service gets beyond its `start_period`.
const START_MARGIN: f64 = 90.0;

/// The keys of a service that are read.
const SUPPORTED: &str = "command configs container_name depends_on deploy entrypoint environment expose healthcheck \
    hostname image init links networks platform ports read_only restart scale secrets stdin_open stop_grace_period \
    stop_signal tmpfs user volumes working_dir";
/// Those that make no difference for its programs.
const IRRELEVANT: &str =
    "annotations attach build develop env_file label_file labels logging profiles pull_policy";
/// The limits and privileges that are not simulated. A call that needs a missing privilege is reported by itself.
const LEFT_OUT: &str = "cap_add cap_drop cpu_count cpu_period cpu_quota cpu_shares cpus cpuset mem_limit \
    mem_reservation mem_swappiness memswap_limit oom_kill_disable oom_score_adj pids_limit privileged security_opt \
    shm_size sysctls ulimits";

/// A Compose file as a target file.
pub(super) struct Translation {
    pub keys: Table,
    /// Each key that is not simulated, with its service.
    pub left_out: Vec<String>,
}

/// Whether a file is one of Compose, or its JSON.
pub(super) fn is_compose_file(path: &Path) -> bool {
    let ending = path.extension().unwrap_or_default().to_ascii_lowercase();
    ["yaml", "yml", "json"].iter().any(|known| ending == *known)
}

fn print_as_json(path: &Path) -> Result<Vec<u8>, String> {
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
        let output =
            command().arg("--file").arg(&path).args(["config", "--format", "json"]).output();
        match output {
            Ok(output) if output.status.success() => return Ok(output.stdout),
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

pub(super) fn read(path: &Path) -> Result<Translation, String> {
    let is_json = is_json(path);
    let bytes = if is_json {
        std::fs::read(path).map_err(|it| it.to_string())?
    } else {
        print_as_json(path)?
    };
    let text = String::from_utf8(bytes).map_err(|_| "it is not UTF-8 text: save it as UTF-8")?;
    // The output keeps each `$` doubled, so that Compose could read it again.
    let project = serde_json::from_str(&text.trim_start_matches('\u{feff}').replace("$$", "$"));
    let project = project.map_err(|error| format!("expected JSON: {error}"))?;
    let mut translation = translate(&project, path.parent().unwrap_or(path))?;
    let overrides = ["override.yaml", "override.yml"].map(|ending| path.with_extension(ending));
    for file in overrides.iter().filter(|file| !is_json && file.is_file()) {
        translation.left_out.push(format!("the changes of {}", file.display()));
    }
    Ok(translation)
}

/// The Compose program that reads a file, unless that is JSON.
pub(super) fn programs_for(path: &Path) -> impl Iterator<Item = &'static str> {
    let is_needed = is_compose_file(path) && !is_json(path);
    COMPOSE_COMMANDS.into_iter().map(|words| words[0]).filter(move |_| is_needed)
}

fn is_json(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending.eq_ignore_ascii_case("json"))
}

fn translate(project: &Value, folder: &Path) -> Result<Translation, String> {
    let services = project["services"].as_object().filter(|services| !services.is_empty());
    let services = services.ok_or("it has no services")?;
    let (mut roles, mut left_out) = (Table::new(), Vec::new());
    for (name, keys) in
        services.iter().filter(|(_, keys)| keys["scale"] != 0 && keys["deploy"]["replicas"] != 0)
    {
        let service = Service { name, keys, project, folder };
        let role = service
            .to_role(&mut left_out)
            .map_err(|error| format!("the service `{name}`: {error}"))?;
        if roles.insert(role_name(name), role.into()).is_some() {
            return Err(format!(
                "two services would be the role `{}`; rename one",
                role_name(name)
            ));
        }
    }
    let mut keys = Table::from_iter([
        ("survives".to_owned(), CLAIM.into()),
        ("roles".to_owned(), roles.into()),
    ]);
    let periods = services.values().filter_map(|keys| text(&keys["healthcheck"]["start_period"]));
    if let Some(longest) = periods.filter_map(|period| parse_seconds(&period)).reduce(f64::max) {
        let time = || format_seconds(longest + START_MARGIN).into();
        keys.extend(["start-timeout", "settle"].map(|key| (key.to_owned(), time())));
    }
    Ok(Translation { keys, left_out })
}

fn is_set(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => false,
        Value::Array(items) => !items.is_empty(),
        Value::Object(entries) => entries.values().any(is_set),
        _ => true,
    }
}

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flat_map(Map::iter)
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        _ => None,
    }
}

fn texts(value: &Value) -> Vec<String> {
    text(value).into_iter().chain(items(value).iter().filter_map(text)).collect()
}

/// A real path in the form that tells it from the name of a volume.
fn on_host(path: &str) -> String {
    if path.starts_with(['/', '.', '~']) { path.to_owned() } else { format!("./{path}") }
}

/// Fails if an object sets a key that is not one of these. `path` comes before its name.
fn refuse_others(object: &Value, path: &str, known: &str) -> Result<(), String> {
    let is_other = |(key, value): &(&String, &Value)| {
        is_set(value)
            && !key.starts_with("x-")
            && known.split_whitespace().all(|known| known != *key)
    };
    match entries(object).find(is_other) {
        Some((key, _)) => Err(format!("`{path}{}` is not supported", key.escape_debug())),
        None => Ok(()),
    }
}

struct Service<'a> {
    name: &'a str,
    keys: &'a Value,
    project: &'a Value,
    /// That of the file.
    folder: &'a Path,
}

impl Service<'_> {
    /// Refuses what is not supported, and notes what is left out.
    fn verify(&self, left_out: &mut Vec<String>) -> Result<(), String> {
        let keys = self.keys;
        refuse_others(keys, "", &[SUPPORTED, IRRELEVANT, LEFT_OUT].join(" "))?;
        refuse_others(&keys["deploy"], "deploy.", "labels mode replicas resources")?;
        for (_, network) in entries(&keys["networks"]) {
            refuse_others(network, "networks.", "aliases priority")?;
        }
        if text(&keys["platform"])
            .is_some_and(|it| !["linux", "linux/amd64", "linux/x86_64"].contains(&&*it))
        {
            return Err("`platform` must be linux/amd64".to_owned());
        }
        let lists = ["command", "entrypoint", "ports", "volumes", "secrets", "configs"]
            .map(|key| (key, keys[key].is_array()));
        let tables =
            ["environment", "depends_on", "networks"].map(|key| (key, keys[key].is_object()));
        if let Some((key, _)) =
            lists.iter().chain(&tables).find(|(key, fits)| !fits && is_set(&keys[key]))
        {
            return Err(format!(
                "`{key}` has a short form; expected the output of `docker compose config --format json`"
            ));
        }
        let limits = LEFT_OUT.split_whitespace().filter(|key| is_set(&keys[key]));
        let limits =
            limits.chain(is_set(&keys["deploy"]["resources"]).then_some("deploy.resources"));
        left_out.extend(limits.map(|key| format!("`{key}` of {}", self.name)));
        Ok(())
    }

    fn to_role(&self, left_out: &mut Vec<String>) -> Result<Table, String> {
        self.verify(left_out)?;
        let (keys, mut role) = (self.keys, Table::new());
        let mut set = |key: &str, value: Option<toml::Value>| {
            role.extend(value.map(|value| (key.to_owned(), value)));
        };
        let list = |words: Vec<String>| (!words.is_empty()).then(|| words.into());
        set("image", Some(self.image()?.into()));
        for (key, own) in [("start", "command"), ("entrypoint", "entrypoint")] {
            let words: Vec<String> =
                texts(&keys[own]).into_iter().skip_while(String::is_empty).collect();
            set(key, keys[own].is_array().then(|| literal_command(&words).into()));
        }
        let variable =
            |(name, value): (&String, &Value)| Some((name.clone(), escape(&text(value)?).into()));
        set(
            "env",
            Some(entries(&keys["environment"]).filter_map(variable).collect::<Table>().into()),
        );
        for (key, own) in [
            ("image-user", "user"),
            ("workdir", "working_dir"),
            ("hostname", "hostname"),
            ("stop-signal", "stop_signal"),
            ("stop-timeout", "stop_grace_period"),
        ] {
            let value = text(&keys[own]).map(|it| {
                if key == "stop-timeout" {
                    parse_seconds(&it).map_or(it, format_seconds)
                } else {
                    it
                }
            });
            set(key, value.map(Into::into));
        }
        for (key, own) in
            [("init", "init"), ("read-only", "read_only"), ("stdin-open", "stdin_open")]
        {
            set(key, (keys[own] == true).then_some(true.into()));
        }
        let (volumes, tmpfs) = self.mounts(left_out)?;
        set("volumes", list(volumes));
        set("tmpfs", list(tmpfs));
        set("networks", list(entries(&keys["networks"]).map(|(name, _)| name.clone()).collect()));
        set("aliases", list(self.aliases()));
        set("after", list(self.earlier_roles()));
        if self.is_job() {
            set("once", Some(true.into()));
            return Ok(role);
        }
        set(
            "nodes",
            keys["deploy"]["replicas"].as_i64().or(keys["scale"].as_i64()).map(Into::into),
        );
        set("port", self.only_port().map(Into::into));
        let is_disabled = keys["healthcheck"]["disable"] == true;
        let health = is_disabled
            .then(|| NO_CHECK.to_owned())
            .or_else(|| health_command(&texts(&keys["healthcheck"]["test"])));
        set("health", health.map(Into::into));
        match text(&keys["restart"]) {
            Some(policy) if policy.contains(':') => {
                return Err("`restart` with a number of retries is not supported".to_owned());
            }
            policy => set("restart", policy.filter(|policy| policy != "no").map(Into::into)),
        }
        Ok(role)
    }

    /// Compose names an image that it builds after the project, whose name changes with that of its folder.
    fn image(&self) -> Result<String, String> {
        let saved = format!("./{IMAGE_FOLDER}/{}.tar", self.name);
        match (text(&self.keys["image"]), text(&self.project["name"])) {
            (Some(image), _) => Ok(image),
            _ if self.keys["build"].is_null() => {
                Err("it has neither `image` nor `build`".to_owned())
            }
            (None, Some(project)) if !self.folder.join(&saved).is_file() => {
                Ok(format!("{project}-{}", self.name.to_lowercase()))
            }
            (None, _) => Ok(saved),
        }
    }

    fn is_job(&self) -> bool {
        let mut services = entries(&self.project["services"]);
        services.any(|(_, other)| {
            other["depends_on"][self.name]["condition"] == "service_completed_successfully"
        })
    }

    /// A role with a health check counts as started only when that succeeds. That may need the roles which only wait for
    /// its start, as in a cluster.
    fn earlier_roles(&self) -> Vec<String> {
        let waits = |(name, dependency): &(&String, &Value)| {
            let other = &self.project["services"][name];
            other.is_object()
                && (dependency["condition"] != "service_started"
                    || !is_set(&other["healthcheck"]["test"]))
        };
        entries(&self.keys["depends_on"]).filter(waits).map(|(name, _)| role_name(name)).collect()
    }

    /// The TCP port of the service, if it names exactly one.
    fn only_port(&self) -> Option<i64> {
        let published = items(&self.keys["ports"]).iter().filter(|port| port["protocol"] != "udp");
        let published = published.filter_map(|port| text(&port["target"]));
        let exposed =
            texts(&self.keys["expose"]).into_iter().filter(|port| !port.ends_with("/udp"));
        let ports: BTreeSet<String> =
            published.chain(exposed).map(|port| port.replace("/tcp", "")).collect();
        ports.first().filter(|_| ports.len() == 1)?.parse().ok()
    }

    fn aliases(&self) -> Vec<String> {
        let mut names = vec![self.name.to_owned()];
        let usual =
            text(&self.project["name"]).map(|project| format!("{project}-{}-{{id}}", self.name));
        names.extend(
            entries(&self.keys["networks"]).flat_map(|(_, network)| texts(&network["aliases"])),
        );
        for link in entries(&self.project["services"]).flat_map(|(_, other)| texts(&other["links"]))
        {
            names.extend(
                link.split_once(':')
                    .filter(|(service, _)| *service == self.name)
                    .map(|(_, alias)| alias.to_owned()),
            );
        }
        names.extend(text(&self.keys["container_name"]).or(usual));
        names
    }

    /// The source of a bind mount or a volume, in the short form.
    fn source_of(&self, mount: &Value, left_out: &mut Vec<String>) -> Result<String, String> {
        let source = text(&mount["source"]).unwrap_or_default();
        match mount["type"].as_str() {
            Some("bind") => {
                if mount["bind"]["create_host_path"] == false && !self.folder.join(&source).exists()
                {
                    return Err(format!("`volumes`: {source} does not exist"));
                }
                Ok(on_host(&source))
            }
            Some("volume") => {
                refuse_others(&mount["volume"], "volumes.volume.", "labels nocopy")?;
                let volume = &self.project["volumes"][&source];
                let driver = if volume["driver"] == "local" { "driver" } else { "" };
                refuse_others(volume, "volumes.", &format!("{driver} external labels name"))?;
                let content = format!("the content of the volume `{source}`");
                left_out.extend(is_set(&volume["external"]).then_some(content));
                // Several entries can name one volume.
                let is_same = |(_, other): &(&String, &Value)| {
                    is_set(&volume["name"]) && other["name"] == volume["name"]
                };
                let first = entries(&self.project["volumes"]).find(is_same);
                Ok(first.map_or(source, |(key, _)| key.clone()))
            }
            _ => Err(format!("`volumes` of the type {} are not supported", mount["type"])),
        }
    }

    /// The values of `volumes` and of `tmpfs`.
    fn mounts(&self, left_out: &mut Vec<String>) -> Result<(Vec<String>, Vec<String>), String> {
        let (mut volumes, mut tmpfs) = (Vec::new(), Vec::new());
        let mut has_options = false;
        for mount in texts(&self.keys["tmpfs"]) {
            let (path, options) = mount.split_once(':').unwrap_or((&mount, ""));
            let is_read_only = options.split(',').any(|option| option == "ro");
            has_options |= options.split(',').any(|option| !["", "ro", "rw"].contains(&option));
            tmpfs.push(if is_read_only { format!("{path}:ro") } else { path.to_owned() });
        }
        for mount in items(&self.keys["volumes"]) {
            let target = text(&mount["target"]).unwrap_or_default();
            if mount["type"] == "tmpfs" {
                has_options |= is_set(&mount["tmpfs"]);
                tmpfs.push(if mount["read_only"] == true {
                    format!("{target}:ro")
                } else {
                    target
                });
                continue;
            }
            let source = self.source_of(mount, left_out)?;
            // Compose takes a name of one letter for a drive.
            if !target.starts_with('/') || target.contains(':') {
                return Err(format!("`volumes`: `{target}` is no path in a container"));
            }
            let options = [(&mount["read_only"], "ro"), (&mount["volume"]["nocopy"], "nocopy")];
            let options: Vec<&str> = options
                .iter()
                .filter(|(is_set, _)| **is_set == true)
                .map(|(_, name)| *name)
                .collect();
            volumes.push(format!("{source}:{target}:{}", options.join(",")));
        }
        left_out.extend(has_options.then(|| format!("the options of `tmpfs` of {}", self.name)));
        for (kind, folder) in [("secrets", SECRETS_FOLDER), ("configs", "/")] {
            for used in items(&self.keys[kind]) {
                let name = text(&used["source"]).or(text(used)).unwrap_or_default();
                let definition = &self.project[kind][&name];
                refuse_others(definition, &format!("{kind}."), "file labels name")?;
                let file = text(&definition["file"]).map(|file| on_host(&file));
                let file = file.filter(|file| self.folder.join(file).is_file());
                let file =
                    file.ok_or_else(|| format!("`{kind}`: the file of `{name}` does not exist"))?;
                let target = Path::new(folder).join(text(&used["target"]).unwrap_or(name));
                volumes.push(format!("{file}:{}:ro", target.display()));
            }
        }
        Ok((volumes, tmpfs))
    }
}

/// Reads a duration of Go, such as `1m30s`.
fn parse_seconds(duration: &str) -> Option<f64> {
    let parse = |part: &str| {
        let unit = [('h', 3600), ('m', 60), ('s', 1)]
            .into_iter()
            .find(|(unit, _)| part.ends_with(*unit))?;
        Some(part[..part.len() - 1].parse::<f64>().ok()? * f64::from(unit.1))
    };
    duration.split_inclusive(['h', 'm', 's']).map(parse).sum()
}

fn format_seconds(seconds: f64) -> String {
    format!("{}ms", (seconds * 1000.0).round())
}
