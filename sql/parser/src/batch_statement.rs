//! An UPDATE or DELETE that commits in batches.

use crate::dml::{Body, Dml, Write};

/// `BATCH [LIMIT rows] [DETACHED] {UPDATE … | DELETE …}`.
#[derive(Clone, Debug)]
pub struct BatchStatement {
    /// The rows of the table in one batch.
    pub rows: Option<u64>,
    /// It returns without waiting for its job.
    pub is_detached: bool,
    /// The UPDATE or DELETE. It has no WITH, RETURNING or cursor.
    pub dml: Dml,
    /// Its text up to WHERE.
    pub head: String,
    /// The text of its condition.
    pub condition: Option<String>,
}

impl BatchStatement {
    /// The body of [`BatchStatement::dml`].
    pub fn write(&self) -> &Write {
        match &self.dml.body {
            Body::Write(write) => write,
            Body::Query(_) => unreachable!("the grammar accepts only UPDATE and DELETE"),
        }
    }
}
