//! Reads the next pages of many index scans together.
//!
//! ```text
//!   spans      [──)[──)[────)      [──)      [───────────)
//!                                               [────────)
//!   requests   [────────────)      [──)      [───────────)
//! ```
//!
//! Spans that touch or overlap share a scan. A gap is never read, because that would conflict with its writers. The other
//! spans share a request.

use futures::future::try_join_all;
use kv_types::version::Feature;
use shortcuts::Shortcut;
use sql_error::SqlError;
use txn::{KeyValue, Page, ReadKind, ScanRequest, Transaction};

use super::{Bucket, IndexScan};

/// The most concurrent requests.
const REQUESTS_MAX: usize = 128;

/// The most spans in one request.
const SEARCHED_SPANS_MAX: usize = 1024;

/// Fewer spans than this are read separately: a shared scan that ends early costs another round.
const SHARED_SPANS_MIN: usize = 16;

/// A shared scan may read this multiple of the rows that its spans need.
const SHARED_ROWS_FACTOR: u64 = 2;

const SPAN_LIMITS: Feature = Feature::v6("a limit for each scan of a batch");

/// How much a batch reads. No limit is zero.
#[derive(Clone, Copy)]
pub(crate) struct BatchLimits {
    pub span_rows: u64,
    pub span_bytes: u64,
    /// No further requests start after this much was read.
    pub total_bytes: u64,
}

/// One request, and the buckets that it serves.
struct Group<'a, 'b> {
    request: ScanRequest,
    members: &'a mut [&'b mut Bucket],
}

/// Fills scans that lock nothing and differ only in their spans. Clears `shares` if sharing served few of them.
/// Returns the number of rows read.
pub(crate) async fn fill_together(
    scans: Vec<&mut IndexScan>,
    transaction: &Transaction,
    limits: BatchLimits,
    shares: &mut bool,
) -> Result<usize, SqlError> {
    let mut buckets: Vec<&mut Bucket> = scans.into_iter().flat_map(|scan| &mut scan.buckets).collect();
    buckets.retain(|bucket| bucket.needs_page());
    let count = buckets.len();
    let (mut rows, mut bytes) = (0, 0);

    for is_shared in [*shares, false] {
        if is_shared {
            buckets.sort_by(|one, other| one.start().cmp(other.start()));
        }
        let groups = group(&mut buckets, is_shared);
        let is_batched = transaction.supports(SPAN_LIMITS) && groups.len() > 1 && Shortcut::ScanBatches.is_taken();
        let (mut searched, mut scanned): (Vec<_>, Vec<_>) =
            groups.into_iter().partition(|group| group.is_search() || (is_batched && group.members.len() == 1));
        for groups in searched.chunks_mut(SEARCHED_SPANS_MAX) {
            let Some(room @ 1..) = limits.total_bytes.checked_sub(bytes) else { return Ok(rows) };
            let (found_rows, found_bytes) = Box::pin(scan_together(groups, transaction, limits, room)).await?;
            rows += found_rows;
            bytes += found_bytes;
        }
        for groups in scanned.chunks_mut(REQUESTS_MAX) {
            if bytes >= limits.total_bytes {
                return Ok(rows);
            }
            let reads: Vec<_> = groups.iter_mut().map(|group| group.read(transaction, limits)).collect();
            for (group_rows, group_bytes) in try_join_all(reads).await? {
                rows += group_rows;
                bytes += group_bytes;
            }
        }

        buckets.retain(|bucket| bucket.needs_page());
        *shares &= buckets.len() <= count / 2;
    }
    Ok(rows)
}

/// REQUIRES: with `is_shared`, the buckets are sorted by their start keys.
fn group<'a, 'b>(mut buckets: &'a mut [&'b mut Bucket], is_shared: bool) -> Vec<Group<'a, 'b>> {
    let mut groups = Vec::new();
    while let Some(mut request) = buckets.first().and_then(|bucket| bucket.rest.clone()) {
        let (mut end, mut count) = (&request.end, 1);
        while let Some(next) = buckets.get(count).and_then(|bucket| bucket.rest.as_ref())
            && is_shared
            && next.start <= *end
        {
            end = end.max(&next.end);
            count += 1;
        }
        if Shortcut::SharedScans.is_taken_at(count, SHARED_SPANS_MIN) {
            request.end = end.clone();
        } else {
            count = 1;
        }

        let (members, rest) = std::mem::take(&mut buckets).split_at_mut(count);
        groups.push(Group { request, members });
        buckets = rest;
    }
    groups
}

