//! The operators of the extension `pg_trgm`.

use sql_extensions::pg_trgm::{similarity, similarity_threshold, word_similarity};
use sql_types::Datum;
use sql_types::PgType::{Bool, Float4, Text};

use super::registry::Registry;

/// Whether `pg_trgm` has an operator of this symbol for two texts.
pub fn is_trigram_operator(symbol: &str) -> bool {
    matches!(symbol, "%" | "<%" | "%>" | "<<%" | "%>>" | "<->" | "<<->" | "<->>" | "<<<->" | "<->>>")
}

/// Registers a test and a distance. The argument at `WANTED` is looked for in the other one.
fn word_operators<const WANTED: usize, const IS_STRICT: bool>(
    r: &mut Registry,
    test: &'static str,
    distance: &'static str,
) {
    r.strict(distance, &[Text, Text], Float4, |call, a| {
        Ok(Datum::Float4(1.0 - word_similarity(call.context.session, &a[WANTED], &a[1 - WANTED], IS_STRICT)))
    });
    r.strict(test, &[Text, Text], Bool, |call, a| {
        let session = call.context.session;
        let threshold = similarity_threshold(session, if IS_STRICT { "%>>" } else { "%>" })?;
        Ok(Datum::Bool(f64::from(word_similarity(session, &a[WANTED], &a[1 - WANTED], IS_STRICT)) >= threshold))
    })
    .stable();
}

pub(super) fn register(r: &mut Registry) {
    word_operators::<0, false>(r, "<%", "<<->");
    word_operators::<1, false>(r, "%>", "<->>");
    word_operators::<0, true>(r, "<<%", "<<<->");
    word_operators::<1, true>(r, "%>>", "<->>>");

    r.strict("<->", &[Text, Text], Float4, |call, a| Ok(Datum::Float4(1.0 - similarity(call.context.session, a))));
    r.strict("%", &[Text, Text], Bool, |call, a| {
        let session = call.context.session;
        Ok(Datum::Bool(f64::from(similarity(session, a)) >= similarity_threshold(session, "%")?))
    })
    .stable();
}
