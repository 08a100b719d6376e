//! One of our expressions as a function of DataFusion's, whose arguments are the columns that it uses.

use std::hash::{Hash, Hasher};

use arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::error::DataFusionError;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDFImpl, Signature, Volatility};
use sql_bind::tree::{ColumnId, EvalContext, Expr, Op};
use sql_context::interrupt;
use sql_plan::arrow_type::data_type;
use sql_types::{Datum, PgType};

use super::Result;
use crate::Running;
use crate::columns::{ColumnBuilder, load_datum};
use crate::engine::{from_datafusion, to_datafusion};

use crate::executor::kernels::Operands;

pub(super) struct Function {
    /// No other of the plan has it.
    pub name: String,
    pub expr: Expr,
    /// In ascending order.
    pub columns: Vec<(ColumnId, PgType)>,
    /// It gives the keys of the values, which compare as they do.
    pub gives_keys: bool,
    pub running: Running,
    signature: Signature,
}

/// What DataFusion calls a column.
pub(super) fn column_name(id: ColumnId) -> String {
    format!("c{id}")
}

fn volatility(expr: &Expr) -> Volatility {
    let mut is_stable = false;
    expr.walk(&mut |part| {
        is_stable |= sql_bind::depends_on_session(part) || matches!(part.op, Op::Param(_) | Op::Constrain(_));
    });
    match (expr.is_volatile(), is_stable) {
        (true, _) => Volatility::Volatile,
        (false, true) => Volatility::Stable,
        (false, false) => Volatility::Immutable,
    }
}

impl Function {
    pub fn new(name: String, expr: Expr, columns: Vec<(ColumnId, PgType)>, gives_keys: bool, running: Running) -> Self {
        let signature = match columns.is_empty() {
            true => Signature::nullary(volatility(&expr)),
            false => Signature::variadic_any(volatility(&expr)),
        };
        Function { name, expr, columns, gives_keys, running, signature }
    }

    fn compute(&self, args: &ScalarFunctionArgs) -> Result<ColumnarValue> {
        interrupt::check()?;
        if let Some(Datum::Bool(value)) = self.expr.as_const().filter(|_| !self.gives_keys) {
            return Ok(ColumnarValue::Scalar(ScalarValue::Boolean(Some(*value))));
        }
        let arrays = ColumnarValue::values_to_arrays(&args.args).map_err(from_datafusion)?;
        let operands = Operands {
            columns: &self.columns,
            arrays: &arrays,
            rows: args.number_rows,
            context: self.running.eval_context(),
        };
        if !self.gives_keys
            && let Some(values) = operands.compute(&self.expr)
        {
            return Ok(ColumnarValue::Array(values));
        }
        let mut builder =
            if self.gives_keys { ColumnBuilder::for_keys() } else { ColumnBuilder::new(args.return_type()) };
        let mut row = vec![Datum::Null; self.columns.last().map_or(0, |(last, _)| last + 1)];
        for at in 0..args.number_rows {
            for ((id, ty), array) in self.columns.iter().zip(&arrays) {
                load_datum(*ty, array, at, &mut row[*id])?;
            }
            let context = EvalContext { row: &row, ..self.running.eval_context() };
            interrupt::guarded(|| self.expr.eval_ref(&context).map(|value| builder.push(&value)))?;
            interrupt::check()?;
        }
        builder.finish().map(ColumnarValue::Array)
    }
}

impl ScalarUDFImpl for Function {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType, DataFusionError> {
        Ok(if self.gives_keys { DataType::Binary } else { data_type(&self.expr.ty.base.into()) })
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue, DataFusionError> {
        self.compute(&args).map_err(to_datafusion)
    }
}

impl std::fmt::Debug for Function {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.name)
    }
}

impl PartialEq for Function {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for Function {}

impl Hash for Function {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}
