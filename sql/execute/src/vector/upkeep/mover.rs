//! Moves entries to their nearest open leaves, each together with its locator. It skips the rows that clients have locked.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::future::try_join_all;
use sql_context::cpu::TimeSlice;
use sql_vector::code;
use txn::{LockStrength, ReadKind, ScanRequest, Transaction};

use super::{Organizer, Step, Task};
use crate::vector::tree::{Tree, UNVERIFIED};
use crate::vector::{Result, corrupt};
use crate::vector_state::column::point_of;
use crate::vector_state::keys::{NodeId, TreeKeys};
use crate::vector_state::nodes::LeafSizes;

/// The entries that one transaction moves, unless their points would take more than these bytes.
const BATCH_ENTRIES: usize = 512;
const BATCH_BYTES: usize = 8 << 20;

pub(super) struct Mover<'a> {
    organizer: &'a Organizer<'a>,
    tree: &'a TreeKeys,
    /// The number of entries that each leaf has received.
    received: BTreeMap<NodeId, usize>,
}

impl<'a> Mover<'a> {
    pub fn new(organizer: &'a Organizer<'a>, tree: &'a TreeKeys) -> Self {
        Mover { organizer, tree, received: BTreeMap::new() }
    }

    /// Moves all entries of a draining leaf that it can.
    pub async fn drain(&mut self, leaf: NodeId) -> Result<()> {
        let max_rows = self.batch_entries() as u64;
        let mut rest = Some(ScanRequest { max_rows, kind: ReadKind::Unverified, ..self.tree.entries(leaf) });
        while let Some(request) = rest {
            let page = self.organizer.begin()?.scan(&request).await?;
            self.reassign(leaf, &Vec::from_iter(page.rows.iter().map(|entry| self.tree.primary_key(&entry.key))))
                .await?;
            rest = page.resume.map(|span| request.resumed(span));
        }
        Ok(())
    }

    /// Moves these entries of a leaf, unless it is their nearest open one.
    pub async fn reassign(&mut self, leaf: NodeId, primary_keys: &[Bytes]) -> Result<()> {
        for batch in primary_keys.chunks(self.batch_entries()) {
            let this = &*self;
            let moved =
                this.organizer.transact(|transaction| async move { this.move_in(&transaction, leaf, batch).await });
            for target in moved.await? {
                *self.received.entry(target).or_default() += 1;
            }
        }
        Ok(())
    }

    /// The checks of the leaves that may have become large.
    pub fn into_tasks(self) -> Vec<Task> {
        let grown = self.received.into_iter().filter(|(_, entries)| *entries >= LeafSizes::current().target / 8);
        grown.map(|(leaf, _)| Task::on(self.tree, Step::Check { leaf, may_merge: false })).collect()
    }

    fn batch_entries(&self) -> usize {
        (BATCH_BYTES / (size_of::<f32>() * self.organizer.column.space(0).dimensions())).clamp(1, BATCH_ENTRIES)
    }

    /// Returns the new leaf of each entry that has moved.
    async fn move_in(&self, transaction: &Transaction, from: NodeId, primary_keys: &[Bytes]) -> Result<Vec<NodeId>> {
        let Organizer { resources, column, reader, .. } = self.organizer;
        let mut tree = Tree::open_for_writing(transaction, &resources.vectors, self.tree.clone()).await?;
        let space = column.space(tree.head.as_ref().ok_or_else(|| corrupt("entries move without a head"))?.seed);

        // Every change of a row's vector rewrites its locator, so the rows need no verification.
        let primary_keys = self.lock(transaction, from, primary_keys).await?;
        let mut points = Vec::new();
        let fetched = reader.fetch(transaction, &primary_keys, UNVERIFIED, |row| {
            points.push((&primary_keys[row.at], point_of(&space, &row.vector)));
            Ok(())
        });
        fetched.await?;

        let (mut targets, mut slice) = (Vec::new(), TimeSlice::begin());
        for (primary_key, point) in points {
            slice.give_way().await;
            let leaf = tree.leaf_for(&point, primary_key).await?;
            if leaf.id != from {
                transaction.delete(self.tree.entry(from, primary_key)).await?;
                transaction
                    .put(self.tree.entry(leaf.id, primary_key), code::encode(&point, &leaf.centroid).into())
                    .await?;
                transaction.put(self.tree.locator(primary_key), Bytes::copy_from_slice(&leaf.id.to_bytes())).await?;
                targets.push(leaf.id);
            }
        }
        Ok(targets)
    }

    /// Locks the locators that are free. Returns the primary keys of those that still name the leaf.
    async fn lock(&self, transaction: &Transaction, leaf: NodeId, primary_keys: &[Bytes]) -> Result<Vec<Bytes>> {
        let mut locked = Vec::from_iter(primary_keys.iter().map(|key| (key, self.tree.locator(key))));
        let locators = |locked: &[(&Bytes, Bytes)]| Vec::from_iter(locked.iter().map(|(_, locator)| locator.clone()));
        if !transaction.try_upgrade_locks(&locators(&locked)).await? {
            let each = locked.iter().map(|(_, locator)| transaction.try_upgrade_locks(std::slice::from_ref(locator)));
            let mut granted = try_join_all(Vec::from_iter(each)).await?.into_iter();
            locked.retain(|_| granted.next() == Some(true));
        }

        let stored = transaction.get_many(locators(&locked), LockStrength::None).await?;
        let is_in_leaf = |stored: &Option<Bytes>| stored.as_deref().and_then(NodeId::from_bytes) == Some(leaf);
        Ok(locked
            .into_iter()
            .zip(stored)
            .filter(|(_, stored)| is_in_leaf(stored))
            .map(|((key, _), _)| key.clone())
            .collect())
    }
}
