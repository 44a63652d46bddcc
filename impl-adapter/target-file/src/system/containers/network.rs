//! The names, addresses and published ports of containers, and which of them each machine knows.

use super::{ContainerKeys, words};
use crate::system::errors::KeyErrors;
use crate::system::errors::table_of;
use crate::system::{NodeSpec, Topology, invalid};
use schism::NodeId;
use schism_linux_types::{Addresses, GATEWAY, PublishedPort, node_at};
use std::net::{IpAddr, Ipv4Addr};
use std::ops::RangeInclusive;

/// A value that is written as `VALUE@NETWORK` if it counts in only one network.
#[derive(Clone, Debug)]
struct Scoped<T>(T, Option<String>);

/// The ways in which others reach a container.
#[derive(Clone, Debug)]
pub(super) struct Endpoint {
    /// Only nodes with a common network know each other's names.
    networks: Vec<String>,
    /// Further names of its nodes. `{id}` is the number of a node in its role.
    aliases: Vec<Scoped<String>>,
    addresses: Vec<Scoped<Ipv4Addr>>,
    published: Vec<Publication>,
}

/// A word of the key `publish`, such as `8080:80` or `8125-8126:8125/udp`.
#[derive(Clone, Debug)]
struct Publication {
    /// The ports of the host. Each node of the role takes the next one.
    ports: RangeInclusive<u16>,
    target: u16,
    is_udp: bool,
}

impl Publication {
    fn parse(word: &str) -> Option<Publication> {
        let (word, is_udp) = word.strip_suffix("/udp").map_or((word, false), |rest| (rest, true));
        let (ports, target) = word.split_once(':')?;
        let (first, last) = ports.split_once('-').unwrap_or((ports, ports));
        let (ports, target) = (first.parse().ok()?..=last.parse().ok()?, target.parse().ok()?);
        Some(Publication { ports, target, is_udp }).filter(|it| !it.ports.is_empty())
    }
}

/// Parses each word of a key. `example` shows their form.
fn parse_words<T>(
    (key, example): (&str, &str),
    text: &Option<String>,
    parse: impl Fn(&str) -> Option<T>,
) -> Result<Vec<T>, KeyErrors> {
    let mistake =
        |word: &str| invalid(key, format!("expected {example}, found `{}`", word.escape_debug()));
    words(key, text)?.iter().map(|word| parse(word).ok_or_else(|| mistake(word))).collect()
}

/// The lines that `extra-hosts` adds to `/etc/hosts`.
pub(super) fn extra_hosts(keys: &ContainerKeys) -> Result<Vec<String>, KeyErrors> {
    parse_words(("extra-hosts", "`NAME=ADDRESS`"), &keys.extra_hosts, |word| {
        let (name, address) = word.split_once(['=', ':'])?;
        let address: IpAddr = match address.trim().trim_matches(['[', ']']) {
            "host-gateway" => GATEWAY.into(),
            address => address.parse().ok()?,
        };
        (!name.is_empty()).then(|| format!("{address}\t{name}"))
    })
}

impl Endpoint {
    pub(super) fn read(keys: &ContainerKeys) -> Result<Endpoint, KeyErrors> {
        let mut networks = words("networks", &keys.networks)?;
        networks.extend(networks.is_empty().then(|| "default".to_owned()));
        let scoped = |word: &str| match word.split_once('@') {
            Some((value, network)) => Scoped(value.to_owned(), Some(network.to_owned())),
            None => Scoped(word.to_owned(), None),
        };
        let aliases = words("aliases", &keys.aliases)?;
        let aliases = keys.hostname.iter().chain(&aliases).map(|word| scoped(word)).collect();
        let example = ("addresses", "an IPv4 address such as 172.20.0.5");
        let addresses = parse_words(example, &keys.addresses, |word| {
            let Scoped(address, network) = scoped(word);
            let address: Ipv4Addr = address.parse().ok()?;
            let is_taken = address.is_loopback()
                || address.is_unspecified()
                || node_at(address.into()).is_some();
            (!is_taken).then_some(Scoped(address, network))
        })?;
        let example = ("publish", "two ports: `8080:80`");
        let published = parse_words(example, &keys.publish, Publication::parse)?;
        Ok(Endpoint { networks, aliases, addresses, published })
    }
}

impl Topology {
    fn endpoint_of(&self, node: u8) -> Option<&Endpoint> {
        Some(&self.spec_of(NodeId(node.into())).container()?.endpoint)
    }

