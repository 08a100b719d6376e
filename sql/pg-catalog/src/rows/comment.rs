//! `pg_description` and `pg_shdescription`.

use sql_catalog::pg_catalog::comments::{local, shared};
use sql_catalog::pg_catalog::{Context, SystemTable};
use sql_context::Row;

use super::{Rows, class_id, int4, oid, text};

pub(super) fn pg_description(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["classoid", "objoid", "objsubid", "description"]);
    local(context)
        .for_each(|(class, id, column, said)| rows.push([class_id(class), oid(id), int4(column as usize), text(said)]));
    rows.finish()
}

pub(super) fn pg_shdescription(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["classoid", "objoid", "description"]);
    shared(context).for_each(|(class, id, _, said)| rows.push([class_id(class), oid(id), text(said)]));
    rows.finish()
}
