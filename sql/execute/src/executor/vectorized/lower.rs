//! From our operators to DataFusion's logical plan, through its builder. Column 7 is called `c7` there.

use std::sync::Arc;

use datafusion::common::{Column, JoinType};
use datafusion::datasource::provider_as_source;
use datafusion::error::Result;
use datafusion::functions_aggregate::expr_fn::{count, max, min, sum};
use datafusion::logical_expr::{self as logical, LogicalPlan, LogicalPlanBuilder, Partitioning, ScalarUDF, ident, lit};
use sql_bind::tree::{Aggregate, AggregateCall, ColumnId, Expr, JoinKind, Node, Op, Rel, SortKey, Traits};
use sql_error::stack::level;
use sql_plan::{QueryPlan, estimate};
use sql_types::{CastContext, PgType};
use tokio::sync::OwnedSemaphorePermit;

use super::leaves::{Leaf, Leaves};
use crate::columns::{BatchBuilder, has_plain_equality, is_plain, unpadded};
use crate::engine::to_datafusion;
use crate::executor::cursor::Cursor;
use crate::executor::flow::Placement;
use crate::executor::function::{Function, column_name as name};
use crate::executor::sum::{exact_average, exact_sum};
use crate::executor::{Execution, column_scan, identity, scan};

/// A sort for more rows than these is a whole one, which can spill.
const TOP_ROWS_MAX: usize = 1 << 16;

/// Each worker has its own table of groups: an aggregate that is expected to have more than these gets none.
const PARTIAL_GROUPS_MAX: f64 = 250_000.0;

/// With fewer rows than these to a group, merging the workers' groups takes what they have saved.
const PARTIAL_ROWS_MIN: f64 = 10.0;

/// Over several nodes, a join with more rows than these to build its table of is shuffled: a broadcast has each node build all of it.
const BROADCAST_ROWS_MAX: f64 = 500_000.0;

/// The column that numbers the rows of a leaf.
const NUMBER: &str = "number";

/// Whether DataFusion executes an operator.
pub(in crate::executor) fn takes(rel: &Rel, plan: &QueryPlan) -> bool {
    let waits = |rel: &Rel| has(rel, Traits::WAITS);
    rel.is_vectorized
        && match &rel.node {
            Node::Aggregate(aggregate) => {
                let Aggregate { keys, sets, calls } = &**aggregate;
                // Totals over rows that are no batches yet gain nothing by becoming batches.
                let is_batched = || scan::of(&rel.inputs[0]).is_some() || gives_batches(&rel.inputs[0], plan);
                let gains = !keys.is_empty() || (!calls.is_empty() && is_batched());
                let is_plain = keys.iter().all(|id| has_plain_equality(&plan.columns[*id].ty))
                    && calls.iter().all(|(_, call)| native(call).is_some());
                sets.is_none() && is_plain && gains && !has(rel, Traits::WAITS | Traits::COSTLY)
            }
            Node::Join(..) => !waits(&rel.inputs[1]) && !waits(rel.inputs[1].unfiltered().1),
            _ => true,
        }
}

/// Whether an operator is one that DataFusion takes, or a simple one over such.
pub(in crate::executor) fn gives_batches(mut rel: &Rel, plan: &QueryPlan) -> bool {
    while matches!(rel.node, Node::Filter(_) | Node::Map(_)) && !has(rel, Traits::WAITS | Traits::COSTLY) {
        rel = &rel.inputs[0];
    }
    level(|| takes(rel, plan))
}

/// Whether an operator below one that DataFusion takes is part of the same plan.
fn is_lowered(rel: &Rel, plan: &QueryPlan) -> bool {
    gives_batches(rel, plan) || matches!(rel.unfiltered().1.node, Node::Probe(_))
}

/// The operators of DataFusion's plan for one that it takes, each before those below it; and the leaves of that plan.
pub(in crate::executor) fn outline<'p>(rel: &'p Rel, plan: &QueryPlan) -> (Vec<&'p Rel>, Vec<&'p Rel>) {
    let (mut operators, mut leaves, mut todo) = (Vec::new(), Vec::new(), vec![rel]);
    while let Some(rel) = todo.pop() {
        if !gives_batches(rel, plan) {
            leaves.push(rel);
            continue;
        }
        operators.push(rel);
        // A join reads what its probe would have built a table of.
        todo.extend(rel.inputs.get(1).and_then(|right| right.unfiltered().1.inputs.first()));
        todo.push(&rel.inputs[0]);
    }
    (operators, leaves)
}

fn has(rel: &Rel, traits: Traits) -> bool {
    let mut found = false;
    rel.node.for_each_expr(|expr| found |= expr.traits.has(traits));
    found
}

