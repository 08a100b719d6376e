//! The known bugs that a debug build can switch on in this crate. See [`clock::mutation`].

clock::mutants! {
    /// A stream between two stages of a query that has failed counts as one that has ended.
    FailedStreamEnds = "failed-stream-ends",
    /// A write checks a unique value only in its row's region.
    UniqueCheckedLocally = "unique-checked-locally",
    /// A unique key is taken to determine its generated region, even under a nondeterministic collation.
    RegionalUniqueness = "shortcut-regional-uniqueness",
    /// Bulk loads and index builds do not compare the unique values of different regions.
    LoadSkipsRegions = "load-skips-regions",
    /// The hash tables and cached results of subqueries outlive a change of settings, and fail on rows that nobody selects.
    SubqueryCache = "shortcut-subquery-cache",
    /// A search that starts in the gateway's region never reads the others.
    LocalMissIsFinal = "local-miss-is-final",
    /// A leaf of a vector index can be removed while a writer that has chosen it is still open.
    VectorWriterSkipsFence = "vector-writer-skips-fence",
    /// A vector search ignores the leaves whose entries are being moved.
    VectorSearchSkipsDraining = "vector-search-skips-draining",
}
