//! CREATE TABLE, and CREATE TABLE AS.

use std::sync::Arc;

use sql_catalog::{Descriptor, OnCommit, Table, TableDescriptor};
use sql_error::{SqlError, code};
use sql_execute::dml::insert::InsertPlan;
use sql_execute::dml::modification::Modification;
use sql_parser::{NewRelation, Statement, TableElement};
use sql_types::{Datum, Type};
use sqlparser::ast;

use super::build::{TableBuilder, name_of_column};
use super::exists_already;
use super::storage_parameters::{self, Target};
use crate::session::plan::Plan;
use crate::session::{Outcome, Session, done};

impl Session {
    pub(super) async fn create_table(
        &mut self,
        statement: &Statement,
        new: &NewRelation,
        elements: &[TableElement],
    ) -> Result<Outcome, SqlError> {
        if let Some(blank) = self.begin_relation(new, new.is_temporary, false).await? {
            let mut builder = self.builder(&blank, statement);
            builder.add_elements(elements).await?;
            self.put_new_table(builder).await?;
        }
        done("CREATE TABLE")
    }

    /// `params` are the statement's; none for WITH NO DATA.
    pub(super) async fn create_table_as(
        &mut self,
        statement: &Statement,
        new: &NewRelation,
        query: &ast::Query,
        params: Option<&Arc<[Datum]>>,
    ) -> Result<Outcome, SqlError> {
        let Some(blank) = self.begin_relation(new, new.is_temporary, false).await? else {
            return done("CREATE TABLE AS");
        };
        let given: Vec<_> = params.iter().flat_map(|params| params.iter()).map(Datum::natural_type).collect();
        let planned = self.plan(&statement.inner(ast::Statement::Query(Box::new(query.clone()))), &given).await?;
        self.use_planned(&planned).await?;
        let (Plan::Rows(source), Some(columns)) = (&planned.plan, &planned.columns) else {
            return Err(SqlError::internal("a query gives no rows"));
        };
        let mut builder = self.builder(&blank, statement);
        let columns = columns.iter().zip(&source.outputs).map(|(column, value)| (&*column.name, &value.ty));
        add_columns_of_query(&mut builder, &new.columns, columns)?;
        let table = self.put_new_table(builder).await?;
        let Some(params) = params else { return done("CREATE TABLE AS") };
        let mut running = self.running_plan(&planned, params);
        running.may_load = !planned.is_eager && self.may_load(&table);
        let tables = [&planned.tables[..], &[table.id]].concat();
        let insert = Modification::Insert(InsertPlan::of_query(table, source.clone(), running.functions())?);
        let (routines, inserted) = (running.routines.clone(), Box::pin(planned.with.modify(running, &insert)));
        done(format!("SELECT {}", self.serve(routines, &tables, inserted).await?.rows))
    }

    /// The descriptor, with nothing in it yet, of a table or a view that is to be made; none if it exists and may.
    pub(super) async fn begin_relation(
        &mut self,
        new: &NewRelation,
        is_temporary: bool,
        is_view: bool,
    ) -> Result<Option<TableDescriptor>, SqlError> {
        let (schema_id, name) = self.place_object(&new.name, is_temporary).await?;
        let (_, catalog, _) = self.ddl();
        if new.on_commit.is_some() && !catalog.is_temporary(schema_id) {
            return Err(SqlError::new(
                code::INVALID_TABLE_DEFINITION,
                "ON COMMIT can only be used on temporary tables",
            ));
        }
        if catalog.relation(schema_id, &name).is_some() {
            if !new.if_not_exists {
                return Err(exists_already(&name));
            }
            self.notice(format!("relation \"{name}\" already exists, skipping"));
            return Ok(None);
        }
        super::user_type::check_no_type(&catalog, schema_id, &name)?;
        if new.is_unlogged && catalog.is_temporary(schema_id) {
            let message = "only temporary relations may be created in temporary schemas";
            return Err(SqlError::new(code::INVALID_TABLE_DEFINITION, message));
        }
        let target = if is_view { Target::View } else { Target::Table };
        let options = storage_parameters::of_new_relation(&new.options, target)?;
        let on_commit = match new.on_commit {
            Some(ast::OnCommit::DeleteRows) => Some(OnCommit::DeleteRows),
            Some(ast::OnCommit::Drop) => Some(OnCommit::Drop),
            _ => None,
        };
        self.has_commit_actions |= on_commit.is_some();
        Ok(Some(TableDescriptor {
            options,
            on_commit,
            is_unlogged: new.is_unlogged,
            ..self.blank_table(schema_id, name).await?
        }))
    }

    /// Writes a new table with all that belongs to it. One without a primary key gets a hidden row ID.
    pub(super) async fn put_new_table(&mut self, mut builder: TableBuilder<'_>) -> Result<Arc<Table>, SqlError> {
        if !builder.table.has_primary_key {
            builder.set_row_id().await?;
        }
        builder.verify()?;
        for sequence in builder.sequences {
            self.put_descriptor(Descriptor::Sequence(sequence)).await?;
        }
        self.mark_created(builder.table.id);
        let mut table = self.put_table(builder.table).await?;
        self.begin_indexes(&table).await?;
        for key in &builder.foreign_keys {
            table = self.put_foreign_key(builder.statement, &table, key, false).await?;
        }
        Ok(table)
    }
}

/// Gives a table the columns of a query, the first ones under other names.
pub(super) fn add_columns_of_query<'c>(
    builder: &mut TableBuilder<'_>,
    names: &[ast::Ident],
    columns: impl ExactSizeIterator<Item = (&'c str, &'c Type)>,
) -> Result<(), SqlError> {
    if names.len() > columns.len() {
        return Err(SqlError::syntax("too many column names were specified"));
    }
    for (place, (name, ty)) in columns.enumerate() {
        let name = name_of_column(names.get(place).unwrap_or(&ast::Ident::with_quote('"', name)))?;
        builder.add_plain_column(&name, ty)?;
    }
    Ok(())
}
