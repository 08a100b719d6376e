//! The operators that compare rows by the binary form of their fields, such as `*=`. They need no operators for the
//! fields' types, and tell `1.0` from `1.00`.
//!
//! Source: PostgreSQL 15 manual, 9.24.6 (composite type comparison).

use std::cmp::Ordering;

use sql_error::{SqlError, code};
use sql_types::{Datum, Encoding, Field, PgType, encode_binary};

use super::registry::Registry;

/// The function that gives the bytes by which those operators order a row.
pub const RECORD_IMAGE: &str = "meridian.record_image";

pub(super) fn register(r: &mut Registry) {
    const ROWS: &[PgType] = &[PgType::Record; 2];
    r.strict("*=", ROWS, PgType::Bool, |_, rows| test(rows, Ordering::is_eq));
    r.strict("*<>", ROWS, PgType::Bool, |_, rows| test(rows, Ordering::is_ne));
    r.strict("*<", ROWS, PgType::Bool, |_, rows| test(rows, Ordering::is_lt));
    r.strict("*<=", ROWS, PgType::Bool, |_, rows| test(rows, Ordering::is_le));
    r.strict("*>", ROWS, PgType::Bool, |_, rows| test(rows, Ordering::is_gt));
    r.strict("*>=", ROWS, PgType::Bool, |_, rows| test(rows, Ordering::is_ge));

    r.strict(RECORD_IMAGE, &[PgType::Record], PgType::Bytea, |_, row| {
        let images = fields(&row[0])?.map(|(field, value)| image(field, value)).collect::<Result<Vec<_>, _>>()?;
        Ok(Datum::Bytea(images.concat()))
    });
}

/// As in PostgreSQL, the fields after the first difference may have any types.
fn test(rows: &[Datum], holds: fn(Ordering) -> bool) -> Result<Datum, SqlError> {
    let (left, right) = (fields(&rows[0])?, fields(&rows[1])?);
    let have_same_width = left.len() == right.len();

    for (number, ((one, first), (other, second))) in (1..).zip(left.zip(right)) {
        let (one_type, other_type) = (one.ty.base, other.ty.base);
        if one_type != other_type {
            let message =
                format!("cannot compare dissimilar column types {one_type} and {other_type} at record column {number}");
            return Err(SqlError::new(code::DATATYPE_MISMATCH, message));
        }

        let order = image(one, first)?.cmp(&image(other, second)?);
        if order.is_ne() {
            return Ok(Datum::Bool(holds(order)));
        }
    }

    if !have_same_width {
        let message = "cannot compare record types with different numbers of columns";
        return Err(SqlError::new(code::DATATYPE_MISMATCH, message));
    }
    Ok(Datum::Bool(holds(Ordering::Equal)))
}

fn fields(row: &Datum) -> Result<impl ExactSizeIterator<Item = (&Field, &Datum)>, SqlError> {
    let Datum::Record(record) = row else {
        return Err(SqlError::internal("an image is asked of a value that is no row"));
    };
    Ok(record.fields.iter().zip(&record.values))
}

/// The binary form of a field, such that none is a prefix of another, and NULL sorts last.
fn image(field: &Field, value: &Datum) -> Result<Vec<u8>, SqlError> {
    if value.is_null() {
        return Ok(vec![1]);
    }

    let mut bytes = Vec::new();
    encode_binary(value, field.ty.base, field.ty.typmod, Encoding::UTF8, &mut bytes)?;

    let mut image = vec![0];
    for byte in bytes {
        image.push(byte);
        image.extend((byte == 0).then_some(u8::MAX));
    }
    image.extend([0, 0]);
    Ok(image)
}
