//! Many short scans in one request: the lookups of a join, and searches for the rows that would break a constraint.

use kv_types::api::{BatchHeader, BatchResponse, LockStrength, RequestKind, ResponseKind, Scan, Span};

use super::read::{missing, see_through, without};
use crate::footprints::Access;
use crate::{Error, OwnWrites, Page, ReadKind, ScanRequest, Transaction};

impl Transaction {
    /// Reads the first page of each scan: about `max_bytes` in all. Any page may be incomplete or empty, but the first scan
    /// always makes progress.
    ///
    /// REQUIRES: the scans lock nothing, and have the same kind and view of own writes. Their own limits need cluster version 6.
    ///
    /// # Errors
    /// As [`Transaction::get`].
    pub async fn scan_many(&self, scans: &[ScanRequest], max_bytes: u64) -> Result<Vec<Page>, Error> {
        self.first_pages(scans, LockStrength::None, max_bytes).await
    }

    /// The same for forward scans of spans. If it `waits`, it does not push the writers of intents, and the spans must be in a
    /// secondary index.
    ///
    /// # Errors
    /// As [`Transaction::get`].
    pub async fn search_spans(
        &self,
        spans: &[Span],
        kind: ReadKind,
        waits: bool,
        max_bytes: u64,
    ) -> Result<Vec<Page>, Error> {
        let scan_of = |span: &Span| ScanRequest { kind, ..ScanRequest::default() }.resumed(span.clone());
        // Only a locking read waits for a writer below SERIALIZABLE.
        let lock = if waits { LockStrength::KeyShare } else { LockStrength::None };
        self.first_pages(&Vec::from_iter(spans.iter().map(scan_of)), lock, max_bytes).await
    }

    /// The `lock` is released again at once.
    async fn first_pages(&self, scans: &[ScanRequest], lock: LockStrength, max_bytes: u64) -> Result<Vec<Page>, Error> {
        let mut pages = vec![Page::default(); scans.len()];
        let (mut places, mut remote) = (Vec::new(), Vec::new());
        // Local tables and buffered writes add rows that no range counts.
        let mut bytes = 0;
        let limited = |scan: &ScanRequest| ScanRequest {
            max_bytes: if scan.max_bytes == 0 { max_bytes } else { scan.max_bytes },
            ..scan.clone()
        };
        for (at, scan) in scans.iter().enumerate() {
            if scan.start >= scan.end || self.local_table_of(&scan.start).is_some() {
                let has_room = bytes < max_bytes || scan.start >= scan.end;
                pages[at] = if has_room { Box::pin(self.scan(&limited(scan))).await? } else { not_begun(scan) };
                bytes += size_of_page(&pages[at]);
                continue;
            }
            self.track(&scan.start, Access::Scan(&scan.end))?;
            self.flush_bulk_before_reading(&scan.start, Some(&scan.end)).await?;
            places.push(at);
            remote.push(scan);
        }
        let Some(first) = remote.first() else { return Ok(pages) };
        let sequence = (first.own_writes == OwnWrites::BeforeStatement).then(|| self.state.lock().statement_sequence);

        loop {
            let spills = self.state.lock().spills;
            let response = self.scan_stored(&remote, lock, sequence, max_bytes).await?;
            let state = self.state.lock();
            if state.spills != spills {
                // Writes have left the buffer that may not have been intents yet when the ranges answered.
                continue;
            }

            let mut answers = response.responses.into_iter();
            for (at, scan) in places.into_iter().zip(remote) {
                pages[at] = match answers.next().and_then(|answer| answer.kind) {
                    Some(ResponseKind::Rows(_)) if bytes > 2 * max_bytes && lock == LockStrength::None => {
                        not_begun(scan)
                    }
                    Some(ResponseKind::Rows(rows)) => {
                        state.with_own_writes(Page { rows: rows.rows, resume: rows.resume }, &limited(scan))
                    }
                    Some(ResponseKind::NotBegun(_)) => not_begun(scan),
                    _ => return Err(missing()),
                };
                bytes += size_of_page(&pages[at]);
            }
            return Ok(pages);
        }
    }

    async fn scan_stored(
        &self,
        scans: &[&ScanRequest],
        lock: LockStrength,
        sequence: Option<u32>,
        max_bytes: u64,
    ) -> Result<BatchResponse, Error> {
        let locked = || Vec::from_iter(scans.iter().copied().map(span_of));
        let adjust = |header: &mut BatchHeader| {
            header.max_bytes = max_bytes;
            see_through(header, sequence);
        };
        let build = || {
            let request = |&ScanRequest { ref start, ref end, reverse, max_rows, max_bytes, .. }: &ScanRequest| Scan {
                start: start.clone(),
                end: end.clone(),
                reverse,
                max_rows,
                max_bytes,
                lock: lock as i32,
                ..Scan::default()
            };
            scans.iter().map(|scan| RequestKind::Scan(request(scan)).into()).collect()
        };
        let covered = |response: &BatchResponse| {
            Vec::from_iter(scans.iter().zip(&response.responses).filter_map(|(scan, answer)| {
                let Some(ResponseKind::Rows(rows)) = &answer.kind else { return None };
                let whole = span_of(scan);
                let read = rows.resume.as_ref().map(|rest| without(&whole, rest, scan.reverse)).unwrap_or(whole);
                (read.start < read.end).then_some(read)
            }))
        };

        let response = self.read((lock, scans[0].kind), locked, build, adjust, covered).await?;
        if lock != LockStrength::None {
            // The writers of their rows must be able to delete these entries.
            let mut entries = Vec::new();
            for answer in &response.responses {
                if let Some(ResponseKind::Rows(page)) = &answer.kind {
                    entries.extend(page.rows.iter().map(|entry| entry.key.clone()));
                }
            }
            Box::pin(self.release_unwritten(entries)).await;
        }
        Ok(response)
    }
}

fn span_of(scan: &ScanRequest) -> Span {
    Span { start: scan.start.clone(), end: scan.end.clone() }
}

fn not_begun(scan: &ScanRequest) -> Page {
    Page { rows: Vec::new(), resume: Some(span_of(scan)) }
}

fn size_of_page(page: &Page) -> u64 {
    page.rows.iter().map(|row| (row.key.len() + row.value.len()) as u64).sum()
}
