//! Lets a locking scan pass the keys that others are inserting. It neither returns nor locks them.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::api::{BatchRequest, Isolation, LockStrength, Request, RequestKind};
use crate::concurrency::lock_table::LockTable;
use crate::engine::{Engine, EngineError};
use crate::mvcc::{self, ReadAt};

/// The most locked keys that one scan looks up. It waits for the others.
const KEYS_MAX: usize = 4_096;

/// The locked keys in the span of a locking scan that are absent at its snapshot. REQUIRES: the scan's latches.
///
/// A serializable scan passes none, because their commits would outdate it.
pub(super) fn passed_by(
    batch: &BatchRequest,
    locks: &LockTable,
    engine: &dyn Engine,
) -> Result<BTreeSet<Bytes>, EngineError> {
    let mut passed = BTreeSet::new();
    let (Some(txn), [Request { kind: Some(RequestKind::Scan(scan)) }]) = (&batch.header.txn, &batch.requests[..])
    else {
        return Ok(passed);
    };
    if scan.lock() == LockStrength::None || txn.isolation() == Isolation::Serializable {
        return Ok(passed);
    }

    let (reader, at) = (engine.snapshot(), ReadAt::timestamp(txn.read_timestamp));
    for key in locks.held_by_others(&scan.start, &scan.end, Some(txn.id), KEYS_MAX) {
        if mvcc::get(&*reader, &key, &at)?.value.is_none() && mvcc::find_intent(&*reader, &key)?.is_none() {
            passed.insert(key);
        }
    }
    Ok(passed)
}
