//! Target files: TOML files that say how the nodes of a system are started, and what it promises.

mod actions;
mod advice;
mod cases;
mod client_kind;
mod compose;
mod container_keys;
mod containers;
mod dependencies;
mod digests;
mod document;
mod errors;
mod facts;
mod fatal_log;
mod groups;
mod key_aliases;
mod keys;
mod members;
mod migrate;
mod mixed;
mod object_store;
mod own_errors;
mod own_model;
mod probe;
mod program_files;
mod remarks;
mod resolve;
mod restart;
mod role_names;
mod roles;
mod schema;
mod search_order;
mod show;
mod source;
mod start_date;
mod streams;
mod test_folder;
mod topology;
mod values;
mod variations;
mod warnings;

pub use actions::{Actions, OperatorAction};
pub use client_kind::{ClientKind, EtcdOptions, Login, NatsOptions, PostgresOptions, RedisOptions};
pub use compose::{is_compose_file, is_json};
pub use containers::RoleContainer;
pub use dependencies::{Condition, HealthTiming};
pub use document::Base;
pub use facts::{FactPatterns, MatchedPatterns, MembershipClaim};
pub use fatal_log::FatalLog;
pub use members::Query;
pub use migrate::OlderMeaning;
pub use own_model::JudgeCommand;
pub use probe::{Probe, ProbeRequest, is_probe};
pub use remarks::QUIET_WAIT;
pub use restart::RestartPolicy;
pub use schema::json_schema;
pub use search_order::SearchPath;
pub use show::show;
pub use source::{NodeSource, Source};
pub use test_folder::TestFolder;
pub use topology::{COMMAND_MAX, Group, GroupOrigin, NodeSpec, Role, Topology, is_root};

use super::faults::NetworkKind;
use super::faults::impossible_fault;
use super::template::{PLACEHOLDERS, Scope, Template, is_name};
use crate::tools::ContainerTools;
use document::{Document, Lookup};
use errors::{KeyErrors, did_you_mean, invalid};
use hyper::header::HeaderName;
use keys::{RoleKeys, SystemKeys};
use schism::spec::workload::Workload;
use schism::{Error, Nemesis};
use schism_core::availability::Availability;
use schism_core::schedule::parse_duration;
use schism_properties::judge::consistency::ConsistencyModel;
use schism_properties::judge::workload::{Isolation, Level, Order};
use schism_reference::Clause;
use schism_search::saved_failure::TimeKind;
use std::path::{Path, PathBuf};
use std::time::Duration;
use topology::{BackupCommands, Failover};

/// The promise on which clients may rely.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Promise {
    Linearizable,
    Consistent(ConsistencyModel),
    /// No acknowledged write is lost, whatever clients read before the end of all faults.
    KeepsWrites,
    /// Linearizability, except that a crash may undo the operations since the last action `flush`.
    DurableAfterFlush,
    /// In the end all replicas agree, on a value that no write with knowledge of it has replaced.
    Eventual,
    /// Only that a write succeeds after all faults have ended.
    Recovers,
    Isolated {
        isolation: Isolation,
        keeps_writes: bool,
    },
    /// The invariants of the workload, such as the constant total of a bank.
    Invariants,
    Delivers(schism_properties::judge::workload::Delivery),
}

const CLIENT_TIMEOUT: Duration = Duration::from_millis(500);
const LONGEST_PAUSE: Duration = Duration::from_millis(20);
/// Processes on a busy machine start slowly.
pub const SETTLE: Duration = Duration::from_secs(15);
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Every node is several processes on this machine.
const NODES_MAX: u32 = 16;
/// The limit for simulated nodes that have addresses of their own.
const SIMULATED_NODES_MAX: u32 = 64;

const PUT_GET_DELETE: &str = "put-get-delete";
/// The workloads that have no [`Workload`].
const KEY_VALUE_WORKLOADS: [&str; 2] = ["put-get", PUT_GET_DELETE];

/// The other workloads whose operations clients can send.
const SUPPORTED: [Workload; 8] = [
    Workload::ListAppend,
    Workload::RwRegister,
    Workload::Cas,
    Workload::Set,
    Workload::Counter,
    Workload::Bank,
    Workload::Lock,
    Workload::Queue,
];

