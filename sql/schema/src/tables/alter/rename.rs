//! Renames relations and columns, and moves relations to other schemas.
//!
//! Definitions refer to objects by ID, so no dependent changes.

use std::sync::Arc;

use sql_bind::dml::find_column;
use sql_bind::normalize;
use sql_catalog::{Descriptor, SequenceDescriptor, Table, TableDescriptor};
use sql_error::{SqlError, code};
use sqlparser::ast::Ident;

use crate::context::Ddl;
use crate::names::{check_relation_name, require_create};
use crate::objects::schema::new_schema;
use crate::tables::build::{check_column_name, name_of_column};
use crate::tables::statistics::check_statistics_name;
use crate::types::user_type::check_no_type;

pub(crate) async fn rename_table(ddl: &mut Ddl<'_>, table: &Table, name: String) -> Result<Arc<Table>, SqlError> {
    let context = ddl.context();
    check_relation_name(&context.catalog, table.schema_id, &name)?;
    check_no_type(&context.catalog, table.schema_id, &name)?;
    require_create(&context, table.schema_id)?;

    ddl.put_table(TableDescriptor { name, ..table.descriptor().clone() }).await
}

pub(crate) async fn rename_column(
    ddl: &mut Ddl<'_>,
    table: &Table,
    old: &Ident,
    new: &Ident,
) -> Result<Arc<Table>, SqlError> {
    let (old, new) = (normalize(old), name_of_column(new)?);
    let missing = |_| SqlError::new(code::UNDEFINED_COLUMN, format!("column \"{old}\" does not exist"));
    let position = find_column(table, &old).map_err(missing)?;
    check_column_name(table, &new)?;

    let mut descriptor = table.descriptor().clone();
    descriptor.columns[position].name = new;
    ddl.put_table(descriptor).await
}

/// Moves a relation with its indexes, statistics objects and owned sequences.
pub(crate) async fn set_schema(ddl: &mut Ddl<'_>, table: &Arc<Table>, schema: &Ident) -> Result<Arc<Table>, SqlError> {
    let schema_id = new_schema(ddl, schema, table.schema_id)?;
    if schema_id == table.schema_id {
        return Ok(table.clone());
    }

    let catalog = ddl.catalog();
    check_relation_name(&catalog, schema_id, &table.name)?;
    check_no_type(&catalog, schema_id, &table.name)?;
    for index in table.primary_key().into_iter().chain(&table.indexes) {
        check_relation_name(&catalog, schema_id, &index.name)?;
    }
    table.statistics.iter().try_for_each(|object| check_statistics_name(ddl, schema_id, &object.name))?;

    for sequence in catalog.owned_sequences(table.id, None) {
        check_relation_name(&catalog, schema_id, &sequence.name)?;
        let moved = SequenceDescriptor { schema_id, ..SequenceDescriptor::clone(sequence) };
        ddl.put_descriptor(Descriptor::Sequence(moved)).await?;
    }
    ddl.put_table(TableDescriptor { schema_id, ..table.descriptor().clone() }).await
}
