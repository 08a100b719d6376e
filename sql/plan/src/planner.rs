//! The planner's entry points.

use std::sync::Arc;

use sql_bind::ColumnInfo;
use sql_bind::dml::BoundQuery;
use sql_bind::tree::{Expr, Rel};

use crate::logical::{Context, normalize};
use crate::physical::{Planner, QueryPlan, SharedCte, Usage};

impl QueryPlan {
    /// Plans a bound query, whose statement has these columns.
    pub fn new(rel: Rel, outputs: Vec<Expr>, columns: Vec<ColumnInfo>) -> Arc<QueryPlan> {
        Arc::new(Self::plan(BoundQuery { rel, outputs, columns }, Usage::default(), &[]))
    }

    /// Plans a part of a statement that has these shared WITH items.
    pub(crate) fn plan(query: BoundQuery, usage: Usage, ctes: &[SharedCte]) -> QueryPlan {
        let BoundQuery { mut rel, mut outputs, columns } = query;
        let context = Context::new(columns);
        normalize(&mut rel, &mut outputs, &context);

        let (root, outputs, subplans) = Planner::new(context.clone(), ctes).plan(rel, outputs, usage);
        let traits = outputs.iter().fold(root.traits(), |traits, output| traits | output.traits);
        let mut plan =
            QueryPlan { root, subplans, outputs, columns: context.take_columns(), traits, ..QueryPlan::default() };
        plan.derive_modes();
        plan
    }
}
