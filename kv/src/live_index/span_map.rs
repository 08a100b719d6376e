//! The indexed spans of a store: disjoint, each with a bounded number of keys, and together within a memory limit.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

use super::Prefix;
use super::span::IndexedSpan;

pub(super) struct SpanMap {
    /// By their ends.
    spans: BTreeMap<Prefix, IndexedSpan>,
    bytes: usize,
    bytes_max: usize,
    /// A span with more keys is split. Neighbours are joined if they have at most half as many.
    keys_max: usize,
    /// Counts uses by readers.
    uses: u64,
}

impl SpanMap {
    pub fn new(bytes_max: usize, keys_max: usize) -> Self {
        SpanMap { spans: BTreeMap::new(), bytes: 0, bytes_max, keys_max, uses: 0 }
    }

    /// The first span that ends above `key`.
    fn ending_after(&self, key: &[u8]) -> Option<&IndexedSpan> {
        self.spans.range::<[u8], _>((Excluded(key), Unbounded)).next().map(|(_, span)| span)
    }

    /// The first span that overlaps `[start, end)`, or the last.
    pub fn first_in(&self, start: &[u8], end: &[u8], reverse: bool) -> Option<&IndexedSpan> {
        let overlaps = |span: &&IndexedSpan| *span.start < *end && *start < *span.end;
        if !reverse {
            return self.ending_after(start).filter(overlaps);
        }
        let below = || self.spans.range::<[u8], _>((Unbounded, Included(end))).next_back();
        self.ending_after(end).filter(overlaps).or_else(|| below().map(|(_, span)| span).filter(overlaps))
    }

    /// The same, marked as recently used. The caller must not change its bounds or size.
    pub fn use_first_in(&mut self, start: &[u8], end: &[u8], reverse: bool) -> Option<&mut IndexedSpan> {
        let key = self.first_in(start, end, reverse)?.end.clone();
        let span = self.spans.get_mut(&key)?;
        self.uses += 1;
        span.used_at = self.uses;
        Some(span)
    }

    pub fn take_first_in(&mut self, start: &[u8], end: &[u8]) -> Option<IndexedSpan> {
        let key = self.first_in(start, end, false)?.end.clone();
        self.take(&key)
    }

    fn take(&mut self, end: &[u8]) -> Option<IndexedSpan> {
        self.spans.remove(end).inspect(|span| self.bytes -= span.bytes())
    }

    fn insert(&mut self, mut span: IndexedSpan) {
        while span.keys().len() > self.keys_max {
            let middle = span.keys()[span.keys().len() / 2].clone();
            self.insert(span.split_off(middle));
        }
        self.bytes += span.bytes();
        self.spans.insert(span.end.clone(), span);
    }

    /// Adds a span that overlaps no other, and joins it with its neighbours if they are small.
    pub fn insert_joined(&mut self, mut span: IndexedSpan) {
        let joined_max = self.keys_max / 2;
        let may_join = |left: &IndexedSpan, right: &IndexedSpan| {
            left.end == right.start && left.keys().len() + right.keys().len() <= joined_max
        };

        if self.spans.get(&span.start).is_some_and(|left| may_join(left, &span))
            && let Some(mut left) = self.take(&span.start)
        {
            left.append(span);
            span = left;
        }
        let right_end =
            self.ending_after(&span.end).filter(|right| may_join(&span, right)).map(|right| right.end.clone());
        if let Some(right) = right_end.and_then(|end| self.take(&end)) {
            span.append(right);
        }

        self.uses += 1;
        span.used_at = self.uses;
        self.insert(span);
        self.evict();
    }

    /// Lists the keys that lie in indexed spans.
    pub fn list<'k>(&mut self, prefixes: impl Iterator<Item = &'k [u8]>) {
        let mut prefixes = prefixes.peekable();
        while let Some(prefix) = prefixes.next() {
            let next = self.spans.range_mut::<[u8], _>((Excluded(prefix), Unbounded)).next().map(|(_, span)| span);
            let span = match next {
                Some(span) if *span.start <= *prefix => span,
                next => {
                    // The keys of a batch mostly ascend, and mostly lie between the same two spans.
                    let is_in_gap =
                        |key: &&[u8]| prefix <= *key && next.as_ref().is_none_or(|span| **key < *span.start);
                    while prefixes.next_if(is_in_gap).is_some() {}
                    continue;
                }
            };

            self.bytes -= span.bytes();
            span.list(prefix);
            self.bytes += span.bytes();
            let overfull = (span.keys().len() > self.keys_max).then(|| span.end.clone());
            if let Some(span) = overfull.and_then(|end| self.take(&end)) {
                self.insert(span);
            }
            self.evict();
        }
    }

    /// Removes `[start, end)` from the spans that overlap it.
    pub fn cut_out(&mut self, start: &[u8], end: &[u8]) {
        while let Some(mut span) = self.take_first_in(start, end) {
            if *end < *span.end {
                self.insert(span.split_off(end.into()));
            }
            if *span.start < *start {
                span.split_off(start.into());
                self.insert(span);
            }
        }
        self.evict();
    }

    /// Frees a quarter of the memory once it is used up, beginning with large and long unused spans. A span loses its recent deletions
    /// first, because only reads of the past need them.
    fn evict(&mut self) {
        if self.bytes <= self.bytes_max {
            return;
        }
        let target = self.bytes_max / 4 * 3;
        while self.bytes > target {
            let score = |span: &IndexedSpan| (self.uses - span.used_at + 1).saturating_mul(span.bytes() as u64);
            let mut victims = Vec::from_iter(self.spans.values().map(|span| (Reverse(score(span)), span.end.clone())));
            victims.sort_unstable();

            for (_, end) in victims {
                if self.bytes > target
                    && let Some(mut span) = self.take(&end)
                    && span.trim_deletions(0)
                {
                    self.insert(span);
                }
            }
        }
    }

    #[cfg(test)]
    pub fn recount_bytes(&self) -> usize {
        assert_eq!(self.bytes, self.spans.values().map(IndexedSpan::bytes).sum::<usize>());
        self.bytes
    }
}
