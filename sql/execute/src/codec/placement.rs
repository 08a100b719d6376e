//! The keys of a row in a vector index.

use bytes::Bytes;
use sql_catalog::{IndexDescriptor, Table};
use sql_error::SqlError;
use sql_types::Datum;

use super::{Entry, check_size, is_indexed, key_prefix, primary_key};
use crate::vector_state::column::VectorColumn;
use crate::vector_state::keys::{NodeId, TreeKeys};

/// A row with its virtual columns, and one of its table's vector indexes.
pub(crate) type IndexedRow<'r> = (&'r IndexDescriptor, &'r [Datum]);

/// What decides the keys of a row in a vector index.
pub(crate) struct Placement<'r> {
    pub tree: TreeKeys,
    pub primary_key: Vec<u8>,
    pub column: VectorColumn,
    pub vector: &'r Datum,
}

impl<'r> Placement<'r> {
    /// `None` if the index is partial, and excludes the row.
    pub fn of(table: &Table, (index, row): IndexedRow<'r>) -> Result<Option<Self>, SqlError> {
        if !is_indexed(table, index, row) {
            return Ok(None);
        }

        let column = VectorColumn::of(table, index)?;
        let positions = table.index_positions(index);
        let prefix = key_prefix(table, index, positions[..positions.len() - 1].iter().map(|at| &row[*at]))?;
        let (tree, primary_key) = (TreeKeys::new(table, index, &prefix), primary_key(table, row)?);

        // Zero bytes take the most room in the engine, so the key fits any other leaf too.
        check_size(&tree.entry(NodeId::INITIAL, &primary_key), table, index)?;
        Ok(Some(Placement { tree, primary_key, column, vector: &row[column.position] }))
    }

    pub fn reserved_leaf(&self) -> NodeId {
        self.column.reserved_leaf(self.vector)
    }

    /// Its entry in a leaf, and its locator.
    pub fn entries(&self, leaf: NodeId, code: Vec<u8>) -> [Entry; 2] {
        let locator = (self.tree.locator(&self.primary_key), Bytes::copy_from_slice(&leaf.to_bytes()));
        [(self.tree.entry(leaf, &self.primary_key), code.into()), locator].map(|(key, value)| Entry {
            key,
            value,
            is_exclusive: false,
        })
    }
}

/// The keys of a row in an index that has not been organized yet. They follow from the row alone, as builds require.
pub(crate) fn initial_entries(table: &Table, index: &IndexDescriptor, row: &[Datum]) -> Result<Vec<Entry>, SqlError> {
    let placement = Placement::of(table, (index, row))?;
    Ok(placement.into_iter().flat_map(|own| own.entries(own.reserved_leaf(), Vec::new())).collect())
}
