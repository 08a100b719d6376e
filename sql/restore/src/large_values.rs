//! Reads a table's rows from a backup, with their large values.
//!
//! Values are sorted like their rows, so one pass over each of the two spans joins them.

use std::collections::VecDeque;

use bytes::Bytes;
use sql_backup::{Access, Node, Piece, Rows, Snapshot, Store};
use sql_catalog::{IndexKeys, TableDescriptor};
use sql_error::SqlError;
use sql_execute::large_values::{missing_keys, with_stored_values};

/// A cursor over the large values of one table.
pub(crate) struct BackedUpValues<'a> {
    node: &'a Node,
    access: &'a Access,
    pieces: std::vec::IntoIter<Piece>,
    reader: Option<Rows>,
    /// The keys and values that were read, and not passed yet.
    batch: VecDeque<(Bytes, Bytes)>,
}

impl<'a> BackedUpValues<'a> {
    /// For a table as the backup has it.
    pub fn new(
        node: &'a Node,
        access: &'a Access,
        snapshot: &Snapshot,
        table: &TableDescriptor,
    ) -> Result<Self, SqlError> {
        let keys = IndexKeys::of_large_values(table.id, &table.primary);
        let pieces = keys.map(|keys| snapshot.pieces(table.id, keys.id())).transpose()?.unwrap_or_default();
        Ok(BackedUpValues { node, access, pieces: pieces.into_iter(), reader: None, batch: VecDeque::new() })
    }

    /// A row with its values; `None` if it has them all. REQUIRES: rows are given in key order.
    pub async fn complete(&mut self, key: &[u8], row: &[u8]) -> Result<Option<Bytes>, SqlError> {
        let (missing, keys) = missing_keys(key, row, &|_| true)?;
        if missing.is_empty() {
            return Ok(None);
        }

        let mut stored = Vec::new();
        for key in &keys {
            stored.push(self.seek(key).await?);
        }
        with_stored_values(row, &missing, &stored).map(Some)
    }

    async fn seek(&mut self, wanted: &Bytes) -> Result<Option<Bytes>, SqlError> {
        loop {
            while let Some((key, value)) = self.batch.pop_front_if(|(key, _)| *key <= *wanted) {
                if key == *wanted {
                    return Ok(Some(value));
                }
            }
            if !self.batch.is_empty() || !self.read_on().await? {
                return Ok(None);
            }
        }
    }

    /// Returns `false` at the end.
    async fn read_on(&mut self) -> Result<bool, SqlError> {
        if let Some(reader) = &mut self.reader
            && let Some(batch) = reader.next().await?
        {
            self.batch.extend(batch.iter().map(|(key, value)| (key.to_vec().into(), value.to_vec().into())));
            return Ok(true);
        }

        let Some(piece) = self.pieces.next() else { return Ok(false) };
        self.reader = Some(Rows::beside(Store::open(self.node, self.access)?, piece));
        Ok(true)
    }
}
