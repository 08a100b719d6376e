//! Changes the shape of a tree. Each edit locks the head, and rewrites the inner nodes on the path to one leaf.

use std::sync::Arc;

use clock::Random;
use sql_vector::{Metric, kmeans};
use txn::{LockStrength, Transaction};

use super::random_of;
use crate::vector::records::{ChildRecord, Head, NodeRecord, decode_centroid, encode, encode_centroid, encode_epoch};
use crate::vector::tree::{Tree, children_max};
use crate::vector::{Result, corrupt};
use crate::vector_state::cache::Cache;
use crate::vector_state::keys::{NodeId, TreeKeys};
use crate::vector_state::nodes::{Child, Node};

/// One edit, in one transaction.
pub(super) struct Editor<'a> {
    tree: Tree<'a>,
    random: Random,
}

/// The inner nodes from the root down to a leaf, each with the position of its child on the way.
type Path = Vec<(NodeId, Arc<Node>, usize)>;

impl<'a> Editor<'a> {
    pub async fn open(transaction: &'a Transaction, cache: &'a Cache, keys: &TreeKeys) -> Result<Self> {
        transaction.get(keys.head(), LockStrength::Exclusive).await?;
        Ok(Editor { tree: Tree::open(transaction, cache, keys.clone()).await?, random: random_of(transaction) })
    }

    /// Lets an open leaf drain, and adds leaves with these centroids, which are points under the rotation of `seed`. Returns
    /// the new leaves; `None` if another edit came first, or no leaf would stay open.
    pub async fn replace_leaf(mut self, leaf: NodeId, seed: u64, centroids: &[Vec<f32>]) -> Result<Option<Vec<Child>>> {
        let (mut head, path) = match self.tree.head.clone() {
            None if leaf == NodeId::INITIAL => {
                (Head { seed, open_leaves: 1, has_initial_leaf: true, ..Head::default() }, None)
            }
            Some(head) if let Some(path) = self.path_to(&head, leaf).await? => (head, Some(path)),
            _ => return Ok(None),
        };
        let old = path.as_ref().and_then(|path| path.last()).map(|(_, parent, at)| parent.children[*at].clone());
        head.open_leaves = head.open_leaves + centroids.len() as u64 - 1;
        if head.open_leaves == 0 || old.as_ref().is_some_and(|old| old.is_draining) {
            return Ok(None);
        }

        let mut added = Vec::new();
        for centroid in centroids {
            added.push(self.new_child(centroid).await?);
        }
        self.tree.transaction.put(self.tree.keys.draining(leaf), encode_epoch(head.epoch)).await?;

        let children = old.map(|old| Child { is_draining: true, ..old }).into_iter().chain(added.iter().cloned());
        self.finish(head, &path.unwrap_or_default(), children.collect()).await?;
        Ok(Some(added))
    }

    /// Removes a draining leaf. REQUIRES: its epoch is closed, and the transaction has read that it is empty.
    pub async fn remove_leaf(mut self, leaf: NodeId) -> Result<()> {
        let (transaction, keys) = (self.tree.transaction, self.tree.keys.clone());
        let head = self.tree.head.clone().ok_or_else(|| corrupt("a leaf drains without a head"))?;
        transaction.delete(keys.draining(leaf)).await?;
        if leaf == NodeId::INITIAL {
            return Ok(transaction.put(keys.head(), encode(&Head { has_initial_leaf: false, ..head })).await?);
        }

        let Some(path) = self.path_to(&head, leaf).await? else { return Ok(()) };
        assert!(
            path.last().is_some_and(|(_, parent, at)| parent.children[*at].is_draining),
            "vector_entry_is_reachable: an open leaf was to be removed"
        );
        transaction.delete(keys.centroid(leaf)).await?;
        self.finish(head, &path, Vec::new()).await
    }

    /// Begins the epoch after this one, unless another edit has. REQUIRES: the epoch before it is closed.
    pub async fn end_epoch(self, epoch: u64, now_ns: u64) -> Result<()> {
        if let Some(head) = self.tree.head.filter(|head| head.epoch == epoch) {
            let head = Head { epoch: epoch + 1, epoch_start_ns: now_ns, ..head };
            self.tree.transaction.put(self.tree.keys.head(), encode(&head)).await?;
        }
        Ok(())
    }

