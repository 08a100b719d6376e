//! The known bugs that a debug build can switch on in this crate. See [`clock::mutation`].

clock::mutants! {
    /// A worker goes on checkpointing and publishing after another has claimed its job.
    StaleClaimPublishes = "stale-claim-publishes",
    /// A span is checkpointed before its effects are durable.
    CheckpointBeforeFlush = "checkpoint-before-flush",
}
