//! Builds DataFusion's operators from those of the physical plan.

use std::sync::Arc;

use arrow::compute::SortOptions;
use arrow::datatypes::{DataType, Schema};
use datafusion::common::{JoinSide, JoinType, internal_err};
use datafusion::error::Result;
use datafusion::physical_expr::{LexOrdering, PhysicalExprRef, PhysicalSortExpr};
use datafusion::physical_plan::joins::utils::{ColumnIndex, JoinFilter, build_join_schema};
use shortcuts::Shortcut;
use sql_bind::tree::{Aggregate, ColumnId, Expr, JoinKind, Op, SortKey, Traits};
use sql_error::stack::level;
use sql_plan::arrow_type::has_exact_order;
use sql_plan::modes::{HashJoin, Reducer, outline};
use sql_plan::physical::{BatchForm, PhysicalNode, PhysicalPlan};
use sql_types::PgType;
use tokio::sync::OwnedSemaphorePermit;

use super::expressions::{Expressions, ordered_type, sortable};
use super::fragment::{Fragment, positions};
use super::grouping::{self, Grouping};
use super::leaves::{Arguments, Leaves, builder_for};
use super::site::Site;
use crate::columns::{BatchBuilder, unpadded};
use crate::engine::{KeyFilter, Plan, SpillingJoinExec, Threads, to_datafusion};
use crate::executor::cursor::{Batches, Cursor};
use crate::executor::flow::{Placement, Stages};
use crate::executor::function::column_name;
use crate::executor::{Execution, column_scan};

/// A sort for more rows than these is a whole one, which can spill.
const TOP_ROWS_MAX: usize = 1 << 16;

/// Each worker has its own table of groups: an aggregate that is expected to have more than these gets none.
const PARTIAL_GROUPS_MAX: f64 = 250_000.0;

/// With fewer rows than these to a group, merging the workers' groups takes what they have saved.
const PARTIAL_ROWS_MIN: f64 = 10.0;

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
        let is_serial = calls.iter().any(|(_, call)| !Reducer::is_parallel(call));
        match rel.rows {
            groups if is_serial || groups > PARTIAL_GROUPS_MAX => Parallelism::Harmful,
            groups if has_work && groups * PARTIAL_ROWS_MIN <= rel.inputs[0].rows => Parallelism::Useful,
            _ => Parallelism::Useless,
        }
    }
}

pub(super) struct Builder<'a, 'p> {
    run: &'a Execution<'p>,
    top: &'p PhysicalPlan,
    pub site: Site,
    pub expressions: Expressions<'a, 'p>,
    pub leaves: Leaves<'p>,
    pub workers: Vec<OwnedSemaphorePermit>,
    is_parallel_safe: bool,
}

impl<'a, 'p> Builder<'a, 'p> {
    fn new(top: &'p PhysicalPlan, site: Site, run: &'a Execution<'p>) -> Self {
        let expressions = Expressions::new(run);
        Builder { run, top, site, expressions, leaves: Leaves::new(), workers: Vec::new(), is_parallel_safe: false }
    }

    pub fn at_gateway(top: &'p PhysicalPlan, threads: Threads, run: &'a Execution<'p>) -> Self {
        // Workers keep no order, and the memory of their functions is not counted.
        let mut of_joins = outline(top).0.into_iter().filter_map(HashJoin::of).flat_map(|join| join.exprs());
        let is_parallel_safe = !of_joins.any(|expr| expr.traits.has(Traits::COSTLY | Traits::VOLATILE));
        Builder { is_parallel_safe, ..Builder::new(top, Site::Gateway(threads), run) }
    }

    /// A distributed plan, and the leaves that the gateway reads for it. Its functions are added to the placement.
    pub fn for_flows(
        top: &'p PhysicalPlan,
        placement: &'a mut Placement<'p>,
        run: &'a Execution<'p>,
    ) -> Result<(Plan, Leaves<'p>)> {
        let mut builder = Builder::new(top, Site::Flows(Stages::new(&placement.spec)), run);
        builder.expressions.placement = Some(placement);
        let whole = builder.whole()?;
        Ok((builder.site.gather(whole)?.plan, builder.leaves))
    }

    /// A plan that gives the columns of the top operator, in their order.
    pub fn whole(&mut self) -> Result<Fragment> {
        self.build(self.top, Parallelism::Useless)
    }

    fn is_local(&self) -> bool {
        matches!(self.site, Site::Gateway(_))
    }

