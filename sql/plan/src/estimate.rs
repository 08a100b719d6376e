//! How many rows an operator gives: by the statistics of its tables, and from its shape where they have none.

mod selectivity;

pub(crate) use selectivity::{Analyzed, OTHER, rows_of_path};

use sql_bind::tree::{ColumnId, Expr, JoinKind, LockWait, Node, Op, Path, Rel, Scan, Traits};
use sql_error::stack::level;

use selectivity::EQUAL;

/// The rows of a table without statistics; of those, how many have one value in an indexed column, and in another column.
pub(crate) const TABLE_ROWS: f64 = 10_000.0;
pub(crate) const INDEXED_ROWS: f64 = 10.0;
pub(crate) const EQUAL_ROWS: f64 = TABLE_ROWS * EQUAL;

/// How many rows a scan reads in the time of one look-up: some fifty from the store, over a thousand from the column cache.
pub(crate) const LOOKUP_COST: f64 = 200.0;

/// No estimate is larger.
const ROWS_MAX: f64 = 1e15;

/// How many rows an operator gives each time that it runs; at least 1. Where none of its tables has statistics, 10,000 at most.
pub(crate) fn estimate(rel: &Rel) -> f64 {
    rows(rel, &Analyzed::of([rel])).max(1.0)
}

/// With statistics it may be less than 1: the right side of a join has no row for most left ones then.
fn rows(rel: &Rel, analyzed: &Analyzed<'_>) -> f64 {
    let input = |place: usize| level(|| rows(&rel.inputs[place], analyzed));
    let groups = |keys: &[ColumnId]| {
        let (rows, distinct) = (input(0), analyzed.combinations(keys));
        distinct.map_or(rows * OTHER, |distinct| distinct.min(rows))
    };
    let rows = match &rel.node {
        Node::Unit | Node::WorkTable(..) => 1.0,
        Node::Scan(scan) => rows_read(scan),
        Node::Values(_, rows) => rows.len() as f64,
        Node::Functions(..) | Node::Cte(..) if is_one_row_with_effects(rel) => 1.0,
        Node::Functions(calls, _) => calls.iter().map(|(_, call)| rows_of_call(call)).fold(0.0, f64::max),
        Node::Cte(..) if let Some(count) = claimed_rows(rel) => rows_of_limit(count),
        Node::System(..) | Node::Cte(..) | Node::Step(..) => TABLE_ROWS * OTHER,
        Node::Filter(conditions) => match &rel.inputs[0].node {
            // Its paths say nothing that the conditions do not.
            Node::Scan(scan) if let Some(table) = scan.statistics.as_ref().filter(|_| scan.access.is_rechecked) => {
                table.rows as f64 * analyzed.all(conditions)
            }
            _ => input(0) * analyzed.all(conditions),
        },
        Node::Probe(probe) if probe.keys.iter().any(|key| key.uses(|id| analyzed.distinct(id).is_some())) => {
            input(0) * analyzed.equalities(probe.keys.iter().zip(&probe.values))
        }
        Node::Probe(probe) if probe.is_indexed => input(1),
        Node::Probe(probe) if !probe.keys.is_empty() => input(0) * EQUAL,
        Node::Join(JoinKind::Semi, _) if !analyzed.is_empty() => input(0) * input(1).min(1.0),
        Node::Join(JoinKind::Anti, _) if !analyzed.is_empty() => input(0) * (1.0 - input(1)).max(OTHER),
        Node::Join(JoinKind::Semi | JoinKind::Anti, _) => input(0) * OTHER,
        Node::Join(JoinKind::Inner, _) => input(0) * input(1),
        Node::Join(..) => input(0) * input(1).max(1.0),
        Node::Aggregate(aggregate) if aggregate.keys.is_empty() => 1.0,
        Node::Aggregate(aggregate) => groups(&aggregate.keys),
        Node::Unique(keys) => groups(keys),
        Node::Limit(counts, _) => input(0).min(rows_of_limit(&counts[0])),
        Node::SetOperation(_) => (0..rel.inputs.len()).map(input).sum(),
        Node::Barrier | Node::Map(_) | Node::Probe(_) | Node::Window(_) | Node::Sort(..) | Node::Lock(..) => input(0),
    };
    if analyzed.is_empty() { rows.clamp(1.0, TABLE_ROWS) } else { rows.clamp(0.0, ROWS_MAX) }
}

fn rows_of_limit(count: &Expr) -> f64 {
    count.as_const().map_or(EQUAL_ROWS, |count| count.as_i64().unwrap_or(i64::MAX) as f64)
}

/// The LIMIT of a subquery or WITH query that takes rows from a queue with SKIP LOCKED.
pub(crate) fn claimed_rows(rel: &Rel) -> Option<&Expr> {
    let mut rel = if let Node::Cte(cte, _) = &rel.node { &cte.rel } else { rel };
    while let Node::Map(_) = rel.node {
        rel = &rel.inputs[0];
    }
    let Node::Limit(counts, _) = &rel.node else { return None };
    let Node::Lock(tables, _) = &rel.inputs[0].node else { return None };
    tables.iter().any(|table| table.wait == LockWait::SkipLocked).then(|| &counts[0])
}

/// How many rows a function in FROM returns.
fn rows_of_call(call: &Expr) -> f64 {
    let number = |arg: &Expr| Some(arg.as_const()?.as_i64()? as f64);
    let name = if let Op::Call(function) = &call.op { function.name } else { "" };
    match (name, &call.args[..]) {
        ("generate_series", [start, stop, step @ ..])
            if let (Some(start), Some(stop)) = (number(start), number(stop))
                && let Some(step) = step.first().map_or(Some(1.0), number).filter(|step| step.is_normal()) =>
        {
            ((stop - start) / step).floor() + 1.0
        }
        ("unnest", [array]) => array.as_const().map_or(EQUAL_ROWS, |array| array.elements().len() as f64),
        _ => TABLE_ROWS * OTHER,
    }
}

/// How many rows the paths of a scan lead to.
pub fn rows_read(scan: &Scan) -> f64 {
    let guess = |path: &Path| {
        let rows = match path.equal_within_region(&scan.table).is_empty() && !path.is_search() {
            true => TABLE_ROWS,
            false if path.is_unique(&scan.table) => 1.0,
            false => INDEXED_ROWS,
        };
        // Bounds that are tested again count as the conditions that they are.
        rows * OTHER.powi(if scan.access.is_rechecked { 0 } else { path.bounds.len() as i32 })
    };
    scan.access.paths.iter().map(|path| rows_of_path(scan, path).unwrap_or_else(|| guess(path))).sum()
}

/// Whether an operator has side effects and gives at most one row, like `SELECT set_config(…)`.
pub(crate) fn is_one_row_with_effects(rel: &Rel) -> bool {
    is_one_row(rel) && [Traits::VOLATILE, Traits::EFFECTS].into_iter().all(|wanted| rel.traits().has(wanted))
}

/// Whether an operator is certain to return at most one row.
pub(crate) fn is_one_row(rel: &Rel) -> bool {
    match &rel.node {
        Node::Unit => true,
        Node::Values(_, rows) => rows.len() == 1,
        Node::Scan(scan) => scan.access.is_point(&scan.table),
        Node::Functions(calls, _) => calls.iter().all(|(_, call)| !call.returns_set()),
        Node::Cte(cte, _) => level(|| is_one_row(&cte.rel)),
        Node::Map(_) | Node::Filter(_) | Node::Limit(..) => level(|| is_one_row(&rel.inputs[0])),
        _ => false,
    }
}
