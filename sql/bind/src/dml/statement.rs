//! A whole data-modifying statement, with its WITH clause.

use sql_catalog::definition::Definition;
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_parser::dml::{Body, Command, Dml, WithItem, Write};
use sql_parser::{Statement, StatementKind};
use sql_types::Field;
use sqlparser::ast;

use super::bound::{BoundQuery, BoundWrite};
use super::{change, insert, merge};
use crate::binder::{Binder, Query, binding_order, name_parts, normalize};
use crate::tree::{RoutineCall, Traits};

/// A bound statement whose body or WITH clause modifies rows.
pub struct BoundStatement {
    /// The WITH items that are executed separately, with their names. [`crate::tree::Node::Step`] indexes this list.
    pub steps: Vec<(String, BoundStep)>,
    /// The indexes of the writes among the steps whose rows nothing reads.
    pub unread: Vec<usize>,
    /// The main statement.
    pub body: BoundBody,
}

/// A WITH item that is executed once, separately from its readers.
pub enum BoundStep {
    /// A volatile query, whose rows must be the same for all parts of the statement.
    Query(Box<BoundQuery>),
    /// INSERT, UPDATE or DELETE.
    Write(Box<BoundWrite>),
}

/// The statement after the WITH clause.
pub enum BoundBody {
    /// A query.
    Query(Box<Query>),
    /// INSERT, UPDATE, DELETE or MERGE.
    Write(Box<BoundWrite>),
}

impl BoundStatement {
    /// Binds a top-level statement.
    pub fn bind(Dml { with, body }: &Dml, binder: &mut Binder<'_>) -> Result<Self, SqlError> {
        binder.has_steps = with.has_writes();
        let mut steps = Vec::new();
        for item in binding_order(&with.items, with.is_recursive, WithItem::alias)? {
            let step = bind_item(item, with.is_recursive, steps.len(), binder)?;
            steps.extend(step.map(|step| (normalize(&item.alias().name), step)));
        }

        let body = match body {
            Body::Query(query) => BoundBody::Query(Box::new(binder.query(query)?)),
            Body::Write(write) => BoundBody::Write(bind_write(write, binder)?),
        };

        let mut unread = binder.finish_steps();
        unread.retain(|index| matches!(steps[*index].1, BoundStep::Write(_)));
        Ok(BoundStatement { steps, unread, body })
    }
}

/// Resolves a statement of a routine's standard body.
///
/// # Errors
/// Those of binding, except for missing privileges on tables.
pub fn resolve_statement(
    context: FunctionContext<'_>,
    call: &RoutineCall,
    statement: &Statement,
) -> Result<Definition, SqlError> {
    Binder::resolve_body_statement(context, call, statement, |binder, kind| match kind {
        StatementKind::Dml(dml) => BoundStatement::bind(dml, binder).map(drop),
        StatementKind::Sql(ast::Statement::Query(query)) => binder.resolved_query(query).map(drop),
        _ => Err(SqlError::internal("a standard body has a utility statement")),
    })
}

/// Binds a WITH item and makes its name visible. Returns it if it must be a step, which is to get this index.
fn bind_item(
    item: &WithItem,
    is_recursive: bool,
    index: usize,
    binder: &mut Binder<'_>,
) -> Result<Option<BoundStep>, SqlError> {
    match item {
        WithItem::Write { alias, with, write } => {
            if matches!(write.command, Command::Merge(_)) {
                return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "MERGE not supported in WITH query"));
            }
            binder.refuse_traversal(alias)?;

            let write = binder.with(with.as_deref(), |binder| binder.nested(|binder| bind_write(write, binder)))?;
            binder.name_step(alias, index, write.returning.as_ref().map(|returning| returning.fields.clone()))?;
            Ok(Some(BoundStep::Write(write)))
        }
        WithItem::Query(cte) => {
            let query = binder.cte_query(cte, is_recursive)?;
            let is_volatile =
                query.rel.traits().has(Traits::VOLATILE) || query.outputs.iter().any(|out| out.expr.is_volatile());
            if !binder.has_steps || !is_volatile {
                // Inlined into a join, a query with a locking clause could run repeatedly and lock other rows each time.
                binder.name_query(cte, query, binder.locks_rows.is_some())?;
                return Ok(None);
            }

            let fields = query.outputs.iter().map(|out| Field { name: out.name.clone(), ty: out.expr.ty.clone() });
            binder.name_step(&cte.alias, index, Some(fields.collect()))?;
            let outputs = query.outputs.into_iter().map(|output| output.expr).collect();
            Ok(Some(BoundStep::Query(Box::new(BoundQuery {
                rel: query.rel,
                outputs,
                columns: binder.columns.clone(),
            }))))
        }
    }
}

fn bind_write(write: &Write, binder: &mut Binder<'_>) -> Result<Box<BoundWrite>, SqlError> {
    if let [name] = &name_parts(&write.table)?[..]
        && binder.transition_table(name).is_some()
    {
        let message = format!("relation \"{name}\" cannot be the target of a modifying statement");
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
    }

    let mut bound = match &write.command {
        Command::Insert(insert) => insert::bind(write, insert, binder),
        Command::Update(set, rows) => change::bind(write, Some(set), rows, binder),
        Command::Delete(rows) => change::bind(write, None, rows, binder),
        Command::Merge(merge) => merge::bind(write, merge, binder),
    }?;

    let has_xmax = matches!(write.command, Command::Insert(_)) && bound.table.kind().has_storage();
    if let Some(values) = bound.returning.as_mut().map(|returning| &mut returning.values)
        && let Some(xmax) = binder.take_xmax(&values.outputs, has_xmax)?
    {
        binder.roles().require(bound.table.securable(), sql_catalog::Privileges::SELECT)?;
        values.inputs.iter_mut().filter(|id| **id == xmax.column).for_each(|id| *id = xmax.is_updated);
        values.computed.push((xmax.column, xmax.value));
        values.columns.clone_from(&binder.columns);
    }
    Ok(Box::new(bound))
}
