//! Converts recorded values, which are text in the default styles, to the form that a consumer asks for.

use std::borrow::Cow;

use sql_changes::Column;
use sql_error::{SqlError, code};
use sql_types::{Datum, PgType, TextStyle, TimeZone, Type, TypeSettings, UserKind};

/// A value as text under the consumer's `TimeZone`, `DateStyle` and similar settings.
///
/// # Errors
/// XX001 if it is not UTF-8.
pub fn text<'v>(value: &'v [u8], column: &Column, settings: &TypeSettings) -> Result<Cow<'v, str>, SqlError> {
    let recorded = std::str::from_utf8(value)
        .map_err(|_| SqlError::new(code::DATA_CORRUPTED, "a recorded value is not valid UTF-8"))?;
    let default_style = TextStyle { encoding: settings.style.encoding, ..TextStyle::default() };
    if settings.style == default_style && settings.timezone == TimeZone::UTC {
        return Ok(recorded.into());
    }

    let styled = type_of(column, settings).filter(|ty| may_depend_on_style(ty.base)).and_then(|ty| {
        let datum = parse(recorded, &ty, settings)?;
        Some(sql_types::to_text(&datum, ty.base, ty.typmod, settings))
    });
    Ok(styled.map_or(recorded.into(), Cow::Owned))
}

/// A value in its type's binary format. `None` if the type has none, or was altered or dropped after the change.
pub fn binary(value: &[u8], column: &Column, settings: &TypeSettings) -> Option<Vec<u8>> {
    let ty = type_of(column, settings)?;
    let datum = parse(std::str::from_utf8(value).ok()?, &ty, settings)?;

    let mut encoded = Vec::new();
    sql_types::encode_binary(&datum, ty.base, ty.typmod, settings.style.encoding, &mut encoded).ok()?;
    Some(encoded)
}

fn type_of(column: &Column, settings: &TypeSettings) -> Option<Type> {
    let base = settings.user_types.by_oid(column.type_id)?;
    settings.user_types.resolve(&Type { typmod: column.type_modifier, ..base.into() }).ok()
}

fn may_depend_on_style(ty: PgType) -> bool {
    let is_verbatim = matches!(ty, PgType::Json | PgType::Jsonb | PgType::Numeric | PgType::User(UserKind::Enum, _));
    !(is_verbatim || ty.is_string() || ty.is_integer())
}

fn parse(recorded: &str, ty: &Type, settings: &TypeSettings) -> Option<Datum> {
    let as_recorded = TypeSettings { timezone: TimeZone::UTC, ..settings.in_default_style() };
    sql_types::parse_text(recorded, ty.base, ty.typmod, &as_recorded).ok()
}
