//! The known bugs that a debug build can switch on in this crate. See [`clock::mutation`].

clock::mutants! {
    /// A schedule leaves the history between its backups to garbage collection.
    ScheduleUnprotected = "schedule-unprotected",
    /// A full backup is deleted as soon as it is older than the retention period.
    RetentionByOwnAge = "retention-by-own-age",
}
