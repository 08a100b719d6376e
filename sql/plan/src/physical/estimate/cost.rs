//! The cost model. The unit is the time that a scan takes for one row.
//!
//! A batched lookup takes as long as a few rows from the store, or hundreds from the column cache. A scan also conflicts
//! with every writer of its table. The first thousand or so lookups are therefore cheap, and further ones expensive.

use sql_bind::tree::{Expr, Traits};

use super::{rows_of_count, rows_read};
use crate::physical::plan::{Cost, PhysicalNode, PhysicalPlan};

/// Finding the start of a span, and fetching the row of an index entry.
const SEEK: f64 = 7.0;
const FETCH: f64 = 6.0;

/// Reading the first leaves of a vector index, and ranking their best rows.
const VECTOR_SEARCH: f64 = 1_500.0;

/// The cost of lookups beyond this amount is multiplied by the factor.
const CHEAP_LOOKUPS: f64 = 8_000.0;
const BULK_FACTOR: f64 = 25.0;

const HASH_TABLE: f64 = 30.0;
const HASHED_ROW: f64 = 0.5;
const COMPARISON: f64 = 0.1;

/// An expression that runs a subquery or a routine.
const NESTED_CALL: f64 = 8.0;

/// Returning one row of a join.
pub(crate) const JOINED_ROW: f64 = 2.0;

/// Keeps the costs of thousands of nested joins finite.
const COST_MAX: f64 = 1e30;

/// The cost of one run of an operator. REQUIRES: its rows are estimated.
pub(super) fn of(plan: &PhysicalPlan) -> Cost {
    let Some(input) = plan.inputs.first() else { return of_source(plan) };
    let Cost { startup, total, shared } = input.cost;
    let streaming = |row_cost: f64| Cost { startup, total: total + input.rows * row_cost, shared };
    let blocking = |row_cost: f64| Cost { startup: streaming(row_cost).total, ..streaming(row_cost) };
    let is_nested = |expr: &Expr| expr.traits.has(Traits::WAITS) && expr.uses(|_| true);

    match &plan.node {
        PhysicalNode::Filter { conditions } if conditions.iter().any(is_nested) => streaming(NESTED_CALL),
        PhysicalNode::Sort { .. } => blocking(COMPARISON * input.rows.max(2.0).log2()),
        PhysicalNode::Aggregate(_) => blocking(HASHED_ROW),
        PhysicalNode::GroupAggregate(_) | PhysicalNode::IncrementalSort { .. } | PhysicalNode::Window(_) => {
            streaming(HASHED_ROW)
        }
        PhysicalNode::Limit { counts, .. } => {
            let skipped = rows_of_count(&counts[1]).unwrap_or(0.0);
            Cost { startup: input.cost_of(skipped), total: input.cost_of(skipped + plan.rows.max(1.0)), shared }
        }
        PhysicalNode::Probe(probe) if probe.is_indexed => plan.inputs[1].cost,
        PhysicalNode::Probe(probe) => {
            let built = of_hash_table(total, input.rows);
            Cost {
                startup: built,
                total: built + plan.rows,
                shared: if probe.outer.is_empty() { built } else { shared },
            }
        }
        PhysicalNode::Join { .. } => {
            let right = plan.inputs[1].cost;
            let runs = input.rows * (right.total - right.shared).max(0.0);
            let total = (total + right.shared + runs + plan.rows * JOINED_ROW).min(COST_MAX);
            Cost { startup: (startup + right.startup).min(total), total, shared: shared + right.shared }
        }
        PhysicalNode::SetOperation(set) => {
            let sum = |part: fn(Cost) -> f64| plan.inputs.iter().map(|input| part(input.cost)).sum();
            let startup = if set.merge_order.is_empty() { startup } else { sum(|cost| cost.startup) };
            Cost { startup, total: sum(|cost| cost.total), shared: sum(|cost| cost.shared) }
        }
        _ => input.cost,
    }
}

fn of_source(plan: &PhysicalPlan) -> Cost {
    match &plan.node {
        PhysicalNode::Scan(scan) => {
            let access = &scan.access;
            let fetches = access.covering_index.is_none() && access.paths.iter().any(|path| path.index.is_some());
            let read = of_read(access.paths.len(), rows_read(scan), if fetches { FETCH } else { 0.0 });
            let search = if access.nearest().is_some() { VECTOR_SEARCH } else { 0.0 };
            Cost { startup: read.startup + search, total: read.total + search, ..read }
        }
        PhysicalNode::System { .. } => Cost { startup: plan.rows, total: plan.rows, shared: 0.0 },
        // A WITH query runs once in any plan, so only reading its rows counts.
        _ => Cost { total: plan.rows, ..Cost::default() },
    }
}

pub(super) fn of_read(spans: usize, rows: f64, fetch_cost: f64) -> Cost {
    let startup = SEEK * spans as f64;
    Cost { startup, total: startup + rows * (1.0 + fetch_cost), shared: 0.0 }
}

/// The cost of a hash table, including that of its input.
pub(crate) fn of_hash_table(input_cost: f64, rows: f64) -> f64 {
    HASH_TABLE + input_cost + rows * HASHED_ROW
}

/// The cost of running a plan for each of so many outer rows.
pub(crate) fn of_lookups(each: Cost, count: f64) -> f64 {
    let own = (each.total - each.shared).max(0.0);
    let excess = ((count - 1.0) * own - CHEAP_LOOKUPS).max(0.0);
    (each.shared + count * own + excess * BULK_FACTOR).min(COST_MAX)
}
