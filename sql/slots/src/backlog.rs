//! Limits the records that pile up while the log is stalled, or its job is paused.
//!
//! The log's end stands still then, so no slot seems to fall behind. Each gateway therefore counts what it has recorded
//! since a time that the log has not reached, and retires slots as if the log had grown by that much.

use std::sync::Weak;
use std::time::Duration;

use sql_error::SqlError;
use txn::Timestamp;

use crate::slots::{STALL, Slots};

const INTERVAL: Duration = Duration::from_secs(1);

/// How much the node had recorded at some time.
#[derive(Clone, Copy, Default)]
struct Mark {
    at: Timestamp,
    bytes: u64,
}

/// Ends with the node. It reads nothing while the node records nothing.
pub(crate) async fn watch(slots: Weak<Slots>) {
    let mut mark = Mark::default();
    loop {
        tokio::time::sleep(INTERVAL).await;
        let Some(slots) = slots.upgrade() else { return };
        forget_unused_areas(&slots);

        match Box::pin(check(&slots, mark)).await {
            Ok(next) => mark = next,
            Err(error) => tracing::debug!(%error, "failed to check the backlog of change records; will retry"),
        }
    }
}

fn forget_unused_areas(slots: &Slots) {
    let catalog = slots.manager.current();
    slots.log.areas.retain(|id| catalog.database_by_id(id).is_some_and(|database| !database.captures.is_empty()));
}

/// Returns the mark to count from next.
async fn check(slots: &Slots, mark: Mark) -> Result<Mark, SqlError> {
    let now = Mark { bytes: slots.cluster.recorded_bytes(), at: slots.log.database.now()? };
    if now.bytes == mark.bytes {
        return Ok(now);
    }

    let (state, stored) = slots.snapshot().await?;
    if state.resolved >= mark.at {
        // Callers of `pg_current_wal_lsn()` extend the log even while its job is paused, but they retire no slots.
        // A failure must not keep the old mark, which would hide a later stall.
        if let Err(error) = slots.limit_recording(&stored, state.end).await {
            tracing::debug!(%error, "failed to retire replication slots; will retry");
        }
        return Ok(now);
    }
    if now.at < mark.at.plus(STALL) {
        return Ok(mark);
    }

    slots.limit_recording(&stored, state.end + (now.bytes - mark.bytes)).await?;
    // Recording has stopped if all were lost, and the backlog must not count against a new slot.
    Ok(if stored.iter().all(|slot| slot.is_lost) { now } else { mark })
}
