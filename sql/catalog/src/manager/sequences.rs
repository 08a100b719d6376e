//! The catalog lease's part in caching sequence values. See [`crate::sequence_cache`].

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_error::SqlError;

use super::CatalogManager;
use crate::sequence_cache::BlockLease;
use crate::{Catalog, SequenceDescriptor, keys, store};

impl Catalog {
    /// Whether a schema's sequences use blocks by default, because their counters may be in another region.
    pub fn prefers_sequence_blocks(&self, schema_id: u32) -> bool {
        let database = self.schema_by_id(schema_id).and_then(|schema| self.database_by_id(schema.database_id));
        !self.is_temporary(schema_id) && database.is_some_and(|database| database.regions.is_some())
    }
}

impl CatalogManager {
    /// A sequence's definition for a transaction that sees `pinned`, and the current conditions for its blocks. Sequences
    /// are not transactional, so the newest definition counts unless the transaction has its own. Sends nothing while
    /// the catalog lease lasts.
    ///
    /// # Errors
    /// As [`CatalogManager::ensure_lease`].
    pub async fn lease_sequence(
        &self,
        pinned: &Catalog,
        sequence: &Arc<SequenceDescriptor>,
    ) -> Result<(Arc<SequenceDescriptor>, BlockLease), SqlError> {
        let (now, expiration) = loop {
            let now = self.database.now()?;
            let expiration = self.pins.lock().expiration.clone();
            if now < expiration.get() {
                break (now, expiration);
            }
            self.ensure_lease().await?;
        };

        // Loaded after the lease was checked: a new lease comes with a new catalog.
        let current = self.current.load();
        let is_superseded = pinned.version < current.version && !pinned.uncommitted_sequences.contains(&sequence.id);
        let sequence = current.sequence(sequence.id).filter(|_| is_superseded).unwrap_or(sequence).clone();
        let generation = self.sequence_cache.generation(sequence.counter().id);
        Ok((sequence, BlockLease { generation, epoch: current.sequence_epoch, expiration, now }))
    }

    /// Revokes all blocks of all sequences. Returns once every node has seen that or lost its lease.
    ///
    /// # Errors
    /// As [`CatalogManager::wait_until_known`].
    pub async fn raise_sequence_epoch(&self) -> Result<(), SqlError> {
        self.retrying(|transaction| async move {
            let version = store::bump_version(&transaction, &BTreeSet::new()).await?;
            store::write_counter(&transaction, keys::sequence_epoch_key(), version).await
        })
        .await?;

        self.refresh().await?;
        self.wait_until_known().await
    }
}