/// Whether all that DataFusion would compute of an operator may be computed by workers, which keep no order and whose functions' memory is not counted.
fn is_parallel_safe(rel: &Rel, plan: &QueryPlan) -> bool {
    let is_safe = |input| level(|| is_parallel_safe(input, plan));
    !is_lowered(rel, plan) || (!has(rel, Traits::COSTLY | Traits::VOLATILE) && rel.inputs.iter().all(is_safe))
}

/// What workers would do for a pipeline, as far as its upper operators tell. It ends below a sort, in an aggregate, or in a join's hash table.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Parallelism {
    Useless,
    Useful,
    Harmful,
}

impl Parallelism {
    fn of(rel: &Rel, Aggregate { keys, calls, .. }: &Aggregate) -> Self {
        let is_computed = |arg: &Expr| arg.as_column().is_none() || !is_plain(arg.ty.base);
        let has_work = !keys.is_empty() || calls.iter().flat_map(|(_, call)| &call.args).any(is_computed);
        match estimate(rel) {
            groups if groups > PARTIAL_GROUPS_MAX => Parallelism::Harmful,
            groups if has_work && groups * PARTIAL_ROWS_MIN <= estimate(&rel.inputs[0]) => Parallelism::Useful,
            _ => Parallelism::Useless,
        }
    }
}

/// An aggregate for DataFusion, where there is one that gives what PostgreSQL's does.
fn native(call: &AggregateCall) -> Option<fn(logical::Expr) -> logical::Expr> {
    match (call.function.name, call.args.first().map(|arg| arg.ty.base)) {
        _ if call.is_distinct || call.filter.is_some() || !call.order.is_empty() => None,
        ("count", _) => Some(count),
        ("sum", Some(PgType::Int2 | PgType::Int4)) => Some(sum),
        ("sum", Some(PgType::Int8 | PgType::Numeric)) => Some(exact_sum),
        ("avg", Some(PgType::Int2 | PgType::Int4 | PgType::Int8 | PgType::Numeric)) => Some(exact_average),
        ("min", Some(_)) if has_plain_equality(&call.args[0].ty) => Some(min),
        ("max", Some(_)) if has_plain_equality(&call.args[0].ty) => Some(max),
        _ => None,
    }
}

fn columns(ids: &[ColumnId]) -> Vec<logical::Expr> {
    ids.iter().map(|id| ident(name(*id))).collect()
}

/// A plan, and those of its columns by which it is sorted or joined.
type Keyed = (LogicalPlanBuilder, Vec<Column>);

fn shuffled((plan, keys): Keyed, partitions: usize) -> Result<Keyed> {
    let by = Partitioning::Hash(keys.iter().cloned().map(logical::Expr::Column).collect(), partitions);
    Ok((plan.repartition(by)?, keys))
}

pub(super) struct Lowering<'a, 'p> {
    run: &'a Execution<'p>,
    pub leaves: Leaves<'p>,
    pub workers: Vec<OwnedSemaphorePermit>,
    is_parallel_safe: bool,
    /// The identity of the plan's first operator.
    top: usize,
    /// Of a plan for several nodes.
    placement: Option<&'a mut Placement<'p>>,
    /// How many names were given out.
    names: usize,
}

impl<'a, 'p> Lowering<'a, 'p> {
    pub fn new(run: &'a Execution<'p>) -> Self {
        Lowering {
            run,
            leaves: Leaves::new(),
            workers: Vec::new(),
            is_parallel_safe: false,
            top: 0,
            placement: None,
            names: 0,
        }
    }

    /// A plan that gives the columns of an operator, in their order.
    pub fn whole(&mut self, rel: &'p Rel) -> Result<LogicalPlanBuilder> {
        self.top = identity(rel);
        self.is_parallel_safe = is_parallel_safe(rel, self.run.plan);
        self.lower(rel, Parallelism::Useless)
    }

    /// The same for several nodes, with the leaves that the gateway reads. The placement learns of its functions; it fails if one of them
    /// does not travel.
    pub fn over_nodes(mut self, rel: &'p Rel, placement: &'a mut Placement<'p>) -> Result<(LogicalPlan, Leaves<'p>)> {
        self.top = identity(rel);
        self.placement = Some(placement);
        Ok((self.lower(rel, Parallelism::Useless)?.build()?, self.leaves))
    }

