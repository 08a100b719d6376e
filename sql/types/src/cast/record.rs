//! Rows as values of composite types.

use sql_error::{SqlError, code};

use super::{CastContext, cast};
use crate::{Datum, PgType, RecordValue, TypeSettings};

/// A row as a value of a composite type: each field is cast by itself.
pub(super) fn cast_record(
    record: &RecordValue,
    to: PgType,
    is_explicit: bool,
    settings: &TypeSettings,
) -> Result<Datum, SqlError> {
    let fields = settings.user_types.fields(to).filter(|fields| fields.len() == record.values.len());
    let fields =
        fields.ok_or_else(|| SqlError::new(code::CANNOT_COERCE, format!("cannot cast type record to {to}")))?;
    let context = if is_explicit { CastContext::Explicit } else { CastContext::Assignment };
    let values = record
        .values
        .iter()
        .zip(record.fields.iter())
        .zip(fields.iter())
        .map(|((value, from), to)| cast(value.clone(), from.ty.base, to.ty.base, to.ty.typmod, context, settings));
    Datum::record(fields.clone(), values.collect::<Result<_, _>>()?)
}
