//! Get, Scan and Refresh.

use bytes::Bytes;
use shortcuts::Shortcut;

use super::{Evaluation, Input, LaterCause, Refusal, ServedRead};
use crate::api::*;
use crate::concurrency::timestamp_cache::ReadMark;
use crate::keys;
use crate::mutation::{self, Mutant};
use crate::mvcc::{self, Changes, RefreshOutcome, ScanLimits, ScanOutcome};

/// Values that one batch may read without a limit of its own: an answer is one message, which is no larger than 64 MiB.
const ANSWER_BYTES: u64 = 24 << 20;

/// A page that has so many rows is worth answering rather than reading again.
const SHORT_PAGE_ROWS: usize = 256;

/// Ends a page at its first intent, if it has rows enough before. A scan that follows the resolution of a large transaction would
/// otherwise read its page anew after each step of that.
fn end_before_intents(found: &mut ScanOutcome, scan: &Scan) {
    let Some(first) = found.blocked.first().map(|intent| intent.key.clone()) else { return };
    let before = found.rows.partition_point(|row| if scan.reverse { row.key > first } else { row.key < first });
    if before < SHORT_PAGE_ROWS {
        return;
    }
    found.rows.truncate(before);
    found.blocked.clear();
    found.bytes = found.rows.iter().map(|row| (row.key.len() + row.value.len()) as u64).sum();
    found.resume = Some(match scan.reverse {
        true => Span { start: scan.start.clone(), end: keys::next(&first) },
        false => Span { start: first, end: scan.end.clone() },
    });
}

