//! The exclusive use of a slot. A claim is a lease, so a consumer whose node has died can resume on another.

use std::sync::Arc;

use sql_changes::Lsn;
use sql_error::SqlError;
use tokio::task::JoinHandle;
use txn::Database;

use crate::lease::Lease;
use crate::reader::Reader;
use crate::slot::Slot;

/// The use of a slot. Dropping it releases the slot in the background, or removes a temporary one.
pub struct Claim {
    pub(crate) lease: Arc<Lease>,
    renewal: JoinHandle<()>,
    is_released: bool,
}

impl Claim {
    /// Starts the renewal. The caller stores the claim afterwards, so that it is released even if the caller is dropped.
    pub(crate) fn new(database: &Database, name: &str, pid: i32) -> Result<Claim, SqlError> {
        let lease = Lease::new(database, name, pid)?;
        let renewal = database.tasks().spawn("renew a slot's claim", lease.clone().renew());
        Ok(Claim { lease, renewal, is_released: false })
    }

    /// The slot, as of the claim's last write.
    pub fn slot(&self) -> Slot {
        self.lease.slot()
    }

    /// Tests what the last write under this claim has found.
    ///
    /// # Errors
    /// 55000 if the slot is lost, and 55006 if another session has taken it over.
    pub fn check(&self) -> Result<(), SqlError> {
        self.lease.check()
    }

    /// Stores that the consumer no longer needs the transactions that commit below a position. A slot never moves back.
    ///
    /// # Errors
    /// 55000 if the slot is lost, and 55006 if another session has taken it over.
    pub async fn confirm(&self, lsn: Lsn) -> Result<(), SqlError> {
        if lsn > self.slot().confirmed {
            self.lease.update(|slot| slot.confirmed = slot.confirmed.max(lsn.0)).await?;
        }
        self.lease.check()
    }

    /// Makes a temporary slot permanent.
    ///
    /// # Errors
    /// 55006 if it was dropped or taken over.
    pub async fn persist(&self) -> Result<(), SqlError> {
        self.lease.update(|slot| slot.is_temporary = false).await
    }

    /// Reads the transactions that commit at or above both `start` and the confirmed position.
    pub fn read(&self, start: Lsn) -> Reader {
        let Slot { database, confirmed, .. } = self.slot();
        Reader::new(self.lease.clone(), database, start.max(confirmed))
    }

    /// Releases the slot, or removes a temporary one. If that fails, the lease runs out.
    pub async fn release(mut self) {
        self.renewal.abort();
        self.lease.end_quietly().await;
        self.is_released = true;
    }

    /// Removes the slot.
    ///
    /// # Errors
    /// As any write.
    pub async fn remove(mut self) -> Result<(), SqlError> {
        self.renewal.abort();
        self.lease.end(true).await?;
        self.is_released = true;
        Ok(())
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.renewal.abort();
        if !self.is_released {
            let lease = self.lease.clone();
            self.lease.database.tasks().spawn("release a slot", async move { lease.end_quietly().await });
        }
    }
}
