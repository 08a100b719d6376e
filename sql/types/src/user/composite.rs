//! Values of composite types: from text, from the binary format, from other rows.

use std::sync::Arc;

use sql_error::{SqlError, code};

use crate::binary::{self, invalid, take_word};
use crate::{CastContext, Datum, Field, PgType, RecordValue, TypeSettings, UserTypes, cast, parse_text};

impl UserTypes {
    /// A row of a composite type with another value in the field that these places lead to. A NULL on the way is a row of NULLs.
    ///
    /// # Errors
    /// XX000 when there is no such field.
    pub fn with_field(&self, row: Datum, ty: PgType, path: &[usize], value: Datum) -> Result<Datum, SqlError> {
        let Some((place, rest)) = path.split_first() else { return Ok(value) };
        let fields = self.fields(ty).filter(|fields| *place < fields.len());
        let fields = fields.ok_or_else(|| SqlError::internal("a field is assigned to that is not there"))?;
        let mut values = if let Datum::Record(record) = row { record.values } else { Vec::new() };
        values.resize(fields.len(), Datum::Null);
        values[*place] = self.with_field(std::mem::take(&mut values[*place]), fields[*place].ty.base, rest, value)?;
        Datum::record(fields.clone(), values)
    }
}

/// Reads `(1,"a b",)`: nothing stands for NULL, and blanks belong to their field.
pub(super) fn parse(text: &str, fields: &Arc<[Field]>, settings: &TypeSettings) -> Result<Datum, SqlError> {
    let malformed = |detail: &str| {
        SqlError::new(code::INVALID_TEXT_REPRESENTATION, format!("malformed record literal: \"{text}\"")).detail(detail)
    };
    let mut rest = text.trim_ascii_start().strip_prefix('(').ok_or_else(|| malformed("Missing left parenthesis."))?;
    let mut values = Vec::with_capacity(fields.len());
    for Field { ty, .. } in fields.iter() {
        if !values.is_empty() {
            rest = rest.strip_prefix(',').ok_or_else(|| malformed("Too few columns."))?;
        }
        values.push(match rest.starts_with([',', ')']) {
            true => Datum::Null,
            false => {
                let field = take_field(&mut rest).ok_or_else(|| malformed("Unexpected end of input."))?;
                parse_text(&field, ty.base, ty.typmod, settings)?
            }
        });
    }
    match rest.strip_prefix(')').map(str::trim_ascii) {
        Some("") => Datum::record(fields.clone(), values),
        Some(_) => Err(malformed("Junk after right parenthesis.")),
        None => Err(malformed("Too many columns.")),
    }
}

/// Takes what stands before the next comma or parenthesis outside quotes; none if there is neither.
fn take_field(rest: &mut &str) -> Option<String> {
    let (mut field, mut is_quoted, mut characters) = (String::new(), false, rest.char_indices().peekable());
    loop {
        match characters.next()? {
            (at, ',' | ')') if !is_quoted => {
                *rest = &rest[at..];
                return Some(field);
            }
            (_, '\\') => field.push(characters.next()?.1),
            (_, '"') if is_quoted && characters.next_if(|(_, next)| *next == '"').is_some() => field.push('"'),
            (_, '"') => is_quoted = !is_quoted,
            (_, other) => field.push(other),
        }
    }
}

/// Reads the number of fields, then for each its type, its length and its bytes.
pub(super) fn decode_binary(
    mut bytes: &[u8],
    fields: &Arc<[Field]>,
    settings: &TypeSettings,
) -> Result<Datum, SqlError> {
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
                binary::decode_binary(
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

/// A row as a value of a composite type: each field is cast by itself.
pub(crate) fn cast_record(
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
