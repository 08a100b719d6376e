//! A whole data-modifying statement, with its WITH clause.

use std::sync::Arc;

use sql_catalog::definition::Definition;
use sql_context::Column;
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_parser::dml::{Body, Command, Dml, WithItem, Write};
use sql_parser::{Statement, StatementKind};
use sql_types::Field;
use sqlparser::ast;

use super::bound::{BoundQuery, BoundWrite};
use super::{change, destinations, insert, key_locks, merge};
use crate::binder::{Binder, Query, binding_order, mentions, name_parts, normalize};
use crate::tree::{RoutineCall, Traits};

/// A bound statement whose body or WITH clause modifies rows.
pub struct BoundStatement {
    /// The WITH items that all parts of the statement share.
    pub ctes: Vec<BoundCte>,
    /// The main statement.
    pub body: BoundBody,
    /// The description of its rows, if it returns any.
    pub columns: Option<Arc<[Column]>>,
}

/// A WITH item that writes, or a query whose rows must be the same for all parts of the statement.
pub struct BoundCte {
    /// Its name in the statement.
    pub name: String,
    /// Its query or write.
    pub body: BoundBody,
    /// Whether the statement names it.
    pub is_read: bool,
    /// It is recursive or may read a recursive query, and so need not end.
    pub is_recursive: bool,
}

/// A WITH item, or the statement after the WITH clause.
pub enum BoundBody {
    /// A query.
    Query(Box<BoundQuery>),
    /// INSERT, UPDATE, DELETE or MERGE.
    Write(Box<BoundWrite>),
}

impl BoundStatement {
    /// Binds a top-level statement.
    pub fn bind(dml @ Dml { with, body }: &Dml, binder: &mut Binder<'_>) -> Result<Self, SqlError> {
        binder.has_steps = with.has_writes();
        let mut ctes = Vec::new();
        for item in binding_order(&with.items, with.is_recursive, WithItem::alias)? {
            match item {
                WithItem::Write { alias, with, write } => {
                    bind_write_item(alias, with.as_deref(), write, &mut ctes, binder)?
                }
                WithItem::Query(cte) => {
                    bind_query_item(cte, with.is_recursive, is_shared(item, dml), &mut ctes, binder)?;
                }
            }
        }

        let (columns, body) = match body {
            Body::Query(query) => {
                let Query { rel, outputs } = binder.query(query)?;
                let outputs = binder.resolve_outputs(outputs)?;
                (Some(binder.describe(&outputs)), query_body(Query { rel, outputs }, binder))
            }
            Body::Write(write) => {
                let write = bind_write(write, binder)?;
                (write.returning.as_ref().map(|returning| returning.columns.clone()), BoundBody::Write(write))
            }
        };

        binder.finish_shared().into_iter().for_each(|unread| ctes[unread].is_read = false);
        Ok(BoundStatement { ctes, body, columns })
    }
}

