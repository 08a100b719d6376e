//! Expressions for DataFusion's operators. The planner says which operations are native; each other subtree becomes one [`Function`].

use arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::error::Result;
use datafusion::logical_expr::{self as logical, ExprSchemable, LogicalPlanBuilder, ScalarUDF, ident, lit};
use shortcuts::Shortcut;
use sql_bind::tree::{ColumnId, Expr, Op};
use sql_plan::arrow_type::{data_type, has_exact_equality, has_exact_order, to_scalar};
use sql_plan::logical::{is_native, native};
use sql_types::{PgType, Type};

use crate::engine::to_datafusion;
use crate::executor::Execution;
use crate::executor::flow::Placement;
use crate::executor::function::{Function, column_name};
use crate::executor::kernels::constant;

/// DataFusion's analysis of an expression is recursive, and quadratic in its depth.
const NATIVE_NODES_MAX: usize = 48;

pub(super) fn column(id: ColumnId) -> logical::Expr {
    ident(column_name(id))
}

/// A plan with more columns.
pub(super) fn with_columns(
    input: LogicalPlanBuilder,
    added: Vec<(ColumnId, logical::Expr)>,
) -> Result<LogicalPlanBuilder> {
    if added.is_empty() {
        return Ok(input);
    }
    let kept = input.schema().columns().into_iter().map(logical::Expr::Column);
    input.project(kept.chain(added.into_iter().map(|(id, expr)| expr.alias(column_name(id)))))
}

pub(super) struct Expressions<'a, 'p> {
    run: &'a Execution<'p>,
    /// Of a plan for several nodes.
    pub placement: Option<&'a mut Placement<'p>>,
    /// An outer join above may replace the results by NULL. DataFusion would still take `x` for constant after `x = 1`, and skip
    /// sorting or hashing it, so nothing is native there.
    pub is_null_extended: bool,
    /// The types of the columns that are numbered after the statement's own.
    temporaries: Vec<Type>,
    names: usize,
}

impl<'a, 'p> Expressions<'a, 'p> {
    pub fn new(run: &'a Execution<'p>) -> Self {
        Expressions { run, placement: None, is_null_extended: false, temporaries: Vec::new(), names: 0 }
    }

    pub fn new_column(&mut self, ty: impl Into<Type>) -> ColumnId {
        self.temporaries.push(ty.into());
        self.run.plan.columns.len() + self.temporaries.len() - 1
    }

    pub fn new_name(&mut self) -> String {
        self.names += 1;
        format!("n{}", self.names)
    }

    pub fn type_of(&self, id: ColumnId) -> &Type {
        let own = &self.run.plan.columns;
        own.get(id).map_or_else(|| &self.temporaries[id - own.len()], |column| &column.ty)
    }

    pub fn reference(&self, id: ColumnId) -> Expr {
        Expr::column(id, self.type_of(id).clone())
    }

    pub fn lower(&mut self, expr: &Expr, schema: &DFSchema) -> Result<logical::Expr> {
        if let Some(id) = expr.as_column() {
            return Ok(column(id));
        }
        let mut nodes = 0;
        expr.walk(&mut |_| nodes += 1);
        let may_be_native = nodes <= NATIVE_NODES_MAX && !self.is_null_extended;
        match may_be_native
            .then(|| self.native(expr, schema))
            .flatten()
            .filter(|_| Shortcut::NativeExpressions.is_taken())
        {
            Some(native) => Ok(native),
            None => self.function(expr, false),
        }
    }

    /// `None` unless the whole expression is native. Such an expression cannot fail, so it needs no short-circuiting.
    fn native(&self, expr: &Expr, schema: &DFSchema) -> Option<logical::Expr> {
        let lowered = match &expr.op {
            Op::Column(id) => column(*id),
            _ if let Some(value) = constant(expr, &self.run.running.eval_context()) => {
                lit(to_scalar(&value, &expr.ty)?)
            }
            op if is_native(expr) => {
                let args = if matches!(op, Op::In { .. }) { &expr.args[..1] } else { &expr.args[..] };
                native(expr, args.iter().map(|arg| self.native(arg, schema)).collect::<Option<_>>()?)
            }
            _ => return None,
        };
        (lowered.get_type(schema).ok()? == data_type(&expr.ty)).then_some(lowered)
    }

    /// With `gives_keys` the results are binary keys, which Arrow compares as PostgreSQL compares the values.
    pub fn function(&mut self, expr: &Expr, gives_keys: bool) -> Result<logical::Expr> {
        let ids = expr.columns();
        let typed = ids.iter().map(|id| (*id, self.type_of(*id).base)).collect();
        let mut function = Function::new(self.new_name(), expr.clone(), typed, gives_keys, self.run.running.clone());
        if let Some(placement) = &mut self.placement {
            function = placement.spec.add_function(function).map_err(to_datafusion)?;
        }
        Ok(ScalarUDF::new_from_impl(function).call(ids.into_iter().map(column).collect()))
    }
}

/// The Arrow type of a lowered expression, if Arrow orders its values as PostgreSQL does.
pub(super) fn ordered_type(expr: &Expr, schema: &DFSchema) -> Option<DataType> {
    match expr.as_column() {
        // Only a numeric column may be a decimal.
        Some(id) if expr.ty.base == PgType::Numeric => {
            column(id).get_type(schema).ok().filter(|ty| *ty != DataType::Binary)
        }
        _ => Some(expr.ty.base.into()).filter(has_exact_order).map(|ty| data_type(&ty)),
    }
}

/// Whether equal values of a lowered expression are identical in Arrow.
pub(super) fn is_groupable(expr: &Expr, schema: &DFSchema) -> bool {
    ordered_type(expr, schema).is_some() || (expr.ty.base == PgType::Bpchar && has_exact_equality(&expr.ty))
}
