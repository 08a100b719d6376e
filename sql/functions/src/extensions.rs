//! Adds the functions and operators of [`sql_extensions`] to the registry.

use std::sync::LazyLock;

use sql_error::SqlError;
use sql_extensions::{Body, Extension, Function};
use sql_types::{Datum, PgType};

use super::registry::{Arg, Call, Implementation, Origin, Registry, Ret, Rows, elements};
use super::{like, regexp};

/// The functions that [`Body::Pattern`] may name.
static PATTERN_FUNCTIONS: LazyLock<Registry> = LazyLock::new(|| {
    let mut registry = Registry::default();
    like::register(&mut registry);
    regexp::register(&mut registry);
    registry
});

/// REQUIRES: all built-in functions are registered.
pub(super) fn register(r: &mut Registry) {
    for extension in Extension::all() {
        for function in extension.functions() {
            let args = Vec::from_iter(
                function.args.iter().map(|&ty| if ty == PgType::AnyElement { Arg::Any } else { Arg::Is(ty) }),
            );
            let result = match function.result {
                PgType::AnyElement => Ret::Same(0),
                PgType::Record => Ret::Columns(function.columns),
                ty => Ret::Is(ty),
            };

            for &name in function.operators.iter().chain([&function.name]) {
                // cube has the same distance operators as vector, to which untyped operands belong.
                let shares_name = r.0.get(name).is_some_and(|overloads| overloads[0].origin.is_none())
                    || (name != function.name && function.args.contains(&PgType::Cube));
                let needed_type =
                    Some(PgType::HalfVector).filter(|ty| function.args.contains(ty) && r.0.contains_key(name));
                let overload = if function.returns_set {
                    r.set(name, &args, result, rows)
                } else {
                    r.polymorphic(name, &args, result, value)
                };
                overload.set_origin(Origin { extension, function, shares_name, needed_type });
            }
        }
    }
}

fn value(call: &Call<'_>, arguments: &[Datum]) -> Result<Datum, SqlError> {
    match declaration(call)?.body {
        Body::Own(body) => {
            body(&sql_extensions::Call { session: call.context.session, result: call.result }, arguments)
        }
        Body::Pattern(..) => rows(call, arguments)?.next().unwrap_or(Ok(Datum::Null)),
    }
}

fn rows(call: &Call<'_>, arguments: &[Datum]) -> Result<Rows, SqlError> {
    let Body::Pattern(name, adapt) = declaration(call)?.body else { return value(call, arguments).map(elements) };

    let texts = Vec::from_iter(adapt(arguments).into_iter().map(Datum::Text));
    let types = vec![PgType::Text; texts.len()];
    let typmods = vec![-1; texts.len()];
    let call = Call { types: &types, typmods: &typmods, ..*call };

    let mut overloads = PATTERN_FUNCTIONS.0.get(name).into_iter().flatten();
    let found = overloads.find(|overload| overload.args.iter().copied().eq(types.iter().copied().map(Arg::Is)));
    match found.map(|overload| overload.implementation) {
        Some(Implementation::Value(body)) => Ok(Box::new(std::iter::once(body(&call, &texts)))),
        Some(Implementation::Rows(body)) => body(&call, &texts),
        _ => Err(SqlError::internal(format!("an extension calls the unknown function {name}"))),
    }
}

fn declaration(call: &Call<'_>) -> Result<&'static Function, SqlError> {
    call.origin.map(|origin| origin.function).ok_or_else(|| SqlError::internal("a function lost its extension"))
}
