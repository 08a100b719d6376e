//! The interface for implementing a kind of job.

use std::sync::Arc;
use std::time::Duration;

use async_methods::async_methods;
use bytes::Bytes;
use kv_types::protection::ProtectionRecord;
use serde::de::DeserializeOwned;
use sql_error::{SqlError, code};
use txn::{Database, LockStrength, Span, Timestamp, Transaction, TxnOptions};

use crate::cluster::JobCluster;
use crate::mutation::{self, Mutant};
use crate::progress::Progress;
use crate::record::{JobId, JobRecord, JobStatus};
use crate::store;

/// A protected timestamp lasts at least this long after the job's last checkpoint.
pub(crate) const PROTECTION_LIFETIME: Duration = Duration::from_secs(24 * 3_600);

/// Each renewal adds this much more, so that few checkpoints need one.
pub(crate) const PROTECTION_SLACK: Duration = Duration::from_secs(3_600);

/// The code of one kind of job.
///
/// Both steps may be dropped at any await point, and run again on any node, even after they have returned. Effects
/// outside transactions are not fenced: make them identical when repeated, or name them by [`Job::epoch`].
#[async_methods]
pub trait JobKind: Send + Sync {
    /// Does the work, starting from [`Job::progress`].
    ///
    /// # Errors
    /// Conflicts, lock timeouts, unavailability and full disks are retried. Other errors and panics revert the job.
    async fn resume(&self, job: &Job) -> Result<(), SqlError>;

    /// Undoes the work of a failed or canceled job.
    ///
    /// # Errors
    /// Every error is retried.
    async fn revert(&self, job: &Job) -> Result<(), SqlError>;
}

/// One claim of a job.
///
/// Every method that writes fails with 57P01 once the claim is lost, or a pause or cancellation is requested.
#[derive(Clone)]
pub struct Job {
    pub(crate) database: Database,
    pub(crate) cluster: Arc<dyn JobCluster>,
    /// The record as the claim left it.
    pub(crate) claimed: Arc<JobRecord>,
    pub(crate) payload: Bytes,
}

impl Job {
    /// The job's ID.
    pub fn id(&self) -> JobId {
        self.claimed.id
    }

    /// The claim's epoch. Later claims have higher ones.
    pub fn epoch(&self) -> u64 {
        self.claimed.epoch
    }

    /// The OID of the role that owns the job.
    pub fn owner(&self) -> u32 {
        self.claimed.owner
    }

    /// Decodes the payload.
    pub fn payload<T: DeserializeOwned>(&self) -> Result<T, SqlError> {
        store::decode(&self.payload)
    }

    /// Reads the last checkpoint.
    pub async fn progress(&self) -> Result<Progress, SqlError> {
        let record = store::get(&self.database, self.id()).await?;
        self.check_claim(&record)?;
        Ok(record.progress)
    }

    /// Ensures that the transaction commits only while this claim holds. It locks the job's record, so call it late.
    pub async fn verify(&self, transaction: &Transaction) -> Result<(), SqlError> {
        self.update(transaction, |_| {}).await
    }

    /// Verifies the claim, and stores progress atomically with the transaction.
    pub async fn checkpoint_in(
        &self,
        transaction: &Transaction,
        change: impl FnOnce(&mut Progress) + Send,
    ) -> Result<(), SqlError> {
        self.update(transaction, |record| {
            change(&mut record.progress);
            record.retried_error = None;
        })
        .await
    }

    /// Stores progress in a transaction of its own. REQUIRES: the effects that it describes are durable.
    pub async fn checkpoint(&self, change: impl Fn(&mut Progress) + Send + Sync) -> Result<(), SqlError> {
        let change: &(dyn Fn(&mut Progress) + Sync) = &change;
        store::transact(&self.database, |transaction| async move { self.checkpoint_in(&transaction, change).await })
            .await
    }

    /// Awaits `flush`, which makes the effects on a span durable, and then checkpoints the span and its rows.
    pub async fn complete_span(
        &self,
        span: &Span,
        rows: u64,
        flush: impl Future<Output = Result<(), SqlError>> + Send,
    ) -> Result<(), SqlError> {
        let checkpoint = self.checkpoint(|progress| {
            progress.spans.insert(span);
            progress.done += rows;
        });
        if mutation::is(Mutant::CheckpointBeforeFlush) {
            checkpoint.await?;
            return flush.await;
        }

        flush.await?;
        checkpoint.await
    }

