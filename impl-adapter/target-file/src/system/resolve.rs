//! Builds the [`Topology`] of a target file from its keys, and checks the rules that involve several roles.

use super::errors::KeyErrors;
use super::errors::table_of;
use super::keys::SystemKeys;
use super::search_order::path_variable;
use super::topology::{
    Claims, ClientSettings, GroupQueries, Load, Monitoring, NodeSpec, Preparation, Replication,
    Role, Times, Topology,
};
use super::warnings::warning_levels;
use super::{
    CLIENT_TIMEOUT, FactPatterns, KEY_VALUE_WORKLOADS, LONGEST_PAUSE, NodeSource, PUT_GET_DELETE,
    Promise, SETTLE, START_TIMEOUT, Source, duration, groups, invalid, optional_duration,
    time_limit,
};
use crate::faults::NetworkKind;
use schism::{Error, Nemesis, NodeId};
use schism_core::fault::NamedNode;
use std::sync::{Arc, Once};

impl NodeSpec {
    fn resolve(
        source: &NodeSource,
        role: &str,
        whole: &Source,
        errors: &mut KeyErrors,
    ) -> NodeSpec {
        let (file, system) = (&source.keys, &whole.keys);
        let template = |key, text| file.template(key, text);
        let keeps_quotes = !whole.dialect().unquotes_member;
        let judge =
            errors.or_default(if file.is_hosted() { Ok(None) } else { system.judge_command(file) });
        let leads = errors.or_default(file.command_or_probe("leads", &file.leads));
        let signal = file.stop_signal.as_deref().filter(|_| !file.scope.has_image);
        NodeSpec {
            stop_signal: errors.or_default(signal.map(super::containers::parse_signal).transpose()),
            stop_timeout: errors.or_default(optional_duration("stop-timeout", &file.stop_timeout)),
            source: source.clone(),
            replication: Replication {
                failover: errors.or_default(file.failover()),
                quoted_member: file.quoted_member().filter(|_| keeps_quotes),
                member: errors.or_default(template("member", &file.member)),
                queries: GroupQueries {
                    leads: leads.filter(|_| !file.leads_by_facts()),
                    term: errors.or_default(file.query("term", &file.term)),
                    list_members: errors.or_default(file.query("list-members", &file.list_members)),
                    digest: errors.or_default(template("digest", &file.digest)),
                },
                group_queries: errors.or_default(file.group_queries(role, &system.groups)),
            },
            client: errors.or_default(file.client()).0,
            judge: judge.map(|judge| judge.command),
            port: file.port,
            preparation: Preparation {
                files: errors.or_default(file.node_files()),
                setup: errors.or_default(template("setup", &file.setup)),
                command: errors.or_default(file.prepare()),
                runs_once: file.prepare_once && !file.scope.has_image,
            },
            path: file.search_path(),
            restart: errors.or_default(file.restart_policy(&system.settle)),
            monitoring: Monitoring {
                fatal_log: errors.or_default(super::fatal_log::FatalLog::new(&file.fatal_log)),
                ready: errors.or_default(file.command_or_probe("ready", &file.ready)),
                health: errors.or_default(file.health()),
                health_timing: errors.or_default(file.health_timing()),
                metrics: errors.or_default(file.metrics()),
            },
            start: errors.or_default(file.start()),
            sidecar: errors.or_default(template("sidecar", &file.sidecar)),
            backup: errors.or_default(file.backup_commands()),
            facts: FactPatterns::new(&file.facts),
            has_role_facts: file.has_role_facts(),
            actions: errors.or_default(file.actions(system.membership.is_some())),
            named_ports: file.scope.ports.clone(),
        }
    }

