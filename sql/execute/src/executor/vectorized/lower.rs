//! From physical operators to the plan that DataFusion executes. Column 7 is called `c7` there.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::{Column, JoinType};
use datafusion::datasource::provider_as_source;
use datafusion::error::Result;
use datafusion::logical_expr::{LogicalPlan, LogicalPlanBuilder, Partitioning};
use shortcuts::Shortcut;
use sql_bind::tree::{Aggregate, ColumnId, Expr, JoinKind, Op, SortKey, Traits};
use sql_error::stack::level;
use sql_plan::arrow_type::has_exact_order;
use sql_plan::physical::{NodeId, PhysicalNode, PhysicalPlan};
use sql_types::PgType;
use tokio::sync::OwnedSemaphorePermit;

use super::capability::{gives_batches, has, is_columnar, needs_rows, outline, source_of};
use super::expressions::{Expressions, column, ordered_type, with_columns};
use super::grouping::{self, Grouping};
use super::leaves::{Arguments, Leaves, builder_for};
use crate::columns::{BatchBuilder, unpadded};
use crate::engine::{KeyFilters, to_datafusion};
use crate::executor::cursor::{Batches, Cursor};
use crate::executor::flow::Placement;
use crate::executor::function::column_name;
use crate::executor::{Execution, column_scan};

/// A sort for more rows than these is a whole one, which can spill.
const TOP_ROWS_MAX: usize = 1 << 16;

/// Each worker has its own table of groups: an aggregate that is expected to have more than these gets none.
const PARTIAL_GROUPS_MAX: f64 = 250_000.0;

/// With fewer rows than these to a group, merging the workers' groups takes what they have saved.
const PARTIAL_ROWS_MIN: f64 = 10.0;

/// Over several nodes, a join with more rows than these to build its table of is shuffled: a broadcast has each node build all of it.
const BROADCAST_ROWS_MAX: f64 = 500_000.0;

/// What workers would do for a pipeline, as far as its upper operators tell. It ends below a sort, in an aggregate, or in a join's hash table.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Parallelism {
    Useless,
    Useful,
    Harmful,
}

impl Parallelism {
    fn of(rel: &PhysicalPlan, Aggregate { keys, calls, .. }: &Aggregate) -> Self {
        let is_computed = |arg: &Expr| arg.as_column().is_none() || !has_exact_order(&arg.ty.base.into());
        let has_work = !keys.is_empty() || calls.iter().flat_map(|(_, call)| &call.args).any(is_computed);
        let is_serial = calls.iter().any(|(_, call)| call.is_distinct || grouping::depends_on_order(call));
        match rel.rows {
            groups if is_serial || groups > PARTIAL_GROUPS_MAX => Parallelism::Harmful,
            groups if has_work && groups * PARTIAL_ROWS_MIN <= rel.inputs[0].rows => Parallelism::Useful,
            _ => Parallelism::Useless,
        }
    }
}

/// An input of a join.
struct Side<'p> {
    rel: &'p PhysicalPlan,
    keys: &'p [Expr],
    rows: f64,
}

pub(super) struct Lowering<'a, 'p> {
    run: &'a Execution<'p>,
    pub expressions: Expressions<'a, 'p>,
    pub leaves: Leaves<'p>,
    pub key_filters: KeyFilters,
    pub workers: Vec<OwnedSemaphorePermit>,
    is_parallel_safe: bool,
    /// The identity of the plan's first operator.
    top: NodeId,
}

impl<'a, 'p> Lowering<'a, 'p> {
    pub fn new(run: &'a Execution<'p>) -> Self {
        Lowering {
            run,
            expressions: Expressions::new(run),
            leaves: Leaves::new(),
            key_filters: KeyFilters::default(),
            workers: Vec::new(),
            is_parallel_safe: false,
            top: NodeId::default(),
        }
    }

