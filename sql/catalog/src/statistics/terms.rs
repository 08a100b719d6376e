//! The common terms of inverted indexes: array elements, parts of documents, lexemes and trigrams.

use std::collections::BTreeMap;

use sql_storage::{Term, TermKind, TermRange};
use sql_types::Datum;

/// A common term occurs in at least this fraction of the sampled rows, and in this many.
const FRACTION_MIN: f64 = 0.005;
const ROWS_MIN: usize = 10;

/// Longer terms are not stored.
const TERM_BYTES_MAX: usize = 64;

/// Up to `target` common terms of these values, each with the fraction of the values that have it.
pub(super) fn most_common(kind: TermKind, values: &[Datum], target: usize) -> Vec<(Term, f64)> {
    let mut counts = BTreeMap::<Term, usize>::new();
    for term in values.iter().flat_map(|value| kind.terms(value)).filter(|term| term.len() <= TERM_BYTES_MAX) {
        *counts.entry(term).or_default() += 1;
    }

    let rows_min = ROWS_MIN.max((FRACTION_MIN * values.len() as f64) as usize);
    let mut common = Vec::from_iter(counts.into_iter().filter(|(_, rows)| *rows >= rows_min));
    common.sort_by_key(|(_, rows)| std::cmp::Reverse(*rows));
    common.into_iter().take(target).map(|(term, rows)| (term, rows as f64 / values.len() as f64)).collect()
}

/// The fraction of the rows that have a term of each list. `None` unless each list has a common term.
pub(super) fn matching_fraction(common: &[(Term, f64)], lists: &[Vec<TermRange>]) -> Option<f64> {
    let of_list = |list: &Vec<TermRange>| {
        let has = |range: &TermRange, term: &Term| match &range.end {
            Some(end) => (&range.start..end).contains(&term),
            None => term.starts_with(&range.start),
        };
        let found = common.iter().filter(|(term, _)| list.iter().any(|range| has(range, term)));
        found.map(|(_, fraction)| *fraction).reduce(|one, other| one + other - one * other)
    };
    lists.first()?;
    lists.iter().map(of_list).product()
}
