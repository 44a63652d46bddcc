//! Carries the state that a node reports from its process to the properties.

use crate::program::Notice;
use schism::{ClusterView, Io, Node, NodeId, Role};
use schism_recording::fact_reader::intern;
use schism_reference::fact::NodeSet;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::mem::discriminant;
use std::sync::{Mutex, PoisonError};

/// The latest reports of a node through its [`Host`](crate::Host).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct View {
    /// The node.
    pub id: NodeId,
    /// Its role.
    pub role: Role,
    /// Its beliefs about the cluster.
    pub cluster: ClusterView,
    /// Whether it is recovering.
    pub recovering: bool,
    /// Its gauges.
    pub gauges: BTreeMap<&'static str, u64>,
    /// The value of [`Host::set_state`](crate::Host::set_state); null before the first call.
    pub state: serde_json::Value,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum Change {
    Role(Cow<'static, str>, u64),
    Cluster(Option<NodeId>, Option<u64>),
    Recovering(bool),
    Gauge(Cow<'static, str>, u64),
    State(String),
}

impl Change {
    /// Sends this to the test, unless the test has this value already.
    pub(crate) fn report(self) {
        static LATEST: Mutex<Vec<Change>> = Mutex::new(Vec::new());
        let mut latest = LATEST.lock().unwrap_or_else(PoisonError::into_inner);
        if !latest.contains(&self) {
            latest.retain(|old| match (old, &self) {
                (Change::Gauge(old, _), Change::Gauge(new, _)) => old != new,
                (old, new) => discriminant(old) != discriminant(new),
            });
            latest.push(self.clone());
            Notice::Change(self).send();
        }
    }
}

impl View {
    pub(crate) fn new(id: NodeId) -> View {
        let (cluster, gauges, state) = Default::default();
        View { id, role: Role::NONE, cluster, recovering: false, gauges, state }
    }

    /// The term and the id of a node that leads. `.agree("leader of a term", View::leader_of_term)`
    /// allows one leader in each term.
    #[must_use]
    pub fn leader_of_term(&self) -> Option<(u64, NodeId)> {
        self.role.leads().then_some((self.role.term, self.id))
    }

    pub(crate) fn apply<N: Node>(&mut self, change: Change, io: &mut Io<N>) {
        match change {
            Change::Role(name, term) => self.role = Role::named(intern(&name), term),
            Change::Cluster(leader, members) => {
                self.cluster = ClusterView { leader, members: members.map(NodeSet) }
            }
            Change::Recovering(recovering) => self.recovering = recovering,
            Change::Gauge(name, value) => {
                let name = intern(&name);
                self.gauges.insert(name, value);
                io.gauge(name, value);
            }
            Change::State(json) => {
                self.state = serde_json::from_str(&json).expect("a node wrote it");
            }
        }
    }
}
