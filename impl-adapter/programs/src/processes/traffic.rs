//! Follows the connections of a simulated run, and decodes their requests and responses. That changes no run.
//! Only the steps that [edit a reply](editing) change packets.
//!
//! A stream is decoded as its sender first transmits it. That happens in order, so nothing waits for a lost packet,
//! and a response that never arrives is known, too.

mod conversation;
mod delivery;
mod edited_stream;
mod editing;
mod errors;
mod evidence;
mod http1;
mod http2;
mod message;
mod mysql;
mod postgres;
mod redis;
mod relay;
mod request;
mod scripts;
#[cfg(test)]
mod tests;
mod truncation;

pub(super) use conversation::Conversation;
pub(super) use evidence::Judging;
pub(super) use message::Side;

use delivery::{Calls, Delivery, PENDING_MAX};
use editing::{Dependency, Editing};
use evidence::{Response, TestRequests};
use message::{Message, Part};
use schism::history::Moment;
use schism::{NodeId, Time};
use schism_linux_kernel::{Header, JobId, Output, Packet, SegmentKind};
use schism_recording::behaviour::{Account, Entry, Topic};
use schism_recording::trace::OwnChecks;
use schism_recording::traffic::{CLIENTS, Call, LOGIN, TrafficRecord};
use schism_simulator::{Passage, PassageStage};
use scripts::Scripts;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// This number of closed connections is kept, since their last packets may still be on their way.
const CLOSED_MAX: usize = 512;
/// Maximum number of outside hosts that a run names.
const HOSTS_MAX: usize = 20;

/// The machine that has opened a connection, and its tag for it.
type ConnectionId = (NodeId, u64);

struct Connection {
    server: NodeId,
    test: Option<JobId>,
    /// `false` for the probes of the operator.
    is_counted: bool,
    conversation: Conversation,
    /// The kinds of the requests without a response, by their numbers.
    pending: BTreeMap<u64, String>,
    /// Whether the server has had an effect since its last response, while a test was waiting.
    has_effect: bool,
    /// For each side: the end of the decoded bytes, whether it has sent a FIN, and whether its socket is gone.
    decoded: [u64; 2],
    has_finished: [bool; 2],
    is_reset: [bool; 2],
    delivery: Option<Box<Delivery>>,
    editing: Editing,
}

/// The things that a pass reports.
#[derive(Default)]
struct Counts {
    responses: BTreeMap<(NodeId, String), u64>,
    /// The nodes that got a request.
    used: BTreeSet<NodeId>,
    tests: BTreeMap<JobId, TestRequests>,
    /// Whether the machine of the clients has sent a datagram. Its program is not known.
    has_datagram: bool,
    /// The connections on which a test has sent the last data, each with the time of that.
    waiting: BTreeMap<ConnectionId, Time>,
    /// The time of the first request of a test during which its server wrote a file or called another node.
    first_effect: Option<Time>,
    /// Whether a node has done so after a datagram, whose response cannot be told.
    has_effect_of_datagram: bool,
    /// By the caller and the server.
    dependencies: BTreeMap<[NodeId; 2], Dependency>,
}

/// The traffic of one run.
#[derive(Default)]
pub(super) struct Traffic {
    nodes: u32,
    has_client: bool,
    /// The names of the nodes that were seen to listen for connections.
    pub listeners: BTreeSet<String>,
    connections: BTreeMap<ConnectionId, Connection>,
    closed: VecDeque<ConnectionId>,
    /// The tests that are opening a connection, by its port.
    connecting: BTreeMap<u16, JobId>,
    outside_hosts: BTreeSet<String>,
    counts: Counts,
    calls: Calls,
    scripts: Scripts,
    /// Whether an error has replaced a reply to a `client`, and the operator has not learned that yet.
    pub has_replaced_reply: bool,
}

impl Connection {
    fn is_closed(&self) -> bool {
        self.has_finished == [true; 2] || self.is_reset != [false; 2]
    }

    /// Decodes the bytes of a packet that no earlier one had.
    fn read(&mut self, side: Side, position: u64, bytes: &[u8]) -> Option<Vec<Message>> {
        let decoded = &mut self.decoded[side as usize];
        let new =
            bytes.get(decoded.checked_sub(position)? as usize..).filter(|it| !it.is_empty())?;
        *decoded += new.len() as u64;
        Some(self.conversation.feed(side, new))
    }

