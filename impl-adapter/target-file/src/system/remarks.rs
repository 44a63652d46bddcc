//! Adds to the record of a run, and to its errors, what their readers need from the target file. Collects its secrets.

use super::{NodeSpec, Role, RoleKeys, SystemKeys, Topology};
use crate::sources::read_text;
use crate::template::Template;
use schism::{Fact, Node};
use schism_core::secrets::{Secrets, is_secret_name, is_secret_setting, secret_parts};
use schism_history::internal::failure_name::{FATAL_LINE, LOST_WRITE_OF_WRITER, NOT_HEALTHY};
use schism_recording::trace::{Detector, ProgramRemarks, Trace};
use std::io::Write;
use std::path::Path;
use std::time::Duration;

/// A stage of the set-up that takes longer is reported, so that nobody waits for it in silence.
pub const QUIET_WAIT: Duration = Duration::from_secs(3);

impl Topology {
    /// Names the settings and the nodes, and keeps the rest of `given`.
    pub fn complete_remarks<N: Node>(&self, trace: &mut Trace<N>, given: ProgramRemarks) {
        self.blame_set_up(trace);
        let has_terms =
            trace.facts.iter().any(|record| matches!(record.fact, Fact::Elected { .. }));
        let remarks = &mut trace.remarks;
        remarks.programs = Some(ProgramRemarks {
            settings: self.describe(),
            has_real_terms: self.specs().any(|spec| spec.replication.queries.term.is_some())
                || has_terms,
            detectors: self.detectors(),
            offers_sync_setup: !self.syncs_setup,
            withdraws_availability: self.source.keys.available.is_some()
                && self.claims.availability.is_none(),
            services: self.services(),
            ..given
        });
        for warning in remarks.warnings.iter_mut().chain(&mut remarks.symptoms.suspicions) {
            warning.node_name = self.name_of(warning.node);
        }
    }

    /// See [`ProgramRemarks::services`]. Roles have consecutive nodes.
    fn services(&self) -> Vec<String> {
        let roles = self.roles.iter().filter(|_| self.roles.len() > 1);
        roles.flat_map(|role| role.numbers.clone().map(|_| role.name.clone())).collect()
    }

    /// Whether results describe the requests between programs. A single cluster with a `client` has its operations instead.
    pub fn is_application(&self) -> bool {
        !self.has_client() || !self.test_commands().is_empty() || self.named_roles().len() > 1
    }

    /// The key `expected-errors`.
    pub fn expected_errors(&self) -> &[String] {
        self.source.keys.expected_errors.as_deref().unwrap_or_default()
    }

    /// See [`ProgramRemarks::detectors`]. A role is identified by its first node, so that it can be renamed.
    fn detectors(&self) -> Vec<Detector> {
        let [mut patterns, mut health, mut digests, mut members] = [const { Vec::new() }; 4];
        for Role { spec, host, .. } in &self.roles {
            patterns.extend(spec.monitoring.fatal_log.patterns().map(|it| format!("'{it}'")));
            health.extend(spec.monitoring.health.is_some().then(|| format!("at {host}")));
            let tables = spec
                .replication
                .group_queries
                .iter()
                .map(|(name, it)| (format!("of group {name}"), it));
            for (place, queries) in
                tables.chain([(format!("at {host}"), &spec.replication.queries)])
            {
                digests.extend(queries.digest.is_some().then(|| place.clone()));
                members.extend(queries.list_members.is_some().then_some(place));
            }
        }
        let detector = |key, clause, mut places: Vec<String>| {
            places.dedup();
            let uses = places.iter().map(|place| format!("{key} {place}").trim_end().to_owned());
            Detector { key, clause, uses: uses.collect() }
        };
        let writers = Vec::from_iter((self.load.writers > 0).then(String::new));
        vec![
            detector("`fatal-log`", FATAL_LINE, patterns),
            detector("`health`", NOT_HEALTHY, health),
            detector("`digest`", "the nodes hold different data", digests),
            detector("`list-members`", "the members disagree", members),
            detector("`writers`", LOST_WRITE_OF_WRITER, writers),
        ]
    }

    /// Hides the secrets in a text of Schism's that may quote a program.
    pub fn without_secrets(&self, mut text: String) -> String {
        self.secrets().hide_in_sentence(&mut text);
        text
    }

    /// Prints for what a set-up waits, once in a check.
    pub fn report_slow_set_up(&self, describe: impl FnOnce() -> String) {
        self.slow_set_up.call_once(|| {
            let limit = self.times.start_timeout;
            let text = format!("waiting up to {limit:?} (`start-timeout`): {}", describe());
            let text = self.without_secrets(text).replace('\n', "\n            ");
            // Ignore errors: stderr may be closed.
            let _ = writeln!(std::io::stderr(), "  set-up    {text}");
        });
    }

