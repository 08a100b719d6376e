//! Plans a statement's query, and each of its subqueries and materialized CTEs once.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use shortcuts::Shortcut;
use sql_bind::ColumnInfo;
use sql_bind::tree::{ColumnId, Cte, Expr, Node, Op, Rel, Subquery, SubqueryKind, Traits};
use sql_error::stack::level;

use crate::logical::{Context, normalize};
use crate::optimizer::{is_simple, optimize};
use crate::physical::convert::Converter;
use crate::physical::{self, QueryPlan, Usage};
use crate::rules::{self, Query};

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
        let planner = Arc::new(Planner { context: Context::new(columns), planned: Mutex::default() });
        normalize(&mut rel, &mut outputs, &planner.context);
        let usage = Usage { locks_rows, ..Usage::default() };
        let mut query = Query { rel, outputs, context: &planner.context, usage };

        if is_simple(&query.rel, &query.outputs) && Shortcut::OptimizerBypass.is_taken() {
            planner.plan_subqueries(&mut query);
            rules::apply_directly(&mut query);
        } else {
            query = planner.optimize(query);
        }

        let Query { mut rel, mut outputs, .. } = query;
        physical::build(&mut rel, &mut outputs, usage, &planner.context);
        let traits = outputs.iter().fold(rel.traits(), |traits, output| traits | output.traits);
        let mut converter = Converter::default();
        let root = converter.convert(rel);
        let subplans = planner
            .planned()
            .subqueries
            .iter()
            .map(|(id, subquery)| (*id, Arc::new(converter.convert(subquery.rel.clone()))))
            .collect();
        let mut plan = QueryPlan {
            root,
            subplans,
            outputs,
            columns: planner.context.take_columns(),
            traits,
            ..QueryPlan::default()
        };
        plan.derive_modes();
        Arc::new(plan)
    }
}

struct Planner {
    context: Arc<Context>,
    planned: Mutex<Planned>,
}

/// The nested queries that have been planned, by ID.
#[derive(Default)]
struct Planned {
    subqueries: BTreeMap<usize, Arc<Subquery>>,
    ctes: BTreeMap<usize, Arc<Cte>>,
}

impl Planner {
    /// Runs DataFusion's optimizer with its rules and ours.
    fn optimize<'a>(self: &Arc<Self>, mut query: Query<'a>) -> Query<'a> {
        // The partitions that a WHERE clause directly excludes need not be optimized.
        rules::prune_partitions(&mut query);

        let Query { rel, outputs, context, usage } = query;
        let lifted = optimize(context, rel, outputs)
            .and_then(|(plan, outputs)| Ok(Query { rel: context.lift(plan)?, outputs, context, usage }));
        let mut query = lifted.expect("a bound query can be optimized");
        self.plan_subqueries(&mut query);
        rules::apply_directly(&mut query);
        query
    }

    fn planned(&self) -> MutexGuard<'_, Planned> {
        self.planned.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Plans the subqueries and CTEs whose results are used.
    fn plan_subqueries(self: &Arc<Self>, query: &mut Query<'_>) {
        physical::prune(&mut query.rel, &query.outputs);
        self.plan_in_operators(&mut query.rel);
        query.outputs.iter_mut().for_each(|output| self.plan_in_expr(output));
    }

    /// Plans a subquery or CTE that selects these columns.
    fn plan_nested(self: &Arc<Self>, rel: Rel, selected: &[ColumnId], usage: Usage) -> Rel {
        let context = &self.context;
        let outputs = selected.iter().map(|id| Expr::column(*id, context.ty(*id))).collect();
        let mut query = level(|| self.optimize(Query { rel, outputs, context, usage }));
        physical::build(&mut query.rel, &mut query.outputs, usage, context);
        query.rel
    }

    fn plan_in_operators(self: &Arc<Self>, rel: &mut Rel) {
        rel.inputs.iter_mut().for_each(|input| level(|| self.plan_in_operators(input)));
        if let Node::Filter(conditions) | Node::Join(_, conditions) = &mut rel.node {
            conditions.iter_mut().for_each(|condition| rules::to_existence(condition, &self.context));
        }
        rel.node.for_each_expr_mut(|expr| self.plan_in_expr(expr));

        let Node::Cte(shared, _) = &mut rel.node else { return };
        if let Some(planned) = self.planned().ctes.get(&shared.id) {
            *shared = planned.clone();
            return;
        }
        let cte = Arc::make_mut(shared);
        let usage = Usage::default();
        cte.rel = self.plan_nested(std::mem::take(&mut cte.rel), &cte.columns, usage);
        self.planned().ctes.insert(shared.id, shared.clone());
    }

    fn plan_in_expr(self: &Arc<Self>, expr: &mut Expr) {
        if !expr.traits.has(Traits::SUBQUERY) {
            return;
        }
        expr.walk_mut(&mut |part| {
            let Op::Subquery(shared) = &mut part.op else { return };
            if let Some(planned) = self.planned().subqueries.get(&shared.id) {
                *shared = planned.clone();
                return;
            }

            let subquery = Arc::make_mut(shared);
            let usage = Usage { needs_one_row: subquery.kind == SubqueryKind::Exists, locks_rows: false };
            subquery.rel = self.plan_nested(std::mem::take(&mut subquery.rel), &subquery.columns, usage);
            self.planned().subqueries.insert(shared.id, shared.clone());
        });
    }
}
