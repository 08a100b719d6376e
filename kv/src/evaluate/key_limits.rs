//! Refuses requests whose keys the storage engine could not take, now or in a later step: an intent must be able to
//! become a version, and its transaction to write a record. See [`crate::limits`].

use crate::api::{AcquireLock, BatchRequest, Delete, Increment, KvError, Put, RequestKind};
use crate::limits;

/// Checks every key that the batch writes. Reads may name keys of any length.
pub(crate) fn check_key_limits(batch: &BatchRequest) -> Result<(), KvError> {
    if let Some(txn) = &batch.header.txn {
        limits::check_local(&txn.anchor)?;
    }

    for request in &batch.requests {
        match &request.kind {
            Some(
                RequestKind::Put(Put { key, .. })
                | RequestKind::Delete(Delete { key, .. })
                | RequestKind::Increment(Increment { key, .. }),
            ) => limits::check_versioned(key)?,
            Some(RequestKind::AcquireLock(AcquireLock { key, .. })) => limits::check_local(key)?,
            _ => {}
        }
        if let Some(run) = request.run() {
            run.entries().try_for_each(|(key, _)| limits::check_versioned(key))?;
        }
    }
    Ok(())
}