    /// A plan that gives the columns of an operator, in their order.
    pub fn whole(&mut self, rel: &'p PhysicalPlan) -> Result<LogicalPlanBuilder> {
        self.top = rel.id;
        // Workers keep no order, and the memory of their functions is not counted.
        let joined = outline(rel, self.run.plan).0.into_iter().filter_map(|operator| operator.inputs.get(1));
        let mut conditions = joined.flat_map(|right| [right, right.unfiltered().1]);
        self.is_parallel_safe = !conditions.any(|rel| has(rel, Traits::COSTLY | Traits::VOLATILE));
        self.lower(rel, Parallelism::Useless)
    }

    /// The same for several nodes, with the leaves that the gateway reads. The placement learns of its functions; it fails if one of them
    /// does not travel.
    pub fn over_nodes(
        mut self,
        rel: &'p PhysicalPlan,
        placement: &'a mut Placement<'p>,
    ) -> Result<(LogicalPlan, Leaves<'p>)> {
        self.top = rel.id;
        self.expressions.placement = Some(placement);
        Ok((self.lower(rel, Parallelism::Useless)?.build()?, self.leaves))
    }

    fn is_leaf(&self, rel: &PhysicalPlan) -> bool {
        let plan = self.run.plan;
        let is_local_projection =
            || self.expressions.placement.is_none() && source_of(rel, plan).id != rel.id && is_columnar(rel, plan);
        (rel.id != self.top && self.run.is_batch_source(rel)) || !(gives_batches(rel, plan) || is_local_projection())
    }

    fn lower(&mut self, rel: &'p PhysicalPlan, parallelism: Parallelism) -> Result<LogicalPlanBuilder> {
        if let Some(table) = self.expressions.placement.as_ref().and_then(|placement| placement.table(rel)) {
            return LogicalPlanBuilder::scan(self.expressions.new_name(), provider_as_source(table), None);
        }
        if self.is_leaf(rel) {
            let workers = if parallelism == Parallelism::Useful { self.take_workers(rel) } else { None };
            return self.leaf(Box::new(Cursor::new(rel)), builder_for(rel, self.run.plan), workers.unwrap_or(1));
        }

        let mut below = |parallelism| level(|| self.lower(&rel.inputs[0], parallelism));
        let lowered = match &rel.node {
            PhysicalNode::Filter { conditions } => {
                let input = below(parallelism)?;
                let condition = self.expressions.lower(&Expr::connect(Op::And, conditions.clone()))?;
                input.filter(condition)?
            }
            PhysicalNode::Map { values: list } => {
                let input = below(parallelism)?;
                let computed = list.iter().map(|(id, expr)| Ok((*id, self.expressions.lower(expr)?)));
                let computed = computed.collect::<Result<_>>()?;
                with_columns(input, computed)?
            }
            PhysicalNode::Sort { keys, wanted: needed } => {
                let input = below(Parallelism::Useless)?;
                self.sort(input, keys, needed)?
            }
            PhysicalNode::Aggregate(aggregate) => self.aggregate(rel, aggregate)?,
            PhysicalNode::Join { kind, .. } => self.join(rel, *kind, parallelism.max(Parallelism::Useful))?,
            _ => unreachable!("no other operator gives batches"),
        };
        lowered.project(rel.columns.iter().copied().map(column))
    }

    /// Takes workers for the rows of a leaf, if it is a large scan and the node has at least two to spare. Returns how many.
    fn take_workers(&mut self, rel: &PhysicalPlan) -> Option<usize> {
        let spare = &self.run.running.resources.workers;
        // The scan needs as many of its own.
        let count = column_scan::workers_wanted(rel, rel.as_scan()?, self.run)?.min(spare.available_permits() / 2);
        if count < 2 || !self.is_parallel_safe {
            return None;
        }
        self.workers.push(spare.clone().try_acquire_many_owned(count as u32).ok()?);
        Some(count)
    }

    /// A plan that reads batches from the query's thread.
    pub fn leaf(
        &mut self,
        source: Box<dyn Batches<'p> + 'p>,
        builder: BatchBuilder,
        partitions: usize,
    ) -> Result<LogicalPlanBuilder> {
        let table = self.leaves.add(source, builder, self.run.row.clone(), partitions)?;
        LogicalPlanBuilder::scan(self.expressions.new_name(), provider_as_source(Arc::new(table)), None)
    }

