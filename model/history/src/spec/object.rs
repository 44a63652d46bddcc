//! The specification of all objects that recorded histories may be about: registers and maps of
//! them, several registers in one transaction, counters, sets, queues, stacks, priority queues,
//! logs, lists, locks, semaphores and etcd's store.
//!
//! One specification covers them all, so a history need not declare its object: the operations show
//! it. All operations of a history must be of the same [`ObjectKind`].

use super::access::{CollectionAccess, CounterAccess, Hints, RemovalOrder};
use super::{RegisterAccess, Spec};
use crate::internal::hasher::StableHasher;
#[cfg(feature = "formats")]
use crate::linearizability::instances::{self, Checker};
use crate::seed::Draws;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::hash::{Hash, Hasher};
use std::str::FromStr;
use std::sync::Arc;

mod apply;
mod change_positions;
pub mod etcd;

/// A value that is stored, written or returned.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Value {
    /// No value.
    Nil,
    /// A number.
    Number(i64),
    /// A string.
    Text(Arc<str>),
    /// Several values.
    List(Arc<[Value]>),
}

/// One operation. If the object has several parts, the first number is the key of the part.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Op {
    /// Reads a register.
    Read(u64),
    /// Writes a register.
    Write(u64, Value),
    /// Replaces the first value by the second, if the register holds the first.
    Cas(u64, Value, Value),
    /// Appends a string to the one in a register.
    Append(u64, Arc<str>),
    /// Reads and writes several registers or lists at one moment.
    Transaction(Vec<(u64, TransactionPart)>),
    /// Adds a number to a counter.
    Add(u64, i64),
    /// Reads a counter.
    Count(u64),
    /// Adds a value to a set.
    Insert(Value),
    /// Removes a value from a set.
    Remove(Value),
    /// Asks whether a set contains a value.
    Contains(Value),
    /// Returns all values of a set in ascending order.
    Members,
    /// Puts a value at the end of a queue.
    Enqueue(Value),
    /// Takes the first value of a queue; the answer is [`Value::Nil`] if it is empty.
    Dequeue,
    /// Puts a value on a stack.
    Push(Value),
    /// Takes the last value of a stack; the answer is [`Value::Nil`] if it is empty.
    Pop,
    /// Puts a value into a priority queue.
    Offer(Value),
    /// Takes the smallest value of a priority queue; the answer is [`Value::Nil`] if it is empty.
    Poll,
    /// Appends a value to a log and returns its offset, from 0.
    Publish(u64, Value),
    /// Reads a log at an offset; the answer is [`Value::Nil`] if there is no such offset yet.
    Fetch(u64, i64),
    /// Appends a value to a list.
    Extend(u64, Value),
    /// Reads a whole list.
    List(u64),
    /// The client with this number takes a lock. The second field is the fencing token from its
    /// answer, if there was one.
    Acquire(u64, Option<i64>),
    /// The client with this number releases a lock.
    Release(u64),
    /// Takes permits from a semaphore.
    Take(i64),
    /// Returns permits to a semaphore.
    Give(i64),
    /// A request to an etcd store.
    Etcd(Arc<etcd::EtcdRequest>),
}

/// One operation of a transaction on a single register or list.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum TransactionPart {
    /// Reads it.
    Read,
    /// Writes it.
    Write(Value),
    /// Appends a value to the list.
    Extend(Value),
}

/// The answer to a client.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Ret {
    /// The operation took effect.
    Done,
    /// A value: what was read or taken, an offset, or the list of what all reads of a transaction
    /// found.
    Value(Value),
    /// Whether a conditional operation succeeded, or whether a set contains a value.
    Flag(bool),
}

/// The state of the object, or of one part of it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum State {
    /// A register, a list, a counter or a semaphore.
    Single(Value),
    /// Several registers or lists, by key.
    Keyed(BTreeMap<u64, Value>),
    /// A queue, a stack or a log.
    Sequence(VecDeque<Value>),
    /// A set.
    Set(BTreeSet<Value>),
    /// A priority queue: each value with the number of times that it is in the queue.
    Heap(BTreeMap<Value, u32>),
    /// A lock: the client that holds it, and the last known fencing token.
    Lock(Option<u64>, i64),
    /// An etcd store.
    Store(etcd::Store),
}

