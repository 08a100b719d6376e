//! Reads an index that the job has loaded.

use std::sync::Arc;

use sql_backup::Node;
use sql_catalog::{IndexDescriptor, IndexKeys, Table};
use sql_error::SqlError;
use sql_execute::large_values::{PageLoader, Wanted};
use txn::{KeyValue, ScanRequest, Transaction, TxnOptions};

const PAGE_BYTES: u64 = 256 << 10;

/// A transaction that sees the job's loads, and keeps no record of its reads.
pub(super) fn begin_reader(node: &Node) -> Result<Arc<Transaction>, SqlError> {
    Ok(node.database.begin(TxnOptions { as_of: Some(node.database.now()?), ..TxnOptions::default() })?)
}

/// A scan of one index, page by page.
pub(super) struct IndexScan {
    transaction: Arc<Transaction>,
    request: Option<ScanRequest>,
    large_values: PageLoader,
}

impl IndexScan {
    pub fn new(node: &Node, table: &Table, index: &IndexDescriptor) -> Result<Self, SqlError> {
        Ok(IndexScan::within(begin_reader(node)?, table.keys(index)))
    }

    pub fn within(transaction: Arc<Transaction>, keys: IndexKeys) -> Self {
        let (start, end) = keys.span();
        let request = ScanRequest { max_bytes: PAGE_BYTES, ..ScanRequest::over(start, end) };
        IndexScan { transaction, request: Some(request), large_values: PageLoader::default() }
    }

    pub async fn next_page(&mut self) -> Result<Option<Vec<KeyValue>>, SqlError> {
        let Some(request) = self.request.take() else { return Ok(None) };
        let page = self.transaction.scan(&request).await?;
        self.request = page.resume.map(|rest| request.resumed(rest));
        Ok(Some(page.rows))
    }

    /// The next page of a primary index, with the wanted large values.
    pub async fn next_rows(&mut self, is_wanted: Wanted<'_>) -> Result<Option<Vec<KeyValue>>, SqlError> {
        let Some(request) = self.request.take() else { return Ok(None) };
        let page = self.large_values.scan(&self.transaction, &request, is_wanted).await?;
        self.request = page.resume.map(|rest| request.resumed(rest));
        Ok(Some(page.rows))
    }
}
