//! The inner levels of one tree, as a transaction sees them.
//!
//! They are read without verification, so that a split conflicts with no client. If the transaction's snapshot moves past a
//! change of the tree, a stamp no longer matches, and the walk starts again from the head.

use std::collections::BTreeMap;
use std::sync::Arc;

use shortcuts::Shortcut;
use sql_error::{RetryScope, SqlError, code};
use sql_vector::Metric;
use sql_vector::code::Estimator;
use txn::{GetOptions, Isolation, LockStrength, ReadKind, Timestamp, Transaction};

use super::records::{Head, NodeRecord, decode, decode_centroid, decode_epoch};
use super::{Result, corrupt};
use crate::mutation::{self, Mutant};
use crate::vector_state::cache::{Cache, Item};
use crate::vector_state::keys::{NodeId, TreeKeys};
use crate::vector_state::nodes::{Child, Node};

/// An inner node with more children is split.
const CHILDREN_MAX: usize = 256;

/// A walk follows this many inner nodes of each level, and one more for so many wanted leaves.
const BEAM_MIN: usize = 3;
const LEAVES_PER_BEAM: usize = 4;

/// Of the children that their codes preselect, twice the wanted number and so many more are ranked exactly.
const SPARE_CHILDREN: usize = 8;

pub(super) const UNVERIFIED: GetOptions = GetOptions {
    lock: LockStrength::None,
    is_claim: false,
    skips_absent: false,
    own_writes: txn::OwnWrites::All,
    kind: ReadKind::Unverified,
};

pub(super) fn children_max() -> usize {
    Shortcut::VectorSplits.select(CHILDREN_MAX, CHILDREN_MAX, 4)
}

/// What to look for among the leaves.
#[derive(Clone, Copy)]
pub(super) struct Target<'a> {
    pub point: &'a [f32],
    pub metric: Metric,
    /// Decides between equal centroids, so that identical vectors spread over their leaves.
    pub salt: u32,
    /// Preselects the centroids by their codes.
    pub estimator: Option<&'a Estimator>,
}

impl<'a> Target<'a> {
    /// The Euclidean neighbors of a point, by exact distances.
    pub fn at(point: &'a [f32]) -> Self {
        Target { point, metric: Metric::Euclidean, salt: 0, estimator: None }
    }
}

pub(super) struct Tree<'a> {
    pub transaction: &'a Transaction,
    pub cache: &'a Cache,
    pub keys: TreeKeys,
    /// `None` until the initial leaf is split.
    pub head: Option<Head>,
    read_at: Timestamp,
    /// Nodes that were used lately, which saves lookups in the cache.
    nodes: BTreeMap<NodeId, Arc<Node>>,
}

