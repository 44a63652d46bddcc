//! Turns a Compose file into the keys of a target file, with a role for each service. Compose itself reads the YAML, and
//! resolves its variables, anchors and includes; see the Compose Specification.

mod keys;
mod mounts;
mod project;
mod reader;
#[cfg(test)]
mod tests;

pub use reader::{is_compose_file, is_json};

use super::container_keys::{NO_CHECK, health_command, literal_command};
use super::dependencies::HealthTiming;
use super::errors::KeyErrors;
use super::role_names::role_name;
use crate::images::IMAGE_FOLDER;
use crate::template::escape;
use crate::tools::ContainerTools;
use keys::{Level, Treatment, is_set};
use project::{HealthCheck, Others, Project, Scalar};
use reader::read_project;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use toml::Table;

/// The faults that a Compose file is taken to survive.
const CLAIM: &str = "crashes partitions down:1";

/// The time for a start, in seconds, that a service gets beyond its `start_period`.
const START_MARGIN: f64 = 90.0;

/// A Compose file as a target file.
#[derive(Default)]
pub(super) struct Translation {
    pub keys: Table,
    /// Each key that is not simulated, with its service.
    pub left_out: Vec<String>,
    /// The real files of the secrets that services get.
    pub secret_files: Vec<PathBuf>,
    /// The errors of each service, under the key `services.NAME`. A target file can still leave it out.
    pub errors: KeyErrors,
    /// Those that Compose has printed.
    pub warnings: KeyErrors,
}

pub(super) fn read(path: &Path, tools: &dyn ContainerTools) -> Result<Translation, KeyErrors> {
    let (project, warnings) =
        read_project(path, tools).map_err(|error| KeyErrors::new("", error))?;
    let mut translation = translate(&project, path.parent().unwrap_or(path))?;
    let overrides = ["override.yaml", "override.yml"].map(|ending| path.with_extension(ending));
    for file in overrides.iter().filter(|file| !is_json(path) && file.is_file()) {
        translation.left_out.push(format!("the changes of {}", file.display()));
    }
    for warning in warnings {
        translation.warnings.add(KeyErrors::new("", format!("Compose says: {warning}")));
    }
    Ok(translation)
}

fn translate(project: &Project, folder: &Path) -> Result<Translation, KeyErrors> {
    let services = &project.services;
    if services.is_empty() {
        return Err(KeyErrors::new("", "it has no services"));
    }
    let (mut roles, mut result) = (Table::new(), Translation::default());
    for (name, keys) in services.iter().filter(|(_, keys)| keys.has_containers()) {
        let (role, errors, left_out, secret_files) = Default::default();
        let mut service =
            Service { name, keys, project, folder, role, errors, left_out, secret_files };
        service.translate();
        let Service { role, mut errors, left_out, secret_files, .. } = service;
        let own = role_name(name);
        if roles.insert(own.clone(), role.into()).is_some() {
            errors.push(format!("two services would be the role `{own}`; rename one"));
        }
        if !errors.is_empty() {
            let errors = errors.join("; ");
            let text = format!(
                "the service `{name}`: {errors}. A target file can leave it out with `roles.{own} = false`"
            );
            result.errors.add(KeyErrors::new(&format!("services.{name}"), text));
        }
        result.left_out.extend(left_out);
        result.secret_files.extend(secret_files);
    }
    result.left_out.extend(left_out_of_project(project));
    result.keys.extend([("survives".to_owned(), CLAIM.into()), ("roles".to_owned(), roles.into())]);
    let checks = || services.values().filter_map(|keys| keys.healthcheck.as_ref());
    let periods = checks().filter_map(|check| parse_seconds(check.start_period.as_ref()?));
    let start = periods.reduce(f64::max).map(|longest| longest + START_MARGIN);
    let settle =
        checks().map(time_until_unhealthy).filter(|time| *time > START_MARGIN).chain(start);
    for (key, time) in [("start-timeout", start), ("settle", settle.reduce(f64::max))] {
        result.keys.extend(time.map(|time| (key.to_owned(), format_seconds(time).into())));
    }
    Ok(result)
}

