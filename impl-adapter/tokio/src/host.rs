//! The interface for the test's code inside of a node: where it runs, and how it reports its state.

use crate::program::{Notice, Start, spawn_spared};
use crate::status::Change;
use schism::{ClusterView, NodeId, RequestId, Role};
use schism_linux_kernel::guest;
use schism_linux_node::NODES_MAX;
use schism_linux_types::{FOLDER, address_of};
use schism_reference::fact::MemberFact;
use serde::Serialize;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

/// The machine of a node. Each has its own loopback, ports and folder.
#[derive(Clone, Copy, Debug)]
pub struct Host {
    id: NodeId,
    nodes: u32,
    incarnation: u32,
    request: Option<RequestId>,
}

type Disturbance = Box<dyn FnMut(u64) + Send>;

static DISTURBANCES: Mutex<BTreeMap<String, Disturbance>> = Mutex::new(BTreeMap::new());

pub(crate) fn disturb(name: &str, argument: u64) {
    if let Some(apply) = DISTURBANCES.lock().unwrap_or_else(PoisonError::into_inner).get_mut(name) {
        apply(argument);
    }
}

/// The number by which the kernel knows a node.
pub(crate) fn number_of(node: NodeId) -> u8 {
    assert!(node.0 <= NODES_MAX, "there is no {node}: a cluster has at most {NODES_MAX} nodes");
    node.0 as u8
}

impl Host {
    pub(crate) const fn new(&Start { id, nodes, incarnation, .. }: &Start) -> Host {
        Host { id, nodes, incarnation, request: None }
    }

    pub(crate) const fn for_request(self, request: RequestId) -> Host {
        Host { request: Some(request), ..self }
    }

    /// The id of this node.
    #[must_use]
    pub const fn id(self) -> NodeId {
        self.id
    }

    /// The host name of this node, such as `n1`.
    #[must_use]
    pub fn name(self) -> String {
        self.id.to_string()
    }

    /// All nodes, including this one.
    #[must_use]
    pub fn nodes(self) -> Vec<NodeId> {
        (1..=self.nodes).map(NodeId).collect()
    }

    /// The host names of all nodes, including this one.
    #[must_use]
    pub fn names(self) -> Vec<String> {
        self.nodes().iter().map(NodeId::to_string).collect()
    }

    /// The address at which other nodes reach this one.
    #[must_use]
    pub fn address(self) -> IpAddr {
        self.address_of(self.id)
    }

    /// The address of a node before any `new-address`. Its name always leads to the newest.
    ///
    /// # Panics
    /// The number of the node is above 254.
    #[must_use]
    pub fn address_of(self, node: NodeId) -> IpAddr {
        address_of(number_of(node))
    }

    /// The folder whose files survive a restart. It is also the working directory.
    #[must_use]
    pub fn folder(self) -> PathBuf {
        FOLDER.into()
    }

    /// How often this node went down before; 0 in its first life.
    #[must_use]
    pub const fn incarnation(self) -> u32 {
        self.incarnation
    }

    /// The value of a variable from [`Setup::env`](crate::Setup::env).
    #[must_use]
    pub fn env(self, name: &str) -> Option<String> {
        std::env::var_os(name)?.into_string().ok()
    }

    /// In the client, the id of its request. A retry has the same id.
    #[must_use]
    pub const fn request(self) -> Option<RequestId> {
        self.request
    }

    /// Calls `observe` whenever the service has handled an event and waits again. Use it to report the
    /// service's state. It runs on a thread of its own, so it may take blocking locks.
    pub fn after_each_event(self, mut observe: impl FnMut() + Send + 'static) {
        spawn_spared(move || {
            loop {
                guest::wait_until_idle();
                observe();
            }
        });
    }

    /// Reports the node's [role](schism::Node::role).
    pub fn set_role(self, role: Role) {
        Change::Role(role.name.into(), role.term).report();
    }

    /// Reports the node's role in a [replication group](schism::group). The facts of a group go to the file
    /// `$SCHISM_FACTS`, with the field `group`.
    pub fn set_group_role(self, group: &str, role: Role) {
        Notice::GroupRole { group: group.to_owned(), role: role.name.to_owned(), term: role.term }
            .send();
    }

    /// Declares the [initial voters](schism::group::GroupIo::set_members) of a replication group.
    pub fn set_group_members(self, group: &str, members: impl IntoIterator<Item = NodeId>) {
        Notice::GroupMembers(group.to_owned(), members.into_iter().collect()).send();
    }

    /// Reports the node's [beliefs about the cluster](schism::Node::cluster_view).
    pub fn set_cluster_view(self, view: ClusterView) {
        Change::Cluster(view.leader, view.members.map(|members| members.0)).report();
    }

    /// Reports whether the node [is recovering](schism::Node::is_recovering).
    pub fn set_recovering(self, is_recovering: bool) {
        Change::Recovering(is_recovering).report();
    }

    /// Reports a [gauge](schism::Io::gauge).
    pub fn gauge(self, name: &'static str, value: u64) {
        Change::Gauge(name.into(), value).report();
    }

    /// Reports any state, which properties find in [`View::state`](crate::View::state).
    ///
    /// # Panics
    /// The state has no form in JSON.
    pub fn set_state(self, state: &impl Serialize) {
        Change::State(serde_json::to_string(state).expect("the state must fit JSON")).report();
    }

    /// Records a fact for the membership model.
    pub fn record_member_fact(self, fact: MemberFact) {
        Notice::MemberFact(fact.to_string()).send();
    }

    /// Defines a [fault of the service's own](schism::Node::disturb). `apply` gets its argument.
    pub fn on_disturbance(self, name: &str, apply: impl FnMut(u64) + Send + 'static) {
        let mut all = DISTURBANCES.lock().unwrap_or_else(PoisonError::into_inner);
        all.insert(name.to_owned(), Box::new(apply));
        Notice::KnowsDisturbance(name.to_owned()).send();
    }
}
