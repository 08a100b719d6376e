//! A large COPY into an empty table: loaded aside as sorted runs, into new indexes that then take the place of the table's own.
//!
//! ```text
//!   many rows, and the table is empty ─▶ new indexes, filled under no lock ─┬─ it is still empty, and can be locked at once
//!                                                                           │     ─▶ its descriptor names the new ones, as after TRUNCATE
//!                                                                           └─ otherwise ─▶ the rows are read back, and inserted
//! ```
//!
//! That spares an intent for each row, and its resolution. Others read and write the table meanwhile as ever, but one who inserts a key
//! of the load does not wait for it: the load fails in the end, as if it had come second.
//!
//! It is only for a COPY that is a transaction by itself, so that the lock is held for a commit and no longer. And it gives way to all
//! transaction blocks of its database: one that began before a table was altered cannot go on to use it.

use std::sync::Arc;
use std::time::Duration;

use sql_catalog::{IndexDescriptor, Table, TableDescriptor};
use sql_error::{SqlError, code};
use sql_execute::dml::pending::Pending;
use sql_execute::dml::rules::Rules;
use sql_execute::dml::writer::Writer;
use sql_schema::{Pages, has_rows};

use crate::session::Session;
use crate::session::table_use::altered_since_begin;

/// How long it waits for each kind of those in its way, before it does without.
const PATIENCE: Duration = Duration::from_millis(500);

/// How long it keeps others waiting for a lock that it has not got yet. Only a node that is lost just then takes so long to hear of it.
const LOCKING_MAX: Duration = Duration::from_millis(1_500);

/// How long it rests between two looks at the sessions of the cluster.
const LOOK_AGAIN: Duration = Duration::from_millis(25);

/// Whether a table's rows can be written without a look at the table itself or any other, and one place suits them as well as another.
pub(crate) fn may_stage(table: &Table) -> bool {
    let is_plain = |index: &IndexDescriptor| {
        !index.is_checked_afterwards()
            && index.bucket_count.is_none()
            && index.partitions.is_empty()
            && index.zone.is_empty()
    };
    table.foreign_keys.is_empty()
        && !table.calls_routines()
        && table.on_commit.is_none()
        && table.all_indexes().all(is_plain)
}

impl Session {
    /// The table with new indexes to be loaded; `None` if they are not likely to take the place of its own. REQUIRES: [`may_stage`].
    pub(crate) async fn stage(&mut self, table: &Table) -> Result<Option<Arc<Table>>, SqlError> {
        if self.is_split(table).await? || self.is_in_demand(table).await? || !self.is_empty_now(table).await? {
            return Ok(None);
        }
        let mut descriptor = table.descriptor().clone();
        self.ddl().give_new_places(&mut descriptor).await?;
        Ok(Some(Arc::new(Table::new(descriptor))))
    }

    /// Makes the rows that were loaded aside the table's, one way or the other.
    pub(crate) async fn end_staging(&mut self, staged: &Table) -> Result<(), SqlError> {
        let table = self
            .catalog()
            .table(staged.id)
            .cloned()
            .ok_or_else(|| SqlError::internal("a table in use has vanished"))?;
        let transaction = self.open_handle().transaction.clone();
        transaction.finish_bulk().await?;
        let isolation = transaction.isolation();
        if unless_kept_waiting(self.lock_if_empty(&table).await)? {
            return self.replace_indexes(&table, staged).await;
        }
        self.open_handle().ddl = None;
        std::mem::take(&mut self.open.locked).release().await;
        transaction.set_isolation(isolation);
        transaction.set_lock_timeout(self.settings.timeouts().lock);
        // Its snapshot may be as old as the load. The rows are not to appear to those who have begun since.
        transaction.refresh_to_now().await?;
        self.insert_staged(&table, staged).await
    }

    /// Whether somebody has laid out ranges for its rows.
    async fn is_split(&self, table: &Table) -> Result<bool, SqlError> {
        let (start, end) = table.span();
        let spans = Vec::from_iter(table.all_indexes().map(|index| table.index_span(index)));
        let ranges = self.shared.cluster.ranges(start, end).await?;
        Ok(ranges.iter().any(|range| spans.iter().any(|(start, end)| *start < range.start && range.start < *end)))
    }

