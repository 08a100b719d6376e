//! The hidden key of a table that has no primary key.

use kv_types::version::Feature;
use sql_catalog::{ColumnDescriptor, IndexColumn, IndexDescriptor, TableDescriptor};
use sql_context::names::generated_name;
use sql_error::SqlError;
use sql_types::PgType;

use crate::context::Ddl;

const ROW_ID: &str = "rowid";

/// A column's ID is its `attnum`. Row IDs are numbered from here, so that they leave no gap among the user's columns.
const FIRST_COLUMN_ID: u32 = 1 << 24;
const SEPARATE_NUMBERS: Feature = Feature::v6("numbering a row ID apart from the other columns");

/// Adds a hidden row ID column, and replaces the primary index by one on that column.
pub(crate) async fn set_row_id_key(ddl: &mut Ddl<'_>, table: &mut TableDescriptor) -> Result<(), SqlError> {
    let name = if table.column(ROW_ID).is_some() { "rowid_1" } else { ROW_ID };
    let column_id = if ddl.node.cluster.require(SEPARATE_NUMBERS).is_ok() {
        // Each rewrite takes a new index ID, so this differs from the table's former row IDs.
        FIRST_COLUMN_ID + table.primary.index_id
    } else {
        table.next_column_id += 1;
        table.next_column_id - 1
    };
    let column = ColumnDescriptor::new(column_id, name, &PgType::Int8.into());
    table.columns.push(ColumnDescriptor { nullable: false, hidden: true, ..column });

    table.has_primary_key = false;
    table.primary = IndexDescriptor {
        id: ddl.node.manager.allocate_id().await?,
        index_id: table.primary.index_id,
        name: generated_name(&table.name, "", ROW_ID),
        columns: vec![IndexColumn::ascending(column_id)],
        unique: true,
        constraint: true,
        ..IndexDescriptor::default()
    };
    table.primary.follow_locality(&table.locality);
    Ok(())
}
