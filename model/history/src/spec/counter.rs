//! A counter for each key. Unlike a register, it shows whether an operation took effect twice.

use super::Spec;
use super::kv::{key, number};
use crate::seed::Draws;
use std::fmt;
use std::str::FromStr;

/// An operation on a counter: `add k1 5`, `total k1`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Op {
    /// Adds a number to the counter of a key.
    Add(u64, u64),
    /// Reads the counter of a key.
    Total(u64),
}

pub use Op::{Add, Total};

/// The specification of the counters. Every operation returns the new total.
#[derive(Clone, Copy, Debug)]
pub struct Counter;

impl Spec for Counter {
    type Op = Op;
    type Ret = u64;
    type State = u64;

    fn init() -> u64 {
        0
    }

    fn apply(total: &mut u64, op: &Op) -> u64 {
        if let Add(_, number) = op {
            *total = total.wrapping_add(*number);
        }
        *total
    }

    fn part(op: &Op) -> Option<u64> {
        let (Add(key, _) | Total(key)) = *op;
        Some(key)
    }

    fn is_read(op: &Op) -> bool {
        matches!(op, Total(_))
    }

    fn generate(draws: &mut Draws, unique: u64) -> Op {
        let key = 1 + draws.below(KEYS);
        if draws.chance(2, 3) { Add(key, unique) } else { Total(key) }
    }

    fn probe(unique: u64) -> Op {
        Add(0, unique)
    }

    fn write_again(op: &Op, unique: u64) -> Vec<Op> {
        let (Add(key, _) | Total(key)) = *op;
        vec![Add(key, unique)]
    }

    fn read_back(op: &Op) -> Option<Op> {
        let (Add(key, _) | Total(key)) = *op;
        Some(Total(key))
    }
}

/// Few keys, so that operations often touch the same one. Key 0 is reserved for probes.
const KEYS: u64 = 4;

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Add(key, number) => write!(f, "add k{key} {number}"),
            Total(key) => write!(f, "total k{key}"),
        }
    }
}

impl FromStr for Op {
    type Err = String;

    fn from_str(text: &str) -> Result<Op, String> {
        match text.split_whitespace().collect::<Vec<&str>>()[..] {
            ["add", key, number] => Ok(Add(self::key(key)?, self::number(number)?)),
            ["total", key] => Ok(Total(self::key(key)?)),
            _ => Err("expected `add k1 5` or `total k1`".to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_read_back_as_they_are_written() {
        for op in [Add(1, 81), Total(2)] {
            assert_eq!(op.to_string().parse(), Ok(op));
        }
        assert_eq!("add 1 5".parse::<Op>(), Err("expected a key such as k1, found `1`".to_owned()));
        assert_eq!("get k1".parse::<Op>(), Err("expected `add k1 5` or `total k1`".to_owned()));
    }

    #[test]
    fn an_operation_returns_the_new_total() {
        let mut total = Counter::init();
        assert_eq!(
            [Add(1, 5), Add(1, 2), Total(1)].map(|op| Counter::apply(&mut total, &op)),
            [5, 7, 7]
        );
    }
}
