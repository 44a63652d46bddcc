//! A role, and how its nodes run in each of its versions.

use super::GroupQueries;
use crate::search_path::find_program;
use crate::system::{
    Actions, ClientKind, FactPatterns, NodeSource, RestartPolicy, SearchPath, is_probe,
};
use crate::template::Template;
use schism::NodeId;
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

/// Nodes that have the same keys, or a job that runs once.
#[derive(Clone, Debug)]
pub struct Role {
    /// Empty for the only role of a file without roles.
    pub name: String,
    pub spec: Arc<NodeSpec>,
    /// The same nodes after an upgrade.
    pub upgraded: Option<Arc<NodeSpec>>,
    /// The indices of the roles that must be ready before it starts.
    pub after: Vec<usize>,
    /// The numbers of its nodes. A job has none, and neither has an attached service, which otherwise counts as a job.
    pub numbers: Range<u32>,
    /// Its first node, or the one on whose machine the job runs.
    pub host: NodeId,
}

impl Role {
    pub fn versions(&self) -> impl DoubleEndedIterator<Item = &NodeSpec> + Clone {
        std::iter::once(&*self.spec).chain(self.upgraded.as_deref())
    }

    pub fn version(&self, is_upgraded: bool) -> &Arc<NodeSpec> {
        self.upgraded.as_ref().filter(|_| is_upgraded).unwrap_or(&self.spec)
    }

    pub fn nodes(&self) -> impl ExactSizeIterator<Item = NodeId> + use<> {
        self.numbers.clone().map(NodeId)
    }

    pub fn has(&self, node: NodeId) -> bool {
        self.numbers.contains(&node.0)
    }

    pub fn is_job(&self) -> bool {
        self.numbers.is_empty()
    }

    /// The number of one of its nodes among them, from 1.
    pub const fn number_of(&self, node: NodeId) -> u32 {
        node.0 - self.numbers.start + 1
    }
}

/// The commands, files and ports of a node in one version.
#[derive(Debug)]
pub struct NodeSpec {
    pub start: Template,
    /// The command of a program that runs beside that of each node.
    pub sidecar: Option<Template>,
    pub restart: Option<RestartPolicy>,
    /// The value of `stop-signal`. A container has its own.
    pub stop_signal: Option<i32>,
    /// The time from the stop signal to `SIGKILL`, if it is not the usual one.
    pub stop_timeout: Option<std::time::Duration>,
    pub monitoring: Monitoring,
    pub preparation: Preparation,
    /// The port for clients, if it is fixed.
    pub port: Option<u16>,
    /// The names of further ports at which nodes reach each other.
    pub named_ports: Vec<String>,
    pub path: SearchPath,
    pub client: ClientKind,
    /// The command of the system's judge, whose files are looked up like those of the other commands.
    pub judge: Option<Template>,
    pub replication: Replication,
    pub backup: Option<BackupCommands>,
    pub facts: FactPatterns,
    /// Whether the facts of the nodes say which of them leads.
    pub has_role_facts: bool,
    pub actions: Actions,
    pub source: NodeSource,
}

/// The files of a new node, and the command that forms the cluster.
#[derive(Debug)]
pub struct Preparation {
    pub command: Option<Template>,
    /// Whether `prepare` runs only once, and all nodes get a copy of its result.
    pub runs_once: bool,
    /// The path and the content of each file that a new node or version gets.
    pub files: Vec<(String, Template)>,
    /// Forms the cluster, once all nodes listen.
    pub setup: Option<Template>,
}

/// How Schism finds out whether a node works.
#[derive(Debug)]
pub struct Monitoring {
    pub fatal_log: crate::system::fatal_log::FatalLog,
    pub ready: Option<Template>,
    /// Must succeed in the set-up, and after all faults.
    pub health: Option<Template>,
    pub health_timing: Option<crate::system::HealthTiming>,
    /// The URL of a node's Prometheus metrics.
    pub metrics: Option<Template>,
}