/// The seconds after its start at which a container has used up its retries.
fn time_until_unhealthy(check: &HealthCheck) -> f64 {
    let (usual, seconds) =
        (HealthTiming::DEFAULT, |text: &Option<String>| parse_seconds(text.as_ref()?));
    let interval = seconds(&check.interval).unwrap_or(usual.interval.as_secs_f64());
    let retries = interval * f64::from(check.retries.unwrap_or(usual.retries));
    seconds(&check.start_period).unwrap_or(0.0)
        + retries.min(HealthTiming::RETRY_TIME_MAX.as_secs_f64())
}

/// The keys of the top level, and of the networks in use, that are not simulated.
fn left_out_of_project(project: &Project) -> Vec<String> {
    let top = keys::PROJECT.select(&project.others, Treatment::LeftOut);
    let mut left_out: Vec<String> = top.iter().map(|key| format!("`{key}`")).collect();
    let mut engine_names = BTreeSet::new();
    for (name, network) in &project.networks {
        let joins = |service: &project::Service| {
            let is_default = service.networks.is_empty() && service.network_mode.is_none();
            service.networks.contains_key(name) || (is_default && name == "default")
        };
        let is_used = project.services.values().any(joins);
        let Some(network) = network.as_ref().filter(|_| is_used) else { continue };
        let mut found = keys::NETWORK.select(&network.others, Treatment::LeftOut);
        // Entries with the same `name` are one network in Docker, but stay separate here.
        let is_repeated = network.name.as_ref().is_some_and(|it| !engine_names.insert(it));
        found.extend(is_repeated.then(|| "name".to_owned()));
        left_out.extend(found.iter().map(|key| format!("`{key}` of the network {name}")));
    }
    left_out
}

/// A service, and the result of its translation.
struct Service<'a> {
    name: &'a str,
    keys: &'a project::Service,
    project: &'a Project,
    /// That of the file.
    folder: &'a Path,
    role: Table,
    errors: Vec<String>,
    left_out: Vec<String>,
    secret_files: Vec<PathBuf>,
}