    /// The commands of each role and version, and then the other keys that say what is tested.
    fn describe(&self) -> Vec<(&'static str, String)> {
        let of_nodes = |role: &Role, name: &str| {
            let mut lines = role.spec.source.keys.describe_nodes(name);
            if let Some(upgraded) = &role.upgraded {
                let keys = &upgraded.source.keys;
                let path =
                    keys.path.as_ref().filter(|_| upgraded.path.folders != role.spec.path.folders);
                let path = path.map(|path| format!("; path {path}")).unwrap_or_default();
                lines.push(("upgraded", format!("{name}{}{path}", keys.start)));
            }
            lines
        };
        let of_role = |role: &Role| {
            let nodes: Vec<String> = role.nodes().map(|node| node.to_string()).collect();
            let nodes = if role.spec.is_attached() {
                format!("on {}", role.host)
            } else if role.is_job() {
                "once".to_owned()
            } else {
                nodes.join(", ")
            };
            of_nodes(role, &format!("{} ({nodes}): ", role.name))
        };
        let mut lines = match self.named_roles() {
            [] => of_nodes(&self.roles[0], ""),
            _ => self.roles.iter().flat_map(of_role).collect(),
        };
        for (name, members) in self.named_groups(self.nodes).filter(|_| self.has_named_roles()) {
            lines.push((
                "group",
                format!("{name}: {}", schism_history::internal::text::join_nodes(members.iter())),
            ));
        }
        lines.extend(self.source.client_keys().describe_clients(&self.source.keys));
        let on_one_line = |text: String| text.split_whitespace().collect::<Vec<&str>>().join(" ");
        let lines = lines.into_iter().filter(|(_, text)| !text.is_empty());
        lines.map(|(label, text)| (label, on_one_line(text))).collect()
    }

    pub fn secrets(&self) -> Secrets {
        self.secrets_with(&[])
    }

    /// The secrets of the target file, and those that these scripts name.
    pub fn secrets_with(&self, scripts: &[&str]) -> Secrets {
        let (mut known, mut texts, mut public) = (Vec::new(), scripts.to_vec(), Vec::new());
        let of_tests: Vec<String> = self.test_variables.iter().map(Template::text).collect();
        let mut variables: Vec<(&str, &str)> =
            of_tests.iter().filter_map(|variable| variable.split_once('=')).collect();
        for part in self.specs() {
            let keys = &*part.source.keys;
            let headers = keys.client_headers.iter().filter(|(name, _)| is_secret_name(name));
            // The first word of `Bearer abc` is no secret.
            for (name, value) in headers {
                known.extend(value.split_whitespace().next_back().map(|value| (&**name, value)));
            }
            known.extend(keys.client_password.as_deref().map(|value| ("client-password", value)));
            for (name, values) in &self.source.keys.settings {
                variables.extend(values.iter().map(|value| (&**name, &**value)));
            }
            variables.extend(keys.env.iter().map(|(name, value)| (&**name, &**value)));
            texts.extend(keys.commands.iter().chain(keys.files.values()).map(String::as_str));
            public.extend(Path::new(part.start.program()).file_name().and_then(|it| it.to_str()));
            public.extend(keys.client_user.as_deref());
        }
        let files = self.secret_files().into_iter().filter_map(read_text);
        // The path of a file can depend on the machine or on its content, so its position names it.
        let files =
            Vec::from_iter(files.enumerate().map(|(nth, text)| (format!("file {nth}"), text)));
        for (name, content) in &files {
            known.extend(secret_parts(content).map(|part| (&**name, part)));
            texts.push(content);
        }
        public.extend(self.named_roles().iter().map(|role| &*role.name));
        for (name, value) in variables {
            known.extend(is_secret_setting(name, value).then_some((name, value)));
            texts.push(value);
        }
        Secrets::new(&known, &texts, &public)
    }
}

impl NodeSpec {
    /// The key `expected-exits`.
    pub fn expected_exits(&self) -> &[String] {
        self.source.keys.expected_exits.as_deref().unwrap_or_default()
    }
}

impl RoleKeys {
    /// The commands of the nodes as the file has them, each with its label and after this prefix.
    fn describe_nodes(&self, prefix: &str) -> Vec<(&'static str, String)> {
        let sidecar = self.sidecar.iter().map(|command| ("sidecar", command));
        let restart = self.restart.iter().map(|policy| ("restart", policy));
        let start = self
            .entrypoint
            .iter()
            .fold(self.start.clone(), |start, first| format!("{first} {start}"));
        let commands = std::iter::once(("start", &start)).chain(sidecar).chain(restart);
        commands.map(|(label, command)| (label, format!("{prefix}{command}"))).collect()
    }

    /// The description is left out: a file that extends another one may inherit a wrong one.
    fn describe_clients(&self, system: &SystemKeys) -> [(&'static str, String); 3] {
        let named = |name: &str, value: Option<&str>| Some(format!("; {name} {}", value?));
        let headers: Vec<&str> = self.client_headers.keys().map(String::as_str).collect();
        let headers = Some(headers.join(", ")).filter(|names| !names.is_empty());
        let client = [
            self.client.clone(),
            named("user", self.client_user.as_deref()),
            self.client_password.as_ref().map(|_| "; with a password".to_owned()),
            named("database", self.client_database.as_deref()),
            named("headers", headers.as_deref()),
            named("timeout", system.client_timeout.as_deref()),
            named("requests to the", Some(&*self.requests).filter(|to| *to == "leader")),
            named("workload", system.workload.as_deref()),
        ];
        let client = if self.client.is_some() {
            client.into_iter().flatten().collect()
        } else {
            String::new()
        };
        let [promise, judge] =
            [&system.promise, &system.judge].map(|it| it.clone().unwrap_or_default());
        [("client", client), ("promise", promise), ("judge", judge)]
    }
}
