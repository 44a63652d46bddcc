//! The mutants of the Raft server: variants with one known bug each. The table lists them with the
//! properties that find them; `planted_bugs` implements the bugs.

use crate::Config;
use crate::hooks::Hooks;
use crate::raft_rs::{Server, membership};
use crate::targets::with_apply_stalls;
use crate::tracing_logger::logger;
use planted_bugs::*;
use schism::{Io, Nemesis};
use schism_core::built_in::MutantInfo;

mod planted_bugs;
#[cfg(test)]
mod tests;

/// A mutant of the Raft server.
#[derive(Clone, Copy)]
pub struct Mutant {
    /// Its description.
    pub info: MutantInfo,
    hooks: fn() -> Box<dyn Hooks>,
}

impl Mutant {
    /// Returns a function that starts servers with this bug.
    pub fn boot(&self, config: Config) -> impl Fn(&mut Io<Server>) -> Server + Send + Sync + Clone {
        let (hooks, logger) = (self.hooks, logger());
        move |io| Server::open(config, Some(hooks()), &logger, io)
    }

    /// The configuration of a correct server to compare the mutant with.
    #[must_use]
    pub fn correct_config(&self) -> Config {
        let mut config = Config::default();
        (self.hooks)().configure(&mut config);
        let Config { initial_voters, snapshot_every, max_sync_delay, low_limits, .. } = config;
        Config { initial_voters, snapshot_every, max_sync_delay, low_limits, ..Config::default() }
    }

    /// The claim of the correct configuration, which the mutant must fail.
    #[must_use]
    pub fn claim(&self) -> Nemesis {
        let config = self.correct_config();
        let claim = Nemesis::everything();
        let claim = if config.low_limits { with_apply_stalls(claim) } else { claim };
        match config.initial_voters {
            Some(_) => membership::with_admin_requests(claim, self.info.nodes.into()),
            // Snapshots include the sessions of clients, which are only needed if requests are
            // retried.
            None if config.snapshot_every.is_some() => claim.retries(),
            None => claim,
        }
    }

    /// Whether only a comparison with the Raft model reveals it.
    #[must_use]
    pub fn needs_raft_model(&self) -> bool {
        self.info.caught_by.iter().any(|name| name.starts_with("refines(raft)"))
    }
}

/// All mutants of Raft, sorted by id.
#[must_use]
pub fn all() -> &'static [Mutant] {
    MUTANTS
}

/// The mutant of Raft with this name or id.
#[must_use]
pub fn find(name: &str) -> Option<&'static Mutant> {
    all().iter().find(|mutant| mutant.info.is_called(name))
}

