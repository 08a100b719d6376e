//! What SQL has to do with garbage collection: it says what its transactions still read, and clears what was dropped once its time is over.

use std::sync::Arc;
use std::time::Duration;

use sql_catalog::dropped::DroppedIndex;
use sql_catalog::{dropped, index_span, large_values_id, staged};
use sql_error::SqlError;
use txn::{Span, Timestamp};

use super::Shared;

/// How often the node says what its transactions read.
const PROTECT_INTERVAL: Duration = Duration::from_millis(500);

/// Starts both loops. They end with the node.
pub(super) fn start(shared: &Arc<Shared>) {
    let node = Arc::downgrade(shared);
    shared.tasks.spawn("protect snapshots", async move {
        while node.upgrade().map(|shared| shared.protect_snapshots()).is_some() {
            tokio::time::sleep(PROTECT_INTERVAL).await;
        }
    });
    let (node, pause) = (Arc::downgrade(shared), shared.sweep_interval);
    shared.tasks.spawn("clear dropped indexes", async move {
        loop {
            tokio::time::sleep(pause).await;
            let Some(shared) = node.upgrade() else { return };
            if let Err(error) = shared.clear_expired().await {
                tracing::debug!(%error, "the dropped indexes were not read");
            }
        }
    });
}

impl Shared {
    fn protect_snapshots(&self) {
        if let Ok(now) = self.database.now() {
            self.cluster.protect(self.manager.oldest_snapshot().map_or(now, |oldest| oldest.min(now)));
        }
    }

    /// The first node that lives does it. Two that believe so do no harm.
    async fn clear_expired(&self) -> Result<(), SqlError> {
        if self.cluster.nodes().iter().any(|node| node.live && node.node_id < self.database.gateway()) {
            return Ok(());
        }
        if let Err(error) = sql_catalog::prepared::sweep(&self.database).await {
            tracing::debug!(%error, "failed to sweep the prepared transactions; will retry");
        }
        for index in dropped::list(&self.database).await? {
            if let Err(error) = self.clear_if_expired(index).await {
                tracing::info!(%error, ?index, "failed to clear a dropped index; will retry");
            }
        }
        staged::drop_abandoned(&self.database).await?;
        sql_catalog::provisional_zones::sweep(&self.database).await
    }

    async fn clear_if_expired(&self, index: DroppedIndex) -> Result<(), SqlError> {
        let (start, end) = index_span(index.table_id, index.index_id);
        if self.cluster.has_expired(Span { start, end }, index.unused_since).await? {
            self.clear_index(index.table_id, index.index_id, index.unused_since).await?;
            dropped::forget(&self.database, index).await?;
        }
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
