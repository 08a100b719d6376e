//! The planner's entry points.

use std::sync::Arc;

use sql_bind::ColumnInfo;
use sql_bind::tree::{Expr, Rel};

use crate::logical::{Context, normalize};
use crate::physical::{Planner, QueryPlan, Usage};

impl QueryPlan {
    /// Plans a bound query, whose statement has these columns.
    pub fn new(rel: Rel, outputs: Vec<Expr>, columns: Vec<ColumnInfo>) -> Arc<QueryPlan> {
        Self::plan(rel, outputs, columns, false)
    }

    /// Plans the query that finds the rows which its statement locks and changes.
    pub(crate) fn for_change(rel: Rel, outputs: Vec<Expr>, columns: Vec<ColumnInfo>) -> Arc<QueryPlan> {
        Self::plan(rel, outputs, columns, true)
    }

    fn plan(mut rel: Rel, mut outputs: Vec<Expr>, columns: Vec<ColumnInfo>, locks_rows: bool) -> Arc<QueryPlan> {
        let context = Context::new(columns);
        normalize(&mut rel, &mut outputs, &context);

        let usage = Usage { locks_rows, ..Usage::default() };
        let (root, outputs, subplans) = Planner::new(context.clone()).plan(rel, outputs, usage);
        let traits = outputs.iter().fold(root.traits(), |traits, output| traits | output.traits);
        let mut plan =
            QueryPlan { root, subplans, outputs, columns: context.take_columns(), traits, ..QueryPlan::default() };
        plan.derive_modes();
        Arc::new(plan)
    }
}
