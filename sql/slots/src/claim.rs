//! The exclusive use of a slot. A claim is a lease, so a consumer whose node has died can resume on another.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use sql_changes::Lsn;
use sql_error::{SqlError, code};
use sql_jobs::transact;
use tokio::task::JoinHandle;
use txn::{Database, Timestamp};

use crate::keys;
use crate::mutation::{self, Mutant};
use crate::reader::Reader;
use crate::slot::{self, Holder, Slot, Stored};

pub(crate) const LEASE: Duration = Duration::from_secs(5);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);

/// The use of a slot. Dropping it releases the slot in the background, or removes a temporary one.
pub struct Claim {
    pub(crate) held: Arc<Held>,
    renewal: JoinHandle<()>,
    is_released: bool,
}

/// What a claim shares with its renewal and its readers.
pub(crate) struct Held {
    pub database: Database,
    pub name: String,
    pub holder: Holder,
    known: Mutex<Known>,
}

struct Known {
    slot: Stored,
    /// Why the claim has ended.
    failure: Option<SqlError>,
}

impl Claim {
    /// Starts the renewal. The caller stores the claim afterwards, so that it is released even if the caller is dropped.
    pub(crate) fn new(database: &Database, name: &str, pid: i32) -> Result<Claim, SqlError> {
        let holder = Holder { node: database.gateway(), pid, since: database.now()? };
        let known = Mutex::new(Known { slot: Stored::default(), failure: None });
        let held = Arc::new(Held { database: database.clone(), name: name.to_owned(), holder, known });
        let renewal = database.tasks().spawn("renew a slot's claim", held.clone().renew());
        Ok(Claim { held, renewal, is_released: false })
    }

    /// The slot, as of the claim's last write.
    pub fn slot(&self) -> Slot {
        self.held.known.lock().slot.view(Timestamp::MIN)
    }

    /// Stores that the consumer no longer needs the transactions that commit below a position. A slot never moves back.
    ///
    /// # Errors
    /// 55000 if the slot is lost, and 55006 if another session has taken it over.
    pub async fn confirm(&self, lsn: Lsn) -> Result<(), SqlError> {
        if lsn > self.slot().confirmed {
            self.held.update(|slot| slot.confirmed = slot.confirmed.max(lsn.0)).await?;
        }
        self.held.check()
    }

    /// Reads the transactions that commit at or above both `start` and the confirmed position.
    pub fn read(&self, start: Lsn) -> Reader {
        let Slot { database, confirmed, .. } = self.slot();
        Reader::new(self.held.clone(), database, start.max(confirmed))
    }

    /// Releases the slot, or removes a temporary one. If that fails, the lease runs out.
    pub async fn release(mut self) {
        self.renewal.abort();
        self.held.end_quietly().await;
        self.is_released = true;
    }

    /// Removes the slot.
    ///
    /// # Errors
    /// As any write.
    pub async fn remove(mut self) -> Result<(), SqlError> {
        self.renewal.abort();
        self.held.end(true).await?;
        self.is_released = true;
        Ok(())
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.renewal.abort();
        if !self.is_released {
            let held = self.held.clone();
            self.held.database.tasks().spawn("release a slot", async move { held.end_quietly().await });
        }
    }
}

impl Held {
    /// Notes what a committed transaction has stored under this claim.
    pub fn stored(&self, slot: Stored) {
        let mut known = self.known.lock();
        if slot.is_lost {
            known.failure.get_or_insert_with(|| slot::lost(&self.name));
        }
        known.slot = Stored { confirmed: slot.confirmed.max(known.slot.confirmed), ..slot };
    }

    /// Fails if the claim is known to have ended, or the slot to be lost.
    pub fn check(&self) -> Result<(), SqlError> {
        self.known.lock().failure.clone().map_or(Ok(()), Err)
    }

    /// Changes the slot, and extends the lease.
    pub async fn update(&self, change: impl Fn(&mut Stored) + Send + Sync) -> Result<(), SqlError> {
        let change = &change;
        let updated = transact(&self.database, |transaction| async move {
            let found = Stored::lock(&transaction, &self.name).await?;
            let is_own = |slot: &Stored| slot.holder == Some(self.holder) || mutation::is(Mutant::StaleReaderConfirms);
            let Some(mut slot) = found.filter(is_own) else { return Ok(None) };

            change(&mut slot);
            slot.held_until = self.database.now()?.plus(LEASE);
            slot.put(&transaction).await?;
            Ok(Some(slot))
        });

        let Some(slot) = updated.await? else {
            let message = format!("replication slot \"{}\" was dropped or taken over by another session", self.name);
            return Err(self.known.lock().failure.insert(SqlError::new(code::OBJECT_IN_USE, message)).clone());
        };
        assert!(
            slot.holder == Some(self.holder) || mutation::is(Mutant::StaleReaderConfirms),
            "slot_has_one_reader: a former claim has changed the slot"
        );
        self.stored(slot);
        Ok(())
    }

    async fn renew(self: Arc<Self>) {
        loop {
            tokio::time::sleep(RENEWAL_INTERVAL).await;
            let is_stored = self.known.lock().slot.holder.is_some();
            if is_stored && let Err(error) = self.update(|_| {}).await {
                tracing::debug!(slot = self.name, %error, "failed to renew a slot's claim");
                if error.code == code::OBJECT_IN_USE {
                    return;
                }
            }
        }
    }

    async fn end(&self, removes: bool) -> Result<(), SqlError> {
        transact(&self.database, |transaction| async move {
            let found = Stored::lock(&transaction, &self.name).await?;
            match found.filter(|slot| slot.holder == Some(self.holder)) {
                Some(slot) if removes || slot.is_temporary => Ok(transaction.delete(keys::slot(&self.name)).await?),
                Some(slot) => Stored { holder: None, ..slot }.put(&transaction).await,
                None => Ok(()),
            }
        })
        .await
    }

    async fn end_quietly(&self) {
        if let Err(error) = self.end(false).await {
            tracing::debug!(slot = self.name, %error, "failed to release a slot; its lease will run out");
        }
    }
}
