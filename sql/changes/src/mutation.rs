//! The known bugs that a debug build can switch on in this crate. See [`clock::mutation`].

clock::mutants! {
    /// Entries that were rolled back are written again with the next one.
    RecordSurvivesRollback = "record-survives-rollback",
    /// The rows of an entry have one LSN.
    RowsShareLsn = "rows-share-lsn",
}
