//! Keeps what the node's transactions may still read from garbage collection.
//!
//! ```text
//!   any transaction ───────────────────────▶ the node's heartbeat: the oldest snapshot, for all tables
//!   a long query that is its whole transaction ─▶ the node's protection record: its tables and the system keys
//! ```
//!
//! Other transactions cannot be narrowed: their next statement, or a routine, may read any table at the same snapshot.
//!
//! Invariant (`reader_stays_protected`): a query leaves the heartbeat only after its record is committed, and returns to it well
//! before that expires.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use kv_types::keys;
use kv_types::protection::ProtectionRecord;
use kv_types::version::Feature;
use parking_lot::Mutex;
use shortcuts::Shortcut;
use sql_catalog::SnapshotReader;
use sql_error::SqlError;
use txn::{Span, Timestamp, TxnOptions};

use super::Shared;
use crate::mutation::{self, Mutant};

/// Older nodes may act on a heartbeat before they have read the record that it relies on.
const READER_RECORDS: Feature = Feature::v6("protecting a query's tables");

/// How often the node says what its transactions read.
const PROTECT_INTERVAL: Duration = Duration::from_millis(500);

/// How often the record is written, with the queries that are at least as old.
const RECORD_INTERVAL: Duration = Duration::from_secs(60);
const FORCED_RECORD_INTERVAL: Duration = Duration::from_millis(100);

/// When the record of a lost node expires. A node relies on its own for half as long.
const RECORD_LIFETIME: Duration = Duration::from_secs(600);

/// A query with more tables is not recorded, because every node reads all records each second.
const TABLES_MAX: usize = 128;

/// The queries that the node's record is known to protect.
#[derive(Default)]
struct Recorded {
    queries: BTreeSet<SnapshotReader>,
    until: Timestamp,
    /// A record may exist, if only from a write of unknown outcome.
    may_exist: bool,
}

/// Starts both loops. They end with the node.
pub(super) fn start(shared: &Arc<Shared>) {
    let recorded = Arc::new(Mutex::new(Recorded::default()));

    let (node, known) = (Arc::downgrade(shared), recorded.clone());
    shared.tasks.spawn("protect snapshots", async move {
        while node.upgrade().map(|shared| shared.protect_snapshots(&known)).is_some() {
            tokio::time::sleep(PROTECT_INTERVAL).await;
        }
    });

    let node = Arc::downgrade(shared);
    let interval = Shortcut::ProtectionByTable.select(RECORD_INTERVAL, RECORD_INTERVAL, FORCED_RECORD_INTERVAL);
    shared.tasks.spawn("record long queries", async move {
        loop {
            tokio::time::sleep(interval).await;
            let Some(shared) = node.upgrade() else { return };
            if let Err(error) = shared.record_queries(&recorded, interval).await {
                tracing::debug!(%error, "failed to record the tables of long queries; will retry");
            }
        }
    });
}

impl Shared {
    fn protect_snapshots(&self, recorded: &Mutex<Recorded>) {
        let Ok(now) = self.database.now() else { return };
        let (readers, recorded) = (self.manager.snapshot_readers(), recorded.lock());
        let unrecorded = readers.iter().filter(|reader| now >= recorded.until || !recorded.queries.contains(*reader));
        self.cluster.protect(unrecorded.map(|reader| reader.snapshot).fold(now, Ord::min));
    }

    /// Replaces the node's record. A query that was in it and still runs is in the new one, too.
    async fn record_queries(&self, recorded: &Mutex<Recorded>, age_min: Duration) -> Result<(), SqlError> {
        let now = self.database.now()?;
        let mut queries = BTreeSet::from_iter(self.manager.snapshot_readers());
        queries.retain(|reader| {
            reader.snapshot <= now.minus(age_min)
                && reader.tables.as_ref().is_some_and(|tables| tables.len() <= TABLES_MAX)
                && self.cluster.require(READER_RECORDS).is_ok()
                && Shortcut::ProtectionByTable.is_taken()
        });
        let record = self.record_of(&queries, now.plus(RECORD_LIFETIME));
        let may_exist = record.is_some();
        if !may_exist && !recorded.lock().may_exist {
            return Ok(());
        }

        recorded.lock().may_exist = true;
        let key = keys::reader_protection(self.database.gateway());
        let transaction = self.database.begin(TxnOptions::default())?;
        match record {
            Some(record) => transaction.put(key, record.to_value()).await?,
            None => transaction.delete(key).await?,
        }
        transaction.commit().await?;

        *recorded.lock() = Recorded { queries, until: now.plus(RECORD_LIFETIME / 2), may_exist };
        Ok(())
    }

    fn record_of(&self, queries: &BTreeSet<SnapshotReader>, expiration: Timestamp) -> Option<ProtectionRecord> {
        let read_timestamp = queries.iter().map(|query| query.snapshot).min()?;
        let catalog = self.manager.current();
        let mut tables = BTreeSet::new();
        let queries = queries.iter().filter(|_| !mutation::is(Mutant::QueryTablesUnprotected));
        for id in queries.flat_map(|query| query.tables.iter().flatten()) {
            tables.insert(*id);
            tables.extend(catalog.ids_with_partitions(*id));
        }

        let prefixes = tables.into_iter().map(|id| keys::table_prefix(id.into())).chain([vec![keys::SYSTEM]]);
        let spans = prefixes.map(|prefix| Span { end: keys::prefix_end(&prefix), start: prefix.into() }).collect();
        Some(ProtectionRecord { spans, read_timestamp, expiration })
    }
}
