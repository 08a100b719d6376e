//! Lets a locking read pass the keys that others are inserting. It neither returns nor locks them.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::api::{BatchRequest, Isolation, LockStrength, RequestKind};
use crate::concurrency::lock_table::LockTable;
use crate::engine::{Engine, EngineError};
use crate::mvcc::{self, ReadAt};

/// The most locked keys that one scan looks up. It waits for the others.
const KEYS_MAX: usize = 4_096;

/// The locked keys of a locking read that are absent at its snapshot. REQUIRES: the read's latches.
///
/// A serializable read passes none, because their commits would outdate it.
pub(super) fn passed_by(
    batch: &BatchRequest,
    locks: &LockTable,
    engine: &dyn Engine,
) -> Result<BTreeSet<Bytes>, EngineError> {
    let mut passed = BTreeSet::new();
    let Some(txn) = batch.header.txn.as_ref().filter(|txn| txn.isolation() != Isolation::Serializable) else {
        return Ok(passed);
    };

    let mut locked = Vec::new();
    for request in &batch.requests {
        match &request.kind {
            Some(RequestKind::Scan(scan)) if batch.requests.len() == 1 && scan.lock() != LockStrength::None => {
                locked = locks.held_by_others(&scan.start, &scan.end, Some(txn.id), KEYS_MAX);
            }
            Some(RequestKind::Get(get)) if batch.header.skips_absent && !batch.header.claims => {
                locked.extend(locks.held_by_others(&get.key, &crate::keys::next(&get.key), Some(txn.id), 1));
            }
            _ => return Ok(passed),
        }
    }
    if locked.is_empty() {
        return Ok(passed);
    }

    let (reader, at) = (engine.snapshot(), ReadAt::timestamp(txn.read_timestamp));
    for key in locked {
        if mvcc::get(&*reader, &key, &at)?.value.is_none() && mvcc::find_intent(&*reader, &key)?.is_none() {
            passed.insert(key);
        }
    }
    Ok(passed)
}
