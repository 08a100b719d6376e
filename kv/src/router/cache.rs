//! What a node remembers of the directory: descriptors by start key, and who held the lease last.
//!
//! Invariant: cached ranges do not overlap. A newer generation displaces what it overlaps; an older one never does.
//!
//! A full cache evicts by the CLOCK algorithm, so the directory's and the catalog's ranges stay while they are used.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;

use crate::descriptor::RangeDescriptor;

/// A remembered range.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct CachedRange {
    /// Its descriptor, as of some generation.
    pub descriptor: Arc<RangeDescriptor>,
    /// The node that answered last, or was named as the leaseholder.
    pub leaseholder: Option<u64>,
}

/// Remembered ranges.
#[derive(Debug)]
pub(super) struct RangeCache {
    by_start: BTreeMap<Bytes, Entry>,
    capacity: usize,
    /// Where the search for a range to evict continues.
    hand: Bytes,
}

#[derive(Debug)]
struct Entry {
    range: CachedRange,
    /// Whether it was asked for since the hand last passed it.
    is_used: Cell<bool>,
}

impl Entry {
    fn used(&self) -> CachedRange {
        self.is_used.set(true);
        self.range.clone()
    }
}

/// Enough for a large cluster's working set.
const CACHED_RANGES_MAX: usize = 100_000;

impl Default for RangeCache {
    fn default() -> Self {
        RangeCache { by_start: BTreeMap::new(), capacity: CACHED_RANGES_MAX, hand: Bytes::new() }
    }
}

impl RangeCache {
    /// The range that contains the key, if remembered.
    pub fn get(&self, key: &[u8]) -> Option<CachedRange> {
        let (_, entry) = self.by_start.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back()?;
        entry.range.descriptor.contains(key).then(|| entry.used())
    }

    /// The range that contains the keys just below `end`, if remembered.
    pub fn get_before(&self, end: &[u8]) -> Option<CachedRange> {
        let (_, entry) = self.by_start.range::<[u8], _>((Bound::Unbounded, Bound::Excluded(end))).next_back()?;
        let own_end = &entry.range.descriptor.end;
        (own_end.is_empty() || end <= &own_end[..]).then(|| entry.used())
    }

    /// Remembers a descriptor. Returns false when something newer is known of the same keys.
    pub fn insert(&mut self, descriptor: RangeDescriptor) -> bool {
        let overlapping = self.overlapping(&descriptor);
        if overlapping.iter().any(|start| self.by_start[start].range.descriptor.generation > descriptor.generation) {
            return false;
        }
        let mut leaseholder = None;
        for start in overlapping {
            if let Some(former) = self.by_start.remove(&start) {
                // Both sides of a split are led, at first, by whoever led the whole.
                leaseholder = leaseholder.or(former.range.leaseholder);
            }
        }
        let leaseholder = leaseholder.filter(|node| descriptor.replicas.iter().any(|r| r.node_id == *node));
        if self.by_start.len() >= self.capacity {
            self.evict();
        }
        let (start, range) = (descriptor.start.clone(), CachedRange { descriptor: Arc::new(descriptor), leaseholder });
        // Whoever has looked it up is about to ask for it.
        self.by_start.insert(start, Entry { range, is_used: Cell::new(true) });
        true
    }

    fn evict(&mut self) {
        // The first round may only clear the marks.
        let mut rounds = self.by_start.range(self.hand.clone()..).chain(&self.by_start).chain(&self.by_start);
        if let Some(unused) = rounds.find(|(_, entry)| !entry.is_used.replace(false)).map(|(start, _)| start.clone()) {
            self.by_start.remove(&unused);
            self.hand = unused;
        }
    }

    /// Remembers who holds the lease of a range.
    pub fn set_leaseholder(&mut self, descriptor: &RangeDescriptor, node: Option<u64>) {
        if let Some(Entry { range, .. }) = self.by_start.get_mut(&descriptor.start)
            && range.descriptor.range_id == descriptor.range_id
        {
            range.leaseholder = node;
        }
    }

    /// Forgets a range, unless something newer was learned since.
    pub fn forget(&mut self, descriptor: &RangeDescriptor) {
        if self.by_start.get(&descriptor.start).is_some_and(|entry| *entry.range.descriptor == *descriptor) {
            self.by_start.remove(&descriptor.start);
        }
    }

    fn overlapping(&self, descriptor: &RangeDescriptor) -> Vec<Bytes> {
        let before = self
            .by_start
            .range::<[u8], _>((Bound::Unbounded, Bound::Excluded(&descriptor.start[..])))
            .next_back()
            .filter(|(_, Entry { range, .. })| {
                range.descriptor.end.is_empty() || range.descriptor.end > descriptor.start
            })
            .map(|(start, _)| start.clone());
        let within = self
            .by_start
            .range::<[u8], _>((Bound::Included(&descriptor.start[..]), Bound::Unbounded))
            .take_while(|(start, _)| descriptor.end.is_empty() || **start < descriptor.end)
            .map(|(start, _)| start.clone());
        before.into_iter().chain(within).collect()
    }
}

#[cfg(test)]
mod tests;
