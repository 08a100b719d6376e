//! Statistics by statement, in bounded memory. A full shard evicts the entries that were used least recently and often.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::latency::{Latencies, LatencyRecorder};

/// `pg_stat_statements.max`.
pub(crate) const ENTRIES_MAX: usize = 5_000;
/// The limit on all entries, with their texts, plans and histograms.
pub(crate) const BYTES_MAX: usize = 16 << 20;
const SHARDS: usize = 8;

/// One eviction removes this fraction of a shard, and lets the usage of the other entries decay.
const EVICTED_SHARE: usize = 20;
const USAGE_DECAY: f64 = 0.95;

/// The age at which a plan is sampled again, since other constants or settings may change it.
const PLAN_LIFETIME_MICROS: i64 = 300_000_000;

/// Extends a statement's fingerprint by more of its identity. The result is the same on every node.
pub fn query_id(fingerprint: u64, identity: &[u8]) -> u64 {
    xxh3_64_with_seed(identity, fingerprint)
}

/// Identifies a row of `pg_stat_statements`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct StatementKey {
    /// See [`query_id`].
    #[serde(rename = "query_id")]
    pub query_id: u64,
    /// The OID of `current_user`.
    #[serde(rename = "user_id")]
    pub user_id: u32,
    /// The database's OID.
    #[serde(rename = "database_id")]
    pub database_id: u32,
    /// Whether the client sent it, rather than a routine.
    #[serde(rename = "is_top_level")]
    pub is_top_level: bool,
}

/// One execution of a statement.
#[derive(Debug, Default)]
pub struct Execution {
    /// When it began, in microseconds since the Unix epoch.
    pub started_micros: i64,
    /// How long it took.
    pub time: Duration,
    /// The rows that it returned or changed.
    pub rows: u64,
    /// How often the server restarted it.
    pub retries: u64,
    /// The sequential requests to ranges that it waited for.
    pub round_trips: u64,
    /// Whether it ended with an error.
    pub has_failed: bool,
    /// Present if [`Statements::wants_plan`].
    pub plan: Option<PlanSample>,
}

/// A statement's plan.
#[derive(Debug)]
pub struct PlanSample {
    /// Changes when statements are planned anew.
    pub version: u64,
    /// As EXPLAIN prints it, without constants. `None` if it is too large.
    pub text: Option<String>,
}

/// The statistics of one statement.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct StatementReport {
    /// Which statement.
    #[serde(rename = "key")]
    pub key: StatementKey,
    /// Its text.
    #[serde(rename = "text")]
    pub text: String,
    /// Its latest sampled plan.
    #[serde(rename = "plan")]
    pub plan: Option<String>,
    /// The times of its successful executions.
    #[serde(rename = "latencies")]
    pub latencies: Latencies,
    /// The rows of those.
    #[serde(rename = "rows")]
    pub rows: u64,
    /// The round trips of those.
    #[serde(rename = "round_trips")]
    pub round_trips: u64,
    /// The number of failed executions.
    #[serde(rename = "errors")]
    pub errors: u64,
    /// The retries of all executions.
    #[serde(rename = "retries")]
    pub retries: u64,
    /// When it last began, in microseconds since the Unix epoch.
    #[serde(rename = "last_call_micros")]
    pub last_call_micros: i64,
}

impl StatementReport {
    pub(crate) fn merge(&mut self, other: StatementReport) {
        self.latencies.merge(&other.latencies);
        self.rows += other.rows;
        self.round_trips += other.round_trips;
        self.errors += other.errors;
        self.retries += other.retries;

        if other.plan.is_some() && (self.plan.is_none() || other.last_call_micros > self.last_call_micros) {
            self.plan = other.plan;
        }
        self.last_call_micros = self.last_call_micros.max(other.last_call_micros);
    }
}

/// The statement statistics of one node.
#[derive(Default)]
pub struct Statements {
    shards: [Mutex<Shard>; SHARDS],
}

#[derive(Default)]
struct Shard {
    entries: BTreeMap<StatementKey, Box<Entry>>,
    bytes: usize,
    evictions: u64,
}

#[derive(Clone)]
struct Entry {
    report: StatementReport,
    latencies: LatencyRecorder,
    /// The version of the sampled plan, and when it expires.
    sampled: Option<(u64, i64)>,
    usage: f64,
}

