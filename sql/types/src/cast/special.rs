//! Casts to and from the types of [`crate::special`].

use sql_error::SqlError;

use crate::{CastContext, Datum, PgType, TypeSettings};

pub(super) fn context(from: PgType, to: PgType) -> Option<CastContext> {
    [from, to].into_iter().find_map(|ty| ty.methods()?.cast_context(from, to))
}

/// REQUIRES: there is such a cast, and neither type is a built-in string type.
pub(super) fn convert(
    datum: Datum,
    from: PgType,
    to: PgType,
    typmod: i32,
    cut: bool,
    settings: &TypeSettings,
) -> Result<Datum, SqlError> {
    if from.category() == 'S' || to.category() == 'S' {
        let text = super::convert(datum, from, PgType::Text, -1, cut, settings)?;
        return super::convert(text, PgType::Text, to, typmod, cut, settings);
    }

    let owner = [from, to].into_iter().filter_map(PgType::methods).find(|own| own.cast_context(from, to).is_some());
    let converted = match owner {
        Some(methods) if from != to => methods.cast(&datum, to, settings)?,
        _ => datum,
    };
    match converted {
        Datum::Special(value) => value.fit(typmod).map(Datum::from),
        other => super::convert(other, to, to, typmod, cut, settings),
    }
}
