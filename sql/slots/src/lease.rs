//! The lease on a slot, which a claim shares with its renewal and its readers.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use sql_error::{SqlError, code};
use sql_jobs::transact;
use txn::{Database, Timestamp};

use crate::keys;
use crate::mutation::{self, Mutant};
use crate::slot::{self, Holder, Slot, Stored};

pub const DURATION: Duration = Duration::from_secs(5);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);

pub struct Lease {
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

impl Lease {
    pub fn new(database: &Database, name: &str, pid: i32) -> Result<Arc<Lease>, SqlError> {
        let holder = Holder { node: database.gateway(), pid, since: database.now()? };
        let known = Mutex::new(Known { slot: Stored::default(), failure: None });
        Ok(Arc::new(Lease { database: database.clone(), name: name.to_owned(), holder, known }))
    }

    /// The slot, as of the last write under this lease.
    pub fn slot(&self) -> Slot {
        self.known.lock().slot.view(Timestamp::MIN)
    }

    /// Notes what a committed transaction has stored under this claim.
    pub fn stored(&self, slot: Stored) {
        let mut known = self.known.lock();
        if slot.is_lost {
            known.failure.get_or_insert_with(|| slot::lost(&self.name));
        }
        known.slot = Stored { confirmed: slot.confirmed.max(known.slot.confirmed), ..slot }.with_counts_of(&known.slot);
    }

    /// Counts a transaction that has been read. The next write under this lease stores the counts.
    pub fn count_read(&self, bytes: u64) {
        let slot = &mut self.known.lock().slot;
        slot.read_transactions += 1;
        slot.read_bytes += bytes;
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

            slot = slot.with_counts_of(&self.known.lock().slot);
            change(&mut slot);
            slot.held_until = self.database.now()?.plus(DURATION);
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

    pub async fn renew(self: Arc<Self>) {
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

    pub async fn end(&self, removes: bool) -> Result<(), SqlError> {
        transact(&self.database, |transaction| async move {
            let found = Stored::lock(&transaction, &self.name).await?;
            match found.filter(|slot| slot.holder == Some(self.holder)) {
                Some(slot) if removes || slot.is_temporary => Ok(transaction.delete(keys::slot(&self.name)).await?),
                Some(slot) => {
                    let released = Stored { holder: None, ..slot }.with_counts_of(&self.known.lock().slot);
                    released.put(&transaction).await
                }
                None => Ok(()),
            }
        })
        .await
    }

    pub async fn end_quietly(&self) {
        if let Err(error) = self.end(false).await {
            tracing::debug!(slot = self.name, %error, "failed to release a slot; its lease will run out");
        }
    }
}
