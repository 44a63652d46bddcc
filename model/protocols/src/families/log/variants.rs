//! The bounds and the planted bugs of the protocols that replicate a log.

use super::{CHANGES_MAX, REQUESTS_MAX, Replicas};
use crate::families::{Bug, Cluster, EPOCHS, Family, LATE, NODES, PROGRAMS, QUORUM, RESTARTS};
use crate::protocol_model::{Bound, bound};
use schism_reference::Protocol;

const REQUESTS: Bound = bound("requests", "number of requests and retries", 1, 0, REQUESTS_MAX);
const SNAPSHOTS: Bound = bound("snapshots", "number of snapshots", 0, 0, 3);
const CHANGES: Bound = bound("changes", "number of membership changes", 0, 0, CHANGES_MAX);
const DECISIONS: Bound =
    bound("changes", "number of decisions of the controller", 2, 0, CHANGES_MAX);

pub(super) const VOTE_FORGOTTEN: Bug = ("vote-forgotten", "a vote is not synced");
pub(super) const LOG_NOT_COMPARED: Bug = ("log-not-compared", "a node votes for an outdated log");
pub(super) const OLD_TERM_COMMITTED: Bug =
    ("old-term-committed", "a leader counts replicas of old entries");
pub(super) const NO_STEP_DOWN: Bug = ("no-step-down", "a deposed leader goes on appending");
pub(super) const SENT_IS_MATCHED: Bug =
    ("sent-is-matched", "a leader counts entries that it has only sent");
pub(super) const CHANGES_OVERLAP: Bug =
    ("changes-overlap", "a change does not wait for the last one");
pub(super) const TWO_AT_ONCE: Bug = ("two-at-once", "one change removes two voters");
/// The bugs that need more membership changes than the default.
pub(in crate::families) const BUGS_OF_CHANGES: [Bug; 2] = [CHANGES_OVERLAP, TWO_AT_ONCE];

pub(in crate::families) const RAFT: Family = Family {
    name: "abstract-raft",
    summary: "Raft without its messages, held to all of its rules",
    bounds: &[NODES, EPOCHS, REQUESTS, RESTARTS, SNAPSHOTS, CHANGES, PROGRAMS, LATE],
    bugs: &[
        VOTE_FORGOTTEN,
        LOG_NOT_COMPARED,
        OLD_TERM_COMMITTED,
        NO_STEP_DOWN,
        SENT_IS_MATCHED,
        CHANGES_OVERLAP,
        TWO_AT_ONCE,
    ],
    protocol: Protocol::Raft,
    start: |settings| Cluster::Log(Replicas::new(settings)),
};

pub(super) const OWN_LOG_KEPT: Bug = ("own-log-kept", "a new leader does not adopt the newest log");

pub(in crate::families) const SEQUENCE_PAXOS: Family = Family {
    name: "sequence-paxos",
    summary: "Sequence Paxos, whose leaders replace whole logs",
    bounds: &[NODES, EPOCHS, REQUESTS, RESTARTS, SNAPSHOTS, QUORUM, PROGRAMS, LATE],
    bugs: &[OWN_LOG_KEPT],
    protocol: Protocol::Paxos,
    ..RAFT
};

pub(super) const ELECTED_ALONE: Bug = ("elected-alone", "a primary does not wait for a majority");
pub(super) const TRUNCATED_EARLY: Bug =
    ("truncated-early", "a view change drops uncommitted entries");
pub(super) const COMMIT_COPIED: Bug =
    ("commit-copied", "a backup takes over a lower commit number");
pub(super) const NO_CLIENT_TABLE: Bug = ("no-client-table", "a retry is executed again");
pub(super) const ACKED_EARLY: Bug = ("acked-early", "a primary replies before the commit");

pub(in crate::families) const VIEWSTAMPED: Family = Family {
    name: "viewstamped",
    summary: "Viewstamped Replication with durable logs",
    bounds: &[NODES, EPOCHS, REQUESTS, RESTARTS, SNAPSHOTS, PROGRAMS, LATE],
    bugs: &[
        OWN_LOG_KEPT,
        ELECTED_ALONE,
        TRUNCATED_EARLY,
        COMMIT_COPIED,
        NO_CLIENT_TABLE,
        ACKED_EARLY,
    ],
    protocol: Protocol::Viewstamped,
    ..RAFT
};

pub(super) const APPLIED_EARLY: Bug = ("applied-early", "a follower applies what it receives");
pub(super) const LOG_REPLAYED: Bug =
    ("log-replayed", "a restart applies a snapshot's entries again");
pub(super) const SNAPSHOT_MISLABELLED: Bug =
    ("snapshot-mislabelled", "a snapshot has the node's epoch");

pub(in crate::families) const ZAB: Family = Family {
    name: "zab",
    summary: "ZooKeeper's atomic broadcast",
    bounds: &[
        NODES,
        EPOCHS,
        REQUESTS,
        RESTARTS,
        Bound { default_value: 1, ..SNAPSHOTS },
        PROGRAMS,
        LATE,
    ],
    bugs: &[APPLIED_EARLY, LOG_REPLAYED, SNAPSHOT_MISLABELLED],
    protocol: Protocol::Zab,
    ..RAFT
};

pub(super) const EPOCH_REUSED: Bug =
    ("epoch-reused", "a new leader gets the epoch of the last one");
pub(super) const LEADER_TRUNCATES: Bug =
    ("leader-truncates", "a new leader cuts its log to its watermark");
pub(super) const JOINS_EARLY: Bug = ("joins-early", "a replica joins before it has caught up");
pub(super) const COMMIT_UNCHECKED: Bug =
    ("commit-unchecked", "a follower commits before it has truncated");
pub(super) const SHRINKS_ALONE: Bug =
    ("shrinks-alone", "a leader shrinks the set without the controller");

pub(in crate::families) const IN_SYNC: Family = Family {
    name: "in-sync",
    summary: "in-sync replication, whose nodes learn decisions late",
    bounds: &[
        NODES,
        EPOCHS,
        REQUESTS,
        Bound { default_value: 0, ..RESTARTS },
        SNAPSHOTS,
        DECISIONS,
        PROGRAMS,
        LATE,
    ],
    bugs: &[EPOCH_REUSED, LEADER_TRUNCATES, JOINS_EARLY, SHRINKS_ALONE, COMMIT_UNCHECKED],
    protocol: Protocol::InSync,
    ..RAFT
};

pub(super) const HEAD_COMMITS: Bug = ("head-commits", "the head does not wait for the tail");
pub(super) const STALE_HEAD: Bug = ("stale-head", "a node that was removed returns as the head");
pub(super) const HEAD_RESUMES: Bug =
    ("head-resumes", "a head loses an entry in a crash and goes on");

pub(in crate::families) const CHAIN: Family = Family {
    name: "chain",
    summary: "chain replication, with a master that removes nodes",
    bounds: &[NODES, REQUESTS, RESTARTS, SNAPSHOTS, DECISIONS, PROGRAMS, LATE],
    bugs: &[HEAD_COMMITS, STALE_HEAD, HEAD_RESUMES],
    protocol: Protocol::Chain,
    ..RAFT
};
