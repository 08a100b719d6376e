//! `fetch_rows_late`: filters, sorts and skips index entries, and fetches table rows only for those that a LIMIT returns.
//!
//! ```text
//!   Limit                        Join
//!     Sort                 ─▶      Limit ─ Sort ─ Index Only Scan
//!       Index Scan                 Scan by primary key
//! ```
//!
//! An OFFSET directly above a scan needs no join: the executor skips the entries.

use shortcuts::Shortcut;
use sql_bind::tree::{Access, Columns, Equal, Expr, JoinKind, Node, Path, Rel, Scan, Traits};
use sql_error::stack::level;
use sql_types::Datum;

use super::Query;
use crate::logical::Context;
use crate::logical::conditions::rename;
use crate::physical::{covering_index, prune};

/// A lookup costs more than a fetch within a scan, so a larger constant limit is left alone.
const FETCHED_ROWS_MAX: i64 = 1_000;

pub(super) fn rewrite(query: &mut Query<'_>) {
    let mut has_candidate = false;
    query.rel.walk(&mut |rel| has_candidate |= candidate(rel).is_some());
    if has_candidate && !query.usage.locks_rows {
        prune(&mut query.rel, &query.outputs);
        visit(&mut query.rel, query.context);
    }
}

fn visit(rel: &mut Rel, context: &Context) {
    match candidate(rel) {
        Some((scan, source)) if covering_index(scan, &source.columns).is_none() && Shortcut::LateFetch.is_taken() => {
            let scan = scan.clone();
            *rel = split(std::mem::take(rel), scan, context);
        }
        // Rows that will be locked are always read.
        _ if matches!(rel.node, Node::Lock(..)) => {}
        _ => rel.inputs.iter_mut().for_each(|input| level(|| visit(input, context))),
    }
}

/// The scan below a limit, if its index has all columns that are used on the way, and many of its rows are discarded.
fn candidate(limit: &Rel) -> Option<(&Scan, &Rel)> {
    let Node::Limit(counts, ties) = &limit.node else { return None };
    let is_small = counts[0].as_const().is_none_or(|count| count.as_i64().is_some_and(|rows| rows <= FETCHED_ROWS_MAX));
    let has_offset = !matches!(counts[1].as_const().map(Datum::as_i64), Some(None | Some(0)));

    let (mut source, mut used, mut discards) = (&limit.inputs[0], Columns::new(), false);
    while let Node::Filter(_) | Node::Map(_) | Node::Sort(..) = source.node {
        source.node.add_used(&mut used);
        discards |= has_offset || matches!(source.node, Node::Sort(..));
        source = &source.inputs[0];
    }
    let Node::Scan(scan) = &source.node else { return None };
    if !is_small || !discards || !ties.is_empty() || scan.access.is_point(&scan.table) {
        return None;
    }

    used.retain(|id| scan.position(*id).is_some());
    used.extend(scan.table.primary_positions.iter().map(|position| scan.first + position));
    covering_index(scan, &Vec::from_iter(used))?;
    // In a correlated plan, the executor could not predict the lookups.
    (!limit.traits().has(Traits::WAITS | Traits::VOLATILE) && limit.outer().is_empty()).then_some((&**scan, source))
}

/// The index entries get new columns, and the fetched rows keep those of `scan`.
fn split(mut limit: Rel, scan: Scan, context: &Context) -> Rel {
    let first = context.copy_columns(scan.first..scan.first + scan.table.columns.len());
    let renamed = |id| Some(first + scan.position(id)?);
    let mut below = limit.inputs.first_mut();
    while let Some(rel) = below {
        match &mut rel.node {
            Node::Scan(entries) => entries.first = first,
            Node::Sort(keys, _) => {
                keys.iter_mut().for_each(|key| key.column = renamed(key.column).unwrap_or(key.column))
            }
            node => node.for_each_expr_mut(|expr| rename(std::slice::from_mut(expr), renamed)),
        }
        below = rel.inputs.first_mut();
    }

    let key = scan.table.primary_positions.iter().map(|position| first + position);
    let equal = key.map(|id| Equal::Value(Expr::column(id, context.ty(id)))).collect();
    let access = Access { paths: vec![Path { equal, ..Path::default() }], is_rechecked: false, ..Access::default() };
    limit.join(JoinKind::Inner, Rel::leaf(Node::Scan(Box::new(Scan { access, ..scan }))), Vec::new())
}
