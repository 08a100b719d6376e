//! The known bugs that a debug build can switch on in this crate. See [`clock::mutation`].

clock::mutants! {
    /// To avoid a sort, an equality moves to an index with another collation.
    SortCollation = "shortcut-sort-collation",
}
