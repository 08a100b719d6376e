//! The types that routines declare, and how values become of those types.

use std::sync::Arc;

use sql_bind::tree::{EvalContext, Expr};
use sql_bind::{Binder, find_stored_type, routine_type};
use sql_catalog::RoutineType;
use sql_catalog::pg_catalog::Context;
use sql_context::Column;
use sql_context::interrupt::guarded;
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_parser::TypeSyntax;
use sql_types::{CastContext, Datum, Field, PgType, Type, cast_context, to_text};

/// The same for a variable. Earlier releases ignored invalid modifiers, as in `text(3)`, so stored bodies may have them.
pub(super) fn variable_type(names: &Context, written: &TypeSyntax) -> Result<(RoutineType, i32), SqlError> {
    match (routine_type(names, written), written) {
        (Err(error), TypeSyntax::Named(name))
            if [code::SYNTAX_ERROR, code::INVALID_PARAMETER_VALUE].contains(&error.code) =>
        {
            let ty = find_stored_type(&names.catalog, &names.session, name)?;
            Ok((RoutineType::Plain(ty.declared()), ty.typmod))
        }
        (found, _) => found,
    }
}

/// The only value of the type `void`.
pub(super) fn void() -> Datum {
    Datum::Text(String::new())
}

/// What rows with these columns consist of.
pub(super) fn fields_of(names: &Context, columns: &[Column]) -> Result<Arc<[Field]>, SqlError> {
    let ty = |column: &Column| names.catalog.user_types().resolve(&Type::new(column.ty, column.typmod));
    columns.iter().map(|column| Ok(Field { name: column.name.clone(), ty: ty(column)? })).collect()
}

/// What the values of a type consist of, if they are rows and that is known.
pub(super) fn fields_of_type(names: &Context, ty: &Type) -> Option<Arc<[Field]>> {
    names.catalog.user_types().fields(ty.base).or(ty.fields.as_ref()).filter(|_| ty.base.is_row()).cloned()
}

/// Whether a row stands for the value of its only column, and not for a row, where a value of this type is wanted.
pub(super) fn is_one_value(names: &Context, fields: &[Field], to: &Type) -> bool {
    let wraps_row =
        || fields_of_type(names, to).is_some_and(|wanted| matches!(&wanted[..], [only] if only.ty.base.is_row()));
    matches!(fields, [only] if !to.base.is_row() || (only.ty.base.is_row() && !wraps_row()))
}

/// The value of a type that a row of a query stands for.
pub(super) fn of_row(
    names: &Context,
    mut row: Vec<Datum>,
    fields: &Arc<[Field]>,
    to: &Type,
) -> Result<Datum, SqlError> {
    if is_one_value(names, fields, to) {
        return convert(names, row.swap_remove(0), &fields[0].ty, to);
    }
    if !to.base.is_row() {
        return Err(other_structure(fields.len(), 1));
    }
    convert(names, Datum::record(fields.clone(), row)?, &PgType::Record.into(), to)
}

/// Rejects a row of RETURN QUERY, or a returned row, if conversion to the declared types would change a value.
/// PostgreSQL requires equal types, but earlier releases converted, and stored routines rely on that.
pub(super) fn check_structure(names: &Context, fields: &[Field], row: &[Datum], to: &Type) -> Result<(), SqlError> {
    let declared = fields_of_type(names, to);
    let wanted = match &declared {
        _ if !to.base.is_row() => vec![to],
        Some(wanted) if !is_one_value(names, fields, to) => wanted.iter().map(|field| &field.ty).collect(),
        _ => return Ok(()),
    };
    if wanted.len() != fields.len() {
        return Err(other_structure(fields.len(), wanted.len()));
    }

    for (column, ((field, value), wanted)) in (1_usize..).zip(fields.iter().zip(row).zip(wanted)) {
        if !keeps_value(names, value, &field.ty, wanted) {
            let (given, wanted) = (field.ty.base, wanted.base);
            return Err(SqlError::new(
                code::DATATYPE_MISMATCH,
                "structure of query does not match function result type",
            )
            .detail(format!("Returned type {given} does not match expected type {wanted} in column {column}.")));
        }
    }
    Ok(())
}