    /// Verifies the claim, and makes the transaction the point of no return. Once it commits, the job cannot be
    /// canceled, never reverts, and is retried after any error.
    pub async fn forbid_cancel(&self, transaction: &Transaction) -> Result<(), SqlError> {
        self.update(transaction, |record| record.is_revertible = false).await
    }

    /// Keeps spans readable at `read_timestamp` until the job finishes. Replaces the job's earlier protection.
    ///
    /// # Errors
    /// 55000 if a range's garbage collection threshold has already passed the timestamp.
    pub async fn protect(&self, spans: Vec<Span>, read_timestamp: Timestamp) -> Result<(), SqlError> {
        let expiration = self.database.now()?.plus(PROTECTION_LIFETIME + PROTECTION_SLACK);
        let protection = &ProtectionRecord { spans, read_timestamp, expiration };
        store::transact(&self.database, |transaction| async move {
            self.update(&transaction, |record| record.protected_until_ns = Some(expiration.wall_ns)).await?;
            Ok(transaction.put(self.protection_key(), protection.to_value()).await?)
        })
        .await?;

        // The record cannot lower a threshold, so verify each range with a read. A follower may know an older threshold,
        // and the spans may include an index that is being backfilled.
        let options = TxnOptions { as_of: Some(read_timestamp), reads_backfill: true, ..TxnOptions::default() };
        let past = self.database.begin(options)?;
        for span in &protection.spans {
            let mut keys = self.cluster.range_starts(span.clone()).await?;
            keys.retain(|key| *key > span.start);
            keys.insert(0, span.start.clone());
            past.get_many(keys, LockStrength::None).await?;
        }
        Ok(())
    }

    /// Releases the protected timestamp before the job finishes.
    pub async fn unprotect(&self) -> Result<(), SqlError> {
        store::transact(&self.database, |transaction| async move {
            self.update(&transaction, |record| record.protected_until_ns = None).await?;
            Ok(transaction.delete(self.protection_key()).await?)
        })
        .await
    }

    pub(crate) fn is_reverting(&self) -> bool {
        self.claimed.status == JobStatus::Reverting
    }

    /// Checks that the current record still allows this claim to work.
    pub(crate) fn check_claim(&self, record: &JobRecord) -> Result<(), SqlError> {
        let is_current = (record.epoch, record.node) == (self.claimed.epoch, self.claimed.node)
            || mutation::is(Mutant::StaleClaimPublishes);
        if is_current
            && record.status == self.claimed.status
            && !record.has_lost_protection(self.database.now()?.wall_ns)
        {
            return Ok(());
        }
        Err(self.interruption())
    }

    pub(crate) fn interruption(&self) -> SqlError {
        SqlError::new(code::ADMIN_SHUTDOWN, format!("job {} was interrupted", self.id()))
    }

    /// Writes the record even if it is unchanged: unlike a read, a write fences at every isolation level.
    async fn update(&self, transaction: &Transaction, change: impl FnOnce(&mut JobRecord)) -> Result<(), SqlError> {
        let (mut record, read_at) = store::lock_for_replace(transaction, self.id()).await?;
        self.check_claim(&record)?;

        change(&mut record);
        self.renew_protection(transaction, &mut record).await?;
        store::replace(transaction, &mut record, read_at).await
    }

    async fn renew_protection(&self, transaction: &Transaction, record: &mut JobRecord) -> Result<(), SqlError> {
        let needed = self.database.now()?.plus(PROTECTION_LIFETIME);
        if record.protected_until_ns.is_none_or(|until_ns| until_ns >= needed.wall_ns) {
            return Ok(());
        }

        let stored = transaction.get(self.protection_key(), LockStrength::Exclusive).await?;
        let missing = || SqlError::internal(format!("the protected timestamp of job {} is missing", self.id()));
        let mut protection = stored.and_then(ProtectionRecord::from_value).ok_or_else(missing)?;

        protection.expiration = needed.plus(PROTECTION_SLACK);
        record.protected_until_ns = Some(protection.expiration.wall_ns);
        Ok(transaction.put(self.protection_key(), protection.to_value()).await?)
    }

    fn protection_key(&self) -> Bytes {
        kv_types::keys::protection(self.id().0)
    }
}