    /// Looks for a leaf in the inner nodes nearest to its centroid first. `None` if it has been removed.
    async fn path_to(&mut self, head: &Head, leaf: NodeId) -> Result<Option<Path>> {
        let stored = self.tree.transaction.get(self.tree.keys.centroid(leaf), LockStrength::None).await?;
        let Some(centroid) = stored.map(|value| Vec::from_iter(decode_centroid(&value))) else { return Ok(None) };

        let mut unvisited = vec![(0.0, NodeId::ROOT, head.root_stamp, Path::new())];
        while let Some((_, id, stamp, path)) = unvisited.pop() {
            let node = self.tree.node(id, stamp).await?.ok_or_else(|| corrupt("an inner node is missing"))?;
            for (at, child) in node.children.iter().enumerate().filter(|(_, own)| node.level > 0 || own.id == leaf) {
                let path = [&path[..], &[(id, node.clone(), at)]].concat();
                if node.level == 0 {
                    return Ok(Some(path));
                }
                unvisited.push((Metric::Euclidean.rank(&centroid, &child.centroid), child.id, child.stamp, path));
            }
            unvisited.sort_by(|one, other| other.0.total_cmp(&one.0));
        }
        Err(corrupt("a leaf has no parent"))
    }

    /// Puts these children in place of the leaf at the end of a path, or into a new root if that is empty.
    async fn finish(self, mut head: Head, path: &[(NodeId, Arc<Node>, usize)], mut children: Vec<Child>) -> Result<()> {
        let mut level = 0;
        for (depth, (_, node, at)) in path.iter().enumerate().rev() {
            children = [&node.children[..*at], &children, &node.children[at + 1..]].concat();
            level = node.level;
            if let Some((_, parent, own)) = depth.checked_sub(1).map(|above| &path[above]) {
                children = self.rewrite(&parent.children[*own], level, children).await?;
            }
        }

        while children.len() > children_max() {
            children = self.divide(level, children).await?;
            level += 1;
        }
        head.root_stamp = self.put_node(NodeId::ROOT, level, &children).await?;
        Ok(self.tree.transaction.put(self.tree.keys.head(), encode(&head)).await?)
    }

    /// Gives an inner node new children. Returns what stands for it in its parent.
    async fn rewrite(&self, node: &Child, level: u32, children: Vec<Child>) -> Result<Vec<Child>> {
        if (1..=children_max()).contains(&children.len()) {
            return Ok(vec![Child { stamp: self.put_node(node.id, level, &children).await?, ..node.clone() }]);
        }

        self.tree.transaction.delete(self.tree.keys.node(node.id)).await?;
        self.tree.transaction.delete(self.tree.keys.centroid(node.id)).await?;
        if children.is_empty() { Ok(children) } else { self.divide(level, children).await }
    }

    /// Groups children into new inner nodes.
    async fn divide(&self, level: u32, children: Vec<Child>) -> Result<Vec<Child>> {
        let centroids = Vec::from_iter(children.iter().map(|child| &*child.centroid));
        let count = (2 * children.len() / children_max()).max(2);

        let mut nodes = Vec::new();
        for cluster in kmeans(&centroids, count, self.random.next_u64()).await {
            let parts = cluster.members.len().div_ceil(children_max());
            for members in cluster.members.chunks(cluster.members.len().div_ceil(parts)) {
                let node = self.new_child(&cluster.centroid).await?;
                let own = Vec::from_iter(members.iter().map(|at| children[*at].clone()));
                nodes.push(Child { stamp: self.put_node(node.id, level, &own).await?, ..node });
            }
        }
        Ok(nodes)
    }

    async fn new_child(&self, centroid: &[f32]) -> Result<Child> {
        let id = NodeId::random(&self.random);
        self.tree.transaction.put(self.tree.keys.centroid(id), encode_centroid(centroid)).await?;
        Ok(Child { id, stamp: 0, is_draining: false, centroid: centroid.into() })
    }

    /// Returns its new stamp.
    async fn put_node(&self, id: NodeId, level: u32, children: &[Child]) -> Result<u64> {
        let record = |child: &Child| ChildRecord { id: child.id.0, stamp: child.stamp, is_draining: child.is_draining };
        let node = NodeRecord { stamp: self.random.next_u64(), level, children: children.iter().map(record).collect() };
        self.tree.transaction.put(self.tree.keys.node(id), encode(&node)).await?;
        Ok(node.stamp)
    }
}