    fn count(&mut self, (side, at): (Side, Time), messages: &[Message], counts: &mut Counts) {
        let mut ignored = Counts::default();
        let counts = if self.is_counted { counts } else { &mut ignored };
        let mut test = self.test.map(|job| counts.tests.entry(job).or_default());
        let is_undecoded = self.conversation.is_undecoded();
        // Traffic that cannot be read must not prevent a pass.
        let mut has_other_data = is_undecoded;
        counts.used.insert(self.server);
        for Message { exchange, part, is_formality, .. } in messages {
            match part {
                Part::Request { kind } if !kind.is_empty() => {
                    test.iter_mut().for_each(|it| it.note_request(self.server, kind, at));
                    self.pending.insert(*exchange, kind.clone());
                    if self.pending.len() > PENDING_MAX {
                        self.pending.pop_first();
                    }
                }
                Part::Response { status, is_server_error } => {
                    let kind = self.pending.remove(exchange).unwrap_or_default();
                    if kind != LOGIN || *is_server_error {
                        *counts.responses.entry((self.server, status.clone())).or_default() += 1;
                    }
                    let has_effect = std::mem::take(&mut self.has_effect);
                    match test.as_mut().filter(|_| !is_undecoded) {
                        Some(test) if *is_formality || kind == LOGIN && !is_server_error => {
                            test.note_answer(self.server, kind);
                        }
                        Some(test) => {
                            let is_server_error = *is_server_error;
                            let response = Response { status, is_server_error, has_effect, at };
                            test.note_response(self.server, kind, &response);
                        }
                        None => {}
                    }
                }
                Part::Interim | Part::OneWay if side == Side::Server => {
                    if let Some((test, kind)) = test.as_mut().zip(self.pending.remove(exchange)) {
                        test.note_answer(self.server, kind);
                    }
                    has_other_data = true;
                }
                _ => {}
            }
        }
        if let Some(test) = test {
            test.has_other_data |= has_other_data;
            test.has_undecoded_data |= is_undecoded;
        }
        if is_undecoded {
            self.pending.clear();
        }
    }

    /// Notes that a side accepts, closes or resets the connection.
    fn note_flags(&mut self, side: Side, kind: SegmentKind, at: Moment, calls: &mut Calls) {
        match kind {
            // An earlier SYN may have met a reset that was lost.
            SegmentKind::SynAck => self.is_reset[side as usize] = false,
            SegmentKind::Fin => {
                self.has_finished[side as usize] = true;
                self.delivery.iter_mut().for_each(|it| it.close(side, at, false, calls));
            }
            SegmentKind::Reset if !self.is_reset[side as usize] => {
                self.is_reset[side as usize] = true;
                self.delivery.iter_mut().for_each(|it| it.reset(side, at, calls));
            }
            _ => {}
        }
    }

    /// Notes the arrival or the loss of a packet.
    fn end_passage(
        &mut self,
        side: Side,
        header: Header,
        size: usize,
        passage: Passage,
        calls: &mut Calls,
    ) {
        let receiver = side.other() as usize;
        let has_arrived = match passage.stage {
            PassageStage::Sent => return,
            PassageStage::Lost => false,
            PassageStage::Arrived { incarnation } => {
                header.kind == SegmentKind::Syn
                    || (!self.is_reset[receiver] && header.receiver >> 32 == u64::from(incarnation))
            }
        };
        self.is_reset[receiver] |= has_arrived && header.kind == SegmentKind::Reset;
        if side == Side::Client && matches!(passage.stage, PassageStage::Arrived { .. }) {
            self.editing.note_arrival(header, size);
        }
        let Some(delivery) = &mut self.delivery else { return };
        match (header.kind, has_arrived) {
            (SegmentKind::SynAck, true) => delivery.accept(calls),
            (SegmentKind::Data, true) => {
                let bytes = header.position..header.position + size as u64;
                delivery.arrive(side, bytes, self.has_finished[receiver], passage.at, calls);
            }
            (SegmentKind::Data | SegmentKind::Syn | SegmentKind::SynAck, false) => {
                delivery.lose(side, header.position, calls);
            }
            _ => {}
        }
    }
}