    /// Checks the rules that involve several keys. `known` has the errors of single values.
    fn verify(&self, system: &SystemKeys, known: &KeyErrors) -> KeyErrors {
        let mut errors = KeyErrors::default();
        if self.port.is_some() && system.network == NetworkKind::Proxy {
            let text = "each node then needs an address of its own; remove `network = \"proxy\"`";
            errors.add(invalid("port", text));
        }
        let is_key_value = system.operations.is_none()
            && system.workload.as_deref().is_none_or(|name| KEY_VALUE_WORKLOADS.contains(&name));
        if self.backup.is_some() && !is_key_value {
            errors
                .add(invalid("backup", "backups are checked only with put-get and put-get-delete"));
        }
        if known.concern(&["client", "env", "facts", "leads"]) {
            return errors;
        }
        let keys = &self.source.keys;
        if keys.requests == "leader" && keys.promote.is_none() && !self.has_leader() {
            let text =
                "`leader` needs `promote`, or `leads`, a command that succeeds at the leader";
            errors.add(invalid("requests", text));
        }
        if self.replication.queries.term.is_some() && !self.elects_leaders() {
            errors.add(invalid("term", "it needs `leads`, a command that succeeds at the leader"));
        }
        errors
    }
}

impl SystemKeys {
    fn times(&self, errors: &mut KeyErrors) -> Times {
        Times {
            sets_client_timeout: self.client_timeout.is_some(),
            client_timeout: errors.or_default(time_limit(
                "client-timeout",
                &self.client_timeout,
                CLIENT_TIMEOUT,
            )),
            longest_pause: errors.or_default(duration(
                "longest-pause",
                &self.longest_pause,
                LONGEST_PAUSE,
            )),
            longest_timeout: errors
                .or_default(optional_duration("longest-timeout", &self.longest_timeout)),
            sets_settle: self.settle.is_some(),
            settle: errors.or_default(time_limit("settle", &self.settle, SETTLE)),
            start_timeout: errors.or_default(time_limit(
                "start-timeout",
                &self.start_timeout,
                START_TIMEOUT,
            )),
        }
    }
}

fn resolve_roles(system: &Source, errors: &mut KeyErrors) -> Vec<Role> {
    let mut earlier: Vec<Role> = Vec::new();
    for (name, source) in &system.roles {
        let mut resolve = |source: &NodeSource, table: &str| {
            let mut own = KeyErrors::default();
            let spec = NodeSpec::resolve(source, name, system, &mut own);
            errors.add(own.within(table));
            errors.add(spec.verify(&system.keys, errors).within(table));
            Arc::new(spec)
        };
        let spec = resolve(source, &table_of(name));
        let upgraded =
            source.upgraded.as_ref().map(|it| resolve(it, &(table_of(name) + "upgraded.")));
        let index_of = |name| earlier.iter().position(|role| role.name == name);
        let after: Vec<usize> = source.keys.earlier_roles().filter_map(index_of).collect();
        let first = earlier.last().map_or(1, |role| role.numbers.end);
        let (count, host) = match source.keys.is_hosted() {
            true => (0, after.first().map_or(NodeId(1), |index| earlier[*index].host)),
            false => (source.keys.nodes, NodeId(first)),
        };
        let numbers = first..first + count;
        earlier.push(Role { name: name.clone(), spec, upgraded, after, numbers, host });
    }
    earlier
}

impl Topology {
    pub fn from_source(source: &Source) -> Result<Topology, Error> {
        let mut errors = KeyErrors::default();
        let topology = Topology::resolve(source, &mut errors);
        Ok(errors.finish(topology)?)
    }

    /// Goes on after an invalid value, to find all errors. The result is usable only if there are none.
    pub(super) fn resolve(source: &Source, errors: &mut KeyErrors) -> Topology {
        let roles = resolve_roles(source, errors);
        let (file, of_clients) = (&source.keys, source.client_keys());
        // The roles have reported the errors of the client and the judge.
        let (client, login) = of_clients.client().unwrap_or_default();
        let workload = errors.or_default(file.workload(&client));
        let time = file.time.as_ref().and_then(|time| time.parse().ok());
        let promise =
            if errors.concern(&["workload"]) { None } else { errors.check(file.promise(workload)) };
        let mut of_client = KeyErrors::default();
        let mut topology = Topology {
            source: source.clone(),
            nodes: roles.iter().map(|role| role.nodes().len() as u32).sum(),
            groups: Vec::new(),
            roles,
            claims: Claims {
                promise: promise.unwrap_or(Promise::Recovers),
                judge: file.judge_command(of_clients).unwrap_or_default(),
                survives: errors.check(file.claim(time)).unwrap_or(Nemesis::NONE),
                availability: errors.or_default(file.availability()),
                warning_levels: errors.or_default(warning_levels(&file.warnings, promise)),
                membership: errors.or_default(file.membership()),
                protocol: errors.or_default(file.protocol()),
                skipped_clauses: errors.or_default(file.skipped_clauses()),
            },
            path: of_clients.search_path(),
            network_obstacle: None,
            slow_set_up: Arc::new(Once::new()),
            test_variables: Vec::new(),
            time,
            load: Load {
                value_size_max: of_client
                    .or_default(file.value_size_max(&client, workload.is_none())),
                has_streams: file.has_streams(),
                has_deletes: file.workload.as_deref() == Some(PUT_GET_DELETE),
                operations: of_client.or_default(file.operation_patterns(&client)),
                writers: file.writers,
                workload,
            },
            clients: ClientSettings {
                are_sticky: of_clients.requests == "sticky",
                requests_go_to_leader: of_clients.requests == "leader",
                kind: client,
                login,
                own_errors: errors.or_default(of_clients.own_errors()),
            },
            user: file.user.clone(),
            times: file.times(errors),
            syncs_setup: file.sync_setup,
            install: file.install.clone(),
            network: file.network,
        };
        if !errors.concern(&["client", "env"]) {
            errors.add(of_client);
        }
        errors.check(topology.require_possible_time());
        if errors.0.is_empty() {
            topology.connect_roles(errors);
        }
        topology
    }

