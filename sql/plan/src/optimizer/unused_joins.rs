//! `remove_unused_joins`: rewrites the left joins whose right side provides no column to the query.
//!
//! ```text
//!   l LEFT JOIN r ON r.id = l.ref                    ─▶  l                        if r.id is unique
//!   l LEFT JOIN r ON r.k = l.k WHERE r.k IS NULL     ─▶  l ANTI JOIN r ON r.k = l.k
//! ```
//!
//! NULLs take the place of the unused columns, so that no schema changes. `optimize_projections` then removes them.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::common::{DFSchemaRef, JoinType, Result};
use datafusion::logical_expr::{Expr as LogicalExpr, LogicalPlan, Projection};
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use shortcuts::Shortcut;
use sql_bind::tree::{ColumnId, Columns, Comparison, Expr, JoinKind, Op};
use sql_error::stack::level;
use sql_types::{Datum, PgType};

use crate::logical::conditions::has_unique_index;
use crate::logical::nulls::{is_declared_not_null, rejects_null};
use crate::logical::{Context, LogicalNode, Operator, Output, Scope, column_id, column_ids, native_join};

#[derive(Debug)]
pub(super) struct RemoveUnusedJoins(pub Arc<Context>);

impl OptimizerRule for RemoveUnusedJoins {
    fn name(&self) -> &str {
        "remove_unused_joins"
    }

    fn rewrite(&self, plan: LogicalPlan, _: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        let mut used = Output::exprs(&plan).iter().flat_map(Expr::columns).collect();
        self.visit(plan, &mut used)
    }
}

impl RemoveUnusedJoins {
    /// `used` has the columns that the operators visited so far read. These include all operators above `plan`.
    fn visit(&self, plan: LogicalPlan, used: &mut Columns) -> Result<Transformed<LogicalPlan>> {
        let schema = plan.schema().clone();
        let mut plan = Transformed::no(plan);
        // A chain of joins is padded once, because DataFusion is slow to merge many wide projections.
        while let Some(rows) = self.simpler(&plan.data, used)? {
            plan = Transformed::yes(rows);
        }
        if plan.transformed {
            plan.data = self.padded(plan.data, &schema)?;
        }

        add_used(&plan.data, used)?;
        plan.transform_data(|plan| plan.map_children(|input| level(|| self.visit(input, used))))
    }

    /// A plan with the same `used` columns, without the left join at the top of `plan`.
    fn simpler(&self, plan: &LogicalPlan, used: &Columns) -> Result<Option<LogicalPlan>> {
        match plan {
            LogicalPlan::Filter(filter) if is_unused_left_join(&filter.input, used)? => {
                self.anti_join(&filter.predicate, &filter.input)
            }
            _ if is_unused_left_join(plan, used)? => self.left_side(plan),
            _ => Ok(None),
        }
    }

    /// The left side of a join that returns each of its rows once.
    fn left_side(&self, join: &LogicalPlan) -> Result<Option<LogicalPlan>> {
        let (LogicalNode::Join { on, .. }, mut inputs) = self.0.open(join.clone())? else { return Ok(None) };
        let is_removable = !on.iter().any(Expr::is_volatile)
            && self.is_unique(&inputs[1], fixed_columns(&on, &inputs[1])?)?
            && !has_effects(&inputs[1])?;
        Ok((is_removable && Shortcut::JoinRemoval.is_taken()).then(|| inputs.remove(0)))
    }

    /// The anti join for a predicate that keeps exactly the padded rows of a left join.
    fn anti_join(&self, predicate: &LogicalExpr, join: &LogicalPlan) -> Result<Option<LogicalPlan>> {
        let (LogicalExpr::IsNull(value), LogicalPlan::Join(join)) = (predicate, join) else { return Ok(None) };
        let Some(column) = value.try_as_col().filter(|column| join.right.schema().has_column(column)) else {
            return Ok(None);
        };

        let id = column_id(&column.name)?;
        let on = self.0.lift_conditions(&join.filter)?;
        let is_set_in_matches =
            on.iter().any(|condition| rejects_null(condition, id)) || self.is_not_null(&join.right, id)?;
        if !is_set_in_matches || has_effects(&join.right)? || !Shortcut::OuterJoinReduction.is_taken() {
            return Ok(None);
        }

        let inputs = [join.left.clone(), join.right.clone()];
        native_join(JoinType::LeftAnti, inputs, Vec::from_iter(join.filter.clone())).map(LogicalPlan::Join).map(Some)
    }

    /// Whether `plan` filters a table in which this column is NOT NULL.
    fn is_not_null(&self, plan: &LogicalPlan, id: ColumnId) -> Result<bool> {
        match self.0.open(plan.clone())? {
            (LogicalNode::Scan(scan), _) => Ok(is_declared_not_null(&scan, id)),
            (LogicalNode::Filter { .. } | LogicalNode::Barrier, inputs) => level(|| self.is_not_null(&inputs[0], id)),
            _ => Ok(false),
        }
    }

