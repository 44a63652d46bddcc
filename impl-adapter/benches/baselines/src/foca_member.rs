//! A member of a foca group, with a small identity and a binary codec.

use bytes::{Buf, BufMut};
use foca::{
    Codec, Config, Foca, Header, Identity, Member, Message, NoCustomBroadcast, Notification,
    Runtime, State, Timer,
};
use rand::{SeedableRng, rngs::SmallRng};
use std::io::{Error, ErrorKind::InvalidData};
use std::time::Duration;

/// All other members join through this one.
pub const FIRST: Id = Id { addr: 0, generation: 0 };

pub fn new_member(
    addr: u16,
    size: u16,
    seed: u64,
) -> Foca<Id, BinaryCodec, SmallRng, NoCustomBroadcast> {
    let config = Config::new_lan(u32::from(size).try_into().expect("the group is not empty"));
    Foca::new(Id { addr, generation: 0 }, config, SmallRng::seed_from_u64(seed), BinaryCodec)
}

#[derive(Default)]
pub struct Effects {
    pub messages: Vec<(u16, Box<[u8]>)>,
    pub timers: Vec<(Timer<Id>, Duration)>,
}

impl Runtime<Id> for Effects {
    fn notify(&mut self, _: Notification<'_, Id>) {}

    fn send_to(&mut self, to: Id, data: &[u8]) {
        self.messages.push((to.addr, data.into()));
    }

    fn submit_after(&mut self, timer: Timer<Id>, delay: Duration) {
        self.timers.push((timer, delay));
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Id {
    addr: u16,
    generation: u16,
}

impl Identity for Id {
    type Addr = u16;

    fn renew(&self) -> Option<Self> {
        Some(Id { addr: self.addr, generation: self.generation.wrapping_add(1) })
    }

    fn addr(&self) -> u16 {
        self.addr
    }

    fn win_addr_conflict(&self, other: &Self) -> bool {
        self.generation > other.generation
    }
}

#[derive(Clone, Copy)]
pub struct BinaryCodec;

fn put_id(bytes: &mut impl BufMut, id: &Id) {
    bytes.put_u16_le(id.addr);
    bytes.put_u16_le(id.generation);
}

fn put_probe(mut bytes: impl BufMut, tag: u8, id: &Id, number: u8) {
    bytes.put_u8(tag);
    put_id(&mut bytes, id);
    bytes.put_u8(number);
}

fn get_id(bytes: &mut impl Buf) -> Id {
    Id { addr: bytes.get_u16_le(), generation: bytes.get_u16_le() }
}

impl Codec<Id> for BinaryCodec {
    type Error = Error;

    fn encode_header(&mut self, header: &Header<Id>, mut bytes: impl BufMut) -> Result<(), Error> {
        if bytes.remaining_mut() < 20 {
            return Err(InvalidData.into());
        }
        put_id(&mut bytes, &header.src);
        bytes.put_u16_le(header.src_incarnation);
        put_id(&mut bytes, &header.dst);
        match &header.message {
            Message::Ping(number) => bytes.put_slice(&[0, *number]),
            Message::Ack(number) => bytes.put_slice(&[1, *number]),
            Message::PingReq { target, probe_number } => put_probe(bytes, 2, target, *probe_number),
            Message::IndirectPing { origin, probe_number } => {
                put_probe(bytes, 3, origin, *probe_number)
            }
            Message::IndirectAck { target, probe_number } => {
                put_probe(bytes, 4, target, *probe_number)
            }
            Message::ForwardedAck { origin, probe_number } => {
                put_probe(bytes, 5, origin, *probe_number)
            }
            Message::Announce => bytes.put_u8(6),
            Message::Feed => bytes.put_u8(7),
            Message::Gossip => bytes.put_u8(8),
            Message::Broadcast => bytes.put_u8(9),
            Message::TurnUndead => bytes.put_u8(10),
        }
        Ok(())
    }

    fn decode_header(&mut self, mut bytes: impl Buf) -> Result<Header<Id>, Error> {
        if bytes.remaining() < 11 {
            return Err(InvalidData.into());
        }
        let src = get_id(&mut bytes);
        let src_incarnation = bytes.get_u16_le();
        let dst = get_id(&mut bytes);
        let message = match bytes.get_u8() {
            0 => Message::Ping(bytes.get_u8()),
            1 => Message::Ack(bytes.get_u8()),
            2 => Message::PingReq { target: get_id(&mut bytes), probe_number: bytes.get_u8() },
            3 => Message::IndirectPing { origin: get_id(&mut bytes), probe_number: bytes.get_u8() },
            4 => Message::IndirectAck { target: get_id(&mut bytes), probe_number: bytes.get_u8() },
            5 => Message::ForwardedAck { origin: get_id(&mut bytes), probe_number: bytes.get_u8() },
            6 => Message::Announce,
            7 => Message::Feed,
            8 => Message::Gossip,
            9 => Message::Broadcast,
            10 => Message::TurnUndead,
            _ => return Err(InvalidData.into()),
        };
        Ok(Header { src, src_incarnation, dst, message })
    }

    fn encode_member(&mut self, member: &Member<Id>, mut bytes: impl BufMut) -> Result<(), Error> {
        if bytes.remaining_mut() < 7 {
            return Err(InvalidData.into());
        }
        put_id(&mut bytes, member.id());
        bytes.put_u16_le(member.incarnation());
        bytes.put_u8(match member.state() {
            State::Alive => 0,
            State::Suspect => 1,
            State::Down => 2,
        });
        Ok(())
    }

    fn decode_member(&mut self, mut bytes: impl Buf) -> Result<Member<Id>, Error> {
        if bytes.remaining() < 7 {
            return Err(InvalidData.into());
        }
        let id = get_id(&mut bytes);
        let incarnation = bytes.get_u16_le();
        let state = match bytes.get_u8() {
            0 => State::Alive,
            1 => State::Suspect,
            2 => State::Down,
            _ => return Err(InvalidData.into()),
        };
        Ok(Member::new(id, incarnation, state))
    }
}
