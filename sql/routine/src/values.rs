//! Declared types of routines and variables, and conversion to them.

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
use sql_types::{CastContext, Datum, Field, PgType, Type, cast, cast_context, to_text};

/// Resolves a variable's type. Earlier releases ignored invalid modifiers, as in `text(3)`, so stored bodies may have them.
pub(crate) fn variable_type(context: &Context, syntax: &TypeSyntax) -> Result<(RoutineType, i32), SqlError> {
    match (routine_type(context, syntax), syntax) {
        (Err(error), TypeSyntax::Named(name))
            if [code::SYNTAX_ERROR, code::INVALID_PARAMETER_VALUE].contains(&error.code) =>
        {
            let ty = find_stored_type(&context.catalog, &context.session, name)?;
            Ok((RoutineType::Plain(ty.declared()), ty.typmod))
        }
        (found, _) => found,
    }
}

/// The type of a variable that is declared as `ty[]`. An array type stays as it is.
pub(crate) fn array_of(context: &Context, ty: Type, variable: &str) -> Result<Type, SqlError> {
    let declared = ty.declared();
    if declared == PgType::Record {
        let message = format!("variable \"{variable}\" has pseudo-type record[]");
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
    }
    if declared.is_array() {
        return Ok(ty);
    }

    let missing =
        || SqlError::new(code::UNDEFINED_OBJECT, format!("could not find array type for data type {declared}"));
    let array = context.catalog.user_types().resolve(&declared.array().ok_or_else(missing)?.into())?;
    Ok(Type { typmod: ty.typmod, collation: ty.collation, ..array })
}

/// The only value of the type `void`.
pub(crate) fn void() -> Datum {
    Datum::Text(String::new())
}

/// Whether a type is a domain whose constraints call routines. Errors are left to the conversion.
pub(crate) fn has_routine_checks(context: &Context, ty: &Type) -> bool {
    let context = FunctionContext { catalog: &context.catalog, session: &context.session };
    let constraints = || Binder::new(context, "", &[]).exprs.constraints_of(ty.declared()).ok().flatten();
    ty.domain.is_some() && constraints().is_some_and(|constraints| constraints.calls_routines())
}

/// The fields of a row with these columns. A stored value keeps such a domain, so that copying it runs no routine.
pub(crate) fn fields_of(context: &Context, columns: &[Column]) -> Result<Arc<[Field]>, SqlError> {
    let ty = |column: &Column| {
        let table = context.catalog.table(column.table_oid).filter(|table| !table.is_plain_view());
        let stored = table.and_then(|table| table.column_by_id(column.column_number.try_into().ok()?));
        if let Some(ty) =
            stored.map(|stored| stored.full_type()).filter(|ty| ty.base == column.ty && has_routine_checks(context, ty))
        {
            return Ok(Type { collation: column.collation, ..ty });
        }
        context
            .catalog
            .user_types()
            .resolve(&Type { collation: column.collation, ..Type::new(column.ty, column.typmod) })
    };
    columns.iter().map(|column| Ok(Field { name: column.name.clone(), ty: ty(column)? })).collect()
}

/// Replaces such domains by their base types. Released programs assign any value of those to the field of a record.
pub(crate) fn without_routine_checks(context: &Context, mut fields: Arc<[Field]>) -> Arc<[Field]> {
    for at in 0..fields.len() {
        if has_routine_checks(context, &fields[at].ty) {
            Arc::make_mut(&mut fields)[at].ty.domain = None;
        }
    }
    fields
}

/// The fields of a row type, if they are known.
pub(crate) fn fields_of_type(context: &Context, ty: &Type) -> Option<Arc<[Field]>> {
    ty.base.is_row().then(|| context.catalog.user_types().fields(ty.base).or(ty.fields.as_ref()).cloned())?
}

/// Whether a result row converts to `to` as the value of its only column, rather than as a row.
pub(crate) fn is_one_value(context: &Context, fields: &[Field], to: &Type) -> bool {
    let wraps_row =
        || fields_of_type(context, to).is_some_and(|expected| matches!(&expected[..], [only] if only.ty.base.is_row()));
    matches!(fields, [only] if !to.base.is_row() || (only.ty.base.is_row() && !wraps_row()))
}

