//! One indexed span: its listed keys, and what is remembered of the deleted ones.

use std::collections::BTreeSet;

use clock::Timestamp;
use tokio::time::Instant;

use super::{Listing, Prefix, Tombstones};
use crate::mutation::{self, Mutant};

/// Memory used by a span and by a key, beside the bytes of keys.
const SPAN_BYTES: usize = 400;
const KEY_BYTES: usize = 72;

/// Deletions that are searched for the newest one within a read's bounds. Beyond that, the read gets an upper bound.
const SEARCHED_DELETIONS_MAX: usize = 32;

/// The part `[start, end)` of the index.
pub(super) struct IndexedSpan {
    pub start: Prefix,
    pub end: Prefix,
    /// No write with this number or a higher one has touched an unlisted key.
    pub position: u64,
    /// When a reader last used it, by the map's counter.
    pub used_at: u64,
    pub probe_after: Option<Instant>,
    /// Ascending.
    keys: Vec<Prefix>,
    /// Includes every unlisted key whose tombstone is above `floor`.
    deletions: BTreeSet<(Timestamp, Prefix)>,
    deletions_max: usize,
    floor: Timestamp,
    newest_strict: Timestamp,
    /// Memory used by `keys` and `deletions`.
    key_bytes: usize,
}

fn bytes_of(prefix: &[u8]) -> usize {
    KEY_BYTES + prefix.len()
}

impl IndexedSpan {
    pub fn new(start: Prefix, end: Prefix, position: u64, deletions_max: usize) -> Self {
        IndexedSpan {
            start,
            end,
            position,
            used_at: 0,
            probe_after: None,
            keys: Vec::new(),
            deletions: BTreeSet::new(),
            deletions_max,
            floor: Timestamp::MIN,
            newest_strict: Timestamp::MIN,
            key_bytes: 0,
        }
    }

    pub fn bytes(&self) -> usize {
        SPAN_BYTES + self.start.len() + self.end.len() + self.key_bytes
    }

    pub fn keys(&self) -> &[Prefix] {
        &self.keys
    }

    /// The number of listed keys below `prefix`.
    fn rank(&self, prefix: &[u8]) -> usize {
        self.keys.partition_point(|key| **key < *prefix)
    }

    pub fn list(&mut self, prefix: &[u8]) {
        if let Err(at) = self.keys.binary_search_by(|key| key[..].cmp(prefix)) {
            self.keys.insert(at, prefix.into());
            self.key_bytes += bytes_of(prefix);
        }
    }

    /// Returns whether the key was listed.
    pub fn unlist(&mut self, prefix: &Prefix) -> bool {
        let Ok(at) = self.keys.binary_search(prefix) else { return false };
        self.key_bytes -= bytes_of(&self.keys.remove(at));
        true
    }

    pub fn note_deletion(&mut self, prefix: Prefix, tombstone: Tombstones) {
        self.newest_strict = self.newest_strict.max(tombstone.newest_strict);
        let bytes = bytes_of(&prefix);
        if tombstone.newest > self.floor && self.deletions.insert((tombstone.newest, prefix)) {
            self.key_bytes += bytes;
            self.trim_deletions(self.deletions_max);
        }
    }

    /// Forgets the oldest deletions until at most `count` remain. Returns whether it forgot any.
    pub fn trim_deletions(&mut self, count: usize) -> bool {
        let before = self.deletions.len();
        while self.deletions.first().is_some_and(|(oldest, _)| self.deletions.len() > count || *oldest <= self.floor) {
            let (timestamp, prefix) = self.deletions.pop_first().expect("the set has a first entry");
            self.floor = self.floor.max(timestamp);
            self.key_bytes -= bytes_of(&prefix);
        }
        self.deletions.len() < before
    }

    /// The keys in `[start, end)` that are listed or were deleted above `horizon`; `None` if some of those are forgotten.
    pub fn listing(&self, start: &[u8], end: &[u8], horizon: Timestamp) -> Option<Listing> {
        if horizon < self.floor {
            return None;
        }
        let is_inside = |prefix: &[u8]| start <= prefix && prefix < end;
        let mut keys = self.keys[self.rank(start)..self.rank(end)].to_vec();

        let mut deletions = self.deletions.iter().rev().peekable();
        while let Some((_, prefix)) = deletions.next_if(|(timestamp, _)| *timestamp > horizon) {
            if is_inside(prefix) && !mutation::is(Mutant::LiveIndexHidesPast) {
                keys.push(prefix.clone());
            }
        }

        let newest = deletions
            .enumerate()
            .find(|(searched, (_, prefix))| *searched == SEARCHED_DELETIONS_MAX || is_inside(prefix))
            .map_or(self.floor, |(_, (timestamp, _))| *timestamp);
        let skipped = Tombstones { newest, newest_strict: newest.min(self.newest_strict) };
        Some(Listing { keys, skipped, probe_after: self.probe_after })
    }

    /// Splits off and returns the part from `at` on. REQUIRES: `start < at < end`.
    pub fn split_off(&mut self, at: Prefix) -> IndexedSpan {
        let keys = self.keys.split_off(self.rank(&at));
        self.keys.shrink_to_fit();
        let deletions: BTreeSet<_> = self.deletions.extract_if(.., |(_, prefix)| *prefix >= at).collect();

        let moved = keys.iter().chain(deletions.iter().map(|(_, prefix)| prefix));
        let key_bytes = moved.map(|prefix| bytes_of(prefix)).sum();
        self.key_bytes -= key_bytes;

        let end = std::mem::replace(&mut self.end, at.clone());
        IndexedSpan { start: at, end, keys, deletions, key_bytes, ..*self }
    }

    /// Takes in the span that starts at its end.
    pub fn append(&mut self, mut next: IndexedSpan) {
        self.end = next.end;
        self.position = self.position.max(next.position);
        self.probe_after = self.probe_after.max(next.probe_after);
        self.floor = self.floor.max(next.floor);
        self.newest_strict = self.newest_strict.max(next.newest_strict);
        self.key_bytes += next.key_bytes;
        self.keys.append(&mut next.keys);

        // The cost should follow the smaller set.
        if self.deletions.len() < next.deletions.len() {
            std::mem::swap(&mut self.deletions, &mut next.deletions);
        }
        self.deletions.extend(next.deletions);
        self.trim_deletions(self.deletions_max);
    }
}
