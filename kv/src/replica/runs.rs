//! What a leaseholder does about a sorted run beside evaluating it: it splits ahead of the run, or halves it.
//!
//! ```text
//!   a full range   ▇▇▇▇▇▇▇▇▇▇▇▇ run          ─▶   ▇▇▇▇▇▇▇▇▇▇▇▇│run          the load goes on in an empty range
//!   with more      ▇▇▇▇▇▇▇▇▇ run    ▇▇▇      ─▶   ▇▇▇▇▇▇▇▇▇ run    │▇▇▇      first that is cut off, once
//! ```
//!
//! A split in the middle reads all of the range, one half to find the key and the other to count it, while the load waits; and it leaves
//! every range half empty. One ahead of the load reads nothing.
//!
//! Source: PostgreSQL's split of a B-tree's rightmost page; CockroachDB's splits ahead of an import.

use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;

use super::Replica;
use super::send::Phase;
use crate::api::*;
use crate::mvcc;

/// What a replica needs to split ahead of a load.
#[derive(Debug, Default)]
pub(super) struct SplitAhead {
    /// How large its zone lets the range be; 0 until that is known.
    max_bytes: AtomicU64,
    /// Held by a run that splits. The next one would else split once more, just behind it.
    turn: tokio::sync::Mutex<()>,
}

impl Replica {
    /// Tells it how many bytes its zone lets a range have.
    pub fn set_max_bytes(&self, max_bytes: u64) {
        self.split_ahead.max_bytes.store(max_bytes, Ordering::Relaxed);
    }

    /// Splits the range if it is too full for a run that goes where nothing is yet. Then the run may be another range's.
    pub(super) async fn split_ahead_of(&self, run: &Ingest) -> Result<(), KvError> {
        let _turn = self.split_ahead.turn.lock().await;
        let (max_bytes, bytes) = (self.split_ahead.max_bytes.load(Ordering::Relaxed), self.stats().total_bytes());
        let bytes = u64::try_from(bytes).unwrap_or(0);
        // An eighth is left for later changes.
        if max_bytes == 0 || bytes < max_bytes / 2 || bytes + run.size_bytes() as u64 <= max_bytes - max_bytes / 8 {
            return Ok(());
        }
        let (replica, span) = (self.handle(), run.span.clone());
        match self.tasks.blocking(move || replica.key_ahead_of(&span)).await? {
            Some(key) => self.split(&SplitRange { key, is_sticky: false }).await.map(drop),
            None => Ok(()),
        }
    }

    /// Blocks.
    fn key_ahead_of(&self, span: &Span) -> Result<Option<Bytes>, KvError> {
        let (view, reader) = self.read_view()?;
        if !crate::evaluate::is_span_within(span, &view.descriptor) {
            return Ok(None);
        }
        let next = mvcc::first_key(&*reader, &span.start, &view.descriptor.end);
        Ok(match next.map_err(|error| self.engine_failed(&error))? {
            Some(next) => Some(next).filter(|next| *next >= span.end),
            None => Some(Bytes::copy_from_slice(&span.start)),
        })
    }

    /// Writes a run, in parts if its command is too large: intents that replace others are not packed.
    pub(super) async fn put_run(
        &self,
        batch: &BatchRequest,
        put: &PutRun,
        phase: &Mutex<Phase>,
    ) -> Result<BatchResponse, KvError> {
        let answer = self.run_rounds(batch, phase).await;
        let halves = matches!(answer, Err(KvError::TooLarge(_))).then(|| put.halves()).flatten();
        let Some([first, second]) = halves else { return answer };

        let write = async |half: PutRun| {
            let requests = vec![RequestKind::PutRun(Box::new(half.clone())).into()];
            Box::pin(self.put_run(&BatchRequest { header: batch.header.clone(), requests }, &half, phase)).await
        };
        let (mut whole, rest) = (write(first).await?, write(second).await?);
        whole.write_timestamp = whole.write_timestamp.max(rest.write_timestamp);
        whole.merge_observed(&rest);
        whole.cost.add(whole.cost, rest.cost);
        Ok(whole)
    }
}
