//! The known bugs that a debug build can switch on in this crate. See [`clock::mutation`].

clock::mutants! {
    /// A batch that failed is retried only after the next one was sent.
    RetryOvertakes = "retry-overtakes",
}