/// Reads groups of one member with one request, or with several if they lie in very many ranges. Returns the number of rows and
/// bytes.
async fn scan_together(
    groups: &mut [Group<'_, '_>],
    transaction: &Transaction,
    limits: BatchLimits,
    max_bytes: u64,
) -> Result<(usize, u64), SqlError> {
    let (mut rows, mut bytes) = (0, 0);
    let mut waiting = Vec::from_iter(groups);
    while !waiting.is_empty() && bytes < max_bytes {
        let scan_of = |group: &Group<'_, '_>| {
            let (max_rows, max_bytes) = if group.is_search() { (0, 0) } else { (limits.span_rows, limits.span_bytes) };
            ScanRequest { max_rows, max_bytes, ..group.request.clone() }
        };
        let scans = Vec::from_iter(waiting.iter().map(|group| scan_of(group)));
        let pages = transaction.scan_many(&scans, max_bytes - bytes).await?;

        for (group, page) in waiting.iter_mut().zip(pages) {
            rows += page.rows.len();
            bytes += page.rows.iter().map(size).sum::<u64>();
            group.members[0].rows = page.rows.into();
            group.members[0].rest = page.resume.map(|rest| group.request.clone().resumed(rest));
            if let Some(rest) = &group.members[0].rest {
                group.request = rest.clone();
            }
        }
        waiting.retain(|group| group.members[0].needs_page());
    }
    Ok((rows, bytes))
}

impl Group<'_, '_> {
    /// Whether it is a single span of a constraint check. Those have no row limit, so they share requests at any cluster version.
    fn is_search(&self) -> bool {
        self.members.len() == 1 && self.request.kind == ReadKind::Constraint && !self.request.reverse
    }

    /// Returns the number of rows read, and of bytes kept.
    async fn read(&mut self, transaction: &Transaction, limits: BatchLimits) -> Result<(usize, u64), SqlError> {
        if let [only] = &mut *self.members {
            let rows = only.fill(transaction, limits.span_rows, limits.span_bytes).await?;
            return Ok((rows, only.rows.iter().map(size).sum()));
        }

        let count = self.members.len() as u64;
        self.request.max_rows = count * limits.span_rows * SHARED_ROWS_FACTOR;
        self.request.max_bytes = limits.total_bytes.min(count * limits.span_bytes);
        let page = transaction.scan(&self.request).await?;

        // Overlapping spans each get a copy of their rows.
        let mut bytes = 0;
        for member in self.members.iter_mut() {
            if bytes < limits.total_bytes {
                member.fill_from(&page, limits.span_rows as usize);
                bytes += member.rows.iter().map(size).sum::<u64>();
            }
        }
        Ok((page.rows.len(), bytes))
    }
}

fn size(row: &KeyValue) -> u64 {
    (size_of::<KeyValue>() + row.key.len() + row.value.len()) as u64
}

impl Bucket {
    fn needs_page(&self) -> bool {
        self.rows.is_empty() && self.rest.is_some()
    }

    fn start(&self) -> &[u8] {
        self.rest.as_ref().map_or(&[], |rest| &rest.start[..])
    }

    /// Takes its next rows from a page of a span that contains its own.
    fn fill_from(&mut self, page: &Page, max_rows: usize) {
        let Some(mut rest) = self.rest.take() else { return };
        let position = |bound: &[u8]| page.rows.partition_point(|row| (row.key[..] < *bound) != rest.reverse);
        let (start, end) = (position(&rest.start), position(&rest.end));
        let own = page.rows.get(if rest.reverse { end..start } else { start..end }).unwrap_or_default();
        self.rows.extend(own.iter().take(max_rows).cloned());

        match (own.get(max_rows), &page.resume) {
            (Some(_), _) if rest.reverse => rest.end = own[max_rows - 1].key.clone(),
            (Some(next), _) => rest.start = next.key.clone(),
            (None, Some(unread)) if rest.reverse => rest.end = rest.end.min(unread.end.clone()),
            (None, Some(unread)) => rest.start = rest.start.max(unread.start.clone()),
            (None, None) => return,
        }
        self.rest = (rest.start < rest.end).then_some(rest);
    }
}
