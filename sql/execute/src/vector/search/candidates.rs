//! The entries of some trees, in the order of their estimated distances.
//!
//! It reads the nearest leaves first, and doubles their number while the farther half of them still has a notable share of
//! the best entries. Easy queries thus read few leaves.

use std::cmp::{Ordering, Reverse};
use std::collections::{BTreeSet, BinaryHeap};
use std::sync::Arc;

use bytes::Bytes;
use futures::future::try_join_all;
use sql_context::memory::Hold;
use sql_vector::code::{self, Estimator};

use super::Source;
use super::effort::Effort;
use crate::mutation::{self, Mutant};
use crate::vector::tree::{Target, Tree};
use crate::vector::{Result, corrupt};
use crate::vector_state::column::point_of;
use crate::vector_state::keys::{NodeId, TreeKeys};
use crate::vector_state::nodes::{Leaf, LeafSizes};

/// The leaves that are read concurrently, and the rows of an initial leaf that are fetched for one step.
const LEAVES_AT_ONCE: usize = 128;
const ROWS_AT_ONCE: usize = 1_024;
const TREES_AT_ONCE: usize = 16;

const ESTIMATOR_BYTES_PER_DIMENSION: usize = 128;

/// Data without structure would double the leaves until it has read all. The limit grows with the entries that are taken.
const REACH_MAX: f64 = 8.0;

pub(super) struct Candidates<'a> {
    effort: Effort,
    probes: Vec<Probe<'a>>,
    /// The multiple of [`Effort::first_leaves`] that has been read; 0 at first.
    reach: f64,
    /// The leaves that have been read, each with the reach that includes it.
    leaves: Vec<(Arc<Leaf>, f64)>,
    heap: BinaryHeap<Candidate>,
    /// Entries that are not in the heap yet. Most searches end without needing them.
    passed_over: Vec<Candidate>,
    /// The number of entries that the first call has taken, and that all have.
    first_taken: usize,
    taken: usize,
    memory: Hold,
}

/// The progress in one tree.
struct Probe<'a> {
    tree: Tree<'a>,
    /// The query as a point, and its estimator; set once the tree has a head.
    query: Option<(Vec<f32>, Estimator)>,
    read: BTreeSet<NodeId>,
    is_exhausted: bool,
}

/// An entry. The nearest is the greatest.
#[derive(Clone, Copy)]
struct Candidate {
    estimate: f32,
    leaf: u32,
    position: u32,
}

impl<'a> Candidates<'a> {
    pub async fn open(source: &Source<'a>, trees: Vec<TreeKeys>, effort: Effort) -> Result<Self> {
        let running = source.running;
        let trees = trees.into_iter().map(|keys| Tree::open(&running.transaction, &running.resources.vectors, keys));
        let probe = |tree| Probe { tree, query: None, read: BTreeSet::new(), is_exhausted: false };
        Ok(Candidates {
            effort,
            probes: try_join_all(Vec::from_iter(trees)).await?.into_iter().map(probe).collect(),
            reach: 0.0,
            leaves: Vec::new(),
            heap: BinaryHeap::new(),
            passed_over: Vec::new(),
            first_taken: 0,
            taken: 0,
            memory: running.memory.hold(0)?,
        })
    }

