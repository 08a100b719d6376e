//! Adds and removes the entries of rows, in the transaction that writes the rows.
//!
//! An insert reads only the head and the fence, and so conflicts neither with other inserts nor with a split.

use std::collections::BTreeMap;

use bytes::Bytes;
use sql_catalog::{IndexDescriptor, Table};
use sql_context::cpu::TimeSlice;
use sql_types::Datum;
use sql_vector::code;
use txn::LockStrength;

use super::Result;
use super::column::{VectorColumn, point_of};
use super::keys::{NodeId, TreeKeys};
use super::tree::Tree;
use crate::Running;
use crate::codec::{Entry, check_size, is_indexed, key_prefix, primary_key};

/// A row with its virtual columns, and one of its table's vector indexes.
pub(crate) type IndexedRow<'r> = (&'r IndexDescriptor, &'r [Datum]);

/// What decides the keys of a row in a vector index.
pub(super) struct Placement<'r> {
    pub tree: TreeKeys,
    pub primary_key: Vec<u8>,
    pub column: VectorColumn,
    pub vector: &'r Datum,
}

impl<'r> Placement<'r> {
    /// `None` if the index is partial, and excludes the row.
    pub fn of(table: &Table, (index, row): IndexedRow<'r>) -> Result<Option<Self>> {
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
pub(crate) fn initial_entries(table: &Table, index: &IndexDescriptor, row: &[Datum]) -> Result<Vec<Entry>> {
    let placement = Placement::of(table, (index, row))?;
    Ok(placement.into_iter().flat_map(|own| own.entries(own.reserved_leaf(), Vec::new())).collect())
}

/// Writes the entries of new rows. REQUIRES: rows that had their primary keys have been [removed](remove).
pub(crate) async fn add(running: &Running, table: &Table, rows: &[IndexedRow<'_>]) -> Result<()> {
    let mut by_tree = BTreeMap::<_, Vec<_>>::new();
    for placement in placements(table, rows) {
        let placement = placement?;
        by_tree.entry(placement.tree.clone()).or_default().push(placement);
    }

    let (transaction, mut slice) = (&running.transaction, TimeSlice::begin());
    for (keys, placements) in by_tree {
        let mut tree = Tree::open_for_writing(transaction, &running.resources.vectors, keys).await?;
        let space = tree.head.as_ref().map(|head| placements[0].column.space(head.seed));
        for placement in placements {
            slice.give_way().await;
            let (leaf, code) = match (placement.reserved_leaf(), &space) {
                (NodeId::INITIAL, Some(space)) => {
                    let point = point_of(space, placement.vector);
                    let leaf = tree.leaf_for(&point, &placement.primary_key).await?;
                    (leaf.id, code::encode(&point, &leaf.centroid))
                }
                (reserved, _) => (reserved, Vec::new()),
            };

            for Entry { key, value, .. } in placement.entries(leaf, code) {
                transaction.put(key, value).await?;
            }
            running.resources.vector_upkeep.note_change(transaction, &tree.keys, leaf, false);
        }
    }
    Ok(())
}

/// Deletes the entries of old rows. Their locators are locked, so that upkeep leaves those entries where they are.
pub(crate) async fn remove(running: &Running, table: &Table, rows: &[IndexedRow<'_>]) -> Result<()> {
    // A row from before an online build may have a key that is too large for an entry.
    let may_have_entry =
        |placed: &Result<_>| !placed.as_ref().is_err_and(|error| error.code == sql_error::code::PROGRAM_LIMIT_EXCEEDED);
    let (transaction, placements) = (&running.transaction, placements(table, rows).filter(may_have_entry));
    let placements: Vec<Placement<'_>> = placements.collect::<Result<_>>()?;
    let locators = Vec::from_iter(placements.iter().map(|own| own.tree.locator(&own.primary_key)));
    let stored = transaction.get_many(locators.clone(), LockStrength::Exclusive).await?;

    for ((placement, locator), stored) in placements.iter().zip(locators).zip(stored) {
        // A backfill may yet write the row's initial entries, beneath these deletions.
        let leaf = stored.as_deref().and_then(NodeId::from_bytes).unwrap_or_else(|| placement.reserved_leaf());
        transaction.delete(placement.tree.entry(leaf, &placement.primary_key)).await?;
        transaction.delete(locator).await?;
        running.resources.vector_upkeep.note_change(transaction, &placement.tree, leaf, true);
    }
    Ok(())
}

fn placements<'r>(table: &Table, rows: &[IndexedRow<'r>]) -> impl Iterator<Item = Result<Placement<'r>>> {
    rows.iter().filter_map(|row| Placement::of(table, *row).transpose())
}