    fn aggregate(&mut self, rel: &'p PhysicalPlan, aggregate: &'p Aggregate) -> Result<LogicalPlanBuilder> {
        let mut values = Vec::from_iter(aggregate.calls.iter().map(|(_, call)| grouping::argument(call)));
        let input = if needs_rows(rel, self.run.plan) {
            let mut ids = rel.inputs[0].columns.clone();
            ids.retain(|id| aggregate.keys.contains(id));
            let source = Arguments { input: Cursor::below(rel), keys: ids.clone(), aggregate };
            for value in &mut values {
                let id = self.expressions.new_column(value.ty.clone());
                *value = self.expressions.reference(id);
                ids.push(id);
            }
            let builder =
                BatchBuilder::new(ids.iter().map(|id| (column_name(*id), self.expressions.type_of(*id).base)));
            self.leaf(Box::new(source), builder, 1)?
        } else {
            level(|| self.lower(&rel.inputs[0], Parallelism::of(rel, aggregate)))?
        };

        let mut grouping = Grouping::new(&mut self.expressions, input, &aggregate.keys)?;
        for ((id, call), value) in aggregate.calls.iter().zip(&values) {
            grouping.add_call(*id, call, value)?;
        }
        grouping.finish()
    }

    fn sort(&mut self, input: LogicalPlanBuilder, keys: &[SortKey], needed: &[Expr]) -> Result<LogicalPlanBuilder> {
        let needed = self
            .run
            .row_count(needed)
            .map_err(to_datafusion)?
            .filter(|rows| (1..TOP_ROWS_MAX).contains(rows) && Shortcut::TopNSort.is_taken());

        let (mut computed, mut order) = (Vec::new(), Vec::new());
        for key in keys {
            let value = unpadded(&self.expressions.reference(key.column));
            let is_ordered = ordered_type(&value, input.schema()).is_some();
            let mut id = key.column;
            if !is_ordered || value.as_column().is_none() {
                id = self.expressions.new_column(PgType::Unknown);
                computed.push((id, self.expressions.function(&value, !is_ordered)?));
            }
            order.push(column(id).sort(!key.descending, key.nulls_first));
        }
        with_columns(input, computed)?.sort_with_limit(order, needed)
    }

    /// DataFusion builds its hash table of the left side, which should be the smaller one.
    fn join(&mut self, rel: &'p PhysicalPlan, kind: JoinKind, probing: Parallelism) -> Result<LogicalPlanBuilder> {
        let (conditions, probed) = rel.inputs[1].unfiltered();
        let PhysicalNode::Probe(probe) = &probed.node else { unreachable!("only hash joins are vectorized") };
        let side = |rel, keys| Side { rel, keys, rows: rel.rows };
        let left = side(&rel.inputs[0], &probe.values[..]);
        let right = side(&probed.inputs[0], &probe.keys[..]);
        let kind = match kind {
            JoinKind::Left => JoinType::Left,
            JoinKind::Semi => JoinType::LeftSemi,
            JoinKind::Anti => JoinType::LeftAnti,
            _ => JoinType::Inner,
        };
        let (sides, kind) = if left.rows <= right.rows { ([left, right], kind) } else { ([right, left], kind.swap()) };

        let plans = [self.side(&sides[0], Parallelism::Useless)?, self.side(&sides[1], probing)?];
        let [mut build, mut stream] = self.with_join_keys(plans, &sides, kind)?;
        if let Some(Placement { spec, .. }) = self.expressions.placement.as_deref() {
            // Whether a row of the table has no match is known only where all its candidates meet it.
            let gives_built_rows = matches!(kind, JoinType::Left | JoinType::LeftSemi | JoinType::LeftAnti);
            let built = sides[0].rows;
            let is_small = built <= BROADCAST_ROWS_MAX && built * spec.node_count() as f64 <= sides[1].rows;
            if gives_built_rows || !Shortcut::BroadcastJoin.is_taken_if(is_small) {
                (build, stream) = (shuffled(build, spec.partitions)?, shuffled(stream, spec.partitions)?);
            }
        }

        // A function checks for cancellation, however few of the pairs it accepts.
        let condition = Expr::connect(Op::And, conditions.to_vec());
        let filter = (!conditions.is_empty()).then(|| self.expressions.function(&condition, false)).transpose()?;
        let joined = build.0.join(stream.0.build()?, kind, (build.1, stream.1), filter)?;
        match self.expressions.placement {
            Some(_) => joined.filter(self.expressions.function(&Expr::boolean(true), false)?),
            None => Ok(joined),
        }
    }