impl Service<'_> {
    fn set(&mut self, key: &str, value: Option<impl Into<toml::Value>>) {
        self.role.extend(value.map(|value| (key.to_owned(), value.into())));
    }

    fn set_list(&mut self, key: &str, words: Vec<String>) {
        self.set(key, Some(words).filter(|words| !words.is_empty()));
    }

    fn leave_out(&mut self, key: &str) {
        let text = format!("`{key}` of {}", self.name);
        if !self.left_out.contains(&text) {
            self.left_out.push(text);
        }
    }

    /// Records the keys of an object that are left out or refused.
    fn check_keys(&mut self, level: &Level, object: &Others) {
        for key in level.select(object, Treatment::LeftOut) {
            self.leave_out(&key);
        }
        let refused = level.select(object, Treatment::Refused);
        self.errors.extend(refused.iter().map(|key| format!("`{key}` is not supported")));
    }

    /// Records the parts of `deploy` that are left out or refused, and a `scale` that `deploy` overrides.
    fn check_deploy(&mut self) {
        let keys = self.keys;
        self.check_keys(&keys::DEPLOY, &keys.deploy.others);
        if keys.scale.is_some() && keys.scale != keys.replicas() {
            self.leave_out("scale");
        }
        let Some(policy) = &keys.deploy.restart_policy else { return };
        self.check_keys(&keys::RESTART_POLICY, &policy.others);
        match &*policy.condition {
            // The default of the specification is `any`, but Compose never restarts such a container.
            "" => self.leave_out("deploy.restart_policy"),
            // Docker limits the number of restarts only for `on-failure`.
            "any" | "always" | "unless-stopped" if policy.max_attempts > Some(0) => {
                self.leave_out("deploy.restart_policy.max_attempts");
            }
            _ => {}
        }
    }

    fn translate(&mut self) {
        let keys = self.keys;
        self.check_keys(&keys::SERVICE, &keys.others);
        self.check_deploy();
        let is_known = |part| part == "linux" || crate::images::PROCESSOR.contains(&part);
        if keys.platform.as_ref().is_some_and(|platform| !platform.split('/').all(is_known)) {
            self.errors.push(format!("`platform` must be linux/{}", crate::images::PROCESSOR[0]));
        }
        self.translate_process();
        self.translate_network();
        self.translate_dependencies();
        let (volumes, tmpfs) = self.mounts();
        self.set_list("volumes", volumes);
        self.set_list("tmpfs", tmpfs);
        let restart = self.restart_policy();
        self.set("restart", restart);
        let replicas = keys.replicas();
        if self.is_job() {
            self.left_out.extend(
                (replicas > Some(1)).then(|| format!("the replicas of the job {}", self.name)),
            );
            let check = keys.healthcheck.as_ref().filter(|check| !check.disable);
            if check.and_then(|check| health_command(&check.test)).is_some_and(|it| it != NO_CHECK)
            {
                self.leave_out("healthcheck");
            }
            return self.set("once", Some(true));
        }
        keys.healthcheck.iter().for_each(|check| self.translate_health(check));
        if !self.role.contains_key("network-of") {
            self.set("nodes", replicas);
            self.set("port", self.only_port());
        } else if replicas > Some(1) {
            self.errors.push("`network_mode: service:` with replicas is not supported".to_owned());
        }
    }

    fn translate_process(&mut self) {
        let keys = self.keys;
        match self.image() {
            Ok(image) => self.set("image", Some(image)),
            Err(error) => self.errors.push(error),
        }
        let command = |words: &Option<Vec<Scalar>>| {
            let words = words.as_ref()?.iter().map(|word| word.0.clone());
            Some(literal_command(&Vec::from_iter(words.skip_while(String::is_empty))))
        };
        self.set("start", command(&keys.command));
        self.set("entrypoint", command(&keys.entrypoint));
        let variable =
            |(name, value): (String, Option<Scalar>)| Some((name, escape(&value?.0).into()));
        let variables: Table = keys.environment.clone().into_iter().filter_map(variable).collect();
        self.set("env", Some(variables));
        // See `ReplaceOrAppendEnvValues` in Moby.
        let unset = keys.environment.iter().filter(|(_, value)| value.is_none());
        self.set_list("unset-env", unset.map(|(name, _)| name.clone()).collect());
        let text = |value: &Option<Scalar>| value.clone().map(|text| text.0);
        self.set("image-user", text(&keys.user));
        self.set("workdir", text(&keys.working_dir));
        self.set("hostname", text(&keys.hostname));
        self.set("stop-signal", text(&keys.stop_signal));
        self.set("stop-timeout", keys.stop_grace_period.as_deref().map(to_time));
        self.set("init", keys.init.then_some(true));
        self.set("read-only", keys.read_only.then_some(true));
        // The input of a terminal never ends, which keeps a shell running.
        let has_terminal = keys.others.get("tty").is_some_and(is_set);
        self.set("stdin-open", (keys.stdin_open || has_terminal).then_some(true));
    }

    fn translate_network(&mut self) {
        let keys = self.keys;
        self.set_list("extra-hosts", keys.extra_hosts.clone());
        let mut networks: Vec<String> = keys.networks.keys().cloned().collect();
        match keys.network_mode.as_deref().map(|mode| mode.split_once(':').unwrap_or((mode, ""))) {
            None => {}
            Some(("service", owner)) => {
                if !keys.ports.is_empty() {
                    self.leave_out("ports");
                }
                return self.set("network-of", Some(role_name(owner)));
            }
            Some(("none", _)) => networks.push(format!("only-{}", self.name)),
            Some(("bridge" | "default", _)) => self.leave_out("network_mode"),
            Some((mode, _)) => self
                .errors
                .push(format!("`network_mode: {}` is not supported", mode.escape_debug())),
        }
        let mut addresses = Vec::new();
        for (name, network) in &keys.networks {
            let Some(network) = network else { continue };
            self.check_keys(&keys::ATTACHMENT, &network.others);
            addresses
                .extend(network.ipv4_address.iter().map(|address| format!("{address}@{name}")));
        }
        if self.is_job() && !std::mem::take(&mut addresses).is_empty() {
            self.leave_out("networks.ipv4_address");
        }
        self.translate_ports();
        self.set_list("networks", networks);
        self.set_list("addresses", addresses);
        self.set_list("aliases", self.aliases());
    }

    fn translate_ports(&mut self) {
        let (keys, mut published) = (self.keys, Vec::new());
        for port in &keys.ports {
            self.check_keys(&keys::PORT, &port.others);
            let is_usual = |address: &String| {
                address.parse().is_ok_and(|it: IpAddr| it.is_loopback() || it.is_unspecified())
            };
            if !port.host_ip.iter().filter(|it| !it.is_empty()).all(is_usual) {
                self.leave_out("ports.host_ip");
            }
            let suffix = match &*port.protocol() {
                "tcp" => "",
                "udp" => "/udp",
                _ => {
                    self.leave_out("ports.protocol");
                    continue;
                }
            };
            let Some(Scalar(ports)) = port.published.as_ref().filter(|it| !it.0.is_empty()) else {
                continue;
            };
            published.push(format!("{ports}:{}{suffix}", port.target.0));
            // In Docker, a replica that finds no free host port fails to start.
            let replicas = keys.replicas().unwrap_or(1);
            if let Some(count) = count_ports(ports).filter(|it| *it < replicas && !self.is_job()) {
                self.left_out.push(format!(
                    "`ports.published: {ports}` of {} for all but {count} of its {replicas} replicas",
                    self.name
                ));
            }
        }
        self.set_list("publish", published);
    }

    /// `depends-on` decides when the role starts. `after` gives the numbers of the nodes and the machine of a job. Saved
    /// failures depend on those numbers, so it omits a role with a health check if only its start is awaited.
    fn translate_dependencies(&mut self) {
        let (mut after, mut conditions) = (Vec::new(), Table::new());
        let (keys, project) = (self.keys, self.project);
        for (name, dependency) in &keys.depends_on {
            let Some(other) = project.services.get(name).filter(|it| it.has_containers()) else {
                continue;
            };
            self.check_keys(&keys::DEPENDENCY, &dependency.others);
            let is_optional = dependency.required == Some(false);
            let condition = match &*dependency.condition {
                "service_healthy" => "healthy",
                "service_completed_successfully" if is_optional => "ended",
                "service_completed_successfully" => "completed",
                "service_started" | "" => "started",
                _ => {
                    self.leave_out(&format!("depends_on.{name}.condition"));
                    "started"
                }
            };
            // Every container must become healthy during the setup.
            if is_optional && condition == "healthy" {
                self.leave_out(&format!("depends_on.{name}.required"));
            }
            let has_check = other.healthcheck.as_ref().is_some_and(|check| !check.test.is_empty());
            after.extend(
                (dependency.condition != "service_started" || !has_check).then(|| role_name(name)),
            );
            conditions.insert(role_name(name), condition.into());
        }
        self.set_list("after", after);
        self.set("depends-on", Some(conditions).filter(|all| !all.is_empty()));
    }

    fn translate_health(&mut self, check: &HealthCheck) {
        self.check_keys(&keys::HEALTH_CHECK, &check.others);
        let disabled = check.disable.then(|| NO_CHECK.to_owned());
        self.set("health", disabled.or_else(|| health_command(&check.test)));
        let mut timing =
            Table::from_iter(check.retries.map(|it| ("retries".to_owned(), it.into())));
        for (key, time) in [
            ("interval", &check.interval),
            ("timeout", &check.timeout),
            ("start-period", &check.start_period),
            ("start-interval", &check.start_interval),
        ] {
            timing.extend(time.as_deref().map(|time| (key.to_owned(), to_time(time).into())));
        }
        self.set("health-timing", Some(timing));
    }

    /// `deploy.restart_policy` replaces `restart`; see `getRestartPolicy` in Compose's `pkg/compose/create.go`.
    fn restart_policy(&mut self) -> Option<String> {
        let policy = match &self.keys.deploy.restart_policy {
            Some(policy) => match (&*policy.condition, policy.max_attempts) {
                ("on-failure", Some(count)) => format!("on-failure:{count}"),
                (condition, _) => condition.replace("any", "always"),
            },
            None => self.keys.restart.clone()?.0,
        };
        match &*policy {
            "" | "no" | "none" | "false" => None,
            // Its dependants need only one success.
            "always" | "unless-stopped" if self.is_job() => {
                self.left_out
                    .push(format!("the restarts of the job {} after a success", self.name));
                Some("on-failure".to_owned())
            }
            _ => Some(policy),
        }
    }

    /// Compose names an image that it builds after the project, whose name changes with that of its folder.
    fn image(&self) -> Result<String, String> {
        let saved = format!("./{IMAGE_FOLDER}/{}.tar", self.name);
        match (self.keys.image.clone(), &self.project.name) {
            (Some(image), _) => Ok(image),
            _ if self.keys.build.is_none() => Err("it has neither `image` nor `build`".to_owned()),
            (None, Some(project)) if !self.folder.join(&saved).is_file() => {
                Ok(format!("{project}-{}", self.name.to_lowercase()))
            }
            (None, _) => Ok(saved),
        }
    }

    fn is_job(&self) -> bool {
        let mut waits =
            self.project.services.values().filter_map(|it| it.depends_on.get(self.name));
        waits.any(|dependency| dependency.condition == "service_completed_successfully")
    }

    /// The TCP port of the service, if it names exactly one.
    fn only_port(&self) -> Option<i64> {
        let published = self.keys.ports.iter().filter(|it| it.protocol() == "tcp");
        let exposed = self.keys.expose.iter().filter(|port| !port.0.ends_with("/udp"));
        let ports = published.map(|port| &port.target).chain(exposed);
        let ports: BTreeSet<String> = ports.map(|port| port.0.replace("/tcp", "")).collect();
        ports.first().filter(|_| ports.len() == 1)?.parse().ok()
    }

    fn aliases(&self) -> Vec<String> {
        let mut names = vec![self.name.to_owned()];
        let usual = self.project.name.as_ref().map(|it| format!("{it}-{}-{{id}}", self.name));
        for (name, network) in &self.keys.networks {
            let aliases = network.iter().flat_map(|network| &network.aliases);
            names.extend(aliases.map(|alias| format!("{alias}@{name}")));
        }
        for link in self.project.services.values().flat_map(|other| &other.links) {
            names.extend(link.strip_prefix(&format!("{}:", self.name)).map(str::to_owned));
        }
        names.extend(self.keys.container_name.clone().or(usual));
        // Each name also resolves with that of its network as the domain.
        for short in names.clone() {
            for key in self.keys.networks.keys() {
                let name = short.strip_suffix(&format!("@{key}")).unwrap_or(&short);
                let domain =
                    self.project.networks.get(key).and_then(|it| it.as_ref()?.name.as_ref());
                names.extend(
                    domain.filter(|_| !name.contains('@')).map(|it| format!("{name}.{it}@{key}")),
                );
            }
        }
        names
    }
}

/// The number of ports in `8080` or `8080-8081`.
fn count_ports(ports: &str) -> Option<i64> {
    let (first, last) = ports.split_once('-').unwrap_or((ports, ports));
    let distance = last.parse::<u16>().ok()?.checked_sub(first.parse::<u16>().ok()?)?;
    Some(i64::from(distance) + 1)
}

/// Converts a duration of Go to a time of target files. Those below a second have the same form.
fn to_time(duration: &str) -> String {
    parse_seconds(duration).map_or_else(|| duration.to_owned(), format_seconds)
}

/// Reads a duration of Go, such as `1m30s`.
fn parse_seconds(duration: &str) -> Option<f64> {
    if let Some(number) = duration.strip_suffix("ms") {
        return Some(number.parse::<f64>().ok()? / 1000.0);
    }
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
