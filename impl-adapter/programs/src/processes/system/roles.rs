//! The roles and the versions of a system, and the keys that a node has for them: variables, files and a fixed port.

use super::search_order::path_variable;
use super::source::in_role;
use super::{ClientKind, Source, System, TargetFile, invalid, table, verify_size};
use crate::processes::links::NetworkKind;
use crate::processes::template::{Template, is_assignment};
use schism::check::TimeKind;
use schism::check::internal::SystemParts;
use schism::fault::{Fault, FaultKind, NamedNode, TO_THE_END, TestKind, is_version_change};
use schism::schedule::Action;
use schism::{Error, Nemesis, NodeId, Schedule};
use std::ops::Range;
use std::path::{Component, Path};
use std::sync::Arc;

/// Nodes that have the same keys, or a job that runs once.
#[derive(Clone, Debug)]
pub(in crate::processes) struct Role {
    /// Empty for the only role of a file without roles.
    pub name: String,
    pub system: Arc<System>,
    /// The indices of the roles that must be ready before it starts.
    pub after: Vec<usize>,
    /// The numbers of its nodes. A job has none.
    numbers: Range<u32>,
    /// Its first node, or the one on whose machine the job runs.
    pub host: NodeId,
}

impl Role {
    /// The role of a cluster of this number of equal nodes.
    pub(in crate::processes) fn of_all(system: &Arc<System>, nodes: u32) -> Role {
        let (name, system) = (String::new(), Arc::clone(system));
        Role { name, system, after: Vec::new(), numbers: 1..nodes + 1, host: NodeId(1) }
    }

    pub(in crate::processes) fn nodes(&self) -> impl ExactSizeIterator<Item = NodeId> + use<> {
        self.numbers.clone().map(NodeId)
    }

    pub(in crate::processes) fn has(&self, node: NodeId) -> bool {
        self.numbers.contains(&node.0)
    }

    pub(in crate::processes) fn is_job(&self) -> bool {
        self.numbers.is_empty()
    }

    /// The number of one of its nodes among them, from 1.
    pub(in crate::processes) const fn number_of(&self, node: NodeId) -> u32 {
        node.0 - self.numbers.start + 1
    }
}

impl TargetFile {
    pub(super) fn earlier_roles(&self) -> impl Iterator<Item = &str> {
        self.after.split([' ', ',']).filter(|name| !name.is_empty())
    }

    /// The variables of all commands, each as one word.
    pub(super) fn variables(&self) -> Result<Vec<Template>, Error> {
        let mut variables = Vec::from_iter(self.first_path().as_deref().map(path_variable));
        for (name, value) in &self.env {
            if name.contains('=') || !is_assignment(&format!("{name}=")) {
                return Err(invalid("env", format!("{name:?} is no name of a variable")));
            }
            variables.push(self.text_template("env", name, &format!("{name}={value}"))?);
        }
        Ok(variables)
    }

    /// The path and the content of each file that a node gets.
    pub(super) fn node_files(&self) -> Result<Vec<(String, Template)>, Error> {
        let parse = |(name, text): (&String, &String)| {
            let is_inside =
                Path::new(name).components().all(|it| matches!(it, Component::Normal(_)));
            if name.is_empty() || !is_inside {
                let text = format!("expected a path within the folder of the node, found {name:?}");
                return Err(invalid("files", text));
            }
            Ok((name.clone(), self.text_template("files", name, text)?.into_file()))
        };
        self.templates.iter().map(parse).collect()
    }

    fn text_template(&self, table: &str, name: &str, text: &str) -> Result<Template, Error> {
        let key = format!("{table}.{name}");
        let template = Template::parse_text(text, &self.scope_of(&key))
            .map_err(|error| invalid(&key, error))?;
        self.verify_placeholders(&key, &template).and(Ok(template))
    }

    pub(super) fn fixed_port(&self) -> Result<Option<u16>, Error> {
        match self.port {
            Some(0) => Err(invalid("port", "expected 1 to 65535")),
            Some(_) if self.network == NetworkKind::Proxy => Err(invalid(
                "port",
                "each node then needs an address of its own; remove `network = \"proxy\"`",
            )),
            port => Ok(port),
        }
    }
}

impl System {
    /// Reads the roles, the second version and the tests, after the other keys.
    pub(super) fn add_parts(&mut self, source: &Source) -> Result<(), Error> {
        if self.term.is_some() && !self.elects_leaders() {
            return Err(invalid("term", "it needs `leads`, a command that succeeds at the leader"));
        }
        if let Some(upgraded) = &source.upgraded {
            let system = System::from_part(upgraded).map_err(|it| it.with_context("[upgraded]"))?;
            self.upgraded = Some(Arc::new(system));
        }
        if let Some(tests) = &source.tests {
            self.test_variables.extend(self.test_path().as_deref().map(path_variable));
            self.test_variables.extend(tests.variables(&source.scope)?);
        }
        if !self.roles.is_empty() {
            self.join_roles()?;
        }
        Ok(())
    }

