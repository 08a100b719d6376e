//! Conversion to domains whose constraints call routines, which takes a statement.

use sql_bind::Binder;
use sql_catalog::pg_catalog::Context;
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_parser::plpgsql::NameConflict;
use sql_types::{Datum, Type};

use crate::frame::Frame;
use crate::host::Host;
use crate::result::Fetch;
use crate::statements::run_dynamic;
use crate::values::convert;

/// Whether a type is such a domain. Errors are left to the conversion.
pub(crate) fn calls_routines(context: &Context, ty: &Type) -> bool {
    let context = FunctionContext { catalog: &context.catalog, session: &context.session };
    let constraints = || Binder::new(context, "", &[]).constraints_of(ty.declared()).ok().flatten();
    ty.domain.is_some() && constraints().is_some_and(|constraints| constraints.calls_routines())
}

/// Converts a value to a domain.
pub(crate) async fn cast<H: Host>(host: &mut H, value: Datum, from: &Type, to: &Type) -> Result<Datum, SqlError> {
    let context = host.context();
    let base = Type { domain: None, ..to.clone() };
    let value = convert(&context, value, from, &base)?;

    let query = format!("SELECT $1::{}", context.type_name(to.declared(), -1));
    let frame = Frame::new(NameConflict::UseColumn);
    run_dynamic(host, &query, vec![(value.clone(), base)], &frame, false, Fetch::All).await?;
    Ok(value)
}