/// How a node joins its replication groups, reports on them, and changes its leader.
#[derive(Debug)]
pub struct Replication {
    /// The node's entry in the member list of its group.
    pub member: Option<Template>,
    /// The text of `member` with its quotes, if a shell would remove them.
    pub quoted_member: Option<Template>,
    /// The queries about the group of its role.
    pub queries: GroupQueries,
    /// The queries about its further groups, by name.
    pub group_queries: BTreeMap<String, GroupQueries>,
    pub failover: Option<Failover>,
}

/// The commands with which an operator replaces a leader that is down.
#[derive(Clone, Debug)]
pub struct Failover {
    /// Makes a node the leader.
    pub promote: Template,
    /// Lets a running node follow the new leader.
    pub follow: Option<Template>,
    /// The words that `{follower}` in `start` stands for, if another node leads.
    pub follower: Option<Template>,
    /// Prepares the folder of a node that starts as a follower.
    pub join: Option<Template>,
    /// Prints how much of the data a node has. The node with the highest number becomes the leader.
    pub progress: Option<Template>,
}

/// The commands that save the data of a node as `{backup}`, and start a new one with it.
#[derive(Clone, Debug)]
pub struct BackupCommands {
    pub take: Template,
    pub restore: Template,
}

impl NodeSpec {
    pub fn has_client(&self) -> bool {
        self.client != ClientKind::Missing
    }

    /// Whether such a node can lead the group of its role.
    pub fn has_leader(&self) -> bool {
        self.replication.failover.is_some() || self.elects_leaders()
    }

    /// Whether the nodes elect their leaders and report them.
    pub fn elects_leaders(&self) -> bool {
        self.has_role_facts || self.can_ask_for_leader()
    }

    pub fn can_ask_for_leader(&self) -> bool {
        self.replication.queries.leads.is_some()
            || (self.replication.failover.is_none() && self.client.knows_leader())
    }

    /// Whether it is known which leader the node follows. The command `leads` only finds the leader.
    pub fn reports_followers(&self) -> bool {
        match self.has_role_facts {
            true => self.has_follower_facts(),
            false => {
                self.replication.failover.is_some()
                    || (self.replication.queries.leads.is_none() && self.client.knows_leader())
            }
        }
    }

    /// The file of the program that nodes run, if it is known before they do.
    pub fn program_file(&self) -> Option<PathBuf> {
        find_program(self.start.program(), &self.path.variable())
    }

    /// All commands that run with its variables and its `path`.
    pub fn commands(&self) -> impl Iterator<Item = &Template> {
        let failover = self.replication.failover.as_ref();
        let commands = [
            Some(&self.start),
            self.sidecar.as_ref(),
            self.preparation.setup.as_ref(),
            self.monitoring.ready.as_ref(),
            self.monitoring.health.as_ref(),
            self.preparation.command.as_ref(),
            self.client.command(),
            self.judge.as_ref(),
            failover.map(|failover| &failover.promote),
            failover.and_then(|failover| failover.join.as_ref()),
            failover.and_then(|failover| failover.follow.as_ref()),
            failover.and_then(|failover| failover.progress.as_ref()),
            self.backup.as_ref().map(|backup| &backup.take),
            self.backup.as_ref().map(|backup| &backup.restore),
        ];
        let commands = commands.into_iter().flatten().chain(
            [&self.replication.queries]
                .into_iter()
                .chain(self.replication.group_queries.values())
                .flat_map(GroupQueries::commands),
        );
        let commands = commands.filter(|it| !is_probe(it.program()));
        commands.chain(self.actions.commands())
    }

    /// Whether a node may leave its `port` closed: a Compose file only publishes or exposes it, and no client needs it.
    pub fn has_optional_port(&self) -> bool {
        self.source.keys.is_port_from_compose
            && self.monitoring.ready.is_none()
            && !self.has_client()
    }

    /// Whether a node is expected to listen at `{port}`. A worker need not.
    pub fn has_port(&self) -> bool {
        let mut texts =
            self.preparation.files.iter().map(|(_, content)| content).chain([&self.start]);
        self.has_client() || self.port.is_some() || texts.any(|text| text.mentions("port"))
    }
}
