//! The physical plan, and the planner that makes it from an optimized logical plan.
//!
//! ```text
//!   LogicalPlan ─ memo ─▶ search ─▶ postpone columns ─▶ prune ─▶ index-only scans, batching ─▶ PhysicalPlan
//! ```

mod access;
mod batching;
mod dependencies;
mod estimate;
mod facts;
mod index_only;
mod memo;
mod order;
mod partitions;
mod plan;
mod postpone;
mod prefix;
mod properties;
mod prune;
mod scan;
mod search;
mod target_order;

pub(crate) use estimate::rows_read;
pub(crate) use plan::modes::Test;
pub use plan::modes::{BatchForm, Conditions, Exchange, Location, Modes, When};
pub use plan::mutation::{
    Action, ChangePlan, ConflictPlan, ConflictUpdate, MergeClause, Mutation, NewRowsPlan, ScanLocking, TargetRows,
    TargetScan,
};
pub use plan::projection::Projection;
pub use plan::query::{PlanId, QueryPlan, SharedCte};
pub use plan::rules::{Computed, PartitionKey, RowCheck, RulesPlan, TriggersPlan};
pub use plan::{Cost, CtePlan, NodeId, PhysicalNode, PhysicalPlan, Probe, SetOperation, Subplans};
pub use scan::{Access, Bound, Equal, Path, Scan, SearchOperator};

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;

use shortcuts::Shortcut;
use sql_bind::tree::{ColumnId, Columns, Cte, CteBody, Expr, Op, Rel, Subquery, SubqueryKind, Traits};
use sql_error::stack::level;

use crate::logical::{Context, LogicalNode, split_exists};
use crate::optimizer::{is_simple, optimize};
use memo::Group;
use properties::{Required, row_count};
use search::Search;

/// How the rows of a query are used.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Usage {
    /// It is a test of existence.
    pub needs_one_row: bool,
    /// Its statement locks and changes the rows.
    pub locks_rows: bool,
    /// So many leading outputs identify the rows of an UPDATE or DELETE, which semi joins must not reorder.
    pub target_key_width: usize,
}

/// Plans a statement's query, and each of its subqueries and materialized WITH queries once.
pub(crate) struct Planner {
    context: Arc<Context>,
    subplans: RefCell<Subplans>,
    ctes: RefCell<BTreeMap<usize, Arc<CtePlan>>>,
    /// The estimated rows of each shared WITH item.
    shared_rows: Vec<f64>,
    last_node: Cell<usize>,
}

impl Planner {
    pub fn new(context: Arc<Context>, shared: &[SharedCte]) -> Planner {
        let shared_rows = shared.iter().map(|cte| cte.plan.root.rows).collect();
        Planner {
            context,
            shared_rows,
            subplans: RefCell::default(),
            ctes: RefCell::default(),
            last_node: Cell::new(0),
        }
    }

    /// Plans the statement's own query. Returns its root, its outputs and the plans of its subqueries.
    pub fn plan(self, rel: Rel, mut outputs: Vec<Expr>, usage: Usage) -> (PhysicalPlan, Vec<Expr>, Subplans) {
        let memo = match is_simple(&rel, &outputs) && Shortcut::OptimizerBypass.is_taken() {
            true => Group::of_simple(rel),
            false => self.optimize(rel, &mut outputs),
        };
        (self.implement(&memo, &mut outputs, usage, Vec::new()), outputs, self.subplans.into_inner())
    }

    fn subplan(&self, subquery: &Subquery) -> Arc<PhysicalPlan> {
        if let Some(planned) = self.subplans.borrow().get(&subquery.id) {
            return planned.clone();
        }

        let needs_one_row = subquery.kind == SubqueryKind::Exists;
        let usage = Usage { needs_one_row, ..Usage::default() };
        let direct = self.plan_nested(subquery.rel.clone(), &subquery.columns, usage);
        let planned = Arc::new(self.plan_probed(subquery, usage, &direct).unwrap_or(direct));
        self.subplans.borrow_mut().insert(subquery.id, planned.clone());
        planned
    }

