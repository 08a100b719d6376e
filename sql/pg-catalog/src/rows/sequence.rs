//! Sequences.

use sql_catalog::Privileges;
use sql_catalog::pg_catalog::{Context, SystemTable};
use sql_context::Row;
use sql_types::Datum;

use super::{Rows, oid, optional, text};
use crate::Selection;

pub(super) fn pg_sequence(table: &SystemTable, context: &Context, selection: &Selection) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        ["seqrelid", "seqtypid", "seqstart", "seqincrement", "seqmax", "seqmin", "seqcache", "seqcycle"],
    );
    for sequence in context.sequences().filter(|sequence| selection.includes(sequence.id, &sequence.name)) {
        rows.push([
            oid(sequence.id),
            oid(sequence.ty.oid()),
            Datum::Int8(sequence.start),
            Datum::Int8(sequence.increment),
            Datum::Int8(sequence.max),
            Datum::Int8(sequence.min),
            Datum::Int8(sequence.cache.max(1)),
            Datum::Bool(sequence.cycle),
        ]);
    }
    rows.finish()
}

/// `last_value` is not in the catalog. Its place has the sequence's OID if the user may read it, and the binder applies
/// `pg_sequence_last_value` to that.
pub(super) fn pg_sequences(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        [
            "schemaname",
            "sequencename",
            "sequenceowner",
            "data_type",
            "start_value",
            "min_value",
            "max_value",
            "increment_by",
            "cycle",
            "cache_size",
            "last_value",
        ],
    );
    let roles = context.roles();
    for sequence in context.sequences() {
        let is_readable = roles.may(sequence.securable(), Privileges::SELECT | Privileges::USAGE);
        rows.push([
            optional(context.schema_name_of(sequence.schema_id)),
            text(sequence.name.as_str()),
            text(context.catalog.role_name(sequence.owner)),
            oid(sequence.ty.oid()),
            Datum::Int8(sequence.start),
            Datum::Int8(sequence.min),
            Datum::Int8(sequence.max),
            Datum::Int8(sequence.increment),
            Datum::Bool(sequence.cycle),
            Datum::Int8(sequence.cache.max(1)),
            if is_readable { Datum::Int8(sequence.id.into()) } else { Datum::Null },
        ]);
    }
    rows.finish()
}
