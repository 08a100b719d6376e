//! The list of shortcuts.

macro_rules! shortcuts {
    ($($(#[doc = $what:literal])+ $shortcut:ident = $name:literal,)+) => {
        /// A fast path, cache, batch or size threshold.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Shortcut {
            $($(#[doc = $what])+ $shortcut,)+
        }

        impl Shortcut {
            /// Every shortcut, in the order of its discriminant.
            pub const ALL: &[Shortcut] = &[$(Shortcut::$shortcut),+];

            /// Its name in selections and reports.
            pub fn name(self) -> &'static str {
                [$($name),+][self as usize]
            }
        }
    };
}

shortcuts! {
    // Transactions
    /// Writes in one range commit with one command.
    OnePhaseCommit = "one-phase-commit",
    /// A commit over several ranges stages its record beside its writes.
    ParallelCommit = "parallel-commit",
    /// A full write buffer becomes intents before the commit.
    WriteSpill = "write-spill",
    /// Intents are written by several concurrent requests.
    IntentBatches = "intent-batches",
    /// Neighbouring intents are remembered as one span.
    IntentSpans = "intent-spans",
    /// Many read spans are merged into fewer, wider ones.
    CondensedSpans = "condensed-spans",
    /// Inserted keys stay out of the read spans. Each write says when its key was read.
    UnlistedInsertReads = "unlisted-insert-reads",
    /// A large insert writes conditional intents instead of reading its keys.
    ConditionalInserts = "conditional-inserts",
    /// Many intents of one index travel as a sorted run.
    SortedRuns = "sorted-runs",
    /// The versions that many intents become are replicated as a sorted run.
    ResolvedRuns = "resolved-runs",
    /// The unique and foreign key checks of single rows are postponed, and share a request.
    Assumptions = "assumptions",
    /// The unique checks of a transaction's only statement are conditions of its one-phase commit.
    ConditionalCommit = "conditional-commit",
    /// A statement reuses the values that it has read or prefetched.
    ReadCache = "read-cache",
    /// A read of many keys returns them in pages.
    KeyPages = "key-pages",
    /// The reads of constraint checks are sent and verified in batches.
    CheckBatches = "check-batches",
    /// The reads of many constraint checks are remembered as wider spans.
    CondensedChecks = "condensed-checks",
    /// Many or large values of exclusion constraints become intents instead of being announced.
    UnannouncedValues = "unannounced-values",
    /// A statement with many row locks ends by writing intents, and its locks are not tracked.
    UntrackedLocks = "untracked-locks",
    /// A transaction with many references under referential actions takes replicated locks on their parents.
    ReplicatedParentLocks = "replicated-parent-locks",
    /// A serializable statement locks a unique value in other regions while it searches them.
    EarlyRivalLocks = "early-rival-locks",
    /// A large cascade locks its later rows only when it changes them.
    LateChildLocks = "late-child-locks",
    /// Intents and locks are released by several requests.
    ResolutionBatches = "resolution-batches",
    /// A bulk load, a backfill or a restore sends its entries in batches.
    IngestBatches = "ingest-batches",

    // Storage
    /// A span with much garbage is compacted, to return its disk space.
    SpaceReclamation = "space-reclamation",
    /// A scan seeks with an iterator that an earlier scan of the same index has left.
    ReusedIterators = "reused-iterators",
    /// In a large cluster, heartbeats have a range apart from SQL's system data.
    SystemRanges = "system-ranges",

    // Periodic messages
    /// A node of a large cluster gets a summary of the others' heartbeats, instead of reading them all.
    LivenessSummaries = "liveness-summaries",
    /// A long list of closed timestamps is sent as its difference from the last one.
    ClosedDeltas = "closed-deltas",
    /// The nodes of a large cluster poll the catalog version less often.
    SlowerCatalogPolls = "slower-catalog-polls",

    // The catalog cache
    /// A node reads only the objects that have changed since its version.
    CatalogChangeLog = "catalog-change-log",
    /// A small change is sent to the other nodes, which then need not read it.
    CatalogPush = "catalog-push",
    /// A catalog snapshot reuses the members and the decoded bounds of a partitioned table.
    PartitionCache = "partition-cache",

    // Sessions
    /// Pipelined statements run concurrently.
    PipelineGroups = "pipeline-groups",
    /// A prepared statement reuses its plan.
    PreparedPlans = "prepared-plans",
    /// A statement is planned for the parameter values that decide its plan.
    CustomPlans = "custom-plans",
    /// Sessions share the plans of catalog queries.
    SharedPlans = "shared-plans",
    /// A large statement is planned on a query thread.
    PlanningThread = "planning-thread",
    /// Transaction blocks that keep conflicting take turns.
    ContentionQueue = "contention-queue",
    /// A large temporary table moves from memory to the ranges.
    TemporaryTableOverflow = "temporary-table-overflow",
    /// A cursor's query reads on by itself, between fetches.
    StreamingCursors = "streaming-cursors",
    /// A historical read reuses the verdict of the present policies for equal values.
    PolicyVerdicts = "policy-verdicts",
    /// A read from before a grant compares a table's stored rows first, without holding them in memory.
    UnchangedPast = "unchanged-past",
    /// The notifications of several transactions move to the queue together.
    NotificationBatches = "notification-batches",
    /// A node without listeners is not told of notifications.
    QuietNodes = "quiet-nodes",
    /// A long query that is its whole transaction holds back garbage collection only in its tables.
    ProtectionByTable = "protection-by-table",

    // Routines and functions
    /// The names in a statement are first resolved without inferring types.
    UntypedResolution = "untyped-resolution",
    /// The query of a set-returning SQL function replaces its call.
    FunctionInlining = "function-inlining",
    /// A stable scalar SQL function that reads tables becomes a subquery.
    SubqueryInlining = "subquery-inlining",
    /// A routine evaluates an expression without a statement.
    SimpleExpressions = "simple-expressions",
    /// A function that only computes runs on its caller's thread.
    LocalCalls = "local-calls",
    /// A statement reuses the result of a stable function for equal arguments.
    CallCache = "call-cache",
    /// A session reuses parsed routine bodies.
    RoutineBodies = "routine-bodies",
    /// A routine reuses the plans of its statements.
    RoutinePlans = "routine-plans",
    /// A call reuses the settings of the routine's previous call.
    RoutineSettings = "routine-settings",
    /// Integer arithmetic bypasses the general evaluator.
    IntegerRegisters = "integer-registers",
    /// A routine appends to an array variable without copying it.
    AppendInPlace = "append-in-place",
    /// A thread reuses compiled regular expressions.
    RegexCache = "regex-cache",
    /// A thread reuses parsed JSON paths.
    JsonPathCache = "json-path-cache",

    // Planning
    /// ANALYZE reads only parts of a large table. When forced, it divides a small table into parts too, and reads them all.
    TableSampling = "table-sampling",
    /// A statement on one table skips DataFusion's optimizer.
    OptimizerBypass = "optimizer-bypass",
    /// An outer join whose padded rows are rejected becomes an inner join.
    OuterJoinReduction = "outer-join-reduction",
    /// Expressions are simplified before they are planned.
    Simplification = "simplification",
    /// A left join that neither adds rows nor provides a used column is removed.
    JoinRemoval = "join-removal",
    /// A bound on a row number ends the input of its window.
    WindowRunCondition = "window-run-condition",
    /// A window aggregate removes the rows that leave its frame, instead of starting again.
    SlidingFrames = "sliding-frames",
    /// Limits move into sorts, scans and joins.
    LimitPushdown = "limit-pushdown",
    /// An expensive join is ordered by dynamic programming.
    JoinOrderSearch = "join-order-search",
    /// A semi join starts from its subquery.
    ReversedSemiJoins = "reversed-semi-joins",
    /// The keys of outer rows are looked up within a view or subquery that joins, groups or unites tables.
    DerivedLookups = "derived-lookups",
    /// Partitions and generated regions that the conditions exclude are not read.
    PartitionPruning = "partition-pruning",
    /// Conditions are served by a secondary index.
    SecondaryIndexes = "secondary-indexes",
    /// Each arm of an OR reads its own index.
    IndexUnion = "index-union",
    /// The order of an index replaces a sort.
    IndexOrder = "index-order",
    /// Unique keys, constants and equalities make sort keys and DISTINCT unnecessary.
    KeyDependencies = "key-dependencies",
    /// Input that is ordered by a prefix of the sort keys is sorted one run at a time.
    IncrementalSort = "incremental-sort",
    /// Input that is ordered by the grouping keys is aggregated one group at a time.
    StreamingAggregate = "streaming-aggregate",
    /// A scan takes its columns from index entries.
    IndexOnlyScan = "index-only-scan",
    /// `min` and `max` read one end of an index.
    MinMaxByIndex = "min-max-by-index",
    /// A correlated test of existence becomes a join.
    SubqueryUnnesting = "subquery-unnesting",
    /// Inputs that are needed whole prefer table scans and hash joins.
    BulkReads = "bulk-reads",
    /// The nearest rows of a large table are found with a vector index. Its results are approximate beyond 40 rows.
    VectorSearch = "vector-search",
    /// A vector index splits large leaves and inner nodes. When forced, it splits tiny ones.
    VectorSplits = "vector-splits",
    /// A node caches the inner nodes, centroids and leaves of vector indexes.
    VectorCache = "vector-cache",
    /// Batched DML and row TTL rest between their batches while clients are active.
    HousekeepingRest = "housekeeping-rest",
    /// Table rows are fetched only after a limit.
    LateFetch = "late-fetch",

    // Queries
    /// A row is read by its primary key, without operators.
    PointRead = "point-read",
    /// A long query moves from its session's thread to a query thread.
    ThreadHandoff = "thread-handoff",
    /// A scan reads growing pages.
    ScanPages = "scan-pages",
    /// Pages and lookup batches grow slowly while they are about as large as common limits.
    GradualGrowth = "gradual-growth",
    /// A join stops reading its first input once the second has proved empty.
    EmptyJoinStop = "empty-join-stop",
    /// A query delivers its rows in batches.
    ResultBatches = "result-batches",
    /// Many index spans are read as one, and rechecked.
    MergedSpans = "merged-spans",
    /// Adjacent index lookups share one scan.
    SharedScans = "shared-scans",
    /// The scans of many index lookups share one request.
    ScanBatches = "scan-batches",
    /// The index lookups of many outer rows are prefetched together.
    LookupBatches = "lookup-batches",
    /// Repeated index lookups give way to a hash table of the whole input.
    LookupHashTable = "lookup-hash-table",
    /// A correlated subquery reuses its result for equal outer values.
    SubqueryCache = "subquery-cache",
    /// An expression whose subqueries need no reads is evaluated synchronously.
    ReadySubqueries = "ready-subqueries",
    /// An inverted index is intersected in windows.
    PostingListPages = "posting-list-pages",
    /// FOR UPDATE locks many rows with one request.
    LockBatches = "lock-batches",
    /// A sort under a limit discards rows early.
    TopNSort = "top-n-sort",
    /// A row operator moves its state to temporary files.
    OperatorSpill = "operator-spill",
    /// A node reuses the rows of system tables.
    SystemRowCache = "system-row-cache",

    // Vectorized and distributed queries
    /// Operators above a scan that is known to be large run in DataFusion.
    VectorizedPlan = "vectorized-plan",
    /// A row operator hands an input that turns out to be large to DataFusion.
    OperatorOverflow = "operator-overflow",
    /// A scan that turns out to be large continues through the column cache.
    ScanOverflow = "scan-overflow",
    /// A scan reuses cached pages that their range confirms.
    ColumnCache = "column-cache",
    /// The column cache divides a table into pages.
    ColumnPages = "column-pages",
    /// A condition on one column is decided on compressed values, or once for each value.
    ColumnConditions = "column-conditions",
    /// DataFusion receives rows in batches.
    RecordBatches = "record-batches",
    /// An expression is evaluated a column at a time.
    Kernels = "kernels",
    /// The keys of a hash join filter the scan on its other side.
    JoinKeyFilter = "join-key-filter",
    /// A hash join partitions its inputs on disk.
    HashJoinSpill = "hash-join-spill",
    /// Several threads scan one table.
    ParallelScan = "parallel-scan",
    /// A plan runs at the leaseholders.
    DistributedPlan = "distributed-plan",
    /// A distributed aggregate is finished on all nodes.
    ShuffledAggregate = "shuffled-aggregate",
    /// A distributed join sends its smaller side to all nodes.
    BroadcastJoin = "broadcast-join",

    // Writes
    /// A large value is stored apart from its row.
    OutOfLineValues = "out-of-line-values",
    /// An UPDATE or DELETE does not load the out-of-line values that it does not use.
    UnreadValues = "unread-values",
    /// UPDATE and DELETE lock and change rows during their scan.
    DirectChange = "direct-change",
    /// Many rows pass through each stage of a write together.
    WriteBatches = "write-batches",
    /// A large INSERT or COPY gathers its rows before it writes them.
    GatheredInserts = "gathered-inserts",
    /// Referenced keys are looked up together, before the statement ends.
    ReferenceBatches = "reference-batches",
    /// A transaction with many deferred foreign key checks keeps only those whose parents are missing.
    EarlyDeferredChecks = "early-deferred-checks",
    /// The events of a foreign key share one search for referring rows.
    ReferrerIndex = "referrer-index",
    /// The searches and actions of a foreign key reuse their plans.
    ForeignKeyPlans = "foreign-key-plans",
    /// A foreign key joins many rows to its other table, instead of looking each key up.
    ForeignKeyJoins = "foreign-key-joins",
    /// The sequence values of many rows are reserved together.
    SequenceBatches = "sequence-batches",
    /// A node reserves a block of a sequence's values.
    SequenceBlocks = "sequence-blocks",
    /// A leaseholder advances an ordered counter in memory, below a replicated bound.
    CounterReserves = "counter-reserves",
    /// A snapshot of transaction IDs starts from the node's last one instead of the stored checkpoint.
    RecentSnapshots = "recent-snapshots",
    /// Rows of a table that nobody else can see go straight to its ranges.
    BulkLoad = "bulk-load",
    /// A large COPY into an empty table fills new indexes.
    StagedCopy = "staged-copy",
    /// Small entries of a change record share a chunk.
    SharedRecordChunks = "shared-record-chunks",
    /// A long entry of a change record is cut into several chunks.
    RecordPieces = "record-pieces",
    /// A slot's reader fetches the records of several transactions together.
    RecordPrefetch = "record-prefetch",
    /// A subscription applies many changes with one statement, and many transactions with one commit.
    ApplyBatches = "apply-batches",
    /// The entries of an index that nobody else can see are ingested, without intents.
    BulkIndexBuild = "bulk-index-build",
    /// The entries of a new index are sorted in several runs.
    ExternalSort = "external-sort",

    // Schema changes
    /// A change of a large table runs as a job.
    OnlineSchemaChange = "online-schema-change",
    /// A job fills an index, or validates a table, in checkpointed chunks.
    BackfillChunks = "backfill-chunks",
    /// Several nodes read the chunks of a large table.
    ParallelChunks = "parallel-chunks",
    /// The new indexes of a large table are split and scattered before several nodes fill them.
    SplitBeforeBackfill = "split-before-backfill",
    /// A schema change reads its table in pages.
    SchemaScanPages = "schema-scan-pages",
    /// CHECK TABLE, the search for duplicates across regions and the comparison of guard tables read pages.
    VerificationPages = "verification-pages",

    // Backups
    /// A backup divides an index into pages and files.
    BackupPages = "backup-pages",
    /// An incremental backup does not read a range that has no newer write.
    UnchangedRanges = "unchanged-ranges",
    /// A restore divides an index into pieces, and reads each in batches.
    RestoreBatches = "restore-batches",
}
