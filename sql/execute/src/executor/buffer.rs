//! Rows that an operator keeps, packed; and keys, whose bytes compare as the values do.

use std::collections::HashMap;
use std::sync::Arc;

use futures::future::BoxFuture;
use sql_bind::tree::{ColumnId, SortKey};
use sql_storage::{KeyColumn, pack, unpack, unpack_into};
use sql_types::{Datum, PgType};

use super::cursor::{Opened, Operator};
use super::{Execution, Result};
use crate::codec::encode_guarded;

/// A hash table by keys. It is never walked, so that its order decides nothing.
#[allow(clippy::disallowed_types, reason = "its order is never seen")]
pub(super) type KeyMap<T> = HashMap<Vec<u8>, T, foldhash::fast::RandomState>;

#[derive(Default)]
pub(super) struct RowBuffer {
    bytes: Vec<u8>,
    starts: Vec<usize>,
}

impl RowBuffer {
    pub fn len(&self) -> usize {
        self.starts.len()
    }

    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Adds a row. Returns how many bytes it takes.
    pub fn push<'v>(&mut self, values: impl IntoIterator<Item = &'v Datum>) -> usize {
        let start = self.bytes.len();
        self.starts.push(start);
        values.into_iter().for_each(|value| pack(&mut self.bytes, value));
        self.bytes.len() - start
    }

    pub fn get(&self, at: usize) -> Result<Vec<Datum>> {
        unpacked(&self.bytes[self.starts[at]..self.starts.get(at + 1).copied().unwrap_or(self.bytes.len())])
    }

    /// Makes a row the values of these columns.
    pub fn load(&self, at: usize, ids: &[ColumnId], row: &mut [Datum]) -> Result<()> {
        load(&self.bytes[self.starts[at]..], ids, row)
    }
}

/// Values as bytes that give them back exactly.
pub(super) fn packed<'v>(values: impl IntoIterator<Item = &'v Datum>) -> Vec<u8> {
    let mut bytes = Vec::new();
    values.into_iter().for_each(|value| pack(&mut bytes, value));
    bytes
}

pub(super) fn unpacked(mut bytes: &[u8]) -> Result<Vec<Datum>> {
    std::iter::from_fn(|| (!bytes.is_empty()).then(|| unpack(&mut bytes))).collect()
}

pub(super) fn load(mut bytes: &[u8], ids: &[ColumnId], row: &mut [Datum]) -> Result<()> {
    ids.iter().try_for_each(|id| unpack_into(&mut bytes, &mut row[*id]))
}

/// Equal for values that are not distinct: `1.0` and `1.00`, NULL and NULL.
pub(super) fn key_of<'v>(values: impl IntoIterator<Item = &'v Datum>) -> Result<Vec<u8>> {
    let mut key = Vec::new();
    put_key(&mut key, values).map(|()| key)
}

pub(super) fn put_key<'v>(key: &mut Vec<u8>, values: impl IntoIterator<Item = &'v Datum>) -> Result<()> {
    values.into_iter().try_for_each(|value| encode_guarded(key, value, &KeyColumn::ascending(PgType::Unknown)))
}

pub(super) fn sort_key(keys: &[SortKey], row: &[Datum]) -> Result<Vec<u8>> {
    let mut key = Vec::new();
    put_sort_key(&mut key, keys, row).map(|()| key)
}

pub(super) fn put_sort_key(key: &mut Vec<u8>, keys: &[SortKey], row: &[Datum]) -> Result<()> {
    for &SortKey { column, descending, nulls_first } in keys {
        encode_guarded(key, &row[column], &KeyColumn { ty: PgType::Unknown, descending, nulls_first })?;
    }
    Ok(())
}

/// Gives the rows of a buffer under these columns.
pub(super) fn replay(rows: Arc<RowBuffer>, ids: &[ColumnId]) -> Opened<'_> {
    Box::new(Replay { places: 0..rows.len(), rows, ids })
}

struct Replay<'p> {
    rows: Arc<RowBuffer>,
    places: std::ops::Range<usize>,
    ids: &'p [ColumnId],
}

impl<'p> Operator<'p> for Replay<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            self.places.next().map_or(Ok(false), |at| self.rows.load(at, self.ids, &mut run.row).map(|()| true))
        })
    }
}