    /// Whether a cursor provides an operator's batches.
    fn is_leaf(&self, rel: &PhysicalPlan) -> bool {
        let has_own_source = self.run.modes.placement(rel).is_some() || self.run.started.contains_key(&rel.id);
        let is_built =
            rel.modes.form.is_in_datafusion() || (rel.modes.form == BatchForm::Projection && self.is_local());
        !is_built || (has_own_source && rel.id != self.top.id)
    }

    fn build(&mut self, rel: &'p PhysicalPlan, parallelism: Parallelism) -> Result<Fragment> {
        if let Some(placement) = &self.expressions.placement
            && let Some(plan) = placement.scan(rel)
        {
            return Ok(Fragment { plan, nodes: placement.spec.node_count() });
        }
        if self.is_leaf(rel) {
            let workers = if parallelism == Parallelism::Useful { self.take_workers(rel) } else { None };
            return self.leaf(Box::new(Cursor::new(rel)), builder_for(rel, self.run.plan), workers.unwrap_or(1));
        }

        let mut below = |parallelism| level(|| self.build(&rel.inputs[0], parallelism));
        let built = match &rel.node {
            PhysicalNode::Filter { conditions } => {
                let input = below(parallelism)?;
                let condition = self.expressions.build(&Expr::connect(Op::And, conditions.clone()), &input.schema())?;
                self.site.filter(&input, condition, &rel.columns)?
            }
            PhysicalNode::Map { values } => {
                let input = below(parallelism)?;
                self.map(input, values)?
            }
            PhysicalNode::Sort { keys, wanted } => {
                let input = below(Parallelism::Useless)?;
                self.sort(input, keys, wanted)?
            }
            PhysicalNode::Aggregate(aggregate) => self.aggregate(rel, aggregate)?,
            _ if let Some(join) = HashJoin::of(rel) => self.join(rel, &join, parallelism.max(Parallelism::Useful))?,
            _ => return internal_err!("an operator has no form in DataFusion"),
        };
        built.project(&rel.columns)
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
    ) -> Result<Fragment> {
        let table = self.leaves.add(source, builder, self.run.row.clone(), partitions)?;
        Ok(Fragment::at_gateway(Arc::new(table)))
    }

    fn aggregate(&mut self, rel: &'p PhysicalPlan, aggregate: &'p Aggregate) -> Result<Fragment> {
        let mut values = Vec::from_iter(aggregate.calls.iter().map(|(_, call)| grouping::argument(call)));
        let input = if rel.modes.needs_rows {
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
            level(|| self.build(&rel.inputs[0], Parallelism::of(rel, aggregate)))?
        };

        let mut grouping = Grouping::new(&mut self.expressions, input, &aggregate.keys)?;
        for ((id, call), value) in aggregate.calls.iter().zip(&values) {
            grouping.add_call(*id, call, value)?;
        }
        grouping.finish(&mut self.site)
    }

    fn map(&mut self, mut input: Fragment, values: &[(ColumnId, Expr)]) -> Result<Fragment> {
        let mut computed: Vec<(ColumnId, PhysicalExprRef)> = Vec::new();
        for (id, value) in values {
            if value.uses(|used| computed.iter().any(|(earlier, _)| *earlier == used)) {
                input = input.extend(std::mem::take(&mut computed))?;
            }
            computed.push((*id, self.expressions.build(value, &input.schema())?));
        }
        input.extend(computed)
    }

    fn sort(&mut self, input: Fragment, keys: &[SortKey], wanted: &[Expr]) -> Result<Fragment> {
        let wanted = self.run.row_count(wanted).map_err(to_datafusion)?;
        let wanted = wanted.filter(|rows| (1..TOP_ROWS_MAX).contains(rows) && Shortcut::TopNSort.is_taken());

        let sortable = |key: &SortKey| sortable(&self.expressions.reference(key.column), &input.schema());
        let (values, are_exact): (Vec<_>, Vec<_>) = keys.iter().map(sortable).unzip();
        let (input, ids) = self.with_keys(input, &values, &are_exact)?;

        let mut order = Vec::new();
        for (&SortKey { descending, nulls_first, .. }, id) in keys.iter().zip(ids) {
            order.push(PhysicalSortExpr::new(input.column(id)?, SortOptions { descending, nulls_first }));
        }
        match LexOrdering::new(order) {
            Some(order) => self.site.sort(input, order, wanted),
            None => Ok(input),
        }
    }

    /// Provides a column for each value: the value itself if Arrow compares it exactly, and otherwise its binary key.
    fn with_keys(&mut self, input: Fragment, values: &[Expr], are_exact: &[bool]) -> Result<(Fragment, Vec<ColumnId>)> {
        let (mut computed, mut ids) = (Vec::new(), Vec::new());
        for (value, &is_exact) in values.iter().zip(are_exact) {
            if is_exact && let Some(id) = value.as_column() {
                ids.push(id);
            } else {
                let id = self.expressions.new_column(PgType::Unknown);
                computed.push((id, self.expressions.function(value, !is_exact, &input.schema())?));
                ids.push(id);
            }
        }
        Ok((input.extend(computed)?, ids))
    }

