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
//! The next transaction on a row does not wait two more rounds, for the record and for the resolution. The coordinator *marks* its
//! intents as committed in the leaseholders' memory. Reads then see them as versions, and a write resolves the one in its way in its own
//! command. That leaves a *receipt*, which recovery takes for the intent, and which goes when the intent would have gone:
//!
//! ```text
//!   b is marked ─▶ the next writer resolves b ─▶ the gateway dies ─▶ recovery misses b ─▶ it aborts what has committed
//!                  └ with its receipt: recovery finds that instead
//! ```
//!
//! Invariant: `implicit_commit_stable`. Source: CockroachDB's parallel commits; the commit records of secondaries in TiKV's async commit.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::records::{StoredRecord, TxnRecordStore, answer};
use super::{Evaluation, Input, LockUpdate, Refusal};
use crate::api::*;
use crate::concurrency::committed::Commit;
use crate::engine::{EngineError, Overlay, Reader};
use crate::keys;
use crate::limits;
use crate::mutation::{self, Mutant};
use crate::mvcc::{self, MvccStats, Resolution};

/// The one key on which a request would have to wait for an intent.
pub(super) fn key_in_question(request: &Request) -> Option<&Bytes> {
    match request.kind.as_ref()? {
        RequestKind::Get(Get { key, .. }) | RequestKind::AcquireLock(AcquireLock { key, .. }) => Some(key),
        RequestKind::Refresh(Refresh { span, .. }) => span.end.is_empty().then_some(&span.start),
        _ => key_written(request),
    }
}

/// All such keys of a batch, including those of a run.
pub(super) fn keys_in_question(batch: &BatchRequest) -> impl Iterator<Item = &[u8]> {
    batch.requests.iter().filter_map(key_in_question).map(|key| &key[..]).chain(keys_of_run(batch))
}

fn keys_written(batch: &BatchRequest) -> impl Iterator<Item = &[u8]> {
    batch.requests.iter().filter_map(key_written).map(|key| &key[..]).chain(keys_of_run(batch))
}

fn keys_of_run(batch: &BatchRequest) -> impl Iterator<Item = &[u8]> {
    let run = match &batch.requests[..] {
        [Request { kind: Some(RequestKind::PutRun(put)) }] => Some(&put.run),
        _ => None,
    };
    run.into_iter().flat_map(Ingest::entries).map(|(key, _)| key)
}

fn key_written(request: &Request) -> Option<&Bytes> {
    match request.kind.as_ref()? {
        RequestKind::Put(Put { key, .. })
        | RequestKind::Delete(Delete { key, .. })
        | RequestKind::Increment(Increment { key, .. }) => Some(key),
        _ => None,
    }
}

/// The data as if these intents were resolved, but for those that the batch writes over, and so has to resolve itself.
pub(super) fn as_resolved<'a>(
    input: &Input<'a>,
    committed: &BTreeMap<Bytes, Commit>,
) -> Result<Overlay<'a>, EngineError> {
    let (mut overlay, mut read) = (Overlay::new(input.reader), committed.clone());
    keys_written(input.batch).for_each(|key| _ = read.remove(key));
    for (key, commit) in read {
        resolve(&mut overlay, &mut MvccStats::default(), &key, commit)?;
    }
    Ok(overlay)
}

/// Makes a version of a marked intent; false when it is there no more. A parallel commit has written each key once, so all of it counts.
fn resolve(overlay: &mut Overlay<'_>, stats: &mut MvccStats, key: &[u8], commit: Commit) -> Result<bool, EngineError> {
    let Some(intent) = mvcc::find_intent(overlay, key)? else { return Ok(false) };
    let (Commit { txn, timestamp }, status) = (commit, TxnStatus::Committed);
    let resolution = Resolution { txn, epoch: intent.txn.epoch, status, timestamp, ignored: Vec::new() };
    mvcc::resolve_key(overlay, stats, key, &resolution)
}

impl Evaluation<'_> {
    /// Stages the commit if it `may_commit` where the batch stands. A copy of the request is answered as the first one was.
    pub(super) fn stage(&mut self, txn: &TxnMeta, end: &EndTxn, may_commit: bool) -> ResponseKind {
        let record = match self.record.take() {
            Some(record) if record.withdrawn || record.status() == TxnStatus::Staging => record,
            _ => {
                let record = StoredRecord {
                    status: if may_commit { TxnStatus::Staging } else { TxnStatus::Pending } as i32,
                    withdrawn: !may_commit,
                    ..self.pending_record(txn, end)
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
        let found = intent.is_some_and(|intent| intent.write_timestamp <= txn.write_timestamp)
            || self.overlay.get(&keys::write_receipt(key, txn.id))?.is_some();
        if !found {
            self.keep_writes_above(key, txn.write_timestamp);
        }
        Ok(ResponseKind::IntentFound(IntentFound { found }))
    }

    /// A mark that comes after the resolution is not kept: nothing would take it away again.
    pub(super) fn mark_committed(
        &mut self,
        MarkCommitted { key, txn, timestamp }: &MarkCommitted,
    ) -> Result<(), Refusal> {
        // A key that is too long for a receipt stays unmarked, so its next writer waits for the resolution.
        let fits_receipt = limits::check_local(key).is_ok();
        if fits_receipt && mvcc::find_intent(&self.overlay, key)?.is_some_and(|intent| intent.txn.id == *txn) {
            let commit = Commit { txn: *txn, timestamp: *timestamp };
            self.out.lock_updates.push(LockUpdate::Committed { key: key.clone(), commit });
        }
        Ok(())
    }

    /// Resolves the marked intents that the batch writes over.
    pub(super) fn resolve_overwritten(&mut self, committed: &BTreeMap<Bytes, Commit>) -> Result<(), Refusal> {
        if committed.is_empty() {
            return Ok(());
        }
        for key in keys_written(self.input.batch) {
            if let Some(commit) = committed.get(key)
                && resolve(&mut self.overlay, &mut self.stats, key, *commit)?
                && !mutation::is(Mutant::ReceiptForgotten)
            {
                self.overlay.put(keys::write_receipt(key, commit.txn), Bytes::new());
            }
        }
        Ok(())
    }

    /// REQUIRES: the transaction's record has ended, so that nobody recovers it any more.
    pub(super) fn remove_receipt(&mut self, key: &[u8], txn: TxnId) -> Result<(), Refusal> {
        let receipt = keys::write_receipt(key, txn);
        if self.overlay.get(&receipt)?.is_some() {
            self.overlay.delete(receipt);
        }
        Ok(())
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
