//! The known bugs that a debug build can switch on in this crate. See [`clock::mutation`].

clock::mutants! {
    /// A batch commits before its checkpoint does.
    BatchCommitsBeforeCheckpoint = "batch-commits-before-checkpoint",
    /// A node that adopts a run of a cron job starts its command again.
    CronRunStartsAgain = "cron-run-starts-again",
}