impl Traffic {
    pub(super) fn new(nodes: u32, has_client: bool) -> Traffic {
        Traffic { nodes, has_client, ..Traffic::default() }
    }

    /// Takes an output of any machine.
    pub(super) fn note_output(&mut self, output: &Output) {
        match output {
            Output::TestConnects { job, port } => _ = self.connecting.insert(*port, *job),
            Output::Hidden(feature) if self.outside_hosts.len() < HOSTS_MAX => {
                self.outside_hosts.extend(feature.outside_host().map(crate::printable));
            }
            _ => {}
        }
    }

    /// Notes that a node writes a file or sends data to another node. That is an effect of the requests that it handles.
    pub(super) fn note_effect(&mut self, node: NodeId) {
        let counts = &mut self.counts;
        counts.has_effect_of_datagram |= counts.has_datagram;
        for (id, since) in &counts.waiting {
            if let Some(connection) = self.connections.get_mut(id).filter(|it| it.server == node) {
                connection.has_effect = true;
                counts.first_effect.get_or_insert(*since);
            }
        }
    }

    fn find(&self, [from, to]: [NodeId; 2], header: Header) -> Option<(ConnectionId, Side)> {
        let ends = [((from, header.sender), Side::Client), ((to, header.receiver), Side::Server)];
        ends.into_iter().find(|(id, _)| self.connections.contains_key(id))
    }

    fn open(&mut self, passage: Passage, packet: &Packet, header: Header) {
        let [client, server] = passage.link;
        let is_node = client.0 <= self.nodes;
        let test = (!is_node).then(|| self.connecting.remove(&packet.from.port())).flatten();
        if let Some(job) = test {
            self.counts.tests.entry(job).or_default();
        }
        let is_counted = is_node || test.is_some() || self.has_client;
        let ends = Call::between(client, server, test);
        let connection = Connection {
            server,
            test,
            is_counted,
            conversation: Conversation::new(packet.to.port(), passage.is_recorded)
                .with_scripts(&self.scripts),
            pending: BTreeMap::new(),
            has_effect: false,
            decoded: [0; 2],
            has_finished: [false; 2],
            is_reset: [false; 2],
            editing: Editing::default(),
            delivery: (passage.is_recorded && (is_node || test.is_some()))
                .then(|| Box::new(Delivery::new(ends, passage.at, &mut self.calls))),
        };
        self.connections.insert((client, header.sender), connection);
    }

    /// Takes a packet at any stage of its way. A stage that was left out is implied by the next.
    pub(super) fn observe(&mut self, passage: Passage, packet: &Packet) {
        if packet.header.is_some_and(|it| it.kind == SegmentKind::Ack) || packet.is_of_tool() {
            return;
        }
        let is_between_nodes = passage.link.iter().all(|it| it.0 <= self.nodes);
        if is_between_nodes && packet.has_data() && matches!(passage.stage, PassageStage::Sent) {
            self.note_effect(passage.link[0]);
        }
        let Some(header) = packet.header else {
            self.counts.used.insert(passage.link[1]);
            self.counts.has_datagram |= passage.link[0].0 > self.nodes;
            return;
        };
        if header.kind == SegmentKind::Syn && self.find(passage.link, header).is_none() {
            self.open(passage, packet, header);
        }
        let Some((id, side)) = self.find(passage.link, header) else { return };
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let was_closed = connection.is_closed();
        if let (SegmentKind::SynAck, Some(job)) = (header.kind, connection.test) {
            self.counts.tests.entry(job).or_default().has_connected = true;
            // If the server speaks first, the connection itself is the request.
            self.counts.waiting.entry(id).or_insert(passage.at.time);
        }
        connection.note_flags(side, header.kind, passage.at, &mut self.calls);
        if let Some(messages) = connection.read(side, header.position, &packet.bytes) {
            connection.count((side, passage.at.time), &messages, &mut self.counts);
            if side == Side::Server && id.0.0 <= self.nodes {
                let replies =
                    self.counts.dependencies.entry([id.0, connection.server]).or_default();
                replies.can_fail |= connection.conversation.can_get_errors();
            }
            if connection.test.is_some() && side == Side::Client {
                self.counts.waiting.entry(id).or_insert(passage.at.time);
            } else {
                self.counts.waiting.remove(&id);
            }
            if let Some(delivery) = &mut connection.delivery {
                let label = connection.conversation.label(packet.size(), &messages);
                let end = connection.decoded[side as usize];
                delivery.send((side, end, passage.at), label, messages, &mut self.calls);
                let is_unfinished = connection.conversation.is_within_body(side);
                delivery.set_unfinished(side, is_unfinished, &mut self.calls);
            }
        }
        connection.end_passage(side, header, packet.size(), passage, &mut self.calls);
        if connection.has_finished[Side::Server as usize] || connection.is_closed() {
            self.counts.waiting.remove(&id);
        }
        self.closed.extend((connection.is_closed() && !was_closed).then_some(id));
        if self.closed.len() > CLOSED_MAX {
            self.closed.pop_front().and_then(|oldest| self.connections.remove(&oldest));
        }
    }

