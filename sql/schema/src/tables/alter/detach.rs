//! DETACH PARTITION. With CONCURRENTLY it takes two transactions, neither of which blocks users of the parent.
//!
//! ```text
//!   mark the partition as pending ─▶ commit ─▶ lock the partition ─▶ unlink it ─▶ commit
//! ```
//!
//! New statements on the parent neither see nor lock a pending partition. Older ones have locked it, so the second
//! transaction waits for exactly those. For DDL and referential actions it remains a partition until then.

use kv_types::version::Feature;
use sql_catalog::{LockMode, Table};
use sql_error::{SqlError, code};
use sql_parser::DetachMode;

use crate::context::Ddl;
use crate::tables::partition_parts::validate_detached;

const CONCURRENT_DETACH: Feature = Feature::v6("a pending detach of a partition");

/// Checks the statement, and returns whether this transaction is the one that unlinks the partition.
pub(super) async fn prepare(
    ddl: &mut Ddl<'_>,
    parent: &Table,
    partition: &Table,
    mode: Option<DetachMode>,
) -> Result<bool, SqlError> {
    if !partition.parents.contains(&parent.id) {
        let message = format!("relation \"{}\" is not a partition of relation \"{}\"", partition.name, parent.name);
        return Err(SqlError::new(code::UNDEFINED_TABLE, message));
    }

    match mode {
        Some(DetachMode::Concurrently) if !ddl.host.may_run_jobs() => {
            let message = "ALTER TABLE ... DETACH CONCURRENTLY cannot run inside a transaction block";
            Err(SqlError::new(code::ACTIVE_SQL_TRANSACTION, message))
        }
        None => Ok(true),
        Some(_) if partition.is_detach_pending => Ok(true),
        Some(DetachMode::Finalize) => {
            let message = format!("cannot complete detaching partition \"{}\"", partition.name);
            Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                .detail("No concurrent detach is pending."))
        }
        Some(DetachMode::Concurrently) if ddl.catalog().default_partition(parent.id).is_some() => {
            let message = "cannot detach partitions concurrently when a default partition exists";
            Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message))
        }
        Some(DetachMode::Concurrently) if ddl.node.cluster.require(CONCURRENT_DETACH).is_err() => {
            ddl.notice(format!("table \"{}\" is locked while the partition is detached", parent.name));
            ddl.lock_tables(&[parent.id], LockMode::AccessExclusive).await?;
            Ok(true)
        }
        Some(DetachMode::Concurrently) => mark_pending(ddl, parent, partition).await.map(|()| false),
    }
}

async fn mark_pending(ddl: &mut Ddl<'_>, parent: &Table, partition: &Table) -> Result<(), SqlError> {
    let mut pending = ddl.locked_table(partition.id).await?.descriptor().clone();
    pending.is_detach_pending = true;

    let mut referencing = Vec::from_iter(ddl.catalog().references_to(parent.id).map(|(table, _)| table.id));
    referencing.sort_unstable();
    referencing.dedup();
    ddl.lock_tables(&referencing, LockMode::ShareRowExclusive).await?;
    validate_detached(ddl, parent.id, partition).await?;

    ddl.put_table(pending).await?;
    // A writer that waits for one of those locks must plan again, or it would still find keys in the partition.
    for id in referencing.into_iter().chain([parent.id]) {
        ddl.raise_version(id).await?;
    }
    ddl.host.repeat_after_commit();
    Ok(())
}
