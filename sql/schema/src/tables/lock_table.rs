//! LOCK TABLE, in PostgreSQL's eight [modes](LockMode).

use std::sync::Arc;
use std::time::Duration;

use sql_bind::{find_relation, name_parts};
use sql_catalog::{EnabledRoles, LockMode, Privileges, Table};
use sql_error::{SqlError, code};
use sqlparser::ast::{Lock, LockTableMode};

use crate::context::{CommandTag, Ddl, done};
use crate::tables::inheritance::is_of_other_session;

/// Executes LOCK TABLE.
///
/// # Errors
/// 42501, and those of waiting for a lock.
pub async fn lock_tables(ddl: &mut Ddl<'_>, statement: &Lock) -> Result<CommandTag, SqlError> {
    let mode = mode_of(statement);
    for target in &statement.tables {
        let parts = name_parts(&target.name)?;
        let table = ddl.find_to_change(|catalog, view| find_relation(catalog, view, &parts)).await?;
        require_lock(&ddl.roles(), &table, mode)?;

        let only = target.only.then_some(table.id);
        for table in with_bases(ddl, table, mode)? {
            let ids = if only == Some(table.id) { vec![table.id] } else { with_descendants(ddl, &table) };
            match lock(ddl, &ids, mode, statement.nowait).await {
                Err(error) if statement.nowait && error.code == code::LOCK_NOT_AVAILABLE => {
                    return Err(not_available(&table));
                }
                locked => locked?,
            }
        }
    }
    done("LOCK TABLE")
}

/// Locks tables in one round. As in PostgreSQL, a transaction that has read nothing yet takes its snapshot afterwards.
pub(crate) async fn lock(ddl: &mut Ddl<'_>, tables: &[u32], mode: LockMode, nowait: bool) -> Result<(), SqlError> {
    let (mut locker, _) = ddl.host.locker();
    if nowait {
        locker.lock_timeout = Some(Duration::ZERO);
    }
    if mode.is_weak() {
        return locker.use_tables(tables, &Vec::from_iter(tables.iter().map(|id| (*id, mode)))).await;
    }

    locker.lock_tables(tables, mode).await?;
    if locker.is_nested {
        // A routine reads at its caller's snapshot, which moves only if the caller's reads still hold.
        locker.transaction.refresh_to_now().await?;
    } else {
        locker.transaction.renew_unused_snapshot();
    }
    locker.use_tables(tables, &[]).await
}

/// A table, or a view and all relations that it reads. The role that reads for a view must be allowed to lock them.
fn with_bases(ddl: &Ddl<'_>, table: Arc<Table>, mode: LockMode) -> Result<Vec<Arc<Table>>, SqlError> {
    let catalog = ddl.catalog();
    let mut all = vec![table];
    let mut next = 0;

    while let Some(view) = all.get(next).cloned() {
        next += 1;
        let reads = view.view.iter().filter(|_| view.is_plain_view()).flat_map(|query| &query.reads);
        for base in reads.filter_map(|read| catalog.table(read.table)) {
            let reader = if view.has_option("security_invoker") { ddl.view().user().id } else { view.owner };
            require_lock(&catalog.enabled_roles(reader, ddl.activity.database_id), base, mode)?;
            if all.iter().all(|known| known.id != base.id) {
                all.push(base.clone());
            }
        }
    }
    Ok(all)
}

/// The IDs of a table and its descendants, which need no privilege of their own.
fn with_descendants(ddl: &Ddl<'_>, table: &Table) -> Vec<u32> {
    let catalog = ddl.catalog();
    let visible = catalog.visible_tree(table.id).into_iter().filter(|member| !is_of_other_session(ddl, member));
    visible.map(|member| member.id).collect()
}

/// Any one of the mode's privileges will do. The owner's own MAINTAIN does not count, because it cannot be revoked.
fn require_lock(roles: &EnabledRoles, table: &Table, mode: LockMode) -> Result<(), SqlError> {
    let any = Privileges::of_letters(match mode {
        LockMode::AccessShare => "r",
        LockMode::RowExclusive => "awdD",
        _ => "wdD",
    });
    if roles.is_granted_maintain(table.securable()) { Ok(()) } else { roles.require(table.securable(), any) }
}

fn mode_of(lock: &Lock) -> LockMode {
    match lock.lock_mode {
        Some(LockTableMode::AccessShare) => LockMode::AccessShare,
        Some(LockTableMode::RowShare) => LockMode::RowShare,
        Some(LockTableMode::RowExclusive) => LockMode::RowExclusive,
        Some(LockTableMode::ShareUpdateExclusive) => LockMode::ShareUpdateExclusive,
        Some(LockTableMode::Share) => LockMode::Share,
        Some(LockTableMode::ShareRowExclusive) => LockMode::ShareRowExclusive,
        Some(LockTableMode::Exclusive) => LockMode::Exclusive,
        Some(LockTableMode::AccessExclusive) | None => LockMode::AccessExclusive,
    }
}

fn not_available(table: &Table) -> SqlError {
    SqlError::new(code::LOCK_NOT_AVAILABLE, format!("could not obtain lock on relation \"{}\"", table.name))
}
