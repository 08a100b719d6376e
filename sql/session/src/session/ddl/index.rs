//! CREATE INDEX, ALTER INDEX.

use std::sync::Arc;

use sql_bind::name_parts;
use sql_catalog::{RelationRef, Table};
use sql_error::{SqlError, code};
use sql_parser::Statement;
use sqlparser::ast::{self, AlterIndexOperation};

use super::backfill::Fill;
use super::build::TableBuilder;
use super::index_definition::IndexDefinition;
use super::{exists_already, resolve};
use crate::session::{Outcome, Session, done};

impl Session {
    pub(super) async fn create_index(
        &mut self,
        statement: &Statement,
        create: &ast::CreateIndex,
    ) -> Result<Outcome, SqlError> {
        let refused = [
            (create.predicate.is_some(), "a partial index"),
            (!create.include.is_empty(), "INCLUDE in an index"),
            (create.nulls_distinct == Some(false), "NULLS NOT DISTINCT"),
            (!matches!(create.using, None | Some(ast::IndexType::BTree)), "an index other than btree"),
        ];
        if let Some((_, what)) = refused.iter().find(|(asked, _)| *asked) {
            return Err(SqlError::unsupported(what));
        }
        let table = self.table_to_change(&name_parts(&create.table_name)?).await?;
        let (_, catalog, _) = self.ddl();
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
        table: &Table,
        definition: IndexDefinition,
    ) -> Result<Arc<Table>, SqlError> {
        let (_, catalog, view) = self.ddl();
        let mut builder = TableBuilder::of(table.descriptor().clone(), &view, &catalog, statement);
        let index = builder.add_index(definition, &self.shared.manager).await?;
        self.begin_index(table.id, &index).await?;
        let new = self.put_table(builder.table).await?;
        self.backfill(table, &new, &Fill::Index(&index)).await?;
        Ok(new)
    }

    pub(super) async fn alter_index(&mut self, sql: &ast::Statement) -> Result<Outcome, SqlError> {
        let ast::Statement::AlterIndex { name, operation } = sql else {
            return Err(SqlError::internal("not ALTER INDEX"));
        };
        let AlterIndexOperation::RenameIndex { index_name } = operation;
        self.begin_ddl().await?;
        let (_, catalog, view) = self.ddl();
        let (found, full) = resolve(&catalog, &view, name)?;
        let Some(RelationRef::Index { table, index }) = found else {
            return Err(SqlError::new(code::UNDEFINED_TABLE, format!("relation \"{full}\" does not exist")));
        };
        let table = self.table_to_change_by_id(table).await?;
        let new_name = name_parts(index_name)?.pop().unwrap_or_default();
        if catalog.relation(table.schema_id, &new_name).is_some() {
            return Err(exists_already(&new_name));
        }
        let mut descriptor = table.descriptor().clone();
        for place in std::iter::once(&mut descriptor.primary).chain(&mut descriptor.indexes) {
            if place.id == index {
                place.name = new_name.clone();
            }
        }
        self.put_table(descriptor).await?;
        done("ALTER INDEX")
    }
}
