//! Reading the rows that a path leads to, page by page.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use txn::{LockStrength, OwnWrites, ScanRequest, Transaction};

use super::access::{Access, IndexSpan, Target};
use crate::catalog::Table;
use crate::dml::codec::{decode_row, row_key_of_entry};
use crate::error::SqlError;
use crate::index_scan::IndexScan;
use crate::memory::Hold;
use crate::scalar::{EvalContext, Scalar};
use crate::types::{Datum, row_bytes};

/// How many bytes of rows a page has.
const PAGE_BYTES: u64 = 256 << 10;
/// How many entries of a secondary index are followed at once.
const ENTRIES: u64 = 512;

/// A row that is changed is there as it was, as it becomes, and as it is written.
const COPIES: usize = 3;

/// One row found: its key, and a datum for each of the table's columns.
#[derive(Debug)]
pub(crate) struct FoundRow {
    pub key: Bytes,
    pub row: Vec<Datum>,
}

/// Reads the rows of one access, page by page.
pub(crate) struct Reader {
    table: Arc<Table>,
    filter: Option<Scalar>,
    lock: LockStrength,
    own_writes: OwnWrites,
    todo: Todo,
}

enum Todo {
    Nothing,
    Rows(VecDeque<Bytes>),
    Primary(IndexScan),
    /// Entries that are followed already, then those of the span, if there are more.
    Secondary(VecDeque<Bytes>, IndexScan),
}

impl Reader {
    /// Starts to read. For a statement that changes rows, `lock` is exclusive. What the statement itself writes meanwhile does not show.
    pub fn new(
        table: Arc<Table>,
        access: &Access,
        context: &EvalContext<'_>,
        lock: LockStrength,
    ) -> Result<Reader, SqlError> {
        // The one row is read before anything is written.
        let own_writes = if access.is_point() { OwnWrites::All } else { OwnWrites::BeforeStatement };
        let scan = |IndexSpan { keys, start, end, is_one_value }, lock| {
            IndexScan::new(keys, ScanRequest { lock, own_writes, ..ScanRequest::over(start, end) }, is_one_value)
        };
        let todo = match access.path.resolve(&table, context)? {
            Target::Nothing => Todo::Nothing,
            Target::Rows(keys) => Todo::Rows(keys.into()),
            Target::Primary(span) => Todo::Primary(scan(span, lock)),
            Target::Secondary(span) => Todo::Secondary(VecDeque::new(), scan(span, LockStrength::None)),
        };
        Ok(Reader { table, filter: access.filter.clone(), lock, own_writes, todo })
    }

    /// The next rows, perhaps none; `None` at the end.
    pub async fn next(
        &mut self,
        transaction: &Transaction,
        params: &EvalContext<'_>,
    ) -> Result<Option<Vec<FoundRow>>, SqlError> {
        let todo = std::mem::replace(&mut self.todo, Todo::Nothing);
        let mut found = Vec::new();
        match todo {
            Todo::Nothing => return Ok(None),
            Todo::Rows(mut keys) => {
                self.fetch(transaction, &mut keys, params, &mut found).await?;
                if !keys.is_empty() {
                    self.todo = Todo::Rows(keys);
                }
            }
            Todo::Primary(mut scan) => {
                for row in scan.next(transaction, 0, PAGE_BYTES).await? {
                    self.accept(row.key, &row.value, params, &mut found)?;
                }
                if !scan.is_done() {
                    self.todo = Todo::Primary(scan);
                }
            }
            Todo::Secondary(mut keys, mut scan) => {
                if keys.is_empty() {
                    let entries = scan.next(transaction, ENTRIES, 0).await?;
                    keys = entries.iter().map(|entry| row_key_of_entry(&self.table, &entry.value)).collect();
                }
                self.fetch(transaction, &mut keys, params, &mut found).await?;
                if !keys.is_empty() || !scan.is_done() {
                    self.todo = Todo::Secondary(keys, scan);
                }
            }
        }
        Ok(Some(found))
    }

    /// All rows. They are held, with what they are going to be replaced by.
    pub async fn collect(
        mut self,
        transaction: &Transaction,
        params: &EvalContext<'_>,
        held: &mut Hold,
    ) -> Result<Vec<FoundRow>, SqlError> {
        let mut all = Vec::new();
        while let Some(mut rows) = self.next(transaction, params).await? {
            held.grow(COPIES * rows.iter().map(|found| found.key.len() + row_bytes(&found.row)).sum::<usize>())?;
            all.append(&mut rows);
        }
        Ok(all)
    }

    /// The rows of the first keys: as many as hold about a page. They are taken off the list.
    async fn fetch(
        &self,
        transaction: &Transaction,
        keys: &mut VecDeque<Bytes>,
        params: &EvalContext<'_>,
        found: &mut Vec<FoundRow>,
    ) -> Result<(), SqlError> {
        if keys.len() == 1
            && self.own_writes == OwnWrites::All
            && let Some(key) = keys.pop_front()
        {
            if let Some(value) = transaction.get(key.clone(), self.lock).await? {
                self.accept(key, &value, params, found)?;
            }
            return Ok(());
        }
        if keys.is_empty() {
            return Ok(());
        }
        let values = transaction.get_within(keys.make_contiguous(), self.lock, self.own_writes, PAGE_BYTES as usize);
        let values = values.await?;
        for (key, value) in keys.drain(..values.len()).zip(values) {
            if let Some(value) = value {
                self.accept(key, &value, params, found)?;
            }
        }
        Ok(())
    }

    fn accept(
        &self,
        key: Bytes,
        value: &[u8],
        params: &EvalContext<'_>,
        found: &mut Vec<FoundRow>,
    ) -> Result<(), SqlError> {
        let row = decode_row(&self.table, value)?;
        if let Some(filter) = &self.filter
            && !filter.eval_condition(&EvalContext { row: &row, ..*params })?
        {
            return Ok(());
        }
        found.push(FoundRow { key, row });
        Ok(())
    }
}
