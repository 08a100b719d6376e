//! Admission control at the leaseholder: which work goes first when CPU time or replication is short.
//!
//! ```text
//!   heartbeat, push, resolution, system key ─────────────────────────────────▶ latches …
//!   lock holder ─┐
//!   normal ──────┼▶ queue, while Raft's threads are busy ──────┬─────────────▶ latches …
//!   bulk ────────┘                                             └▶ bulk window ▶ latches … ▶ pause
//! ```
//!
//! Invariants: `release_never_queues` (requests that keep locks alive or release them bypass admission, or overload would
//! feed itself); `background_yields` (a bulk write waits for the slowest live replica, for a bounded time).
//!
//! Every wait happens outside latches, and an admitted batch holds nothing of this module. Lock waits, commit waits and
//! unavailable ranges therefore cannot block other batches here. Raft messages and lease requests never pass through it.

mod bulk_window;
mod load;
mod queue;

#[cfg(test)]
mod tests;

pub(crate) use bulk_window::BulkWindow;
pub use load::{AdmissionCounts, NodeLoad};
pub(crate) use queue::BatchQueue;

use crate::api::{BatchRequest, Request, RequestKind, WorkClass};
use crate::keys;
use crate::mutation::{self, Mutant};

/// The class under which a batch is admitted; `None` if it bypasses admission.
pub(crate) fn classify(batch: &BatchRequest) -> Option<WorkClass> {
    if batch.requests.iter().any(is_release) {
        return mutation::is(Mutant::HeartbeatQueued).then_some(WorkClass::Normal);
    }

    // Nodes of cluster version 4 do not mark their bulk batches.
    let class = || if batch.is_bulk() { WorkClass::Bulk } else { batch.header.work_class() };
    batch.requests.iter().any(accesses_table).then(class)
}

/// Whether the request keeps a transaction alive, or helps to release its locks.
fn is_release(request: &Request) -> bool {
    match &request.kind {
        Some(RequestKind::EndTxn(end)) => !end.commit,
        Some(
            RequestKind::HeartbeatTxn(_)
            | RequestKind::PushTxn(_)
            | RequestKind::QueryTxn(_)
            | RequestKind::QueryIntent(_)
            | RequestKind::RecoverTxn(_)
            | RequestKind::UpdatePrepared(_)
            | RequestKind::MarkCommitted(_)
            | RequestKind::ResolveIntents(_)
            | RequestKind::ReleaseLocks(_),
        ) => true,
        _ => false,
    }
}

/// Whether the request reads, writes or locks rows, as opposed to the directory, node liveness or the catalog.
fn accesses_table(request: &Request) -> bool {
    let key = match &request.kind {
        Some(RequestKind::Get(get)) => &get.key,
        Some(RequestKind::Scan(scan)) => &scan.start,
        Some(RequestKind::Put(put)) => &put.key,
        Some(RequestKind::Delete(delete)) => &delete.key,
        Some(RequestKind::AcquireLock(lock)) => &lock.key,
        _ => return request.run().is_some(),
    };
    key.starts_with(&[keys::TABLE])
}
