//! The known bugs that a debug build can switch on in this crate. See [`clock::mutation`].

clock::mutants! {
    /// A slot takes its snapshot while transactions that record nothing can still commit.
    SlotBeforeWritersDrain = "slot-before-writers-drain",
    /// The sequencer skips the heads that an intent keeps it from reading.
    ResolvedPassesIntent = "resolved-passes-intent",
    /// A reader that has lost its claim still moves the slot.
    StaleReaderConfirms = "stale-reader-confirms",
}
