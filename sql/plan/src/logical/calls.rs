//! Converts aggregate and window calls between the binder's form and DataFusion's.

use std::sync::Arc;

use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::logical_expr::expr::{AggregateFunction, WindowFunction as LogicalWindowCall};
use datafusion::logical_expr::{
    AggregateUDF, Expr as LogicalExpr, Volatility, WindowFrame, WindowFrameBound, WindowFrameUnits,
    WindowFunctionDefinition, WindowUDF,
};
use sql_bind::tree::{
    AggregateCall, ColumnId, Expr, Frame, FrameBound, FrameUnits, Window, WindowCall, WindowFunction,
};

use super::context::{Context, Scope};
use super::expression::{lift_column, lift_sort_keys};
use super::function::{AggregateUdf, WindowUdf};

pub(super) fn lower_aggregate(context: &Context, id: ColumnId, call: &AggregateCall, scope: &Scope<'_>) -> LogicalExpr {
    let args = context.lower_exprs(&call.args, scope);
    let order = call.order.iter().map(|key| args[key.column].clone().sort(!key.descending, key.nulls_first)).collect();
    let filter = call.filter.as_ref().map(|filter| Box::new(context.lower_expr(filter, scope)));

    let definition = (call.function.clone(), call.user.clone(), call.order.clone());
    let udf = AggregateUdf::new(
        call.function.name.to_owned(),
        definition,
        args.len(),
        volatility(call.function.name),
        &context.ty(id),
    );
    let udf = Arc::new(AggregateUDF::new_from_impl(udf));
    LogicalExpr::AggregateFunction(AggregateFunction::new_udf(udf, args, call.is_distinct, filter, order, None))
        .alias(context.field(id).name())
}

pub(super) fn lift_aggregate(context: &Context, expr: &LogicalExpr) -> Result<(ColumnId, AggregateCall)> {
    if let LogicalExpr::Alias(alias) = expr
        && let LogicalExpr::AggregateFunction(AggregateFunction { func, params }) = &*alias.expr
        && let Some(udf) = func.inner().downcast_ref::<AggregateUdf>()
    {
        let (function, user, order) = udf.definition.clone();
        let args = context.lift_exprs(&params.args)?;
        let filter = params.filter.as_ref().map(|filter| context.lift_expr(filter)).transpose()?;
        return Ok((
            lift_column(expr)?,
            AggregateCall { function, user, args, order, is_distinct: params.distinct, filter },
        ));
    }
    internal_err!("expected an aggregate call, found {expr}")
}

/// The calls of a window, if DataFusion can express them all.
pub(super) fn lower_window(context: &Context, window: &Window, scope: &Scope<'_>) -> Option<Vec<LogicalExpr>> {
    let lower = |(id, call): &(ColumnId, WindowCall)| {
        let frame = lower_frame(&call.frame).filter(|_| call.filter.is_none())?;
        let name = match &call.function {
            WindowFunction::Aggregate(function) => function.name.to_owned(),
            WindowFunction::User(user) => user.name.clone(),
            function => format!("{function:?}"),
        };
        let definition = (call.function.clone(), call.frame.clone());
        let udf = WindowUdf::new(name.clone(), definition, call.args.len(), volatility(&name), &context.ty(*id));

        let udf = WindowFunctionDefinition::WindowUDF(Arc::new(WindowUDF::new_from_impl(udf)));
        let mut lowered = LogicalWindowCall::new(udf, context.lower_exprs(&call.args, scope));
        lowered.params.partition_by = window.partition.iter().map(|id| context.lower_column(*id, scope)).collect();
        lowered.params.order_by = context.lower_sort_keys(&window.order, scope);
        lowered.params.window_frame = frame;
        Some(LogicalExpr::from(lowered).alias(context.field(*id).name()))
    };
    window.calls.iter().map(lower).collect()
}

/// REQUIRES: the calls share their partition and order, as those from [`lower_window`] do.
pub(super) fn lift_window(context: &Context, exprs: &[LogicalExpr]) -> Result<Window> {
    let mut window = Window { partition: Vec::new(), order: Vec::new(), calls: Vec::new() };
    for expr in exprs {
        if let LogicalExpr::Alias(alias) = expr
            && let LogicalExpr::WindowFunction(call) = &*alias.expr
            && let WindowFunctionDefinition::WindowUDF(udf) = &call.fun
            && let Some(udf) = udf.inner().downcast_ref::<WindowUdf>()
        {
            let (function, frame) = udf.definition.clone();
            let args = context.lift_exprs(&call.params.args)?;
            window.partition = call.params.partition_by.iter().map(lift_column).collect::<Result<_>>()?;
            window.order = lift_sort_keys(&call.params.order_by)?;
            window.calls.push((lift_column(expr)?, WindowCall { function, args, filter: None, frame }));
        } else {
            return internal_err!("expected a window call, found {expr}");
        }
    }
    Ok(window)
}

/// The JSON aggregates print their inputs according to the session's settings.
fn volatility(name: &str) -> Volatility {
    if name.starts_with("json") { Volatility::Stable } else { Volatility::Immutable }
}

/// DataFusion's frames have no EXCLUDE, only constant offsets, and use Arrow's arithmetic for RANGE.
fn lower_frame(frame: &Frame) -> Option<WindowFrame> {
    let count = |offset: &Option<Expr>| {
        let count = u64::try_from(offset.as_ref()?.as_const()?.as_i64()?).ok()?;
        (frame.units != FrameUnits::Range).then_some(ScalarValue::UInt64(Some(count)))
    };
    let [start, end] = frame.bounds.each_ref().map(|(bound, offset)| match bound {
        FrameBound::First => Some(WindowFrameBound::Preceding(ScalarValue::UInt64(None))),
        FrameBound::Preceding => count(offset).map(WindowFrameBound::Preceding),
        FrameBound::Current => Some(WindowFrameBound::CurrentRow),
        FrameBound::Following => count(offset).map(WindowFrameBound::Following),
        FrameBound::Last => Some(WindowFrameBound::Following(ScalarValue::UInt64(None))),
    });
    let units = match frame.units {
        FrameUnits::Rows => WindowFrameUnits::Rows,
        FrameUnits::Range => WindowFrameUnits::Range,
        FrameUnits::Groups => WindowFrameUnits::Groups,
    };
    (frame.exclusion == Default::default()).then_some(WindowFrame::new_bounds(units, start?, end?))
}
