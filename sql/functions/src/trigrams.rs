//! The functions and operators of the extension `pg_trgm`.

use sql_context::SessionView;
use sql_error::{SqlError, checkpoint, code};
use sql_types::PgType::{Bool, Float4, Text, TextArray};
use sql_types::{Datum, trigram};

use super::registry::{Registry, text};

const THRESHOLD: &str = "pg_trgm.similarity_threshold";
const DEFAULT_THRESHOLD: f64 = 0.3;

/// How similar the operator `%` wants two texts to be.
///
/// # Errors
/// 22023 if the session has set it to anything but a number from 0 to 1.
pub fn similarity_threshold(session: &SessionView) -> Result<f64, SqlError> {
    session.settings.changed(THRESHOLD).filter(|value| !value.is_empty()).map_or(Ok(DEFAULT_THRESHOLD), checked)
}

fn checked(value: &str) -> Result<f64, SqlError> {
    value.parse().ok().filter(|share| (0.0..=1.0).contains(share)).ok_or_else(|| {
        SqlError::new(
            code::INVALID_PARAMETER_VALUE,
            format!("{value} is outside the valid range for parameter \"{THRESHOLD}\" (0 .. 1)"),
        )
    })
}

fn similarity(texts: &[Datum]) -> f32 {
    trigram::similarity(text(&texts[0]), text(&texts[1]))
}

pub(super) fn register(r: &mut Registry) {
    r.strict("similarity", &[Text, Text], Float4, |_, a| Ok(Datum::Float4(similarity(a))));
    r.strict("<->", &[Text, Text], Float4, |_, a| Ok(Datum::Float4(1.0 - similarity(a))));
    r.strict("%", &[Text, Text], Bool, |call, a| {
        Ok(Datum::Bool(f64::from(similarity(a)) >= similarity_threshold(call.context.session)?))
    })
    .stable();
    r.strict("show_trgm", &[Text], TextArray, |_, a| {
        Ok(Datum::array(
            Text,
            checkpoint::each(trigram::of_text(text(&a[0])).iter()).map(String::from_iter).map(Datum::Text).collect(),
        ))
    });
    r.strict("show_limit", &[], Float4, |call, _| {
        Ok(Datum::Float4(similarity_threshold(call.context.session)? as f32))
    })
    .stable();
    r.strict("set_limit", &[Float4], Float4, |call, a| {
        let value = call.text(a, 0);
        checked(&value)?;
        call.context.session.asked_settings.ask(THRESHOLD, &value, false);
        Ok(a[0].clone())
    })
    .with_effects();
}
