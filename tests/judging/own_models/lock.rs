//! A lock with fencing tokens: its specification, and a server with planted bugs.

use schism::history::History;
use schism::seed::Draws;
use schism::{ClientId, Event, Fact, Io, Node, NodeId, RequestId, Spec};
use std::fmt;
use std::num::ParseIntError;
use std::str::FromStr;

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Op {
    Acquire(u64),
    Release(u64),
    /// Needs the token of the holder.
    Write(u64),
    /// A write with the last token that its client got.
    WriteWithMyToken,
    Holder,
}

#[derive(Clone, Copy, PartialEq, Hash, Debug)]
pub(crate) enum Ret {
    Token(u64),
    Refusal,
    Done,
    Held { owner: u64, token: u64 },
}

/// The owner of a free lock is 0.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct Lock {
    pub(crate) owner: u64,
    pub(crate) token: u64,
    /// Whether the token may be larger, because no answer has shown it.
    pub(crate) may_be_larger: bool,
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Op::Acquire(owner) => write!(f, "acquire {owner}"),
            Op::Release(owner) => write!(f, "release {owner}"),
            Op::Write(token) => write!(f, "write {token}"),
            Op::WriteWithMyToken => write!(f, "write mine"),
            Op::Holder => write!(f, "holder"),
        }
    }
}

impl FromStr for Op {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Op, ParseIntError> {
        Ok(match text.split_once(' ') {
            Some(("acquire", owner)) => Op::Acquire(owner.parse()?),
            Some(("release", owner)) => Op::Release(owner.parse()?),
            Some((_, "mine")) => Op::WriteWithMyToken,
            Some((_, token)) => Op::Write(token.parse()?),
            None => Op::Holder,
        })
    }
}

impl fmt::Display for Ret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

impl Spec for Lock {
    type Op = Op;
    type Ret = Ret;
    type State = Lock;
    const NONDETERMINISTIC: bool = true;

    fn init() -> Lock {
        Lock::default()
    }

    fn apply(lock: &mut Lock, op: &Op) -> Ret {
        match *op {
            Op::Acquire(owner) if lock.owner == 0 => {
                *lock = Lock { owner, token: lock.token + 1, may_be_larger: false };
                Ret::Token(lock.token)
            }
            Op::Release(owner) if lock.owner == owner => {
                lock.owner = 0;
                Ret::Done
            }
            Op::Write(token) if lock.owner > 0 && lock.token == token => Ret::Done,
            Op::Holder if lock.owner > 0 => Ret::Held { owner: lock.owner, token: lock.token },
            Op::WriteWithMyToken => panic!("an operation was not filled in"),
            _ => Ret::Refusal,
        }
    }

    fn accept(lock: &Lock, op: &Op, answer: Option<&Ret>) -> Option<Lock> {
        let exactly = |owner, token| Lock { owner, token, may_be_larger: false };
        match (*op, answer.copied()) {
            (Op::Acquire(owner), Some(Ret::Token(token))) => {
                (lock.owner == 0 && token > lock.token).then(|| exactly(owner, token))
            }
            (Op::Acquire(owner), None) if lock.owner == 0 => {
                Some(Lock { owner, token: lock.token + 1, may_be_larger: true })
            }
            (Op::Holder, Some(Ret::Held { owner, token })) if lock.may_be_larger => {
                (owner > 0 && owner == lock.owner && token >= lock.token)
                    .then(|| exactly(owner, token))
            }
            _ => None,
        }
    }

    fn fill_in(op: Op, client: ClientId, history: &History<Lock>) -> Op {
        let token = |(_, answer): (&Op, &Ret)| match answer {
            Ret::Token(token) => Some(*token),
            _ => None,
        };
        match op {
            Op::WriteWithMyToken => {
                Op::Write(history.answers_of(client).find_map(token).unwrap_or(0))
            }
            other => other,
        }
    }

    fn is_read(op: &Op) -> bool {
        !matches!(op, Op::Acquire(_) | Op::Release(_))
    }

    fn generate(draws: &mut Draws, _: u64) -> Op {
        let owner = draws.between(1, 2);
        let ops = [Op::Acquire(owner), Op::Release(owner), Op::WriteWithMyToken, Op::Holder];
        ops[draws.weighted(&[3, 3, 1, 1])]
    }

    fn probe(_: u64) -> Op {
        Op::Acquire(1)
    }

    fn read_back(_: &Op) -> Option<Op> {
        Some(Op::Holder)
    }
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Variant {
    /// Correct: skips 1,000 tokens after a restart.
    SkipsTokens,
    /// Forgets the last token of a free lock at a restart.
    ForgetsToken,
    /// Accepts a write with any token that it has ever granted.
    AcceptsOldTokens,
}

/// n1 has the lock on its disk. The other nodes pass requests on.
pub(crate) struct Server {
    lock: Lock,
    variant: Variant,
    /// Number of tokens that the next grant skips.
    skip: u64,
}

#[derive(Clone, Debug)]
pub(crate) enum Message {
    Request(RequestId, Op),
    Answer(RequestId, Ret),
}

impl Server {
    pub(crate) fn boot(variant: Variant, io: &mut Io<Server>) -> Server {
        // The lock is written with `put`, which `read` must see.
        let mut lock = match io.disk().read("lock").as_chunks::<8>().0 {
            [owner, token] => Lock {
                owner: u64::from_le_bytes(*owner),
                token: u64::from_le_bytes(*token),
                may_be_larger: false,
            },
            _ => Lock::default(),
        };
        if variant == Variant::ForgetsToken && lock.owner == 0 {
            lock.token = 0;
        }
        let skips = variant == Variant::SkipsTokens && io.incarnation() > 0;
        Server { lock, variant, skip: if skips { 1_000 } else { 0 } }
    }

    fn execute(&mut self, op: Op, io: &mut Io<Server>) -> Ret {
        let before = self.lock;
        match op {
            Op::Acquire(_) if before.owner == 0 => {
                self.lock.token += std::mem::take(&mut self.skip);
            }
            Op::Write(token @ 1..) if self.variant == Variant::AcceptsOldTokens => {
                return if token <= before.token { Ret::Done } else { Ret::Refusal };
            }
            _ => {}
        }
        let ret = Lock::apply(&mut self.lock, &op);
        let Lock { owner, token, .. } = self.lock;
        if self.lock != before {
            io.disk().put("lock", [owner.to_le_bytes(), token.to_le_bytes()].as_flattened());
            io.disk().sync("lock");
        }
        if matches!(ret, Ret::Token(_)) && io.wants_detailed_facts() {
            io.record_fact(Fact::Custom { name: "granted", values: [owner, token, 0] });
        }
        ret
    }
}

impl Node for Server {
    type Spec = Lock;
    type Message = Message;
    type Timer = ();
    type View = ();

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        match event {
            Event::Request { id, op } if io.id() == NodeId(1) => {
                let ret = self.execute(op, io);
                io.ok(id, ret);
            }
            Event::Request { id, op } => io.send(NodeId(1), Message::Request(id, op)),
            Event::Message { from, body: Message::Request(id, op) } => {
                let ret = self.execute(op, io);
                io.send(from, Message::Answer(id, ret));
            }
            Event::Message { body: Message::Answer(id, ret), .. } => io.ok(id, ret),
            _ => {}
        }
    }

    fn view(&self) {}
}