    /// Plans an EXISTS on a join as lookups that give way to a hash table of the join, if they are about as cheap as `direct`.
    fn plan_probed(&self, subquery: &Subquery, usage: Usage, direct: &PhysicalPlan) -> Option<PhysicalPlan> {
        const LOOKUP_COST_FACTOR_MAX: f64 = 2.0;

        let (rel, keys) = split_exists(subquery)?;
        let inner = Columns::from_iter(keys.iter().flat_map(Expr::columns).filter(|id| !subquery.outer.contains(id)));
        let mut outputs = inner.iter().map(|id| Expr::column(*id, self.context.ty(*id))).collect();

        let memo = level(|| self.optimize(rel, &mut outputs));
        // Tables that only the outer row connects would be hashed as their product.
        let mut has_product = false;
        memo.walk(&mut |group| has_product |= matches!(&group.node, LogicalNode::Join { on, .. } if on.is_empty()));
        if has_product || !inner.is_subset(memo.defined()) {
            return None;
        }

        let plan = level(|| self.implement(&memo, &mut outputs, usage, keys));
        let root = plan.unfiltered().1;
        let is_indexed = matches!(&root.node, PhysicalNode::Probe(probe) if probe.is_indexed);
        (is_indexed && root.inputs[1].cost.total <= direct.cost.total * LOOKUP_COST_FACTOR_MAX).then_some(plan)
    }

    fn cte_reader(&self, cte: &Cte, columns: Vec<ColumnId>) -> PhysicalNode {
        match cte.body {
            CteBody::Query(ref query) => PhysicalNode::Cte { cte: self.cte(cte, query), columns },
            CteBody::Shared(position) => {
                let rows = self.shared_rows.get(position).copied();
                PhysicalNode::SharedCte { position, name: cte.name.clone(), columns, rows }
            }
        }
    }

    fn cte(&self, cte: &Cte, query: &Rel) -> Arc<CtePlan> {
        if let Some(planned) = self.ctes.borrow().get(&cte.id) {
            return planned.clone();
        }

        let Cte { id, traits, .. } = *cte;
        let (name, columns, outer) = (cte.name.clone(), cte.columns.clone(), cte.outer.clone());
        let root = self.plan_nested(query.clone(), &columns, Usage::default());
        let planned = Arc::new(CtePlan { id, name, root, columns, outer, traits });
        self.ctes.borrow_mut().insert(id, planned.clone());
        planned
    }

    fn plan_nested(&self, rel: Rel, selected: &[ColumnId], usage: Usage) -> PhysicalPlan {
        let mut outputs = selected.iter().map(|id| Expr::column(*id, self.context.ty(*id))).collect();
        let memo = level(|| self.optimize(rel, &mut outputs));
        level(|| self.implement(&memo, &mut outputs, usage, Vec::new()))
    }

    fn optimize(&self, rel: Rel, outputs: &mut Vec<Expr>) -> Group {
        let memo = optimize(&self.context, rel, std::mem::take(outputs)).and_then(|(plan, optimized)| {
            *outputs = optimized;
            Group::of_plan(&self.context, plan)
        });
        memo.expect("a bound query can be optimized")
    }

    /// With `keys`, which are equalities with outer columns, the plan returns only the rows that satisfy them.
    fn implement(&self, memo: &Group, outputs: &mut [Expr], usage: Usage, keys: Vec<Expr>) -> PhysicalPlan {
        let wanted = Vec::from_iter(usage.needs_one_row.then(|| row_count(1)));
        let search = Search::new(self, memo, outputs, usage);
        let required = Required { conditions: keys, wanted, ..Required::default() };
        let root =
            if required.conditions.is_empty() { search.plan(memo, required) } else { search.probe(memo, required) }
                .plan;
        let mut root = target_order::restore(&search, memo, root, &outputs[..usage.target_key_width]);

        postpone::postpone_columns(&mut root, outputs);
        prune::prune_columns(&mut root, outputs);
        root.walk(&mut |plan| plan.node.for_each_expr(|expr| self.plan_subqueries(expr)));
        outputs.iter().for_each(|output| self.plan_subqueries(output));

        let subplans = self.subplans.borrow();
        if batching::isolate_subqueries(&mut root, outputs, &subplans, &self.context) {
            prune::prune_columns(&mut root, outputs);
        }
        index_only::mark(&mut root, usage.locks_rows);
        batching::mark(&mut root, usage.needs_one_row.then_some(1), &subplans);
        self.number(&mut root);
        root
    }

    fn plan_subqueries(&self, expr: &Expr) {
        if expr.traits.has(Traits::SUBQUERY) {
            expr.walk(&mut |part| {
                if let Op::Subquery(subquery) = &part.op {
                    self.subplan(subquery);
                }
            });
        }
    }

    /// Assigns node IDs. Estimates below one row matter only to the search.
    fn number(&self, plan: &mut PhysicalPlan) {
        plan.inputs.iter_mut().for_each(|input| level(|| self.number(input)));
        self.last_node.set(self.last_node.get() + 1);
        plan.id = NodeId(self.last_node.get());
        plan.rows = plan.rows.max(1.0);
    }
}
