//! PostgreSQL's functions and operators as DataFusion UDFs.
//!
//! A UDF tells the optimizer its type, volatility and strictness. It cannot be called during planning: a plan outlives its
//! parameters, transaction and settings, and the binder has already folded the constants that PostgreSQL folds. The executor binds
//! the operation to a session when the plan runs.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::tree_node::TreeNode;
use datafusion::common::{Result, exec_err};
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::function::{AccumulatorArgs, PartitionEvaluatorArgs, WindowUDFFieldArgs};
use datafusion::logical_expr::{
    Accumulator, AggregateUDFImpl, ColumnarValue, Expr as LogicalExpr, PartitionEvaluator, ScalarFunctionArgs,
    ScalarUDF, ScalarUDFImpl, Signature, Volatility, WindowUDFImpl,
};
use sql_bind::depends_on_session;
use sql_bind::tree::{ColumnId, Expr, Frame, Op, SortKey, Traits, WindowFunction};
use sql_functions::AggregateFunction;
use sql_types::Type;

use crate::arrow_type::data_type;

/// A UDF, resolved for one call site.
#[derive(Debug)]
pub(super) struct Function<T> {
    pub definition: T,
    name: String,
    signature: Signature,
    result: DataType,
}

pub(super) type ScalarUdf = Function<Scalar>;

/// The sort keys are positions among the arguments.
pub(super) type AggregateUdf = Function<(AggregateFunction, Option<Arc<sql_bind::tree::UserAggregate>>, Vec<SortKey>)>;

pub(super) type WindowUdf = Function<(WindowFunction, Frame)>;

/// The definition of a scalar UDF.
#[derive(Debug, PartialEq)]
pub(super) struct Scalar {
    pub body: Body,
    is_strict: bool,
    short_circuits: bool,
}

#[derive(Debug)]
pub(super) enum Body {
    /// One operation on the arguments, and its result type.
    Operation(Op, Type),
    /// A whole expression. The arguments are the values of these columns.
    Closure(Expr, Vec<ColumnId>),
}

impl PartialEq for Body {
    fn eq(&self, other: &Body) -> bool {
        match (self, other) {
            (Body::Operation(op, ty), Body::Operation(other_op, other_ty)) => op == other_op && ty == other_ty,
            // Bound subqueries compare by their text, whose meaning depends on the scope.
            _ => std::ptr::eq(self, other),
        }
    }
}

impl<T> Function<T> {
    pub fn new(name: String, definition: T, arity: usize, volatility: Volatility, result: &Type) -> Self {
        let signature = if arity == 0 { Signature::nullary(volatility) } else { Signature::any(arity, volatility) };
        Function { definition, name, signature, result: data_type(result) }
    }

    fn needs_session<R>(&self) -> Result<R> {
        exec_err!("{} cannot be evaluated without a session", self.name)
    }
}

/// A call of the topmost operation of `expr`.
pub(super) fn operation(expr: &Expr, args: Vec<LogicalExpr>) -> LogicalExpr {
    let is_strict = expr.is_null_with(&|part| !std::ptr::eq(part, expr));
    let body = Body::Operation(expr.op.clone(), expr.ty.clone());
    call(expr, Scalar { body, is_strict, short_circuits: expr.is_conditional() }, volatility(expr), args)
}

/// A call that evaluates all of `expr`. The arguments start with the values of `columns`.
pub(super) fn closure(expr: &Expr, columns: Vec<ColumnId>, args: Vec<LogicalExpr>) -> LogicalExpr {
    let mut highest = Volatility::Immutable;
    expr.walk(&mut |part| highest = highest.max(volatility(part)));

    let body = Body::Closure(expr.clone(), columns);
    call(expr, Scalar { body, is_strict: expr.as_column().is_some(), short_circuits: true }, highest, args)
}

/// The body of the UDF that `expr` calls, and the arguments.
pub(super) fn as_call(expr: &LogicalExpr) -> Option<(&Body, &[LogicalExpr])> {
    let LogicalExpr::ScalarFunction(call) = expr else { return None };
    Some((&call.func.inner().downcast_ref::<ScalarUdf>()?.definition.body, &call.args))
}

/// Whether any part of `expr` is a subquery.
pub(crate) fn has_subquery(expr: &LogicalExpr) -> Result<bool> {
    expr.exists(|part| {
        Ok(matches!(as_call(part), Some((Body::Closure(body, _), _)) if body.traits.has(Traits::SUBQUERY)))
    })
}

/// The left operand of `= ANY (array)`.
pub(crate) fn tested_value(expr: &LogicalExpr) -> Option<&LogicalExpr> {
    if let (Body::Operation(Op::In { .. }, _), [value, _]) = as_call(expr)? { Some(value) } else { None }
}

fn call(expr: &Expr, scalar: Scalar, volatility: Volatility, args: Vec<LogicalExpr>) -> LogicalExpr {
    let function = Function::new(name(expr), scalar, args.len(), volatility, &expr.ty);
    LogicalExpr::ScalarFunction(ScalarFunction::new_udf(Arc::new(ScalarUDF::new_from_impl(function)), args))
}

/// The volatility of the topmost operation.
fn volatility(expr: &Expr) -> Volatility {
    if expr.is_volatile() && Expr::new(expr.op.clone(), Vec::new(), expr.ty.clone()).is_volatile() {
        Volatility::Volatile
    } else if depends_on_session(expr) || matches!(expr.op, Op::Constrain(_)) {
        Volatility::Stable
    } else {
        Volatility::Immutable
    }
}

fn name(expr: &Expr) -> String {
    match &expr.op {
        Op::Const(_) | Op::Column(_) | Op::Param(_) | Op::Cast(_) => expr.ty.base.to_string(),
        Op::Arithmetic(operator) => operator.symbol().to_owned(),
        Op::Compare(by) | Op::CompareRows(by) => by.symbol().to_owned(),
        Op::Call(function) => function.name.to_owned(),
        Op::Routine(call) => call.routine.name.clone(),
        Op::Subquery(subquery) => format!("{:?}_subquery", subquery.kind).to_lowercase(),
        Op::Constrain(_) => "check_domain".to_owned(),
        Op::In { .. } => "in".to_owned(),
        Op::Effect(effect) => format!("{effect:?}").to_lowercase(),
        op => format!("{op:?}").to_lowercase(),
    }
}

impl<T: PartialEq> PartialEq for Function<T> {
    fn eq(&self, other: &Self) -> bool {
        self.definition == other.definition
    }
}

impl<T: PartialEq> Eq for Function<T> {}

impl<T> Hash for Function<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}

impl ScalarUDFImpl for ScalarUdf {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    /// Fields are named by aliases. The default would print the arguments again at each level of an expression.
    fn schema_name(&self, _: &[LogicalExpr]) -> Result<String> {
        Ok(self.name.clone())
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(self.result.clone())
    }

    fn is_strict(&self) -> bool {
        self.definition.is_strict
    }

    fn short_circuits(&self) -> bool {
        self.definition.short_circuits
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> Result<ColumnarValue> {
        self.needs_session()
    }
}

impl AggregateUDFImpl for AggregateUdf {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(self.result.clone())
    }

    fn accumulator(&self, _: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        self.needs_session()
    }
}

impl WindowUDFImpl for WindowUdf {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn field(&self, args: WindowUDFFieldArgs<'_>) -> Result<FieldRef> {
        Ok(Arc::new(Field::new(args.name(), self.result.clone(), true)))
    }

    fn partition_evaluator(&self, _: PartitionEvaluatorArgs<'_>) -> Result<Box<dyn PartitionEvaluator>> {
        self.needs_session()
    }
}
