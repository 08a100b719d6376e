//! `pg_locks`. Unlike PostgreSQL's it has a row for each lock on a row, and none for indexes and transactions.

use sql_catalog::locks::LockReport;
use sql_catalog::pg_catalog::{Context, SystemTable};
use sql_catalog::{AdvisoryKey, Catalog};
use sql_context::Row;
use sql_types::Datum;

use super::{FALSE, Rows, oid, text};

/// `pg_locks.locktype`, which is also the wait event of who waits for the lock.
pub(super) fn lock_type(lock: &LockReport) -> &'static str {
    match lock.table {
        Some(_) => "relation",
        None if AdvisoryKey::decode(&lock.key).is_some() => "advisory",
        None if kv_types::keys::decode_index_prefix(&lock.key).is_some() => "tuple",
        None => "object",
    }
}

/// The rows of `pg_locks`, for which all nodes have to be asked first. `now_micros` counts from the Unix epoch.
pub fn pg_locks(table: &SystemTable, context: &Context, locks: &[LockReport], now_micros: i64) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        [
            "locktype",
            "database",
            "relation",
            "classid",
            "objid",
            "objsubid",
            "virtualtransaction",
            "pid",
            "mode",
            "granted",
            "fastpath",
            "waitstart",
        ],
    );
    for lock in locks {
        let advisory = AdvisoryKey::decode(&lock.key);
        let (database, relation) = match (advisory, kv_types::keys::decode_index_prefix(&lock.key)) {
            _ if let Some((id, _)) = lock.table => (database_of(&context.catalog, id), Some(id)),
            (Some(key), _) => (Some(key.database), None),
            (_, Some((id, ..))) => (database_of(&context.catalog, id as u32), Some(id as u32)),
            _ => (None, None),
        };
        rows.push([
            text(lock_type(lock)),
            database.map_or(Datum::Null, oid),
            relation.map_or(Datum::Null, oid),
            advisory.map_or(Datum::Null, |key| oid(key.class)),
            advisory.map(|key| key.object).or(sql_catalog::locked_object(&lock.key)).map_or(Datum::Null, oid),
            advisory.map_or(Datum::Null, |key| Datum::Int2(key.parts.into())),
            text(lock.transaction_id()),
            lock.backend_pid.map_or(Datum::Null, |pid| Datum::Int4(pid as i32)),
            text(lock.mode().name()),
            Datum::Bool(lock.is_granted),
            FALSE,
            if lock.is_granted { Datum::Null } else { Datum::TimestampTz(now_micros - lock.age_micros) },
        ]);
    }
    rows.finish()
}

fn database_of(catalog: &Catalog, id: u32) -> Option<u32> {
    let schema_id = catalog.table(id).map(|table| table.schema_id).or_else(|| Some(catalog.sequence(id)?.schema_id))?;
    Some(catalog.schema_by_id(schema_id)?.database_id)
}