    fn join(&mut self, rel: &PhysicalPlan, join: &HashJoin<'p>, probing: Parallelism) -> Result<Fragment> {
        let build = level(|| self.build(join.build.plan, Parallelism::Useless))?;
        let probe = level(|| self.build(join.probe.plan, probing))?;

        let [build_keys, probe_keys] =
            [join.build, join.probe].map(|side| Vec::from_iter(side.keys.iter().map(unpadded)));
        let is_exact = |(one, other)| {
            ordered_type(one, &build.schema()).is_some_and(|ty| Some(ty) == ordered_type(other, &probe.schema()))
        };
        let are_exact = Vec::from_iter(build_keys.iter().zip(&probe_keys).map(is_exact));
        let (build, build_ids) = self.with_keys(build, &build_keys, &are_exact)?;
        let (probe, probe_ids) = self.with_keys(probe, &probe_keys, &are_exact)?;

        let on = build_ids.iter().zip(&probe_ids).map(|(one, other)| Ok((build.column(*one)?, probe.column(*other)?)));
        let on = on.collect::<Result<_>>()?;
        let (build_schema, probe_schema) = (build.schema(), probe.schema());
        let filter = self.join_filter(join.conditions, &build_schema, &probe_schema)?;
        let output = positions(&build_join_schema(&build_schema, &probe_schema, &join.kind).0, &rel.columns)?;
        let (operator, nodes) = self.site.join(join, rel.modes.exchange, [build, probe], on)?;
        let operator = operator.with_filter(filter).with_projection(Some(output)).build()?;

        if self.is_local() {
            let keys = positions(&build_schema, &build_ids)?.into_iter().zip(probe_ids);
            let integers = keys.filter(|(position, _)| *build_schema.field(*position).data_type() == DataType::Int64);
            let key_filters = integers.filter_map(|(position, id)| Some((position, self.key_filter(join, id)?)));
            return Ok(Fragment::at_gateway(Arc::new(SpillingJoinExec::new(operator, key_filters.collect()))));
        }

        // One batch of input can become millions of rows. A function checks for cancellation.
        let joined = Fragment { plan: Arc::new(operator), nodes };
        let check = self.expressions.function(&Expr::boolean(true), false, &joined.schema())?;
        self.site.filter(&joined, check, &rel.columns)
    }

    /// The test of a pair of rows with equal keys.
    fn join_filter(&mut self, conditions: &[Expr], build: &Schema, probe: &Schema) -> Result<Option<JoinFilter>> {
        if conditions.is_empty() {
            return Ok(None);
        }
        let condition = Expr::connect(Op::And, conditions.to_vec());
        let used = Vec::from_iter(condition.columns().into_iter().map(column_name));

        let (mut fields, mut sources) = (Vec::new(), Vec::new());
        for (side, schema) in [(JoinSide::Left, build), (JoinSide::Right, probe)] {
            for (index, field) in schema.fields().iter().enumerate().filter(|(_, field)| used.contains(field.name())) {
                fields.push(field.clone());
                sources.push(ColumnIndex { index, side });
            }
        }

        // A function checks for cancellation, however few of the pairs it accepts.
        let schema = Arc::new(Schema::new(fields));
        Ok(Some(JoinFilter::new(self.expressions.function(&condition, false, &schema)?, sources, schema)))
    }

    /// Adds a filter to the scan that gives a key column of the probe side, unless rows without a match are needed.
    fn key_filter(&mut self, join: &HashJoin<'p>, key: ColumnId) -> Option<Arc<KeyFilter>> {
        if matches!(join.kind, JoinType::Right | JoinType::RightAnti) || !join.probe.plan.columns.contains(&key) {
            return None;
        }
        let (scan, id) = self.scan_of(join.probe.plan, key)?;
        let filter = Arc::<KeyFilter>::default();
        self.leaves.key_filters.entry(scan.id).or_default().push((id, filter.clone()));
        Some(filter)
    }

    /// The scan that gives a column, and its ID there, if dropping the scan's rows by that column only drops the same from `rel`.
    fn scan_of(&self, mut rel: &'p PhysicalPlan, mut id: ColumnId) -> Option<(&'p PhysicalPlan, ColumnId)> {
        while rel.as_scan().is_none() {
            rel = match &rel.node {
                _ if self.is_leaf(rel) || rel.modes.needs_rows => return None,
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
