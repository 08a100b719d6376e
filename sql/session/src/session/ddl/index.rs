//! CREATE INDEX, ALTER INDEX.

use std::sync::Arc;

use sql_bind::name_parts;
use sql_catalog::{Privileges, RelationRef, Table, TableDescriptor};
use sql_error::{SqlError, code};
use sql_parser::Statement;
use sqlparser::ast;

use super::index_definition::{IndexDefinition, check_class_schemas};
use super::{exists_already, resolve};
use crate::session::{Outcome, Session, done};

impl Session {
    pub(super) async fn create_index(
        &mut self,
        statement: &Statement,
        create: &ast::CreateIndex,
    ) -> Result<Outcome, SqlError> {
        let table = self.table_to_change(&name_parts(&create.table_name)?).await?;
        let (_, catalog, _) = self.ddl();
        if let Some(schema) = catalog.schema_by_id(table.schema_id).filter(|schema| !catalog.is_temporary(schema.id)) {
            self.roles().require(schema.securable(), Privileges::CREATE)?;
        }
        check_class_schemas(&create.columns, &self.context())?;
        let name = match &create.name {
            Some(name) => name_parts(name)?.pop(),
            None => None,
        };
        if let Some(name) = &name
            && catalog.relation(table.schema_id, name).is_some()
        {
            if create.if_not_exists {
                self.notice(format!("relation \"{name}\" already exists, skipping"));
                return done("CREATE INDEX");
            }
            return Err(exists_already(name));
        }
        self.add_index(statement, &table, IndexDefinition::of_statement(name, create, &statement.annotations)?).await?;
        done("CREATE INDEX")
    }

    /// Gives a table a secondary index, and fills it. Answers the table as it is then.
    pub(super) async fn add_index(
        &mut self,
        statement: &Statement,
        table: &Arc<Table>,
        definition: IndexDefinition,
    ) -> Result<Arc<Table>, SqlError> {
        let mut builder = self.builder(table, statement);
        let index = builder.add_index(definition).await?;
        builder.verify()?;
        self.begin_index(table.id, &index).await?;
        let new = self.put_table(builder.table).await?;
        self.fill_index(&new, &index).await.map(|()| new)
    }

    /// Takes the secondary index of this OID out of a locked table's descriptor, with its virtual columns.
    pub(super) fn remove_index(&mut self, table: &mut TableDescriptor, id: u32) {
        for index in table.indexes.extract_if(.., |index| index.id == id) {
            table.columns.retain(|column| !column.is_virtual() || index.column_ids().all(|own| own != column.id));
            self.mark_stale(table.id, index.index_id);
        }
    }

    pub(super) async fn rename_index(
        &mut self,
        name: &ast::ObjectName,
        if_exists: bool,
        new_name: String,
    ) -> Result<Outcome, SqlError> {
        self.begin_ddl().await?;
        let (_, catalog, view) = self.ddl();
        let (found, full) = resolve(&catalog, &view, name)?;
        if if_exists && found.is_none() {
            self.notice(format!("relation \"{full}\" does not exist, skipping"));
            return done("ALTER INDEX");
        }
        let Some(RelationRef::Index { table, index }) = found else {
            return Err(SqlError::new(code::UNDEFINED_TABLE, format!("relation \"{full}\" does not exist")));
        };
        let table = self.table_to_change_by_id(table).await?;
        if catalog.relation(table.schema_id, &new_name).is_some() {
            return Err(exists_already(&new_name));
        }
        self.change_index(&table, index, |index| index.name = new_name).await?;
        done("ALTER INDEX")
    }
}
