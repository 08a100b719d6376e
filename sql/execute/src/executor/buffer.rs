//! Rows that an operator keeps, packed; and keys, whose bytes compare as the values do. The collections here spill to disk.

use std::collections::HashMap;
use std::sync::Arc;

use futures::future::BoxFuture;
use sql_bind::tree::{ColumnId, SortKey};
use sql_storage::{KeyColumn, pack, unpack, unpack_into};
use sql_types::{Datum, PgType};

use super::cursor::{Opened, Operator};
use super::{Execution, Result};
use crate::codec::{check_sortable, encode_guarded};
use crate::spill::{HashFile, PagedBytes, Value};

/// A hash table by keys. It is never walked, so that its order decides nothing.
#[allow(clippy::disallowed_types, reason = "its order is never seen")]
pub(super) type KeyMap<T> = HashMap<Vec<u8>, T, foldhash::fast::RandomState>;

/// A hash table from keys to pairs of numbers. Once it is too large for memory, new keys go to disk.
#[derive(Default)]
pub(super) struct KeyTable {
    memory: KeyMap<Value>,
    memory_bytes: usize,
    disk: Option<Box<HashFile>>,
}

impl KeyTable {
    /// The memory that an entry takes besides its key, including unused capacity.
    const ENTRY_BYTES: usize = 96;

    pub fn get(&self, key: &[u8]) -> Result<Option<Value>> {
        match (self.memory.get(key), &self.disk) {
            (None, Some(disk)) => disk.get(key),
            (value, _) => Ok(value.copied()),
        }
    }

    /// Adds a key unless it is present. Returns whether it was added.
    pub fn insert(&mut self, key: &[u8], run: &Execution<'_>) -> Result<bool> {
        self.update(key, run, Option::unwrap_or_default).map(|old| old.is_none())
    }

    /// Sets a key's value to a function of its previous one, which is returned.
    pub fn update(
        &mut self,
        key: &[u8],
        run: &Execution<'_>,
        change: impl FnOnce(Option<Value>) -> Value,
    ) -> Result<Option<Value>> {
        if let Some(value) = self.memory.get_mut(key) {
            return Ok(Some(std::mem::replace(value, change(Some(*value)))));
        }
        if let Some(disk) = &mut self.disk {
            return disk.update(key, change);
        }

        self.memory.insert(key.to_vec(), change(None));
        self.memory_bytes += Self::ENTRY_BYTES + key.len();
        if let Some(space) = run.overflow(self.memory_bytes) {
            self.disk = Some(Box::new(HashFile::create(space)?));
        }
        Ok(None)
    }
}

/// A list of numbers, such as row positions.
#[derive(Default)]
pub(super) struct NumberList(PagedBytes);

impl NumberList {
    pub fn len(&self) -> usize {
        self.0.len() / size_of::<usize>()
    }

    pub fn clear(&mut self) {
        self.0.clear();
    }

    pub fn push(&mut self, number: usize, run: &Execution<'_>) -> Result<()> {
        self.0.push_number(number);
        self.0.spill(run.overflow(self.0.tail.capacity()))
    }

    #[inline]
    pub fn get(&self, at: usize) -> Result<usize> {
        self.0.number(at * size_of::<usize>())
    }

    pub fn set(&mut self, at: usize, number: usize) -> Result<()> {
        self.0.set_number(at * size_of::<usize>(), number)
    }
}

/// A list of rows.
#[derive(Default)]
pub(super) struct RowBuffer {
    bytes: PagedBytes,
    starts: NumberList,
}

impl RowBuffer {
    pub fn len(&self) -> usize {
        self.starts.len()
    }

    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }

    pub fn clear(&mut self) {
        self.bytes.clear();
        self.starts.clear();
    }

    /// Adds a row in memory. Returns how many bytes it takes.
    pub fn push<'v>(&mut self, values: impl IntoIterator<Item = &'v Datum>) -> usize {
        let start = self.bytes.len();
        self.starts.0.push_number(start);
        values.into_iter().for_each(|value| pack(&mut self.bytes.tail, value));
        self.bytes.len() - start
    }

    pub fn spill_if_large(&mut self, run: &Execution<'_>) -> Result<()> {
        let space = run.overflow(self.bytes.tail.capacity() + self.starts.0.tail.capacity());
        self.bytes.spill(space)?;
        self.starts.0.spill(space)
    }

    pub fn get(&self, at: usize) -> Result<Vec<Datum>> {
        self.read(at, unpacked)
    }

    /// Makes a row the values of these columns.
    pub fn load(&self, at: usize, ids: &[ColumnId], row: &mut [Datum]) -> Result<()> {
        self.read(at, |bytes| load(bytes, ids, row))
    }

    fn read<T>(&self, at: usize, read: impl FnOnce(&[u8]) -> Result<T>) -> Result<T> {
        let end = if at + 1 < self.len() { self.starts.get(at + 1)? } else { self.bytes.len() };
        self.bytes.read(self.starts.get(at)?..end, read)?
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

pub(super) fn put_sort_key(key: &mut Vec<u8>, keys: &[SortKey], row: &[Datum]) -> Result<()> {
    for &SortKey { column, descending, nulls_first } in keys {
        check_sortable(&row[column])?;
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
