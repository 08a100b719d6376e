//! Enums, rows and domains in binary format.

use std::sync::Arc;

use sql_error::{SqlError, code};

use super::{decode_binary, encode_binary, invalid, take_word};
use crate::{Datum, Encoding, Field, PgType, RecordValue, TypeSettings, UserType, parse_text};

/// Reads the binary format of a type that a user has made. That of an enum is its label.
pub(super) fn decode(bytes: &[u8], ty: PgType, settings: &TypeSettings) -> Result<Datum, SqlError> {
    match settings.user_types.get(ty)? {
        UserType::Enum(_) => parse_text(&settings.style.encoding.decode(bytes)?, ty, -1, settings),
        UserType::Composite(fields, _) => decode_record(bytes, fields, settings),
        UserType::Range(_) => super::range::decode(bytes, ty, settings),
        UserType::Domain(over) => decode_binary(bytes, over.declared(), over.typmod, settings),
    }
}

/// The number of fields, then for each its type, its length and its bytes.
pub(super) fn encode_record(record: &RecordValue, encoding: Encoding, out: &mut Vec<u8>) -> Result<(), SqlError> {
    out.extend((record.values.len() as u32).to_be_bytes());
    for (Field { ty, .. }, value) in record.fields.iter().zip(&record.values) {
        let mut bytes = Vec::new();
        let length = if value.is_null() {
            -1
        } else {
            encode_binary(value, ty.on_the_wire(), ty.typmod, encoding, &mut bytes).map(|()| bytes.len() as i32)?
        };
        out.extend(ty.declared().oid().to_be_bytes().into_iter().chain(length.to_be_bytes()).chain(bytes));
    }
    Ok(())
}

/// Reads the number of fields, then for each its type, its length and its bytes.
fn decode_record(mut bytes: &[u8], fields: &Arc<[Field]>, settings: &TypeSettings) -> Result<Datum, SqlError> {
    let count = take_word(&mut bytes)?;
    if usize::try_from(count) != Ok(fields.len()) {
        let message = format!("wrong number of columns: {count}, expected {}", fields.len());
        return Err(SqlError::new(code::DATATYPE_MISMATCH, message));
    }
    let mut values = Vec::with_capacity(fields.len());
    for (number, Field { ty, .. }) in (1..).zip(fields.iter()) {
        let (oid, declared) = (take_word(&mut bytes)? as u32, ty.declared());
        // The OIDs of users' types differ from one cluster to the next, so that only built-in ones are held against each other.
        if let Some(given) = PgType::from_oid(oid).filter(|given| *given != declared && declared.user_oid().is_none()) {
            let expected = declared.oid();
            let message = format!(
                "binary data has type {oid} ({given}) instead of expected {expected} ({declared}) in record column {number}"
            );
            return Err(SqlError::new(code::DATATYPE_MISMATCH, message));
        }
        values.push(match take_word(&mut bytes)? {
            -1 => Datum::Null,
            length => {
                let field = usize::try_from(length).ok().and_then(|length| bytes.split_off(..length));
                decode_binary(
                    field.ok_or_else(|| invalid("insufficient data left in message"))?,
                    declared,
                    ty.typmod,
                    settings,
                )?
            }
        });
    }
    if !bytes.is_empty() {
        return Err(invalid("incorrect binary data format"));
    }
    Datum::record(fields.clone(), values)
}
