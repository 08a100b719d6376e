//! The known bugs that a debug build can switch on in this crate. See [`clock::mutation`].

clock::mutants! {
    /// A transaction is acknowledged without commit wait.
    NoCommitWait = "no-commit-wait",
    /// A relaxed transaction that saw a strict writer's version is acknowledged before that version is in the past.
    RelaxedReaderSkipsWait = "relaxed-reader-skips-wait",
    /// A transaction commits without confirming that its session still holds its advisory locks.
    CommitNotFenced = "commit-not-fenced",
    /// A commit whose answer was lost is reported as failed.
    LostAnswerIsFailure = "lost-answer-is-failure",
    /// A transaction commits although its outcome key says that it was abandoned.
    OutcomeOverwritten = "outcome-overwritten",
    /// A snapshot moves forward without its reads being verified.
    RefreshSkipped = "refresh-skipped",
    /// A transaction commits by tables as it knew them, though its node's lease on the catalog has run out.
    CommitOutlivesLease = "commit-outlives-lease",
    /// A parallel commit is acknowledged at its record's timestamp although one of its writes was pushed above it.
    StagedBelowWrite = "staged-below-write",
    /// A coordinator whose parallel commit met an error goes on, or fails, without taking its record out of STAGING.
    StagingNotWithdrawn = "staging-not-withdrawn",
    /// The rows of a local table are moved to the ranges as new writes, which a savepoint can undo.
    MovedRowsUndone = "moved-rows-undone",
    /// What a leaf transaction has read is not refreshed with its root's reads.
    LeafReadsForgotten = "leaf-reads-forgotten",
    /// A streaming READ COMMITTED query keeps later queries of its transaction at its snapshot.
    ForkSkipped = "fork-skipped",
    /// A fork does not see the buffered writes of its root.
    ForkMissesWrites = "fork-misses-writes",
    /// A commit does not wait for the versions that a fork has seen.
    ForkReadsUnwaited = "fork-reads-unwaited",
    /// Below SERIALIZABLE, what the checks of constraints have read is not verified at the commit.
    ChecksNotVerified = "checks-not-verified",
    /// A commit goes on although a repeated constraint check has failed.
    RecheckIgnored = "recheck-ignored",
    /// At READ COMMITTED, a statement that meets a newer version goes on with what it has read, instead of being executed again.
    StatementNotRepeated = "statement-not-repeated",
    /// A key that was assumed to be absent is written although it exists.
    AssumptionNotVerified = "assumption-not-verified",
    /// A commit that is to check the absence of its keys writes them unconditionally.
    CommitConditionDropped = "commit-condition-dropped",
    /// At READ COMMITTED, the statements of a volatile routine read at their caller's snapshot.
    RoutineKeepsSnapshot = "routine-keeps-snapshot",
    /// A commit at a future timestamp is acknowledged without commit wait.
    FutureWriterHurries = "future-writer-hurries",
    /// A transaction that read a GLOBAL range at a follower does not wait for the versions that are just coming due.
    FutureReaderHurries = "future-reader-hurries",
    /// A statement moves its snapshot to a future version without waiting for it.
    FutureSnapshotUnwaited = "future-snapshot-unwaited",
    /// A restarted gateway lets schema changes read below the future commits of its former life.
    BackfillBelowFuture = "backfill-below-future",
    /// A load into a GLOBAL range commits below a timestamp that was closed before its rows were written.
    LoadBelowClosed = "load-below-closed",
    /// Buffered writes become intents before an earlier bulk load is complete, whose rows then replace them.
    SpillOvertakesLoad = "shortcut-bulk-index-spill",
}