impl Topology {
    /// Checks the number of nodes.
    pub fn verify_size(&self, nodes: u32) -> Result<(), Error> {
        let is_large =
            self.network == NetworkKind::Namespaces && self.real_time_obstacle().is_some();
        let limit = if is_large { SIMULATED_NODES_MAX } else { NODES_MAX };
        if nodes > limit {
            let advice =
                format!("; `roles` with `network = \"namespaces\"` allow {SIMULATED_NODES_MAX}");
            let advice = if is_large { "" } else { &advice };
            return Err(Error::new(format!(
                "a running system has at most {limit} nodes, not {nodes}{advice}"
            )));
        }
        Ok(())
    }
}

fn workload_names() -> Vec<&'static str> {
    [&KEY_VALUE_WORKLOADS[..], &SUPPORTED.map(Workload::name), &streams::NAMES].concat()
}

fn optional_duration(key: &str, text: &Option<String>) -> Result<Option<Duration>, KeyErrors> {
    text.as_deref().map(parse_duration).transpose().map_err(|error| invalid(key, error))
}

fn duration(key: &str, text: &Option<String>, default: Duration) -> Result<Duration, KeyErrors> {
    Ok(optional_duration(key, text)?.unwrap_or(default))
}

fn time_limit(key: &str, text: &Option<String>, default: Duration) -> Result<Duration, KeyErrors> {
    let limit = duration(key, text, default)?;
    if limit.is_zero() { Err(invalid(key, "expected a time above zero")) } else { Ok(limit) }
}

fn absolute_folder(folder: &Path) -> String {
    let folder = Path::new(".").join(folder);
    let folder: PathBuf = std::path::absolute(&folder).unwrap_or(folder).components().collect();
    folder.display().to_string()
}

impl RoleKeys {
    /// Defines the placeholders of `ports`.
    fn define_ports(&mut self) -> Result<(), KeyErrors> {
        for name in self.ports.split([' ', ',']).filter(|name| !name.is_empty()) {
            let is_taken = PLACEHOLDERS.contains(&&*format!("{name}_port"))
                || name.starts_with("public_")
                || self.scope.ports.iter().any(|other| other == name);
            if is_taken || !is_name(name) {
                let text = format!(
                    "expected new names in lowercase letters, such as `bus`, found `{name}`"
                );
                return Err(invalid("ports", text));
            }
            self.scope.ports.push(name.to_owned());
        }
        Ok(())
    }

    /// The placeholders of a key. `{here}` is the folder of the file in which the key was written.
    fn scope_of(&self, key: &str) -> Scope {
        // The keys of a group come from the file of its table.
        let table =
            key.rsplit_once('.').filter(|_| key.starts_with("groups.")).map_or(key, |it| it.0);
        let folder = self.bases.get(table).and_then(|file| Path::new(file).parent());
        let here = folder.map_or_else(|| self.scope.here.clone(), absolute_folder);
        let has_image = self.scope.has_image && !matches!(key, "client" | "judge");
        Scope { here, has_image, ..self.scope.clone() }
    }

    /// The command that starts a node, after the entrypoint of its image.
    fn start(&self) -> Result<Template, KeyErrors> {
        let start = self.required_template("start", &self.start)?;
        let Some(text) = self.entrypoint.as_deref().filter(|text| !text.trim().is_empty()) else {
            return Ok(start);
        };
        let entrypoint = Template::parse(text, &self.scope_of("entrypoint"));
        let entrypoint = entrypoint.map_err(|error| invalid("entrypoint", error))?;
        self.verify_placeholders("entrypoint", &entrypoint)?;
        Ok(start.behind(entrypoint))
    }

    fn health(&self) -> Result<Option<Template>, KeyErrors> {
        let check = self.health.clone().filter(|check| check != container_keys::NO_CHECK);
        self.command_or_probe("health", &check)
    }

    /// The command that fills the folder of a new node.
    fn prepare(&self) -> Result<Option<Template>, KeyErrors> {
        let prepare = self.template("prepare", &self.prepare)?;
        if self.prepare_once && !prepare.as_ref().is_some_and(Template::is_constant) {
            return Err(invalid(
                "prepare-once",
                "it needs a `prepare` with no placeholder but {here}",
            ));
        }
        Ok(prepare)
    }

    fn template(&self, key: &str, text: &Option<String>) -> Result<Option<Template>, KeyErrors> {
        text.as_deref().map(|text| self.required_template(key, text)).transpose()
    }

