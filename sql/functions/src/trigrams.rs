//! The functions and operators of the extension `pg_trgm`.

use sql_context::SessionView;
use sql_error::{SqlError, checkpoint, code};
use sql_types::PgType::{Bool, Float4, Text, TextArray};
use sql_types::{Datum, trigram};

use super::registry::{Call, Registry, text};

const THRESHOLD: &str = "pg_trgm.similarity_threshold";

/// Whether `pg_trgm` has an operator of this symbol for two texts.
pub fn is_trigram_operator(symbol: &str) -> bool {
    matches!(symbol, "%" | "<%" | "%>" | "<<%" | "%>>" | "<->" | "<<->" | "<->>" | "<<<->" | "<->>>")
}

/// The least similarity that satisfies the operator `%`, `%>` or `%>>`.
///
/// # Errors
/// 22023 if the session has set it to anything but a number from 0 to 1.
pub fn similarity_threshold(session: &SessionView, operator: &str) -> Result<f64, SqlError> {
    let (name, default) = match operator {
        "%>" => ("pg_trgm.word_similarity_threshold", 0.6),
        "%>>" => ("pg_trgm.strict_word_similarity_threshold", 0.5),
        _ => (THRESHOLD, 0.3),
    };
    session.settings.changed(name).filter(|value| !value.is_empty()).map_or(Ok(default), |value| checked(name, value))
}

fn checked(name: &str, value: &str) -> Result<f64, SqlError> {
    value.parse().ok().filter(|share| (0.0..=1.0).contains(share)).ok_or_else(|| {
        SqlError::new(
            code::INVALID_PARAMETER_VALUE,
            format!("{value} is outside the valid range for parameter \"{name}\" (0 .. 1)"),
        )
    })
}

fn similarity(call: &Call<'_>, texts: &[Datum]) -> f32 {
    trigram::similarity(text(&texts[0]), text(&texts[1]), call.settings().folding.trigrams)
}

/// Registers a test and a distance. The argument at `WANTED` is looked for in the other one.
fn word_operators<const WANTED: usize, const IS_STRICT: bool>(
    r: &mut Registry,
    test: &'static str,
    distance: &'static str,
) {
    r.strict(distance, &[Text, Text], Float4, |call, a| {
        Ok(Datum::Float4(1.0 - word_similarity(call, a, WANTED, IS_STRICT)))
    });
    r.strict(test, &[Text, Text], Bool, |call, a| {
        let threshold = similarity_threshold(call.context.session, if IS_STRICT { "%>>" } else { "%>" })?;
        Ok(Datum::Bool(f64::from(word_similarity(call, a, WANTED, IS_STRICT)) >= threshold))
    })
    .stable();
}

fn word_similarity(call: &Call<'_>, texts: &[Datum], wanted: usize, is_strict: bool) -> f32 {
    trigram::word_similarity(
        text(&texts[wanted]),
        text(&texts[1 - wanted]),
        is_strict,
        call.settings().folding.trigrams,
    )
}

pub(super) fn register(r: &mut Registry) {
    r.strict("word_similarity", &[Text, Text], Float4, |call, a| Ok(Datum::Float4(word_similarity(call, a, 0, false))));
    r.strict("strict_word_similarity", &[Text, Text], Float4, |call, a| {
        Ok(Datum::Float4(word_similarity(call, a, 0, true)))
    });
    word_operators::<0, false>(r, "<%", "<<->");
    word_operators::<1, false>(r, "%>", "<->>");
    word_operators::<0, true>(r, "<<%", "<<<->");
    word_operators::<1, true>(r, "%>>", "<->>>");

    r.strict("similarity", &[Text, Text], Float4, |call, a| Ok(Datum::Float4(similarity(call, a))));
    r.strict("<->", &[Text, Text], Float4, |call, a| Ok(Datum::Float4(1.0 - similarity(call, a))));
    r.strict("%", &[Text, Text], Bool, |call, a| {
        Ok(Datum::Bool(f64::from(similarity(call, a)) >= similarity_threshold(call.context.session, "%")?))
    })
    .stable();
    r.strict("show_trgm", &[Text], TextArray, |call, a| {
        let trigrams = trigram::of_text(text(&a[0]), call.settings().folding.trigrams);
        Ok(Datum::array(Text, checkpoint::each(trigrams.iter()).map(String::from_iter).map(Datum::Text).collect()))
    });
    r.strict("show_limit", &[], Float4, |call, _| {
        Ok(Datum::Float4(similarity_threshold(call.context.session, "%")? as f32))
    })
    .stable();
    r.strict("set_limit", &[Float4], Float4, |call, a| {
        let value = call.text(a, 0);
        checked(THRESHOLD, &value)?;
        call.context.session.asked_settings.ask(THRESHOLD, &value, false);
        Ok(a[0].clone())
    })
    .with_effects();
}
