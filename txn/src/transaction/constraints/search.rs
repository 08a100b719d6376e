//! Searches for the rows that would break a constraint. Below SERIALIZABLE they read the newest data, and the commit
//! verifies only their [`Watch`], if they have one.

use std::sync::Arc;

use bytes::Bytes;
use kv_types::api::{BatchHeader, BatchResponse, LockStrength, RequestKind, ResponseKind, Scan, Span};

use super::verify::span_of;
use crate::footprints::Access;
use crate::transaction::read::{missing, without};
use crate::{Error, GetOptions, Page, ReadKind, ScanRequest, Transaction, Watch};

impl Transaction {
    /// Reads the first page of each span, forwards and without locks: about `max_bytes` in all. Any page may be
    /// incomplete, but the first span always makes progress.
    ///
    /// # Errors
    /// As [`Transaction::get`].
    pub async fn search_spans(
        &self,
        spans: &[Span],
        watch: Option<&Arc<Watch>>,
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
            let response = self.scan_stored(&remote, watch, max_bytes).await?;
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

    /// Reads the first keys of a list: at least one, and about `max_bytes` in all.
    ///
    /// # Errors
    /// As [`Transaction::get`].
    pub async fn search_keys(
        &self,
        keys: &[Bytes],
        watch: Option<&Arc<Watch>>,
        max_bytes: usize,
    ) -> Result<Vec<Option<Bytes>>, Error> {
        // Rows that nobody else can write need no watch, and may be cached.
        let is_exact = {
            let state = self.state.lock();
            let is_locked =
                |key: &Bytes| state.cache.get(key).is_some_and(|read| read.lock >= LockStrength::NoKeyUpdate);
            state.is_serializable() || keys.iter().all(|key| state.buffer.contains(key) || is_locked(key))
        };
        if is_exact || watch.is_none() {
            let kind = if is_exact { ReadKind::Constraint } else { ReadKind::Newest };
            return self.get_within(keys, GetOptions { kind, ..GetOptions::default() }, max_bytes).await;
        }

        let spans = Vec::from_iter(keys.iter().map(span_of));
        let pages = self.search_spans(&spans, watch, max_bytes as u64).await?.into_iter();
        let read = pages.take_while(|page| page.resume.is_none() || !page.rows.is_empty());
        Ok(read.map(|mut page| page.rows.pop().map(|row| row.value)).collect())
    }

    async fn scan_stored(
        &self,
        spans: &[&Span],
        watch: Option<&Arc<Watch>>,
        max_bytes: u64,
    ) -> Result<BatchResponse, Error> {
        let limit = |header: &mut BatchHeader| header.max_bytes = max_bytes;
        let build = || {
            let scan = |span: &Span| Scan { start: span.start.clone(), end: span.end.clone(), ..Scan::default() };
            spans.iter().map(|span| RequestKind::Scan(scan(span)).into()).collect()
        };
        let covered = |response: &BatchResponse| {
            Vec::from_iter(spans.iter().zip(&response.responses).filter_map(|(span, answer)| {
                let Some(ResponseKind::Rows(rows)) = &answer.kind else { return None };
                Some(rows.resume.as_ref().map_or_else(|| Span::clone(span), |rest| without(span, rest, false)))
            }))
        };

        let kind = if self.state.lock().is_serializable() { ReadKind::Constraint } else { ReadKind::Newest };
        let response = self.read((LockStrength::None, kind), Vec::new, build, limit, covered).await?;
        if let Some(watch) = watch.filter(|_| kind == ReadKind::Newest && !self.historical) {
            let mut state = self.state.lock();
            let checked = state.checked_at(response.read_timestamp);
            for span in covered(&response).into_iter().filter(|span| span.start < span.end) {
                state.checks.watch(watch, span, checked, self.gateway.settings.read_span_bytes);
            }
        }
        Ok(response)
    }
}
