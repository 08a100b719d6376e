//! The known bugs that a debug build can switch on in this crate. See [`clock::mutation`].

clock::mutants! {
    /// A restore publishes its descriptors before it loads the rows.
    PublishedEarly = "published-early",
    /// A restore adds foreign keys without waiting for the writers of existing tables.
    ConnectedUnlocked = "connected-unlocked",
    /// The first entry of each piece is loaded under another key.
    EntryMisplaced = "restored-entry-misplaced",
}
