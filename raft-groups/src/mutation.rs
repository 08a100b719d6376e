//! The known bugs that a debug build can switch on in this crate. See [`clock::mutation`].

clock::mutants! {
    /// The log answers before it has synced.
    AnswerBeforeSync = "answer-before-sync",
    /// Heartbeats and pings share the streams of other messages, and large messages are sent whole.
    HeartbeatsBehindBulk = "heartbeats-behind-bulk",
    /// Timeouts expire although a transfer makes progress.
    TimeoutIgnoresProgress = "timeout-ignores-progress",
    /// Requests stay on a failed link, although another node could forward them.
    CutLinkNotForwarded = "cut-link-not-forwarded",
    /// A request that was in flight on a failed link is reported as never sent.
    AbandonedIsUnsent = "abandoned-is-unsent",
    /// A leader that receives nothing goes on sending heartbeats.
    DeafLeaderStays = "deaf-leader-stays",
    /// Simultaneous candidates grant each other's pre-votes, and all stand for election.
    TiesUnbroken = "ties-unbroken",
    /// A vote is acknowledged, and not written.
    VoteForgotten = "vote-forgotten",
    /// Entries are applied before this node's log has synced them.
    AppliedBeforeSync = "applied-before-sync",
    /// Records of a batch that was torn by a power loss are taken as they are.
    TornTailKept = "torn-tail-kept",
}
