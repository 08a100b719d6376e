//! Counters of databases, tables and indexes. They are sharded by session, so that a hot table is not a hot lock.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

const SHARDS: usize = 16;

/// Temporary and uncommitted relations look like dropped ones, so each shard keeps this many unknown ones per database.
const UNKNOWN_RELATIONS_MAX: usize = 1_000;

/// Something that is counted. Its number is its position in the [`Counts`] that nodes exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Counter {
    /// Scans of a whole table.
    SeqScans = 0,
    /// Rows that those read.
    SeqRows = 1,
    /// Scans of an index, and lookups by key.
    IndexScans = 2,
    /// Entries that those read.
    IndexRows = 3,
    /// Rows that those read from the table.
    IndexFetches = 4,
    /// Rows inserted.
    Inserted = 5,
    /// Rows updated.
    Updated = 6,
    /// Rows deleted.
    Deleted = 7,
    /// Manual runs of ANALYZE.
    Analyzes = 8,
    /// Automatic runs.
    AutoAnalyzes = 9,
    /// Committed transactions.
    Commits = 10,
    /// Transactions that were rolled back.
    Rollbacks = 11,
    /// Deadlocks.
    Deadlocks = 12,
    /// Temporary files of queries.
    TempFiles = 13,
    /// The size of those.
    TempBytes = 14,
    /// Client sessions.
    Sessions = 15,
    /// Sessions whose connection was lost.
    SessionsAbandoned = 16,
    /// Sessions that a fatal error ended.
    SessionsFatal = 17,
    /// Sessions that were terminated.
    SessionsKilled = 18,
    /// The duration of sessions.
    SessionMicros = 19,
    /// The time that they executed statements.
    ActiveMicros = 20,
    /// The time that they were idle in transaction blocks.
    IdleInTransactionMicros = 21,
    /// Calls of a routine that returned.
    Calls = 22,
    /// The duration of those.
    CallMicros = 23,
    /// The same without the routines that they called.
    OwnCallMicros = 24,
    /// Runs of VACUUM.
    Vacuums = 25,
}

/// A value for each [`Counter`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Counts(Vec<u64>);

impl Counts {
    /// The value of one counter.
    pub fn get(&self, counter: Counter) -> u64 {
        self.0.get(counter as usize).copied().unwrap_or(0)
    }

    /// Adds all of another's values.
    pub fn merge(&mut self, other: &Counts) {
        self.0.resize(self.0.len().max(other.0.len()), 0);
        self.0.iter_mut().zip(&other.0).for_each(|(own, more)| *own += more);
    }

    pub(crate) fn add(&mut self, amounts: &[(Counter, u64)]) {
        for (counter, amount) in amounts {
            let position = *counter as usize;
            if position >= self.0.len() {
                self.0.resize(position + 1, 0);
            }
            self.0[position] += amount;
        }
    }
}

/// A table's OID, and the OID of one of its indexes or `None` for the table itself. A routine is keyed like a table.
pub type RelationKey = (u32, Option<u32>);

/// Some of the work in a database.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct DatabaseReport {
    /// Includes the counts of its relations, dropped ones too.
    #[serde(rename = "counts")]
    pub counts: Counts,
    /// When it was last reset, in microseconds since the Unix epoch; 0 if never.
    #[serde(rename = "reset_micros")]
    pub reset_micros: i64,
}

/// Some of the work on a table or an index.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RelationReport {
    /// Since the last reset.
    #[serde(rename = "counts")]
    pub counts: Counts,
    /// Changes when the table is analyzed, truncated or rewritten.
    #[serde(rename = "generation")]
    pub generation: u64,
    /// The committed writes in that generation.
    #[serde(rename = "recent")]
    pub recent: Counts,
}

/// The counters of one node.
#[derive(Debug, Default)]
pub struct Counters {
    shards: [Shard; SHARDS],
}

