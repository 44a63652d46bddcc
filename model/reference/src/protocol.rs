//! The families of replication protocols, and the rules that each adds to the general ones.

use crate::clause::Clause;
use std::fmt;
use std::str::FromStr;

/// A family of replication protocols. Declaring one adds its own rules to the general ones, and says
/// which nodes form a quorum.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[non_exhaustive]
pub enum Protocol {
    /// Raft: a majority elects the node with the newest log, and a majority commits.
    Raft,
    /// Multi-Paxos and Sequence Paxos: slots are chosen in any order, by quorums of any size.
    Paxos,
    /// Viewstamped Replication: a new primary adopts the newest log of a majority.
    Viewstamped,
    /// ZooKeeper's atomic broadcast: a new leader synchronises a majority before it proposes.
    Zab,
    /// In-sync replication, as in Kafka: a controller appoints the leader, and all in-sync replicas commit.
    InSync,
    /// Chain replication: an entry is committed once it has passed through the whole chain.
    Chain,
    /// A primary or a lock with a lease, whose effects carry a fencing token.
    Lease,
}

/// The nodes that must have a value before it is chosen, unless they report the sizes of their quorums.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum CommitRule {
    Majority,
    AllVoters,
    Unknown,
}

impl Protocol {
    /// All protocols.
    pub const ALL: &[Protocol] = &[
        Protocol::Raft,
        Protocol::Paxos,
        Protocol::Viewstamped,
        Protocol::Zab,
        Protocol::InSync,
        Protocol::Chain,
        Protocol::Lease,
    ];

    /// Its name in target files and reports.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Protocol::Raft => "raft",
            Protocol::Paxos => "paxos",
            Protocol::Viewstamped => "viewstamped",
            Protocol::Zab => "zab",
            Protocol::InSync => "in-sync",
            Protocol::Chain => "chain",
            Protocol::Lease => "lease",
        }
    }

    /// Whether a clause holds for this protocol. Most hold for all.
    #[must_use]
    pub const fn has_clause(self, clause: Clause) -> bool {
        match clause {
            // Other leaders may adopt the newest log after their election.
            Clause::LeaderIsComplete | Clause::LeaderOnlyAppends => {
                matches!(self, Protocol::Raft | Protocol::InSync | Protocol::Chain)
            }
            Clause::LogsMatch | Clause::TermsNeverFall | Clause::MatchedIsStored => {
                !self.has_holes()
            }
            Clause::InSyncIsComplete => matches!(self, Protocol::InSync),
            Clause::NoOldToken => matches!(self, Protocol::Lease),
            _ => true,
        }
    }

    /// Whether it agrees on each slot separately, so that the entries of a node form no log.
    pub(crate) const fn has_holes(self) -> bool {
        matches!(self, Protocol::Paxos | Protocol::Lease)
    }

    pub(crate) const fn commit_rule(self) -> CommitRule {
        match self {
            Protocol::Raft | Protocol::Viewstamped | Protocol::Zab => CommitRule::Majority,
            Protocol::InSync | Protocol::Chain => CommitRule::AllVoters,
            Protocol::Paxos | Protocol::Lease => CommitRule::Unknown,
        }
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Protocol {
    type Err = String;

    /// The error lists all names.
    fn from_str(name: &str) -> Result<Protocol, String> {
        let all = || Protocol::ALL.iter().copied();
        all().find(|it| it.name().eq_ignore_ascii_case(name.trim())).ok_or_else(|| {
            let known = Vec::from_iter(all().map(Protocol::name)).join(", ");
            format!("unknown protocol `{}`; the protocols are {known}", name.escape_debug())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::Protocol;

    #[test]
    fn an_unknown_name_lists_the_known_ones() {
        assert_eq!(" In-Sync".parse(), Ok(Protocol::InSync));
        assert_eq!(
            "pbft".parse::<Protocol>().expect_err("it is not listed"),
            "unknown protocol `pbft`; the protocols are raft, paxos, viewstamped, zab, in-sync, chain, lease"
        );
    }
}
