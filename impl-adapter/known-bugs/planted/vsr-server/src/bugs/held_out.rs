//! The bugs that only measure the search, each with the report that it is modelled on. Do not read
//! further if you work on the search.

bugs! {
    /// YugabyteDB 3490: a full segment is closed without a sync, and the next sync covers only the
    /// new one.
    ROLL_OVER_SKIPS_SYNC = "roll-over-skips-sync",
    /// braft PR 461: the log is pruned although the checkpoint could not be saved.
    FAILED_CHECKPOINT_PRUNES = "failed-checkpoint-prunes",
    /// ZooKeeper PR 2028: a replica records that it has the log of a view before it writes that
    /// log.
    LOG_VIEW_SAVED_FIRST = "log-view-saved-first",
    /// Apache Iggy PR 3824: a new primary starts the view from its own log, although another
    /// replica has more.
    NEW_PRIMARY_KEEPS_OWN_LOG = "new-primary-keeps-own-log",
    /// canonical/raft 320: a primary loses an entry that it has sent, stays in its view, and uses
    /// the op again. Here it loses the entry in a restart.
    RESTARTED_PRIMARY_RESUMES = "restarted-primary-resumes",
    /// TemporalStore PR 114: only an answer frees the capacity for catching up, so a lost message
    /// blocks it for good.
    STALLED_TRANSFER_KEPT = "stalled-transfer-kept",
    /// psibase PR 1094: after a restart, the result of an earlier request answers a new one. Here
    /// the ids begin at 1 again.
    REQUEST_IDS_REUSED = "request-ids-reused",
    /// adjoint-io/raft PR 54: a new primary answers reads before it knows which inherited entries
    /// are committed.
    NEW_PRIMARY_READS_EARLY = "new-primary-reads-early",
    /// TiKV 964: the lease is measured in ticks, so it does not run out while the process stands
    /// still.
    LEASE_COUNTS_TICKS = "lease-counts-ticks",
    /// Memgraph 2884: the checkpoint thread and another thread take the same two locks in opposite
    /// orders.
    RESTORE_INVERTS_LOCKS = "restore-inverts-locks",
}
