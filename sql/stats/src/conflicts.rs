//! The transactions that wait for locks or lose conflicts. A transaction is known by the statements that it had run by then.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::statements::{StatementKey, Statements};

/// Beyond this, the entry that occurred longest ago is evicted.
pub(crate) const ENTRIES_MAX: usize = 200;

/// An entry is dropped when it has not occurred for this long.
const LIFETIME_MICROS: i64 = 3_600_000_000;

const KEY_BYTES_MAX: usize = 512;
const TEXT_BYTES_MAX: usize = 1 << 10;

/// What happened to one kind of transaction.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ConflictCounts {
    /// Conflicts after which the server tried again.
    #[serde(rename = "retries")]
    pub retries: u64,
    /// Conflicts that ended in an error.
    #[serde(rename = "errors")]
    pub errors: u64,
    /// Attempts that waited for a lock.
    #[serde(rename = "lock_waits")]
    pub lock_waits: u64,
    /// How long they waited in all.
    #[serde(rename = "lock_wait_micros")]
    pub lock_wait_micros: u64,
    /// The key of the latest retry or error that had one.
    #[serde(rename = "key")]
    pub key: Vec<u8>,
    /// The latest occurrence, in microseconds since the Unix epoch.
    #[serde(rename = "last_micros")]
    pub last_micros: i64,
}

impl ConflictCounts {
    pub(crate) fn merge(&mut self, other: ConflictCounts) {
        self.retries += other.retries;
        self.errors += other.errors;
        self.lock_waits += other.lock_waits;
        self.lock_wait_micros += other.lock_wait_micros;

        if !other.key.is_empty() && (self.key.is_empty() || other.last_micros >= self.last_micros) {
            self.key = other.key[..other.key.len().min(KEY_BYTES_MAX)].to_vec();
        }
        self.last_micros = self.last_micros.max(other.last_micros);
    }
}

/// One kind of transaction.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ConflictReport {
    /// Its distinct statements, in order.
    #[serde(rename = "statements")]
    pub statements: Vec<StatementKey>,
    /// The beginnings of their texts; `None` where the statement statistics have none.
    #[serde(rename = "texts")]
    pub texts: Vec<Option<String>>,
    /// What happened to it.
    #[serde(rename = "counts")]
    pub counts: ConflictCounts,
}

impl ConflictReport {
    pub(crate) fn merge(&mut self, other: ConflictReport) {
        self.counts.merge(other.counts);
        self.texts.iter_mut().zip(other.texts).for_each(|(own, other)| *own = own.take().or(other));
    }
}

/// The conflicts of one node's sessions.
#[derive(Default)]
pub struct Conflicts(Mutex<BTreeMap<Vec<StatementKey>, ConflictCounts>>);

impl Conflicts {
    /// Adds to the counts of the transactions that have run these statements.
    pub fn record(&self, statements: &[StatementKey], counts: ConflictCounts) {
        let mut entries = self.0.lock();
        if entries.len() >= ENTRIES_MAX && !entries.contains_key(statements) {
            let oldest = entries.iter().min_by_key(|(_, counts)| counts.last_micros).map(|(key, _)| key.clone());
            entries.remove(&oldest.unwrap_or_default());
        }
        entries.entry(statements.to_vec()).or_default().merge(counts);
    }

    pub(crate) fn reports(&self, known: &Statements, now_micros: i64) -> Vec<ConflictReport> {
        let mut entries = self.0.lock();
        entries.retain(|_, counts| counts.last_micros > now_micros - LIFETIME_MICROS);
        let copy = entries.clone();
        drop(entries);

        let report = |(statements, counts): (Vec<StatementKey>, ConflictCounts)| {
            let texts = statements.iter().map(|key| known.text(key, TEXT_BYTES_MAX)).collect();
            ConflictReport { statements, texts, counts }
        };
        copy.into_iter().map(report).collect()
    }

    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }
}
