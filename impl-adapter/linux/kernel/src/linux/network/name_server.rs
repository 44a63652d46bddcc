//! Answers DNS queries over UDP (RFC 1035) with the names of the nodes. Each resolver ends up here: that
//! of any libc, Go's and Java's. So all of them meet the faults of lookups.

use crate::linux::{Kernel, NEVER, emit};
use crate::{Feature, Output};
use crate::{Nanoseconds, Packet};
use schism_linux_types::node_at;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The address in `/etc/resolv.conf`. Any other one outside of the nodes answers, too.
const ADDRESS: Ipv4Addr = Ipv4Addr::new(198, 19, 0, 53);
/// The address in a container, and the seconds for which its records may be cached; see Moby's `libnetwork/resolver.go`.
const ENGINE_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 11);
const ENGINE_TTL: u32 = 600;
pub(crate) const PORT: u16 = 53;
const HEADER_SIZE: usize = 12;

// The types of records.
const IPV4: u16 = 1;
const NAME_OF_ADDRESS: u16 = 12;
const IPV6: u16 = 28;

#[derive(Clone, Copy)]
enum Failure {
    Temporary = 2,
    NoSuchName = 3,
}

struct Question {
    /// In lower case, without a last dot.
    name: String,
    kind: u16,
    /// The position in the query at which it ends.
    end: usize,
}

impl Question {
    fn parse(query: &[u8]) -> Option<Question> {
        let mut labels = Vec::new();
        let mut position = HEADER_SIZE;
        while let length @ 1.. = usize::from(*query.get(position)?) {
            labels.push(String::from_utf8_lossy(query.get(position + 1..position + 1 + length)?));
            position += 1 + length;
        }
        let &[high, low, _, _] = query.get(position + 1..position + 5)? else { return None };
        let name = labels.join(".").to_ascii_lowercase();
        Some(Question { name, kind: u16::from_be_bytes([high, low]), end: position + 5 })
    }

    /// The address whose name a reverse lookup asks for.
    fn address(&self) -> Option<IpAddr> {
        let reversed: Ipv4Addr = self.name.strip_suffix(".in-addr.arpa")?.parse().ok()?;
        Some(Ipv4Addr::from_bits(reversed.to_bits().swap_bytes()).into())
    }
}

/// The reply to a query. A name that exists may have no record of the wanted type.
fn encode_reply(
    query: &[u8],
    question: &Question,
    answer: Result<Vec<Vec<u8>>, Failure>,
    ttl: u32,
) -> Vec<u8> {
    const AUTHORITATIVE_REPLY: u8 = 0x84;
    const WANTS_RECURSION: u8 = 0x01;
    const HAS_RECURSION: u8 = 0x80;
    let code = answer.as_ref().err().map_or(0, |failure| *failure as u8);
    let records = answer.unwrap_or_default();
    let mut reply = query[..question.end].to_vec();
    reply[2] = AUTHORITATIVE_REPLY | query[2] & WANTS_RECURSION;
    reply[3] = HAS_RECURSION | code;
    reply[4..HEADER_SIZE].copy_from_slice(&[0, 1, 0, records.len() as u8, 0, 0, 0, 0]);
    for data in records {
        // The name of the question, its type and its class.
        reply.extend([0xc0, HEADER_SIZE as u8]);
        reply.extend(&query[question.end - 4..question.end]);
        reply.extend(ttl.to_be_bytes());
        reply.extend((data.len() as u16).to_be_bytes());
        reply.extend(data);
    }
    reply
}

/// A query that a slow name server has not answered yet.
pub(crate) struct SlowQuery {
    due: Nanoseconds,
    packet: Packet,
}

impl Kernel {
    /// Whether the running process gets the name server and the files that Docker gives a container.
    pub(crate) fn has_engine(&self) -> bool {
        self.files.containers.current.is_some()
    }

    /// The name server of the running process.
    pub(crate) fn resolver_address(&self) -> Ipv4Addr {
        if self.has_engine() { ENGINE_ADDRESS } else { ADDRESS }
    }

    /// The lines of `/etc/hosts` for the running process.
    pub(crate) fn hosts_file(&self) -> String {
        let (containers, has_engine) = (&self.files.containers, self.has_engine());
        let name = if has_engine { " localhost" } else { "" };
        let mut lines = vec![format!("127.0.0.1 localhost\n::1{name} ip6-localhost ip6-loopback")];
        lines.extend(containers.current.iter().flat_map(|it| containers.get(*it).hosts.clone()));
        let own = self.visible_address(self.address_on(super::interfaces::Interface::Ethernet));
        lines.extend(has_engine.then(|| format!("{own}\t{}", self.host_name())));
        lines.join("\n")
    }

