//! The writes of a batch under evaluation: an ordered map that is cheap to fill in ascending order, as large batches do.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

use super::merged::merged;
use super::{Cursor, WriteOp};

/// The last write to each key. A key is in only one of the two parts.
#[derive(Default)]
pub(super) struct PendingWrites {
    /// Keys that were the greatest so far when they were first written.
    ascending: Vec<WriteOp>,
    others: BTreeMap<Bytes, Option<Bytes>>,
}

impl PendingWrites {
    pub fn len(&self) -> usize {
        self.ascending.len() + self.others.len()
    }

    pub fn is_empty(&self) -> bool {
        self.ascending.is_empty()
    }

    /// Whether `key` is above all written keys.
    pub fn are_below(&self, key: &[u8]) -> bool {
        self.ascending.last().is_none_or(|last| last.key[..] < *key)
    }

    fn search(&self, key: &[u8]) -> Result<usize, usize> {
        if self.are_below(key) {
            Err(self.ascending.len())
        } else if *key < self.ascending[0].key[..] {
            Err(0)
        } else {
            self.ascending.binary_search_by(|op| op.key[..].cmp(key))
        }
    }

    pub fn insert(&mut self, key: Bytes, value: Option<Bytes>) {
        match self.search(&key) {
            Ok(at) => self.ascending[at].value = value,
            Err(at) if at == self.ascending.len() => self.ascending.push(WriteOp { key, value }),
            Err(_) => _ = self.others.insert(key, value),
        }
    }

    pub fn get(&self, key: &[u8]) -> Option<&Option<Bytes>> {
        self.search(key).map_or_else(|_| self.others.get(key), |at| Some(&self.ascending[at].value))
    }

    /// The write with the smallest key above `key`.
    pub fn first_after(&self, key: &[u8]) -> Option<(&Bytes, &Option<Bytes>)> {
        let op = self.ascending.get(self.search(key).map_or_else(|at| at, |at| at + 1))?;
        let other = self.others.range::<[u8], _>((Bound::Excluded(key), Bound::Unbounded)).next();
        other.filter(|(other, _)| **other < op.key).or(Some((&op.key, &op.value)))
    }

    /// The writes in `[start, end)` as two ascending sequences. REQUIRES: `start < end`, or an empty `end` for no bound.
    fn parts<'a>(
        &'a self,
        start: &[u8],
        end: &[u8],
    ) -> (&'a [WriteOp], impl DoubleEndedIterator<Item = WriteOp> + Send + use<'a>) {
        let rank = |key| self.search(key).unwrap_or_else(|at| at);
        let (to, upper) =
            if end.is_empty() { (self.ascending.len(), Bound::Unbounded) } else { (rank(end), Bound::Excluded(end)) };
        let others = self.others.range::<[u8], _>((Bound::Included(start), upper));
        (
            &self.ascending[rank(start)..to],
            others.map(|(key, value)| WriteOp { key: key.clone(), value: value.clone() }),
        )
    }

    /// Appends the keys in `[start, end)`. REQUIRES: `start < end`.
    pub fn collect_keys(&self, start: &[u8], end: &[u8], keys: &mut Vec<Bytes>) {
        let (ascending, others) = self.parts(start, end);
        keys.extend(ascending.iter().map(|op| op.key.clone()).chain(others.map(|op| op.key)));
    }

    /// Lays the writes over a cursor with the same bounds and direction.
    pub fn over<'a>(
        &'a self,
        below: Box<dyn Cursor + 'a>,
        start: &[u8],
        end: &[u8],
        reverse: bool,
    ) -> Box<dyn Cursor + 'a> {
        if self.is_empty() || (!end.is_empty() && start >= end) {
            return below;
        }
        let (ascending, others) = self.parts(start, end);
        match reverse {
            true => merged(merged(below, ascending.iter().rev().cloned(), true), others.rev(), true),
            false => merged(merged(below, ascending.iter().cloned(), false), others, false),
        }
    }

    pub fn into_sorted(self) -> Vec<WriteOp> {
        let mut ops = self.ascending;
        if !self.others.is_empty() {
            ops.extend(self.others.into_iter().map(|(key, value)| WriteOp { key, value }));
            // The stable sort merges two sorted runs in linear time.
            ops.sort_by(|one, other| one.key.cmp(&other.key));
        }
        ops
    }
}