fn query_body(Query { rel, outputs }: Query, binder: &Binder<'_>) -> BoundBody {
    let outputs = outputs.into_iter().map(|output| output.expr).collect();
    BoundBody::Query(Box::new(BoundQuery { rel, outputs, columns: binder.columns.clone() }))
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

/// Whether several plans of the statement, or several executions of one, name this WITH query.
fn is_shared(query: &WithItem, Dml { with, body }: &Dml) -> bool {
    let name = normalize(&query.alias().name);
    let readers = with.items.iter().filter(|item| !std::ptr::eq(*item, query) && mentions(*item, &name));
    let body_reads_per_row =
        |item: &WithItem| matches!(body, Body::Write(write) if reads_per_row(write, &normalize(&item.alias().name)));
    let has_several_plans = with.has_writes() || with.items.iter().any(body_reads_per_row);

    body_reads_per_row(query)
        || readers.clone().any(|item| matches!(item, WithItem::Write { write, .. } if reads_per_row(write, &name)))
        || (has_several_plans && readers.count() + usize::from(mentions(body, &name)) > 1)
}

/// Whether a clause that runs apart from the write's source query names this relation.
fn reads_per_row(write: &Write, name: &str) -> bool {
    mentions(&write.returning, name)
        || matches!(&write.command, Command::Insert(insert) if mentions(&insert.on_conflict, name))
}

/// Binds a write in WITH, and makes its name visible.
fn bind_write_item(
    alias: &ast::TableAlias,
    with: Option<&ast::With>,
    write: &Write,
    ctes: &mut Vec<BoundCte>,
    binder: &mut Binder<'_>,
) -> Result<(), SqlError> {
    if matches!(write.command, Command::Merge(_)) {
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "MERGE not supported in WITH query"));
    }
    binder.refuse_traversal(alias)?;

    let write = binder.scoped_with(|binder| {
        if let Some(with) = with {
            let is_shared = with.cte_tables.iter().any(|cte| reads_per_row(write, &normalize(&cte.alias.name)));
            for cte in binding_order(&with.cte_tables, with.recursive, |cte| &cte.alias)? {
                bind_query_item(cte, with.recursive, is_shared, ctes, binder)?;
            }
        }
        binder.nested(|binder| bind_write(write, binder))
    })?;
    binder.name_shared(alias, ctes.len(), write.returning.as_ref().map(|returning| returning.fields.clone()))?;
    ctes.push(BoundCte {
        name: normalize(&alias.name),
        body: BoundBody::Write(write),
        is_read: true,
        is_recursive: false,
    });
    Ok(())
}

/// Binds a WITH query and makes its name visible. It is shared if its readers could otherwise get different rows:
/// from a volatile function, SKIP LOCKED or an unordered LIMIT.
fn bind_query_item(
    cte: &ast::Cte,
    is_recursive: bool,
    is_shared: bool,
    ctes: &mut Vec<BoundCte>,
    binder: &mut Binder<'_>,
) -> Result<(), SqlError> {
    let name = normalize(&cte.alias.name);
    let query = binder.cte_query(cte, is_recursive)?;
    let is_volatile =
        query.rel.traits().has(Traits::VOLATILE) || query.outputs.iter().any(|out| out.expr.is_volatile());
    let locks = binder.locks_rows.is_some();
    // Repeating a query would also repeat the WITH queries that it reads.
    let reads_with = binder.mentions_with_item(&cte.query) || (is_recursive && mentions(&cte.query, &name));
    let may_repeat = cte.materialized == Some(ast::CteAsMaterialized::NotMaterialized) && !reads_with;
    let runs_once = if is_shared { is_volatile || locks || !may_repeat } else { is_volatile && binder.has_steps };
    if !runs_once {
        // Inlined into a join, a query with a locking clause could run repeatedly and lock other rows each time.
        return binder.name_query(cte, query, locks);
    }

    binder.has_steps = true;
    let fields = query.outputs.iter().map(|out| Field { name: out.name.clone(), ty: out.expr.ty.clone() });
    binder.name_shared(&cte.alias, ctes.len(), Some(fields.collect()))?;
    let is_recursive = is_recursive && reads_with && !locks;
    ctes.push(BoundCte { name, body: query_body(query, binder), is_read: true, is_recursive });
    Ok(())
}

fn bind_write(write: &Write, binder: &mut Binder<'_>) -> Result<Box<BoundWrite>, SqlError> {
    if let [name] = &name_parts(&write.table)?[..]
        && binder.transition_table(name).is_some()
    {
        let message = format!("relation \"{name}\" cannot be the target of a modifying statement");
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
    }

    let bind = |binder: &mut Binder<'_>| match &write.command {
        Command::Insert(insert) => insert::bind(write, insert, binder),
        Command::Update(set, rows) => change::bind(write, Some(set), rows, binder),
        Command::Delete(rows) => change::bind(write, None, rows, binder),
        Command::Merge(merge) => merge::bind(write, merge, binder),
    };
    let mut bound = binder.with_members(bind, |bound| &mut bound.source.rel)?;
    bound.source.columns.extend_from_slice(&binder.columns[bound.source.columns.len()..]);
    destinations::use_for_changes(&bound, binder);
    key_locks::lock_related(&bound, binder);

    let has_xmax = matches!(write.command, Command::Insert(_)) && !bound.table.is_plain_view();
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