impl<'a> Tree<'a> {
    pub async fn open(transaction: &'a Transaction, cache: &'a Cache, keys: TreeKeys) -> Result<Tree<'a>> {
        let mut tree = Tree { transaction, cache, keys, head: None, read_at: Timestamp::MIN, nodes: BTreeMap::new() };
        tree.follow_snapshot().await?;
        Ok(tree)
    }

    /// Opens a tree whose open leaves will not be removed before the transaction ends (`vector_entry_is_reachable`).
    ///
    /// # Errors
    /// 40001 if the snapshot's epoch is closed, and the snapshot cannot move.
    pub async fn open_for_writing(transaction: &'a Transaction, cache: &'a Cache, keys: TreeKeys) -> Result<Tree<'a>> {
        let mut tree = Tree::open(transaction, cache, keys).await?;
        if mutation::is(Mutant::VectorWriterSkipsFence) {
            return Ok(tree);
        }

        // The lock may be lost with a leaseholder, so the commit verifies the read as well.
        let options = GetOptions { lock: LockStrength::Share, kind: ReadKind::Fence, ..GetOptions::default() };
        loop {
            let epoch = tree.head.as_ref().map_or(0, |head| head.epoch);
            let fence = transaction.get_within(&[tree.keys.fence(epoch)], options, usize::MAX).await?.pop().flatten();
            if fence.as_deref().map(decode_epoch).transpose()?.is_none_or(|closed| closed < epoch) {
                return Ok(tree);
            }

            if !tree.has_moved() {
                transaction.try_refresh_to_now().await?;
            }
            if !tree.follow_snapshot().await? {
                return Err(reorganized(transaction));
            }
        }
    }

    /// Whether the transaction's snapshot has moved since the head was read.
    pub fn has_moved(&self) -> bool {
        self.read_at != self.transaction.read_timestamp()
    }

    /// Reads the head again if the snapshot has moved, and returns whether it has.
    pub async fn follow_snapshot(&mut self) -> Result<bool> {
        let has_moved = self.has_moved();
        while self.has_moved() {
            self.read_at = self.transaction.read_timestamp();
            let stored =
                self.transaction.get_within(&[self.keys.head()], UNVERIFIED, usize::MAX).await?.pop().flatten();
            self.head = stored.as_deref().map(decode).transpose()?;
        }
        Ok(has_moved)
    }

    /// Whether searches must read the initial leaf.
    pub fn has_initial_leaf(&self) -> bool {
        self.head.as_ref().is_none_or(|head| head.has_initial_leaf)
    }

    /// About the nearest `count` open leaves, the nearest first, with the draining ones among them. If the tree has no more
    /// open leaves than that, it returns all leaves but the reserved ones.
    pub async fn nearest_leaves(&mut self, target: Target<'_>, count: usize) -> Result<Vec<Child>> {
        let mut beam = BEAM_MIN.saturating_add(count / LEAVES_PER_BEAM);
        while let Some(head) = &self.head {
            let wants_all = count as u64 >= head.open_leaves;
            let (count, width) = if wants_all { (usize::MAX, usize::MAX) } else { (count, beam) };
            let Some((leaves, is_whole)) = self.walk(head.root_stamp, target, count, width).await? else {
                self.recover().await?;
                continue;
            };

            if is_whole || leaves.iter().filter(|leaf| !leaf.is_draining).count() == count {
                return Ok(leaves);
            }
            beam = beam.saturating_mul(2);
        }
        Ok(Vec::new())
    }

    /// The open leaf for a new entry. REQUIRES: the tree has a head.
    pub async fn leaf_for(&mut self, point: &[f32], primary_key: &[u8]) -> Result<Child> {
        let target = Target { salt: crc32c::crc32c(primary_key), ..Target::at(point) };
        let nearest = self.nearest_leaves(target, 1).await?;
        nearest.into_iter().find(|leaf| !leaf.is_draining).ok_or_else(|| corrupt("no leaf is open"))
    }

    /// An inner node, or `None` if it does not have this stamp at the snapshot.
    pub async fn node(&mut self, id: NodeId, stamp: u64) -> Result<Option<Arc<Node>>> {
        if let Some(node) = self.nodes.get(&id).filter(|node| node.stamp == stamp) {
            return Ok(Some(node.clone()));
        }

        let node = match self.cache.get(&self.keys.node(id)) {
            Some(Item::Node(node)) if node.stamp == stamp => Some(node),
            _ => Box::pin(self.read_node(id, stamp)).await?,
        };
        if self.nodes.len() >= CHILDREN_MAX {
            self.nodes.clear();
        }
        self.nodes.extend(node.clone().map(|node| (id, node)));
        Ok(node)
    }

    /// Prepares another walk after a node was not found.
    async fn recover(&mut self) -> Result<()> {
        if self.follow_snapshot().await? { Ok(()) } else { Err(corrupt("an inner node is missing")) }
    }

    /// Descends through the nearest `width` nodes of each level. Also returns whether those were all.
    async fn walk(
        &mut self,
        root_stamp: u64,
        target: Target<'_>,
        count: usize,
        width: usize,
    ) -> Result<Option<(Vec<Child>, bool)>> {
        let (mut frontier, mut is_whole) = (vec![(NodeId::ROOT, root_stamp)], true);
        loop {
            let mut nodes = Vec::with_capacity(frontier.len());
            for (id, stamp) in frontier {
                let Some(node) = self.node(id, stamp).await? else { return Ok(None) };
                nodes.push(node);
            }

            if nodes.first().is_none_or(|node| node.level == 0) {
                return Ok(Some((nearest(&nodes, target, count).cloned().collect(), is_whole)));
            }
            is_whole &= nodes.iter().map(|node| node.children.len()).sum::<usize>() <= width;
            frontier = nearest(&nodes, target, width).map(|child| (child.id, child.stamp)).collect();
        }
    }

    async fn read_node(&self, id: NodeId, stamp: u64) -> Result<Option<Arc<Node>>> {
        let key = self.keys.node(id);
        let stored = self.transaction.get_within(std::slice::from_ref(&key), UNVERIFIED, usize::MAX).await?.pop();
        let record: Option<NodeRecord> = stored.flatten().as_deref().map(decode).transpose()?;
        let Some(record) = record.filter(|record| record.stamp == stamp) else { return Ok(None) };

        let keys = Vec::from_iter(record.children.iter().map(|child| self.keys.centroid(NodeId(child.id))));
        let cached = Vec::from_iter(keys.iter().map(|key| self.cache.get(key)));
        let missing = keys.iter().zip(&cached).filter(|(_, item)| item.is_none()).map(|(key, _)| key.clone());
        let mut stored =
            self.transaction.get_within(&Vec::from_iter(missing), UNVERIFIED, usize::MAX).await?.into_iter();

        let mut children = Vec::with_capacity(keys.len());
        for ((child, key), cached) in record.children.iter().zip(keys).zip(cached) {
            let centroid = match cached {
                Some(Item::Centroid(centroid)) => centroid,
                _ => {
                    let Some(value) = stored.next().flatten() else { return Ok(None) };
                    let centroid: Arc<[f32]> = decode_centroid(&value).collect();
                    self.cache.insert(key, Item::Centroid(centroid.clone()));
                    centroid
                }
            };
            children.push(Child { id: NodeId(child.id), stamp: child.stamp, is_draining: child.is_draining, centroid });
        }

        let node = Arc::new(Node::new(stamp, record.level, children));
        self.cache.insert(key, Item::Node(node.clone()));
        Ok(Some(node))
    }
}

