//! Support for writing the members of a hierarchy. A statement's own expressions see each row as one of the named table.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use sql_catalog::{Hierarchy, Table};
use sql_context::Row;
use sql_error::SqlError;
use sql_types::Datum;

/// Relates the columns of a member to those of its hierarchy's root.
#[derive(Debug)]
pub(super) struct MemberLayout {
    pub hierarchy: Arc<Hierarchy>,
    pub table: Arc<Table>,
    /// The position in the member of each visible column, by its position in the root.
    pub positions: BTreeMap<usize, usize>,
}

/// A part of a plan for each table that has needed one so far. Most statements write few of a table's partitions.
pub(super) struct PerTable<T>(Mutex<BTreeMap<u32, Arc<T>>>);

impl MemberLayout {
    pub fn new(hierarchy: &Arc<Hierarchy>, id: u32) -> Result<Arc<Self>, SqlError> {
        let table = hierarchy.member(id)?.table.clone();
        let positions = hierarchy.root.positions_in(&table)?.into_iter().collect();
        Ok(Arc::new(MemberLayout { hierarchy: hierarchy.clone(), table, positions }))
    }

    /// The visible columns of a row of the hierarchy, in the member's positions.
    pub fn to_member(&self, row: &[Datum]) -> Row {
        let mut converted = vec![Datum::Null; self.table.columns.len()];
        self.positions.iter().for_each(|(root, own)| converted[*own] = row[*root].clone());
        converted
    }

    /// A member's row as a row of the hierarchy, with its locator. Values after the member's columns are kept at the end.
    pub fn to_root(&self, row: &[Datum]) -> Row {
        let mut converted = vec![Datum::Null; self.hierarchy.root.columns.len()];
        self.positions.iter().for_each(|(root, own)| converted[*root] = row[*own].clone());

        let member = self.hierarchy.member(self.table.id).expect("the table was found among the members");
        converted
            .extend(self.hierarchy.locator(member, self.table.primary_positions.iter().map(|at| row[*at].clone())));
        converted.extend_from_slice(&row[self.table.columns.len()..]);
        converted
    }
}

impl<T> Default for PerTable<T> {
    fn default() -> Self {
        PerTable(Mutex::default())
    }
}

impl<T> PerTable<T> {
    pub fn get_or_bind(&self, id: u32, bind: impl FnOnce() -> Result<T, SqlError>) -> Result<Arc<T>, SqlError> {
        if let Some(known) = self.0.lock().get(&id) {
            return Ok(known.clone());
        }
        let bound = Arc::new(bind()?);
        self.0.lock().insert(id, bound.clone());
        Ok(bound)
    }
}

/// Whether a trigger could tell in which order the rows of different members are written.
pub(super) fn observes_order(hierarchy: &Hierarchy) -> bool {
    hierarchy.tables_with_code.iter().any(|table| !table.triggers.is_empty())
}

/// Splits items into batches of one table each. With `keeps_order`, only adjacent items share a batch.
pub(super) fn batches_by_table<T>(items: impl IntoIterator<Item = (u32, T)>, keeps_order: bool) -> Vec<(u32, Vec<T>)> {
    let mut batches: Vec<(u32, Vec<T>)> = Vec::new();
    let mut open = BTreeMap::new();
    for (table, item) in items {
        if keeps_order && !open.contains_key(&table) {
            open.clear();
        }
        let batch = *open.entry(table).or_insert(batches.len());
        if batch == batches.len() {
            batches.push((table, Vec::new()));
        }
        batches[batch].1.push(item);
    }
    batches
}
