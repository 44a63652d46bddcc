//! The roles and the versions of a system, and the keys that a node has for them: variables, files and a fixed port.

use super::errors::KeyErrors;
use super::search_order::path_variable;
use super::{Role, RoleKeys, Topology, did_you_mean, invalid};
use crate::sources::read_text;
use crate::template::{Template, is_assignment};
use schism::{Error, Nemesis, Schedule};
use schism_core::fault::{Fault, FaultKind, TO_THE_END, TestKind, is_version_change};
use schism_core::schedule::Action;
use schism_search::generate::whole_system::SystemParts;
use schism_search::saved_failure::TimeKind;
use std::path::{Component, Path};

impl RoleKeys {
    pub(super) fn earlier_roles(&self) -> impl Iterator<Item = &str> {
        let after = self.after.split([' ', ',']).filter(|name| !name.is_empty());
        self.network_of.as_deref().into_iter().chain(after)
    }

    /// The variables of all commands, each as one word.
    pub(super) fn variables(&self) -> Result<Vec<Template>, KeyErrors> {
        let mut variables = Vec::from_iter(self.first_path().as_deref().map(path_variable));
        let mut errors = KeyErrors::default();
        for (name, value) in &self.env {
            if name.contains('=') || !is_assignment(&format!("{name}=")) {
                errors.add(invalid("env", format!("{name:?} is no name of a variable")));
            }
            let variable = self.text_template("env", name, &format!("{name}={value}"));
            variables.extend(errors.check(variable));
        }
        errors.finish(variables)
    }

    /// A shared `prepare` runs before any node exists. Returns a warning about the variables and files that it lacks.
    /// If the command itself uses such a variable, each node runs it.
    pub(super) fn resolve_shared_preparation(&mut self) -> Result<KeyErrors, KeyErrors> {
        let is_shared = self.prepare_once && !self.scope.has_image;
        let Some(text) = self.prepare.as_ref().filter(|_| is_shared) else {
            return Ok(KeyErrors::default());
        };
        let describe = |what: &str| {
            let text = format!("`prepare` runs once for all nodes, so it does not get {what}");
            invalid("prepare-once", text)
        };
        let is_in_name = |c: char| c.is_alphanumeric() || c == '_';
        let mut lacking = Vec::new();
        for (name, value) in &self.env {
            if self.text_template("env", name, value)?.is_constant()
                || text.contains(&format!("{name}="))
            {
                continue;
            }
            let is_used =
                text.split(&format!("${name}")).skip(1).any(|it| !it.starts_with(is_in_name));
            if is_used || text.contains(&format!("${{{name}}}")) {
                self.prepare_once = false;
                let text = format!(
                    "`prepare` runs for each node, because it uses ${name}; remove this key"
                );
                return Ok(invalid("prepare-once", text));
            }
            lacking.push(format!("${name}"));
        }
        let scripts = self.required_template("prepare", text)?.paths().into_iter();
        let scripts = scripts.filter(|path| path.is_absolute() && path.is_file());
        let texts: String =
            scripts.filter_map(|path| read_text(&path)).chain([text.clone()]).collect();
        let files = self.files.keys().filter(|name| texts.contains(*name));
        lacking.extend(files.map(|name| format!("the file {name}")));
        Ok(if lacking.is_empty() { KeyErrors::default() } else { describe(&lacking.join(", ")) })
    }

    /// The path and the content of each file that a node gets.
    pub(super) fn node_files(&self) -> Result<Vec<(String, Template)>, KeyErrors> {
        let parse = |(name, text): (&String, &String)| {
            let is_inside =
                Path::new(name).components().all(|it| matches!(it, Component::Normal(_)));
            if name.is_empty() || !is_inside {
                let text = format!("expected a path within the folder of the node, found {name:?}");
                return Err(invalid("files", text));
            }
            Ok((name.clone(), self.text_template("files", name, text)?.into_file()))
        };
        self.files.iter().map(parse).collect()
    }

    fn text_template(&self, table: &str, name: &str, text: &str) -> Result<Template, KeyErrors> {
        let key = format!("{table}.{name}");
        let template = Template::parse_text(text, &self.scope_of(&key))
            .map_err(|error| invalid(&key, error))?;
        self.verify_placeholders(&key, &template).and(Ok(template))
    }
}

impl Topology {
    /// Whether only its containers and its health checks can show a failure.
    pub fn is_smoke_test(&self) -> bool {
        !self.has_client() && self.tests().is_none() && self.has_services()
    }

    /// Whether any role has a health check or an image.
    pub fn has_services(&self) -> bool {
        self.specs()
            .any(|part| part.monitoring.health.is_some() || part.source.keys.scope.has_image)
    }

    /// The names of the test commands.
    pub fn test_commands(&self) -> &[String] {
        self.tests().map_or(&[], |tests| &tests.commands)
    }

    pub(super) fn system_parts(&self) -> SystemParts {
        SystemParts {
            nodes: self.named_nodes(),
            tests: self.test_commands().to_vec(),
            lacks_client: !self.has_client(),
            has_loads: self.has_client() && !self.has_other_operations(),
            actions: self.action_set(),
        }
    }

