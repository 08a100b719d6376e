//! Lowers a bound query to a logical plan.
//!
//! An operator that DataFusion has is still *pinned*, as an extension node, if one of its rules would change what it does.

use std::sync::Arc;

use datafusion::common::{DFSchema, JoinConstraint, JoinType, NullEquality, Result, TableReference};
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{self as logical, Expr as LogicalExpr, LogicalPlan, TableScanBuilder, lit};
use sql_bind::tree::{Aggregate, ColumnId, Columns, Expr, JoinKind, Rel, Scan, SetKind, SetOperation};
use sql_error::stack::level;

use super::calls::{lower_aggregate, lower_window};
use super::conditions::conjuncts;
use super::context::{Context, Scope};
use super::expression::captures;
use super::node::LogicalNode;
use super::operator::Output;
use super::table::StoredTable;

/// Longer VALUES lists are pinned. No rule rewrites them, but each would visit every value.
const VALUES_MAX: usize = 64;

/// `optimize_projections` merges nested projections into one expression. Pinning one in so many bounds its depth.
const MERGED_PROJECTIONS_MAX: usize = 8;

/// `optimize_unions` takes quadratic time in the depth of nested unions, so it skips plans with more unions than this.
const FLATTENED_UNIONS_MAX: usize = 32;

/// What a plan contains. A rule that has nothing to rewrite is skipped.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Features {
    pub condition: bool,
    /// A condition that is never true, or LIMIT 0.
    pub empty: bool,
    pub limit: bool,
    pub outer_join: bool,
    pub union: bool,
    pub nested_unions: bool,
    pub window: bool,
    /// A grouping without aggregates.
    pub distinct: bool,
}

/// Lowers a query that returns `outputs` for each row of `rel`.
pub(crate) fn lower(context: &Arc<Context>, rel: Rel, outputs: Vec<Expr>) -> Result<(LogicalPlan, Features)> {
    let mut referenced = outputs.iter().flat_map(Expr::columns).collect();
    rel.walk(&mut |part| part.node.add_used(&mut referenced));

    let mut lowering =
        Lowering { context, referenced, computed: Columns::new(), unions: 0, features: Features::default() };
    let (input, _) = lowering.tree(rel, false)?;
    Ok((Output::plan(outputs, input), lowering.features))
}

/// The rows of `input` that satisfy all conditions.
pub(crate) fn filter(conditions: Vec<LogicalExpr>, input: LogicalPlan) -> LogicalPlan {
    match conjunction(conditions) {
        Some(predicate) => LogicalPlan::Filter(logical::Filter::new(predicate, Arc::new(input))),
        None => input,
    }
}

/// A join with all its conditions in its filter. See `extract_equijoin_predicate` in docs/internals/optimizer.md.
pub(crate) fn native_join(
    kind: JoinType,
    [left, right]: [Arc<LogicalPlan>; 2],
    on: Vec<LogicalExpr>,
) -> Result<logical::Join> {
    let nulls = NullEquality::NullEqualsNothing;
    logical::Join::try_new(left, right, Vec::new(), conjunction(on), kind, JoinConstraint::On, nulls, false)
}

struct Lowering<'a> {
    context: &'a Arc<Context>,
    /// The columns that the query mentions. Scans omit the others, which keeps schemas narrow.
    referenced: Columns,
    /// The columns that native projections define, for which rules may substitute their expressions.
    computed: Columns,
    unions: usize,
    features: Features,
}

/// Properties of a subtree that decide how the operators above it are lowered.
#[derive(Clone, Copy, Default)]
struct Subtree {
    has_groups: bool,
    projection_depth: usize,
}

