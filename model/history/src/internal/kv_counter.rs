//! A key-value store that also has counters. A put that is applied twice in a row leaves the same value, but an
//! increment does not.

use crate::linearizability::instances::{self, Checker};
use crate::seed::Draws;
use crate::spec::access::{CounterAccess, Hinted, Hints};
use crate::spec::kv::{Answer, PutGet, key};
use crate::spec::kv_delete::{self, PutGetDelete};
use crate::spec::{RegisterAccess, Spec};
use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::Range;
use std::str::FromStr;

/// Counters have their own keys, because some clients store them differently from values.
const COUNTER_KEYS: Range<u64> = 5_000..6_000;
/// Number of counters in generated cases. An increment without an answer can hide a duplicate of another one, so each
/// counter gets only a few.
const COUNTERS: u64 = 16;

/// An operation on the store. `DELETES` says whether it can be a delete.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Op<const DELETES: bool> {
    /// A put, a get or a delete.
    Plain(kv_delete::Op),
    /// Adds 1 to a counter: `incr k5000`. The answer is empty.
    Increment(u64),
    /// Reads a counter, which begins at 0: `count k5000`. An empty answer counts as 0.
    Count(u64),
}

/// [`PutGet`] with counters, or [`PutGetDelete`] with counters if `DELETES` is true.
#[derive(Clone, Copy, Debug)]
pub struct WithCounters<const DELETES: bool>;

impl<const DELETES: bool> Op<DELETES> {
    /// `None` for an operation on a counter.
    #[must_use]
    pub const fn plain(self) -> Option<kv_delete::Op> {
        if let Op::Plain(op) = self { Some(op) } else { None }
    }
}

impl<const DELETES: bool> Spec for WithCounters<DELETES> {
    type Op = Op<DELETES>;
    type Ret = Answer;
    type State = Option<u64>;

    const CHECKER: Checker<Self> = instances::key_value();
    const HINTS: Hints<Self> = Hints { register_access, ..Hints::NONE };

    fn init() -> Option<u64> {
        None
    }

    fn apply(state: &mut Option<u64>, op: &Self::Op) -> Answer {
        match op {
            Op::Plain(op) => PutGetDelete::apply(state, op),
            Op::Increment(_) => {
                *state = Some(state.unwrap_or(0).wrapping_add(1));
                Answer(None)
            }
            Op::Count(_) => Answer(state.or(Some(0))),
        }
    }

    fn is_same_answer(op: &Self::Op, one: &Answer, other: &Answer) -> bool {
        match op {
            Op::Count(_) => one.0.unwrap_or(0) == other.0.unwrap_or(0),
            Op::Plain(_) | Op::Increment(_) => one == other,
        }
    }

    fn part(op: &Self::Op) -> Option<u64> {
        match op {
            Op::Plain(op) => PutGetDelete::part(op),
            Op::Increment(key) | Op::Count(key) => Some(*key),
        }
    }

    fn is_read(op: &Self::Op) -> bool {
        matches!(op, Op::Plain(kv_delete::Get(_)) | Op::Count(_))
    }

    fn counter_access(op: &Self::Op, ret: Option<&Answer>) -> Option<CounterAccess> {
        match op {
            Op::Plain(_) => None,
            Op::Increment(_) => Some(CounterAccess::Add(1)),
            Op::Count(_) => Some(CounterAccess::Read(ret?.0.unwrap_or(0).cast_signed())),
        }
    }

    fn generate(draws: &mut Draws, unique: u64) -> Self::Op {
        let key = COUNTER_KEYS.start + draws.below(COUNTERS);
        match draws.below(12) {
            0 | 1 => Op::Increment(key),
            2 => Op::Count(key),
            _ if DELETES => Op::Plain(PutGetDelete::generate(draws, unique)),
            _ => Op::Plain(PutGet::generate(draws, unique).into()),
        }
    }

    /// A stored schedule with a load sends the same operations with and without counters.
    fn generate_background(draws: &mut Draws, unique: u64) -> Self::Op {
        Op::Plain(PutGetDelete::generate_background(draws, unique))
    }

    fn probe(unique: u64) -> Self::Op {
        Op::Plain(PutGetDelete::probe(unique))
    }

    fn read_back(op: &Self::Op) -> Option<Self::Op> {
        match op {
            Op::Plain(op) => PutGetDelete::read_back(op).map(Op::Plain),
            Op::Increment(key) | Op::Count(key) => Some(Op::Count(*key)),
        }
    }

    fn write_again(op: &Self::Op, unique: u64) -> Vec<Self::Op> {
        match op {
            Op::Plain(op) => {
                PutGetDelete::write_again(op, unique).into_iter().map(Op::Plain).collect()
            }
            Op::Increment(key) | Op::Count(key) => vec![Op::Increment(*key)],
        }
    }

    fn delete_of(op: &Self::Op) -> Option<Self::Op> {
        PutGetDelete::delete_of(&op.plain().filter(|_| DELETES)?).map(Op::Plain)
    }

    /// A failure keeps an increment only if a put cannot show it.
    fn simplify(op: &Self::Op) -> Vec<Self::Op> {
        match *op {
            Op::Increment(key) => vec![Op::Plain(kv_delete::Put(1 + key % COUNTERS, key))],
            Op::Plain(_) | Op::Count(_) => Vec::new(),
        }
    }
}

fn register_access<const DELETES: bool>(
    op: &Op<DELETES>,
    ret: Option<&Answer>,
) -> Option<RegisterAccess> {
    PutGetDelete::register_access(&op.plain()?, ret)
}

/// A run without counters has the same digest as in the workload without them.
impl<const DELETES: bool> Hash for Op<DELETES> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        match self {
            Op::Plain(op) => op.hash(hasher),
            Op::Increment(key) => ("incr", key).hash(hasher),
            Op::Count(key) => ("count", key).hash(hasher),
        }
    }
}

impl<const DELETES: bool> fmt::Display for Op<DELETES> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Op::Plain(op) => op.fmt(f),
            Op::Increment(key) => write!(f, "incr k{key}"),
            Op::Count(key) => write!(f, "count k{key}"),
        }
    }
}

fn counter_key(word: &str) -> Result<u64, String> {
    let (first, last) = (COUNTER_KEYS.start, COUNTER_KEYS.end - 1);
    Some(key(word)?)
        .filter(|key| COUNTER_KEYS.contains(key))
        .ok_or_else(|| format!("expected a counter from k{first} to k{last}, found `{word}`"))
}

impl<const DELETES: bool> FromStr for Op<DELETES> {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_whitespace().collect::<Vec<&str>>()[..] {
            ["incr", word] => counter_key(word).map(Op::Increment),
            ["count", word] => counter_key(word).map(Op::Count),
            ["put", _, _] | ["get", _] => text.parse().map(Op::Plain),
            ["delete", _] if DELETES => text.parse().map(Op::Plain),
            _ => {
                let delete = if DELETES { " `delete k1`," } else { "" };
                Err(format!(
                    "expected `put k1 81`, `get k1`,{delete} `incr k5000` or `count k5000`"
                ))
            }
        }
    }
}