const MUTANTS: &[Mutant] = schism_core::mutants! {
    // `PM..`: bugs from a public list of mutants for Raft and similar protocols.
    "PM01" "vote-forgotten": "a restart forgets the vote",
        bug: VoteNotSaved, nodes: 3, known_steps: 1,
        caught_by: ["reference: a vote never changes", "reference: one leader in a term",
            "no panic", "linearizable", "available", "converges"];
    "PM02" "term-forgotten": "a restart forgets the term and the vote",
        bug: TermNotSaved, nodes: 3, known_steps: 1,
        caught_by: ["reference: a term never goes back", "reference: a vote never changes",
            "reference: one leader in a term", "no panic", "linearizable", "available",
            "converges"];
    "PM03" "entries-not-synced": "log entries are written but not synced",
        bug: EntriesNotSynced, nodes: 3, known_steps: 1,
        caught_by: ["reference: durable entries stay", "no panic", "linearizable", "available",
            "converges"];
    "PM04" "overwrite-not-saved": "overwritten log entries are replaced only in memory",
        bug: OverwrittenInMemory, nodes: 3, known_steps: 2,
        caught_by: ["reference", "no panic", "linearizable", "available", "converges"];
    "PM05" "last-entry-lost": "a restart drops the last durable log entry",
        bug: LastEntryTorn, nodes: 3, known_steps: 1,
        caught_by: ["reference: durable entries stay", "reference", "no panic", "linearizable",
            "available", "converges"];
    "PM06" "disk-wiped": "a restart finds an empty disk",
        bug: EmptyDisk, nodes: 3, known_steps: 1,
        caught_by: ["reference", "no panic", "linearizable", "available", "converges"];
    "PM07" "ack-on-propose": "a write is acknowledged as soon as it is proposed",
        bug: AckedWhenProposed, nodes: 3, known_steps: 1,
        caught_by: ["reference: no acknowledged write is lost", "linearizable", "available",
            "converges"];
    "PM08" "ack-without-quorum": "a write is acknowledged after one follower's answer",
        bug: AckedByOneFollower, nodes: 5, known_steps: 2,
        caught_by: ["reference: no acknowledged write is lost", "linearizable"];
    "PM09" "leader-local-read": "a leader answers reads without asking a quorum",
        bug: LeaderReadsLocally, nodes: 3, known_steps: 3,
        caught_by: ["linearizable"];
    "PM10" "follower-local-read": "every node answers reads from memory",
        bug: AllReadLocally, nodes: 3, known_steps: 2,
        caught_by: ["linearizable"];
    "PM11" "read-index-ignored": "a read does not wait until its index is applied",
        bug: ReadsBeforeIndex, nodes: 3, known_steps: 3,
        caught_by: ["linearizable"];
    "PM12" "log-overstated": "a candidate claims a longer log than it has",
        bug: LogOverstated, nodes: 3, known_steps: 1,
        caught_by: ["reference: a leader holds what is committed", "reference", "no panic",
            "linearizable", "available", "converges"];
    "PM13" "ack-off-by-one": "a follower acknowledges one entry more than it has",
        bug: AcksOneTooMany, nodes: 3, known_steps: 0,
        caught_by: ["no panic", "reference", "linearizable", "available", "converges"];
    "PM14" "heartbeat-overcommits": "heartbeats commit entries that a follower may lack",
        bug: HeartbeatCommits, nodes: 3, known_steps: 1,
        caught_by: ["no panic", "reference", "linearizable", "available", "converges"];
    "PM15" "rejection-as-success": "a follower's rejection is sent as an acceptance",
        bug: RejectionAccepts, nodes: 3, known_steps: 1,
        caught_by: ["no panic", "reference", "linearizable", "available", "converges"];
    "PM16" "entries-skipped": "followers do not apply every third entry",
        bug: FollowersSkip, nodes: 3, known_steps: 1,
        caught_by: ["reference: applied in order", "available", "converges", "linearizable"];
    "PM17" "entries-applied-twice": "a restart applies entries a second time",
        bug: AppliedTwice, nodes: 3, known_steps: 1,
        caught_by: ["reference: applied in order", "linearizable", "available", "converges"];
    "PM18" "batch-reversed": "a batch of entries is applied in reverse order",
        bug: BatchBackwards, nodes: 3, known_steps: 1,
        caught_by: ["reference: applied in order", "linearizable", "available", "converges"];
    "PM19" "rejection-dropped": "a follower never sends its rejections",
        bug: RejectionSwallowed, nodes: 3, known_steps: 1,
        caught_by: ["available", "converges"];
    "PM20" "votes-for-everyone": "a node grants every vote that it is asked for",
        bug: VotesForAll, nodes: 3, known_steps: 0,
        caught_by: ["reference: one leader in a term",
            "reference: a leader holds what is committed", "reference: one entry at one index",
            "reference", "no panic", "linearizable", "available", "converges"];
    "PM21" "restart-commits-all": "after a restart the whole log counts as committed",
        bug: WholeLogCommitted, nodes: 3, known_steps: 1,
        caught_by: ["reference", "no panic", "linearizable", "available", "converges"];
    "PM22" "lease-read": "a leader answers reads on a lease that lasts too long",
        bug: LeaseTrusted, nodes: 3, known_steps: 3,
        caught_by: ["linearizable"];
    // `SM..`: mistakes that are easy to make in an adapter like this one, and bugs of the library
    // itself for which the adapter has workarounds.
    "SM01" "recovery-not-synced": "a restart relies on data that it never synced",
        bug: ReadBackNotSynced, nodes: 3, known_steps: 3,
        caught_by: ["reference: a vote never changes", "reference: a term never goes back",
            "reference: durable entries stay", "no panic", "linearizable", "available",
            "converges"];
    "SM02" "write-needs-all-voters": "a leader refuses writes while a voter is unreachable",
        bug: WaitsForAll, nodes: 3, known_steps: 2,
        caught_by: ["available"];
    "SM03" "snapshot-off-by-one": "a snapshot claims one entry more than it holds",
        bug: SnapshotIndexTooHigh, nodes: 3, known_steps: 0,
        caught_by: ["reference", "no panic", "linearizable", "available", "converges"];
    "SM04" "snapshot-lacks-sessions": "a snapshot leaves out the clients' sessions",
        bug: SnapshotWithoutSessions, nodes: 3, known_steps: 3,
        caught_by: ["reference", "linearizable", "available", "converges"];
    "SM05" "read-off-by-one": "a read waits for one entry more than it must",
        bug: ReadsAwaitOneMore, nodes: 3, known_steps: 1,
        caught_by: ["converges: no read succeeded after the faults ended"];
    "SM06" "members-forgotten": "a restart forgets changes of the voters",
        bug: ChangesForgotten, nodes: 5, known_steps: 2,
        caught_by: ["reference: one configuration at an index", "reference", "no panic",
            "linearizable", "available", "converges"];
    "SM07" "joint-one-majority": "a joint change of voters needs only the new majority",
        bug: JointSkipped, nodes: 5, known_steps: 1,
        caught_by: ["reference: quorums intersect", "reference", "no panic", "linearizable",
            "available", "converges"];
    "SM08" "overlapping-changes": "changes of voters do not wait for each other",
        bug: ConcurrentChanges, nodes: 5, known_steps: 4,
        caught_by: ["reference", "no panic", "linearizable", "available", "converges"];
    "SM09" "change-commit-lost": "a restart forgets that a change was committed",
        bug: CommitNotKept, nodes: 3, known_steps: 2,
        caught_by: ["reference", "no panic", "linearizable", "available", "converges"];
    "SM10" "send-before-sync": "messages leave before their data is synced",
        bug: AnswersBeforeSync, nodes: 3, known_steps: 0,
        caught_by: ["reference", "no panic", "linearizable", "available", "converges"];
    "SM11" "durable-too-early": "a write counts as durable before its sync has ended",
        bug: DurableWhenWritten, nodes: 3, known_steps: 0,
        caught_by: ["reference", "no panic", "linearizable", "available", "converges"];
    "SM12" "joint-never-left": "a sole voter stays in a joint configuration",
        bug: StaysInJoint, nodes: 2, known_steps: 3,
        caught_by: ["converges: no read succeeded after the faults ended"];
    "SM13" "full-queue-drops-write": "a write that finds a full queue is dropped silently",
        bug: DroppedWriteIgnored, nodes: 3, known_steps: 3,
        caught_by: ["available"];
    "SM14" "read-before-apply": "a read does not wait until its entries are applied",
        bug: ReadsBeforeApplied, nodes: 3, known_steps: 3,
        caught_by: ["linearizable"];
    "SM15" "sync-covers-too-much": "a sync counts for writes that came after it",
        bug: SyncCoversLaterWrites, nodes: 3, known_steps: 3,
        caught_by: ["reference", "no panic", "linearizable", "available", "converges"];
    "SM16" "snapshot-synced-late": "a server does not wait until a snapshot is synced",
        bug: SnapshotSyncedLate, nodes: 3, known_steps: 5,
        caught_by: ["no panic"];
    "SM17" "answer-with-old-term": "the first answer to a new leader has the old term",
        bug: AnswersWithOldTerm::default(), nodes: 3, known_steps: 1,
        caught_by: ["refines(raft): a message carries its sender's current term"];
    "SM18" "old-term-commit": "a leader commits old terms' entries by counting nodes",
        bug: OldTermsCommitted, nodes: 2, known_steps: 4,
        caught_by: ["refines(raft)", "reference", "no panic", "linearizable", "converges"];
    "SM19" "conflict-kept": "a follower keeps entries that contradict its leader's",
        bug: ConflictsRejected, nodes: 3, known_steps: 3,
        caught_by: ["refines(raft)", "available", "converges"];
    "SM20" "read-context-reused": "a repeated read request counts answers to the first",
        bug: ReadContextsKept, nodes: 3, known_steps: 7,
        caught_by: ["linearizable"];
    "SM21" "commit-torn-off": "a crash keeps new entries but not the commit index",
        bug: HardStateTorn, nodes: 5, known_steps: 7,
        caught_by: ["reference", "no panic", "linearizable", "available", "converges"];
};