    pub(super) fn read_roles(source: &Source) -> Result<Vec<Role>, Error> {
        let mut roles: Vec<Role> = Vec::new();
        for (name, part) in &source.roles {
            let system = System::from_part(part).map_err(|it| in_role(name, it))?;
            let index_of = |name| roles.iter().position(|role| role.name == name);
            let after: Vec<usize> = part.keys.earlier_roles().filter_map(index_of).collect();
            let first = roles.last().map_or(1, |role| role.numbers.end);
            let (count, host) = match part.keys.once {
                true => (0, after.first().map_or(NodeId(1), |index| roles[*index].host)),
                false => (system.nodes, NodeId(first)),
            };
            let numbers = first..first + count;
            roles.push(Role { name: name.clone(), system: system.into(), after, numbers, host });
        }
        Ok(roles)
    }

    /// Checks that one operator and one kind of client can serve all roles, and takes the keys for the leader.
    fn join_roles(&mut self) -> Result<(), Error> {
        self.nodes = self.roles.iter().map(|role| role.nodes().len() as u32).sum();
        verify_size(self.nodes)?;
        let nodes = self.named_nodes();
        let is_taken = |node: &&NamedNode| {
            node.name != node.role && self.roles.iter().any(|role| role.name == node.name)
        };
        if let Some(node) = nodes.iter().find(is_taken) {
            return Err(invalid(
                "roles",
                format!("`{}` is also a node of `{}`", node.name, node.role),
            ));
        }
        let roles = self.roles.clone();
        let mut with_versions = roles.iter().filter(|role| role.system.upgraded.is_some());
        if with_versions.clone().all(Role::is_job)
            && let Some(job) = with_versions.next()
        {
            let text = format!("the job {} would never run it, since no node has one", job.name);
            return Err(invalid("upgraded", text));
        }
        let keys_of = |role: &Role| role.system.source.keys.clone();
        let client_of = |it: Box<TargetFile>| {
            let login = (it.client_user, it.client_password, it.client_database, it.client_headers);
            (it.client, it.requests, login)
        };
        let mut serving = roles.iter().filter(|role| role.system.has_client());
        if let Some(first) = serving.next()
            && let Some(other) =
                serving.find(|it| client_of(keys_of(it)) != client_of(keys_of(first)))
        {
            let text = format!("{} and {} must have the same, or one none", first.name, other.name);
            return Err(invalid("client", text));
        }
        let leader_of = |it: Box<TargetFile>| (it.promote, it.leads, it.term, it.facts);
        let mut leading = roles.iter().filter(|role| role.system.has_leader());
        if let Some(first) = leading.next() {
            if let Some(other) =
                leading.find(|it| leader_of(keys_of(it)) != leader_of(keys_of(first)))
            {
                let text = format!(
                    "a system has one leader, but {} and {} each have one",
                    first.name, other.name
                );
                return Err(invalid("roles", text));
            }
            let System { failover, leads, term, .. } = &*first.system;
            (self.failover, self.leads, self.term) =
                (failover.clone(), leads.clone(), term.clone());
            self.has_role_facts = first.system.has_role_facts;
        }
        let has_members = |role: &Role| {
            role.system.list_members.is_some() || role.system.actions.change_members()
        };
        if roles.iter().filter(|role| !role.is_job()).count() > 1 && roles.iter().any(has_members) {
            return Err(invalid("roles", "the keys for members need a system with one role"));
        }
        Ok(())
    }

    /// This system, and each of its roles and versions.
    pub(in crate::processes) fn parts(&self) -> Vec<&System> {
        let inner = self.roles.iter().map(|role| &role.system).chain(&self.upgraded);
        std::iter::once(self).chain(inner.flat_map(|part| part.parts())).collect()
    }

    pub(in crate::processes) fn has_client(&self) -> bool {
        self.client != ClientKind::Missing
    }

    /// Whether only its containers and its health checks can show a failure.
    pub(in crate::processes) fn is_smoke_test(&self) -> bool {
        let is_watched = |part: &&System| part.health.is_some() || part.source.scope.has_image;
        !self.has_client() && self.tests().is_none() && self.parts().iter().any(is_watched)
    }

    /// Whether a node is expected to listen at `{port}`. A worker need not.
    pub(in crate::processes) fn has_port(&self) -> bool {
        let mut texts = self.files.iter().map(|(_, content)| content).chain([&self.start]);
        self.has_client() || self.port.is_some() || texts.any(|text| text.mentions("port"))
    }

    /// The keys of a node in its first version.
    pub(in crate::processes) fn of_node(&self, node: NodeId) -> &System {
        self.roles.iter().find(|role| role.has(node)).map_or(self, |role| &role.system)
    }

    /// The name of a node, which is also that of its host.
    pub(in crate::processes) fn name_of(&self, node: NodeId) -> String {
        match self.roles.iter().find(|role| role.has(node)) {
            Some(role) if role.nodes().len() == 1 => role.name.clone(),
            Some(role) => format!("{}-{}", role.name, role.number_of(node)),
            None => node.to_string(),
        }
    }

