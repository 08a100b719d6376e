//! The entries that rows must have in a vector index, given their locators (`vector_entry_is_reachable`).

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use sql_catalog::{IndexDescriptor, Table};
use sql_vector::{Space, code};
use txn::LockStrength;

use super::Result;
use super::tree::{Target, Tree};
use crate::Running;
use crate::codec::placement::{IndexedRow, Placement};
use crate::codec::{Entry, row_key_of_entry};
use crate::vector_state::column::point_of;
use crate::vector_state::keys::{NodeId, TreeKeys};

/// The trees whose leaves are remembered.
const TREES_MAX: usize = 64;

/// Remembers the leaves of the trees that it has met.
pub(crate) struct Resolver<'a> {
    running: &'a Running,
    trees: BTreeMap<TreeKeys, Leaves<'a>>,
}

struct Leaves<'a> {
    tree: Tree<'a>,
    space: Space,
    centroids: BTreeMap<NodeId, Arc<[f32]>>,
}

impl<'a> Resolver<'a> {
    pub fn new(running: &'a Running) -> Self {
        Resolver { running, trees: BTreeMap::new() }
    }

    /// For each row, its entry and its locator. If the locator names no leaf that searches read, they are keys that cannot
    /// exist.
    pub async fn entries(&mut self, table: &Table, rows: &[IndexedRow<'_>]) -> Result<Vec<Vec<Entry>>> {
        let placements = rows.iter().map(|row| Placement::of(table, *row)).collect::<Result<Vec<_>>>()?;
        let locators = placements.iter().flatten().map(|own| own.tree.locator(&own.primary_key)).collect();
        let mut stored = self.running.transaction.get_many(locators, LockStrength::None).await?.into_iter();

        let mut entries = Vec::new();
        for placement in placements {
            entries.push(match placement {
                Some(placement) => {
                    let leaf = stored.next().flatten().as_deref().and_then(NodeId::from_bytes);
                    self.resolve(&placement, leaf).await?.into()
                }
                None => Vec::new(),
            });
        }
        Ok(entries)
    }

    async fn resolve(&mut self, placement: &Placement<'_>, leaf: Option<NodeId>) -> Result<[Entry; 2]> {
        let reserved = placement.reserved_leaf();
        if reserved != NodeId::INITIAL {
            return Ok(placement.entries(reserved, Vec::new()));
        }

        let Leaves { tree, space, centroids } = self.leaves(placement).await?;
        Ok(match leaf.and_then(|leaf| centroids.get_key_value(&leaf)) {
            Some((leaf, centroid)) => {
                placement.entries(*leaf, code::encode(&point_of(space, placement.vector), centroid))
            }
            None if tree.has_initial_leaf() => placement.entries(NodeId::INITIAL, Vec::new()),
            None => placement.entries(NodeId::ROOT, Vec::new()),
        })
    }

    async fn leaves(&mut self, placement: &Placement<'_>) -> Result<&Leaves<'a>> {
        if self.trees.get(&placement.tree).is_none_or(|known| known.tree.has_moved()) {
            let Running { transaction, resources, .. } = self.running;
            let mut tree = Tree::open(transaction, &resources.vectors, placement.tree.clone()).await?;
            let space = placement.column.space(tree.head.as_ref().map_or(0, |head| head.seed));

            let all = tree.nearest_leaves(Target::at(&[]), usize::MAX).await?;
            let centroids = all.into_iter().map(|leaf| (leaf.id, leaf.centroid)).collect();
            if self.trees.len() >= TREES_MAX {
                self.trees.clear();
            }
            self.trees.insert(placement.tree.clone(), Leaves { tree, space, centroids });
        }
        Ok(&self.trees[&placement.tree])
    }
}

/// The key of the row that an entry or a locator belongs to; `None` for the tree's other keys.
pub(crate) fn row_key_of(table: &Table, index: &IndexDescriptor, key: &Bytes) -> Option<Bytes> {
    let tree = TreeKeys::of_key(table, index, key)?;
    match key[tree.0.len()..].split_first()? {
        (b'e', _) => Some(row_key_of_entry(table, &tree.primary_key(key))),
        (b'l', primary_key) => Some(row_key_of_entry(table, primary_key)),
        _ => None,
    }
}