impl Statements {
    /// Whether the next [`Execution`] should bring its plan, which has this version.
    pub fn wants_plan(&self, key: &StatementKey, version: u64, now_micros: i64) -> bool {
        let sampled = self.shard(key).lock().entries.get(key).and_then(|entry| entry.sampled);
        sampled.is_none_or(|(known, expiry)| known != version || now_micros >= expiry)
    }

    /// Counts an execution. `text` is called only for a new entry, and without a lock.
    pub fn record(&self, key: &StatementKey, execution: Execution, text: impl FnOnce() -> String) {
        let shard = self.shard(key);
        let Some(execution) = shard.lock().update(key, execution) else { return };

        let report = StatementReport { key: *key, text: text(), ..StatementReport::default() };
        let entry = Box::new(Entry { report, latencies: LatencyRecorder::new(), sampled: None, usage: 0.0 });
        let mut shard = shard.lock();
        shard.bytes += if shard.entries.contains_key(key) { 0 } else { entry.bytes() };
        shard.entries.entry(*key).or_insert(entry);
        shard.update(key, execution);
    }

    pub(crate) fn reports(&self) -> Vec<StatementReport> {
        // Copying a histogram under the lock is much faster than iterating over it.
        let entries = self.shards.iter().flat_map(|shard| Vec::from_iter(shard.lock().entries.values().cloned()));
        entries.map(|entry| StatementReport { latencies: entry.latencies.finish(), ..entry.report }).collect()
    }

    pub(crate) fn text(&self, key: &StatementKey, bytes_max: usize) -> Option<String> {
        let shard = self.shard(key).lock();
        let text = &shard.entries.get(key)?.report.text;
        Some(text[..text.floor_char_boundary(bytes_max)].to_owned())
    }

    pub(crate) fn evictions(&self) -> u64 {
        self.shards.iter().map(|shard| shard.lock().evictions).sum()
    }

    pub(crate) fn clear(&self) {
        self.shards.iter().for_each(|shard| *shard.lock() = Shard::default());
    }

    pub(crate) fn remove(&self, is_removed: impl Fn(&StatementKey) -> bool) {
        for shard in &self.shards {
            let mut shard = shard.lock();
            shard.entries.retain(|key, _| !is_removed(key));
            shard.bytes = shard.entries.values().map(|entry| entry.bytes()).sum();
        }
    }

    fn shard(&self, key: &StatementKey) -> &Mutex<Shard> {
        &self.shards[(key.query_id ^ u64::from(key.user_id ^ key.database_id)) as usize % SHARDS]
    }
}

impl Shard {
    /// Gives the execution back if its statement has no entry.
    fn update(&mut self, key: &StatementKey, execution: Execution) -> Option<Execution> {
        let Some(entry) = self.entries.get_mut(key) else { return Some(execution) };
        self.bytes -= entry.bytes();
        entry.record(execution);
        self.bytes += entry.bytes();

        while self.entries.len() > ENTRIES_MAX / SHARDS || self.bytes > BYTES_MAX / SHARDS {
            self.evict();
        }
        None
    }

    fn evict(&mut self) {
        let mut by_usage = Vec::from_iter(self.entries.iter().map(|(key, entry)| (entry.usage, *key)));
        by_usage.sort_by(|left, right| left.0.total_cmp(&right.0));
        for (_, key) in &by_usage[..by_usage.len().div_ceil(EVICTED_SHARE)] {
            self.bytes -= self.entries.remove(key).map_or(0, |entry| entry.bytes());
        }

        self.entries.values_mut().for_each(|entry| entry.usage *= USAGE_DECAY);
        self.evictions += 1;
    }
}

impl Entry {
    fn record(&mut self, execution: Execution) {
        // A rare statement that takes long is worth keeping as much as a frequent one.
        self.usage += (execution.time.as_secs_f64() * 1e3).max(1.0);
        self.report.retries += execution.retries;
        self.report.last_call_micros = self.report.last_call_micros.max(execution.started_micros);
        if let Some(plan) = execution.plan {
            self.sampled = Some((plan.version, execution.started_micros + PLAN_LIFETIME_MICROS));
            self.report.plan = plan.text;
        }

        if execution.has_failed {
            self.report.errors += 1;
        } else {
            self.latencies.record(execution.time);
            self.report.rows += execution.rows;
            self.report.round_trips += execution.round_trips;
        }
    }

    fn bytes(&self) -> usize {
        let texts = self.report.text.capacity() + self.report.plan.as_ref().map_or(0, String::capacity);
        size_of::<Entry>() + texts + self.latencies.bytes()
    }
}
