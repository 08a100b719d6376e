//! Looks up the rows that foreign keys refer to. In a REGIONAL BY ROW table, it tries the gateway's region first.

use bytes::Bytes;
use sql_context::memory::PIECE_BYTES;
use sql_error::SqlError;
use txn::{GetOptions, ReadKind};

use crate::Running;
use crate::codec::is_possible;

/// The most parents that one request looks for.
const PARENTS_MAX: usize = 1024;

/// The keys at which a referenced row, or its index entry, may be.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ParentKey {
    /// The only key, or the one in the gateway's region.
    pub first: Bytes,
    /// The keys in the other regions.
    pub others: Vec<Bytes>,
}

impl ParentKey {
    fn all(&self) -> impl Iterator<Item = &Bytes> {
        std::iter::once(&self.first).filter(|key| is_possible(key)).chain(&self.others)
    }
}

/// Whether each parent exists.
pub(super) async fn are_there(running: &Running, parents: &[ParentKey], kind: ReadKind) -> Result<Vec<bool>, SqlError> {
    crate::row_lock::share_row_keys(running);
    let options = GetOptions { kind, ..GetOptions::default() };
    let mut found = are_at_first_key(running, parents, options).await?;

    // The first key is read again, at one timestamp with the others: its row may have moved there meanwhile.
    let missing = Vec::from_iter((0..parents.len()).filter(|at| !found[*at] && !parents[*at].others.is_empty()));
    for batch in missing.chunks(PARENTS_MAX) {
        let (owners, keys): (Vec<usize>, Vec<Bytes>) =
            batch.iter().flat_map(|at| parents[*at].all().map(|key| (*at, key.clone()))).unzip();
        let values = running.transaction.get_within(&keys, options, usize::MAX).await?;
        owners.into_iter().zip(values).for_each(|(at, value)| found[at] |= value.is_some());
    }
    Ok(found)
}

async fn are_at_first_key(
    running: &Running,
    parents: &[ParentKey],
    options: GetOptions,
) -> Result<Vec<bool>, SqlError> {
    let possible = Vec::from_iter(parents.iter().map(|parent| &parent.first).filter(|key| is_possible(key)).cloned());
    let mut found = Vec::new();
    while found.len() < possible.len() {
        let next = &possible[found.len()..possible.len().min(found.len() + PARENTS_MAX)];
        let values = running.transaction.get_within(next, options, PIECE_BYTES).await?;
        found.extend(values.iter().map(Option::is_some));
    }

    let mut found = found.into_iter();
    Ok(parents.iter().map(|parent| is_possible(&parent.first) && found.next() == Some(true)).collect())
}