    fn side(&mut self, side: &Side<'p>, parallelism: Parallelism) -> Result<LogicalPlanBuilder> {
        level(|| self.lower(side.rel, parallelism))
    }

    /// Adds key columns to the build and the probe side, and filters to the probe side's scans.
    fn with_join_keys(
        &mut self,
        plans: [LogicalPlanBuilder; 2],
        sides: &[Side<'p>; 2],
        kind: JoinType,
    ) -> Result<[Keyed; 2]> {
        let may_filter = self.expressions.placement.is_none() && !matches!(kind, JoinType::Right | JoinType::RightAnti);
        let mut computed = [Vec::new(), Vec::new()];
        let mut names = [Vec::new(), Vec::new()];
        for (index, pair) in sides[0].keys.iter().zip(sides[1].keys).enumerate() {
            let keys = [unpadded(pair.0), unpadded(pair.1)];
            let types = [0, 1].map(|side| ordered_type(&keys[side], plans[side].schema()));
            let is_exact = types[0].is_some() && types[0] == types[1];
            let filtered = keys[1].as_column().filter(|_| may_filter && is_exact && types[0] == Some(DataType::Int64));
            let filtered = filtered.and_then(|id| self.scan_of(sides[1].rel, id));

            for side in [0, 1] {
                let plain = keys[side].as_column().filter(|_| is_exact);
                // A filter is found by the name of its build column, which must be new.
                let id = plain.filter(|_| side == 1 || filtered.is_none());
                let id = id.unwrap_or_else(|| self.expressions.new_column(PgType::Unknown));
                match plain {
                    Some(own) if own == id => {}
                    Some(own) => computed[side].push((id, column(own))),
                    None => computed[side].push((id, self.expressions.function(&keys[side], !is_exact)?)),
                }
                names[side].push(Column::from_name(column_name(id)));
            }
            if let Some((scan, id)) = filtered {
                let filter = self.key_filters.add(names[0][index].name.clone());
                self.leaves.key_filters.entry(scan.id).or_default().push((id, filter));
            }
        }

        let keyed = |side: usize| {
            with_columns(plans[side].clone(), computed[side].clone()).map(|plan| (plan, names[side].clone()))
        };
        Ok([keyed(0)?, keyed(1)?])
    }

    /// The scan that gives a column, and its ID there, if dropping the scan's rows by that column only drops the same from `rel`.
    fn scan_of(&self, mut rel: &'p PhysicalPlan, mut id: ColumnId) -> Option<(&'p PhysicalPlan, ColumnId)> {
        while rel.as_scan().is_none() {
            rel = match &rel.node {
                _ if self.is_leaf(rel) || needs_rows(rel, self.run.plan) => return None,
                PhysicalNode::Map { values: list } if let Some((_, expr)) = list.iter().find(|(own, _)| *own == id) => {
                    id = expr.as_column()?;
                    &rel.inputs[0]
                }
                PhysicalNode::Filter { .. } | PhysicalNode::Map { .. } => &rel.inputs[0],
                PhysicalNode::Aggregate(aggregate) if aggregate.keys.contains(&id) => &rel.inputs[0],
                PhysicalNode::Join { .. } if rel.inputs[0].columns.contains(&id) => &rel.inputs[0],
                PhysicalNode::Join { kind: JoinKind::Inner, .. } => &rel.inputs[1].unfiltered().1.inputs[0],
                _ => return None,
            };
        }
        Some((rel, id))
    }
}

/// A plan, and those of its columns by which it is joined.
type Keyed = (LogicalPlanBuilder, Vec<Column>);

fn shuffled((plan, keys): Keyed, partitions: usize) -> Result<Keyed> {
    let by = Partitioning::Hash(keys.iter().cloned().map(Into::into).collect(), partitions);
    Ok((plan.repartition(by)?, keys))
}
