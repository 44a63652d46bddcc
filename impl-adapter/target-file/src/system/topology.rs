//! The model of a target file. A [`Topology`] is the whole system. Its nodes have a [`Role`], which says how they run
//! in each version ([`NodeSpec`]), and belong to replication groups ([`Group`]).

mod group;
mod role;

pub(super) use group::GroupQueries;
pub use group::{Group, GroupOrigin};
pub(super) use role::{BackupCommands, Failover};
pub(super) use role::{Monitoring, Preparation, Replication};
pub use role::{NodeSpec, Role};

use crate::faults::NetworkKind;
use crate::own_operations::Patterns;
use crate::system::{
    ClientKind, JudgeCommand, Login, MembershipClaim, Promise, SearchPath, Source, TestFolder,
};
use crate::template::Template;
use schism::spec::workload::Workload;
use schism::{Error, Nemesis, NodeId};
use schism_core::availability::Availability;
use schism_core::fault::NamedNode;
use schism_search::saved_failure::TimeKind;
use std::sync::{Arc, Once};
use std::time::Duration;

/// How long a command of the operator may take, unless `start-timeout` is longer.
pub const COMMAND_MAX: Duration = Duration::from_secs(60);

/// The roles and groups of a system, with its clients, its fault model and its time limits.
#[derive(Clone, Debug)]
pub struct Topology {
    /// In the order of their starts. A file without `roles` has a single one, without a name.
    pub roles: Vec<Role>,
    pub groups: Vec<Group>,
    /// Without named roles, a schedule can choose another number.
    pub nodes: u32,
    pub network: NetworkKind,
    /// Why this process cannot create the networks that real time needs.
    pub network_obstacle: Option<Error>,
    /// The kind of time that the file asks for.
    pub time: Option<TimeKind>,
    /// The packages that contain its programs.
    pub install: Option<String>,
    /// The user that runs the programs if this process belongs to root.
    pub user: Option<String>,
    /// The `path` of the clients, the tests and the judge.
    pub path: SearchPath,
    /// The variables of test commands, each as one word.
    pub test_variables: Vec<Template>,
    pub clients: ClientSettings,
    pub load: Load,
    pub claims: Claims,
    pub times: Times,
    /// Whether the files of a new cluster count as synced when the steps begin.
    pub syncs_setup: bool,
    /// Is completed when a slow set-up has been reported.
    pub slow_set_up: Arc<Once>,
    pub source: Source,
}

/// How clients reach the nodes.
#[derive(Clone, Debug)]
pub struct ClientSettings {
    /// All roles that serve clients have the same one.
    pub kind: ClientKind,
    pub login: Login,
    pub own_errors: super::own_errors::OwnErrors,
    pub requests_go_to_leader: bool,
    pub are_sticky: bool,
}

/// The operations that clients send.
#[derive(Clone, Debug)]
pub struct Load {
    /// The operations of clients; `None` for put and get.
    pub workload: Option<Workload>,
    /// Whether clients also delete, beside put and get.
    pub has_deletes: bool,
    /// Whether clients send, poll and acknowledge messages instead.
    pub has_streams: bool,
    /// Set if the operations of clients are the user's own.
    pub operations: Option<Patterns>,
    /// Number of clients that write without a pause until all faults have ended.
    pub writers: u32,
    /// The largest size of a padded value; `None` if a trial is to find it.
    pub value_size_max: Option<u32>,
}

/// The properties that a system promises, and the faults under which it keeps them.
#[derive(Clone, Debug)]
pub struct Claims {
    pub promise: Promise,
    pub judge: Option<JudgeCommand>,
    pub membership: Option<MembershipClaim>,
    pub protocol: Option<schism_reference::Protocol>,
    pub skipped_clauses: Vec<schism_reference::Clause>,
    pub survives: Nemesis,
    pub availability: Option<Availability>,
    pub warning_levels:
        Vec<(schism_core::warning::WarningKind, schism_core::warning::WarningLevel)>,
}

/// The time limits of a system.
#[derive(Clone, Debug)]
pub struct Times {
    pub client_timeout: Duration,
    /// Whether the file states the client timeout, so that it also counts for replays.
    pub sets_client_timeout: bool,
    pub longest_pause: Duration,
    /// Replaces the measured timeouts of the nodes.
    pub longest_timeout: Option<Duration>,
    /// How long a cluster may take to recover after all faults have ended.
    pub settle: Duration,
    /// Whether the file states that time, so that searches do not lengthen it.
    pub sets_settle: bool,
    /// How long a new cluster may take until it serves clients.
    pub start_timeout: Duration,
}

impl Topology {
    pub fn has_named_roles(&self) -> bool {
        !self.roles[0].name.is_empty()
    }

    pub fn named_roles(&self) -> &[Role] {
        if self.has_named_roles() { &self.roles } else { &[] }
    }

    /// The roles of a run with this number of nodes.
    pub fn roles_for(&self, nodes: u32) -> Vec<Role> {
        match self.named_roles() {
            [] => vec![Role { numbers: 1..nodes + 1, ..self.roles[0].clone() }],
            roles => roles.to_vec(),
        }
    }

