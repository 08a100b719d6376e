//! Plans LIMIT and OFFSET, which tell their input how many rows are wanted.
//!
//! If an index has all columns that decide which rows are returned, only those rows are fetched:
//!
//! ```text
//!   Limit                        Join
//!     Sort                 ─▶      Limit ─ Sort ─ Index Only Scan
//!       Index Scan                 Scan by primary key
//! ```
//!
//! An OFFSET directly above a scan needs no join: the executor skips the entries.

use shortcuts::Shortcut;
use sql_bind::tree::{self, ColumnId, Columns, Expr, JoinKind, LockPhase, Traits};
use sql_types::Datum;

use super::{Search, nearest};
use crate::logical::conditions::rename;
use crate::physical::index_only::covering_index;
use crate::physical::memo::Group;
use crate::physical::plan::{PhysicalNode, PhysicalPlan};
use crate::physical::properties::{Planned, Required, UNKNOWN_LIMIT_ROWS, row_count};
use crate::physical::scan::{Access, Equal, Path, Scan};

/// A lookup costs more than a fetch within a scan, so a larger constant limit does not fetch late.
const FETCHED_ROWS_MAX: i64 = 1_000;

pub(super) fn plan(
    search: &Search<'_>,
    input: &Group,
    counts: &[Expr],
    ties: &[ColumnId],
    required: Required,
) -> Planned {
    let is_known = counts.iter().all(is_known_before);
    let is_exact = is_known && ties.is_empty();
    if let Some(plan) = is_exact.then(|| nearest::plan(search, input, counts)).flatten() {
        return search.build(PhysicalNode::Limit { counts: counts.to_vec(), ties: Vec::new() }, vec![plan]).into();
    }

    let wanted = match counts[0].as_const() {
        _ if is_known => counts.to_vec(),
        Some(Datum::Null) => Vec::new(),
        _ => vec![row_count(UNKNOWN_LIMIT_ROWS as i64)],
    };
    let Planned { mut plan, sorted } =
        search.plan(input, Required { order: required.order, wanted, ..Required::default() });

    if is_exact {
        plan.bound_sorts(counts);
    }
    if let PhysicalNode::Lock { wanted, .. } = &mut below_recheck(&mut plan).node {
        *wanted = lock_batch(if is_exact { counts } else { wanted }, &required.wanted);
    }

    let limit = search.build(PhysicalNode::Limit { counts: counts.to_vec(), ties: ties.to_vec() }, vec![plan]);
    match late_fetched_table(&limit, counts) {
        Some(table) if ties.is_empty() && search.used_columns().is_some() && Shortcut::LateFetch.is_taken() => {
            Planned { plan: fetch_late(search, limit, table), sorted }
        }
        _ => Planned { plan: limit, sorted },
    }
}

/// Keeps a batch of locks within two limits. The lower one may not be known yet, and then rows are locked one by one.
pub(super) fn lock_batch(inner: &[Expr], outer: &[Expr]) -> Vec<Expr> {
    match (inner, outer) {
        ([], only) | (only, []) => only.to_vec(),
        _ if inner == outer => inner.to_vec(),
        _ => vec![row_count(1)],
    }
}

fn is_known_before(count: &Expr) -> bool {
    !count.traits.has(Traits::VOLATILE | Traits::WAITS)
        && !count.uses(|_| true)
        && count.as_const() != Some(&Datum::Null)
}

/// The operator that acquires the locks which `plan` rechecks; otherwise `plan` itself.
fn below_recheck(mut plan: &mut PhysicalPlan) -> &mut PhysicalPlan {
    if matches!(&plan.node, PhysicalNode::Lock { tables, .. } if tables[0].phase == LockPhase::Recheck) {
        plan = &mut plan.inputs[0];
        while matches!(plan.node, PhysicalNode::Map { .. }) {
            plan = &mut plan.inputs[0];
        }
    }
    plan
}

/// The table below a limit, if its index has all columns that are used on the way, and many of its rows are discarded.
fn late_fetched_table(limit: &PhysicalPlan, counts: &[Expr]) -> Option<tree::Scan> {
    use PhysicalNode::{Filter, IncrementalSort, Map, Sort};
    let is_small = counts[0].as_const().is_none_or(|count| count.as_i64().is_some_and(|rows| rows <= FETCHED_ROWS_MAX));
    let has_offset = !matches!(counts[1].as_const().map(Datum::as_i64), Some(None | Some(0)));

    let mut source = &limit.inputs[0];
    let mut used = Columns::new();
    let mut discards = false;
    while let Filter { .. } | Map { .. } | Sort { .. } | IncrementalSort { .. } = source.node {
        source.node.add_used(&mut used);
        discards |= has_offset || matches!(source.node, Sort { .. } | IncrementalSort { .. });
        source = &source.inputs[0];
    }
    let PhysicalNode::Scan(scan) = &source.node else { return None };
    if !is_small || !discards || scan.access.is_point(&scan.table) || scan.access.covering_index.is_some() {
        return None;
    }

    used.retain(|id| scan.position(*id).is_some());
    used.extend(scan.table.primary_positions.iter().map(|position| scan.first + position));
    covering_index(scan, &Vec::from_iter(used))?;
    // In a correlated plan, the executor could not predict the lookups.
    (!limit.traits().has(Traits::WAITS | Traits::VOLATILE) && limit.outer().is_empty()).then(|| scan.source.clone())
}

/// The index entries get new columns, and the fetched rows keep those of `source`.
fn fetch_late(search: &Search<'_>, mut limit: PhysicalPlan, source: tree::Scan) -> PhysicalPlan {
    let first = search.context.copy_columns(source.first..source.first + source.table.columns.len());
    let renamed = |id| Some(first + source.position(id)?);
    let mut below = limit.inputs.first_mut();
    while let Some(plan) = below {
        match &mut plan.node {
            PhysicalNode::Scan(entries) => entries.source.first = first,
            PhysicalNode::Sort { keys, .. } | PhysicalNode::IncrementalSort { keys, .. } => {
                keys.iter_mut().for_each(|key| key.column = renamed(key.column).unwrap_or(key.column));
            }
            node => node.for_each_expr_mut(|expr| rename(std::slice::from_mut(expr), renamed)),
        }
        below = plan.inputs.first_mut();
    }

    let key = source.table.primary_positions.iter().map(|position| first + position);
    let equal = key.map(|id| Equal::Value(Expr::column(id, search.context.ty(id)))).collect();
    let access = Access { paths: vec![Path { equal, ..Path::default() }], is_rechecked: false, ..Access::default() };
    let fetch = search.build(PhysicalNode::Scan(Box::new(Scan { source, access })), Vec::new());

    let mut join = limit.then(PhysicalNode::Join { kind: JoinKind::Inner, on: Vec::new() });
    join.inputs.push(fetch);
    join
}
