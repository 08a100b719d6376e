//! unaccent: removes diacritics, and replaces ligatures and typographic punctuation with ASCII.
//!
//! Most replacements follow from Unicode's decompositions. The ranges and the table of other replacements were derived from
//! PostgreSQL 15's result for each character. They must not change, because expression indexes store the results.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::LazyLock;

use sql_error::{SqlError, checkpoint};
use sql_types::Datum;
use sql_types::PgType::{Regdictionary, Text};
use unicode_normalization::UnicodeNormalization;

use crate::function::{function, text};
use crate::{Extension, Function};

pub(crate) const EXTENSION: Extension = Extension {
    function_groups: &[FUNCTIONS],
    first_oid: 15_600,
    ..Extension::new("unaccent", "1.1", "text search dictionary that removes accents")
};

const FUNCTIONS: &[Function] = &[
    function("unaccent", &[Text], Text, |_, a| Ok(Datum::Text(unaccent(text(&a[0]))))).stable(),
    function("unaccent", &[Regdictionary, Text], Text, |call, a| match a[0] {
        Datum::Oid(id) if is_own_dictionary(call.session, id) => Ok(Datum::Text(unaccent(text(&a[1])))),
        _ => Err(SqlError::unsupported("unaccent with another dictionary than \"unaccent\"")),
    })
    .stable(),
];

fn is_own_dictionary(session: &sql_context::SessionView, id: u32) -> bool {
    let name = session.types.names.as_ref().and_then(|names| names.schema_object_name(id));
    name.is_some_and(|name| name.rsplit('.').next() == Some("unaccent"))
}

/// The ranges in which a character is replaced by its [`base_form`].
const DECOMPOSED: &[RangeInclusive<char>] = &[
    '\u{bc}'..='\u{233}',
    '\u{386}'..='\u{3ce}',
    '\u{1e00}'..='\u{1e99}',
    '\u{1ea0}'..='\u{2049}',
    '\u{2100}'..='\u{211d}',
    '\u{2124}'..='\u{2215}',
    '\u{2474}'..='\u{24b5}',
    '\u{3371}'..='\u{3377}',
    '\u{337a}'..='\u{3394}',
    '\u{33a9}'..='\u{33ae}',
    '\u{33b0}'..='\u{33df}',
    '\u{fb00}'..='\u{fb06}',
    '\u{fe10}'..='\u{fe30}',
    '\u{fe35}'..='\u{fe48}',
    '\u{fe50}'..='\u{ff5e}',
    '\u{1f100}'..='\u{1f129}',
];

/// Each line has a replacement, and the characters that it replaces.
const LISTED: &str = include_str!("unaccent/replacements.tsv");

static REPLACEMENTS: LazyLock<BTreeMap<char, String>> = LazyLock::new(|| {
    let decomposed = DECOMPOSED.iter().cloned().flatten().filter_map(|c| Some((c, base_form(c)?)));
    let mut all = BTreeMap::from_iter(decomposed);
    for (replacement, characters) in LISTED.lines().filter_map(|line| line.split_once('\t')) {
        all.extend(characters.chars().map(|c| (c, replacement.to_owned())));
    }
    all
});

/// A string without its accents.
pub fn unaccent(text: &str) -> String {
    let mut out = String::new();
    for c in checkpoint::each(text.chars()).filter(|c| !is_accent(*c)) {
        match if c.is_ascii() { None } else { REPLACEMENTS.get(&c) } {
            Some(replacement) => out.push_str(replacement),
            None => out.push(c),
        }
    }
    out
}

fn is_accent(c: char) -> bool {
    matches!(c, '\u{300}'..='\u{362}' | '\u{20dd}'..='\u{20e0}' | '\u{20e2}'..='\u{20e4}')
}

/// A character's decomposition without accents, if that is visible ASCII or a Greek letter.
fn base_form(c: char) -> Option<String> {
    let base = String::from_iter(c.nfkd().filter(|part| !is_accent(*part))).replace(['\u{2044}', '\u{2215}'], "/");
    let is_greek = c.nfd().count() > 1 && base.chars().all(|part| ('Α'..='ω').contains(&part));
    (c.nfc().eq([c]) && (is_greek || base.chars().all(|part| part.is_ascii_graphic()))).then_some(base)
}