    /// Whether a node is in a network. It also has those of the jobs on its machine. The machine of the clients, and one
    /// without a container, are in all networks.
    fn is_in_network(&self, viewer: Option<NodeId>, network: &String) -> bool {
        let Some(viewer) = viewer else { return true };
        let jobs = self.roles.iter().filter(|role| role.is_job() && role.host == viewer);
        let jobs = jobs.map(|job| &*job.spec).filter(|job| job.source.keys.network_of.is_none());
        let mut own = jobs.chain([self.spec_of(viewer)]).map(NodeSpec::container);
        own.any(|own| own.is_none_or(|own| own.endpoint.networks.contains(network)))
    }

    fn is_in_scope<T>(&self, viewer: Option<NodeId>, value: &Scoped<T>) -> bool {
        value.1.as_ref().is_none_or(|network| self.is_in_network(viewer, network))
    }

    /// The host names that a node knows, or else the machine of the clients, each with the number of its node.
    pub fn host_names(&self, nodes: u32, viewer: Option<NodeId>) -> Vec<(String, u8)> {
        let mut names = Vec::new();
        for (number, node) in (1..).zip(self.named_nodes()) {
            names.extend((node.name != node.role).then_some((node.name, number)));
            names.push((node.role, number));
        }
        for number in 1..=nodes as u8 {
            let node = NodeId(number.into());
            let id = self.role_of(node).number_of(node).to_string();
            for alias in self.endpoint_of(number).into_iter().flat_map(|it| &it.aliases) {
                let is_seen = self.is_in_scope(viewer, alias);
                let name = (alias.0.to_lowercase().replace("{id}", &id), number);
                names.extend((is_seen && !names.contains(&name)).then_some(name));
            }
        }
        // Other machines get these names anyway.
        if viewer.is_some_and(|viewer| self.spec_of(viewer).container().is_some()) {
            for (name, number) in (1..=nodes as u8).map(|number| (format!("n{number}"), number)) {
                names.extend(
                    names.iter().all(|(known, _)| *known != name).then_some((name, number)),
                );
            }
        }
        let is_near = |it: &Endpoint| it.networks.iter().any(|it| self.is_in_network(viewer, it));
        names.retain(|(_, number)| self.endpoint_of(*number).is_none_or(is_near));
        names
    }

    /// The fixed addresses and the published ports, as a node or else the machine of the clients sees them.
    pub fn addresses(&self, viewer: Option<NodeId>) -> Addresses {
        let mut all = Addresses { is_host: viewer.is_none(), ..Addresses::default() };
        for role in &self.roles {
            let Some(own) = role.spec.container().map(|it| &it.endpoint) else { continue };
            let node = role.host.0 as u8;
            for &Publication { ref ports, target, is_udp } in &own.published {
                let nodes = node..=role.nodes().last().map_or(node, |last| last.0 as u8);
                let publish = |(port, node)| PublishedPort { port, node, target, is_udp };
                all.published.extend(ports.clone().zip(nodes).map(publish));
            }
            let seen = own.addresses.iter().filter(|address| self.is_in_scope(viewer, address));
            all.fixed.extend(seen.map(|address| (address.0, node)));
        }
        all
    }

    /// The names of the roles that publish a TCP port, but have neither `port` nor `ready` for the setup to wait for.
    pub fn roles_with_unchecked_ports(&self) -> Vec<&str> {
        let mut names = Vec::new();
        for role in self.named_roles().iter().filter(|role| !role.is_job()) {
            let mut ports = role.spec.container().into_iter().flat_map(|it| &it.endpoint.published);
            if ports.any(|port| !port.is_udp)
                && !role.spec.has_port()
                && role.spec.monitoring.ready.is_none()
            {
                names.push(role.name.as_str());
            }
        }
        names
    }

    /// Checks that each fixed address belongs to exactly one node.
    pub(in crate::system) fn verify_addresses(&self) -> Result<(), KeyErrors> {
        let mut taken = Vec::new();
        for role in &self.roles {
            let addresses = role.spec.container().into_iter().flat_map(|it| &it.endpoint.addresses);
            for Scoped(address, _) in addresses {
                if role.nodes().len() != 1 || taken.contains(address) {
                    let text = format!("{address} must belong to exactly one node");
                    return Err(invalid("addresses", text).within(&table_of(&role.name)));
                }
                taken.push(*address);
            }
        }
        Ok(())
    }
}
