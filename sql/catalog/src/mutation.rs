//! The known bugs that a debug build can switch on in this crate. See [`clock::mutation`].

clock::mutants! {
    /// ALTER waits for no other node to know of a change before it goes on.
    AlterWaitsForNobody = "alter-waits-for-nobody",
    /// ALTER within a transaction reads the table as of its lock, without what those whom it waited for have committed since.
    AlterAtOldSnapshot = "alter-at-old-snapshot",
    /// `setval` revokes the cached sequence values of its own node only.
    SetvalStaysLocal = "setval-stays-local",
}
