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
}

use LogFact::{Append, Change, Commit, Lead, Match, Start, Vote};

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
        }]
    }
}

/// A script. Each but the first breaks one rule, and no other.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Story {
    /// All replicas commit one entry.
    Sound,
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
        };
        [&stored[..], &rest].concat()
    }
}
