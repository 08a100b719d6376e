//! `pg_opclass` and `pg_opfamily`.

use sql_catalog::pg_catalog::OF_TRIGRAMS;
use sql_context::Row;
use sql_types::PgType;

use super::{Context, Rows, SystemTable, oid, text};

pub(super) fn pg_opclass(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows =
        Rows::new(table, ["oid", "opcmethod", "opcname", "opcnamespace", "opcowner", "opcfamily", "opcintype"]);
    for (id, name, method) in OF_TRIGRAMS {
        if let Some(extension) = context.extension_of_class(name) {
            rows.push([
                oid(id),
                oid(method.oid()),
                text(name),
                oid(extension.schema_id),
                oid(extension.owner),
                oid(id),
                oid(PgType::Text.oid()),
            ]);
        }
    }
    rows.finish()
}

/// Each class of `pg_trgm` is a family by itself, under the same OID.
pub(super) fn pg_opfamily(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["oid", "opfmethod", "opfname", "opfnamespace", "opfowner"]);
    for (id, name, method) in OF_TRIGRAMS {
        if let Some(extension) = context.extension_of_class(name) {
            rows.push([oid(id), oid(method.oid()), text(name), oid(extension.schema_id), oid(extension.owner)]);
        }
    }
    rows.finish()
}
