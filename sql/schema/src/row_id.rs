//! The hidden key of a table that has no primary key.

use sql_catalog::{ColumnDescriptor, IndexColumn, IndexDescriptor, TableDescriptor};
use sql_context::names::generated_name;
use sql_types::PgType;

const ROW_ID: &str = "rowid";

/// Adds a hidden row ID column, and replaces the primary index by one on that column, with the OID `oid`.
pub(crate) fn set_row_id_key(table: &mut TableDescriptor, oid: u32) {
    let name = if table.column(ROW_ID).is_some() { "rowid_1" } else { ROW_ID };
    let column_id = table.next_column_id;
    let column = ColumnDescriptor::new(column_id, name, &PgType::Int8.into());
    table.columns.push(ColumnDescriptor { nullable: false, hidden: true, ..column });
    table.next_column_id += 1;

    table.has_primary_key = false;
    table.primary = IndexDescriptor {
        id: oid,
        index_id: table.primary.index_id,
        name: generated_name(&table.name, "", ROW_ID),
        columns: vec![IndexColumn::ascending(column_id)],
        unique: true,
        constraint: true,
        ..IndexDescriptor::default()
    };
    table.primary.follow_locality(&table.locality);
}
