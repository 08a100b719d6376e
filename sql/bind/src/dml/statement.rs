//! A whole data-modifying statement, with its WITH clause.

use std::sync::Arc;

use sql_catalog::Command;
use sql_catalog::definition::{self as def, Body, Definition, Part, QueryId, Tree, Write, WriteAction};
use sql_context::Column;
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_parser::dml::Dml;
use sql_parser::{Statement, StatementKind};
use sql_types::Field;

use super::bound::{BoundAction, BoundQuery, BoundWrite, MergeAction};
use super::{change, destinations, insert, key_locks, merge, replica_identity};
use crate::binder::{Binder, Query, in_binding_order};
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
    pub fn bind(syntax: &Dml, binder: &mut Binder<'_>) -> Result<Self, SqlError> {
        let (resolved, rows) = binder.resolve(|resolver| resolver.statement(syntax))?;
        binder.in_resolved(resolved, |binder, tree| Self::lower(binder, tree, rows.id))
    }

    /// Binds a statement of a routine's standard body.
    pub fn stored(statement: &StatementKind, binder: &mut Binder<'_>) -> Result<Self, SqlError> {
        binder.with_statement(statement, Self::lower)
    }

    fn lower(binder: &mut Binder<'_>, tree: &Tree, root: QueryId) -> Result<Self, SqlError> {
        let statement = &tree[root];
        binder.has_steps = statement.with.iter().any(|item| write_of(tree, item.query).is_some());

        let mut ctes = Vec::new();
        for item in in_binding_order(tree, statement)? {
            match write_of(tree, item.query) {
                Some(write) => bind_write_item(tree, item, write, &mut ctes, binder)?,
                None => {
                    bind_query_item(tree, item, statement.is_recursive, is_shared(tree, item, root), &mut ctes, binder)?
                }
            }
        }

        let (columns, body) = match write_of(tree, root) {
            None => {
                let Query { rel, outputs } =
                    binder.with_members(|binder| binder.query_behind_with(tree, root), |query| &mut query.rel)?;
                let outputs = binder.exprs.resolve_outputs(outputs)?;
                (Some(binder.describe(&outputs)), query_body(Query { rel, outputs }, binder))
            }
            Some(write) => {
                let write = bind_write(tree, write, binder)?;
                (write.returning.as_ref().map(|returning| returning.columns.clone()), BoundBody::Write(write))
            }
        };

        binder.finish_shared().into_iter().for_each(|unread| ctes[unread].is_read = false);
        Ok(BoundStatement { ctes, body, columns })
    }
}

fn write_of(tree: &Tree, id: QueryId) -> Option<&Write> {
    if let Body::Write(write) = &tree[id].body { Some(write) } else { None }
}

fn query_body(Query { rel, outputs }: Query, binder: &Binder<'_>) -> BoundBody {
    let outputs = outputs.into_iter().map(|output| output.expr).collect();
    BoundBody::Query(Box::new(BoundQuery { rel, outputs, columns: binder.exprs.columns.clone() }))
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
    Binder::resolve_body_statement(context, call, statement, |binder, tree, root| {
        BoundStatement::lower(binder, tree, root).map(drop)
    })
}

/// Whether several plans of the statement, or several executions of one, read this WITH query.
fn is_shared(tree: &Tree, query: &def::Cte, root: QueryId) -> bool {
    let (items, name) = (&tree[root].with, &query.name);
    let readers = items.iter().filter(|item| item.name != *name && tree.reads_cte([Part::Query(item.query)], name));

    let has_several_plans =
        items.iter().any(|item| write_of(tree, item.query).is_some() || reads_per_row(tree, root, &item.name));
    let body_reads = tree.reads_cte(tree.parts_of(Part::Query(root)), name);
    reads_per_row(tree, root, name)
        || readers.clone().any(|item| reads_per_row(tree, item.query, name))
        || (has_several_plans && readers.count() + usize::from(body_reads) > 1)
}

/// Whether a query is a write, and a clause that runs apart from its source query reads the WITH query of this name.
fn reads_per_row(tree: &Tree, id: QueryId, name: &str) -> bool {
    write_of(tree, id).is_some_and(|write| tree.reads_cte(write.per_row_parts(), name))
}

