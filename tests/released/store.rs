//! A user's specification and node. All programs share them, so that the engine is compiled once.

use schism::check::Check;
use schism::seed::Draws;
use schism::spec::kv::{Answer, Get, Op, Put};
use schism::{Event, Io, Nemesis, Node, NodeId, RequestId, Role, Spec, check};
use std::time::Duration;

pub(super) struct Registers;

impl Spec for Registers {
    type Op = Op;
    type Ret = Answer;
    type State = Option<u64>;

    fn init() -> Option<u64> {
        None
    }

    fn apply(state: &mut Option<u64>, op: &Op) -> Answer {
        match op {
            Put(_, value) => {
                *state = Some(*value);
                Answer(None)
            }
            Get(_) => Answer(*state),
        }
    }

    fn part(op: &Op) -> Option<u64> {
        let (Put(key, _) | Get(key)) = op;
        Some(*key)
    }

    fn is_read(op: &Op) -> bool {
        matches!(op, Get(_))
    }

    fn generate(draws: &mut Draws, unique: u64) -> Op {
        let key = draws.between(1, 2);
        if draws.chance(1, 2) { Put(key, unique) } else { Get(key) }
    }

    fn probe(unique: u64) -> Op {
        Put(0, unique)
    }

    fn read_back(op: &Op) -> Option<Op> {
        Self::part(op).map(Get)
    }
}

pub(super) const LEADER: NodeId = NodeId(1);

/// The first node has the data, and the others forward requests to it.
pub(super) struct Store {
    id: NodeId,
    syncs: bool,
}

#[derive(Clone, Debug)]
pub(super) enum Message {
    Request(RequestId, Op),
    Answer(RequestId, Option<u64>),
}

impl Store {
    fn execute(&self, op: &Op, io: &mut Io<Self>) -> Option<u64> {
        let (Put(key, _) | Get(key)) = op;
        let file = key.to_string();
        if let Put(_, value) = op {
            io.disk().put(&file, &value.to_le_bytes());
        }
        // A read syncs too: it may see a write whose sync a crash prevented.
        if self.syncs {
            io.disk().sync(&file);
        }
        let bytes = io.disk().get(&file).filter(|_| Registers::is_read(op))?;
        Some(u64::from_le_bytes(bytes.try_into().expect("a cell is written whole")))
    }
}

impl Node for Store {
    type Spec = Registers;
    type Message = Message;
    type Timer = ();
    type View = NodeId;

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        match event {
            Event::Request { id, op } if self.id == LEADER => {
                let value = self.execute(&op, io);
                io.ok(id, value);
            }
            Event::Request { id, op } => io.send(LEADER, Message::Request(id, op)),
            Event::Message { from, body: Message::Request(id, op) } => {
                let value = self.execute(&op, io);
                io.send(from, Message::Answer(id, value));
            }
            Event::Message { body: Message::Answer(id, value), .. } => io.ok(id, value),
            Event::Timer(()) => io.gauge("ready", 1),
            _ => {}
        }
    }

    fn view(&self) -> NodeId {
        LEADER
    }

    fn role(&self) -> Role {
        if self.id == LEADER { Role::leader(1) } else { Role::follower(1) }
    }
}

pub(super) fn boot(io: &mut Io<Store>) -> Store {
    io.after(Duration::from_millis(10), ());
    Store { id: io.id(), syncs: true }
}

pub(super) fn correct() -> Check<Store> {
    configure(check(boot))
}

/// A store that never syncs, so a power loss takes acknowledged writes.
pub(super) fn broken() -> Check<Store> {
    configure(check(|io| Store { syncs: false, ..boot(io) })).cases(2_000)
}

fn configure(mut check: Check<Store>) -> Check<Store> {
    check.settings().save = None;
    check.settings().replay = None;
    check
        .named("store")
        .nodes(1)
        .survives(Nemesis::new().power_loss())
        .linearizable()
        .seed(1)
        .cases(30)
}
