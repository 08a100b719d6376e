//! Verifies a transaction's checks at its commit timestamp.
//!
//! ```text
//!   refresh all spans ─┬─ unchanged ─▶ commit
//!                      └─ a watched span has changed ─▶ search it again ─┬─ every match was one before ─▶ commit
//!                                                                        └─ a new match ─▶ 40001
//! ```
//!
//! Invariant: `search_has_no_new_match`. The second search keeps later writes above the commit, as a refresh does.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use clock::Timestamp;
use kv_types::api::{KvError, Refresh, Request, RequestKind, ResponseKind, RetryReason, Scan, Span, TxnMeta};
use shortcuts::Shortcut;

use crate::checks::{Relevance, Watch, Watched};
use crate::mutation::{self, Mutant};
use crate::spans::successor;
use crate::{Conflict, Error, Transaction};

/// The most checks that one request verifies.
const CHECKS_A_REQUEST: usize = 8_192;

/// The limits of one request of a repeated search.
const SPANS_A_REQUEST: usize = 1_024;
const REQUEST_BYTES: u64 = 1 << 20;

impl Transaction {
    /// Shows that the checks hold at the snapshot, which is where the commit is to be.
    pub(in crate::transaction) async fn verify_checks(&self) -> Result<(), Error> {
        if self.state.lock().checks.is_empty() || mutation::is(Mutant::ChecksNotVerified) {
            return Ok(());
        }
        Box::pin(self.verify_at_snapshot()).await.map_err(|error| match error {
            KvError::RefreshFailed(found) => {
                let changed = Some(found.key.clone());
                self.fail(Error::Retry(Box::new(Conflict {
                    changed,
                    ..Conflict::new(RetryReason::CheckOutdated, found)
                })))
            }
            other => self.fail(other.into()),
        })
    }

    async fn verify_at_snapshot(&self) -> Result<(), KvError> {
        let (meta, exact, watched) = {
            let state = self.state.lock();
            let mut exact = state.checks.refreshes(state.meta.read_timestamp);
            state.granted.mark_checks(&mut exact);
            (state.meta.clone(), exact, state.checks.watched.clone())
        };

        let mut all = Watched::refreshes(&watched, meta.read_timestamp);
        all.extend_from_slice(&exact);
        let are_unchanged = match self.refresh_checks(&meta, &all).await {
            Err(KvError::RefreshFailed(_)) if !watched.is_empty() => false,
            refreshed => refreshed.map(|()| true)?,
        };
        if !are_unchanged {
            self.refresh_checks(&meta, &exact).await?;
            self.verify_watched(&meta, &watched).await?;
        }

        self.state.lock().checks.hold_at(meta.read_timestamp, are_unchanged);
        Ok(())
    }

    async fn refresh_checks(&self, meta: &TxnMeta, refreshes: &[Refresh]) -> Result<(), KvError> {
        for batch in refreshes.chunks(Shortcut::CheckBatches.part_size(CHECKS_A_REQUEST, refreshes.len())) {
            self.send_refreshes(meta, batch.to_vec()).await?;
        }
        Ok(())
    }

    /// Finds the searches whose spans have changed by bisection, and repeats them.
    async fn verify_watched(&self, meta: &TxnMeta, all: &[Watched]) -> Result<(), KvError> {
        let mut parts = vec![all];
        while let Some(part) = parts.pop() {
            match (self.refresh_checks(meta, &Watched::refreshes(part, meta.read_timestamp)).await, part) {
                (Err(changed @ KvError::RefreshFailed(_)), [only]) => {
                    if self.has_new_match(meta, only).await.unwrap_or(true) && !mutation::is(Mutant::NewMatchIgnored) {
                        return Err(changed);
                    }
                }
                (Err(KvError::RefreshFailed(_)), _) => parts.extend(part.chunks(part.len().div_ceil(2))),
                (refreshed, _) => refreshed?,
            }
        }
        Ok(())
    }

    async fn has_new_match(&self, meta: &TxnMeta, watched: &Watched) -> Result<bool, KvError> {
        // Sequence number 0 hides the transaction's own intents.
        let reader = |at: Timestamp| TxnMeta { read_timestamp: at, uncertainty_limit: at, sequence: 0, ..meta.clone() };

        let mut by_timestamp = BTreeMap::<Timestamp, VecDeque<Span>>::new();
        for (span, from) in &watched.spans {
            assert!(*from <= meta.write_timestamp, "search_has_no_new_match: a commit lies below its search");
            by_timestamp.entry(*from).or_default().push_back(span.clone());
        }
        for (from, spans) in by_timestamp {
            let now = self.matching_keys(&reader(meta.read_timestamp), &watched.watch, spans).await?;
            let spans = now.iter().map(span_of).collect();
            if self.matching_keys(&reader(from), &watched.watch, spans).await? != now {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The keys in these spans that match, or whose rows do, in order.
    async fn matching_keys(
        &self,
        reader: &TxnMeta,
        watch: &Watch,
        spans: VecDeque<Span>,
    ) -> Result<Vec<Bytes>, KvError> {
        let mut found = self.relevant_keys(reader, watch, spans).await?;
        let rows = found.values().flatten().map(span_of).collect();
        let rows = self.relevant_keys(reader, watch, rows).await?;

        found.retain(|_, row| row.as_ref().is_none_or(|row| rows.contains_key(row)));
        Ok(found.into_keys().collect())
    }

    /// The keys in these spans that may match, each with the row that decides it, if any.
    async fn relevant_keys(
        &self,
        reader: &TxnMeta,
        watch: &Watch,
        mut unread: VecDeque<Span>,
    ) -> Result<BTreeMap<Bytes, Option<Bytes>>, KvError> {
        let mut found = BTreeMap::new();
        while !unread.is_empty() {
            let spans = Vec::from_iter(unread.drain(..unread.len().min(SPANS_A_REQUEST)));
            let scan = |Span { start, end }| Request::from(RequestKind::Scan(Scan { start, end, ..Scan::default() }));
            let requests = spans.iter().cloned().map(scan).collect();
            let mut header = self.gateway.header(Some(reader.clone()));
            header.max_bytes = REQUEST_BYTES;

            let mut answers = self.send(header, requests).await?.responses.into_iter();
            for span in spans {
                let Some(ResponseKind::Rows(page)) = answers.next().and_then(|answer| answer.kind) else {
                    unread.push_back(span);
                    continue;
                };
                unread.extend(page.resume);
                for stored in page.rows {
                    let row = match (watch.test)(&stored) {
                        Relevance::Unrelated => continue,
                        Relevance::Matches => None,
                        Relevance::Row(row) => Some(row),
                        Relevance::Unknown => return Err(KvError::invalid("a searched row cannot be tested")),
                    };
                    found.insert(Bytes::copy_from_slice(&stored.key), row);
                }
            }
        }
        Ok(found)
    }
}

pub(super) fn span_of(key: &Bytes) -> Span {
    Span { start: key.clone(), end: successor(key) }
}
