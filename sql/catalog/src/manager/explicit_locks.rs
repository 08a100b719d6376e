//! The strong modes of LOCK TABLE.
//!
//! ```text
//!   locker     enters its lock in the list ─▶ every node has heard, or its lease has run out ─▶ no older use conflicts ─▶ granted
//!   statement  notes its use ─▶ looks at the list of its node ─▶ a conflict: takes the note back, and waits
//! ```
//!
//! Each writes before it reads what the other writes, so one of them sees the other. A node that was not waited for has lost its
//! lease, and its transactions commit only if the list is unchanged (`lease_bounds_use`).

use std::time::Duration;

use sql_error::SqlError;
use txn::Transaction;

use super::locks::Attempt;
use super::{CatalogManager, Pin};
use crate::{ExplicitLock, Table, TableLock, store};

impl CatalogManager {
    /// Takes an explicit lock, behind those of the list that are in its way. Otherwise as [`CatalogManager::lock_table`].
    ///
    /// # Errors
    /// 55P03 when others keep the table for too long.
    pub async fn lock_explicitly(
        &self,
        table: &Table,
        lock: &ExplicitLock,
        is_in_the_way: &(dyn Fn(&ExplicitLock) -> bool + Sync),
        own: &Pin,
        lock_timeout: Option<Duration>,
    ) -> Result<(), SqlError> {
        let attempt = || {
            self.retrying(move |transaction| async move {
                let mut locks = self.living(&transaction, &store::get_explicit_locks(&transaction).await?).await?;
                if locks.iter().any(is_in_the_way) {
                    return Ok(Attempt::Busy);
                }
                locks.push(lock.clone());
                store::put_explicit_locks(&transaction, &locks).await.map(Attempt::Locked)
            })
        };
        self.acquire(table, lock.mode, own, lock_timeout, attempt).await
    }

    /// Removes the explicit locks of these holders and of all that are dead, and puts the newest catalog in force.
    pub async fn release_explicit_locks(&self, holders: &[TableLock]) -> Result<(), SqlError> {
        let has_changed = self.retrying(|transaction| async move {
            let all = store::get_explicit_locks(&transaction).await?;
            let mut left = self.living(&transaction, &all).await?;
            left.retain(|lock| !holders.contains(&lock.holder));
            if left != all {
                store::put_explicit_locks(&transaction, &left).await?;
            }
            Ok(left != all)
        });
        if has_changed.await? {
            self.announce(false);
        }
        self.refresh().await
    }

    /// Returns once an explicit lock is gone; gives up after `lock_timeout`.
    ///
    /// # Errors
    /// 55P03.
    pub async fn wait_released(&self, lock: &ExplicitLock, lock_timeout: Option<Duration>) -> Result<(), SqlError> {
        let name = self.current().table(lock.table).map_or_else(|| lock.table.to_string(), |table| table.name.clone());
        let obstacle = format!("relation \"{name}\" is locked by another transaction");
        let stands = || self.current().explicit_locks.contains(lock);
        self.wait_while(stands, obstacle, lock_timeout, || self.release_explicit_locks(&[])).await
    }

    async fn living(&self, transaction: &Transaction, locks: &[ExplicitLock]) -> Result<Vec<ExplicitLock>, SqlError> {
        let mut living = Vec::new();
        for lock in locks {
            if self.is_alive(transaction, &lock.holder).await? {
                living.push(lock.clone());
            }
        }
        Ok(living)
    }
}
