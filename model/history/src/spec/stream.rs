//! The workload `stream`, for message brokers. Each key is a stream with one consumer group, which all clients share.
//! The broker must deliver a message again and again, until a client acknowledges it.
//!
//! [`kafka::delivery`](crate::kafka::delivery) checks its histories.

use super::Spec;
use crate::history::{History, Operation, Outcome};
use crate::id::ClientId;
use crate::seed::Draws;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

/// The keys of generated operations.
pub const KEYS: [u64; 2] = [0, 1];
/// The values from here on belong to the messages with which the final drain begins.
const FIRST_MARKER: u64 = 9_000_000;
/// In a schedule, these offsets stand for the oldest and the newest message that awaits an acknowledgement.
const FIRST: u64 = u64::MAX - 1;
const LAST: u64 = u64::MAX;

/// The specification of the workload.
#[derive(Clone, Copy, Debug)]
pub struct Stream;

/// A request for the stream of a key: `send k1 81`, `poll k1`, `ack k1 4 5`.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Op {
    /// Appends a value. The response is [`Answer::Offset`].
    Send(u64, u64),
    /// Fetches any number of messages that are new, or due for redelivery. The response is [`Answer::Messages`].
    Poll(u64),
    /// Acknowledges the delivered messages at these offsets. The response is [`Answer::Done`].
    ///
    /// In a schedule, `ack k1` stands for all messages that await an acknowledgement, and `ack k1 first` or `ack k1 last`
    /// for one of them. If there are none, the client polls.
    Ack(u64, Vec<u64>),
}

/// The response to an [`Op`].
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Answer {
    /// The position of the new message. Offsets rise within a stream, and may have gaps.
    Offset(u64),
    /// The messages, in the order of their delivery.
    Messages(Vec<Message>),
    /// The broker has recorded the acknowledgement.
    Done,
}

/// A message that a poll returns.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub struct Message {
    /// Its position in the stream.
    pub offset: u64,
    /// The value that was sent.
    pub value: u64,
    /// Whether the broker says that it has handed this message out before, which exempts it from the order of
    /// deliveries. This is needed only if a delivery can get lost although every poll gets a response.
    pub is_redelivered: bool,
}

impl Message {
    /// A message that is not marked as redelivered.
    #[must_use]
    pub const fn new(offset: u64, value: u64) -> Message {
        Message { offset, value, is_redelivered: false }
    }
}

impl Op {
    /// The key of the stream.
    #[must_use]
    pub const fn key(&self) -> u64 {
        let (Op::Send(key, _) | Op::Poll(key) | Op::Ack(key, _)) = self;
        *key
    }
}

impl Spec for Stream {
    type Op = Op;
    type Ret = Answer;
    /// The last offset, and the values that are not acknowledged, by offset.
    type State = (u64, BTreeMap<u64, u64>);
    // `apply` is only one of many correct brokers: it redelivers at once.
    const HAS_MODEL: bool = false;

    fn init() -> Self::State {
        Self::State::default()
    }

    fn apply((last, pending): &mut Self::State, op: &Op) -> Answer {
        match op {
            Op::Send(_, value) => {
                *last += 1;
                pending.insert(*last, *value);
                Answer::Offset(*last)
            }
            Op::Poll(_) => Answer::Messages(
                pending.iter().map(|(offset, value)| Message::new(*offset, *value)).collect(),
            ),
            Op::Ack(_, offsets) => {
                pending.retain(|offset, _| !offsets.contains(offset));
                Answer::Done
            }
        }
    }

    fn part(op: &Op) -> Option<u64> {
        Some(op.key())
    }

    /// A poll may move a cursor, but the broker owes the same messages after it.
    fn is_read(op: &Op) -> bool {
        matches!(op, Op::Poll(_))
    }

    fn generate(draws: &mut Draws, unique: u64) -> Op {
        // A message needs three operations on one key, so most operations share one.
        let key = KEYS[draws.weighted(&[1, 7])];
        match draws.weighted(&[8, 2, 1, 4, 5]) {
            0 => Op::Send(key, unique),
            1 => Op::Poll(key),
            2 => Op::Ack(key, vec![FIRST]),
            3 => Op::Ack(key, vec![LAST]),
            _ => Op::Ack(key, Vec::new()),
        }
    }

