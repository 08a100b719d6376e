//! The known bugs that a debug build can switch on in this crate. See [`clock::mutation`].

clock::mutants! {
    /// A file whose header does not open reads as zeros, which the log takes for a spare segment.
    WrongKeyTruncates = "wrong-key-truncates",
    /// A recycled file is overwritten under the key of its former contents.
    RecycledKeepsKey = "recycled-keeps-key",
    /// Data is written before the file's header is synced.
    DataBeforeKey = "data-before-key",
    /// A unit that is written again unchanged gets a new ciphertext, so a torn write destroys it.
    RewriteReseals = "rewrite-reseals",
    /// Rotation overwrites the only copy of a file's wrapped key.
    RewrapOverwritesKey = "rewrap-overwrites-key",
}