    fn required_template(&self, key: &str, text: &str) -> Result<Template, KeyErrors> {
        let is_command = !matches!(key, "member" | "follower" | "metrics");
        let directory = if is_command { self.directory_of(key)? } else { None };
        let template = match is_command {
            true => Template::parse_command_in(text, directory.as_deref(), &self.scope_of(key)),
            false => Template::parse(text, &self.scope_of(key)),
        };
        let template = template.map_err(|error| invalid(key, error))?;
        self.verify_placeholders(key, &template)?;
        let Some(directory) = directory else {
            return if is_command { self.with_variables(key, template) } else { Ok(template) };
        };
        let option = Template::parse_text(&format!("--chdir={directory}"), &self.scope);
        let option = option.map_err(|error| invalid("workdir", error))?;
        Ok(template.with_variables(&[vec![option], self.variables()?].concat()))
    }

    /// Whether a command is not that of one node.
    fn is_shared(&self, key: &str) -> bool {
        matches!(key, "client" | "judge") || (key == "prepare" && self.prepare_once)
    }

    /// The absolute `workdir` of a command outside of a container. It may have placeholders other than `{here}`.
    fn directory_of(&self, key: &str) -> Result<Option<String>, KeyErrors> {
        let applies = !self.scope.has_image && !self.is_shared(key);
        let Some(text) = self.workdir.as_deref().filter(|_| applies) else { return Ok(None) };
        let scope = self.scope_of("workdir");
        let start = if text.starts_with(['/', '{']) { "" } else { "{here}/" };
        let text = format!("{start}{text}");
        let template = Template::parse_text(&text, &scope).map_err(|it| invalid("workdir", it))?;
        self.verify_placeholders("workdir", &template)?;
        Ok(Some(text.replace("{here}", &crate::template::escape(&scope.here))))
    }

    /// A command that is not that of one node gets only the variables that are equal for all.
    fn with_variables(&self, key: &str, command: Template) -> Result<Template, KeyErrors> {
        let mut variables = self.variables()?;
        variables.retain(|variable| !self.is_shared(key) || variable.is_constant());
        if self.scope.has_image && !command.is_in_image {
            // They are meant for the image, and may name its folders.
            variables.clear();
        }
        Ok(command.with_variables(&variables))
    }

    /// `member` as it is written, if that differs only in its quotes from the words that a shell would see.
    fn quoted_member(&self) -> Option<Template> {
        let text = self.member.as_deref()?.trim();
        let has_quotes = |text: &str| text.contains(['"', '\'']);
        // Quotes that are escaped or quoted themselves arrive anyway.
        let are_lost = has_quotes(text)
            && !text.contains('\\')
            && !shlex::split(text)?.iter().any(|word| has_quotes(word));
        Template::parse_text(text, &self.scope_of("member")).ok().filter(|_| are_lost)
    }

    /// Refuses placeholders that would have no value.
    fn verify_placeholders(&self, key: &str, template: &Template) -> Result<(), KeyErrors> {
        for (name, source, is_defined) in [
            ("members", "member", self.member.is_some()),
            ("each_member", "member", self.member.is_some()),
            ("follower", "follower", self.follower.is_some()),
            ("public_sidecar_port", "sidecar", self.sidecar.is_some()),
        ] {
            if template.mentions(name) && !is_defined {
                return Err(invalid(key, format!("{{{name}}} needs the key `{source}`")));
            }
            if template.mentions(name) && key == source && key != "sidecar" {
                return Err(invalid(key, format!("it defines {{{name}}}, and cannot contain it")));
            }
        }
        if template.mentions("backup") && !matches!(key, "backup" | "restore") {
            return Err(invalid(key, "only `backup` and `restore` can contain {backup}"));
        }
        let is_of_action =
            key.starts_with("actions.") || matches!(key, "remove-member" | "add-member");
        if template.mentions("contact") && !is_of_action {
            let text = "only `remove-member` and `add-member`, and actions, can contain {contact}";
            return Err(invalid(key, text));
        }
        Ok(())
    }

    /// The URL of a node's metrics. It cannot name another machine.
    fn metrics(&self) -> Result<Option<Template>, KeyErrors> {
        let Some(text) = self.metrics.as_deref().map(str::trim) else { return Ok(None) };
        let url = match text {
            _ if text.starts_with('/') => format!("{{host}}:{{port}}{text}"),
            _ => text.strip_prefix("http://").unwrap_or(text).to_owned(),
        };
        let authority = url.split('/').next().and_then(|authority| authority.split_once(':'));
        let is_local = matches!(authority, Some(("{host}" | "127.0.0.1" | "localhost", port)) if !port.contains('@'));
        if !is_local || url.contains(char::is_whitespace) {
            let expected = "expected a URL of the node, such as http://{host}:{port}/metrics";
            return Err(invalid("metrics", format!("{expected}, found `{text}`")));
        }
        let template = self.required_template("metrics", &format!("http://{url}"))?;
        if self.nodes > 1 && !template.names_node() {
            return Err(invalid(
                "metrics",
                "it is the same for all nodes; use {port}, or one of `ports`",
            ));
        }
        Ok(Some(template))
    }

