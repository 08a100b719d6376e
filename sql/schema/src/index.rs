//! CREATE INDEX, ALTER INDEX.

use std::sync::Arc;

use sql_bind::name_parts;
use sql_catalog::{Privileges, RelationRef, Table};
use sql_error::{SqlError, code};
use sql_parser::Statement;
use sql_parser::ddl::CreateIndex;
use sqlparser::ast;

use crate::backfill::fill_index;
use crate::build::table_builder;
use crate::context::{CommandTag, Ddl, done};
use crate::index_definition::{IndexDefinition, check_class_schemas};
use crate::names::{exists_already, resolve};

pub(crate) async fn create_index(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    create: &CreateIndex,
) -> Result<CommandTag, SqlError> {
    let table = ddl.table_to_change(&name_parts(&create.table_name)?).await?;
    let catalog = ddl.catalog();
    if let Some(schema) = catalog.schema_by_id(table.schema_id).filter(|schema| !catalog.is_temporary(schema.id)) {
        ddl.roles().require(schema.securable(), Privileges::CREATE)?;
    }
    check_class_schemas(&create.columns, &ddl.context())?;
    let name = create.name.as_ref().map(sql_bind::normalize);
    if let Some(name) = &name
        && catalog.relation(table.schema_id, name).is_some()
    {
        if create.if_not_exists {
            ddl.notice(format!("relation \"{name}\" already exists, skipping"));
            return done("CREATE INDEX");
        }
        return Err(exists_already(name));
    }
    add_index(ddl, statement, &table, IndexDefinition::of_statement(name, create)?).await?;
    done("CREATE INDEX")
}

/// Gives a table a secondary index, and fills it. Answers the table as it is then.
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
    let new = ddl.put_table(builder.table).await?;
    fill_index(ddl, &new, &index).await.map(|()| new)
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
    if catalog.relation(table.schema_id, &new_name).is_some() {
        return Err(exists_already(&new_name));
    }
    ddl.change_index(&table, index, |index| index.name = new_name).await?;
    done("ALTER INDEX")
}
