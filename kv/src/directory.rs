//! The range directory: which range holds a key.
//!
//! ```text
//!   \x02 ⧺ end key ─▶ RangeDescriptor           "\x02\xff" stands for the end of the keyspace
//!
//!   key k ─▶ the first entry above \x02 ⧺ k  is the range that contains k
//!
//!   \x03 r ⧺ range ID ─▶ RangeDescriptor        the same by ID, for who knows nothing else of a range
//! ```
//!
//! The directory is split like any other keys. The entries of its own ranges, and of the system's, sort first: they are its *root*,
//! `[\x02, ROOT_END)`, which stays in the first range. That range's descriptor travels with each node's hello and is kept by every node.
//!
//! ```text
//!   a row ─ its entry ─▶ a range of the directory ─ its entry ─▶ the root, in the first range
//! ```
//!
//! Invariants: an entry may lag, never lie: it was true at its generation, and generations only rise (the ranges that end at
//! one key, one after the other, count on from each other). The left side of a split is entered before the right one, so
//! that no key falls into a gap. A merged range's entry removes those that end inside it; the entry by ID of a range that was merged
//! away stays, and tells a replica without data where to look for its successor.

use bytes::Bytes;
use prost::Message;

use crate::api::{BatchHeader, BatchRequest, EnterRange, Get, KvError, RequestKind, ResponseKind, Scan, Sender, Span};
use crate::descriptor::RangeDescriptor;
use crate::keys;

/// The range that holds the root of the directory; until it is split, the rest of it and the system keys too.
pub const FIRST_RANGE_ID: u64 = 1;

/// The range that holds all rows until it is split.
pub const DATA_RANGE_ID: u64 = 2;

/// The end of the directory's root: just above the entry of the range that ends where rows begin. No range begins below but the first.
pub const ROOT_END: &[u8] = &[keys::META, keys::TABLE, 0];

/// How many entries a lookup brings along.
const LOOKUP_ENTRIES: u64 = 16;

/// How many entries a page of a listing has at most.
const LISTING_ENTRIES_MAX: u64 = 4_096;

/// How often a lookup is tried whose timestamp is collected under it.
const LOOKUP_ATTEMPTS: u32 = 8;

/// The first entry at or above `start` (see [`keys::meta_scan_start`] and [`keys::meta`]), and some that follow.
///
/// # Errors
/// As any read; `Invalid` for an entry that cannot be read.
pub async fn lookup(sender: &dyn Sender, start: Bytes, timeout_ms: u64) -> Result<Vec<RangeDescriptor>, KvError> {
    scan_entries(sender, start, BatchHeader { timeout_ms, max_rows: LOOKUP_ENTRIES, ..BatchHeader::default() }).await
}

/// The next page of a listing that has `listed` entries so far. Pages grow, so that neither a short nor a long listing wastes much.
pub(crate) async fn list(sender: &dyn Sender, start: Bytes, listed: usize) -> Result<Vec<RangeDescriptor>, KvError> {
    let max_rows = (listed as u64).clamp(LOOKUP_ENTRIES, LISTING_ENTRIES_MAX);
    scan_entries(sender, start, BatchHeader { max_rows, ..BatchHeader::default() }).await
}

/// [`lookup`] at the nearest replica, whose entries may lag further.
pub(crate) async fn lookup_nearby(
    sender: &dyn Sender,
    start: Bytes,
    timeout_ms: u64,
) -> Result<Vec<RangeDescriptor>, KvError> {
    let header = BatchHeader { timeout_ms, max_rows: LOOKUP_ENTRIES, inconsistent: true, ..BatchHeader::default() };
    scan_entries(sender, start, header).await
}