    /// The entries that the next widening would read; `None` if it includes an initial leaf, which can have any size.
    pub fn expected_entries(&self) -> Option<usize> {
        let leaves = |probe: &Probe<'_>| {
            let open = probe.tree.head.as_ref().filter(|head| !head.has_initial_leaf)?.open_leaves;
            Some((self.effort.first_leaves(open) * self.reach.max(1.0)).min(open as f64) as usize)
        };
        let leaves: Option<usize> = self.probes.iter().filter(|probe| !probe.is_exhausted).map(leaves).sum();
        Some(leaves? * LeafSizes::current().target)
    }

    /// The primary keys of the next `count` entries; fewer only at the end.
    pub async fn take(&mut self, source: &Source<'_>, count: usize) -> Result<Vec<Bytes>> {
        if self.first_taken == 0 {
            self.first_taken = count.max(1);
        }
        let reach_max = REACH_MAX * ((self.taken + count) as f64 / self.first_taken as f64).sqrt();

        self.heap.append(&mut std::mem::take(&mut self.passed_over).into());
        // The farthest is on top.
        let mut best = BinaryHeap::from_iter(std::iter::from_fn(|| self.heap.pop()).take(count).map(Reverse));
        loop {
            let far = best.iter().filter(|Reverse(own)| self.leaves[own.leaf as usize].1 > self.reach / 2.0).count();
            let wants_more =
                best.len() < count || (self.reach < reach_max && self.effort.wants_more_leaves(far, count));
            if !wants_more || self.probes.iter().all(|probe| probe.is_exhausted) {
                self.taken += best.len();
                let key_of = |Reverse(own): Reverse<Candidate>| {
                    self.leaves[own.leaf as usize].0.primary_key(own.position as usize)
                };
                return Ok(best.into_sorted_vec().into_iter().map(key_of).collect());
            }

            let mut found = self.widen(source).await?;
            best.extend(found.drain(found.len().saturating_sub(count - best.len())..).map(Reverse));
            for candidate in &mut found {
                if let Some(mut farthest) = best.peek_mut().filter(|farthest| *candidate > farthest.0) {
                    std::mem::swap(candidate, &mut farthest.0);
                }
            }
            self.passed_over.append(&mut found);
        }
    }

    /// Doubles the reach, and returns the entries of the new leaves.
    async fn widen(&mut self, source: &Source<'_>) -> Result<Vec<Candidate>> {
        self.reach = (2.0 * self.reach).max(1.0);
        let (effort, reach) = (self.effort, self.reach);
        let mut unfinished = Vec::from_iter(self.probes.iter_mut().filter(|probe| !probe.is_exhausted));

        let mut candidates = Vec::new();
        for probes in unfinished.chunks_mut(TREES_AT_ONCE) {
            let new_estimators =
                probes.iter().filter(|probe| probe.query.is_none() && probe.tree.head.is_some()).count();
            self.memory.grow(new_estimators * ESTIMATOR_BYTES_PER_DIMENSION * source.column.space(0).dimensions())?;

            let reads = Vec::from_iter(probes.iter_mut().map(|probe| probe.read(source, effort, reach)));
            let read = try_join_all(reads).await?;
            candidates.reserve(read.iter().flatten().map(|(.., estimates)| estimates.len()).sum());
            for (leaf, reach, estimates) in read.into_iter().flatten() {
                self.memory.grow(leaf.bytes() + estimates.len() * size_of::<Candidate>())?;
                let number = self.leaves.len() as u32;
                candidates.extend((0..).zip(estimates).map(|(position, estimate)| Candidate {
                    estimate,
                    leaf: number,
                    position,
                }));
                self.leaves.push((leaf, reach));
            }
        }
        sql_context::interrupt::check().map(|()| candidates)
    }
}