    fn client(&self) -> Result<(ClientKind, Login), KeyErrors> {
        let parse = |text: &String| ClientKind::parse(text, &self.scope_of("client"));
        let client = match self
            .client
            .as_ref()
            .map(parse)
            .transpose()
            .map_err(|it| invalid("client", it))?
        {
            Some(ClientKind::Command(command)) => {
                self.verify_placeholders("client", &command)?;
                ClientKind::Command(self.with_variables("client", command)?)
            }
            client => client.unwrap_or(ClientKind::Missing),
        };
        let header = |(name, value): (&String, &String)| {
            let header = name.parse::<HeaderName>().ok().zip(value.parse().ok());
            header.ok_or_else(|| invalid("client-headers", format!("{name:?} is no valid header")))
        };
        let login = Login {
            user: self.client_user.clone(),
            password: self.client_password.clone(),
            database: self.client_database.clone(),
            headers: self.client_headers.iter().map(header).collect::<Result<_, _>>()?,
        };
        match client.unused_key(&login) {
            Some((key, reason)) => Err(invalid(key, reason)),
            None => Ok((client, login)),
        }
    }

    fn backup_commands(&self) -> Result<Option<BackupCommands>, KeyErrors> {
        let take = self.template("backup", &self.backup)?;
        let restore = self.template("restore", &self.restore)?;
        Ok(take.zip(restore).map(|(take, restore)| BackupCommands { take, restore }))
    }

    /// The commands of the operator, if the file has any.
    fn failover(&self) -> Result<Option<Failover>, KeyErrors> {
        let mut errors = KeyErrors::default();
        let mut template = |key, text| errors.or_default(self.template(key, text));
        let failover = Failover {
            promote: template("promote", &self.promote).unwrap_or_default(),
            follow: template("follow", &self.follow),
            follower: template("follower", &self.follower),
            join: template("join", &self.join),
            progress: template("progress", &self.progress),
        };
        errors.finish(self.promote.is_some().then_some(failover))
    }
}

impl SystemKeys {
    fn workload(&self, client: &ClientKind) -> Result<Option<Workload>, KeyErrors> {
        self.verify_stream_client(client)?;
        let is_named = |workload: &Workload| self.workload.as_deref() == Some(workload.name());
        let Some(workload) = SUPPORTED.into_iter().find(is_named) else { return Ok(None) };
        if matches!(client, ClientKind::Http { .. } | ClientKind::Nats { .. }) {
            return Err(invalid(
                "workload",
                "this client can only put, get and delete; use a client command",
            ));
        }
        if workload == Workload::Queue
            && matches!(client, ClientKind::Etcd(_) | ClientKind::Postgres(_))
        {
            return Err(invalid("workload", "this client has no queues; use a client command"));
        }
        Ok(Some(workload))
    }

    /// The faults, which must be possible in the file's kind of time, or in one of them.
    fn claim(&self, time: Option<TimeKind>) -> Result<Nemesis, KeyErrors> {
        let claim: Nemesis =
            self.survives.parse().map_err(|error: Error| invalid("survives", error))?;
        match impossible_fault(&claim, self.network, time != Some(TimeKind::Real)) {
            Some((kind, reason)) => {
                Err(invalid("survives", format!("`{}` is impossible: {reason}", kind.word())))
            }
            None => Ok(claim),
        }
    }

    fn promise(&self, workload: Option<Workload>) -> Result<Promise, KeyErrors> {
        if self.has_streams() {
            return self.stream_promise();
        }
        let promise = Promise::parse(self.promise.as_deref().unwrap_or("recovers"), workload);
        promise.map_err(|error| invalid("promise", error))
    }

    fn protocol(&self) -> Result<Option<schism_reference::Protocol>, KeyErrors> {
        let protocol = self.protocol.as_deref().map(str::parse).transpose();
        protocol.map_err(|error: String| invalid("protocol", error))
    }

    fn skipped_clauses(&self) -> Result<Vec<Clause>, KeyErrors> {
        let names = self.skip_clauses.iter().flatten();
        names
            .map(|name| Clause::named(name).map_err(|error| invalid("skip-clauses", error)))
            .collect()
    }

