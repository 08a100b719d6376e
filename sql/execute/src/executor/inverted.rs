//! Searches of inverted indexes: the terms that a condition requires, and the intersection of their posting lists.

mod intersection;
mod posting_list;

use sql_catalog::{IndexDescriptor, Table};
use sql_context::SessionView;
use sql_extensions::pg_trgm::similarity_threshold;
use sql_plan::physical::{Bound, Path};
use sql_storage::{TermKind, TermRange};
use sql_types::Datum;

use super::Result;
pub(super) use intersection::Intersection;

/// Two requirements with more pairs of ranges than this are not merged.
const MERGED_PAIRS_MAX: usize = 4096;

/// A matching row has at least `needed` of these terms.
pub(super) struct Requirement {
    /// The position of the column in the index.
    pub column: usize,
    pub terms: Vec<TermRange>,
    pub needed: usize,
}

/// The requirements that follow from `column operator value`. There are none if a row without terms can match, as
/// for `@> '{}'`. A row that meets them all may still not match.
pub(super) fn requirements(
    column: usize,
    kind: TermKind,
    operator: &str,
    value: &Datum,
    session: &SessionView,
) -> Result<Vec<Requirement>> {
    if !matches!(operator, "%" | "%>" | "%>>") || value.is_null() {
        return Ok(kind
            .search(operator, value)
            .into_iter()
            .map(|terms| Requirement { column, terms, needed: 1 })
            .collect());
    }

    // Similarity is at most the share of the value's trigrams that a row has. It is rounded to a real.
    let threshold = similarity_threshold(session, operator)?;
    let terms = Vec::from_iter(kind.similarity_terms(value).into_iter().map(TermRange::from));
    let needed = (threshold * 0.9999 * terms.len() as f64).ceil() as usize;
    Ok(Vec::from_iter((threshold > 0.0).then_some(Requirement { column, terms, needed: needed.max(1) })))
}

/// Merges requirements that one list of terms can meet together.
pub(super) fn simplify(table: &Table, index: &IndexDescriptor, required: &mut Vec<Requirement>) {
    required.sort_by_key(|requirement| requirement.column);
    required.dedup_by(|next, kept| {
        let is_merged = next.column == kept.column
            && table.term_kind(index, kept.column).has_one_term()
            && next.terms.len() * kept.terms.len() <= MERGED_PAIRS_MAX;
        if is_merged {
            let common =
                kept.terms.iter().flat_map(|one| next.terms.iter().filter_map(|other| one.intersection(other)));
            kept.terms = common.collect();
        }
        is_merged
    });

    let Some((equal, searched)) = table.combined_columns(index).filter(|(equal, _)| !equal.is_empty()) else { return };
    let of_column = |column: usize| required.iter().find(|requirement| requirement.column == column);
    let only_term = |column: &usize| match &of_column(*column)?.terms[..] {
        [TermRange { start, end: None }] if table.term_kind(index, *column).is_ordered() => Some(start.clone()),
        _ => None,
    };
    let Some(values) = of_column(searched).and(equal.iter().map(only_term).collect::<Option<Vec<_>>>()) else { return };

    let prefix = values.concat();
    required.retain(|requirement| !equal.contains(&requirement.column));
    for requirement in required.iter_mut().filter(|requirement| requirement.column == searched) {
        requirement.column = index.declared_columns().len();
        requirement.terms.iter_mut().for_each(|range| *range = range.after(&prefix));
    }
}

/// Whether the spans of these paths may have several entries of an inverted index for one row.
pub(super) fn may_repeat_rows(table: &Table, paths: &[Path]) -> bool {
    let [path] = paths else { return paths.iter().any(Path::is_search) };
    let has_one_term = |column: usize| table.term_kind(path.index_in(table), column).has_one_term();
    path.bounds.iter().any(|bound| matches!(bound, Bound::Search(column, ..) if !has_one_term(*column)))
}
