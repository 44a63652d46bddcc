//! The links between the nodes of a cluster, which faults cut, slow down or make unreliable.

mod late_packets;
mod namespaces;
mod proxy;

use namespaces::NamespaceLinks;
use proxy::ProxyLinks;
use schism::NodeId;
use std::io::Result;
use std::net::Ipv4Addr;

pub(super) use namespaces::{Namespace, restart_with_rights, verify_programs};
pub(super) use schism_real_time::transport::relay::LinkSetting;
pub(crate) use schism_target_file::faults::NetworkKind;

/// The address of a node in a network of namespaces. The range is reserved for documentation, so no name server of this machine is in it.
fn host(node: NodeId) -> Ipv4Addr {
    Ipv4Addr::new(192, 0, 2, node.0 as u8)
}

/// The node with this address, among this number of nodes.
fn node_at(address: Ipv4Addr, nodes: usize) -> Option<NodeId> {
    (0..nodes).map(NodeId::from_index).find(|node| host(*node) == address)
}

/// All links of a cluster.
pub(super) enum Links {
    Proxy(ProxyLinks),
    Namespaces(NamespaceLinks),
}

impl Links {
    /// Connects the nodes, which listen for each other at these ports. With
    /// [`NetworkKind::Namespaces`], the calling thread joins their network for good, so that it can reach them.
    pub(super) async fn new(kind: NetworkKind, ports: &[Vec<u16>]) -> Result<Links> {
        Ok(match kind {
            NetworkKind::Proxy => Links::Proxy(ProxyLinks::new(ports).await?),
            NetworkKind::Namespaces => Links::Namespaces(NamespaceLinks::new(ports.len())?),
        })
    }

    /// Lets the nodes connect to each other from now on. With a proxy, they could not before.
    pub(super) fn accept_connections(&self) {
        if let Links::Proxy(links) = self {
            links.accept_connections();
        }
    }

    /// The address of a node.
    pub(super) fn host(&self, node: NodeId) -> Ipv4Addr {
        match self {
            Links::Proxy(_) => Ipv4Addr::LOCALHOST,
            Links::Namespaces(_) => host(node),
        }
    }

    /// The port at which the other nodes reach this port of a node.
    pub(super) fn public_port(&self, port: u16) -> u16 {
        match self {
            Links::Proxy(links) => links.public_port(port),
            Links::Namespaces(_) => port,
        }
    }

    /// The namespace in which the programs of a node run, if it has one of its own.
    pub(super) fn namespace(&self, node: NodeId) -> Option<Namespace> {
        match self {
            Links::Proxy(_) => None,
            Links::Namespaces(links) => Some(links.namespace(node)),
        }
    }

    /// Sets the process whose connections belong to a node.
    pub(super) fn set_process(&self, node: NodeId, process: Option<u32>) {
        if let Links::Proxy(links) = self {
            links.set_process(node, process);
        }
    }

    /// Sets whether a node refuses new connections of other nodes.
    pub(super) fn set_refusing(&mut self, node: NodeId, refuses: bool) {
        match self {
            Links::Proxy(links) => links.set_refusing(node, refuses),
            Links::Namespaces(links) => links.set_refusing(node, refuses),
        }
    }

    /// Resets the connections of a node with this peer, or with all other nodes. Returns whether there were any.
    pub(super) fn reset_connections(&self, node: NodeId, peer: Option<NodeId>) -> Result<bool> {
        match self {
            Links::Proxy(links) => Ok(links.reset_connections(node, peer)),
            Links::Namespaces(links) => links.reset_connections(node, peer),
        }
    }

    /// Changes all links at once. `change` gets the sender, the receiver and the state of each.
    pub(super) fn change(&mut self, change: impl Fn(NodeId, NodeId, &mut LinkSetting)) {
        match self {
            Links::Proxy(links) => links.change(change),
            Links::Namespaces(links) => links.change(change),
        }
    }

    /// # Errors
    /// A change of the links has failed, so the run was not what its schedule says.
    pub(super) fn verify(&mut self) -> Result<()> {
        match self {
            Links::Proxy(_) => Ok(()),
            Links::Namespaces(links) => links.verify(),
        }
    }
}
