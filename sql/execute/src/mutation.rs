//! The known bugs that a debug build can switch on in this crate. See [`clock::mutation`].

clock::mutants! {
    /// A stream between two stages of a query that has failed counts as one that has ended.
    FailedStreamEnds = "failed-stream-ends",
}
