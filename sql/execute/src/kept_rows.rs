//! Rows that are held in memory and counted against the client's budget.

use sql_context::Row;
use sql_context::memory::{ClientMemory, Hold, PIECE_BYTES};
use sql_error::SqlError;
use sql_types::row_bytes;

/// Rows that a statement keeps, counted.
#[derive(Debug)]
pub struct KeptRows {
    rows: Vec<Row>,
    hold: Hold,
    /// What is not held yet.
    rest_bytes: usize,
}

impl KeptRows {
    /// None yet.
    pub fn new(memory: &ClientMemory) -> Self {
        KeptRows { rows: Vec::new(), hold: memory.nothing(), rest_bytes: 0 }
    }

    /// Keeps a row.
    ///
    /// # Errors
    /// 53200.
    pub fn push(&mut self, row: Row) -> Result<(), SqlError> {
        self.rest_bytes += row_bytes(&row);
        if self.rest_bytes >= PIECE_BYTES {
            self.hold.grow(std::mem::take(&mut self.rest_bytes))?;
        }
        self.rows.push(row);
        Ok(())
    }

    /// The rows so far.
    pub fn rows(&self) -> &[Row] {
        &self.rows
    }

    /// The rows, and what they hold: to be dropped after them.
    pub fn into_parts(self) -> (Vec<Row>, Hold) {
        (self.rows, self.hold)
    }
}
