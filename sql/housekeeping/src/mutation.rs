//! The known bugs that a debug build can switch on in this crate. See [`clock::mutation`].

clock::mutants! {
    /// A batch commits before its checkpoint does.
    BatchCommitsBeforeCheckpoint = "batch-commits-before-checkpoint",
    /// Row TTL reads that all rows of a batch have expired, and then deletes them without testing that again.
    ExpiryNotRechecked = "expiry-not-rechecked",
    /// A node that adopts a run of a cron job starts its command again.
    CronRunStartsAgain = "cron-run-starts-again",
}
