//! The entries of an index that nobody else can see yet, on their way to its ranges: sorted, and with no unique key twice.
//!
//! Once they are sorted, a key is free if it differs from the one before it and lies above all that the index has. Only the others are
//! looked up: there are none unless the index had entries, or the [sort](crate::external_sort) has begun its order anew.

use bytes::Bytes;
use shortcuts::Shortcut;
use sql_catalog::{IndexDescriptor, Table, staged};
use sql_error::SqlError;
use txn::{BulkBatch, GetOptions, ReadKind, Transaction};

use crate::Running;
use crate::codec::Entry;
use crate::external_sort::ExternalSort;

/// What the indexes that are loaded together gather in memory, to be sorted.
const SORT_BYTES: usize = 8 << 20;

/// A larger batch moves a local temporary table to the ranges.
const LOCAL_BATCH_BYTES_MAX: usize = 1 << 20;

/// So many keys are looked up at a time.
const KEYS_AT_ONCE: usize = 1_024;

/// See the module. Entries are certain to be there, and to be checked, only after [`IndexLoad::flush`].
pub struct IndexLoad {
    is_unique: bool,
    /// The table's ID and the index's, until it is [recorded](staged) that the index is being loaded.
    unrecorded: Option<(u32, u32)>,
    sort: ExternalSort,
    /// The greatest key that the index has; empty if it has none.
    greatest: Vec<u8>,
}

/// The value of an entry whose unique key another has. The load must be given up.
#[must_use]
pub struct Duplicate(pub Bytes);

impl IndexLoad {
    /// For one of so many indexes that are loaded together, whose keys so far end with `greatest`.
    pub fn new(running: &Running, table_id: u32, index: &IndexDescriptor, among: usize, greatest: &[u8]) -> Self {
        running.resources.vector_upkeep.note_load(&running.transaction, table_id, index);
        let sort = running.external_sort(SORT_BYTES / among);
        let unrecorded = Some((table_id, index.index_id));
        IndexLoad { is_unique: index.has_unique_keys(), unrecorded, sort, greatest: greatest.to_vec() }
    }

    /// For the large values of a primary index. They are recorded under its ID, and are cleared with it.
    pub fn of_large_values(running: &Running, table: &Table) -> Self {
        IndexLoad { is_unique: false, ..IndexLoad::new(running, table.id, &table.primary, 1, &[]) }
    }

    /// Adds an entry. A duplicate may be of any earlier one.
    ///
    /// # Errors
    /// As any read or write; 58030 when a temporary file cannot be read back.
    pub async fn put(&mut self, running: &Running, entry: &Entry) -> Result<Option<Duplicate>, SqlError> {
        self.sort.push(&entry.key, &entry.value);
        if self.sort.is_full() { Box::pin(self.load_sorted(running)).await } else { Ok(None) }
    }

    /// Hands all entries so far to the transaction. More may follow.
    ///
    /// # Errors
    /// As [`IndexLoad::put`].
    pub async fn flush(&mut self, running: &Running) -> Result<Option<Duplicate>, SqlError> {
        self.sort.end();
        self.load_sorted(running).await
    }

    async fn load_sorted(&mut self, running: &Running) -> Result<Option<Duplicate>, SqlError> {
        let transaction = &running.transaction;
        while let Some(batch) = self.sort.next().await? {
            if self.is_unique
                && let Some(value) = self.first_duplicate(transaction, &batch).await?
            {
                return Ok(Some(Duplicate(Bytes::copy_from_slice(value))));
            }
            self.write(running, &batch).await?;
            if let Some((last, _)) = batch.iter().next_back().filter(|(last, _)| **last > *self.greatest) {
                last.clone_into(&mut self.greatest);
            }
        }
        Ok(None)
    }

    async fn write(&mut self, running: &Running, batch: &BulkBatch) -> Result<(), SqlError> {
        let transaction = &running.transaction;
        let mut entries = batch.iter();

        if let Some((table_id, index_id)) = self.unrecorded {
            let stays_local = transaction.is_local(table_id) && batch.bytes() <= LOCAL_BATCH_BYTES_MAX;
            if stays_local || !Shortcut::BulkIndexBuild.is_taken() {
                for (key, value) in entries {
                    transaction.put(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)).await?;
                }
                return Ok(());
            }
            transaction.replicate(table_id).await?;

            // The first entry comes before: it keeps the statement from being rewound.
            self.unrecorded = None;
            transaction.put_invisible(entries.next()).await?;
            staged::begin(&running.resources.database, transaction, table_id, index_id).await?;
        }
        Ok(transaction.put_invisible(entries).await?)
    }

    async fn first_duplicate<'b>(
        &self,
        transaction: &Transaction,
        batch: &'b BulkBatch,
    ) -> Result<Option<&'b [u8]>, SqlError> {
        if let Some((_, (_, value))) = batch.iter().zip(batch.iter().skip(1)).find(|(one, next)| one.0 == next.0) {
            return Ok(Some(value));
        }
        let doubtful = Vec::from_iter(batch.iter().take_while(|(key, _)| **key <= *self.greatest));
        for some in doubtful.chunks(KEYS_AT_ONCE) {
            let keys = Vec::from_iter(some.iter().map(|(key, _)| Bytes::copy_from_slice(key)));
            let options = GetOptions { kind: ReadKind::Unverified, ..GetOptions::default() };
            let found = transaction.get_within(&keys, options, usize::MAX).await?;
            if let Some(at) = found.iter().position(Option::is_some) {
                return Ok(Some(some[at].1));
            }
        }
        Ok(None)
    }
}