/// The nearest children in order, up to the `count`th that is not draining.
fn nearest<'c>(nodes: &'c [Arc<Node>], target: Target<'_>, count: usize) -> impl Iterator<Item = &'c Child> {
    let Target { point, metric, salt, estimator } = target;
    let tie_break = |child: &Child| (child.id.0 ^ u64::from(salt)).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29);
    let by_rank = |one: &(f32, &Child), other: &(f32, &Child)| {
        one.0.total_cmp(&other.0).then_with(|| tie_break(one.1).cmp(&tie_break(other.1)))
    };
    let keep = |ranked: &mut Vec<(f32, &Child)>, kept: usize| {
        if kept < ranked.len() {
            ranked.select_nth_unstable_by(kept, by_rank);
            ranked.truncate(kept);
        }
    };

    let mut ranked = Vec::from_iter(nodes.iter().flat_map(|node| &node.children).map(|child| (0.0, child)));
    let kept = count.saturating_add(ranked.iter().filter(|(_, child)| child.is_draining).count());
    let preselected = kept.saturating_mul(2).saturating_add(SPARE_CHILDREN);
    // The codes repay their computation only in a cached node.
    if let Some(estimator) = estimator.filter(|_| preselected < ranked.len() && Shortcut::VectorCache.is_enabled()) {
        let estimates = nodes.iter().flat_map(|node| node.estimate(estimator));
        ranked.iter_mut().zip(estimates).for_each(|((rank, _), estimate)| *rank = estimate);
        keep(&mut ranked, preselected);
    }

    ranked.iter_mut().for_each(|(rank, child)| *rank = metric.rank(point, &child.centroid));
    keep(&mut ranked, kept);
    ranked.sort_unstable_by(by_rank);

    let mut open = 0;
    ranked.into_iter().map(|(_, child)| child).take_while(move |child| {
        let is_wanted = open < count;
        open += usize::from(!child.is_draining);
        is_wanted
    })
}

fn reorganized(transaction: &Transaction) -> SqlError {
    let scope = match transaction.isolation() {
        Isolation::ReadCommitted => RetryScope::Statement,
        _ => RetryScope::Transaction,
    };
    SqlError::new(code::SERIALIZATION_FAILURE, "could not serialize access due to concurrent update")
        .detail("A vector index has been reorganized since the transaction's snapshot.")
        .retrying(scope)
}
