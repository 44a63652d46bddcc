//! Encodes and decodes the messages of the membership library foca. Headers and members have a
//! fixed layout (sizes in bytes, numbers little-endian):
//!
//! ```text
//! header   source 6 · its incarnation 2 · destination 6 · kind 1 · arguments of the kind 0 to 7
//! member   id 6 · incarnation 2 · state 1
//! id       address 2 · generation 4
//! ```
//!
//! The library writes each change of its membership list into its messages as soon as it happens.
//! So the codec sees all changes, and records them in the [`SharedState`]. This saves comparing all
//! members after each event.

use crate::shared_state::SharedState;
use bytes::{Buf, BufMut};
use foca::{Header, Identity, Member, Message, State};
use schism::NodeId;
use std::fmt;
use std::rc::Rc;

/// The codec of one member.
#[derive(Debug)]
pub(crate) struct Codec {
    /// Where it records the changes that it sees.
    pub shared: Rc<SharedState>,
}

/// The error for invalid bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Malformed {
    /// There are too few bytes, or there is no room to write them.
    Short,
    /// An unknown kind of message or state of a member.
    Unknown(u8),
}

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Malformed::Short => f.write_str("the bytes end too early"),
            Malformed::Unknown(kind) => write!(f, "there is no kind {kind}"),
        }
    }
}

impl std::error::Error for Malformed {}

const ID_SIZE: usize = 6;
/// The longest header: that of a kind with an id and a number.
const HEADER_MAX: usize = 2 * ID_SIZE + 2 + 1 + ID_SIZE + 1;
/// Encoded size of a member.
pub(crate) const MEMBER_SIZE: usize = ID_SIZE + 3;

fn write_id(id: MemberId, bytes: &mut impl BufMut) {
    bytes.put_u16_le(id.address());
    bytes.put_u32_le(id.generation());
}

fn read_id(bytes: &mut impl Buf) -> Result<MemberId, Malformed> {
    let address = bytes.try_get_u16_le().map_err(|_| Malformed::Short)?;
    let generation = bytes.try_get_u32_le().map_err(|_| Malformed::Short)?;
    Ok(MemberId::new(address, generation))
}

fn read_u8(bytes: &mut impl Buf) -> Result<u8, Malformed> {
    bytes.try_get_u8().map_err(|_| Malformed::Short)
}

/// Decodes the header at the start of a message.
///
/// # Errors
/// [`Malformed`] if the bytes are no valid header.
pub(crate) fn read_header(bytes: &mut impl Buf) -> Result<Header<MemberId>, Malformed> {
    let src = read_id(bytes)?;
    let src_incarnation = bytes.try_get_u16_le().map_err(|_| Malformed::Short)?;
    let dst = read_id(bytes)?;
    let message = match read_u8(bytes)? {
        0 => Message::Ping(read_u8(bytes)?),
        1 => Message::Ack(read_u8(bytes)?),
        2 => Message::PingReq { target: read_id(bytes)?, probe_number: read_u8(bytes)? },
        3 => Message::IndirectPing { origin: read_id(bytes)?, probe_number: read_u8(bytes)? },
        4 => Message::IndirectAck { target: read_id(bytes)?, probe_number: read_u8(bytes)? },
        5 => Message::ForwardedAck { origin: read_id(bytes)?, probe_number: read_u8(bytes)? },
        6 => Message::Announce,
        7 => Message::Feed,
        8 => Message::Gossip,
        9 => Message::Broadcast,
        10 => Message::TurnUndead,
        kind => return Err(Malformed::Unknown(kind)),
    };
    Ok(Header { src, src_incarnation, dst, message })
}

pub(crate) fn read_member(bytes: &mut impl Buf) -> Result<Member<MemberId>, Malformed> {
    let id = read_id(bytes)?;
    let incarnation = bytes.try_get_u16_le().map_err(|_| Malformed::Short)?;
    let state = match read_u8(bytes)? {
        0 => State::Alive,
        1 => State::Suspect,
        2 => State::Down,
        kind => return Err(Malformed::Unknown(kind)),
    };
    Ok(Member::new(id, incarnation, state))
}

/// Encodes a header. The buffer must have enough room.
pub(crate) fn write_header(header: &Header<MemberId>, bytes: &mut impl BufMut) {
    write_id(header.src, bytes);
    bytes.put_u16_le(header.src_incarnation);
    write_id(header.dst, bytes);
    let mut put_with_id = |kind: u8, id: MemberId, number: u8| {
        bytes.put_u8(kind);
        write_id(id, bytes);
        bytes.put_u8(number);
    };
    match header.message {
        Message::PingReq { target, probe_number } => put_with_id(2, target, probe_number),
        Message::IndirectPing { origin, probe_number } => put_with_id(3, origin, probe_number),
        Message::IndirectAck { target, probe_number } => put_with_id(4, target, probe_number),
        Message::ForwardedAck { origin, probe_number } => put_with_id(5, origin, probe_number),
        Message::Ping(number) => bytes.put_slice(&[0, number]),
        Message::Ack(number) => bytes.put_slice(&[1, number]),
        Message::Announce => bytes.put_u8(6),
        Message::Feed => bytes.put_u8(7),
        Message::Gossip => bytes.put_u8(8),
        Message::Broadcast => bytes.put_u8(9),
        Message::TurnUndead => bytes.put_u8(10),
    }
}

impl foca::Codec<MemberId> for Codec {
    type Error = Malformed;

