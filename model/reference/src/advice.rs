//! Advice for a broken clause. Wrong facts break a clause just as a bug does, so a report names the usual mistake.

use super::Clause;
use schism_history::verdict::Failure;

/// The usual mistake in the facts for a failure of the reference model, and how to switch its clause off.
pub fn fact_advice(failure: &Failure, has_target_file: bool) -> Option<String> {
    let clause = Clause::of_failure(failure)?;
    let switch = match has_target_file {
        true => format!("skip-clauses = [\"{clause}\"]"),
        false => format!(".skip_clause(\"{clause}\")"),
    };
    Some(format!(
        "a common reporting mistake: {}. To turn the clause off: {switch}",
        usual_mistake(clause)
    ))
}

const fn usual_mistake(clause: Clause) -> &'static str {
    match clause {
        Clause::OneLeader => "`elected` comes from a follower, or lacks the group of its shard",
        Clause::TermNeverGoesBack => {
            "two threads report `term` without a lock, or a node reports it before its sync"
        }
        Clause::VoteNeverChanges => {
            "`vote` holds a pre-vote or the elected leader, or two threads report it without a lock"
        }
        Clause::LeaderOnlyAppends => "a deposed leader reports `appended` before its new `term`",
        Clause::LogsMatch => "`digest` differs between nodes, or a written entry is not reported",
        Clause::LeaderIsComplete => "`elected` precedes the node's last `appended`",
        Clause::CommitNeedsQuorum => {
            "a follower reports what it has stored after its reply, or the voters are not reported"
        }
        Clause::DurableEntriesStay => {
            "`appended` precedes its sync, or is repeated for an entry that the log already has"
        }
        Clause::CommitNeverGoesBack => "two threads report `committed` without a lock",
        Clause::OnlyCommittedIsApplied => "`committed` is reported after `applied`",
        Clause::AppliedInOrder => {
            "`booted` is missing after a snapshot was installed, or only some nodes report no-ops"
        }
        Clause::OneEntryAtAnIndex => {
            "`digest` differs between nodes or facts, or `committed` precedes a replaced entry"
        }
        Clause::ExecutedOnce => "`effective` is not false for an ignored duplicate",
        Clause::NoAcknowledgedWriteIsLost => "only some `applied` facts name their request",
        Clause::ElectionNeedsQuorum => {
            "a vote is reported after its reply, or `configured` is missing"
        }
        Clause::OneConfiguration => "`configured` has another index than its entry, or is late",
        Clause::QuorumsIntersect => "a joint configuration is left out, or lacks `outgoing`",
        Clause::TermsNeverFall => "`term` is not that of the leader which created the entry",
        Clause::MatchedIsStored => "a follower reports `appended` after its reply",
        Clause::PromiseIsKept => {
            "`accepted` follows a later `promised` of the same sync, or is reported for a learned value"
        }
        Clause::OneValueInAnEpoch => {
            "`value` differs between nodes, or two leaders share an `epoch`"
        }
        Clause::ChosenValueStays => "`value` or `digest` depends on the epoch",
        Clause::InSyncIsComplete => "`configured` lists all replicas, and not only those in sync",
        Clause::OneOwner => "`released` is missing or late, or two resources lack their names",
        Clause::NoOldToken => {
            "`accepted` is reported for a rejected write, or two resources lack their names"
        }
        Clause::SnapshotIsApplied => {
            "`digest` depends on the order of a hash map, or `snapshot` precedes its last `applied`"
        }
    }
}