/// Converts a result row to a value of type `to`, as an assignment would. For RETURN QUERY, PostgreSQL requires equal
/// types instead, but released programs rely on the conversion.
pub(crate) fn row_to_value(
    context: &Context,
    mut row: Vec<Datum>,
    fields: &Arc<[Field]>,
    to: &Type,
) -> Result<Datum, SqlError> {
    if is_one_value(context, fields, to) {
        return convert(context, row.swap_remove(0), &fields[0].ty, to);
    }
    if !to.base.is_row() {
        return Err(column_count_mismatch(fields.len(), 1));
    }
    convert(context, Datum::record(fields.clone(), row)?, &PgType::Record.into(), to)
}

/// Whether [`with_current_fields`] would leave a value unchanged. The rows of an array all have the same fields.
#[inline]
pub(crate) fn has_current_fields(context: &Context, value: &Datum, ty: PgType) -> bool {
    match value {
        Datum::Record(row) => {
            context.catalog.user_types().fields(ty).is_none_or(|current| same_fields(current, &row.fields))
                && row
                    .fields
                    .iter()
                    .zip(&row.values)
                    .all(|(field, value)| has_current_fields(context, value, field.ty.base))
        }
        Datum::Array(array) if array.element.is_row() => {
            let nests = |field: &Field| field.ty.base.element().unwrap_or(field.ty.base).is_row();
            // A nested row may be NULL in the first element and outdated in another.
            let is_flat =
                context.catalog.user_types().fields(array.element).is_some_and(|fields| !fields.iter().any(nests));
            let mut rows = array.values.iter().filter(|row| !row.is_null()).take(if is_flat { 1 } else { usize::MAX });
            rows.all(|row| has_current_fields(context, row, array.element))
        }
        _ => true,
    }
}

pub(crate) fn same_fields(left: &Arc<[Field]>, right: &Arc<[Field]>) -> bool {
    Arc::ptr_eq(left, right) || left == right
}

/// Gives a variable's rows the fields that their types have now, since DDL may commit while a routine runs.
pub(crate) fn with_current_fields(context: &Context, value: Datum, ty: PgType) -> Result<Datum, SqlError> {
    let mut row = match value {
        Datum::Record(row) => row,
        Datum::Array(mut array) if array.element.is_row() => {
            let element = array.element;
            for value in &mut array.values {
                *value = with_current_fields(context, std::mem::take(value), element)?;
            }
            return Ok(Datum::Array(array));
        }
        other => return Ok(other),
    };

    let old = row.fields.clone();
    for (field, value) in old.iter().zip(&mut row.values) {
        *value = with_current_fields(context, std::mem::take(value), field.ty.base)?;
    }
    let changed = context.catalog.user_types().fields(ty).filter(|new| !Arc::ptr_eq(new, &old) && **new != old);
    let Some(new) = changed else { return Ok(Datum::Record(row)) };

    // Values carry no field IDs. A field counts as renamed if it replaces one of the same type.
    let is_renamed = |at: usize| {
        old.len() == new.len() && old[at].ty == new[at].ty && new.iter().all(|field| field.name != old[at].name)
    };
    let mut values = Vec::with_capacity(new.len());
    for (at, field) in new.iter().enumerate() {
        let source = old.iter().position(|known| known.name == field.name).or(is_renamed(at).then_some(at));
        values.push(match source {
            Some(source) => convert(context, std::mem::take(&mut row.values[source]), &old[source].ty, &field.ty)?,
            None => Datum::Null,
        });
    }
    Datum::record_with_hidden(new.clone(), values, row.hidden)
}

