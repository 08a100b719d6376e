//! Enums, rows and domains in text.

use std::sync::Arc;

use sql_error::{SqlError, checkpoint, code};

use super::{parse_text, to_text};
use crate::{Datum, Field, PgType, RecordValue, TypeSettings, UserKind, UserType};

/// Reads the text format of a type that a user has made, or of an array of a domain.
pub(super) fn parse(text: &str, ty: PgType, settings: &TypeSettings) -> Result<Datum, SqlError> {
    let base = settings.user_types.resolve(&ty.into())?;
    if base.base != ty {
        return parse_text(text, base.base, base.typmod, settings);
    }
    if let UserType::Composite(fields, _) = settings.user_types.get(ty)? {
        return parse_record(text, fields, settings);
    }
    let found = settings.user_types.values(ty).iter().find(|value| value.label == text);
    found.cloned().map(Datum::Enum).ok_or_else(|| {
        let message = format!("invalid input value for enum {}: \"{text}\"", settings.type_name(ty, -1));
        SqlError::new(code::INVALID_TEXT_REPRESENTATION, message)
    })
}

/// The type by which an array is printed: its own, where a client knows it as an array of a domain.
pub(super) fn without_domain(ty: PgType, array: &Datum) -> PgType {
    if let PgType::UserArray(UserKind::Domain, _) = ty { array.natural_type().unwrap_or(ty) } else { ty }
}

/// `(1,"a b",)`: nothing stands for NULL.
pub(super) fn format_record(record: &RecordValue, settings: &TypeSettings, out: &mut String) {
    out.push('(');
    for (place, (Field { ty, .. }, value)) in record.fields.iter().zip(&record.values).enumerate() {
        out.extend((place > 0).then_some(','));
        let text = to_text(value, ty.base, ty.typmod, settings);
        if value.is_null()
            || !(text.is_empty() || text.contains(|c: char| c.is_ascii_whitespace() || "\"\\(),".contains(c)))
        {
            out.push_str(&text);
        } else {
            checkpoint::allocate(2 * text.len());
            out.extend(["\"", &text.replace('\\', "\\\\").replace('"', "\"\""), "\""]);
        }
    }
    out.push(')');
}

/// Reads `(1,"a b",)`: nothing stands for NULL, and blanks belong to their field.
fn parse_record(text: &str, fields: &Arc<[Field]>, settings: &TypeSettings) -> Result<Datum, SqlError> {
    let malformed = |detail: &str| {
        SqlError::new(code::INVALID_TEXT_REPRESENTATION, format!("malformed record literal: \"{text}\"")).detail(detail)
    };
    let mut rest = text.trim_ascii_start().strip_prefix('(').ok_or_else(|| malformed("Missing left parenthesis."))?;
    checkpoint::allocate(fields.len() * size_of::<Datum>());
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
