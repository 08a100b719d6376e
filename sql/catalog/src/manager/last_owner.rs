//! The owner of a dropped object.

use sql_error::SqlError;
use txn::{LockStrength, Timestamp, TxnOptions};

use super::CatalogManager;
use crate::{Descriptor, keys, store};

impl CatalogManager {
    /// The role that owned an object when it was dropped. REQUIRES: the object existed at `existed_at`.
    ///
    /// # Errors
    /// As any historical read.
    pub async fn last_owner(&self, id: u32, existed_at: Timestamp) -> Result<Option<u32>, SqlError> {
        let mut owner = self.owner_at(id, existed_at).await?;
        let mut existed_ns = existed_at.wall_ns;
        let mut gone_ns = self.database.now()?.wall_ns;

        // OIDs are not reused, so a binary search over time finds the descriptor's last version.
        while existed_ns + 1 < gone_ns {
            let middle_ns = existed_ns.midpoint(gone_ns);
            match self.owner_at(id, Timestamp::new(middle_ns, 0)).await? {
                None => gone_ns = middle_ns,
                found => (owner, existed_ns) = (found, middle_ns),
            }
        }
        Ok(owner)
    }

    async fn owner_at(&self, id: u32, timestamp: Timestamp) -> Result<Option<u32>, SqlError> {
        let transaction = self.database.begin(TxnOptions { as_of: Some(timestamp), ..TxnOptions::default() })?;
        let value = transaction.get(keys::descriptor_key(id), LockStrength::None).await?;
        transaction.commit().await?;

        let descriptor: Option<Descriptor> = value.map(|value| store::decode(&value)).transpose()?;
        Ok(descriptor.as_ref().and_then(|object: &Descriptor| object.header().owner))
    }
}
