//! A large COPY into an empty table: loads sorted runs into new indexes, which then replace the table's indexes.
//!
//! ```text
//!   many rows, and the table is empty ─▶ new indexes, filled under no lock ─┬─ it is still empty, and can be locked at once
//!                                                                           │     ─▶ its descriptor names the new ones, as after TRUNCATE
//!                                                                           └─ otherwise ─▶ the rows are read back, and inserted
//! ```
//!
//! This saves an intent for each row, and its resolution. Others use the table meanwhile. If one inserts a key of the
//! load, it does not wait, and the load fails in the end.
//!
//! Only a COPY that is a transaction by itself is staged, so the lock lasts for one commit. It also gives way to open
//! transaction blocks in its database, whose snapshots would be older than the new indexes.

use std::sync::Arc;
use std::time::Duration;

use sql_catalog::{CatalogPart, IndexDescriptor, LockMode, Table};
use sql_context::SessionView;
use sql_error::{RetryScope, SqlError, code};
use sql_execute::dml::pending::Pending;
use sql_execute::dml::rules::Rules;
use sql_execute::dml::writer::Writer;

use crate::change::scan::{Pages, has_rows};
use crate::context::Ddl;
use crate::state::DdlState;

/// The longest wait for a lock or an open transaction, before the load falls back to inserting its rows.
const PATIENCE: Duration = Duration::from_millis(500);

/// How long its pending lock request may block others. Only a node that has just failed takes so long to confirm it.
const LOCKING_MAX: Duration = Duration::from_millis(1_500);

/// The interval between two checks for open transactions in the cluster.
const LOOK_AGAIN: Duration = Duration::from_millis(25);

/// Whether a table's rows can be written without a look at the table itself or any other, and one place suits them as well as another.
pub fn may_stage(table: &Table, session: &SessionView) -> bool {
    let is_plain = |index: &IndexDescriptor| {
        !index.is_checked_afterwards()
            && index.bucket_count.is_none()
            && index.partitions.is_empty()
            && index.zone.is_empty()
    };
    (table.foreign_keys.is_empty() || session.is_replica())
        && !table.is_partitioned()
        && !table.calls_routines()
        && table.on_commit.is_none()
        && table.all_indexes().all(is_plain)
}

/// The table with new indexes to load; `None` if they are unlikely to replace its own. REQUIRES: [`may_stage`].
///
/// # Errors
/// As any read.
pub async fn stage(ddl: &mut Ddl<'_>, table: &Table) -> Result<Option<Arc<Table>>, SqlError> {
    if is_split(ddl, table).await? || is_in_demand(ddl, table).await? || !is_empty_now(ddl, table).await? {
        return Ok(None);
    }

    let mut descriptor = table.descriptor().clone();
    ddl.give_new_places(&mut descriptor).await?;
    Ok(Some(Arc::new(Table::new(descriptor))))
}

/// Gives the table the staged rows, by replacing its indexes or by inserting them.
///
/// # Errors
/// As INSERT.
pub async fn end_staging(ddl: &mut Ddl<'_>, staged: &Table) -> Result<(), SqlError> {
    let table = ddl.table_by_id(staged.id).ok_or_else(|| SqlError::internal("a table in use has vanished"))?;
    let transaction = ddl.host.transaction();
    transaction.finish_bulk().await?;

    if table.version == staged.version && unless_kept_waiting(lock_if_empty(ddl, &table).await)? {
        transaction.set_lock_timeout(ddl.host.settings().settings.timeouts.lock);
        table.all_indexes().for_each(|index| ddl.mark_stale(table.id, index.index_id));
        return ddl.put_table(staged.descriptor().clone()).await.map(drop);
    }

    let (locker, state) = ddl.host.locker();
    *state = None;
    std::mem::take(locker.locks).release().await;
    transaction.set_lock_timeout(locker.lock_timeout);

    // The snapshot may be as old as the load. Transactions that have begun since must not see the rows.
    transaction.refresh_to_now().await?;
    insert_staged(ddl, &table, staged).await
}

