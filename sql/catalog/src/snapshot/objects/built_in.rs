//! The collations and text search objects of `pg_catalog`.
//!
//! Descriptors store their OIDs, which follow from positions in the lists here. Add names only at the end of a list.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use sql_context::ObjectClass;
use sql_types::Collation;
use sql_types::text_search::{ENGLISH_CONFIGURATION, SIMPLE_CONFIGURATION, STOP_LISTS, TokenType, languages};

use crate::PG_CATALOG_OID;
use crate::descriptor::{
    CollationDefinition, DictionaryDefinition, DictionaryTemplate, Locale, ObjectDefinition, SUPERUSER_OID,
    SchemaObject,
};

const SIMPLE_DICTIONARY: u32 = 3765;
const FIRST_LIBC_OID: u32 = 13_600;
const FIRST_ICU_OID: u32 = 14_150;

/// CLDR's locales. Each gives a collation named `<locale>-x-icu`.
const ICU_LOCALES: &str = include_str!("icu_locales.txt");

/// Each gives two collations, with and without `.utf8`.
const LIBC_LOCALES: &str = "ar_SA bg_BG ca_ES cs_CZ da_DK de_AT de_CH de_DE el_GR en_AU en_CA en_GB en_IE en_IN en_NZ \
    en_US es_AR es_ES es_MX et_EE fa_IR fi_FI fr_BE fr_CA fr_CH fr_FR he_IL hi_IN hr_HR hu_HU id_ID is_IS it_IT ja_JP \
    ko_KR lt_LT lv_LV nb_NO nl_BE nl_NL pl_PL pt_BR pt_PT ro_RO ru_RU sk_SK sl_SI sr_RS sv_SE th_TH tr_TR uk_UA vi_VN \
    zh_CN zh_TW";

const STANDARD: [(Collation, &str, &str); 4] = [
    (Collation::Default, "default", "C"),
    (Collation::C, "C", "C"),
    (Collation::Posix, "POSIX", "POSIX"),
    (Collation::UcsBasic, "ucs_basic", "C"),
];

pub(super) static BY_OID: LazyLock<BTreeMap<u32, SchemaObject>> = LazyLock::new(|| {
    let object = |(id, name, definition)| {
        (
            id,
            SchemaObject {
                id,
                schema_id: PG_CATALOG_OID,
                name,
                owner: SUPERUSER_OID,
                definition,
                named_at_version: None,
                comment: None,
            },
        )
    };
    collations().chain(text_search()).map(object).collect()
});

static BY_NAME: LazyLock<BTreeMap<(ObjectClass, &'static str), u32>> =
    LazyLock::new(|| BY_OID.values().map(|object| ((object.class(), object.name.as_str()), object.id)).collect());

pub(super) fn named(class: ObjectClass, name: &str) -> Option<&'static SchemaObject> {
    let names: &BTreeMap<(ObjectClass, &str), u32> = &BY_NAME;
    BY_OID.get(names.get(&(class, name))?)
}

/// Accepts `en_US.UTF-8`, as PostgreSQL does on BSD and macOS, and the standard names in any case, as earlier releases did.
pub(super) fn by_alias(class: ObjectClass, parts: &[String]) -> Option<&'static SchemaObject> {
    let (name, qualifiers) = parts.split_last()?;
    match STANDARD.iter().find(|(_, own, _)| own.eq_ignore_ascii_case(name)) {
        _ if qualifiers.last().is_some_and(|schema| schema != "pg_catalog") => None,
        Some((_, own, _)) => named(class, own),
        None => named(class, &name.replace(".UTF-8", ".utf8")),
    }
}

/// The equivalent of a collation that PostgreSQL has added since version 15. Users' collations of that name come first.
pub(super) fn by_newer_name(class: ObjectClass, parts: &[String]) -> Option<&'static SchemaObject> {
    let (name, qualifiers) = parts.split_last()?;
    match name.as_str() {
        _ if qualifiers.last().is_some_and(|schema| schema != "pg_catalog") => None,
        "unicode" => named(class, "und-x-icu"),
        "pg_c_utf8" => named(class, "C.utf8"),
        _ => None,
    }
}

type Entry = (u32, String, ObjectDefinition);

fn collations() -> impl Iterator<Item = Entry> {
    let libc = |name: &str| Locale { collate: name.to_owned(), ctype: name.to_owned(), ..Locale::default() };
    let mut all = Vec::from(STANDARD.map(|(collation, name, locale)| (collation.oid(), name.to_owned(), libc(locale))));

    all.push((FIRST_LIBC_OID, "C.utf8".to_owned(), libc("C.utf8")));
    for (id, name) in (FIRST_LIBC_OID + 1..).step_by(2).zip(LIBC_LOCALES.split(' ')) {
        let full = format!("{name}.utf8");
        all.extend([(id, name.to_owned(), libc(&full)), (id + 1, full.clone(), libc(&full))]);
    }
    for (id, name) in (FIRST_ICU_OID..).zip(ICU_LOCALES.split_whitespace()) {
        all.push((id, format!("{name}-x-icu"), Locale { icu: Some(name.to_owned()), ..Locale::default() }));
    }

    all.into_iter().map(|(id, name, locale)| {
        (id, name, ObjectDefinition::Collation(CollationDefinition { locale, is_deterministic: true }))
    })
}

fn text_search() -> Vec<Entry> {
    let dictionary = |template, options| ObjectDefinition::Dictionary(DictionaryDefinition { template, options });
    let mut all = vec![
        (SIMPLE_DICTIONARY, "simple".to_owned(), dictionary(DictionaryTemplate::Simple, Vec::new())),
        (SIMPLE_CONFIGURATION, "simple".to_owned(), configuration(SIMPLE_DICTIONARY, SIMPLE_DICTIONARY)),
    ];

    for (id, language) in languages() {
        let stop_words = STOP_LISTS.iter().any(|(own, _)| *own == language).then_some("stopwords");
        let options = ["language"].into_iter().chain(stop_words).map(|name| (name.to_owned(), language.to_owned()));
        all.push((id - 1, format!("{language}_stem"), dictionary(DictionaryTemplate::Snowball, options.collect())));

        let for_ascii = if matches!(language, "russian" | "hindi") { ENGLISH_CONFIGURATION } else { id };
        all.push((id, language.to_owned(), configuration(for_ascii - 1, id - 1)));
    }
    all
}

/// A configuration with these dictionaries for words, and `simple` for numbers and addresses.
fn configuration(for_ascii: u32, for_others: u32) -> ObjectDefinition {
    let dictionary = |token| match token {
        TokenType::Blank | TokenType::Tag | TokenType::Protocol | TokenType::Entity => None,
        TokenType::AsciiWord | TokenType::AsciiPart | TokenType::AsciiCompound => Some(for_ascii),
        TokenType::Word | TokenType::Part | TokenType::Compound => Some(for_others),
        _ => Some(SIMPLE_DICTIONARY),
    };
    let mappings = TokenType::ALL.into_iter().filter_map(|(token, ..)| Some((token as u8, vec![dictionary(token)?])));
    ObjectDefinition::Configuration(mappings.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oids_never_change() {
        let oid = |name| named(ObjectClass::Collation, name).unwrap().id;
        assert_eq!(["en_US", "zh_TW.utf8", "und-x-icu", "zu-ZA-x-icu"].map(oid), [13_631, 13_710, 14_150, 14_954]);
    }
}
