//! The known bugs that a debug build can switch on in this crate. See [`clock::mutation`].

clock::mutants! {
    /// ALTER waits for no other node to know of a change before it goes on.
    AlterWaitsForNobody = "alter-waits-for-nobody",
    /// ALTER within a transaction reads the table as of its lock, without what those whom it waited for have committed since.
    AlterAtOldSnapshot = "alter-at-old-snapshot",
    /// DDL does not wait for the table locks of prepared transactions.
    PreparedLosesTables = "prepared-loses-tables",
    /// DDL misses a transaction that is prepared while it waits for that transaction's session.
    PreparedReadEarly = "prepared-read-early",
    /// DDL does not check whether concurrent commits conflict with its changes.
    DdlIgnoresConflicts = "ddl-ignores-conflicts",
    /// A new index takes rows before its ranges are where its zone confines them.
    LoadBeforeZone = "load-before-zone",
    /// A survival goal counts as met whatever the state of the system ranges.
    SystemIgnoresGoal = "system-ignores-goal",
    /// A transaction reads a new index at a snapshot from before it was built.
    IndexNewerThanSnapshot = "index-newer-than-snapshot",
    /// DROP REGION does not look for rows in the region.
    RegionDroppedUnchecked = "region-dropped-unchecked",
    /// A transaction reads a table without a dropped region, at a snapshot at which the region had rows.
    SnapshotOutlivesRegion = "snapshot-outlives-region",
    /// ATTACH PARTITION scans the default partition without locking it.
    DefaultPartitionUnlocked = "default-partition-unlocked",
    /// A transaction prunes partitions by bounds that are newer than its snapshot.
    SnapshotOutlivesBounds = "snapshot-outlives-bounds",
    /// A statement that has waited for a schema change runs by its old plan.
    WaiterKeepsPlan = "waiter-keeps-plan",
    /// A node reserves sequence values only once it has run out of them.
    SequenceNotPrefetched = "sequence-not-prefetched",
    /// Catalog leases are stored among the tables, whose ranges need not survive a region.
    LeasesKeptAtHome = "leases-kept-at-home",
    /// `nextval` does not lock its sequence.
    SequenceUsedUnlocked = "sequence-used-unlocked",
    /// A request for a table goes to the head of the stored list.
    TableRequestJumpsQueue = "table-request-jumps-queue",
    /// A waiting statement is passed by every later request for its table.
    WeakWaiterPassed = "weak-waiter-passed",
    /// A waiting SHARE request stays ahead of a holder's upgrade.
    UpgradeNotAdmitted = "upgrade-not-admitted",
    /// A statement never stores its lock, even where only that keeps the queue's order.
    WaiterNeverStored = "waiter-never-stored",
    /// DETACH PARTITION does not wait for the transactions that use the partition.
    DetachSkipsWait = "detach-skips-wait",
    /// A transaction stops seeing a partition that it has read once its concurrent detach begins.
    DetachHidesReadRows = "detach-hides-read-rows",
    /// `setval` revokes the cached sequence values of its own node only.
    SetvalStaysLocal = "setval-stays-local",
}