    /// `no` takes back the claim of a file that is extended.
    fn availability(&self) -> Result<Option<Availability>, KeyErrors> {
        let text = self.available.as_deref().filter(|text| !text.trim().eq_ignore_ascii_case("no"));
        text.map(str::parse).transpose().map_err(|error| invalid("available", error))
    }
}

impl Topology {
    /// Parses the content of a target file in this folder. It can extend one of the `known` files.
    pub fn parse_in(
        folder: &Path,
        text: &str,
        known: &[(&str, &str)],
        tools: &dyn ContainerTools,
    ) -> Result<Topology, Error> {
        let lookup = Lookup { known, folder, chain: &[], tools };
        Ok(Topology::from_document(&mut lookup.read("", text)?, lookup)?)
    }

    /// Reads a target file or a Compose file.
    pub fn read(
        path: &Path,
        known: &[(&str, &str)],
        tools: &dyn ContainerTools,
    ) -> Result<Topology, Error> {
        let lookup = Lookup { known, folder: path.parent().unwrap_or(path), chain: &[], tools };
        Ok(Topology::from_document(&mut lookup.read_file(path)?, lookup)?)
    }

    /// The key `description`.
    pub fn description(&self) -> &str {
        &self.source.keys.description
    }

    fn from_document(document: &mut Document, lookup: Lookup<'_>) -> Result<Topology, KeyErrors> {
        let source = Source::read(document, lookup);
        let topology = source.map(|source| Topology::resolve(&source, &mut document.errors));
        let topology = topology.filter(|_| document.errors.0.is_empty());
        topology.ok_or_else(|| document.locate(&document.errors))
    }
}

impl Promise {
    /// Whether final reads must find all writes, although other reads may be old.
    pub const fn keeps_writes(self) -> bool {
        matches!(
            self,
            Promise::KeepsWrites | Promise::Eventual | Promise::Isolated { keeps_writes: true, .. }
        )
    }

    /// Whether the promise depends on which requests belong to one session.
    pub fn judges_sessions(self) -> bool {
        match self {
            Promise::Isolated { isolation, .. } => isolation.order() == Order::Sessions,
            promise => matches!(promise, Promise::Consistent(_)),
        }
    }

    /// Parses a level, which may have `keeps-writes` before or after it. Blanks are hyphens by now.
    fn parse_isolated(text: &str) -> Option<Promise> {
        let level = text.strip_prefix("keeps-writes").or(text.strip_suffix("keeps-writes"));
        let words = level.unwrap_or(text).split(['-', ',', '+']);
        let words: Vec<&str> = words.filter(|word| !["", "and"].contains(word)).collect();
        let isolation = words.join("-").parse().ok()?;
        Some(Promise::Isolated { isolation, keeps_writes: level.is_some() })
    }

    /// Parses a promise that can be checked with this workload.
    fn parse(text: &str, workload: Option<Workload>) -> Result<Promise, String> {
        let (promise, others) = match (text, workload) {
            ("linearizable", _) => return Ok(Promise::Linearizable),
            ("recovers", _) => return Ok(Promise::Recovers),
            ("durable-after-flush", None) => return Ok(Promise::DurableAfterFlush),
            ("eventual", None | Some(Workload::Set | Workload::Counter)) => {
                return Ok(Promise::Eventual);
            }
            ("keeps-writes", None | Some(Workload::Set | Workload::Counter)) => {
                return Ok(Promise::KeepsWrites);
            }
            ("keeps-writes", Some(workload)) if workload.has_transactions() => {
                return Ok(Promise::KeepsWrites);
            }
            (_, None) => (
                text.parse().ok().map(Promise::Consistent),
                "`keeps-writes`, `eventual`, `sequential`, `session` or another session guarantee (isolation \
                 levels need `workload = \"list-append\"`)"
                    .to_owned(),
            ),
            (_, Some(workload)) if workload.has_transactions() => (
                Promise::parse_isolated(text),
                format!(
                    "`keeps-writes`, `{}` (a level may have `strong-session-` or `strong-` before \
                     it, and `keeps-writes` beside it)",
                    Level::ALL.map(Level::name).join("`, `")
                ),
            ),
            ("invariants", _) | ("snapshot-isolation" | "serializable", Some(Workload::Bank)) => {
                return Ok(Promise::Invariants);
            }
            (_, Some(workload)) => (None, format!("or `invariants` for the workload {workload}")),
        };
        promise
            .ok_or_else(|| format!("expected `linearizable`, `recovers`, {others}, found `{text}`"))
    }
}

#[cfg(test)]
mod tests;