    fn lower(&mut self, rel: &'p Rel, parallelism: Parallelism) -> Result<LogicalPlanBuilder> {
        if let Some(table) = self.placement.as_ref().and_then(|placement| placement.table(rel)) {
            return LogicalPlanBuilder::scan(self.new_name(), provider_as_source(table), None);
        }
        if !gives_batches(rel, self.run.plan) || (identity(rel) != self.top && self.run.is_batch_source(rel)) {
            let workers = if parallelism == Parallelism::Useful { self.take_workers(rel) } else { None };
            return self.leaf(Cursor::new(rel), false, workers.unwrap_or(1));
        }
        let mut below = |parallelism| level(|| self.lower(&rel.inputs[0], parallelism));
        let lowered = match &rel.node {
            Node::Filter(conditions) => {
                below(parallelism)?.filter(self.function(Expr::connect(Op::And, conditions.clone()), false)?)?
            }
            Node::Map(list) => {
                let input = below(parallelism)?;
                let computed = list.iter().map(|(id, expr)| Ok(self.expr(expr, false)?.alias(name(*id))));
                input
                    .project(computed.collect::<Result<Vec<_>>>()?.into_iter().chain(columns(&rel.inputs[0].columns)))?
            }
            Node::Sort(keys, needed) => {
                let input = below(Parallelism::Useless)?;
                let needed = self.run.row_count(needed).map_err(to_datafusion)?;
                let needed = needed.filter(|rows| (1..TOP_ROWS_MAX).contains(rows));
                self.sort(input, keys, needed, None)?
            }
            Node::Aggregate(aggregate) => {
                let input = below(Parallelism::of(rel, aggregate))?;
                let mut calls = Vec::new();
                for (id, call) in &aggregate.calls {
                    let argument = call.args.first().map_or(Ok(lit(1_i64)), |arg| self.expr(&unpadded(arg), false))?;
                    calls.extend(native(call).map(|native| native(argument).alias(name(*id))));
                }
                input.aggregate(columns(&aggregate.keys), calls)?
            }
            Node::Join(kind, _) => self.join(rel, *kind, parallelism.max(Parallelism::Useful))?,
            _ => unreachable!("no other operator gives batches"),
        };
        lowered.project(rel.columns.iter().map(|id| self.output(rel, *id)).collect::<Result<Vec<_>>>()?)
    }

    /// An output column of an operator. `min` and `max` of a `character(n)` are computed without padding, and get it back here.
    fn output(&mut self, rel: &Rel, id: ColumnId) -> Result<logical::Expr> {
        if let Node::Aggregate(aggregate) = &rel.node
            && let Some((_, call)) = aggregate.calls.iter().find(|(own, _)| *own == id)
            && call.function.result.base == PgType::Bpchar
        {
            let padded = Expr::new(
                Op::Cast(CastContext::Explicit),
                vec![Expr::column(id, PgType::Text)],
                call.args[0].ty.clone(),
            );
            return Ok(self.function(padded, false)?.alias(name(id)));
        }
        Ok(ident(name(id)))
    }

    pub fn stable_sort(&mut self, input: Cursor<'p>, keys: &[ColumnId]) -> Result<LogicalPlanBuilder> {
        let (ids, keys) = (&input.rel.columns, keys.iter().copied().map(SortKey::ascending).collect::<Vec<_>>());
        let numbered = self.leaf(input, true, 1)?;
        self.sort(numbered, &keys, None, Some(NUMBER))?.project(columns(ids))
    }

    /// Takes workers for the rows of a leaf, if it is a large scan and the node has at least two to spare. Returns how many.
    fn take_workers(&mut self, rel: &Rel) -> Option<usize> {
        let spare = &self.run.running.resources.workers;
        // The scan needs as many of its own.
        let count = column_scan::workers_wanted(rel, scan::of(rel)?, self.run)?.min(spare.available_permits() / 2);
        if count < 2 || !self.is_parallel_safe {
            return None;
        }
        self.workers.push(spare.clone().try_acquire_many_owned(count as u32).ok()?);
        Some(count)
    }

    fn leaf(&mut self, cursor: Cursor<'p>, is_numbered: bool, partitions: usize) -> Result<LogicalPlanBuilder> {
        let fields = cursor.rel.columns.iter().map(|id| (name(*id), self.type_of(*id)));
        let builder = BatchBuilder::new(fields.chain(is_numbered.then(|| (NUMBER.to_owned(), PgType::Int8))));
        self.add_leaf(Leaf { cursor, row: self.run.row.clone(), builder, is_numbered }, partitions)
    }

    fn add_leaf(&mut self, leaf: Leaf<'p>, partitions: usize) -> Result<LogicalPlanBuilder> {
        let table = self.leaves.add(leaf, partitions)?;
        LogicalPlanBuilder::scan(self.new_name(), provider_as_source(Arc::new(table)), None)
    }

