//! A store with two kinds of data: values under keys, with put, get, compare-and-set and delete,
//! and lists, with append and scan.
//!
//! Each key is an object of its own and is judged alone. A scan reads several lists at one moment,
//! so all lists together are one object.

use super::access::{Hints, ListAccess};
use super::kv::{key, number};
use super::{RegisterAccess, Spec};
#[cfg(feature = "formats")]
use crate::linearizability::instances::{self, Checker};
use crate::seed::Draws;
use std::fmt;
use std::str::FromStr;

/// An operation on the store: `put k1 81`, `get k1`, `cas k1 81 82`, `cas k1 nothing 5`, `delete
/// k1`, `append l1 81`, `scan l1 l3`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Op {
    /// Writes a value under a key.
    Put(u64, u64),
    /// Reads the value under a key.
    Get(u64),
    /// Replaces the value under a key by the last argument, if it equals the expected one (`None`:
    /// if there is no value).
    Cas(u64, Option<u64>, u64),
    /// Removes a key and its value.
    Delete(u64),
    /// Appends a value to a list.
    Append(u64, u64),
    /// Reads all lists from the first through the second, at one moment.
    Scan(u64, u64),
}

pub use Op::{Append, Cas, Delete, Get, Put, Scan};

/// The answer to a client.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Ret {
    /// A put or a delete took effect.
    Done,
    /// The value that a get found.
    Value(Option<u64>),
    /// Whether a compare-and-set replaced the value.
    Swapped(bool),
    /// Length of the list after an append.
    Length(u64),
    /// The result of a scan: pairs of a list and one of its values, sorted by list; the values of a
    /// list are in its order.
    Lists(Vec<(u64, u64)>),
}

/// The specification of the store.
#[derive(Clone, Copy, Debug)]
pub struct Map;

/// The state of one part: the value of a key, or all lists.
#[derive(Clone, PartialEq, Eq, Hash, Default, Debug)]
pub struct State {
    value: Option<u64>,
    /// In the form of [`Ret::Lists`].
    lists: Vec<(u64, u64)>,
}

/// The part that contains all lists; see [`Spec::part`].
const LISTS: u64 = u64::MAX;

impl Spec for Map {
    type Op = Op;
    type Ret = Ret;
    type State = State;

    #[cfg(feature = "formats")]
    const CHECKER: Checker<Self> = instances::compiled();
    const HINTS: Hints<Map> = Hints { register_access, list_access, ..Hints::NONE };

    fn init() -> State {
        State::default()
    }

    fn apply(state: &mut State, op: &Op) -> Ret {
        match *op {
            Put(_, value) => {
                state.value = Some(value);
                Ret::Done
            }
            Get(_) => Ret::Value(state.value),
            Cas(_, expected, value) => {
                let swap = state.value == expected;
                if swap {
                    state.value = Some(value);
                }
                Ret::Swapped(swap)
            }
            Delete(_) => {
                state.value = None;
                Ret::Done
            }
            Append(list, value) => {
                let end = state.lists.partition_point(|(of, _)| *of <= list);
                let start = state.lists.partition_point(|(of, _)| *of < list);
                state.lists.insert(end, (list, value));
                Ret::Length((end - start) as u64 + 1)
            }
            Scan(first, last) => {
                let within = |(list, _): &(u64, u64)| (first..=last).contains(list);
                Ret::Lists(state.lists.iter().copied().filter(within).collect())
            }
        }
    }

    fn part(op: &Op) -> Option<u64> {
        match *op {
            Put(key, _) | Get(key) | Cas(key, _, _) | Delete(key) => Some(key),
            Append(..) | Scan(..) => Some(LISTS),
        }
    }

    fn is_read(op: &Op) -> bool {
        matches!(op, Get(_) | Scan(..))
    }