    /// Empty if the file has no roles.
    pub(in crate::processes) fn named_nodes(&self) -> Vec<NamedNode> {
        let nodes = self.roles.iter().flat_map(|role| role.nodes().map(move |node| (role, node)));
        let describe = |(role, node): (&Role, NodeId)| NamedNode {
            name: self.name_of(node),
            role: role.name.clone(),
            serves_clients: role.system.has_client(),
            has_upgrade: role.system.upgraded.is_some(),
        };
        nodes.map(describe).collect()
    }

    /// The names of the test commands.
    pub(in crate::processes) fn test_commands(&self) -> &[String] {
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
    pub(in crate::processes) fn real_time_obstacle(&self) -> Option<&'static str> {
        Some(match () {
            () if !self.roles.is_empty() => {
                "`roles` need virtual time, where nodes have host names"
            }
            () if self.source.scope.has_image => "an `image` needs virtual time",
            () if self.health.is_some() => "`health` needs virtual time; `ready` works in both",
            () if self.tests().is_some() => {
                "`tests` need virtual time, where they get their random numbers"
            }
            () if self.upgraded.is_some() => {
                "`upgraded` needs virtual time, which alone has the step `upgrade`"
            }
            () if self.port.is_some() => {
                "a fixed `port` needs virtual time, where no other program has it"
            }
            () => return None,
        })
    }

    /// Lets a system run in virtual time if real time is impossible.
    pub(super) fn require_possible_time(&mut self) -> Result<(), Error> {
        match (self.real_time_obstacle(), self.time) {
            (Some(reason), Some(TimeKind::Real)) => return Err(invalid("time", reason)),
            (Some(_), _) => self.time = Some(TimeKind::Virtual),
            (None, _) => {}
        }
        Ok(())
    }

    /// Checks that the file has the roles and the versions that a claim names.
    pub(in crate::processes) fn verify_parts_of_claim(&self, claim: &Nemesis) -> Result<(), Error> {
        if claim.disturbances().iter().any(|own| is_version_change(&own.name)) {
            self.verify_versions()?;
        }
        let mut roles = claim.kinds().flat_map(|kind| claim.roles(kind));
        roles.try_for_each(|role| self.verify_name(role))
    }

    /// The same for a schedule, and for its test commands.
    pub(in crate::processes) fn verify_parts_of_steps<Op>(
        &self,
        schedule: &Schedule<Op>,
    ) -> Result<(), Error> {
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
                schism::fault::Target::Role(name) => self.verify_name(name),
                schism::fault::Target::Node(_) => Ok(()),
            }),
        })
    }

    pub(in crate::processes) fn verify_role_sizes(&self, nodes: u32) -> Result<(), Error> {
        if self.roles.is_empty() || nodes == self.nodes {
            return Ok(());
        }
        Err(Error::new(format!(
            "the roles of the target file have {} nodes, not {nodes}",
            self.nodes
        )))
    }

    /// The kind of a command that a step may run.
    pub(in crate::processes) fn verify_test(&self, command: &str) -> Result<TestKind, String> {
        let known: Vec<&str> = self.test_commands().iter().map(String::as_str).collect();
        match TestKind::of(command).filter(|_| known.contains(&command)) {
            Some(kind) => Ok(kind),
            None => {
                let near = table::did_you_mean(command, &known);
                Err(format!("the target file has no test `{}`{near}", command.escape_debug()))
            }
        }
    }

    fn verify_name(&self, name: &str) -> Result<(), Error> {
        let nodes = self.named_nodes();
        let mut known: Vec<&str> =
            nodes.iter().flat_map(|node| [&*node.role, &node.name]).collect();
        known.extend(["leader", "follower"]);
        if nodes.is_empty() || known.contains(&name) {
            return Ok(());
        }
        let near = table::did_you_mean(name, &known);
        Err(Error::new(format!("no node of the target file is `{name}`{near}")))
    }

    fn verify_versions(&self) -> Result<(), Error> {
        let parts = self.parts();
        let upgraded: Vec<&Arc<System>> =
            parts.iter().filter_map(|it| it.upgraded.as_ref()).collect();
        if upgraded.is_empty() {
            return Err(Error::new("upgrades need the table [upgraded] in the target file"));
        }
        // Otherwise both versions would be the program in `PATH`.
        let versions = parts.iter().filter(|it| it.upgraded.is_some()).copied();
        let mut paths =
            versions.chain(upgraded.iter().map(|it| &***it)).filter_map(|it| it.path.as_deref());
        let is_missing = |path: &&str| !path.split(':').any(|folder| Path::new(folder).is_dir());
        match paths.rfind(is_missing) {
            Some(path) => Err(invalid("path", format!("there is no folder {path}"))),
            None => Ok(()),
        }
    }
}