    /// The addresses of those nodes that run, in random order.
    fn addresses_of(&mut self, nodes: &[u8], meets_faults: bool) -> Result<Vec<IpAddr>, Failure> {
        let mut nodes = nodes.to_vec();
        nodes.retain(|node| *node == self.boot.node || !self.faults.is_stopped(*node));
        if nodes.is_empty() {
            return Err(Failure::NoSuchName);
        }
        for last in 1..nodes.len() {
            nodes.swap(last, self.choices.below(last as u64 + 1) as usize);
        }
        let found = nodes.iter().map(|node| self.faults.look_up(*node, meets_faults));
        found.collect::<Option<_>>().ok_or(Failure::Temporary)
    }

    fn nodes_with_name(&self, name: &str) -> Vec<u8> {
        let names = self.boot.network.names.iter();
        let found =
            names.filter(|(known, _)| known.trim_end_matches('.').eq_ignore_ascii_case(name));
        found.map(|(_, node)| *node).collect()
    }

    pub(crate) fn ask_name_server(&mut self, packet: Packet) {
        let Some(question) = Question::parse(&packet.bytes) else { return };
        let meets_faults =
            !self.nodes_with_name(&question.name).is_empty() && !self.threads.current().is_spared;
        match if meets_faults { self.faults.begin_lookup() } else { 0 } {
            0 => self.reply_to_query(&packet, meets_faults),
            delay => {
                let due = self.clocks.now.saturating_add(delay);
                self.network.slow_queries.push(SlowQuery { due, packet });
            }
        }
    }

    pub(crate) fn answer_slow_queries(&mut self) {
        let now = self.clocks.now;
        let due: Vec<_> = self.network.slow_queries.extract_if(.., |it| it.due <= now).collect();
        for SlowQuery { mut packet, .. } in due {
            // The node may have moved meanwhile.
            if packet.to.ip() != ENGINE_ADDRESS {
                packet.from.set_ip(self.network.address);
            }
            self.reply_to_query(&packet, true);
        }
    }

    pub(crate) fn next_slow_answer(&self) -> Nanoseconds {
        self.network.slow_queries.iter().map(|query| query.due).min().unwrap_or(NEVER)
    }

    fn reply_to_query(&mut self, query: &Packet, meets_faults: bool) {
        let Some(question) = Question::parse(&query.bytes) else { return };
        let ttl = if query.to.ip() == ENGINE_ADDRESS { ENGINE_TTL } else { 0 };
        let reply =
            encode_reply(&query.bytes, &question, self.look_up(&question, meets_faults), ttl);
        self.receive_datagram(Packet::new(query.to, query.from, None, reply));
    }

    /// The data of the records that answer a question.
    fn look_up(
        &mut self,
        question: &Question,
        meets_faults: bool,
    ) -> Result<Vec<Vec<u8>>, Failure> {
        let Question { name, kind, .. } = question;
        if *kind == NAME_OF_ADDRESS {
            let node = question.address().and_then(|it| node_at(self.internal_address(it)));
            let names = self.boot.network.names.iter().filter(|(_, known)| Some(*known) == node);
            // A node of a role is also known by its number, but that is not its host name.
            let known = names.min_by_key(|(name, number)| *name == format!("n{number}"));
            let labels = known.ok_or(Failure::NoSuchName)?.0.split('.').chain([""]);
            let name = labels.flat_map(|it| [&[it.len() as u8], it.as_bytes()].concat());
            return Ok(vec![name.collect()]);
        }
        let addresses: Vec<IpAddr> = match &self.nodes_with_name(name)[..] {
            [] if name == "localhost" && *kind == IPV6 => vec![Ipv6Addr::LOCALHOST.into()],
            [] if name == "localhost" => vec![Ipv4Addr::LOCALHOST.into()],
            [] => {
                // Resolvers ask for both kinds of addresses.
                if *kind != IPV6 {
                    emit(Output::Hidden(Feature::OutsideHost(name.to_string())));
                }
                return Err(Failure::NoSuchName);
            }
            nodes => self.addresses_of(nodes, meets_faults)?,
        };
        let record = |address| match (*kind, address) {
            (IPV4, IpAddr::V4(address)) => Some(self.visible_address(address).octets().into()),
            (IPV6, IpAddr::V6(address)) => Some(address.octets().into()),
            _ => None,
        };
        Ok(addresses.into_iter().filter_map(record).collect())
    }
}
