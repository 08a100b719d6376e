//! Builds the executor's tree from an optimized logical plan.

mod batching;
pub(crate) mod convert;
mod index_only;
mod plan;
mod postpone;
mod prune;

pub(crate) use index_only::covering_index;
pub(crate) use plan::modes::Test;
pub use plan::modes::{BatchForm, Conditions, Exchange, Location, Modes, When};
pub use plan::mutation::{
    Action, ChangePlan, ConflictPlan, ConflictUpdate, MergeClause, Mutation, NewRowsPlan, ScanLocking, TargetRows,
    TargetScan,
};
pub use plan::projection::Projection;
pub use plan::query::{PlanId, QueryPlan, SharedCte};
pub use plan::rules::{Computed, PartitionKey, RowCheck, RulesPlan, TriggersPlan};
pub use plan::{CtePlan, NodeId, PhysicalNode, PhysicalPlan, Subplans};
pub use sql_bind::tree::{Access, Bound, Equal, Path, Probe, Scan, SearchOperator, SetOperation};

use sql_bind::tree::{Columns, Expr, Rel};

use crate::logical::Context;

/// How the rows of a query are used.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Usage {
    /// It is a test of existence.
    pub needs_one_row: bool,
    /// Its statement locks and changes the rows.
    pub locks_rows: bool,
}

/// Decides where columns are computed, which scans read only an index, and what may run in batches.
pub(crate) fn build(rel: &mut Rel, outputs: &mut [Expr], usage: Usage, context: &Context) {
    postpone::postpone_columns(rel, outputs);
    prune(rel, outputs);
    if batching::isolate_subqueries(rel, outputs, context) {
        prune(rel, outputs);
    }

    index_only::mark(rel, usage.locks_rows);
    batching::mark(rel, usage.needs_one_row.then_some(1));
}

/// Removes unused columns, and sets [`Rel::columns`].
pub(crate) fn prune(rel: &mut Rel, outputs: &[Expr]) {
    let mut needed = Columns::new();
    outputs.iter().for_each(|output| output.for_each_column(|id| _ = needed.insert(id)));
    prune::prune(rel, &needed);
}
