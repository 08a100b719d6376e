//! Leaf transactions: a part of a statement reads on another node, in the name of its transaction, the root.
//!
//! ```text
//!   root ── identity, snapshot ──▶ leaf: reads, and sees the root's intents; never moves the snapshot, locks, writes or ends anything
//!        ◀─ spans read, newest version seen ── only with these does the root take the leaf's result
//! ```
//!
//! Whatever a leaf cannot get past, such as an uncertain row or a lock that stays, fails that leaf alone. The root then reads for itself.
//!
//! Invariant: `leaf_reads_count` (what a leaf has read is refreshed, and waited for at the commit, as the root's own reads are). Otherwise:
//!
//! ```text
//!   a leaf sums at 10 ─▶ another writes a row at 11 ─▶ the root's write is pushed to 12 ─▶ it has nothing to refresh, and commits a stale sum
//! ```
//!
//! Source: CockroachDB's `LeafTxnInputState` and `LeafTxnFinalState`.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use clock::Timestamp;
use kv_types::api::{Cost, Span, TxnMeta};

use super::{Transaction, TxnOptions, merge_ranges};
use crate::Error;
use crate::gateway::Gateway;
use crate::mutation::{self, Mutant};

/// How long a leaf waits for a lock at most. Longer waits are the root's, which can be cancelled.
const LOCK_TIMEOUT: Duration = Duration::from_millis(500);

/// What a leaf begins with.
#[derive(Clone, PartialEq, prost::Message)]
pub struct LeafInput {
    /// With the sequence number of the last write before the statement.
    #[prost(message, required, tag = "1")]
    meta: TxnMeta,
    #[prost(bool, tag = "2")]
    non_blocking: bool,
    #[prost(uint64, tag = "3")]
    lock_timeout_ms: u64,
    #[prost(message, optional, tag = "4")]
    visible_at: Option<Timestamp>,
}

/// What the root must know of a leaf.
#[derive(Clone, PartialEq, prost::Message)]
pub struct LeafOutput {
    #[prost(message, repeated, tag = "1")]
    reads: Vec<Span>,
    #[prost(message, required, tag = "2")]
    read_timestamp: Timestamp,
    #[prost(message, required, tag = "3")]
    observed: Timestamp,
    #[prost(uint64, repeated, tag = "4")]
    ranges: Vec<u64>,
    /// Of its reads. Whoever brings it to the root adds the way there.
    #[prost(message, required, tag = "5")]
    pub cost: Cost,
}

impl Transaction {
    pub(crate) fn begin_leaf(gateway: Arc<Gateway>, input: LeafInput) -> Arc<Self> {
        let lock_timeout = Some(Duration::from_millis(input.lock_timeout_ms));
        let leaf = Transaction::begin(gateway, input.meta, TxnOptions { lock_timeout, ..TxnOptions::default() });
        {
            let mut state = leaf.state.lock();
            (state.is_leaf, state.non_blocking) = (true, input.non_blocking);
            state.visible_at = input.visible_at;
            state.statement_sequence = state.meta.sequence;
        }
        leaf
    }

    /// Of a leaf that has done its reading.
    pub fn leaf_output(&self) -> LeafOutput {
        let (cost, state) = (self.cost(), self.state.lock());
        LeafOutput {
            reads: state.statement_reads.to_sorted(),
            read_timestamp: state.meta.read_timestamp,
            observed: state.observed,
            ranges: state.ranges.clone(),
            cost,
        }
    }

    /// Whether a leaf can read a span for it. Buffered writes are known to the root alone. The past and GLOBAL
    /// ranges are read at the nearest replica.
    pub fn may_delegate(&self, span: &Span) -> bool {
        !self.historical
            && !self.is_global(&span.start)
            && !self.is_concurrent()
            && self.local_table_of(&span.start).is_none()
            && !self.state.lock().buffer.has_any((&span.start, &span.end))
    }

    /// Has leaves read within some spans, as of the start of the statement, and gives what `work` has made of that. `None` if no leaf can,
    /// `work` has failed, or the snapshot has moved meanwhile: nothing counts as read then.
    ///
    /// # Errors
    /// When the transaction cannot go on.
    pub async fn delegate<T, W>(&self, spans: &[Span], work: impl FnOnce(LeafInput) -> W) -> Result<Option<T>, Error>
    where
        W: Future<Output = Option<(T, Vec<LeafOutput>)>>,
    {
        for span in spans {
            self.flush_bulk_before_reading(&span.start, Some(&span.end)).await?;
            if !self.may_delegate(span) {
                return Ok(None);
            }
        }
        let ((input, moves), round, begun) = (self.leaf_input()?, self.rounds().saturating_add(1), self.cost());
        let Some((result, outputs)) = work(input).await else { return Ok(None) };
        self.rounds.fetch_max(round, Ordering::Relaxed);
        outputs.iter().for_each(|output| self.cost.lock().add(begun, output.cost));
        let mut state = self.state.lock();
        state.check_active()?;
        if state.moves != moves {
            return Ok(None);
        }
        for LeafOutput { reads, read_timestamp, observed, ranges, .. } in outputs {
            assert!(read_timestamp == state.meta.read_timestamp, "leaf_reads_count: a leaf has left the snapshot");
            state.observed = state.observed.max(observed);
            state.observed_strict = state.observed_strict.max(observed);
            merge_ranges(&mut state.ranges, &ranges);
            for read in reads.into_iter().filter(|_| !mutation::is(Mutant::LeafReadsForgotten)) {
                state.statement_reads.insert(read, self.gateway.settings.read_span_bytes);
            }
        }
        self.report_to_root(&state)?;
        Ok(Some(result))
    }

    /// With the snapshot that it belongs to.
    fn leaf_input(&self) -> Result<(LeafInput, u64), Error> {
        let state = self.state.lock();
        state.check_active()?;
        let input = LeafInput {
            meta: TxnMeta { sequence: state.statement_sequence, ..state.meta.clone() },
            non_blocking: state.non_blocking,
            visible_at: state.visible_at,
            lock_timeout_ms: state.lock_timeout.unwrap_or(LOCK_TIMEOUT).min(LOCK_TIMEOUT).as_millis() as u64,
        };
        Ok((input, state.moves))
    }
}

#[cfg(test)]
mod formats;
