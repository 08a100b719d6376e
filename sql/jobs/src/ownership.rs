//! Changes to a job that are part of a transaction on its owner.

use sql_error::SqlError;
use txn::{LockStrength, Transaction};

use crate::control::JobCommand;
use crate::record::{JobId, JobRecord};
use crate::store;

/// Locks and reads a job's record. The job makes no checkpoint until the transaction ends.
///
/// # Errors
/// 42704 if the job does not exist; as any lock.
pub async fn lock(transaction: &Transaction, id: JobId) -> Result<JobRecord, SqlError> {
    store::read(transaction, id, LockStrength::Exclusive).await
}

/// Gives an unfinished job to another role, as which it resumes from its checkpoint. REQUIRES: [`lock`].
///
/// # Errors
/// As any write.
pub async fn set_owner(transaction: &Transaction, mut record: JobRecord, owner: u32) -> Result<(), SqlError> {
    record.owner = owner;
    // Ends the current claim.
    record.node = None;
    store::write(transaction, &mut record).await
}

/// Requests an unfinished job's cancellation. Returns false if it is too late for that. REQUIRES: [`lock`].
///
/// # Errors
/// As any write.
pub async fn cancel(transaction: &Transaction, mut record: JobRecord) -> Result<bool, SqlError> {
    if JobCommand::Cancel.apply(&mut record).is_err() {
        return Ok(false);
    }
    store::write(transaction, &mut record).await.map(|()| true)
}
