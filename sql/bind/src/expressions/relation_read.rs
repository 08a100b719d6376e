//! Records which columns of which relations a historical statement reads, and with whose privileges.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use sql_catalog::{ColumnDescriptor, Table};

/// One mention of a table or a view.
#[derive(Debug)]
pub struct RelationRead {
    /// The relation.
    pub table: Arc<Table>,
    /// Whether its descendants are left out.
    pub is_only: bool,
    /// The role whose privileges and policies apply.
    pub role: u32,
    /// Whether the statement itself names it, which needs USAGE on its schema.
    pub is_direct: bool,
    /// The reads of its query or its policies, at any depth.
    pub nested: Vec<Arc<RelationRead>>,
    /// Whether the column at each position is used.
    pub(crate) is_used: Vec<AtomicBool>,
}

impl RelationRead {
    /// The columns that need the SELECT privilege. REQUIRES: the whole statement is bound.
    pub fn columns(&self) -> impl Iterator<Item = &ColumnDescriptor> {
        let all = self.table.columns.iter().zip(&self.is_used);
        all.filter(|(_, is_used)| is_used.load(Ordering::Relaxed)).map(|(column, _)| column)
    }

    pub(crate) fn use_column(&self, position: usize) {
        self.is_used[position].store(true, Ordering::Relaxed);
    }
}
