//! The known bugs that a debug build can switch on in this crate. See [`clock::mutation`].

clock::mutants! {
    /// A job evaluates expressions that depend on the client's session or transaction.
    JobEvaluatesAnything = "shortcut-online-conversion",
    /// The actions of a foreign key apply while a job is still validating it.
    UnfinishedKeyActs = "shortcut-unfinished-constraint",
}