/// The specification of all of these objects.
#[derive(Clone, Copy, Debug)]
pub struct Object;

/// The kinds of objects.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ObjectKind {
    /// One register or a map of them, with read, write, compare-and-set and append.
    Register,
    /// Registers and lists that are read and written in transactions.
    MultiRegister,
    /// Counters.
    Counter,
    /// A set.
    Set,
    /// A queue.
    Queue,
    /// A stack.
    Stack,
    /// A priority queue that returns the smallest value first.
    PriorityQueue,
    /// Logs that answer an append with its offset.
    Log,
    /// Lists that are read as a whole.
    ListAppend,
    /// A lock.
    Lock,
    /// A semaphore.
    Semaphore,
    /// An etcd store: sorted keys, transactions and revisions.
    Etcd,
}

impl Op {
    /// The kind of object that the operation belongs to.
    #[must_use]
    pub const fn kind(&self) -> ObjectKind {
        match self {
            Op::Read(_) | Op::Write(..) | Op::Cas(..) | Op::Append(..) => ObjectKind::Register,
            Op::Transaction(_) => ObjectKind::MultiRegister,
            Op::Add(..) | Op::Count(_) => ObjectKind::Counter,
            Op::Insert(_) | Op::Remove(_) | Op::Contains(_) | Op::Members => ObjectKind::Set,
            Op::Enqueue(_) | Op::Dequeue => ObjectKind::Queue,
            Op::Push(_) | Op::Pop => ObjectKind::Stack,
            Op::Offer(_) | Op::Poll => ObjectKind::PriorityQueue,
            Op::Publish(..) | Op::Fetch(..) => ObjectKind::Log,
            Op::Extend(..) | Op::List(_) => ObjectKind::ListAppend,
            Op::Acquire(..) | Op::Release(_) => ObjectKind::Lock,
            Op::Take(_) | Op::Give(_) => ObjectKind::Semaphore,
            Op::Etcd(_) => ObjectKind::Etcd,
        }
    }
}

impl Value {
    /// A number as a `u64` with the same order; `None` for other values.
    const fn to_ordered_u64(&self) -> Option<u64> {
        match self {
            Value::Number(number) => Some(number.cast_unsigned() ^ 1 << 63),
            Value::Nil | Value::Text(_) | Value::List(_) => None,
        }
    }

    /// `Some(None)` for no value, `Some(Some(n))` for a number, `None` for anything else.
    const fn to_register_value(&self) -> Option<Option<u64>> {
        match self {
            Value::Nil => Some(None),
            Value::Number(number) => Some(Some(number.cast_unsigned())),
            Value::Text(_) | Value::List(_) => None,
        }
    }
}

impl Spec for Object {
    type Op = Op;
    type Ret = Ret;
    type State = State;

    #[cfg(feature = "formats")]
    const CHECKER: Checker<Self> = instances::compiled();
    const HINTS: Hints<Object> = Hints {
        register_access,
        collection_access,
        change_positions: change_positions::change_positions,
        heap_bytes: State::heap_bytes,
        ..Hints::NONE
    };

    fn init() -> State {
        State::Single(Value::Nil)
    }

    fn apply(state: &mut State, op: &Op) -> Ret {
        state.apply(op)
    }

    fn part(op: &Op) -> Option<u64> {
        match op {
            Op::Write(key, _)
            | Op::Read(key)
            | Op::Cas(key, ..)
            | Op::Append(key, _)
            | Op::Add(key, _)
            | Op::Count(key)
            | Op::Publish(key, _)
            | Op::Fetch(key, _)
            | Op::Extend(key, _)
            | Op::List(key) => Some(*key),
            // Whether a value is in a set does not depend on the other values, unless an operation
            // reads them all. No two numbers share a part. A string may share the part of a number;
            // both are then judged together.
            Op::Insert(value) | Op::Remove(value) | Op::Contains(value) => match value {
                Value::Number(number) => Some(number.cast_unsigned()),
                value => {
                    let mut hasher = StableHasher::new(0);
                    value.hash(&mut hasher);
                    Some(hasher.finish())
                }
            },
            _ => None,
        }
    }

