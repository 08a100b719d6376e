//! Searches for the rows that would break a constraint.

use kv_types::api::{BatchHeader, BatchResponse, LockStrength, RequestKind, ResponseKind, Scan, Span};

use crate::footprints::Access;
use crate::transaction::read::{missing, without};
use crate::{Error, Page, ReadKind, ScanRequest, Transaction};

impl Transaction {
    /// Reads the first page of each span, forwards and without locks: about `max_bytes` in all. Any page may be
    /// incomplete, but the first span always makes progress. If it `waits`, it does not push the writers of intents, and
    /// the spans must be in a secondary index.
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
        let request_for = |span: &Span| ScanRequest { max_bytes, ..ScanRequest::default() }.resumed(span.clone());
        let mut pages = vec![Page::default(); spans.len()];
        let (mut places, mut remote) = (Vec::new(), Vec::new());
        for (at, span) in spans.iter().enumerate() {
            if span.start >= span.end || self.local_table_of(&span.start).is_some() {
                pages[at] = Box::pin(self.scan(&request_for(span))).await?;
                continue;
            }
            self.track(&span.start, Access::Scan(&span.end))?;
            self.flush_bulk_before_reading(&span.start, Some(&span.end)).await?;
            places.push(at);
            remote.push(span);
        }
        if remote.is_empty() {
            return Ok(pages);
        }

        loop {
            let spills = self.state.lock().spills;
            let response = self.scan_stored(&remote, kind, waits, max_bytes).await?;
            let state = self.state.lock();
            if state.spills != spills {
                // Writes have left the buffer that may not have been intents yet when the ranges answered.
                continue;
            }

            let mut answers = response.responses.into_iter();
            for (at, span) in places.into_iter().zip(remote) {
                pages[at] = match answers.next().and_then(|answer| answer.kind) {
                    Some(ResponseKind::Rows(rows)) => {
                        state.with_own_writes(Page { rows: rows.rows, resume: rows.resume }, &request_for(span))
                    }
                    Some(ResponseKind::NotBegun(_)) => Page { rows: Vec::new(), resume: Some(span.clone()) },
                    _ => return Err(missing()),
                };
            }
            return Ok(pages);
        }
    }

    async fn scan_stored(
        &self,
        spans: &[&Span],
        kind: ReadKind,
        waits: bool,
        max_bytes: u64,
    ) -> Result<BatchResponse, Error> {
        // Only a locking read waits for a writer below SERIALIZABLE.
        let lock = if waits { LockStrength::KeyShare } else { LockStrength::None };
        let locked = || Vec::from_iter(spans.iter().copied().cloned());
        let limit = |header: &mut BatchHeader| header.max_bytes = max_bytes;
        let build = || {
            let scan = |span: &Span| Scan {
                start: span.start.clone(),
                end: span.end.clone(),
                lock: lock as i32,
                ..Scan::default()
            };
            spans.iter().map(|span| RequestKind::Scan(scan(span)).into()).collect()
        };
        let covered = |response: &BatchResponse| {
            Vec::from_iter(spans.iter().zip(&response.responses).filter_map(|(span, answer)| {
                let Some(ResponseKind::Rows(rows)) = &answer.kind else { return None };
                let read = rows.resume.as_ref().map_or_else(|| Span::clone(span), |rest| without(span, rest, false));
                (read.start < read.end).then_some(read)
            }))
        };

        let response = self.read((lock, kind), locked, build, limit, covered).await?;
        if waits {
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