    fn generate(draws: &mut Draws, unique: u64) -> Op {
        let key = 1 + draws.below(KEYS + 1);
        if key > KEYS {
            let list = 1 + draws.below(LAST_LIST);
            return if draws.chance(1, 2) { Append(list, unique) } else { Scan(1, list) };
        }
        // Half of the keys get only puts of unique values and gets: the fastest judges require
        // that.
        if key <= KEYS / 2 {
            return if draws.chance(1, 2) { Put(key, unique) } else { Get(key) };
        }
        match draws.weighted(&[8, 8, 3, 1]) {
            0 => Put(key, unique),
            1 => Get(key),
            2 => {
                // A recent value is likely to be still there.
                let recent = unique.saturating_sub(draws.between(1, 6));
                Cas(key, (recent > 0 && draws.chance(7, 8)).then_some(recent), unique)
            }
            _ => Delete(key),
        }
    }

    fn probe(unique: u64) -> Op {
        Put(0, unique)
    }

    fn write_again(op: &Op, unique: u64) -> Vec<Op> {
        match *op {
            Put(key, _) | Get(key) | Cas(key, _, _) | Delete(key) => vec![Put(key, unique)],
            Append(list, _) => vec![Append(list, unique)],
            Scan(..) => Vec::new(),
        }
    }

    fn read_back(op: &Op) -> Option<Op> {
        match *op {
            Put(key, _) | Get(key) | Cas(key, _, _) | Delete(key) => Some(Get(key)),
            Append(list, _) => Some(Scan(list, list)),
            Scan(first, last) => Some(Scan(first, last)),
        }
    }
}

fn register_access(op: &Op, ret: Option<&Ret>) -> Option<RegisterAccess> {
    Some(match (*op, ret) {
        (Put(_, value), None | Some(Ret::Done)) => RegisterAccess::Write(Some(value)),
        (Delete(_), None | Some(Ret::Done)) => RegisterAccess::Write(None),
        (Get(_), Some(Ret::Value(found))) => RegisterAccess::Read(*found),
        // If the answer is unknown, it swapped or did nothing; the latter is the same as never
        // taking effect.
        (Cas(_, expected, value), None | Some(Ret::Swapped(true))) => {
            RegisterAccess::Swap(expected, Some(value))
        }
        (Cas(_, expected, _), Some(Ret::Swapped(false))) => RegisterAccess::FailedSwap(expected),
        _ => return None,
    })
}

fn list_access<'r>(op: &Op, ret: Option<&'r Ret>) -> Option<ListAccess<'r>> {
    match (*op, ret) {
        (Append(list, value), None) => Some(ListAccess::Append { list, value, length: None }),
        (Append(list, value), Some(Ret::Length(length))) => {
            Some(ListAccess::Append { list, value, length: Some(*length) })
        }
        (Scan(first, last), Some(Ret::Lists(found))) => {
            Some(ListAccess::Scan { first, last, found })
        }
        _ => None,
    }
}

/// Few keys, so that operations often touch the same one. Key 0 is reserved for probes.
const KEYS: u64 = 4;

/// Few lists, for the same reason.
const LAST_LIST: u64 = 2;

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Put(key, value) => write!(f, "put k{key} {value}"),
            Get(key) => write!(f, "get k{key}"),
            Cas(key, Some(expected), value) => write!(f, "cas k{key} {expected} {value}"),
            Cas(key, None, value) => write!(f, "cas k{key} nothing {value}"),
            Delete(key) => write!(f, "delete k{key}"),
            Append(list, value) => write!(f, "append l{list} {value}"),
            Scan(first, last) => write!(f, "scan l{first} l{last}"),
        }
    }
}

const FORMS: &str = "expected `put k1 81`, `get k1`, `cas k1 81 82`, `cas k1 nothing 5`, \
                     `delete k1`, `append l1 81` or `scan l1 l3`";

