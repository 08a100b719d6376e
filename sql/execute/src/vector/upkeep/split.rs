//! Splits a large leaf into as many as its size calls for, or merges a small one into its neighbors.

use bytes::Bytes;
use shortcuts::Shortcut;
use sql_context::memory::ClientMemory;
use sql_vector::code::Estimator;
use sql_vector::{Metric, Space, kmeans};
use txn::{ReadKind, ScanRequest, Transaction};

use super::edit::Editor;
use super::mover::Mover;
use super::{Organizer, Step, Task, random_of};
use crate::vector::Result;
use crate::vector::tree::{Target, Tree, UNVERIFIED};
use crate::vector_state::column::point_of;
use crate::vector_state::keys::{NodeId, TreeKeys};
use crate::vector_state::nodes::Child;
use crate::vector_state::nodes::{Leaf, LeafSizes};

/// The points that train each new centroid, and the memory of all. A leaf that needs more is split in several rounds.
const SAMPLES_PER_LEAF: usize = 32;
const SAMPLE_BYTES_MAX: usize = 64 << 20;

/// A small leaf trains on all its points.
const SAMPLES_MIN: usize = 1_024;

const PAGE_BYTES: u64 = 1 << 20;

/// The leaves around each new one whose entries may now be nearer to that.
const NEIGHBORS: usize = 8;

pub(super) async fn check(
    organizer: &Organizer<'_>,
    keys: &TreeKeys,
    leaf: NodeId,
    may_merge: bool,
) -> Result<Vec<Task>> {
    let (cache, sizes) = (&organizer.resources.vectors, LeafSizes::current());
    let transaction = organizer.begin()?;
    let head = Tree::open(&transaction, cache, keys.clone()).await?.head;
    let mut tasks = vec![Task::on(keys, Step::Retire)];
    if transaction.get_within(&[keys.draining(leaf)], UNVERIFIED, usize::MAX).await?[0].is_some() {
        return Ok(tasks);
    }

    let seed = head.as_ref().map_or_else(|| random_of(&transaction).next_u64(), |head| head.seed);
    let space = organizer.column.space(seed);
    let samples_max = (SAMPLE_BYTES_MAX / (size_of::<f32>() * space.dimensions())).max(2 * SAMPLES_PER_LEAF);
    let (entries, mut sample) = sample(&transaction, keys, leaf, samples_max).await?;

    // Another node may still be filling the leaves from the initial one.
    let may_merge = may_merge && head.as_ref().is_some_and(|head| !head.has_initial_leaf);
    let centroids = if Shortcut::VectorSplits.reached_if(entries > sizes.max) {
        let count = (entries + sizes.target / 2) / sizes.target;
        let count = count.min(samples_max / SAMPLES_PER_LEAF).max(2);
        sample.truncate((count * SAMPLES_PER_LEAF).max(SAMPLES_MIN));
        sample.sort_unstable();
        train(organizer, &transaction, &space, &sample, count).await?
    } else if may_merge && entries < sizes.min && leaf != NodeId::INITIAL {
        Vec::new()
    } else {
        return Ok(Vec::new());
    };
    drop(transaction);

    let centroids = &centroids;
    let replace = |transaction: std::sync::Arc<Transaction>| async move {
        Editor::open(&transaction, cache, keys).await?.replace_leaf(leaf, seed, centroids).await
    };
    let Some(added) = organizer.transact(replace).await? else { return Ok(Vec::new()) };

    let mut mover = Mover::new(organizer, keys);
    mover.drain(leaf).await?;
    if head.is_some() {
        reassign_neighbors(organizer, keys, &added, &mut mover).await?;
    }
    tasks.extend(mover.into_tasks());
    Ok(tasks)
}

/// Counts a leaf's entries, and draws up to `max` of their primary keys, in random order.
async fn sample(transaction: &Transaction, keys: &TreeKeys, leaf: NodeId, max: usize) -> Result<(usize, Vec<Bytes>)> {
    let random = random_of(transaction);
    let (mut entries, mut sample) = (0, Vec::new());
    let mut rest = Some(ScanRequest { max_bytes: PAGE_BYTES, kind: ReadKind::Unverified, ..keys.entries(leaf) });
    while let Some(request) = rest {
        let page = transaction.scan(&request).await?;
        for entry in &page.rows {
            entries += 1;
            let at = random.range(0, entries as u64) as usize;
            if at < max {
                sample.push(Bytes::copy_from_slice(&keys.primary_key(&entry.key)));
                let last = sample.len() - 1;
                sample.swap(at, last);
                sample.truncate(max);
            }
        }
        rest = page.resume.map(|span| request.resumed(span));
    }
    Ok((entries, sample))
}

async fn train(
    organizer: &Organizer<'_>,
    transaction: &Transaction,
    space: &Space,
    sample: &[Bytes],
    count: usize,
) -> Result<Vec<Vec<f32>>> {
    let mut points = Vec::with_capacity(sample.len());
    let fetched = organizer.reader.fetch(transaction, sample, UNVERIFIED, |row| {
        points.push(point_of(space, &row.vector));
        Ok(())
    });
    fetched.await?;
    if points.is_empty() {
        return Ok(Vec::new());
    }

    // Identical vectors form one cluster. Several leaves then get its centroid, and share its entries by their keys.
    let points = Vec::from_iter(points.iter().map(Vec::as_slice));
    let mut centroids = Vec::new();
    for cluster in kmeans(&points, count, random_of(transaction).next_u64()).await {
        let is_dominant = 8 * cluster.members.len() > 7 * points.len();
        centroids.extend(std::iter::repeat_n(cluster.centroid, if is_dominant { count } else { 1 }));
    }
    Ok(centroids)
}

/// Moves the entries of nearby leaves whose codes say that a new centroid is nearer than their own.
async fn reassign_neighbors(
    organizer: &Organizer<'_>,
    keys: &TreeKeys,
    added: &[Child],
    mover: &mut Mover<'_>,
) -> Result<()> {
    let cache = &organizer.resources.vectors;
    for new in added {
        let transaction = organizer.begin()?;
        let target = Target::at(&new.centroid);
        let mut nearest =
            Tree::open(&transaction, cache, keys.clone()).await?.nearest_leaves(target, NEIGHBORS).await?;
        nearest.retain(|leaf| !leaf.is_draining && added.iter().all(|own| own.id != leaf.id));

        let from_new = Estimator::new(Metric::Euclidean, new.centroid.to_vec());
        for neighbor in nearest {
            let leaf = Leaf::read(
                &transaction,
                cache,
                keys,
                neighbor.id,
                UNVERIFIED,
                ClientMemory::new(&organizer.resources.memory).nothing(),
            )
            .await?;
            let from_own = Estimator::new(Metric::Euclidean, neighbor.centroid.to_vec());
            let [new, own] = [&from_new, &from_own].map(|from| from.estimate(&neighbor.centroid, &leaf.codes));

            let nearer = new.iter().zip(own).enumerate().filter(|(_, (new, own))| *new < own);
            mover.reassign(neighbor.id, &Vec::from_iter(nearer.map(|(at, _)| leaf.primary_key(at)))).await?;
        }
    }
    Ok(())
}
