//! The messages between nodes, and what a machine does for the connections of a process that has ended.
//!
//! Linux closes those connections, and repeats that until each peer has confirmed it or 102 s have passed. Here, one message
//! closes all connections with a peer and carries their last data. The next life of the node repeats it.

use crate::Timer;
use crate::capture::to_ip_packet;
use schism::{Io, Node, NodeId};
use schism_core::fault::Segment;
use schism_linux_kernel::{Input, Packet, SegmentKind};
use schism_simulator::IpPacket;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

const REPEAT_DELAY: Duration = Duration::from_secs(1);
/// Linux gives up after eight retries with a delay that doubles from 200 ms; see `tcp_orphan_retries` in tcp(7).
const REPEATS_MAX: u32 = 102;

/// A packet between two nodes.
#[derive(Clone)]
pub struct Message(Content);

#[derive(Clone)]
enum Content {
    Packet(Packet),
    Exited { life: u32, remains: Vec<Packet> },
    ExitConfirmed { life: u32 },
}

impl Message {
    /// Its packet, or the last packets of a process that has ended.
    #[must_use]
    pub fn packets(&self) -> &[Packet] {
        match &self.0 {
            Content::Packet(packet) => std::slice::from_ref(packet),
            Content::Exited { remains, .. } => remains,
            Content::ExitConfirmed { .. } => &[],
        }
    }

    /// Replaces each of the last packets of a process that has ended. Other messages stay as they are.
    pub fn replace_remains(&mut self, replace: impl FnMut(Packet) -> Vec<Packet>) {
        if let Content::Exited { remains, .. } = &mut self.0 {
            *remains = std::mem::take(remains).into_iter().flat_map(replace).collect();
        }
    }
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Content::Packet(packet) => packet.fmt(f),
            Content::Exited { remains, .. } => {
                f.write_str("FIN (all connections)")?;
                let mut data = remains.iter().filter(|packet| packet.has_data());
                data.try_for_each(|packet| write!(f, ", {packet:?}"))
            }
            Content::ExitConfirmed { .. } => f.write_str("ACK (all connections)"),
        }
    }
}

/// The peers that may have connections with a life of this node, each with the message that closes them and the
/// number of its repetitions.
#[derive(Default)]
struct Connected(BTreeMap<(NodeId, u32), (Message, u32)>);

/// The meaning of a message for the machine that receives it.
#[expect(clippy::large_enum_variant, reason = "nearly all arrivals are inputs")]
pub enum Arrival {
    /// An input for its kernel, and the reply to the sender.
    Input(Input, Option<Message>),
    /// The sender has closed its connections with this life of the receiver.
    ExitConfirmed(u32),
}

impl From<Packet> for Message {
    fn from(packet: Packet) -> Message {
        Message(Content::Packet(packet))
    }
}

/// See [`Node::reply_after_exit`].
#[must_use]
pub fn refusal(message: &Message) -> Option<Message> {
    packet(message)?.refusal().map(Message::from)
}

/// See [`Node::tcp_segment`]. No fault hits the connections of the operator's commands.
#[must_use]
pub fn tcp_segment(message: &Message) -> Option<Segment> {
    let packet = packet(message).filter(|packet| !packet.is_of_tool())?;
    let closes = matches!(packet.header?.kind, SegmentKind::Fin | SegmentKind::Reset);
    let ends = [packet.from, packet.to];
    let &Packet { reply, split_length, .. } = packet;
    let opens = matches!(packet.header?.kind, SegmentKind::Syn);
    Some(Segment { ends, reply, size: packet.size(), split_length, closes, opens })
}

/// See [`Node::reset_instead`].
#[must_use]
pub fn reset_instead(message: &Message) -> Option<Message> {
    packet(message)?.to_reset().map(Message::from)
}

/// The packet in a message, if it has one.
#[must_use]
pub const fn packet(message: &Message) -> Option<&Packet> {
    if let Content::Packet(packet) = &message.0 { Some(packet) } else { None }
}

/// The packets in a message, for a capture.
#[must_use]
pub fn ip_packets(message: &Message) -> Vec<IpPacket> {
    match &message.0 {
        Content::Packet(packet) => vec![to_ip_packet(packet, false)],
        Content::Exited { remains, .. } => {
            remains.iter().map(|it| to_ip_packet(it, true)).collect()
        }
        Content::ExitConfirmed { .. } => Vec::new(),
    }
}

/// Opens a message.
#[must_use]
pub fn arrival(from: NodeId, message: Message) -> Arrival {
    match message.0 {
        Content::Packet(packet) => Arrival::Input(Input::Packet(packet), None),
        Content::Exited { life, remains } => Arrival::Input(
            Input::PeerExited { node: from.0 as u8, life, remains },
            Some(Message(Content::ExitConfirmed { life })),
        ),
        Content::ExitConfirmed { life } => Arrival::ExitConfirmed(life),
    }
}

/// Returns the input for the receiver's kernel.
pub(crate) fn receive<N: Node<Message: From<Message>>>(
    from: NodeId,
    message: Message,
    io: &mut Io<N>,
) -> Option<Input> {
    match arrival(from, message) {
        Arrival::Input(input, reply) => {
            io.send_all(reply.map(|reply| (from, reply.into())));
            Some(input)
        }
        Arrival::ExitConfirmed(life) => {
            io.notes::<Connected>().0.remove(&(from, life));
            None
        }
    }
}

/// The nodes to which one life has sent a segment of TCP.
#[derive(Default)]
pub(crate) struct Peers(BTreeSet<NodeId>);

impl Peers {
    pub(crate) fn send<N: Node<Message: From<Message>>>(
        &mut self,
        relay: Option<NodeId>,
        packet: Packet,
        io: &mut Io<N>,
    ) {
        let Some(to) = packet.receiver().map(|node| NodeId(node.into())) else { return };
        if packet.is_tcp() {
            self.0.insert(to);
        }
        io.send(relay.unwrap_or(to), Message::from(packet).into());
    }

    /// `packets` are the last ones of the machine.
    pub(crate) fn announce_exit<N: Node<Message: From<Message>>>(
        &self,
        packets: &[Packet],
        io: &mut Io<N>,
    ) -> Vec<(NodeId, N::Message)> {
        let life = io.incarnation();
        let announce = |&peer: &NodeId| {
            let remains = packets.iter().filter(|it| it.receiver() == Some(peer.0 as u8));
            let message = Message(Content::Exited { life, remains: remains.cloned().collect() });
            io.notes::<Connected>().0.insert((peer, life), (message.clone(), 0));
            (peer, message.into())
        };
        self.0.iter().map(announce).collect()
    }
}

pub(crate) fn repeat_exits<N: Node<Message: From<Message>, Timer: From<Timer>>>(io: &mut Io<N>) {
    let connected = io.notes::<Connected>();
    connected.0.retain(|_, (_, repeats)| {
        *repeats += 1;
        *repeats <= REPEATS_MAX
    });
    let unconfirmed = connected.0.clone();
    if !unconfirmed.is_empty() {
        io.after(REPEAT_DELAY, Timer::RepeatFin.into());
    }
    for ((peer, _), (message, _)) in unconfirmed {
        io.send(peer, message.into());
    }
}
