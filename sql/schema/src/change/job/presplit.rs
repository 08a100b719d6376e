//! Splits the spans that a parallel backfill is about to fill, and spreads their leases.
//!
//! ```text
//!   sample the source ─▶ compute the sample's entries ─▶ split at their quantiles ─▶ scatter ─▶ backfill ─▶ allow merges
//! ```
//!
//! The splits are manual ones, because an empty range would be merged again before its entries arrive. Those of a failed job
//! go when its indexes are cleared.

use std::collections::BTreeMap;

use bytes::Bytes;
use shortcuts::Shortcut;
use sql_error::SqlError;
use sql_execute::Running;
use sql_execute::codec::index_entries_as;
use txn::{Sampling, Span};

use super::context::{JSONB_FORM, JobContext};
use super::messages::Work;
use super::table_scan::TableScan;
use crate::change::scan::{IndexedRows, Pages};

/// An index is cut into about this many pieces at most. Larger pieces split as they grow.
const PIECES_MAX: u64 = 256;
const PIECE_BYTES_MIN: u64 = 512 << 10;

/// The sample has so many parts of this size for each piece of the source.
const PARTS_PER_PIECE: u64 = 8;
const PART_BYTES: u64 = 32 << 10;

/// The sampled keys that stand for one piece of a new index.
const KEYS_PER_PIECE: u64 = 16;

/// Longer keys are cut off, since a range cannot start at a very long one.
const BOUNDARY_BYTES_MAX: usize = 512;

/// Prepares the indexes that a scan of `source` fills. REQUIRES: the scan is parallel, which implies cluster version 6.
pub(super) async fn split_and_scatter(scan: &TableScan<'_>, source: &Span) -> Result<(), SqlError> {
    let (context, cluster) = (scan.context, &scan.context.node.cluster);
    if cluster.peers().len() < 2 || !Shortcut::SplitBeforeBackfill.is_enabled() {
        return Ok(());
    }

    let (_, source_bytes) = ask_ranges(scan, source, Sampling::default()).await?;
    let usual = (cluster.base_zone()?.range_max_bytes / 2).max(source_bytes / PIECES_MAX).max(PIECE_BYTES_MIN);
    let piece_bytes = Shortcut::SplitBeforeBackfill.select(usual, usual, (source_bytes / 4).max(256));
    if !Shortcut::SplitBeforeBackfill.reached_if(source_bytes > piece_bytes) {
        return Ok(());
    }

    let stride_bytes = (piece_bytes / PARTS_PER_PIECE).max(PART_BYTES);
    let (parts, _) = ask_ranges(scan, source, Sampling { part_bytes: PART_BYTES, stride_bytes, phase: 0 }).await?;
    let mut sample = KeySample::new(piece_bytes * PART_BYTES / stride_bytes);
    let (mut session, running) = context.snapshot_at(scan.read_timestamp, context.source.owner).await?;
    session.serve(context.source.id, Box::pin(read_sample(scan, &running, parts, &mut sample))).await?;
    drop(session);

    for (index_id, boundaries) in sample.boundaries() {
        let span = context.span(index_id);
        // Its buckets, or an earlier attempt, may have divided it already.
        if cluster.ranges(span.start.clone(), span.end.clone()).await?.len() <= boundaries.len() {
            // Right to left, so that the range being split keeps its leader.
            for key in boundaries.into_iter().rev() {
                cluster.split_at(key).await?;
            }
            cluster.split_at(span.start.clone()).await?;
        }
        cluster.scatter(span).await?;
    }
    Ok(())
}

/// Lets the ranges of the filled indexes merge again. Each bucket of a hash-sharded index keeps its own.
pub(super) async fn allow_merges(context: &JobContext<'_>, work: Work) -> Result<(), SqlError> {
    let filled = match work {
        Work::CopyRows => vec![context.payload.row_index_id],
        _ => Vec::from_iter(context.derived_indexes().iter().map(|index| index.index_id)),
    };
    for index_id in filled {
        let index = context.additions.all_indexes().find(|index| index.index_id == index_id);
        let buckets = index.map(|index| context.additions.keys(index).bucket_prefixes().split_off(1));

        let Span { mut start, end } = context.span(index_id);
        for bucket in buckets.unwrap_or_default() {
            let previous = std::mem::replace(&mut start, kv_types::keys::next(&bucket));
            context.node.cluster.unsplit(previous, bucket.into()).await?;
        }
        context.node.cluster.unsplit(start, end).await?;
    }
    Ok(())
}

