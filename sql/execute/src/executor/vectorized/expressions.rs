//! Expressions for DataFusion's operators. Each is a column or one [`Function`].

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema};
use datafusion::error::Result;
use datafusion::logical_expr::ScalarUDF;
use datafusion::physical_expr::expressions::col;
use datafusion::physical_expr::{PhysicalExprRef, ScalarFunctionExpr};
use sql_bind::tree::{ColumnId, Expr, Op};
use sql_plan::arrow_type::{data_type, has_exact_equality, has_exact_order};
use sql_types::{BinaryOperator, CastContext, Datum, PgType, Type};

use crate::columns::unpadded;
use crate::engine::to_datafusion;
use crate::executor::Execution;
use crate::executor::flow::Placement;
use crate::executor::function::{Function, column_name};

pub(super) struct Expressions<'a, 'p> {
    run: &'a Execution<'p>,
    /// Of a plan for several nodes.
    pub placement: Option<&'a mut Placement<'p>>,
    /// The types of the columns that are numbered after the statement's own.
    temporaries: Vec<Type>,
    names: usize,
}

impl<'a, 'p> Expressions<'a, 'p> {
    pub fn new(run: &'a Execution<'p>) -> Self {
        Expressions { run, placement: None, temporaries: Vec::new(), names: 0 }
    }

    pub fn new_column(&mut self, ty: impl Into<Type>) -> ColumnId {
        self.temporaries.push(ty.into());
        self.run.plan.columns.len() + self.temporaries.len() - 1
    }

    fn new_name(&mut self) -> String {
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

    /// An expression over batches of this schema.
    pub fn build(&mut self, expr: &Expr, schema: &Schema) -> Result<PhysicalExprRef> {
        expr.as_column().map_or_else(|| self.function(expr, false, schema), |id| col(&column_name(id), schema))
    }

    /// With `gives_keys` the results are binary keys, which Arrow compares as PostgreSQL compares the values.
    pub fn function(&mut self, expr: &Expr, gives_keys: bool, schema: &Schema) -> Result<PhysicalExprRef> {
        let ids = expr.columns();
        let typed = ids.iter().map(|id| (*id, self.type_of(*id).base)).collect();
        let mut function = Function::new(self.new_name(), expr.clone(), typed, gives_keys, self.run.running.clone());
        if let Some(placement) = &mut self.placement {
            function = placement.spec.add_function(function).map_err(to_datafusion)?;
        }

        let function = Arc::new(ScalarUDF::new_from_impl(function));
        let args = ids.into_iter().map(|id| col(&column_name(id), schema)).collect::<Result<_>>()?;
        let result = Arc::new(Field::new(function.name(), function.return_type(&[])?, true));
        let options = self.run.running.resources.engine.config.options().clone();
        Ok(Arc::new(ScalarFunctionExpr::new(function.name(), function.clone(), args, result, options)))
    }
}

/// The Arrow type of an expression, if Arrow orders its values as PostgreSQL does.
pub(super) fn ordered_type(expr: &Expr, schema: &Schema) -> Option<DataType> {
    match expr.as_column() {
        // Only a numeric column may be a decimal.
        Some(id) if expr.ty.base == PgType::Numeric => {
            Some(schema.field_with_name(&column_name(id)).ok()?.data_type().clone())
                .filter(|ty| *ty != DataType::Binary)
        }
        _ => Some(expr.ty.base.into()).filter(has_exact_order).map(|ty| data_type(&ty)),
    }
}

/// An expression that sorts like `value`, and whether Arrow orders its results as PostgreSQL does.
pub(super) fn sortable(value: &Expr, schema: &Schema) -> (Expr, bool) {
    let double = match value.ty.base {
        PgType::Float8 => value.clone(),
        PgType::Float4 => Expr::new(Op::Cast(CastContext::Explicit), vec![value.clone()], PgType::Float8),
        _ => {
            let value = unpadded(value);
            let is_exact = ordered_type(&value, schema).is_some();
            return (value, is_exact);
        }
    };
    // Arrow orders zeros and NaNs by their signs. Adding zero turns -0 into 0, and a computed NaN has no sign.
    let zero = Expr::constant(Datum::Float8(0.0), PgType::Float8);
    (Expr::new(Op::Arithmetic(BinaryOperator::Add), vec![double, zero], PgType::Float8), true)
}

/// Whether equal values of an expression are identical in Arrow.
pub(super) fn is_groupable(expr: &Expr, schema: &Schema) -> bool {
    ordered_type(expr, schema).is_some() || (expr.ty.base == PgType::Bpchar && has_exact_equality(&expr.ty))
}
