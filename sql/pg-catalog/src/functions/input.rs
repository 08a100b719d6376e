//! Tests text as input for a type that is given by name: `pg_input_is_valid` and its relatives.

use sql_bind::tree::EvalContext;
use sql_bind::{Binder, find_type};
use sql_catalog::pg_catalog::Context;
use sql_catalog::pg_catalog::row_builder::optional;
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_types::{Datum, Type, parse_text};

/// The error that reading the first argument as the type in the second would raise.
///
/// # Errors
/// Those of the type's name, and those that are not the text's fault.
pub(super) fn error(context: &Context, arguments: &[Datum]) -> Result<Option<SqlError>, SqlError> {
    let ty = context.catalog.user_types().resolve(&named_type(context, &arguments[1])?)?;
    let functions = FunctionContext { catalog: &context.catalog, session: &context.session };
    let constraints = Binder::new(functions, "", &[]).exprs.constraints_of(ty.declared())?;
    if constraints.as_ref().is_some_and(|constraints| constraints.calls_routines()) {
        return Err(SqlError::unsupported("testing input for a domain whose constraints call user-defined functions"));
    }

    let value = match parse_text(text(&arguments[0])?, ty.base, ty.typmod, &context.session.types) {
        Ok(value) => value,
        // Cancellation, and a lack of memory or privileges, say nothing about the text.
        Err(error) if ["53", "57", "XX", "42501"].iter().any(|class| error.code.starts_with(class)) => {
            return Err(error);
        }
        Err(error) => return Ok(Some(error)),
    };
    match constraints.map_or(Ok(()), |constraints| constraints.verify(&value, &EvalContext::new(functions))) {
        Err(error) if error.code.starts_with("23") => Ok(Some(error)),
        other => other.map(|()| None),
    }
}

/// The row of `pg_input_error_info`.
pub(super) fn error_fields(error: Option<SqlError>) -> Vec<Datum> {
    let Some(error) = error else { return vec![Datum::Null; 4] };
    vec![
        error.message.as_str().into(),
        optional(error.detail.clone()),
        optional(error.hint.clone()),
        error.sqlstate().into(),
    ]
}

/// `to_regtypemod`.
pub(super) fn type_modifier(context: &Context, name: &Datum) -> Result<Datum, SqlError> {
    match named_type(context, name) {
        Err(error) if [code::UNDEFINED_OBJECT, code::INVALID_SCHEMA_NAME].contains(&error.code) => Ok(Datum::Null),
        found => found.map(|ty| Datum::Int4(if ty.domain.is_some() { -1 } else { ty.typmod })),
    }
}

fn named_type(context: &Context, name: &Datum) -> Result<Type, SqlError> {
    let syntax = sql_parser::parse_type(text(name)?).map_err(SqlError::without_position)?;
    find_type(&context.catalog, &context.session, &syntax)
}

fn text(argument: &Datum) -> Result<&str, SqlError> {
    argument
        .as_str()
        .ok_or_else(|| SqlError::new(code::UNDEFINED_FUNCTION, "the function takes arguments of type text"))
}
