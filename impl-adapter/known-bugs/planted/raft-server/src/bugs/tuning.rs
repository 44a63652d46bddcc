//! The bugs that you may study to improve the search, each with the report that it is modelled on.

bugs! {
    /// etcd 10219: on installing a snapshot, the log is cut before the snapshot's file exists.
    InstallCutsLogFirst = "install-cuts-log-first",
    /// goraft 235: the newest snapshot is chosen by the text of its name, so 96 is newer than 112.
    SnapshotsSortedAsText = "snapshots-sorted-as-text",
    /// Neo4j PR 8726: recovery appends after a torn record, and the next recovery stops there.
    TornTailKept = "torn-tail-kept",
    /// YugabyteDB 32875: a repeated append is accepted at once, while the first one's sync is still
    /// under way.
    RepeatAckedUnsynced = "repeat-acked-unsynced",
    /// RaftKeeper 287: a failed write to the log is only reported.
    AppendErrorIgnored = "append-error-ignored",
    /// etcd 14025: recovery has a limit on the size of a record that writing does not have.
    LargeRecordUnreadable = "large-record-unreadable",
    /// etcd 8091: the applied index moves before the data does. No system call lies between, so it
    /// has no schedule; a sleep there shows it.
    AppliedBeforeStored = "applied-before-stored",
    /// Copycat 265: a heartbeat commits entries that were never compared with the leader's.
    HeartbeatCommitsTail = "heartbeat-commits-tail",
    /// TiKV 15035: a restarted node votes at once, though it may have granted a lease just before.
    RestartForgetsLease = "restart-forgets-lease",
    /// TiKV 7971: a read joins a request for a read index that is already under way.
    ReadJoinsOpenRound = "read-joins-open-round",
}
