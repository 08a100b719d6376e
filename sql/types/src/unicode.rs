//! Character classes and case mappings of Unicode 17.0, for all code whose results can be stored.
//!
//! The methods of `char` and `str` follow the compiler's Unicode version, so another compiler would compute other index
//! keys. These functions use ICU4X's pinned tables instead, without the characters that are newer than [`VERSION`].

use icu_casemap::CaseMapper;
use icu_locale_core::LanguageIdentifier;
use icu_properties::props::{Alphabetic, GeneralCategory, GeneralCategoryGroup};
use icu_properties::{CodePointMapData, CodePointSetData};

// These are dependencies only to pin their versions.
use icu_casemap_data as _;
use icu_collator_data as _;
use icu_locale_fallback_data as _;
use icu_normalizer_data as _;
use icu_properties_data as _;

/// The Unicode version that index keys record: 1700 for 17.0.
pub(crate) const VERSION: u16 = 1700;

/// That version as text.
pub fn version() -> String {
    format!("{}.{}", VERSION / 100, VERSION % 100)
}

/// Whether a code point has a character.
pub fn is_assigned(c: char) -> bool {
    CodePointMapData::<GeneralCategory>::new().get(c) != GeneralCategory::Unassigned && !is_newer(c)
}

/// Whether a character has the property `Alphabetic`.
pub fn is_letter(c: char) -> bool {
    c.is_ascii_alphabetic() || (!c.is_ascii() && CodePointSetData::new::<Alphabetic>().contains(c) && !is_newer(c))
}

/// Whether it is a letter, or in one of the number categories.
pub fn is_letter_or_number(c: char) -> bool {
    if c.is_ascii() {
        return c.is_ascii_alphanumeric();
    }
    let category = CodePointMapData::<GeneralCategory>::new().get(c);
    is_letter(c) || (GeneralCategoryGroup::Number.contains(category) && !is_newer(c))
}

/// Maps one character to one: `İ` becomes `i`.
pub fn lower(c: char) -> char {
    if c.is_ascii() { c.to_ascii_lowercase() } else { unless_newer(c, CaseMapper::new().simple_lowercase(c)) }
}

/// Maps one character to one. A character whose upper case has several, such as `ß`, stays unchanged.
pub fn upper(c: char) -> char {
    match c {
        _ if c.is_ascii() => c.to_ascii_uppercase(),
        // The simple mapping of Greek letters with an iota subscript is their title case.
        '\u{1F80}'..='\u{1FA7}' | '\u{1FB3}' | '\u{1FC3}' | '\u{1FF3}' => c,
        _ => unless_newer(c, CaseMapper::new().simple_uppercase(c)),
    }
}

/// The full lower case of a string, which knows the final sigma and may change the length.
pub fn lowercase(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }

    let mut out = String::with_capacity(text.len());
    for part in text.split_inclusive(is_newer) {
        let known = part.trim_end_matches(is_newer);
        out.push_str(&CaseMapper::new().lowercase_to_string(known, &LanguageIdentifier::UNKNOWN));
        out.push_str(&part[known.len()..]);
    }
    out
}

fn unless_newer(c: char, mapped: char) -> char {
    if is_newer(c) || is_newer(mapped) { c } else { mapped }
}

/// Covers the letters and numbers that ICU4X has and Unicode 17.0 lacks, and no older ones.
fn is_newer(c: char) -> bool {
    matches!(u32::from(c), 0x558 | 0x58B..=0x58C | 0x5C8..=0x5C9 | 0x208F | 0x209D..=0x209F | 0xA7DD..=0xA7E2 | 0xAB6C..=0xAB6D | 0x107BB..=0x107BF | 0x10ECB..=0x10EF8 | 0x11B0A | 0x11DF0..=0x11DF1 | 0x1246F..=0x1247F | 0x12550..=0x12686 | 0x18CD6..=0x18CDA | 0x18D1F..=0x18D20 | 0x18E00..=0x191D2 | 0x1B123..=0x1B128 | 0x1B168 | 0x1D6A6 | 0x1DF1F..=0x1DF24 | 0x1DF2B..=0x1DFFF | 0x2B81E | 0x3D000..=0x3FC3F)
}

#[cfg(test)]
mod tests;
