//! The uncontended unreplicated locks of a large request, kept as one sorted list instead of an entry for each key.
//!
//! Runs overlap neither each other nor any entry of the table. The table expands a run into entries as soon as another
//! transaction wants a lock within its bounds, so queues and pushes know nothing of runs.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;

use bytes::Bytes;
use clock::Timestamp;

use super::Holding;
use crate::api::{TxnId, TxnMeta};

/// Equal locks that were granted together.
#[derive(Debug)]
pub(super) struct LockRun {
    pub txn: TxnMeta,
    pub holding: Holding,
    pub granted: Timestamp,
    /// Strictly ascending, and not empty.
    pub keys: VecDeque<Bytes>,
}

/// The runs of one range.
#[derive(Debug, Default)]
pub(super) struct LockRuns {
    /// By the last key that each was granted with.
    runs: BTreeMap<Bytes, LockRun>,
    /// The number of keys of each transaction that has any.
    counts: BTreeMap<TxnId, usize>,
}

impl LockRun {
    fn position(&self, key: &[u8]) -> Option<usize> {
        // Intents mostly replace locks in ascending order.
        if self.keys[0] == key { Some(0) } else { self.keys.binary_search_by(|own| own[..].cmp(key)).ok() }
    }
}

impl LockRuns {
    pub fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    pub fn count(&self, txn: TxnId) -> usize {
        self.counts.get(&txn).copied().unwrap_or(0)
    }

    /// Whether any other transaction has a run.
    pub fn has_others(&self, txn: Option<TxnId>) -> bool {
        self.counts.keys().any(|holder| Some(*holder) != txn)
    }

    /// REQUIRES: it overlaps no other.
    pub fn insert(&mut self, run: LockRun) {
        let Some(last) = run.keys.back().cloned() else { return };
        *self.counts.entry(run.txn.id).or_default() += run.keys.len();
        self.runs.insert(last, run);
    }

    /// The runs that reach into `[first, last]`, with their upper bounds. An empty `last` is the end of the keyspace.
    pub fn overlapping<'a>(
        &'a self,
        first: &'a [u8],
        last: &'a [u8],
    ) -> impl Iterator<Item = (&'a Bytes, &'a LockRun)> {
        let from_first = self.runs.range::<[u8], _>((Bound::Included(first), Bound::Unbounded));
        from_first.take_while(move |(_, run)| last.is_empty() || run.keys[0] <= last)
    }

    /// The run that locks a key.
    pub fn get<'a>(&'a self, key: &'a [u8]) -> Option<&'a LockRun> {
        self.overlapping(key, key).next().map(|(_, run)| run).filter(|run| run.position(key).is_some())
    }

    /// Removes and returns some of the [overlapping](Self::overlapping) runs.
    pub fn take(&mut self, first: &[u8], last: &[u8], matches: impl Fn(&LockRun) -> bool) -> Vec<LockRun> {
        if self.is_empty() {
            return Vec::new();
        }
        let found = self.overlapping(first, last).filter(|(_, run)| matches(run));
        let bounds = Vec::from_iter(found.map(|(bound, _)| bound.clone()));
        let taken = Vec::from_iter(bounds.iter().filter_map(|bound| self.runs.remove(bound)));
        taken.iter().for_each(|run| self.subtract(run.txn.id, run.keys.len()));
        taken
    }

    /// Releases the transaction's lock on one key, if a run has it.
    pub fn release(&mut self, key: &[u8], txn: TxnId) {
        let next = self.runs.range_mut::<[u8], _>((Bound::Included(key), Bound::Unbounded)).next();
        let Some((bound, run)) = next.filter(|(_, run)| run.txn.id == txn) else { return };
        let Some(at) = run.position(key) else { return };

        run.keys.remove(at);
        if run.keys.is_empty() {
            let bound = bound.clone();
            self.runs.remove(&bound);
        }
        self.subtract(txn, 1);
    }

    /// Releases the transaction's runs that lie wholly in `[start, end)`. An empty `end` is the end of the keyspace.
    pub fn release_within(&mut self, start: &[u8], end: &[u8], txn: TxnId) {
        if self.count(txn) > 0 {
            let is_within =
                |run: &LockRun| run.keys[0] >= start && (end.is_empty() || run.keys[run.keys.len() - 1] < end);
            self.take(start, end, |run| run.txn.id == txn && is_within(run));
        }
    }

    fn subtract(&mut self, txn: TxnId, keys: usize) {
        match self.count(txn) - keys {
            0 => self.counts.remove(&txn),
            left => self.counts.insert(txn, left),
        };
    }
}