    fn encode_header(
        &mut self,
        header: &Header<MemberId>,
        mut buf: impl BufMut,
    ) -> Result<(), Malformed> {
        if buf.remaining_mut() < HEADER_MAX {
            return Err(Malformed::Short);
        }
        self.shared.record_identity(header.src, header.src_incarnation);
        write_header(header, &mut buf);
        Ok(())
    }

    fn decode_header(&mut self, mut buf: impl Buf) -> Result<Header<MemberId>, Malformed> {
        read_header(&mut buf)
    }

    fn encode_member(
        &mut self,
        member: &Member<MemberId>,
        mut buf: impl BufMut,
    ) -> Result<(), Malformed> {
        self.shared.record_member(member);
        if buf.remaining_mut() < MEMBER_SIZE {
            return Err(Malformed::Short);
        }
        write_id(*member.id(), &mut buf);
        buf.put_u16_le(member.incarnation());
        buf.put_u8(match member.state() {
            State::Alive => 0,
            State::Suspect => 1,
            State::Down => 2,
        });
        Ok(())
    }

    fn decode_member(&mut self, mut buf: impl Buf) -> Result<Member<MemberId>, Malformed> {
        read_member(&mut buf)
    }
}

/// A member's identity. The library compares addresses with those of all members for each update,
/// so they are small, and the type has no padding.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct MemberId {
    address: u16,
    /// The 16 low bits come first.
    generation: [u16; 2],
}

/// Number of generations reserved for each start of a process. A restarted process begins beyond
/// all that it can have used before.
const GENERATIONS_PER_START: u32 = 1_000;

impl MemberId {
    /// The identity of a node with this address in this generation.
    #[must_use]
    pub const fn new(address: u16, generation: u32) -> MemberId {
        MemberId { address, generation: [generation as u16, (generation >> 16) as u16] }
    }

    /// The number of its node.
    #[must_use]
    pub const fn address(self) -> u16 {
        self.address
    }

    /// The generation. Updates about earlier generations don't affect this one.
    #[must_use]
    pub const fn generation(self) -> u32 {
        let [low, high] = self.generation;
        (high as u32) << 16 | low as u32
    }

    /// The first identity of a node that has been restarted `incarnation` times.
    #[must_use]
    pub fn for_incarnation(node: NodeId, incarnation: u32) -> MemberId {
        MemberId::new(address(node), incarnation.saturating_mul(GENERATIONS_PER_START))
    }

    /// An identity that stands for any generation of a node. It is used to announce oneself.
    #[must_use]
    pub fn any_generation(node: NodeId) -> MemberId {
        MemberId::new(address(node), 0)
    }

    /// The same node in its next generation.
    #[must_use]
    pub fn next(self) -> MemberId {
        MemberId::new(self.address, self.generation().saturating_add(1))
    }

    /// The node's id.
    #[must_use]
    pub fn node(self) -> NodeId {
        NodeId(self.address.into())
    }
}

fn address(node: NodeId) -> u16 {
    u16::try_from(node.0).unwrap_or(u16::MAX)
}

impl Identity for MemberId {
    type Addr = u16;

    fn renew(&self) -> Option<MemberId> {
        Some(self.next())
    }

    fn addr(&self) -> u16 {
        self.address
    }

    fn win_addr_conflict(&self, adversary: &MemberId) -> bool {
        self.generation() > adversary.generation()
    }
}

impl fmt::Debug for MemberId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}.{}", self.address, self.generation())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use foca::Codec as _;

    const A: MemberId = MemberId::new(1, 2_001);
    const B: MemberId = MemberId::new(900, 7);

    fn codec() -> Codec {
        Codec { shared: Rc::new(SharedState::new(A.node(), 0)) }
    }

    #[test]
    fn every_kind_of_message_reads_back_and_no_prefix_of_it_does() {
        let kinds = [
            Message::Ping(1),
            Message::Ack(2),
            Message::PingReq { target: B, probe_number: 3 },
            Message::IndirectPing { origin: B, probe_number: 4 },
            Message::IndirectAck { target: B, probe_number: 5 },
            Message::ForwardedAck { origin: B, probe_number: 6 },
            Message::Announce,
            Message::Feed,
            Message::Gossip,
            Message::Broadcast,
            Message::TurnUndead,
        ];
        for message in kinds {
            let whole = Header { src: A, src_incarnation: 9, dst: B, message };
            let mut bytes = Vec::new();
            codec().encode_header(&whole, &mut bytes).expect("a vector has room");
            assert_eq!(read_header(&mut &bytes[..]), Ok(whole));
            for length in 0..bytes.len() {
                assert_eq!(read_header(&mut &bytes[..length]), Err(Malformed::Short));
            }
        }
        assert_eq!(read_header(&mut &[11; 15][..]), Err(Malformed::Unknown(11)));
    }

    #[test]
    fn a_member_that_does_not_fit_writes_nothing() {
        let member = Member::new(B, 3, State::Suspect);
        let mut bytes = Vec::new();
        codec().encode_member(&member, &mut bytes).expect("a vector has room");
        assert_eq!(bytes.len(), MEMBER_SIZE);
        assert_eq!(codec().decode_member(&bytes[..]), Ok(member.clone()));
        let mut room = [0; MEMBER_SIZE - 1];
        assert_eq!(codec().encode_member(&member, &mut room[..]), Err(Malformed::Short));
        assert_eq!(room, [0; MEMBER_SIZE - 1]);
    }
}
