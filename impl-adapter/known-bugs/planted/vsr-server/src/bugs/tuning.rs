//! The bugs that you may study to improve the search, each with the report that it is modelled on.

bugs! {
    /// YugabyteDB 17592: a crash can leave a new segment without its header, and recovery refuses
    /// such a segment.
    EMPTY_SEGMENT_FATAL = "empty-segment-fatal",
    /// NATS server PR 8101: recovery takes an unfinished temporary file for the newest checkpoint.
    TEMPORARY_CHECKPOINT_LOADED = "temporary-checkpoint-loaded",
    /// MyPaxos 18: a delayed message of an earlier view change counts towards the quorum of the
    /// current one.
    LATE_LOG_COUNTED = "late-log-counted",
    /// TemporalStore PR 116: a working primary ignores a replica that is in a later view, so that
    /// replica never rejoins.
    LATER_VIEW_IGNORED = "later-view-ignored",
    /// NuRaft 212: a new checkpoint replaces the one that a peer is still fetching.
    CHUNKS_OF_TWO_CHECKPOINTS = "chunks-of-two-checkpoints",
    /// openraft PR 543: a checkpoint that is older than the state is restored, and the applied op
    /// stays.
    OLD_CHECKPOINT_RESTORED = "old-checkpoint-restored",
    /// Fluree PR 1839: a forwarded write with an unknown outcome is sent again as a new write, and
    /// is applied twice.
    RETRY_GETS_NEW_ID = "retry-gets-new-id",
    /// NebulaGraph 3710: the parts of a checkpoint are read at different moments. No system call
    /// needs to lie between them.
    CHECKPOINT_READ_IN_TWO_PARTS = "checkpoint-read-in-two-parts",
    /// Copycat PR 181: an entry above the size limit of a batch gives an empty batch, again and
    /// again.
    LARGE_ENTRY_NEVER_RESENT = "large-entry-never-resent",
    /// NATS server 1399: a peer's new connection is refused as a duplicate while its dead one still
    /// looks open.
    SECOND_CONNECTION_REFUSED = "second-connection-refused",
}
