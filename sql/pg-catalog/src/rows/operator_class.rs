//! The rows that extensions add to `pg_am`, `pg_opclass` and `pg_opfamily`.

use sql_catalog::IndexMethod;
use sql_context::Row;
use sql_types::Datum;

use super::{Context, Rows, SystemTable, oid, text};

pub(super) fn pg_am(table: &SystemTable, context: &Context) -> Vec<Row> {
    let (mut rows, method) = (Rows::new(table, ["oid", "amname", "amtype"]), IndexMethod::Bloom);
    if context.catalog.extension(context.session.database_id, method.name()).is_some() {
        rows.push([oid(method.oid()), text(method.name()), text("i")]);
    }
    rows.finish()
}

pub(super) fn pg_opclass(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = ["oid", "opcmethod", "opcname", "opcnamespace", "opcowner", "opcfamily", "opcintype", "opcdefault"];
    let mut rows = Rows::new(table, names);
    for (class, extension) in context.extension_classes() {
        rows.push([
            oid(class.id),
            oid(class.method),
            text(&*class.name),
            oid(extension.schema_id),
            oid(extension.owner),
            oid(class.id),
            oid(class.input),
            Datum::Bool(class.is_default),
        ]);
    }
    rows.finish()
}

/// Each class of an extension is a family by itself, under the same OID.
pub(super) fn pg_opfamily(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["oid", "opfmethod", "opfname", "opfnamespace", "opfowner"]);
    for (class, extension) in context.extension_classes() {
        rows.push([
            oid(class.id),
            oid(class.method),
            text(&*class.name),
            oid(extension.schema_id),
            oid(extension.owner),
        ]);
    }
    rows.finish()
}