impl Probe<'_> {
    /// Reads the leaves within a reach that it has not read yet. Returns each with its own reach and its estimates.
    ///
    /// The snapshot moves only while all leaves that were read stay the same. Entries may then have moved among the others,
    /// so the tree is exhausted only if the snapshot has not moved since its leaves were listed.
    async fn read(
        &mut self,
        source: &Source<'_>,
        effort: Effort,
        reach: f64,
    ) -> Result<Vec<(Arc<Leaf>, f64, Vec<f32>)>> {
        self.tree.follow_snapshot().await?;
        let mut found = Vec::new();
        if self.tree.has_initial_leaf() && self.read.insert(NodeId::INITIAL) {
            let leaf = self.read_leaf(source, NodeId::INITIAL, self.tree.head.is_some()).await?;
            found.push((leaf.clone(), 0.0, Box::pin(rank_exactly(source, &leaf)).await?));
        }

        let Some(head) = self.tree.head.clone() else {
            self.is_exhausted = !self.tree.has_moved();
            return Ok(found);
        };
        let space = source.column.space(head.seed);
        let (point, estimator) = self.query.take().unwrap_or_else(|| {
            let point = point_of(&space, &source.query);
            (point.clone(), Estimator::new(space.metric(), point))
        });

        let first = effort.first_leaves(head.open_leaves);
        let count = (first * reach).ceil() as usize;
        let target = Target { point: &point, metric: space.metric(), salt: 0, estimator: Some(&estimator) };
        let nearest = self.tree.nearest_leaves(target, count).await?;
        let hides_draining = mutation::is(Mutant::VectorSearchSkipsDraining);

        let (mut unread, mut open) = (Vec::new(), 0.0);
        for leaf in nearest.into_iter().filter(|leaf| !(leaf.is_draining && hides_draining)) {
            open += f64::from(!leaf.is_draining);
            unread.extend(self.read.insert(leaf.id).then_some((leaf, open / first)));
        }
        for some in unread.chunks(LEAVES_AT_ONCE) {
            let reads = Vec::from_iter(
                some.iter().map(|(leaf, _)| Box::pin(self.read_leaf(source, leaf.id, leaf.is_draining))),
            );
            for ((child, reach), leaf) in some.iter().zip(try_join_all(reads).await?) {
                if leaf.codes.len() != leaf.len() * code::length(point.len()) {
                    return Err(corrupt("a code has the wrong length"));
                }
                let estimates = estimator.estimate(&child.centroid, &leaf.codes);
                found.push((leaf, *reach, estimates));
            }
            tokio::task::coop::consume_budget().await;
        }

        self.query = Some((point, estimator));
        let has_all = self.tree.head.as_ref().is_some_and(|head| count as u64 >= head.open_leaves);
        self.is_exhausted = has_all && !self.tree.has_moved();
        Ok(found)
    }

    /// Also asks for the upkeep that a writer's node has lost.
    async fn read_leaf(&self, source: &Source<'_>, id: NodeId, is_draining: bool) -> Result<Arc<Leaf>> {
        let Tree { transaction, cache, keys, .. } = &self.tree;
        let leaf = Leaf::read(transaction, cache, keys, id, source.options, source.running.memory.hold(0)?).await?;

        let queue = &source.running.resources.vector_upkeep;
        let is_spare = leaf.len() == 0 && self.tree.head.as_ref().is_some_and(|head| head.open_leaves > 1);
        if is_draining {
            queue.note_draining(keys);
        } else if is_spare || leaf.len() > LeafSizes::current().max {
            queue.note_size(&source.running.transaction, keys, id, is_spare);
        }
        Ok(leaf)
    }
}

/// The entries of an initial leaf have no codes, so their rows are read.
async fn rank_exactly(source: &Source<'_>, leaf: &Leaf) -> Result<Vec<f32>> {
    let space = source.column.space(0);
    let query = point_of(&space, &source.query);

    let mut ranks = vec![f32::INFINITY; leaf.len()];
    for (number, ranks) in ranks.chunks_mut(ROWS_AT_ONCE).enumerate() {
        let keys = Vec::from_iter((0..ranks.len()).map(|at| leaf.primary_key(number * ROWS_AT_ONCE + at)));
        let fetched = source.reader.fetch(&source.running.transaction, &keys, source.options, |row| {
            ranks[row.at] = space.metric().rank(&query, &point_of(&space, &row.vector));
            Ok(())
        });
        fetched.await?;
        sql_context::interrupt::check()?;
    }
    Ok(ranks)
}

impl Ord for Candidate {
    fn cmp(&self, other: &Self) -> Ordering {
        other.estimate.total_cmp(&self.estimate)
    }
}

impl PartialOrd for Candidate {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Candidate {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Candidate {}
