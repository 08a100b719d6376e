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

use crate::{CaseRules, unicode};

/// Each once, in order.
pub type Trigrams = BTreeSet<[char; 3]>;

/// Those of a text.
pub fn of_text(text: &str, case: CaseRules) -> Trigrams {
    of_characters(characters(text, case))
}

/// Some that every text has which matches a pattern of LIKE or ILIKE.
pub fn of_pattern(pattern: &str) -> Trigrams {
    let mut characters = pattern.chars();
    of_characters(std::iter::from_fn(|| {
        let literal = match characters.next()? {
            '%' | '_' => None,
            '\\' => characters.next(),
            plain => Some(plain),
        };
        // Under an ICU collation, ILIKE matches these to characters that trigrams fold differently.
        Some(literal.filter(|literal| !"Σσςİ\u{307}".contains(*literal)))
    }))
}

/// The share of their trigrams that two texts have in common, from 0 to 1.
pub fn similarity(one: &str, other: &str, case: CaseRules) -> f32 {
    let (one, other) = (of_text(one, case), of_text(other, case));
    let common = one.intersection(&other).count();
    common as f32 / (one.len() + other.len() - common).max(1) as f32
}

/// Some that every text has which matches a regular expression. Only its start is analyzed, up to the first group,
/// class, bound or escape.
pub fn of_regexp(pattern: &str) -> Trigrams {
    if pattern.contains('|') || pattern.starts_with('*') {
        return Trigrams::new();
    }

    let mut required = vec![None];
    for character in checkpoint::each(pattern.chars()) {
        // The previous character may be optional. A comment in parentheses can separate it from its quantifier.
        if "*?{(".contains(character) {
            required.pop();
        }
        required.push(Some(character).filter(|plain| !".^$+*?{([\\".contains(*plain)));
        if "{([\\".contains(character) {
            break;
        }
    }
    of_characters(required.into_iter().chain([None]))
}

/// The greatest similarity between a text and a stretch of another's trigrams. With `whole_words`, the stretch starts
/// and ends at word boundaries.
///
/// As in PostgreSQL the search is greedy: a stretch grows to the right, and never regains what it drops on the left.
pub fn word_similarity(wanted: &str, text: &str, whole_words: bool, case: CaseRules) -> f32 {
    let (wanted, mut sequence) = (of_text(wanted, case), Vec::new());
    checkpoint::allocate(text.len() * size_of::<[char; 3]>());
    for_each_trigram(characters(text, case), |trigram| sequence.push(trigram));

    let first_match = sequence.iter().position(|trigram| wanted.contains(trigram)).unwrap_or(sequence.len());
    let (mut start, mut best) = (if whole_words { 0 } else { first_match }, 0.0_f32);
    for (end, last) in sequence.iter().enumerate().skip(first_match) {
        let may_end = if whole_words { last[2] == ' ' } else { wanted.contains(last) };
        if !may_end {
            continue;
        }

        let (mut distinct, mut common, mut best_here) = (Trigrams::new(), 0, 0.0);
        for (at, first) in (start..end + 1).zip(&sequence[start..=end]).rev() {
            checkpoint::step();
            common += usize::from(distinct.insert(*first) && wanted.contains(first));
            let share = common as f32 / (wanted.len() + distinct.len() - common) as f32;
            if share >= best_here && (!whole_words || first[1] == ' ') {
                (start, best_here) = (at, share);
            }
        }
        best = best.max(best_here);
    }
    best
}

fn characters(text: &str, case: CaseRules) -> impl Iterator<Item = Option<char>> {
    text.chars().map(move |one| match case {
        CaseRules::Simple => Some(one),
        CaseRules::Ascii if !one.is_ascii() => Some(' '),
        _ => Some(case.lower(one)),
    })
}

/// `None` stands for any characters.
fn of_characters(characters: impl Iterator<Item = Option<char>>) -> Trigrams {
    let mut trigrams = Trigrams::new();
    for_each_trigram(characters, |trigram| _ = trigrams.insert(trigram));
    trigrams
}

fn for_each_trigram(characters: impl Iterator<Item = Option<char>>, mut visit: impl FnMut([char; 3])) {
    const BLANK: Option<char> = Some(' ');
    let folded =
        |one: char| Some(unicode::lower(one)).filter(|lower| unicode::is_letter_or_number(*lower)).unwrap_or(' ');
    let mut last = [BLANK; 2];
    for next in checkpoint::each(characters).map(|one| one.map(folded)).chain([BLANK]) {
        if let ([Some(first), Some(second)], Some(third)) = (last, next)
            && [second, third] != [' '; 2]
        {
            visit([first, second, third]);
        }
        last = if next == BLANK { [BLANK; 2] } else { [last[1], next] };
    }
}