    /// Why the system cannot run in real time, if that is so.
    pub fn real_time_obstacle(&self) -> Option<&'static str> {
        let role = &self.roles[0];
        Some(match () {
            () if self.has_named_roles() => {
                "`roles` need virtual time, where nodes have host names"
            }
            () if role.spec.source.keys.scope.has_image => "an `image` needs virtual time",
            () if role.spec.monitoring.health.is_some() => {
                "`health` needs virtual time; `ready` works in both"
            }
            () if self.tests().is_some() => {
                "`tests` need virtual time, where they get their random numbers"
            }
            () if role.upgraded.is_some() => {
                "`upgraded` needs virtual time, which alone has the step `upgrade`"
            }
            () if role.spec.port.is_some() => {
                "a fixed `port` needs virtual time, where no other program has it"
            }
            () if role.spec.stop_signal.is_some() || role.spec.stop_timeout.is_some() => {
                "`stop-signal` and `stop-timeout` need virtual time"
            }
            () if role.spec.source.keys.workdir.is_some() => {
                "`workdir` needs virtual time, where each node has its own copy of that directory"
            }
            () if self.source.keys.date.is_some() => "a `date` needs virtual time",
            () => return None,
        })
    }

    /// Lets a system run in virtual time if real time is impossible.
    pub(super) fn require_possible_time(&mut self) -> Result<(), KeyErrors> {
        match (self.real_time_obstacle(), self.time) {
            (Some(reason), Some(TimeKind::Real)) => return Err(invalid("time", reason)),
            (Some(_), _) => self.time = Some(TimeKind::Virtual),
            (None, _) => {}
        }
        Ok(())
    }

    /// Checks that the file has the roles and the versions that a claim names.
    pub fn verify_parts_of_claim(&self, claim: &Nemesis) -> Result<(), Error> {
        if claim.disturbances().iter().any(|own| is_version_change(&own.name)) {
            self.verify_versions()?;
        }
        self.verify_faults_of_store(claim).map_err(Error::new)?;
        let mut roles = claim.kinds().flat_map(|kind| claim.roles(kind));
        roles.try_for_each(|role| self.verify_name(role))
    }

    /// The same for a schedule, and for its test commands.
    pub fn verify_parts_of_steps<Op>(&self, schedule: &Schedule<Op>) -> Result<(), Error> {
        self.verify_role_sizes(schedule.nodes)?;
        let has_versions = schedule.claim.includes(FaultKind::Disturbances);
        schedule.steps.iter().try_for_each(|step| match &step.action {
            Action::Fault(Fault::Run { command, .. }) if command != TO_THE_END => {
                self.verify_test(command).map(drop).map_err(Error::new)
            }
            Action::Fault(Fault::Disturb { name, .. })
                if has_versions && is_version_change(name) =>
            {
                self.verify_versions()
            }
            Action::Request { .. } | Action::Load(_) if !self.has_client() => {
                Err(Error::new("a request needs the key `client`; `run` starts a test command"))
            }
            action => action.targets().into_iter().try_for_each(|target| match target {
                schism_core::fault::Target::Role(name) => self.verify_name(name),
                schism_core::fault::Target::Node(_) => Ok(()),
            }),
        })
    }

    pub fn verify_role_sizes(&self, nodes: u32) -> Result<(), Error> {
        if !self.has_named_roles() || nodes == self.nodes {
            return Ok(());
        }
        Err(Error::new(format!(
            "the roles of the target file have {} nodes, not {nodes}",
            self.nodes
        )))
    }

    /// The kind of a command that a step may run.
    pub fn verify_test(&self, command: &str) -> Result<TestKind, String> {
        let known: Vec<&str> = self.test_commands().iter().map(String::as_str).collect();
        match TestKind::of(command).filter(|_| known.contains(&command)) {
            Some(kind) => Ok(kind),
            None => {
                let near = did_you_mean(command, &known);
                Err(format!("the target file has no test `{}`{near}", command.escape_debug()))
            }
        }
    }

    fn verify_name(&self, name: &str) -> Result<(), Error> {
        let nodes = self.named_nodes();
        let mut known: Vec<&str> =
            nodes.iter().flat_map(|node| [&*node.role, &node.name]).collect();
        known.extend(["leader", "follower", schism_core::fault::OLDEST_LEADER]);
        // Facts can add groups while the system runs.
        let name = name.split_once('@').map_or(name, |(role, _)| role);
        if nodes.is_empty() || known.contains(&name) {
            return Ok(());
        }
        let near = did_you_mean(name, &known);
        Err(Error::new(format!("no node of the target file is `{name}`{near}")))
    }

    fn verify_versions(&self) -> Result<(), Error> {
        let roles = self.roles.iter().filter(|role| role.upgraded.is_some());
        if roles.clone().next().is_none() {
            return Err(Error::new("upgrades need the table [upgraded] in the target file"));
        }
        // Otherwise both versions would be the program in `PATH`.
        let mut paths = roles.flat_map(Role::versions).filter_map(|it| it.path.folders.as_deref());
        let is_missing = |path: &&str| !path.split(':').any(|folder| Path::new(folder).is_dir());
        match paths.rfind(is_missing) {
            Some(path) => Err(invalid("path", format!("there is no folder {path}")).into()),
            None => Ok(()),
        }
    }
}
