//! A group membership service: join, leave, broadcast, members.
//!
//! Its histories are not judged for linearizability. Each member has its own view of the group, and
//! views lag behind, so clients are promised little that a single sequential object could show.
//! Properties of a group are checked with the facts that its members report, `Fact::Member`.

use super::Spec;
use crate::id::NodeId;
#[cfg(feature = "formats")]
use crate::linearizability::instances::{self, Checker};
use crate::seed::Draws;
use std::fmt;
use std::str::FromStr;

/// A request to the node that the client is connected to.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Op {
    /// Makes the node a member, if it is not one yet.
    Join,
    /// Makes the node leave the group.
    Leave,
    /// Sends this value to all members.
    Broadcast(u64),
    /// Lists the nodes that this node believes to be members, itself included.
    Members,
}

pub use Op::{Broadcast, Join, Leave, Members};

/// The answer to a client.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Ret {
    /// The request was accepted. A broadcast may still be under way.
    Done,
    /// The members, sorted by id.
    Members(Vec<NodeId>),
}

/// The specification of a group of members.
#[derive(Clone, Copy, Debug)]
pub struct Group;

impl Spec for Group {
    type Op = Op;
    type Ret = Ret;
    type State = ();

    #[cfg(feature = "formats")]
    const CHECKER: Checker<Self> = instances::compiled();

    fn init() {}

    fn apply((): &mut (), op: &Op) -> Ret {
        if *op == Members { Ret::Members(Vec::new()) } else { Ret::Done }
    }

    fn is_read(op: &Op) -> bool {
        *op == Members
    }

    fn generate(draws: &mut Draws, unique: u64) -> Op {
        match draws.weighted(&[5, 4, 1, 2]) {
            0 => Broadcast(unique),
            1 => Members,
            2 => Leave,
            _ => Join,
        }
    }

    /// Only broadcasts and queries: they leave the membership as it is.
    fn generate_background(draws: &mut Draws, unique: u64) -> Op {
        if draws.chance(1, 2) { Broadcast(unique) } else { Members }
    }

    /// A join, so that the group has at least one member, even if all others have left.
    fn probe(_unique: u64) -> Op {
        Join
    }

    /// No single member can show what the others believe.
    fn read_back(_op: &Op) -> Option<Op> {
        None
    }
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Join => f.write_str("join"),
            Leave => f.write_str("leave"),
            Broadcast(value) => write!(f, "broadcast {value}"),
            Members => f.write_str("members"),
        }
    }
}

impl FromStr for Op {
    type Err = String;

    fn from_str(text: &str) -> Result<Op, String> {
        let words: Vec<&str> = text.split_whitespace().collect();
        match words[..] {
            ["join"] => Ok(Join),
            ["leave"] => Ok(Leave),
            ["broadcast", value] => super::kv::number(value).map(Broadcast),
            ["members"] => Ok(Members),
            _ => Err("expected `join`, `leave`, `broadcast 81` or `members`".to_owned()),
        }
    }
}

impl fmt::Display for Ret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Ret::Done => f.write_str("ok"),
            Ret::Members(members) => {
                let names: Vec<String> = members.iter().map(ToString::to_string).collect();
                f.write_str(&names.join(" "))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_read_back_as_they_are_written() {
        for op in [Join, Leave, Broadcast(81), Members] {
            assert_eq!(op.to_string().parse(), Ok(op));
        }
        let found = "broadcast".parse::<Op>();
        assert_eq!(found, Err("expected `join`, `leave`, `broadcast 81` or `members`".to_owned()));
    }

    #[test]
    fn members_are_listed_by_name() {
        assert_eq!(Ret::Members(vec![NodeId(1), NodeId(3)]).to_string(), "n1 n3");
    }
}