    fn is_read(op: &Op) -> bool {
        match op {
            Op::Read(_)
            | Op::Count(_)
            | Op::Contains(_)
            | Op::Members
            | Op::Fetch(..)
            | Op::List(_) => true,
            Op::Transaction(parts) => parts.iter().all(|(_, part)| *part == TransactionPart::Read),
            Op::Etcd(request) => request.is_read(),
            _ => false,
        }
    }

    fn counter_access(op: &Op, ret: Option<&Ret>) -> Option<CounterAccess> {
        match (op, ret) {
            (Op::Add(_, amount), None | Some(Ret::Done)) => Some(CounterAccess::Add(*amount)),
            (Op::Count(_), Some(Ret::Value(Value::Number(sum)))) => Some(CounterAccess::Read(*sum)),
            _ => None,
        }
    }

    // Nothing is generated here: these histories are recorded.
    fn generate(_draws: &mut Draws, _unique: u64) -> Op {
        Op::Read(0)
    }

    fn probe(_unique: u64) -> Op {
        Op::Write(0, Value::Nil)
    }

    fn read_back(_op: &Op) -> Option<Op> {
        None
    }
}

fn register_access(op: &Op, ret: Option<&Ret>) -> Option<RegisterAccess> {
    Some(match (op, ret) {
        (Op::Write(_, value), None | Some(Ret::Done)) => {
            RegisterAccess::Write(value.to_register_value()?)
        }
        (Op::Read(_), Some(Ret::Value(value))) => RegisterAccess::Read(value.to_register_value()?),
        (Op::Cas(_, expected, value), None | Some(Ret::Flag(true))) => {
            RegisterAccess::Swap(expected.to_register_value()?, value.to_register_value()?)
        }
        (Op::Cas(_, expected, _), Some(Ret::Flag(false))) => {
            RegisterAccess::FailedSwap(expected.to_register_value()?)
        }
        // For one number, the set is a register that holds the number or nothing.
        (Op::Insert(Value::Number(number)), None | Some(Ret::Done)) => {
            RegisterAccess::Write(Some(number.cast_unsigned()))
        }
        (Op::Remove(Value::Number(_)), None | Some(Ret::Done)) => RegisterAccess::Write(None),
        (Op::Contains(Value::Number(number)), Some(Ret::Flag(found))) => {
            RegisterAccess::Read(found.then_some(number.cast_unsigned()))
        }
        _ => return None,
    })
}

fn collection_access(op: &Op, ret: Option<&Ret>) -> Option<(RemovalOrder, CollectionAccess)> {
    let (removal_order, put) = match op {
        Op::Enqueue(value) => (RemovalOrder::Oldest, Some(value)),
        Op::Dequeue => (RemovalOrder::Oldest, None),
        Op::Push(value) => (RemovalOrder::Newest, Some(value)),
        Op::Pop => (RemovalOrder::Newest, None),
        Op::Offer(value) => (RemovalOrder::Smallest, Some(value)),
        Op::Poll => (RemovalOrder::Smallest, None),
        _ => return None,
    };
    let access = match (put, ret) {
        (Some(value), None | Some(Ret::Done)) => CollectionAccess::Put(value.to_ordered_u64()?),
        (None, None) => CollectionAccess::UnknownTake,
        (None, Some(Ret::Value(Value::Nil))) => CollectionAccess::FoundEmpty,
        (None, Some(Ret::Value(value))) => CollectionAccess::Take(value.to_ordered_u64()?),
        _ => return None,
    };
    Some((removal_order, access))
}

