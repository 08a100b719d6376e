//! Writes index entries in bulk.

use std::sync::Arc;

use sql_backup::Node;
use sql_error::{SqlError, code};
use sql_jobs::{JobId, JobStatus};
use txn::{BulkBatch, Timestamp, Transaction, TxnOptions};

/// Collects entries, and writes them one batch at a time.
pub(super) struct Loader<'a> {
    node: &'a Node,
    job: JobId,
    /// A historical transaction at the entries' timestamp.
    transaction: Arc<Transaction>,
    pub batch: BulkBatch,
}

impl<'a> Loader<'a> {
    pub fn new(node: &'a Node, job: JobId, write_timestamp: Timestamp) -> Result<Self, SqlError> {
        let transaction = node.database.begin(TxnOptions { as_of: Some(write_timestamp), ..TxnOptions::default() })?;
        Ok(Loader { node, job, transaction, batch: BulkBatch::default() })
    }

    pub fn is_full(&self) -> bool {
        self.batch.bytes() >= self.transaction.bulk_batch_bytes()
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
