//! The known bugs that a debug build can switch on in this crate. See [`clock::mutation`].

clock::mutants! {
    /// An index with another collation replaces a sort.
    SortCollation = "shortcut-sort-collation",
}
