//! Functions that read one row of a system table.

use sql_catalog::pg_catalog::{Context, oid_argument};
use sql_error::SqlError;
use sql_types::Datum;

use crate::ObjectId;
use crate::entry::Entry;

/// `pg_describe_object`.
pub(super) fn description(context: &Context, arguments: &[Datum]) -> Result<Option<String>, SqlError> {
    // An unknown class gives NULL too.
    ObjectId::from_arguments(arguments).map_or(Ok(None), |object| object.describe(context))
}

/// `pg_get_acl`.
pub(super) fn acl(context: &Context, arguments: &[Datum]) -> Result<Datum, SqlError> {
    if [0, 1].into_iter().all(|position| oid_argument(arguments, position) == Some(0)) {
        return Ok(Datum::Null);
    }

    let entry = match ObjectId::from_arguments(arguments)? {
        ObjectId { class: "pg_largeobject", .. } => return Err(SqlError::unsupported("pg_get_acl of a large object")),
        ObjectId { class, id, column: 0 } => Entry::of(context, class, id),
        ObjectId { id, column, .. } => Entry::of_column(context, id, column.into()),
    };
    Ok(entry.map_or(Datum::Null, |entry| entry.get("acl").clone()))
}

/// `pg_get_replica_identity_index`.
pub(super) fn replica_identity_index(context: &Context, table: u32) -> Datum {
    let flag = match Entry::of(context, "pg_class", table).as_ref().map(|entry| entry.text("relreplident")) {
        Some("d") => "indisprimary",
        Some("i") => "indisreplident",
        _ => return Datum::Null,
    };
    let mut indexes = Entry::all(context, "pg_index", "indrelid", table);
    let found = indexes.find(|index| [flag, "indimmediate"].iter().all(|flag| *index.get(flag) == Datum::Bool(true)));
    found.map_or(Datum::Null, |index| index.get("indexrelid").clone())
}
