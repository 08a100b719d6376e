//! The SQL functions on replication slots, and their system views.
//!
//! As in PostgreSQL, a rollback does not undo them. A statement that has created or dropped a slot is therefore never
//! retried. A slot [moves] only when the statement succeeds.

mod changes;
mod claims;
mod moves;

pub(super) use claims::{TemporarySlots, release_slot};
pub(super) use moves::{SlotMoves, end_moves};

use std::sync::Arc;

use sql_catalog::pg_catalog::row_builder::{Rows, optional, text};
use sql_catalog::pg_catalog::{SessionFunction, SlotFunction, SystemTable};
use sql_changes::Lsn;
use sql_context::Row;
use sql_error::{SqlError, code};
use sql_execute::KeptRows;
use sql_slots::Claim;
use sql_types::{Datum, Special};

use super::Session;

/// Executes a function, and adds its values to `rows`.
pub(super) async fn call(
    session: &mut Session,
    function: SlotFunction,
    args: &[Datum],
    rows: &mut KeptRows,
) -> Result<(), SqlError> {
    use SlotFunction::{CurrentFlushLsn, CurrentInsertLsn, CurrentLsn};

    if matches!(function, CurrentLsn | CurrentFlushLsn | CurrentInsertLsn) {
        session.shared.cluster.require(sql_catalog::LOGICAL_REPLICATION)?;
        return rows.push(vec![Special::Lsn(session.shared.slots.current_lsn().await?.0).into()]);
    }

    let catalog = session.shared.manager.current();
    if !catalog.role(session.settings.base().user().id).is_some_and(|role| role.is_superuser || role.replicates) {
        let message = "must be superuser or replication role to use replication slots";
        return Err(SqlError::new(code::INSUFFICIENT_PRIVILEGE, message));
    }
    let name =
        args[0].as_str().ok_or_else(|| SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "slot name must not be null"))?;
    let fields = SessionFunction::Slot(function).result().fields.unwrap_or_default();

    let lsn = match function {
        SlotFunction::Create => create(session, name, &args[1..]).await?,
        SlotFunction::Advance => {
            let (claim, position) = moves::claim(session, name).await?;
            let advanced = advance(session, &claim, position, Lsn(lsn_argument(&args[1]))).await;
            release_slot(claim).await;
            advanced?
        }
        SlotFunction::Drop => {
            session.irreversible_calls += 1;
            session.slot_moves.forget(name).await;
            session.drop_slot(name, false).await?;
            return rows.push(vec![text("")]);
        }
        _ => {
            let request = changes::Request::new(function, fields, &args[1..])?;
            let (claim, position) = moves::claim(session, name).await?;
            let read = request.read(session, &claim, position, rows).await;
            release_slot(claim).await;
            return read;
        }
    };
    rows.push(vec![Datum::record(fields, vec![text(name), Special::Lsn(lsn.0).into()])?])
}

/// The value of a `pg_lsn`, or 0 for NULL.
pub(super) fn lsn_argument(argument: &Datum) -> u64 {
    if let Some(Special::Lsn(lsn)) = argument.as_special() { *lsn } else { 0 }
}

/// `args` are the plugin, and optionally `temporary`, `twophase` and `failover`. Every slot survives a failover.
async fn create(session: &mut Session, name: &str, args: &[Datum]) -> Result<Lsn, SqlError> {
    let is_set = |position: usize| args.get(position) == Some(&Datum::Bool(true));
    if is_set(2) {
        return Err(SqlError::unsupported("two-phase decoding"));
    }

    let plugin = args[0].as_str().unwrap_or_default();
    let (claim, _) = session.create_slot(name, plugin, sql_decoding::scope_of(plugin)?, is_set(1)).await?;
    session.irreversible_calls += 1;

    let start = claim.slot().confirmed;
    release_slot(claim).await;
    Ok(start)
}

async fn advance(session: &mut Session, claim: &Arc<Claim>, confirmed: Lsn, target: Lsn) -> Result<Lsn, SqlError> {
    if target.0 == 0 {
        return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, "invalid target WAL LSN"));
    }
    if target < confirmed {
        let message = format!("cannot advance replication slot to {target}, minimum is {confirmed}");
        return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    }

    let target = target.min(session.shared.slots.current_lsn().await?).max(confirmed);
    moves::move_to(session, claim, target).await?;
    Ok(target)
}

/// The rows of `pg_replication_slots`. Warns if the log cannot advance.
pub(super) async fn pg_replication_slots(session: &mut Session, table: &SystemTable) -> Result<Vec<Row>, SqlError> {
    let status = session.shared.slots.list().await?;
    if let Some(blocker) = status.blocker.as_ref().filter(|_| !status.slots.is_empty()) {
        session.warning(SqlError::new(code::WARNING, format!("replication slots are not advancing: {blocker}")));
    }

    let columns = [
        "slot_name",
        "plugin",
        "datoid",
        "database",
        "temporary",
        "active",
        "active_pid",
        "restart_lsn",
        "confirmed_flush_lsn",
        "wal_status",
        "safe_wal_size",
        "invalidation_reason",
        "failover",
    ];
    let no = || Datum::Bool(false);
    let fixed = [("slot_type", text("logical")), ("two_phase", no()), ("conflicting", no()), ("synced", no())];
    let mut rows = Rows::new(table, columns).with_fixed(table, fixed);

    let catalog = session.shared.manager.current();
    for slot in &status.slots {
        // The slots of a dropped database are removed in the background.
        let Some(database) = catalog.database_by_id(slot.database) else { continue };
        let confirmed = Datum::from(Special::Lsn(slot.confirmed.0));
        let retained = status.end.0.saturating_sub(slot.confirmed.0).cast_signed();
        let spare = status.keep_bytes.filter(|_| !slot.is_lost).map(|limit| limit.cast_signed() - retained);
        let state = match spare {
            _ if slot.is_lost => "lost",
            Some(..0) => "unreserved",
            _ => "reserved",
        };

        rows.push([
            text(&slot.name),
            text(&slot.plugin),
            Datum::Oid(slot.database),
            text(&database.name),
            Datum::Bool(slot.is_temporary),
            Datum::Bool(slot.holder.is_some()),
            slot.holder.as_ref().map_or(Datum::Null, |holder| Datum::Int4(holder.pid)),
            if slot.is_lost { Datum::Null } else { confirmed.clone() },
            confirmed,
            text(state),
            spare.map_or(Datum::Null, Datum::Int8),
            optional(slot.is_lost.then_some("wal_removed")),
            Datum::Bool(!slot.is_temporary),
        ]);
    }
    Ok(rows.finish())
}

/// The rows of `pg_stat_replication_slots`. Decoding never spills to disk, and never streams an open transaction.
pub(super) async fn pg_stat_replication_slots(
    session: &mut Session,
    table: &SystemTable,
) -> Result<Vec<Row>, SqlError> {
    let slots = session.shared.slots.list().await?.slots;
    let unused = ["spill_txns", "spill_count", "spill_bytes", "stream_txns", "stream_count", "stream_bytes"];
    let mut rows = Rows::new(table, ["slot_name", "total_txns", "total_bytes"])
        .with_fixed(table, unused.map(|column| (column, Datum::Int8(0))));

    let catalog = session.shared.manager.current();
    for slot in slots.iter().filter(|slot| catalog.database_by_id(slot.database).is_some()) {
        let count = |count: u64| Datum::Int8(count.cast_signed());
        rows.push([text(&slot.name), count(slot.read_transactions), count(slot.read_bytes)]);
    }
    Ok(rows.finish())
}
