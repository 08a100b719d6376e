//! `pg_rewrite.ev_action` of a view: the part of PostgreSQL's query tree that gives the source of each column.
//!
//! PostgREST parses it to find the keys and relationships of views.

use sql_catalog::Table;
use sql_catalog::definition::{Body, ColumnRef, Cte, JoinKind, NodeKind, QueryId, RangeKind, Root, Tree};
use sql_catalog::pg_catalog::context::shown_columns;

pub(super) fn action(view: &Table) -> Option<String> {
    let tree = view.view.as_ref()?.query.resolved()?;
    let entries = Vec::from_iter((1..).zip(shown_columns(view)).map(|(number, _)| {
        let (table, column) = origin(tree, number).unwrap_or_default();
        format!("{{TARGETENTRY :resno {number} :resorigtbl {table} :resorigcol {column}}}")
    }));
    Some(format!("({{QUERY :targetList ({})}})", entries.join(" ")))
}

/// The user's relation and column that a result column, counted from 1, shows unchanged.
fn origin(tree: &Tree, number: u32) -> Option<(u32, u32)> {
    let Root::Query(root) = tree.root else { return None };
    let mut ctes = Vec::new();
    let mut source = output(tree, root, number, &mut ctes)?;

    // No range entry is visited twice.
    for _ in &tree.ranges {
        let index = source.column.checked_sub(1)? as usize;
        source = match &tree[source.range].kind {
            RangeKind::Relation { id, .. } => return Some((*id, source.column)),
            RangeKind::Subquery { query, .. } => output(tree, *query, source.column, &mut ctes)?,
            RangeKind::Cte(name) => {
                let position = ctes.iter().rposition(|cte| cte.name == *name)?;
                let query = ctes[position].query;
                ctes.truncate(position);
                output(tree, query, source.column, &mut ctes)?
            }
            RangeKind::AliasedJoin { inputs, .. } => *inputs.get(index)?,
            RangeKind::Join(join) if join.kind != JoinKind::Full => {
                join.using.get(index)?[usize::from(join.kind == JoinKind::Right)]
            }
            _ => return None,
        };
    }
    None
}

/// A result column of a query, if it is a column reference. Adds the WITH queries that come into scope.
fn output<'t>(tree: &'t Tree, mut query: QueryId, number: u32, ctes: &mut Vec<&'t Cte>) -> Option<ColumnRef> {
    loop {
        ctes.extend(&tree[query].with);
        match &tree[query].body {
            Body::Nested(inner) => query = *inner,
            Body::Select(select) => {
                let value = select.targets.get(number as usize - 1)?.value;
                return if let NodeKind::Column(column) = tree[value].kind { Some(column) } else { None };
            }
            _ => return None,
        }
    }
}