/// Aligned so that shards share no cache line.
#[derive(Debug, Default)]
#[repr(align(64))]
struct Shard(Mutex<BTreeMap<u32, Database>>);

#[derive(Debug, Default)]
struct Database {
    totals: DatabaseReport,
    relations: BTreeMap<RelationKey, RelationReport>,
}

impl Counters {
    /// Where a session counts its work.
    pub fn recorder(&self, session_id: u64, database_id: u32) -> Recorder<'_> {
        Recorder { shard: &self.shards[session_id as usize % SHARDS], database_id }
    }

    /// Frees the counters of dropped objects.
    pub fn prune(&self, has_database: impl Fn(u32) -> bool, has_relation: impl Fn(RelationKey) -> bool) {
        for shard in &self.shards {
            let mut databases = shard.0.lock();
            databases.retain(|id, _| has_database(*id));
            for Database { relations, .. } in databases.values_mut() {
                if relations.len() > UNKNOWN_RELATIONS_MAX
                    && relations.keys().filter(|key| !has_relation(**key)).count() > UNKNOWN_RELATIONS_MAX
                {
                    relations.retain(|key, _| has_relation(*key));
                }
            }
        }
    }

    pub(crate) fn databases(&self) -> Vec<(u32, DatabaseReport)> {
        let mut reports = Vec::new();
        for shard in &self.shards {
            reports.extend(shard.0.lock().iter().map(|(id, database)| (*id, database.totals.clone())));
        }
        reports
    }

    pub(crate) fn relations(&self, database_id: u32) -> Vec<(RelationKey, RelationReport)> {
        let mut merged = BTreeMap::<_, RelationReport>::new();
        for shard in &self.shards {
            let databases = shard.0.lock();
            for (key, part) in databases.get(&database_id).into_iter().flat_map(|database| &database.relations) {
                let sum = merged.entry((*key, part.generation)).or_default();
                sum.generation = part.generation;
                sum.counts.merge(&part.counts);
                sum.recent.merge(&part.recent);
            }
        }
        merged.into_iter().map(|((key, _), report)| (key, report)).collect()
    }

    /// Zeroes one relation, or the database with all of its relations. Row estimates stay.
    pub(crate) fn reset(&self, database_id: u32, relation: Option<u32>, now_micros: i64) {
        for shard in &self.shards {
            let mut databases = shard.0.lock();
            let database = databases.entry(database_id).or_default();
            database.totals.reset_micros = now_micros;
            if relation.is_none() {
                database.totals.counts = Counts::default();
            }
            for ((table, index), report) in &mut database.relations {
                if relation.is_none_or(|id| id == index.unwrap_or(*table)) {
                    report.counts = Counts::default();
                }
            }
        }
    }
}

/// Adds to the counters of one database.
#[derive(Clone, Copy)]
pub struct Recorder<'c> {
    shard: &'c Shard,
    database_id: u32,
}

impl Recorder<'_> {
    /// Counts for the database alone.
    pub fn add(self, amounts: &[(Counter, u64)]) {
        self.shard.0.lock().entry(self.database_id).or_default().totals.counts.add(amounts);
    }

    /// Counts for a relation and for the database.
    pub fn add_to_relation(self, key: RelationKey, amounts: &[(Counter, u64)]) {
        let mut databases = self.shard.0.lock();
        let database = databases.entry(self.database_id).or_default();
        database.totals.counts.add(amounts);
        database.relations.entry(key).or_default().counts.add(amounts);
    }

    /// Counts committed writes for the estimates of a table in a [generation](RelationReport::generation).
    pub fn add_committed(self, table: u32, generation: u64, amounts: &[(Counter, u64)]) {
        let mut databases = self.shard.0.lock();
        let relation = databases.entry(self.database_id).or_default().relations.entry((table, None)).or_default();
        if std::mem::replace(&mut relation.generation, generation) != generation {
            relation.recent = Counts::default();
        }
        relation.recent.add(amounts);
    }
}
