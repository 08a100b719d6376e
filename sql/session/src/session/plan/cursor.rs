//! The plan of DECLARE: a query that gives, behind its own columns, the keys of the stored rows that each row is made of.

use std::sync::Arc;

use sql_bind::tree::{ColumnId, Node, Rel};
use sql_bind::{Binder, Query, normalize};
use sql_context::Column;
use sql_error::{SqlError, code};
use sql_execute::CursorTargets;
use sql_parser::CursorOptions;
use sql_plan::QueryPlan;
use sqlparser::ast;

/// A planned DECLARE.
pub(crate) struct CursorPlan {
    pub name: String,
    pub options: CursorOptions,
    pub query: Arc<QueryPlan>,
    /// Those that the client sees.
    pub columns: Arc<[Column]>,
    pub targets: CursorTargets,
}

impl CursorPlan {
    pub(super) fn bind(
        name: &ast::Ident,
        options: CursorOptions,
        query: &ast::Query,
        binder: &mut Binder<'_>,
    ) -> Result<Self, SqlError> {
        let Query { rel, outputs } = binder.query(query)?;
        if !query.locks.is_empty() {
            check_may_lock(options)?;
        }
        let outputs = binder.exprs.resolve_outputs(outputs)?;
        let (columns, (targets, keys)) = (binder.describe(&outputs), targets_of(&rel, binder));
        let outputs = outputs.into_iter().map(|output| output.expr).chain(keys.into_iter().map(|id| binder.column(id)));
        let outputs = outputs.collect();
        let query = QueryPlan::new(rel, outputs, std::mem::take(&mut binder.exprs.columns));
        Ok(CursorPlan { name: normalize(name), options, query, columns, targets })
    }
}

fn check_may_lock(options: CursorOptions) -> Result<(), SqlError> {
    let (error, kind) = if options.is_holdable {
        (SqlError::unsupported("DECLARE CURSOR WITH HOLD ... FOR UPDATE"), "Holdable")
    } else if options.scrolls == Some(true) {
        (SqlError::unsupported("DECLARE SCROLL CURSOR ... FOR UPDATE"), "Scrollable")
    } else if options.is_insensitive {
        let message = "DECLARE INSENSITIVE CURSOR ... FOR UPDATE is not valid";
        (SqlError::new(code::INVALID_CURSOR_DEFINITION, message), "Insensitive")
    } else {
        return Ok(());
    };
    Err(error.detail(format!("{kind} cursors must be READ ONLY.")))
}

/// The tables that a query locks, or the one that it reads row for row; and the columns of their keys.
fn targets_of(mut rel: &Rel, binder: &Binder<'_>) -> (CursorTargets, Vec<ColumnId>) {
    loop {
        if let Some((hierarchy, locator)) = binder.hierarchy_at(rel) {
            let tables = vec![(hierarchy.root.clone(), Some(hierarchy))];
            return (CursorTargets { tables, ..CursorTargets::default() }, locator);
        }
        match rel.node {
            Node::Filter(_) | Node::Barrier | Node::Map(_) | Node::Sort(..) | Node::Limit(..) => rel = &rel.inputs[0],
            _ => break,
        }
    }
    match &rel.node {
        Node::Lock(locked, _) => (
            CursorTargets {
                tables: locked.iter().map(|one| (one.table.clone(), one.hierarchy.clone())).collect(),
                are_locked: true,
                is_portal: false,
            },
            locked.iter().flat_map(|one| &one.key).copied().collect(),
        ),
        Node::Scan(scan) => (
            CursorTargets { tables: vec![(scan.table.clone(), None)], are_locked: false, is_portal: false },
            scan.table.primary_positions.iter().map(|position| scan.first + position).collect(),
        ),
        _ => Default::default(),
    }
}