/// The parts that the ranges of a span choose, and its estimated size.
async fn ask_ranges(scan: &TableScan<'_>, span: &Span, mut sampling: Sampling) -> Result<(Vec<Span>, u64), SqlError> {
    let (mut rest, mut parts, mut bytes) = (span.clone(), Vec::new(), 0);
    while rest.start < rest.end {
        // With equal phases, either all or none of the ranges that are smaller than a stride would choose a part.
        sampling.phase = sampling.phase.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let sampled = scan.context.node.database.sample(rest.clone(), sampling, scan.read_timestamp).await?;
        parts.extend(sampled.parts);
        bytes += sampled.bytes;
        rest.start = sampled.end;
    }
    Ok((parts, bytes))
}

/// Offers the entries that the rows in some parts will have. Rows are not converted, since that may have side effects.
async fn read_sample(
    scan: &TableScan<'_>,
    running: &Running,
    parts: Vec<Span>,
    sample: &mut KeySample,
) -> Result<(), SqlError> {
    let (context, table) = (scan.context, &scan.context.additions);
    if scan.work == Work::CopyRows {
        for part in parts {
            let mut pages = Pages::over(running, table, part);
            while let Some(page) = pages.next().await? {
                for row in page {
                    sample.offer(context.payload.row_index_id, context.row_index_key(&row.key), row.value.len());
                }
            }
        }
        return Ok(());
    }

    let indexes = context.derived_indexes();
    let mut rows = IndexedRows::new(running, table, &indexes)?;
    for part in parts {
        let mut pages = Pages::over(running, table, part);
        while let Some(page) = pages.next_for(&rows.codec).await? {
            for stored in page {
                let row = rows.decode(&stored.value).await?;
                for index in &indexes {
                    index_entries_as(table, index, row, JSONB_FORM)?
                        .for_each(|entry| sample.offer(index.index_id, entry.key, entry.value.len()));
                }
            }
        }
    }
    Ok(())
}

/// Keeps one key for every so many bytes of each index's entries.
struct KeySample {
    bytes_per_key: u64,
    /// The offered bytes and the kept keys, by index ID.
    indexes: BTreeMap<u32, (u64, Vec<Bytes>)>,
}

impl KeySample {
    /// Offered entries of `piece_bytes` stand for one piece.
    fn new(piece_bytes: u64) -> Self {
        KeySample { bytes_per_key: piece_bytes.div_ceil(KEYS_PER_PIECE), indexes: BTreeMap::new() }
    }

    fn offer(&mut self, index_id: u32, mut key: Bytes, value_bytes: usize) {
        let (bytes, keys) = self.indexes.entry(index_id).or_default();
        *bytes += (key.len() + value_bytes) as u64;
        key.truncate(BOUNDARY_BYTES_MAX);
        keys.resize((*bytes / self.bytes_per_key) as usize, key);
    }

    /// The ascending keys between the pieces of each index that has several.
    fn boundaries(self) -> Vec<(u32, Vec<Bytes>)> {
        let of_index = |(index_id, (_, mut keys)): (u32, (u64, Vec<Bytes>))| {
            keys.sort_unstable();
            let step = KEYS_PER_PIECE.max(keys.len() as u64 / PIECES_MAX) as usize;
            let mut boundaries = Vec::from_iter(keys.into_iter().step_by(step).skip(1));
            boundaries.dedup();
            (!boundaries.is_empty()).then_some((index_id, boundaries))
        };
        self.indexes.into_iter().filter_map(of_index).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn boundaries_divide_each_index_by_its_bytes() {
        let key = |number: u8| Bytes::from(vec![number]);
        let mut sample = KeySample::new(160);
        for number in (0..48).rev() {
            sample.offer(1, key(number), 9);
            sample.offer(2, key(number), 0);
            sample.offer(3, key(number), if number < 8 { 39 } else { 0 });
        }
        assert_eq!(sample.boundaries(), [(1, vec![key(16), key(32)]), (3, vec![key(4), key(8)])]);
    }
}
