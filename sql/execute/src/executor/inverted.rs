//! Searches of inverted indexes: the terms that a condition requires, and the intersection of their posting lists.

mod intersection;
mod posting_list;

use sql_bind::tree::SearchOperator;
use sql_context::SessionView;
use sql_functions::similarity_threshold;
use sql_storage::{Term, terms_of, terms_of_contained, terms_of_key, terms_of_pattern, terms_of_query};
use sql_types::Datum;

use super::Result;
pub(super) use intersection::Intersection;

/// A matching row has at least `needed` of these terms.
pub(super) struct Requirement {
    /// The position of the column in the index.
    pub column: usize,
    pub terms: Vec<Term>,
    pub needed: usize,
}

/// The requirements that follow from `column operator value`. There are none if a row without terms can match, as
/// for `@> '{}'`. A row that meets them all may still not match.
pub(super) fn requirements(
    column: usize,
    operator: SearchOperator,
    value: &Datum,
    session: &SessionView,
) -> Result<Vec<Requirement>> {
    let any = |terms: Vec<Term>| Requirement { column, terms, needed: 1 };
    let only = |term| any(vec![term]);
    let keys = value.elements().iter().chain([value]).filter_map(Datum::as_str);

    Ok(match operator {
        _ if value.is_null() => vec![any(Vec::new())],
        SearchOperator::Contains => terms_of_contained(value).into_iter().map(only).collect(),
        SearchOperator::Like | SearchOperator::ILike => keys.flat_map(terms_of_pattern).map(only).collect(),
        SearchOperator::Overlaps => vec![any(terms_of(value).into_iter().collect())],
        SearchOperator::Matches => terms_of_query(value).into_iter().map(any).collect(),
        SearchOperator::HasKey | SearchOperator::HasAnyKey => vec![any(keys.flat_map(terms_of_key).collect())],
        SearchOperator::HasAllKeys => keys.map(|key| any(terms_of_key(key).into())).collect(),
        SearchOperator::Similar => {
            // Similarity is at most the share of the value's trigrams that a row has. It is rounded to a real.
            let (threshold, terms) = (similarity_threshold(session)?, Vec::from_iter(terms_of(value)));
            let needed = (threshold * 0.9999 * terms.len() as f64).ceil() as usize;
            Vec::from_iter((threshold > 0.0).then_some(Requirement { column, terms, needed: needed.max(1) }))
        }
    })
}