/// Converts a value by an assignment cast if there is one, and otherwise through its text form.
#[inline]
pub(crate) fn convert(context: &Context, value: Datum, from: &Type, to: &Type) -> Result<Datum, SqlError> {
    let is_plain = |ty: PgType| ty.is_number() || ty.is_string() || ty.category() == 'D';
    match cast_context(from.base, to.base) {
        _ if to.domain.is_some() || to.base.is_row() => convert_any(context, value, from, to),
        _ if from.base == to.base && (to.typmod < 0 || to.typmod == from.typmod) => Ok(value),
        _ if to.base.is_string() && user_cast_context(context, from, to).is_some() => {
            convert_any(context, value, from, to)
        }
        Some(least) if least <= CastContext::Assignment && is_plain(from.base) && is_plain(to.base) => {
            guarded(|| cast(value, from.base, to.base, to.typmod, CastContext::Assignment, &context.session.types))
        }
        _ => convert_any(context, value, from, to),
    }
}

fn convert_any(context: &Context, value: Datum, from: &Type, to: &Type) -> Result<Datum, SqlError> {
    let value = match (value, fields_of_type(context, to)) {
        (Datum::Record(row), Some(expected)) if row.fields.len() != expected.len() => {
            return Err(column_count_mismatch(row.fields.len(), expected.len()));
        }
        (Datum::Record(row), Some(expected))
            if to.base != from.base || to.base == PgType::Record || !same_fields(&row.fields, &expected) =>
        {
            let pairs = row.values.into_iter().zip(row.fields.iter().zip(expected.iter()));
            let field = |(value, (actual, expected)): (Datum, (&Field, &Field))| {
                if actual.ty == expected.ty { Ok(value) } else { convert(context, value, &actual.ty, &expected.ty) }
            };
            let row =
                Datum::record_with_hidden(expected.clone(), pairs.map(field).collect::<Result<_, _>>()?, row.hidden)?;
            return if to.domain.is_some() { convert(context, row, &to.base.into(), to) } else { Ok(row) };
        }
        (value @ (Datum::Record(_) | Datum::Null), _) if to.base == PgType::Record => return Ok(value),
        (_, _) if to.base == PgType::Record => {
            return Err(SqlError::new(code::DATATYPE_MISMATCH, format!("a value of type {} is no row", from.base)));
        }
        (value, _) => value,
    };

    let is_same = from.base == to.base && (to.typmod < 0 || to.typmod == from.typmod);
    if (to.domain.is_none() && (is_same || value.is_null())) || (is_same && from.domain == to.domain) {
        return Ok(value);
    }

    let value = match user_cast_context(context, from, to).or_else(|| cast_context(from.base, to.base)) {
        _ if value.is_null() => Expr::constant(value, PgType::Unknown),
        Some(least) if least <= CastContext::Assignment => Expr::constant(value, from.clone()),
        _ => Expr::constant(Datum::Text(text_of(context, &value, from)?), PgType::Unknown),
    };
    evaluate(context, |binder| binder.exprs.assign_to(value, to, String::new))
}

fn user_cast_context(context: &Context, from: &Type, to: &Type) -> Option<CastContext> {
    context.catalog.applicable_cast(&context.session, from.base, to.base).map(|cast| cast.context)
}

/// Binds and evaluates an expression without column references.
pub(crate) fn evaluate(
    context: &Context,
    bind: impl FnOnce(&mut Binder<'_>) -> Result<Expr, SqlError>,
) -> Result<Datum, SqlError> {
    let context = FunctionContext { catalog: &context.catalog, session: &context.session };
    guarded(|| bind(&mut Binder::new(context, "", &[]))?.eval(&EvalContext::new(context)))
}

/// Formats a non-NULL value with the session's settings.
pub(crate) fn text_of(context: &Context, value: &Datum, ty: &Type) -> Result<String, SqlError> {
    guarded(|| Ok(to_text(value, ty.base, ty.typmod, &context.session.types)))
}

fn column_count_mismatch(given: usize, expected: usize) -> SqlError {
    SqlError::new(code::DATATYPE_MISMATCH, "structure of row does not match the type that is expected")
        .detail(format!("Number of returned columns ({given}) does not match expected column count ({expected})."))
}
