//! Frees what no consumer needs: abandoned slots, the log behind all slots, and the captures of slots that are gone.

use std::sync::Arc;
use std::time::Duration;

use sql_catalog::{Capture, DatabaseDescriptor, Descriptor, JobLocks};
use sql_changes::Lsn;
use sql_error::SqlError;
use sql_jobs::transact;
use txn::LockStrength;

use crate::keys;
use crate::slot::Stored;
use crate::slots::Slots;
use crate::trim::trim;

/// How long the end of a capture waits for DDL in its database, before the next round tries again.
const LOCK_PATIENCE: Duration = Duration::from_millis(100);

impl Slots {
    /// Runs one round on a snapshot of the slots and the log's end. See [`trim`] for `deleted`.
    pub(crate) async fn maintain(&self, slots: &[Stored], end: u64, deleted: &mut Lsn) -> Result<(), SqlError> {
        // Each part limits the use of disks, so one that is blocked must not hold up the other.
        let limited = self.limit_recording(slots, end).await;

        // A slot that is created after the snapshot starts at or above its end.
        let needed = slots.iter().filter(|slot| !slot.is_lost).map(|slot| slot.confirmed).fold(end, u64::min);
        trim(&self.log.database, deleted, Lsn(needed)).await.and(limited)
    }

    /// Retires slots, and ends the captures that none of `slots` needed before that.
    pub(crate) async fn limit_recording(&self, slots: &[Stored], end: u64) -> Result<(), SqlError> {
        let mut result = Ok(());
        for slot in slots {
            result = result.and(self.retire(slot, end).await);
        }

        let catalog = self.manager.current();
        for database in catalog.databases() {
            if database.captures.iter().any(|capture| !slots.iter().any(|slot| needs(slot, capture))) {
                result = result.and(Box::pin(self.end_captures(database.id)).await);
            }
        }
        result
    }

    /// Removes a slot whose session or database is gone, and marks one as lost that is too far behind.
    async fn retire(&self, seen: &Stored, end: u64) -> Result<(), SqlError> {
        let database = &self.log.database;
        let has_database = || self.manager.current().database_by_id(seen.database).is_some();
        if !has_database() {
            self.manager.refresh().await?;
        }

        let now = database.now()?;
        let is_gone = &|slot: &Stored| slot.is_abandoned(now) || !has_database();
        let is_overrun = &|slot: &Stored| {
            !slot.is_lost && self.cluster.keep_bytes().is_some_and(|limit| end.saturating_sub(slot.confirmed) > limit)
        };
        if !is_gone(seen) && !is_overrun(seen) {
            return Ok(());
        }

        transact(database, |transaction| async move {
            match Stored::lock(&transaction, &seen.name).await?.filter(|slot| slot.created_ns == seen.created_ns) {
                Some(slot) if is_gone(&slot) => Ok(transaction.delete(keys::slot(&slot.name)).await?),
                Some(slot) if is_overrun(&slot) => {
                    tracing::warn!(
                        slot = slot.name,
                        "a replication slot has exceeded max_slot_wal_keep_size, and is lost"
                    );
                    Stored { is_lost: true, ..slot }.put(&transaction).await
                }
                _ => Ok(()),
            }
        })
        .await
    }

    async fn end_captures(&self, id: u32) -> Result<(), SqlError> {
        let mut locks = JobLocks::new(&self.manager, &Arc::default(), &[]);
        let mut step = locks.begin().await?;
        step.transaction.set_lock_timeout(Some(LOCK_PATIENCE));
        let Some(old) = step.catalog().database_by_id(id).cloned() else { return Ok(()) };

        // Read after the catalog, so it has the slot of every capture. One that has ended never comes back.
        let mut captures = Vec::new();
        for capture in &old.captures {
            let key = &keys::slot(&capture.slot);
            let read = |reader: Arc<txn::Transaction>| async move {
                keys::get(&reader, key.clone(), LockStrength::None).await
            };
            if transact(&self.log.database, read).await?.is_some_and(|slot| needs(&slot, capture)) {
                captures.push(capture.clone());
            }
        }
        if captures == old.captures {
            return Ok(());
        }

        step.put(Descriptor::Database(DatabaseDescriptor { captures, ..DatabaseDescriptor::clone(&old) })).await?;
        locks.commit(step).await
    }
}

fn needs(slot: &Stored, capture: &Capture) -> bool {
    slot.name == capture.slot && slot.created_ns == capture.created_ns && !slot.is_lost
}
