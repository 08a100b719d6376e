//! From a statement to what executes it.

use std::sync::Arc;

use sql_bind::{Binder, Query, find_table, is_bare, name_parts};
use sql_context::Column;
use sql_error::SqlError;
use sql_error::stack::{contained, with_room};
use sql_execute::dml::change::ChangePlan;
use sql_execute::dml::insert::InsertPlan;
use sql_functions::FunctionContext;
use sql_parser::{Statement, StatementKind};
use sql_plan::QueryPlan;
use sql_types::PgType;
use sqlparser::ast::{self, SetExpr};

/// What executes a statement.
#[derive(Clone)]
pub(crate) enum Plan {
    /// Nothing.
    Empty,
    /// Read from the statement itself when executed: DDL, SET, SHOW, transaction control, COPY.
    Utility,
    /// With a function in it that moves sequences.
    Rows(Arc<QueryPlan>, Option<&'static str>),
    Insert(Arc<InsertPlan>),
    Change(Arc<ChangePlan>),
}

/// A plan, and what it was made for.
pub(crate) struct Planned {
    pub plan: Plan,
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
        let plan = std::mem::replace(&mut self.plan, Plan::Empty);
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
            let mut binder = Binder::of_statement(context, statement, given);
            let planned = match &**statement.kind {
                StatementKind::Empty => Some((Plan::Empty, None)),
                StatementKind::Sql(tree) => plan(tree, &mut binder)?,
                StatementKind::CheckTable { table } => {
                    binder.tables.insert(find_table(context.catalog, context.session, &name_parts(table)?)?.id);
                    None
                }
                _ => None,
            };
            let (plan, columns) = planned.unwrap_or_else(|| (Plan::Utility, super::utility::columns(statement)));
            let (params, tables) = (binder.params.finish()?, binder.tables.into_iter().collect());
            Ok(Planned { plan, params, columns, tables, catalog_version, settings_version, levels })
        })
    }
}

/// The plan and the columns of a statement that reads or changes rows; `None` for any other.
fn plan(
    statement: &ast::Statement,
    binder: &mut Binder<'_>,
) -> Result<Option<(Plan, Option<Arc<[Column]>>)>, SqlError> {
    let change = |plan: ChangePlan| {
        let columns = plan.returning.as_ref().map(|returning| returning.columns.clone());
        (Plan::Change(Arc::new(plan)), columns)
    };
    Ok(Some(match statement {
        ast::Statement::Query(query) => match &*query.body {
            SetExpr::Insert(inner) | SetExpr::Update(inner) | SetExpr::Delete(inner) if is_bare(query) => {
                return binder.with(query.with.as_ref(), |binder| plan(inner, binder));
            }
            _ => {
                let Query { rel, outputs } = binder.resolved_query(query)?;
                let (columns, outputs) =
                    (binder.describe(&outputs), outputs.into_iter().map(|output| output.expr).collect());
                (
                    Plan::Rows(
                        QueryPlan::new(rel, outputs, std::mem::take(&mut binder.columns)),
                        binder.moves_sequences,
                    ),
                    Some(columns),
                )
            }
        },
        ast::Statement::Insert(insert) => {
            let plan = InsertPlan::bind(insert, binder)?;
            let columns = plan.returning.as_ref().map(|returning| returning.columns.clone());
            (Plan::Insert(Arc::new(plan)), columns)
        }
        ast::Statement::Update(update) => change(ChangePlan::update(update, binder)?),
        ast::Statement::Delete(delete) => change(ChangePlan::delete(delete, binder)?),
        // Its parameters are those of what it explains.
        ast::Statement::Explain { statement, .. } => return plan(statement, binder).map(|_| None),
        _ => return Ok(None),
    }))
}
