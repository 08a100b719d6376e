//! `pg_role_limits`.

use sql_catalog::pg_catalog::{Context, SystemTable};
use sql_context::Row;
use sql_context::share::{Limit, Shares};
use sql_types::Datum;

use super::{Rows, oid, optional, text};

/// The limits of the roles whose sessions the user may see, and their use on this node. A null limit does not apply.
pub fn pg_role_limits(table: &SystemTable, context: &Context, shares: &Shares) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        [
            "roleid",
            "rolname",
            "shared_with",
            "memory_bytes",
            "memory_limit",
            "temp_files_bytes",
            "temp_files_limit",
            "definitions_bytes",
            "definitions_limit",
            "statement_time_limit_ms",
            "prepared_transactions_limit",
            "ranges_limit",
            "weight",
            "cpus_used",
            "cpus_allowed",
        ],
    );

    let (catalog, roles) = (&context.catalog, context.roles());
    let definitions = catalog.definition_bytes_by_payer();
    let int8 = |value: usize| i64::try_from(value).map_or(Datum::Null, Datum::Int8);
    for role in catalog.roles().filter(|role| roles.sees_sessions_of(role.id) && !role.name.starts_with("pg_")) {
        let Some(payer) = catalog.payer_of(role.id) else { continue };
        let share = shares.find(payer.id);
        let limit = |limit| int8(catalog.limit_of(payer, limit, shares));
        let used = |limit| int8(share.as_ref().map_or(0, |share| share.used(limit)));
        let (cpus_used, cpus_allowed) = share.as_ref().and_then(|share| share.cpus()).unzip();

        rows.push([
            oid(role.id),
            text(&role.name),
            optional((payer.id != role.id).then_some(&payer.name)),
            used(Limit::Memory),
            limit(Limit::Memory),
            used(Limit::TempFiles),
            limit(Limit::TempFiles),
            int8(definitions.get(&payer.id).copied().unwrap_or(0)),
            limit(Limit::Definitions),
            limit(Limit::StatementTime),
            limit(Limit::PreparedTransactions),
            limit(Limit::Ranges),
            limit(Limit::Weight),
            cpus_used.map_or(Datum::Null, Datum::Float8),
            cpus_allowed.map_or(Datum::Null, Datum::Float8),
        ]);
    }
    rows.finish()
}
