//! Writes the entries of an online backfill, sorted, at the timestamp of the snapshot that they were derived from.

use std::sync::Arc;

use sql_error::SqlError;
use txn::{BulkBatch, Transaction};

use crate::Running;
use crate::external_sort::ExternalSort;

/// Entries that are sorted in memory.
const SORT_BYTES: usize = 8 << 20;

/// The entries of one chunk, for any number of indexes. Of entries with equal keys, one is written.
pub struct IndexBackfill {
    snapshot: Arc<Transaction>,
    sort: ExternalSort,
    has_writers: bool,
}

impl IndexBackfill {
    /// `has_writers` says whether clients maintain the indexes meanwhile. REQUIRES: the transaction is historical.
    pub fn new(running: &Running, has_writers: bool) -> Self {
        let sort = running.external_sort(SORT_BYTES);
        IndexBackfill { snapshot: running.transaction.clone(), sort, has_writers }
    }

    /// Adds an entry.
    ///
    /// # Errors
    /// As any write; 58030 when a temporary file cannot be read back.
    pub async fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), SqlError> {
        self.sort.push(key, value);
        if self.sort.is_full() { Box::pin(self.write_sorted()).await } else { Ok(()) }
    }

    /// Returns when all entries are durable.
    ///
    /// # Errors
    /// As [`IndexBackfill::put`].
    pub async fn finish(mut self) -> Result<(), SqlError> {
        self.sort.end();
        self.write_sorted().await?;
        Ok(self.snapshot.finish_backfill().await?)
    }

    async fn write_sorted(&mut self) -> Result<(), SqlError> {
        while let Some(sorted) = self.sort.next().await? {
            let mut request = BulkBatch::default();
            for (key, value) in sorted.iter() {
                request.push(key, value);
                // Writers wait for a request's latch.
                let max_bytes = self.snapshot.bulk_batch_bytes() / if self.has_writers { 2 } else { 1 };
                if request.bytes() >= max_bytes {
                    self.snapshot.backfill(std::mem::take(&mut request)).await?;
                }
            }
            self.snapshot.backfill(request).await?;
        }
        Ok(())
    }
}
