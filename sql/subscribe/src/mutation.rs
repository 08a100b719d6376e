//! The known bugs that a debug build can switch on in this crate. See [`clock::mutation`].

clock::mutants! {
    /// The publisher is told that transactions are applied before their rows have committed.
    ConfirmBeforeCommit = "confirm-before-commit",
}
