//! Statistics in the keyspace. Beside those of each table lies a small key that says when they were taken: nodes poll only these.

use sql_error::SqlError;
use txn::{LockStrength, TxnOptions};

use super::CatalogManager;
use crate::peer_message::SyncRequest;
use crate::{TableStatistics, keys, store};

impl CatalogManager {
    /// Stores the statistics of a table. This node plans by them at once, the others once they have polled.
    ///
    /// # Errors
    /// As any write.
    pub async fn publish_statistics(&self, table: u32, mut statistics: TableStatistics) -> Result<(), SqlError> {
        // They are stored in the system ranges, and cached by every node.
        let catalog = self.current();
        if catalog.table(table).is_none_or(|table| catalog.is_confined(table)) {
            statistics.remove_values();
        }

        let (encoded, taken_ns) = (&store::encode(&statistics)?, statistics.taken_ns);
        let written = self.retrying(|transaction| async move {
            transaction.put(keys::statistics_key(table), encoded.clone()).await?;
            store::write_counter(&transaction, keys::analyzed_key(table), taken_ns).await
        });
        written.await.map(|()| self.current().statistics.install(table, statistics))
    }

    /// Asks the live nodes to poll now, and waits briefly for them.
    pub async fn announce_statistics(&self) {
        self.broadcast(SyncRequest { version: self.version(), has_statistics: true, ..SyncRequest::default() }).await;
    }

    /// Reads the statistics that are new to this node, and removes those of tables that were dropped.
    ///
    /// # Errors
    /// As any read or write.
    pub async fn poll_statistics(&self) -> Result<(), SqlError> {
        let past = self.database.begin(TxnOptions { as_of: Some(self.database.now()?), ..TxnOptions::default() })?;
        let known = self.current().statistics.clone();
        known.retain(|table| self.current().table(table).is_some());
        for (key, taken_ns) in store::read_span(&past, keys::analyzed_span()).await? {
            let Some(table) = key.last_chunk().copied().map(u32::from_be_bytes) else { continue };
            if self.current().table(table).is_none() {
                // It may as well be so new that this node has not heard of it.
                if past.get(keys::descriptor_key(table), LockStrength::None).await?.is_none() {
                    self.remove_statistics(table).await?;
                }
            } else if known.taken_ns(table) < store::decode_counter(&taken_ns)?
                && let Some(encoded) = past.get(keys::statistics_key(table), LockStrength::None).await?
            {
                known.install(table, store::decode(&encoded)?);
            }
        }
        Ok(())
    }

    async fn remove_statistics(&self, table: u32) -> Result<(), SqlError> {
        let removed = self.retrying(|transaction| async move {
            transaction.delete(keys::statistics_key(table)).await?;
            Ok(transaction.delete(keys::analyzed_key(table)).await?)
        });
        removed.await
    }
}
