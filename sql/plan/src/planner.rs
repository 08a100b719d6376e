//! The passes of the planner, in their order.

mod access;
mod estimate;
mod index_only;
mod joins;
mod leakproof;
mod order;
mod pushdown;
mod selectivity;
mod unnest;
mod unordered;

pub use estimate::estimate;

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_bind::ColumnInfo;
use sql_bind::tree::{ColumnId, Columns, Cte, Expr, Node, Op, Rel, SetKind, Subquery, SubqueryKind, Traits};
use sql_error::stack::level;

use crate::logical::{Context, Output, inline_ctes};
use crate::optimizer::{is_simple, optimize};
use crate::physical::{postpone, prune};

/// A planned query.
#[derive(Debug)]
pub struct QueryPlan {
    /// What gives its rows.
    pub rel: Rel,
    /// What it gives for each row.
    pub outputs: Vec<Expr>,
    /// The statement's columns, by ID.
    pub columns: Vec<ColumnInfo>,
    /// Of all that it computes.
    pub traits: Traits,
}

impl QueryPlan {
    /// Plans a bound query, whose statement has these columns.
    pub fn new(rel: Rel, outputs: Vec<Expr>, columns: Vec<ColumnInfo>) -> Arc<QueryPlan> {
        Self::plan(rel, outputs, columns, false)
    }

    /// The same, for the query that finds the rows which its statement locks and changes.
    pub(crate) fn for_change(rel: Rel, outputs: Vec<Expr>, columns: Vec<ColumnInfo>) -> Arc<QueryPlan> {
        Self::plan(rel, outputs, columns, true)
    }

    fn plan(mut rel: Rel, mut outputs: Vec<Expr>, columns: Vec<ColumnInfo>, locks_rows: bool) -> Arc<QueryPlan> {
        inline_ctes(&mut rel, &mut outputs, &columns);
        let is_simple = is_simple(&rel, &outputs);
        let mut planner =
            Planner { context: Context::new(columns), subqueries: BTreeMap::new(), ctes: BTreeMap::new() };
        if !is_simple {
            rel = planner.rewrite(rel, &outputs);
        }
        let mut rel = planner.plan(rel, &mut outputs, false);
        outputs.iter_mut().for_each(|output| planner.plan_subqueries(output));
        if unnest::join_scalars(&mut rel, &mut outputs) {
            prune::prune(&mut rel, &columns_of(&outputs));
            joins::batch_lookups(&mut rel);
        }
        index_only::mark(&mut rel, locks_rows);
        let traits = outputs.iter().fold(rel.traits(), |traits, output| traits | output.traits);
        Arc::new(QueryPlan { rel, outputs, columns: planner.context.take_columns(), traits })
    }
}

struct Planner {
    context: Arc<Context>,
    /// Those that are planned, by ID.
    subqueries: BTreeMap<usize, Arc<Subquery>>,
    /// Likewise, as bound and as planned. The former is kept so that its last reader is not taken for its only one.
    ctes: BTreeMap<usize, [Arc<Cte>; 2]>,
}

impl Planner {
    /// Applies DataFusion's rules.
    fn rewrite(&self, rel: Rel, outputs: &[Expr]) -> Rel {
        let optimized = optimize(&self.context, rel, outputs.to_vec(), Vec::new());
        optimized.and_then(|plan| self.context.lift(Output::take(plan)?.1)).expect("a bound query can be optimized")
    }

    fn plan(&mut self, mut rel: Rel, outputs: &mut [Expr], is_correlated: bool) -> Rel {
        prune::prune(&mut rel, &columns_of(outputs));
        self.plan_nested(&mut rel);
        let mut rel = pushdown::push(rel, Vec::new());
        pushdown::remove_barriers(&mut rel);
        order::use_indexes(&mut rel);
        unnest::join_tests(&mut rel);
        unordered::prefer_bulk(&mut rel, false);
        postpone::postpone_columns(&mut rel, outputs);
        prune::prune(&mut rel, &columns_of(outputs));
        index_only::mark(&mut rel, false);
        choose_engine(&mut rel, is_correlated);
        joins::batch_lookups(&mut rel);
        rel
    }

    /// Plans a subquery or a WITH query that selects these columns.
    fn plan_inner(&mut self, rel: Rel, selected: &[ColumnId], is_correlated: bool) -> Rel {
        let mut outputs = Vec::from_iter(selected.iter().map(|id| Expr::column(*id, self.context.ty(*id))));
        level(|| self.plan(self.rewrite(rel, &outputs), &mut outputs, is_correlated))
    }

    fn plan_nested(&mut self, rel: &mut Rel) {
        rel.inputs.iter_mut().for_each(|input| level(|| self.plan_nested(input)));
        if let Node::Filter(conditions) = &mut rel.node {
            conditions.iter_mut().for_each(|condition| unnest::to_existence(condition, &self.context));
        }
        rel.node.for_each_expr_mut(|expr| self.plan_subqueries(expr));
        let Node::Cte(cte, _) = &mut rel.node else { return };
        if !self.ctes.contains_key(&cte.id) {
            let mut planned = Cte::clone(cte);
            planned.rel = self.plan_inner(planned.rel, &cte.columns, !cte.outer.is_empty());
            self.ctes.insert(cte.id, [cte.clone(), Arc::new(planned)]);
        }
        *cte = self.ctes[&cte.id][1].clone();
    }

    fn plan_subqueries(&mut self, expr: &mut Expr) {
        if !expr.traits.has(Traits::SUBQUERY) {
            return;
        }
        expr.walk_mut(&mut |part| {
            let Op::Subquery(shared) = &mut part.op else { return };
            if let Some(planned) = self.subqueries.get(&shared.id) {
                *shared = planned.clone();
                return;
            }
            let subquery = Arc::make_mut(shared);
            let rel = std::mem::take(&mut subquery.rel);
            subquery.rel = self.plan_inner(rel, &subquery.columns, !subquery.outer.is_empty());
            if subquery.kind == SubqueryKind::Exists {
                order::expect_few(&mut subquery.rel, &[order::count(1)]);
                joins::batch_lookups(&mut subquery.rel);
            }
            self.subqueries.insert(shared.id, shared.clone());
        });
    }
}

fn columns_of(outputs: &[Expr]) -> Columns {
    let mut columns = Columns::new();
    outputs.iter().for_each(|output| output.for_each_column(|id| _ = columns.insert(id)));
    columns
}

/// DataFusion takes sorts, aggregates and hash joins that run once and may be large. Answers whether this may be.
fn choose_engine(rel: &mut Rel, is_repeated: bool) -> bool {
    let mut is_large = match &rel.node {
        Node::Scan(scan) => !scan.access.is_point(&scan.table),
        node => matches!(node, Node::Functions(..) | Node::Cte(..) | Node::Step(..) | Node::WorkTable(..)),
    };
    for (place, input) in rel.inputs.iter_mut().enumerate() {
        let is_repeated = match (&rel.node, place) {
            (Node::Probe(probe), 0) => !probe.outer.is_empty(),
            (Node::Probe(_) | Node::Join(..), 1) => true,
            (Node::SetOperation(set), 1) if matches!(set.kind, SetKind::Recursive(_)) => true,
            _ => is_repeated,
        };
        is_large |= level(|| choose_engine(input, is_repeated));
    }
    rel.is_vectorized |= matches!(rel.node, Node::Sort(..) | Node::Aggregate(_));
    rel.is_vectorized &= is_large && !is_repeated;
    is_large
}
