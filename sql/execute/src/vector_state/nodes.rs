//! Inner nodes and leaves in memory.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use sql_vector::code::{self, Estimator};
use txn::KeyValue;

use super::keys::{NodeId, TreeKeys};

/// An inner node with the centroids of its children.
pub(crate) struct Node {
    pub stamp: u64,
    pub level: u32,
    pub children: Vec<Child>,
    /// The mean of the centroids, and their codes relative to it. A search computes them.
    codes: OnceLock<(Vec<f32>, Vec<u8>)>,
}

impl Node {
    pub fn new(stamp: u64, level: u32, children: Vec<Child>) -> Node {
        Node { stamp, level, children, codes: OnceLock::new() }
    }

    /// Estimates the ranks of its children. Their codes are a thirtieth of their centroids' size.
    pub fn estimate(&self, estimator: &Estimator) -> Vec<f32> {
        let Some(first) = self.children.first() else { return Vec::new() };
        let (mean, codes) = self.codes.get_or_init(|| {
            let mut mean = vec![0.0; first.centroid.len()];
            for child in &self.children {
                mean.iter_mut().zip(&*child.centroid).for_each(|(mean, x)| *mean += x / self.children.len() as f32);
            }
            let codes = self.children.iter().flat_map(|child| code::encode(&child.centroid, &mean)).collect();
            (mean, codes)
        });
        estimator.estimate(mean, codes)
    }

    /// Its size in memory, with the centroids that it keeps alive.
    pub fn bytes(&self) -> usize {
        let of_child =
            |child: &Child| size_of_val(child) + size_of_val(&*child.centroid) + code::length(child.centroid.len());
        self.children.iter().map(of_child).sum()
    }
}

#[derive(Clone)]
pub(crate) struct Child {
    pub id: NodeId,
    pub stamp: u64,
    pub is_draining: bool,
    pub centroid: Arc<[f32]>,
}

/// A leaf with more entries is split, into leaves of about the target size. One with fewer than the minimum is merged away.
const ENTRIES_MAX: usize = 192;
const ENTRIES_TARGET: usize = 128;
const ENTRIES_MIN: usize = 24;

/// The sizes between which upkeep holds leaves.
#[derive(Clone, Copy)]
pub(crate) struct LeafSizes {
    pub min: usize,
    pub target: usize,
    pub max: usize,
}

impl LeafSizes {
    pub fn current() -> LeafSizes {
        let default = LeafSizes { min: ENTRIES_MIN, target: ENTRIES_TARGET, max: ENTRIES_MAX };
        let never = LeafSizes { min: 0, max: usize::MAX, ..default };
        shortcuts::Shortcut::VectorSplits.select(never, default, LeafSizes { min: 2, target: 4, max: 6 })
    }
}

/// Entries in the order of their keys.
#[derive(Default)]
pub(crate) struct Leaf {
    /// Their primary keys, and where each ends.
    keys: Vec<u8>,
    ends: Vec<usize>,
    /// Their codes, which all have one length.
    pub codes: Vec<u8>,
}

impl Leaf {
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    pub fn primary_key(&self, at: usize) -> Bytes {
        let start = at.checked_sub(1).map_or(0, |before| self.ends[before]);
        Bytes::copy_from_slice(&self.keys[start..self.ends[at]])
    }

    /// Its size in memory.
    pub fn bytes(&self) -> usize {
        self.keys.capacity() + self.codes.capacity() + self.ends.capacity() * size_of::<usize>()
    }

    pub fn extend(&mut self, keys: &TreeKeys, entries: &[KeyValue]) {
        self.codes.reserve(entries.iter().map(|entry| entry.value.len()).sum());
        for entry in entries {
            self.keys.extend_from_slice(&keys.primary_key(&entry.key));
            self.ends.push(self.keys.len());
            self.codes.extend_from_slice(&entry.value);
        }
    }
}
