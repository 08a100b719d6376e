//! Values of enums and composite types as tables store them: without a name, so that renaming rewrites no row.
//!
//! ```text
//!   enum        a bytea: the value's key
//!   composite   a bytea: kind payload · kind payload · …      fields that were added to the type since are NULL
//!   array       an array of these
//! ```
//!
//! A dropped field keeps its slot: it is skipped in old values and NULL in new ones.

use sql_error::SqlError;
use sql_types::{Datum, JsonbForm, PgType, UserTypes};

use super::{corrupt, put_datum, skip, take_datum, take_varint};

/// Appends the value of a column or a field of this type.
#[inline]
pub(super) fn put_stored(
    out: &mut Vec<u8>,
    header: u64,
    datum: &Datum,
    ty: PgType,
    typmod: i32,
    types: &UserTypes,
    form: JsonbForm,
) {
    match ty.user_oid() {
        None if ty.is_blank_padded() && typmod >= 0 => {
            let mut unpadded = datum.clone();
            unpadded.unpad();
            put_datum(out, header, &unpadded, form);
        }
        Some(_) if !holds_ranges(ty) => put_datum(out, header, &stored(datum, ty, types, form), form),
        _ => put_datum(out, header, datum, form),
    }
}

/// Takes what [`put_stored`] has put.
#[inline]
pub(super) fn take_stored(
    input: &mut &[u8],
    kind: u64,
    ty: PgType,
    typmod: i32,
    types: &UserTypes,
) -> Result<Datum, SqlError> {
    match ty {
        PgType::User(..) | PgType::UserArray(..) if holds_ranges(ty) => take_datum(input, kind, ty),
        PgType::User(..) => restored(take_datum(input, kind, PgType::Bytea)?, ty, types),
        PgType::UserArray(..) => restored(take_datum(input, kind, PgType::ByteaArray)?, ty, types),
        PgType::Bpchar | PgType::BpcharArray => {
            let mut value = take_datum(input, kind, ty)?;
            value.pad(typmod);
            Ok(value)
        }
        _ => take_datum(input, kind, ty),
    }
}

/// User-defined ranges are stored as built-in ones are.
fn holds_ranges(ty: PgType) -> bool {
    ty.element().unwrap_or(ty).range().is_some()
}

fn stored(datum: &Datum, ty: PgType, types: &UserTypes, form: JsonbForm) -> Datum {
    match datum {
        Datum::Enum(value) => Datum::Bytea(value.key.clone()),
        Datum::Record(record) => {
            let mut bytes = Vec::new();
            for ((field, value), gap) in record.fields.iter().zip(&record.values).zip(gaps(types.dropped_slots(ty))) {
                (0..gap).for_each(|_| put_datum(&mut bytes, 0, &Datum::Null, form));
                put_stored(&mut bytes, 0, value, field.ty.base, field.ty.typmod, types, form);
            }
            Datum::Bytea(bytes)
        }
        Datum::Array(array) => {
            let mut array = array.clone();
            array.element = PgType::Bytea;
            array.values.iter_mut().for_each(|value| *value = stored(value, ty.element().unwrap_or(ty), types, form));
            Datum::Array(array)
        }
        other => other.clone(),
    }
}

fn restored(datum: Datum, ty: PgType, types: &UserTypes) -> Result<Datum, SqlError> {
    match datum {
        Datum::Array(mut array) => {
            array.element = ty.element().ok_or_else(corrupt)?;
            for value in &mut array.values {
                *value = restored(std::mem::take(value), array.element, types)?;
            }
            Ok(Datum::Array(array))
        }
        Datum::Bytea(bytes) if ty.is_row() => {
            let (fields, mut input) = (types.fields(ty).ok_or_else(corrupt)?, &bytes[..]);
            let mut values = vec![Datum::Null; fields.len()];
            for ((field, value), gap) in fields.iter().zip(&mut values).zip(gaps(types.dropped_slots(ty))) {
                for _ in 0..gap {
                    take_kind(&mut input)?.map_or(Ok(()), |kind| skip(&mut input, kind))?;
                }
                if let Some(kind) = take_kind(&mut input)? {
                    *value = take_stored(&mut input, kind, field.ty.base, field.ty.typmod, types)?;
                }
            }
            Datum::record(fields.clone(), values)
        }
        Datum::Bytea(key) => types.value_by_key(ty, &key).ok_or_else(corrupt),
        other => Ok(other),
    }
}

/// `None` at the end of a composite value.
fn take_kind(input: &mut &[u8]) -> Result<Option<u64>, SqlError> {
    if input.is_empty() { Ok(None) } else { Ok(Some(take_varint(input)? & 7)) }
}

/// For each field, the number of dropped slots directly before it.
fn gaps(dropped_slots: &[usize]) -> impl Iterator<Item = usize> {
    let mut fields_before = dropped_slots.iter().enumerate().map(|(earlier, slot)| slot - earlier).peekable();
    (0..).map(move |field: usize| std::iter::from_fn(|| fields_before.next_if_eq(&field)).count())
}
