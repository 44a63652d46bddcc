//! Scripts of facts about a replicated log. The store has no such log, so its replicas only report these facts in turn.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// A fact about the log of one replica.
#[derive(Clone, Copy, Debug)]
pub enum LogFact {
    /// The replica has started with an empty log, and reports its facts exactly.
    Start,
    /// A term, and the node that gets the vote.
    Vote(u64, u32),
    /// The replica leads this term.
    Lead(u64),
    /// An index and a term.
    Append(u64, u64),
    /// A commit index.
    Commit(u64),
    /// A follower, and the index up to which the leader counts its log.
    Match(u32, u64),
    /// The index of a membership change.
    Change(u64),
    /// The name of the protocol.
    Declare(&'static str),
    /// An epoch.
    Promise(u64),
    /// A slot, an epoch and a value.
    Accept(u64, u64, u64),
    /// The numbers of replicas that elect and that commit.
    Sizes(u32, u32),
    /// The version of the in-sync set, which has the replicas from 1 to this number.
    InSync(u64, u32),
    /// A fencing token.
    Own(u64),
}

use LogFact::{
    Accept, Append, Change, Commit, Declare, InSync, Lead, Match, Own, Promise, Sizes, Start, Vote,
};

impl LogFact {
    /// The lines that a program reports.
    pub fn to_json(self) -> Vec<Value> {
        vec![match self {
            Start => {
                return vec![
                    json!({"fact": "exact"}),
                    json!({"fact": "booted", "applied": 0, "last": 0}),
                ];
            }
            Vote(term, node) => json!({"fact": "term", "term": term, "vote": node}),
            Lead(term) => json!({"fact": "elected", "term": term}),
            Append(index, term) => json!({"fact": "appended", "index": index, "term": term}),
            Commit(index) => json!({"fact": "committed", "index": index}),
            Match(node, index) => {
                json!({"fact": "follower-matched", "follower": node, "index": index})
            }
            Change(index) => json!({"fact": "change-proposed", "index": index}),
            Declare(name) => json!({"fact": "protocol", "name": name}),
            Promise(epoch) => json!({"fact": "promised", "epoch": epoch}),
            Accept(slot, epoch, value) => {
                json!({"fact": "accepted", "slot": slot, "epoch": epoch, "value": value})
            }
            Sizes(elect, commit) => {
                json!({"fact": "quorums", "voters": [1, 2, 3], "elect": elect, "commit": commit})
            }
            InSync(index, last) => {
                json!({"fact": "configured", "index": index, "voters": Vec::from_iter(1..=last)})
            }
            Own(token) => json!({"fact": "owns", "token": token}),
        }]
    }
}

/// A script. Each but the first two breaks one rule, and no other.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Story {
    /// All replicas commit one entry.
    Sound,
    /// Two slots are chosen in reverse order.
    SoundSlots,
    /// An entry has a lower term than the one before it.
    FallingTerms,
    /// The leader counts an entry for a follower that lacks it.
    UnstoredMatch,
    /// A replica votes for one with a shorter log.
    StaleVote,
    /// A leader commits an entry of its previous term.
    OldTermCommit,
    /// A leader proposes two membership changes in a row.
    OverlappingChanges,
    /// Node 3 never learns of a commit.
    StuckFollower,
    /// Node 1 is elected eight more times.
    RepeatedElections,
    /// [`Story::OldTermCommit`] in a declared Raft.
    OldTermCommitInRaft,
    /// An acceptor votes in an epoch below its promise.
    BrokenPromise,
    /// Two acceptors get different values from one leader.
    TwoValues,
    /// A later epoch proposes another value than a quorum has accepted.
    ReplacedValue,
    /// Two replicas elect, and one commits.
    DisjointQuorums,
    /// Node 3 joins the in-sync set without a committed entry.
    EarlyJoin,
    /// Two replicas get one fencing token.
    SharedToken,
    /// A store takes a write with an old token.
    OldToken,
}

impl Story {
    /// The facts after [`LogFact::Start`], each with its node. Node 1 leads term 1 from its start.
    pub fn facts(self) -> Vec<(u32, LogFact)> {
        let stored = [
            (1, Vote(1, 1)),
            (2, Vote(1, 1)),
            (3, Vote(1, 1)),
            (1, Append(1, 1)),
            (2, Append(1, 1)),
        ];
        let election = |term| [(1, Vote(term, 1)), (2, Vote(term, 1)), (1, Lead(term))];
        let committed = [(3, Append(1, 1)), (1, Commit(1)), (2, Commit(1)), (3, Commit(1))];
        let rest = match self {
            Story::Sound => [&[(1, Match(2, 1))][..], &committed].concat(),
            Story::FallingTerms => vec![(3, Vote(3, 3)), (3, Append(1, 3)), (3, Append(2, 2))],
            Story::UnstoredMatch => vec![(1, Match(3, 1))],
            Story::StaleVote => vec![(3, Vote(2, 3)), (2, Vote(2, 3))],
            Story::OldTermCommit => [&election(2)[..], &[(3, Vote(2, 1)), (1, Commit(1))]].concat(),
            Story::OverlappingChanges => {
                let changes =
                    [(1, Append(2, 1)), (1, Change(2)), (1, Append(3, 1)), (1, Change(3))];
                [committed, changes].concat()
            }
            Story::StuckFollower => vec![(1, Commit(1)), (2, Commit(1))],
            Story::RepeatedElections => (2..=9).flat_map(election).collect(),
            Story::OldTermCommitInRaft => {
                return [vec![(1, Declare("raft"))], Story::OldTermCommit.facts()].concat();
            }
            Story::EarlyJoin => {
                vec![(1, Declare("in-sync")), (1, InSync(1, 2)), (1, Commit(1)), (1, InSync(2, 3))]
            }
            _ => return self.facts_without_log(),
        };
        [&stored[..], &rest].concat()
    }

    fn facts_without_log(self) -> Vec<(u32, LogFact)> {
        let chosen = [(1, Sizes(2, 2)), (1, Accept(2, 1, 7)), (2, Accept(2, 1, 7))];
        let (protocol, facts) = match self {
            Story::BrokenPromise => ("paxos", vec![(2, Promise(3)), (2, Accept(1, 1, 7))]),
            Story::TwoValues => ("paxos", vec![(2, Accept(1, 1, 7)), (3, Accept(1, 1, 8))]),
            Story::ReplacedValue => ("paxos", [&chosen[..], &[(3, Accept(2, 2, 8))]].concat()),
            Story::DisjointQuorums => ("paxos", vec![(1, Sizes(2, 1))]),
            Story::SharedToken => ("lease", vec![(2, Own(5)), (3, Own(5))]),
            Story::OldToken => ("lease", vec![(2, Accept(1, 5, 7)), (2, Accept(2, 4, 8))]),
            _ => ("paxos", [&chosen[..], &[(2, Accept(1, 1, 6)), (3, Accept(1, 1, 6))]].concat()),
        };
        [vec![(1, Declare(protocol))], facts].concat()
    }
}