impl Evaluation<'_> {
    pub(super) fn get(&mut self, get: &Get) -> Result<ResponseKind, Refusal> {
        if self.limit_reached() {
            return Ok(ResponseKind::NotBegun(NotBegun {}));
        }
        let found = mvcc::get(&self.overlay, &get.key, &self.read_at())?;
        if let Some(intent) = found.blocked {
            return Err(Refusal::Intents(vec![intent]));
        }
        if let Some(at) = found.uncertain {
            return Err(Refusal::Later { key: get.key.clone(), at, cause: LaterCause::Uncertain });
        }
        if self.input.batch.header.claims && get.lock() != LockStrength::None {
            self.claim(&get.key, get.lock(), found.value.is_some())?;
        } else if found.value.is_some() || !self.input.batch.header.skips_absent {
            self.lock(&get.key, get.lock())?;
        }
        self.observe(found.observed, found.is_relaxed);
        self.rows += u64::from(found.value.is_some());
        self.bytes += found.value.as_ref().map_or(0, |value| (get.key.len() + value.len()) as u64);
        if self.bytes > ANSWER_BYTES && self.input.batch.header.max_bytes == 0 && self.input.batch.requests.len() > 1 {
            return Err(Refusal::Error(KvError::too_large(self.bytes as usize, ANSWER_BYTES as usize)));
        }
        self.served(get.key.clone(), None);
        let value = match get.lock() {
            LockStrength::None => found.value,
            _ => self.locked_value(&get.key, found.observed, found.value),
        };
        Ok(ResponseKind::Value(Value { value }))
    }

    pub(super) fn scan(&mut self, scan: &Scan) -> Result<ResponseKind, Refusal> {
        if self.limit_reached() {
            return Ok(ResponseKind::NotBegun(NotBegun {}));
        }
        let Input { batch: BatchRequest { header, requests }, history, applied_index, .. } = self.input;
        if header.lists_locks {
            return Ok(self.list_locks(scan));
        }
        let may_be_kept = requests.len() == 1 && !scan.reverse && scan.lock() == LockStrength::None;
        if let Some(cached) = scan.cached.as_deref().filter(|_| may_be_kept)
            && history.holds(cached, &scan.start, &scan.end, self.stand.read)
        {
            return self.unchanged(scan, cached);
        }
        let left = |limit: u64, used: u64| if limit == 0 { 0 } else { limit - used };
        let least = |shared: u64, own: u64| match (shared, if header.max_bytes > 0 { own } else { 0 }) {
            (0, limit) | (limit, 0) => limit,
            (shared, own) => shared.min(own),
        };
        let limits = ScanLimits {
            max_rows: least(left(header.max_rows, self.rows), scan.max_rows),
            max_bytes: least(left(header.max_bytes, self.bytes), scan.max_bytes),
        };
        let mut found = mvcc::scan(&self.overlay, &scan.start, &scan.end, scan.reverse, &self.read_at(), limits)?;
        if header.max_bytes > 0 {
            end_before_intents(&mut found, scan);
        }
        if !found.blocked.is_empty() {
            return Err(Refusal::Intents(found.blocked));
        }
        if let Some((key, at)) = found.uncertain {
            return Err(Refusal::Later { key, at, cause: LaterCause::Uncertain });
        }
        if scan.lock() != LockStrength::None {
            self.lock_rows(&found.rows, scan.lock(), found.has_met_newer)?;
        }
        self.observe(found.observed, true);
        self.observe(found.observed_strict, false);
        self.rows += found.rows.len() as u64;
        self.bytes += found.bytes;
        // Only what was looked at is protected.
        let (start, end) = match &found.resume {
            Some(rest) if scan.reverse => (rest.end.clone(), scan.end.clone()),
            Some(rest) => (scan.start.clone(), rest.start.clone()),
            None => (scan.start.clone(), scan.end.clone()),
        };
        let validator = (may_be_kept && scan.wants_validator && !found.has_met_newer)
            .then(|| history.validator(&start, &end, found.observed, *applied_index).map(Box::new))
            .flatten();
        self.served(start, Some(end));
        Ok(ResponseKind::Rows(Rows { rows: found.rows, resume: found.resume, validator, is_unchanged: false }))
    }

    pub(super) fn export(&mut self, scan: &Scan, export: Export) -> Result<ResponseKind, Refusal> {
        if export.since < self.input.gc_threshold {
            let conflict = error_detail::Conflict {
                key: Bytes::new(),
                actual: self.input.gc_threshold,
                other: None,
                waited_micros: 0,
            };
            return Err(Refusal::Error(KvError::BelowGcThreshold(conflict)));
        }

        let read =
            |max_bytes| mvcc::export(&self.overlay, (&scan.start, &scan.end), &self.read_at(), export, max_bytes);
        let is_unchanged = self.input.unchanged_since.is_some_and(|timestamp| timestamp <= export.since);
        let page = if is_unchanged && !export.includes_base && Shortcut::UnchangedRanges.is_taken() {
            debug_assert!(
                read(u64::MAX)?.is_ok_and(|page| page.count == 0),
                "skipped_is_unchanged: range {} has changed since {}",
                self.input.descriptor.range_id,
                export.since
            );
            Exported { next: ExportPosition::before(scan.end.clone()), ..Exported::default() }
        } else {
            read(self.input.batch.header.max_bytes)?.map_err(Refusal::Intents)?
        };

        // The next page does not look at the intent of a key that this one has begun.
        let end = if page.next.newest.is_some() { keys::next(&page.next.key) } else { page.next.key.clone() };
        self.served(scan.start.clone(), Some(end));
        Ok(ResponseKind::Exported(page))
    }

    /// It reads no row, so nothing counts as served.
    pub(super) fn sample(&self, scan: &Scan, sampling: Sampling) -> Result<ResponseKind, Refusal> {
        let Input { reader, descriptor, range_bytes, .. } = *self.input;
        let end = if descriptor.end.is_empty() { Bytes::from_static(keys::MAX) } else { descriptor.end.clone() };
        let range = Span { start: descriptor.start.clone(), end };
        let span = Span { start: scan.start.clone(), end: scan.end.clone() };
        Ok(ResponseKind::Sampled(mvcc::sample(reader, (&range, range_bytes), span, sampling)?))
    }

    /// Answers a scan whose rows the client has. It counts as read all the same.
    fn unchanged(&mut self, Scan { start, end, .. }: &Scan, cached: &Validator) -> Result<ResponseKind, Refusal> {
        if cfg!(debug_assertions) {
            let then = mvcc::ReadAt::timestamp(cached.newest);
            let found = mvcc::scan(&self.overlay, start, end, false, &then, ScanLimits::default())?;
            // An intent that was marked as committed was read as a version.
            let is_marked = !found.blocked.is_empty();
            assert!(!found.has_met_newer || is_marked, "validator_holds: from {} on", start.escape_ascii());
        }
        self.observe(cached.newest, false);
        self.served(start.clone(), Some(end.clone()));
        Ok(ResponseKind::Rows(Rows { is_unchanged: true, ..Rows::default() }))
    }

    pub(super) fn refresh(&mut self, refresh: &Refresh) -> Result<(), Refusal> {
        let (start, end) = keys::bounds(&refresh.span);
        if refresh.from < self.input.gc_threshold && !mutation::is(Mutant::ThresholdUnchecked) {
            let actual = self.input.gc_threshold;
            let conflict = error_detail::Conflict { key: start, actual, other: None, waited_micros: 0 };
            return Err(Refusal::Error(KvError::BelowGcThreshold(conflict)));
        }
        let changes = if refresh.only_deletions { Changes::Deletions } else { Changes::Any };
        match mvcc::refresh(&self.overlay, &start, &end, refresh.from, &self.read_at(), changes)? {
            RefreshOutcome::Unchanged => {
                self.check_lock_held(&start, LockStrength::KeyShare, refresh.locked_at)?;
                if refresh.locked_at.is_some() {
                    self.input.cache.note_release(self.stand.read);
                }
                let end = (!refresh.span.end.is_empty()).then_some(end);
                self.served(start, end);
                Ok(())
            }
            RefreshOutcome::Changed { key, timestamp } => {
                let conflict = error_detail::Conflict { key, actual: timestamp, other: None, waited_micros: 0 };
                Err(Refusal::Error(KvError::RefreshFailed(conflict)))
            }
            RefreshOutcome::Blocked(intents) => Err(Refusal::Intents(intents)),
        }
    }

    fn served(&mut self, start: Bytes, end: Option<Bytes>) {
        let mark = ReadMark { timestamp: self.stand.read, owner: self.txn_id() };
        self.out.reads.push(ServedRead { start, end, mark });
    }

    pub(super) fn limit_reached(&self) -> bool {
        let header = &self.input.batch.header;
        (header.max_rows > 0 && self.rows >= header.max_rows)
            || (header.max_bytes > 0 && self.bytes >= header.max_bytes)
    }
}
