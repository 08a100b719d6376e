//! The rows of a table that is loaded while nobody else can see it: each index gets its entries as [sorted runs](crate::IndexLoad).
//!
//! So a key that comes twice is found late, at the end of the statement if keys come in no order.

use bytes::Bytes;
use shortcuts::Shortcut;
use sql_catalog::{IndexDescriptor, Table};
use sql_context::Row;
use sql_error::SqlError;
use sql_types::row_bytes;
use txn::{GetOptions, KeyValue, ReadKind, ScanRequest, Transaction};

use super::exclusion::unique_violation;
use super::rules::Rules;
use crate::codec::{index_entries_as, row_key_of_entry};
use crate::large_values::{ValueLoad, ValueLoader, decode_present};
use crate::regional::{first_duplicate, is_unique_over_regions};
use crate::{Duplicate, IndexLoad, Running};

/// A query whose first batch is smaller has mostly no second, and its rows go with the commit.
const LOADED_BYTES_MIN: usize = 64 << 10;

/// See the module. Its statement ends with [`BulkLoad::flush`].
pub struct BulkLoad {
    /// In the order of [`sql_catalog::TableDescriptor::all_indexes`].
    indexes: Vec<IndexLoad>,
    large_values: ValueLoad,
}

impl BulkLoad {
    /// For a table that nobody else can see; `None` if it must be written as any other is. That is so where the transaction may have
    /// deleted a key which the load brings again: its deletion would lie above the loaded row, and hide it.
    ///
    /// # Errors
    /// As any read.
    pub async fn begin(table: &Table, running: &Running) -> Result<Option<Self>, SqlError> {
        if table.is_partitioned() || table.indexes.iter().any(IndexDescriptor::is_checked_afterwards) {
            return Ok(None);
        }
        let has_keys = table.has_primary_key || table.indexes.iter().any(|index| index.unique);
        let mut indexes = Vec::new();
        for index in table.all_indexes() {
            let (start, end) = table.index_span(index);
            let greatest = match has_keys {
                true if running.transaction.may_have_written(&start, &end) => return Ok(None),
                true => last_key(&running.transaction, ScanRequest::over(start, end)).await?,
                false => Bytes::new(),
            };
            // Each flush reads such an index whole, so there must be only one, and no rows from earlier loads.
            let refers_to_itself = table.foreign_keys.iter().any(|key| key.referenced_table == table.id);
            if is_unique_over_regions(table, index) && (refers_to_itself || !greatest.is_empty()) {
                return Ok(None);
            }
            indexes.push(IndexLoad::new(running, table.id, index, 1 + table.indexes.len(), &greatest));
        }
        Ok(Shortcut::BulkLoad.is_taken().then_some(BulkLoad { indexes, large_values: ValueLoad::default() }))
    }

    /// The same for the rows of a query, of which these are the first; `None` also if they are few.
    pub(super) async fn for_query(table: &Table, running: &Running, first: &[Row]) -> Result<Option<Self>, SqlError> {
        let is_large =
            first.iter().map(|row| row_bytes(row)).sum::<usize>() >= Shortcut::BulkLoad.threshold(LOADED_BYTES_MIN);
        if is_large { BulkLoad::begin(table, running).await } else { Ok(None) }
    }

    /// Adds a row that the rules have admitted.
    pub(super) async fn put(&mut self, running: &Running, rules: &Rules, row: &Row) -> Result<(), SqlError> {
        let table = &*rules.table;
        for (at, index) in table.all_indexes().enumerate() {
            for mut entry in index_entries_as(table, index, row, running.jsonb_form(table))? {
                if at == 0 {
                    self.large_values.take_from(running, table, &mut entry).await?;
                }
                if let Some(duplicate) = self.indexes[at].put(running, &entry).await? {
                    return Err(Box::pin(self.violation(running, rules, at, duplicate)).await?);
                }
            }
        }
        Ok(())
    }

    /// Has all rows so far checked, and seen by the reads of the transaction.
    pub(crate) async fn flush(&mut self, running: &Running, rules: &Rules) -> Result<(), SqlError> {
        self.large_values.flush(running).await?;
        for at in 0..self.indexes.len() {
            if let Some(duplicate) = self.indexes[at].flush(running).await? {
                return Err(self.violation(running, rules, at, duplicate).await?);
            }
        }

        for (at, index) in rules.table.all_indexes().enumerate() {
            if rules.checks_other_regions(index)
                && let Some(entry) = first_duplicate(running, &rules.table, index).await?
            {
                return Err(self.violation(running, rules, at, Duplicate(entry.value)).await?);
            }
        }
        Ok(())
    }

    /// The error for a duplicate in the index at this place. It names the values of a row, which may have to be loaded for that.
    async fn violation(
        &mut self,
        running: &Running,
        rules: &Rules,
        at: usize,
        duplicate: Duplicate,
    ) -> Result<SqlError, SqlError> {
        let table = &*rules.table;
        let in_primary =
            if at == 0 { Some(Duplicate(duplicate.0.clone())) } else { self.indexes[0].flush(running).await? };
        if let Some(duplicate) = in_primary {
            let row = duplicate_row(running, table, &table.primary, duplicate).await?;
            return Ok(unique_violation(table, &table.primary, &row, running.functions()));
        }

        self.large_values.flush(running).await?;
        let index = &table.indexes[at - 1];
        let mut row = duplicate_row(running, table, index, duplicate).await?;
        rules.compute_virtual(running, &mut row).await?;
        Ok(unique_violation(table, index, &row, running.functions()))
    }
}

/// The row of a duplicate entry, without the values of index expressions. REQUIRES: the row of a secondary index's entry
/// has been written.
///
/// # Errors
/// Those of any read.
pub async fn duplicate_row(
    running: &Running,
    table: &Table,
    index: &IndexDescriptor,
    Duplicate(value): Duplicate,
) -> Result<Row, SqlError> {
    if index.index_id == table.primary.index_id {
        // The two rows may have overwritten each other's large values, which a key does not include.
        return decode_present(table, &value, |_| true);
    }

    let (transaction, key) = (&running.transaction, row_key_of_entry(table, &value));
    let options = GetOptions { kind: ReadKind::Unverified, ..GetOptions::default() };
    let found = transaction.get_within(std::slice::from_ref(&key), options, usize::MAX).await?.pop().flatten();
    let value = found.ok_or_else(|| SqlError::internal("a loaded entry has no row"))?;
    ValueLoader::new(transaction).decode_indexed(table, KeyValue { key, value }).await
}

async fn last_key(transaction: &Transaction, span: ScanRequest) -> Result<Bytes, SqlError> {
    let mut rest = Some(ScanRequest { reverse: true, max_rows: 1, kind: ReadKind::Unverified, ..span });
    while let Some(request) = rest {
        let mut page = transaction.scan(&request).await?;
        if let Some(last) = page.rows.pop() {
            return Ok(last.key);
        }
        rest = page.resume.map(|span| request.resumed(span));
    }
    Ok(Bytes::new())
}