    /// Whether somebody has locked the table or waits to, or may go on to use it in a transaction that has begun.
    async fn is_in_demand(&self, table: &Table) -> Result<bool, SqlError> {
        let current = self.shared.manager.current();
        Ok(current.table(table.id).is_none_or(|now| now.lock.is_some())
            || current.explicit_locks.iter().any(|lock| lock.table == table.id)
            || self.shared.resources.peers.may_have_open_block(self.activity.database_id).await?)
    }

    /// Whether it has no row, nor one that somebody is writing.
    async fn is_empty_now(&mut self, table: &Table) -> Result<bool, SqlError> {
        let transaction = self.open_handle().transaction.clone();
        transaction.refresh_to_now().await?;
        transaction.set_lock_timeout(Some(PATIENCE));
        let has_rows = has_rows(&mut self.ddl(), table).await;
        transaction.set_lock_timeout(self.settings.timeouts().lock);
        unless_kept_waiting(has_rows.map(|has_rows| !has_rows))
    }

    /// Makes the transaction one that alters the table, if that is empty. Otherwise it may have come part of the way.
    async fn lock_if_empty(&mut self, table: &Table) -> Result<bool, SqlError> {
        let gives_up_at = tokio::time::Instant::now() + PATIENCE;
        while self.is_in_demand(table).await? {
            if tokio::time::Instant::now() >= gives_up_at {
                return Ok(false);
            }
            tokio::time::sleep(LOOK_AGAIN).await;
        }
        // First without the lock, which keeps others waiting.
        if !self.is_empty_now(table).await? {
            return Ok(false);
        }
        let locked = tokio::time::timeout(LOCKING_MAX, self.lock_descriptor(table, Some(PATIENCE))).await;
        if locked.ok().transpose()?.is_none() || !self.is_empty_now(table).await? {
            return Ok(false);
        }
        self.open_handle().transaction.set_lock_timeout(Some(PATIENCE));
        self.begin_ddl().await.map(|()| true)
    }

    async fn replace_indexes(&mut self, table: &Table, staged: &Table) -> Result<(), SqlError> {
        self.take_in_locked(table.id).await?;
        // Others wait for a table's users only while the lease of their node holds.
        let as_before = |now: &Arc<Table>| {
            TableDescriptor { version: table.version, lock: None, ..now.descriptor().clone() } == *table.descriptor()
        };
        let now =
            self.catalog().table(table.id).cloned().filter(as_before).ok_or_else(|| altered_since_begin(table))?;
        table.all_indexes().for_each(|index| self.ddl().mark_stale(table.id, index.index_id));
        self.ddl().put_table(TableDescriptor { version: now.version, ..staged.descriptor().clone() }).await.map(drop)
    }

    async fn insert_staged(&mut self, table: &Arc<Table>, staged: &Table) -> Result<(), SqlError> {
        let running = self.running(Arc::from([]));
        let (rules, mut pending) = (Rules::bind(table, running.functions())?, Pending::new(&running.memory));
        let mut pages = Pages::new(&running, staged, &staged.primary);
        while let Some(page) = pages.next_rows().await? {
            let mut rows = Vec::from_iter(page.into_iter().map(|(_, row)| row));
            rows.iter_mut().try_for_each(|row| rules.compute_virtual(row, running.functions()))?;
            let inserted = Writer::new(&running, &rules, &mut pending).insert(&rows).await;
            inserted.map_err(|error| error.context(format!("COPY {}", table.name)))?;
        }
        Ok(())
    }
}

/// No, where the answer was not had for somebody's lock.
fn unless_kept_waiting(answer: Result<bool, SqlError>) -> Result<bool, SqlError> {
    match answer {
        Err(error) if error.code == code::LOCK_NOT_AVAILABLE || error.code == code::DEADLOCK_DETECTED => Ok(false),
        answer => answer,
    }
}
