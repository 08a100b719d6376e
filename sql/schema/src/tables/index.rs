//! CREATE INDEX, ALTER INDEX.

use std::sync::Arc;

use sql_bind::{find_table, name_parts};
use sql_catalog::{RelationRef, Table};
use sql_error::{SqlError, code};
use sql_parser::Statement;
use sql_parser::ddl::CreateIndex;
use sqlparser::ast;

use crate::change::plan::RowMapping;
use crate::change::{Change, Online};
use crate::context::{CommandTag, Ddl, done};
use crate::indexes::index_definition::{IndexDefinition, check_class_schemas};
use crate::names::{exists_already, require_create, resolve};
use crate::tables::build::table_builder;

pub(crate) async fn create_index(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    create: &CreateIndex,
) -> Result<CommandTag, SqlError> {
    let parts = name_parts(&create.table_name)?;
    let table_id = ddl.find_to_change(|catalog, view| find_table(catalog, view, &parts)).await?.id;
    let change = Change::begin_as_owner(ddl, table_id, Online::of_index_statement(create.concurrently)).await?;

    let (catalog, table) = (ddl.catalog(), &change.source);
    require_create(&ddl.context(), table.schema_id)?;
    if create.concurrently && table.is_partitioned() {
        let message = format!("cannot create index on partitioned table \"{}\" concurrently", table.name);
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message)
            .hint("Create it ON ONLY the table, then create and attach an index for each partition."));
    }
    // All operator classes are built in, so their names suffice.
    match check_class_schemas(&create.columns, &ddl.context()) {
        Err(error) if error.code != code::INSUFFICIENT_PRIVILEGE => {
            ddl.activity.warn(error.hint("The schema of the operator class is ignored."));
        }
        checked => checked?,
    }

    let name = create.name.as_ref().map(sql_bind::normalize);
    match name.clone().filter(|name| catalog.relation(table.schema_id, name).is_some()) {
        Some(taken) if create.if_not_exists => ddl.notice(format!("relation \"{taken}\" already exists, skipping")),
        Some(taken) => return Err(exists_already(&taken)),
        None => {
            let definition = IndexDefinition::of_statement(name, create, &ddl.activity)?;
            add_index(ddl, statement, table, definition).await?;
        }
    }
    change.finish(ddl, statement, RowMapping::default()).await.and(done("CREATE INDEX"))
}

/// Adds a secondary index to the descriptor. REQUIRES: a [`Change`] covers the table, and will fill the index.
pub(crate) async fn add_index(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    table: &Arc<Table>,
    definition: IndexDefinition,
) -> Result<Arc<Table>, SqlError> {
    let mut builder = table_builder(ddl, table, statement);
    let index = builder.add_index(definition).await?;
    builder.verify()?;
    ddl.begin_index(table.id, &index).await?;
    ddl.put_table(builder.table).await
}

pub(crate) async fn rename_index(
    ddl: &mut Ddl<'_>,
    name: &ast::ObjectName,
    if_exists: bool,
    new_name: String,
) -> Result<CommandTag, SqlError> {
    ddl.begin_ddl().await?;
    let (catalog, view) = (ddl.catalog(), ddl.view());
    let (found, full) = resolve(&catalog, &view, name)?;
    if if_exists && found.is_none() {
        ddl.notice(format!("relation \"{full}\" does not exist, skipping"));
        return done("ALTER INDEX");
    }
    let Some(RelationRef::Index { table, index }) = found else {
        return Err(SqlError::new(code::UNDEFINED_TABLE, format!("relation \"{full}\" does not exist")));
    };
    let table = ddl.table_to_change_by_id(table).await?;
    require_create(&ddl.context(), table.schema_id)?;
    if catalog.relation(table.schema_id, &new_name).is_some() {
        return Err(exists_already(&new_name));
    }
    ddl.change_index(&table, index, |index| index.name = new_name).await?;
    done("ALTER INDEX")
}