    /// Adds and checks all that depends on several roles.
    fn connect_roles(&mut self, errors: &mut KeyErrors) {
        self.groups = errors.or_default(groups::resolve(&self.roles, &self.source.keys.groups));
        if let Some(tests) = &self.source.tests {
            let variables = errors.or_default(tests.variables(&self.source.client_keys().scope));
            self.test_variables.extend(self.test_path().as_deref().map(path_variable));
            self.test_variables.extend(variables);
        }
        // The other rules need the group of each node.
        if self.groups.is_empty() {
            return;
        }
        errors.check(self.verify_mixed());
        errors.check(self.verify_roles());
        errors.check(self.verify_dependencies());
        errors.check(self.verify_addresses());
        errors.check(self.source.keys.date());
        errors.check(self.verify_action_roles());
        errors.check(self.verify_flush());
        let claim = self.exempt_object_store(self.claims.survives.clone());
        self.claims.survives = claim.with_actions(self.action_set());
    }

    fn verify_flush(&self) -> Result<(), KeyErrors> {
        let has_flush = self
            .action_set()
            .all
            .iter()
            .any(|it| it.name == schism_recording::flushes::FLUSH_ACTION);
        if self.claims.promise == Promise::DurableAfterFlush && !has_flush {
            let text =
                "`durable-after-flush` needs a table [actions.flush] with the command that flushes";
            return Err(invalid("promise", text));
        }
        Ok(())
    }

    /// Checks that the names of all nodes differ, and that one kind of client can serve all roles.
    fn verify_roles(&self) -> Result<(), KeyErrors> {
        let key = if self.has_named_roles() { "roles" } else { "nodes" };
        self.verify_size(self.nodes).map_err(|error| invalid(key, error))?;
        let is_taken = |node: &NamedNode| {
            node.name != node.role && self.roles.iter().any(|role| role.name == node.name)
        };
        if let Some(node) = self.named_nodes().into_iter().find(is_taken) {
            let text = format!("`{}` is also a node of `{}`", node.name, node.role);
            return Err(invalid("roles", text));
        }
        let mut with_versions = self.roles.iter().filter(|role| role.upgraded.is_some());
        if with_versions.clone().all(Role::is_job)
            && let Some(job) = with_versions.next()
        {
            let text = format!("the job {} would never run it, since no node has one", job.name);
            return Err(invalid("upgraded", text));
        }
        let client_of = |role: &Role| {
            let it = role.spec.source.keys.clone();
            let login = (it.client_user, it.client_password, it.client_database, it.client_headers);
            (it.client, it.requests, login, it.client_refusals, it.client_redirects)
        };
        let mut serving = self.roles.iter().filter(|role| role.spec.has_client());
        if let Some(first) = serving.next()
            && let Some(other) = serving.find(|it| client_of(it) != client_of(first))
        {
            let text = format!("{} and {} must have the same, or one none", first.name, other.name);
            return Err(invalid("client", text).within(&table_of(&other.name)));
        }
        Ok(())
    }
}