    fn fill_in(op: Op, _: ClientId, history: &History<Stream>) -> Op {
        let Op::Ack(key, mut offsets) = op else { return op };
        let mut awaits_ack = BTreeMap::new();
        for (_, operation) in operations_on(history, key) {
            awaits_ack.extend(messages_of(operation).iter().map(|it| (it.offset, true)));
            if let Op::Ack(_, acked) = &operation.op
                && operation.outcome != Outcome::Refused
            {
                awaits_ack.extend(acked.iter().map(|offset| (*offset, false)));
            }
        }
        let mut open = awaits_ack.iter().filter(|(_, awaits)| **awaits).map(|it| *it.0);
        match offsets[..] {
            [] => offsets.extend(open),
            [FIRST] => offsets = Vec::from_iter(open.next()),
            [LAST] => offsets = Vec::from_iter(open.next_back()),
            _ => {}
        }
        // A client cannot acknowledge a message that was never delivered.
        offsets.retain(|offset| awaits_ack.contains_key(offset));
        if offsets.is_empty() { Op::Poll(key) } else { Op::Ack(key, offsets) }
    }

    fn probe(unique: u64) -> Op {
        // Some brokers count the offsets of all keys together. A reused offset then shows only on the key that had it.
        Op::Send(KEYS[1], unique)
    }

    /// Polls differ even on one node, so they show no lag between replicas.
    fn answers_agree(_: &Op, _: &Answer, _: &Answer) -> bool {
        true
    }

    fn read_back(_: &Op) -> Option<Op> {
        None
    }

    fn write_again(op: &Op, unique: u64) -> Vec<Op> {
        vec![Op::Send(op.key(), unique)]
    }

    fn next_drain(history: &History<Stream>) -> Option<Op> {
        Drain::unfinished(history).filter(|drain| !drain.is_endless())?.next_request()
    }

    fn simplify(op: &Op) -> Vec<Op> {
        match op {
            Op::Ack(key, offsets) if offsets.is_empty() => vec![Op::Poll(*key)],
            Op::Ack(key, _) => vec![Op::Poll(*key), Op::Ack(*key, Vec::new())],
            _ => Vec::new(),
        }
    }
}

/// An operation with its index in the history.
pub(crate) type Indexed<'a> = (usize, &'a Operation<Stream>);

pub(crate) fn operations_on(
    history: &History<Stream>,
    key: u64,
) -> impl Iterator<Item = Indexed<'_>> {
    history.operations.iter().enumerate().filter(move |(_, it)| it.op.key() == key)
}

pub(crate) fn messages_of(operation: &Operation<Stream>) -> &[Message] {
    match &operation.outcome {
        Outcome::Ok(Answer::Messages(messages)) => messages,
        _ => &[],
    }
}

/// The keys to which a client has tried to send.
pub(crate) fn used_keys(history: &History<Stream>) -> BTreeSet<u64> {
    let sends = history.operations.iter().filter(|it| matches!(it.op, Op::Send(..)));
    sends.map(|it| it.op.key()).collect()
}

/// The state of the final drain of one stream.
///
/// The drain sends one more message, the marker, and then polls and acknowledges until the broker owes nothing. It ignores
/// the marker's first delivery. So it outlasts the broker's redelivery timeout without knowing it, and sees the
/// messages whose acknowledgements the broker has forgotten.
pub(crate) struct Drain<'a> {
    pub key: u64,
    /// The requests of the drain so far.
    pub requests: Vec<Indexed<'a>>,
    /// The offset of the marker, once a send has succeeded.
    pub marker: Option<u64>,
    /// The messages that are known to exist, and that no client can have acknowledged. Each offset has its value, and
    /// the first operation that shows it.
    pub owed: BTreeMap<u64, (u64, usize)>,
    /// More acknowledgements than the messages of this stream can explain.
    acks_max: usize,
}

