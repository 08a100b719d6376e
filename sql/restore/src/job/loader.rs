//! Writes index entries in bulk.

use std::sync::Arc;

use sql_backup::Node;
use sql_error::{SqlError, code};
use sql_jobs::{JobId, JobStatus};
use txn::{BulkBatch, Timestamp, Transaction, TxnOptions};

/// Each further attempt of a job halves its batches, at most this often. Entries that an earlier attempt wrote are slower
/// to write again, so a batch that timed out on an overloaded node would otherwise time out every time.
const HALVINGS_MAX: u64 = 5;

/// Collects entries, and writes them one batch at a time.
pub(super) struct Loader<'a> {
    node: &'a Node,
    job: JobId,
    /// A historical transaction at the entries' timestamp.
    transaction: Arc<Transaction>,
    halvings: u64,
    pub batch: BulkBatch,
}

impl<'a> Loader<'a> {
    pub async fn new(node: &'a Node, job: JobId, write_timestamp: Timestamp) -> Result<Self, SqlError> {
        let halvings = node.jobs.get(job).await?.epoch.saturating_sub(1).min(HALVINGS_MAX);
        let transaction = node.database.begin(TxnOptions { as_of: Some(write_timestamp), ..TxnOptions::default() })?;
        Ok(Loader { node, job, transaction, halvings, batch: BulkBatch::default() })
    }

    pub fn is_full(&self) -> bool {
        self.batch.bytes() >= (self.transaction.bulk_batch_bytes() >> self.halvings).max(1)
    }

    /// Writes the batch, unless the job was paused or canceled.
    pub async fn flush(&mut self) -> Result<(), SqlError> {
        let interrupted = SqlError::new(code::ADMIN_SHUTDOWN, format!("job {} was interrupted", self.job));
        if self.node.jobs.get(self.job).await?.status != JobStatus::Running {
            return Err(interrupted);
        }
        match self.transaction.backfill(std::mem::take(&mut self.batch)).await {
            // The next attempt takes a newer timestamp.
            Err(txn::Error::BelowGcThreshold { .. }) => Err(interrupted),
            written => Ok(written?),
        }
    }

    /// Returns once every later transaction finds all entries.
    pub async fn finish(&mut self) -> Result<(), SqlError> {
        self.flush().await?;
        Ok(self.transaction.finish_backfill().await?)
    }
}
