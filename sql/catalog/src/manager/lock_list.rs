//! Changes the stored list of table locks. Each change is a catalog version.

use std::sync::atomic::Ordering;
use std::time::Duration;

use sql_error::SqlError;
use tokio::time::timeout;
use txn::TxnOptions;

use super::{CatalogManager, prepare_retry};
use crate::lock_queue::Holdings;
use crate::peer_message::{CatalogUpdate, SyncRequest};
use crate::{Catalog, Descriptor, ExplicitLock, TableDescriptor, TableLock};

/// A condition on the newest catalog.
type Condition<'a> = &'a (dyn Fn(&Catalog) -> bool + Sync);

impl CatalogManager {
    /// A unique identity for a lock, so that a late release cannot remove a later lock.
    pub(crate) fn new_holder(&self) -> TableLock {
        let number = self.next_lock.fetch_add(1, Ordering::Relaxed);
        TableLock { node: self.node, incarnation: self.incarnation, number }
    }

    /// Adds locks to the list, unless they are blocked. They are not granted yet.
    pub(crate) async fn enqueue_locks(
        &self,
        locks: &[ExplicitLock],
        holdings: &Holdings,
        is_blocked: Condition<'_>,
        lock_timeout: Option<Duration>,
    ) -> Result<Option<SyncRequest>, SqlError> {
        // NOWAIT is about the table, so it waits for the version key like the shortest timeout.
        let lock_timeout = lock_timeout.map(|limit| limit.max(Duration::from_millis(1)));
        self.update_locks(lock_timeout, &|newest| {
            let locks = holdings.insert(&newest.explicit_locks, locks);
            (!is_blocked(newest)).then(|| CatalogUpdate { locks, ..CatalogUpdate::default() })
        })
        .await
    }

    /// Stores another order of the list, if `reorder` returns one.
    pub(crate) async fn reorder_locks(
        &self,
        reorder: &(dyn Fn(&Catalog) -> Option<Vec<ExplicitLock>> + Sync),
    ) -> Result<(), SqlError> {
        let update = |newest: &Catalog| Some(CatalogUpdate { locks: reorder(newest)?, ..CatalogUpdate::default() });
        if let Some(news) = self.update_locks(None, &update).await? {
            self.broadcast(news).await;
        }
        Ok(())
    }

    /// Removes the locks of these holders: from the list, and from the descriptors of `tables`, where the previous
    /// release keeps those of its DDL.
    pub(crate) async fn remove_locks(&self, holders: &[TableLock], tables: &[u32]) -> Result<(), SqlError> {
        let remove = |newest: &Catalog| {
            let mut update = CatalogUpdate { locks: newest.explicit_locks.clone(), ..CatalogUpdate::default() };
            update.locks.retain(|lock| !holders.contains(&lock.holder));

            for table in tables.iter().filter_map(|id| newest.table(*id)) {
                if table.lock.as_ref().is_some_and(|holder| holders.contains(holder)) {
                    let table =
                        TableDescriptor { lock: None, version: table.version + 1, ..table.descriptor().clone() };
                    update.objects.push((table.id, Some(Descriptor::Table(Box::new(table)))));
                }
            }
            Some(update).filter(|update| update.locks != newest.explicit_locks || !update.objects.is_empty())
        };

        if let Some(news) = self.update_locks(None, &remove).await? {
            self.broadcast(news).await;
        }
        Ok(())
    }

    /// Waits until the current catalog no longer blocks a request for `tables`. Removes the locks of dead nodes meanwhile.
    pub(crate) async fn wait_while(
        &self,
        is_blocked: Condition<'_>,
        tables: &[u32],
        lock_timeout: Option<Duration>,
    ) -> Result<(), SqlError> {
        let is_free = || !is_blocked(&self.current());
        if is_free() {
            return Ok(());
        }
        if lock_timeout == Some(Duration::ZERO) {
            self.remove_dead_locks(tables).await?;
            return if is_free() { Ok(()) } else { Err(SqlError::lock_timeout()) };
        }

        let _span = traces::span!("table lock wait", table_id = tables.first());
        let freed = async {
            let mut changes = self.changed.subscribe();
            let interval = Duration::from_millis(2 * self.settings.catalog_poll_ms);
            while timeout(interval, changes.wait_for(|()| is_free())).await.is_err() {
                self.remove_dead_locks(tables).await?;
            }
            Ok(())
        };
        match lock_timeout {
            Some(limit) => timeout(limit, freed).await.unwrap_or_else(|_| Err(SqlError::lock_timeout())),
            None => freed.await,
        }
    }

    /// Returns when the current catalog no longer meets a condition.
    pub(crate) async fn until_not(&self, condition: Condition<'_>) {
        _ = self.changed.subscribe().wait_for(|()| !condition(&self.current())).await;
    }

    async fn remove_dead_locks(&self, tables: &[u32]) -> Result<(), SqlError> {
        self.refresh().await?;
        let current = self.current();
        let alive = self.leaseholders().await?;

        let mut dead = Vec::from_iter(current.explicit_locks.iter().map(|lock| lock.holder.clone()));
        dead.extend(tables.iter().filter_map(|id| current.table(*id)?.lock.clone()));
        dead.retain(|holder| !alive.contains(&(holder.node, holder.incarnation)));
        if dead.is_empty() { Ok(()) } else { self.remove_locks(&dead, tables).await }
    }

    async fn update_locks(
        &self,
        lock_timeout: Option<Duration>,
        update: &(dyn Fn(&Catalog) -> Option<CatalogUpdate> + Sync),
    ) -> Result<Option<SyncRequest>, SqlError> {
        loop {
            // Locks take effect by the nodes' answers, not by their timestamps, so they need no commit wait.
            let transaction =
                self.database.begin(TxnOptions { relaxed: true, lock_timeout, ..TxnOptions::default() })?;
            let attempt = async {
                let newest = self.lock_version(&transaction).await?;
                let Some(update) = update(&newest) else {
                    self.install(newest, transaction.read_timestamp());
                    transaction.rollback().await;
                    return Ok(None);
                };
                self.commit_version(&transaction, &newest, &newest, update).await.map(Some)
            };
            match attempt.await {
                Err(error) => prepare_retry(&transaction, error).await?,
                done => return done,
            }
        }
    }
}