impl<'a> Drain<'a> {
    /// The drain of the first stream that needs another request.
    pub(crate) fn unfinished(history: &'a History<Stream>) -> Option<Drain<'a>> {
        let mut drains = used_keys(history).into_iter().map(|key| Drain::of(history, key));
        drains.find(|drain| drain.next_request().is_some())
    }

    fn of(history: &'a History<Stream>, key: u64) -> Drain<'a> {
        let mut drain =
            Drain { key, requests: Vec::new(), marker: None, owed: BTreeMap::new(), acks_max: 100 };
        let mut acked: BTreeSet<u64> = BTreeSet::new();
        for (index, operation) in operations_on(history, key) {
            let is_marker =
                operation.is_probe() && matches!(operation.op, Op::Send(_, FIRST_MARKER..));
            if is_marker || (operation.is_probe() && !drain.requests.is_empty()) {
                drain.requests.push((index, operation));
            }
            match (&operation.op, &operation.outcome) {
                (_, Outcome::Refused) => {}
                (Op::Send(_, value), outcome) => {
                    drain.acks_max += 4;
                    if let Outcome::Ok(Answer::Offset(offset)) = outcome {
                        drain.owed.entry(*offset).or_insert((*value, index));
                        drain.marker = drain.marker.or(is_marker.then_some(*offset));
                    }
                }
                (Op::Poll(_), _) => {
                    for message in messages_of(operation) {
                        drain.owed.entry(message.offset).or_insert((message.value, index));
                    }
                }
                (Op::Ack(_, offsets), _) => acked.extend(offsets),
            }
        }
        drain.owed.retain(|offset, _| !acked.contains(offset));
        drain
    }

    /// Whether the broker seems to deliver without end.
    pub(crate) fn is_endless(&self) -> bool {
        self.requests.iter().filter(|(_, it)| matches!(it.op, Op::Ack(..))).count() >= self.acks_max
    }

    pub(crate) fn has_confirmed_ack(&self) -> bool {
        self.requests.iter().any(|(_, it)| it.outcome == Outcome::Ok(Answer::Done))
    }

    fn next_request(&self) -> Option<Op> {
        let send = Op::Send(self.key, FIRST_MARKER + self.requests.len() as u64);
        let (Some(marker), Some(((_, last), earlier))) = (self.marker, self.requests.split_last())
        else {
            return Some(send);
        };
        // An `ack` without a response may have left nothing to acknowledge, so one more message gives a second try.
        let sends = self
            .requests
            .iter()
            .filter(|(_, it)| matches!(it.outcome, Outcome::Ok(Answer::Offset(_))));
        if self.owed.is_empty() && !self.has_confirmed_ack() && sends.count() == 1 {
            return Some(send);
        }
        // One more poll after the last acknowledgement shows whether that had an effect.
        let mut since_ack =
            self.requests.iter().rev().take_while(|(_, it)| !matches!(it.op, Op::Ack(..)));
        if self.owed.is_empty()
            && self.has_confirmed_ack()
            && since_ack.any(|(_, it)| matches!(it.outcome, Outcome::Ok(Answer::Messages(_))))
        {
            return None;
        }
        let offsets: BTreeSet<u64> = messages_of(last).iter().map(|it| it.offset).collect();
        let mut delivered = earlier.iter().flat_map(|(_, it)| messages_of(it));
        if offsets.is_empty()
            || (offsets.contains(&marker) && delivered.all(|it| it.offset != marker))
        {
            return Some(Op::Poll(self.key));
        }
        Some(Op::Ack(self.key, Vec::from_iter(offsets)))
    }
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Op::Send(key, value) => write!(f, "send k{key} {value}"),
            Op::Poll(key) => write!(f, "poll k{key}"),
            Op::Ack(key, offsets) if offsets[..] == [FIRST] => write!(f, "ack k{key} first"),
            Op::Ack(key, offsets) if offsets[..] == [LAST] => write!(f, "ack k{key} last"),
            Op::Ack(key, offsets) => {
                write!(f, "ack k{key}")?;
                offsets.iter().try_for_each(|offset| write!(f, " {offset}"))
            }
        }
    }
}

impl FromStr for Op {
    type Err = String;

    fn from_str(text: &str) -> Result<Op, String> {
        let mut words = text.split_whitespace();
        let name = words.next();
        let key = words.next().and_then(|word| word.strip_prefix('k')?.parse().ok());
        let numbers: Option<Vec<u64>> = match (name, &Vec::from_iter(words)[..]) {
            (Some("ack"), ["first"]) => Some(vec![FIRST]),
            (Some("ack"), ["last"]) => Some(vec![LAST]),
            (_, words) => words.iter().map(|word| word.parse().ok()).collect(),
        };
        match (name, key, numbers.as_deref()) {
            (Some("send"), Some(key), Some([value])) => Ok(Op::Send(key, *value)),
            (Some("poll"), Some(key), Some([])) => Ok(Op::Poll(key)),
            (Some("ack"), Some(key), Some(offsets)) => Ok(Op::Ack(key, offsets.to_vec())),
            _ => Err("expected `send k1 81`, `poll k1`, or `ack k1` with any offsets".to_owned()),
        }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Answer::Offset(offset) => write!(f, "offset {offset}"),
            Answer::Messages(messages) if messages.is_empty() => f.write_str("nothing"),
            Answer::Messages(messages) => {
                let texts = messages.iter().map(|it| format!("{}:{}", it.offset, it.value));
                f.write_str(&Vec::from_iter(texts).join(" "))
            }
            Answer::Done => f.write_str("ok"),
        }
    }
}
