//! The known bugs that a debug build can switch on in this crate. See [`clock::mutation`].

clock::mutants! {
    /// An incremental backup exports only the recent versions of a new index.
    IncrementByTimeAlone = "increment-by-time-alone",
    /// A data file counts as stored although its upload failed.
    CloseErrorIgnored = "close-error-ignored",
    /// Sequence counters are read at the backup's timestamp.
    CountersAtSnapshot = "counters-at-snapshot",
    /// Retention deletes a backup that a restore is reading.
    RetentionIgnoresReaders = "retention-ignores-readers",
}
