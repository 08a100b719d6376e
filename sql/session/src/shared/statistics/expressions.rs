//! Evaluates a table's indexed expressions, and those of its statistics objects, for ANALYZE.
//!
//! Automatic ANALYZE has no session and no user, so expressions that call users' functions are left out.

use std::sync::Arc;

use sql_bind::Binder;
use sql_bind::tree::{EvalContext, Traits};
use sql_catalog::{SampledExpression, Table};
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_types::Datum;

pub(super) fn bind<'a>(
    context: FunctionContext<'a>,
    table: &Arc<Table>,
) -> Result<Vec<SampledExpression<'a>>, SqlError> {
    let mut bound = Binder::new(context, "", &[]).unchecked().analyzed_expressions(table)?;
    bound.retain(|(_, expr)| !expr.traits.has(Traits::WAITS | Traits::VOLATILE));

    let sampled = bound.into_iter().map(|(id, expr)| SampledExpression {
        id,
        ty: expr.ty.base,
        positions: expr.columns(),
        evaluate: Box::new(move |row: &[Datum]| expr.eval(&EvalContext { row, ..EvalContext::new(context) })),
    });
    Ok(sampled.collect())
}
