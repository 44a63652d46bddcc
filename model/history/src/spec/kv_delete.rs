//! A key-value store with put, get and delete. Only deletes show a system that brings old data back.

use super::access::Hints;
use super::kv::{self, Answer, PutGet, key};
use super::{RegisterAccess, Spec};
use crate::linearizability::instances::{self, Checker};
use crate::seed::Draws;
use std::fmt;
use std::str::FromStr;

/// An operation on the store: `put k1 81`, `get k1`, `delete k1`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Op {
    /// Writes a value under a key. The answer is empty.
    Put(u64, u64),
    /// Reads the value under a key.
    Get(u64),
    /// Removes the value under a key, if there is one. The answer is empty.
    Delete(u64),
}

pub use Op::{Delete, Get, Put};

/// The specification of a store with put, get and delete. Its answers are those of [`PutGet`].
#[derive(Clone, Copy, Debug)]
pub struct PutGetDelete;

impl Op {
    const fn key(self) -> u64 {
        let (Put(key, _) | Get(key) | Delete(key)) = self;
        key
    }
}

impl From<kv::Op> for Op {
    fn from(op: kv::Op) -> Op {
        match op {
            kv::Put(key, value) => Put(key, value),
            kv::Get(key) => Get(key),
        }
    }
}

impl Spec for PutGetDelete {
    type Op = Op;
    type Ret = Answer;
    type State = Option<u64>;

    const CHECKER: Checker<Self> = instances::key_value();
    const HINTS: Hints<PutGetDelete> = Hints { register_access, ..Hints::NONE };

    fn init() -> Option<u64> {
        None
    }

    fn apply(state: &mut Option<u64>, op: &Op) -> Answer {
        match *op {
            Put(_, value) => *state = Some(value),
            Delete(_) => *state = None,
            Get(_) => return Answer(*state),
        }
        Answer(None)
    }

    fn part(op: &Op) -> Option<u64> {
        Some(op.key())
    }

    fn is_read(op: &Op) -> bool {
        matches!(op, Get(_))
    }

    fn generate(draws: &mut Draws, unique: u64) -> Op {
        match PutGet::generate(draws, unique) {
            kv::Put(key, _) if draws.chance(1, 5) => Delete(key),
            op => op.into(),
        }
    }

    /// A load measures errors, and a server may refuse to delete a key that has no value.
    fn generate_background(draws: &mut Draws, unique: u64) -> Op {
        PutGet::generate(draws, unique).into()
    }

    fn probe(unique: u64) -> Op {
        PutGet::probe(unique).into()
    }

    /// This write must succeed, so it is never a delete.
    fn write_again(op: &Op, unique: u64) -> Vec<Op> {
        vec![Put(op.key(), unique)]
    }

    fn read_back(op: &Op) -> Option<Op> {
        Some(Get(op.key()))
    }

    fn delete_of(op: &Op) -> Option<Op> {
        matches!(op, Put(..)).then_some(Delete(op.key()))
    }
}

fn register_access(op: &Op, ret: Option<&Answer>) -> Option<RegisterAccess> {
    match (*op, ret) {
        (Put(_, value), None | Some(Answer(None))) => Some(RegisterAccess::Write(Some(value))),
        (Delete(_), None | Some(Answer(None))) => Some(RegisterAccess::Write(None)),
        (Get(_), Some(Answer(found))) => Some(RegisterAccess::Read(*found)),
        (Put(..) | Delete(_), Some(_)) | (Get(_), None) => None,
    }
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Put(key, value) => kv::Put(key, value).fmt(f),
            Get(key) => kv::Get(key).fmt(f),
            Delete(key) => write!(f, "delete k{key}"),
        }
    }
}

impl FromStr for Op {
    type Err = String;
    fn from_str(text: &str) -> Result<Op, String> {
        match text.split_whitespace().collect::<Vec<&str>>()[..] {
            ["delete", word] => key(word).map(Delete),
            ["put", _, _] | ["get", _] => text.parse::<kv::Op>().map(Op::from),
            _ => Err("expected `put k1 81`, `get k1` or `delete k1`".to_owned()),
        }
    }
}
