//! How many rows an operator gives, guessed from its shape alone.

use sql_bind::tree::{Comparison, Expr, JoinKind, Node, Op, Path, Rel};
use sql_error::stack::level;

/// The rows of any table; of those, how many have one value in an indexed column, and in another column.
pub(super) const TABLE_ROWS: f64 = 10_000.0;
pub(super) const INDEXED_ROWS: f64 = 10.0;
pub(super) const EQUAL_ROWS: f64 = 100.0;

/// The part of the rows that satisfy a condition which is no equality.
pub(super) const SELECTIVITY: f64 = 0.3;

/// How many rows an operator gives each time that it runs: from 1 to 10,000, which every table is taken to have.
pub fn estimate(rel: &Rel) -> f64 {
    let input = |place: usize| level(|| estimate(&rel.inputs[place]));
    let rows = match &rel.node {
        Node::Unit | Node::WorkTable(..) => 1.0,
        Node::Scan(scan) => {
            let of_path = |path: &Path| match path.equal.is_empty() && !path.is_search() {
                true => TABLE_ROWS,
                false if path.is_unique(&scan.table) => 1.0,
                false => INDEXED_ROWS,
            };
            // Bounds that are tested again count as the conditions that they are.
            let bounds = |path: &Path| if scan.access.is_rechecked { 0 } else { path.bounds.len() as i32 };
            scan.access.paths.iter().map(|path| of_path(path) * SELECTIVITY.powi(bounds(path))).sum()
        }
        Node::Values(_, rows) => rows.len() as f64,
        Node::System(..) | Node::Functions(..) | Node::Cte(..) | Node::Step(..) => TABLE_ROWS * SELECTIVITY,
        Node::Filter(conditions) => input(0) * conditions.iter().map(selectivity).product::<f64>(),
        Node::Probe(probe) if probe.is_indexed => input(1),
        Node::Probe(probe) if !probe.keys.is_empty() => input(0) * EQUAL_ROWS / TABLE_ROWS,
        Node::Join(JoinKind::Semi | JoinKind::Anti, _) => input(0) * SELECTIVITY,
        Node::Join(..) => input(0) * input(1),
        Node::Aggregate(aggregate) if aggregate.keys.is_empty() => 1.0,
        Node::Aggregate(_) | Node::Unique(_) => input(0) * SELECTIVITY,
        Node::Limit(counts, _) => {
            input(0).min(counts[0].as_const().map_or(EQUAL_ROWS, |count| count.as_i64().unwrap_or(i64::MAX) as f64))
        }
        Node::SetOperation(_) => (0..rel.inputs.len()).map(input).sum(),
        Node::Barrier | Node::Map(_) | Node::Probe(_) | Node::Window(_) | Node::Sort(..) | Node::Lock(..) => input(0),
    };
    rows.clamp(1.0, TABLE_ROWS)
}

fn selectivity(condition: &Expr) -> f64 {
    if condition.op == Op::Compare(Comparison::Equal) { EQUAL_ROWS / TABLE_ROWS } else { SELECTIVITY }
}
