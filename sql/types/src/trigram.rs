//! The trigrams of a text, as the extension `pg_trgm` has them.
//!
//! ```text
//!   'A cat'     "  a"  " a "  "  c"  " ca"  "cat"  "at "       each word in lower case, two blanks before it and one behind
//!   '%cat %'                                "cat"  "at "       what every text has that is LIKE this
//! ```
//!
//! Source: PostgreSQL 15 manual, F.35.

use std::collections::BTreeSet;

use sql_error::checkpoint;

/// Each once, in order.
pub type Trigrams = BTreeSet<[char; 3]>;

/// Those of a text.
pub fn of_text(text: &str) -> Trigrams {
    of_characters(text.chars().map(Some))
}

/// Some that every text has which matches a pattern of LIKE or ILIKE.
pub fn of_pattern(pattern: &str) -> Trigrams {
    let mut characters = pattern.chars();
    of_characters(std::iter::from_fn(|| {
        Some(match characters.next()? {
            '%' | '_' => None,
            '\\' => characters.next(),
            plain => Some(plain),
        })
    }))
}

/// The share of their trigrams that two texts have in common, from 0 to 1.
pub fn similarity(one: &str, other: &str) -> f32 {
    let (one, other) = (of_text(one), of_text(other));
    let common = one.intersection(&other).count();
    common as f32 / (one.len() + other.len() - common).max(1) as f32
}

/// `None` stands for any characters.
fn of_characters(characters: impl Iterator<Item = Option<char>>) -> Trigrams {
    const BLANK: Option<char> = Some(' ');
    let folded = |one: char| one.to_lowercase().next().filter(|lower| lower.is_alphanumeric()).unwrap_or(' ');
    let (mut trigrams, mut last) = (Trigrams::new(), [BLANK; 2]);
    for next in checkpoint::each(characters).map(|one| one.map(folded)).chain([BLANK]) {
        if let ([Some(first), Some(second)], Some(third)) = (last, next)
            && [second, third] != [' '; 2]
        {
            trigrams.insert([first, second, third]);
        }
        last = if next == BLANK { [BLANK; 2] } else { [last[1], next] };
    }
    trigrams
}
