//! pg_trgm: the similarity of texts by their trigrams. Its operators belong to the engine, whose indexes search by them.

use sql_context::SessionView;
use sql_error::{SqlError, checkpoint, code};
use sql_types::PgType::{Float4, Text, TextArray};
use sql_types::{Datum, trigram};

use crate::function::{Result, function, text};
use crate::{Call, Extension, Function, Volatility};

pub(crate) const EXTENSION: Extension = Extension {
    needs_version_5: false,
    function_groups: &[FUNCTIONS],
    first_oid: 15_820,
    ..Extension::new(Extension::PG_TRGM, "1.6", "text similarity measurement and index searching based on trigrams")
};

const FUNCTIONS: &[Function] = &[
    function("similarity", &[Text, Text], Float4, |call, a| Ok(Datum::Float4(similarity(call.session, a)))),
    function("word_similarity", &[Text, Text], Float4, |call, a| {
        Ok(Datum::Float4(word_similarity(call.session, &a[0], &a[1], false)))
    }),
    function("strict_word_similarity", &[Text, Text], Float4, |call, a| {
        Ok(Datum::Float4(word_similarity(call.session, &a[0], &a[1], true)))
    }),
    function("show_trgm", &[Text], TextArray, show_trigrams),
    function("show_limit", &[], Float4, |call, _| Ok(Datum::Float4(similarity_threshold(call.session, "%")? as f32)))
        .stable(),
    Function { volatility: Volatility::Effects, ..function("set_limit", &[Float4], Float4, set_limit) },
];

const THRESHOLD: &str = "pg_trgm.similarity_threshold";

/// The least similarity that satisfies the operator `%`, `%>` or `%>>`.
///
/// # Errors
/// 22023 if the session has set it to anything but a number from 0 to 1.
pub fn similarity_threshold(session: &SessionView, operator: &str) -> Result<f64> {
    let (name, default) = match operator {
        "%>" => ("pg_trgm.word_similarity_threshold", 0.6),
        "%>>" => ("pg_trgm.strict_word_similarity_threshold", 0.5),
        _ => (THRESHOLD, 0.3),
    };
    session.settings.changed(name).filter(|value| !value.is_empty()).map_or(Ok(default), |value| checked(name, value))
}

/// The similarity of two texts, from 0 to 1.
pub fn similarity(session: &SessionView, texts: &[Datum]) -> f32 {
    trigram::similarity(text(&texts[0]), text(&texts[1]), session.types.folding.trigrams)
}

/// The greatest similarity of `wanted` to a part of `within`, which consists of whole words if `is_strict`.
pub fn word_similarity(session: &SessionView, wanted: &Datum, within: &Datum, is_strict: bool) -> f32 {
    trigram::word_similarity(text(wanted), text(within), is_strict, session.types.folding.trigrams)
}

fn show_trigrams(call: &Call<'_>, arguments: &[Datum]) -> Result {
    let trigrams = trigram::of_text(text(&arguments[0]), call.session.types.folding.trigrams);
    Ok(Datum::array(Text, checkpoint::each(trigrams.iter()).map(String::from_iter).map(Datum::Text).collect()))
}

fn set_limit(call: &Call<'_>, arguments: &[Datum]) -> Result {
    let value = if let Datum::Float4(limit) = arguments[0] { limit.to_string() } else { String::new() };
    checked(THRESHOLD, &value)?;
    call.session.asked_settings.ask(THRESHOLD, &value, false);
    Ok(arguments[0].clone())
}

fn checked(name: &str, value: &str) -> Result<f64> {
    value.parse().ok().filter(|share| (0.0..=1.0).contains(share)).ok_or_else(|| {
        SqlError::new(
            code::INVALID_PARAMETER_VALUE,
            format!("{value} is outside the valid range for parameter \"{name}\" (0 .. 1)"),
        )
    })
}
