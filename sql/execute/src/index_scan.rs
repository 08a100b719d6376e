//! A span of an index, read page by page in the order of its columns.
//!
//! ```text
//!   bucket 0   1 4 5 …  ─┐
//!   bucket 1   2 7 …    ─┼▶ 1 2 3 4 5       up to where a bucket's page ends and it may have more
//!   bucket 2   3 6 8 …  ─┘
//! ```
//!
//! The buckets of a hash-sharded index are read side by side and merged, so that no plan needs to know of them. Other indexes have one.

mod batch;

pub(crate) use batch::{BatchLimits, fill_together};

use std::collections::VecDeque;

use bytes::Bytes;
use sql_catalog::IndexKeys;
use sql_error::SqlError;
use txn::{KeyValue, LockStrength, ScanRequest, Transaction};

/// How many buckets are asked at a time.
const BUCKETS_AT_ONCE: usize = 32;

/// A scan under way.
#[derive(Clone, Default)]
pub struct IndexScan {
    /// Those that have more.
    buckets: Vec<Bucket>,
    reverse: bool,
    locks: bool,
}

#[derive(Clone)]
struct Bucket {
    /// Bytes of each key before its columns.
    prefix_len: usize,
    /// What was read and not given out.
    rows: VecDeque<KeyValue>,
    /// What is not read yet.
    rest: Option<ScanRequest>,
}

impl IndexScan {
    /// A scan of a span of the index that is worked out as if it had no buckets. Where it `is_one_value`, its start has all of the
    /// index's columns and it holds only what begins with that, so that one bucket has all of it.
    pub fn new(keys: IndexKeys, request: ScanRequest, is_one_value: bool) -> Self {
        let prefix = keys.prefix();
        let only = is_one_value.then(|| keys.stored(request.start.to_vec()));
        let bucket = |own: Vec<u8>| {
            // A bound that lacks the prefix is the end of the index.
            let within = |bound: &Bytes| match bound.strip_prefix(&prefix[..]) {
                Some(columns) => [&own, columns].concat().into(),
                None => kv_types::keys::prefix_end(&own),
            };
            let rest = ScanRequest { start: within(&request.start), end: within(&request.end), ..request.clone() };
            Bucket { prefix_len: own.len(), rows: VecDeque::new(), rest: Some(rest) }
        };
        let wanted =
            keys.bucket_prefixes().into_iter().filter(|own| only.as_ref().is_none_or(|key| key.starts_with(own)));
        IndexScan {
            buckets: wanted.map(bucket).collect(),
            reverse: request.reverse,
            locks: request.lock != LockStrength::None,
        }
    }

    /// Merges new scans of different regions. Each comes with the length of its region's key, which the order ignores.
    pub(crate) fn merged(scans: impl IntoIterator<Item = (IndexScan, usize)>) -> Self {
        let mut merged = IndexScan::default();
        for (scan, region_len) in scans {
            (merged.reverse, merged.locks) = (scan.reverse, scan.locks);
            let buckets = scan.buckets.into_iter();
            merged
                .buckets
                .extend(buckets.map(|bucket| Bucket { prefix_len: bucket.prefix_len + region_len, ..bucket }));
        }
        merged
    }

    /// Whether all of it was given out.
    pub fn is_done(&self) -> bool {
        self.buckets.is_empty()
    }

    /// The next rows, perhaps none: at most so many, of about so many bytes; 0 is no limit.
    ///
    /// # Errors
    /// As any read.
    pub async fn next(
        &mut self,
        transaction: &Transaction,
        max_rows: u64,
        max_bytes: u64,
    ) -> Result<Vec<KeyValue>, SqlError> {
        self.fill(transaction, max_rows, max_bytes).await?;
        Ok(self.take(if max_rows == 0 { usize::MAX } else { max_rows as usize }))
    }

    /// The first half of [`IndexScan::next`]: reads on where all that was read is given out. Returns the number of rows read.
    pub(crate) async fn fill(
        &mut self,
        transaction: &Transaction,
        max_rows: u64,
        max_bytes: u64,
    ) -> Result<usize, SqlError> {
        let mut rows = 0;
        let max_bytes = max_bytes.div_ceil(self.buckets.len().max(1) as u64);
        // Two statements that locked buckets side by side would each get some.
        for some in self.buckets.chunks_mut(if self.locks { 1 } else { BUCKETS_AT_ONCE }) {
            let reads: Vec<_> = some.iter_mut().map(|bucket| bucket.fill(transaction, max_rows, max_bytes)).collect();
            rows += futures::future::try_join_all(reads).await?.into_iter().sum::<usize>();
        }
        Ok(rows)
    }

    /// Bytes of the values that were read and not given out.
    pub(crate) fn held_bytes(&self) -> u64 {
        self.buckets.iter().flat_map(|bucket| &bucket.rows).map(|row| row.value.len() as u64).sum()
    }

    /// The second half: gives out up to so many of the rows that were read.
    pub(crate) fn take(&mut self, max_rows: usize) -> Vec<KeyValue> {
        let rows = self.merge(max_rows);
        self.buckets.retain(|bucket| !bucket.rows.is_empty() || bucket.rest.is_some());
        rows
    }

    /// Takes the rows that nothing unread can come before.
    fn merge(&mut self, max_rows: usize) -> Vec<KeyValue> {
        if let [only] = &mut self.buckets[..] {
            return only.rows.drain(..max_rows.min(only.rows.len())).collect();
        }
        let mut rows = Vec::new();
        while rows.len() < max_rows
            && self.buckets.iter().all(|bucket| !bucket.rows.is_empty() || bucket.rest.is_none())
        {
            let heads = self.buckets.iter().enumerate();
            let heads = heads.filter_map(|(at, bucket)| Some((&bucket.rows.front()?.key[bucket.prefix_len..], at)));
            let Some((_, first)) = (if self.reverse { heads.max() } else { heads.min() }) else { break };
            rows.extend(self.buckets[first].rows.pop_front());
        }
        rows
    }
}

impl Bucket {
    /// Reads its next page, if the last one is used up. Returns the number of rows read.
    async fn fill(&mut self, transaction: &Transaction, max_rows: u64, max_bytes: u64) -> Result<usize, SqlError> {
        let Some(rest) = self.rest.take_if(|_| self.rows.is_empty()) else { return Ok(0) };
        let request = ScanRequest { max_rows, max_bytes, ..rest };
        let page = transaction.scan(&request).await?;
        (self.rows, self.rest) = (page.rows.into(), page.resume.map(|span| request.resumed(span)));
        Ok(self.rows.len())
    }
}