async fn scan_entries(sender: &dyn Sender, start: Bytes, header: BatchHeader) -> Result<Vec<RangeDescriptor>, KvError> {
    // The root is read by itself: to read on, the range behind it would have to be looked up.
    let end = if start < ROOT_END { Bytes::from_static(ROOT_END) } else { keys::meta_end() };
    let scan = Scan { start, end, ..Scan::default() };
    let batch = BatchRequest { header, requests: vec![RequestKind::Scan(scan).into()] };
    let mut attempts = 1..LOOKUP_ATTEMPTS;
    let response = loop {
        match sender.send(batch.clone()).await {
            // A scan over several ranges has waited for so long that its timestamp is gone.
            Err(KvError::BelowGcThreshold(_)) if attempts.next().is_some() => {}
            answer => break answer?,
        }
    };
    let Some(ResponseKind::Rows(rows)) = response.responses.into_iter().next().and_then(|r| r.kind) else {
        return Err(KvError::invalid("the directory answered a scan with something else"));
    };
    rows.rows.into_iter().map(|row| decode(row.value)).collect()
}

/// The entry of a range, by its ID.
///
/// # Errors
/// As [`lookup`].
pub async fn find(sender: &dyn Sender, range_id: u64, timeout_ms: u64) -> Result<Option<RangeDescriptor>, KvError> {
    let get = Get { key: keys::range_entry(range_id), ..Get::default() };
    let header = BatchHeader { timeout_ms, ..BatchHeader::default() };
    let response = sender.send(BatchRequest { header, requests: vec![RequestKind::Get(get).into()] }).await?;
    let Some(ResponseKind::Value(entry)) = response.responses.into_iter().next().and_then(|r| r.kind) else {
        return Err(KvError::invalid("the directory answered a read with something else"));
    };
    match entry.value {
        Some(value) => decode(value).map(Some),
        None => search(sender, range_id, timeout_ms).await,
    }
}

/// The same for a range that was entered last when entries were not kept by ID yet: reads the directory through.
async fn search(sender: &dyn Sender, range_id: u64, timeout_ms: u64) -> Result<Option<RangeDescriptor>, KvError> {
    let mut start = keys::meta_scan_start(keys::MIN);
    loop {
        let entries = lookup(sender, start, timeout_ms).await?;
        let Some(last) = entries.last() else { return Ok(None) };
        start = keys::next(&keys::meta(&last.end));
        if let Some(found) = entries.into_iter().find(|entry| entry.range_id == range_id) {
            return Ok(Some(found));
        }
    }
}

fn decode(value: Bytes) -> Result<RangeDescriptor, KvError> {
    RangeDescriptor::decode(value).map_err(|error| KvError::invalid(format!("unreadable directory entry: {error}")))
}

/// Brings the directory up to what a leaseholder knows of its range. Nothing newer is undone, however late it comes.
///
/// # Errors
/// As any write. A failed repair is harmless, and tried again later.
pub async fn repair(sender: &dyn Sender, descriptor: &RangeDescriptor, timeout_ms: u64) -> Result<(), KvError> {
    repair_all(sender, std::slice::from_ref(descriptor), timeout_ms).await
}

/// The same for several ranges, at least one.
///
/// # Errors
/// As [`repair`].
pub async fn repair_all(sender: &dyn Sender, ranges: &[RangeDescriptor], timeout_ms: u64) -> Result<(), KvError> {
    let enter = |range: &RangeDescriptor, start, last: Bytes| {
        RequestKind::EnterRange(Box::new(EnterRange {
            span: Span { start, end: keys::next(&last) },
            descriptor: range.clone(),
        }))
        .into()
    };
    let by_key = ranges.iter().map(|range| enter(range, keys::meta_scan_start(&range.start), keys::meta(&range.end)));
    let by_id =
        ranges.iter().map(|range| enter(range, keys::range_entry(range.range_id), keys::range_entry(range.range_id)));
    // Entries by ID may lie in a range that is not found until it is entered by key.
    let batches = match ranges.iter().any(|range| keys::is_system(&range.start)) {
        true => vec![by_key.collect(), by_id.collect()],
        false => vec![by_key.chain(by_id).collect()],
    };
    for requests in batches {
        sender.send(BatchRequest { header: BatchHeader { timeout_ms, ..BatchHeader::default() }, requests }).await?;
    }
    Ok(())
}
