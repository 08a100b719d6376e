//! The recovery of a staging transaction whose coordinator is silent, by the range of its record, for whoever has pushed it.
//!
//! ```text
//!   ask for each write that the record lists, preventing those that are missing ─▶ record the verdict, if the record is the same still
//! ```
//!
//! Several may be at it at once, and the coordinator may be alive after all: the record decides. See `evaluate::staging`.

use super::Replica;
use crate::api::*;

/// How long each of the two steps may take.
const STEP_TIMEOUT_MS: u64 = 3_000;

impl Replica {
    /// Answers the record as it is afterwards.
    pub(super) async fn recover(&self, staged: &TxnRecord) -> Result<TxnRecord, KvError> {
        let txn = &staged.txn;
        let send = |requests| {
            let header = BatchHeader { timeout_ms: STEP_TIMEOUT_MS, ..BatchHeader::default() };
            self.sender.send(BatchRequest { header, requests })
        };
        let query = |write: &Span| RequestKind::QueryIntent(QueryIntent { key: write.start.clone(), txn: txn.clone() });
        let found = send(staged.intents.iter().map(query).map(Request::from).collect()).await?;
        let is_found = |answer: &Response| answer.kind == Some(ResponseKind::IntentFound(IntentFound { found: true }));
        let committed = found.responses.iter().all(is_found);
        tracing::debug!(range = self.range_id, txn = %txn.id, committed, "a staging transaction is recovered");
        self.events.count(|counts| counts.recoveries += 1);
        let recorded =
            send(vec![RequestKind::RecoverTxn(Box::new(RecoverTxn { txn: txn.clone(), committed })).into()]).await?;
        match recorded.responses.into_iter().next().and_then(|answer| answer.kind) {
            Some(ResponseKind::Record(record)) => Ok(record),
            _ => Err(KvError::invalid("a recovery was answered by something else")),
        }
    }
}