    pub fn role_of(&self, node: NodeId) -> &Role {
        self.roles.iter().find(|role| role.has(node)).unwrap_or(&self.roles[0])
    }

    /// The first version of a node.
    pub fn spec_of(&self, node: NodeId) -> &NodeSpec {
        &self.role_of(node).spec
    }

    /// Each version of each role.
    pub fn specs(&self) -> impl Iterator<Item = &NodeSpec> + Clone {
        self.roles.iter().flat_map(Role::versions)
    }

    /// The description of all nodes in real time, which has neither named roles nor versions.
    pub fn only_spec(&self) -> &NodeSpec {
        assert_eq!(self.specs().count(), 1);
        &self.roles[0].spec
    }

    pub fn has_client(&self) -> bool {
        self.clients.kind != ClientKind::Missing
    }

    /// Whether a node starts the same program as a role that serves clients.
    pub fn runs_server(&self, node: NodeId) -> bool {
        fn program(spec: &NodeSpec) -> Option<&str> {
            spec.source.keys.start.split_whitespace().next()?.rsplit('/').next()
        }
        self.specs().any(|spec| spec.has_client() && program(spec) == program(self.spec_of(node)))
    }

    /// Whether any role has a leader, at which faults can be aimed.
    pub fn has_leader(&self) -> bool {
        self.roles.iter().any(|role| role.spec.has_leader())
    }

    pub fn elects_leaders(&self) -> bool {
        self.roles.iter().any(|role| role.spec.elects_leaders())
    }

    /// Whether nodes report their roles in other groups than that of their role.
    pub fn has_further_leaders(&self) -> bool {
        self.specs().any(|spec| {
            spec.facts.elect_in_groups()
                || spec.replication.group_queries.values().any(|it| it.leads.is_some())
        })
    }

    /// Whether it is known which leader each node follows.
    pub fn reports_followers(&self) -> bool {
        let mut roles = self
            .roles
            .iter()
            .filter(|role| role.spec.has_leader() && self.has_plain_role(role.host));
        self.has_leader() && roles.all(|role| role.versions().any(NodeSpec::reports_followers))
    }

    /// Whether an operator replaces the leader of any group.
    pub fn has_failover(&self) -> bool {
        self.roles.iter().any(|role| role.spec.replication.failover.is_some())
    }

    pub fn has_backups(&self) -> bool {
        self.specs().any(|spec| spec.backup.is_some())
    }

    /// Whether more than one node may serve clients. Otherwise the final reads need the only answer anyway.
    pub const fn has_several_servers(&self, nodes: u32) -> bool {
        nodes > 1
            && !self.clients.requests_go_to_leader
            && !matches!(self.clients.kind, ClientKind::Missing)
    }

    pub const fn tests(&self) -> Option<&TestFolder> {
        self.source.tests.as_ref()
    }

    /// How long a command of the operator may take.
    pub fn command_limit(&self) -> Duration {
        self.times.start_timeout.max(COMMAND_MAX)
    }

    /// Whether the programs have the rights of root.
    pub fn belongs_to_root(&self) -> bool {
        self.user.is_none() && is_root()
    }

    /// Whether this process may change the limits of the programs. If they belong to another user, it
    /// needs the capability `CAP_SYS_RESOURCE`.
    pub fn has_changeable_limits(&self) -> bool {
        const SYS_RESOURCE: u32 = 24;
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        let own = status.lines().find_map(|line| line.strip_prefix("CapEff:"));
        let own = own.and_then(|text| u64::from_str_radix(text.trim(), 16).ok()).unwrap_or(0);
        let is_other_user = self.user.is_some() && is_root();
        !is_other_user || own >> SYS_RESOURCE & 1 == 1
    }

    /// The name of a node, which is also that of its host.
    pub fn name_of(&self, node: NodeId) -> String {
        match self.named_roles().iter().find(|role| role.has(node)) {
            Some(role) if role.nodes().len() == 1 => role.name.clone(),
            Some(role) => format!("{}-{}", role.name, role.number_of(node)),
            None => node.to_string(),
        }
    }

    /// The name of a node, and that of its role.
    pub fn names_of(&self, node: NodeId) -> [String; 2] {
        [self.name_of(node), self.role_of(node).name.clone()]
    }

    /// Empty if the file has no roles.
    pub fn named_nodes(&self) -> Vec<NamedNode> {
        let nodes =
            self.named_roles().iter().flat_map(|role| role.nodes().map(move |node| (role, node)));
        let describe = |(role, node): (&Role, NodeId)| NamedNode {
            name: self.name_of(node),
            role: role.name.clone(),
            serves_clients: role.spec.has_client(),
            group: self.group_of_facts(node),
            has_upgrade: role.upgraded.is_some(),
        };
        nodes.map(describe).collect()
    }
}

#[cfg(target_os = "linux")]
pub fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

#[cfg(not(target_os = "linux"))]
pub fn is_root() -> bool {
    false
}