/// Whether a value survives conversion to another type.
fn keeps_value(names: &Context, value: &Datum, from: &Type, to: &Type) -> bool {
    if from.base == to.base || value.is_null() || (from.base.is_row() && to.base.is_row()) {
        return true;
    }
    let Ok(converted) = convert(names, value.clone(), from, to) else { return false };

    match (from.base, to.base) {
        (_, PgType::Text | PgType::Varchar) | (PgType::Json, PgType::Jsonb) => true,
        // These differ only beyond the precision of a float, as when `avg` is returned as double precision.
        (PgType::Numeric, PgType::Float8) | (PgType::Float8, PgType::Numeric) if to.typmod < 0 => true,
        // Text is parsed like a literal, and need not be in the canonical form.
        (given, wanted) if given.is_string() && !wanted.is_string() => true,
        _ => convert(names, converted, to, from)
            .is_ok_and(|back| back == *value || (from.is_comparable() && sql_types::compare(&back, value).is_eq())),
    }
}

/// A value as one of another type: by a cast where an assignment would use one, else by its text.
pub(super) fn convert(names: &Context, value: Datum, from: &Type, to: &Type) -> Result<Datum, SqlError> {
    let value = match (value, fields_of_type(names, to)) {
        (Datum::Record(row), Some(wanted)) if row.fields.len() != wanted.len() => {
            return Err(other_structure(row.fields.len(), wanted.len()));
        }
        (Datum::Record(row), Some(wanted)) if to.base != from.base || to.base == PgType::Record => {
            let pairs = row.values.into_iter().zip(row.fields.iter().zip(wanted.iter()));
            let field = |(value, (own, wanted)): (Datum, (&Field, &Field))| {
                if own.ty == wanted.ty { Ok(value) } else { convert(names, value, &own.ty, &wanted.ty) }
            };
            let row = Datum::record(wanted.clone(), pairs.map(field).collect::<Result<_, _>>()?)?;
            return if to.domain.is_some() { convert(names, row, &to.base.into(), to) } else { Ok(row) };
        }
        (value @ (Datum::Record(_) | Datum::Null), _) if to.base == PgType::Record => return Ok(value),
        (_, _) if to.base == PgType::Record => {
            return Err(SqlError::new(code::DATATYPE_MISMATCH, format!("a value of type {} is no row", from.base)));
        }
        (value, _) => value,
    };
    let is_same = from.base == to.base && (to.typmod < 0 || to.typmod == from.typmod);
    if to.domain.is_none() && (is_same || value.is_null()) {
        return Ok(value);
    }
    let value = match cast_context(from.base, to.base) {
        _ if value.is_null() => Expr::constant(value, PgType::Unknown),
        Some(least) if least <= CastContext::Assignment => Expr::constant(value, from.clone()),
        _ => Expr::constant(Datum::Text(text_of(names, &value, from)?), PgType::Unknown),
    };
    evaluate(names, |binder| binder.assign_to(value, to, String::new))
}

/// The value of an expression that needs no row.
pub(super) fn evaluate(
    names: &Context,
    bind: impl FnOnce(&mut Binder<'_>) -> Result<Expr, SqlError>,
) -> Result<Datum, SqlError> {
    let context = FunctionContext { catalog: &names.catalog, session: &names.session };
    guarded(|| bind(&mut Binder::new(context, "", &[]))?.eval(&EvalContext::new(context)))
}

/// A value that is not NULL as the session writes it.
pub(super) fn text_of(names: &Context, value: &Datum, ty: &Type) -> Result<String, SqlError> {
    guarded(|| Ok(to_text(value, ty.base, ty.typmod, &names.session.types)))
}

fn other_structure(given: usize, wanted: usize) -> SqlError {
    SqlError::new(code::DATATYPE_MISMATCH, "structure of row does not match the type that is expected")
        .detail(format!("Number of returned columns ({given}) does not match expected column count ({wanted})."))
}
