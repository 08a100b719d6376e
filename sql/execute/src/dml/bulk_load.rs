//! The unique keys of a table that is loaded while nobody else can see it.
//!
//! Its rows go to the ranges as sorted runs, and nobody competes for their keys. A key above all that its index has is free, so that
//! data which comes in order is not looked up at all. Any other is read, without a lock.

use std::collections::BTreeMap;

use bytes::Bytes;
use sql_catalog::{IndexDescriptor, Table};
use sql_context::Row;
use sql_error::SqlError;
use sql_types::row_bytes;
use txn::{ReadKind, ScanRequest, Transaction};

/// A query whose first batch is smaller has mostly no second, and its rows go with the commit.
const LOADED_BYTES_MIN: usize = 64 << 10;

/// See the module.
#[derive(Debug)]
pub struct BulkLoad {
    /// By index; empty for one that has no key.
    greatest: BTreeMap<u32, Bytes>,
}

impl BulkLoad {
    /// For a table that nobody else can see; `None` if it must be written as any other is. That is so where the transaction may have
    /// deleted a key which the load brings again: its deletion would lie above the loaded row, and hide it.
    ///
    /// # Errors
    /// As any read.
    pub async fn begin(table: &Table, transaction: &Transaction) -> Result<Option<Self>, SqlError> {
        if table.indexes.iter().any(IndexDescriptor::is_checked_afterwards) {
            return Ok(None);
        }
        let mut greatest = BTreeMap::new();
        for index in
            table.all_indexes().filter(|_| table.has_primary_key || table.indexes.iter().any(|index| index.unique))
        {
            let (start, end) = table.index_span(index);
            if transaction.may_have_written(&start, &end) {
                return Ok(None);
            }
            greatest.insert(index.index_id, last_key(transaction, ScanRequest::over(start, end)).await?);
        }
        Ok(Some(BulkLoad { greatest }))
    }

    /// The same for the rows of a query, of which these are the first; `None` also if they are few.
    pub(super) async fn for_query(
        table: &Table,
        transaction: &Transaction,
        first: &[Row],
    ) -> Result<Option<Self>, SqlError> {
        let is_large = first.iter().map(|row| row_bytes(row)).sum::<usize>() >= LOADED_BYTES_MIN;
        if is_large { BulkLoad::begin(table, transaction).await } else { Ok(None) }
    }

    /// Notes a key that is about to be loaded. Answers whether it lies above all before it.
    pub(super) fn rises(&mut self, index: &IndexDescriptor, key: &Bytes) -> bool {
        let below = self.greatest.get_mut(&index.index_id).filter(|greatest| **greatest < *key);
        below.map(|greatest| greatest.clone_from(key)).is_some()
    }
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
