//! The known bugs that a debug build can switch on in this crate. See [`clock::mutation`].

clock::mutants! {
    /// A leaseholder serves whatever its lease covers.
    LeaseNeverEnds = "lease-never-ends",
    /// A lease is acquired before the former one has run out, and may overlap it.
    LeaseOverlaps = "lease-overlaps",
    /// A new leader takes over a leader lease as soon as the expiration in the log has passed.
    LeaderLeaseCutShort = "leader-lease-cut-short",
    /// The holder of a short leader lease extends it by the full duration.
    ShortLeaseServedLong = "short-lease-served-long",
    /// A node whose storage has stalled goes on talking to its peers, and so keeps its ranges.
    StalledNodeKeepsLeases = "stalled-node-keeps-leases",
    /// A restarted leaseholder goes on under the lease of its former life.
    LeaseSurvivesRestart = "lease-survives-restart",
    /// A holder whose transfer is on its way goes on serving.
    TransferKeepsServing = "transfer-keeps-serving",
    /// A new leaseholder does not know what the former one has served.
    ReadsForgottenWithLease = "reads-forgotten-with-lease",
    /// Writes may land below reads that were served.
    ReadsNotRemembered = "reads-not-remembered",
    /// The lease is checked when a request arrives, and neither after a wait nor on the timestamp that evaluation has moved to.
    LeaseCheckedOnce = "lease-checked-once",
    /// The push of a transaction without a record is forgotten.
    PushForgotten = "push-forgotten",
    /// A commit that is sent again does not look whether it has taken effect.
    CommitTwice = "commit-twice",
    /// A proposal that nothing was heard of for a while counts as rejected.
    SilenceIsRejection = "silence-is-rejection",
    /// A command joins a log entry that is on its way already, and so is applied by its proposer alone.
    JoinsSealedEntry = "joins-sealed-entry",
    /// The intent of a transaction without a record is taken as aborted.
    MissingRecordIsAbort = "missing-record-is-abort",
    /// Whoever aborts a transaction leaves no tombstone.
    AbortWithoutTombstone = "abort-without-tombstone",
    /// Reads and refreshes below the garbage collection threshold are answered.
    ThresholdUnchecked = "threshold-unchecked",
    /// A scan that goes on after a page skips a row.
    PageSkipsRow = "page-skips-row",
    /// Commands are applied whatever lease they were evaluated under.
    LeaseSequenceIgnored = "lease-sequence-ignored",
    /// A snapshot is installed over a range whose split is still to be applied.
    SnapshotOverSplit = "snapshot-over-split",
    /// The rows of a snapshot are written into place without a record, so nobody clears them if it is not finished.
    PartialSnapshotUnrecorded = "partial-snapshot-unrecorded",
    /// A split leaves the data of its right side over where a replica of that is just coming into being by a message.
    SplitPassesStarting = "split-passes-starting",
    /// Locking reads take no lock, and do not look for newer versions.
    LocksNotTaken = "locks-not-taken",
    /// Readers pass over the intents of others, however far below them.
    IntentPassedOver = "intent-passed-over",
    /// Readers take uncertain versions for later ones: those of relaxed transactions alone are uncertain, since whoever waits for
    /// its commit is acknowledged below every later reader.
    UncertaintyIgnored = "uncertainty-ignored",
    /// Garbage collection removes the newest version at or below its threshold, too.
    NewestIsGarbage = "newest-is-garbage",
    /// What is applied, and so every snapshot, keeps the membership that its group began with.
    MembershipForgotten = "membership-forgotten",
    /// A coordinator that stalled for longer than records are kept creates one all the same, since its snapshot is young.
    RetentionFromSnapshot = "retention-from-snapshot",
    /// The record of a commit is forgotten although intents that it names are not resolved.
    RecordBeforeIntents = "record-before-intents",
    /// Commands are proposed without a check of the engine's limits.
    LimitsUnchecked = "limits-unchecked",
    /// One replica skips a write now and then.
    ReplicaDiverges = "replica-diverges",
    /// A range that is frozen for a merge goes on serving.
    FrozenServes = "frozen-serves",
    /// A merge takes effect although the left range has left the generation that the right one was frozen for.
    MergeIgnoresGeneration = "merge-ignores-generation",
    /// A merge does not wait for every replica of the right range to be frozen.
    MergeWithoutCatchUp = "merge-without-catch-up",
    /// A merge raises a garbage collection threshold above a protected timestamp.
    MergeIgnoresProtection = "merge-ignores-protection",
    /// A merged range does not know what its right part has served.
    MergeForgetsReads = "merge-forgets-reads",
    /// A replica of a merged range is cleared before its left neighbour on the same node has taken its data over.
    MergedClearedEarly = "merged-cleared-early",
    /// A replica that hibernates is not woken by its peers' messages.
    SleepsThroughMessages = "sleeps-through-messages",
    /// A replica that moves is destroyed as soon as its successor is announced, while it still votes.
    RemovedWhileMoving = "removed-while-moving",
    /// Recovery commits a staging transaction without looking for its writes.
    RecoveryAlwaysCommits = "recovery-always-commits",
    /// Recovery aborts a staging transaction although all its writes are there.
    RecoveryAlwaysAborts = "recovery-always-aborts",
    /// A write resolves the intent of a staging transaction, and leaves nothing by which recovery would know that it was there.
    ReceiptForgotten = "receipt-forgotten",
    /// The row cache does not learn of intents.
    CacheMissesIntents = "cache-misses-intents",
    /// The live-key index does not list the keys that are written.
    LiveIndexMissesWrites = "live-index-misses-writes",
    /// A read skips keys that were deleted above its timestamp.
    LiveIndexHidesPast = "live-index-hides-past",
    /// A page that a gateway has kept is said to hold although its span was written to.
    ValidatorMissesWrites = "validator-misses-writes",
    /// FOR UPDATE's locks live in the leaseholder's memory alone.
    LocksNotReplicated = "locks-not-replicated",
    /// A conditional put does not look whether its key exists.
    ConditionUnchecked = "condition-unchecked",
    /// A run of puts does not look whether its span is vacant.
    VacancyUnchecked = "vacancy-unchecked",
    /// The latches of a write leave when it is acknowledged, though it has not applied yet.
    AcknowledgedUnseen = "acknowledged-unseen",
    /// A write that no refresh vouches for does not look whether its key was written since it was read.
    OverwriteUnchecked = "overwrite-unchecked",
    /// A write does not check that its transaction still holds the unreplicated lock that it took.
    LostLockUnchecked = "lost-lock-unchecked",
    /// Splits, merges and lease transfers drop unreplicated locks.
    LocksNotCarried = "locks-not-carried",
    /// A timestamp is closed while writes below it are still on their way.
    ClosedAboveWrites = "closed-above-writes",
    /// A leaseholder closes timestamps that its lease does not cover.
    ClosedBeyondLease = "closed-beyond-lease",
    /// A follower goes by a closed timestamp before it has applied the entries that came before it.
    ClosedBeforeApplied = "closed-before-applied",
    /// The victim of a deadlock depends on where the walk along its cycle began.
    VictimByWalk = "victim-by-walk",
    /// A cycle gets a victim although a waiter could end it by passing its queue.
    QueueCycleFails = "queue-cycle-fails",
    /// A dead voter is replaced outside the zone's constraints.
    RepairLeavesDomicile = "repair-leaves-domicile",
    /// A store is used although it has lost votes and entries that it had synced.
    StaleStoreVotes = "stale-store-votes",
    /// Heartbeats, pushes and intent resolution wait in the admission queue.
    HeartbeatQueued = "heartbeat-queued",
    /// Bulk writes are proposed however far a live replica has fallen behind.
    FollowersUnpaced = "followers-unpaced",
    /// A backfill writes its entry above a later deletion.
    BackfillRevivesDeleted = "backfill-revives-deleted",
    /// An idle range closes a timestamp beyond its lease without asking a quorum.
    IdleClosedUnconfirmed = "idle-closed-unconfirmed",
    /// A gated feature can be used before the upgrade is finalized.
    GateIgnored = "gate-ignored",
    /// An upgrade is finalized without the members that are down.
    FinalizeSkipsAbsent = "finalize-skips-absent",
    /// What a replica applies depends on the cluster version that its node knows.
    ApplyReadsGate = "apply-reads-gate",
    /// A leaseholder advances its clock towards a request's future timestamp.
    FutureAbsorbed = "future-absorbed",
    /// A transferred lease starts at the clock, below future timestamps that were served or closed.
    TransferForgetsFuture = "transfer-forgets-future",
    /// So does the lease of a restarted holder.
    RestartForgetsFuture = "restart-forgets-future",
    /// So does the first lease of a split's right side.
    SplitForgetsFuture = "split-forgets-future",
    /// A merged range accepts writes below future timestamps that its right side served or closed.
    MergeForgetsFuture = "merge-forgets-future",
    /// A lock is granted before the future commit of its last holder is visible.
    LockAheadOfCommit = "lock-ahead-of-commit",
    /// An export ignores intents, even those of committed transactions.
    ExportSkipsIntents = "export-skips-intents",
    /// Writes do not raise their range's newest write timestamp, so incremental backups skip them.
    NewestWriteNotRaised = "newest-write-not-raised",
    /// An idle GLOBAL range stops closing timestamps, and hibernates.
    GlobalHibernates = "global-hibernates",
    /// A summary of heartbeats does not name the nodes that are silent, so they count among those that live.
    SummaryOmitsSilent = "summary-omits-silent",
    /// A replica goes on counting in memory although another version has replaced its bound.
    CounterIgnoresVersion = "counter-ignores-version",
    /// A prepared transaction is aborted like any other whose coordinator is silent.
    PreparedNeedsHeartbeats = "prepared-needs-heartbeats",
    /// A reader moves a prepared transaction without checking that its reads still hold.
    PreparedMovedUnchecked = "prepared-moved-unchecked",
}