    /// Whether at most one row of `plan` equals given values in the `fixed` columns.
    fn is_unique(&self, plan: &LogicalPlan, mut fixed: Columns) -> Result<bool> {
        let (node, inputs) = self.0.open(plan.clone())?;
        let are_fixed = |keys: &[ColumnId]| keys.iter().all(|id| fixed.contains(id));
        match node {
            LogicalNode::Scan(scan) => return Ok(has_unique_index(&scan, &fixed)),
            LogicalNode::Aggregate(groups) => return Ok(groups.sets.is_none() && are_fixed(&groups.keys)),
            LogicalNode::Unique { keys } => return Ok(are_fixed(&keys)),
            LogicalNode::Limit { counts, ties } if ties.is_empty() && counts[0].as_const() == Some(&Datum::Int8(1)) => {
                return Ok(true);
            }
            LogicalNode::Filter { conditions } => fixed.extend(fixed_columns(&conditions, &inputs[0])?),
            LogicalNode::Map { values } => {
                for (id, value) in values.iter().rev() {
                    if fixed.remove(id) {
                        fixed.extend(value.as_column().filter(|source| self.0.ty(*source).base == self.0.ty(*id).base));
                    }
                }
            }
            LogicalNode::Join { kind: JoinKind::Inner | JoinKind::Left, on }
                if level(|| self.is_unique(&inputs[1], fixed_columns(&on, &inputs[1])?))? => {}
            LogicalNode::Join { kind: JoinKind::Semi | JoinKind::Anti, .. } => {}
            LogicalNode::Barrier | LogicalNode::Sort { .. } | LogicalNode::Limit { .. } | LogicalNode::Window(_) => {}
            _ => return Ok(false),
        }
        level(|| self.is_unique(&inputs[0], fixed))
    }

    fn padded(&self, rows: LogicalPlan, schema: &DFSchemaRef) -> Result<LogicalPlan> {
        let scope = Scope::new(&[rows.schema()])?;
        let exprs = schema.columns().into_iter().zip(column_ids(schema)?).map(|(column, id)| {
            if scope.contains(id) {
                return LogicalExpr::Column(column);
            }
            let null = self.0.lower_expr(&Expr::constant(Datum::Null, self.0.ty(id)), &scope);
            null.alias_qualified(column.relation, column.name)
        });
        Projection::try_new_with_schema(exprs.collect(), Arc::new(rows), schema.clone()).map(LogicalPlan::Projection)
    }
}

/// Whether reading the rows of a plan may do more than return them. Lowering pins all such operators.
pub(super) fn has_effects(plan: &LogicalPlan) -> Result<bool> {
    plan.exists(|part| {
        let Some(Operator { node, inputs, .. }) = Operator::of(part) else { return Ok(false) };
        let mut found = match **node {
            LogicalNode::Lock { .. } => true,
            LogicalNode::System { .. } | LogicalNode::Values { .. } | LogicalNode::Functions { .. } => false,
            // Other leaves run a query of their own.
            _ => inputs.is_empty(),
        };
        node.for_each_expr(|expr| found |= expr.is_volatile());
        Ok(found)
    })
}

fn is_unused_left_join(plan: &LogicalPlan, used: &Columns) -> Result<bool> {
    let right = match (plan, Operator::of(plan)) {
        (LogicalPlan::Join(join), _) if join.join_type == JoinType::Left => &join.right,
        (_, Some(join)) if matches!(*join.node, LogicalNode::Join { kind: JoinKind::Left, .. }) => &join.inputs[1],
        _ => return Ok(false),
    };
    Ok(!column_ids(right.schema())?.iter().any(|id| used.contains(id)))
}

/// Adds the columns that the topmost operator needs to provide the `used` ones.
fn add_used(plan: &LogicalPlan, used: &mut Columns) -> Result<()> {
    let mut read = Vec::new();
    let mut add = |expr: &LogicalExpr| {
        for column in expr.column_refs() {
            read.push(column_id(&column.name)?);
        }
        Ok(TreeNodeRecursion::Continue)
    };

    match plan {
        LogicalPlan::Projection(projection) => {
            for (expr, id) in projection.expr.iter().zip(column_ids(&projection.schema)?) {
                if used.contains(&id) {
                    add(expr)?;
                }
            }
        }
        LogicalPlan::Union(union) => {
            let own = column_ids(&union.schema)?;
            for input in &union.inputs {
                let pairs = own.iter().zip(column_ids(input.schema())?);
                read.extend(pairs.filter_map(|(id, source)| used.contains(id).then_some(source)));
            }
        }
        _ if let Some(operator) = Operator::of(plan) => operator.add_used(used),
        _ => _ = plan.apply_expressions(add)?,
    }
    used.extend(read);
    Ok(())
}

/// The columns of `plan` that the conditions equate with values from elsewhere.
fn fixed_columns(conditions: &[Expr], plan: &LogicalPlan) -> Result<Columns> {
    let scope = Scope::new(&[plan.schema()])?;
    let is_text = |ty: PgType| matches!(ty, PgType::Text | PgType::Varchar);
    let fixed = conditions.iter().filter_map(|condition| match (&condition.op, &condition.args[..]) {
        (Op::Compare(Comparison::Equal), [key, value] | [value, key]) if !value.uses(|id| scope.contains(id)) => {
            // A value of another type may equal several keys.
            let types = [key.ty.base, value.ty.base];
            let is_alike =
                types[0] == types[1] || types.into_iter().all(PgType::is_integer) || types.into_iter().all(is_text);
            key.as_column().filter(|_| is_alike)
        }
        _ => None,
    });
    Ok(fixed.collect())
}