/// The names of the kinds, as users write them. Some kinds have several; the first one is printed.
const KINDS: [(&str, ObjectKind); 18] = [
    ("register", ObjectKind::Register),
    ("cas-register", ObjectKind::Register),
    ("map", ObjectKind::Register),
    ("kv", ObjectKind::Register),
    ("multi-register", ObjectKind::MultiRegister),
    ("txn", ObjectKind::MultiRegister),
    ("counter", ObjectKind::Counter),
    ("set", ObjectKind::Set),
    ("queue", ObjectKind::Queue),
    ("stack", ObjectKind::Stack),
    ("priority-queue", ObjectKind::PriorityQueue),
    ("log", ObjectKind::Log),
    ("topic", ObjectKind::Log),
    ("list-append", ObjectKind::ListAppend),
    ("lock", ObjectKind::Lock),
    ("mutex", ObjectKind::Lock),
    ("semaphore", ObjectKind::Semaphore),
    ("etcd", ObjectKind::Etcd),
];

impl FromStr for ObjectKind {
    type Err = String;
    fn from_str(name: &str) -> Result<ObjectKind, String> {
        let found = KINDS.iter().find(|(known, _)| *known == name);
        found.map(|(_, kind)| *kind).ok_or_else(|| {
            let names: Vec<&str> = KINDS.iter().map(|(name, _)| *name).collect();
            let name = name.escape_debug();
            format!("there is no object `{name}`: the objects are {}", names.join(", "))
        })
    }
}

impl fmt::Display for ObjectKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let found = KINDS.iter().find(|(_, kind)| kind == self);
        f.write_str(found.map_or("object", |(name, _)| name))
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Nil => f.write_str("nil"),
            Value::Number(number) => write!(f, "{number}"),
            Value::Text(text) => write!(f, "{text:?}"),
            Value::List(values) => {
                f.write_str("[")?;
                for (at, value) in values.iter().enumerate() {
                    f.write_str(if at > 0 { " " } else { "" })?;
                    value.fmt(f)?;
                }
                f.write_str("]")
            }
        }
    }
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Op::Write(key, value) => write!(f, "write k{key} {value}"),
            Op::Read(key) => write!(f, "read k{key}"),
            Op::Cas(key, expected, value) => write!(f, "cas k{key} {expected} {value}"),
            Op::Append(key, text) => write!(f, "append k{key} {text:?}"),
            Op::Transaction(parts) => {
                f.write_str("txn")?;
                parts.iter().try_for_each(|(key, part)| match part {
                    TransactionPart::Write(value) => write!(f, " write k{key} {value}"),
                    TransactionPart::Extend(value) => write!(f, " append k{key} {value}"),
                    TransactionPart::Read => write!(f, " read k{key}"),
                })
            }
            Op::Add(key, more) => write!(f, "add k{key} {more}"),
            Op::Count(key) => write!(f, "count k{key}"),
            Op::Insert(value) => write!(f, "insert {value}"),
            Op::Remove(value) => write!(f, "remove {value}"),
            Op::Contains(value) => write!(f, "contains {value}"),
            Op::Members => f.write_str("members"),
            Op::Enqueue(value) => write!(f, "enqueue {value}"),
            Op::Dequeue => f.write_str("dequeue"),
            Op::Push(value) => write!(f, "push {value}"),
            Op::Pop => f.write_str("pop"),
            Op::Offer(value) => write!(f, "offer {value}"),
            Op::Poll => f.write_str("poll"),
            Op::Publish(key, value) => write!(f, "publish k{key} {value}"),
            Op::Fetch(key, offset) => write!(f, "fetch k{key} {offset}"),
            Op::Extend(key, value) => write!(f, "extend k{key} {value}"),
            Op::List(key) => write!(f, "list k{key}"),
            Op::Acquire(_, Some(token)) => write!(f, "acquire (token {token})"),
            Op::Acquire(_, None) => f.write_str("acquire"),
            Op::Release(_) => f.write_str("release"),
            Op::Take(permits) => write!(f, "take {permits}"),
            Op::Give(permits) => write!(f, "give {permits}"),
            Op::Etcd(request) => request.fmt(f),
        }
    }
}

impl FromStr for Op {
    type Err = &'static str;
    fn from_str(_text: &str) -> Result<Op, &'static str> {
        Err("schedules cannot contain operations of recorded histories")
    }
}

impl fmt::Display for Ret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Ret::Done => f.write_str("ok"),
            Ret::Value(value) => value.fmt(f),
            Ret::Flag(true) => f.write_str("yes"),
            Ret::Flag(false) => f.write_str("no"),
        }
    }
}