impl Lowering<'_> {
    fn tree(&mut self, Rel { node, inputs, .. }: Rel, is_locked: bool) -> Result<(LogicalPlan, Subtree)> {
        let node = LogicalNode::from(node);
        let lateral = if matches!(node, LogicalNode::Join { .. }) { inputs[1].outer() } else { Vec::new() };
        let is_lock = matches!(node, LogicalNode::Lock { .. });
        let mut is_volatile = false;
        node.for_each_expr(|expr| is_volatile |= expr.is_volatile());

        let mut subtree = Subtree::default();
        let mut plans = Vec::with_capacity(inputs.len());
        for input in inputs {
            let (plan, below) = level(|| self.tree(input, is_lock))?;
            // The right side of a semi or anti join passes no keys up.
            let is_tested =
                !plans.is_empty() && matches!(node, LogicalNode::Join { kind: JoinKind::Semi | JoinKind::Anti, .. });
            subtree.has_groups |= below.has_groups && !is_tested;
            subtree.projection_depth = subtree.projection_depth.max(below.projection_depth);
            plans.push(plan);
        }

        let plan = match node {
            LogicalNode::Scan(scan) => self.scan(*scan),
            LogicalNode::Filter { conditions } => self.filter(conditions, plans.remove(0)),
            LogicalNode::Map { values: list } => self.map(list, plans.remove(0), &mut subtree),
            LogicalNode::Join { kind, on } => self.join(kind, on, plans, lateral),
            LogicalNode::Aggregate(aggregate) if !is_volatile => {
                self.aggregate(*aggregate, plans.remove(0), &mut subtree)
            }
            LogicalNode::SetOperation(set) if set.kind == SetKind::Union && set.all => self.union(&set, plans),
            // A lock must stay directly above the limit that counts its rows.
            LogicalNode::Limit { .. } if is_locked => self.pin(node, plans),
            _ if is_volatile => self.pin(node, plans),
            _ => self.other(node, plans),
        };
        Ok((plan?, subtree))
    }

    fn pin(&self, node: LogicalNode, inputs: Vec<LogicalPlan>) -> Result<LogicalPlan> {
        self.context.operator(node, inputs)
    }

    fn scan(&self, scan: Scan) -> Result<LogicalPlan> {
        let ids = self.referenced.range(scan.first..scan.first + scan.table.columns.len());
        let projection = ids.map(|id| id - scan.first).collect();
        let name = TableReference::bare(scan.table.name.as_str());

        let source = provider_as_source(Arc::new(StoredTable::new(scan)));
        TableScanBuilder::new(name, source).with_projection(Some(projection)).build().map(LogicalPlan::TableScan)
    }

    fn filter(&mut self, conditions: Vec<Expr>, input: LogicalPlan) -> Result<LogicalPlan> {
        let (volatile, conditions) = conjuncts(conditions);
        let conditions = self.context.lower_conditions(&conditions, &Scope::new(&[input.schema()])?);
        self.features.condition = true;
        self.features.empty |= conditions == [lit(false)];

        let plan = filter(conditions, input);
        if volatile.is_empty() { Ok(plan) } else { self.pin(LogicalNode::Filter { conditions: volatile }, vec![plan]) }
    }

    fn map(&mut self, list: Vec<(ColumnId, Expr)>, input: LogicalPlan, subtree: &mut Subtree) -> Result<LogicalPlan> {
        let schema = input.schema().clone();
        let scope = Scope::new(&[&schema])?;
        let own: Columns = list.iter().map(|(id, _)| *id).collect();
        subtree.projection_depth += 1;

        // DataFusion neither keeps the order of a projection's expressions nor evaluates the unused ones.
        let is_ordered = |(id, value): &(ColumnId, Expr)| {
            value.is_volatile() || scope.contains(*id) || value.uses(|used| own.contains(&used))
        };
        if list.iter().any(is_ordered) || subtree.projection_depth.is_multiple_of(MERGED_PROJECTIONS_MAX) {
            return self.pin(LogicalNode::Map { values: list }, vec![input]);
        }

        let (pinned, free): (Vec<_>, Vec<_>) =
            list.into_iter().partition(|(_, value)| captures(value, 0, &|id| self.computed.contains(&id)));
        self.computed.extend(free.iter().map(|(id, _)| *id));

        let passed = schema.columns().into_iter().map(LogicalExpr::Column);
        let exprs = passed.chain(free.iter().map(|(id, value)| self.context.lower_definition(*id, value, &scope)));
        let fields = schema.iter().map(|(table, field)| (table.cloned(), field.clone()));
        let fields = fields.chain(free.iter().map(|(id, _)| (None, self.context.field(*id))));
        let extended = Arc::new(DFSchema::new_with_metadata(fields.collect(), Default::default())?);

        let plan = LogicalPlan::Projection(logical::Projection::try_new_with_schema(
            exprs.collect(),
            Arc::new(input),
            extended,
        )?);
        if pinned.is_empty() { Ok(plan) } else { self.pin(LogicalNode::Map { values: pinned }, vec![plan]) }
    }

    fn join(
        &mut self,
        kind: JoinKind,
        on: Vec<Expr>,
        mut inputs: Vec<LogicalPlan>,
        lateral: Vec<ColumnId>,
    ) -> Result<LogicalPlan> {
        self.features.condition |= !on.is_empty();
        self.features.outer_join |= matches!(kind, JoinKind::Left | JoinKind::Full);

        let (volatile, on) = conjuncts(on);
        let scope = Scope::new(&[inputs[0].schema(), inputs[1].schema()])?;
        let is_independent = volatile.is_empty() && !lateral.iter().any(|id| scope.contains(*id));
        let join_type = match kind {
            JoinKind::Inner if is_independent => JoinType::Inner,
            JoinKind::Left if is_independent => JoinType::Left,
            JoinKind::Full if is_independent => JoinType::Full,
            JoinKind::Semi if is_independent => JoinType::LeftSemi,
            JoinKind::Anti if is_independent => JoinType::LeftAnti,
            _ => {
                return self.context.dependent_join(
                    LogicalNode::Join { kind, on: [on, volatile].concat() },
                    inputs,
                    lateral,
                );
            }
        };

        let on = self.context.lower_conditions(&on, &scope);
        native_join(join_type, [inputs.remove(0), inputs.remove(0)].map(Arc::new), on).map(LogicalPlan::Join)
    }

    fn aggregate(&mut self, aggregate: Aggregate, input: LogicalPlan, subtree: &mut Subtree) -> Result<LogicalPlan> {
        let Aggregate { keys, sets, calls } = &aggregate;
        let scope = Scope::new(&[input.schema()])?;
        let own_keys: Columns = keys.iter().copied().filter(|id| scope.contains(*id)).collect();

        // DataFusion assumes that the key of an earlier grouping determines all keys of this one, and may drop those.
        let is_pinned = subtree.has_groups && keys.len() > 1;
        subtree.has_groups |= !keys.is_empty();
        if is_pinned || sets.is_some() || own_keys.len() < keys.len() || (keys.is_empty() && calls.is_empty()) {
            return self.pin(LogicalNode::Aggregate(Box::new(aggregate)), vec![input]);
        }

        self.features.distinct |= calls.is_empty();
        let keys = keys.iter().map(|id| self.context.lower_column(*id, &scope)).collect();
        let calls = calls.iter().map(|(id, call)| lower_aggregate(self.context, *id, call, &scope)).collect();
        logical::Aggregate::try_new(Arc::new(input), keys, calls).map(LogicalPlan::Aggregate)
    }

    /// DataFusion names a union's fields after those of its inputs, so each input renames its columns to the union's.
    fn union(&mut self, set: &SetOperation, inputs: Vec<LogicalPlan>) -> Result<LogicalPlan> {
        self.unions += 1;
        self.features.union = true;
        self.features.nested_unions = (2..=FLATTENED_UNIONS_MAX).contains(&self.unions);
        self.computed.extend(&set.columns);
        let schema = self.schema(&set.columns)?;

        let rename = |(input, sources): (LogicalPlan, &Vec<ColumnId>)| {
            let scope = Scope::new(&[input.schema()])?;
            let values = sources.iter().map(|source| Expr::column(*source, self.context.ty(*source)));
            let exprs = set
                .columns
                .iter()
                .zip(values)
                .map(|(id, value)| self.context.lower_definition(*id, &value, &scope))
                .collect();
            let projection = logical::Projection::try_new_with_schema(exprs, Arc::new(input), schema.clone())?;
            Ok(Arc::new(LogicalPlan::Projection(projection)))
        };
        let inputs = inputs.into_iter().zip(&set.sources).map(rename).collect::<Result<_>>()?;
        Ok(LogicalPlan::Union(logical::Union { inputs, schema }))
    }

    fn other(&mut self, node: LogicalNode, mut inputs: Vec<LogicalPlan>) -> Result<LogicalPlan> {
        let scope = Scope::new(inputs.first().map(|input| &**input.schema()).as_slice())?;
        Ok(match &node {
            LogicalNode::Unit => {
                LogicalPlan::EmptyRelation(logical::EmptyRelation { produce_one_row: true, schema: self.schema(&[])? })
            }
            LogicalNode::Values { columns: ids, rows } if (1..=VALUES_MAX).contains(&(ids.len() * rows.len())) => {
                let values = rows.iter().map(|row| self.context.lower_exprs(row, &scope)).collect();
                LogicalPlan::Values(logical::Values { schema: self.schema(ids)?, values })
            }
            LogicalNode::Sort { keys, .. } => {
                let expr = self.context.lower_sort_keys(keys, &scope);
                LogicalPlan::Sort(logical::Sort { expr, input: Arc::new(inputs.remove(0)), fetch: None })
            }
            LogicalNode::Window(window) if let Some(calls) = lower_window(self.context, window, &scope) => {
                self.features.window = true;
                LogicalPlan::Window(logical::Window::try_new(calls, Arc::new(inputs.remove(0)))?)
            }
            // OFFSET without LIMIT is pinned: `OFFSET 0` is the customary fence against optimization.
            LogicalNode::Limit { counts, ties }
                if let (Some(fetch), Some(skip), []) = (row_count(&counts[0]), row_count(&counts[1]), &ties[..]) =>
            {
                self.features.limit = true;
                self.features.empty |= fetch == 0;
                let [fetch, skip] = [fetch, skip].map(|count| Some(Box::new(lit(i64::from(count)))));
                LogicalPlan::Limit(logical::Limit { skip, fetch, input: Arc::new(inputs.remove(0)) })
            }
            _ => self.pin(node, inputs)?,
        })
    }

    fn schema(&self, ids: &[ColumnId]) -> Result<Arc<DFSchema>> {
        let fields = ids.iter().map(|id| (None, self.context.field(*id))).collect();
        DFSchema::new_with_metadata(fields, Default::default()).map(Arc::new)
    }
}

/// A constant count that is valid, and small enough for DataFusion's unchecked sums.
fn row_count(count: &Expr) -> Option<u32> {
    count.as_const()?.as_i64()?.try_into().ok()
}
