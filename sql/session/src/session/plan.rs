//! From a statement to what executes it.

use std::sync::Arc;

use sql_bind::{Binder, Query, find_table, name_parts};
use sql_context::Column;
use sql_error::SqlError;
use sql_error::stack::{contained, with_room};
use sql_execute::dml::foreign_key::related_tables;
use sql_execute::dml::modification::{Modification, WithSteps};
use sql_functions::FunctionContext;
use sql_parser::{Statement, StatementKind, TableStatement};
use sql_plan::QueryPlan;
use sql_types::PgType;
use sqlparser::ast::{self, SetExpr};

/// What executes a statement.
pub(crate) enum Plan {
    /// Nothing.
    Empty,
    /// Read from the statement itself when executed: DDL, SET, SHOW, transaction control, COPY.
    Utility,
    Rows(Arc<QueryPlan>),
    Modify(Box<Modification>),
}

/// A plan, and what it was made for.
pub(crate) struct Planned {
    pub plan: Plan,
    /// What is executed before it.
    pub with: WithSteps,
    /// Of a query: what in it changes or locks something, in the words of an error.
    pub query_writes: Option<String>,
    /// Of a query: it is executed to its end before the first row is handed out.
    pub is_eager: bool,
    pub params: Vec<PgType>,
    pub columns: Option<Arc<[Column]>>,
    /// The tables it uses, by ID.
    pub tables: Vec<u32>,
    /// The catalog it was bound to; 0 for a catalog that is not committed.
    pub catalog_version: u64,
    /// The session's settings it was bound to.
    pub settings_version: u64,
    /// How deep its statement nests.
    pub levels: usize,
}

impl Drop for Planned {
    fn drop(&mut self) {
        let plan = (std::mem::replace(&mut self.plan, Plan::Empty), std::mem::take(&mut self.with));
        with_room(self.levels, || drop(plan));
    }
}

impl std::fmt::Debug for Planned {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Planned").field("tables", &self.tables).finish_non_exhaustive()
    }
}

impl Planned {
    /// Binds and plans a statement, of whose parameters the client has fixed these types.
    pub fn new(
        statement: &Statement,
        given: &[Option<PgType>],
        context: FunctionContext<'_>,
        settings_version: u64,
    ) -> Result<Self, SqlError> {
        let (levels, catalog_version) = (statement.levels(), context.catalog.version);
        contained(levels, || {
            let (mut binder, mut with) = (Binder::of_statement(context, statement, given), WithSteps::default());
            let planned = match &**statement.kind {
                StatementKind::Empty => Some((Plan::Empty, None)),
                StatementKind::Sql(tree) => plan(tree, &mut with, &mut binder)?,
                // Its parameters are those of its query.
                StatementKind::Table(table) if let TableStatement::CreateAs { query, .. } = &**table => {
                    plan_query(query, &mut WithSteps::default(), &mut binder).map(|_| None)?
                }
                StatementKind::CheckTable { table } => {
                    let table = find_table(context.catalog, context.session, &name_parts(table)?)?;
                    binder.tables = related_tables(context.catalog, &table, false);
                    None
                }
                _ => None,
            };
            let (plan, columns) = planned.unwrap_or_else(|| (Plan::Utility, super::utility::columns(statement)));
            let query_writes = match binder.moves_sequences {
                _ if binder.has_steps => Some("SELECT".to_owned()),
                _ if let Some(clause) = binder.locks_rows => Some(format!("SELECT {clause}")),
                function => function.map(|function| format!("{function}()")),
            };
            Ok(Planned {
                plan,
                with,
                query_writes,
                is_eager: binder.has_steps || binder.locks_rows.is_some() || binder.uses_advisory_locks,
                params: binder.params.finish()?,
                columns,
                tables: binder.tables.into_iter().collect(),
                catalog_version,
                settings_version,
                levels: levels + binder.view_levels,
            })
        })
    }
}

/// A plan, and the columns that it gives.
type Described = (Plan, Option<Arc<[Column]>>);

/// Those of a statement that reads or changes rows; `None` for any other.
fn plan(
    statement: &ast::Statement,
    with: &mut WithSteps,
    binder: &mut Binder<'_>,
) -> Result<Option<Described>, SqlError> {
    match statement {
        ast::Statement::Query(query) => plan_query(query, with, binder),
        // Its parameters are those of what it explains.
        ast::Statement::Explain { statement, .. } => plan(statement, &mut WithSteps::default(), binder).map(|_| None),
        other => plan_modification(other, binder),
    }
}

fn plan_query(
    query: &ast::Query,
    with: &mut WithSteps,
    binder: &mut Binder<'_>,
) -> Result<Option<Described>, SqlError> {
    if let SetExpr::Insert(inner) | SetExpr::Update(inner) | SetExpr::Delete(inner) | SetExpr::Merge(inner) =
        &*query.body
    {
        return binder.with_steps(query.with.as_ref(), with, |binder| plan_modification(inner, binder));
    }
    let Query { rel, outputs } =
        binder.with_steps(query.with.as_ref(), with, |binder| binder.query_behind_with(query))?;
    let outputs = binder.resolve_outputs(outputs)?;
    let (columns, outputs) = (binder.describe(&outputs), outputs.into_iter().map(|output| output.expr).collect());
    Ok(Some((Plan::Rows(QueryPlan::new(rel, outputs, std::mem::take(&mut binder.columns))), Some(columns))))
}

fn plan_modification(statement: &ast::Statement, binder: &mut Binder<'_>) -> Result<Option<Described>, SqlError> {
    Ok(Modification::bind(statement, binder)?.map(|modification| {
        let columns = modification.returning().map(|returning| returning.columns.clone());
        (Plan::Modify(Box::new(modification)), columns)
    }))
}