    fn sort(
        &mut self,
        input: LogicalPlanBuilder,
        keys: &[SortKey],
        needed: Option<usize>,
        last: Option<&str>,
    ) -> Result<LogicalPlanBuilder> {
        let exprs: Vec<Expr> = keys.iter().map(|key| Expr::column(key.column, self.type_of(key.column))).collect();
        let (input, names) = self.with_keys(input, &exprs)?;
        let order = names
            .into_iter()
            .zip(keys)
            .map(|(name, key)| logical::Expr::Column(name).sort(!key.descending, key.nulls_first));
        input.sort_with_limit(order.chain(last.map(|name| ident(name).sort(true, false))).collect::<Vec<_>>(), needed)
    }

    /// DataFusion builds its hash table of the left side, which should be the smaller one.
    fn join(&mut self, rel: &'p Rel, kind: JoinKind, probing: Parallelism) -> Result<LogicalPlanBuilder> {
        let (conditions, probed) = rel.inputs[1].unfiltered();
        let Node::Probe(probe) = &probed.node else { unreachable!("only hash joins are vectorized") };
        let rows = [estimate(&rel.inputs[0]), estimate(&probed.inputs[0])];
        let builds_left = rows[0] <= rows[1];
        let mut side = |rel, is_built| level(|| self.lower(rel, if is_built { Parallelism::Useless } else { probing }));
        let (left, right) = (side(&rel.inputs[0], builds_left)?, side(&probed.inputs[0], !builds_left)?);
        let (left, right) = (self.with_keys(left, &probe.values)?, self.with_keys(right, &probe.keys)?);
        let kind = match kind {
            JoinKind::Left => JoinType::Left,
            JoinKind::Semi => JoinType::LeftSemi,
            JoinKind::Anti => JoinType::LeftAnti,
            _ => JoinType::Inner,
        };
        let (mut build, mut stream, kind) = match builds_left {
            true => (left, right, kind),
            false => (right, left, kind.swap()),
        };
        if let Some(Placement { spec, .. }) = self.placement.as_deref() {
            // Whether a row of the table has no match is known only where all its candidates meet it.
            let gives_built_rows = builds_left && kind != JoinType::Inner;
            let (built, probing) = (rows[0].min(rows[1]), rows[0].max(rows[1]));
            if gives_built_rows || built > BROADCAST_ROWS_MAX || built * spec.node_count() as f64 > probing {
                (build, stream) = (shuffled(build, spec.partitions)?, shuffled(stream, spec.partitions)?);
            }
        }
        let filter =
            (!conditions.is_empty()).then(|| self.function(Expr::connect(Op::And, conditions.to_vec()), false));
        let joined = build.0.join(stream.0.build()?, kind, (build.1, stream.1), filter.transpose()?)?;
        // One batch of input may become millions: any function of ours looks whether to go on.
        joined.filter(self.function(Expr::boolean(true), false)?)
    }

    /// Adds the columns that compare as these expressions do, unless they are there, and names them.
    fn with_keys(&mut self, input: LogicalPlanBuilder, exprs: &[Expr]) -> Result<Keyed> {
        let mut all: Vec<logical::Expr> = input.schema().columns().into_iter().map(logical::Expr::Column).collect();
        let mut names = Vec::new();
        for expr in exprs {
            let key = unpadded(expr);
            names.push(match self.expr(&key, !is_plain(key.ty.base))? {
                logical::Expr::Column(column) => column,
                computed => {
                    let name = self.new_name();
                    all.push(computed.alias(&name));
                    Column::from_name(name)
                }
            });
        }
        Ok((input.project(all)?, names))
    }

    fn expr(&mut self, expr: &Expr, gives_keys: bool) -> Result<logical::Expr> {
        match expr.as_column() {
            Some(id) if !gives_keys => Ok(ident(name(id))),
            _ => self.function(expr.clone(), gives_keys),
        }
    }

    fn function(&mut self, expr: Expr, gives_keys: bool) -> Result<logical::Expr> {
        let ids: Vec<ColumnId> = expr.columns().into_iter().collect();
        let typed = ids.iter().map(|id| (*id, self.type_of(*id))).collect();
        let mut function = Function::new(self.new_name(), expr, typed, gives_keys, self.run.running.clone());
        if let Some(placement) = &mut self.placement {
            function = placement.spec.add_function(function).map_err(to_datafusion)?;
        }
        Ok(ScalarUDF::new_from_impl(function).call(columns(&ids)))
    }

    fn type_of(&self, id: ColumnId) -> PgType {
        self.run.plan.columns[id].ty.base
    }

    fn new_name(&mut self) -> String {
        self.names += 1;
        format!("n{}", self.names)
    }
}
