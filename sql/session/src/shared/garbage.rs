//! Clears dropped indexes once their history has expired.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use sql_catalog::dropped::DroppedIndex;
use sql_catalog::{dropped, index_span, large_values_id, staged};
use sql_error::SqlError;
use tokio::time::Instant;
use txn::{Span, Timestamp};

use super::Shared;

/// Clearing an index that was never public raises no threshold, so the tasks of a canceled job can still write to it. It is
/// cleared again after this long, by when they have stopped.
const LATE_BACKFILL_TIME: Duration = Duration::from_secs(60);

/// When this node first cleared such indexes, by their table and index IDs.
type Cleared = BTreeMap<(u32, u32), Instant>;

/// Starts the loop. It ends with the node.
pub(super) fn start(shared: &Arc<Shared>) {
    let (node, pause) = (Arc::downgrade(shared), shared.sweep_interval);
    shared.tasks.spawn("clear dropped indexes", async move {
        let mut cleared = Cleared::new();
        loop {
            tokio::time::sleep(pause).await;
            let Some(shared) = node.upgrade() else { return };
            if let Err(error) = shared.clear_expired(&mut cleared).await {
                tracing::debug!(%error, "the dropped indexes were not read");
            }
        }
    });
}

impl Shared {
    /// The first node that lives does it. Two that believe so do no harm.
    async fn clear_expired(&self, cleared: &mut Cleared) -> Result<(), SqlError> {
        if self.cluster.nodes().iter().any(|node| node.live && node.node_id < self.database.gateway()) {
            return Ok(());
        }
        if let Err(error) = sql_catalog::prepared::sweep(&self.database).await {
            tracing::debug!(%error, "failed to sweep the prepared transactions; will retry");
        }
        for index in dropped::list(&self.database).await? {
            if let Err(error) = self.clear_if_expired(index, cleared).await {
                tracing::info!(%error, ?index, "failed to clear a dropped index; will retry");
            }
        }
        staged::drop_abandoned(&self.database).await?;
        sql_catalog::provisional_zones::sweep(&self.database).await
    }

    async fn clear_if_expired(&self, index: DroppedIndex, cleared: &mut Cleared) -> Result<(), SqlError> {
        let id = (index.table_id, index.index_id);
        let (start, end) = index_span(index.table_id, index.index_id);
        // If the system range was split, loss-of-quorum recovery can undo a drop in the catalog and leave its record.
        let is_in_use =
            self.manager.current().table(index.table_id).is_some_and(|table| table.has_index_at(index.index_id));
        if is_in_use
            || cleared.get(&id).is_some_and(|at| at.elapsed() < LATE_BACKFILL_TIME)
            || !self.cluster.has_expired(Span { start, end }, index.unused_since).await?
        {
            return Ok(());
        }

        self.clear_index(index.table_id, index.index_id, index.unused_since).await?;
        if index.unused_since == Timestamp::MIN && !cleared.contains_key(&id) {
            cleared.insert(id, Instant::now());
            return Ok(());
        }
        dropped::forget(&self.database, index).await?;
        cleared.remove(&id);
        Ok(())
    }

    /// Removes the entries and large values of an index, and lets its ranges be merged.
    pub async fn clear_index(&self, table_id: u32, index_id: u32, unused_since: Timestamp) -> Result<(), SqlError> {
        // Large values are read only through their rows, whose range refuses reads of the past from now on.
        for (id, unused_since) in [(index_id, unused_since), (large_values_id(index_id), Timestamp::MIN)] {
            let (start, end) = index_span(table_id, id);
            self.database.clear_span(Span { start: start.clone(), end: end.clone() }, unused_since).await?;
            self.cluster.unsplit(start, end).await?;
        }
        Ok(())
    }
}
