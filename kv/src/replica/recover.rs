//! What the range of a record does for a pusher in place of the transaction's coordinator.
//!
//! ```text
//!   staging, and silent:  ask for each listed write, preventing those that are missing ─▶ record the verdict
//!   prepared:             refresh its reads to above the pusher ─▶ move the record there
//! ```
//!
//! Several may be at it at once, and the coordinator may be alive after all: the record decides. See `evaluate::staging`
//! and `evaluate::prepared`.

use clock::Timestamp;

use super::Replica;
use crate::api::*;
use crate::mutation::{self, Mutant};

/// How long each of the two steps may take.
const STEP_TIMEOUT_MS: u64 = 3_000;

impl Replica {
    /// Answers the record as it is afterwards.
    pub(super) async fn recover(&self, push: &PushTxn, record: &TxnRecord) -> Result<TxnRecord, KvError> {
        match &record.prepared {
            Some(prepared) => self.move_prepared(record, &prepared.reads, push.push_to.next()).await,
            None => self.recover_staged(record).await,
        }
    }

    async fn recover_staged(&self, staged: &TxnRecord) -> Result<TxnRecord, KvError> {
        let txn = &staged.txn;
        let query = |write: &Span| RequestKind::QueryIntent(QueryIntent { key: write.start.clone(), txn: txn.clone() });
        let requests = staged.intents.iter().map(query).map(Request::from).collect();
        let found = self.sender.send(BatchRequest { header: step_header(), requests }).await?;
        let is_found = |answer: &Response| answer.kind == Some(ResponseKind::IntentFound(IntentFound { found: true }));
        let committed = found.responses.iter().all(is_found);
        tracing::debug!(range = self.range_id, txn = %txn.id, committed, "a staging transaction is recovered");
        self.events.count(|counts| counts.recoveries += 1);
        self.update_record(RequestKind::RecoverTxn(Box::new(RecoverTxn { txn: txn.clone(), committed }))).await
    }

    /// Returns the record unchanged if one of its reads does not hold at `to`, or cannot be checked.
    async fn move_prepared(&self, record: &TxnRecord, reads: &[Refresh], to: Timestamp) -> Result<TxnRecord, KvError> {
        let from = record.txn.write_timestamp;
        let txn = TxnMeta { read_timestamp: to, write_timestamp: to, uncertainty_limit: to, ..record.txn.clone() };

        if !reads.is_empty() && !mutation::is(Mutant::PreparedMovedUnchecked) {
            // It must not wait for an intent: that may be the pusher's own.
            let header = BatchHeader { txn: Some(txn.clone()), no_wait: true, ..step_header() };
            let requests = reads.iter().map(|read| RequestKind::Refresh(Refresh { from, ..read.clone() }).into());
            if let Err(error) = self.sender.send(BatchRequest { header, requests: requests.collect() }).await {
                tracing::debug!(range = self.range_id, txn = %txn.id, %error, "a prepared transaction cannot be moved");
                return Ok(record.clone());
            }
        }

        let update = UpdatePrepared { txn, status: TxnStatus::Pending as i32 };
        self.update_record(RequestKind::UpdatePrepared(Box::new(update))).await
    }

    async fn update_record(&self, request: RequestKind) -> Result<TxnRecord, KvError> {
        let response = self.sender.send(BatchRequest { header: step_header(), requests: vec![request.into()] }).await?;
        match response.responses.into_iter().next().and_then(|answer| answer.kind) {
            Some(ResponseKind::Record(record)) => Ok(record),
            _ => Err(KvError::invalid("a recovery was answered by something else")),
        }
    }
}

fn step_header() -> BatchHeader {
    BatchHeader { timeout_ms: STEP_TIMEOUT_MS, ..BatchHeader::default() }
}