    /// The kind of the oldest unanswered request on the connection of a response that has not been observed yet.
    pub(super) fn kind_of_request(&self, link: [NodeId; 2], response: &Packet) -> Option<String> {
        let (id, _) = self.find(link, response.header?)?;
        self.connections[&id].pending.values().next().cloned()
    }

    /// The text of an observed segment with data, for the record of events.
    pub(super) fn describe(&self, link: [NodeId; 2], packet: &Packet) -> String {
        let label = packet.header.and_then(|header| {
            let (id, side) = self.find(link, header)?;
            self.connections[&id]
                .delivery
                .as_ref()?
                .label(side, header.position + packet.size() as u64)
        });
        let label = label.map_or_else(|| format!("{} bytes", packet.size()), str::to_owned);
        format!("TCP {label} ({}>{})", packet.from.port(), packet.to.port())
    }

    /// Forgets the requests so far: preparing a system shows nothing.
    pub(super) fn end_setup(&mut self) {
        self.counts = Counts::default();
        self.calls.end_setup();
    }

    /// Adds the counts to the account. `tests` are the commands that ran after the setup, with their jobs.
    pub(super) fn finish<'a>(
        self,
        judging: &Judging<'_>,
        is_smoke_test: bool,
        tests: impl Iterator<Item = (JobId, &'a str)>,
        (account, checks): (&mut Account, &mut OwnChecks),
    ) -> TrafficRecord {
        let has_effect = self.counts.first_effect.is_some() || self.counts.has_effect_of_datagram;
        let Counts { responses, used, tests: mut reached, has_datagram, first_effect, .. } =
            self.counts;
        checks.has_early_effect = first_effect.is_some_and(|at| judging.precedes_last_fault(at));
        let Judging { name_of, secrets, .. } = judging;
        for ((node, status), count) in
            responses.into_iter().filter(|((node, _), _)| node.0 <= self.nodes)
        {
            let entry = Entry { tried: count, completed: count, ..Entry::default() };
            account.add(Topic::Response, &format!("{} {status}", name_of(node)), &entry);
        }
        for mut host in self.outside_hosts {
            secrets.hide_in_name(&mut host);
            account.add(Topic::Host, &host, &Entry::once(true));
        }
        // Tests cannot be expected to reach a system in which nothing listens.
        let has_listener = !self.listeners.is_empty();
        if (has_listener || !reached.is_empty()) && !is_smoke_test {
            for node in (1..=self.nodes).map(NodeId) {
                let (name, is_used) = (name_of(node), used.contains(&node));
                // A worker without a port cannot get a request.
                if is_used || self.listeners.contains(&name) {
                    account.add(Topic::Service, &name, &Entry::once(is_used));
                }
            }
            // The operations of clients are judged by their responses.
            if (has_datagram || reached.values().any(TestRequests::has_asked)) && !self.has_client {
                let is_decoded = !has_datagram && reached.values().all(|it| !it.has_undecoded_data);
                account.count_effect(has_effect, is_decoded);
            }
            for (job, name) in tests {
                let mut requests = reached.remove(&job).unwrap_or_default();
                requests.has_other_data |= has_datagram;
                requests.add_early_requests(&mut checks.early_requests, judging);
                requests.add_to(account, name, judging);
            }
            if self.has_client {
                account.add(Topic::Reach, CLIENTS, &Entry::once(true));
            }
        }
        self.calls.into_record()
    }
}
