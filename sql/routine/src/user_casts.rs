//! Conversion by the function of a user-defined cast, which takes a statement unless it can be inlined.

use sql_bind::Binder;
use sql_bind::tree::{EvalContext, Expr, Traits};
use sql_catalog::pg_catalog::Context;
use sql_context::interrupt::guarded;
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_parser::plpgsql::NameConflict;
use sql_types::{CastContext, Datum, PgType, Type};

use crate::frame::Frame;
use crate::host::Host;
use crate::result::Fetch;
use crate::statements::run_dynamic;

/// Whether an assignment between two base types calls such a function.
#[inline]
pub(crate) fn calls_function(context: &Context, from: PgType, to: PgType) -> bool {
    let cast = || context.catalog.applicable_cast(&context.session, from, to);
    from != to && cast().is_some_and(|cast| cast.function.is_some() && cast.context <= CastContext::Assignment)
}

/// Converts a value to a base type. `is_volatile` describes the routine that assigns it.
pub(crate) async fn cast<H: Host>(
    host: &mut H,
    value: (Datum, Type),
    to: PgType,
    is_volatile: bool,
) -> Result<Datum, SqlError> {
    let context = host.context();
    if let Some(converted) = guarded(|| cast_inline(&context, value.clone(), to))? {
        return Ok(converted);
    }

    let query = format!("SELECT $1::{}", context.type_name(to, -1));
    let frame = Frame::new(NameConflict::UseColumn);
    let mut result = run_dynamic(host, &query, vec![value], &frame, is_volatile, Fetch::All).await?;
    result.rows.pop().and_then(|mut row| row.pop()).ok_or_else(|| SqlError::internal("a cast returned no value"))
}

fn cast_inline(context: &Context, (value, from): (Datum, Type), to: PgType) -> Result<Option<Datum>, SqlError> {
    let context = FunctionContext { catalog: &context.catalog, session: &context.session };
    let cast =
        Binder::new(context, "", &[]).exprs.assign_to(Expr::constant(value, from), &Type::from(to), String::new)?;
    (!cast.traits.has(Traits::WAITS)).then(|| cast.eval(&EvalContext::new(context))).transpose()
}
