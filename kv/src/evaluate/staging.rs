//! The parallel commit, as ranges see it: a record that is written beside the writes that it lists.
//!
//! ```text
//!                ┌──EndTxn, by the coordinator──▶ COMMITTED or ABORTED
//!   ─▶ STAGING ──┼──recovery, by a pusher───────▶ COMMITTED if every write is there at or below its timestamp, else ABORTED
//!                └──withdrawn, by the coordinator ▶ PENDING, and never STAGING again
//! ```
//!
//! The transaction is *implicitly committed* once the record is STAGING and every write is there. Its client is told then. So a
//! staging transaction is never moved or aborted by a push, and recovery *prevents* a write that it misses:
//!
//! ```text
//!   recovery misses b ─▶ b arrives, at the record's timestamp ─▶ the client is told "committed" ─▶ recovery records ABORTED
//!                        └ prevented: it lands above the timestamp instead, and the client is told nothing of the kind
//! ```
//!
//! Invariant: `implicit_commit_stable`. Source: CockroachDB's parallel commits.

use clock::mutation::{self, Mutant};

use super::records::{StoredRecord, TxnRecordStore, answer};
use super::{Evaluation, Refusal};
use crate::api::*;
use crate::mvcc;

impl Evaluation<'_> {
    /// Stages the commit if it `may_commit` where the batch stands. A copy of the request is answered as the first one was.
    pub(super) fn stage(&mut self, txn: &TxnMeta, end: &EndTxn, may_commit: bool) -> ResponseKind {
        let record = match self.record.take() {
            Some(record) if record.withdrawn || record.status() == TxnStatus::Staging => record,
            _ => {
                let record = StoredRecord {
                    status: if may_commit { TxnStatus::Staging } else { TxnStatus::Pending } as i32,
                    epoch: txn.epoch,
                    write_timestamp: self.stand.write,
                    heartbeat: Some(self.input.now),
                    intents: end.intents.clone(),
                    locks: end.locks.clone(),
                    priority: txn.priority,
                    ignored: txn.ignored.clone(),
                    withdrawn: !may_commit,
                    ..StoredRecord::default()
                };
                self.put_record(&txn.anchor, txn.id, &record);
                record
            }
        };
        let (status, commit_timestamp) = (record.status, record.write_timestamp);
        ResponseKind::Ended(Ended { status, commit_timestamp, ..Ended::default() })
    }

    pub(super) fn query_intent(&mut self, QueryIntent { key, txn }: &QueryIntent) -> Result<ResponseKind, Refusal> {
        let is_it = |intent: &TxnMeta| (intent.id, intent.epoch) == (txn.id, txn.epoch);
        let intent = mvcc::find_intent(&self.overlay, key)?.map(|intent| intent.txn).filter(is_it);
        let found = intent.is_some_and(|intent| intent.write_timestamp <= txn.write_timestamp);
        if !found {
            self.keep_writes_above(key, txn.write_timestamp);
        }
        Ok(ResponseKind::IntentFound(IntentFound { found }))
    }

    /// The verdict counts only for the record that it was reached for: the coordinator may have ended or withdrawn it meanwhile, and
    /// then its intents may be gone or moved.
    pub(super) fn recover_txn(&mut self, RecoverTxn { txn, committed }: &RecoverTxn) -> Result<ResponseKind, Refusal> {
        let Some(mut record) = TxnRecordStore::load(&self.overlay, &txn.anchor, txn.id)? else {
            return Ok(answer(txn, &StoredRecord::default(), false));
        };
        let stands = (record.status(), record.epoch, record.write_timestamp);
        if stands == (TxnStatus::Staging, txn.epoch, txn.write_timestamp) {
            let commits = (*committed || mutation::is(Mutant::RecoveryAlwaysCommits))
                && !mutation::is(Mutant::RecoveryAlwaysAborts);
            record.end(if commits { TxnStatus::Committed } else { TxnStatus::Aborted }, self.input.now);
            self.put_record(&txn.anchor, txn.id, &record);
        }
        Ok(answer(txn, &record, true))
    }
}
