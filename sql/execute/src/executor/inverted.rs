//! Which entries of an inverted index a search reads.
//!
//! Where a row has to have one of some terms, all of those are read. Where it has to have all, the rarest is: the beginnings of the lists
//! are counted side by side to find that.

use futures::future::try_join_all;
use sql_bind::tree::SearchOperator;
use sql_catalog::{IndexDescriptor, Table};
use sql_context::interrupt::guarded;
use sql_functions::similarity_threshold;
use sql_storage::{Term, terms_of, terms_of_key, terms_of_pattern, terms_of_query};
use sql_types::Datum;
use txn::{ReadKind, ScanRequest, Transaction};

use super::Result;
use crate::Running;
use crate::codec::term_prefix;

type Prefixes = Vec<Vec<u8>>;

/// How many of the terms that a row has to have are compared, and up to how many entries each, in one round and in the next.
const COMPARED_MAX: usize = 16;
const COUNTED_ENTRIES: [u64; 2] = [32, 2048];

/// The prefixes of entries that lead to all rows for which `column operator value` holds, and to others. `None` where rows without any
/// term are meant too, as by `@> '{}'`.
pub(super) async fn search_terms(
    running: &Running,
    (table, index, column): (&Table, &IndexDescriptor, usize),
    operator: SearchOperator,
    value: &Datum,
) -> Result<Option<Prefixes>> {
    if value.is_null() {
        return Ok(Some(Vec::new()));
    }
    let prefix = |term: Term| term_prefix(table, index, column, &term);
    let of_key = |key: &Datum| key.as_str().into_iter().flat_map(terms_of_key).map(prefix).collect::<Vec<_>>();
    // A row has an entry under one of each.
    let mut required: Vec<Prefixes> = match operator {
        SearchOperator::Contains => {
            guarded(|| Ok(terms_of(value)))?.into_iter().map(|term| vec![prefix(term)]).collect()
        }
        SearchOperator::Like | SearchOperator::ILike => {
            terms_of_pattern(value.as_str().unwrap_or_default()).into_iter().map(|term| vec![prefix(term)]).collect()
        }
        SearchOperator::Similar if similarity_threshold(&running.view)? == 0.0 => Vec::new(),
        SearchOperator::Overlaps | SearchOperator::Similar => {
            vec![guarded(|| Ok(terms_of(value)))?.into_iter().map(prefix).collect()]
        }
        SearchOperator::Matches => {
            terms_of_query(value).into_iter().map(|any| any.into_iter().map(prefix).collect()).collect()
        }
        SearchOperator::HasKey => vec![of_key(value)],
        SearchOperator::HasAnyKey => vec![value.elements().iter().flat_map(of_key).collect()],
        SearchOperator::HasAllKeys => value.elements().iter().filter(|key| !key.is_null()).map(of_key).collect(),
    };
    if required.is_empty() {
        return Ok(None);
    }
    required.truncate(COMPARED_MAX);
    let rarest = if required.len() == 1 { 0 } else { rarest(&running.transaction, &required).await? };
    Ok(Some(required.swap_remove(rarest)))
}

/// The place of those that have the fewest entries; the first if all have many.
async fn rarest(transaction: &Transaction, candidates: &[Prefixes]) -> Result<usize> {
    for max_rows in COUNTED_ENTRIES {
        let counts: Vec<_> = candidates.iter().map(|prefixes| count(transaction, prefixes, max_rows)).collect();
        let fewest = try_join_all(counts).await?.into_iter().zip(0..).min();
        if let Some((_, place)) = fewest.filter(|(entries, _)| *entries < max_rows) {
            return Ok(place);
        }
    }
    Ok(0)
}

/// The entries under some prefixes, up to so many under each. No answer depends on it.
async fn count(transaction: &Transaction, prefixes: &Prefixes, max_rows: u64) -> Result<u64> {
    let mut entries = 0;
    for prefix in prefixes {
        let whole = ScanRequest::over(prefix.clone().into(), kv_types::keys::prefix_end(prefix));
        entries += transaction.scan(&ScanRequest { max_rows, kind: ReadKind::Unverified, ..whole }).await?.rows.len();
    }
    Ok(entries as u64)
}