impl FromStr for Op {
    type Err = String;
    fn from_str(text: &str) -> Result<Op, String> {
        let words: Vec<&str> = text.split_whitespace().collect();
        match words[..] {
            ["put", k, value] => Ok(Put(key(k)?, number(value)?)),
            ["get", k] => Ok(Get(key(k)?)),
            ["cas", k, "nothing", value] => Ok(Cas(key(k)?, None, number(value)?)),
            ["cas", k, expected, value] => {
                Ok(Cas(key(k)?, Some(number(expected)?), number(value)?))
            }
            ["delete", k] => Ok(Delete(key(k)?)),
            ["append", l, value] => Ok(Append(list(l)?, number(value)?)),
            ["scan", first, last] => Ok(Scan(list(first)?, list(last)?)),
            _ => Err(FORMS.to_owned()),
        }
    }
}

/// Parses a list as it is written in schedules: `l1`.
fn list(word: &str) -> Result<u64, String> {
    word.strip_prefix('l')
        .and_then(|digits| digits.parse().ok())
        .ok_or_else(|| format!("expected a list such as l1, found `{word}`"))
}

impl fmt::Display for Ret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Ret::Done => f.write_str("ok"),
            Ret::Value(Some(value)) => write!(f, "{value}"),
            Ret::Value(None) => f.write_str("nothing"),
            Ret::Swapped(true) => f.write_str("swapped"),
            Ret::Swapped(false) => f.write_str("not swapped"),
            Ret::Length(length) => write!(f, "length {length}"),
            Ret::Lists(rows) if rows.is_empty() => f.write_str("nothing"),
            Ret::Lists(rows) => write_lists(rows, f),
        }
    }
}

/// Writes the result of a scan, such as `l1: 81 82, l3: 9`.
fn write_lists(rows: &[(u64, u64)], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    for (place, values) in rows.chunk_by(|one, next| one.0 == next.0).enumerate() {
        let comma = if place > 0 { ", " } else { "" };
        write!(f, "{comma}l{}:", values[0].0)?;
        for (_, value) in values {
            write!(f, " {value}")?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_compare_and_set_replaces_only_what_it_expects() {
        let mut state = Map::init();
        assert_eq!(Map::apply(&mut state, &Cas(1, Some(7), 8)), Ret::Swapped(false));
        assert_eq!(Map::apply(&mut state, &Cas(1, None, 8)), Ret::Swapped(true));
        assert_eq!(Map::apply(&mut state, &Get(1)), Ret::Value(Some(8)));
    }

    #[test]
    fn a_scan_sees_each_list_within_its_bounds_in_the_order_of_appends() {
        let mut state = Map::init();
        let lengths = [(2, 7, 1), (1, 8, 1), (2, 5, 2), (3, 6, 1)];
        for (list, value, length) in lengths {
            assert_eq!(Map::apply(&mut state, &Append(list, value)), Ret::Length(length));
        }
        let mut scan = |first, last| Map::apply(&mut state, &Scan(first, last));
        assert_eq!(scan(1, 2), Ret::Lists(vec![(1, 8), (2, 7), (2, 5)]));
        assert_eq!(scan(3, 9), Ret::Lists(vec![(3, 6)]));
        assert_eq!(scan(4, 9), Ret::Lists(vec![]));
    }

    #[test]
    fn operations_read_back_as_they_are_written() {
        let keyed = [Put(1, 81), Get(2), Cas(1, Some(2), 3), Cas(1, None, 3), Delete(4)];
        for op in keyed.into_iter().chain([Append(1, 81), Scan(1, 3)]) {
            assert_eq!(op.to_string().parse(), Ok(op));
        }
        let found = "append k1 81".parse::<Op>();
        assert_eq!(found, Err("expected a list such as l1, found `k1`".to_owned()));
    }

    #[test]
    fn what_a_scan_found_is_written_list_by_list() {
        let rows = vec![(1, 81), (1, 82), (3, 9)];
        assert_eq!(Ret::Lists(rows).to_string(), "l1: 81 82, l3: 9");
        assert_eq!(Ret::Lists(vec![]).to_string(), "nothing");
    }
}