/// Binds a write in WITH, and makes its name visible.
fn bind_write_item(
    tree: &Tree,
    item: &def::Cte,
    write: &Write,
    ctes: &mut Vec<BoundCte>,
    binder: &mut Binder<'_>,
) -> Result<(), SqlError> {
    let own = &tree[item.query];
    let write = binder.scoped_with(|binder| {
        let is_shared = own.with.iter().any(|cte| reads_per_row(tree, item.query, &cte.name));
        for cte in in_binding_order(tree, own)? {
            bind_query_item(tree, cte, own.is_recursive, is_shared, ctes, binder)?;
        }
        binder.nested(|binder| bind_write(tree, write, binder))
    })?;

    binder.name_shared(item, ctes.len(), write.returning.as_ref().map(|returning| returning.fields.clone()));
    ctes.push(BoundCte { name: item.name.clone(), body: BoundBody::Write(write), is_read: true, is_recursive: false });
    Ok(())
}

/// Binds a WITH query and makes its name visible. It is shared if its readers could otherwise get different rows:
/// from a volatile function, SKIP LOCKED or an unordered LIMIT.
fn bind_query_item(
    tree: &Tree,
    cte: &def::Cte,
    is_recursive: bool,
    is_shared: bool,
    ctes: &mut Vec<BoundCte>,
    binder: &mut Binder<'_>,
) -> Result<(), SqlError> {
    let name = cte.name.clone();
    let query = binder.cte_query(tree, cte, is_recursive)?;
    let is_volatile =
        query.rel.traits().has(Traits::VOLATILE) || query.outputs.iter().any(|out| out.expr.is_volatile());
    let locks = binder.locks_rows.is_some();
    // Repeating a query would also repeat the WITH queries that it reads.
    let reads_with =
        binder.mentions_with_item(tree, cte.query) || (is_recursive && tree.reads_cte([Part::Query(cte.query)], &name));
    let may_repeat = cte.is_materialized == Some(false) && !reads_with;
    let runs_once = if is_shared { is_volatile || locks || !may_repeat } else { is_volatile && binder.has_steps };
    if !runs_once {
        // Inlined into a join, a query with a locking clause could run repeatedly and lock other rows each time.
        binder.name_query(cte, query, locks);
        return Ok(());
    }

    binder.has_steps = true;
    let fields = query.outputs.iter().map(|out| Field { name: out.name.clone(), ty: out.expr.ty.clone() });
    binder.name_shared(cte, ctes.len(), Some(fields.collect()));
    let is_recursive = is_recursive && reads_with && !locks;
    ctes.push(BoundCte { name, body: query_body(query, binder), is_read: true, is_recursive });
    Ok(())
}

fn bind_write(tree: &Tree, write: &Write, binder: &mut Binder<'_>) -> Result<Box<BoundWrite>, SqlError> {
    let bind = |binder: &mut Binder<'_>| match &write.action {
        WriteAction::Insert(insertion) => insert::bind(tree, write, insertion, binder),
        WriteAction::Update(set) => change::bind(tree, write, Some(set), binder),
        WriteAction::Delete => change::bind(tree, write, None, binder),
        WriteAction::Merge(clauses) => merge::bind(tree, write, clauses, binder),
    };
    let mut bound = binder.with_members(bind, |bound| &mut bound.source.rel)?;
    bound.source.columns.extend_from_slice(&binder.exprs.columns[bound.source.columns.len()..]);
    destinations::use_for_changes(&bound, binder);
    key_locks::lock_related(&bound, binder);
    check_descendant_identities(&mut bound, binder);
    Ok(Box::new(bound))
}

/// Makes a statement fail if a descendant lacks the replica identity that it needs, even if no row is found there.
/// Parameters may rule descendants out, so with those each is checked only when it is written.
fn check_descendant_identities(write: &mut BoundWrite, binder: &Binder<'_>) {
    if !binder.context.catalog.has_publications() || !binder.exprs.params.is_empty() {
        return;
    }

    let changes = match &mut write.action {
        BoundAction::Insert { .. } => return,
        BoundAction::Change { change, .. } => vec![&mut **change],
        BoundAction::Merge(actions) => Vec::from_iter(actions.iter_mut().filter_map(|(action, _)| match action {
            MergeAction::Insert(_) => None,
            MergeAction::Change(change) => Some(change),
        })),
    };

    for change in changes.into_iter().filter(|change| change.rules.hierarchy.is_some()) {
        let command = if change.assignments.is_some() { Command::Update } else { Command::Delete };
        if change.rules.identity_refusal.is_none() {
            let tables = binder.used_tree(&change.rules.table);
            change.rules.identity_refusal =
                tables.into_iter().find_map(|table| replica_identity::refusal(table, command, binder.context));
        }
    }
}
