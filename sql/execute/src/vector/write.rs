//! Adds and removes the entries of rows, in the transaction that writes the rows.
//!
//! An insert reads only the head and the fence, and so conflicts neither with other inserts nor with a split.

use std::collections::BTreeMap;

use sql_catalog::Table;
use sql_context::cpu::TimeSlice;
use sql_vector::code;
use txn::LockStrength;

use super::Result;
use super::tree::Tree;
use crate::Running;
use crate::codec::Entry;
use crate::codec::placement::{IndexedRow, Placement};
use crate::vector_state::column::point_of;
use crate::vector_state::keys::NodeId;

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
