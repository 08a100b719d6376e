//! The known bugs that a debug build can switch on in this crate. See [`clock::mutation`].

clock::mutants! {
    /// Pipelined statements that ran at once are kept although one depends on another.
    PipelineIgnoresDependencies = "pipeline-ignores-dependencies",
    /// An undone group of pipelined statements leaves its deferred triggers.
    ShortcutPipelineUndo = "shortcut-pipeline-undo",
    /// A conflict restarts a CALL that has already committed.
    ProcedureRetried = "procedure-retried",
    /// The record of a long query omits its tables.
    QueryTablesUnprotected = "query-tables-unprotected",
    /// Pending notifications enter the queue newest first.
    NotificationsReordered = "notifications-reordered",
    /// A keepalive announces the end of the log although the consumer has not been sent all of it.
    KeepalivePassesUnsent = "keepalive-passes-unsent",
}