/// Whether ranges were split for its rows.
async fn is_split(ddl: &Ddl<'_>, table: &Table) -> Result<bool, SqlError> {
    let (start, end) = table.span();
    let spans = Vec::from_iter(table.all_indexes().map(|index| table.index_span(index)));
    let ranges = ddl.node.cluster.ranges(start, end).await?;
    Ok(ranges.iter().any(|range| spans.iter().any(|(start, end)| *start < range.start && range.start < *end)))
}

/// Whether the table has a lock, a lock request or a job, or an open transaction may yet use it.
async fn is_in_demand(ddl: &Ddl<'_>, table: &Table) -> Result<bool, SqlError> {
    let current = ddl.node.manager.current();
    Ok(current.table(table.id).is_none_or(|now| now.lock.is_some() || now.has_pending_change())
        || current.explicit_locks.iter().any(|lock| lock.table == table.id)
        || ddl.node.resources.peers.may_have_open_block(ddl.activity.database_id).await?)
}

/// Whether it has no rows, not even uncommitted ones.
async fn is_empty_now(ddl: &mut Ddl<'_>, table: &Table) -> Result<bool, SqlError> {
    let transaction = ddl.host.transaction();
    transaction.refresh_to_now().await?;

    transaction.set_lock_timeout(Some(PATIENCE));
    let has_rows = has_rows(&ddl.running(Arc::from([])), table).await;
    transaction.set_lock_timeout(ddl.host.settings().settings.timeouts.lock);
    unless_kept_waiting(has_rows.map(|has_rows| !has_rows))
}

/// Locks the table to change it, if it is empty. Otherwise it may leave some locks behind.
async fn lock_if_empty(ddl: &mut Ddl<'_>, table: &Table) -> Result<bool, SqlError> {
    let gives_up_at = tokio::time::Instant::now() + PATIENCE;
    while is_in_demand(ddl, table).await? {
        if tokio::time::Instant::now() >= gives_up_at {
            return Ok(false);
        }
        tokio::time::sleep(LOOK_AGAIN).await;
    }

    // First without the lock, which blocks others.
    if !is_empty_now(ddl, table).await? {
        return Ok(false);
    }

    let (mut locker, state) = ddl.host.locker();
    let writer = &mut state.get_or_insert_with(|| DdlState::new(locker.pin.writer())).writer;
    locker.lock_timeout = Some(PATIENCE);
    locker.transaction.set_lock_timeout(Some(PATIENCE));
    let locked = async {
        locker.lock_for_change(writer, &[table.id], LockMode::AccessExclusive).await?;
        writer.enter(locker.transaction, CatalogPart::Database(locker.session.database_id)).await
    };
    let is_locked = tokio::time::timeout(LOCKING_MAX, locked).await.ok().transpose()?.is_some();
    Ok(is_locked && is_empty_now(ddl, table).await?)
}

async fn insert_staged(ddl: &Ddl<'_>, table: &Arc<Table>, staged: &Table) -> Result<(), SqlError> {
    let running = ddl.running(Arc::from([]));
    let (rules, mut pending) = (Rules::bind(table, running.functions())?, Pending::new(&running.memory));
    let mut pages = Pages::new(&running, staged, &staged.primary);
    while let Some(page) = pages.next_rows().await? {
        let mut rows = Vec::from_iter(page.into_iter().map(|(_, row)| row));
        for row in &mut rows {
            rules.compute_virtual(&running, row).await?;
        }
        let inserted = Writer::new(&running, &rules, &mut pending).insert(&rows).await;
        inserted.map_err(|error| error.context(format!("COPY {}", table.name)))?;
    }
    Ok(())
}

/// Turns a failure due to another transaction's lock or schema change into `false`.
fn unless_kept_waiting(answer: Result<bool, SqlError>) -> Result<bool, SqlError> {
    match answer {
        Err(error) if error.code == code::LOCK_NOT_AVAILABLE || error.code == code::DEADLOCK_DETECTED => Ok(false),
        Err(error) if error.retry == RetryScope::Statement => Ok(false),
        answer => answer,
    }
}
