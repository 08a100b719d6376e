//! Estimates for the choice of modes. Unlike the planner's, they use the values of parameters and do not guess.

use sql_bind::tree::{Expr, Op, Traits};
use sql_plan::physical::{Bound, Equal, Path, PhysicalNode, PhysicalPlan, Scan};

use super::LARGE_ROWS;
use crate::executor::Execution;
use crate::executor::flow::{Placement, table_scan_below};

/// A histogram cannot tell a smaller share of a table from a few rows.
const HISTOGRAM_RESOLUTION: f64 = 0.02;

/// How many rows a scan and its filter are known to read. Zero if the statistics do not tell.
pub(super) fn rows_read(filtered: &PhysicalPlan, scan: &Scan, is_drained: bool, run: &Execution<'_>) -> f64 {
    let table_rows = scan.statistics.as_ref().map_or(0.0, |table| table.rows as f64);
    if table_rows < LARGE_ROWS as f64 || scan.access.is_point(&scan.table) {
        return 0.0;
    }

    let is_whole = scan.access.paths.iter().any(|path| path.index.is_none() && path.is_whole());
    match (is_whole, is_drained) {
        (true, true) => table_rows,
        (true, false) => {
            let wanted = run.row_count(&scan.access.wanted).ok().flatten().unwrap_or(0);
            table_rows * (wanted as f64 / filtered.rows).min(1.0)
        }
        (false, true) => {
            let rows = with_constant_keys(scan, run).map_or(0.0, |scan| sql_plan::rows_read(&scan));
            if has_bounds(scan) && rows < HISTOGRAM_RESOLUTION * table_rows { 0.0 } else { rows }
        }
        (false, false) => 0.0,
    }
}

/// A copy of a scan with the values that its keys have in this execution, if they are all known.
fn with_constant_keys(scan: &Scan, run: &Execution<'_>) -> Option<Scan> {
    let fold = |expr: &mut Expr| {
        let is_fixed = expr.traits == Traits::default() && !expr.uses(|_| true);
        let value = is_fixed.then(|| expr.eval(&run.running.eval_context()))?.ok()?;
        *expr = Expr::constant(value, expr.ty.clone());
        Some(())
    };

    let mut scan = scan.clone();
    for path in &mut scan.access.paths {
        if path.index_in(&scan.table).predicate.is_some() {
            return None;
        }
        for equal in &mut path.equal {
            if let Equal::Value(value) | Equal::Any(value) | Equal::Rows(value) = equal {
                fold(value)?;
            }
        }
        for bound in &mut path.bounds {
            match bound {
                Bound::Compare(_, values) => values.iter_mut().try_for_each(fold)?,
                Bound::NotNull => {}
                Bound::Like(_) | Bound::Search(..) => return None,
            }
        }
    }
    Some(scan)
}

fn has_bounds(scan: &Scan) -> bool {
    scan.access.paths.iter().any(|path: &Path| !path.bounds.is_empty())
}

/// Whether the planner's estimate of an operator rests on statistics alone, without guesses about parameters, key
/// ranges or functions. Only then is it a reason to read a large table that an index could serve.
pub(super) fn is_reliable(top: &PhysicalPlan) -> bool {
    let mut is_reliable = true;
    top.walk(&mut |rel| {
        rel.node.for_each_expr(|expr| expr.walk(&mut |part| is_reliable &= !matches!(part.op, Op::Param(_))));
        is_reliable &= match &rel.node {
            PhysicalNode::Scan(scan) => scan.statistics.is_some() && !has_bounds(scan),
            _ => !rel.inputs.is_empty(),
        };
    });
    is_reliable
}

/// The rows that the gateway reads or receives for a distributed plan, as a share of those that the leaseholders read.
pub(super) fn gateway_share(
    top: &PhysicalPlan,
    leaves: &[&PhysicalPlan],
    placement: &Placement<'_>,
    run: &Execution<'_>,
) -> f64 {
    let limit = if let PhysicalNode::Sort { wanted: needed, .. } = &top.node {
        run.row_count(needed).ok().flatten()
    } else {
        None
    };
    let result = limit.map_or(f64::INFINITY, |rows| rows as f64).min(top.rows);

    let local = leaves.iter().filter(|leaf| placement.place_of(leaf).is_none()).map(|leaf| leaf.rows);
    let remote = placement.scans.iter().filter_map(|leaf| table_scan_below(leaf)).map(|(rel, _)| rel.rows);
    (result + local.sum::<f64>()) / remote.sum::<f64>()
}
